"""Parsing live objects and their managed fields."""

from __future__ import annotations

import json
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kagent_apply.controller.client import (
    ACTOR_TEMPLATES,
    AGENT_TEMPLATES,
    HARNESSES,
    WATCHED_RESOURCES,
    WORKER_POOLS,
)
from kagent_apply.controller.objects import (
    WHOLE_STATUS,
    LiveObject,
    LivePool,
    LiveTemplate,
    Readiness,
    parse_managed_fields,
    parse_readiness,
    parse_resource,
)
from kagent_render.compiler.targets.ate_v1alpha1 import BINDING_PATH
from tests.apply.controller.objects import REVIEWER, actor_template, coordinator_lock

_JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=8),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=8), inner, max_size=4),
    max_leaves=12,
)

READY = 'k:{"type":"Ready"}'


def _add_server_metadata(value: dict[str, Any]) -> dict[str, Any]:
    value["metadata"] |= {"uid": "u", "resourceVersion": "7", "generation": 3}
    return value


def _template(value: dict[str, Any]) -> LiveTemplate:
    live = parse_resource(ACTOR_TEMPLATES, _add_server_metadata(value))
    assert isinstance(live, LiveTemplate)
    return live


@pytest.mark.parametrize(
    ("status", "expected"),
    [
        (None, Readiness.PENDING),
        ({}, Readiness.PENDING),
        ({"phase": ""}, Readiness.PENDING),
        ({"phase": "ResumeGoldenActor"}, Readiness.PENDING),
        ({"phase": "WaitGoldenActor"}, Readiness.PENDING),
        ({"phase": "Ready"}, Readiness.READY),
        ({"phase": "Failed"}, Readiness.FAILED),
        ({"phase": "ready"}, Readiness.PENDING),
        ({"conditions": [{"type": "Ready", "status": "True"}]}, Readiness.READY),
        ({"conditions": [{"type": "Ready", "status": "False"}]}, Readiness.PENDING),
        ({"phase": "Failed", "conditions": [{"type": "Ready", "status": "True"}]}, Readiness.FAILED),
        ({"phase": 5}, Readiness.PENDING),
        ({"conditions": {"type": "Ready", "status": "True"}}, Readiness.PENDING),
        ({"conditions": ["Ready", None]}, Readiness.PENDING),
        ("Ready", Readiness.PENDING),
        ([], Readiness.PENDING),
    ],
)
def test_parses_readiness(status: Any, expected: Readiness) -> None:
    assert parse_readiness(status) is expected


@pytest.mark.parametrize("name", [None, REVIEWER])
def test_rendered_template_is_managed(name: str | None) -> None:
    live = _template(actor_template(name=name) if name else actor_template())
    assert live.is_managed
    assert (live.harness, live.agent_template) == ("python-runtime", "incident-coordinator")


def test_spec_digest_matches_lock() -> None:
    by_name = {boundary["actorTemplate"]: boundary for boundary in coordinator_lock()["spec"]["boundaries"]}
    assert (
        _template(actor_template()).spec_digest == by_name[actor_template()["metadata"]["name"]]["specDigest"]
    )
    assert _template(actor_template(name=REVIEWER)).spec_digest == by_name[REVIEWER]["specDigest"]


def _set_label(name: str, text: str | None) -> Any:
    def change(value: dict[str, Any]) -> None:
        labels = value["metadata"]["labels"]
        labels.pop(name) if text is None else labels.update({name: text})

    return change


def _set_annotation(name: str, text: str | None) -> Any:
    def change(value: dict[str, Any]) -> None:
        annotations = value["metadata"]["annotations"]
        annotations.pop(name, None) if text is None else annotations.update({name: text})

    return change


def _change_image(value: dict[str, Any]) -> None:
    value["spec"]["containers"][0]["image"] = "registry.example.com/other@sha256:" + "1" * 64


def _remove_spec(value: dict[str, Any]) -> None:
    del value["spec"]


def _rename(value: dict[str, Any]) -> None:
    value["metadata"]["name"] = value["metadata"]["name"][:-12] + "0" * 12


def _move_namespace(value: dict[str, Any]) -> None:
    value["metadata"]["namespace"] = "elsewhere"


