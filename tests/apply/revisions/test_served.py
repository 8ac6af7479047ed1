"""Test that replicas agree on each agent's served revision, because only the database remembers it."""

from __future__ import annotations

import asyncio
import itertools
import random
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import Mock, patch

import pytest

from kagent_apply.model.errors import DriverUnavailableError, RefusedError
from kagent_apply.model.instance import AgentAddress, AgentName
from kagent_apply.revisions.epochs import Epochs
from kagent_apply.revisions.index import RevisionIndex
from kagent_apply.revisions.reader import CommitReader
from kagent_apply.revisions.remote import open_repository
from kagent_apply.revisions.source import PairEntry, SourceSnapshot
from kagent_apply.revisions.verified import VerifiedRevision
from kagent_apply.server.a2a import _find_agent
from kagent_apply.store.backups import discard_stale_state
from kagent_apply.store.epochs import EpochStore
from kagent_apply.store.interface import StoreUnavailableError
from kagent_apply.store.sql import SqlStore, open_store
from kagent_render.sources.git.errors import RefError
from tests.apply.revisions.harness import (
    OUTPUT,
    PAIRS,
    IndexHarness,
    Substrate,
    agent,
    edition,
    lock_of,
    store_at,
)
from tests.apply.revisions.memory import MemoryRepository
from tests.apply.store.builders import AGENT, revision
from tests.polling import wait_until
from tests.postgresql import PostgreSQL

FIRST, SECOND, NOTHING = (dict.fromkeys(PAIRS, number) for number in (0, 1, None))
EMPTY = {"README": b"no agents"}


@pytest.fixture
def upstream() -> MemoryRepository:
    repository = MemoryRepository()
    repository.commit(edition(1))
    return repository


@pytest.fixture
def replica(upstream: MemoryRepository, tmp_path: Path) -> IndexHarness:
    return IndexHarness(upstream, tmp_path).refresh()


def serving(replica: IndexHarness) -> dict[str, int | None]:
    return replica.serving(edition(1), edition(2))


def test_replica_that_missed_a_revision_serves_it(upstream: MemoryRepository, replica: IndexHarness) -> None:
    upstream.commit(edition(2))
    replica.restart().refresh()
    assert serving(replica) == SECOND
    upstream.offline = True
    assert serving(replica.refresh()) == SECOND
    upstream.offline, replica.substrate.default = False, False
    upstream.commit(edition(3))
    assert serving(replica.refresh()) == SECOND


@pytest.mark.parametrize("is_removed", [False, True])
def test_late_boot_brings_nothing_back(
    upstream: MemoryRepository, replica: IndexHarness, is_removed: bool
) -> None:
    def replace_during_boot(*_: object) -> bool:
        upstream.commit(EMPTY if is_removed else edition(1))
        return True

    upstream.commit(edition(2))
    with patch.object(replica.substrate, "prepare", replace_during_boot):
        assert serving(replica.refresh()) == (NOTHING if is_removed else FIRST)


def test_slow_poll_does_not_undo_a_later_one(upstream: MemoryRepository, replica: IndexHarness) -> None:
    upstream.commit(EMPTY)
    stale = upstream.tip()
    upstream.commit(edition(2))
    latest = upstream.tip()
    replica.restart().refresh()
    with patch.object(upstream, "tip", side_effect=[stale, latest]):
        replica.index._poll()
    assert serving(replica) == SECOND
    assert replica.index._refresh_requested.is_set()


def test_unreadable_namespace_removes_nothing(upstream: MemoryRepository, replica: IndexHarness) -> None:
    upstream.commit({**edition(1), f"{OUTPUT}/kustomization.yaml": b"<<<<<<< ours\n"})
    assert serving(replica.restart().refresh()) == FIRST


def test_agent_is_found_by_its_address_before_this_replica_has_seen_it(replica: IndexHarness) -> None:
    assert replica.restart().index.serving(replace(agent("reviewer"), harness="")).agent == agent("reviewer")


def test_address_follows_a_move_to_another_harness_that_this_replica_cannot_read(
    upstream: MemoryRepository, replica: IndexHarness
) -> None:
    old = replica.index.serving(agent("reviewer"))
    moved = replace(old, agent=replace(old.agent, harness="other"))
    address = AgentAddress(old.agent.namespace, old.agent.agent_template)
    upstream.offline = True
    replica.store.swap_served("git", "", moved, "")
    with pytest.raises(RefusedError, match="several Harnesses"):
        asyncio.run(_find_agent(replica.refresh().index, address))
    replica.store.remove_served("git", old.agent, old.revision)
    assert asyncio.run(_find_agent(replica.refresh().index, address)) == moved.agent


