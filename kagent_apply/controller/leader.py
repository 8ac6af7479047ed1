"""Leader election with a Kubernetes Lease, so that only one replica writes to the cluster."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final, Protocol

from kagent_apply.controller.client import ApiResponse, KubernetesApi, KubernetesError
from kagent_apply.controller.events import ControllerEvent, EventHandler, EventKind

_API: Final = "/apis/coordination.k8s.io/v1"
_NOT_FOUND: Final = 404
_CONFLICT: Final = 409
_WRITE_WINDOW_FRACTION: Final = 2.0 / 3.0
"""The fraction of the lease duration for which the leader may start writes after a renewal.

The rest is left for slow requests to finish before another replica can take over.
"""


class LeaderElector(Protocol):
    """Decides whether this replica may write to the cluster."""

    def acquire(self) -> bool:
        """Try to become or remain the leader, and return whether that succeeded.

        Raise KubernetesError if the API server is unreachable or rejects the request.
        """
        ...

    def is_leader(self) -> bool:
        """Check whether this replica is still the leader. Call this before every write."""
        ...

    def release(self) -> None:
        """Give up leadership, so that another replica can take over immediately.

        Raise KubernetesError if the API server is unreachable or rejects the request.
        """
        ...


class SingleReplica:
    """An elector for deployments with one replica, which is always the leader."""

    def acquire(self) -> bool:
        """Return True, because the only replica needs no election to become the leader."""
        return True

    def is_leader(self) -> bool:
        """Return True, because the only replica is always the leader."""
        return True

    def release(self) -> None:
        """Do nothing, because there is no other replica to take over."""


@dataclass(frozen=True, slots=True)
class LeaseConfig:
    """The Lease to use, this replica's holder identity, and the lease duration."""

    namespace: str
    name: str
    holder: str
    seconds: int = 30


class LeaseElector:
    """An elector that holds leadership by renewing a Lease.

    Clocks may differ between replicas, so the timestamps in the Lease are not trusted. Another replica's
    Lease counts as expired once it has been unchanged for its full duration on the local clock.
    """

    def __init__(
        self,
        api: KubernetesApi,
        lease: LeaseConfig,
        on_event: EventHandler,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._api = api
        self._lease = lease
        self._on_event = on_event
        self._clock = clock
        self._write_deadline = 0.0
        self._last_observed: tuple[object, float] = (None, 0.0)
        self._was_leader = False

    def acquire(self) -> bool:
        """Create, renew or take over the Lease, and return whether this replica is the leader."""
        started = self._clock()
        if started < self._write_deadline - self._lease.seconds * _WRITE_WINDOW_FRACTION / 2:
            return True  # renewal is not due yet
        held = self._try_acquire()
        self._write_deadline = started + self._lease.seconds * _WRITE_WINDOW_FRACTION if held else 0.0
        if held is not self._was_leader:
            self._was_leader = held
            kind = EventKind.LEADING if held else EventKind.FOLLOWING
            self._on_event(
                ControllerEvent(kind, f"`{self._lease.holder}` {'acquired' if held else 'lost'} leadership")
            )
        return held

    def is_leader(self) -> bool:
        """Return whether this replica renewed the Lease recently enough to write to the cluster safely."""
        return self._clock() < self._write_deadline

    def release(self) -> None:
        """Release the Lease if this replica holds it."""
        self._write_deadline, self._was_leader = 0.0, False
        response = self._api.request("GET", self._path, {})
        if not response.failed and _spec(response.value).get("holderIdentity") == self._lease.holder:
            self._put(response.value, "")

    @property
    def _collection(self) -> str:
        return f"{_API}/namespaces/{self._lease.namespace}/leases"

    @property
    def _path(self) -> str:
        return f"{self._collection}/{self._lease.name}"

    def _try_acquire(self) -> bool:
        response = self._api.request("GET", self._path, {})
        if response.status == _NOT_FOUND:
            created = self._api.request("POST", self._collection, {}, self._build_lease({}, {}))
            return self._succeeded("create", created)
        if not self._succeeded("get", response):
            return False
        return self._is_free(response.value) and self._put(response.value, self._lease.holder)

    def _is_free(self, lease: Mapping[str, Any]) -> bool:
        """Check whether the Lease is unheld, expired or already held by this replica."""
        spec, now = _spec(lease), self._clock()
        state = _metadata(lease).get("resourceVersion"), spec.get("holderIdentity"), spec.get("renewTime")
        if state != self._last_observed[0]:
            self._last_observed = state, now
        if spec.get("holderIdentity") in (None, "", self._lease.holder):
            return True
        seconds = spec.get("leaseDurationSeconds")
        duration = seconds if isinstance(seconds, int) and seconds > 0 else self._lease.seconds
        return now - self._last_observed[1] > duration

    def _put(self, lease: Mapping[str, Any], holder: str) -> bool:
        """Set the Lease's holder. Return False if another replica wrote first."""
        body = self._build_lease(_metadata(lease), _spec(lease), holder)
        return self._succeeded("update", self._api.request("PUT", self._path, {}, body))

    def _succeeded(self, verb: str, response: ApiResponse) -> bool:
        """Return False if another replica wrote first. Raise KubernetesError for any other failure."""
        if response.failed and response.status != _CONFLICT:
            raise KubernetesError(
                f"cannot {verb} Lease `{self._lease.namespace}/{self._lease.name}` (HTTP {response.status}),"
                " so this replica cannot write to the cluster; check that the namespace exists and that the"
                " service account may get, create and update this Lease"
            )
        return not response.failed

    def _build_lease(
        self, metadata: Mapping[str, Any], spec: Mapping[str, Any], holder: str | None = None
    ) -> dict[str, Any]:
        holder = self._lease.holder if holder is None else holder
        now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        is_renewal = spec.get("holderIdentity") == holder
        transitions = spec.get("leaseTransitions")
        return {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {**metadata, "namespace": self._lease.namespace, "name": self._lease.name},
            "spec": {
                "holderIdentity": holder,
                "leaseDurationSeconds": self._lease.seconds,
                "acquireTime": spec.get("acquireTime", now) if is_renewal else now,
                "renewTime": now,
                "leaseTransitions": (transitions if isinstance(transitions, int) else 0)
                + (0 if is_renewal else 1),
            },
        }


def _spec(lease: Mapping[str, Any]) -> Mapping[str, Any]:
    spec = lease.get("spec")
    return spec if isinstance(spec, dict) else {}


def _metadata(lease: Mapping[str, Any]) -> Mapping[str, Any]:
    metadata = lease.get("metadata")
    return metadata if isinstance(metadata, dict) else {}
