"""How a call reaches a Control service: over a network, or in this process.

The address of a Control service, as gRPC takes it.

What TLS connections to a Control service need, read of files that others replace when it expires.

Calls of a Control service over a network.
"""

from __future__ import annotations

import re
import threading
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Protocol, TypeVar

import grpc

from kagent_apply.model.errors import DriverRejectedError
from kagent_apply.settings.loopback import is_loopback_host
from kagent_render.target.messages import call_path

if TYPE_CHECKING:
    from google.protobuf.message import Message


ReplyT = TypeVar("ReplyT", bound="Message")

_ADDRESS: Final = re.compile(
    r"(?:dns:///)?(?:\[(?P<v6>[0-9A-Fa-f:.]+)\]|(?P<host>[^\s:/@\[\]]+)):(?P<port>[0-9]+)"
)
_MAX_PORT: Final = 65_535

_MAX_PEM_BYTES: Final = 1 << 20


FileStamp = tuple[tuple[int, int, int], ...]
"""What changes with any of the files: their times, sizes and places on the disk."""

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from google.protobuf.message import Message

    Headers = Callable[[], Sequence[tuple[str, str]]]
    """Gives what goes with a call beside its request, as trace context does."""

MAX_MESSAGE_BYTES: Final = 4 << 20
"""Bytes of a request or reply; an ActorTemplate at all of its limits is below."""


class StatusError(Exception):
    """A call that ended otherwise than with its reply: the name of a gRPC status, and what was told of it.

    The text is the server's own, so that it is not fit for callers as it is.
    """

    def __init__(self, code: str, text: str = "") -> None:
        super().__init__(code, text)
        self.code = code
        self.text = text


class Transport(Protocol):
    """One Control service, of either generation; every method may be called from several threads."""

    def call(self, method: str, request: Message, reply_type: type[ReplyT], timeout: float) -> ReplyT:
        """Call a method by its name, `GetActor`, and wait `timeout` seconds at most; raises StatusError."""
        ...

    def close(self) -> None:
        """Let go of connections; calls under way may end with StatusError."""
        ...


@dataclass(frozen=True, slots=True)
class Address:
    """A host, by name or IP address, and a port."""

    host: str
    port: int

    def __str__(self) -> str:
        """The one form that the network library is given, so that it takes no other scheme."""
        return f"dns:///{f'[{self.host}]' if ':' in self.host else self.host}:{self.port}"

    @property
    def is_loopback(self) -> bool:
        """Whether nothing leaves this machine."""
        return is_loopback_host(self.host)


def parse_address(text: str) -> Address:
    """The address in `HOST:PORT` or `dns:///HOST:PORT`; raises ComputeRefusedError, without quoting it."""
    match = _ADDRESS.fullmatch(text)
    if match is None or not 0 < int(match["port"]) <= _MAX_PORT:
        raise DriverRejectedError(
            "the address of Substrate is not one of a host and a port",
            "write it as `dns:///HOST:PORT` or `HOST:PORT`",
        )
    return Address(match["v6"] or match["host"], int(match["port"]))


@dataclass(frozen=True, slots=True)
class ClientTLS:
    """The files of a TLS connection.

    Without `authority` the system's are trusted. Without `key`, `certificate` holds the key as well.
    `server_name` is what the server's certificate has to be for, where that is not the address's host.
    """

    ca_bundle: Path | None = None
    certificate: Path | None = None
    key: Path | None = None
    server_name: str = ""

    @property
    def files(self) -> tuple[Path, ...]:
        """Every file that is read."""
        return tuple(path for path in (self.ca_bundle, self.certificate, self.key) if path)


def stat_files(tls: ClientTLS) -> FileStamp:
    """The stamp of the files as they are now; raises OSError."""
    found = [path.stat() for path in tls.files]
    return tuple((status.st_mtime_ns, status.st_size, status.st_ino) for status in found)


def read_credentials(tls: ClientTLS) -> Any:
    """The credentials of a channel, of what the files hold now; raises ComputeRefusedError."""
    if tls.key and not tls.certificate:
        raise DriverRejectedError("there is a key for Substrate without a certificate", "give both")
    certificate = _read_pem(tls.certificate) if tls.certificate else None
    key = _read_pem(tls.key) if tls.key else certificate
    ca_bundle = _read_pem(tls.ca_bundle) if tls.ca_bundle else None
    return grpc.ssl_channel_credentials(ca_bundle, key, certificate)


def _read_pem(path: Path) -> bytes:
    """What a file holds, which has to be in PEM: of anything else, gRPC would only say so in its log."""
    try:
        with path.open("rb") as file:
            content = file.read(_MAX_PEM_BYTES + 1)
    except OSError as error:
        raise DriverRejectedError(
            f"`{path}` cannot be read: {error.strerror or 'no reason was given'}",
            "see that the file is there, and that this service may read it",
        ) from None
    if len(content) > _MAX_PEM_BYTES or b"-----BEGIN " not in content:
        raise DriverRejectedError(f"`{path}` is not in PEM", "give certificates and keys in PEM")
    return content


