"""The Kubernetes client, against missing, malformed and hostile servers."""

from __future__ import annotations

import base64
import contextlib
import json
import ssl
import threading
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
import trustme

from kagent_apply.controller.client import (
    ApiResponse,
    KubeconfigError,
    KubernetesClient,
    KubernetesError,
    connect,
)

TOKEN = "very-secret-token"

Responder = Callable[[BaseHTTPRequestHandler], None]


def _kubeconfig(server: str, **cluster: Any) -> str:
    return json.dumps(
        {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "c", "cluster": {"server": server, **cluster}}],
            "users": [{"name": "u", "user": {"token": TOKEN}}],
            "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
            "current-context": "x",
        }
    )


@contextlib.contextmanager
def _serving(respond: Responder, leaf: trustme.LeafCert | None = None) -> Iterator[tuple[str, list[str]]]:
    """Start an HTTP server. Yield its URL and the list of Authorization headers that it receives."""
    credentials: list[str] = []

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self) -> None:
            credentials.append(self.headers.get("Authorization", ""))
            with contextlib.suppress(OSError):
                respond(self)

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        if leaf is not None:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            leaf.configure_cert(context)
            server.socket = context.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        try:
            yield f"http{'s' if leaf else ''}://127.0.0.1:{server.server_port}", credentials
        finally:
            server.shutdown()
            thread.join()


def _send(status: int, body: bytes, **headers: str) -> Responder:
    def respond(handler: BaseHTTPRequestHandler) -> None:
        handler.send_response(status)
        for name, text in {"Content-Length": str(len(body)), **headers}.items():
            handler.send_header(name, text)
        handler.end_headers()
        handler.wfile.write(body)

    return respond


@contextlib.contextmanager
def _api(respond: Responder, directory: Path) -> Iterator[tuple[KubernetesClient, list[str]]]:
    with _serving(respond) as (address, credentials):
        path = directory / "kubeconfig"
        path.write_text(_kubeconfig(address))
        api = connect(path)
        yield api, credentials
        api.close()


@pytest.mark.parametrize(
    "text",
    [
        "",
        "x",
        "[]",
        "5",
        "{",
        "clusters: [",
        "{}",
        _kubeconfig("https://x").replace('"x"', '"y"', 1),
        "\0",
        "a: &a [*a]",
    ],
)
def test_rejects_invalid_kubeconfig_without_leaking_token(text: str, tmp_path: Path) -> None:
    path = tmp_path / "kubeconfig"
    path.write_text(text)
    with pytest.raises(KubeconfigError) as caught:
        connect(path)
    assert str(path) in caught.value.message
    assert TOKEN not in caught.value.message
    assert "kubectl" in (caught.value.hint or "")


def test_rejects_missing_kubeconfig(tmp_path: Path) -> None:
    with pytest.raises(KubeconfigError):
        connect(tmp_path / "absent")


def test_rejects_unknown_context(tmp_path: Path) -> None:
    (tmp_path / "kubeconfig").write_text(_kubeconfig("https://127.0.0.1:1"))
    with pytest.raises(KubeconfigError):
        connect(tmp_path / "kubeconfig", "other")


