"""Test the S3 fetcher against fake servers that misbehave, and with unusual AWS settings."""

from __future__ import annotations

import functools
import os
import re
import socket
import ssl
from base64 import b64encode
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import trustme
from syrupy.assertion import SnapshotAssertion

from kagent_render.artifacts.s3 import S3Fetcher, read_aws_settings
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.net.limits import FetchContext, SizeLimits, Timeouts
from kagent_render.manifests.config import RenderConfig, S3Config
from kagent_render.manifests.hub import S3Source
from kagent_render.packages.errors import ArtifactError
from kagent_render.pipeline.inputs.downloads import LazyFetchers
from tests.render.artifacts.archive.archives import ordinary_zip
from tests.render.artifacts.messages import describe
from tests.sample_manifests import documents
from tests.servers import Answer, Request, ScriptedServer, drip, serving, stall, tunnel

ARCHIVE = ordinary_zip({"plugin.json": b"{}"})
QUICK = Timeouts(connect=60, read=60, headers=60, retry_window=0)
RETRYING = Timeouts(connect=60, read=60, headers=60)
HEAD = b"HTTP/1.1 200 OK\r\nx-amz-version-id: v1\r\n"
pytestmark = pytest.mark.usefixtures("credentials")


@pytest.fixture(scope="module")
def running() -> Iterator[ScriptedServer]:
    with serving(stall(0)) as server:
        yield server


@pytest.fixture
def server(running: ScriptedServer, aws: pytest.MonkeyPatch) -> ScriptedServer:
    """Return the shared server, trusted and with an empty request log."""
    aws.setenv("KAGENT_TRUSTED_ORIGINS", running.url)
    running.requests.clear()
    return running


@pytest.fixture
def own_server() -> Iterator[ScriptedServer]:
    """Start a separate server, because timed-out requests may arrive after the test ends."""
    with serving(stall(0)) as server:
        yield server


def origin_at(server: ScriptedServer, region: str | None = None) -> S3Source:
    return S3Source("bucket", "a.zip", "v1", server.url, region)


def in_turn(server: ScriptedServer, *answers: Answer) -> None:
    """Use each handler once, then keep using the last one."""
    server.answer = lambda request: answers[min(len(server.requests), len(answers)) - 1](request)


@functools.cache
def fetcher() -> S3Fetcher:
    """Return a shared fetcher, because creating boto3 clients is slow."""
    return S3Fetcher()


def response(
    body: bytes = ARCHIVE,
    status: int = 200,
    length: int | None = None,
    version: str | None = "v1",
    **headers: str,
) -> Answer:
    if version is not None:
        headers["x_amz_version_id"] = version
    return lambda request: request.reply(body, status, length, **headers)


def error(status: int, code: str, more: str = "", **headers: Any) -> Answer:
    text = f"<Error><Code>{code}</Code><Message>secret-of-the-server</Message>{more}</Error>"
    return response(text.encode(), status, **headers)


def failure_of(
    server: ScriptedServer,
    *answers: Answer,
    limits: SizeLimits | None = None,
    timeouts: Timeouts | None = None,
) -> ArtifactError:
    in_turn(server, *answers)
    context = FetchContext(limits or SizeLimits(), timeouts or QUICK)
    with pytest.raises(ArtifactError) as failure:
        fetcher().fetch(origin_at(server), [""], context)
    assert "secret" not in failure.value.message + (failure.value.hint or "")
    assert failure.value.message.isprintable()
    return failure.value


def test_fetches_object_with_signed_request(server: ScriptedServer) -> None:
    in_turn(server, response())
    assert list(fetcher().fetch(origin_at(server), [""], FetchContext(timeouts=QUICK)).files) == [
        "plugin.json"
    ]
    assert server.requests[0].path == "/bucket/a.zip?versionId=v1"
    assert "test-access-key" in server.requests[0].headers["Authorization"]
    assert "test-secret-key" not in str(server.requests[0].headers)


def test_request_is_anonymous_without_credentials(
    server: ScriptedServer, credentials: pytest.MonkeyPatch
) -> None:
    credentials.delenv("AWS_ACCESS_KEY_ID")
    credentials.delenv("AWS_SECRET_ACCESS_KEY")
    in_turn(server, response())
    assert S3Fetcher().fetch(origin_at(server), [""], FetchContext(timeouts=QUICK)).files
    assert "Authorization" not in server.requests[0].headers


