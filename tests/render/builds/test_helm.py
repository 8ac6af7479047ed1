"""Test charts as input, with the real Helm."""

from __future__ import annotations

import shutil
import subprocess
import sys
from typing import Any

import pytest

from kagent_render.manifests.decoding import KIND_VERSIONS
from kagent_render.sources.builds.running import programs
from tests.render.repository import (
    AGENTS,
    Repository,
    application,
    config,
    patch,
)
from tests.sample_manifests import build_manifest
from tests.support import find_program

pytestmark = pytest.mark.oracle

CHART = {"apiVersion": "v2", "name": "agents", "version": "1.0.0"}
TEMPLATE = "chart/templates/agents.yaml"


def template(model: str) -> dict[str, Any]:
    return {TEMPLATE: AGENTS.replace("gpt-5-mini", model)}


def depend_on(repository: str) -> dict[str, Any]:
    dependency = {"name": "library", "version": "1.0.0", "repository": repository}
    return {"chart/Chart.yaml": {**CHART, "dependencies": [dependency]}}


@pytest.fixture(autouse=True)
def _chart(repo: Repository) -> None:
    find_program("helm")
    shutil.rmtree(repo.path / "base")
    entry = {"helm": {"chart": "chart", "values": ["prod.yaml"], "namespace": "prod"}}
    repo.write({"kagent-render.yaml": config(entrypoints=[entry]), "prod.yaml": "model: large"})
    repo.write({"chart/Chart.yaml": CHART, **template("{{ .Values.model }}-{{ .Release.Namespace }}")})


@pytest.mark.parametrize(
    "helm",
    [
        {"chart": "oci://example.com/agents"},
        {"chart": "agents", "repository": "https://example.com", "version": "1.0.0"},
        {"chart": "agents", "repository": "https://example.com"},
        {"chart": "chart", "version": "1.0.0"},
    ],
)
def test_remote_chart_is_one_error_that_points_to_a_wrapper(repo: Repository, helm: dict[str, str]) -> None:
    repo.write({"kagent-render.yaml": config(entrypoints=[{"helm": helm}])})
    (error,) = repo.run("check").errors
    assert (error["reason"], error["field"]) == ("ConfigInvalid", "spec.entrypoints[0].helm")
    assert "wrapper chart" in error["hint"]


def test_chart_renders_the_same_bytes_as_a_pipe(repo: Repository) -> None:
    rendered = repo.render("--strict")
    assert "large-prod" in rendered
    shutil.rmtree(repo.path / "rendered")
    built = subprocess.check_output(
        ["helm", "template", "./chart", "-f", "prod.yaml", "-n", "prod"], cwd=repo.path
    )
    repo.write({"kagent-render.yaml": config(namespace="prod")})
    assert repo.render("-f", "-", stdin=built) == rendered


@pytest.mark.parametrize(
    "files",
    [
        {TEMPLATE: '{{ if .Capabilities.APIVersions.Has "api.kagent.dev/v1alpha3" }}\n' + AGENTS + "{{end}}"},
        {TEMPLATE: None, "chart/crds/agents.yaml": AGENTS},
        {TEMPLATE: AGENTS.replace("clerk", "clerk\n  annotations: {helm.sh/hook: 'test,post-install'}")},
    ],
)
def test_agent_that_helm_would_install_is_compiled(repo: Repository, files: dict[str, Any]) -> None:
    repo.write(files)
    assert "clerk" in repo.render()


@pytest.mark.parametrize(
    ("helper", "shown"),
    [
        ("{{ range .Values.keys }}{{ end }}", ".Values.keys"),
        ("{{ fail .Values.keys }}", "agents.yaml:1"),
        ('{{ tpl (print "{{" .Values.keys "}}") . }}', "_a.tpl:1"),
        ("a: *{{ .Values.keys }}", "YAML"),
        ('{{ required "set the model" .Values.model }}', "set the model"),
        ('{{ fail (printf "the key %s is unknown" .Values.keys) }}', "the key … is unknown"),
        ("{{ .Values.model.name }}", "nil pointer"),
    ],
)
def test_error_does_not_quote_a_value(repo: Repository, helper: str, shown: str) -> None:
    repo.write({"prod.yaml": "keys: hunter2", TEMPLATE: '{{ include "a" . }}'})
    repo.write({"chart/templates/_a.tpl": '{{ define "a" }}' + helper + "{{ end }}"})
    output = repo.run("render").out
    assert shown in output
    assert "hunter2" not in output


