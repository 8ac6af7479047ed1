"""Test that a poll visits only the agents that need it, and that a full pass repairs what it has missed."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import Mock, patch

import pytest

from kagent_apply.model.errors import RpcReason
from kagent_apply.model.instance import AgentName, PreparedRevision, RevisionTemplates
from kagent_apply.revisions.epochs import Epochs
from kagent_apply.revisions.index import RevisionIndex
from kagent_apply.revisions.source import PairEntry, SourceSnapshot
from kagent_apply.revisions.verified import VerifiedRevision
from kagent_apply.store import stops
from kagent_apply.store.epochs import EpochStore
from kagent_apply.store.interface import StoreError, StoreUnavailableError
from kagent_apply.store.sql import SqlStore
from kagent_render.sources.git.errors import RefError
from tests.apply.e2e.agents import without
from tests.apply.refusals import raises_refusal
from tests.apply.revisions.harness import Clock, IndexHarness, Substrate, directory, edition, store_at
from tests.apply.revisions.harness import agent as name_agent
from tests.apply.revisions.memory import MemoryRepository
from tests.apply.store.builders import AGENT, revision

AGENTS = [replace(AGENT, agent_template=f"agent-{number}") for number in range(3)]
EDITED = AGENTS[1]


class Fleet:
    """An index whose source has whatever revisions the test applies."""

    def __init__(self, location: Path) -> None:
        self.database = store_at(location)
        self.store = Mock(wraps=self.database)
        self.clock = Clock()
        self.substrate = Substrate()
        self.snapshot = SourceSnapshot("0", {})
        self.source = Mock(key="cluster", confirm=list, poll=lambda _before: self.snapshot)
        self.source.is_latest.side_effect = lambda snapshot: snapshot is self.snapshot
        epochs = Epochs(EpochStore(self.database.database))
        self.index = RevisionIndex(self.source, self.substrate, self.store, epochs, clock=self.clock)
        for agent in AGENTS:
            self.apply(revision("first", agent=agent))
        self.settle()

    def apply(self, new: PreparedRevision) -> None:
        entry = PairEntry(new.agent, "", VerifiedRevision(new, b"", {}))
        self._commit({**self.snapshot.pairs, new.agent: entry}, new.agent)

    def remove(self, agent: AgentName) -> None:
        self._commit({other: entry for other, entry in self.snapshot.pairs.items() if other != agent}, agent)

    def _commit(self, pairs: dict[AgentName, PairEntry], agent: AgentName) -> None:
        """Make a new snapshot, which states its changes since the one that the index has."""
        known = self.index.commit
        changed = self.snapshot.changed if self.snapshot.previous_commit == known else frozenset()
        commit = str(int(self.snapshot.commit) + 1)
        self.snapshot = SourceSnapshot(commit, pairs, previous_commit=known, changed=changed | {agent})

    def settle(self) -> None:
        """Poll until there is nothing left to do, and forget the calls of those polls."""
        for _ in range(3):
            self.index.refresh()
        self.store.reset_mock()
        self.source.reset_mock()

    def read_served(self) -> dict[AgentName, str]:
        return {agent: row.revision for agent, row in self.database.list_served("cluster").items()}

    def lose_row(self) -> None:
        """Undo a write behind the index's back, as a failover to a lagging standby does."""
        self.database.remove_served("cluster", EDITED, "first")


@pytest.fixture
def fleet(tmp_path: Path) -> Fleet:
    return Fleet(tmp_path)


def test_idle_poll_reads_no_row(fleet: Fleet) -> None:
    fleet.clock.now += 50
    fleet.index.refresh()
    assert not fleet.store.method_calls
    assert not fleet.source.is_latest.called


def test_edit_visits_only_its_agent_but_every_status_names_the_commit(fleet: Fleet) -> None:
    before = fleet.index.statuses
    fleet.apply(revision("second", agent=EDITED))
    fleet.index.refresh()

    assert fleet.read_served() == dict.fromkeys(AGENTS, "first") | {EDITED: "second"}
    assert not fleet.store.list_served.called
    assert {agent for call in fleet.store.find_served.call_args_list for agent in call.args[1]} == {EDITED}
    assert [agent for agent in AGENTS if fleet.index.statuses[agent] is not before[agent]] == [EDITED]
    assert {pair.commit for pair in fleet.index.pairs()} == {fleet.snapshot.commit}


def test_removal_takes_one_poll(fleet: Fleet) -> None:
    fleet.remove(EDITED)
    fleet.index._poll()
    assert list(fleet.read_served()) == list(fleet.index.statuses) == [AGENTS[0], AGENTS[2]]


