"""The gRPC server: its services, their threads and bounds, and how it begins and ends.

The server's side of TLS, with certificates that are replaced while it runs.

Calls whose message has not come yet, and streams: few enough at once that they take nothing from others.

gRPC counts a call, and keeps a thread for it, from its headers on. Whoever sends nothing else would hold both
for as long as they like, before anybody has asked who they are.
"""

from __future__ import annotations

import ssl
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from threading import Semaphore
from typing import TYPE_CHECKING, Any, Final

import grpc

from kagent_apply.api.gitops.v1alpha1 import revisions_pb2
from kagent_apply.api.v1alpha1 import agent_instances_pb2
from kagent_apply.server.health import HEALTH_SERVICE, HealthService, reflection_handlers
from kagent_apply.server.instances import InstanceHandlers
from kagent_apply.server.revisions import RevisionHandlers
from kagent_apply.server.rpc import (
    UNIMPLEMENTED,
    Dispatcher,
    HandlerSlots,
    InFlightCounter,
    UnimplementedHandler,
    service_handler,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from pathlib import Path

    from kagent_apply.server.rpc import Dependencies
    from kagent_apply.store.interface import Store


INSTANCES: Final = agent_instances_pb2.DESCRIPTOR.services_by_name["AgentInstanceService"]
REVISIONS: Final = revisions_pb2.DESCRIPTOR.services_by_name["RevisionService"]


_MAX_QUICK_RPCS: Final = 16
"""Calls that are handled at once, of those that do not wait for actors."""

_HANDSHAKE_MS: Final = 10_000
"""How long a client may take until its connection speaks HTTP/2."""

_IDLE_MS: Final = 600_000
"""How long a connection is kept on which nothing is called."""

_STOP_MARGIN_SECONDS: Final = 60.0
"""Seconds."""

_DISPATCH_DELAY_SECONDS: Final = 0.5
"""Seconds in which a call that was taken before a drain began has come to a thread."""

Behaviour = Any
"""A function that gRPC calls; which arguments it has depends on what streams."""

_POOL: Final = "experimental_thread_pool"
_NON_BLOCKING: Final = "experimental_non_blocking"
"""What gRPC looks for on a function that handles calls."""


_EVICTION_GRACE_SECONDS: Final = 2.0
"""Seconds that nobody has to make room in, so that many calls at once are not taken for an attack."""


@dataclass(frozen=True, slots=True)
class ServerLimits:
    """How much a server takes: calls and connections at once, bytes of a request, and seconds.

    `waiting` is the number of operations that are carried on at once, `longest` the seconds of a call whose
    client gives no deadline, or a later one, and `probe` those between two looks at the store.
    """

    max_waiting_operations: int = 64
    max_concurrent_rpcs: int = 1_000
    max_connections: int = 10_000
    max_request_bytes: int = 1 << 20
    max_rpc_timeout: float = 300
    health_interval: float = 5


@dataclass(frozen=True, slots=True)
class ServerExtensions:
    """Further services, by their names for health and reflection, and interceptors of all calls."""

    names: tuple[str, ...] = ()
    handlers: tuple[Any, ...] = ()
    interceptors: tuple[Any, ...] = ()


class ListenError(Exception):
    """The address cannot be listened on."""


@dataclass(frozen=True, slots=True)
class Server:
    """A server that was built; `port` is the one that it listens on."""

    port: int
    _grpc: Any
    _health: HealthService
    _in_flight: InFlightCounter
    _pool: ThreadPoolExecutor = field(repr=False)

    def start(self) -> None:
        """Serve; health says so from the first call on."""
        self._health.start()
        self._grpc.start()

    def drain(self, grace: float) -> bool:
        """Take no more calls, and let those under way end; False where some had to be cut off.

        What is cut off is carried on by the next server that starts, or by the same call again.
        """
        self._health.drain()
        # gRPC cuts calls off by itself at the end of its time, and then they would count as ended.
        stopped = self._grpc.stop(grace + _STOP_MARGIN_SECONDS)
        finished = self._wait_idle(stopped, grace)
        # Streams of health and reflection end by themselves only when their client does.
        self._grpc.stop(None)
        stopped.wait()
        self._pool.shutdown(wait=False, cancel_futures=True)
        return finished

    def _wait_idle(self, stopped: threading.Event, grace: float) -> bool:
        """Whether all calls ended in time, those too that gRPC took and no thread had begun with."""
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
    """A server that listens, and takes no calls before it is started; raises ListenError and OSError."""
    limits, extensions = limits or ServerLimits(), extensions or ServerExtensions()
    pool = ThreadPoolExecutor(
        limits.max_concurrent_rpcs, thread_name_prefix="call"
    )  # a thread begins when it is needed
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
        # Each is an open file, of which the store and the repository need some as well.
        ("grpc.max_allowed_incoming_connections", limits.max_connections),
        ("grpc.server_handshake_timeout_ms", _HANDSHAKE_MS),
        ("grpc.max_connection_idle_ms", _IDLE_MS),
        ("grpc.so_reuseport", 0),  # two servers on one port would each get some of the calls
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
        raise ListenError(f"`{listen}` cannot be listened on")
    return int(port)


def _is_reachable(store: Store) -> bool:
    try:
        store.ping()
    except Exception:  # whatever keeps it from answering
        return False
    return True


class CertificateError(Exception):
    """The files of a server's TLS cannot be used, or not with each other; gRPC tells its own log alone."""


@dataclass(frozen=True, slots=True)
class ServerTls:
    """The files of the certificate chain and its key; with `client_ca` clients have to show a certificate."""

    certificate: Path
    key: Path
    client_ca: Path | None = None

    def check(self) -> None:
        """See that the files are certificates and the key of the first; raises OSError, CertificateError."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        for path in (self.certificate, self.key, *([self.client_ca] if self.client_ca else ())):
            path.open("rb").close()  # an error of ssl names no file
        try:
            context.load_cert_chain(self.certificate, self.key, password="")
            if self.client_ca:
                context.load_verify_locations(self.client_ca)
        except ssl.SSLError:
            raise CertificateError("the server's certificate and key cannot be used") from None

    def configuration(self) -> grpc.ServerCertificateConfiguration:
        """What the files hold now; raises OSError."""
        return grpc.ssl_server_certificate_configuration(
            [(self.key.read_bytes(), self.certificate.read_bytes())],
            root_certificates=self.client_ca.read_bytes() if self.client_ca else None,
        )


def server_credentials(tls: ServerTls) -> grpc.ServerCredentials:
    """Credentials that read the files again for each connection; raises OSError, CertificateError.

    What cannot be read, or is no certificate, leaves the one before in place: files are replaced one by one.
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
    """So many calls at once; where there are more, those that have been here longest are ended."""

    def __init__(self, capacity: int, clock: Callable[[], float] = time.monotonic) -> None:
        self._capacity = capacity
        self._clock = clock
        self._lock = threading.Lock()
        self._active: dict[int, tuple[float, Any]] = {}

    def enter(self, context: grpc.ServicerContext) -> None:
        """Count a call in, and make room for it."""
        self.evict()
        with self._lock:
            self._active[id(context)] = self._clock(), context

    def leave(self, context: grpc.ServicerContext) -> None:
        """Count a call out, unless it had to make room."""
        with self._lock:
            if self._active.get(id(context), (0, None))[1] is context:
                del self._active[id(context)]

    def evict(self) -> None:
        """End those that are too many."""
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
    """Bounds what is waited for; the first of a server's interceptors, so that others see whole calls.

    `arriving` are calls without their message, `streams` those that last as long as their client likes, and
    `pool` has a thread for each of either.
    """

    pending: EvictingLimiter
    streams: EvictingLimiter
    pool: ThreadPoolExecutor

    def intercept_service(self, continuation: Callable[[Any], Any], details: Any) -> Any:
        """The handler of a call, which begins once there is a message."""
        for limiter in (self.pending, self.streams):  # also where gRPC has no room for the call itself
            limiter.evict()
        handler = continuation(details)
        if handler is None:
            return None
        if handler.request_streaming:
            behaviour, make = handler.stream_stream, grpc.stream_stream_rpc_method_handler
            wrapped = self._wrap_stream(behaviour, _pass_through)
        elif handler.response_streaming:
            behaviour, make = handler.unary_stream, grpc.stream_stream_rpc_method_handler
            wrapped = self._wrap_stream(behaviour, self._read_request)
        else:
            behaviour, make = handler.unary_unary, grpc.stream_unary_rpc_method_handler
            wrapped = self._wrap_unary(behaviour)
        setattr(wrapped, _POOL, self.pool)
        if getattr(behaviour, _NON_BLOCKING, False):
            setattr(wrapped, _NON_BLOCKING, True)
        return make(wrapped, handler.request_deserializer, handler.response_serializer)

    def _wrap_unary(self, behaviour: Behaviour) -> Behaviour:
        def call(requests: Iterator[Any], context: grpc.ServicerContext) -> Any:
            return behaviour(self._read_request(requests, context), context)

        return call

    def _wrap_stream(
        self, behaviour: Behaviour, read: Callable[[Iterator[Any], grpc.ServicerContext], Any]
    ) -> Behaviour:
        def call(requests: Iterator[Any], context: grpc.ServicerContext, *more: Any) -> Any:
            self.streams.enter(context)
            if not context.add_callback(lambda: self.streams.leave(context)):
                self.streams.leave(context)
            return behaviour(read(requests, context), context, *more)

        return call

    def _read_request(self, requests: Iterator[Any], context: grpc.ServicerContext) -> Any:
        """The one message of a call; ends a call without one."""
        self.pending.enter(context)
        try:
            return next(requests)
        except StopIteration:
            context.abort(grpc.StatusCode.INVALID_ARGUMENT, "the call has no message; send one")
            raise AssertionError from None
        finally:
            self.pending.leave(context)


def _pass_through(requests: Iterator[Any], _context: grpc.ServicerContext) -> Iterator[Any]:
    return requests
