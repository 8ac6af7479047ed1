"""An in-memory store with a manual clock that asserts invariants on every write."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from threading import RLock

from kagent_apply.model.instance import (
    AgentName,
    Instance,
    InstanceName,
    Lease,
    PreparedRevision,
    Share,
    State,
)
from kagent_apply.model.requests import Page, ShareName
from kagent_apply.operations.steps import instance_name
from kagent_apply.store.interface import LeaseRequest
from tests.apply.operations.clocks import ManualClock

Hook = Callable[[str, str], None]
"""A hook that receives `before` or `after` and the name of the call."""


def no_hook(_moment: str, _call: str) -> None:
    """Do nothing. This is the default hook."""


class MemoryStore:
    def __init__(self, seconds: ManualClock) -> None:
        self.hook: Hook = no_hook
        self.written: list[Instance] = []
        self._seconds = seconds
        self._lock = RLock()
        self._rows: dict[InstanceName, tuple[Instance, LeaseRequest | None, float]] = {}
        self._requests: dict[tuple[str, str, str], InstanceName] = {}
        self._revisions: dict[str, PreparedRevision] = {}

    def reserve(self, instance: Instance, revision: PreparedRevision, lease_request: LeaseRequest) -> bool:
        self.hook("before", "reserve")
        with self._lock:
            request = (instance.creator, instance.agent.namespace, instance.request_id)
            if request in self._requests:
                return False
            self._requests[request] = instance_name(instance)
            self._revisions[revision.revision] = revision
            self._write(instance, lease_request)
        self.hook("after", "reserve")
        return True

    def replace(
        self, before: Instance, after: Instance, lease_request: LeaseRequest | None
    ) -> Instance | None:
        self.hook("before", "replace")
        with self._lock:
            stored, _, _ = self._rows[instance_name(before)]
            if stored.version != before.version:
                return None
            _assert_invariants(stored, after)
            self._write(replace(after, version=before.version + 1), lease_request)
            now = self._read(instance_name(before))
        self.hook("after", "replace")
        return now

    def renew(self, instance: Instance, lease_request: LeaseRequest) -> Instance | None:
        self.hook("before", "renew")
        with self._lock:
            stored, _, _ = self._rows[instance_name(instance)]
            lease = self._read(instance_name(instance)).lease
            if stored.version != instance.version:
                return None
            if lease is not None and not lease.expired and lease.holder != lease_request.holder:
                return None
            renewed = replace(stored, version=stored.version + 1)
            self._rows[instance_name(instance)] = (
                renewed,
                lease_request,
                self._seconds.now + lease_request.seconds,
            )
            now = self._read(instance_name(instance))
        self.hook("after", "renew")
        return now

    def instance(self, name: InstanceName) -> Instance | None:
        self.hook("before", "instance")
        return self._read(name) if name in self._rows else None

    def find_by_request(self, creator: str, namespace: str, request_id: str) -> Instance | None:
        self.hook("before", "by_request")
        found = self._requests.get((creator, namespace, request_id))
        return self._read(found) if found else None

    def list_orphaned(self, limit: int) -> Sequence[InstanceName]:
        self.hook("before", "unattended")
        rows = sorted(self._rows.items(), key=lambda row: row[1][2])
        return [
            name
            for name, (found, lease_request, until) in rows
            if found.status.operation and (lease_request is None or until <= self._seconds.now)
        ][:limit]

    def release(self, holder: str) -> int:
        self.hook("before", "release")
        held = [
            row
            for row, (_, lease_request, _) in self._rows.items()
            if lease_request and lease_request.holder == holder
        ]
        for row in held:
            self._rows[row] = (self._rows[row][0], None, 0)
        return len(held)

    def skill(self, agent: AgentName, revision: str, digest: str) -> bytes | None:
        raise NotImplementedError

    def revision(self, agent: AgentName, revision: str) -> PreparedRevision | None:
        self.hook("before", "revision")
        return self._revisions.get(revision)

    def _write(self, instance: Instance, lease_request: LeaseRequest | None) -> None:
        self.written.append(instance)
        self._rows[instance_name(instance)] = (
            instance,
            lease_request,
            self._seconds.now + lease_request.seconds if lease_request else 0,
        )

    def _read(self, name: InstanceName) -> Instance:
        instance, lease_request, until = self._rows[name]
        lease = Lease(lease_request.holder, expired=until <= self._seconds.now) if lease_request else None
        return replace(instance, lease=lease)

    def all(self) -> list[Instance]:
        with self._lock:
            return [self._read(name) for name in self._rows]

    def left(self) -> float:
        """Return the seconds remaining on the only lease."""
        ((_, _, until),) = self._rows.values()
        return until - self._seconds.now

    def instances(
        self, namespace: str, creator: str | None, match_labels: Mapping[str, str], page: Page
    ) -> Sequence[Instance]:
        raise NotImplementedError

    def actor_templates(self) -> Mapping[str, Sequence[str]]:
        raise NotImplementedError

    def add_share(self, share: Share) -> bool:
        raise NotImplementedError

    def shares(self, instance: InstanceName, page: Page) -> Sequence[Share]:
        raise NotImplementedError

    def revoke_share(self, name: ShareName, creator: str) -> bool:
        raise NotImplementedError

    def share(self, digest: bytes) -> Share | None:
        raise NotImplementedError

    def ping(self) -> None:
        raise NotImplementedError

    def close(self) -> None:
        raise NotImplementedError


def _assert_invariants(stored: Instance, after: Instance) -> None:
    assert stored.status.state is not State.DELETED, "a deleted instance was modified"
    assert after.status.claim >= stored.status.claim
    assert (stored.id, stored.agent, stored.creator, stored.revision) == (
        after.id,
        after.agent,
        after.creator,
        after.revision,
    )
    for before, now in zip(stored.members, after.members, strict=True):
        assert (before.path, before.actor, before.actor_template) == (now.path, now.actor, now.actor_template)
        assert before.uid in {"", now.uid}, "a UID changed"
    if stored.status.issued and after.status.operation is None:
        assert after.status.state in {State.READY, State.SUSPENDED, State.FAILED, State.DELETED}
        done = after.status.state is State.FAILED or after.status.state is not stored.status.state
        assert done, "an issued operation was abandoned"
