"""Send HTTP requests to one registry endpoint, with authentication and safe redirects.

oras supplies the session and authorization headers. Its request handling is overridden because it has no
timeouts and can send credentials over plain HTTP.
"""

from __future__ import annotations

import functools
import os
import re
import ssl
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final
from urllib.parse import urljoin, urlsplit

import certifi
import oras.auth
from oras.provider import Registry as OrasRegistry
from requests import Response, exceptions
from requests.adapters import HTTPAdapter
from requests.auth import HTTPBasicAuth
from requests.utils import get_environ_proxies, select_proxy
from urllib3.exceptions import HTTPError
from urllib3.exceptions import TimeoutError as Urllib3Timeout

from kagent_render.artifacts.oci.credentials import Login
from kagent_render.artifacts.oci.errors import OciError, fetch_error, not_found_error
from kagent_render.artifacts.oci.manifest import MANIFEST_TYPES, Descriptor, Tag
from kagent_render.artifacts.oci.reference import Endpoint
from kagent_render.formats.json import InvalidJsonError, read_json
from kagent_render.net import (
    MAX_REDIRECTS,
    REDIRECT_STATUSES,
    Timeouts,
    add_ca_bundle,
    create_tls_context,
    is_certificate_error,
    is_transient_status,
    read_limited,
    redact_url,
    sanitize_text,
)
from kagent_render.trust import is_confidential, is_trusted, trust_hint

_CHALLENGE_PART: Final = re.compile(
    r"""(?P<scheme>[A-Za-z][A-Za-z0-9-]*)(?=\s*(?:,|$|\s[A-Za-z_]+\s*=))
      | (?P<name>[A-Za-z_]+)\s*=\s*(?:"(?P<quoted>(?:[^"\\]|\\.)*)"|(?P<plain>[^\s,"]+))""",
    re.VERBOSE,
)
_MAX_HEADER_LENGTH: Final = 8192

_MAX_TOKEN_RESPONSE_BYTES: Final = 1 << 18
_TOKEN: Final = re.compile(r"[\x21-\x7e]+")
_CLIENT_ID: Final = "kagent-render"

_OPENSSL_VARIABLES: Final = ("SSL_CERT_FILE", "SSL_CERT_DIR")
_BUNDLE_VARIABLES: Final = ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE")

_INSECURE_HINT: Final = "use HTTPS, or list both hosts in `artifacts.oci.insecure`"
_NETWORK_HINT = "check the reference, the network and `artifacts.oci` in `kagent-render.yaml`"


