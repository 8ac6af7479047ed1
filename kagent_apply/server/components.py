"""What a server stands on, out of its settings: the one place that knows every room.

Who is let in, by the settings, in the words of the services.

What makes actors, by the settings: this process, or a Substrate of one generation.
"""

from __future__ import annotations

import logging
import os
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Final

from kagent_apply.auth.access import AccessSettings, open_access_control
from kagent_apply.auth.audit import AuditRecord, request_digest
from kagent_apply.auth.authn import CertificateField
from kagent_apply.auth.files import InvalidFileError
from kagent_apply.auth.limits import LimitExceededError, LimitSettings, Rate
from kagent_apply.auth.model import AccessConfigError
from kagent_apply.auth.oidc import Issuer
from kagent_apply.local.driver import EchoRevisions, LocalDriver, open_control
from kagent_apply.model.errors import DriverError, DriverRejectedError, Reason
from kagent_apply.operations.service import Operations
from kagent_apply.revisions.index import RevisionIndex, is_local, open_repository
from kagent_apply.revisions.verified import RevisionCache
from kagent_apply.server.errors import RpcError, RpcFailure
from kagent_apply.server.listener import ServerExtensions
from kagent_apply.server.rpc import Dependencies
from kagent_apply.settings.model import store_url
from kagent_apply.store.interface import StoreError
from kagent_apply.store.sql import open_store
from kagent_apply.substrate.targets import open_driver
from kagent_apply.substrate.transport import ClientTLS, GrpcTransport
from kagent_apply.telemetry.events import Telemetry, open_telemetry
from kagent_apply.telemetry.instrumentation import InstrumentedTransport, instrument_store, trace_methods
from kagent_apply.telemetry.probes import ProbeServer, ReadinessCheck, ReadinessChecker, probe_pages
from kagent_apply.telemetry.tracing import outgoing_headers
from kagent_render.console import print_error
from kagent_render.errors import RenderError

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from kagent_apply.auth.access import AccessControl
    from kagent_apply.auth.limits import RequestLimiter
    from kagent_apply.revisions.status import Revisions
    from kagent_apply.server.rpc import Admit, RpcRecord
    from kagent_apply.settings.model import Settings
    from kagent_apply.store.interface import Store
    from kagent_apply.substrate.driver import ActorDriver


if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from pathlib import Path

    from kagent_apply.auth.access import AccessControl
    from kagent_apply.controller.informer import TemplateNotifier
    from kagent_apply.controller.run import Cluster, Controller
    from kagent_apply.operations.steps import DriverLookup
    from kagent_apply.revisions.status import Revisions
    from kagent_apply.server.rpc import RpcRecord
    from kagent_apply.settings.model import Settings
    from kagent_apply.store.sql import SqlStore
    from kagent_apply.substrate.driver import ActorDriver
    from kagent_apply.telemetry.events import Telemetry

    Beside = Controller | TemplateNotifier
    """What is started after the server, and closed before what it stands on, as far as it ends in time."""

_FLUSH: Final = 5.0
"""Seconds that the last spans have to reach their collector."""

_LONGEST_END: Final = 3.0
_SHORTEST_END: Final = 0.4
"""Seconds of the drain's that the cluster has to end with; an API server that never answers has no more."""

_LOGGER: Final = logging.getLogger(__name__)

_BURST_SECONDS: Final = 10

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from kagent_apply.model.instance import PreparedRevision
    from kagent_apply.operations.steps import DriverLookup
    from kagent_apply.settings.model import Settings
    from kagent_apply.substrate.driver import ActorDriver
    from kagent_apply.substrate.transport import Headers, Transport

    Measured = Callable[[Transport], Transport]
    """Puts what measures calls in front of a transport."""
_PING_TIMEOUT_SECONDS: Final = 1.5
"""Seconds that Substrate has to say that it is there."""


@contextmanager
def open_components(settings: Settings, directory: Path) -> Iterator[Components]:
    """Everything opened, and closed again in the opposite order; raises EnvironmentFailure."""
    with ExitStack() as closing:
        with _telling_faults():
            assembly = _opened(settings, directory, closing)
        yield assembly  # what fails from here on is no fault of a part that was opened


