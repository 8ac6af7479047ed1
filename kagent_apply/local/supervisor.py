"""A log that is never larger than its bound, whatever is written to it.

One process of the supervisor's: its group, its output, and how it is ended.

Processes that left the group of their actor, which are found by who becomes their parent. Linux only.

The process that all processes of actors are children of, and that ends them when the Control is gone.

`python -m kagent_apply.local.supervisor FD` reads orders from the socket FD, a JSON object in each line:

- `{"start": RUN, "run", "command", "environment", "data", "log"}`
- `{"stop": RUN, "grace": SECONDS}`

and writes `{"ended": RUN, "how", "last"}` for each run once, `last` being the last line of its output. At the
end of the socket it ends everything, and then itself. The lock on the Control's folder is inherited here, so
that nobody opens it before that.
"""

from __future__ import annotations

import contextlib
import ctypes
import json
import os
import selectors
import signal
import socket
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping


MAX_LOG_BYTES: Final = 1 << 20
"""Bytes of the log; as many are kept of what was before."""

LOG_NAME: Final = "actor.log"
"""The file of it."""

_MAX_LINE_LENGTH: Final = 512

RUN_VARIABLE: Final = "KAGENT_EMBEDDED_RUN"
"""The variable that tells which run a process came of, also one that left its group."""

_READ_BYTES: Final = 1 << 16
_PR_SET_PDEATHSIG: Final = 1

_PR_SET_CHILD_SUBREAPER: Final = 36
_REAP_POLL_SECONDS: Final = 0.005

_SHUTDOWN_GRACE_SECONDS: Final = 1.0
"""Seconds that processes have to end once the Control is gone."""


class RotatingLog:
    """Appends to `actor.log`, which becomes `actor.log.1` when it is full; both have mode 0600."""

    def __init__(self, directory: Path) -> None:
        self._path = directory / LOG_NAME
        self._file = -1
        self._size = 0
        self._tail = b""
        with contextlib.suppress(OSError):  # an actor without a log is better than none
            self._open()

    def write(self, data: bytes) -> None:
        """Append; what cannot be written is lost, so that the actor can go on."""
        self._tail = (self._tail + data)[-2 * _MAX_LINE_LENGTH :]
        with contextlib.suppress(OSError):
            if self._size + len(data) > MAX_LOG_BYTES:
                self.close()
                self._path.replace(self._path.with_name(f"{LOG_NAME}.1"))
                self._open()
            if self._file >= 0:
                self._size += os.write(self._file, data[-MAX_LOG_BYTES:])

    def last_line(self) -> str:
        """The last line that says something, of printable characters, at most 512 of them."""
        for line in reversed(self._tail.decode(errors="replace").splitlines()):
            shown = "".join(character if character.isprintable() else " " for character in line).strip()
            if shown:
                return shown[:_MAX_LINE_LENGTH]
        return ""

    def close(self) -> None:
        """Let go of the file."""
        if self._file >= 0:
            os.close(self._file)
            self._file = -1

    def _open(self) -> None:
        flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW | os.O_CLOEXEC
        self._file = os.open(self._path, flags, 0o600)
        self._size = os.fstat(self._file).st_size


@dataclass(slots=True)
class ChildProcess:
    """A process that leads its own group; `kill_at` is when patience with it ends, in monotonic seconds."""

    run: str
    process: subprocess.Popen[bytes]
    output: int
    log: RotatingLog
    kill_at: float | None = None

    def stop(self, grace: float) -> None:
        """Ask the group to end, and allow it some seconds; asking again allows it no more."""
        at = time.monotonic() + grace
        if self.kill_at is None:
            self.signal(signal.SIGTERM)
            self.kill_at = at
        self.kill_at = min(at, self.kill_at)

    def signal(self, number: signal.Signals) -> None:
        """Signal the whole group."""
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self.process.pid, number)

    def pump(self) -> bool:
        """Move what was written to the log; False once nothing more can come."""
        try:
            data = os.read(self.output, _READ_BYTES)
        except BlockingIOError:
            return True
        except OSError:
            return False
        self.log.write(data)
        return bool(data)

    def close(self) -> None:
        """Take what is left of the output, and let go of the files."""
        for _ in range(16):  # who left the group may write on for ever
            if not self.pump():
                break
        os.close(self.output)
        self.log.close()


def spawn(request: Mapping[str, Any]) -> ChildProcess:
    """Start what an order names; raises OSError or ValueError where that cannot be."""
    reading, writing = os.pipe2(os.O_CLOEXEC) if hasattr(os, "pipe2") else os.pipe()
    os.set_blocking(reading, False)
    try:
        process = subprocess.Popen(  # noqa: S603 - the configured command, and no shell
            request["command"],
            cwd=request["data"],
            env={**request["environment"], RUN_VARIABLE: request["run"]},
            stdin=subprocess.DEVNULL,
            stdout=writing,
            stderr=writing,
            start_new_session=True,
            preexec_fn=_die_with_parent(),  # noqa: PLW1509 - this process has one thread
        )
    except BaseException:
        os.close(reading)
        raise
    finally:
        os.close(writing)
    return ChildProcess(request["run"], process, reading, RotatingLog(Path(request["log"])))


def _die_with_parent() -> Callable[[], None] | None:
    """Have the kernel kill the process if the supervisor is killed; only Linux can."""
    if sys.platform != "linux":
        return None
    prctl, parent = ctypes.CDLL(None).prctl, os.getpid()

    def bind() -> None:
        prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
        if os.getppid() != parent:  # it was killed before this process could ask to be told
            os._exit(1)

    return bind


