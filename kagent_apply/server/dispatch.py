"""Run gRPC and HTTP requests with the same limits, deadlines, error handling and audit logging."""

from __future__ import annotations

import asyncio
import contextvars
import math
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any, Final

from google.protobuf.message import Message

from kagent_apply.model.errors import Reason
from kagent_apply.server.auth.audit import RpcRecord
from kagent_apply.server.auth.model import Caller
from kagent_apply.server.errors import RpcError, RpcFailure, classify_error, deadline_exceeded
from kagent_apply.server.http_listener import max_connections
from kagent_apply.server.rpc import Dependencies, Incoming, RpcContext, RpcMethod
from kagent_apply.settings.model import Settings

_QUICK_THREADS: Final = 16
"""The size of the thread pool for quick RPCs. Create, suspend, resume and delete use another pool."""

_STOPPING: Final = RpcFailure(
    "UNAVAILABLE",
    Reason.SERVER_STOPPING,
    "the server is shutting down",
    "reconnect, then subscribe to the task or send the same message again",
)


@dataclass(frozen=True, slots=True)
class ServerLimits:
    """The server's resource limits. Durations are in seconds.

    Requests that wait for or stream a task count against `max_streams`, and have no timeout. At most
    `max_waiting_operations` requests such as create or suspend run at once, and the rest are queued.
    """

    max_waiting_operations: int = 64
    max_concurrent_rpcs: int = 1_000
    max_streams: int = 4_000
    max_connections: int = 10_000
    max_request_bytes: int = 5 << 20
    max_rpc_timeout: float = 300
    health_interval: float = 5

    @classmethod
    def from_settings(cls, settings: Settings) -> ServerLimits:
        """Return the configured limits."""
        return cls(
            max_streams=settings.max_streams,
            max_connections=max_connections(),
            max_request_bytes=settings.max_request_bytes,
        )


@dataclass(slots=True)
class Capacity:
    """A limit on concurrent requests or streams. Once it is reached, new ones are rejected."""

    free: int
    description: str

    @contextmanager
    def reserve(self) -> Iterator[None]:
        """Count one request or stream against the concurrency limit while the `with` block runs.

        Raises `RpcError` with status RESOURCE_EXHAUSTED if the limit has already been reached.
        """
        if self.free <= 0:
            message = f"the server has too many {self.description}"
            raise RpcError(
                RpcFailure("RESOURCE_EXHAUSTED", Reason.LIMIT_EXCEEDED, message, "retry later", retry_after=1)
            )
        self.free -= 1
        try:
            yield
        finally:
            self.free += 1


class Dispatcher:
    """Runs async handlers on the event loop, and blocking ones in bounded thread pools."""

    def __init__(self, dependencies: Dependencies, limits: ServerLimits) -> None:
        self.limits = limits
        self._dependencies = dependencies
        self._requests = Capacity(limits.max_concurrent_rpcs, "requests in progress")
        self._streams = Capacity(limits.max_streams, "open streams")
        # Separate pools, so that slow lifecycle RPCs do not block quick ones such as Get.
        self._quick = ThreadPoolExecutor(_QUICK_THREADS, thread_name_prefix="call")
        self._lifecycle = ThreadPoolExecutor(limits.max_waiting_operations, thread_name_prefix="call")
        self._active: set[RpcContext] = set()
        self._became_idle = asyncio.Event()

    @property
    def idle(self) -> bool:
        """Whether no request is running."""
        return not self._active

    async def run(
        self, service: str, method: RpcMethod, incoming: Incoming, caller: Caller | None = None
    ) -> Message | None:
        """Run a request's handler and return the response, or None if the handler streamed its response.

        Any error from the handler is converted to `RpcError`. Pass `caller` if this is part of another
        request, which was already authenticated and counted against the caller's limits.
        """
        follows_task = method.is_async and method.waits
        timeout = math.inf if follows_task else self.limits.max_rpc_timeout
        if incoming.timeout is not None:
            timeout = min(timeout, incoming.timeout)
        call = RpcContext(self._dependencies, incoming, time.monotonic() + timeout, caller=caller)
        work = self._run(
            f"{service}/{method.name}", method, call, self._streams if follows_task else self._requests
        )
        try:
            # A thread cannot be cancelled, so its request keeps its slot and is audited when it really ends.
            result = await (work if method.is_async else asyncio.shield(work))
        finally:
            call.deadline = 0  # If the client left while the handler was queued, do not start it.
        if isinstance(result, RpcFailure):
            raise RpcError(result)
        return result

    async def drain(self, deadline: float) -> bool:
        """Wait for running requests to end, and return whether they all did before `deadline`.

        `deadline` is a `time.monotonic()` value. Async handlers that are still running then fail with
        UNAVAILABLE.
        """
        with suppress(TimeoutError):
            async with asyncio.timeout_at(deadline):
                while self._active:
                    self._became_idle.clear()
                    await self._became_idle.wait()
        for call in self._active:
            call.interrupt(RpcError(_STOPPING))
        return self.idle

    def close(self) -> None:
        """Stop the thread pools without waiting for them."""
        for pool in (self._quick, self._lifecycle):
            pool.shutdown(wait=False, cancel_futures=True)

    async def _run(
        self, name: str, method: RpcMethod, call: RpcContext, capacity: Capacity
    ) -> Message | RpcFailure | None:
        started_at, started = self._dependencies.now(), time.monotonic()
        status, failure = "CANCELLED", None
        self._active.add(call)
        try:
            with capacity.reserve(), call.resources:
                reply: Message | None = await (_run_async if method.is_async else self._run_blocking)(
                    method, call
                )
            status = "OK"
        except Exception as error:
            failure = classify_error(error, self._dependencies.new_id())
            status = failure.status
            return failure
        finally:
            self._active.remove(call)
            if self.idle:
                self._became_idle.set()
            self._dependencies.observe(
                RpcRecord(
                    method=name,
                    status=status,
                    started_at=started_at,
                    seconds=time.monotonic() - started,
                    peer=call.incoming.peer,
                    caller=call.caller,
                    verb=call.verb,
                    namespace=call.namespace,
                    name=call.name,
                    request_id=call.request_id,
                    owner=call.owner,
                    dry_run=call.dry_run,
                    incident=failure.incident if failure else "",
                    cause=failure.cause if failure else "",
                )
            )
        return reply

    async def _run_blocking(self, method: RpcMethod, call: RpcContext) -> Any:
        def handle() -> Any:
            call.timeout()
            return method.handle(call.incoming.decode(), call)

        pool = self._lifecycle if method.waits else self._quick
        return await asyncio.wrap_future(pool.submit(contextvars.copy_context().run, handle))


async def _run_async(method: RpcMethod, call: RpcContext) -> Any:
    try:
        async with asyncio.timeout_at(call.deadline if call.deadline < math.inf else None) as call.scope:
            return await method.handle(call.incoming.decode(), call)
    except TimeoutError:
        raise call.interruption or deadline_exceeded() from None
    finally:
        call.scope = None
