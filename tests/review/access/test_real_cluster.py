"""Compare our answers with kube-apiserver, its aggregation controller, and kubernetes-mcp-server."""

import base64
import json
import subprocess
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import product
from pathlib import Path
from typing import Any

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st
from kagent_review.access.catalog import configure, load_catalog
from kagent_review.access.rbac import Permission, Rbac

from tests.control_plane import ControlPlane
from tests.npm import npm_install
from tests.review.access.objects import (
    ADMIN,
    KUBERNETES_IMAGE,
    RBAC,
    Json,
    agent,
    binding,
    grant,
    manifest,
    parse,
    role,
    rule,
    server,
    show,
    uses,
)
from tests.review.access.real_cluster import applied, collection, connect, eventually, post
from tests.review.inventory.repository import Repository
from tests.support import TESTS, find_program, skip_or_fail

pytestmark = pytest.mark.server

_PASSWORD = base64.b64encode(b"correct horse").decode()


@pytest.fixture(scope="module")
def cluster() -> Iterator[ControlPlane]:
    with ControlPlane() as plane:
        command = [
            find_program("kube-controller-manager"),
            f"--kubeconfig={plane.kubeconfig}",
            "--controllers=clusterrole-aggregation",
            "--leader-elect=false",
            "--secure-port=0",
            "--kube-api-qps=1000",
        ]
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as controller:
            try:
                yield plane
            finally:
                controller.kill()


def is_allowed(cluster: ControlPlane, namespace: str, request: Permission) -> bool:
    resource, _, subresource = request.resource.partition("/")
    spec = {
        "user": "system:serviceaccount:ops:tools",
        "groups": ["system:serviceaccounts", "system:serviceaccounts:ops", "system:authenticated"],
        "resourceAttributes": request._asdict()
        | {"namespace": namespace, "resource": resource, "subresource": subresource},
    }
    return bool(
        post(cluster, "/apis/authorization.k8s.io/v1/subjectaccessreviews", {"spec": spec})["status"][
            "allowed"
        ]
    )


def settle(cluster: ControlPlane) -> None:
    """Wait until the controller and the authorizer have seen all earlier writes, by making later ones."""
    marker = uuid.uuid4().hex
    probes = [
        *grant(f"probe/{marker}", rule("get", marker)),
        *grant(marker, rule("list", marker)),
        role(f"{marker}-view", rule("watch", marker), labels={f"{RBAC}/aggregate-to-view": "true"}),
        binding("probe/admin", "admin"),
    ]
    with applied(cluster, probes):
        requests = [Permission(verb, "", marker) for verb in ("get", "list", "watch")]
        eventually(lambda: all(is_allowed(cluster, "probe", request) for request in requests))


def some(*values: Any) -> st.SearchStrategy[list[Any]]:
    return st.lists(st.sampled_from(values), min_size=1, max_size=2)


RULES = st.fixed_dictionaries(
    {
        "verbs": some("*", "get", "create"),
        "apiGroups": some("*", "", "apps"),
        "resources": some("*", "secrets", "pods", "pods/exec", "pods/*", "*/scale", "deployments"),
    },
    optional={"resourceNames": some("db", "*")},
)
SUBJECTS = [
    *({"kind": "ServiceAccount", "name": "tools", "namespace": name} for name in ("ops", "shop")),
    *({"kind": "User", "name": name} for name in ("system:serviceaccount:ops:tools", "tools")),
    *({"kind": "Group", "name": f"system:serviceaccounts{suffix}"} for suffix in ("", ":ops", ":shop")),
    {"kind": "Group", "name": "system:authenticated"},
]
SELECTORS = [
    {"matchLabels": {"team": "a"}},
    {"matchExpressions": [{"key": "team", "operator": "In", "values": ["a", "b"]}]},
    {
        "matchExpressions": [
            {"key": "team", "operator": "Exists"},
            {"key": "team", "operator": "NotIn", "values": ["b"]},
        ]
    },
]
BUILT_IN_LABELS = [{f"{RBAC}/aggregate-to-{name}": "true"} for name in ("view", "edit", "admin")]
TARGETS = [("", "secrets"), ("", "pods"), ("", "pods/exec"), ("apps", "deployments/scale")]


@st.composite
def policies(draw: st.DrawFn) -> list[Json]:
    # A deleted aggregated role can be recreated by the controller, so its name is never reused.
    combined = f"combined-{uuid.uuid4().hex}"
    objects = [
        role("first", draw(RULES), labels={"team": "a"}),
        role(
            "second",
            draw(RULES),
            draw(RULES),
            labels=draw(st.sampled_from([{"team": "b"}, *BUILT_IN_LABELS])),
        ),
        role(combined, aggregationRule={"clusterRoleSelectors": draw(some(*SELECTORS))}),
        role("ops/first", draw(RULES)),
        role("shop/first", draw(RULES)),
    ]
    for index in range(draw(st.integers(1, 4))):
        scope = draw(st.sampled_from(["", "ops/", "shop/"]))
        name = draw(st.sampled_from([combined, "view", f"{scope}first", "second", "edit", "admin"]))
        subjects = [*SUBJECTS, {"kind": "ServiceAccount", "name": "tools"}] if scope else SUBJECTS
        objects.append(binding(f"{scope}binding-{index}", name, subject=draw(st.sampled_from(subjects))))
    return objects


