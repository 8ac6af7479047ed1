"""On kagent's targets, `check` and `init` say if the locks may differ from what is deployed."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
from syrupy.assertion import SnapshotAssertion

from tests.render.repository import AGENTS, OLD_AGENTS, Repository, application, config, patch
from tests.running import run
from tests.sample_manifests import build_manifest
from tests.support import find_program

pytestmark = pytest.mark.oracle

Json = dict[str, Any]

CONFIG, TEMPLATE = "prod/kagent-render.yaml", "chart/templates/all.yaml"
CHART = {"apiVersion": "v2", "name": "agents", "version": "1.0.0"}
INSTALL_KAGENT = "helm install kagent oci://ghcr.io/kagent-dev/kagent/helm/kagent\n"


def settings(target: str = "kagent/v0", **helm: Any) -> Json:
    return config(target=target, guardedPaths=[], entrypoints=[{"helm": {"chart": "../chart", **helm}}])


def install(name: str = "agents", **helm: Any) -> Json:
    return application("chart", helm={"releaseName": name, "namespace": "shop", **helm})


def application_set(path: str, *generators: Json) -> Json:
    spec = {"generators": list(generators), "template": {"spec": {"source": {"path": path}}}}
    return build_manifest("argoproj.io/v1alpha1", "ApplicationSet", "all") | {"spec": spec}


def directories(*paths: str) -> Json:
    """Return a generator of directories, which excludes the paths that start with `!`."""
    entries = [{"path": path.lstrip("!"), "exclude": path.startswith("!")} for path in paths]
    return {"git": {"directories": entries}}


def for_each_cluster(generator: Json) -> Json:
    return {"matrix": {"generators": [{"clusters": {}}, generator]}}


def list_warnings(repo: Repository, command: str = "check") -> list[str]:
    """Return the name of each file with a warning that the locks may differ."""
    diagnostics = repo.run(command, "prod").json["diagnostics"]
    return [
        Path(found["source"]["path"]).name for found in diagnostics if found["reason"] == "BuildUnsupported"
    ]


def package(repo: Repository, chart: str, destination: str) -> None:
    subprocess.run(["helm", "package", chart, "--destination", destination], cwd=repo.path, check=True)


@pytest.fixture(autouse=True)
def _chart(repo: Repository) -> None:
    find_program("helm")
    shutil.rmtree(repo.path / "base")
    repo.write({"kagent-render.yaml": None, "chart/Chart.yaml": CHART, TEMPLATE: OLD_AGENTS})


@pytest.mark.parametrize(
    ("files", "reported"),
    [
        ({}, ["kagent-render.yaml"]),
        ({CONFIG: settings("kagent/v1"), TEMPLATE: AGENTS}, ["kagent-render.yaml"]),
        ({CONFIG: settings("ateapi/v1"), TEMPLATE: AGENTS, "set.yaml": application_set("chart")}, []),
        ({CONFIG: settings(values=[])}, []),
        ({"app.yaml": install()}, []),
        ({"app.yaml": install(values="a: 1")}, ["app.yaml"]),
        ({"app.yaml": install("another-team", values="a: 1")}, ["kagent-render.yaml"]),
        ({CONFIG: settings(values=[]), "set.yaml": application_set("chart")}, ["set.yaml"]),
    ],
)
def test_check_reports_unknown_values(repo: Repository, files: Json, reported: list[str]) -> None:
    repo.write({CONFIG: settings(), **files})
    assert list_warnings(repo) == reported
    assert list_warnings(repo, "render") == [], "the hook must not search the repository"


def test_init_warns_about_unknown_values(repo: Repository, snapshot: SnapshotAssertion) -> None:
    repo.write({"chart/values-prod.yaml": "{}"})
    assert run("init", cwd=repo.path).err == snapshot
    repo.render()
    assert [error["reason"] for error in repo.run("check", "--strict").errors] == ["BuildUnsupported"]


@pytest.mark.parametrize(
    "spec",
    [
        {"entrypoints": [{"helm": {"chart": "../chart", "values": []}, "namespace": "shop"}]},
        {"entrypoints": [{"helm": {"chart": "../chart", "values": []}}], "sources": ["!../drafts"]},
    ],
)
def test_draft_that_the_project_rules_out_is_not_reported(repo: Repository, spec: Json) -> None:
    repo.write({CONFIG: config(target="kagent/v0", **spec), "drafts/app.yaml": install(values="a: 1")})
    assert list_warnings(repo) == []


def test_each_environment_checks_its_own_release(repo: Repository) -> None:
    release = build_manifest("helm.toolkit.fluxcd.io/v2", "HelmRelease", "agents")
    release["spec"] = {
        "chart": {"spec": {"chart": "./chart"}},
        "releaseName": "agents",
        "targetNamespace": "shop",
    }
    repo.write(
        {"apps/base/release.yaml": release, "apps/base/kustomization.yaml": {"resources": ["release.yaml"]}}
    )

    def deploy(name: str, *patches: Json) -> None:
        values = patch("chart/spec/valuesFiles", [f"chart/{name}.yaml"], "HelmRelease")
        repo.write(
            {f"apps/{name}/kustomization.yaml": {"resources": ["../base"], "patches": [values, *patches]}}
        )

    find_program("kustomize")
    for name in ("test", "prod"):
        repo.write(
            {f"chart/{name}.yaml": "{}", f"{name}/kagent-render.yaml": settings(values=[f"{name}.yaml"])}
        )
        deploy(name)
    assert list_warnings(repo) == []
    deploy("prod", patch("values", {"a": 1}, "HelmRelease"))
    assert list_warnings(repo) == ["release.yaml"]


@pytest.mark.parametrize(
    ("deployer", "is_reported"),
    [
        (application_set("{{path}}", directories("*", "!other")), True),
        (application_set("{{path}}", directories("*", "!prod")), False),
        (application_set("{{path}}", directories("*", "!prod"), directories("p*")), True),
        (application_set("prod", directories("*", "!prod")), True),
        (application_set("{{path}}", for_each_cluster(directories("*", "!other"))), True),
        (application_set("{{path}}", for_each_cluster(directories("*", "!prod"))), False),
        (application_set("{{path}}", directories("addons/*")), False),
        (application_set(".", {"scmProvider": {}}), False),
    ],
)
def test_application_set_outside_a_plain_project(repo: Repository, deployer: Json, is_reported: bool) -> None:
    repo.write({CONFIG: config(target="kagent/v0"), "prod/clerk.yaml": OLD_AGENTS, "set.yaml": deployer})
    assert list_warnings(repo) == (["set.yaml"] if is_reported else [])


def test_application_set_of_a_listed_overlay(repo: Repository) -> None:
    repo.write(
        {
            CONFIG: config(target="kagent/v0", entrypoints=[{"kustomize": "../overlays/prod"}]),
            "overlays/prod/kustomization.yaml": {"resources": ["clerk.yaml"]},
            "overlays/prod/clerk.yaml": OLD_AGENTS,
            "set.yaml": application_set("overlays/{{name}}"),
        }
    )
    assert list_warnings(repo) == ["set.yaml"]


def wrap_kagent(repo: Repository) -> None:
    """Turn the chart into kagent's, and commit it as the dependency of the chart in `platform`."""
    dependency = {"name": "kagent", "version": "1.0.0", "repository": "oci://example.com/charts"}
    repo.write(
        {
            "chart/Chart.yaml": CHART | {"name": "kagent"},
            "platform/Chart.yaml": CHART | {"dependencies": [dependency]},
        }
    )
    package(repo, "chart", "platform/charts")
    shutil.rmtree(repo.path / "chart")


