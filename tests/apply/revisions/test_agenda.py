"""Test that a poll visits only the agents that need it, and that a full pass repairs what it has missed."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock, patch

import pytest

from kagent_apply.model.errors import RpcReason
from kagent_apply.model.instance import AgentName, PreparedRevision
from kagent_apply.revisions.epochs import Epochs
from kagent_apply.revisions.index import RevisionIndex
from kagent_apply.revisions.source import PairEntry, SourceSnapshot
from kagent_apply.revisions.status import Readiness
from kagent_apply.revisions.verified import VerifiedRevision
from kagent_apply.store.epochs import EpochStore
from kagent_apply.store.interface import StoreUnavailableError
from tests.apply.refusals import raises_refusal
from tests.apply.revisions.harness import Clock, Substrate, store_at
from tests.apply.store.builders import AGENT, revision

AGENTS = [replace(AGENT, agent_template=f"agent-{number}") for number in range(3)]
EDITED = AGENTS[1]


class Fleet:
    """An index whose source keeps the entries of unchanged agents, as a cluster does."""

    def __init__(self, location: Path) -> None:
        self.database = store_at(location)
        self.store = Mock(wraps=self.database)
        self.clock = Clock()
        self.substrate = Substrate()
        self.snapshot = SourceSnapshot("0", {})
        self.source = Mock(key="cluster", confirm=list, poll=lambda _before: self.snapshot)
        epochs = Epochs(EpochStore(self.database.database))
        self.index = RevisionIndex(self.source, self.substrate, self.store, epochs, clock=self.clock)
        for agent in AGENTS:
            self.apply(revision("first", agent=agent))
        self.settle()

    def apply(self, new: PreparedRevision) -> None:
        entry = PairEntry(new.agent, "", VerifiedRevision(new, b"", {}))
        self._commit({**self.snapshot.pairs, new.agent: entry})

    def remove(self, agent: AgentName) -> None:
        self._commit({other: entry for other, entry in self.snapshot.pairs.items() if other != agent})

    def _commit(self, pairs: dict[AgentName, PairEntry]) -> None:
        self.snapshot = SourceSnapshot(str(int(self.snapshot.commit) + 1), pairs)

    def settle(self) -> None:
        """Poll until there is nothing left to do, and forget the calls of those polls."""
        for _ in range(3):
            self.index.refresh()
        self.store.reset_mock()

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
    assert fleet.index.statuses[EDITED].readiness is Readiness.UNKNOWN
    assert fleet.index._refresh_requested.is_set()
    fleet.index._poll()
    assert fleet.read_served()[EDITED] == "first"


def test_commit_removes_an_agent_that_only_another_replica_saw(fleet: Fleet) -> None:
    fleet.database.swap_served("cluster", "", revision("first"), "")
    for agent in AGENTS:
        fleet.apply(revision("first", agent=agent))
    fleet.index.refresh()
    assert list(fleet.read_served()) == AGENTS


def test_slow_replica_does_not_remove_an_agent_that_was_restored(fleet: Fleet) -> None:
    fleet.database.remove_served("cluster", EDITED, "first")  # A faster replica has seen the next commit.
    for agent in AGENTS:
        fleet.apply(revision("first", agent=agent))
    fleet.remove(EDITED)

    def poll_while_the_removal_is_reverted(_before: SourceSnapshot) -> SourceSnapshot:
        fetched = fleet.snapshot
        if EDITED not in fetched.pairs:
            fleet.apply(revision("first", agent=EDITED))
            fleet.database.swap_served("cluster", "", revision("first", agent=EDITED), "")
        return fetched

    fleet.source.poll = poll_while_the_removal_is_reverted
    fleet.index._poll()
    assert EDITED in fleet.read_served()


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