def test_unlisted_chart_is_skipped_with_a_warning(repo: Repository) -> None:
    repo.write({"kagent-render.yaml": config()})
    assert (repo.findings(), repo.findings("warning")) == ([], [("AgentNotCompiled", TEMPLATE)])


def test_local_dependency_is_included(repo: Repository) -> None:
    repo.write({**depend_on("file://../library"), **template('{{ include "model" . }}')})
    helper = '{{ define "model" }}from-library{{ end }}'
    repo.write({"library/Chart.yaml": {**CHART, "name": "library"}, "library/templates/_a.tpl": helper})
    assert "from-library" in repo.render()


@pytest.mark.parametrize(
    ("files", "reason", "path"),
    [
        (depend_on("https://charts.example.com"), "BuildUnsupported", "chart/Chart.yaml"),
        (depend_on("file://../../outside"), "BuildUnsupported", "chart/Chart.yaml"),
        (depend_on("file://."), "BuildFailed", "chart/Chart.yaml"),
        (template("{{ randAlpha 20 }}"), "BuildUnsupported", TEMPLATE),
        (template('{{ env "HOME" }}'), "BuildFailed", TEMPLATE),
        ({TEMPLATE: "{{ if .Release.IsUpgrade }}\n" + AGENTS + "{{ end }}"}, "BuildUnsupported", TEMPLATE),
        (template("[1]"), "InvalidSpec", TEMPLATE),
        ({"prod.yaml": None}, "BuildFailed", "kagent-render.yaml"),
    ],
)
def test_faulty_chart_is_reported(repo: Repository, files: dict[str, Any], reason: str, path: str) -> None:
    repo.write(files)
    assert repo.findings() == [(reason, path)]


def test_chart_cannot_reach_files_or_the_network(repo: Repository) -> None:
    repo.write(template('before{{ .Files.Get "/etc/passwd" }}{{ getHostByName "localhost" }}after'))
    repo.write({"chart/values.schema.json": '{"$ref": "http://127.0.0.1:9/schema.json"}'})
    assert "beforeafter" in repo.render()
    (repo.path / "chart/passwd").symlink_to("/etc/passwd")
    assert ("BuildFailed", "chart/passwd") in repo.findings()


