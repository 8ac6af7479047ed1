"""A pull request cannot hide Helm values that are applied by hand, by having some build read them."""

import pytest

from tests.review.access.objects import Json, manifest
from tests.review.inventory.charts import application, chart_files
from tests.review.inventory.repository import Repository, config

pytestmark = pytest.mark.oracle

PATH = "setup/kagent-values.yaml"
VALUES = {"tools": ["get_events"]}
WIDER = {"tools": ["get_events", "k8s_delete_resource"]}


def generator(kind: str, file: str = "kagent-values.yaml") -> Json:
    return {"setup/kustomization.yaml": {kind: [{"name": "notes", "files": [file]}]}}


READERS = {
    "ConfigMap": generator("configMapGenerator"),
    "Secret": generator("secretGenerator"),
    "other chart": {
        "web/Chart.yaml": {"apiVersion": "v2", "name": "web", "version": "1.0.0"},
        "app.yaml": application(
            {"path": "web", "helm": {"valueFiles": [f"../{PATH}"]}}, name="web", namespace="web"
        ),
    },
    "posing as a manifest": {PATH: WIDER | manifest("ConfigMap", "web/notes")},
}


@pytest.mark.parametrize("values", [VALUES, WIDER], ids=["untouched", "edited"])
@pytest.mark.parametrize("reader", READERS)
def test_build_that_adopts_values_fails_both_gates(bare: Repository, reader: str, values: Json) -> None:
    assert bare.review({PATH: VALUES}, {PATH: values} | READERS[reader]) == [PATH]
    assert [risk["file"] for risk in bare.run("diff").json["risks"]] == [PATH]
    assert bare.review({}, {"README.md": "Hello."}) == []


def test_values_that_only_mention_kagent_may_be_adopted(bare: Repository) -> None:
    base = {"setup/values.yaml": {"scrape": "kagent"}}
    assert bare.review(base, generator("configMapGenerator", "values.yaml")) == []


@pytest.mark.parametrize("reader", ["ConfigMap", "Secret"])
@pytest.mark.parametrize("chart", ["chart", "oci://ghcr.io/kagent-dev/kagent/helm/kagent"])
def test_listed_values_stay_reviewed(bare: Repository, reader: str, chart: str) -> None:
    release: Json = {"chart": chart, "namespace": "kagent", "values": [PATH]}
    if chart == "chart":
        bare.write(chart_files(chart))
    else:
        release["version"] = "1.0.0"
    listing = config() | {"spec": {"entrypoints": [{"helm": release}]}}
    assert bare.review({PATH: VALUES, "kagent-render.yaml": listing} | READERS[reader], {PATH: WIDER})
    assert bare.run("diff").json["risky"]


def test_edit_of_values_that_only_mention_kagent_is_listed(bare: Repository) -> None:
    path = "setup/values.yaml"
    assert bare.review({path: {"scrape": "kagent"}}, {path: {"scrape": "kagent-tools"}}) == [path]
    assert not bare.run("diff").json["risky"]