def become_subreaper() -> None:
    """Have this process be the parent of what its children leave behind."""
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def kill_orphans(leaders: Collection[int], runs: Collection[str]) -> bool:
    """Kill adopted processes whose run is not one of `runs`; whether there were any.

    The children of those are adopted once they are dead, so that this is to be done again then.
    """
    orphans = [pid for pid in _children() if pid not in leaders and not _belongs_to_run(pid, runs)]
    for pid in orphans:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    return bool(orphans)


def kill_all_orphans(timeout: float) -> None:
    """Kill everything that is adopted, generation after generation, for so many seconds at most."""
    until = time.monotonic() + timeout
    while kill_orphans((), ()) and time.monotonic() < until:
        with contextlib.suppress(ChildProcessError):
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass
        time.sleep(_REAP_POLL_SECONDS)


def _children() -> Iterator[int]:
    with contextlib.suppress(OSError):
        text = Path(f"/proc/self/task/{os.getpid()}/children").read_text()
        yield from map(int, text.split())


def _belongs_to_run(pid: int, runs: Collection[str]) -> bool:
    try:
        variables = Path(f"/proc/{pid}/environ").read_bytes().split(b"\0")
    except OSError:
        return False
    return any(f"{RUN_VARIABLE}={run}".encode() in variables for run in runs)


class Supervisor:
    """One loop over the socket, the outputs, and the ends of children."""

    def __init__(self, link: socket.socket) -> None:
        self._link = link
        self._buffer = bytearray()
        self._running: dict[str, ChildProcess] = {}
        self._is_closing = False
        self._selector = selectors.DefaultSelector()

    def serve(self) -> None:
        """Do as is ordered until the socket ends, and everything else with it."""
        woken = _wake_on_child()
        self._selector.register(self._link, selectors.EVENT_READ, self._receive)
        self._selector.register(woken, selectors.EVENT_READ, lambda: _drain(woken))
        while not self._is_closing or self._running:
            for key, _ in self._selector.select(self._select_timeout()):
                key.data()
            self._reap()
            self._kill_overdue()
        kill_all_orphans(_SHUTDOWN_GRACE_SECONDS)

    def _receive(self) -> None:
        try:
            data = self._link.recv(_READ_BYTES)
        except OSError:
            data = b""
        if not data:
            self._close()
        self._buffer += data
        while (end := self._buffer.find(b"\n")) >= 0:
            line = bytes(self._buffer[:end])
            del self._buffer[: end + 1]
            self._handle_request(json.loads(line))

    def _handle_request(self, request: dict[str, Any]) -> None:
        if "start" in request:
            self._start(request)
        elif running := self._running.get(request["stop"]):
            running.stop(request["grace"])

    def _start(self, request: dict[str, Any]) -> None:
        try:
            started = spawn(request)
        except (OSError, ValueError) as error:
            reason = error.strerror if isinstance(error, OSError) and error.strerror else "it cannot be run"
            self._report_exit(request["run"], f"the command could not be started: {reason}", "")
            return
        self._running[started.run] = started
        self._selector.register(started.output, selectors.EVENT_READ, lambda: self._pump(started))

    def _pump(self, running: ChildProcess) -> None:
        if not running.pump():
            self._selector.unregister(running.output)

    def _reap(self) -> None:
        by_pid = {running.process.pid: running for running in self._running.values()}
        reaped_orphan = False
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                break
            if not pid:
                break
            if ended := by_pid.get(pid):
                self._handle_exit(ended, os.waitstatus_to_exitcode(status))
            else:
                reaped_orphan = True
        if reaped_orphan:  # whose children are ours from now on
            self._kill_orphans()

    def _kill_orphans(self) -> None:
        kill_orphans({running.process.pid for running in self._running.values()}, self._running)

    def _handle_exit(self, ended: ChildProcess, code: int) -> None:
        ended.process.returncode = code
        ended.signal(signal.SIGKILL)
        del self._running[ended.run]
        with contextlib.suppress(KeyError, ValueError):
            self._selector.unregister(ended.output)
        ended.close()
        self._kill_orphans()
        cause = f"it exited with status {code}" if code >= 0 else f"signal {-code} ended it"
        self._report_exit(ended.run, cause, ended.log.last_line())

    def _kill_overdue(self) -> None:
        for running in self._running.values():
            if running.kill_at is not None and running.kill_at <= time.monotonic():
                running.signal(signal.SIGKILL)
                running.kill_at = time.monotonic() + _SHUTDOWN_GRACE_SECONDS

    def _select_timeout(self) -> float | None:
        times = [running.kill_at for running in self._running.values() if running.kill_at is not None]
        return max(0.0, min(times) - time.monotonic()) if times else None

    def _report_exit(self, run: str, cause: str, last: str) -> None:
        if not self._is_closing:
            with contextlib.suppress(OSError):
                self._link.sendall(json.dumps({"ended": run, "how": cause, "last": last}).encode() + b"\n")

    def _close(self) -> None:
        self._is_closing = True
        self._selector.unregister(self._link)
        for running in self._running.values():
            running.stop(_SHUTDOWN_GRACE_SECONDS)


def _wake_on_child() -> socket.socket:
    """A socket that can be read after a child ended."""
    reading, writing = socket.socketpair()
    reading.setblocking(False)
    writing.setblocking(False)
    signal.signal(signal.SIGCHLD, lambda *_: None)
    signal.set_wakeup_fd(writing.detach(), warn_on_full_buffer=False)
    return reading


def _drain(woken: socket.socket) -> None:
    with contextlib.suppress(BlockingIOError):
        while woken.recv(_READ_BYTES):
            pass


def main() -> None:
    """Supervise for the Control at the other end of the socket that is inherited."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: None)  # what is ignored would be ignored by the processes, too
    become_subreaper()
    Supervisor(socket.socket(fileno=int(sys.argv[1]))).serve()


if __name__ == "__main__":
    main()
