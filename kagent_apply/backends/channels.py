"""Open gRPC channels to a backend and its actors, and cancel the calls that use them.

The server connects to Substrate's Control API from threads, and to sandboxes (actors) from its event loop.
Both kinds of channel get their options and TLS files here. A call must not outlive the lease under which it
was made, so `cancellable` lets the lease's holder interrupt it without passing a callback through the driver.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterator, Sequence
from contextvars import ContextVar
from pathlib import Path
from typing import Any, Final, Protocol, TypeVar

import grpc
from google.protobuf.message import Message

from kagent_apply.backends.driver import ClientTLS
from kagent_apply.errors import ApplyError
from kagent_apply.model.errors import DriverRejectedError

ReplyT = TypeVar("ReplyT", bound="Message")

_MAX_FILE_BYTES: Final = 1 << 20


FileStamp = tuple[tuple[int, int, int], ...]
"""The modification time, size and inode of each file, used to detect changes."""

Headers = Callable[[], Sequence[tuple[str, str]]]
"""Returns the gRPC metadata for a call, such as trace context."""

MAX_MESSAGE_BYTES: Final = 64 << 20
"""Maximum size of a request or response. A page of large ActorTemplates fits."""

PROBE_INTERVAL_SECONDS: Final = 2.0
PROBE_SECONDS: Final = 4.0
"""How often a connection with open calls is probed, and how long the answer may take.

gRPC's keepalives cannot be sent often enough, and TCP does not notice a frozen proxy.
"""

PROBE_METHOD: Final = "/grpc.health.v1.Health/Check"
"""Any answer to this call shows that a connection is alive, even UNIMPLEMENTED."""

_CHANNEL_OPTIONS: Final[Sequence[tuple[str, int]]] = (
    ("grpc.max_send_message_length", MAX_MESSAGE_BYTES),
    ("grpc.max_receive_message_length", MAX_MESSAGE_BYTES),
    # Despite its name, this option is the connection timeout.
    ("grpc.min_reconnect_backoff_ms", 10_000),
    ("grpc.initial_reconnect_backoff_ms", 200),
    ("grpc.max_reconnect_backoff_ms", 2_000),
    # Send keepalives only during calls, and rarely. By default, a gRPC server disconnects a client that
    # pings more than once in five minutes, which would end a long restore or a silent task.
    ("grpc.keepalive_time_ms", 360_000),
    ("grpc.keepalive_timeout_ms", 10_000),
    ("grpc.keepalive_permit_without_calls", 0),
    # The driver controls retries. Ignore proxy variables and service configuration from DNS.
    ("grpc.enable_retries", 0),
    ("grpc.enable_http_proxy", 0),
    ("grpc.service_config_disable_resolution", 1),
    # Do not share connections between transports, which may use different certificates.
    ("grpc.use_local_subchannel_pool", 1),
)

CALL_CHECK: Final[ContextVar[Callable[[], object] | None]] = ContextVar("call_check", default=None)
"""The current thread's cancellation check: a function that raises to cancel a call. Set by `cancellable`."""


@contextlib.contextmanager
def cancellable(check: Callable[[], object]) -> Iterator[None]:
    """Run `check` before each Substrate call in the block, and repeatedly while a gRPC call is waiting.

    If `check` raises an exception, the call is canceled and the exception propagates.
    """
    token = CALL_CHECK.set(check)
    try:
        yield
    finally:
        CALL_CHECK.reset(token)


class StatusError(ApplyError):
    """An RPC failed with the gRPC status named `code`.

    `text` comes from the server and must be sanitized before it is shown.
    """

    def __init__(self, code: str, text: str = "") -> None:
        super().__init__(code)
        self.args = (code, text)
        self.code = code
        self.text = text


class AbandonedCallError(StatusError):
    """A call's connection went silent, and was replaced. The request may still arrive, at any time."""


class CutOffError(StatusError):
    """A call failed while no connection to Substrate works, so retrying it at once is pointless."""


class Transport(Protocol):
    """A thread-safe connection to Substrate's Control API, which manages actors."""

    def call(self, method: str, request: Message, reply_type: type[ReplyT], timeout: float) -> ReplyT:
        """Call a method such as `GetActor` with a timeout in seconds. Raise StatusError on failure."""
        ...

    def close(self) -> None:
        """Close the connection. In-flight calls may raise StatusError."""
        ...


def open_channel(address: str, tls: ClientTLS | None) -> Any:
    """Open a blocking gRPC channel. Raise DriverRejectedError if the TLS files are invalid."""
    if tls is None:
        return grpc.insecure_channel(address, options=_CHANNEL_OPTIONS)
    return grpc.secure_channel(address, read_credentials(tls), options=_CHANNEL_OPTIONS)


def open_async_channel(target: str, tls: ClientTLS | None) -> grpc.aio.Channel:
    """Open an asyncio gRPC channel to an actor, directly or through Substrate's router.

    Raise DriverRejectedError if the TLS files are invalid.
    """
    if tls is None:
        return grpc.aio.insecure_channel(target, _CHANNEL_OPTIONS)
    return grpc.aio.secure_channel(target, read_credentials(tls), _CHANNEL_OPTIONS)


def tls_stamp(tls: ClientTLS | None) -> FileStamp | None:
    """Return a value that changes when the TLS files change, or None if a file is missing."""
    try:
        found = [path.stat() for path in tls.files] if tls else []
    except OSError:  # A file may be missing briefly during rotation.
        return None
    return tuple((status.st_mtime_ns, status.st_size, status.st_ino) for status in found)


def read_credentials(tls: ClientTLS) -> Any:
    """Load gRPC channel credentials. Raise DriverRejectedError if a file is unreadable or not PEM."""
    certificate = _read_pem(tls.certificate) if tls.certificate else None
    key = _read_pem(tls.key) if tls.key else certificate
    ca_bundle = _read_pem(tls.ca_bundle) if tls.ca_bundle else None
    return grpc.ssl_channel_credentials(ca_bundle, key, certificate)


def _read_pem(path: Path) -> bytes:
    """Read a certificate or key file. Raise DriverRejectedError if it is unreadable or not PEM.

    The format is checked here because gRPC only logs an invalid file and raises no error.
    """
    # Without the gates, the API server accepts our Deployment but drops the sources of this volume.
    if "KUBERNETES_SERVICE_HOST" in os.environ and not os.path.exists(path):  # noqa: PTH110
        raise DriverRejectedError(
            f"cannot read `{path}`: the Pod has no such file",
            "check the volume; pod certificates need the API certificates.k8s.io/v1beta1, and"
            " the feature gates PodCertificateRequest,"
            " ClusterTrustBundle and ClusterTrustBundleProjection on the API server and the kubelets."
            " Enable them and apply the Deployment again, or see docs/guides/trial.md",
        )
    content = _read_file(path)
    if len(content) > _MAX_FILE_BYTES or b"-----BEGIN " not in content:
        raise DriverRejectedError(f"`{path}` is not a PEM file", "use PEM-encoded certificates and keys")
    return content


def _read_file(path: Path) -> bytes:
    try:
        with path.open("rb") as file:
            return file.read(_MAX_FILE_BYTES + 1)
    except OSError as error:
        raise DriverRejectedError(
            f"cannot read `{path}`: {error.strerror or 'unknown error'}",
            "check that the file exists and is readable by kagent-apply",
        ) from None