def _opened(settings: Settings, directory: Path, closing: ExitStack) -> Components:
    """Every part in the order that they stand on each other."""
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    telemetry = open_telemetry()
    closing.callback(telemetry.tracing.close, _FLUSH)
    access = open_access(settings, _LOGGER.warning)
    closing.callback(access.close)
    store = _open_store(settings, directory, telemetry, closing)
    compute, computes = _actors(settings, directory, telemetry, closing)
    cluster = _cluster(settings, telemetry, closing)
    index = _index(settings, directory, computes, telemetry, cluster)
    serving: Revisions = EchoRevisions(index) if settings.echo else index
    operations = Operations(store, serving, computes, on_event=telemetry.operation)
    telemetry.watch(serving, access.audit, store.counts)
    if settings.metrics_listen:
        checks = readiness_checks(store, compute, index, operations, _checks(cluster))
        closing.callback(open_probes(settings.metrics_listen, telemetry, checks, serving).close)
    parts = Dependencies(
        store,
        serving,
        trace_methods(operations, "operation", telemetry.tracing),
        access.authenticator,
        access.authorizer,
        observe=_observer(access, telemetry),
        admit=admitting(access.limits),
    )
    beside = _beside(cluster, settings, directory, index, store, compute)
    return _assembly(parts, settings, index, operations, access, telemetry, closing, beside)


def _assembly(
    parts: Dependencies,
    settings: Settings,
    index: RevisionIndex,
    operations: Operations,
    access: AccessControl,
    telemetry: Telemetry,
    closing: ExitStack,
    beside: Sequence[Beside],
) -> Components:
    """The parts, with what goes on beside calls."""
    reading = threading.Thread(target=index.run, args=(settings.poll,), name="revisions", daemon=True)
    closing.callback(index.stop)

    def start() -> None:
        reading.start()
        operations.start()
        for part in beside:
            part.start()

    def rest(seconds: float) -> bool:
        until = time.monotonic() + seconds
        rested = operations.drain(seconds)
        for part in reversed(beside):
            part.close(min(_LONGEST_END, max(_SHORTEST_END, until - time.monotonic())))
        return rested

    def refresh() -> None:
        access.reload()
        index.request_refresh()

    extra = ServerExtensions(interceptors=(telemetry.interceptor,))
    return Components(parts, extra, start=start, reload=refresh, drain=rest)


def _open_store(settings: Settings, directory: Path, telemetry: Telemetry, closing: ExitStack) -> SqlStore:
    store = open_store(store_url(settings, directory))
    closing.callback(store.close)
    return instrument_store(store, telemetry.metrics, telemetry.tracing)


def _actors(
    settings: Settings, directory: Path, telemetry: Telemetry, closing: ExitStack
) -> tuple[ActorDriver, DriverLookup]:
    measured = partial(InstrumentedTransport, metrics=telemetry.metrics, tracing=telemetry.tracing)
    compute, computes = open_served(settings, directory / "substrate", measured, outgoing_headers)
    closing.callback(compute.close)
    seen = trace_methods(compute, "step", telemetry.tracing)
    return compute, lambda target: seen if computes(target) is compute else computes(target)


def _cluster(settings: Settings, telemetry: Telemetry, closing: ExitStack) -> Cluster | None:
    if not settings.cluster:
        return None
    from kagent_apply.controller.run import open_cluster

    cluster = open_cluster(settings, os.environ, telemetry.cluster)
    closing.callback(cluster.api.close)
    return cluster


def _beside(
    cluster: Cluster | None,
    settings: Settings,
    directory: Path,
    index: RevisionIndex,
    store: SqlStore,
    compute: ActorDriver,
) -> Sequence[Beside]:
    """What goes on with a cluster."""
    if cluster is None:
        return ()
    return cluster.create_controller(settings, directory, index, store, compute), cluster.create_notifier(
        index
    )


def _checks(cluster: Cluster | None) -> tuple[ReadinessCheck, ...]:
    """What is told of a cluster; a replica without one can do all that another could."""
    return () if cluster is None else (ReadinessCheck("cluster", cluster.problem, required=False),)


