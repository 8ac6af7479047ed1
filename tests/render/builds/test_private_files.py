"""Test that builds do not read the files that a user keeps out of Git."""

import pytest

from tests.git_repositories import git
from tests.render.repository import AGENTS, Repository, config

pytestmark = pytest.mark.oracle


@pytest.mark.parametrize(("name", "ignored"), [("keys.txt", "*.txt"), ("local/keys", "local/"), (".env", "")])
def test_config_map_cannot_be_generated_from_a_private_file(
    repo: Repository, name: str, ignored: str
) -> None:
    generator = {"name": "prompt", "namespace": "team", "files": [f"text={name}"]}
    kustomization = {"resources": ["agents.yaml"], "configMapGenerator": [generator]}
    repo.write({".gitignore": ignored, f"base/{name}": "A=b", "base/kustomization.yaml": kustomization})
    assert repo.findings() == [("BuildFailed", "base/kustomization.yaml")]
    git(repo.path, "add", "--force", f"base/{name}")
    assert repo.findings() == []


def test_private_file_of_a_secret_counts_as_absent(repo: Repository) -> None:
    generator = {"name": "keys", "namespace": "team", "envs": [".env"]}
    repo.write({"base/kustomization.yaml": {"resources": ["agents.yaml"], "secretGenerator": [generator]}})
    expected = repo.render()
    repo.write({".gitignore": ".env", "base/.env": "A=b"})
    assert repo.render() == expected


def test_chart_does_not_see_a_private_file(bare: Repository) -> None:
    bare.write(
        {
            "kagent-render.yaml": config(namespace="team", entrypoints=[{"helm": {"chart": "chart"}}]),
            "chart/Chart.yaml": {"apiVersion": "v2", "name": "agents", "version": "1.0.0"},
            "chart/templates/agents.yaml": '{{ if .Files.Get "keys" }}{{ fail "read" }}{{ end }}\n' + AGENTS,
            "chart/keys": "A=b",
        }
    )
    assert bare.findings() != []
    bare.write({".gitignore": "keys"})
    assert bare.findings() == []


@pytest.mark.parametrize("rules", [".gitignore", "base/.gitignore"])
def test_branch_cannot_stop_ignoring_a_private_file(repo: Repository, rules: str) -> None:
    repo.write({rules: "prod.*", "base/prod.env": "A=b"})
    git(repo.path, "add", "-A")
    git(repo.path, "commit", "-qm", "Ignore the keys")
    git(repo.path, "switch", "-qc", "proposal")
    generator = {"name": "prompt", "namespace": "team", "files": ["text=prod.env"]}
    kustomization = {"resources": ["agents.yaml"], "configMapGenerator": [generator]}
    repo.write({"base/.gitignore": "!prod.env", "base/kustomization.yaml": kustomization})
    git(repo.path, "add", "base/.gitignore")
    git(repo.path, "commit", "-qm", "Stop ignoring them")
    assert repo.findings() == [("BuildFailed", "base/kustomization.yaml")]
    git(repo.path, "add", "base/prod.env")
    assert repo.findings() == []


@pytest.mark.parametrize("field", ["resources", "patchesStrategicMerge", "transformers"])
def test_private_file_is_no_manifest_of_any_kind(repo: Repository, field: str) -> None:
    plugin = {"apiVersion": "builtin", "kind": "LabelTransformer", "metadata": {"name": "a"}}
    kustomization = {"resources": ["agents.yaml"]}
    kustomization.setdefault(field, []).append("local.yaml")
    content = AGENTS if field == "patchesStrategicMerge" else plugin
    repo.write(
        {".gitignore": "local.yaml", "base/local.yaml": content, "base/kustomization.yaml": kustomization}
    )
    assert repo.findings() == [("BuildFailed", "base/kustomization.yaml")]
    git(repo.path, "add", "--force", "base/local.yaml")
    assert repo.findings() == []