class RegistryClient(OrasRegistry):  # type: ignore[misc]  # oras has no types
    """An HTTP client for one registry or mirror. `Registry` adds retries and digest verification."""

    def __init__(self, endpoint: Endpoint, timeouts: Timeouts) -> None:
        super().__init__(hostname=endpoint.host, insecure=endpoint.is_insecure)
        self.endpoint = endpoint
        self._send = partial(
            self.session.request, timeout=(timeouts.connect, timeouts.read), allow_redirects=False
        )
        self.has_login = False
        self.withheld_error: OciError | None = None
        """The error to report if credentials were withheld and anonymous access is denied."""
        self.set_header("Accept-Encoding", "identity")
        # Stop requests from adding credentials from `.netrc`.
        self.session.auth = _no_auth
        # Stop requests from handling redirects, because it reads their bodies without a size limit.
        self.session.get_redirect_target = _no_redirect
        self.session.mount("https://", _SystemTrustAdapter())

    def request_manifest(self, name: str) -> Response:
        """Request a manifest or index by digest or tag."""
        headers = {**self.headers, "Accept": ", ".join(MANIFEST_TYPES)}
        return self.do_request(self.endpoint.url_for("manifests", name), headers=headers)

    def request_blob(self, digest: str) -> Response:
        """Request a blob by digest."""
        return self.do_request(self.endpoint.url_for("blobs", digest), headers=self.headers)

    def do_request(
        self,
        url: str,
        method: str = "GET",
        data: Any = None,
        headers: dict[str, str] | None = None,
        json: Any = None,
        stream: bool = True,
    ) -> Response:
        """Send a request to the registry, following the redirects that `Endpoint.allows_url` permits.

        If a redirect leads to another host, that host does not receive the registry credentials.
        """
        for _ in range(MAX_REDIRECTS + 1):
            auth_header = self.auth.get_auth_header() if self.endpoint.is_same_origin(url) else {}
            response: Response = self._send(
                method, url, headers={**(headers or {}), **auth_header}, data=data, json=json, stream=stream
            )
            if response.status_code not in REDIRECT_STATUSES:
                return response
            response.close()
            url = self._resolve_redirect(url, response.headers.get("Location") or "")
        raise fetch_error(f"`{self.endpoint.host}` redirects too many times")

    def authorize(self, response: Response, login: Login | None) -> None:
        """Set up authentication for later requests after a 401 response. Raises OciError on failure."""
        host = self.endpoint.host
        challenge = select_challenge(response.headers.get("WWW-Authenticate") or "")
        if challenge is None or not self.endpoint.is_same_origin(response.url):
            raise fetch_error(f"`{host}` sent an unsupported authentication challenge", rejected=True)
        self.withheld_error = _check_recipients(login, self.endpoint, challenge) if login else None
        if self.withheld_error is not None:
            login = None
        self.has_login = login is not None
        if challenge.scheme == "bearer":
            self.auth = oras.auth.get_auth_backend("token", self.session)
            self.auth.set_token_auth(request_token(self._send, challenge, self.endpoint, login))
        elif login is None or login.is_token:
            raise _access_denied_error(host, login=login is not None)
        else:
            self.auth = oras.auth.get_auth_backend("basic", self.session)
            self.auth.set_basic_auth(login.username, login.secret)

    def _resolve_redirect(self, url: str, location: str) -> str:
        try:
            target = urljoin(url, location)
        except ValueError:
            target = ""
        if not self.endpoint.allows_url(target):
            raise fetch_error(
                f"`{self.endpoint.host}` redirects to `{redact_url(target)}`, which is not a valid HTTPS URL",
                _INSECURE_HINT,
            )
        return target


def _check_recipients(login: Login, endpoint: Endpoint, challenge: Challenge) -> OciError | None:
    """Return an error if it is unsafe to send `login` to the registry or its token server, or else None.

    It is unsafe if the connection could be eavesdropped on, or if the credential helper returns credentials
    regardless of the host. Hosts in KAGENT_TRUSTED_ORIGINS are exempt.
    """
    denied = f"access was denied by `{endpoint.host}`, and no credentials were sent because"
    if not login.is_scoped and not is_trusted(endpoint.url):
        return fetch_error(
            f"{denied} your credential helper is not configured specifically for this host",
            trust_hint(endpoint.url),
        )
    realm = challenge.parameters.get("realm", "") if challenge.scheme == "bearer" else ""
    for url in filter(endpoint.allows_url, (endpoint.url, realm)):
        proxy = select_proxy(url, get_environ_proxies(url))
        if not is_trusted(url) and not is_confidential(url, proxied=bool(proxy)):
            return fetch_error(f"{denied} the connection does not use TLS", trust_hint(url))
    return None


def _no_auth(request: Any) -> Any:
    return request


def _no_redirect(_response: object) -> None:
    return None


@dataclass(frozen=True, slots=True)
class Challenge:
    """A `WWW-Authenticate` challenge (RFC 9110 §11.6.1), with lowercase scheme and parameter names."""

    scheme: str
    parameters: Mapping[str, str] = field(default_factory=dict)


def select_challenge(header: str) -> Challenge | None:
    """Return the header's Bearer challenge, or else its Basic challenge, or None."""
    known = {
        challenge.scheme: challenge for challenge in reversed(_parse_challenges(header[:_MAX_HEADER_LENGTH]))
    }
    return known.get("bearer") or known.get("basic")


