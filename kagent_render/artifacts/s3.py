"""Fetch versioned archives from S3, using the standard AWS credential chain.

boto3 is imported on first use, so that a cache hit does not load it.
"""

from __future__ import annotations

import os
import re
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from functools import partial
from io import BytesIO
from typing import Any, Final, TypeVar

from kagent_render.api.hub import Origin, S3Source
from kagent_render.api.source_identity import format_origin
from kagent_render.artifacts.archive.formats import detect_format, read_archive
from kagent_render.artifacts.errors import ArchiveError, ArtifactError, Violation
from kagent_render.artifacts.package import Package
from kagent_render.diagnostics.reasons import Reason
from kagent_render.net import (
    Deadline,
    FetchContext,
    Timeouts,
    is_certificate_error,
    is_transient_status,
    read_limited,
    run_with_timeout,
    sanitize_text,
)
from kagent_render.trust import is_trusted, parse_origin, trust_hint

T = TypeVar("T")

DEFAULT_REGION: Final = "us-east-1"
_MAX_ERROR_BYTES: Final = 1 << 16

_TRANSIENT_CODES: Final = frozenset({"SlowDown", "RequestTimeout", "Throttling", "ThrottlingException"})
_NOT_FOUND: Final = {
    "NoSuchVersion": "the object has no such version",
    "NoSuchKey": "the bucket has no such key",
    "NoSuchBucket": "there is no such bucket",
    "InvalidArgument": "the version ID is invalid",
    "MethodNotAllowed": "the version is a delete marker",
}
_CREDENTIAL_CODES: Final = frozenset({"ExpiredToken", "InvalidToken", "TokenRefreshRequired"})
_REGION_CODES: Final = frozenset({"PermanentRedirect", "TemporaryRedirect", "AuthorizationHeaderMalformed"})
_VERSION_ID: Final = re.compile(r"[A-Za-z0-9._+/=~-]{1,1024}")
_REGION: Final = re.compile(r"[a-z0-9-]{1,63}")
# Other hosts under amazonaws.com, such as EC2 instances and API gateways, belong to AWS customers.
_AMAZON_S3: Final = re.compile(
    r"https://s3(-fips)?(\.dualstack)?([.-][a-z]{2}(-[a-z]+)+-[0-9]+)?\.amazonaws\.com(\.cn)?"
)
_NOT_FOUND_STATUS: Final = frozenset({404, 405, 410})
_CREDENTIALS_HINT: Final = "check that your AWS credentials are valid and allow `s3:GetObjectVersion`"
_SETTINGS_HINT: Final = "check `endpoint` and your AWS credentials and configuration"


@dataclass(frozen=True, slots=True)
class S3Settings:
    """Defaults for sources that do not specify an endpoint or region."""

    endpoint: str | None = None
    region: str | None = None


