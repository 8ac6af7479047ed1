"""Create an instance, and freeze with SIGSTOP after a number of Substrate calls.

Usage: `paused_program STORE_URL SUBSTRATE_ADDRESS CALLS`.
"""

from __future__ import annotations

import signal
import sys
import threading
from collections.abc import Callable

from google.protobuf.message import Message

from kagent_apply.model.instance import AgentName, PreparedRevision
from kagent_apply.model.requests import CreateRequest
from kagent_apply.operations.errors import OperationError
from kagent_apply.operations.lease import OperationLimits
from kagent_apply.operations.service import Operations
from kagent_apply.revisions.status import PairStatus
from kagent_apply.store.sql import open_store
from kagent_apply.substrate.transport import GrpcTransport, ReplyT
from kagent_apply.substrate.v1 import V1Driver
from tests.apply.substrate import harness

CREATOR = "alice"
CREATION = CreateRequest(harness.revision().agent, "first")
"""The request that every replica receives."""

LIMITS = OperationLimits(lease_seconds=1.5, rpc_timeout=1.0, recovery_interval=0.1, max_backoff=0.2)
"""Short timeouts, so that a test can wait for a lease to expire."""


class ObservedTransport:
    """A transport that invokes a callback after each call."""

    def __init__(self, address: str, on_call: Callable[[str], None]) -> None:
        self._transport = GrpcTransport(address)
        self._on_call = on_call

    def call(self, method: str, request: Message, reply_type: type[ReplyT], timeout: float) -> ReplyT:
        try:
            return self._transport.call(method, request, reply_type, timeout)
        finally:
            self._on_call(method)

    def close(self) -> None:
        self._transport.close()


class OneRevision:
    """Serves the same revision for every agent."""

    def serving(self, _: AgentName) -> PreparedRevision:
        return harness.revision()

    def pairs(self, _: str | None = None) -> list[PairStatus]:
        return []

    def problem(self) -> str:
        return ""


def replica(store: str, address: str, on_call: Callable[[str], None]) -> Operations:
    """Create a replica that uses the shared store and Substrate."""
    driver = V1Driver(ObservedTransport(address, on_call))
    return Operations(open_store(store), OneRevision(), lambda _: driver, limits=LIMITS)


def main(store: str, address: str, calls: int) -> None:
    """Print each call, and then the result."""
    counted = iter(range(1, 1000))

    def on_call(method: str) -> None:
        print(method, flush=True)
        if next(counted) == calls:
            print("stopped", flush=True)
            # Signal this thread. A signal sent to the process could let this thread run a little further.
            signal.pthread_kill(threading.get_ident(), signal.SIGSTOP)

    operations = replica(store, address, on_call)
    operations.start()
    try:
        created = operations.create(CREATOR, CREATION, 60.0)
        print(f"ended {created.status.state.name} {created.version}", flush=True)
    except OperationError as error:
        print(f"ended {error.reason}", flush=True)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]))