def test_endless_template_is_stopped(repo: Repository, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(programs, "TIMEOUT_SECONDS", 0.3)
    repo.write(template("{{ range until 9999 }}" * 3 + "{{ end }}" * 3))
    assert repo.findings() == [("BuildFailed", "kagent-render.yaml")]


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has the limits")
@pytest.mark.parametrize(
    ("limit", "size", "text"),
    [
        ("_MAX_OUTPUT_BYTES", 100_000, '{{ repeat 200000 "a" }}'),
        ("_MAX_MEMORY_BYTES", 200_000_000, '{{ repeat 210000000 "a" | len }}'),
    ],
    ids=["output", "memory"],
)
def test_greedy_template_is_stopped(
    repo: Repository, monkeypatch: pytest.MonkeyPatch, limit: str, size: int, text: str
) -> None:
    repo.write({TEMPLATE: f"{AGENTS}# {text}\n"})
    with monkeypatch.context() as patch:
        patch.setattr(programs, limit, size)
        assert repo.findings() == [("BuildFailed", "kagent-render.yaml")]
    assert repo.findings() == []


def argocd_release(**helm: Any) -> dict[str, Any]:
    same = {"releaseName": "agents", "namespace": "prod", "valueFiles": ["/prod.yaml"]}
    return {"apps/release.yaml": application("chart", helm=same | helm)}


def flux_release(**spec: Any) -> dict[str, Any]:
    chart = {"chart": "chart", "sourceRef": {"kind": "GitRepository"}, "valuesFiles": ["prod.yaml"]}
    release = build_manifest("helm.toolkit.fluxcd.io/v2", "HelmRelease", "agents", "prod")
    return {"apps/release.yaml": release | {"spec": {"chart": {"spec": chart}, **spec}}}


ABOVE_SOURCE = {"chart": "../chart", "sourceRef": {"kind": "GitRepository"}, "valuesFiles": ["../prod.yaml"]}
ADD_VALUES = {"resources": ["release.yaml"], "patches": [patch("values", {"model": "a"}, "HelmRelease")]}


@pytest.mark.parametrize(
    ("files", "matches"),
    [
        (argocd_release(skipTests=True), True),
        (argocd_release(fileParameters=[{"name": "model", "path": "a.md"}]), False),
        (argocd_release(releaseName="other"), False),
        (argocd_release(namespace="other"), False),
        (argocd_release(kubeVersion="1.20"), False),
        (argocd_release() | {"chart/.argocd-source.yaml": "helm: {}"}, False),
        (argocd_release() | {"chart/.argocd-source-ops_a.yaml": "helm: {}"}, False),
        (flux_release(interval="1h"), True),
        (flux_release(chart={"spec": ABOVE_SOURCE}), True),
        (flux_release(chart={"spec": ABOVE_SOURCE}, values={"model": "a"}), False),
        (flux_release(commonMetadata={"labels": {"a": "b"}}), False),
        (flux_release(upgrade={"preserveValues": True}), False),
        (flux_release() | {"apps/kustomization.yaml": ADD_VALUES}, False),
    ],
)
def test_release_must_give_helm_the_same_as_its_entry_point(
    repo: Repository, files: dict[str, Any], matches: bool
) -> None:
    repo.write(files)
    assert repo.findings("warning") == ([] if matches else [("BuildUnsupported", "apps/release.yaml")])


def test_entry_point_may_list_the_default_values_as_flux_does(repo: Repository) -> None:
    values = ["chart/values.yaml", "prod.yaml"]
    entry = {"helm": {"chart": "chart", "values": values, "namespace": "prod"}}
    repo.write({"kagent-render.yaml": config(entrypoints=[entry]), "chart/values.yaml": "model: small"})
    repo.write(flux_release(chart={"spec": {"chart": "chart", "valuesFiles": values}}))
    assert repo.findings("warning") == []


@pytest.mark.parametrize(
    "fields",
    [
        {"resources": ["release.yaml", "https://example.com/base"]},
        {"patches": [patch("missing/model", "a", "HelmRelease")]},
    ],
    ids=["we refuse it", "kustomize fails"],
)
def test_overlay_of_a_release_is_reported_if_it_cannot_be_built(
    repo: Repository, fields: dict[str, Any]
) -> None:
    repo.write(flux_release() | {"apps/kustomization.yaml": ADD_VALUES | fields})
    assert repo.findings("warning") == [("SourceSkipped", "apps/kustomization.yaml")]


def test_chart_sees_every_kind_that_is_compiled(repo: Repository) -> None:
    tests = ""
    for version, kind in (*KIND_VERSIONS, ("kagent.dev/v1alpha2", "Agent")):
        tests += f' (.Has "{version}") (.Has "{version}/{kind}")'
    repo.write(template("has-{{ with .Capabilities.APIVersions }}{{ and" + tests + " }}{{ end }}"))
    assert "has-true" in repo.render()


@pytest.mark.parametrize("value", ["randAlphaNum 16", 'now | date "2006-01-02"'])
def test_changing_metadata_is_reported(repo: Repository, value: str) -> None:
    label = "  labels:\n    roll: a{{ " + value + " }}\n"
    repo.write({TEMPLATE: AGENTS.replace("  name: clerk\n", f"  name: clerk\n{label}")})
    assert repo.findings() == [("BuildUnsupported", TEMPLATE)]


def test_stale_lock_mentions_the_version_of_helm_only_if_helm_built_its_cause(repo: Repository) -> None:
    plain = AGENTS.replace("gpt-5-mini", "small")
    entries = [
        {"helm": {"chart": "chart", "values": ["prod.yaml"], "namespace": "prod"}},
        {"kustomize": "shop"},
    ]
    repo.write({"kagent-render.yaml": config(entrypoints=entries), "shop/agents.yaml": plain})
    repo.write({"shop/kustomization.yaml": {"namespace": "shop", "resources": ["agents.yaml"]}})
    repo.render()
    repo.write({"prod.yaml": "model: larger", "shop/agents.yaml": plain.replace("small", "smaller")})
    errors = repo.run("check").errors
    mentions = {(error["source"]["path"], "version of Helm" in error["hint"]) for error in errors}
    assert mentions == {(TEMPLATE, True), ("shop/agents.yaml", False)}


def test_chart_is_built_if_python_lacks_prlimit(repo: Repository, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr("resource.prlimit", raising=False)
    assert "large-prod" in repo.render()


def test_syntax_error_in_values_names_the_users_file(repo: Repository) -> None:
    repo.write({"prod.yaml": "model: large\nlimits:\n\tcpu: 1\n"})
    (error,) = repo.run("check").errors
    assert (error["reason"], error["source"]["path"], error["source"]["line"]) == (
        "BuildFailed",
        "prod.yaml",
        3,
    )
    assert "values-0" not in error["message"]
