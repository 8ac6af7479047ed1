"""The gRPC listener: service registration, resource limits, TLS and draining."""

from __future__ import annotations

import ssl
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from threading import Semaphore
from typing import Any, Final

import grpc

from kagent_apply.api.gitops.v1alpha1 import revisions_pb2
from kagent_apply.api.v1alpha1 import agent_instances_pb2
from kagent_apply.errors import ConfigError
from kagent_apply.server.health import HEALTH_SERVICE, HealthService, reflection_handlers
from kagent_apply.server.instances import InstanceHandlers
from kagent_apply.server.revisions import RevisionHandlers
from kagent_apply.server.rpc import (
    UNIMPLEMENTED,
    Behavior,
    Dependencies,
    Dispatcher,
    HandlerSlots,
    InFlightCounter,
    UnimplementedHandler,
    service_handler,
)
from kagent_apply.store.interface import Store

INSTANCES: Final = agent_instances_pb2.DESCRIPTOR.services_by_name["AgentInstanceService"]
REVISIONS: Final = revisions_pb2.DESCRIPTOR.services_by_name["RevisionService"]


_MAX_QUICK_RPCS: Final = 16
"""The number of RPCs handled concurrently, not counting those that wait for actors."""

_HANDSHAKE_MS: Final = 10_000

_IDLE_MS: Final = 600_000

_STOP_MARGIN_SECONDS: Final = 60.0

_DISPATCH_DELAY_SECONDS: Final = 0.5
"""How long an accepted RPC may take to reach a handler thread."""

_POOL: Final = "experimental_thread_pool"
_NON_BLOCKING: Final = "experimental_non_blocking"
"""Attributes that grpcio reads from a handler function to decide how to run it."""


_EVICTION_GRACE_SECONDS: Final = 2.0
"""Younger RPCs are never evicted, so that a legitimate burst is not mistaken for an attack."""


@dataclass(frozen=True, slots=True)
class ServerLimits:
    """The listener's resource limits. Durations are in seconds; see `Settings` for details."""

    max_waiting_operations: int = 64
    max_concurrent_rpcs: int = 1_000
    max_connections: int = 10_000
    max_request_bytes: int = 1 << 20
    max_rpc_timeout: float = 300
    health_interval: float = 5


@dataclass(frozen=True, slots=True)
class ServerExtensions:
    """Extra services and interceptors. `names` are advertised through health and reflection."""

    names: tuple[str, ...] = ()
    handlers: tuple[Any, ...] = ()
    interceptors: tuple[Any, ...] = ()


class ListenError(ConfigError):
    """The server cannot bind to its address."""


@dataclass(frozen=True, slots=True)
class Server:
    """A gRPC server that is bound to `port`."""

    port: int
    _grpc: Any
    _health: HealthService
    _in_flight: InFlightCounter
    _pool: ThreadPoolExecutor = field(repr=False)

    def start(self) -> None:
        """Start accepting RPCs."""
        self._health.start()
        self._grpc.start()

    def drain(self, grace: float) -> bool:
        """Stop accepting RPCs and wait `grace` seconds for running ones. Return whether all finished."""
        self._health.drain()
        # Give gRPC a longer grace period, or the RPCs that it cancels would be counted as finished.
        stopped = self._grpc.stop(grace + _STOP_MARGIN_SECONDS)
        finished = self._wait_idle(stopped, grace)
        # Cancel whatever remains, including health and reflection streams, which never finish.
        self._grpc.stop(None)
        stopped.wait()
        self._pool.shutdown(wait=False, cancel_futures=True)
        return finished

    def _wait_idle(self, stopped: threading.Event, grace: float) -> bool:
        """Wait for all RPCs, including those that were accepted but have not reached a thread."""
        deadline = time.monotonic() + grace
        while self._in_flight.wait_idle(deadline - time.monotonic()):
            if stopped.wait(_DISPATCH_DELAY_SECONDS) or self._in_flight.wait_idle(0):
                return True
        return False