BAD_RESPONSES = {
    "other-version": (response(version="v2"), Reason.ARTIFACT_FETCH_FAILED),
    "no-version": (response(version=None), Reason.ARTIFACT_FETCH_FAILED),
    "null-version": (response(version="null"), Reason.ARTIFACT_FETCH_FAILED),
    "marker-as-error": (response(b"", 405, x_amz_delete_marker="true"), Reason.ARTIFACT_NOT_FOUND),
    "longer-than-sent": (response(length=len(ARCHIVE) + 9), Reason.ARTIFACT_FETCH_FAILED),
    "shorter-than-archive": (response(length=len(ARCHIVE) - 9), Reason.ARTIFACT_UNSAFE),
    "other-bytes": (response(b"<html>" * 99), Reason.ARTIFACT_UNSAFE),
    "nothing": (response(b""), Reason.ARTIFACT_UNSAFE),
    "no-such-key": (error(404, "NoSuchKey"), Reason.ARTIFACT_NOT_FOUND),
    "malformed-version": (error(400, "InvalidArgument"), Reason.ARTIFACT_NOT_FOUND),
    "denied": (error(403, "AccessDenied"), Reason.ARTIFACT_FETCH_FAILED),
    "not-an-s3-error": (response(b"gone fishing", 418), Reason.ARTIFACT_FETCH_FAILED),
    "unknown": (response(b"", 401), Reason.ARTIFACT_FETCH_FAILED),
    "expired": (error(400, "ExpiredToken"), Reason.ARTIFACT_FETCH_FAILED),
    "broken": (error(500, "InternalError"), Reason.ARTIFACT_FETCH_FAILED),
    "other-region": (error(301, "Moved", x_amz_bucket_region="eu-west-1"), Reason.ARTIFACT_FETCH_FAILED),
    "hostile-region": (error(400, "Bad", "<Region>secret@a</Region>"), Reason.ARTIFACT_FETCH_FAILED),
    "hostile-code": (error(400, "`\x01" + "x" * 9_999), Reason.ARTIFACT_FETCH_FAILED),
}  # fmt: skip


@pytest.mark.parametrize(("handler", "reason"), BAD_RESPONSES.values(), ids=BAD_RESPONSES.keys())
def test_reports_bad_response(
    server: ScriptedServer, handler: Answer, reason: Reason, snapshot: SnapshotAssertion
) -> None:
    failure = failure_of(server, handler)
    assert failure.reason is reason
    assert describe(failure) == snapshot
    assert "`s3://bucket/a.zip`" in failure.message


def test_limits_body_size(server: ScriptedServer) -> None:
    def endless(request: Request) -> None:
        request.wfile.write(HEAD + b"Transfer-Encoding: chunked\r\n\r\n")
        while True:
            request.wfile.write(b"10000\r\n" + bytes(1 << 16) + b"\r\n")

    failure = failure_of(server, endless, limits=SizeLimits(archive=1 << 20))
    assert failure.reason is Reason.ARTIFACT_TOO_LARGE


def test_retries_transient_error(server: ScriptedServer) -> None:
    in_turn(server, error(503, "SlowDown"), response())
    assert fetcher().fetch(origin_at(server), [""], FetchContext(timeouts=RETRYING)).files
    assert len(server.requests) == 2


@pytest.mark.parametrize(
    "denied", [error(403, "AccessDenied"), error(404, "NoSuchVersion"), response(version="v2")]
)
def test_does_not_retry_permanent_errors(server: ScriptedServer, denied: Answer) -> None:
    failure_of(server, denied, timeouts=RETRYING)
    assert len(server.requests) == 1


SLOW_BODY = Timeouts(read=60, headers=60, body=0.5)
SLOW: dict[str, tuple[Answer, Timeouts]] = {
    "says-nothing": (stall(30), Timeouts(read=0.3, headers=60, retry_window=0)),
    "drips-its-head": (drip(HEAD[:40], b"x", 0.1, 6000), Timeouts(headers=0.5)),
    "drips-its-body": (drip(HEAD + b"Content-Length: 9999\r\n\r\n", b"x", 0.1, 6000), SLOW_BODY),
}  # fmt: skip


