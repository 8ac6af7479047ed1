"""oras' client with its requests made safe; importing this module imports oras.

What a registry asks for with `WWW-Authenticate` (RFC 9110 §11.6.1).

Tokens of the distribution protocol: asked from the server that a challenge names as its `realm`.

The bytes of an answer, as the server sent them.

Whose certificates are trusted: the system's authorities, and those that the environment adds.

What a failed request means for the person who asked for the artifact.
"""

from __future__ import annotations

import functools
import os
import re
import ssl
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urljoin, urlsplit

import oras.auth
from oras.provider import Registry as OrasRegistry

from kagent_render.artifacts.oci.errors import OciError, fetch_error, not_found_error
from kagent_render.artifacts.oci.manifest import MANIFEST_TYPES
from kagent_render.formats.json import InvalidJsonError, read_json
from kagent_render.net import redact_url, sanitize_text

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from requests import Response

    from kagent_render.artifacts.oci.credentials import Login
    from kagent_render.artifacts.oci.manifest import Descriptor, Tag
    from kagent_render.artifacts.oci.reference import Endpoint
    from kagent_render.net import Timeouts


_MAX_REDIRECTS: Final = 5
_REDIRECT_STATUSES: Final = frozenset({301, 302, 303, 307, 308})

_CHALLENGE_PART: Final = re.compile(
    r"""(?P<scheme>[A-Za-z][A-Za-z0-9-]*)(?=\s*(?:,|$|\s[A-Za-z_]+\s*=))
      | (?P<name>[A-Za-z_]+)\s*=\s*(?:"(?P<quoted>(?:[^"\\]|\\.)*)"|(?P<plain>[^\s,"]+))""",
    re.VERBOSE,
)
_MAX_HEADER_LENGTH: Final = 8192

_MAX_TOKEN_RESPONSE_BYTES: Final = 1 << 18
_TOKEN: Final = re.compile(r"[\x21-\x7e]+")
_CLIENT_ID: Final = "kagent-render"

_CHUNK_BYTES: Final = 1 << 16

_OF_OPENSSL: Final = ("SSL_CERT_FILE", "SSL_CERT_DIR")
_ADDED: Final = ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE")

_NETWORK_HINT = "check the reference, the network and `artifacts.oci` in `kagent-render.yaml`"


class RegistryClient(OrasRegistry):  # type: ignore[misc]  # oras has no types
    """One endpoint's client: single operations are bounded, nothing is tried again or believed."""

    def __init__(self, endpoint: Endpoint, timeouts: Timeouts) -> None:
        super().__init__(hostname=endpoint.host, insecure=endpoint.is_insecure)
        self.endpoint = endpoint
        self._send = partial(
            self.session.request, timeout=(timeouts.connect, timeouts.read), allow_redirects=False
        )
        self.has_login = False
        self.set_header("Accept-Encoding", "identity")
        # Logins come from the keychain alone; without this, requests adds those of a `.netrc`.
        self.session.auth = _no_auth
        # requests follows redirects by rules of its own, and reads their bodies without a bound.
        self.session.get_redirect_target = _no_redirect
        self.session.mount("https://", trusting_adapter())

    def request_manifest(self, name: str) -> Response:
        """The answer to a request for a manifest or an index, by digest or tag."""
        headers = {**self.headers, "Accept": ", ".join(MANIFEST_TYPES)}
        return self.do_request(self.endpoint.url_for("manifests", name), headers=headers)

    def request_blob(self, digest: str) -> Response:
        """The answer to a request for a blob."""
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
        """One answer whose body is not read yet; redirects are followed where that is safe."""
        for _ in range(_MAX_REDIRECTS + 1):
            auth_header = self.auth.get_auth_header() if self.endpoint.is_same_origin(url) else {}
            response: Response = self._send(
                method, url, headers={**(headers or {}), **auth_header}, data=data, json=json, stream=stream
            )
            if response.status_code not in _REDIRECT_STATUSES:
                return response
            response.close()
            url = self._resolve_redirect(url, response.headers.get("Location") or "")
        raise fetch_error(f"`{self.endpoint.host}` redirects without end")

    def authorize(self, response: Response, login: Login | None) -> None:
        """Answer the challenge of a 401, for this and every later request; raises OciFault."""
        host, self.has_login = self.endpoint.host, login is not None
        challenge = select_challenge(response.headers.get("WWW-Authenticate") or "")
        if challenge is None or not self.endpoint.is_same_origin(response.url):
            raise fetch_error(f"`{host}` asks for credentials in a way that is not known here", rejected=True)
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
                f"`{self.endpoint.host}` redirects to `{redact_url(target)}`, which has no TLS",
                "check the registry; only a host in `artifacts.oci.insecure` may lead to another one there",
            )
        return target


def _no_auth(request: Any) -> Any:
    return request


def _no_redirect(response: object) -> None:
    """No redirect is left to requests."""


@dataclass(frozen=True, slots=True)
class Challenge:
    """One way to authenticate: `scheme` and the names of `parameters` are in lower case."""

    scheme: str
    parameters: Mapping[str, str] = field(default_factory=dict)