def build_server(
    dependencies: Dependencies,
    listen: str,
    tls: ServerTls | None,
    limits: ServerLimits | None = None,
    extensions: ServerExtensions | None = None,
) -> Server:
    """Create a server and bind it to `listen`, without starting it.

    Raises:
        ListenError: The address is unavailable.
        CertificateError: The TLS files are invalid.
        OSError: The TLS files cannot be read.
    """
    limits, extensions = limits or ServerLimits(), extensions or ServerExtensions()
    pool = ThreadPoolExecutor(limits.max_concurrent_rpcs, thread_name_prefix="call")
    slots = HandlerSlots(Semaphore(_MAX_QUICK_RPCS), Semaphore(limits.max_waiting_operations))
    in_flight = InFlightCounter()
    dispatcher = Dispatcher(dependencies, in_flight, limits.max_rpc_timeout)
    names = (INSTANCES.full_name, REVISIONS.full_name, *extensions.names)
    health = HealthService(names, lambda: _is_reachable(dependencies.store), limits.health_interval)
    handlers = [
        service_handler(INSTANCES, InstanceHandlers(dependencies).methods(), dispatcher, slots),
        service_handler(REVISIONS, RevisionHandlers(dependencies).methods(), dispatcher, slots),
        *extensions.handlers,
        health.handler(),
        *reflection_handlers((*names, HEALTH_SERVICE)),
        UnimplementedHandler(UNIMPLEMENTED),
    ]
    limiter = PendingRpcLimiter(
        EvictingLimiter(max(1, limits.max_concurrent_rpcs // 4)),
        EvictingLimiter(max(1, limits.max_concurrent_rpcs // 10)),
        pool,
    )
    server = grpc.server(
        pool,
        handlers=handlers,
        interceptors=(limiter, *extensions.interceptors),
        options=_grpc_options(limits),
        maximum_concurrent_rpcs=limits.max_concurrent_rpcs,
    )
    return Server(_bind(server, listen, tls), server, health, in_flight, pool)


def _grpc_options(limits: ServerLimits) -> Sequence[tuple[str, int]]:
    return [
        ("grpc.max_receive_message_length", limits.max_request_bytes),
        ("grpc.max_allowed_incoming_connections", limits.max_connections),
        ("grpc.server_handshake_timeout_ms", _HANDSHAKE_MS),
        ("grpc.max_connection_idle_ms", _IDLE_MS),
        ("grpc.so_reuseport", 0),  # Fail instead of silently sharing the port with another server.
    ]


def _bind(server: Any, listen: str, tls: ServerTls | None) -> int:
    try:
        port = (
            server.add_secure_port(listen, server_credentials(tls))
            if tls
            else server.add_insecure_port(listen)
        )
    except RuntimeError:
        port = 0
    if not port:
        raise ListenError(
            f"cannot listen on `{listen}`", "check whether the port is in use, or change `--listen`"
        )
    return int(port)


def _is_reachable(store: Store) -> bool:
    try:
        store.ping()
    except Exception:
        return False
    return True


class CertificateError(ConfigError):
    """The TLS files are malformed, or the key does not match the certificate."""


@dataclass(frozen=True, slots=True)
class ServerTls:
    """Paths of the server's TLS files. Setting `client_ca` makes client certificates mandatory."""

    certificate: Path
    key: Path
    client_ca: Path | None = None

    def check(self) -> None:
        """Raise `OSError` or `CertificateError` for unusable files, which gRPC would only log."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        for path in (self.certificate, self.key, *([self.client_ca] if self.client_ca else ())):
            path.open("rb").close()  # Errors from `ssl` do not include the file name.
        try:
            context.load_cert_chain(self.certificate, self.key, password="")
            if self.client_ca:
                context.load_verify_locations(self.client_ca)
        except ssl.SSLError:
            hint = "use PEM files, and an unencrypted `--tls-key` that matches `--tls-cert`"
            raise CertificateError("cannot load the server's TLS files", hint) from None

    def configuration(self) -> grpc.ServerCertificateConfiguration:
        """Read the current contents of the files."""
        return grpc.ssl_server_certificate_configuration(
            [(self.key.read_bytes(), self.certificate.read_bytes())],
            root_certificates=self.client_ca.read_bytes() if self.client_ca else None,
        )


def server_credentials(tls: ServerTls) -> grpc.ServerCredentials:
    """Return credentials that reload the TLS files for each connection.

    If the files are invalid, as they can be in the middle of a rotation, the previous ones stay in use.
    """
    tls.check()

    def fetch() -> grpc.ServerCertificateConfiguration | None:
        try:
            tls.check()
            return tls.configuration()
        except (OSError, CertificateError):
            return None

    return grpc.dynamic_ssl_server_credentials(
        tls.configuration(), fetch, require_client_authentication=tls.client_ca is not None
    )


class EvictingLimiter:
    """Limits concurrent RPCs by cancelling the oldest ones."""

    def __init__(self, capacity: int, clock: Callable[[], float] = time.monotonic) -> None:
        self._capacity = capacity
        self._clock = clock
        self._lock = threading.Lock()
        self._active: dict[int, tuple[float, Any]] = {}

    def enter(self, context: grpc.ServicerContext) -> None:
        """Track an RPC, evicting older ones if necessary."""
        self.evict()
        with self._lock:
            self._active[id(context)] = self._clock(), context

    def leave(self, context: grpc.ServicerContext) -> None:
        """Stop tracking an RPC, unless it was already evicted."""
        with self._lock:
            if self._active.get(id(context), (0, None))[1] is context:
                del self._active[id(context)]

    def evict(self) -> None:
        """Cancel the oldest RPCs to free a slot, sparing those within the grace period."""
        if len(self._active) < self._capacity:
            return
        for context in self._pop_excess():
            context.cancel()

    def _pop_excess(self) -> list[Any]:
        with self._lock:
            oldest = list(self._active.items())[: len(self._active) - self._capacity + 1]
            cutoff = self._clock() - _EVICTION_GRACE_SECONDS
            evicted = [(key, context) for key, (since, context) in oldest if since < cutoff]
            for key, _ in evicted:
                del self._active[key]
            return [context for _, context in evicted]


@dataclass(frozen=True, slots=True)
class PendingRpcLimiter(grpc.ServerInterceptor):  # type: ignore[misc]
    """Stops unauthenticated clients from occupying every thread. Must be the first interceptor.

    gRPC assigns a thread to an RPC as soon as its headers arrive. A client could keep that thread forever by
    never sending the request message, or by leaving a stream open.

    Attributes:
        pending: Limits RPCs whose request message has not arrived.
        streams: Limits streaming RPCs.
    """

    pending: EvictingLimiter
    streams: EvictingLimiter
    pool: ThreadPoolExecutor

    def intercept_service(self, continuation: Callable[[Any], Any], details: Any) -> Any:
        """Wrap the handler so that the limiter, instead of gRPC, waits for the request message."""
        for limiter in (self.pending, self.streams):  # Evict here, because gRPC may reject this RPC.
            limiter.evict()
        handler = continuation(details)
        if handler is None:
            return None
        if handler.request_streaming:
            behavior, make = handler.stream_stream, grpc.stream_stream_rpc_method_handler
            wrapped = self._wrap_stream(behavior, _pass_through)
        elif handler.response_streaming:
            behavior, make = handler.unary_stream, grpc.stream_stream_rpc_method_handler
            wrapped = self._wrap_stream(behavior, self._read_request)
        else:
            behavior, make = handler.unary_unary, grpc.stream_unary_rpc_method_handler
            wrapped = self._wrap_unary(behavior)
        setattr(wrapped, _POOL, self.pool)
        if getattr(behavior, _NON_BLOCKING, False):
            setattr(wrapped, _NON_BLOCKING, True)
        return make(wrapped, handler.request_deserializer, handler.response_serializer)

    def _wrap_unary(self, behavior: Behavior) -> Behavior:
        def call(requests: Iterator[Any], context: grpc.ServicerContext) -> Any:
            return behavior(self._read_request(requests, context), context)

        return call

    def _wrap_stream(
        self, behavior: Behavior, read: Callable[[Iterator[Any], grpc.ServicerContext], Any]
    ) -> Behavior:
        def call(requests: Iterator[Any], context: grpc.ServicerContext, *more: Any) -> Any:
            self.streams.enter(context)
            if not context.add_callback(lambda: self.streams.leave(context)):
                self.streams.leave(context)
            return behavior(read(requests, context), context, *more)

        return call

    def _read_request(self, requests: Iterator[Any], context: grpc.ServicerContext) -> Any:
        self.pending.enter(context)
        try:
            return next(requests)
        except StopIteration:
            context.abort(grpc.StatusCode.INVALID_ARGUMENT, "the request message is missing")
            raise AssertionError from None
        finally:
            self.pending.leave(context)


def _pass_through(requests: Iterator[Any], _context: grpc.ServicerContext) -> Iterator[Any]:
    return requests
