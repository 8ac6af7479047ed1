"""A role in a remote chart's values counts, or is a gap."""

import json
from collections.abc import Callable
from pathlib import Path
from unittest.mock import patch

import pytest
from kagent_review.inventory.value_roles import find_value_roles

from tests.review.access.objects import (
    Json,
    agent,
    binding,
    manifest,
    model,
    remote,
    role,
    rule,
    to_yaml,
    uses,
    workload,
)
from tests.review.inventory.charts import application, package, with_flux
from tests.review.inventory.repository import Repository

pytestmark = pytest.mark.oracle

_URL = "https://charts.example.com"
_VERBS = {"view": "list", "cluster-admin": "*"}
_RESOURCES = {"view": "pods", "cluster-admin": "secrets"}


def bind(role_name: str, account: str = "ops/janitor") -> Json:
    return binding("extra", role_name, account)


def release(values: Json, version: str = "1.0.0", **spec: object) -> Json:
    files = with_flux(_URL, version, values, chart="raw", **spec)
    for document in files.values():
        document["metadata"]["namespace"] = "extras"
    return files


def argo(**helm: object) -> Json:
    source = {"repoURL": _URL, "chart": "raw", "targetRevision": "1.0.0", "helm": helm}
    return {"app.yaml": application(source, name="extras", namespace="extras")}


def with_target_path(path: str, value: str) -> Json:
    """Return a release in which Flux sets one value from a ConfigMap, as `--set` does."""
    source = {"kind": "ConfigMap", "name": "choice", "valuesKey": "value", "targetPath": path}
    files = release({"resources": [bind("view")]}, valuesFrom=[source])
    return files | {"choice.yaml": manifest("ConfigMap", "extras/choice", data={"value": value})}


def custom(name: str, strength: str, **fields: Json) -> Json:
    return role(name, rule(_VERBS[strength], "pods"), **fields)


_FORMS: dict[str, Callable[[str], Json]] = {
    "objects": lambda name: release({"resources": [bind(name)]}),
    "several documents": lambda name: argo(values=to_yaml([{"resources": [bind(name)]}, {"color": "red"}])),
    "text": lambda name: release({"templates": [to_yaml([bind(name)])]}),
    "json": lambda name: release({"templates": [json.dumps(bind(name))]}),
    "template": lambda name: release({"role": name, "templates": [to_yaml([bind("{{ .Values.role }}")])]}),
    "mapping": lambda name: release({"bindings": {name: {"subjects": bind(name)["subjects"]}}}),
    "switch": lambda name: release({"rbac": {"create": name != "view", "bindings": [bind("admin")]}}),
    "group": lambda name: release(
        {
            "resources": [
                binding("extra", name, subject={"kind": "Group", "name": "system:serviceaccounts:ops"})
            ]
        }
    ),
    "role that Git binds": lambda name: release({"resources": [custom("sweeper", name)]}),
    "rules under its name": lambda name: release(
        {"roles": {"sweeper": {"rules": custom("", name)["rules"]}}}
    ),
    "role that the values bind": lambda name: release({"resources": [bind("own"), custom("own", name)]}),
    "role in Git": lambda name: release({"resources": [bind("own")]}) | {"own.yaml": custom("own", name)},
    "rules of its account": lambda name: release(
        {"serviceAccount": {"name": "janitor"}, "rbac": {"rules": custom("", name)["rules"]}}
    ),
    "new release": lambda name: {} if name == "view" else release({"resources": [bind(name)]}),
    "argocd": lambda name: argo(valuesObject={"resources": [bind(name)]}),
    "parameters": lambda name: argo(
        parameters=[
            {"name": "items[0].subjects[0].name", "value": "janitor"},
            {"name": "items[0].roleRef.name", "value": name},
        ]
    ),
    "parameter over values": lambda name: argo(
        valuesObject={"resources": [bind("view")]},
        parameters=[{"name": "resources[0].roleRef.name", "value": name}],
    ),
    "parameter over rules": lambda name: argo(
        valuesObject={"resources": [custom("sweeper", "view")]},
        parameters=[{"name": "resources[0].rules[0].resources[0]", "value": _RESOURCES[name]}],
    ),
    "string parameter over a name": lambda name: argo(
        valuesObject={"resources": [custom("other", "cluster-admin")]},
        parameters=[
            {
                "name": "resources[0].metadata.name",
                "value": "other" if name == "view" else "sweeper",
                "forceString": True,
            }
        ],
    ),
    "target path": lambda name: with_target_path("resources[0].roleRef.name", name),
}


@pytest.fixture
def shop(bare: Repository) -> Repository:
    # The account must not have the Service's name, or any mention of it would count as the server's chart.
    server = [remote(), manifest("ServiceAccount", "ops/janitor"), *workload(account="janitor")]
    objects = [agent(uses("k8s_delete_resource")), model(), *server, binding("own", "sweeper", "ops/janitor")]
    bare.write({"all.yaml": to_yaml(objects)})
    return bare


@pytest.mark.parametrize("form", _FORMS)
def test_role_in_the_values_of_an_unreviewed_chart_is_a_gap(shop: Repository, form: str) -> None:
    shop.write(_FORMS[form]("view"))
    shop.commit()
    shop.write(_FORMS[form]("cluster-admin"))
    assert "unreviewed" in [finding["rule"] for finding in shop.run("diff").json["risks"]]


def test_other_edits_of_that_release_pass(shop: Repository) -> None:
    shop.write(release({"resources": [bind("view")]}))
    shop.commit()
    others = [bind("cluster-admin", "ci/runner"), custom("builder", "cluster-admin")]
    shop.write(release({"resources": [bind("view"), *others], "color": "red"}, "1.0.1"))
    assert not shop.run("diff").json["risky"]


@pytest.mark.parametrize("form", ["objects", "parameter over values", "target path"])
def test_role_in_the_values_of_a_downloaded_chart_counts(shop: Repository, tmp_path: Path, form: str) -> None:
    template = "{{ range .Values.resources }}\n---\n{{ toYaml . }}\n{{ end }}"
    package(
        tmp_path,
        {
            "raw/Chart.yaml": {"apiVersion": "v2", "name": "raw", "version": "1.0.0"},
            "raw/templates/all.yaml": template,
        },
    )
    shop.write(_FORMS[form]("view"))
    shop.commit()
    shop.write(_FORMS[form]("cluster-admin"))
    with patch(
        "kagent_review.inventory.chart_store.ChartStore.fetch",
        return_value=(tmp_path / "raw-1.0.0.tgz").read_bytes(),
    ):
        review = shop.run("diff").json
    assert ([finding["rule"] for finding in review["risks"]], review["unreviewed"]) == (["ability"], [])


@pytest.mark.parametrize(
    ("flag", "counts"),
    [
        ("--set=extraObjects[0].rules[0].resources[0]=secrets", True),
        ("--set-string=extraObjects[0].metadata.name=other", True),
        ("--set=replicas=2,extraObjects[0].rules[0].resources={secrets}", True),
        ("--set=extraObjectsOfOthers[0]=x", False),
        ("--set=ingress.extraObjects[0]=x", False),
    ],
)
def test_flag_under_the_key_of_a_role_changes_it(flag: str, counts: bool) -> None:
    values = {"extraObjects": [{"kind": "ClusterRole", "rules": [{"verbs": ["get"], "resources": ["pods"]}]}]}
    assert (find_value_roles([values, flag]) != find_value_roles([values])) is counts
