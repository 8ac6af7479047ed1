"""Test `init` in an existing repository, external objects, and faulty objects that no agent uses."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
import yaml
from syrupy.assertion import SnapshotAssertion

from tests.git_repositories import git
from tests.proposals import paste_entrypoints
from tests.render.compiler.targets.shop import write_shop
from tests.render.team import edit, lock_spec
from tests.running import run, tree
from tests.support import find_program
from tests.v0_manifests import MODEL, agent, manifest, project, v1_files, write

_LOCK = "rendered/shop/kagent/clerk/revision.lock.yaml"


@pytest.fixture
def root(tmp_path: Path) -> Path:
    """Return a rendered project with one 1.0 Agent. `shared.yaml` has its model and an unused server."""
    assert run("render", cwd=write(tmp_path, v1_files())).status == 0
    return tmp_path


def _findings(root: Path, *flags: str) -> list[tuple[str, str]]:
    return [
        (diagnostic["severity"], diagnostic["reason"])
        for diagnostic in run("render", "-o", "json", *flags, cwd=root).json["diagnostics"]
    ]


def test_init_writes_only_a_fitting_configuration(tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    write(tmp_path, {"rendered/agents.yaml": agent().replace("  namespace: shop\n", "") + MODEL})
    assert run("init", cwd=tmp_path).err == snapshot
    assert set(tree(tmp_path)) == {"rendered/agents.yaml", "kagent-render.yaml"}
    assert run("render", cwd=tmp_path).status == 0
    assert (tmp_path / "rendered-agents/shop/agent/clerk/revision.lock.yaml").exists()


def test_init_proposes_an_image_for_the_helm_charts_harness(tmp_path: Path) -> None:
    write_shop(tmp_path, {"clerk": {"harnessRef": {"name": "claude-default"}}})
    (tmp_path / "kagent-render.yaml").unlink()
    assert run("init", "--target", "ateapi/v1", cwd=tmp_path).status == 0
    assert list(yaml.safe_load((tmp_path / "kagent-render.yaml").read_text())["spec"]["images"]) == ["claude"]


def test_init_suggests_projects_for_duplicate_agents(tmp_path: Path) -> None:
    write(tmp_path, {"a/agent.yaml": agent(), "b/agent.yaml": agent(), "c/agent.yaml": agent("other")})
    assert "projects:\n  kagent-render init a\n  kagent-render init b\nnext" in run("init", cwd=tmp_path).err


@pytest.mark.oracle
def test_flux_kustomization_of_an_oci_artifact_is_not_searched_for_variables(root: Path) -> None:
    find_program("kustomize")

    def flux(name: str, **spec: object) -> str:
        return manifest("Kustomization", name, spec, "kustomize.toolkit.fluxcd.io/v1")

    variables = {"substituteFrom": [{"kind": "ConfigMap", "name": "settings"}]}
    settings = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\ndata: {A: b}\n"
    files = {
        "cluster/flux.yaml": flux("cluster", path="cluster")
        + flux("apps", path="apps", targetNamespace="shop", postBuild=variables)
        + flux(
            "flux", path="./", targetNamespace="flux", sourceRef={"kind": "OCIRepository", "name": "flux"}
        ),
        "cluster/settings.yaml": settings,
        "notes/settings.yaml": settings,  # kustomize would fail on this duplicate if it built `./`.
        "apps/agents.yaml": (root / "agents.yaml").read_text(),
        "agents.yaml": "",
    }
    assert paste_entrypoints(write(root, files))
    assert _findings(root) == []


def test_templates_of_a_chart_with_generated_metadata_are_skipped(root: Path) -> None:
    write(
        root, {"chart/templates/_helpers.tpl": "", "chart/templates/agent.yaml": "{{- if .x }}\n" + agent()}
    )
    assert _findings(root) == [("warning", "AgentNotCompiled")]


def test_faulty_object_is_an_error_only_if_an_agent_uses_it(root: Path) -> None:
    edit(root / "shared.yaml", "description: Orders", "description: [Orders]")
    assert _findings(root) == [("warning", "InvalidSpec")]
    assert _findings(root, "--strict") == [("error", "InvalidSpec")]
    edit(root / "agents.yaml", "tools: []", "tools: [mcp: {server: {kind: RemoteMCPServer, name: orders}}]")
    assert _findings(root) == [("error", "InvalidSpec")]


def test_duplicate_is_an_error_only_if_an_agent_uses_it(root: Path) -> None:
    write(root, {"copy.yaml": (root / "shared.yaml").read_text()})
    assert _findings(root) == [("error", "DuplicateObject"), ("warning", "DuplicateObject")]


def test_missing_chart_objects_come_with_a_command(root: Path, snapshot: SnapshotAssertion) -> None:
    edit(root / "agents.yaml", "name: model", "name: default-model-config")
    assert run("render", "-o", "json", cwd=root).json["diagnostics"][0]["hint"] == snapshot
    edit(root / "agents.yaml", "harnessRef:\n    name: kagent", "harnessRef:\n    name: kagent-default")
    assert "kubectl get harness.api.kagent.dev kagent-default -n shop" in run("render", "-v", cwd=root).err


def test_external_object_is_pinned_marked_and_reviewed(root: Path) -> None:
    git(root, "init", "--quiet", ".")
    git(root, "add", ".")
    git(root, "commit", "--quiet", "--message", "start")
    model = next(yaml.safe_load_all((root / "shared.yaml").read_text())) | {"status": {"conditions": []}}
    model["metadata"] |= {"resourceVersion": "12", "creationTimestamp": "2026-11-09T10:00:00Z"}
    (root / "shared.yaml").unlink()
    write(
        root,
        {
            ".kagent/external/chart.yaml": yaml.safe_dump(
                {"apiVersion": "v1", "kind": "List", "items": [model]}
            )
        },
    )

    assert "moved into `.kagent/external/`" in run("check", cwd=root).err
    assert _findings(root) == []
    assert lock_spec(root, _LOCK)["models"]["model"]["external"] is True
    assert "! + external: true" in run("diff", cwd=root).out
    git(root, "add", ".")
    assert run("check", "--staged", cwd=root).status == 0
    edit(root / ".kagent/external/chart.yaml", "gpt-5-mini", "gpt-5")
    assert "LockStale" in run("check", cwd=root).err
    write(root, {"kustomization.yaml": "resources: [agents.yaml, .kagent/external/chart.yaml]\n"})
    assert ("error", "BuildUnsupported") in _findings(root)


@pytest.mark.parametrize("command", ["render", "check"])
def test_diagnostics_name_their_project(tmp_path: Path, command: str) -> None:
    for name in ("production", "staging"):
        project(tmp_path / name, agent(modelConfig="missing"))

    def headings(*arguments: str, cwd: Path = tmp_path) -> list[str]:
        output = run(command, *arguments, cwd=cwd).err
        return re.findall(r"(?m)^in the project directory `(.*)`:\n(?:error|warning)", output)

    assert headings() == ["production", "staging"]
    assert headings("staging") == ["staging"]
    assert headings(cwd=tmp_path / "staging") == []


_INSTALL = "helm install kagent oci://ghcr.io/kagent-dev/kagent/helm/kagent\n"
_TERRAFORM = (
    'resource "kubernetes_manifest" "a" {\n  manifest = {\n    apiVersion = "kagent.dev/v1alpha2"\n  }\n}\n'
)


@pytest.mark.parametrize(("name", "text"), [("install.sh", _INSTALL), ("agents.tf", _TERRAFORM)])
def test_init_warns_about_agents_that_it_cannot_build(tmp_path: Path, name: str, text: str) -> None:
    (tmp_path / name).write_text(text)
    result = run("init", cwd=tmp_path)
    assert result.status == 0
    assert name in result.err
    assert "wrapper chart" in result.err


@pytest.mark.parametrize(
    ("name", "text"),
    [("README.md", _INSTALL), ("install.sh", f"# {_INSTALL}"), ("links.json", '["https://kagent.dev/docs"]')],
)
def test_init_writes_the_example_beside_a_mere_mention(tmp_path: Path, name: str, text: str) -> None:
    (tmp_path / name).write_text(text)
    assert "warning" not in run("init", cwd=tmp_path).err
    assert (tmp_path / "agents").is_dir()


@pytest.mark.oracle
def test_init_lists_the_parent_of_a_subchart(tmp_path: Path) -> None:
    find_program("helm")
    chart = "{apiVersion: v2, name: %s, version: 1.0.0}"
    write(tmp_path / "shop", {"Chart.yaml": chart % "shop"})
    write(tmp_path / "shop/charts/desk", {"Chart.yaml": chart % "desk", "templates/agent.yaml": agent()})
    assert "found 1 entry point\n  helm: shop\n" in run("init", cwd=tmp_path).err


@pytest.mark.parametrize("setting", ["workerPool: other", "snapshotLocation: s3://other"])
def test_default_that_kagents_controller_cannot_see_is_reported(root: Path, setting: str) -> None:
    edit(root / "kagent-render.yaml", "spec:", f"spec:\n  substrate:\n    {setting}")
    assert _findings(root) == [("warning", "FieldIgnored")]
