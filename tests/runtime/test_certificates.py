"""Test which CAs the runtime accepts. A process that wakes from memory must pick up a new one by itself."""

from __future__ import annotations

import asyncio
import json
import ssl
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import grpc
import httpx2
import pytest
import trustme
from opentelemetry.sdk.trace.export import SpanExportResult

from kagent_runtime.common.span_exporter import RenewingExporter
from kagent_runtime.models.sdk.relay import Relay
from tests.authorities import ACCEPTED, KINDS, sends_request, serving_https, write_certificates
from tests.runtime.actors import running
from tests.runtime.loopback import tunnel_proxy
from tests.servers import serving

_HOSTS = {
    "openai": "api.openai.com",
    "anthropic": "api.anthropic.com",
    "gemini": "generativelanguage.googleapis.com",
    "bedrock": "bedrock-runtime.eu-west-1.amazonaws.com",
}


@pytest.mark.parametrize("provider", _HOSTS)
def test_untrusted_certificate_is_reported_until_the_bundle_has_its_ca(provider: str, tmp_path: Path) -> None:
    authority, context = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert(_HOSTS[provider]).configure_cert(context)
    bundle = tmp_path / "bundle.pem"
    trustme.CA().cert_pem.write_to_path(bundle)
    model = {"type": provider, "model": "m", "region": "eu-west-1", "key_variable": "MODEL_KEY"}
    with (
        serving(lambda request: request.reply(b"{}", 401), context) as server,
        tunnel_proxy(server.server_port) as proxy,
    ):
        env = {
            "MODEL_KEY": "some-secret",
            "KAGENT_CONFIG_JSON": json.dumps({"name": "main", "model": model}),
            "HTTPS_PROXY": proxy.url,
            "SSL_CERT_FILE": str(bundle),
            "AWS_CA_BUNDLE": str(bundle),
        }
        with running(env, tmp_path / "data") as actor:
            failure = actor.ask().failure
            assert failure.reason == "MODEL_UNAVAILABLE"
            assert "CERTIFICATE_VERIFY_FAILED" in failure.message
            assert "SSL_CERT_FILE" in failure.hint
            authority.cert_pem.write_to_path(bundle)
            assert actor.ask().failure.reason == "MODEL_AUTHENTICATION_FAILED"


@pytest.mark.parametrize(
    ("provider", "variable"), [("openai", "SSL_CERT_FILE"), ("bedrock", "AWS_CA_BUNDLE")]
)
def test_missing_bundle_is_reported_by_its_variable(provider: str, variable: str, tmp_path: Path) -> None:
    model = {"type": provider, "model": "m", "region": "eu-west-1", "key_variable": "MODEL_KEY"}
    with serving_https(write_certificates("modern CA", tmp_path)) as server:
        model["base_url"] = f"https://localhost:{server.server_port}"
        env = {
            "MODEL_KEY": "some-secret",
            "KAGENT_CONFIG_JSON": json.dumps({"name": "main", "model": model}),
            variable: str(tmp_path / "missing.pem"),
        }
        with running(env, tmp_path / "data") as actor:
            failure = actor.ask().failure
    assert failure.reason == "MODEL_UNAVAILABLE"
    assert variable in f"{failure.message} {failure.hint}"


def test_error_does_not_quote_the_password_of_a_socks_proxy(tmp_path: Path) -> None:
    model = {"type": "bedrock", "model": "m", "region": "eu-west-1", "key_variable": "MODEL_KEY"}
    env = {
        "MODEL_KEY": "some-secret",
        "KAGENT_CONFIG_JSON": json.dumps({"name": "main", "model": model}),
        "HTTPS_PROXY": "socks5://user:gooseberry@127.0.0.1:9",
    }
    with running(env, tmp_path / "data") as actor:
        message = actor.ask().failure.message
    assert "proxy" in message
    assert "gooseberry" not in message


@pytest.mark.parametrize("kind", KINDS)
def test_model_and_mcp_server_may_have_the_cas_that_curl_accepts(kind: str, tmp_path: Path) -> None:
    files = write_certificates(kind, tmp_path)
    with serving_https(files) as server:
        url = f"https://localhost:{server.server_port}"
        config = {
            "name": "main",
            "model": {"type": "openai", "model": "m", "base_url": f"{url}/v1"},
            "http_tools": [{"params": {"url": f"{url}/mcp"}}],
        }
        env = {"KAGENT_CONFIG_JSON": json.dumps(config), "SSL_CERT_FILE": str(files.ca)}
        with running(env, tmp_path / "data") as actor:
            actor.ask()
    expected = {"mcp", "api", "v1"} if kind in ACCEPTED else set()
    assert {request.path.split("/")[1] for request in server.requests} == expected


@pytest.mark.parametrize("kind", KINDS)
def test_relay_of_codex_accepts_the_same_cas(
    kind: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def relay_request(url: str, ca: Path) -> None:
        monkeypatch.setenv("SSL_CERT_FILE", str(ca))
        async with Relay(url, "/responses").listen() as local_url, httpx2.AsyncClient(timeout=60) as codex:
            with suppress(httpx2.RemoteProtocolError):  # The relay hangs up if it cannot reach the provider.
                await codex.post(f"{local_url}/responses", json={})

    assert sends_request(kind, tmp_path, lambda url, ca: asyncio.run(relay_request(url, ca))) == (
        kind in ACCEPTED
    )


def test_spans_are_exported_again_after_a_rotation(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    authority, bundle = trustme.CA(), tmp_path / "bundle.pem"
    pem = authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.bytes()
    methods = {"Export": grpc.unary_unary_rpc_method_handler(lambda *_: b"")}
    service = grpc.method_handlers_generic_handler(
        "opentelemetry.proto.collector.trace.v1.TraceService", methods
    )
    collector = grpc.server(ThreadPoolExecutor(1), [service])
    port = collector.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([(pem, pem)]))
    collector.start()
    try:
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_ENDPOINT", f"https://127.0.0.1:{port}")
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_CERTIFICATE", str(bundle))
        trustme.CA().cert_pem.write_to_path(bundle)
        with monkeypatch.context() as patch:
            patch.setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "1")  # Only the client that fails is impatient.
            exporter = RenewingExporter()
        authority.cert_pem.write_to_path(bundle)
        assert exporter.export([]) is SpanExportResult.FAILURE
        assert exporter.export([]) is SpanExportResult.SUCCESS
    finally:
        collector.stop(None)