def test_unready_agent_shows_what_another_replica_serves(fleet: Fleet) -> None:
    second = revision("second", agent=EDITED)
    fleet.substrate.default = False
    fleet.apply(second)
    fleet.settle()
    fleet.database.swap_served("cluster", "first", second, "")
    fleet.index.refresh()
    assert fleet.index.statuses[EDITED].serving == "second"


def test_revert_replaces_a_revision_that_only_another_replica_saw(fleet: Fleet) -> None:
    fleet.database.swap_served("cluster", "first", revision("second", agent=EDITED), "")
    fleet.apply(revision("first", agent=EDITED))
    fleet.index._poll()
    assert fleet.read_served()[EDITED] == "first"


def test_changed_agent_is_checked_once_more_in_case_a_slower_replica_writes_later(fleet: Fleet) -> None:
    fleet.apply(revision("first", agent=EDITED))
    fleet.index._poll()
    fleet.database.swap_served("cluster", "first", revision("second", agent=EDITED), "")
    fleet.index._poll()
    assert fleet.read_served()[EDITED] == "first"


@pytest.mark.parametrize(
    "unknown", [{"previous_commit": "lost"}, {"listing_problems": ("a namespace is unreadable",)}], ids=str
)
def test_every_row_is_checked_if_the_source_cannot_say_what_has_changed(
    fleet: Fleet, unknown: dict[str, Any]
) -> None:
    fleet.database.swap_served("cluster", "", revision("first"), "")  # Only another replica saw this agent.
    fleet.apply(revision("first", agent=EDITED))
    fleet.snapshot = replace(fleet.snapshot, **unknown)
    fleet.index._poll()
    assert list(fleet.read_served()) == AGENTS


def test_slow_replica_does_not_remove_an_agent_that_was_restored(fleet: Fleet) -> None:
    fleet.database.remove_served("cluster", EDITED, "first")  # A faster replica has seen the next commit.
    fleet.remove(EDITED)

    def poll_while_the_removal_is_reverted(_before: SourceSnapshot) -> SourceSnapshot:
        fetched = fleet.snapshot
        fleet.apply(revision("first", agent=EDITED))
        fleet.database.swap_served("cluster", "", revision("first", agent=EDITED), "")
        return fetched

    fleet.source.poll = poll_while_the_removal_is_reverted
    fleet.index._poll()
    assert EDITED in fleet.read_served()
    assert fleet.index._refresh_requested.is_set()


def test_nothing_is_stored_if_the_second_look_at_the_source_fails(fleet: Fleet) -> None:
    fleet.remove(EDITED)
    with patch.object(fleet.source, "is_latest", side_effect=RefError("down")):
        fleet.index._poll()
    assert EDITED in fleet.read_served()
    assert fleet.index.commit == fleet.snapshot.commit
    fleet.index._poll()
    assert EDITED not in fleet.read_served()


def test_replica_that_loses_a_race_polls_again(fleet: Fleet) -> None:
    def confirm_slowly(agents: list[AgentName]) -> list[AgentName]:
        fleet.database.swap_served("cluster", "first", revision("second", agent=EDITED), "")
        return agents

    fleet.remove(EDITED)
    fleet.source.confirm = confirm_slowly
    fleet.index._poll()
    assert fleet.read_served()[EDITED] == "second"
    assert fleet.index._refresh_requested.is_set()


def test_replica_that_cannot_read_its_source_stores_nothing_and_shows_what_the_others_serve(
    fleet: Fleet,
) -> None:
    fleet.source.poll = Mock(side_effect=RefError("down"))
    fleet.settle()
    fleet.database.swap_served("cluster", "first", revision("second", agent=EDITED), "")
    fleet.index.refresh()
    assert fleet.index.statuses[EDITED].serving == fleet.read_served()[EDITED] == "second"


@pytest.mark.parametrize("is_full", [False, True])
def test_nothing_is_stored_from_rows_that_could_not_be_read(fleet: Fleet, is_full: bool) -> None:
    fleet.remove(EDITED)
    if is_full:
        fleet.index.request_refresh()
    down = Mock(side_effect=StoreUnavailableError("down"))
    with patch.multiple(fleet.store, list_served=down, find_served=down):
        fleet.index._poll()
    assert not fleet.store.remove_served.called
    with raises_refusal(RpcReason.NO_REVISION_SERVES):
        fleet.index.serving(EDITED)


def test_edit_during_a_stop_of_another_agent_reads_no_other_row(fleet: Fleet) -> None:
    fleet.index.stop_agent(AGENTS[0].address)
    fleet.settle()
    fleet.apply(revision("second", agent=EDITED))
    with patch.object(EpochStore, "enforce_stops") as enforce:
        fleet.index.refresh()
    assert fleet.read_served()[EDITED] == "second"
    assert not enforce.called
    assert not fleet.store.list_served.called


