"""kustomize and Helm are slow on oversized manifests, so a build is refused as soon as it has one."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
import yaml

from kagent_render.manifests.sizes import MAX_MANIFEST_LENGTH, MAX_MANIFEST_STRINGS
from kagent_render.sources.builds.running import programs
from tests.git_repositories import git
from tests.render.repository import AGENTS, PROMPTS, Repository, config, flux
from tests.running import run
from tests.support import find_program

_LONGEST = "ü" * MAX_MANIFEST_LENGTH
_OVERSIZED = f"{_LONGEST}ü"
_WITHOUT_PROMPTS = AGENTS.replace(PROMPTS, "")
_OPERATION = f"- {{op: replace, path: /data/prompt.md, value: {_OVERSIZED}}}\n"
_TARGET = {"kind": "ConfigMap"}
_IN_SHOP = {"agents.yaml": None, "shop/agents.yaml": AGENTS}
_CHART = {
    "kagent-render.yaml": config(entrypoints=[{"helm": {"chart": "chart", "values": ["prod.yaml"]}}]),
    "agents.yaml": None,
    "prod.yaml": "{}",
    "chart/Chart.yaml": {"apiVersion": "v2", "name": "shop", "version": "1.0.0"},
    "chart/templates/agents.yaml": AGENTS.replace("Help.", "{{ quote .Values.prompt }} "),
}


def kustomization(**fields: Any) -> dict[str, Any]:
    return {"kustomization.yaml": {"resources": ["agents.yaml"], "namespace": "shop", **fields}}


def generated(name: str, text: str, **options: str) -> dict[str, Any]:
    generator = {"name": name, "files": ["prompt.md=texts/clerk.md"], **options}
    return {"texts/clerk.md": text, **kustomization(configMapGenerator=[generator])}


@pytest.fixture
def repository(tmp_path: Path) -> Repository:
    git(tmp_path, "init", "--quiet")
    repository = Repository(tmp_path)
    repository.write({"kagent-render.yaml": config(), "agents.yaml": AGENTS})
    return repository


def list_problems(repository: Repository) -> list[tuple[str, str]]:
    errors = run("render", "--no-cache", cwd=repository.path).err
    return re.findall(r"(?:error|warning)\[(\w+).*\n +--> ([^:]+:\d+)", errors)


_LAYOUTS = {
    "resource": ({"agents.yaml": AGENTS.replace("Help.", _OVERSIZED), **kustomization()}, "agents.yaml:44"),
    "generator": ({"agents.yaml": _WITHOUT_PROMPTS, **generated("prompts", _OVERSIZED)}, "texts/clerk.md:1"),
    "merge patch": (
        {
            "patch.yaml": PROMPTS.replace("Help.", _OVERSIZED),
            **kustomization(patches=[{"path": "patch.yaml"}]),
        },
        "patch.yaml:4",
    ),
    "JSON patch": (
        {"patch.yaml": _OPERATION, **kustomization(patches=[{"path": "patch.yaml", "target": _TARGET}])},
        "patch.yaml:1",
    ),
    "inline patch": (
        kustomization(patches=[{"patch": _OPERATION, "target": _TARGET}]),
        "kustomization.yaml:3",
    ),
    "patch of a Flux Kustomization": (
        {"flux.yaml": flux("./shop", patches=[{"patch": _OPERATION, "target": _TARGET}]), **_IN_SHOP},
        "flux.yaml:8",
    ),
    "generator that replaces a ConfigMap": (
        generated("prompts", _OVERSIZED, behavior="replace"),
        "texts/clerk.md:1",
    ),
    "values of a chart": ({**_CHART, "chart/values.yaml": f"prompt: {_OVERSIZED}"}, "chart/values.yaml:1"),
    "values of a release": ({**_CHART, "prod.yaml": f"a: b\nprompt: {_OVERSIZED}"}, "prod.yaml:2"),
}


@pytest.mark.parametrize("layout", _LAYOUTS)
def test_oversized_text_is_refused_once_and_without_a_build(
    repository: Repository, monkeypatch: pytest.MonkeyPatch, layout: str
) -> None:
    files, position = _LAYOUTS[layout]
    repository.write(files)
    monkeypatch.setattr(programs, "_find_command", lambda program, _: pytest.fail(f"{program} was run"))
    assert list_problems(repository) == [("RevisionTooLarge", position)]


def test_refusal_names_the_value_and_says_that_the_build_stops(repository: Repository) -> None:
    repository.write({**_CHART, "prod.yaml": f"clerk: {{prompt: {_OVERSIZED}}}"})
    errors = run("render", "--no-cache", cwd=repository.path).err
    assert "but the limit is 1,600,000, so no agent of its build is compiled\n" in errors
    assert "prod.yaml:1:9 at clerk.prompt\n" in errors


def test_too_many_entries_are_refused_without_a_build(
    repository: Repository, monkeypatch: pytest.MonkeyPatch
) -> None:
    tools = f"      tools: [{'a, ' * MAX_MANIFEST_STRINGS}]\n      modelConfig:\n"
    repository.write({"agents.yaml": AGENTS.replace("      modelConfig:\n", tools), **kustomization()})
    monkeypatch.setattr(programs, "_find_command", lambda program, _: pytest.fail(f"{program} was run"))
    assert list_problems(repository) == [("InvalidSpec", "agents.yaml:35")]


@pytest.mark.server
def test_text_that_a_template_reads_from_a_file_is_refused_after_one_build(
    repository: Repository, monkeypatch: pytest.MonkeyPatch
) -> None:
    find_program("helm")
    template = AGENTS.replace("Help.", '{{ .Files.Get "prompt.md" | quote }} ')
    repository.write({**_CHART, "chart/templates/agents.yaml": template, "chart/prompt.md": _OVERSIZED})
    start = Mock(wraps=programs._run)
    monkeypatch.setattr(programs, "_run", start)
    assert [reason for reason, _ in list_problems(repository)] == ["RevisionTooLarge"]
    assert start.call_count == 1


_DASHBOARDS = PROMPTS.replace("prompts", "dashboards").replace("Help.", _OVERSIZED)
_NAMESAKE = PROMPTS.replace("prompts", "prompts, namespace: other").replace("Help.", _OVERSIZED)
_ACCEPTED: dict[str, dict[str, Any]] = {
    "a ConfigMap of the same name": {
        "other.yaml": _NAMESAKE,
        "kustomization.yaml": {"resources": ["agents.yaml", "other.yaml"], "labels": [{"pairs": {"a": "b"}}]},
    },
    "a generator of the same name": {
        "texts/clerk.md": _OVERSIZED,
        "kustomization.yaml": {
            "resources": ["agents.yaml"],
            "configMapGenerator": [{"name": "prompts", "namespace": "other", "files": ["texts/clerk.md"]}],
        },
    },
    "a chart's ConfigMap of the same name": {
        **_CHART,
        "prod.yaml": "prompt: Help.",
        "chart/templates/other.yaml": _NAMESAKE,
    },
    "a ConfigMap beside a Flux Kustomization": {
        **_IN_SHOP,
        "flux.yaml": f"{yaml.safe_dump(flux('./shop', targetNamespace='shop'))}---\n{_DASHBOARDS}",
    },
    "a patch in the build that only deploys the agents' build": {
        **_IN_SHOP,
        "cluster/flux.yaml": flux("./shop"),
        "cluster/dashboards.yaml": PROMPTS.replace("prompts", "dashboards"),
        "cluster/patch.yaml": _DASHBOARDS,
        "cluster/kustomization.yaml": {
            "resources": ["flux.yaml", "dashboards.yaml"],
            "patches": [{"path": "patch.yaml"}],
        },
    },
    "another application's ConfigMap": {"agents.yaml": f"{AGENTS}---\n{_DASHBOARDS}", **kustomization()},
    "another application's generator": generated("dashboards", _OVERSIZED),
    "the longest file": {
        "agents.yaml": _WITHOUT_PROMPTS,
        "long.md": _LONGEST,
        **kustomization(
            configMapGenerator=[{"name": "prompts", "files": ["long.md"], "literals": ["prompt.md=Help."]}],
            generatorOptions={"disableNameSuffixHash": True},
        ),
    },
    "the longest value": {**_CHART, "prod.yaml": f"prompt: Help.\nother: {_LONGEST}"},
}


@pytest.mark.server
@pytest.mark.parametrize("layout", _ACCEPTED)
def test_large_text_within_the_limits_is_built(repository: Repository, layout: str) -> None:
    find_program("kustomize")
    find_program("helm")
    repository.write(_ACCEPTED[layout])
    assert "Help." in repository.render()
