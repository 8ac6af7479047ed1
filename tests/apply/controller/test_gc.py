"""Garbage collection of ActorTemplates, against in-memory fakes."""

from __future__ import annotations

import dataclasses
from typing import Any, cast

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kagent_apply.controller.client import ACTOR_TEMPLATES, ApiResponse
from kagent_apply.controller.commit_status import CommitStatus
from kagent_apply.controller.events import ControllerEvent, EventKind
from kagent_apply.controller.gc import (
    GarbageCollector,
    GcOptions,
    GracePeriod,
    find_obsolete_names,
    find_obsolete_objects,
    merge_names,
    revision_template_names,
)
from kagent_apply.controller.informer import ClusterCache, Scope, ScopeState, SyncState
from kagent_apply.model.instance import AgentName, PreparedMember, PreparedRevision
from kagent_apply.store.sql import SqlStore
from tests.apply.controller.fakes import (
    MemoryRevisions,
    MemoryStore,
    MemoryTemplates,
    RecordingApi,
    make_revision,
)
from tests.apply.controller.objects import NAMESPACE, live_template

AGENT = AgentName(NAMESPACE, "runtime", "agent")
SCOPE = Scope(ACTOR_TEMPLATES, NAMESPACE)
GRACE = 100.0
OTHER = AgentName("agent-team", "runtime", "other")


_HASH = "0123456789ab"


_NAMES = st.sets(st.sampled_from("abcdefgh"))


class Scenario:
    """A collector and its dependencies. Initially `old-1` and `old-2` are obsolete and `now` is serving."""

    def __init__(self, *, templates: MemoryTemplates | None = None, max_deletions: int = 20) -> None:
        self.api = RecordingApi()
        self.cache = ClusterCache()
        self.cache.replace(SCOPE, [live_template(name) for name in ("old-1", "old-2", "now", "kept")])
        self.cache.set_state(SCOPE, ScopeState(SyncState.WATCHED, "v1alpha1"))
        self.revisions = MemoryRevisions({AGENT: make_revision(AGENT, "now")})
        self.store = MemoryStore()
        self.events: list[ControllerEvent] = []
        self.committed = CommitStatus("c" * 40, actor_templates={NAMESPACE: frozenset({"kept"})})
        self.may_write = True
        self.collector = GarbageCollector(
            self.api,
            self.cache,
            self.revisions,
            cast("SqlStore", self.store),
            self.events.append,
            GcOptions(GRACE, max_deletions),
            templates,
        )

    def round(self, now: float) -> None:
        self.collector.collect(self.committed, now, lambda: self.may_write)

    @property
    def deleted(self) -> list[str]:
        """The names in all DELETE requests so far."""
        return [path.rpartition("/")[2] for method, path, _ in self.api.requests if method == "DELETE"]

    @property
    def kinds(self) -> list[EventKind]:
        return [event.kind for event in self.events]


def test_deletes_unreferenced_templates_by_uid_after_grace_period() -> None:
    scenario = Scenario()
    scenario.round(0.0)
    scenario.round(GRACE - 1)
    assert scenario.deleted == []
    scenario.round(GRACE)
    assert scenario.deleted == ["old-1", "old-2"]
    assert scenario.api.requests[0][2]["preconditions"] == {
        "uid": f"uid-{NAMESPACE}-old-1",
        "resourceVersion": "1",
    }
    assert scenario.kinds == [EventKind.TEMPLATE_DELETED] * 2


def _break_ref(scenario: Scenario) -> None:
    scenario.revisions.error = "the ref cannot be read"


def _break_lock(scenario: Scenario) -> None:
    scenario.committed = CommitStatus("c" * 40, problem="a lock cannot be read")


def _stop_store(scenario: Scenario) -> None:
    scenario.store.down = True


def _break_watch(scenario: Scenario) -> None:
    scenario.cache.mark_stale(SCOPE, "the API server is unavailable")


def _add_unlisted_namespace(scenario: Scenario) -> None:
    scenario.cache.set_state(Scope(ACTOR_TEMPLATES, "other"), ScopeState(SyncState.PENDING))


