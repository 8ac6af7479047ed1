"""A helper process that starts actor processes and stops them when the server exits or is killed.

`python -m kagent_local.backend.supervisor FD` reads JSON requests from the socket FD, one per line:

- `{"start": RUN, "log": PATH, "preload": OUTLINE}`, with a socket attached
- `{"stop": RUN, "grace": SECONDS}`
- `{"preload": OUTLINE}`, to prepare for a later start
- `{"hold": true}`, with the descriptor of the directory lock attached

To start a process, the supervisor forks. The child reads a line with `{"command", "environment", "data"}`
from the attached socket. With `"stdio": true` in that line, the rest of the stream is its stdin and stdout.

OUTLINE is an agent's configuration without its private values. If it is not empty, the supervisor first
imports the modules that the agent needs, and the child runs kagent-runtime directly instead of executing the
command. That saves most of the startup time. Only the child reads the actor's environment: any Secret in the
supervisor's memory would be copied into every later fork.

When a process exits, the supervisor writes `{"ended": RUN, "how": CAUSE}`. When the socket closes, it stops
all processes and exits. It holds the directory lock, so a new server cannot start until the old actors are
gone.

The server cannot rely on Linux's parent-death signal instead: that signal fires when the parent thread exits,
and does not reach grandchildren. This module must stay single-threaded because it forks.

We do not use multiprocessing's fork server and psutil, because killing the server would then leave orphans: a
daemon, an agent that runs another program, or a frozen agent. The fork server also cannot preload more
modules after it has started.
"""

from __future__ import annotations

import contextlib
import ctypes
import gc
import json
import os
import selectors
import signal
import socket
import sys
import tempfile
import time
from collections import deque
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any, Final, NoReturn

MAX_LOG_BYTES: Final = 1 << 20
"""Size at which a log is rotated. One older file is kept."""

RUN_VARIABLE: Final = "KAGENT_EMBEDDED_RUN"
"""An environment variable that marks an actor's process and its descendants with a common ID.

The supervisor uses it to recognize descendants that have left the actor's process group.
"""

_READ_BYTES: Final = 1 << 16
_SERVER_SIGNALS: Final = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
_STATUS: Final = 3
"""The file descriptor through which a forked child tells the supervisor that its command failed to start."""

_PR_SET_PDEATHSIG: Final = 1
_PR_SET_CHILD_SUBREAPER: Final = 36
_REAP_POLL_SECONDS: Final = 0.005

_SHUTDOWN_GRACE_SECONDS: Final = 1.0
"""Time between SIGTERM and SIGKILL after the server has exited."""


