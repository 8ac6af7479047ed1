"""Which server is asked, and how it is reached and trusted.

A server as the commands ask it: a request in, its reply or one message out.

Why a server does not answer, as gRPC's words for it tell, and what to do about it.

Lists, read page by page into one reply.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, TypeVar

from kagent_apply.api.v1alpha1.common_pb2 import PageRequest
from kagent_apply.cli.failure import RefusedFailure
from kagent_apply.settings.loopback import is_loopback_address
from kagent_render.diagnostics.text import printable
from kagent_render.errors import RenderError

if TYPE_CHECKING:
    import grpc  # type: ignore[import-untyped, unused-ignore]


_MAX_TOKEN_BYTES: Final = 64 << 10
_MAX_RESPONSE_BYTES: Final = 64 << 20

if TYPE_CHECKING:
    from google.protobuf.message import Message

    ReplyT = TypeVar("ReplyT", bound=Message)

_SERVICES: Final = {
    "kagent.api.v1alpha1": "AgentInstanceService",
    "kagent.gitops.v1alpha1": "RevisionService",
}
"""The service of each package's requests."""

_DETAILS: Final = "grpc-status-details-bin"

if TYPE_CHECKING:
    Ask = Callable[[PageRequest], Any]

_PAGE: Final = 100


@dataclass(frozen=True, slots=True)
class Connection:
    """A server's address, and the files of its TLS; `tls` without `ca` trusts the system's authorities."""

    address: str
    tls: bool = False
    ca: Path | None = None
    certificate: Path | None = None
    key: Path | None = None
    token_file: Path | None = None

    @property
    def is_local(self) -> bool:
        """Whether nothing leaves this machine."""
        return is_loopback_address(self.address.removeprefix("dns:///"))


@contextmanager
def connected(connection: Connection) -> Iterator[Server]:
    """A server to ask; raises EnvironmentFailure for files that cannot be read."""
    import grpc  # type: ignore[import-untyped, unused-ignore]

    token = _token(connection)
    local = connection.is_local
    options = [
        ("grpc.enable_http_proxy", 0 if local else 1),
        ("grpc.max_receive_message_length", _MAX_RESPONSE_BYTES),
    ]
    if _secure(connection):
        channel = grpc.secure_channel(connection.address, _credentials(connection), options)
    else:
        channel = grpc.insecure_channel(connection.address, options)
    with channel:
        yield Server(channel, connection.address, (("authorization", f"Bearer {token}"),) if token else ())


def _secure(connection: Connection) -> bool:
    return connection.tls or connection.ca is not None or connection.certificate is not None


def _credentials(connection: Connection) -> grpc.ChannelCredentials:
    import grpc  # type: ignore[import-untyped, unused-ignore]

    if (connection.certificate is None) != (connection.key is None):
        raise RenderError("a client certificate needs its key", "give `--tls-cert` and `--tls-key`")
    return grpc.ssl_channel_credentials(
        *(_read(path) for path in (connection.ca, connection.key, connection.certificate))
    )


def _token(connection: Connection) -> str:
    """The bearer token, which never leaves this machine in the clear."""
    if connection.token_file is None:
        return ""
    if not _secure(connection) and not connection.is_local:
        raise RenderError("the token would be sent in the clear", "give `--tls` or `--tls-ca`")
    text = (_read(connection.token_file) or b"")[:_MAX_TOKEN_BYTES].decode("latin-1").strip()
    if not text or not text.isascii() or not text.isprintable() or " " in text:
        raise RenderError(f"`{connection.token_file}` holds no token", "write the token alone into it")
    return text


def _read(path: Path | None) -> bytes | None:
    try:
        return path.read_bytes() if path else None
    except OSError as error:
        cause = (error.strerror or "it failed").lower()
        raise RenderError(f"`{path}` cannot be read: {cause}") from None


def connection_of(taken: dict[str, Any]) -> Connection:
    """The connection of the flags, taken out of them."""
    return Connection(
        taken.pop("server"),
        taken.pop("tls"),
        *(taken.pop(name) for name in ("tls_ca", "tls_cert", "tls_key", "token_file")),
    )


@dataclass(frozen=True, slots=True)
class Answer:
    """What a server said in place of a reply; `told` says whether it was one of ours that did."""

    code: str
    message: str
    hint: str
    told: bool

    @property
    def is_lasting(self) -> bool:
        """Whether there is no server to reach, however often it is asked."""
        return not self.told and unanswered(self.message).lasting


class AnswerError(Exception):
    """A call that has no reply."""

    def __init__(self, answer: Answer) -> None:
        super().__init__(answer.message)
        self.answer = answer


