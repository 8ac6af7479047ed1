"""Write projects in which several teams' agents share one image and one worker pool."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import Any

import yaml

from tests.git_repositories import commit_files
from tests.running import run
from tests.sample_manifests import build_manifest

CONFIG = """\
apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: ateapi/v1
  substrate: {workerPoolNamespace: workers}
"""


def write_fleet_team(project: Path, namespace: str, agents: Iterable[str], version: int = 1) -> None:
    """Write a team's manifests to `NAMESPACE/agents.yaml`. The tag of its image is `v` and the version."""

    def build(kind: str, name: str, **spec: Any) -> dict[str, Any]:
        return build_manifest("api.kagent.dev/v1alpha3", kind, name, namespace, spec=spec)

    image = f"registry.example.com/kagent-runtime:v{version}@sha256:{version:064}"
    substrate = {"workerPoolRef": {"name": "pool"}, "snapshotPolicy": {"location": "s3://snapshots/fleet"}}
    objects = [
        build("Harness", "runtime", kagent={}, workload={"image": image}, substrate=substrate),
        build(
            "ModelConfig",
            "model",
            provider="OpenAI",
            model="small",
            apiKeySecret="key",
            apiKeySecretKey="key",
        ),
    ]
    for name in agents:
        template = {"inline": {"modelConfig": {"name": "model"}, "systemPrompt": "Help."}}
        objects.append(build("Agent", name, harnessRef={"name": "runtime"}, template=template))
    (project / namespace).mkdir(parents=True, exist_ok=True)
    (project / namespace / "agents.yaml").write_text(yaml.safe_dump_all(objects))
    if not (project / "kagent-render.yaml").exists():
        (project / "kagent-render.yaml").write_text(CONFIG)


def publish_fleet(repository: Path) -> None:
    """Render every project, and commit everything."""
    result = run("render", "--offline", cwd=repository)
    assert result.status == 0, result.err
    commit_files(repository, {})
