"""Test `init` and `migrate` on overlays and charts, with the real kustomize and Helm."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml
from syrupy.assertion import SnapshotAssertion

from tests.git_repositories import git
from tests.render.migrate.samples import (
    CONFIG,
    MODEL,
    SERVER,
    agent,
    manifest,
    migrate,
    refuse,
    specs,
    tool,
    write,
)
from tests.running import run
from tests.support import find_program

pytestmark = pytest.mark.oracle

_TARGET = {"group": "kagent.dev", "version": "v1alpha2", "kind": "Agent"}
_NEW_PROMPT = "- {op: replace, path: /spec/declarative/systemMessage, value: Be brief.}\n"


@pytest.fixture
def repo(tmp_path: Path) -> Path:
    find_program("kustomize")
    git(tmp_path, "init", "--quiet", ".")
    agents = agent(tools=[{"agent": {"name": "helper"}}]) + agent("helper") + agent("debug")
    return write(
        tmp_path,
        {
            "base/agents.yaml": agents + MODEL + SERVER,
            "base/kustomization.yaml": "resources: [agents.yaml]\n",
        },
    )


def _overlay(repo: Path, name: str = "prod", **fields: Any) -> None:
    write(repo, {f"{name}/kustomization.yaml": yaml.safe_dump({"resources": ["../base"], **fields})})


def _build(directory: Path) -> dict[str, Any]:
    return specs(subprocess.check_output([find_program("kustomize"), "build", directory], text=True))


def _flux(name: str, path: str, **spec: Any) -> str:
    return manifest("Kustomization", name, {"path": path, **spec}, "kustomize.toolkit.fluxcd.io/v1")


def _adopt(repo: Path) -> None:
    assert run("init", cwd=repo).status == 0
    migrate(repo)


def test_each_environment_keeps_its_patches(repo: Path, snapshot: SnapshotAssertion) -> None:
    changes = {"systemMessage": "Be careful.", "deployment": {"env": [{"name": "TIER", "value": "prod"}]}}
    write(repo, {"prod/helper.yaml": manifest("Agent", "helper", {"declarative": changes})})
    add = {
        "op": "add",
        "path": "/spec/declarative/tools/-",
        "value": tool(toolNames=["a", "b"], requireApproval=["b"]),
    }
    patches = [
        {"path": "helper.yaml"},
        {"target": {**_TARGET, "name": "clerk"}, "patch": yaml.safe_dump([add])},
        {"patch": manifest("ModelConfig", "model", {"model": "gpt-5"})},
        {"patch": manifest("Agent", "debug", {}) + "$patch: delete\n"},
    ]
    _overlay(repo, patches=patches)
    _overlay(repo, "staging", patches=[{"target": _TARGET, "patch": _NEW_PROMPT}])
    assert run("init", cwd=repo).err == snapshot

    migrate(repo, "environments/staging")

    prod, staging = _build(repo / "prod"), _build(repo / "staging")
    assert [specs["AgentTemplate/helper"]["systemPrompt"] for specs in (prod, staging)] == [
        "Be careful.",
        "Be brief.",
    ]
    assert [specs["ModelConfig/model"]["model"] for specs in (prod, staging)] == ["gpt-5", "gpt-5-mini"]
    assert [len(specs["Agent/clerk"]["template"]["inline"]["tools"]) for specs in (prod, staging)] == [3, 1]
    harness = f"Harness/{prod['Agent/helper']['harnessRef']['name']}"
    assert [("env" in specs[harness], "Agent/debug" in specs) for specs in (prod, staging)] == [
        (True, False),
        (False, True),
    ]
    assert [
        (repo / overlay / "kustomization.yaml").read_text() for overlay in ("prod", "staging")
    ] == snapshot


def test_references_follow_a_name_prefix(repo: Path) -> None:
    references = [
        {"kind": kind, "fieldSpecs": [{**_TARGET, "path": f"spec/declarative/{path}"}]}
        for kind, path in (("ModelConfig", "modelConfig"), ("Agent", "tools/agent/name"))
    ]
    write(repo, {"prod/references.yaml": yaml.safe_dump({"nameReference": references})})
    _overlay(repo, namePrefix="prod-", namespace="live", configurations=["references.yaml"])
    _adopt(repo)
    built = _build(repo / "prod")
    assert built["Agent/prod-helper"] == {
        "harnessRef": {"name": "prod-kagent"},
        "template": {"ref": {"name": "prod-helper"}},
    }
    assert built["AgentTemplate/prod-helper"]["modelConfig"] == {"name": "prod-model"}


def test_replacements_are_updated_and_empty_patches_removed(repo: Path) -> None:
    write(repo, {"prod/pods.yaml": "- {op: add, path: /spec/declarative/deployment, value: {replicas: 2}}\n"})
    replacement = {
        "source": {"kind": "ModelConfig", "group": "kagent.dev", "fieldPath": "spec.model"},
        "targets": [{"select": {**_TARGET, "name": "debug"}, "fieldPaths": ["spec.description"]}],
    }
    _overlay(repo, replacements=[replacement], patches=[{"target": _TARGET, "path": "pods.yaml"}])
    _adopt(repo)
    assert _build(repo / "prod")["Agent/debug"]["template"]["inline"]["description"] == "gpt-5-mini"
    assert not (repo / "prod/pods.yaml").exists()


@pytest.mark.parametrize("dropped_only", [False, True])
def test_replacements_of_namespaces_and_dropped_fields(tmp_path: Path, dropped_only: bool) -> None:
    paths = [
        "spec.declarative.deployment.serviceAccountName",
        *([] if dropped_only else ["metadata.namespace"]),
    ]
    kustomization = {
        "resources": ["agents.yaml"],
        "replacements": [
            {
                "source": {"kind": "ModelConfig", "fieldPath": "metadata.namespace"},
                "targets": [{"select": {"kind": "Agent"}, "fieldPaths": paths}],
            }
        ],
    }
    clerk = agent(deployment={"serviceAccountName": "unset"})
    text = MODEL + (clerk if dropped_only else clerk.replace("shop", "unset"))
    find_program("kustomize")
    write(tmp_path, {"agents.yaml": text, "kustomization.yaml": yaml.safe_dump(kustomization)})
    assert run("init", cwd=tmp_path).status == 0
    migrate(tmp_path)
    assert set(_build(tmp_path)) == {"ModelConfig/model", "Agent/clerk", "Harness/kagent"}
    assert (tmp_path / "rendered/shop/kagent/clerk/revision.lock.yaml").exists()


@pytest.mark.parametrize("deployer", ["flux", "argocd"])
def test_patches_of_a_deployer(repo: Path, deployer: str) -> None:
    patches = {"patches": [{"target": {**_TARGET, "name": "debug"}, "patch": _NEW_PROMPT}]}
    text = {
        "flux": manifest(
            "Kustomization", "agents", {"path": "./base", **patches}, "kustomize.toolkit.fluxcd.io/v1"
        ),
        "argocd": manifest(
            "Application",
            "agents",
            {"source": {"path": "base", "kustomize": patches}},
            "argoproj.io/v1alpha1",
        ),
    }[deployer]
    _adopt(write(repo, {"cluster/agents.yaml": text}))
    assert "declarative" not in (repo / "cluster/agents.yaml").read_text()
    assert "Be brief." in (repo / "rendered/shop/kagent/debug/revision.lock.yaml").read_text()


def test_refuses_to_bring_back_a_deleted_agent(repo: Path) -> None:
    transformer = {
        "apiVersion": "builtin",
        "kind": "PatchTransformer",
        "metadata": {"name": "remove"},
        "target": {**_TARGET, "name": "debug"},
        "patch": manifest("Agent", "debug", {}) + "$patch: delete\n",
    }
    write(repo, {"prod/remove.yaml": yaml.safe_dump(transformer)})
    _overlay(repo, namespace="prod", transformers=["remove.yaml"])
    _overlay(repo, "staging", namespace="staging")
    run("init", cwd=repo)
    assert "`prod` deploys Agent `debug`" in refuse(repo, "--allow-lossy")


def test_chart_is_expanded_only_on_request(tmp_path: Path) -> None:
    find_program("helm")
    template = agent(systemMessage="{{ .Values.greeting }} {{ `{{ .AgentName }}` }}", promptTemplate={})
    files = {
        "Chart.yaml": "{apiVersion: v2, name: shop, version: 1.0.0}",
        "values.yaml": "greeting: Hello",
        "templates/agent.yaml": template + MODEL + manifest("Service", "other", {}, "v1"),
    }
    write(tmp_path / "chart", files)
    assert "helm: chart" in run("init", cwd=tmp_path).err
    assert "--expand-charts" in refuse(tmp_path, "--allow-lossy")
    assert "also defines other objects" in refuse(tmp_path, "--allow-lossy", "--expand-charts")
    migrate(write(tmp_path, {"chart/templates/agent.yaml": template + MODEL}), "--expand-charts")
    assert "Hello clerk" in (tmp_path / "rendered/shop/kagent/clerk/revision.lock.yaml").read_text()


def test_init_lists_the_parent_of_a_subchart(tmp_path: Path) -> None:
    find_program("helm")
    chart = "{apiVersion: v2, name: %s, version: 1.0.0}"
    write(tmp_path / "shop", {"Chart.yaml": chart % "shop"})
    write(tmp_path / "shop/charts/desk", {"Chart.yaml": chart % "desk", "templates/agent.yaml": agent()})
    assert "found 1 entry point\n  helm: shop\n" in run("init", cwd=tmp_path).err


def _agent_with_variable(value: str) -> str:
    return agent(deployment={"env": [{"name": "TEXT", "value": value}]})


@pytest.mark.parametrize(
    ("post_build", "written"),
    [({"substitute": {"X": "v"}}, "$${LIT} $$$$ $5 v"), ({}, "$${LIT} $$$$ $5 ${X}")],
    ids=["substituted", "literal"],
)
def test_harness_keeps_the_flux_escape(repo: Path, post_build: dict[str, Any], written: str) -> None:
    files = {
        "base/agents.yaml": _agent_with_variable("$${LIT} $$$$ $5 ${X}") + MODEL,
        "cluster/agents.yaml": _flux("agents", "base", postBuild=post_build),
    }
    _adopt(write(repo, files))
    assert _build(repo / "base")["Harness/clerk-runtime"]["env"] == [{"name": "TEXT", "value": written}]
    assert (repo / "cluster/agents.yaml").read_text() == files["cluster/agents.yaml"]


def test_added_patch_keeps_the_flux_escape(repo: Path) -> None:
    files = {"base/agents.yaml": _agent_with_variable("$${LIT} ${X}") + MODEL}
    for name in ("prod", "staging"):
        variables = {"substitute": {"X": name}}
        files[f"clusters/{name}.yaml"] = _flux(name, "base", targetNamespace=name, postBuild=variables)
    _adopt(write(repo, files))
    assert "$${LIT} staging" in (repo / "clusters/staging.yaml").read_text()


def test_unresolved_flux_variable_is_not_escaped(repo: Path) -> None:
    files = {
        "base/agents.yaml": _agent_with_variable("${MISSING}") + MODEL,
        "cluster/agents.yaml": _flux("agents", "base", postBuild={"substitute": {"X": "v"}}),
    }
    run("init", cwd=write(repo, files))
    assert "error[VariableUnresolved]" in refuse(repo, "--allow-lossy")


def _list_entry_points(repo: Path, *entries: str, extra: str = "") -> None:
    write(repo, {"kagent-render.yaml": f"{CONFIG}  entrypoints: [{', '.join(entries)}]\n{extra}"})


def _positions(output: str, heading: str) -> list[str]:
    """Return the file and line of each diagnostic with a heading such as `error[BuildFailed]`."""
    found = re.findall(rf"{re.escape(heading)}.*\n((?:  --> .*\n)+)", output)
    return re.findall(r"--> (\S+:\d+):", "".join(found))


def _left_to_update(output: str) -> list[str]:
    """Return the positions of `MigrationIncomplete` warnings, except the one that every migration gets."""
    return [
        position
        for position in _positions(output, "warning[MigrationIncomplete]")
        if "kagent-render.yaml" not in position
    ]


_GATEWAY = {
    "target": {"group": "kagent.dev", "kind": "ModelConfig"},
    "patch": "- {op: add, path: /spec/openAI, value: {baseUrl: 'https://gateway.example/v1'}}",
}


def test_unlisted_users_of_an_edited_base_block_the_migration(repo: Path) -> None:
    _overlay(repo, "dev")
    _overlay(repo, "qa")
    _overlay(repo, patches=[_GATEWAY])
    write(repo, {"cluster/flux.yaml": _flux("direct", "base") + _flux("prod", "prod")})
    _list_entry_points(repo, "kustomize: dev")
    assert _positions(refuse(repo, "--allow-lossy"), "error[MigrationBlocked]") == [
        "cluster/flux.yaml:8",
        "prod/kustomization.yaml:1",
        "qa/kustomization.yaml:1",
    ]
    assert run("migrate", "--allow-lossy", "--keep-going", cwd=repo).status == 1
    assert "Harness/kagent" in _build(repo / "dev")


@pytest.mark.parametrize("remedy", ["exclude", "adopt"])
def test_unlisted_overlay_can_be_excluded_or_adopted(repo: Path, remedy: str) -> None:
    _overlay(repo, "dev")
    _overlay(repo, patches=[_GATEWAY])
    _list_entry_points(repo, "kustomize: dev", extra='  sources: ["!prod"]\n' if remedy == "exclude" else "")
    if remedy == "adopt":
        assert run("init", "prod", cwd=repo).status == 0
    warned = "prod/kustomization.yaml:1" in _positions(migrate(repo).err, "warning[MigrationIncomplete]")
    assert warned == (remedy == "exclude")
    assert ("openAI" in _build(repo / "prod")["ModelConfig/model"]) == (remedy == "adopt")


@pytest.mark.parametrize("kind", ["kustomize", "flux"])
@pytest.mark.parametrize(
    ("fields", "is_blocked"),
    [
        ({}, False),
        ({"patches": [{"target": {"kind": "Deployment"}, "patch": "[]"}]}, False),
        ({"patches": [_GATEWAY]}, True),
        ({"patches": [{"patch": manifest("ModelConfig", "model", {"model": "gpt-5"})}]}, True),
        ({"namePrefix": "eu-"}, True),
    ],
    ids=["unchanged", "unrelated-patch", "target", "named-patch", "prefix"],
)
def test_parent_of_an_entry_point_blocks_only_if_it_changes_objects(
    repo: Path, kind: str, fields: dict[str, Any], is_blocked: bool
) -> None:
    _overlay(repo, patches=[_GATEWAY])
    _list_entry_points(repo, "kustomize: prod")
    if kind == "flux":
        write(repo, {"cluster/flux.yaml": _flux("cluster", "cluster") + _flux("agents", "prod", **fields)})
    else:
        _overlay(repo, "all", resources=["../prod", "https://example.com/other.yaml"], **fields)
    result = run("migrate", "--allow-lossy", cwd=repo)
    assert (result.status, len(_positions(result.err, "error[MigrationBlocked]"))) == (is_blocked, is_blocked)


def test_deployer_of_a_project_with_plain_files_does_not_block(repo: Path) -> None:
    (repo / "base/kustomization.yaml").unlink()
    write(repo, {"base/kagent-render.yaml": CONFIG, "cluster/flux.yaml": _flux("agents", "base")})
    migrate(repo / "base")


def test_flux_health_checks_are_converted_or_reported(repo: Path) -> None:
    def check(name: str) -> dict[str, str]:
        return {"apiVersion": "kagent.dev/v1alpha2", "kind": "Agent", "name": name, "namespace": "shop"}

    files = {
        "cluster/agents.yaml": _flux("agents", "base", healthChecks=[check("helper"), check("foreign")]),
        "cluster/later.yaml": _flux("later", "other", healthChecks=[check("clerk")]),
    }
    _list_entry_points(write(repo, files), "flux: cluster/agents.yaml")
    assert _left_to_update(migrate(repo).err) == ["cluster/later.yaml:10"]
    checks = specs((repo / "cluster/agents.yaml").read_text())["Kustomization/agents"]["healthChecks"]
    assert checks == [{**check("helper"), "apiVersion": "api.kagent.dev/v1alpha3"}, check("foreign")]


_DISABLED = "{{- if .Values.extra }}\n" + agent("extra") + "{{- end }}\n"
_LOOP = '{{- range list "a" "b" }}\n' + agent("x{{ . }}") + "{{- end }}\n"


def _chart(repo: Path, **templates: str) -> None:
    find_program("helm")
    write(repo / "chart", {"Chart.yaml": "{apiVersion: v2, name: shop, version: 1.0.0}"})
    write(repo / "chart/templates", {f"{name}.yaml": text for name, text in templates.items()})


@pytest.mark.parametrize("enabled", [agent(), _LOOP], ids=["plain", "loop"])
def test_expanding_a_chart_does_not_delete_a_disabled_agent(tmp_path: Path, enabled: str) -> None:
    _chart(tmp_path, agents=MODEL + enabled + _DISABLED)
    _list_entry_points(tmp_path, "helm: {chart: chart}")
    assert "would delete Agent `extra`," in refuse(tmp_path, "--allow-lossy", "--expand-charts")

    _chart(tmp_path, agents=MODEL + enabled, extra=_DISABLED)
    for _ in range(2):  # The second run has nothing to convert, but still names the template.
        output = migrate(tmp_path, "--expand-charts").err
        assert _left_to_update(output) == ["chart/templates/extra.yaml:4"]


def test_agent_in_an_unlisted_chart_is_reported(tmp_path: Path) -> None:
    _chart(tmp_path, agent=agent("x{{ .Release.Name }}"))
    write(tmp_path, {"app/kagent-render.yaml": CONFIG, "app/agents.yaml": agent() + MODEL})
    output = migrate(tmp_path).err
    assert _left_to_update(output) == ["chart/templates/agent.yaml:3"]
    assert "models and MCP servers converted" in output
