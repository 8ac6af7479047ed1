"""A PlatformAgent's model is in its lock, and the rest of its gateway's configuration is listed."""

from __future__ import annotations

import base64
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
import yaml

from kagent_render.revision.lock import WRITTEN_FORMATS
from tests.render.agentplugin.platform import LOCK, PLATFORM_AGENT, plugin
from tests.render.repository import config
from tests.review.outside.support import Json, Project
from tests.tokens import fake_token

MODEL = "model_list: [{litellm_params: {api_base: 'https://models.example.com', api_key: os.environ/KEY}}]"
MOVED = MODEL.replace(".com", ".org")
FILES = {"agent.yaml": PLATFORM_AGENT, "plugin.yaml": plugin("tickets")}


def gateway(model: Any = MODEL, code: str = "pass", **metadata: str) -> Json:
    names = {"namespace": "ops", "name": "litellm-config", **metadata}
    data = {"config.yaml": model, "callback.py": code}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": names, "data": data}


def create(path: Path, files: Json, **settings: Any) -> Project:
    project = Project(path)
    project.write({"kagent-render.yaml": config(kubeVersion="1.35", guardedPaths=[], **settings), **files})
    project.render()
    project.merge({})
    return project


def review(project: Project, files: Json) -> tuple[set[str], list[str]]:
    """Make a change, and return the rules that it fails and the files that are listed as not reviewed."""
    project.write(files)
    project.render()
    result = project.run("diff").json
    return {risk["rule"] for risk in result["risks"]}, result["uncovered"]


def read_config_maps(project: Project) -> Any:
    return yaml.safe_load((project.path / LOCK).read_text())["spec"].get("configMaps")


@pytest.mark.parametrize(
    ("files", "target"),
    [(FILES, "operator"), (FILES, "kustomize"), ({"plugin.yaml": plugin("tickets")}, "operator")],
)
def test_new_host_fails_the_gate(tmp_path: Path, files: Json, target: str) -> None:
    project = create(tmp_path, files | {"models.yaml": gateway()}, pluginTarget=target)
    assert read_config_maps(project) == {"litellm-config": {"data[config.yaml]": MODEL}}
    assert review(project, {"models.yaml": gateway(MOVED)}) == ({"setting"}, [])
    assert "for model" in project.risks()[0]["message"]


@pytest.mark.parametrize(("before", "after"), [({}, gateway()), ({"models.yaml": gateway()}, None)])
def test_model_that_comes_or_goes_fails_the_gate(tmp_path: Path, before: Json, after: Json | None) -> None:
    project = create(tmp_path, FILES | before)
    project.write({"models.yaml": after})
    assert "litellm-config" in project.run("check").errors[0]["message"]
    rules, _ = review(project, {})
    assert rules == {"setting"}


@pytest.mark.parametrize(
    "other",
    [
        gateway(namespace="lab"),
        gateway(name="litellm-configs"),
        gateway() | {"metadata": {"namespace": "ops"}},
        gateway() | {"data": {"a": "b"}},
    ],
)
def test_other_config_maps_are_not_locked(tmp_path: Path, other: Json) -> None:
    assert read_config_maps(create(tmp_path, FILES | {"models.yaml": other})) is None


def test_change_of_another_key_is_listed(tmp_path: Path) -> None:
    project = create(tmp_path, FILES | {"models.yaml": gateway()})
    assert review(project, {"models.yaml": gateway(code="import os")}) == (set(), ["models.yaml"])


@pytest.mark.parametrize(
    ("model", "reason"), [(5, "InvalidSpec"), (f"api_key: {fake_token('ghp_', 36)}", "CredentialLiteral")]
)
def test_unusable_model_stops_the_agent(tmp_path: Path, model: Any, reason: str) -> None:
    project = create(tmp_path, FILES | {"models.yaml": gateway()})
    project.write({"models.yaml": gateway(model)})
    errors = project.run("render", "--strict").errors
    assert (reason, "models.yaml") in [(error["reason"], error["source"]["path"]) for error in errors]
    assert read_config_maps(project) == {"litellm-config": {"data[config.yaml]": MODEL}}


def test_upgrade_from_format_2_is_not_taken_for_a_new_model(tmp_path: Path) -> None:
    with patch.dict(WRITTEN_FORMATS, operator=2):
        project = create(tmp_path, FILES)
    project.merge({"models.yaml": gateway()})
    (error,) = project.run("check").errors
    assert "it has format 2" in error["message"]
    assert review(project, {}) == ({"unreviewed"}, [])


@pytest.mark.oracle
def test_generated_config_map_is_locked(tmp_path: Path) -> None:
    generator = {"name": "litellm-config", "namespace": "ops", "files": ["config.yaml"]}
    files = {
        "gateway/kustomization.yaml": {"configMapGenerator": [generator]},
        "gateway/config.yaml": MODEL,
        "kustomization.yaml": {"resources": [*FILES, "gateway"]},
    }
    project = create(tmp_path, FILES | files, entrypoints=[{"kustomize": "."}])
    rules, _ = review(project, {"gateway/config.yaml": MOVED})
    assert rules == {"setting"}


@pytest.mark.oracle
@pytest.mark.parametrize("path", ["prod.yaml", "chart/values.yaml"])
def test_changed_values_of_a_chart_are_listed(tmp_path: Path, path: str) -> None:
    files = {
        "chart/Chart.yaml": {"apiVersion": "v2", "name": "crew", "version": "1.0.0"},
        "chart/templates/agent.yaml": PLATFORM_AGENT,
        "chart/templates/models.yaml": yaml.safe_dump(gateway("host: {{ .Values.host }}")),
        "chart/values.yaml": "host: a.example.com",
        "prod.yaml": "size: 1",
    }
    project = create(tmp_path, files, entrypoints=[{"helm": {"chart": "chart", "values": ["prod.yaml"]}}])
    assert review(project, {path: "host: a.example.com\nsize: 2"}) == (set(), [path])
    assert review(project, {path: "host: b.example.com"}) == ({"setting"}, [path])


@pytest.mark.parametrize("metadata", [{"name": "litellm"}, {"namespace": "other"}])
def test_namesake_of_the_model_is_not_taken_for_locked(tmp_path: Path, metadata: dict[str, str]) -> None:
    # The word `kagent` makes the review list the file, unless a lock covers it.
    before, after = (gateway(f"{model} # kagent", **metadata) for model in (MODEL, MOVED))
    project = create(tmp_path, FILES | {"models.yaml": gateway(), "other.yaml": before})
    assert review(project, {"other.yaml": after}) == (set(), ["other.yaml"])


def test_key_in_binary_data_is_reported(tmp_path: Path) -> None:
    encoded = base64.b64encode(b"database_url: postgres://app:tulip777@db/litellm").decode()
    project = create(tmp_path, FILES)
    project.write({"models.yaml": {**gateway(), "data": {}, "binaryData": {"config.yaml": encoded}}})
    assert ("CredentialLiteral", "models.yaml") in project.findings("warning")