def test_storing_takes_turns_within_its_time_but_a_removal_never_waits(fleet: Fleet) -> None:
    other = replace(EDITED, namespace="zoo")
    gone = [replace(EDITED, namespace="zoo", agent_template=name) for name in ("gone", "lost")]
    for agent in gone:
        fleet.database.swap_served("cluster", "", revision("first", agent=agent), "")
        fleet.remove(agent)
    for agent in *AGENTS, other:
        fleet.apply(revision("second", agent=agent))
    fleet.source.confirm = lambda _agents: []
    fleet.settle()

    def write_slowly(write: Callable[..., None], *arguments: object) -> None:
        fleet.clock.now += 0.3
        write(*arguments)

    def confirm_slowly(agents: list[AgentName]) -> list[AgentName]:
        fleet.clock.now += 1
        return agents

    fleet.source.confirm = confirm_slowly
    fleet.store.swap_served = partial(write_slowly, fleet.database.swap_served)
    fleet.store.remove_served = partial(write_slowly, fleet.database.remove_served)
    fleet.index._served.step_seconds = 0.5

    def poll() -> tuple[list[AgentName], bool]:
        before = fleet.read_served()
        fleet.index._poll()
        after = fleet.read_served()
        written = [agent for agent in (*gone, *AGENTS, other) if before.get(agent) != after.get(agent)]
        return written, fleet.index._refresh_requested.is_set()

    assert poll() == ([*gone, *AGENTS[:2]], True)
    assert poll() == ([other], True)
    assert poll() == (AGENTS[2:], False)


def test_running_index_limits_the_time_for_storing(fleet: Fleet) -> None:
    fleet.index.stop()
    fleet.index.run(1)
    assert fleet.index._served.step_seconds == 0.5


def test_replica_that_cannot_read_a_namespace_shows_what_the_others_serve(fleet: Fleet) -> None:
    fleet.snapshot = replace(fleet.snapshot, complete=False)
    fleet.source.confirm = lambda _agents: []
    fleet.settle()
    fleet.database.swap_served("cluster", "first", revision("second", agent=EDITED), "")
    fleet.index.refresh()
    assert fleet.index.statuses[EDITED].serving == "second"


def test_new_labels_are_stored_even_if_their_confirmation_is_late(fleet: Fleet) -> None:
    fleet.apply(revision("first", agent=EDITED, labels={"tier": "gold"}))
    with patch.object(fleet.source, "confirm", return_value=[]):
        fleet.settle()
    fleet.index.refresh()
    assert fleet.index.serving(EDITED).labels == {"tier": "gold"}


def test_lost_write_is_repaired_within_a_minute(fleet: Fleet) -> None:
    fleet.lose_row()
    fleet.index.refresh()
    assert EDITED not in fleet.read_served()
    fleet.clock.now += 60
    fleet.index.refresh()
    assert EDITED in fleet.read_served()


def test_lost_write_is_repaired_at_once_if_a_creation_meets_it(fleet: Fleet) -> None:
    fleet.lose_row()
    with raises_refusal(RpcReason.REVISION_UNKNOWN):
        fleet.index.serving(EDITED)
    fleet.index.refresh()
    assert fleet.index.serving(EDITED).revision == "first"


def test_outage_of_the_database_is_followed_by_a_full_pass(fleet: Fleet) -> None:
    with patch.object(EpochStore, "read_epochs", side_effect=StoreUnavailableError("down")):
        fleet.index.refresh()
    fleet.lose_row()
    fleet.index.refresh()
    assert EDITED in fleet.read_served()


def test_full_pass_that_fails_is_repeated(fleet: Fleet) -> None:
    fleet.lose_row()
    fleet.index.request_refresh()
    with patch.object(fleet.source, "confirm", side_effect=RuntimeError):
        fleet.index.refresh()
    fleet.index.refresh()
    assert EDITED in fleet.read_served()


def test_stop_that_is_undone_before_any_poll_ends_too(fleet: Fleet) -> None:
    fleet.index.stop_agent(EDITED.address)
    fleet.index.undo_stop(EDITED.address)
    fleet.index.refresh()
    assert fleet.index.serving(EDITED).revision == "first"


