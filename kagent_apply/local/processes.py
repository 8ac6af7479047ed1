"""Run actors as local processes and probe their readiness.

A helper process, the supervisor, starts the actors so that it can stop them if the server is killed.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import logging
import random
import re
import socket
import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from kagent_apply.local.commands import (
    Command,
    Commands,
    Ports,
    Workspace,
    build_arguments,
    build_environment,
    find_unsafe_variables,
    override_variables,
)
from kagent_apply.local.database import ControlError
from kagent_apply.local.directories import ActorDirectories
from kagent_apply.local.lifecycle import RunSpec
from kagent_apply.local.supervisor import LOG_NAME
from kagent_render.target.messages.ateapi_v1_pb2 import ActorTemplate, Container

_LOGGER: Final = logging.getLogger(__name__)

GRACE_SECONDS: Final = 5.0
"""Time between SIGTERM and SIGKILL."""

_SUPERVISOR_EXITED: Final = "the process supervisor exited"
_MIN_SECRET_LENGTH: Final = 8
_PROBE_DELAYS: Final = (0.02, 0.04)
"""Seconds between readiness probes. The last value repeats."""

_CLOSE_TIMEOUT_SECONDS: Final = 5.0
"""Time allowed for the supervisor to shut down, which takes about one second."""

_PROBE_TIMEOUT_SECONDS: Final = 1.0
"""Total timeout for one probe, even if the response arrives byte by byte."""

_PORTS: Final = range(12_000, 30_000)
"""Below the ephemeral range, so the kernel cannot assign a starting actor's port to another socket."""

_HTTP_OK: Final = re.compile(rb"HTTP/1\.[01] 200[ \r]")
_MAX_STATUS_LINE_BYTES: Final = 64


@dataclass(frozen=True, slots=True)
class Crash:
    """The details of an actor's crash, for the server log.

    `cause` says how the process ended. It never quotes the process's output, which may contain secrets.
    """

    atespace: str
    actor: str
    cause: str
    log: Path


def _ignore_crash(_crash: Crash) -> None:
    pass