class S3Fetcher:
    """A `Fetcher` for S3 objects. It reuses one client per endpoint and region."""

    reads_paths = False

    def __init__(self, settings: S3Settings | None = None) -> None:
        self._settings = settings or S3Settings()
        self._user_settings = read_aws_settings(os.environ)
        self._clients: dict[tuple[str | None, str | None, Timeouts], Any] = {}
        self._lock = threading.Lock()

    def settings(self, origin: Origin) -> dict[str, str]:
        """Return the configured endpoint and region of an S3 object, which become part of its cache key."""
        assert isinstance(origin, S3Source)
        found = {"endpoint": self._endpoint(origin), "region": self._region(origin)}
        return {name: value for name, value in found.items() if value}

    def fetch(self, origin: Origin, paths: Sequence[str], context: FetchContext) -> Package:  # noqa: ARG002
        """Download and unpack an archive. Raises ArtifactError on failure."""
        assert isinstance(origin, S3Source)
        if origin.version_id in {"", "null"}:
            raise ArtifactError(
                Reason.SOURCE_NOT_IMMUTABLE,
                f"{format_origin(origin)} does not specify an object version",
                hint="enable versioning on the bucket and set `versionId`",
            )
        try:
            detect_format(origin.key)
            return read_archive(self._call(_download_object, origin, context), origin.key, context.limits)
        except ArchiveError as error:
            raise error.with_source(format_origin(origin)) from None

    def resolve_version(self, origin: S3Source, context: FetchContext) -> str:
        """Return the ID of an object's latest version. Raises ArtifactError on failure."""
        return self._call(_read_latest_version, replace(origin, version_id=""), context)

    def _call(
        self, action: Callable[[Any, S3Source, FetchContext], T], origin: S3Source, context: FetchContext
    ) -> T:
        """Run `action` with a boto3 client for the object, and convert its failures to ArtifactError."""
        request = _RequestInfo(origin)
        try:
            client = _create_with_timeout(
                partial(self._get_client, origin, context.timeouts), origin, context.timeouts
            )
            request = _describe_request(client, origin, trusted=self._is_trusted(origin))
            return action(client, request.origin, context)
        except ArtifactError:
            raise
        except TimeoutError:
            raise _timeout_error(request.origin) from None
        except Exception as error:
            translated = _translate_error(error, request)
            if translated is None:
                raise
            raise translated from None

    def _get_client(self, origin: S3Source, timeouts: Timeouts) -> Any:
        key = self._endpoint(origin), self._region(origin), timeouts
        with self._lock:
            if key not in self._clients:
                self._clients[key] = create_client(*key, trusted=self._is_trusted(origin))
            return self._clients[key]

    def _is_trusted(self, origin: S3Source) -> bool:
        """Return whether requests for `origin` may be signed with the user's AWS credentials.

        The endpoint must be the one in the user's AWS settings (by default, Amazon S3), or be listed in
        KAGENT_TRUSTED_ORIGINS.
        """
        endpoint, configured = self._endpoint(origin), self._user_settings.endpoint
        if endpoint is None or is_trusted(endpoint, configured or ""):
            return True
        return configured is None and _AMAZON_S3.fullmatch(parse_origin(endpoint) or "") is not None

    def _endpoint(self, origin: S3Source) -> str | None:
        return origin.endpoint or self._settings.endpoint or self._user_settings.endpoint

    def _region(self, origin: S3Source) -> str | None:
        return origin.region or self._settings.region or self._user_settings.region


def _create_with_timeout(make: Callable[[], Any], origin: S3Source, timeouts: Timeouts) -> Any:
    try:
        return run_with_timeout(timeouts.headers, make)
    except TimeoutError:
        raise _credentials_timeout_error(origin) from None
    except (AttributeError, LookupError, TypeError) as error:
        # boto3 raises these for malformed configuration files or credential process output.
        raise _setup_error(error, origin) from None


def _download_object(client: Any, origin: S3Source, context: FetchContext) -> bytes:
    """Download an object, retrying once if the body is truncated."""
    timeouts, limit = context.timeouts, context.limits.archive
    attempts_left = 1
    while True:
        response = run_with_timeout(timeouts.headers, partial(_get_object, client, origin, timeouts))
        _check_response(response, origin, limit)
        try:
            return run_with_timeout(timeouts.body, partial(_read_body, response, limit, context.on_received))
        except Exception as error:
            if not (attempts_left and _is_transient(error)):
                raise
            attempts_left -= 1


def _read_latest_version(client: Any, origin: S3Source, context: FetchContext) -> str:
    # HeadObject would do, but its errors have no body that explains them.
    timeouts = context.timeouts
    response = run_with_timeout(timeouts.headers, partial(_get_object, client, origin, timeouts))
    response["Body"].close()
    version = str(response.get("VersionId", ""))
    if version == "null" or not _VERSION_ID.fullmatch(version):
        raise ArtifactError(
            Reason.SOURCE_NOT_IMMUTABLE,
            f"the server returned no valid version ID for {format_origin(origin)}",
            hint="enable versioning on the bucket and upload the object again",
        )
    return version


def _get_object(client: Any, origin: S3Source, timeouts: Timeouts) -> dict[str, Any]:
    """Call GetObject, retrying transient failures for up to `timeouts.retry_window` seconds."""
    deadline = Deadline.after(timeouts.retry_window)
    version = {"VersionId": origin.version_id} if origin.version_id else {}
    while True:
        try:
            response: dict[str, Any] = client.get_object(Bucket=origin.bucket, Key=origin.key, **version)
        except Exception as error:
            if not _is_transient(error) or deadline.is_expired():
                raise
            time.sleep(timeouts.retry_delay)
        else:
            return response