@pytest.mark.parametrize(("slow", "timeouts"), SLOW.values(), ids=SLOW.keys())
def test_slow_server_times_out(own_server: ScriptedServer, slow: Answer, timeouts: Timeouts) -> None:
    fetcher()._get_client(origin_at(own_server), timeouts)  # create the client before the timeout starts
    failure = failure_of(own_server, slow, timeouts=timeouts)
    assert failure.reason is Reason.ARTIFACT_FETCH_FAILED
    assert "timed out" in failure.message


def test_reports_progress(server: ScriptedServer) -> None:
    in_turn(server, response())
    pieces: list[int] = []
    fetcher().fetch(origin_at(server), [""], FetchContext(on_received=pieces.append))
    assert sum(pieces) == len(ARCHIVE)


@pytest.mark.parametrize("status", [301, 302, 307])
def test_does_not_follow_redirects(server: ScriptedServer, status: int) -> None:
    with serving(response()) as other:
        failure = failure_of(server, response(b"", status, Location=f"{other.url}/bucket/a.zip?versionId=v1"))
        assert other.requests == []
    assert len(server.requests) == 1
    assert failure.reason is Reason.ARTIFACT_FETCH_FAILED


def test_configured_endpoint_overrides_environment(
    aws: pytest.MonkeyPatch,
) -> None:
    aws.setenv("AWS_ENDPOINT_URL_S3", "https://env.example.com")
    source, document = S3Source("b", "a.zip", "v"), documents("{}")[0]
    bare = RenderConfig(document)
    configured = RenderConfig(document, s3=S3Config("https://s3.example.com"))
    endpoints = [LazyFetchers(config)[S3Source].settings(source)["endpoint"] for config in (bare, configured)]
    assert endpoints == ["https://env.example.com", "https://s3.example.com"]


def test_trusts_aws_ca_bundle(
    credentials: pytest.MonkeyPatch, tmp_path: Path, snapshot: SnapshotAssertion
) -> None:
    authority = trustme.CA()
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    with serving(response(), context) as server:
        with pytest.raises(ArtifactError) as failure:
            S3Fetcher().fetch(origin_at(server), [""], FetchContext(timeouts=QUICK))
        assert describe(failure.value) == snapshot
        assert server.requests == []
        credentials.setenv("AWS_CA_BUNDLE", str(tmp_path / "ca.pem"))
        assert S3Fetcher().fetch(origin_at(server), [""], FetchContext(timeouts=QUICK)).files


def test_aws_ca_bundle_applies_to_an_https_proxy_too(credentials: pytest.MonkeyPatch, tmp_path: Path) -> None:
    authority, context = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    authority.issue_cert("127.0.0.1").configure_cert(context)
    credentials.setenv("AWS_CA_BUNDLE", str(tmp_path / "ca.pem"))
    credentials.delenv("NO_PROXY")
    with serving(response(), context) as server, serving(tunnel, context) as proxy:
        credentials.setenv("HTTPS_PROXY", proxy.url)
        assert S3Fetcher().fetch(origin_at(server), [""], FetchContext(timeouts=QUICK)).files
    assert [request.command for request in proxy.requests] == ["CONNECT"]


def test_missing_aws_ca_bundle_matters_only_with_tls(
    credentials: pytest.MonkeyPatch, server: ScriptedServer, tmp_path: Path
) -> None:
    credentials.setenv("AWS_CA_BUNDLE", str(tmp_path / "none.pem"))
    in_turn(server, response())
    assert S3Fetcher().fetch(origin_at(server), [""], FetchContext(timeouts=QUICK)).files
    with pytest.raises(ArtifactError, match="`AWS_CA_BUNDLE`"):
        S3Fetcher().fetch(S3Source("bucket", "a.zip", "v1", "https://127.0.0.1:1"), [""], FetchContext())


@pytest.mark.parametrize("variable", ["SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"])
def test_trusts_the_same_cas_as_registries(
    credentials: pytest.MonkeyPatch, tmp_path: Path, variable: str
) -> None:
    authority = trustme.CA()
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    credentials.setenv(variable, str(tmp_path / "ca.pem"))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    with serving(response(), context) as server:
        assert S3Fetcher().fetch(origin_at(server), [""], FetchContext(timeouts=QUICK)).files
    authority.issue_cert("other.example.com").configure_cert(context)
    with serving(response(), context) as server, pytest.raises(ArtifactError, match="not trusted"):
        S3Fetcher().fetch(origin_at(server), [""], FetchContext(timeouts=QUICK))


