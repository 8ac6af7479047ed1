"""Test what kustomize and Helm are given, and that no form of Secret gets into their output."""

import os
from pathlib import Path
from typing import Any

import pytest
import yaml

from kagent_render.common.diagnostics.model import SourcePosition
from kagent_render.sources.builds.running.programs import run_builder
from tests.git_repositories import git
from tests.render.artifacts.git.helpers import script
from tests.render.repository import AGENTS, Repository, config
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


OPERATIONS = "- {op: add, path: /data/key, value: tulip}"
PATCH = {"target": {"name": "db"}, "patch": OPERATIONS}


def _copy(field: str = "spec.model", **source: object) -> dict[str, Any]:
    target = {"select": {"kind": "ModelConfig"}, "fieldPaths": [field], "options": {"create": True}}
    return {"source": {"name": "db", "fieldPath": "data.key", **source}, "targets": [target]}


def _plugin(kind: str, **fields: Any) -> str:
    return yaml.safe_dump({"apiVersion": "builtin", "kind": kind, "metadata": {"name": "a"}, **fields})


def _write_patched(repo: Repository, kind: str, fields: dict[str, Any]) -> None:
    """Write a build that patches the object `db` and copies the value, with `fields` as overrides."""
    find_program("kustomize")
    defaults = {"resources": ["agents.yaml", "db.yaml"], "patches": [PATCH], "replacements": [_copy()]}
    repo.write(
        {
            "agents.yaml": AGENTS,
            "db.yaml": {**SECRET, "kind": kind},
            "kustomization.yaml": defaults | fields,
            "part/kustomization.yaml": {"kind": "Component", "patches": [PATCH], "replacements": [_copy()]},
            "operations.yaml": OPERATIONS,
            "copy.yaml": _copy(),
            "copies.yaml": yaml.safe_dump([_copy()]),
            "plugin.yaml": _plugin("ReplacementTransformer", replacements=[_copy()]),
            "variables.yaml": {"varReference": [{"kind": "ModelConfig", "path": "spec/model"}]},
        }
    )


PATCHED_COPIES: dict[str, dict[str, Any]] = {
    "inline patch": {},
    "patch file": {"patches": [{"target": {"kind": "Secret|ConfigMap"}, "path": "operations.yaml"}]},
    "patchesJson6902": {"patches": [], "patchesJson6902": [PATCH]},
    "merge patch": {"patches": [{**PATCH, "patch": "{kind: Any, metadata: {name: a}, data: {key: tulip}}"}]},
    "component": {"patches": [], "replacements": [], "components": ["part"]},
    "replacement file": {"replacements": [{"path": "copy.yaml"}]},
    "file of replacements": {"replacements": [{"path": "copies.yaml"}]},
    "plugin file": {
        "replacements": [],
        "transformers": [_plugin("PatchTransformer", **PATCH), "plugin.yaml"],
    },
    "inline plugin": {
        "replacements": [],
        "transformers": [_plugin("ReplacementTransformer", replacements=[_copy()])],
    },
    "rare spelling": {"replacements": [_copy(fieldPath=".data.key")]},
    "second spelling that is null": {"replacements": [_copy(fieldpath=None)]},
    "fields that a plugin ignores": {
        "replacements": [],
        "transformers": [
            _plugin("ReplacementTransformer", replacements=[_copy(labelSelector="a=b") | {"objref": {}}])
        ],
    },
    "all values": {"replacements": [_copy("spec.defaultHeaders", fieldPath="data")]},
}


@pytest.mark.oracle
@pytest.mark.parametrize("kind", ["Secret", "ConfigMap"])
@pytest.mark.parametrize("case", PATCHED_COPIES)
def test_patched_value_can_be_copied_only_from_a_config_map(repo: Repository, kind: str, case: str) -> None:
    _write_patched(repo, kind, PATCHED_COPIES[case])
    assert repo.findings() == ([("BuildUnsupported", "kustomization.yaml")] if kind == "Secret" else [])


@pytest.mark.oracle
@pytest.mark.parametrize("kind", ["ModelConfig", "Job"])
def test_part_of_a_secret_can_be_copied_only_to_unrelated_objects(repo: Repository, kind: str) -> None:
    replacement = _copy(kind="Secret", options={"delimiter": "l", "index": 1})
    replacement["targets"][0]["select"]["kind"] = kind
    repo.write({"job.yaml": {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "backup"}}})
    _write_patched(
        repo, "Secret", {"resources": ["agents.yaml", "db.yaml", "job.yaml"], "replacements": [replacement]}
    )
    assert repo.findings() == ([] if kind == "Job" else [("BuildUnsupported", "kustomization.yaml")])


@pytest.mark.oracle
@pytest.mark.parametrize("is_variable", [False, True])
@pytest.mark.parametrize("path", ["stringData.key", "metadata.name"])
def test_only_name_of_patched_secret_can_be_copied(repo: Repository, path: str, is_variable: bool) -> None:
    patches = [
        {"target": {"kind": "Secret"}, "patch": "- {op: add, path: /stringData, value: {key: tulip}}"},
        {"target": {"kind": "ModelConfig"}, "patch": "- {op: add, path: /spec/model, value: $(KEY)}"},
    ]
    fields: dict[str, Any] = {"replacements": [_copy(kind="Secret", fieldPath=path)]}
    if is_variable:
        secret = {"apiVersion": "v1", "kind": "Secret", "name": "db"}
        variable = {"name": "KEY", "objref": secret, "fieldref": {"fieldPath": path}}
        fields = {"replacements": [], "vars": [variable], "configurations": ["variables.yaml"]}
    _write_patched(repo, "Secret", {"patches": patches, **fields})
    assert repo.findings() == (
        [] if path == "metadata.name" else [("BuildUnsupported", "kustomization.yaml")]
    )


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
