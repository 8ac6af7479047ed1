"""Git's smart protocol over HTTP: the two requests, with redirects, credentials, retries and time-outs.

URLs of repositories, and where a server may lead from one to another.

The body of an HTTP answer as a bounded stream of bytes.

Connections to servers: kept open for the next request, through proxies, with the machine's trust.

What an HTTP status or an exception of urllib3 means for the person who asked for the artifact.
"""

from __future__ import annotations

import os
import threading
import time
import zlib
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Final, TypeVar
from urllib.parse import unquote, urljoin, urlsplit

from kagent_render import __version__
from kagent_render.git.errors import (
    GitFetchError,
    TruncatedResponseError,
    fetch_error,
    not_found_error,
    protocol_error,
    too_large_error,
)
from kagent_render.git.protocol import PktLineReader
from kagent_render.net import ByteStream, redact_url, run_with_timeout

if TYPE_CHECKING:
    import ssl
    from collections.abc import Callable, Iterator, Mapping

    from urllib3 import BaseHTTPResponse, PoolManager

    from kagent_render.net import FetchContext


T = TypeVar("T")

_MAX_ADVERTISEMENT_BYTES: Final = 16 << 20
_MAX_REDIRECTS: Final = 5
_REDIRECT_STATUSES: Final = frozenset({301, 302, 303, 307, 308})
_REFS_PATH: Final = "/info/refs?service=git-upload-pack"
_HEADERS: Final = {
    # Some servers show web pages to whoever does not call itself Git.
    "User-Agent": f"git/kagent-render-{__version__}",
    "Git-Protocol": "version=2",
    "Accept-Encoding": "identity",
    "Cache-Control": "no-cache",
}

_CHUNK_BYTES: Final = 1 << 16
_GZIP_WBITS: Final = 16 + zlib.MAX_WBITS

_POOL_SIZE: Final = 16  # idle connections to one server, and servers to which any are kept

_CREDENTIALS_HINT: Final = (
    "store credentials for the host where `git credential fill` finds them, or in `~/.netrc`"
)


@dataclass(frozen=True, slots=True)
class _Request:
    """One request below the repository's URL, and the type that its answer must have."""

    method: str
    path: str
    response_type: str
    body: bytes | None = None
    headers: Mapping[str, str] = field(default_factory=dict)


