"""Test how `show` and `graph` present access."""

import pytest

from tests.access.objects import (
    ADMIN,
    SKILL,
    Json,
    agent,
    binding,
    grant,
    manifest,
    model,
    rule,
    server,
    to_yaml,
    uses,
)
from tests.inputs.repository import Repository
from tests.running import run


def ingress(host: str, service: str = "kagent-ui") -> Json:
    paths = [{"path": "/", "backend": {"service": {"name": service}}}]
    spec = {"ingressClassName": "nginx", "rules": [{"host": host, "http": {"paths": paths}}]}
    return manifest("Ingress", f"ops/{host}", "networking.k8s.io/v1", spec=spec)


def output(repo: Repository, *arguments: str) -> str:
    result = run(*arguments, "--offline", cwd=repo.path, env={"COLUMNS": "80"})
    assert result.status == 0, result.err
    return result.out


def test_ten_agents_fit_on_a_screen(repo: Repository) -> None:
    names = [f"argo-rollouts-conversion-agent-{number}" for number in range(10)]
    agents = [agent(uses("k8s_apply_manifest"), name=name) for name in names]
    for name, role in {
        "dev": ADMIN,
        "test": binding("a", "missing"),
        "prod": binding("shop/a", "edit"),
    }.items():
        routes = [ingress(f"{name}{number}.example.com") for number in range(3)]
        repo.write(
            {
                f"{name}/all.yaml": to_yaml([*agents, model(), *server(), role, *routes]),
                f"{name}/kustomization.yaml": "resources: [all.yaml]",
                f"{name}.tf": 'manifest = { apiVersion = "kagent.dev/v1alpha2", kind = "Agent" }',
            }
        )
    summary, whole = output(repo, "show"), output(repo, "show", "-v")
    assert len(summary.splitlines()) <= 30
    assert max(map(len, summary.splitlines())) <= 80
    assert all(text in summary for text in ("agent-9*", "dev0.example.com", "prod.tf", "show AGENT"))
    assert ("test2.example.com" in summary, "test2.example.com" in whole) == (False, True)


@pytest.mark.parametrize(
    ("roles", "cells"),
    [
        ([ADMIN], "all all"),
        (grant("pods", rule("create", "pods")), "+all all"),
        ([binding("a", "missing")], "~all ~all"),
        ([binding("shop/a", "edit"), binding("a", "missing")], "shop ~all shop ~all"),
    ],
)
def test_table_marks_the_basis(repo: Repository, roles: list[Json], cells: str) -> None:
    repo.write(
        {"all.yaml": to_yaml([agent(uses("k8s_get_resources k8s_apply_manifest")), *server(), *roles])}
    )
    assert f"ops/medic {cells} " in " ".join(output(repo, "show").split())


def test_shared_path_appears_once(repo: Repository) -> None:
    medic = agent(uses("k8s_get_resources k8s_apply_manifest"))
    repo.write({"all.yaml": to_yaml([medic, agent(name="idle"), *server(), ADMIN])})
    shown = output(repo, "show", "medic")
    assert (shown.count("  Can "), shown.count("ClusterRole cluster-admin")) == (4, 1)


def test_installation_in_json(repo: Repository) -> None:
    repo.write({"all.yaml": to_yaml([agent(uses(""), spec=SKILL), *server(), ingress("a.example", "tools")])})
    (installation,) = repo.run("show").json["installations"]
    (entrance,) = installation["entrances"]
    assert (entrance["service"], entrance["way"], entrance["guards"]) == (
        "ops/tools",
        "a.example on nginx",
        [],
    )
    assert (installation["loginMode"], installation["shells"]) == (
        None,
        [{"agent": "ops/medic", "harness": ""}],
    )
