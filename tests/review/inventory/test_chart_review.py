"""Test which edits to a Helm chart pass the review when kagent's controller runs the chart's agents."""

from __future__ import annotations

import shutil
import subprocess
from typing import Any

import pytest

from tests.review.inventory.repository import AGENTS, Repository, application, config
from tests.support import find_program
from tests.v0_manifests import agent

pytestmark = pytest.mark.oracle

CHART = {"apiVersion": "v2", "name": "agents", "version": "1.0.0"}
EXTRA = "chart/templates/extra.yaml"
VALUES = "project/prod.yaml"
RELEASE = "project/release.yaml"
CONFIG = "project/kagent-render.yaml"
NEW_PROMPT = {VALUES: "prompt: Assist."}
LOOKUP = '{{ if lookup "v1" "Namespace" "" "default" }}{{ .Values.prompt }}{{ end }}'
LIBRARY = {"name": "library", "version": "1.0.0"}


def release(*files: str, **spec: Any) -> dict[str, Any]:
    chart = {"chart": "./chart", "sourceRef": {"kind": "GitRepository"}, "valuesFiles": [*files] or [VALUES]}
    return {
        "apiVersion": "helm.toolkit.fluxcd.io/v2",
        "kind": "HelmRelease",
        "metadata": {"name": "agents", "namespace": "shop"},
        "spec": {"chart": {"spec": chart}, **spec},
    }


@pytest.fixture(autouse=True)
def _chart(repo: Repository) -> None:
    find_program("helm")
    shutil.rmtree(repo.path / "base")
    entry = {"helm": {"chart": "../chart", "values": ["prod.yaml"]}}
    repo.write(
        {
            "kagent-render.yaml": None,
            CONFIG: config(target="kagent/v1", entrypoints=[entry]),
            VALUES: "prompt: Help.",
            "chart/Chart.yaml": CHART,
            "chart/templates/agents.yaml": AGENTS.replace("Help.", "{{ quote .Values.prompt }} "),
        }
    )


def test_values_and_version_of_an_ordinary_chart_pass(repo: Repository) -> None:
    subprocess.run(["helm", "create", "chart"], cwd=repo.path, check=True, capture_output=True)
    base = {"chart/Chart.yaml": CHART, RELEASE: release("chart/values.yaml", VALUES)}
    assert repo.review(base, {**NEW_PROMPT, "chart/Chart.yaml": {**CHART, "version": "1.0.1"}}) == []
    assert "Assist." in repo.run("diff").out


@pytest.mark.parametrize(
    ("text", "widens"), [("Assist.", False), ("{{ .Release.Name }}", True), ("Assist.\r      More.", True)]
)
def test_only_plain_prompt_text_passes_in_a_template_with_unknown_conditions(
    repo: Repository, text: str, widens: bool
) -> None:
    prompt = "|\n      Help.\n      {{ if .Values.prompt }}Be brief.{{ end }}"
    template = agent(systemMessage="PROMPT").replace("PROMPT", prompt)
    assert bool(repo.review({EXTRA: template}, {EXTRA: template.replace("Help.", text)})) is widens


CASES: dict[str, tuple[dict[str, Any], dict[str, Any]]] = {
    "new template": ({}, {EXTRA: '{{ if eq .Release.Name "prod" }}{{ .Values.prompt }}{{ end }}'}),
    "lookup in helper": ({"chart/templates/_a.tpl": '{{ define "a" }}' + LOOKUP + "{{ end }}"}, NEW_PROMPT),
    "file for tpl": ({EXTRA: '{{ tpl (.Files.Get "a") . }}', "chart/a": "#"}, {"chart/a": "# b"}),
    "copy of a local dependency": (
        {
            "chart/Chart.yaml": {**CHART, "dependencies": [{**LIBRARY, "repository": "file://../library"}]},
            "library/Chart.yaml": {**CHART, **LIBRARY},
            "chart/charts/library/Chart.yaml": {**CHART, **LIBRARY},
        },
        {"chart/charts/library/values.yaml": "secret: admin"},
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_edit_with_an_unknown_result_widens(repo: Repository, case: str) -> None:
    base, edit = CASES[case]
    assert repo.review(base, {**edit, "README.md": "Unrelated."}) == list(edit)


def test_new_packaged_subchart_is_not_reviewed(repo: Repository) -> None:
    repo.write({"library/Chart.yaml": {**CHART, **LIBRARY}, "library/templates/a.yaml": LOOKUP})
    repo.commit()
    subprocess.check_output(["helm", "package", "library", "-d", "chart/charts"], cwd=repo.path)
    assert [file["path"] for file in repo.run("diff").json["unreviewed"]] == [
        "chart/charts/library-1.0.0.tgz"
    ]


SECRET_FROM_VALUES = {
    "chart/templates/agents.yaml": AGENTS.replace("openai", '{{ .Values.secret | default "admin" }} '),
    VALUES: "secret: openai",
}


@pytest.mark.parametrize(
    ("base", "edit"),
    [
        ({RELEASE: release()}, {RELEASE: release(values={"secret": "admin"})}),
        (
            {RELEASE: release(), "chart/values.yaml": "{}"},
            {"chart/values.yaml": "secret: openai", VALUES: "{}"},
        ),
        ({"a.yaml": release("b.yaml"), "b.yaml": "secret: openai"}, {"b.yaml": "secret: admin"}),
    ],
    ids=["inline values", "value moved to defaults that Flux ignores", "unlisted values file"],
)
def test_release_is_built_with_its_own_values(
    repo: Repository, base: dict[str, Any], edit: dict[str, Any]
) -> None:
    repo.write({**SECRET_FROM_VALUES, **base})
    repo.commit()
    repo.write(edit)
    result = repo.run("diff")
    assert (result.json["widens"], result.json["unreviewed"]) == (True, [])
    assert "/admin" in result.out


@pytest.mark.parametrize(
    ("files", "reported"),
    [
        ({RELEASE: release()}, False),
        ({RELEASE: application("chart", helm={"valueFiles": [f"../{VALUES}"]})}, False),
        ({RELEASE: application("chart", helm={"parameters": [{"name": "a", "value": "b"}]})}, True),
        ({RELEASE: release(values={"a": "b"})}, True),
        ({RELEASE: release(), CONFIG: config()}, True),
        ({RELEASE: release(), CONFIG: config(), "chart/templates/agents.yaml": "kind: Service"}, False),
    ],
)
def test_release_that_is_not_compiled_is_reported(
    repo: Repository, files: dict[str, Any], reported: bool
) -> None:
    repo.write(files)
    assert any(path.endswith("release.yaml") for _, path in repo.findings("warning")) is reported