def _change_revision(scenario: Scenario) -> None:
    scenario.revisions.changing = True


INCOMPLETE_INFORMATION = [
    pytest.param(_break_ref, "the ref", id="the ref is unreadable"),
    pytest.param(_break_lock, "a lock", id="a lock is unreadable"),
    pytest.param(_stop_store, "the store", id="the store is down"),
    pytest.param(_break_watch, "not in sync", id="the watch is down"),
    pytest.param(_add_unlisted_namespace, "not in sync", id="a namespace was not listed yet"),
    pytest.param(_change_revision, "serving revision of `agent-team/agent`", id="a revision is changing"),
]


@pytest.mark.parametrize(("disturb", "message"), INCOMPLETE_INFORMATION)
def test_incomplete_information_blocks_deletion_and_restarts_grace_period(disturb: Any, message: str) -> None:
    scenario = Scenario()
    scenario.round(0.0)
    healthy = scenario.committed
    disturb(scenario)
    scenario.round(GRACE)
    scenario.round(GRACE + 1)
    assert scenario.deleted == []
    assert scenario.kinds == [EventKind.DELETION_HELD]  # Reported only once.
    assert message in scenario.events[0].message
    scenario.committed, scenario.revisions.error, scenario.revisions.changing = healthy, "", False
    scenario.store.down = False
    for scope in scenario.cache.states():
        scenario.cache.set_state(scope, ScopeState(SyncState.WATCHED, "v1alpha1"))
    scenario.round(GRACE + 2)
    assert scenario.deleted == []
    scenario.round(2 * GRACE + 2)
    assert scenario.deleted == ["old-1", "old-2"]


def test_keeps_template_used_by_instance() -> None:
    scenario = Scenario()
    scenario.store.needed = {NAMESPACE: ["old-1"]}
    scenario.round(0.0)
    scenario.round(GRACE)
    assert scenario.deleted == ["old-2"]


def test_rechecks_store_before_each_deletion() -> None:
    scenario = Scenario()
    scenario.round(0.0)
    scenario.store.calls = 0
    scenario.store.needed_later = {NAMESPACE: ["old-1"]}  # An instance is created during the round.
    scenario.round(GRACE)
    assert scenario.deleted == ["old-2"]
    assert scenario.kinds == [EventKind.TEMPLATE_KEPT, EventKind.TEMPLATE_DELETED]


def test_store_failure_between_deletions_ends_round() -> None:
    scenario = Scenario()
    scenario.round(0.0)
    respond = scenario.api.respond

    def stop_store_and_respond(method: str, path: str) -> ApiResponse:
        scenario.store.down = True
        return respond(method, path)

    scenario.api.respond = stop_store_and_respond
    scenario.round(GRACE)
    assert scenario.deleted == ["old-1"]
    assert scenario.kinds == [EventKind.TEMPLATE_DELETED, EventKind.DELETION_HELD]


def test_limits_deletions_per_round() -> None:
    scenario = Scenario(max_deletions=1)
    scenario.round(0.0)
    scenario.round(GRACE)
    assert scenario.deleted == ["old-1"]


def test_deletes_nothing_after_losing_leadership() -> None:
    scenario = Scenario()
    scenario.round(0.0)
    scenario.may_write = False
    scenario.round(GRACE)
    assert scenario.deleted == []


@pytest.mark.parametrize(
    ("status", "kind"),
    [(404, None), (409, EventKind.TEMPLATE_KEPT), (403, EventKind.FAILED), (500, EventKind.FAILED)],
)
def test_reports_rejected_deletion(status: int, kind: EventKind | None) -> None:
    scenario = Scenario()
    scenario.api.respond = lambda method, path: ApiResponse(status)
    scenario.round(0.0)
    scenario.round(GRACE)
    assert scenario.kinds == ([kind, kind] if kind else [])


def test_deletes_templates_of_removed_pair() -> None:
    scenario = Scenario()
    scenario.round(0.0)
    scenario.revisions.by_agent.clear()
    scenario.round(GRACE - 1)
    scenario.round(2 * GRACE)
    assert scenario.deleted == ["old-1", "old-2", "now"]


