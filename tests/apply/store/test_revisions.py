"""Test that a revision is stored exactly as long as an instance uses it."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from kagent_apply.model.instance import State
from kagent_apply.store.sql import SqlStore
from tests.apply.store.builders import (
    AGENT,
    FIRST,
    FIRST_PAGE,
    LEASE,
    SECOND,
    delete,
    insert_creating,
    insert_ready,
    instance,
    name,
    read_page,
    revision,
    with_state,
)

ELSEWHERE = replace(AGENT, namespace="billing")


def test_revision_round_trips(store: SqlStore) -> None:
    insert_creating(store)
    assert store.revision(AGENT, FIRST) == revision()
    assert store.revision(AGENT, SECOND) is None
    assert store.revision(ELSEWHERE, FIRST) is None


def test_revision_keeps_labels_of_first_instance(store: SqlStore) -> None:
    insert_creating(store, revision(labels={"team": "a"}))
    later = insert_creating(store, revision(labels={"team": "b"}))
    found = store.revision(AGENT, FIRST)
    assert found is not None
    assert found.labels == {"team": "a"}
    assert later.labels == {"team": "b"}


def test_revision_is_deleted_with_last_instance(store: SqlStore) -> None:
    first, second, other = insert_ready(store), insert_ready(store), insert_ready(store, revision(SECOND))
    delete(store, first)
    assert store.revision(AGENT, FIRST) == revision()
    delete(store, second)
    assert store.revision(AGENT, FIRST) is None
    assert store.revision(AGENT, SECOND) == revision(SECOND)
    tombstone = store.instance(name(first))
    assert tombstone is not None
    assert tombstone.revision == FIRST
    delete(store, other)


def test_stale_deletion_removes_nothing(store: SqlStore) -> None:
    found = insert_ready(store)
    store.replace(found, with_state(found, State.SUSPENDED), None)
    assert delete(store, found) is None
    assert store.revision(AGENT, FIRST) == revision()
    assert read_page(store, "payments", None, {}, FIRST_PAGE)


def test_actor_templates_exclude_deleted_instances(store: SqlStore) -> None:
    assert store.actor_templates() == {}
    found = insert_ready(store, revision(agent=ELSEWHERE))
    for prepared in (revision(), revision(), revision(SECOND)):
        insert_ready(store, prepared)
    here = ["triage-1111", "triage-2222", "triage-find-logs-1111", "triage-find-logs-2222"]
    there = ["triage-1111", "triage-find-logs-1111"]
    assert store.actor_templates() == {"billing": there, "payments": here}
    delete(store, found)
    assert store.actor_templates() == {"payments": here}


def test_concurrent_deletion_never_removes_revision_in_use(
    store: SqlStore, open_peer: Callable[[], SqlStore]
) -> None:
    stores = [store, open_peer()]
    wrong: list[str] = []

    def live(number: int) -> None:
        own = stores[number % 2]
        for _ in range(15):
            new = instance(creator=str(number))
            own.reserve(new, revision(), LEASE)
            if own.revision(AGENT, FIRST) != revision():
                wrong.append(new.id)
            delete(own, new)

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(live, range(8)))
    assert not wrong
    assert store.revision(AGENT, FIRST) is None
    assert store.actor_templates() == {}