class HttpTransport:
    """One repository behind its URL; where a redirect leads and credentials hold for the next request."""

    def __init__(self, url: str, connections: ConnectionPools, context: FetchContext) -> None:
        self._base = url.rstrip("/")
        if not is_repository_url(url):
            raise protocol_error("the URL is none that a repository can have")
        self._connections = connections
        self._context = context
        self._authorizations: dict[tuple[str, str], str] = {}
        self._byte_budget = _ByteBudget(context.limits.archive)
        self._seconds = context.timeouts.body

    def get_advertisement(self, read: Callable[[PktLineReader], T]) -> T:
        """What `read` makes of the server's capabilities and, before protocol version 2, refs."""
        request = _Request("GET", _REFS_PATH, "application/x-git-upload-pack-advertisement")
        return self._exchange(request, _ByteBudget(_MAX_ADVERTISEMENT_BYTES), read)

    def list_refs(self, body: bytes, read: Callable[[PktLineReader], T]) -> T:
        """What `read` makes of the refs that a server of protocol version 2 tells of when it is asked."""
        return self._upload_pack(body, _ByteBudget(_MAX_ADVERTISEMENT_BYTES), read)

    def upload_pack(self, body: bytes, read: Callable[[PktLineReader], T]) -> T:
        """What `read` makes of the answer to one request of `git-upload-pack` for objects."""
        return self._upload_pack(body, self._byte_budget, read)

    def _upload_pack(self, body: bytes, budget: _ByteBudget, read: Callable[[PktLineReader], T]) -> T:
        kind = "application/x-git-upload-pack-request"
        request = _Request(
            "POST",
            "/git-upload-pack",
            "application/x-git-upload-pack-result",
            body,
            {"Content-Type": kind},
        )
        return self._exchange(request, budget, read)

    def _exchange(self, request: _Request, budget: _ByteBudget, read: Callable[[PktLineReader], T]) -> T:
        """What `read` makes of an answer; all answers together have the seconds of one artifact."""
        response = self._send_with_auth(request)
        started = time.monotonic()
        try:
            if _content_type(response) != request.response_type:
                raise _content_type_error(_content_type(response))
            stream = _open_body(response, budget, self._context.on_received)
            return run_with_timeout(self._seconds, partial(_read_to_end, stream, read))
        except TimeoutError:
            _abort_response(response)
            raise _timeout_error() from None
        finally:
            self._seconds -= time.monotonic() - started
            response.close()

    def _send_with_auth(self, request: _Request) -> BaseHTTPResponse:
        """The answer with status 200; each server that asks for credentials is given its own, once."""
        while (response := self._send_with_timeout(request)).status != 200:
            response.close()
            authorized = self._origin in self._authorizations
            if response.status != 401 or authorized:
                raise _status_error(response.status, authorized=authorized)
            self._authorize(response)
        return response

    def _authorize(self, response: BaseHTTPResponse) -> None:
        """Find what the server that refused asks for."""
        from kagent_render.git.credentials import find_credentials

        if not _accepts_basic_auth(response.headers):
            raise fetch_error(
                "the server asks for another kind of credentials than a user name and password",
                "offer `Basic` authentication, with a token as its password, on the server",
            )
        found = find_credentials(self._base, self._context.timeouts.headers)
        if found is None:
            raise _status_error(401, authorized=False)
        self._authorizations[self._origin] = found.header

    def _send_with_timeout(self, request: _Request) -> BaseHTTPResponse:
        try:
            return run_with_timeout(
                self._context.timeouts.headers, partial(self._send_with_redirects, request)
            )
        except TimeoutError:
            raise _timeout_error() from None

    def _send_with_redirects(self, request: _Request) -> BaseHTTPResponse:
        """The head of the answer behind redirects, which as in Git only the first request follows."""
        for _ in range(_MAX_REDIRECTS + 1):
            response = self._send_with_retries(request)
            if response.status not in _REDIRECT_STATUSES or request.body is not None:
                return response
            location = response.headers.get("Location", "")
            response.close()
            self._base = resolve_redirect(self._base, request.path, location)
        raise fetch_error(
            f"the server redirects more than {_MAX_REDIRECTS} times", "set `url` to where it leads"
        )

    def _send_with_retries(self, request: _Request) -> BaseHTTPResponse:
        """The head of one answer; what may pass is tried again for a few seconds."""
        from urllib3.exceptions import HTTPError

        timeouts = self._context.timeouts
        started = time.monotonic()
        while True:
            last = time.monotonic() - started > timeouts.retry_window
            try:
                response = self._send(request)
            except (HTTPError, OSError) as error:
                if last or not _is_transient(error):
                    raise _connection_error(error) from None
            else:
                if last or not is_transient_status(response.status):
                    return response
                response.close()
            time.sleep(timeouts.retry_delay)

    def _send(self, request: _Request) -> BaseHTTPResponse:
        from urllib3 import Timeout

        timeouts = self._context.timeouts
        headers = {**_HEADERS, **request.headers, "Accept": request.response_type}
        if authorization := self._authorizations.get(self._origin):
            headers["Authorization"] = authorization
        return self._connections.pool_for(self._base).urlopen(
            request.method,
            self._base + request.path,
            body=request.body,
            headers=headers,
            redirect=False,
            retries=False,
            timeout=Timeout(connect=timeouts.connect, read=timeouts.read),
            preload_content=False,
            decode_content=False,
        )

    @property
    def _origin(self) -> tuple[str, str]:
        """Scheme, host and port: what credentials belong to."""
        parts = urlsplit(self._base)
        return parts.scheme, parts.netloc


def _read_to_end(stream: ByteStream, read: Callable[[PktLineReader], T]) -> T:
    result = read(PktLineReader(stream))
    stream.read(1)  # a connection whose answer was read to its end is used again
    return result


def _abort_response(response: BaseHTTPResponse) -> None:
    """End the connection below whoever still reads: closing the answer would wait for the reader."""
    # Between the time-out and now, the reader may have come to the end and given the connection back.
    with suppress(OSError, RuntimeError, ValueError):
        response.shutdown()


def _content_type(response: BaseHTTPResponse) -> str:
    return response.headers.get("Content-Type", "").partition(";")[0].strip().lower()


def _content_type_error(found: str) -> GitFetchError:
    if found in {"text/plain", "application/octet-stream", ""}:
        return protocol_error("the server does not speak Git's smart protocol")
    return protocol_error("the server answered with something else than Git's protocol, such as a web page")