def test_neither_another_source_nor_a_backup_supplies_a_fallback(
    upstream: MemoryRepository, replica: IndexHarness
) -> None:
    upstream.commit({**edition(1), lock_of("reviewer"): b"broken"})
    assert serving(IndexHarness(upstream, replica.location, source="other").refresh())["reviewer"] is None
    assert serving(replica.refresh())["reviewer"] == 0
    replica.store.database.write(discard_stale_state)
    assert not replica.store.actor_templates()
    assert serving(replica.refresh())["reviewer"] is None


def test_removal_during_an_outage_holds_until_it_is_stored(
    upstream: MemoryRepository, replica: IndexHarness
) -> None:
    commit = upstream.commit(EMPTY)
    with ExitStack() as stack:
        stack.callback(replica.index.stop)
        down = Mock(side_effect=StoreUnavailableError("down"))
        with patch.multiple(SqlStore, list_served=down, find_served=down, remove_served=down):
            threading.Thread(target=replica.index.run, args=(3600,)).start()
            wait_until(lambda: replica.index.commit, lambda seen: seen == commit)
        assert serving(replica) == NOTHING
        wait_until(lambda: not replica.store.list_served("git"))


def _snapshot(number: int, agents: Sequence[AgentName]) -> SourceSnapshot:
    """Return a commit in which each agent's digest is `number`."""
    pairs = {}
    for name in agents:
        verified = VerifiedRevision(revision(str(number), agent=name), b"", {})
        pairs[name] = PairEntry(name, "", verified)
    return SourceSnapshot(str(number), pairs)


def _start(stack: ExitStack, index: RevisionIndex, poll_seconds: float) -> None:
    thread = threading.Thread(target=index.run, args=(poll_seconds,))
    thread.start()
    stack.callback(thread.join)
    stack.callback(index.stop)


@pytest.mark.long
def test_rollout_of_many_agents_polls_remote_git_at_most_once_a_second(tmp_path: Path) -> None:
    agents = [replace(AGENT, agent_template=f"agent-{number}") for number in range(1000)]
    snapshot, polls, store = _snapshot(1, agents), list[float](), store_at(tmp_path)
    source = CommitReader(open_repository("https://git.example.com/agents.git", "main", tmp_path))

    def poll(_before: SourceSnapshot) -> SourceSnapshot:
        polls.append(time.monotonic())
        return snapshot

    driver = Mock(["prepare"], prepare=lambda wanted, _: agents.index(wanted.agent) < 300 * len(polls))
    with patch.multiple(source, poll=poll, is_latest=lambda _snapshot: True), ExitStack() as stack:
        _start(stack, RevisionIndex(source, driver, store, Epochs(EpochStore(store.database))), 3600)
        wait_until(lambda: len(store.list_served("git")) == len(agents))
    assert min(later - earlier for earlier, later in itertools.pairwise(polls)) >= 1


@pytest.mark.long
@pytest.mark.server
def test_racing_replicas_never_serve_an_earlier_commit(postgresql_server: PostgreSQL) -> None:
    url, choose, tip, seen = postgresql_server.fresh_database(), random.Random(1), 1, [0]

    def unreliable(call: Callable[..., Any], error: Callable[[], Exception]) -> Callable[..., Any]:
        def disturb() -> None:
            time.sleep(choose.choice([0, 0, 0, 0.01, 0.03, 0.4]) * choose.random())
            if choose.random() < 0.03:
                raise error()

        def run(*arguments: Any) -> Any:
            disturb()
            result = call(*arguments)
            disturb()
            return result

        return run

    def observe() -> int:
        row = observer.list_served("git").get(AGENT)
        seen.append(int(row.revision) if row else 0)
        return seen[-1]

    with ExitStack() as stack:
        observer = stack.enter_context(closing(open_store(url)))
        for _ in range(3):
            real = stack.enter_context(closing(open_store(url)))
            store, source = Mock(wraps=real), Mock(key="git", pause_seconds=0, confirm=list)
            source.poll = unreliable(lambda _: _snapshot(tip, [AGENT]), partial(RefError, "down"))
            source.is_latest = unreliable(lambda seen: seen.commit == str(tip), partial(RefError, "down"))
            prepare = unreliable(Substrate().prepare, partial(DriverUnavailableError, "down", "wait"))
            index = RevisionIndex(
                source, Mock(["prepare"], prepare=prepare), store, Epochs(EpochStore(real.database))
            )
            for method in ("list_served", "find_served", "swap_served"):
                setattr(store, method, unreliable(getattr(real, method), StoreUnavailableError))
            _start(stack, index, 0.03)
        while tip < 100:
            tip += 1
            for _ in range(choose.randrange(80)):
                observe()
                time.sleep(0.005)
        wait_until(lambda: observe(), lambda seen: seen == tip)
    assert seen == sorted(seen)
    assert len(set(seen)) > 10