def _index(
    settings: Settings, directory: Path, computes: DriverLookup, telemetry: Telemetry, cluster: Cluster | None
) -> RevisionIndex:
    repository = open_repository(settings.repo, settings.ref)
    kept = RevisionCache(directory / "served")
    asked = computes if cluster is None else cluster.wrap_drivers(computes)
    told = telemetry.revision if cluster is None else cluster.wrap_revision_handler(telemetry.revision)
    index = RevisionIndex(repository, Preparing(asked), kept, told)
    if settings.embedded and is_local(settings.repo):
        index.refresh()  # nothing has to be waited for, so that the first call finds what is committed
    return index


def _observer(access: AccessControl, telemetry: Telemetry) -> Callable[[RpcRecord], None]:
    def observe(record: RpcRecord) -> None:
        access.audit.write(to_audit_record(record))
        telemetry.reports.call(record.method, record.status, record.seconds, record.incident, record.cause)

    return observe


@contextmanager
def _telling_faults() -> Iterator[None]:
    """End the command where a part cannot be opened, with one message for each fault."""
    try:
        yield
    except OSError as error:
        cause = (error.strerror or "it failed").lower()
        place = f"`{error.filename}`" if error.filename else "a file"
        raise RenderError(f"{place} cannot be used: {cause}", "see to its path, mode and owner") from None
    except RenderError:
        raise
    except InvalidFileError as error:
        *others, last = (
            RenderError(f"`{fault.path}:{fault.line}`: {fault.message}", fault.hint)
            for fault in error.problems
        )
        for other in others:
            print_error(other.message, other.hint)
        raise last from None
    except Exception as error:
        # Each room's own errors have one sentence for the operator; what has none is a bug.
        message, hint = getattr(error, "message", None), getattr(error, "hint", None)
        if message is None and not isinstance(error, (AccessConfigError, ValueError)):
            raise
        raise RenderError(message or str(error), hint) from None


def open_access(settings: Settings, warn: Callable[[str], None]) -> AccessControl:
    """Authenticators, policy, limits and audit log; raises AccessError."""
    issuer = Issuer(
        settings.oidc_issuer,
        settings.oidc_audiences,
        jwks_file=_path(settings.oidc_jwks),
        groups_claim=settings.oidc_groups_claim,
        prefix=settings.oidc_prefix,
        ca_file=_path(settings.oidc_ca),
    )
    return open_access_control(
        AccessSettings(
            token_file=_path(settings.tokens),
            issuers=(issuer,) if settings.oidc_issuer else (),
            certificates=tuple(CertificateField(name) for name in settings.client_cert_identity),
            policy_file=_path(settings.policy),
            limits=LimitSettings(_rate(settings), settings.max_rpcs_per_caller),
            audit_file=_path(settings.audit),
        ),
        warn,
    )


def _rate(settings: Settings) -> Rate | None:
    if settings.rate_limit is None:
        return None
    return Rate(settings.rate_limit, max(1, int(settings.rate_limit * _BURST_SECONDS)))


def _path(path: Path | None) -> str:
    return "" if path is None else str(path)


def admitting(limits: RequestLimiter) -> Admit:
    """Limits as the services ask for them."""

    @contextmanager
    def admit(subject: str) -> Iterator[None]:
        with ExitStack() as inside:
            try:
                inside.enter_context(limits.admit(subject))
            except LimitExceededError as error:
                raise RpcError(_refusal(error)) from None
            yield

    return admit


def _refusal(error: LimitExceededError) -> RpcFailure:
    return RpcFailure(
        "RESOURCE_EXHAUSTED", Reason.LIMIT_EXCEEDED, error.message, error.hint, retry_after=error.retry_after
    )


def to_audit_record(record: RpcRecord) -> AuditRecord:
    """A call as the audit log keeps it."""
    return AuditRecord(
        time=record.started_at,
        caller=record.caller,
        call=record.method,
        verb=record.verb,
        namespace=record.namespace,
        target=record.name,
        status=record.status,
        duration=record.seconds,
        peer=record.peer,
        request=request_digest(record.request_id) if record.request_id else "",
    )


