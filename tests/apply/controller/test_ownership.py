from __future__ import annotations

from typing import Any

import pytest

from kagent_apply.controller.objects import WHOLE_STATUS, parse_managed_fields

READY = 'k:{"type":"Ready"}'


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
