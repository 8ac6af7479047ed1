"""Test lease expiry, renewal, takeover and release."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from kagent_apply.model.instance import Instance, Lease, Operation, State
from kagent_apply.store.interface import LeaseRequest
from kagent_apply.store.sql import SqlStore, open_store
from tests.apply.store.builders import (
    LEASE,
    insert_creating,
    insert_ready,
    instance,
    name,
    revision,
    with_state,
)

EXPIRED_LEASE = LeaseRequest("here", 0.0)


def test_lease_expires_by_database_clock(store: SqlStore) -> None:
    new = instance()
    store.reserve(new, revision(), EXPIRED_LEASE)
    found = store.instance(name(new))
    assert found is not None
    assert found.lease == Lease("here", expired=True)
    assert store.list_orphaned(10) == [name(new)]


@pytest.mark.parametrize(("lease_request", "expired"), [(LEASE, False), (EXPIRED_LEASE, True)])
def test_replace_returns_same_lease_as_read(
    store: SqlStore, lease_request: LeaseRequest, expired: bool
) -> None:
    before = insert_creating(store)
    stored = store.replace(before, before, lease_request)
    assert stored is not None
    assert stored.lease == Lease("here", expired)
    assert store.instance(name(before)) == stored


def test_replace_without_lease_request_releases_lease(store: SqlStore) -> None:
    before = insert_creating(store)
    stored = store.replace(before, before, None)
    assert stored is not None
    assert stored.lease is None
    assert store.list_orphaned(10) == [name(before)]


def test_idle_instance_is_not_orphaned(store: SqlStore) -> None:
    insert_ready(store)
    assert store.list_orphaned(10) == []


def test_orphans_are_listed_oldest_first_up_to_limit(store: SqlStore) -> None:
    new = [instance() for _ in range(4)]
    for one, seconds in zip(new, (-30.0, -10.0, 60.0, -20.0), strict=True):
        store.reserve(one, revision(), LeaseRequest("here", seconds))
    assert store.list_orphaned(10) == [name(new[0]), name(new[3]), name(new[1])]
    assert store.list_orphaned(2) == [name(new[0]), name(new[3])]


def _reserve_expired(store: SqlStore) -> Instance:
    new = instance()
    store.reserve(new, revision(), EXPIRED_LEASE)
    found = store.instance(name(new))
    assert found is not None
    return found


def test_renewal_increments_version(store: SqlStore) -> None:
    found = _reserve_expired(store)
    renewed = store.renew(found, LEASE)
    assert renewed == replace(found, version=found.version + 1, lease=Lease("here"))
    assert store.instance(name(found)) == renewed
    assert store.list_orphaned(10) == []


def test_renewal_prevents_takeover_based_on_stale_read(store: SqlStore) -> None:
    seen = _reserve_expired(store)
    renewed = store.renew(seen, LEASE)
    assert store.replace(seen, seen, LeaseRequest("there", 60.0)) is None
    assert store.renew(seen, LeaseRequest("there", 60.0)) is None
    assert store.instance(name(seen)) == renewed


def test_one_concurrent_renewal_or_takeover_wins(store: SqlStore, open_peer: Callable[[], SqlStore]) -> None:
    stores = [store, open_peer()]
    with ThreadPoolExecutor(8) as pool:
        for _ in range(10):
            seen = _reserve_expired(store)
            query = [
                partial(stores[index % 2].renew, seen, LEASE)
                if index % 4 < 2
                else partial(stores[index % 2].replace, seen, seen, LeaseRequest(f"there-{index}", 60.0))
                for index in range(8)
            ]
            results = [done.result() for done in [pool.submit(one) for one in query]]
            assert [one for one in results if one is not None] == [store.instance(name(seen))]


def test_stale_version_cannot_be_renewed(store: SqlStore) -> None:
    before = insert_creating(store)
    after = store.replace(before, with_state(before, State.READY, Operation.SUSPEND), None)
    assert not store.renew(before, LEASE)
    assert store.instance(name(before)) == after


@pytest.mark.parametrize(
    ("first", "second", "renewed"),
    [
        (LEASE, LeaseRequest("there", 60.0), False),
        (EXPIRED_LEASE, LeaseRequest("there", 60.0), True),
        (None, LeaseRequest("there", 60.0), True),
        (LEASE, LEASE, True),
    ],
)
def test_valid_lease_cannot_be_taken_over(
    store: SqlStore, first: LeaseRequest | None, second: LeaseRequest, renewed: bool
) -> None:
    before = insert_creating(store)
    stored = store.replace(before, before, first)
    assert stored is not None
    assert (store.renew(stored, second) is not None) == renewed
    found = store.instance(name(before))
    assert found is not None
    assert found.lease == Lease(second.holder if renewed else "here")


def test_release_affects_only_given_holder(store: SqlStore) -> None:
    own, theirs = [instance(), instance()], instance()
    for one in own:
        store.reserve(one, revision(), LEASE)
    store.reserve(theirs, revision(), LeaseRequest("there", 60.0))
    assert store.release("here") == 2
    assert store.release("here") == 0
    assert set(store.list_orphaned(10)) == {name(one) for one in own}
    found = store.instance(name(own[0]))
    assert found == own[0]


def test_reopening_sqlite_releases_all_leases(tmp_path: Path) -> None:
    url = f"sqlite:///{tmp_path / 'store.db'}"
    store = open_store(url)
    found = insert_creating(store)
    store.close()
    store = open_store(url)
    assert store.list_orphaned(10) == [name(found)]
    store.close()