@dataclass(frozen=True, slots=True)
class Server:
    """A channel to a server, and what goes along with each call."""

    channel: Any
    address: str
    metadata: tuple[tuple[str, str], ...] = ()

    def ask(self, request: Message, reply: type[ReplyT], timeout: float) -> ReplyT:
        """The reply to a request; raises RefusedFailure, and EnvironmentFailure where there is no server."""
        try:
            return self.call(request, reply, timeout)
        except AnswerError as error:
            raise failure(error.answer, self.address) from None

    def call(self, request: Message, reply: type[ReplyT], timeout: float) -> ReplyT:
        """The same, and AnswerError where there is no reply."""
        import grpc  # type: ignore[import-untyped, unused-ignore]

        descriptor = request.DESCRIPTOR
        package = descriptor.file.package
        path = f"/{package}.{_SERVICES[package]}/{descriptor.name.removesuffix('Request')}"
        call = self.channel.unary_unary(
            path,
            request_serializer=type(request).SerializeToString,
            response_deserializer=reply.FromString,
        )
        try:
            found: ReplyT = call(request, timeout=timeout, metadata=self.metadata)
        except grpc.RpcError as error:
            raise AnswerError(_answer(error)) from None
        return found


def failure(answer: Answer, address: str) -> RenderError:
    """How a command ends that has no reply."""
    if answer.code == "UNAVAILABLE" and not answer.told:
        found = unanswered(answer.message)
        cause = f": {found.cause}" if found.cause else ""
        return RenderError(f"`{printable(address)}` does not answer{cause}", found.hint)
    if answer.code == "DEADLINE_EXCEEDED" and not answer.told:
        return RefusedFailure(
            "the time is over, and the server goes on", "ask again, or give a longer `--timeout`"
        )
    return RefusedFailure(f"{printable(answer.message)} ({answer.code})", printable(answer.hint) or None)


def _answer(error: Any) -> Answer:
    code, text = error.code().name, error.details() or "the server says nothing more"
    hint = _hint(error.trailing_metadata() or ())
    if hint is None:
        return Answer(code, text, "", told=False)
    return Answer(code, text.removesuffix(f"; {hint}") if hint else text, hint, told=True)


def _hint(metadata: Any) -> str | None:
    """The hint among the details of a status; None where none of them is ours."""
    from google.protobuf.message import DecodeError
    from google.rpc import error_details_pb2, status_pb2

    info = error_details_pb2.ErrorInfo()
    try:
        for key, value in metadata:
            if key == _DETAILS:
                for detail in status_pb2.Status.FromString(value).details:
                    if detail.Unpack(info):
                        return str(info.metadata.get("hint", ""))
    except DecodeError:
        return None
    return None


@dataclass(frozen=True, slots=True)
class Unanswered:
    """A cause and what to do; `lasting` where asking again does not help."""

    cause: str
    hint: str
    lasting: bool = False


_CAUSES: Final = {
    "Connection refused": Unanswered(
        "nothing listens there", "start `kagent-apply serve`, or give the address of a server in `--server`"
    ),
    "errors resolving": Unanswered("its host has no address", "correct the host in `--server`"),
    "CERTIFICATE_VERIFY_FAILED": Unanswered(
        "its certificate is not trusted", "give who vouches for it in `--tls-ca`", lasting=True
    ),
    "Hostname Verification": Unanswered(
        "its certificate is for another host", "give a name that is in it in `--server`", lasting=True
    ),
    "Failed to create security handshaker": Unanswered(
        "the files of TLS cannot be used",
        "give certificates in `--tls-ca` and `--tls-cert`, the key in `--tls-key`, and PEM in all",
        lasting=True,
    ),
    "WRONG_VERSION_NUMBER": Unanswered(
        "it does not speak TLS", "leave `--tls`, `--tls-ca` and `--tls-cert` out", lasting=True
    ),
    "CERTIFICATE_REQUIRED": Unanswered(
        "it asks for a client certificate", "give `--tls-cert` and `--tls-key`", lasting=True
    ),
    "Failed parsing HTTP/2": Unanswered(
        "it does not speak gRPC", "give where calls are taken, not where metrics are", lasting=True
    ),
    "Socket closed": Unanswered(
        "it ends the connection", "give `--tls` or `--tls-ca` where it speaks TLS, else see its log"
    ),
}
"""By a part of what gRPC says; the first that is in it counts, so that those of TLS go before the rest."""

_OTHER: Final = Unanswered("", "see whether it runs, and `--server` is its address")


def unanswered(details: str) -> Unanswered:
    """What is behind gRPC's words; without a cause where they are not known."""
    return next((found for part, found in _CAUSES.items() if part in details), _OTHER)


def read_pages(ask: Ask, items: str, limit: int) -> Any:
    """Every page that `ask` gives, as one reply; with `limit`, at most so many of its `items`.

    Where there are more, the reply still has the token of the next page.
    """
    whole = ask(PageRequest(limit=_next(limit, 0)))
    seen = set()
    while (token := whole.page.next_page_token) and (not limit or len(getattr(whole, items)) < limit):
        if token in seen:
            raise RefusedFailure("the server gives the same page again and again", "report this")
        seen.add(token)
        page = ask(PageRequest(limit=_next(limit, len(getattr(whole, items))), page_token=token))
        whole.page.CopyFrom(page.page)
        getattr(whole, items).extend(getattr(page, items))
    return whole


def _next(limit: int, have: int) -> int:
    return min(_PAGE, limit - have) if limit else _PAGE