def _check_response(response: dict[str, Any], origin: S3Source, limit: int) -> None:
    if response.get("DeleteMarker"):
        raise ArtifactError(
            Reason.ARTIFACT_NOT_FOUND,
            f"{format_origin(origin)} is a delete marker",
            hint="set `versionId` to a version that is not a delete marker",
        )
    if response.get("VersionId") != origin.version_id:
        version = "a different version" if response.get("VersionId") else "no version ID"
        raise ArtifactError(
            Reason.ARTIFACT_FETCH_FAILED,
            f"the server returned {version} for {format_origin(origin)}",
            hint="check that the endpoint supports versioning and that it is enabled on the bucket",
        )
    if int(response.get("ContentLength") or 0) > limit:
        raise ArchiveError(Violation.ARCHIVE_TOO_LARGE)


def _read_body(response: dict[str, Any], limit: int, on_received: Callable[[int], None]) -> bytes:
    # botocore checks the length against Content-Length at the end of the stream.
    with closing(response["Body"]) as body:
        return read_limited(body.read, limit, ArchiveError(Violation.ARCHIVE_TOO_LARGE), on_received)


@dataclass(frozen=True, slots=True)
class _RequestInfo:
    """Where an S3 request was sent and whether it used AWS credentials, for writing error messages."""

    origin: S3Source
    region: str | None = None
    signed: bool = True
    trusted: bool = True


def read_aws_settings(environment: Mapping[str, str]) -> S3Settings:
    """Return the endpoint and region that boto3 would take from the environment and the AWS profile.

    Every artifact cache lookup for S3 needs both values, so they are read without the slow step of creating a
    boto3 client.
    """
    profile, service = _read_profile(environment)
    region = environment.get("AWS_DEFAULT_REGION") or profile.get("region")
    ignore = environment.get(
        "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", profile.get("ignore_configured_endpoint_urls")
    )
    endpoint = (
        environment.get("AWS_ENDPOINT_URL_S3")
        or environment.get("AWS_ENDPOINT_URL")
        or service.get("endpoint_url")
        or profile.get("endpoint_url")
    )
    return S3Settings(
        str(endpoint) if endpoint and str(ignore).lower() != "true" else None, str(region) if region else None
    )


