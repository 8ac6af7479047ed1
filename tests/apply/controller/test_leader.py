"""Leader election, against a real API server."""

from __future__ import annotations

import pytest

from kagent_apply.controller.client import KubernetesError
from kagent_apply.controller.events import ControllerEvent, EventKind
from kagent_apply.controller.leader import LeaseConfig, LeaseElector, SingleReplica
from tests.apply.controller.api_server import RestartableApiServer

pytestmark = [pytest.mark.server, pytest.mark.oracle]


class Replica:
    """An elector with a manual clock."""

    def __init__(self, server: RestartableApiServer, namespace: str, name: str) -> None:
        self.now = 1000.0
        self.events: list[ControllerEvent] = []
        lease = LeaseConfig(namespace, "kagent-apply", name, seconds=30)
        self.elector = LeaseElector(server.api, lease, self.events.append, lambda: self.now)

    def acquire(self, after: float = 0.0) -> bool:
        self.now += after
        return self.elector.acquire()


@pytest.fixture
def replicas(server: RestartableApiServer, namespace: str) -> tuple[Replica, Replica]:
    return Replica(server, namespace, "a"), Replica(server, namespace, "b")


def test_leader_keeps_lease_while_renewing(replicas: tuple[Replica, Replica]) -> None:
    first, second = replicas
    for _ in range(6):
        assert first.acquire(after=15)
        assert not second.acquire(after=15)
        assert first.elector.is_leader()
        assert not second.elector.is_leader()
    assert [event.kind for event in first.events] == [EventKind.LEADING]
    assert second.events == []


def test_leader_stops_writing_before_lease_can_be_taken(replicas: tuple[Replica, Replica]) -> None:
    first, second = replicas
    assert first.acquire()
    assert not second.acquire()
    first.now += 20.1
    assert not first.elector.is_leader()
    assert not second.acquire(after=30)
    assert second.acquire(after=0.1)
    assert not first.acquire()
    assert [event.kind for event in first.events] == [EventKind.LEADING, EventKind.FOLLOWING]


def test_expiry_uses_local_clock_and_ignores_renew_time(
    server: RestartableApiServer, namespace: str, replicas: tuple[Replica, Replica]
) -> None:
    old = {
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": {"namespace": namespace, "name": "kagent-apply"},
        "spec": {
            "holderIdentity": "gone",
            "leaseDurationSeconds": 5,
            "renewTime": "2000-01-01T00:00:00.000000Z",
        },
    }
    server.post("leases", old)
    first, _ = replicas
    assert not first.acquire()
    assert not first.acquire(after=5)
    assert first.acquire(after=0.1)
    assert server.get("leases", old)["spec"]["leaseTransitions"] == 1


def test_released_lease_is_available_immediately(replicas: tuple[Replica, Replica]) -> None:
    first, second = replicas
    assert first.acquire()
    second.elector.release()  # No effect, because it is not the holder.
    assert not second.acquire()
    first.elector.release()
    assert not first.elector.is_leader()
    assert second.acquire()


def test_concurrent_updates_elect_one_leader(
    replicas: tuple[Replica, Replica], monkeypatch: pytest.MonkeyPatch
) -> None:
    first, second = replicas
    assert first.acquire()
    assert not second.acquire()
    second.now += 31
    put = second.elector._put

    def put_late(lease: object, holder: str) -> bool:
        first.now += 11
        assert first.elector.acquire()
        return put(lease, holder)  # type: ignore[arg-type]

    monkeypatch.setattr(second.elector, "_put", put_late)
    assert not second.acquire()
    assert first.elector.is_leader()


def test_rejected_request_does_not_grant_leadership(server: RestartableApiServer, namespace: str) -> None:
    replica = Replica(server, f"{namespace}/../x", "a")
    with pytest.raises(KubernetesError, match="Lease"):
        replica.acquire()
    assert not replica.elector.is_leader()


def test_single_replica_is_always_leader() -> None:
    elector = SingleReplica()
    assert elector.acquire()
    assert elector.is_leader()
    elector.release()
