"""A stop withdraws every stored revision that runs an agent, whenever and by whom it was stored."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial

import pytest
from sqlalchemy import Connection, select, text, update

from kagent_apply.model.instance import AgentAddress, PreparedRevision, RevisionTemplates
from kagent_apply.store import served
from kagent_apply.store.epochs import EpochStore
from kagent_apply.store.schema import PREPARED_MEMBER
from kagent_apply.store.sql import SqlStore
from kagent_common.threads import run_in_thread
from tests.apply.store.builders import AGENT, revision
from tests.polling import wait_until

CLERK = AgentAddress(AGENT.namespace, "clerk")


def build(name: str, *sub_agents: str, template: str | None = None, digest: str = "1") -> PreparedRevision:
    return replace(
        revision(),
        agent=replace(AGENT, agent_template=name),
        revision=f"sha256:{digest * 64}",
        templates=RevisionTemplates(template, sub_agents),
    )


def serve(store: SqlStore, new: PreparedRevision, source: str = "git") -> PreparedRevision:
    row = store.list_served(source).get(new.agent)
    store.swap_served(source, row.revision if row else "", new, "")
    return new


def test_stop_finds_a_sub_agent_that_the_source_no_longer_has(store: SqlStore) -> None:
    earlier = serve(store, build("desk", "clerk"), "another ref")
    latest = serve(store, build("desk", digest="2"))
    assert EpochStore(store.database).stop(CLERK, [latest]).agents == {latest.agent}
    assert store.is_withdrawn(earlier)
    assert not store.is_withdrawn(latest)


def test_parents_stay_stopped_after_an_agent_with_another_template_name_is_removed(store: SqlStore) -> None:
    epochs = EpochStore(store.database)
    clerk = serve(store, build("clerk", template="cashier"))
    twin = serve(store, build("twin", template="cashier"))
    desk = serve(store, build("desk", "cashier"))
    assert epochs.stop(CLERK, []).agents == {clerk.agent, desk.agent}
    store.remove_served("git", clerk.agent, clerk.revision)
    epochs.enforce_stops([desk, twin])
    assert store.is_withdrawn(serve(store, desk))
    assert not store.is_withdrawn(twin)

    assert epochs.undo_stop(CLERK)
    assert not epochs.list_stops()
    assert not store.is_withdrawn(serve(store, desk))


def test_undoing_leaves_a_stop_whose_name_begins_alike(store: SqlStore) -> None:
    epochs = EpochStore(store.database)
    longer = serve(store, build("clerk-eu", template="cashier"))
    epochs.stop(longer.agent.address, [])
    assert not epochs.undo_stop(CLERK)
    assert epochs.list_stops().agents == {longer.agent.address}


def test_undoing_gives_back_the_revisions_own_epoch_and_no_more(store: SqlStore) -> None:
    epochs = EpochStore(store.database)
    clerk = serve(store, replace(build("clerk"), epoch=2))
    epochs.record({clerk.agent: 2})
    epochs.stop(CLERK, [])
    epochs.undo_stop(CLERK)
    assert store.is_withdrawn(clerk)
    assert not store.is_withdrawn(serve(store, clerk))
    epochs.record({clerk.agent: 3})
    assert store.is_withdrawn(serve(store, clerk))


def test_latest_lock_stands_in_for_the_templates_that_an_earlier_release_did_not_store(
    store: SqlStore,
) -> None:
    def forget_templates(connection: Connection) -> None:
        runtime = connection.scalars(select(PREPARED_MEMBER.c.runtime).filter_by(place=0)).one()
        del runtime["templates"]
        connection.execute(update(PREPARED_MEMBER).filter_by(place=0).values(runtime=runtime))

    earlier = serve(store, build("desk", "clerk"))
    store.database.write(forget_templates)
    EpochStore(store.database).stop(CLERK, [build("desk", "clerk", digest="2")])
    assert store.is_withdrawn(earlier)


def test_revision_that_is_stored_during_a_stop_is_withdrawn_at_once(store: SqlStore) -> None:
    epochs = EpochStore(store.database)
    epochs.stop(CLERK, [build("clerk")])
    desk = serve(store, build("desk", "clerk"))
    assert store.is_withdrawn(desk)
    assert desk.agent in epochs.list_unfinished()


@pytest.mark.server
@pytest.mark.parametrize("url", ["postgresql"], indirect=True)
def test_stop_waits_for_a_revision_that_is_being_stored(
    store: SqlStore, open_peer: Callable[[], SqlStore]
) -> None:
    desk = build("desk", "clerk")
    stop = partial(EpochStore(open_peer().database).stop, CLERK, [build("clerk")])
    waiting = text("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted")

    def store_slowly(connection: Connection) -> Callable[[], object]:
        served.swap(connection, "git", "", desk, "")
        stopping = run_in_thread(stop, "stop")
        wait_until(lambda: stopping.done() or connection.scalar(waiting))
        return stopping.result

    wait_for_stop = store.database.write(store_slowly)
    wait_for_stop()
    assert store.is_withdrawn(desk)