class RotatingLog:
    """Appends to a log file. A full file is renamed with the suffix `.1`, and a new one is started."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._file = -1
        self._size = 0
        with contextlib.suppress(OSError):  # Run the actor even if its log cannot be opened.
            self._open()

    def write(self, data: bytes) -> None:
        """Append data, ignoring write errors so that the actor keeps running."""
        with contextlib.suppress(OSError):
            if self._size + len(data) > MAX_LOG_BYTES:
                self.close()
                self._path.replace(self._path.with_name(f"{self._path.name}.1"))
                self._open()
            if self._file >= 0:
                self._size += os.write(self._file, data[-MAX_LOG_BYTES:])

    def close(self) -> None:
        """Close the file."""
        if self._file >= 0:
            os.close(self._file)
            self._file = -1

    def _open(self) -> None:
        flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW | os.O_CLOEXEC
        self._file = os.open(self._path, flags, 0o600)
        self._size = os.fstat(self._file).st_size


@dataclass
class ChildProcess:
    """An actor's main process, which leads its own process group.

    `kill_at` is the monotonic time at which to send SIGKILL, or None if the process was not asked to stop.
    """

    run: str
    pid: int
    output: int
    log: RotatingLog
    kill_at: float | None = None

    def stop(self, grace: float) -> None:
        """Send SIGTERM to the process group, and schedule SIGKILL after `grace` seconds.

        If SIGKILL is already scheduled, the earlier time applies.
        """
        at = time.monotonic() + grace
        if self.kill_at is None:
            self.signal(signal.SIGTERM)
            self.kill_at = at
        self.kill_at = min(at, self.kill_at)

    def signal(self, number: signal.Signals) -> None:
        """Send a signal to the process group."""
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self.pid, number)

    def pump(self) -> bool:
        """Copy available output to the log. Return False at end of file."""
        try:
            data = os.read(self.output, _READ_BYTES)
        except BlockingIOError:
            return True
        except OSError:
            return False
        self.log.write(data)
        return bool(data)

    def close(self) -> None:
        """Log the remaining output and close the files."""
        for _ in range(16):  # A process that left the group could keep writing forever.
            if not self.pump():
                break
        os.close(self.output)
        self.log.close()


def spawn(request: Mapping[str, Any], launch: int) -> ChildProcess:
    """Start a process that reads its command from the socket `launch`. Close the socket, even on OSError."""
    with contextlib.ExitStack() as cleanup:
        with contextlib.ExitStack() as child_ends:
            child_ends.callback(os.close, launch)
            is_preloaded = bool(request["preload"]) and _preload(request["preload"])
            output, child_output = os.pipe()
            cleanup.callback(os.close, output)
            child_ends.callback(os.close, child_output)
            status, child_status = os.pipe()
            child_ends.callback(os.close, child_status)
            errors = cleanup.enter_context(open(status, "rb"))
            parent, pid = os.getpid(), os.fork()
            if pid == 0:
                _run_child(request["start"], parent, (launch, child_output, child_status), is_preloaded)
        if reason := errors.read():  # Waits until the child has its process group and runs its command.
            raise OSError(0, reason.decode())
        os.set_blocking(output, False)
        return ChildProcess(request["start"], pid, os.dup(output), RotatingLog(Path(request["log"])))


@cache
def _preload(outline: str) -> bool:
    """Import the modules that kagent-runtime needs for an agent, given the result of `outline_config`.

    Return False if that fails. The runtime is then started as a command, and reports the error in its log.
    """
    gc.set_threshold(20_000)  # as in kagent-runtime's own entry point
    try:
        from kagent_runtime.process import preload

        preload(outline)
    except Exception:
        return False
    gc.freeze()  # A collection in a child would otherwise visit, and so copy, all inherited objects.
    return True


def _run_child(run: str, parent: int, files: tuple[int, int, int], is_preloaded: bool) -> NoReturn:
    """Run the requested command, or the preloaded kagent-runtime, in a newly forked child process."""
    launch, output, status = files
    code = 1
    try:
        _detach(parent)
        spec = _read_launch(launch)
        os.dup2(launch if spec.get("stdio") else os.open(os.devnull, os.O_RDONLY), 0)
        os.dup2(launch if spec.get("stdio") else output, 1)
        os.dup2(output, 2)
        os.dup2(status, _STATUS, inheritable=False)
        status = _STATUS
        os.closerange(_STATUS + 1, min(os.sysconf("SC_OPEN_MAX"), 1 << 16))
        os.chdir(spec["data"])
        environment = {**spec["environment"], RUN_VARIABLE: run}
        if not is_preloaded:
            for number in (signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores these.
                signal.signal(number, signal.SIG_DFL)
            os.execvpe(spec["command"][0], spec["command"], environment)  # noqa: S606 - the user's command
        os.environ.clear()
        os.environ.update(environment)
    except (OSError, ValueError) as error:
        os.write(status, (getattr(error, "strerror", None) or "invalid command").encode())
    else:
        os.close(status)
        code = _run_runtime()
    finally:
        os._exit(code)


def _detach(parent: int) -> None:
    """Start a Unix session, reset signal handlers, and have Linux kill this child if the supervisor dies."""
    os.setsid()
    signal.set_wakeup_fd(-1)
    for number in (*_SERVER_SIGNALS, signal.SIGCHLD):
        signal.signal(number, signal.SIG_DFL)
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
        if os.getppid() != parent:  # The supervisor died before prctl took effect.
            os._exit(1)


def _read_launch(launch: int) -> Any:
    """Read one line of JSON from a socket, without consuming later bytes, which are the command's stdin."""
    line = b""
    with socket.socket(fileno=os.dup(launch)) as stream:
        while not line.endswith(b"\n") and (waiting := stream.recv(_READ_BYTES, socket.MSG_PEEK)):
            line += stream.recv(waiting.find(b"\n") + 1 or len(waiting))
    return json.loads(line)


def _run_runtime() -> int:
    """Run kagent-runtime in this process, and return its exit code."""
    from kagent_runtime.__main__ import main as run_runtime

    del sys.argv[1:]
    tempfile.tempdir = None  # These two cache the environment.
    time.tzset()
    try:
        run_runtime()
    except SystemExit as stop:
        return int(stop.code or 0)
    except Exception as error:
        sys.stderr.write(f"error: kagent-runtime failed with {type(error).__name__}\n")
    return 1


