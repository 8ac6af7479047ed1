"""Send the requests that botocore has signed, through its documented event `before-send`.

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
from botocore.httpsession import ProxyConfiguration
from botocore.utils import get_environ_proxies

from kagent_render.common.net.limits import Timeouts

_MAX_ERROR_BYTES: Final = 1 << 16
_MAX_IDLE_CONNECTIONS: Final = 10


class S3Transport:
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
        """Send a request without a body. An object is left unread, and the text of an error is truncated.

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
        # The manager's own `urlopen` would drop `./` from an object's key, which the signature covers.
        return self._pools.connection_from_url(request.url).urlopen(
            request.method,
            target,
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
