"""Send botocore's requests to S3, STS and SSO, through its documented event `before-send`.

botocore's own HTTP session cannot do two things that a download from any endpoint needs. It takes CAs only as
one file, which cannot express `SSL_CERT_DIR` or several bundles. And it reads the body of an error without a
limit, at a step that differs between its versions. botocore still signs, retries and parses each request.
"""

from __future__ import annotations

import ssl
from io import BytesIO
from typing import Any, Final
from urllib.parse import urlsplit

import urllib3
from botocore import exceptions
from botocore.awsrequest import AWSPreparedRequest, AWSResponse
from botocore.config import Config
from botocore.httpsession import ProxyConfiguration
from botocore.utils import get_environ_proxies

from kagent_common.tls import create_tls_context, expand_ca_path, find_certificate_error
from kagent_render.artifacts.certificates import BundleError, load_download_context
from kagent_render.common.net.limits import Timeouts

CERTIFICATE_HINT: Final = "set `SSL_CERT_FILE` or `AWS_CA_BUNDLE` to the server's CA certificate"

_ATTEMPTS: Final = 3
_MAX_ERROR_BYTES: Final = 1 << 16
_MAX_IDLE_CONNECTIONS: Final = 10


def load_tls_context(endpoint: str, aws_bundle: str | None) -> ssl.SSLContext:
    """Return a context with the CAs of other downloads.

    If the user has chosen CAs for AWS, as with `AWS_CA_BUNDLE`, only those are trusted, as in AWS's tools.

    Raises:
        BundleError: A setting names CAs that cannot be loaded.
    """
    aws_bundle = expand_ca_path(aws_bundle or "")
    if not aws_bundle or endpoint.startswith("http:"):
        return load_download_context()
    try:
        return create_tls_context(aws_bundle)
    except OSError:
        raise BundleError(
            "cannot load CA certificates from `AWS_CA_BUNDLE`, or from the AWS profile's `ca_bundle`",
            "set it to a PEM file, or unset it",
        ) from None


def configure_retries(timeouts: Timeouts) -> Config:
    """Return the settings with which a client retries a request."""
    attempts = _ATTEMPTS if timeouts.retry_window else 1
    return Config(retries={"mode": "standard", "total_max_attempts": attempts})


def is_certificate_error(error: Exception) -> bool:
    """Return whether a request failed because we do not trust the server's certificate."""
    cause = getattr(error, "kwargs", {}).get("error")
    return bool(find_certificate_error(cause))


class AwsTransport:
    """The connections to one endpoint, through the proxy that the environment names for it, if any."""

    def __init__(self, endpoint: str, timeouts: Timeouts, context: ssl.SSLContext) -> None:
        options: dict[str, Any] = {
            "timeout": urllib3.Timeout(connect=timeouts.connect, read=timeouts.read),
            "maxsize": _MAX_IDLE_CONNECTIONS,
            "ssl_context": context,
        }
        proxies = ProxyConfiguration(get_environ_proxies(endpoint))
        self._proxy = proxies.proxy_url_for(endpoint)
        self._pools: urllib3.PoolManager
        if self._proxy:
            headers = proxies.proxy_headers_for(self._proxy)
            self._pools = urllib3.ProxyManager(
                self._proxy, proxy_headers=headers, proxy_ssl_context=context, **options
            )
        else:
            self._pools = urllib3.PoolManager(**options)

    def send(self, request: AWSPreparedRequest, **_: object) -> AWSResponse:
        """Send a request. The body of a success is left unread, and the text of an error is truncated.

        Raises:
            BotoCoreError: There was no complete response. botocore decides by the type whether to retry.
        """
        try:
            response = self._open(request)
            body = response if response.status < 300 else _read_error_body(response)
        except urllib3.exceptions.HTTPError as error:
            raise _convert_error(error, request.url) from None
        headers: Any = response.headers  # botocore takes any mapping, although its stubs name one class.
        return AWSResponse(request.url, response.status, headers, body)

    def _open(self, request: AWSPreparedRequest) -> urllib3.BaseHTTPResponse:
        url = urlsplit(request.url)
        # A proxy forwards plain HTTP, and so needs the whole URL. For HTTPS, it only opens a tunnel.
        is_forwarded = self._proxy and url.scheme == "http"
        target = request.url if is_forwarded else url._replace(scheme="", netloc="").geturl()
        body: Any = request.body  # urllib3 takes a bytearray too, although its types do not say so.
        # The manager's own `urlopen` would drop `./` from an object's key, which the signature covers.
        return self._pools.connection_from_url(request.url).urlopen(
            request.method,
            target,
            body=body,
            headers=dict(request.headers.items()),
            retries=False,
            redirect=False,
            assert_same_host=False,
            preload_content=False,
            decode_content=False,
            enforce_content_length=False,  # botocore compares the length of an object itself.
        )


def _read_error_body(response: urllib3.BaseHTTPResponse) -> urllib3.HTTPResponse:
    with response:
        text = response.read(_MAX_ERROR_BYTES)
    return urllib3.HTTPResponse(BytesIO(text), preload_content=False)


def _convert_error(error: urllib3.exceptions.HTTPError, url: str) -> exceptions.BotoCoreError:
    match error:
        case urllib3.exceptions.SSLError():
            return exceptions.SSLError(endpoint_url=url, error=error)
        case urllib3.exceptions.ProxyError():
            # The proxy's URL may have a password.
            return exceptions.ProxyConnectionError(proxy_url="", error=error)
        # This comes before the timeout, of which it is a subclass.
        case urllib3.exceptions.NewConnectionError():
            return exceptions.EndpointConnectionError(endpoint_url=url, error=error)
        case urllib3.exceptions.ConnectTimeoutError():
            return exceptions.ConnectTimeoutError(endpoint_url=url, error=error)
        case urllib3.exceptions.ReadTimeoutError():
            return exceptions.ReadTimeoutError(endpoint_url=url, error=error)
        case _:
            return exceptions.ConnectionClosedError(endpoint_url=url, error=error)
