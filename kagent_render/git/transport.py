"""HTTP transport for Git's smart protocol: connections, proxies, authentication, redirects and retries.

See gitprotocol-http(5).
"""

from __future__ import annotations

import threading
import time
import zlib
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache, partial
from typing import TYPE_CHECKING, Final, TypeVar
from urllib.parse import unquote, urljoin, urlsplit

from kagent_render import __version__
from kagent_render.git.config import RemoteConfig, read_remote_config
from kagent_render.git.credentials import GitCredentials, find_credentials, has_catch_all_helper
from kagent_render.git.errors import (
    GitFetchError,
    TruncatedResponseError,
    fetch_error,
    not_found_error,
    protocol_error,
    too_large_error,
)
from kagent_render.git.protocol import PktLineReader
from kagent_render.net import (
    CHUNK_BYTES,
    MAX_REDIRECTS,
    REDIRECT_STATUSES,
    ByteStream,
    Deadline,
    FetchContext,
    TimeBudget,
    add_ca_bundle,
    create_tls_context,
    is_certificate_error,
    is_transient_status,
    redact_url,
    run_with_timeout,
)
from kagent_render.trust import is_confidential, is_trusted, parse_origin, trust_hint

if TYPE_CHECKING:
    import ssl

    from urllib3 import BaseHTTPResponse, PoolManager


T = TypeVar("T")
_CaBundles = tuple[tuple[str, str], ...]

_MAX_ADVERTISEMENT_BYTES: Final = 16 << 20
_REFS_PATH: Final = "/info/refs?service=git-upload-pack"
_HEADERS: Final = {
    # Some servers return a web page unless the user agent starts with `git/`.
    "User-Agent": f"git/kagent-render-{__version__}",
    "Git-Protocol": "version=2",
    "Accept-Encoding": "identity",
    "Cache-Control": "no-cache",
}

_GZIP_WBITS: Final = 16 + zlib.MAX_WBITS
_POOL_SIZE: Final = 16  # maximum number of pools, and of idle connections in each
_CREDENTIALS_HINT: Final = "add credentials for the host to a Git credential helper or `~/.netrc`"


@dataclass(frozen=True, slots=True)
class _Request:
    """A request relative to the repository URL, with the content type expected in the response."""

    method: str
    path: str
    response_type: str
    body: bytes | None = None
    headers: Mapping[str, str] = field(default_factory=dict)


