"""Test what kustomize and Helm are given, and that no form of Secret gets into their output."""

import os
from pathlib import Path
from typing import Any

import pytest
import yaml

from kagent_render.common.diagnostics.model import SourcePosition
from kagent_render.sources.builds.programs import run_builder
from kagent_render.sources.builds.secrets import blank_secrets, is_encrypted
from tests.git_repositories import git
from tests.render.artifacts.git.helpers import script
from tests.review.inventory.repository import AGENTS, Repository, config
from tests.support import find_program

SECRET = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}, "data": {"key": "tulip777"}}
CIPHERTEXT = "ENC[AES256_GCM,data:YWJj]"


@pytest.fixture(scope="module")
def environment(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    """Return the variables that a build's program gets from a user who has a token and a proxy."""
    directory = tmp_path_factory.mktemp("programs")
    script(directory / "helm", "env")
    position = SourcePosition("Chart.yaml", 1, 1)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", str(directory), prepend=os.pathsep)
        patch.setenv("GITHUB_TOKEN", "tulip")
        patch.setenv("NO_PROXY", "*")
        (output,) = run_builder("helm", [], {}, position, lambda errors: (errors, position))
    return dict(line.split("=", 1) for line in output.splitlines() if "=" in line)


@pytest.mark.parametrize("name", ["KUBECONFIG", "HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME"])
def test_build_has_no_cluster_login_or_plugin_of_the_user(environment: dict[str, str], name: str) -> None:
    assert Path(environment[name]).is_relative_to(environment["PWD"])


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("HTTP_PROXY", "http://127.0.0.1:0"),
        ("HTTPS_PROXY", "http://127.0.0.1:0"),
        ("NO_PROXY", None),
        ("GIT_ALLOW_PROTOCOL", "none"),
        ("KUBERC", "off"),
        ("GITHUB_TOKEN", None),
    ],
)
def test_build_has_no_network_alias_or_token(
    environment: dict[str, str], name: str, value: str | None
) -> None:
    assert environment.get(name) == value


@pytest.mark.parametrize(
    "text",
    [
        '{"kind": Secret, data: {key: tulip}}',
        "{kind: 'Secret', data: {key: tulip}}",
        "{kind : Secret, data: {key: tulip}}",
        "{kind: Secret, metadata: {annotations: {last-applied: tulip}}}",
        "{kind: SecretGenerator, Literals: [key=tulip]}",
    ],
)
def test_secret_is_blanked_however_it_is_written(text: str) -> None:
    assert "tulip" not in blank_secrets(text)


@pytest.mark.parametrize("field", ["data", "stringData"])
def test_secret_with_one_plain_value_is_not_encrypted(field: str) -> None:
    secret = {"data": {"a": CIPHERTEXT}, "stringData": {"b": CIPHERTEXT}}
    assert is_encrypted(yaml.safe_dump(secret).encode())
    secret[field]["c"] = "tulip"
    assert not is_encrypted(yaml.safe_dump(secret).encode())


@pytest.fixture
def repo(tmp_path: Path) -> Repository:
    git(tmp_path, "init")
    repository = Repository(tmp_path)
    repository.write({"kagent-render.yaml": config()})
    return repository


@pytest.mark.oracle
@pytest.mark.parametrize(
    ("fields", "files"),
    [
        ({"secretGenerator": [{"name": "db", "files": ["key"]}]}, {"key": "tulip"}),
        (
            {"bases": ["db.yaml"], "patches": [{"path": "patch.yaml"}]},
            {"db.yaml": {**SECRET, "data": {}}, "patch.yaml": SECRET},
        ),
        ({"bases": ["db.yaml"]}, {"db.yaml": {**SECRET, "data": {"key": CIPHERTEXT}, "sops": {"mac": "a"}}}),
    ],
    ids=["whole file", "patch file", "ciphertext"],
)
def test_build_cannot_copy_a_secret_from_a_file(
    repo: Repository, fields: dict[str, Any], files: dict[str, Any]
) -> None:
    find_program("kustomize")
    target = {"select": {"kind": "ModelConfig"}, "fieldPaths": ["spec.model"]}
    copy = {"source": {"kind": "Secret", "fieldPath": "data.key"}, "targets": [target]}
    kustomization = {"resources": ["agents.yaml"], "replacements": [copy], **fields}
    repo.write({"agents.yaml": AGENTS, "kustomization.yaml": kustomization, **files})
    assert repo.findings() == [("BuildUnsupported", "kustomization.yaml")]


@pytest.mark.parametrize(
    "fields",
    [
        {"configMapGenerator": [{"name": "a", "env": "/proc/self/environ"}]},
        {"patches": ["/etc/passwd"]},
        {"components": ["git@git.example/team/repository"]},
        {"components": ["GitHub.com/team/repository"]},
    ],
)
def test_rare_spelling_cannot_reach_outside_the_repository(repo: Repository, fields: dict[str, Any]) -> None:
    repo.write({"agents.yaml": AGENTS, "kustomization.yaml": {"resources": ["agents.yaml"], **fields}})
    assert repo.findings() == [("BuildUnsupported", "kustomization.yaml")]


@pytest.mark.oracle
@pytest.mark.parametrize(
    "template",
    [
        "{{ if .Release.IsInstall }}\n" + AGENTS + "{{ end }}",
        AGENTS.replace("Help.", "Help {{ .Release.IsUpgrade }}."),
    ],
    ids=["agent", "prompt"],
)
def test_chart_that_an_upgrade_would_change_is_refused(repo: Repository, template: str) -> None:
    find_program("helm")
    repo.write(
        {
            "kagent-render.yaml": config(entrypoints=[{"helm": {"chart": "chart"}}]),
            "chart/Chart.yaml": {"apiVersion": "v2", "name": "agents", "version": "1.0.0"},
            "chart/templates/agents.yaml": template,
        }
    )
    assert repo.findings() == [("BuildUnsupported", "chart/templates/agents.yaml")]
