"""Readiness checks, and the HTTP server for `/livez`, `/readyz` and `/metrics`."""

from __future__ import annotations

import contextlib
import json
import logging
import socket
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Final
from urllib.parse import urlsplit

from prometheus_client import CollectorRegistry
from prometheus_client.exposition import choose_encoder

from kagent_apply.revisions.status import Revisions
from kagent_apply.telemetry.logs import Deduplicator, redact_text

_LOGGER: Final = logging.getLogger(__name__)

CHECK_TIMEOUT_SECONDS: Final = 2.0
"""The total time allowed for all checks. It must be shorter than the Kubernetes probe timeout."""

MAX_REPORTED_PAIRS: Final = 100

MAX_CONNECTIONS: Final = 16
MAX_CONNECTION_SECONDS: Final = 10.0
_POLL_SECONDS: Final = 0.25


@dataclass(frozen=True, slots=True)
class ReadinessCheck:
    """A check that `/readyz` runs on one thing that the server depends on, such as the store.

    Attributes:
        run: Returns a description of the problem, or an empty string. It may block or raise.
        required: Whether a failure makes the replica unready, instead of only being reported.
    """

    name: str
    run: Callable[[], str]
    required: bool = True


@dataclass(frozen=True, slots=True)
class ReadinessReport:
    """The error messages of failed readiness checks, by check name.

    Failures in `missing` make the replica unready. Those in `problems` are only reported.
    """

    missing: Mapping[str, str]
    problems: Mapping[str, str]

    @property
    def ready(self) -> bool:
        """Whether all required checks passed."""
        return not self.missing


@dataclass(slots=True)
class ReadinessChecker:
    """Runs readiness checks in parallel threads.

    A check is not started again while it is still running, so one that hangs cannot pile up threads.
    """

    checks: Sequence[ReadinessCheck]
    timeout: float = CHECK_TIMEOUT_SECONDS
    _pending: dict[str, Future[str]] = field(default_factory=dict, init=False)
    _deduplicator: Deduplicator = field(default_factory=Deduplicator, init=False)
    _lock: threading.Lock = field(default_factory=threading.Lock, init=False)

    def run(self) -> ReadinessReport:
        """Run all checks. One that exceeds the timeout counts as failed."""
        deadline = time.monotonic() + self.timeout
        started = [(check, self._start(check)) for check in self.checks]
        results = [(check, self._wait(future, deadline)) for check, future in started]
        for check, problem in results:
            self._log(check, problem)
        return ReadinessReport(
            {check.name: problem for check, problem in results if problem and check.required},
            {check.name: problem for check, problem in results if problem and not check.required},
        )

    def _log(self, check: ReadinessCheck, problem: str) -> None:
        if self._deduplicator.should_log(check.name, problem):
            message = "readiness check failed" if problem else "readiness check recovered"
            level = logging.WARNING if problem else logging.INFO
            _LOGGER.log(
                level, message, extra={"check": check.name, "problem": problem, "required": check.required}
            )

    def _start(self, check: ReadinessCheck) -> Future[str]:
        with self._lock:
            future = self._pending.get(check.name)
            if future is None or future.done():
                future = self._pending[check.name] = Future()
                thread = threading.Thread(
                    target=_run_check, args=(future, check), name=f"check-{check.name}", daemon=True
                )
                thread.start()
            return future

    def _wait(self, future: Future[str], deadline: float) -> str:
        try:
            return future.result(max(0.0, deadline - time.monotonic()))
        except TimeoutError:
            return f"timed out after {self.timeout:g} s"


def _run_check(future: Future[str], check: ReadinessCheck) -> None:
    try:
        future.set_result(redact_text(check.run()))
    except Exception as error:
        # Probes are unauthenticated, so report only the exception's type.
        _LOGGER.debug("readiness check raised an exception", extra={"check": check.name}, exc_info=True)
        future.set_result(f"the check failed with `{type(error).__name__}`")


def probe_pages(registry: CollectorRegistry, checks: ReadinessChecker, revisions: Revisions | None) -> Routes:
    """Return the HTTP handlers for `/metrics`, `/livez` and `/readyz`, by path."""
    return {
        "/metrics": lambda accept: _metrics_page(registry, accept),
        "/livez": lambda _: ProbeResponse(b"ok\n", "text/plain; charset=utf-8"),
        "/readyz": lambda _: _readiness_page(checks, revisions),
    }


def _metrics_page(registry: CollectorRegistry, accept: str) -> ProbeResponse:
    encode, media_type = choose_encoder(accept)
    return ProbeResponse(encode(registry), media_type)