def test_credential_lookup_times_out(
    credentials: pytest.MonkeyPatch, server: ScriptedServer, tmp_path: Path, snapshot: SnapshotAssertion
) -> None:
    credentials.delenv("AWS_ACCESS_KEY_ID")
    credentials.delenv("AWS_SECRET_ACCESS_KEY")
    (tmp_path / "config").write_text("[default]\ncredential_process = sleep 10\n")
    with pytest.raises(ArtifactError) as failure:
        S3Fetcher().fetch(origin_at(server), [""], FetchContext(timeouts=Timeouts(headers=0.5)))
    assert describe(failure.value) == snapshot
    assert server.requests == []


@pytest.mark.parametrize("named", [True, False])
def test_error_names_effective_endpoint(named: bool) -> None:
    with socket.socket() as holder:
        holder.bind(("127.0.0.1", 0))
        endpoint = f"http://127.0.0.1:{holder.getsockname()[1]}"
        origin = S3Source("bucket", "a.zip", "v1", endpoint if named else None)
        with pytest.raises(ArtifactError) as failure:
            S3Fetcher(S3Config(endpoint)).fetch(origin, [""], FetchContext(timeouts=QUICK))
    assert failure.value.reason is Reason.ARTIFACT_FETCH_FAILED
    assert f"at `{endpoint}` could not be fetched" in failure.value.message


_PROCESS = "[default]\ncredential_process = "
SETTINGS: dict[str, tuple[str, dict[str, str], str]] = {
    "no-such-profile": ("", {"AWS_PROFILE": "absent"}, "ProfileNotFound"),
    "malformed-file": ("[default\n", {}, "ConfigParseError"),
    "text-for-a-section": ("[default]\ns3 = secret\n", {}, "AttributeError"),
    "no-such-program": (f"{_PROCESS}no-such-program-here", {}, "FileNotFoundError"),
    "failing-program": (f"{_PROCESS}false", {}, "CredentialRetrievalError"),
    "program-that-answers-no-json": (f"{_PROCESS}echo secret", {}, "JSONDecodeError"),
}


@pytest.mark.parametrize(("file", "variables", "expected"), SETTINGS.values(), ids=SETTINGS.keys())
def test_reports_invalid_aws_settings(
    aws: pytest.MonkeyPatch,
    server: ScriptedServer,
    tmp_path: Path,
    file: str,
    variables: dict[str, str],
    expected: str,
) -> None:
    aws.delenv("AWS_ACCESS_KEY_ID")
    aws.delenv("AWS_SECRET_ACCESS_KEY")
    aws.setenv("HOME", str(tmp_path))
    (tmp_path / "config").write_text(file)
    for name, value in variables.items():
        aws.setenv(name, value)
    with pytest.raises(ArtifactError) as failure:
        S3Fetcher().fetch(origin_at(server), [""], FetchContext(timeouts=QUICK))
    assert failure.value.message.endswith(f" failed (`{expected}`)")
    assert "your AWS " in (failure.value.hint or "")
    assert "secret" not in failure.value.message
    assert server.requests == []


def test_limits_error_body_size(server: ScriptedServer) -> None:
    head = b"HTTP/1.1 403 Forbidden\r\nTransfer-Encoding: chunked\r\n\r\n"
    failure = failure_of(server, drip(head, b"10000\r\n" + bytes(1 << 16) + b"\r\n", 0.001, 10_000))
    assert "HTTP 403" in failure.message


@pytest.mark.parametrize("version", ["", "null"])
def test_rejects_missing_version(version: str) -> None:
    with pytest.raises(ArtifactError) as failure:
        S3Fetcher().fetch(
            S3Source("b", "a.zip", version, "http://127.0.0.1:9"), [""], FetchContext(timeouts=QUICK)
        )
    assert failure.value.reason is Reason.SOURCE_NOT_IMMUTABLE


def test_rejects_unknown_extension_before_request(server: ScriptedServer) -> None:
    origin = S3Source("b", "plugins/a", "v1", server.url)
    with pytest.raises(ArtifactError) as failure:
        fetcher().fetch(origin, [""], FetchContext(timeouts=QUICK))
    assert failure.value.reason is Reason.ARTIFACT_UNSAFE
    assert server.requests == []