def open_served(
    settings: Settings, directory: Path, measured: Measured, headers: Headers
) -> tuple[ActorDriver, DriverLookup]:
    """The compute to close at the end, and which target gets it; raises EnvironmentFailure, ComputeError."""
    if settings.embedded:
        control = open_control(settings, directory)
        embedded: ActorDriver = LocalDriver(control, measured(control))
        return embedded, lambda _target: embedded
    remote = open_driver(settings.target, measured(_remote(settings, headers)))
    return remote, lambda target: _of_target(settings.target, target, remote)


def _remote(settings: Settings, headers: Headers) -> Transport:
    if settings.substrate_plaintext:
        return GrpcTransport(settings.substrate, insecure=True, headers=headers)
    tls = ClientTLS(settings.substrate_ca, settings.substrate_cert, settings.substrate_key)
    return GrpcTransport(settings.substrate, tls, headers=headers)


def _of_target(served: str, target: str, compute: ActorDriver) -> ActorDriver:
    if target.partition("/")[0] != served.partition("/")[0]:
        told = f"the revision is for `{target}`, and Substrate is of `{served}`"
        raise DriverRejectedError(told, "render it for that target, or give another `--target`")
    return compute


@dataclass(frozen=True, slots=True)
class Preparing:
    """Has a revision's ActorTemplates made ready by what its target asks for."""

    computes: DriverLookup

    def prepare(self, revision: PreparedRevision, timeout: float) -> bool:
        """As `Compute.prepare`."""
        return self.computes(revision.target).prepare(revision, timeout)


def _check_store(store: Store) -> str:
    """What is wrong with the store, in the words that callers are told, too."""
    try:
        store.ping()
    except StoreError as error:
        return str(error)
    return ""


def _check_substrate(compute: ActorDriver) -> str:
    """What of Substrate is wrong, in our words: those of the server's that follow are not for probes."""
    try:
        compute.ping(_PING_TIMEOUT_SECONDS)
    except DriverError as error:
        return error.message.partition(": ")[0]
    return ""


def readiness_checks(
    store: Store,
    compute: ActorDriver,
    index: RevisionIndex,
    operations: Operations,
    more: Sequence[ReadinessCheck] = (),
) -> ReadinessChecker:
    """What `/readyz` asks: what is required of this replica, and what all of them would lack alike."""
    return ReadinessChecker(
        [
            ReadinessCheck("server", lambda: "it is stopping" if operations.draining else ""),
            ReadinessCheck("store", partial(_check_store, store)),
            ReadinessCheck(
                "revisions", lambda: "" if index.is_loaded else "the ref has not been read since the start"
            ),
            ReadinessCheck("ref", index.problem, required=False),
            ReadinessCheck("substrate", partial(_check_substrate, compute), required=False),
            *more,
        ]
    )


def open_probes(
    listen: str, telemetry: Telemetry, checks: ReadinessChecker, revisions: Revisions
) -> ProbeServer:
    """What answers probes and scrapes; raises EnvironmentFailure."""
    host, _, port = listen.rpartition(":")
    try:
        return ProbeServer(
            host.strip("[]"), int(port), probe_pages(telemetry.metrics.registry, checks, revisions)
        )
    except OSError:
        hint = "see whether another program listens there, or give another address in `--metrics-listen`"
        raise RenderError(f"`{listen}` cannot be listened on", hint) from None


def _nothing() -> None:
    pass


def _no_rest(_seconds: float) -> bool:
    return True


@dataclass(frozen=True, slots=True)
class Components:
    """What a server stands on, put together.

    `start` begins what goes on beside calls, once calls are taken; `refresh` reads everything again that may
    have changed; `rest` lets operations come to rest within some seconds, False where some did not.
    """

    dependencies: Dependencies
    extensions: ServerExtensions = field(default_factory=ServerExtensions)
    start: Callable[[], None] = _nothing
    reload: Callable[[], None] = _nothing
    drain: Callable[[float], bool] = _no_rest
