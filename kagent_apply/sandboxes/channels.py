"""Share the connections to Substrate's router, or to local actors, and replace those that go silent.

Up to 40 tasks with one address share a gRPC channel, which closes when the last of them ends. If the network
drops that connection without closing it, their streams would wait forever. A watchdog therefore probes each
channel. Every user runs inside an `asyncio.timeout` without a deadline, which the watchdog expires to
interrupt it with ConnectionLostError.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Final

import grpc
from grpc.aio import AioRpcError, Metadata

from kagent_apply.backends.channels import (
    PROBE_INTERVAL_SECONDS,
    PROBE_METHOD,
    PROBE_SECONDS,
    FileStamp,
    open_async_channel,
    tls_stamp,
)
from kagent_apply.backends.driver import ActorRoute
from kagent_apply.common.background import FailureLog

_LOGGER: Final = logging.getLogger(__name__)
_FAILURES: Final = FailureLog("cannot check the connection to an agent")

_MAX_USERS: Final = 40
"""A router may allow only 100 streams on a connection. Further calls would wait, and so would the probe.

A task can have a second call open beside its stream, such as a cancellation, so this is less than half.
"""

_Key = tuple[ActorRoute, FileStamp | None]


class ConnectionLostError(AioRpcError):  # type: ignore[misc]  # grpcio has no types
    """A call failed because of its connection, and not with an answer from the router or the actor.

    `can_reconnect` is true if a new connection is known to work.
    """

    def __init__(self, details: str, *, can_reconnect: bool = False) -> None:
        super().__init__(grpc.StatusCode.UNAVAILABLE, Metadata(), Metadata(), details)
        self.can_reconnect = can_reconnect


@dataclass(eq=False)
class _SharedChannel:
    """A channel, and for each of its users a timeout with which to interrupt it."""

    channel: grpc.aio.Channel
    users: set[asyncio.Timeout] = field(default_factory=set)
    watchdog: asyncio.Task[None] | None = None
    can_reconnect: bool = False

    async def is_silent(self, route: ActorRoute) -> bool:
        """Return whether the connection is dead. A quiet stream proves nothing: a tool can take an hour."""
        if not await _times_out(self.channel, PROBE_SECONDS):
            return False
        async with open_async_channel(route.target, route.tls) as new:
            is_slow_too = await _times_out(new, PROBE_SECONDS)
            self.can_reconnect = _is_connected(new)
        if is_slow_too and self.can_reconnect:
            return False  # The server is only busy.
        return await _times_out(self.channel, PROBE_SECONDS / 4)


class Channels:
    """Keeps channels open for each address that is in use. Must be used from a single event loop."""

    def __init__(self) -> None:
        self._open: dict[_Key, _SharedChannel] = {}

    @asynccontextmanager
    async def use(self, route: ActorRoute) -> AsyncIterator[grpc.aio.Channel]:
        """Yield a channel to the address in `route`. It is a new one if the TLS files have changed.

        Raises:
            ConnectionLostError: The connection failed, or went silent, which interrupts the block.
        """
        key = route, tls_stamp(route.tls)
        if (shared := self._open.get(key)) is None or len(shared.users) >= _MAX_USERS:
            shared = self._open[key] = _SharedChannel(open_async_channel(route.target, route.tls))
            shared.watchdog = asyncio.create_task(self._watch(key, shared))
        interruption = asyncio.timeout(None)
        shared.users.add(interruption)
        try:
            async with interruption:
                yield shared.channel
        except TimeoutError:
            if interruption.expired():
                details = "the connection stopped answering"
                raise ConnectionLostError(details, can_reconnect=shared.can_reconnect) from None
            raise
        except AioRpcError as error:
            if error.code() is grpc.StatusCode.UNAVAILABLE and not _is_connected(shared.channel):
                raise ConnectionLostError(error.details() or "") from None
            raise
        finally:
            shared.users.remove(interruption)
            if not shared.users:
                assert shared.watchdog
                shared.watchdog.cancel()
                if self._open.get(key) is shared:
                    del self._open[key]
                await shared.channel.close()

    async def _watch(self, key: _Key, shared: _SharedChannel) -> None:
        """Interrupt the users of a channel once it is silent. Their next attempt opens a new one."""
        is_silent = False
        while not is_silent:
            await asyncio.sleep(PROBE_INTERVAL_SECONDS)
            with _FAILURES:
                is_silent = await shared.is_silent(key[0])
        _LOGGER.warning("closing a connection to agents that has stopped answering")
        if self._open.get(key) is shared:
            del self._open[key]
        for interruption in shared.users:
            interruption.reschedule(0)


async def _times_out(channel: grpc.aio.Channel, seconds: float) -> bool:
    try:
        await channel.unary_unary(PROBE_METHOD)(b"", timeout=seconds)
    except AioRpcError as error:
        return error.code() is grpc.StatusCode.DEADLINE_EXCEEDED
    return False


def _is_connected(channel: grpc.aio.Channel) -> bool:
    return channel.get_state() is grpc.ChannelConnectivity.READY
