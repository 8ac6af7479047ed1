"""Test inserting instances and updating them by compare-and-swap."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import UTC, datetime, timedelta, timezone

import pytest

from kagent_apply.model.instance import (
    FailureReason,
    InstanceFailure,
    InstanceName,
    Lease,
    LifecycleStatus,
    Member,
    MemberProgress,
    Operation,
    State,
)
from kagent_apply.store.interface import LeaseRequest, StoreError
from kagent_apply.store.sql import SqlStore, open_store
from tests.apply.store.builders import (
    ABSENT,
    AGENT,
    FIRST,
    FIRST_PAGE,
    LEASE,
    NOON,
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


def test_reserve_stores_instance_with_lease(store: SqlStore) -> None:
    new = instance()
    assert store.reserve(new, revision(), LEASE)
    assert store.instance(name(new)) == replace(new, lease=Lease("here"))
    assert store.find_by_request("ann", "payments", new.request_id) == store.instance(name(new))


def test_data_survives_reopening(url: str) -> None:
    store = open_store(url)
    found = insert_ready(store)
    store.close()
    store = open_store(url)
    assert store.instance(name(found)) == found
    assert store.revision(AGENT, FIRST) == revision()
    store.close()


@pytest.mark.parametrize("query", [InstanceName("other", ""), InstanceName("payments", ABSENT)])
def test_lookup_requires_matching_namespace_and_id(store: SqlStore, query: InstanceName) -> None:
    found = insert_creating(store)
    assert store.instance(replace(query, id=query.id or found.id)) is None


@pytest.mark.parametrize(
    ("creator", "namespace", "request_id", "taken"),
    [
        ("ann", "payments", "once", True),
        ("bob", "payments", "once", False),
        ("ann", "billing", "once", False),
        ("ann", "payments", "twice", False),
        ("annp", "ayments", "once", False),
    ],
)
def test_request_id_is_unique_per_creator_and_namespace(
    store: SqlStore, creator: str, namespace: str, request_id: str, taken: bool
) -> None:
    assert store.reserve(instance(request_id="once"), revision(), LEASE)
    there = revision(agent=replace(AGENT, namespace=namespace))
    new = instance(there, creator=creator, request_id=request_id)
    assert (store.find_by_request(creator, namespace, request_id) is not None) == taken
    assert store.reserve(new, there, LEASE) != taken
    assert (store.instance(name(new)) is None) == taken


def test_request_id_stays_used_after_deletion(store: SqlStore) -> None:
    found = insert_ready(store)
    delete(store, found)
    assert not store.reserve(instance(request_id=found.request_id), revision(), LEASE)
    tombstone = store.find_by_request("ann", "payments", found.request_id)
    assert tombstone is not None
    assert tombstone.status.state is State.DELETED


def test_duplicate_request_id_stores_nothing(store: SqlStore) -> None:
    found = insert_creating(store)
    assert not store.reserve(instance(revision(SECOND), request_id=found.request_id), revision(SECOND), LEASE)
    assert store.revision(AGENT, SECOND) is None
    assert [one.id for one in read_page(store, "payments", None, {}, FIRST_PAGE)] == [found.id]


STATUSES = [
    LifecycleStatus(State.CREATING, Operation.CREATE, 1, issued=True),
    LifecycleStatus(State.READY, None, 2**40),
    LifecycleStatus(State.READY, Operation.SUSPEND, 7),
    LifecycleStatus(State.SUSPENDED, Operation.RESUME, 8, issued=True),
    LifecycleStatus(
        State.FAILED, None, 9, failure=InstanceFailure(FailureReason.ACTOR_MISSING, "the actor `a` is gone")
    ),
    LifecycleStatus(State.DELETING, Operation.DELETE, 10, issued=True),
    LifecycleStatus(State.DELETED, None, 11),
]


@pytest.mark.parametrize("status", STATUSES, ids=lambda found: found.state.name)
def test_replace_stores_all_mutable_fields(store: SqlStore, status: LifecycleStatus) -> None:
    before = insert_creating(store)
    members = (
        replace(before.members[0], uid="u-1", progress=MemberProgress.RUNNING),
        Member("find/logs", "an actor", "a template", progress=MemberProgress.CREATED),
    )
    later = NOON + timedelta(microseconds=1)
    after = replace(before, status=status, members=members, updated_at=later)
    stored = store.replace(before, after, LeaseRequest("there", 60.0))
    assert stored == replace(after, version=before.version + 1, lease=Lease("there"))
    assert store.instance(name(before)) == stored


def test_replace_with_stale_version_changes_nothing(store: SqlStore) -> None:
    before = insert_creating(store)
    after = store.replace(before, with_state(before, State.READY), None)
    assert store.replace(before, with_state(before, State.FAILED), LEASE) is None
    assert store.instance(name(before)) == after


def test_replace_does_not_insert(store: SqlStore) -> None:
    new = instance()
    assert store.replace(new, with_state(new, State.READY), None) is None
    assert store.instance(name(new)) is None


def test_one_concurrent_replace_wins(store: SqlStore, open_peer: Callable[[], SqlStore]) -> None:
    before, stores = insert_creating(store), [store, open_peer()]

    def attempt(number: int) -> bool:
        after = replace(before, status=replace(before.status, operation_number=number))
        return stores[number % 2].replace(before, after, None) is not None

    with ThreadPoolExecutor(16) as pool:
        assert sum(pool.map(attempt, range(100))) == 1


def test_one_concurrent_reserve_wins(store: SqlStore, open_peer: Callable[[], SqlStore]) -> None:
    stores = [store, open_peer()]
    new = [instance(request_id="once") for _ in range(60)]
    with ThreadPoolExecutor(16) as pool:
        won = list(pool.map(lambda n: stores[n % 2].reserve(new[n], revision(), LEASE), range(60)))
    assert won.count(True) == 1
    found = store.find_by_request("ann", "payments", "once")
    assert found is not None
    assert found.id == new[won.index(True)].id


def test_timestamps_are_returned_in_utc(store: SqlStore) -> None:
    tokyo = datetime(2026, 1, 1, 3, 4, 5, 678901, tzinfo=timezone(timedelta(hours=9)))
    new = instance(at=tokyo)
    store.reserve(new, revision(), LEASE)
    found = store.instance(name(new))
    assert found is not None
    assert found.created_at == tokyo
    assert found.created_at.tzinfo is UTC


def test_rejects_naive_timestamp(store: SqlStore) -> None:
    with pytest.raises((ValueError, StoreError)):
        store.reserve(instance(at=datetime(2026, 1, 1)), revision(), LEASE)
    assert not read_page(store, "payments", None, {}, FIRST_PAGE)


def test_ping_succeeds(store: SqlStore) -> None:
    store.ping()


def test_counts_instances_by_state(store: SqlStore) -> None:
    assert store.counts() == {}
    insert_ready(store)
    gone = insert_ready(store, creator="bea")
    insert_creating(store)
    assert store.counts() == {State.READY: 2, State.CREATING: 1}
    assert delete(store, gone)
    assert store.counts() == {State.READY: 1, State.CREATING: 1}
