"""Test which registry redirects are followed and whether they receive credentials."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from pathlib import Path

import pytest

from kagent_render.diagnostics.reasons import Reason
from tests.artifacts.oci.documents import Library, failure_of, fetch, origin_at, simple
from tests.artifacts.oci.logins import BASIC, guarded, keychain, sent
from tests.servers import Answer, Request, serving


def redirect_blobs(library: Library, where: Callable[[str], str], inner: Answer | None = None) -> Answer:
    """Return a handler that redirects blob requests to `where(digest)`."""

    def answer(request: Request) -> None:
        digest = request.path.rpartition("/")[2]
        if "/blobs/" in request.path:
            request.reply(b"", 307, Location=where(digest))
        else:
            (inner or library.answer)(request)

    return answer


def test_cross_host_redirect_drops_authorization(tmp_path: Path) -> None:
    library, image = simple()
    with serving(library.answer) as other:
        inner = guarded(library, BASIC, lambda: "Basic")
        with serving(
            redirect_blobs(library, lambda digest: f"{other.url}/store/{digest}?signature=secret", inner)
        ) as server:
            keys = keychain(tmp_path, server.host, other.host)
            assert fetch(origin_at(server, image), server, other, keychain=keys).files
            assert sent(server.requests) == [None, BASIC, BASIC, BASIC]
            assert sent(other.requests) == [None, None]
            assert all(request.path.endswith("signature=secret") for request in other.requests)


def test_same_host_redirect_keeps_authorization(tmp_path: Path) -> None:
    library, image = simple()
    inner = guarded(library, BASIC, lambda: "Basic")

    def answer(request: Request) -> None:
        if request.path.startswith("/v2/"):
            request.reply(b"", 301, Location=request.path.replace("/v2/", "/moved/"))
        else:
            inner(request)

    with serving(answer) as server:
        keys = keychain(tmp_path, server.host)
        assert fetch(origin_at(server, image), server, keychain=keys).files


def test_redirect_target_cannot_request_credentials(tmp_path: Path) -> None:
    library, image = simple()
    with (
        serving(guarded(library, BASIC, lambda: "Basic")) as other,
        serving(redirect_blobs(library, lambda digest: f"{other.url}/{digest}")) as server,
    ):
        keys = keychain(tmp_path, server.host, other.host)
        failure = failure_of(origin_at(server, image), server, other, keychain=keys)
        assert "unsupported authentication challenge" in failure.message
        assert set(sent(server.requests) + sent(other.requests)) == {None}


UNSAFE_LOCATIONS = {
    "plain": "http://{other}/x", "file": "file:///etc/passwd", "metadata": "http://169.254.169.254/",
    "none": "",
    "with-login": "https://user:secret@127.0.0.1/x", "malformed": "https://[::1/x", "ftp": "ftp://127.0.0.1/x",
}  # fmt: skip


@pytest.mark.parametrize("location", UNSAFE_LOCATIONS.values(), ids=UNSAFE_LOCATIONS.keys())
def test_rejects_insecure_redirect(location: str) -> None:
    library, image = simple()
    with serving(library.answer) as other:
        place = location.replace("{other}", other.host)
        with serving(redirect_blobs(library, lambda digest: place)) as server:
            failure = failure_of(origin_at(server, image), server)
            assert len(server.requests) < 9
        assert other.requests == []
    assert failure.reason is Reason.ARTIFACT_FETCH_FAILED
    assert "redirects" in failure.message


def test_does_not_read_redirect_body() -> None:
    library, image = simple()

    def answer(request: Request) -> None:
        if request.path.startswith("/moved/"):
            library.answer(request)
            return
        request.send_response(302)
        request.send_header("Location", "/moved" + request.path)
        request.send_header("Transfer-Encoding", "chunked")
        request.end_headers()
        with contextlib.suppress(OSError):
            while True:
                request.wfile.write(b"10000\r\n" + bytes(1 << 16) + b"\r\n")
        request.close_connection = True

    with serving(answer) as server:
        assert fetch(origin_at(server, image), server).files


def test_stops_redirect_loop() -> None:
    library, image = simple()
    with serving(redirect_blobs(library, lambda digest: f"/v2/x/blobs/{digest}")) as server:
        assert "redirects too many times" in failure_of(origin_at(server, image), server).message
        assert len(server.requests) == 7