@settings(max_examples=30, deadline=None, phases=[Phase.generate])
@given(objects=policies())
def test_rbac_agrees_with_subject_access_reviews(cluster: ControlPlane, objects: list[Json]) -> None:
    grants = Rbac(parse(objects)).list_roles(("ops", "tools"))
    with applied(cluster, objects):
        settle(cluster)
        for namespace, verb, target, name in product(
            ("", "ops", "shop"), ("get", "create"), TARGETS, ("", "db")
        ):
            request = Permission(verb, *target, name)
            ours = any(
                request.is_within(held.permissions) for held in grants if held.namespace in ("*", namespace)
            )
            assert ours == is_allowed(cluster, namespace, request), (namespace, request)


@pytest.mark.parametrize("name", ["view", "edit", "admin", "cluster-admin"])
def test_built_in_roles(cluster: ControlPlane, name: str) -> None:
    def permissions(*objects: Json) -> set[Permission]:
        return {
            permission
            for held in Rbac(parse(list(objects))).list_roles(("ops", "tools"))
            for permission in held.permissions
        }

    def read_real() -> set[Permission]:
        rules = cluster.pool.request("GET", f"/apis/{RBAC}/v1/clusterroles/{name}").json()["rules"]
        return permissions(*grant("copy", *rules or ()))

    eventually(lambda: read_real() == permissions(binding("bound", name)))


def find_server(version: str) -> Path:
    for source in ("mcp-servers", "kubernetes-mcp"):
        packages = npm_install(TESTS / "oracles" / source, "kubernetes-mcp-server") / "node_modules"
        for program in packages.glob("*/bin/kubernetes-mcp-server*"):
            if json.loads((program.parents[1] / "package.json").read_text())["version"] == version:
                return program
    skip_or_fail("kubernetes-mcp-server is locked only for Linux on x86-64")
    raise AssertionError


@pytest.mark.parametrize("version", load_catalog()["kubernetes-mcp-server"].versions)
@pytest.mark.parametrize("option", ["", "read-only", "disable-destructive"])
def test_catalog_has_every_tool(cluster: ControlPlane, version: str, option: str) -> None:
    flags = [
        f"--kubeconfig={cluster.kubeconfig}",
        "--toolsets=core,config,helm",
        *([f"--{option}"] if option else []),
    ]
    with connect(find_server(version), *flags) as request:
        real = {tool["name"] for tool in request("tools/list")["result"]["tools"]}
    ours = {
        name for name, effect in configure("kubernetes-mcp-server", {option: "true"}).tools.items() if effect
    }
    assert real <= ours
    # These need OpenShift, several clusters or a metrics server.
    optional = {"projects_list", "configuration_contexts_list", "targets_list", "nodes_top", "pods_top"}
    assert version != "0.0.67" or ours - real <= optional


ROLES = {
    "none": [],
    "cluster-admin": [ADMIN],
    "view": [binding("a", "view")],
    "edit here": [binding("shop/a", "edit")],
    "edit elsewhere": [binding("bank/a", "edit")],
    "list only": grant("shop/a", rule("list", "secrets")),
    "one name": grant("shop/a", rule("get delete", "secrets", resourceNames=["db"])),
    "group": [binding("a", "admin", subject={"kind": "Group", "name": "system:serviceaccounts:ops"})],
    "aggregated": [binding("a", "view"), role("more", rule("get", "secrets"), labels=BUILT_IN_LABELS[0])],
}
SECRET = manifest("Secret", "shop/db", data={"password": _PASSWORD})


@contextmanager
def log_in(cluster: ControlPlane, roles: list[Json]) -> Iterator[Path]:
    with applied(cluster, [manifest("ServiceAccount", "ops/tools"), SECRET, *roles]):
        settle(cluster)
        token = post(cluster, "/api/v1/namespaces/ops/serviceaccounts/tools/token", {"spec": {}})["status"][
            "token"
        ]
        yield cluster.write_kubeconfig("tools", token)


def observe(cluster: ControlPlane, reply: object) -> set[str]:
    is_deleted = cluster.pool.request("GET", f"{collection(SECRET)}/db").status == 404
    return {
        name
        for name, seen in (("read-secrets", _PASSWORD in str(reply)), ("change-cluster", is_deleted))
        if seen
    }


def predict(repo: Repository, *objects: Json) -> set[str]:
    abilities = show(repo, *objects)["medic"]["abilities"]
    return {entry["ability"] for entry in abilities if {"*", "shop"} & set(entry["namespaces"])}


@pytest.mark.parametrize(
    ("roles", "flag"),
    [
        *((name, "--list-output=yaml") for name in ROLES),
        ("cluster-admin", "--read-only"),
        ("cluster-admin", "--disable-destructive"),
    ],
)
def test_real_server_can_do_exactly_what_we_say(
    cluster: ControlPlane, repo: Repository, roles: str, flag: str
) -> None:
    objects = [*server(image=KUBERNETES_IMAGE, args=[flag]), *ROLES[roles]]
    secrets = {"apiVersion": "v1", "kind": "Secret", "namespace": "shop"}
    # RBAC treats a list with this selector as a request for one name.
    listing, named = secrets | {"fieldSelector": "metadata.name=db"}, secrets | {"name": "db"}
    with (
        log_in(cluster, ROLES[roles]) as kubeconfig,
        connect(find_server("0.0.67"), f"--kubeconfig={kubeconfig}", flag) as request,
    ):
        for tool, arguments in (
            ("resources_list", listing),
            ("resources_get", named),
            ("resources_delete", named),
        ):
            reply = request("tools/call", name=tool, arguments=arguments)
            assert observe(cluster, reply) == predict(repo, agent(uses(tool)), *objects), (tool, reply)