def is_repository_url(url: str) -> bool:
    """Whether `url` may be asked at all: over HTTP, at some host, and without credentials in it."""
    try:
        parts = urlsplit(url)
        port = parts.port
    except ValueError:
        return False
    return (
        parts.scheme in {"http", "https"} and bool(parts.hostname) and port != 0 and "@" not in parts.netloc
    )


def resolve_redirect(base: str, path: str, location: str) -> str:
    """The repository's URL after a redirect of `base` and `tail` to `location`."""
    try:
        target = urljoin(base + path, location)
    except ValueError:
        target = ""
    if not target.endswith(path) or not is_repository_url(target):
        raise protocol_error("the server redirects to what is not a repository's URL")
    if urlsplit(base).scheme == "https" != urlsplit(target).scheme:
        raise fetch_error("the server redirects from HTTPS to plain HTTP", "correct the server's redirect")
    return target.removesuffix(path)


class _ByteBudget:
    """How many bytes some answers may have together."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._remaining = limit

    def take(self, size: int) -> None:
        """Count bytes that came; raises GitFailure at the first one too many."""
        self._remaining -= size
        if self._remaining < 0:
            raise too_large_error(f"the server sends more than {self._limit >> 20:,} MiB")


def _open_body(
    response: BaseHTTPResponse, budget: _ByteBudget, on_received: Callable[[int], None]
) -> ByteStream:
    """The bytes of an answer, as many as are allowed; `received` is told of each piece."""
    chunks = _read_chunks(response, on_received)
    encoding = response.headers.get("Content-Encoding", "identity").strip().lower()
    if encoding in {"gzip", "x-gzip"}:
        chunks = _gunzip(chunks)
    elif encoding not in {"", "identity"}:
        raise protocol_error("the server's answer is encoded in a way that was not asked for")
    return ByteStream(_limit_chunks(chunks, budget))


def _read_chunks(response: BaseHTTPResponse, on_received: Callable[[int], None]) -> Iterator[bytes]:
    from urllib3.exceptions import HTTPError, ReadTimeoutError

    try:
        for chunk in response.stream(_CHUNK_BYTES, decode_content=False):
            on_received(len(chunk))
            yield chunk
    except ReadTimeoutError:
        raise _timeout_error() from None
    except (HTTPError, OSError):
        raise TruncatedResponseError from None


def _gunzip(chunks: Iterator[bytes]) -> Iterator[bytes]:
    inflater = zlib.decompressobj(_GZIP_WBITS)
    try:
        for chunk in chunks:
            rest = chunk
            while rest:
                yield inflater.decompress(rest, _CHUNK_BYTES)
                if inflater.eof:
                    return
                rest = inflater.unconsumed_tail
        while piece := inflater.decompress(b"", _CHUNK_BYTES):
            yield piece
    except zlib.error:
        raise protocol_error("the server's answer is not the gzip that it says") from None


def _limit_chunks(chunks: Iterator[bytes], budget: _ByteBudget) -> Iterator[bytes]:
    for chunk in chunks:
        budget.take(len(chunk))
        yield chunk


class ConnectionPools:
    """The open connections of one run; may be used by several threads."""

    def __init__(self) -> None:
        self._managers: dict[tuple[bool, str | None], PoolManager] = {}
        self._lock = threading.Lock()

    def pool_for(self, url: str) -> PoolManager:
        """What opens and reuses connections to the server of `url`, as the environment's proxies say."""
        key = urlsplit(url).scheme == "https", _find_proxy(url)
        with self._lock:
            if key not in self._managers:
                self._managers[key] = _create_pool(*key)
            return self._managers[key]


def _create_pool(encrypted: bool, proxy: str | None) -> PoolManager:
    from urllib3 import PoolManager, ProxyManager

    # An encrypted proxy is judged by the machine's trust too, whatever is asked through it.
    context = _tls_context() if encrypted or (proxy or "").startswith("https:") else None
    if proxy is None:
        return PoolManager(_POOL_SIZE, maxsize=_POOL_SIZE, ssl_context=context)
    return ProxyManager(
        _strip_credentials(proxy),
        _POOL_SIZE,
        proxy_headers=_proxy_headers(proxy),
        maxsize=_POOL_SIZE,
        ssl_context=context,
        proxy_ssl_context=context,
    )


def _tls_context() -> ssl.SSLContext:
    """The system's certificate authorities, or those of `SSL_CERT_FILE`, and those of `GIT_SSL_CAINFO`."""
    import ssl

    context = ssl.create_default_context()
    if bundle := os.environ.get("GIT_SSL_CAINFO"):
        try:
            context.load_verify_locations(bundle)
        except OSError:
            raise fetch_error(
                "`GIT_SSL_CAINFO` names no readable file of certificates",
                "set it to a PEM file with the server's certificate authority, or unset it",
            ) from None
    return context


