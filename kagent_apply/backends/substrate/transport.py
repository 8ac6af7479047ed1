"""The transport protocol for Substrate's Control API, and its gRPC implementation with TLS reloading."""

from __future__ import annotations

import contextlib
import re
import threading
from collections.abc import Callable, Iterator, Sequence
from contextvars import ContextVar
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, Protocol, TypeVar

import grpc
from google.protobuf.message import Message

from kagent_apply.backends.driver import ClientTLS
from kagent_apply.background import FailureLog
from kagent_apply.errors import ApplyError
from kagent_apply.model.errors import DriverRejectedError
from kagent_apply.settings.loopback import is_loopback_host
from kagent_render.compiler.targets.messages import ateapi_v1_pb2, call_path

ReplyT = TypeVar("ReplyT", bound="Message")

_ADDRESS: Final = re.compile(
    r"(?:dns:///)?(?:\[(?P<v6>[0-9A-Fa-f:.]+)\]|(?P<host>[^\s:/@\[\]]+)):(?P<port>[0-9]+)"
)
_MAX_PORT: Final = 65_535

_MAX_FILE_BYTES: Final = 1 << 20
_TOKEN: Final = re.compile(rb"[A-Za-z0-9._~+/=-]{1,16384}")


FileStamp = tuple[tuple[int, int, int], ...]
"""The modification time, size and inode of each file, used to detect changes."""


Headers = Callable[[], Sequence[tuple[str, str]]]
"""Returns the gRPC metadata for a call, such as trace context."""

MAX_MESSAGE_BYTES: Final = 4 << 20
"""Maximum size of a request or response. The largest valid ActorTemplate fits."""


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

_CHECK_SECONDS: Final = 0.2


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


class Transport(Protocol):
    """A thread-safe connection to Substrate's Control API, which manages actors."""

    def call(self, method: str, request: Message, reply_type: type[ReplyT], timeout: float) -> ReplyT:
        """Call a method such as `GetActor` with a timeout in seconds. Raise StatusError on failure."""
        ...

    def close(self) -> None:
        """Close the connection. In-flight calls may raise StatusError."""
        ...


@dataclass(frozen=True, slots=True)
class Address:
    """A host name or IP address, and a port."""

    host: str
    port: int

    def __str__(self) -> str:
        """Return `dns:///HOST:PORT`. Without the prefix, gRPC could mistake the host for a URI scheme."""
        return f"dns:///{f'[{self.host}]' if ':' in self.host else self.host}:{self.port}"

    @property
    def is_loopback(self) -> bool:
        """Whether the host is a loopback address."""
        return is_loopback_host(self.host)


def parse_address(text: str) -> Address:
    """Parse `HOST:PORT` or `dns:///HOST:PORT`. Raise DriverRejectedError if it is invalid."""
    match = _ADDRESS.fullmatch(text)
    if match is None or not 0 < int(match["port"]) <= _MAX_PORT:
        raise DriverRejectedError(
            "the Substrate address is invalid",
            "use `HOST:PORT` or `dns:///HOST:PORT`",
        )
    return Address(match["v6"] or match["host"], int(match["port"]))


def stat_files(tls: ClientTLS) -> FileStamp:
    """Return each TLS file's modification time, size and inode. Raise OSError if a file is missing."""
    found = [path.stat() for path in tls.files]
    return tuple((status.st_mtime_ns, status.st_size, status.st_ino) for status in found)


def read_credentials(tls: ClientTLS) -> Any:
    """Load gRPC channel credentials. Raise DriverRejectedError if a file is unreadable or not PEM."""
    if tls.key and not tls.certificate:
        raise DriverRejectedError(
            "a client key for Substrate was given without a client certificate",
            "specify both the key and the certificate",
        )
    certificate = _read_pem(tls.certificate) if tls.certificate else None
    key = _read_pem(tls.key) if tls.key else certificate
    ca_bundle = _read_pem(tls.ca_bundle) if tls.ca_bundle else None
    return grpc.ssl_channel_credentials(ca_bundle, key, certificate)


def _read_pem(path: Path) -> bytes:
    """Read a certificate or key file. Raise DriverRejectedError if it is unreadable or not PEM.

    The format is checked here because gRPC only logs an invalid file and raises no error.
    """
    content = _read_file(path)
    if len(content) > _MAX_FILE_BYTES or b"-----BEGIN " not in content:
        raise DriverRejectedError(f"`{path}` is not a PEM file", "use PEM-encoded certificates and keys")
    return content


def _read_token(path: Path) -> str:
    token = _read_file(path).strip()
    if not _TOKEN.fullmatch(token):
        raise DriverRejectedError(
            f"`{path}` does not contain a bearer token", "put only the token in the file, on one line"
        )
    return token.decode()


def _read_file(path: Path) -> bytes:
    try:
        with path.open("rb") as file:
            return file.read(_MAX_FILE_BYTES + 1)
    except OSError as error:
        raise DriverRejectedError(
            f"cannot read `{path}`: {error.strerror or 'unknown error'}",
            "check that the file exists and is readable by kagent-apply",
        ) from None


def _uses_preview_fields(request: Message) -> bool:
    """Return whether a request uses a Substrate preview feature, which the client must opt in to."""
    return isinstance(request, ateapi_v1_pb2.CreateActorTemplateRequest) and bool(
        request.actor_template.snapshot_config.storage_location
    )