ENDPOINTS: dict[str, tuple[S3Source, S3Config, dict[str, str], str, str]] = {
    "endpoint-of-the-environment": (
        S3Source("b", "a.zip", "v"), S3Config(), {"AWS_ENDPOINT_URL_S3": "https://env.example.com"},
        "https://env.example.com", "us-east-1",
    ),
    "endpoint-of-the-manifest-before-that-of-the-environment": (
        S3Source("b", "a.zip", "v", "https://own.example.com"), S3Config(),
        {"AWS_ENDPOINT_URL_S3": "https://env.example.com"}, "https://own.example.com", "us-east-1",
    ),
    "aws-by-default": (
        S3Source("b", "a.zip", "v"), S3Config(), {}, "https://s3.us-east-1.amazonaws.com", "us-east-1"
    ),
    "region-of-the-environment": (
        S3Source("b", "a.zip", "v"), S3Config(), {"AWS_DEFAULT_REGION": "eu-north-1"},
        "https://s3.eu-north-1.amazonaws.com", "eu-north-1",
    ),
    "region-of-the-configuration": (
        S3Source("b", "a.zip", "v"), S3Config(region="eu-west-1"), {"AWS_DEFAULT_REGION": "eu-north-1"},
        "https://s3.eu-west-1.amazonaws.com", "eu-west-1",
    ),
    "region-of-the-manifest": (
        S3Source("b", "a.zip", "v", region="eu-central-1"), S3Config(region="eu-west-1"), {},
        "https://s3.eu-central-1.amazonaws.com", "eu-central-1",
    ),
    "endpoint-of-the-configuration": (
        S3Source("b", "a.zip", "v"), S3Config("https://s3.example.com"), {},
        "https://s3.example.com", "us-east-1",
    ),
    "endpoint-of-the-manifest": (
        S3Source("b", "a.zip", "v", "https://own.example.com"), S3Config("https://s3.example.com"), {},
        "https://own.example.com", "us-east-1",
    ),
}  # fmt: skip


@pytest.mark.parametrize(
    ("origin", "settings", "environment", "endpoint", "region"), ENDPOINTS.values(), ids=ENDPOINTS.keys()
)
def test_endpoint_and_region_precedence(
    aws: pytest.MonkeyPatch,
    origin: S3Source,
    settings: S3Config,
    environment: dict[str, str],
    endpoint: str,
    region: str,
) -> None:
    for name, value in environment.items():
        aws.setenv(name, value)
    client = S3Fetcher(settings)._get_client(origin, Timeouts())
    assert (client.meta.endpoint_url, client.meta.region_name) == (endpoint, region)


class _SentError(Exception):
    """Aborts a request before it is sent."""


@pytest.mark.parametrize(
    ("bucket", "endpoint", "url"),
    [
        ("b-1", None, "https://b-1.s3.us-east-1.amazonaws.com/a.zip"),
        ("b.1", None, "https://s3.us-east-1.amazonaws.com/b.1/a.zip"),
        ("b-1", "https://s3.example.com", "https://s3.example.com/b-1/a.zip"),
        ("b-1", "http://10.1.2.3:9000/base", "http://10.1.2.3:9000/base/b-1/a.zip"),
    ],
    ids=["aws", "aws-with-a-dot", "endpoint", "address"],
)
def test_addressing_style(bucket: str, endpoint: str | None, url: str) -> None:
    def stop(request: Any, **_: object) -> None:
        raise _SentError(request.url)

    client = fetcher()._get_client(S3Source(bucket, "a.zip", "v1", endpoint), Timeouts())
    client.meta.events.register("before-send.s3", stop)
    with pytest.raises(_SentError, match=re.escape(f"{url}?versionId=v1")):
        client.get_object(Bucket=bucket, Key="a.zip", VersionId="v1")
    client.meta.events.unregister("before-send.s3", stop)