def _find_proxy(url: str) -> str | None:
    """What `http_proxy`, `https_proxy` and `all_proxy` name for `url`, if `no_proxy` does not."""
    from urllib.request import getproxies_environment, proxy_bypass

    proxies: Mapping[str, str] = getproxies_environment()
    parts = urlsplit(url)
    proxy = proxies.get(parts.scheme) or proxies.get("all")
    if not proxy or proxy_bypass(parts.netloc):
        return None
    proxy = proxy if "://" in proxy else f"http://{proxy}"
    if not _is_http_url(proxy):
        raise fetch_error(
            f"`{redact_url(proxy)}` is not the URL of an HTTP proxy",
            f"set `{parts.scheme}_proxy` to an `http://` URL, or name the server in `no_proxy`",
        )
    return proxy


def _is_http_url(url: str) -> bool:
    try:
        parts = urlsplit(url)
        return parts.scheme in {"http", "https"} and bool(parts.hostname) and parts.port != 0
    except ValueError:
        return False


def _strip_credentials(proxy: str) -> str:
    parts = urlsplit(proxy)
    return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}"


def _proxy_headers(proxy: str) -> dict[str, str]:
    from urllib3 import make_headers

    user, _, password = urlsplit(proxy).netloc.rpartition("@")[0].partition(":")
    if not user:
        return {}
    return dict(make_headers(proxy_basic_auth=f"{unquote(user)}:{unquote(password)}"))


def is_transient_status(status: int) -> bool:
    """Whether the same request may well succeed a moment later."""
    return status == 429 or status >= 500


def _is_transient(error: Exception) -> bool:
    """Whether the same request may well succeed a moment later."""
    from urllib3 import exceptions

    if isinstance(error, exceptions.ProxyError):
        return False
    return isinstance(
        error, (exceptions.ProtocolError, exceptions.TimeoutError, exceptions.NewConnectionError)
    )


def _connection_error(error: Exception) -> GitFetchError:
    """The failure that an exception of urllib3 stands for."""
    from urllib3 import exceptions

    cause = getattr(error, "original_error", error)
    if isinstance(cause, exceptions.SSLError):
        return _tls_error(cause)
    if isinstance(error, exceptions.ProxyError):
        return fetch_error("the proxy could not be used", "check `http_proxy`, `https_proxy` and `no_proxy`")
    # A refused connection and an unknown name are time-outs to urllib3, by inheritance.
    refused = isinstance(error, exceptions.NewConnectionError)
    if isinstance(error, exceptions.TimeoutError) and not refused:
        return _timeout_error()
    return fetch_error("the connection failed", "check `url` and the network")


def _tls_error(error: Exception) -> GitFetchError:
    from ssl import SSLCertVerificationError

    if any(isinstance(cause, SSLCertVerificationError) for cause in error.args):
        return fetch_error(
            "the server's certificate is not trusted",
            "set `GIT_SSL_CAINFO` to a PEM file with its certificate authority",
        )
    return fetch_error("no encrypted connection could be made", "check that the server speaks TLS at `url`")


def _timeout_error() -> GitFetchError:
    """The failure of a server that did not answer in time."""
    return fetch_error("the server did not answer in time", "check `url` and the network")


def _status_error(status: int, *, authorized: bool) -> GitFetchError:
    """The failure that a final status stands for; `authorized` says whether credentials were sent."""
    if status == 401 and authorized:
        return fetch_error("the server refused the credentials", "renew the credentials that are stored")
    if status == 401:
        return fetch_error("the server asks for credentials, and none were found", _CREDENTIALS_HINT)
    if status == 403:
        return fetch_error("access was denied", "check what the credentials for the host may read")
    if status in {404, 410}:
        return not_found_error(
            "there is no repository at that URL",
            "check `url`; a private repository may hide from those without credentials: check these too",
        )
    if status == 407:
        return fetch_error("the proxy asks for credentials", "add them to `http_proxy` or `https_proxy`")
    return fetch_error(
        f"the server answered {status}", "try again later" if is_transient_status(status) else None
    )


def _accepts_basic_auth(headers: Mapping[str, str]) -> bool:
    """Whether a server that answered 401 takes a user name and password."""
    challenge = headers.get("WWW-Authenticate", "basic")
    return "basic" in challenge.lower()
