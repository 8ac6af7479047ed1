"""Test which revisions the index serves during an operator's stop, and after it has been undone."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

import pytest
from sqlalchemy import Engine, event

from kagent_apply.model.errors import RpcReason
from kagent_apply.model.instance import AgentAddress, RevisionTemplates
from kagent_apply.model.stops import StopListing, Stops
from kagent_apply.revisions.source import SourceSnapshot
from kagent_apply.revisions.status import Obstacle
from kagent_apply.store import stops
from kagent_apply.store.epochs import EpochStore
from kagent_apply.store.interface import StoreUnavailableError
from tests.apply.e2e.agents import without
from tests.apply.refusals import raises_refusal
from tests.apply.revisions.harness import NAMESPACE, PAIRS, IndexHarness, agent, edition, lock_of
from tests.apply.revisions.memory import MemoryRepository

REVIEWER = agent("reviewer").address
STOPPED = {"coordinator": None, "researcher": 0, "reviewer": None}


@pytest.fixture
def upstream() -> MemoryRepository:
    repository = MemoryRepository()
    repository.commit(edition(1))
    return repository


@pytest.fixture
def running(upstream: MemoryRepository, tmp_path: Path) -> IndexHarness:
    return IndexHarness(upstream, tmp_path).refresh()


def serving(index: IndexHarness) -> dict[str, int | None]:
    return index.serving(edition(1), edition(2))


@pytest.mark.parametrize("name", ["researcher", "reviewer"], ids=["Shared", "Dedicated"])
def test_stop_covers_parents_on_a_replica_that_has_not_polled(running: IndexHarness, name: str) -> None:
    other = running.restart().refresh()
    assert running.index.stop_agent(agent(name).address).stopped == {agent(name), agent("coordinator")}
    assert serving(other) == dict.fromkeys(PAIRS, 0) | {name: None, "coordinator": None}

    other.refresh()
    stopped = {status.agent for status in other.index.pairs() if status.obstacle is Obstacle.STOPPED}
    assert stopped == {agent(name), agent("coordinator")}
    with raises_refusal(RpcReason.NO_REVISION_SERVES):
        other.index.serving(agent("coordinator"))


def test_stop_of_a_parent_spares_its_sub_agents(running: IndexHarness) -> None:
    assert running.index.stop_agent(agent("coordinator").address).stopped == {agent("coordinator")}


def test_stop_outlasts_commits_and_restarts_and_then_only_the_commit_is_served(
    upstream: MemoryRepository, running: IndexHarness
) -> None:
    running.index.stop_agent(REVIEWER)
    upstream.commit(edition(2))
    assert serving(running.refresh()) == STOPPED | {"researcher": 1}
    restarted = running.restart().refresh()
    assert serving(restarted) == STOPPED | {"researcher": 1}

    running.index.undo_stop(REVIEWER)
    with raises_refusal(RpcReason.REVISION_UNKNOWN):  # Clients retry, although this replica has not polled.
        restarted.index.serving(agent("reviewer"))
    assert serving(restarted.refresh()) == dict.fromkeys(PAIRS, 1)


def test_false_alarm_can_be_undone_and_repeated(running: IndexHarness) -> None:
    for _ in range(2):
        assert running.index.stop_agent(REVIEWER) == running.index.stop_agent(REVIEWER)
        assert serving(running.refresh()) == STOPPED
        running.index.undo_stop(REVIEWER)
        assert serving(running.refresh()) == dict.fromkeys(PAIRS, 0)
        assert not any(status.problem for status in running.index.pairs())


def test_parent_stays_stopped_while_another_stop_covers_it(running: IndexHarness) -> None:
    running.index.stop_agent(REVIEWER)
    running.index.stop_agent(agent("researcher").address)
    running.index.undo_stop(agent("researcher").address)
    assert serving(running.refresh()) == STOPPED


def test_undoing_does_not_fall_back_from_a_broken_commit(
    upstream: MemoryRepository, running: IndexHarness
) -> None:
    running.index.stop_agent(REVIEWER)
    upstream.commit({**edition(1), lock_of("reviewer"): b"broken"})
    during = running.refresh().problem("reviewer")
    running.index.undo_stop(REVIEWER)
    assert serving(running.refresh())["reviewer"] is None
    assert during == f"an operator has stopped `{REVIEWER}`; {running.problem('reviewer')}"


def test_poll_that_a_repair_and_an_undoing_overtake_serves_nothing_old(
    upstream: MemoryRepository, running: IndexHarness
) -> None:
    running.index.stop_agent(REVIEWER)
    running.refresh()

    def read_slowly(before: SourceSnapshot) -> SourceSnapshot:
        upstream.commit(edition(2))
        running.index.undo_stop(REVIEWER)
        return before

    with patch.object(running.index.source, "poll", read_slowly):
        running.index._poll()
    assert serving(running) == STOPPED
    assert not running.index.problem()
    assert serving(running.refresh()) == dict.fromkeys(PAIRS, 1)


def test_poll_withdraws_what_an_earlier_release_served_during_the_stop(
    upstream: MemoryRepository, running: IndexHarness
) -> None:
    running.index.stop_agent(REVIEWER)
    upstream.commit(edition(2))
    running.refresh()
    with (
        patch.object(stops, "withdraw_if_stopped"),
        patch.object(stops, "is_stop", return_value=False),
    ):
        assert serving(running.restart().refresh()) == dict.fromkeys(PAIRS, 1)
    assert serving(running.refresh()) == STOPPED | {"researcher": 1}


def test_wrong_names_are_refused_and_leave_no_stop(running: IndexHarness) -> None:
    for name in AgentAddress(NAMESPACE, "incident"), AgentAddress("other", REVIEWER.name):
        with raises_refusal(RpcReason.NO_REVISION_SERVES):
            running.index.stop_agent(name)
        with raises_refusal(RpcReason.WRONG_STATE):
            running.index.undo_stop(name)
    assert serving(running.refresh()) == dict.fromkeys(PAIRS, 0)


def test_stop_adds_only_a_read_of_its_agents_rows_to_an_idle_poll(running: IndexHarness) -> None:
    def list_statements() -> list[str]:
        statements: list[str] = []

        def record(_connection: object, _cursor: object, statement: str, *_rest: object) -> None:
            statements.append(statement)

        running.refresh()
        event.listen(Engine, "before_cursor_execute", record)
        try:
            running.refresh()
        finally:
            event.remove(Engine, "before_cursor_execute", record)
        return [statement for statement in statements if "agent_epoch" in statement]

    without_stop = list_statements()
    running.index.stop_agent(REVIEWER)
    *others, last = list_statements()
    assert last.startswith("SELECT served_revision.")
    assert others == without_stop
    assert len(without_stop) == 1  # It reads the epochs with the stops.


def test_replica_that_has_not_polled_shows_a_stop_and_its_undoing(running: IndexHarness) -> None:
    other = running.restart().refresh().index

    def describe() -> dict[str, tuple[bool, str]]:
        listing = other.list_stops()
        statuses = [other.apply_stops(status, listing.stops) for status in other.pairs()]
        return {status.agent.agent_template: (bool(status.serving), status.problem) for status in statuses}

    running.index.stop_agent(REVIEWER)
    assert other.list_stops() == StopListing(Stops(frozenset({REVIEWER})))
    at_once = describe()
    other.refresh()
    assert at_once == describe()
    assert at_once[agent("coordinator").agent_template] == (False, f"an operator has stopped `{REVIEWER}`")
    assert at_once[agent("researcher").agent_template] == (True, "")

    running.index.undo_stop(REVIEWER)
    assert not other.list_stops().stops
    assert describe()[REVIEWER.name] == (False, "its stop has just been undone")


def test_stops_of_the_last_poll_are_shown_while_the_database_is_down(running: IndexHarness) -> None:
    running.index.stop_agent(REVIEWER)
    with patch.object(EpochStore, "list_stops", side_effect=StoreUnavailableError("no answer")):
        assert running.index.list_stops() == StopListing(Stops(frozenset({REVIEWER})), "no answer")


def test_stop_is_listed_after_every_agent_that_it_covered_has_gone(
    upstream: MemoryRepository, running: IndexHarness
) -> None:
    running.index.stop_agent(REVIEWER)
    upstream.commit(without(without(edition(1), "reviewer"), "coordinator"))
    assert [status.problem for status in running.refresh().index.pairs()] == [""]
    assert running.index.list_stops().stops.agents == {REVIEWER}


@pytest.mark.parametrize("is_still_served", [False, True], ids=["replaced", "its successor boots"])
def test_parent_that_has_dropped_the_sub_agent_is_not_called_stopped(
    running: IndexHarness, is_still_served: bool
) -> None:
    latest = running.index.serving(agent("researcher"))
    earlier = replace(latest, revision=f"sha256:{'1' * 64}", templates=RevisionTemplates(None, ("clerk",)))
    if is_still_served:
        running.store.swap_served(running.index.source.key, latest.revision, earlier, "")
    else:
        running.store.swap_served("another ref", "", earlier, "")
    report = running.index.stop_agent(AgentAddress(NAMESPACE, "clerk"))
    assert (report.stopped, report.partly_withdrawn) == (frozenset(), frozenset({latest.agent}))
    assert serving(running.refresh()) == dict.fromkeys(PAIRS, 0)


def test_parent_that_still_serves_a_revision_without_the_sub_agent_is_not_called_stopped(
    running: IndexHarness,
) -> None:
    latest = running.index.serving(agent("coordinator"))
    earlier = replace(latest, revision=f"sha256:{'1' * 64}", templates=RevisionTemplates(None, ()))
    running.store.swap_served(running.index.source.key, latest.revision, earlier, "")
    report = running.index.stop_agent(REVIEWER)
    assert report.stopped == {agent("reviewer")}
    assert report.partly_withdrawn == {latest.agent}
