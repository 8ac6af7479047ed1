"""Compare both store backends with a dictionary model under random call sequences."""

from __future__ import annotations

import tempfile
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import ClassVar

import psycopg
import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, precondition, rule, run_state_machine_as_test

from kagent_apply.model.instance import Instance, Lease, LifecycleStatus, Operation, State
from kagent_apply.model.requests import Page
from kagent_apply.store.interface import LeaseRequest
from kagent_apply.store.sql import open_store
from tests.apply.store.builders import AGENT, FIRST, SECOND, instance, name, read_page, revision
from tests.postgresql import PostgreSQL
from tests.support import repeats

CREATORS = st.sampled_from(["ann", "bob"])
HOLDERS = st.sampled_from(["here", "there"])
LEASES = st.builds(LeaseRequest, HOLDERS, st.sampled_from([-1.0, 1000.0]))
STATUSES = st.builds(
    LifecycleStatus,
    st.sampled_from([State.READY, State.SUSPENDED, State.FAILED, State.DELETED]),
    st.none() | st.sampled_from(Operation),
    st.integers(0, 3),
    st.booleans(),
)
LABELS = st.sampled_from([{}, {"team": "a"}, {"team": "b"}, {"team": "a", "tier": "gold"}])


class StoreMachine(RuleBasedStateMachine):
    """Tracks the expected instances by ID."""

    fresh: ClassVar[Callable[[], str]]
    """Returns the URL of an empty database."""

    def __init__(self) -> None:
        super().__init__()
        self.store = open_store(type(self).fresh())
        self.instances: dict[str, Instance] = {}
        self.earlier: list[Instance] = []

    def teardown(self) -> None:
        self.store.close()

    def live_instances(self) -> list[Instance]:
        found = [one for one in self.instances.values() if one.status.state is not State.DELETED]
        return sorted(found, key=lambda one: one.id)

    def some(self, data: st.DataObject) -> Instance:
        return data.draw(st.sampled_from(list(self.instances.values())))

    @rule(
        creator=CREATORS,
        request=st.sampled_from("abcdef"),
        digest=st.sampled_from([FIRST, SECOND]),
        labels=LABELS,
        lease_request=LEASES,
    )
    def reserve(
        self, creator: str, request: str, digest: str, labels: dict[str, str], lease_request: LeaseRequest
    ) -> None:
        prepared = revision(digest, labels=labels)
        new = instance(prepared, creator=creator, request_id=request)
        used = any((one.creator, one.request_id) == (creator, request) for one in self.instances.values())
        assert self.store.reserve(new, prepared, lease_request) != used
        if not used:
            self.instances[new.id] = replace(
                new, lease=Lease(lease_request.holder, lease_request.seconds < 0)
            )
        found = self.store.find_by_request(creator, "payments", request)
        assert found is not None
        assert found == self.instances[found.id]

    @precondition(lambda self: self.instances)
    @rule(data=st.data(), status=STATUSES, lease_request=st.none() | LEASES, stale=st.booleans())
    def put(
        self, data: st.DataObject, status: LifecycleStatus, lease_request: LeaseRequest | None, stale: bool
    ) -> None:
        choices = self.earlier if stale and self.earlier else list(self.instances.values())
        before = data.draw(st.sampled_from(choices))
        if before.status.state is State.DELETED:
            status = replace(status, state=State.DELETED)
        after = replace(before, status=status)
        stored = self.store.replace(before, after, lease_request)
        now = self.instances[before.id]
        if now.version != before.version:
            assert stored is None
            return
        lease = Lease(lease_request.holder, lease_request.seconds < 0) if lease_request else None
        assert stored == replace(after, version=before.version + 1, lease=lease)
        self.earlier.append(now)
        self.instances[before.id] = stored

    @precondition(lambda self: self.instances)
    @rule(data=st.data(), lease_request=LEASES)
    def renew(self, data: st.DataObject, lease_request: LeaseRequest) -> None:
        found = self.some(data)
        free = found.lease is None or found.lease.expired or found.lease.holder == lease_request.holder
        lease = Lease(lease_request.holder, lease_request.seconds < 0)
        renewed = replace(found, version=found.version + 1, lease=lease) if free else None
        assert self.store.renew(found, lease_request) == renewed
        if renewed is not None:
            self.earlier.append(found)
            self.instances[found.id] = renewed

    @rule(holder=HOLDERS)
    def release(self, holder: str) -> None:
        held = [
            one
            for one in self.instances.values()
            if one.status.operation and one.lease and one.lease.holder == holder
        ]
        assert self.store.release(holder) == len(held)
        for one in held:
            self.instances[one.id] = replace(one, lease=None)

    @rule(creator=st.none() | CREATORS, labels=LABELS, limit=st.integers(1, 3), data=st.data())
    def list_page(self, creator: str | None, labels: dict[str, str], limit: int, data: st.DataObject) -> None:
        after = data.draw(st.sampled_from(["", *self.instances]))
        expected = [
            one
            for one in self.live_instances()
            if one.id > after and creator in (None, one.creator) and labels.items() <= one.labels.items()
        ]
        assert read_page(self.store, "payments", creator, labels, Page(limit, after)) == expected[: limit + 1]

    @rule()
    def compare(self) -> None:
        for one in self.instances.values():
            assert self.store.instance(name(one)) == one
        needed = {one.revision for one in self.live_instances()}
        assert {d for d in (FIRST, SECOND) if self.store.revision(AGENT, d)} == needed
        names = {member.actor_template for digest in needed for member in revision(digest).members}
        assert set(self.store.actor_templates().get("payments", ())) == names
        idle = {
            name(one)
            for one in self.instances.values()
            if one.status.operation and (one.lease is None or one.lease.expired)
        }
        assert set(self.store.list_orphaned(100)) == idle


def run(fresh: Callable[[], str], examples: int) -> None:
    machine = type("BoundStoreMachine", (StoreMachine,), {"fresh": staticmethod(fresh)})
    run_state_machine_as_test(machine, settings=settings(max_examples=examples, stateful_step_count=25))


def test_sqlite_matches_model(tmp_path: Path) -> None:
    run(lambda: f"sqlite:///{tempfile.mkdtemp(dir=tmp_path)}/store.db", 8)


@pytest.mark.server
def test_postgresql_matches_model(postgresql_server: PostgreSQL) -> None:
    url = postgresql_server.fresh_database()
    open_store(url).close()

    def emptied() -> str:
        with psycopg.connect(url) as connection:
            connection.execute("TRUNCATE instance, listing, prepared_revision CASCADE")
        return url

    run(emptied, repeats(5, long=15))