_CHANNEL_OPTIONS: Final[Sequence[tuple[str, int]]] = (
    ("grpc.max_send_message_length", MAX_MESSAGE_BYTES),
    ("grpc.max_receive_message_length", MAX_MESSAGE_BYTES),
    # How long a connection may take to come about, under a name that says something else.
    ("grpc.min_reconnect_backoff_ms", 10_000),
    ("grpc.initial_reconnect_backoff_ms", 200),
    ("grpc.max_reconnect_backoff_ms", 2_000),
    # During calls alone: servers count pings without, and close the connection.
    ("grpc.keepalive_time_ms", 30_000),
    ("grpc.keepalive_timeout_ms", 10_000),
    ("grpc.keepalive_permit_without_calls", 0),
    # What may be repeated is decided by the caller, and by no environment or record in DNS.
    ("grpc.enable_retries", 0),
    ("grpc.enable_http_proxy", 0),
    ("grpc.service_config_disable_resolution", 1),
    # Two transports in one process do not share a connection, which may have other certificates.
    ("grpc.use_local_subchannel_pool", 1),
)


class GrpcTransport:
    """A Control service at an address; without `tls` in clear text, to another machine only if `insecure`.

    Certificates that change on the disk are used from the next call on; `headers` are asked for with each
    call. Raises ComputeRefusedError.
    """

    def __init__(
        self, address: str, tls: ClientTLS | None = None, *, insecure: bool = False, headers: Headers = tuple
    ) -> None:
        self._address = parse_address(address)
        self._tls = tls
        self._headers = headers
        if tls is None and not (insecure or self._address.is_loopback):
            raise DriverRejectedError(
                "Substrate is at another machine, and calls would go there in clear text",
                "give the file of its certificate authority, or allow it with `insecure`",
            )
        self._lock = threading.Lock()
        self._stamp = _stamp(tls)
        self._connection = _Connection(_open_channel(self._address, tls))

    def call(self, method: str, request: Message, reply_type: type[ReplyT], timeout: float) -> ReplyT:
        """Call a method by its name, and wait `timeout` seconds at most; raises StatusError."""
        connection = self._acquire()
        try:
            stub = connection.channel.unary_unary(
                call_path(method),
                request_serializer=type(request).SerializeToString,
                response_deserializer=reply_type.FromString,
            )
            reply: ReplyT = stub(request, timeout=timeout, metadata=self._headers())
        except grpc.RpcError as error:
            raise _to_status_error(error) from None
        except ValueError:  # of a channel that is closed
            raise StatusError("CANCELLED", "the connection is closed") from None
        finally:
            self._release(connection)
        return reply

    def close(self) -> None:
        """Let go of the connection; calls under way end with StatusError."""
        with self._lock:
            self._connection.channel.close()

    def _acquire(self) -> _Connection:
        stamp = _stamp(self._tls)
        with self._lock:
            if stamp is not None and stamp != self._stamp:
                self._reconnect(stamp)
            self._connection.calls += 1
            return self._connection

    def _release(self, connection: _Connection) -> None:
        with self._lock:
            connection.calls -= 1
            if connection.calls == 0 and connection is not self._connection:
                connection.channel.close()

    def _reconnect(self, stamp: FileStamp) -> None:
        """Connect with what the files hold now; the connection before ends with its last call.

        Files that cannot be used at this moment may be half written, and are looked at again with the next
        call.
        """
        try:
            channel = _open_channel(self._address, self._tls)
        except DriverRejectedError:
            return
        before, self._connection, self._stamp = self._connection, _Connection(channel), stamp
        if before.calls == 0:
            before.channel.close()


class _Connection:
    """A channel, and how many calls are under way on it."""

    def __init__(self, channel: Any) -> None:
        self.channel = channel
        self.calls = 0


def _open_channel(address: Address, tls: ClientTLS | None) -> Any:
    if tls is None:
        return grpc.insecure_channel(str(address), options=_CHANNEL_OPTIONS)
    # The name that the server's certificate is checked for, as well as what requests are addressed to.
    name = [("grpc.default_authority", tls.server_name)] if tls.server_name else []
    options = [*_CHANNEL_OPTIONS, *name]
    return grpc.secure_channel(str(address), read_credentials(tls), options=options)


def _stamp(tls: ClientTLS | None) -> FileStamp | None:
    try:
        return stat_files(tls) if tls else None
    except OSError:  # gone while they are replaced
        return None


def _to_status_error(error: Any) -> StatusError:
    code = error.code()
    return StatusError(code.name if code is not None else "UNKNOWN", str(error.details() or ""))
