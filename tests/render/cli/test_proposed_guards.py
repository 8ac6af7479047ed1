"""For kagent's controller, `init` proposes the files on the way to the agents and to its chart."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.render.repository import AGENTS, OLD_AGENTS, Repository, application, flux
from tests.running import run

Files = dict[str, Any]

INSTALL = "helm upgrade --install kagent oci://ghcr.io/kagent-dev/kagent/helm/kagent"
PLAIN: Files = {"agents/clerk.yaml": OLD_AGENTS, "shop/values.yaml": "a: 1", "README.md": INSTALL}
CHART: Files = {
    "charts/crew/Chart.yaml": {"apiVersion": "v2", "name": "crew", "version": "1.0.0"},
    "charts/crew/values.yaml": "a: 1",
    "charts/crew/templates/all.yaml": OLD_AGENTS,
}
REMOTE = {"chart": "kagent", "helm": {"valueFiles": ["$values/platform/données.yaml"]}}
RELEASE = {
    "apiVersion": "helm.toolkit.fluxcd.io/v2",
    "kind": "HelmRelease",
    "metadata": {"name": "kagent"},
    "spec": {"chart": {"spec": {"chart": "kagent"}}},
}


def manifest(kind: str, name: str, **spec: Any) -> Files:
    """Return one of Flux's sources, or a HelmRelease."""
    group = "helm" if kind == "HelmRelease" else "source"
    return {
        "apiVersion": f"{group}.toolkit.fluxcd.io/v1",
        "kind": kind,
        "metadata": {"name": name},
        "spec": spec,
    }


def propose(path: Path, files: Files) -> list[str]:
    """Return the list in the comment, which must not take effect by itself."""
    Repository(path).write(files)
    assert run("init", cwd=path).status == 0
    text = (path / "kagent-render.yaml").read_text()
    assert "guardedPaths" not in yaml.safe_load(text)["spec"]
    return list(yaml.safe_load(text.replace("# guardedPaths:", "guardedPaths:"))["spec"]["guardedPaths"])


LAYOUTS: dict[str, tuple[Files, list[str]]] = {
    "script and its caller": (
        {
            "scripts/install.sh": f"{INSTALL} -f ../platform/a.yaml\n# -f shop/values.yaml",
            "platform/a.yaml": "a: 1",
            ".github/workflows/a.yml": "run: scripts/install.sh -f platform/b.yaml",
            "platform/b.yaml": "a: 1",
        },
        [".github/workflows/a.yml", "platform/a.yaml", "platform/b.yaml", "scripts/install.sh"],
    ),
    "command that names the agents": ({"Makefile": "all:\n\tkubectl apply -f agents/"}, ["Makefile"]),
    "variable in a path": (
        {"a.sh": f'{INSTALL} -f "envs/$1.yaml"', "envs/eu.yaml": "a: 1"},
        ["a.sh", "envs"],
    ),
    "application": (
        {
            "argo/a.yaml": yaml.safe_dump(application("other", **REMOTE), allow_unicode=True),
            "platform/données.yaml": "a: 1",
        },
        ["argo/a.yaml", "platform/données.yaml"],
    ),
    "wrapper without its archive": (
        {
            "platform/Chart.yaml": {"name": "a", "dependencies": [{"name": "kagent"}]},
            "platform/values.yaml": "a: 1",
        },
        ["platform"],
    ),
    "values in an overlay": (
        {
            "base/release.yaml": RELEASE,
            "base/kustomization.yaml": {"resources": ["release.yaml"]},
            "eu/kustomization.yaml": {
                "resources": ["../base"],
                "configMapGenerator": [{"name": "a", "files": ["values.yaml=a.yaml"]}],
            },
            "eu/a.yaml": "a: 1",
        },
        ["base/kustomization.yaml", "base/release.yaml", "eu/a.yaml", "eu/kustomization.yaml"],
    ),
    "archive that seems to name the agents": (
        {"a.sh": INSTALL, "agents/charts/a-1.0.0.tgz": "\x1f .. "},
        ["a.sh"],
    ),
    "archive that an installer names": (
        {"a.sh": f"{INSTALL}\nhelm install rbac vendor/rbac-1.0.0.tgz", "vendor/rbac-1.0.0.tgz": "\x1f"},
        ["a.sh", "vendor/rbac-1.0.0.tgz"],
    ),
    "wildcard in a name": ({"[a].sh": INSTALL}, ["[[]a].sh"]),
    "many files": (
        {f"apps/{number}/a.sh": INSTALL for number in range(10, 31)},
        [f"apps/{number}/a.sh" for number in range(10, 31)],
    ),
    "variable that stands for any application": (
        {"a.sh": f'{INSTALL}; kubectl apply -k "apps/$1"', "apps/web/kustomization.yaml": {"resources": []}},
        ["a.sh"],
    ),
    "chart and values in other objects": (
        {
            "flux/chart.yaml": manifest("OCIRepository", "chart", url="oci://example.com/helm/kagent"),
            "flux/release.yaml": manifest(
                "HelmRelease",
                "platform",
                chartRef={"kind": "OCIRepository", "name": "chart"},
                valuesFrom=[{"kind": "ConfigMap", "name": "settings"}],
            ),
            "flux/settings.yaml": {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}},
            "flux/web.yaml": manifest("HelmRelease", "web"),
        },
        ["flux/chart.yaml", "flux/release.yaml", "flux/settings.yaml"],
    ),
    "cluster with other applications": (
        {
            "cluster/sync.yaml": flux("./cluster", "flux-system"),
            "cluster/source.yaml": manifest("GitRepository", "flux-system"),
            "cluster/every.yaml": "- {op: add, path: /spec/timeout, value: 5m}",
            "cluster/kustomization.yaml": {
                "resources": ["sync.yaml", "source.yaml", "../apps/agents.yaml", "../apps/web.yaml"],
                "patches": [{"path": "every.yaml", "target": {"kind": "Kustomization"}}],
            },
            "apps/agents.yaml": flux("./agents"),
            "apps/web.yaml": flux("./shop", "web"),
            "agents/kustomization.yaml": {"resources": ["clerk.yaml"]},
            "lint.sh": "yamllint agents/",
        },
        [
            "apps/agents.yaml",
            *(f"cluster/{name}.yaml" for name in ("every", "kustomization", "source", "sync")),
        ],
    ),
}


@pytest.mark.oracle
@pytest.mark.parametrize("name", LAYOUTS)
def test_deployers_and_their_values_are_proposed(tmp_path: Path, name: str) -> None:
    files, expected = LAYOUTS[name]
    assert propose(tmp_path, PLAIN | files) == expected


@pytest.mark.oracle
def test_installers_of_a_locked_chart_are_proposed_without_the_chart(tmp_path: Path) -> None:
    files = {
        "all.sh": 'for chart in charts/*; do helm install "$chart"; done',
        "charts/crew/install.sh": "helm install crew . -f values.yaml -f ../../prod.yaml",
        "prod.yaml": "a: 2",
    }
    assert propose(tmp_path, CHART | files) == ["all.sh", "charts/crew/install.sh", "prod.yaml"]


def test_nothing_is_proposed_if_the_output_is_deployed(tmp_path: Path) -> None:
    harness = AGENTS.partition("---")[0]
    files = {"agents/a.yaml": harness, "a.sh": INSTALL}
    assert propose(tmp_path, files) == ["clusters/production"]
