"""Test manifests in `.json` files, and JSON files that are not manifests."""

from __future__ import annotations

import json
import os

import pytest
import yaml

from tests.render.repository import AGENTS, Repository, application, patch
from tests.running import run

pytestmark = pytest.mark.oracle

MANIFEST = "base/agents.json"
AS_JSON = json.dumps(
    {"apiVersion": "v1", "kind": "List", "items": list(yaml.safe_load_all(AGENTS))}, indent="\t"
)
MOVE_TO_JSON = {"base/kustomization.yaml": None, "base/agents.yaml": None, MANIFEST: AS_JSON}


def test_manifest_is_compiled(repo: Repository) -> None:
    text = AS_JSON.replace("/", r"\/").replace("Help.", r"Smile \ud83d\ude00")
    repo.write({**MOVE_TO_JSON, MANIFEST: text})
    assert "clerk" in repo.render("--strict")
    repo.commit()
    assert repo.run("check", "--staged").status == repo.run("check", "--rev", "HEAD").status == 0
    repo.write({MANIFEST: AS_JSON})
    assert "Smile \N{GRINNING FACE}" in run("diff", cwd=repo.path).out


def test_application_is_followed(repo: Repository) -> None:
    repo.write({"app.json": json.dumps(application(kustomize={"patches": [patch("model", "large")]}))})
    assert "large" in repo.render()


def test_other_files_are_not_reported(repo: Repository) -> None:
    rendered = repo.render()
    files = {
        "tsconfig.json": '{/* List of Secrets */ "a": [',
        "report.json": '{"a": 1, "a": {"apiVersion": "api.kagent.dev/v1alpha3", "kind": "Agent"}}',
        "deep.json": "[" * 100_000,
        "key.json": "\0GITCRYPT",
        "huge.json": "",
        **{f"{command}.json": repo.run(command).out for command in ("check", "generate", "show")},
    }
    repo.write(files)
    os.truncate(repo.path / "huge.json", 300 * 1024**2)
    assert repo.render("--strict") == rendered
    assert repo.findings("warning") == []


def test_invalid_manifest_is_an_error_only_if_an_agent_is_missing(repo: Repository) -> None:
    repo.write({MANIFEST: AS_JSON[:-1]})
    assert (repo.findings(), repo.findings("warning")) == ([], [("SourceUnreadable", MANIFEST)])
    repo.write({**MOVE_TO_JSON, MANIFEST: AS_JSON[:-1]})
    assert ("SourceUnreadable", MANIFEST) in repo.findings()


@pytest.mark.parametrize("padding", [0, 33 * 1024**2])
def test_manifest_that_only_kubectl_can_read_is_reported(repo: Repository, padding: int) -> None:
    repo.write({"new.json": AS_JSON + " " * padding + AS_JSON})
    assert [path for _, path in (*repo.findings("warning"), *repo.findings("info"))] == ["new.json"]


def test_cache_distinguishes_json_from_yaml_with_the_same_content(
    repo: Repository, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(repo.path.parent / "cache"))
    text = '{"a": 1, "a": {"apiVersion": "api.kagent.dev/v1alpha3"}}'
    repo.write({"report.json": text})
    repo.render()
    repo.write({"report.json": None, "report.yaml": text})
    assert repo.findings() == [("YAMLInvalid", "report.yaml")]