def test_keeps_templates_of_unknown_agents() -> None:
    scenario = Scenario()
    scenario.revisions.by_agent.clear()
    scenario.round(0.0)
    scenario.round(GRACE)
    assert scenario.deleted == []


def test_manages_agent_that_still_has_rendered_files() -> None:
    scenario = Scenario()
    scenario.revisions.by_agent.clear()
    scenario.committed = CommitStatus("c" * 40, rendered_agents=frozenset({AGENT}))
    scenario.round(0.0)
    scenario.round(GRACE)
    assert len(scenario.deleted) == 4


def test_deletes_substrate_templates_if_crd_is_missing() -> None:
    name = "agent-runtime-" + "0" * 12
    templates = MemoryTemplates({NAMESPACE: [name, "unmanaged"]})
    scenario = Scenario(templates=templates)
    scenario.cache.set_state(SCOPE, ScopeState(SyncState.ABSENT))
    scenario.round(0.0)
    assert templates.names == {NAMESPACE: [name, "unmanaged"]}
    scenario.round(GRACE)
    assert templates.names == {NAMESPACE: ["unmanaged"]}


@pytest.mark.parametrize("needed", [{NAMESPACE: ["agent-runtime-" + "0" * 12]}, {}])
def test_rechecks_store_before_deleting_substrate_template(needed: dict[str, list[str]]) -> None:
    name = "agent-runtime-" + "0" * 12
    templates = MemoryTemplates({NAMESPACE: [name]})
    scenario = Scenario(templates=templates)
    scenario.cache.set_state(SCOPE, ScopeState(SyncState.ABSENT))
    scenario.round(0.0)
    scenario.store.calls, scenario.store.needed_later = 0, needed
    scenario.round(GRACE)
    assert templates.names == {NAMESPACE: [name] if needed else []}


def test_unavailable_substrate_blocks_deletion() -> None:
    scenario = Scenario(templates=MemoryTemplates(down=True))
    scenario.cache.set_state(SCOPE, ScopeState(SyncState.ABSENT))
    scenario.round(0.0)
    assert scenario.kinds == [EventKind.DELETION_HELD]


@pytest.mark.parametrize(
    ("fields", "referenced", "agents", "owned", "is_obsolete"),
    [
        ({}, {}, {AGENT}, (), True),
        ({}, {"agent-team": frozenset({"x"})}, {AGENT}, (), False),
        ({}, {"elsewhere": frozenset({"x"})}, {AGENT}, (), True),
        ({}, {"agent-team": frozenset({"y"})}, {AGENT}, (), True),
        ({"is_managed": False}, {}, {AGENT}, ("agent-team",), False),
        ({"deleting": True}, {}, {AGENT}, (), False),
        ({}, {}, {OTHER}, (), False),
        ({}, {}, set(), (), False),
        ({}, {}, set(), ("agent-team",), True),
        ({}, {}, set(), ("elsewhere",), False),
        ({}, {}, {dataclasses.replace(AGENT, namespace="elsewhere")}, (), False),
    ],
)
def test_object_is_obsolete_if_managed_and_unreferenced(
    fields: dict[str, bool],
    referenced: dict[str, frozenset[str]],
    agents: set[AgentName],
    owned: tuple[str, ...],
    is_obsolete: bool,
) -> None:
    obsolete = find_obsolete_objects([live_template("x", **fields)], referenced, agents, owned)  # type: ignore[arg-type]
    assert bool(obsolete) is is_obsolete