@pytest.mark.parametrize(
    "change",
    [
        pytest.param(_set_label("app.kubernetes.io/managed-by", "helm"), id="managed by Helm"),
        pytest.param(_set_label("app.kubernetes.io/managed-by", None), id="no managed-by label"),
        pytest.param(_set_label("kagent.dev/revision", None), id="no revision"),
        pytest.param(_set_label("kagent.dev/revision", "0" * 12), id="another revision"),
        pytest.param(_set_label("kagent.dev/harness", "other"), id="another Harness"),
        pytest.param(_set_label("kagent.dev/agent-template", None), id="no template"),
        pytest.param(_set_annotation("argocd.argoproj.io/sync-options", None), id="Argo CD prunes it"),
        pytest.param(_set_annotation("kustomize.toolkit.fluxcd.io/prune", "enabled"), id="Flux prunes it"),
        pytest.param(_set_annotation(BINDING_PATH, "reviewer"), id="another boundary"),
        pytest.param(_change_image, id="another spec"),
        pytest.param(_remove_spec, id="no spec"),
        pytest.param(_rename, id="renamed"),
        pytest.param(_move_namespace, id="copied to another namespace"),
    ],
)
def test_modified_template_is_not_managed(change: Any) -> None:
    value = actor_template()
    change(value)
    assert not _template(value).is_managed


@pytest.mark.parametrize(
    "metadata",
    [
        None,
        [],
        "x",
        {},
        {"name": "a", "namespace": "b"},
        {"name": "a", "namespace": "b", "uid": 5},
        {"name": "a", "namespace": "b", "uid": "u" * 2000},
        {"name": "../../secrets", "namespace": "b", "uid": "u"},
        {"name": "a?b=c", "namespace": "b", "uid": "u"},
        {"name": "a" * 254, "namespace": "b", "uid": "u"},
        {"name": "a", "namespace": "", "uid": "u"},
        {"name": "a", "uid": "u"},
        {"name": {"a": 1}, "namespace": "b", "uid": "u"},
    ],
)
def test_skips_object_with_invalid_metadata(metadata: Any) -> None:
    assert all(parse_resource(resource, {"metadata": metadata}) is None for resource in WATCHED_RESOURCES)


@settings(max_examples=20, deadline=None)
@given(spec=_JSON, status=_JSON, labels=_JSON, managed=_JSON, generation=_JSON)
def test_parses_arbitrary_json(spec: Any, status: Any, labels: Any, managed: Any, generation: Any) -> None:
    metadata = {
        "name": "a",
        "namespace": "b",
        "uid": "u",
        "labels": labels,
        "annotations": labels,
        "managedFields": managed,
        "generation": generation,
    }
    for resource in WATCHED_RESOURCES:
        value = {
            "apiVersion": f"{resource.group}/{resource.versions[0]}",
            "kind": resource.kind,
            "metadata": metadata,
            "spec": spec,
            "status": status,
        }
        live = parse_resource(resource, value)
        assert live is not None
        assert live.identity.name == "a"
        assert not (isinstance(live, LiveTemplate) and live.is_managed)


def test_deeply_nested_spec_has_no_digest() -> None:
    deep: Any = {}
    for _ in range(100_000):
        deep = {"a": deep}
    live = _template({**actor_template(), "spec": deep})
    assert (live.spec_digest, live.is_managed) == ("", False)


def test_parses_huge_spec() -> None:
    value = actor_template()
    value["spec"]["containers"][0]["env"] = [{"name": "A", "value": "x" * 3_000_000}]
    live = _template(value)
    assert live.spec_digest.startswith("sha256:")
    assert not live.is_managed


