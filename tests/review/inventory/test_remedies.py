"""Each remedy that `show` prints works as it is printed."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.review.inventory.charts import AGENT, chart_files, package, resource, with_flux
from tests.review.inventory.repository import OLD_AGENTS, Repository
from tests.running import run

pytestmark = pytest.mark.oracle

CHART = "oci://ghcr.io/kagent-dev/kagent/helm/kagent"
VALUES = {"kagent-values.yaml": "prompt: Sweep.\n"}
APPLICATION_SET = resource(
    "argoproj.io/v1alpha1",
    "ApplicationSet",
    "kagent",
    template={"spec": {"source": {"chart": "kagent", "targetRevision": "0.9.1", "path": "{{ kagent }}"}}},
)


@pytest.fixture(scope="module")
def packages(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("charts")
    package(directory, chart_files("old", "0.9.1"))
    return directory


@pytest.fixture
def versions(packages: Path, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Stand in for kagent's registry, and collect the versions that it is asked for."""
    requested = []

    def download(chart: Any, *_: object, **__: object) -> bytes:
        assert f"{chart.repository}/{chart.name}" == CHART
        requested.append(chart.version)
        return (packages / "kagent-0.9.1.tgz").read_bytes()

    monkeypatch.setattr("kagent_review.inventory.charts.download_chart", download)
    return requested


@pytest.mark.parametrize(
    ("files", "version"),
    [
        ({"up.sh": f"helm install kagent {CHART} --version 0.9.1 -f kagent-values.yaml\n"}, "0.9.1"),
        ({"up.sh": f"helm install kagent {CHART} --version $V\n", "ci.env": "KAGENT_VERSION=0.9.1"}, "0.9.1"),
        ({"README.md": f"helm install kagent {CHART} \\\n  --version v0.9.1\n"}, "0.9.1"),
        (with_flux("https://charts.example.com", "0.9.1", {}, "kagent-crds"), "0.9.1"),
        ({"set.yaml": APPLICATION_SET}, "0.9.1"),
        ({"agents.yaml": OLD_AGENTS, "old.tf": 'apiVersion = "kagent.dev/v1alpha2"\n'}, "0.x"),
    ],
    ids=["script", "variable", "README", "CRDs", "ApplicationSet", "no version"],
)
def test_printed_configuration_reads_the_chart_at_once(
    bare: Repository, versions: list[str], files: dict[str, Any], version: str
) -> None:
    bare.write(VALUES | files)
    bare.write({"kagent-render.yaml": bare.run("show").json["proposedConfig"]})
    shown = run("show", "janitor", "--no-cache", "-o", "json", cwd=bare.path)
    assert (shown.json["unreviewed"], set(versions)) == ([], {version})
    assert "Sweep." in shown.out


def install(values: object, **spec: Any) -> dict[str, Any]:
    """Return a chart whose agent is a subchart with a condition, as in kagent's, and a release of it."""
    dependency = {"name": "k8s-agent", "version": "1.0.0", "condition": "k8s-agent.enabled"}
    files = chart_files("kagent", janitor=False)
    files["kagent/values.yaml"]["k8s-agent"] = {"enabled": True}
    files["kagent/Chart.yaml"]["dependencies"] = [dependency]
    files["kagent/charts/k8s-agent/Chart.yaml"] = {
        "apiVersion": "v2",
        "name": "k8s-agent",
        "version": "1.0.0",
    }
    files["kagent/charts/k8s-agent/values.yaml"] = {"janitor": True, "prompt": "Help.", "tools": []}
    files["kagent/charts/k8s-agent/templates/agent.yaml"] = AGENT
    chart = {"spec": {"chart": "./kagent", "sourceRef": {"kind": "GitRepository", "name": "own"}}}
    release = resource(
        "helm.toolkit.fluxcd.io/v2", "HelmRelease", "kagent", chart=chart, values=values, **spec
    )
    return files | {"release.yaml": release, "agents.yaml": OLD_AGENTS}


def list_agents(repo: Repository) -> Iterator[str]:
    return (agent["name"] for agent in repo.run("show").json["agents"])


@pytest.mark.parametrize(
    "values",
    [
        "agents: {k8s-agent: {enabled: false}}",
        "agents: {k8s: {enabled: false}}",
        "k8sAgent: {enabled: false}",
        "k8s-agent: {enabled: 'false'}",
    ],
)
def test_ignored_switch_names_the_one_that_works(bare: Repository, values: str) -> None:
    bare.write(install(yaml.safe_load(values)))
    assert "janitor" in list_agents(bare)
    shown = " ".join(run("show", "--offline", cwd=bare.path).out.split())
    remedy = re.search(r"chart ignores .*?; (?:use|set) ([\w-]+)\.(\w+)", shown)
    assert remedy
    bare.write(install({remedy[1]: {remedy[2]: False}}))
    assert list(list_agents(bare)) == ["clerk"]


def test_hint_asks_for_a_target_path_only_if_there_is_none(bare: Repository) -> None:
    def list_remedies(values: object = None, **entry: str) -> list[str]:
        sources = [{"kind": "Secret", "name": "settings", **entry}] if values is None else []
        bare.write(install(values, valuesFrom=sources))
        return [gap["remedy"] for gap in bare.run("show").json["unreviewed"]]

    assert ["`targetPath`" in remedy for remedy in list_remedies()] == [True]
    assert list_remedies(targetPath="apiKey") == []
    assert [
        "`theme`" in remedy and "targetPath" not in remedy for remedy in list_remedies(targetPath="theme")
    ] == [True]
    assert list_remedies({"theme": "dark"}) == []