def _read_profile(environment: Mapping[str, str]) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the active AWS profile and the S3 entry of its `services` section."""
    from botocore.configloader import load_config, raw_config_parse
    from botocore.exceptions import BotoCoreError

    # The files are optional. If one is invalid, creating the client reports it.
    config, credentials = {}, {}
    with suppress(BotoCoreError):
        config = load_config(environment.get("AWS_CONFIG_FILE", "~/.aws/config"))
    with suppress(BotoCoreError):
        credentials = raw_config_parse(environment.get("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials"))
    name = environment.get("AWS_DEFAULT_PROFILE") or environment.get("AWS_PROFILE") or "default"
    profile = {**config.get("profiles", {}).get(name, {}), **credentials.get(name, {})}
    service = config.get("services", {}).get(str(profile.get("services")), {}).get("s3")
    return profile, service if isinstance(service, dict) else {}


def create_client(endpoint: str | None, region: str | None, timeouts: Timeouts, *, trusted: bool) -> Any:
    """Create a boto3 client for S3.

    If `trusted` is set, requests are signed with the user's AWS credentials, if there are any. Otherwise
    they are anonymous. Finding credentials can run programs and use the network, so callers must apply a
    timeout.
    """
    import boto3
    from botocore import UNSIGNED
    from botocore.config import Config

    session = boto3.session.Session()
    config = Config(
        connect_timeout=timeouts.connect,
        read_timeout=timeouts.read,
        retries={"total_max_attempts": 1},
        s3={
            "addressing_style": "path" if endpoint else "auto",
            "us_east_1_regional_endpoint": "regional",
        },
        request_checksum_calculation="when_required",
        response_checksum_validation="when_required",
    )
    credentials = session.get_credentials() if trusted else None
    if credentials is None:
        config = config.merge(Config(signature_version=UNSIGNED))
    else:
        # Load deferred credentials now. The join raises TypeError early if one is not a string.
        "".join(part for part in credentials.get_frozen_credentials() if part is not None)
    client: Any = session.client(
        "s3",
        endpoint_url=endpoint,
        region_name=region or DEFAULT_REGION,
        config=config,
    )
    client.meta.events.register_last("before-parameter-build.s3", _disable_redirects)
    send = client._endpoint.http_session.send  # botocore has no public accessor for this
    client.meta.events.register_last("before-send.s3", partial(_send_with_error_limit, send))
    return client


def _describe_request(client: Any, origin: S3Source, *, trusted: bool) -> _RequestInfo:
    from botocore import UNSIGNED

    meta = client.meta
    signed = meta.config.signature_version is not UNSIGNED
    return _RequestInfo(replace(origin, endpoint=meta.endpoint_url), meta.region_name, signed, trusted)


def _disable_redirects(context: dict[str, Any], **_: object) -> None:
    """Mark the request as already redirected, so that botocore does not try another region.

    Following the redirect would hide a wrong region in the manifest, and the rendered output would then point
    agents to the wrong S3 host.
    """
    context.setdefault("s3_redirect", {})["redirected"] = True


def _send_with_error_limit(send: Callable[[Any], Any], request: Any, **_: object) -> Any:
    """Send a request and truncate any error body, which botocore would otherwise read without a limit."""
    from botocore.awsrequest import AWSResponse
    from urllib3 import HTTPResponse

    response = send(request)
    if response.status_code < 300:
        return response
    text = response.raw.read(_MAX_ERROR_BYTES)
    response.raw.close()
    body = HTTPResponse(BytesIO(text), preload_content=False)
    return AWSResponse(response.url, response.status_code, response.headers, body)


def _is_transient(error: Exception) -> bool:
    from botocore import exceptions
    from urllib3.exceptions import HTTPError

    if isinstance(error, exceptions.ClientError):
        return is_transient_status(_status(error)) or _code(error) in _TRANSIENT_CODES
    if isinstance(error, (exceptions.SSLError, exceptions.ProxyConnectionError)):
        return False
    interrupted = exceptions.HTTPClientError, exceptions.ConnectionError, exceptions.IncompleteReadError
    return isinstance(error, (*interrupted, HTTPError, ConnectionError))


def _translate_error(error: Exception, request: _RequestInfo) -> ArtifactError | None:
    """Convert a boto3 exception to an ArtifactError. Return None for unexpected exceptions."""
    from botocore import exceptions
    from urllib3.exceptions import HTTPError

    origin = request.origin
    if isinstance(error, exceptions.ClientError):
        return _response_error(error, request)
    if isinstance(error, exceptions.IncompleteReadError):
        return _fetch_error(origin, "the response was truncated", None)
    if isinstance(error, exceptions.SSLError):
        return _tls_error(error, origin)
    if isinstance(error, exceptions.ProxyConnectionError):
        hint = "check `http_proxy`, `https_proxy` and `no_proxy`"
        return _fetch_error(origin, "the proxy connection failed", hint)
    if isinstance(error, (exceptions.ConnectTimeoutError, exceptions.ReadTimeoutError)):
        return _timeout_error(origin)
    if isinstance(
        error, (exceptions.HTTPClientError, exceptions.ConnectionError, HTTPError, ConnectionError)
    ):
        return _fetch_error(origin, "the connection failed", "check `endpoint` and the network")
    if isinstance(error, (exceptions.BotoCoreError, OSError, ValueError)):
        return _setup_error(error, origin)
    return None


def _setup_error(error: Exception, origin: S3Source) -> ArtifactError:
    """Build the error for a failure to create the S3 client.

    The original exception's text is left out, because it may contain secrets.
    """
    from botocore.exceptions import SSOError, TokenRetrievalError

    login = isinstance(error, (SSOError, TokenRetrievalError))
    hint = "log in again with `aws sso login`" if login else _SETTINGS_HINT
    return _fetch_error(origin, f"the request could not be made (`{type(error).__name__}`)", hint)


def _timeout_error(origin: S3Source) -> ArtifactError:
    return _fetch_error(origin, "the request timed out", "check `endpoint` and the network")


def _credentials_timeout_error(origin: S3Source) -> ArtifactError:
    return _fetch_error(origin, "the AWS credential lookup timed out", _CREDENTIALS_HINT)


def _tls_error(error: Exception, origin: S3Source) -> ArtifactError:
    if is_certificate_error(getattr(error, "kwargs", {}).get("error")):
        return _fetch_error(
            origin,
            "the server's certificate is not trusted",
            "set `AWS_CA_BUNDLE` to the server's CA certificate",
        )
    hint = "check that the server at `endpoint` supports HTTPS"
    return _fetch_error(origin, "the TLS handshake failed", hint)


def _response_error(error: object, request: _RequestInfo) -> ArtifactError:
    origin, status, code = request.origin, _status(error), _code(error)
    suffix = f" (`{sanitize_text(code)}`)" if code else ""
    redirect = _redirect_error(error, request)
    if redirect is not None:
        return redirect
    if code in _NOT_FOUND or status in _NOT_FOUND_STATUS:
        problem = _NOT_FOUND.get(
            "MethodNotAllowed" if _is_delete_marker(error) else code, "the object does not exist"
        )
        return ArtifactError(
            Reason.ARTIFACT_NOT_FOUND,
            f"{format_origin(origin)} cannot be found: {problem}",
            hint="check `bucket`, `key`, `versionId` and `endpoint`",
        )
    if status in {400, 401, 403} and not request.trusted:
        problem = f"access was denied{suffix}, and no credentials were sent to this untrusted endpoint"
        return _fetch_error(origin, problem, trust_hint(origin.endpoint or ""))
    if status in {401, 403} or code in _CREDENTIAL_CODES:
        unsigned = "" if request.signed else ", and no AWS credentials were found"
        hint = _CREDENTIALS_HINT + ("" if origin.version_id else " and `s3:GetObject`")
        return _fetch_error(origin, f"access was denied{suffix}{unsigned}", hint)
    return _fetch_error(origin, f"the server returned HTTP {status}{suffix}", None)


def _redirect_error(error: object, request: _RequestInfo) -> ArtifactError | None:
    """Return an error if the response points to another region or server."""
    status, region = _status(error), _reported_region(error)
    if _code(error) in _REGION_CODES or (status in {301, 307, 400} and region not in {None, request.region}):
        hint = f"set `region` to `{region}`" if region else "set `region` to the bucket's region"
        return _fetch_error(request.origin, "the bucket is in another region", hint)
    if 300 <= status < 400:
        problem = "the server redirects to another address, which is not followed"
        return _fetch_error(request.origin, problem, "set `endpoint` to the server that has the bucket")
    return None


def _reported_region(error: object) -> str | None:
    """Return the bucket's region from an error response, if it is present and valid."""
    region = _headers(error).get("x-amz-bucket-region") or _error_body(error).get("Region")
    return region if isinstance(region, str) and _REGION.fullmatch(region) else None


def _fetch_error(origin: S3Source, problem: str, hint: str | None) -> ArtifactError:
    return ArtifactError(
        Reason.ARTIFACT_FETCH_FAILED, f"{format_origin(origin)} could not be fetched: {problem}", hint
    )


def _is_delete_marker(error: object) -> bool:
    return bool(_headers(error).get("x-amz-delete-marker") == "true")


def _status(error: object) -> int:
    return int(_metadata(error).get("HTTPStatusCode", 0))


def _code(error: object) -> str:
    return str(_error_body(error).get("Code", ""))[:40]


def _headers(error: object) -> dict[str, Any]:
    headers: dict[str, Any] = _metadata(error).get("HTTPHeaders", {})
    return headers


def _metadata(error: object) -> dict[str, Any]:
    metadata: dict[str, Any] = getattr(error, "response", {}).get("ResponseMetadata", {})
    return metadata


def _error_body(error: object) -> dict[str, Any]:
    body: dict[str, Any] = getattr(error, "response", {}).get("Error", {})
    return body