class HttpTransport:
    """Sends HTTP requests to one Git repository.

    After a redirect or a login, later requests use the new URL or the same credentials.
    """

    def __init__(self, url: str, connections: ConnectionPools, context: FetchContext) -> None:
        self._config = connections.config_for(url)
        self._base = self._config.url.rstrip("/")
        if not is_repository_url(self._base):
            raise protocol_error("the repository URL is invalid")
        self._connections = connections
        self._context = context
        self._authorizations: dict[tuple[str, str], str] = {}
        self._byte_budget = _ByteBudget(context.limits.archive)
        self._time_budget = TimeBudget(context.timeouts.body)

    def get_advertisement(self, read: Callable[[PktLineReader], T]) -> T:
        """Ask the Git server for its protocol version and capabilities, and parse them with `read`."""
        request = _Request("GET", _REFS_PATH, "application/x-git-upload-pack-advertisement")
        try:
            return self._exchange(request, _ByteBudget(_MAX_ADVERTISEMENT_BYTES), read)
        except GitFetchError as error:
            if self._config.mirror:
                error.message += f" (`insteadOf` changed the URL to `{redact_url(self._config.url)}`)"
            if self._config.ignored:
                error.message += (
                    f" (unsupported Git settings were ignored: {', '.join(self._config.ignored)})"
                )
            raise

    def list_refs(self, body: bytes, read: Callable[[PktLineReader], T]) -> T:
        """Send an `ls-refs` request and parse the response with `read`."""
        return self._upload_pack(body, _ByteBudget(_MAX_ADVERTISEMENT_BYTES), read)

    def upload_pack(self, body: bytes, read: Callable[[PktLineReader], T]) -> T:
        """Send a fetch request and parse the response with `read`."""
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
        response = self._send_with_auth(request)
        try:
            if _content_type(response) != request.response_type:
                raise _content_type_error(_content_type(response))
            stream = _open_body(response, budget, self._context.on_received)
            return self._time_budget.run(partial(_read_to_end, stream, read))
        except TimeoutError:
            _abort_response(response)
            raise _timeout_error() from None
        finally:
            response.close()

    def _send_with_auth(self, request: _Request) -> BaseHTTPResponse:
        """Send a request and return its 200 response.

        The first time that a server answers 401, look up the user's credentials and repeat the request.
        """
        while (response := self._send_with_timeout(request)).status != 200:
            response.close()
            authorized = self._origin in self._authorizations
            if response.status != 401 or authorized:
                raise _status_error(response.status, authorized=authorized)
            self._authorize(response)
        return response

    def _authorize(self, response: BaseHTTPResponse) -> None:
        if not _accepts_basic_auth(response.headers):
            raise fetch_error(
                "the server does not support Basic authentication",
                "enable Basic authentication on the server and use a token as the password",
            )
        self._authorizations[self._origin] = self._find_credentials().header

    def _find_credentials(self) -> GitCredentials:
        """Return the user's credentials for the Git server, or raise GitFetchError if none can be sent.

        A manifest can name any server. Credentials are therefore withheld if the connection could be
        eavesdropped on, or if the credential helper returns them regardless of the host. Servers that the
        user chose to trust, for example in KAGENT_TRUSTED_ORIGINS, are exempt from both checks.
        """
        url, config, timeout = self._base, self._config, self._context.timeouts.headers
        embedded = config.credentials if parse_origin(url) == config.mirror else None
        if embedded is not None and embedded.password:
            return embedded
        found = find_credentials(url, timeout) or embedded
        if found is None:
            raise _status_error(401, authorized=False)
        if is_trusted(url, config.mirror, self._connections.trusted_url):
            return found
        if not is_confidential(url, proxied=_find_proxy(url, config) is not None):
            problem = "the connection does not use TLS"
        elif has_catch_all_helper(url, timeout):
            problem = "your credential helper is not configured specifically for this host"
        else:
            return found
        raise fetch_error(
            f"the server requires credentials, but none were sent because {problem}", trust_hint(url)
        )

    def _send_with_timeout(self, request: _Request) -> BaseHTTPResponse:
        try:
            return run_with_timeout(
                self._context.timeouts.headers, partial(self._send_with_redirects, request)
            )
        except TimeoutError:
            raise _timeout_error() from None

    def _send_with_redirects(self, request: _Request) -> BaseHTTPResponse:
        """Send a request. Like Git, follow redirects only for the initial GET."""
        for _ in range(MAX_REDIRECTS + 1):
            response = self._send_with_retries(request)
            if response.status not in REDIRECT_STATUSES or request.body is not None:
                return response
            location = response.headers.get("Location", "")
            response.close()
            self._base = resolve_redirect(self._base, request.path, location)
        raise fetch_error(
            f"the server redirects more than {MAX_REDIRECTS} times", "set `url` to the final location"
        )

    def _send_with_retries(self, request: _Request) -> BaseHTTPResponse:
        """Send a request, retrying transient failures for up to `timeouts.retry_window` seconds."""
        from urllib3.exceptions import HTTPError

        timeouts = self._context.timeouts
        deadline = Deadline.after(timeouts.retry_window)
        while True:
            last = deadline.is_expired()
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
        return self._connections.pool_for(self._base, self._config).urlopen(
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
        """The scheme, host and port that credentials are scoped to."""
        parts = urlsplit(self._base)
        return parts.scheme, parts.netloc


def _read_to_end(stream: ByteStream, read: Callable[[PktLineReader], T]) -> T:
    result = read(PktLineReader(stream))
    stream.read(1)  # reading to EOF returns the connection to the pool
    return result


def _abort_response(response: BaseHTTPResponse) -> None:
    """Interrupt a download from another thread by shutting down the response's socket.

    `response.close()` is not used, because it would wait for the thread that is reading the response.
    """
    # The reader may have finished and released the connection since the timeout.
    with suppress(OSError, RuntimeError, ValueError):
        response.shutdown()


def _content_type(response: BaseHTTPResponse) -> str:
    return response.headers.get("Content-Type", "").partition(";")[0].strip().lower()


def _content_type_error(found: str) -> GitFetchError:
    if found in {"text/plain", "application/octet-stream", ""}:
        return protocol_error("the server does not support Git's smart HTTP protocol")
    return protocol_error("the server returned a web page or other non-Git content")


def is_repository_url(url: str) -> bool:
    """Return whether `url` is a valid HTTP or HTTPS URL without embedded credentials."""
    return _is_http_url(url) and "@" not in urlsplit(url).netloc


def resolve_redirect(base: str, path: str, location: str) -> str:
    """Return the new repository URL after a request for `base + path` is redirected to `location`."""
    try:
        target = urljoin(base + path, location)
    except ValueError:
        target = ""
    if not target.endswith(path) or not is_repository_url(target):
        raise protocol_error("the server redirects to an invalid repository URL")
    if urlsplit(base).scheme == "https" != urlsplit(target).scheme:
        raise fetch_error("the server redirects from HTTPS to plain HTTP", "fix the redirect on the server")
    return target.removesuffix(path)


class _ByteBudget:
    """A limit on the combined size of several responses."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._remaining = limit

    def take(self, size: int) -> None:
        """Count `size` received bytes, raising GitFetchError if the total exceeds the limit."""
        self._remaining -= size
        if self._remaining < 0:
            raise too_large_error(f"the server sent more than {self._limit >> 20:,} MiB")


def _open_body(
    response: BaseHTTPResponse, budget: _ByteBudget, on_received: Callable[[int], None]
) -> ByteStream:
    """Return the decoded response body as a size-limited stream."""
    chunks = _read_chunks(response, on_received)
    encoding = response.headers.get("Content-Encoding", "identity").strip().lower()
    if encoding in {"gzip", "x-gzip"}:
        chunks = _gunzip(chunks)
    elif encoding not in {"", "identity"}:
        raise protocol_error("the response has an unsupported content encoding")
    return ByteStream(_limit_chunks(chunks, budget))


def _read_chunks(response: BaseHTTPResponse, on_received: Callable[[int], None]) -> Iterator[bytes]:
    from urllib3.exceptions import HTTPError, ReadTimeoutError

    try:
        for chunk in response.stream(CHUNK_BYTES, decode_content=False):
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
                yield inflater.decompress(rest, CHUNK_BYTES)
                if inflater.eof:
                    return
                rest = inflater.unconsumed_tail
        while piece := inflater.decompress(b"", CHUNK_BYTES):
            yield piece
    except zlib.error:
        raise protocol_error("the response is not valid gzip") from None


def _limit_chunks(chunks: Iterator[bytes], budget: _ByteBudget) -> Iterator[bytes]:
    for chunk in chunks:
        budget.take(len(chunk))
        yield chunk


class ConnectionPools:
    """Thread-safe HTTP connection pools, shared between Git repositories.

    Git credentials are normally withheld if the connection could be eavesdropped on, or if the credential
    helper returns them regardless of the host. Both checks are skipped for the server of `trusted_url`, so
    that URL must come from the user and never from a manifest.
    """

    def __init__(self, trusted_url: str = "") -> None:
        self.trusted_url = trusted_url
        self.config_for = cache(read_remote_config)
        self._managers: dict[tuple[bool, str | None, _CaBundles], PoolManager] = {}
        self._lock = threading.Lock()

    def pool_for(self, url: str, config: RemoteConfig) -> PoolManager:
        """Return the pool manager for `url`, with the proxy and CAs that Git would use."""
        key = urlsplit(url).scheme == "https", _find_proxy(url, config), config.ca_bundles
        with self._lock:
            if key not in self._managers:
                self._managers[key] = _create_pool(*key)
            return self._managers[key]


def _create_pool(encrypted: bool, proxy: str | None, bundles: _CaBundles) -> PoolManager:
    from urllib3 import PoolManager, ProxyManager

    # An HTTPS proxy needs certificate verification even if the target uses plain HTTP.
    context = _tls_context(bundles) if encrypted or (proxy or "").startswith("https:") else None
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


def _tls_context(bundles: _CaBundles) -> ssl.SSLContext:
    """Create a TLS context that trusts the system CAs and `bundles`."""
    context = create_tls_context()
    for setting, bundle in bundles:
        try:
            add_ca_bundle(context, bundle)
        except OSError:
            raise fetch_error(
                f"cannot load CA certificates from `{setting}`",
                "set it to a PEM file that contains the server's CA certificate, or unset it",
            ) from None
    return context


def _find_proxy(url: str, config: RemoteConfig) -> str | None:
    """Return the proxy URL that Git or the environment configures for `url`, if any."""
    from urllib.request import getproxies_environment, proxy_bypass

    proxies: Mapping[str, str] = getproxies_environment()
    parts = urlsplit(url)
    setting, proxy = "http.proxy", config.proxy
    if proxy is None:
        setting, proxy = f"{parts.scheme}_proxy", proxies.get(parts.scheme) or proxies.get("all")
    if not proxy or proxy_bypass(parts.netloc):
        return None
    proxy = proxy if "://" in proxy else f"http://{proxy}"
    if not _is_http_url(proxy):
        raise fetch_error(
            f"`{redact_url(proxy)}` is not the URL of an HTTP proxy",
            f"set `{setting}` to an `http://` URL, or add the server to `no_proxy`",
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


def _is_transient(error: Exception) -> bool:
    from urllib3 import exceptions

    if isinstance(error, exceptions.ProxyError):
        return False
    return isinstance(
        error, (exceptions.ProtocolError, exceptions.TimeoutError, exceptions.NewConnectionError)
    )


def _connection_error(error: Exception) -> GitFetchError:
    """Convert a urllib3 exception to a GitFetchError."""
    from urllib3 import exceptions

    cause = getattr(error, "original_error", error)
    if isinstance(cause, exceptions.SSLError):
        return _tls_error(cause)
    if isinstance(error, exceptions.ProxyError):
        return fetch_error(
            "the proxy connection failed",
            "check Git's `http.proxy`, `http_proxy`, `https_proxy` and `no_proxy`",
        )
    # NewConnectionError covers refused connections and DNS failures, but subclasses TimeoutError.
    refused = isinstance(error, exceptions.NewConnectionError)
    if isinstance(error, exceptions.TimeoutError) and not refused:
        return _timeout_error()
    return fetch_error("the connection failed", "check `url` and the network")


def _tls_error(error: Exception) -> GitFetchError:
    if is_certificate_error(error):
        return fetch_error(
            "the server's certificate is not trusted",
            "set `GIT_SSL_CAINFO` to a PEM file that contains the server's CA certificate",
        )
    return fetch_error("the TLS handshake failed", "check that the server at `url` supports HTTPS")


def _timeout_error() -> GitFetchError:
    return fetch_error("the request timed out", "check `url` and the network")


def _status_error(status: int, *, authorized: bool) -> GitFetchError:
    """Convert an HTTP error status to a GitFetchError. `authorized` means that credentials were sent."""
    if status == 401 and authorized:
        return fetch_error("the server rejected the credentials", "update the stored credentials")
    if status == 401:
        return fetch_error("the server requires credentials, but none were found", _CREDENTIALS_HINT)
    if status == 403:
        return fetch_error("access was denied", "check that your credentials can read the repository")
    if status in {404, 410}:
        return not_found_error(
            "there is no repository at that URL",
            "check `url`; if the repository is private, also check your credentials",
        )
    if status == 407:
        return fetch_error(
            "the proxy requires credentials",
            "add the proxy credentials to the URL in `http.proxy`, `http_proxy` or `https_proxy`",
        )
    return fetch_error(
        f"the server returned HTTP {status}", "try again later" if is_transient_status(status) else None
    )


def _accepts_basic_auth(headers: Mapping[str, str]) -> bool:
    challenge = headers.get("WWW-Authenticate", "basic")
    return "basic" in challenge.lower()