@pytest.mark.parametrize(
    ("environment", "endpoint"),
    [
        ({}, None),
        ({"AWS_ENDPOINT_URL": "https://all"}, "https://all"),
        ({"AWS_ENDPOINT_URL": "https://all", "AWS_ENDPOINT_URL_S3": "https://s3"}, "https://s3"),
        ({"AWS_ENDPOINT_URL_S3": ""}, None),
        ({"AWS_ENDPOINT_URL": "https://all", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS": "TRUE"}, None),
    ],
)
def test_endpoint_variables_match_boto3(
    aws: pytest.MonkeyPatch, environment: dict[str, str], endpoint: str | None
) -> None:
    for name, value in environment.items():
        aws.setenv(name, value)
    assert read_aws_settings(os.environ).endpoint == endpoint
    client = S3Fetcher()._get_client(S3Source("b", "a.zip", "v"), Timeouts())
    assert client.meta.endpoint_url == (endpoint or "https://s3.us-east-1.amazonaws.com")


def test_endpoint_and_region_are_part_of_cache_key() -> None:
    bare, full = S3Source("b", "a.zip", "v"), S3Source("b", "a.zip", "v", "https://own", "own-1")
    settings = S3Config("https://s3.example.com", "eu-west-1")
    assert S3Fetcher().settings(bare) == {}
    assert S3Fetcher(settings).settings(bare) == {"endpoint": "https://s3.example.com", "region": "eu-west-1"}
    assert S3Fetcher(settings).settings(full) == {"endpoint": "https://own", "region": "own-1"}


def test_reports_invalid_endpoint() -> None:
    with pytest.raises(ArtifactError) as failure:
        S3Fetcher().fetch(S3Source("b", "a.zip", "v1", "not a url"), [""], FetchContext(timeouts=QUICK))
    assert failure.value.reason is Reason.ARTIFACT_FETCH_FAILED


@pytest.mark.parametrize("version", ["null", "not a version", None])
def test_object_without_a_version_cannot_be_pinned(server: ScriptedServer, version: str | None) -> None:
    in_turn(server, response(version=version))
    with pytest.raises(ArtifactError) as caught:
        fetcher().resolve_version(origin_at(server), FetchContext(timeouts=QUICK))
    assert caught.value.reason is Reason.SOURCE_NOT_IMMUTABLE


@pytest.mark.parametrize(
    ("trusted", "url"),
    [("http://store.invalid", "http://bucket.store.invalid/"), ("", "http://store.invalid/bucket/")],
)
def test_addressing_style_applies_to_trusted_stores(
    trusted: str, url: str, server: ScriptedServer, aws: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """The AWS CLI's guide to its S3 configuration defines the setting. The server here is a proxy."""
    (tmp_path / "config").write_text("[default]\ns3 =\n  addressing_style = virtual\n")
    aws.setenv("AWS_CONFIG_FILE", str(tmp_path / "config"))
    aws.setenv("KAGENT_TRUSTED_ORIGINS", trusted)
    aws.setenv("http_proxy", server.url)
    in_turn(server, response())
    S3Fetcher().fetch(
        S3Source("bucket", "a.zip", "v1", "http://store.invalid", None), [""], FetchContext(timeouts=QUICK)
    )
    assert server.requests[0].path == f"{url}a.zip?versionId=v1"


def test_refusal_of_path_style_does_not_blame_the_credentials(server: ScriptedServer) -> None:
    """This is the answer of Alibaba's store."""
    assert "addressing_style virtual" in str(
        failure_of(server, error(403, "SecondLevelDomainForbidden")).hint
    )


def test_proxy_gets_its_credentials(server: ScriptedServer, aws: pytest.MonkeyPatch) -> None:
    aws.setenv("http_proxy", server.url.replace("http://", "ann:p%40ss@"))
    in_turn(server, response())
    source = S3Source("bucket", "a.zip", "v1", "http://store.invalid", None)
    S3Fetcher().fetch(source, [""], FetchContext(timeouts=QUICK))
    assert server.requests[0].headers["Proxy-Authorization"] == f"Basic {b64encode(b'ann:p@ss').decode()}"


def test_error_code_is_read_from_the_start_of_an_endless_body(server: ScriptedServer) -> None:
    def endless(request: Request) -> None:
        request.wfile.write(b"HTTP/1.1 403 Forbidden\r\nConnection: close\r\n\r\n")
        request.wfile.write(b"<Error><Code>AccessDenied</Code></Error>")
        while True:
            request.wfile.write(b" " * (1 << 16))

    assert "AccessDenied" in failure_of(server, endless).message


def test_retries_a_connection_that_closes_without_an_answer(server: ScriptedServer) -> None:
    def hang_up(request: Request) -> None:
        request.connection.shutdown(socket.SHUT_RDWR)

    in_turn(server, hang_up, response())
    assert fetcher().fetch(origin_at(server), [""], FetchContext(timeouts=RETRYING)).files