class GrpcTransport:
    """A gRPC connection to Substrate that reloads its certificates and bearer token when the files change.

    Plaintext is allowed only for loopback addresses, unless `insecure` is set. The constructor raises
    DriverRejectedError for invalid settings.
    """

    def __init__(
        self,
        address: str,
        tls: ClientTLS | None = None,
        *,
        insecure: bool = False,
        token_file: Path | None = None,
        headers: Headers = tuple,
    ) -> None:
        self._address = parse_address(address)
        self._tls = tls
        self._headers = headers
        if tls is None and not (insecure or self._address.is_loopback):
            raise DriverRejectedError(
                "refusing to connect to a remote Substrate server without TLS",
                "set `--substrate-ca`, or pass `--substrate-plaintext` to connect without TLS",
            )
        self._reload_failures = FailureLog("cannot reload credentials for Substrate; using the previous ones")
        self._token_file = token_file
        self._token = _read_token(token_file) if token_file else ""
        self._lock = threading.Lock()
        self._stamp = tls_stamp(tls)
        self._connection = _Connection(_open_channel(self._address, tls))

    def call(self, method: str, request: Message, reply_type: type[ReplyT], timeout: float) -> ReplyT:
        """Call a method with a timeout in seconds. Raise StatusError on failure."""
        connection = self._acquire()
        try:
            stub = connection.channel.unary_unary(
                call_path(method, request),
                request_serializer=type(request).SerializeToString,
                response_deserializer=reply_type.FromString,
            )
            options = {"timeout": timeout, "metadata": self._metadata(request)}
            check = CALL_CHECK.get()
            reply: ReplyT = (
                _wait(stub.future(request, **options), check) if check else stub(request, **options)
            )
        except grpc.RpcError as error:
            raise _to_status_error(error) from None
        except ValueError:  # grpcio raises this for a closed channel.
            raise StatusError("CANCELLED", "the connection is closed") from None
        finally:
            self._release(connection)
        return reply

    def close(self) -> None:
        """Close the channel and cancel in-flight calls."""
        with self._lock:
            self._connection.channel.close()

    def _metadata(self, request: Message) -> list[tuple[str, str]]:
        metadata = list(self._headers())
        if self._token_file:
            # Keep the previous token if the file is briefly missing or empty during rotation.
            with self._reload_failures:
                self._token = _read_token(self._token_file)
            metadata.append(("authorization", f"Bearer {self._token}"))
        if _uses_preview_fields(request):
            metadata.append(("ate-preview-allowed", "true"))
        return metadata

    def _acquire(self) -> _Connection:
        stamp = tls_stamp(self._tls)
        with self._lock:
            if stamp != self._stamp:
                self._reconnect(stamp)
            self._connection.calls += 1
            return self._connection

    def _release(self, connection: _Connection) -> None:
        with self._lock:
            connection.calls -= 1
            if connection.calls == 0 and connection is not self._connection:
                connection.channel.close()

    def _reconnect(self, stamp: FileStamp | None) -> None:
        """Switch to a new gRPC channel after the TLS files have changed.

        The old channel closes when its calls have finished. If the files are invalid, for example because
        they are still being written, the old channel stays in use and the next call tries again.
        """
        try:
            channel = _open_channel(self._address, self._tls)
        except DriverRejectedError as error:
            self._reload_failures.report(error)
            return
        before, self._connection, self._stamp = self._connection, _Connection(channel), stamp
        if before.calls == 0:
            before.channel.close()


class _Connection:
    """A channel and its number of in-flight calls."""

    def __init__(self, channel: Any) -> None:
        self.channel = channel
        self.calls = 0


def _wait(future: Any, check: Callable[[], object]) -> Any:
    """Return the response of a gRPC call. Cancel the call if `check` raises an exception first."""
    try:
        while True:
            with contextlib.suppress(grpc.FutureTimeoutError):
                return future.result(_CHECK_SECONDS)
            check()
    finally:
        future.cancel()


def _open_channel(address: Address, tls: ClientTLS | None) -> Any:
    if tls is None:
        return grpc.insecure_channel(str(address), options=_CHANNEL_OPTIONS)
    return grpc.secure_channel(str(address), read_credentials(tls), options=_CHANNEL_OPTIONS)


def open_async_channel(target: str, tls: ClientTLS | None) -> grpc.aio.Channel:
    """Open an asyncio gRPC channel to an actor, directly or through Substrate's router.

    Raise DriverRejectedError if the TLS files are invalid.
    """
    options: dict[str, int] = dict(_CHANNEL_OPTIONS)
    options["grpc.max_send_message_length"] = options["grpc.max_receive_message_length"] = 64 << 20
    if tls is None:
        return grpc.aio.insecure_channel(target, tuple(options.items()))
    return grpc.aio.secure_channel(target, read_credentials(tls), tuple(options.items()))


def tls_stamp(tls: ClientTLS | None) -> FileStamp | None:
    """Return a value that changes when the TLS files change, or None if TLS is off or a file is missing."""
    try:
        return stat_files(tls) if tls else None
    except OSError:  # A file may be missing briefly during rotation.
        return None


def _to_status_error(error: Any) -> StatusError:
    code = error.code()
    return StatusError(code.name if code is not None else "UNKNOWN", str(error.details() or ""))