def test_rows_of_more_agents_than_one_statement_names_are_read(
    fleet: Fleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kagent_apply.store.served._BATCH_SIZE", 2)
    asked = [*AGENTS, replace(EDITED, harness="other")]
    assert fleet.database.find_served("cluster", asked) == fleet.database.list_served("cluster")
    assert not fleet.database.find_served("another source", asked)


def test_edit_in_git_reads_and_describes_only_its_agent(tmp_path: Path) -> None:
    upstream = MemoryRepository()
    upstream.commit(edition(1))
    replica = IndexHarness(upstream, tmp_path).refresh().refresh()
    before = replica.index.statuses
    edited = {path: data for path, data in edition(2).items() if path.startswith(directory("reviewer"))}
    for files in {**edition(1), **edited}, without(edition(1), "reviewer"):
        upstream.commit(files)
        with (
            patch.object(SqlStore, "list_served") as read_all,
            patch.object(SqlStore, "find_served", wraps=replica.store.find_served) as read_some,
        ):
            replica.refresh()
        assert not read_all.called
        assert {agent for call in read_some.call_args_list for agent in call.args[1]} == {
            name_agent("reviewer")
        }
        for name in "coordinator", "researcher":
            assert replica.index.statuses[name_agent(name)] is before[name_agent(name)]
    assert replica.serving(edition(1)) == {"coordinator": 0, "researcher": 0, "reviewer": None}


@pytest.mark.parametrize("earlier", [SourceSnapshot("", {}), SourceSnapshot("1", {}, complete=False)])
def test_source_states_nothing_about_changes_since_what_it_could_not_read(earlier: SourceSnapshot) -> None:
    assert SourceSnapshot("2", {}, previous_commit=earlier.commit).list_changes(earlier).covers_all


def test_first_incomplete_snapshot_may_have_changed_every_agent() -> None:
    later = SourceSnapshot("2", {}, complete=False, previous_commit="1")
    assert later.list_changes(SourceSnapshot("1", {})).covers_all


@pytest.mark.parametrize(("error", "attempts"), [(StoreUnavailableError, 1), (StoreError, 2)])
def test_failed_removal_holds_on_this_replica_until_it_is_stored(
    fleet: Fleet, error: type[StoreError], attempts: int
) -> None:
    for agent in AGENTS[:2]:
        fleet.remove(agent)
    with patch.object(fleet.store, "remove_served", side_effect=error("down")) as remove:
        fleet.index._poll()
    assert remove.call_count == attempts
    assert not fleet.index._refresh_requested.is_set()  # A poll at once would only fail again.
    with raises_refusal(RpcReason.NO_REVISION_SERVES):
        fleet.index.serving(EDITED)


def test_polls_are_partial_again_after_an_outage(fleet: Fleet) -> None:
    with patch.object(EpochStore, "read_epochs", side_effect=StoreUnavailableError("down")):
        fleet.index.refresh()
    fleet.settle()
    fleet.index.refresh()
    assert not fleet.store.method_calls


def test_stopped_agent_keeps_its_row_until_the_stop_is_undone(fleet: Fleet) -> None:
    fleet.index.stop_agent(EDITED.address)
    fleet.apply(revision("second", agent=EDITED))
    fleet.settle()
    assert fleet.read_served()[EDITED] == "first"


def test_parent_is_stopped_once_the_stopped_agent_gets_its_sub_agents_template(fleet: Fleet) -> None:
    parent = AGENTS[0]
    fleet.apply(replace(revision("second", agent=parent), templates=RevisionTemplates(None, ("cashier",))))
    fleet.index.stop_agent(EDITED.address)
    fleet.settle()
    fleet.apply(replace(revision("second", agent=EDITED), templates=RevisionTemplates("cashier", ())))
    fleet.index._poll()
    with raises_refusal(RpcReason.REVISION_UNKNOWN):
        fleet.index.serving(parent)


def test_replica_polls_again_after_a_stop_has_grown(fleet: Fleet) -> None:
    fleet.index.stop_agent(EDITED.address)
    fleet.settle()
    fleet.apply(replace(revision("second", agent=EDITED), templates=RevisionTemplates("cashier", ())))
    fleet.index._poll()
    assert fleet.index._refresh_requested.is_set()


@pytest.mark.parametrize("is_parent", [False, True])
def test_stop_covers_what_an_earlier_release_stores_behind_its_back(fleet: Fleet, is_parent: bool) -> None:
    fleet.index.stop_agent(EDITED.address)
    fleet.settle()
    # Neither commit that this replica has seen gives the parent this sub-agent, so it takes a full pass.
    agent = AGENTS[0] if is_parent else EDITED
    stored = replace(
        revision("second", agent=agent), templates=RevisionTemplates(None, (EDITED.agent_template,))
    )
    with patch.object(stops, "withdraw_if_stopped"):
        fleet.database.swap_served("cluster", "first", stored, "")
    fleet.clock.now += 60 if is_parent else 0
    fleet.source.confirm = lambda _agents: []
    fleet.index._poll()
    assert fleet.database.is_withdrawn(stored)
    assert not fleet.index.statuses[agent].serving