def test_detects_deletion_timestamp() -> None:
    value = actor_template()
    value["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    assert _template(value).identity.deleting


def _harness(**changes: Any) -> dict[str, Any]:
    image = "registry.example.com/agent@sha256:" + "0" * 64
    value: dict[str, Any] = {
        "apiVersion": "kagent.dev/v1alpha3",
        "kind": "Harness",
        "metadata": {"namespace": "team", "name": "runtime"},
        "spec": {
            "kagent": {},
            "workload": {"image": image},
            "substrate": {"workerPoolRef": {"name": "pool"}, "snapshotPolicy": {"location": "s3://a/b"}},
        },
    }
    value["spec"] |= changes
    return _add_server_metadata(value)


def _digest(resource: Any, value: dict[str, Any]) -> str:
    live = parse_resource(resource, json.loads(json.dumps(value)))
    assert isinstance(live, LiveObject)
    return live.spec_digest


def test_digest_ignores_server_metadata_and_status() -> None:
    bare, served = _harness(), _harness()
    served["metadata"] |= {
        "annotations": {"kubectl.kubernetes.io/last-applied-configuration": "{}"},
        "creationTimestamp": "2026-01-01T00:00:00Z",
        "finalizers": ["x"],
        "managedFields": [{"manager": "kubectl"}],
        "ownerReferences": [],
        "selfLink": "x",
    }
    served["status"] = {"observedGeneration": 1, "surprise": {}}
    assert _digest(HARNESSES, bare) == _digest(HARNESSES, served) != ""


def test_digest_ignores_server_defaults() -> None:
    template: dict[str, Any] = {
        "apiVersion": "kagent.dev/v1alpha3",
        "kind": "AgentTemplate",
        "metadata": {"namespace": "team", "name": "lead"},
        "spec": {
            "modelConfig": {"name": "m"},
            "tools": [{"agent": {"name": "a", "description": "b", "templateRef": {"name": "c"}}}],
        },
    }
    bare = _digest(AGENT_TEMPLATES, _add_server_metadata(template))
    template["spec"]["tools"][0]["agent"]["isolation"] = "Shared"
    assert bare == _digest(AGENT_TEMPLATES, _add_server_metadata(template)) != ""
    template["spec"]["tools"][0]["agent"]["isolation"] = "Dedicated"
    assert bare != _digest(AGENT_TEMPLATES, _add_server_metadata(template))


@pytest.mark.parametrize(
    "changes", [{"unknown": 1}, {"kagent": None}, {"workload": {"image": 5}}, {"env": "x"}]
)
def test_invalid_object_has_no_digest(changes: dict[str, Any]) -> None:
    assert _digest(HARNESSES, _harness(**changes)) == ""


def test_reads_worker_pool_selector_label() -> None:
    value = _add_server_metadata(
        {"metadata": {"namespace": "a", "name": "b", "labels": {"kagent.dev/worker-pool": "c"}}}
    )
    live = parse_resource(WORKER_POOLS, value)
    assert isinstance(live, LivePool)
    assert live.labels == {"kagent.dev/worker-pool": "c"}


def _entry(manager: Any, status: Any, operation: str = "Apply") -> dict[str, Any]:
    return {"manager": manager, "operation": operation, "fieldsV1": {"f:status": status}}


@pytest.mark.parametrize(
    ("entry", "own", "others"),
    [
        (
            _entry("kagent-apply", {"f:observedGeneration": {}, "f:conditions": {".": {}, READY: {}}}),
            {("observedGeneration",), ("conditions", "Ready")},
            {},
        ),
        (
            _entry("controller", {"f:capabilities": {"f:streaming": {}}}, "Update"),
            set(),
            {("capabilities",): "controller"},
        ),
        (
            _entry("controller", {"f:conditions": {READY: {"f:status": {}}}}, "Update"),
            set(),
            {("conditions", "Ready"): "controller"},
        ),
        # Server-side apply cannot remove a field that was written with Update.
        (
            _entry("kagent-apply", {"f:observedGeneration": {}}, "Update"),
            set(),
            {("observedGeneration",): "kagent-apply"},
        ),
        (_entry("controller", {}, "Update"), set(), {WHOLE_STATUS: "controller"}),
        (_entry("kubectl", None), set(), {}),
        (_entry(5, {"f:observedGeneration": {}}), set(), {}),
        (_entry("controller", {"f:conditions": {"k:{": {}, "k:[]": {}, "v:1": {}, ".": {}}}), set(), {}),
        (_entry("controller", {"f:conditions": {'k:{"type":5}': {}, "k:" + "[" * 90_000: {}}}), set(), {}),
        (_entry("controller", {"f:conditions": "x", "f:other": {}}), set(), {}),
        ("nonsense", set(), {}),
        ({"manager": "a"}, set(), {}),
    ],
)
def test_parses_status_field_owners(entry: Any, own: set[Any], others: dict[Any, str]) -> None:
    owners = parse_managed_fields("Harness", [entry])
    assert set(owners.own) == own
    assert dict(owners.others) == others


def test_pair_entries_are_keyed_by_harness() -> None:
    entry = _entry("other", {"f:harnesses": {'k:{"harness":"a"}': {"f:conditions": {}}}})
    owners = parse_managed_fields(
        "AgentTemplate", [entry, _entry("kagent-apply", {"f:harnesses": {'k:{"harness":"b"}': {}}})]
    )
    assert owners.own == {("harnesses", "b")}
    assert owners.other_manager(("harnesses", "a")) == "other"
    assert owners.other_manager(("harnesses", "b")) is None


def test_owner_of_whole_status_owns_every_field() -> None:
    assert (
        parse_managed_fields("Harness", [_entry("all", {}, "Update")]).other_manager(("conditions", "Ready"))
        == "all"
    )


@pytest.mark.parametrize("managed", [None, {}, "x", 5, [[]], [None]])
def test_malformed_managed_fields_have_no_owners(managed: Any) -> None:
    owners = parse_managed_fields("Harness", managed)
    assert (owners.own, owners.others) == (frozenset(), {})
