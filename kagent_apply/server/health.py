"""Serve the standard gRPC health service, `grpc.health.v1.Health`.

Load balancers use it to decide whether to send requests to this replica. One background task runs the probe,
and all clients get its latest result, so health checks add no load to the server's dependencies.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from grpc_health.v1.health_pb2 import HealthCheckResponse

from kagent_apply.model.errors import RefusedError, RpcReason, StatusCode

HEALTH_SERVICE = "grpc.health.v1.Health"


class HealthService:
    """The gRPC health service. Every `interval` seconds, it asks `probe` whether the replica is ready.

    grpcio's own implementation is not used, because it holds a lock while it sends updates. A client that
    stopped reading its Watch stream would block the server's shutdown.
    """

    def __init__(self, probe: Callable[[], bool], interval: float) -> None:
        self._probe = probe
        self._interval = interval
        self._services: Sequence[str] = ()
        self._status = "NOT_SERVING"
        self._changed = asyncio.Event()
        self._polling: asyncio.Task[None] | None = None

    async def start(self, services: Sequence[str]) -> None:
        """Check health now and then periodically. `services` are the names that clients may ask about."""
        self._services = ("", *services)
        await self._update()
        self._polling = asyncio.create_task(self._poll())

    def drain(self) -> None:
        """Stop the health checks and report NOT_SERVING from now on, because the server is shutting down."""
        if self._polling:
            self._polling.cancel()
        self._set("NOT_SERVING")

    def check(self, service: str) -> Any:
        """Return a service's status, or raise `RefusedError` if the service is unknown."""
        if service not in self._services:
            hint = "leave `service` empty to check the health of the whole server"
            raise RefusedError(
                RpcReason.CALL_NOT_SERVED, "unknown service", hint, status=StatusCode.NOT_FOUND
            )
        return HealthCheckResponse(status=self._status)

    async def watch(self, service: str, write: Callable[[Any], Awaitable[None]]) -> None:
        """Send a service's health status to the client through `write`, now and whenever it changes."""
        while True:
            # Take the event before writing, so that a change during the write is not missed.
            changed = self._changed
            await write(
                HealthCheckResponse(status=self._status if service in self._services else "SERVICE_UNKNOWN")
            )
            await changed.wait()

    async def _poll(self) -> None:
        while True:
            # A new replica is ready a moment after its first check, and should not idle for a whole interval.
            is_serving = self._status == "SERVING"
            await asyncio.sleep(self._interval if is_serving else self._interval / 10)
            await self._update()

    async def _update(self) -> None:
        self._set("SERVING" if await asyncio.to_thread(self._probe) else "NOT_SERVING")

    def _set(self, status: str) -> None:
        if status != self._status:
            self._changed.set()
            self._status, self._changed = status, asyncio.Event()