def become_subreaper() -> None:
    """Adopt orphaned descendants on Linux, so that they can be found and killed."""
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def kill_orphans(leaders: Collection[int], runs: Collection[str]) -> bool:
    """Kill the processes that exited actors left behind, and return whether there were any.

    Running actors are spared. `leaders` has the PIDs of their main processes. Their descendants are
    recognized by a `KAGENT_EMBEDDED_RUN` environment variable whose value is in `runs`. Call this again after
    the killed processes exit, because their children then become children of the supervisor.
    """
    orphans = [pid for pid in _children() if pid not in leaders and not _belongs_to_run(pid, runs)]
    for pid in orphans:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    return bool(orphans)


def kill_all_orphans(timeout: float) -> None:
    """Kill the processes that actors left behind, until none remain or `timeout` seconds pass."""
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
    """An event loop that handles requests, process output and process exits."""

    def __init__(self, link: socket.socket) -> None:
        self._link = link
        self._buffer = b""
        self._sockets: deque[int] = deque()
        self._running: dict[str, ChildProcess] = {}
        self._is_closing = False
        self._selector = selectors.DefaultSelector()

    def serve(self) -> None:
        """Handle requests until the socket closes, then stop all processes."""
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
            data, sockets, _, _ = socket.recv_fds(self._link, _READ_BYTES, 64)
        except OSError:
            data, sockets = b"", []
        self._sockets += sockets
        if not data:
            self._close()
        *lines, self._buffer = (self._buffer + data).split(b"\n")
        for line in lines:
            self._handle_request(json.loads(line))

    def _handle_request(self, request: dict[str, Any]) -> None:
        if "start" in request:
            self._start(request)
        elif "preload" in request:
            _preload(request["preload"])
        elif "hold" in request:
            self._sockets.popleft()  # The descriptor stays open until this process exits.
        elif running := self._running.get(request["stop"]):
            running.stop(request["grace"])

    def _start(self, request: dict[str, Any]) -> None:
        try:
            started = spawn(request, self._sockets.popleft())
        except OSError as error:
            self._report_exit(request["start"], f"cannot start the command: {error.strerror}")
            return
        self._running[started.run] = started
        self._selector.register(started.output, selectors.EVENT_READ, lambda: self._pump(started))

    def _pump(self, running: ChildProcess) -> None:
        if not running.pump():
            self._selector.unregister(running.output)

    def _reap(self) -> None:
        by_pid = {running.pid: running for running in self._running.values()}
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
        if reaped_orphan:  # The orphan's children have now been adopted.
            self._kill_orphans()

    def _kill_orphans(self) -> None:
        kill_orphans({running.pid for running in self._running.values()}, self._running)

    def _handle_exit(self, ended: ChildProcess, code: int) -> None:
        ended.signal(signal.SIGKILL)
        del self._running[ended.run]
        with contextlib.suppress(KeyError, ValueError):
            self._selector.unregister(ended.output)
        ended.close()
        self._kill_orphans()
        cause = (
            f"the process exited with status {code}"
            if code >= 0
            else f"the process was killed by signal {-code}"
        )
        self._report_exit(ended.run, cause)

    def _kill_overdue(self) -> None:
        for running in self._running.values():
            if running.kill_at is not None and running.kill_at <= time.monotonic():
                running.signal(signal.SIGKILL)
                running.kill_at = time.monotonic() + _SHUTDOWN_GRACE_SECONDS

    def _select_timeout(self) -> float | None:
        times = [running.kill_at for running in self._running.values() if running.kill_at is not None]
        return max(0.0, min(times) - time.monotonic()) if times else None

    def _report_exit(self, run: str, cause: str) -> None:
        if not self._is_closing:
            with contextlib.suppress(OSError):
                self._link.sendall(json.dumps({"ended": run, "how": cause}).encode() + b"\n")

    def _close(self) -> None:
        self._is_closing = True
        self._selector.unregister(self._link)
        for running in self._running.values():
            running.stop(_SHUTDOWN_GRACE_SECONDS)


def _wake_on_child() -> socket.socket:
    """Return a socket that becomes readable on SIGCHLD."""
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
    """Run the supervisor on the socket descriptor given as the first argument."""
    for number in _SERVER_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    become_subreaper()
    Supervisor(socket.socket(fileno=int(sys.argv[1]))).serve()


if __name__ == "__main__":
    main()