@pytest.mark.parametrize(
    ("name", "is_obsolete"),
    [
        (f"agent-runtime-{_HASH}", True),
        (f"agent-runtime-reviewer-{_HASH}", True),
        (f"agent-runtime-kept-{_HASH}", False),
        ("agent-runtime", False),
        (f"agent-runtime{_HASH}", False),
        (f"agent-runtime-{_HASH[:-1]}", False),
        (f"agent-runtime-{_HASH[:-1]}g", False),
        (f"agent-runtime-{_HASH.upper()}", False),
        (f"other-runtime-{_HASH}", False),
        (f"x-agent-runtime-{_HASH}", False),
        (_HASH, False),
        ("", False),
    ],
)
def test_substrate_template_is_obsolete_only_if_name_matches_known_agent(
    name: str, is_obsolete: bool
) -> None:
    referenced = {"agent-team": frozenset({f"agent-runtime-kept-{_HASH}"})}
    assert bool(find_obsolete_names("agent-team", [name], referenced, [AGENT])) is is_obsolete
    assert not find_obsolete_names("elsewhere", [name], referenced, [AGENT])


def test_recognises_truncated_and_dotted_names() -> None:
    long = AgentName("n", "r" * 30, "a.b" + "t" * 40)
    name = f"{'a-b' + 't' * 40}-{'r' * 6}-{_HASH}"
    assert find_obsolete_names("n", [name], {}, [long]) == [name]


def test_merges_references_from_all_sources() -> None:
    member = PreparedMember("", "served", "sha256:0", b"")
    revision = PreparedRevision(AGENT, "sha256:1", "ate.dev/v1alpha1", {}, (member,))
    referenced = merge_names(
        {"agent-team": ["a"], "b": ["c"]}, {"agent-team": {"d"}}, revision_template_names([revision])
    )
    assert referenced == {"agent-team": frozenset({"a", "d", "served"}), "b": frozenset({"c"})}


_NAMES_BY_NAMESPACE = st.dictionaries(st.sampled_from(["n", "m"]), _NAMES)


@settings(max_examples=50, deadline=None)
@given(
    live=st.lists(st.tuples(st.sampled_from(["n", "m"]), st.sampled_from("abcdefgh"), st.booleans())),
    sources=st.lists(_NAMES_BY_NAMESPACE, max_size=3),
    owned=st.sets(st.sampled_from(["n", "m"])),
    known=st.booleans(),
)
def test_referenced_or_unmanaged_objects_are_never_obsolete(
    live: list[tuple[str, str, bool]], sources: list[dict[str, set[str]]], owned: set[str], known: bool
) -> None:
    templates = [live_template(name, namespace, is_managed=managed) for namespace, name, managed in live]
    agents = {AgentName("n", "runtime", "agent")} if known else set()
    obsolete = find_obsolete_objects(templates, merge_names(*sources), agents, owned)
    for template in obsolete:
        assert template.is_managed
        space = template.identity.namespace
        assert all(template.identity.name not in source.get(space, ()) for source in sources)
        assert space in owned or (known and space == "n")


def test_key_expires_after_grace_period() -> None:
    grace = GracePeriod(10.0)
    assert grace.expired(["a"], 0.0) == []
    assert grace.expired(["a", "b"], 9.9) == []
    assert grace.expired(["a", "b"], 10.0) == ["a"]
    assert grace.expired(["b", "a"], 20.0) == ["a", "b"]


@pytest.mark.parametrize("how", ["needed again", "unknown"])
def test_interruption_restarts_grace_period(how: str) -> None:
    grace = GracePeriod(10.0)
    grace.expired(["a"], 0.0)
    if how == "needed again":
        grace.expired([], 5.0)
    else:
        grace.restart()
    assert grace.expired(["a"], 10.0) == []
    assert grace.expired(["a"], 20.0) == ["a"]


@settings(max_examples=50, deadline=None)
@given(
    rounds=st.lists(st.tuples(st.integers(0, 5), st.sets(st.sampled_from("abc"))), max_size=12),
)
def test_key_needed_within_grace_period_never_expires(rounds: list[tuple[int, set[str]]]) -> None:
    grace, now, needed_at = GracePeriod(7.0), 0.0, dict.fromkeys("abc", 0.0)
    for step, obsolete in rounds:
        now += step
        for key in set("abc") - obsolete:
            needed_at[key] = now
        for key in grace.expired(sorted(obsolete), now):
            assert key in obsolete
            assert now - needed_at[key] >= 7.0