def _readiness_page(checks: ReadinessChecker, revisions: Revisions | None) -> ProbeResponse:
    readiness = checks.run()
    pairs = _pair_problems(revisions) if revisions is not None else {}
    document = {
        "ready": readiness.ready,
        "missing": dict(readiness.missing),
        "problems": dict(readiness.problems),
        "pairs": dict(sorted(pairs.items())[:MAX_REPORTED_PAIRS]),
        "pairsLeftOut": max(0, len(pairs) - MAX_REPORTED_PAIRS),
    }
    status = HTTPStatus.OK if readiness.ready else HTTPStatus.SERVICE_UNAVAILABLE
    return ProbeResponse(json.dumps(document, indent=2).encode() + b"\n", "application/json", status)


def _pair_problems(revisions: Revisions) -> Mapping[str, str]:
    return {
        f"{pair.agent.namespace}/{pair.agent.harness}/{pair.agent.agent_template}": pair.problem
        for pair in revisions.pairs()
        if pair.problem
    }


@dataclass(frozen=True, slots=True)
class ProbeResponse:
    """An HTTP response from the probe server."""

    body: bytes
    media_type: str
    status: HTTPStatus = HTTPStatus.OK


Routes = Mapping[str, Callable[[str], ProbeResponse]]
"""Handlers by path. Each receives the request's `Accept` header."""


class ProbeServer:
    """Serves health probes and metrics over HTTP in background threads.

    The constructor starts the server, and raises `OSError` if it cannot bind the port.
    """

    def __init__(self, host: str, port: int, pages: Routes) -> None:
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        self._server = _server_class(family)((host, port), pages)
        self._thread = threading.Thread(
            target=self._server.serve_forever, args=(_POLL_SECONDS,), name="probe-server", daemon=True
        )
        self._thread.start()

    @property
    def port(self) -> int:
        """The port that the server is bound to."""
        return int(self._server.server_address[1])

    def close(self) -> None:
        """Stop listening without waiting for open requests."""
        self._server.shutdown()
        self._server.server_close()
        self._thread.join()


class _Server(ThreadingHTTPServer):
    daemon_threads = True
    block_on_close = False
    request_queue_size = 32

    def __init__(self, address: tuple[str, int], pages: Routes) -> None:
        self.pages = pages
        self._open: dict[socket.socket, float] = {}
        self._lock = threading.Lock()
        super().__init__(address, _Handler)

    def verify_request(self, request: Any, client_address: Any) -> bool:  # noqa: ARG002
        """Accept a connection, closing the oldest one if too many are open.

        This stops idle clients from blocking Kubernetes probes.
        """
        with self._lock:
            if len(self._open) >= MAX_CONNECTIONS:
                self._disconnect(min(self._open, key=self._open.__getitem__))
            self._open[request] = time.monotonic()
        return True

    def service_actions(self) -> None:
        """Close connections that have been open for longer than `MAX_CONNECTION_SECONDS`.

        A socket timeout is not enough, because a client can avoid it by sending one byte at a time.
        """
        with self._lock:
            cutoff = time.monotonic() - MAX_CONNECTION_SECONDS
            for request in [found for found, since in self._open.items() if since < cutoff]:
                self._disconnect(request)

    def close_request(self, request: Any) -> None:
        with self._lock:
            self._open.pop(request, None)
        super().close_request(request)

    def handle_error(self, request: Any, client_address: Any) -> None:  # noqa: ARG002
        """Log connection errors at debug level instead of printing them."""
        _LOGGER.debug("probe connection failed", exc_info=True)

    def _disconnect(self, request: socket.socket) -> None:
        self._open.pop(request, None)
        with contextlib.suppress(OSError):
            request.shutdown(socket.SHUT_RDWR)


def _server_class(family: socket.AddressFamily) -> type[_Server]:
    return type("_FamilyServer", (_Server,), {"address_family": family})


class _Handler(BaseHTTPRequestHandler):
    """Handles GET requests. The base class responds to other methods with status 501."""

    timeout = 5
    server: _Server
    server_version = "kagent-apply"
    sys_version = ""
    error_message_format = "%(code)d %(message)s\n"
    error_content_type = "text/plain; charset=utf-8"

    def do_GET(self) -> None:
        make = self.server.pages.get(self._path())
        if make is None:
            self.send_error(HTTPStatus.NOT_FOUND)
            return
        try:
            page = make(self.headers.get("Accept", ""))
        except Exception:
            _LOGGER.exception("probe handler failed", extra={"path": self._path()})
            self.send_error(HTTPStatus.INTERNAL_SERVER_ERROR)
            return
        self._send(page)

    def _path(self) -> str:
        with contextlib.suppress(ValueError):
            return urlsplit(self.path).path
        return ""

    def _send(self, page: ProbeResponse) -> None:
        self.send_response(page.status)
        for name, value in self._headers(page):
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(page.body)

    def _headers(self, page: ProbeResponse) -> Iterator[tuple[str, str]]:
        yield "Content-Type", page.media_type
        yield "Content-Length", str(len(page.body))
        yield "Cache-Control", "no-store"
        yield "X-Content-Type-Options", "nosniff"

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002
        """Disable access logging, because probes would flood the log."""
