"""The life of a server: it begins, refreshes at SIGHUP, and drains at SIGTERM or SIGINT.

Signals of a server: at its start they end it at once, later the main thread is told of them in order.
"""

from __future__ import annotations

import logging
import os
import queue
import resource
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, NoReturn, TextIO

from kagent_apply.server.components import Components
from kagent_apply.server.listener import (
    CertificateError,
    ListenError,
    Server,
    ServerLimits,
    ServerTls,
    build_server,
)
from kagent_render.console import ExitCode
from kagent_render.errors import RenderError

if TYPE_CHECKING:
    from pathlib import Path
    from types import FrameType

    from kagent_apply.settings.model import Settings


_LOGGER: Final = logging.getLogger(__name__)

_MAX_OPEN_FILES: Final = 1 << 20
"""As many files as anybody needs, where there is no limit."""


Assemble = Callable[["Settings", "Path"], AbstractContextManager[Components]]
"""Puts a server's parts together out of its settings and the folder of its state, and lets go of them."""

_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)

_DUPLICATE_SIGNAL_SECONDS: Final = 1.0
"""Seconds in which a signal that comes again is the same one: some send it to a process and to its group."""

_EXIT_GRACE_SECONDS: Final = 0.5
"""Seconds for the last thing that is done before an end that waits for nobody."""


def serve(settings: Settings, directory: Path, assemble: Assemble, signals: SignalQueue) -> bool:
    """Serve until a signal says to end; raises EnvironmentFailure where that cannot begin.

    False where calls were cut off, whose threads may still wait for something.
    """
    at_terminal = sys.stderr.isatty()
    with assemble(settings, directory) as components:
        server = _build_listener(settings, components)
        signals.mark_serving()
        server.start()
        components.start()
        _say(f"ready on {settings.listen.rpartition(':')[0]}:{server.port}")
        while (number := signals.next()) == signal.SIGHUP and not (at_terminal and _is_closed(sys.stderr)):
            _say("SIGHUP: reading everything again")
            components.reload()
        return _drain(server, components, settings.drain, signal.Signals(number).name)


def _is_closed(terminal: TextIO) -> bool:
    """Whether a terminal is gone, of which a process hears by SIGHUP, too."""
    return not terminal.isatty()


def _build_listener(settings: Settings, components: Components) -> Server:
    tls = None
    if settings.tls_cert and settings.tls_key:
        tls = ServerTls(settings.tls_cert, settings.tls_key, settings.tls_client_ca)
    limits = ServerLimits(
        max_waiting_operations=settings.max_waiting_operations,
        max_concurrent_rpcs=settings.max_concurrent_rpcs,
        max_connections=_max_connections(),
        max_request_bytes=settings.max_request_bytes,
        max_rpc_timeout=settings.max_rpc_timeout,
    )
    try:
        return build_server(components.dependencies, settings.listen, tls, limits, components.extensions)
    except ListenError as error:
        hint = "see whether another program listens there, or give another address in `--listen`"
        raise RenderError(str(error), hint) from None
    except CertificateError as error:
        hint = "give a chain in `--tls-cert`, its key without a password in `--tls-key`, and PEM in all files"
        raise RenderError(str(error), hint) from None
    except OSError as error:
        cause = (error.strerror or "it failed").lower()
        raise RenderError(f"`{error.filename}` cannot be read: {cause}", "see to its path and mode") from None


def _max_connections() -> int:
    """Half of the files that this process can have open."""
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    return (files if 0 < files < _MAX_OPEN_FILES else _MAX_OPEN_FILES) // 2


def _drain(server: Server, components: Components, seconds: float, name: str) -> bool:
    _say(f"{name}: taking no more calls, and letting those under way end; once more ends at once")
    started = time.monotonic()
    rpcs_done = server.drain(seconds)
    operations_done = components.drain(max(0.0, seconds - (time.monotonic() - started)))
    if rpcs_done and operations_done:
        _say("ended: every call had its reply")
    else:
        _say("ended: some operations were under way, and go on when a server starts again")
    return rpcs_done and operations_done


def _say(text: str) -> None:
    _LOGGER.info(text)


@dataclass(frozen=True, slots=True)
class SignalQueue:
    """The signals that come; those that end the process do so at once until `serve` says that it serves."""

    _received: queue.SimpleQueue[int] = field(default_factory=queue.SimpleQueue)
    _serving: threading.Event = field(default_factory=threading.Event)
    _stop_times: list[float] = field(default_factory=list)

    def mark_serving(self) -> None:
        """From now on there are calls that have to come to their end."""
        self._serving.set()

    def next(self) -> int:
        """Wait for the next signal."""
        return self._received.get()

    def handle(self, number: int, _frame: FrameType | None) -> None:
        """End the process as a signal does by itself where it came again; in the main thread."""
        if self._is_repeated(number):
            signal.signal(number, signal.SIG_DFL)
            os.kill(os.getpid(), number)

    def receive(self, number: int) -> None:
        """Take a signal, in another thread: the main one may wait for something that never comes.

        What a handler puts into a queue, a wait for it misses that begins at the same moment.
        """
        if number != signal.SIGHUP:
            if not self._serving.is_set():
                _exit_now(ExitCode.CLEAN, f"{signal.Signals(number).name}: ended before any call was taken")
            self._stop_times.append(time.monotonic())
        self._received.put(number)
        if self._is_repeated(number):
            time.sleep(
                _EXIT_GRACE_SECONDS
            )  # the first process of a container is not ended by a signal of its own
            _exit_now(128 + number, "")

    def _is_repeated(self, number: int) -> bool:
        stopping = number != signal.SIGHUP and self._stop_times
        return bool(stopping) and time.monotonic() - self._stop_times[0] > _DUPLICATE_SIGNAL_SECONDS


@contextmanager
def capture_signals() -> Iterator[SignalQueue]:
    """The signals of this process while it runs; in its main thread.

    Nothing is masked: the programs of embedded actors would inherit that. What ends the process at its start
    does as SIGKILL would, from which everything that is written recovers.
    """
    signals = SignalQueue()
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    previous = {number: signal.signal(number, signals.handle) for number in _SIGNALS}
    wakeup = signal.set_wakeup_fd(writer, warn_on_full_buffer=False)
    threading.Thread(target=_forward_signals, args=(reader, signals), name="signals", daemon=True).start()
    try:
        yield signals
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)
        signal.set_wakeup_fd(wakeup)
        os.close(writer)


def _forward_signals(reader: int, signals: SignalQueue) -> None:
    with open(reader, "rb", buffering=0) as stream:
        while numbers := stream.read(16):
            for number in numbers:
                if number in _SIGNALS:
                    signals.receive(number)


def _exit_now(status: int, text: str) -> NoReturn:
    """End the process and wait for nobody, not even for whoever reads its log."""
    if text:
        thread = threading.Thread(target=_LOGGER.info, args=(text,), daemon=True)
        thread.start()
        thread.join(_EXIT_GRACE_SECONDS)
    os._exit(status)