def test_requires_kubeconfig_outside_pod(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    with pytest.raises(KubeconfigError) as caught:
        connect(None)
    assert "--kubeconfig" in (caught.value.hint or "")


def test_reports_unreachable_server(tmp_path: Path) -> None:
    (tmp_path / "kubeconfig").write_text(_kubeconfig("https://127.0.0.1:1"))
    api = connect(tmp_path / "kubeconfig")
    with pytest.raises(KubernetesError) as caught:
        api.request("GET", "/apis", {})
    assert "cannot reach" in str(caught.value)
    assert TOKEN not in str(caught.value)


def test_sends_token_and_parses_response(tmp_path: Path) -> None:
    with _api(_send(200, b'{"kind": "X"}'), tmp_path) as (api, credentials):
        assert api.request("GET", "/apis", {"a": "b c"}) == ApiResponse(200, {"kind": "X"})
    assert credentials == [f"Bearer {TOKEN}"]


@pytest.mark.parametrize("body", [b"", b"x", b"[]", b"5", b"\xff", b"[" * 100_000, b"<html>"])
def test_non_object_body_is_an_error_only_on_success_status(body: bytes, tmp_path: Path) -> None:
    with _api(_send(200, body), tmp_path) as (api, _), pytest.raises(KubernetesError):
        api.request("GET", "/apis", {})
    with _api(_send(503, body), tmp_path) as (api, _):
        assert api.request("GET", "/apis", {}) == ApiResponse(503)


def test_limits_response_size(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kagent_apply.controller.client._MAX_RESPONSE_BYTES", 1000)
    long = _send(200, b'{"a": "' + b"x" * 5000 + b'"}')
    with _api(long, tmp_path) as (api, _), pytest.raises(KubernetesError, match="exceeds 1000 bytes"):
        api.request("GET", "/apis", {})


def test_does_not_follow_redirects(tmp_path: Path) -> None:
    with _serving(_send(200, b"{}")) as (elsewhere, credentials):
        with _api(_send(302, b"", Location=f"{elsewhere}/apis"), tmp_path) as (api, _):
            assert api.request("GET", "/apis", {}).status == 302
        assert credentials == []


@pytest.mark.parametrize("trusted", [True, False])
def test_verifies_server_certificate(trusted: bool, tmp_path: Path) -> None:
    authority = trustme.CA()
    issuer = authority if trusted else trustme.CA()
    with _serving(_send(200, b"{}"), issuer.issue_cert("127.0.0.1")) as (address, credentials):
        pem = base64.b64encode(authority.cert_pem.bytes()).decode()
        (tmp_path / "kubeconfig").write_text(_kubeconfig(address, **{"certificate-authority-data": pem}))
        api = connect(tmp_path / "kubeconfig")
        with contextlib.nullcontext() if trusted else pytest.raises(KubernetesError):
            assert api.request("GET", "/apis", {}) == ApiResponse(200)
        api.close()
    assert bool(credentials) is trusted


def _chunked(*chunks: bytes, end: bool = True) -> Responder:
    def respond(handler: BaseHTTPRequestHandler) -> None:
        handler.send_response(200)
        handler.send_header("Transfer-Encoding", "chunked")
        handler.end_headers()
        for chunk in chunks:
            handler.wfile.write(f"{len(chunk):x}\r\n".encode() + chunk + b"\r\n")
        handler.wfile.write(b"0\r\n\r\n" if end else b"zz\r\n")

    return respond


def _lines(api: KubernetesClient) -> list[bytes]:
    stream = api.stream("/watch", {}, 5.0)
    assert not isinstance(stream, ApiResponse)
    return list(stream.lines())


def test_watch_reassembles_lines_across_chunks(tmp_path: Path) -> None:
    with _api(_chunked(b'{"a"', b": 1}\n{", b"}\n\n\n[]", b"\nrest"), tmp_path) as (api, _):
        assert _lines(api) == [b'{"a": 1}', b"{}", b"[]"]


def test_watch_limits_line_length(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kagent_apply.controller.client._MAX_EVENT_BYTES", 1000)
    long = _chunked(*[b"x" * 600] * 4)
    with _api(long, tmp_path) as (api, _), pytest.raises(KubernetesError, match="exceeds 1000 bytes"):
        _lines(api)


def test_broken_watch_stream_raises(tmp_path: Path) -> None:
    with _api(_chunked(b"{}\n", end=False), tmp_path) as (api, _), pytest.raises(KubernetesError):
        _lines(api)


def test_rejected_watch_returns_response(tmp_path: Path) -> None:
    with _api(_send(410, b'{"code": 410}'), tmp_path) as (api, _):
        assert api.stream("/watch", {}, 5.0) == ApiResponse(410, {"code": 410})