def _parse_challenges(header: str) -> list[Challenge]:
    found: list[tuple[str, dict[str, str]]] = []
    for part in _CHALLENGE_PART.finditer(header):
        if part["scheme"]:
            found.append((part["scheme"].lower(), {}))
        elif found:
            value = part["plain"] or re.sub(r"\\(.)", r"\1", part["quoted"] or "")
            found[-1][1].setdefault(part["name"].lower(), value)
    return [Challenge(scheme, parameters) for scheme, parameters in found]


def request_token(
    send: Callable[..., Response], challenge: Challenge, endpoint: Endpoint, login: Login | None
) -> str:
    """Request a pull token from the token server (realm) that a registry's 401 response names.

    The request is anonymous if `login` is None. The token server must use HTTPS, unless both it and the
    registry are configured as insecure. Redirects are not followed.

    Raises:
        OciError: The realm is unsafe or did not issue a token.
    """
    realm = challenge.parameters.get("realm", "")
    if not endpoint.allows_url(realm):
        raise fetch_error(
            f"`{endpoint.host}` uses the token server `{redact_url(realm)}`, which is not a valid HTTPS URL",
            _INSECURE_HINT,
        )
    params = {"scope": challenge.parameters.get("scope") or f"repository:{endpoint.repository}:pull"}
    if service := challenge.parameters.get("service"):
        params["service"] = service
    try:
        return _parse_token(
            _read_token_response(_send_token_request(send, realm, params, login), realm, login), realm
        )
    except Exception as error:
        translated = translate_error(error, sanitize_text(urlsplit(realm).netloc))
        if translated is None:
            raise
        raise translated from None


def _read_token_response(response: Response, realm: str, login: Login | None) -> bytes:
    try:
        if response.status_code != 200:
            raise _token_error(realm, response.status_code, login)
        overflow_error = fetch_error(f"the token server `{redact_url(realm)}` returned more than 256 KiB")
        return read_body(response, _MAX_TOKEN_RESPONSE_BYTES, overflow_error, lambda _: None)
    finally:
        response.close()


def _send_token_request(
    send: Callable[..., Response], realm: str, params: dict[str, str], login: Login | None
) -> Response:
    if login is None:
        return send("GET", realm, params=params, stream=True)
    if login.is_token:
        form = {
            **params, "grant_type": "refresh_token", "client_id": _CLIENT_ID, "refresh_token": login.secret
        }  # fmt: skip
        return send("POST", realm, data=form, stream=True)
    basic = HTTPBasicAuth(login.username.encode(), login.secret.encode())
    return send("GET", realm, params=params, auth=basic, stream=True)


def _parse_token(data: bytes, realm: str) -> str:
    try:
        fields = read_json(data)
    except InvalidJsonError:
        fields = None
    found: Any = fields if isinstance(fields, dict) else {}
    token = found.get("token") or found.get("access_token")
    if not isinstance(token, str) or not _TOKEN.fullmatch(token):
        raise fetch_error(f"the token server `{redact_url(realm)}` did not return a valid token")
    return token


def _token_error(realm: str, status: int, login: Login | None) -> OciError:
    server = f"the token server `{redact_url(realm)}`"
    if status in {400, 401, 403}:
        return fetch_error(
            f"{server} denied access",
            "log in again with `docker login`"
            if login
            else "log in with `docker login`, or check that the repository exists",
            rejected=True,
        )
    return fetch_error(f"{server} returned HTTP {status}", transient=is_transient_status(status))


def read_body(
    response: Response, limit: int, overflow_error: Exception, on_received: Callable[[int], None]
) -> bytes:
    """Read and close a response, raising `overflow_error` if its body exceeds `limit` bytes."""
    with response:
        return read_limited(
            partial(response.raw.read, decode_content=False), limit, overflow_error, on_received
        )


class _SystemTrustAdapter(HTTPAdapter):
    """Verifies certificates against the system CAs instead of the bundle that requests ships with."""

    def __init__(self) -> None:
        variables = (*_OPENSSL_VARIABLES, *_BUNDLE_VARIABLES)
        self._context = _tls_context(**{name: os.environ.get(name, "") for name in variables})
        super().__init__()

    def init_poolmanager(self, *args: Any, **settings: Any) -> None:
        super().init_poolmanager(*args, ssl_context=self._context, **settings)

    def proxy_manager_for(self, proxy: str, **settings: Any) -> Any:
        return super().proxy_manager_for(proxy, ssl_context=self._context, **settings)

    def cert_verify(self, *args: Any) -> None:
        """Do nothing, so that `requests` adds no CAs. The TLS context still verifies the server."""


