"""Computing the status of Harnesses and AgentTemplates, and deciding whether to patch it."""

from __future__ import annotations

from typing import Any

import pytest

from kagent_apply.controller.commit_status import CommittedHarness, CommittedPair, StatusCondition
from kagent_apply.controller.objects import WHOLE_STATUS, FieldOwners, StatusFields, join_status
from kagent_apply.controller.status import harness_status, plan_status_patch, template_status
from kagent_apply.model.instance import AgentName
from kagent_apply.revisions.status import PairStatus
from tests.apply.controller.objects import live_object

EARLIER, NOW = "2026-01-01T00:00:00Z", "2026-02-02T00:00:00Z"
AGENT = AgentName("agent-team", "runtime", "lead")
REVISION = "sha256:" + "1" * 64
GOOD = (
    StatusCondition("Accepted", "True", "Accepted"),
    StatusCondition("ResolvedRefs", "True", "Resolved"),
    StatusCondition("Compatible", "True", "Compatible"),
    StatusCondition("Prepared", "True", "Prepared"),
)
STALE = (*GOOD[:3], StatusCondition("Prepared", "False", "LockStale", "the lock is stale"))


def _harness(error: tuple[str, str] | None = None) -> CommittedHarness:
    return CommittedHarness("agent-team", "runtime", {"version": "1"}, "agent-team", {"pool": "a"}, error)


def _pair(conditions: tuple[StatusCondition, ...] = GOOD, revision: str = REVISION) -> CommittedPair:
    return CommittedPair(AGENT, revision, conditions)


def _status(serving: str = REVISION, problem: str = "") -> PairStatus:
    return PairStatus(AGENT, serving, REVISION, "c" * 40, problem)


@pytest.mark.parametrize(
    ("error", "has_pool", "expected"),
    [
        (None, True, ("True", "Ready", "")),
        (None, False, ("False", "WorkerPoolNotFound", "cannot find a WorkerPool labeled `pool=a`")),
        (
            None,
            None,
            ("Unknown", "WorkerPoolUnknown", "cannot determine whether a WorkerPool labeled `pool=a` exists"),
        ),
        (("ConfigInvalid", "no image"), True, ("False", "ConfigInvalid", "no image")),
        (("ConfigInvalid", "no image"), False, ("False", "ConfigInvalid", "no image")),
    ],
)
def test_harness_ready_condition(
    error: tuple[str, str] | None, has_pool: bool | None, expected: tuple[str, str, str]
) -> None:
    fields = harness_status(live_object("runtime", generation=4), _harness(error), has_pool, NOW)
    status, reason, message = expected
    assert fields["conditions", "Ready"] == {
        "type": "Ready",
        "status": status,
        "reason": reason,
        "message": message,
        "observedGeneration": 4,
        "lastTransitionTime": NOW,
    }
    assert fields[("observedGeneration",)] == 4
    assert fields[("capabilities",)] == {"version": "1"}


@pytest.mark.parametrize(
    ("version", "pair", "status", "expected"),
    [
        ("v1alpha2", _pair(), _status(), ("Prepared", "True", "Prepared")),
        ("v1alpha2", _pair(), None, ("Prepared", "True", "Prepared")),
        ("v1alpha2", _pair(STALE), _status(), ("Prepared", "False", "LockStale")),
        ("v1alpha3", _pair(), _status(), ("Ready", "True", "Ready")),
        ("v1alpha3", _pair(), _status("sha256:old"), ("Ready", "False", "ActorTemplatePending")),
        ("v1alpha3", _pair(), _status("", "not ready"), ("Ready", "False", "ActorTemplatePending")),
        ("v1alpha3", _pair(), None, ("Ready", "False", "ActorTemplatePending")),
        ("v1alpha3", _pair(STALE), _status(), ("Ready", "False", "LockStale")),
    ],
)
def test_last_pair_condition_depends_on_api_version(
    version: str, pair: CommittedPair, status: PairStatus | None, expected: tuple[str, str, str]
) -> None:
    entry = template_status(live_object("lead", version=version), [(pair, status)], NOW)[
        "harnesses", "runtime"
    ]
    *first, last = entry["conditions"]
    assert [condition["type"] for condition in first] == ["Accepted", "ResolvedRefs", "Compatible"]
    assert (last["type"], last["status"], last["reason"]) == expected


def test_pair_reports_desired_and_serving_revision() -> None:
    entry = template_status(live_object("lead"), [(_pair(), _status("sha256:old"))], NOW)[
        "harnesses", "runtime"
    ]
    assert (entry["desiredRevision"], entry["latestSuccessfulRevision"]) == (REVISION, "sha256:old")


