"""The background thread whose asyncio event loop runs the gRPC and HTTP servers and the calls to agents.

All servers in a process share one loop, because `grpc.aio` has a single completion queue per process and
logs errors when several loops poll it.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Coroutine
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from typing import Any, Final, TypeVar

import uvloop

T = TypeVar("T")

_MAX_THREADS: Final = 32
"""The thread pool size for `asyncio.to_thread`. It may exceed the CPU count, as the threads wait for I/O."""

_START_LOCK: Final = threading.Lock()


def run_on_loop(coroutine: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine on the server's background event loop, and block until its result is available.

    Calling this from that loop's own thread would deadlock.
    """
    with _START_LOCK:
        loop = _start_loop()
    return asyncio.run_coroutine_threadsafe(coroutine, loop).result()


@cache
def _start_loop() -> asyncio.AbstractEventLoop:
    # asyncio's own loop falls behind at a few thousand streamed events per second.
    loop = uvloop.new_event_loop()
    loop.set_default_executor(ThreadPoolExecutor(_MAX_THREADS, thread_name_prefix="blocking"))
    threading.Thread(target=loop.run_forever, name="event-loop", daemon=True).start()
    return loop