class SupervisorLink:
    """Starts and talks to the supervisor, the helper process that starts and stops actor processes.

    When an actor process exits, a background thread calls `ended` with the ID from its start request, the
    cause of the exit and its last line of output. The thread calls `lost` when the supervisor itself exits.
    """

    def __init__(
        self, lock: int, ended: Callable[[str, str, str], None], lost: Callable[[SupervisorLink], None]
    ) -> None:
        self._ended, self._lost = ended, lost
        self._link, child_end = socket.socketpair()
        with child_end:
            self._process = subprocess.Popen(  # noqa: S603 - fixed command line
                [sys.executable, "-P", "-m", "kagent_apply.local.supervisor", str(child_end.fileno())],
                pass_fds=(child_end.fileno(), lock),
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                start_new_session=True,
            )
        self._sending = threading.Lock()
        self._exited = threading.Event()
        self._reader = threading.Thread(target=self._listen, name="supervisor", daemon=True)
        self._reader.start()

    @property
    def is_alive(self) -> bool:
        """Whether the supervisor is still running."""
        return not self._exited.is_set()

    def send(self, request: Mapping[str, Any]) -> bool:
        """Send a start or stop request to the supervisor process. Return False if it has exited."""
        with self._sending, contextlib.suppress(OSError):
            self._link.sendall(json.dumps(request).encode() + b"\n")
            return True
        return False

    def close(self) -> None:
        """Stop the supervisor and all its processes."""
        with contextlib.suppress(OSError):
            self._link.shutdown(socket.SHUT_RDWR)
        try:
            self._process.wait(_CLOSE_TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        self._reader.join()
        self._link.close()

    def _listen(self) -> None:
        with self._link.makefile("rb") as lines, contextlib.suppress(OSError):
            for line in lines:
                event = json.loads(line)
                self._ended(event["ended"], event["how"], event["last"])
        self._exited.set()
        self._lost(self)
        self._process.wait()


@dataclass(slots=True)
class _Run:
    """The state of one actor process."""

    spec: RunSpec
    link: SupervisorLink
    ports: Ports
    secrets: tuple[str, ...]
    ready_deadline: float
    id: str = field(default_factory=lambda: str(uuid.uuid4()))
    ended: threading.Event = field(default_factory=threading.Event)
    cause: str = ""
    last_line: str = ""
    is_ready: bool = False
    is_stopping: bool = False
    is_reported: bool = False


class ProcessRunner:
    """A `Runner` that starts each actor's configured command in a separate process group.

    `lock` is the file descriptor that locks the backend's directory. The helper process that supervises the
    actors inherits it, so no new server can start until they have exited. `variables` takes an actor's UID
    and returns the environment variables to override in its process.
    """

    is_instant = False

    def __init__(
        self,
        commands: Commands,
        directories: ActorDirectories,
        lock: int,
        inherited: Mapping[str, str],
        grace: float = GRACE_SECONDS,
        on_crash: Callable[[Crash], None] = _ignore_crash,
        *,
        variables: Callable[[str], Mapping[str, str | None] | None] = lambda _uid: None,
    ) -> None:
        self._variables = variables
        self._commands, self._directories, self._lock = commands, directories, lock
        self._inherited, self._grace, self._on_crash = inherited, grace, on_crash
        self._guard = threading.Lock()
        self._runs: dict[str, _Run] = {}
        self._link: SupervisorLink | None = None
        self._is_closed = False
        self._on_exit: Callable[[RunSpec, str], None] = lambda _order, _message: None

    def missing_commands(self, images: Iterable[str]) -> tuple[str, ...]:
        """Return the images that have no configured command."""
        return self._commands.missing(images)

    def rejection_reason(self, template: ActorTemplate) -> str:
        """Return why a template cannot run as a local process, or an empty string if it can."""
        if len(template.containers) != 1:
            return "an actor with several containers cannot run as a local process"
        image = template.containers[0].image
        command = self._commands.for_image(image)
        if command is None:
            return f"no command is configured for the image `{image.rpartition('@')[2]}`"
        return ""

    def run(self, spec: RunSpec, deadline: float) -> str:
        """Start an actor's process if needed, and wait until its readiness probe succeeds.

        Return an empty string on success, or else a crash message. Raise TimeoutError at the deadline.
        """
        run = self._runs.get(spec.uid) or self._start(spec)
        container = spec.template.containers[0]
        for attempt in range(1 << 30):
            if run.ended.is_set():
                self._check_open()
                return self._collect_exit(run)
            if run.is_ready or _passes_probe(container, run):
                run.is_ready = True
                return ""
            if time.monotonic() >= run.ready_deadline:
                return self._kill_unready(run, container)
            if time.monotonic() >= deadline:
                raise TimeoutError
            run.ended.wait(_PROBE_DELAYS[min(attempt, len(_PROBE_DELAYS) - 1)])
        raise AssertionError

    def stop(self, uid: str, deadline: float) -> None:
        """Send SIGTERM to the process group, followed by SIGKILL after the grace period."""
        run = self._runs.get(uid)
        if run is None:
            return
        run.is_stopping = True
        run.link.send({"stop": run.id, "grace": self._grace})
        if not run.ended.wait(max(0.0, deadline - time.monotonic())):
            raise TimeoutError
        self._check_open()
        self._drop(run)

    def is_running(self, uid: str) -> bool:
        """Return whether the process is ready and has not exited."""
        run = self._runs.get(uid)
        return run is not None and run.is_ready and not run.ended.is_set()

    def forget(self, uid: str) -> None:
        """Discard the state of a deleted actor."""
        if run := self._runs.get(uid):
            self._drop(run)

    def target(self, uid: str) -> str:
        """Return the loopback address on which the process serves A2A."""
        run = self._runs.get(uid)
        if run is None:
            raise ControlError("UNAVAILABLE", "the actor has stopped")
        return f"127.0.0.1:{run.ports.agent}"

    def watch(self, ended: Callable[[RunSpec, str], None]) -> None:
        """Register a callback for processes that exit unexpectedly after becoming ready."""
        self._on_exit = ended

    def close(self) -> None:
        """Stop all processes without marking their actors as crashed."""
        self._is_closed = True
        with self._guard:
            link, self._link = self._link, None
        if link:
            link.close()

    def _check_open(self) -> None:
        """Raise ControlError if the backend is shutting down, so stopped actors are not seen as crashed."""
        if self._is_closed:
            raise ControlError("UNAVAILABLE", "the local backend is shutting down")

    def _start(self, spec: RunSpec) -> _Run:
        container = spec.template.containers[0]
        command = self._commands.for_image(container.image)
        if command is None:
            raise AssertionError(spec)
        overrides = self._variables(spec.uid) or {}
        spec = replace(spec, template=override_variables(spec.template, overrides))
        if names := find_unsafe_variables(spec.template, command):
            _LOGGER.warning(
                "ignoring Harness variables that could run code on this host or redirect credentials: %s",
                ", ".join(names),
            )
        secrets = _secrets([*command.environment.values(), *overrides.values()])
        self._directories.create(spec.uid)
        self._directories.link_log(spec.name, self._directories.log(spec.uid) / LOG_NAME)
        with self._guard:
            taken = {port for run in self._runs.values() for port in (run.ports.agent, run.ports.ready)}
            until = time.monotonic() + (container.wakeup_probe.timeout_seconds or 30)
            run = _Run(spec, self._supervisor(), Ports(*find_free_ports(2, taken)), secrets, until)
            self._runs[spec.uid] = run
        if not run.link.send(self._start_request(run, command)):
            self._end_run(run, _SUPERVISOR_EXITED)
        return run

    def _start_request(self, run: _Run, command: Command) -> dict[str, Any]:
        spec = run.spec
        workspace = Workspace(
            self._directories.data(spec.uid), self._directories.scratch(spec.uid), run.ports
        )
        variables = build_environment(spec.template, command, workspace, self._inherited)
        return {
            "start": run.id,
            "run": run.id,
            "command": build_arguments(spec.template.containers[0], command, variables),
            "environment": variables,
            "data": str(workspace.data),
            "log": str(self._directories.log(spec.uid)),
        }

    def _supervisor(self) -> SupervisorLink:
        self._check_open()
        if self._link is None or not self._link.is_alive:
            self._link = SupervisorLink(self._lock, self._handle_exit, self._handle_supervisor_exit)
        return self._link

    def _kill_unready(self, run: _Run, container: Container) -> str:
        run.is_stopping = True
        run.link.send({"stop": run.id, "grace": 0})
        run.ended.wait(self._grace)
        self._check_open()
        self._drop(run)
        return self._report_crash(
            run, f"the process was not ready within {container.wakeup_probe.timeout_seconds} seconds"
        )

    def _collect_exit(self, run: _Run) -> str:
        self._drop(run)
        return self._report_crash(run, run.cause)

    def _report_crash(self, run: _Run, cause: str) -> str:
        """Call `on_crash` for an actor process that crashed, at most once per process.

        Return a crash message made of `cause` and the process's last line of output.
        """
        spec = run.spec
        if not run.is_reported:
            run.is_reported = True
            self._on_crash(Crash(spec.atespace, spec.name, cause, self._directories.log(spec.uid) / LOG_NAME))
        return f"{cause}: {run.last_line}" if run.last_line else cause

    def _drop(self, run: _Run) -> None:
        with self._guard:
            if self._runs.get(run.spec.uid) is run:
                del self._runs[run.spec.uid]

    def _handle_exit(self, run_id: str, cause: str, last_line: str) -> None:
        with self._guard:
            run = next((run for run in self._runs.values() if run.id == run_id), None)
        if run is not None:
            self._end_run(run, cause, last_line)

    def _handle_supervisor_exit(self, link: SupervisorLink) -> None:
        """Handle the exit of the supervisor process by marking all actor processes it started as ended."""
        with self._guard:
            runs = [run for run in self._runs.values() if run.link is link and not run.ended.is_set()]
        for run in runs:
            self._end_run(run, _SUPERVISOR_EXITED)

    def _end_run(self, run: _Run, cause: str, last_line: str = "") -> None:
        for secret in run.secrets:
            last_line = last_line.replace(secret, "***")
        run.cause, run.last_line = cause, last_line
        run.ended.set()
        if run.is_ready and not run.is_stopping and not self._is_closed:
            self._on_exit(run.spec, self._report_crash(run, cause))


def _passes_probe(container: Container, run: _Run) -> bool:
    if not container.HasField("wakeup_probe"):
        return True
    return is_ready(run.ports.ready, container.wakeup_probe.http_get.path or "/readyz")


def _secrets(configured: Iterable[str | None]) -> tuple[str, ...]:
    """Return the environment values to redact from an actor's crash message, longest first."""
    values = {value for value in configured if value and len(value) >= _MIN_SECRET_LENGTH}
    return tuple(sorted(values, key=len, reverse=True))


def is_ready(port: int, path: str) -> bool:
    """Return whether `GET path` on a loopback port responds with status 200."""
    until = time.monotonic() + _PROBE_TIMEOUT_SECONDS
    with (
        contextlib.suppress(OSError),
        socket.create_connection(("127.0.0.1", port), _PROBE_TIMEOUT_SECONDS) as connection,
    ):
        connection.sendall(f"GET {path} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n".encode())
        return _HTTP_OK.match(_status_line(connection, until)) is not None
    return False


def _status_line(connection: socket.socket, until: float) -> bytes:
    line = b""
    while len(line) < _MAX_STATUS_LINE_BYTES and b"\n" not in line and (left := until - time.monotonic()) > 0:
        connection.settimeout(left)
        if not (data := connection.recv(_MAX_STATUS_LINE_BYTES)):
            break
        line += data
    return line


def find_free_ports(count: int, taken: Collection[int]) -> list[int]:
    """Find `count` free loopback ports.

    The ports in `taken` are skipped: they belong to other actors, which may not be listening on them yet.
    """
    found: list[int] = []
    start = random.SystemRandom().randrange(len(_PORTS))  # Other servers on this host choose ports too.
    for port in itertools.chain(_PORTS[start:], _PORTS[:start]):
        if port not in taken:
            with socket.socket() as probe, contextlib.suppress(OSError):
                probe.bind(("127.0.0.1", port))
                found.append(port)
        if len(found) == count:
            return found
    raise ControlError("UNAVAILABLE", f"no loopback port from {_PORTS[0]} to {_PORTS[-1]} is free")