@functools.lru_cache(maxsize=8)
def _tls_context(**environment: str) -> ssl.SSLContext:
    """Create a TLS context that trusts the system CAs and any CA files that environment variables name.

    `environment` has those variables, and is also the key under which the context is cached. Include
    variables that only OpenSSL reads, such as `SSL_CERT_FILE`, or changing them would have no effect.
    """
    context = create_tls_context()
    paths = ssl.get_default_verify_paths()
    if not (paths.cafile or paths.capath):
        add_ca_bundle(context, certifi.where())
    for name in _BUNDLE_VARIABLES:
        if bundle := environment[name]:
            try:
                add_ca_bundle(context, bundle)
            except OSError:
                raise fetch_error(
                    f"cannot load CA certificates from `{name}`", "set it to a PEM file, or unset it"
                ) from None
    return context


def translate_error(error: Exception, host: str) -> OciError | None:
    """Convert a requests or urllib3 exception to an OciError. Return None for unexpected exceptions."""
    if isinstance(error, OciError):
        return error
    if isinstance(error, (TimeoutError, exceptions.Timeout, Urllib3Timeout)):
        return _timeout_error(host)
    if isinstance(error, exceptions.SSLError):
        return _tls_error(error, host)
    if isinstance(error, exceptions.ProxyError):
        return fetch_error(f"the proxy connection for `{host}` failed", "check `HTTPS_PROXY` and `NO_PROXY`")
    if isinstance(error, (exceptions.ConnectionError, HTTPError, ConnectionError)):
        message = f"the connection to `{host}` failed"
        return fetch_error(message, _NETWORK_HINT, transient=True, unreachable=True)
    if isinstance(error, (exceptions.RequestException, UnicodeError)):
        return fetch_error(f"the request to `{host}` failed (`{type(error).__name__}`)", _NETWORK_HINT)
    return None


def _timeout_error(host: str) -> OciError:
    return fetch_error(f"`{host}` timed out", _NETWORK_HINT, transient=True, unreachable=True)


def _access_denied_error(host: str, *, login: bool) -> OciError:
    if login:
        return fetch_error(
            f"access was denied by `{host}` with the configured credentials",
            f"log in again with `docker login {host}`, or check that you have access to the repository",
            rejected=True,
        )
    return fetch_error(
        f"access was denied by `{host}`, and no credentials are configured for it",
        f"log in with `docker login {host}`, or check that you have access to the repository",
        rejected=True,
    )


def check_status(response: Response, host: str, target: Descriptor | Tag, *, login: bool) -> None:
    """Raise OciError unless the registry's response has status 200.

    `login` says whether credentials were sent, so that an "access denied" error can suggest the right fix.
    """
    status = response.status_code
    if status == 200:
        return
    response.close()
    if status in {404, 410}:
        raise not_found_error(
            f"`{host}` does not have {target.label}",
            f"check the repository and the {target.kind}; it may have been deleted",
        )
    if status in {401, 403}:
        raise _access_denied_error(host, login=login)
    if status == 429:
        hint = f"wait, log in with `docker login {host}`, or set a mirror in `artifacts.oci.mirrors`"
        raise fetch_error(f"`{host}` is rate limiting requests", hint, transient=True)
    raise fetch_error(f"`{host}` returned HTTP {status}", transient=status >= 500)


def _tls_error(error: Exception, host: str) -> OciError:
    if is_certificate_error(error):
        return fetch_error(
            f"the certificate of `{host}` is not trusted",
            "set `SSL_CERT_FILE` or `REQUESTS_CA_BUNDLE` to the registry's CA certificate",
        )
    return fetch_error(
        f"the TLS handshake with `{host}` failed",
        "check the port; if the registry uses plain HTTP, add it to `artifacts.oci.insecure`",
    )