def test_failed_pair_gets_stable_placeholder_revision() -> None:
    def desired(**fields: Any) -> str:
        live = live_object("lead", **fields)
        entry = template_status(live, [(_pair(STALE, ""), None)], NOW)["harnesses", "runtime"]
        assert "latestSuccessfulRevision" not in entry
        return str(entry["desiredRevision"])

    assert desired().startswith("sha256:")
    assert desired() == desired()
    assert len({desired(), desired(uid="other"), desired(generation=2)}) == 3


def test_truncates_message_to_crd_limit() -> None:
    long = StatusCondition("Accepted", "False", "NotIncluded", "x" * 100_000)
    entry = template_status(live_object("lead"), [(_pair((long,)), None)], NOW)["harnesses", "runtime"]
    assert len(entry["conditions"][0]["message"]) == 32_768


@pytest.mark.parametrize(
    ("status", "since"),
    [("True", EARLIER), ("False", NOW), ("Unknown", NOW), (None, NOW)],
)
def test_transition_time_changes_only_with_status(status: str | None, since: str) -> None:
    before = {"type": "Ready", "status": status, "reason": "Other", "lastTransitionTime": EARLIER}
    live = live_object("runtime", {("conditions", "Ready"): before})
    assert harness_status(live, _harness(), True, NOW)["conditions", "Ready"]["lastTransitionTime"] == since


@pytest.mark.parametrize(
    "before", [None, 5, "x", [], {}, {"type": "Ready", "status": "True", "lastTransitionTime": 5}]
)
def test_malformed_previous_condition_resets_transition_time(before: Any) -> None:
    live = live_object("runtime", {("conditions", "Ready"): before})
    assert harness_status(live, _harness(), True, NOW)["conditions", "Ready"]["lastTransitionTime"] == NOW


def _published(**owners: Any) -> Any:
    bare = live_object("runtime")
    desired = harness_status(bare, _harness(), True, EARLIER)
    live = live_object("runtime", dict(desired), FieldOwners(frozenset(desired), **owners))
    return live, harness_status(live, _harness(), True, NOW)


def test_unchanged_status_needs_no_patch() -> None:
    live, desired = _published()
    assert not plan_status_patch(live, desired).is_needed


@pytest.mark.parametrize(
    "change",
    [
        {("observedGeneration",): 0},
        {("capabilities",): {"version": "2"}},
        {("capabilities",): None},
        {("conditions", "Ready"): {"type": "Ready", "status": "False"}},
        {("conditions", "Ready"): "nonsense"},
    ],
)
def test_changed_status_needs_patch(change: dict[Any, Any]) -> None:
    live, desired = _published()
    live.status.update(change)
    assert plan_status_patch(live, desired).is_needed


def test_removes_obsolete_owned_field() -> None:
    live = live_object("lead", {}, FieldOwners(frozenset({("harnesses", "gone"), ("observedGeneration",)})))
    live.status["observedGeneration",] = 1
    patch = plan_status_patch(live, template_status(live, [], NOW))
    assert patch.is_needed
    assert join_status(patch.fields) == {"observedGeneration": 1}


def test_ignores_condition_order() -> None:
    live = live_object("lead")
    desired = template_status(live, [(_pair(), _status())], NOW)
    stored = dict(desired)
    entry = stored["harnesses", "runtime"]
    stored["harnesses", "runtime"] = {**entry, "conditions": entry["conditions"][::-1]}
    assert not plan_status_patch(
        live_object("lead", stored, FieldOwners(frozenset(desired))), desired
    ).is_needed


@pytest.mark.parametrize(
    ("others", "skipped"),
    [
        ({("conditions", "Ready"): "controller"}, {("conditions", "Ready")}),
        (
            {("capabilities",): "controller", ("observedGeneration",): "x"},
            {("capabilities",), ("observedGeneration",)},
        ),
        ({("conditions", "Other"): "controller"}, set()),
        (
            {WHOLE_STATUS: "controller"},
            {("conditions", "Ready"), ("capabilities",), ("observedGeneration",)},
        ),
    ],
)
def test_skips_fields_of_other_managers(others: dict[Any, str], skipped: set[Any]) -> None:
    live = live_object("runtime", {}, FieldOwners(frozenset(), others))
    desired = harness_status(live, _harness(), True, NOW)
    patch = plan_status_patch(live, desired)
    assert set(patch.skipped) == skipped
    assert set(patch.fields) == set(desired) - skipped
    assert patch.is_needed is bool(patch.fields)


def test_sorts_status_lists_by_key() -> None:
    entries: StatusFields = {("harnesses", name): {"harness": name} for name in ("b", "c", "a")}
    assert join_status({**entries, ("observedGeneration",): 1}) == {
        "observedGeneration": 1,
        "harnesses": [{"harness": "a"}, {"harness": "b"}, {"harness": "c"}],
    }
