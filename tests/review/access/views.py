"""Build an Ingress, and read the output of a command."""

from tests.review.access.objects import (
    Json,
    manifest,
)
from tests.review.inventory.repository import Repository
from tests.running import run


def ingress(host: str, service: str = "kagent-ui") -> Json:
    paths = [{"path": "/", "backend": {"service": {"name": service}}}]
    spec = {"ingressClassName": "nginx", "rules": [{"host": host, "http": {"paths": paths}}]}
    return manifest("Ingress", f"ops/{host}", "networking.k8s.io/v1", spec=spec)


def output(repo: Repository, *arguments: str) -> str:
    result = run(*arguments, "--offline", cwd=repo.path, env={"COLUMNS": "80"})
    assert result.status == 0, result.err
    return result.out