@pytest.mark.parametrize(
    ("path", "is_reported"), [("values.yaml", False), ("prod.yaml", True), ("templates/a.yaml", True)]
)
def test_plain_wrapper_of_kagents_chart_needs_no_values(
    repo: Repository, path: str, is_reported: bool
) -> None:
    wrap_kagent(repo)
    repo.write({CONFIG: settings(chart="../platform"), f"platform/{path}": "# Nothing yet."})
    assert list_warnings(repo) == (["kagent-render.yaml"] if is_reported else [])


@pytest.mark.parametrize("directory", [".", "own"])
def test_init_says_that_kagents_chart_is_not_locked(repo: Repository, directory: str) -> None:
    repo.write({"own/clerk.yaml": OLD_AGENTS, TEMPLATE: None, "install.sh": INSTALL_KAGENT})
    assert "`install.sh` appears to install kagent's chart" in run("init", directory, cwd=repo.path).err


def test_init_is_quiet_if_kagents_chart_is_locked(repo: Repository) -> None:
    wrap_kagent(repo)
    result = run("init", cwd=repo.path)
    assert (result.status, "warning" in result.err) == (0, False)


@pytest.fixture
def umbrella(repo: Repository) -> Repository:
    """A locked chart in `all`, with a committed copy of its `file://` dependency."""
    dependency = {"name": "agents", "version": "1.0.0", "repository": "file://../chart"}
    repo.write({"all/Chart.yaml": CHART | {"name": "all", "dependencies": [dependency]}})
    repo.write({CONFIG: settings(chart="../all", values=[])})
    package(repo, "chart", "all/charts")
    repo.render("--strict")
    return repo


def test_outdated_copy_fails_and_its_repair_adds_no_agent(umbrella: Repository) -> None:
    umbrella.write({TEMPLATE: OLD_AGENTS.replace("Help.", "Be brief.")})
    (error,) = umbrella.run("render").errors
    assert (error["reason"], "`../all/charts/agents-1.0.0.tgz`" in error["message"]) == ("BuildFailed", True)
    umbrella.commit()
    package(umbrella, "chart", "all/charts")
    umbrella.render()
    assert umbrella.run("diff").json["risks"] == []


def test_copy_may_differ_in_what_is_not_locked(umbrella: Repository) -> None:
    umbrella.write({"chart/templates/other.yaml": build_manifest("v1", "ConfigMap", "unused")})
    assert umbrella.findings() == []


def test_copy_is_locked_if_its_source_is_elsewhere(umbrella: Repository) -> None:
    locked = umbrella.render(root="prod")
    shutil.move(umbrella.path / "chart", umbrella.path / "all/charts/agents")
    (umbrella.path / "all/charts/agents-1.0.0.tgz").unlink()
    assert umbrella.render("--strict", root="prod") == locked