def select_challenge(header: str) -> Challenge | None:
    """The challenge to answer, a token before a password; None where there is neither."""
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
    """A token to pull from the endpoint's repository, anonymous without a login; raises OciFault.

    The login goes to the realm, and so only to one that the endpoint may lead to: with TLS, or without where
    both hosts are configured so. No redirect is followed from there.
    """
    realm = challenge.parameters.get("realm", "")
    if not endpoint.allows_url(realm):
        raise fetch_error(
            f"`{endpoint.host}` sends for a token to `{redact_url(realm)}`, which has no TLS",
            "check the registry; only a host in `artifacts.oci.insecure` may lead to another one there",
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
        overflow_error = fetch_error(f"the token server `{redact_url(realm)}` answered more than 256 KiB")
        return read_body(response, _MAX_TOKEN_RESPONSE_BYTES, overflow_error, _uncounted)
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
    from requests.auth import HTTPBasicAuth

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
        raise fetch_error(f"the token server `{redact_url(realm)}` answered without a token")
    return token


def _uncounted(size: int) -> None:
    """A token is no part of the artifact."""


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
    return fetch_error(f"{server} answered {status}", transient=status == 429 or status >= 500)


def read_body(
    response: Response, limit: int, overflow_error: Exception, on_received: Callable[[int], None]
) -> bytes:
    """The body, told to `received` piece by piece; raises `beyond` where it has more than `limit` bytes."""
    data = bytearray()
    try:
        while piece := response.raw.read(_CHUNK_BYTES, decode_content=False):
            data += piece
            on_received(len(piece))
            if len(data) > limit:
                raise overflow_error
    finally:
        response.close()
    return bytes(data)


def trusting_adapter() -> Any:
    """An adapter of requests that trusts so; requests itself brings its own authorities."""
    from requests.adapters import HTTPAdapter

    context = _trust(*(os.environ.get(name, "") for name in (*_OF_OPENSSL, *_ADDED)))

    class Adapter(HTTPAdapter):
        def init_poolmanager(self, *args: Any, **settings: Any) -> None:
            super().init_poolmanager(*args, ssl_context=context, **settings)

        def proxy_manager_for(self, proxy: str, **settings: Any) -> Any:
            return super().proxy_manager_for(proxy, ssl_context=context, **settings)

        def cert_verify(self, *args: Any) -> None:
            """Everything is said by the context."""

    return Adapter()


@functools.lru_cache(maxsize=8)
def _trust(*places: str) -> ssl.SSLContext:
    """The context for these values of the variables; OpenSSL itself reads the first ones."""
    context = ssl.create_default_context()
    paths = ssl.get_default_verify_paths()
    if not (paths.cafile or paths.capath):
        import certifi

        context.load_verify_locations(certifi.where())
    for name, place in zip(_ADDED, places[len(_OF_OPENSSL) :], strict=True):
        if place:
            _add(context, name, Path(place))
    return context


def _add(context: ssl.SSLContext, name: str, place: Path) -> None:
    try:
        if place.is_dir():
            context.load_verify_locations(capath=place)
        else:
            context.load_verify_locations(cafile=place)
    except OSError:
        raise fetch_error(
            f"`{name}` does not name a file of certificates", "correct the variable, or remove it"
        ) from None


def translate_error(error: Exception, host: str) -> OciError | None:
    """The fault that an exception of requests or urllib3 stands for; None for one that is a bug of ours."""
    from requests import exceptions
    from urllib3.exceptions import HTTPError
    from urllib3.exceptions import TimeoutError as Urllib3Timeout

    if isinstance(error, OciError):
        return error
    if isinstance(error, (TimeoutError, exceptions.Timeout, Urllib3Timeout)):
        return _timeout_error(host)
    if isinstance(error, exceptions.SSLError):
        return _tls_error(error, host)
    if isinstance(error, exceptions.ProxyError):
        return fetch_error(f"the proxy on the way to `{host}` failed", "check `HTTPS_PROXY` and `NO_PROXY`")
    if isinstance(error, (exceptions.ConnectionError, HTTPError, ConnectionError)):
        what = f"the connection to `{host}` failed"
        return fetch_error(what, _NETWORK_HINT, transient=True, unreachable=True)
    if isinstance(error, (exceptions.RequestException, UnicodeError)):
        return fetch_error(f"`{host}` cannot be asked (`{type(error).__name__}`)", _NETWORK_HINT)
    return None


def _timeout_error(host: str) -> OciError:
    """The fault of a host that did not answer in time."""
    return fetch_error(f"`{host}` did not answer in time", _NETWORK_HINT, transient=True, unreachable=True)


def _access_denied_error(host: str, *, login: bool) -> OciError:
    """The fault of a host that refuses the login, or the request without one."""
    if login:
        return fetch_error(
            f"access was denied by `{host}` to the login that is configured for it",
            f"log in again with `docker login {host}`, or check that the repository exists and may be pulled",
            rejected=True,
        )
    return fetch_error(
        f"access was denied by `{host}`, and no login is configured for it",
        f"log in with `docker login {host}`, or check that the repository exists and may be pulled",
        rejected=True,
    )


def check_status(response: Response, host: str, target: Descriptor | Tag, *, login: bool) -> None:
    """Raise OciFault where the answer to a request for `wanted`, with a `login` or not, is not a success."""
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
        raise fetch_error(f"`{host}` limits how often it may be asked", hint, transient=True)
    raise fetch_error(f"`{host}` answered {status}", transient=status >= 500)


def _tls_error(error: Exception, host: str) -> OciError:
    import ssl

    if any(isinstance(cause, ssl.SSLCertVerificationError) for cause in _causes(error)):
        return fetch_error(
            f"the certificate of `{host}` is not trusted",
            "set `SSL_CERT_FILE` or `REQUESTS_CA_BUNDLE` to the certificate of its authority",
        )
    return fetch_error(
        f"`{host}` does not speak TLS as it should",
        "check the port; a registry without TLS has to be listed in `artifacts.oci.insecure`",
    )


def _causes(error: BaseException | None) -> Iterator[BaseException]:
    """The exceptions that led to this one; the libraries keep them as arguments and in `reason`."""
    waiting = [error]
    while waiting:
        cause = waiting.pop()
        if isinstance(cause, BaseException):
            yield cause
            waiting += [cause.__cause__, *cause.args, getattr(cause, "reason", None)]
