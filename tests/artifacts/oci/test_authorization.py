"""Test that credentials are sent only to the registry and its token server."""

from __future__ import annotations

import json
from pathlib import Path
from urllib.parse import parse_qs

import pytest

from kagent_render.artifacts.oci.credentials import Keychain
from kagent_render.diagnostics.reasons import Reason
from tests.artifacts.oci.documents import failure_of, fetch, origin_at, paths, simple
from tests.artifacts.oci.logins import BASIC, BEARER, SCOPE, TOKEN, USER, WORD, guarded, keychain, sent
from tests.servers import Answer, Request, drip, serving, stall


def bearer(realm: str, scope: str | None = SCOPE) -> str:
    return f'Bearer realm="{realm}",service="the registry"' + (f',scope="{scope}"' if scope else "")


def tokens(token: object = TOKEN, member: str = "token", **more: object) -> Answer:
    return lambda request: request.reply(json.dumps({member: token, **more}).encode())


def test_sends_password_after_401(tmp_path: Path) -> None:
    library, image = simple()
    with serving(guarded(library, BASIC, lambda: 'Basic realm="Registry Realm"')) as server:
        keys = keychain(tmp_path, server.host)
        assert fetch(origin_at(server, image), server, keychain=keys).files
        assert sent(server.requests) == [None, BASIC, BASIC, BASIC]


def test_does_not_send_credentials_of_other_hosts(tmp_path: Path) -> None:
    library, image = simple()
    with serving(guarded(library, BASIC, lambda: "Basic")) as server:
        keys = keychain(tmp_path, "127.0.0.1", "other.example", "https://index.docker.io/v1/")
        failure = failure_of(origin_at(server, image), server, keychain=keys)
        assert "access was denied" in failure.message
        assert f"docker login {server.host}" in (failure.hint or "")
        assert sent(server.requests) == [None]


def test_reports_rejected_credentials(tmp_path: Path) -> None:
    library, image = simple()
    with serving(guarded(library, "Basic other", lambda: "Basic")) as server:
        failure = failure_of(origin_at(server, image), server, keychain=keychain(tmp_path, server.host))
        assert "access was denied" in failure.message
        assert sent(server.requests) == [None, BASIC]


def test_reads_docker_config_only_after_401(tmp_path: Path) -> None:
    library, image = simple()
    (tmp_path / "config.json").write_text("{broken")
    keys = Keychain({"DOCKER_CONFIG": str(tmp_path)})
    with serving(library.answer) as server:
        assert fetch(origin_at(server, image), server, keychain=keys).files
    with serving(guarded(library, BASIC, lambda: "Basic")) as server:
        assert "is not JSON" in failure_of(origin_at(server, image), server, keychain=keys).message


def test_ignores_netrc(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    library, image = simple()
    netrc = tmp_path / "netrc"
    netrc.write_text(f"default login {USER} password {WORD}\n")
    netrc.chmod(0o600)
    monkeypatch.setenv("NETRC", str(netrc))
    with serving(library.answer) as server:
        assert fetch(origin_at(server, image), server).files
        assert set(sent(server.requests)) == {None}


@pytest.mark.parametrize("member", ["token", "access_token"])
def test_requests_anonymous_token_once(member: str) -> None:
    library, image = simple()
    with (
        serving(tokens(member=member, expires_in=60)) as token_server,
        serving(guarded(library, BEARER, lambda: bearer(f"{token_server.url}/t?a=b"))) as server,
    ):
        assert fetch(origin_at(server, image), server, token_server).files
        (token_request,) = token_server.requests
        assert token_request.headers["Authorization"] is None
        assert parse_qs(token_request.path.partition("?")[2]) == {
            "a": ["b"], "scope": [SCOPE], "service": ["the registry"]
        }  # fmt: skip
        assert sent(server.requests) == [None, *[BEARER] * 3]


def test_scope_defaults_to_repository() -> None:
    library, image = simple()
    with (
        serving(tokens()) as token_server,
        serving(guarded(library, BEARER, lambda: bearer(token_server.url, None))) as server,
    ):
        assert fetch(origin_at(server, image), server, token_server).files
        assert parse_qs(token_server.requests[0].path.partition("?")[2])["scope"] == [SCOPE]


def test_sends_password_only_to_token_server(tmp_path: Path) -> None:
    library, image = simple()
    with (
        serving(tokens()) as token_server,
        serving(guarded(library, BEARER, lambda: bearer(token_server.url))) as server,
    ):
        keys = keychain(tmp_path, server.host)
        assert fetch(origin_at(server, image), server, token_server, keychain=keys).files
        assert sent(token_server.requests) == [BASIC]
        assert BASIC not in sent(server.requests)


def test_exchanges_identity_token(tmp_path: Path) -> None:
    library, image = simple()
    with (
        serving(tokens(member="access_token")) as token_server,
        serving(guarded(library, BEARER, lambda: bearer(token_server.url))) as server,
    ):
        keys = keychain(tmp_path, server.host, identitytoken="secret-identity")
        assert fetch(origin_at(server, image), server, token_server, keychain=keys).files
        (token_request,) = token_server.requests
        assert (token_request.command, token_request.headers["Authorization"]) == ("POST", None)
        assert parse_qs(token_request.body.decode()) == {
            "grant_type": ["refresh_token"], "refresh_token": ["secret-identity"], "scope": [SCOPE],
            "service": ["the registry"], "client_id": ["kagent-render"],
        }  # fmt: skip


def test_renews_expired_token() -> None:
    library, image = simple()
    given: list[str] = []

    def give(request: Request) -> None:
        given.append(f"token-{len(given)}")
        tokens(given[-1])(request)

    def answer(request: Request) -> None:
        """Accept each token only once."""
        if (
            request.headers["Authorization"] == f"Bearer {given[-1] if given else ''}"
            and given[-1] not in used
        ):
            used.append(given[-1])
            library.answer(request)
        else:
            request.reply(b"{}", 401, WWW_Authenticate=bearer(token_server.url))

    used: list[str] = []
    with serving(give) as token_server, serving(answer) as server:
        assert fetch(origin_at(server, image), server, token_server).files
    assert used == ["token-0", "token-1", "token-2"]


def hang_up(request: Request) -> None:
    request.close_connection = True


REALMS = [
    "http://169.254.169.254/latest", "http://{other}/token", "file:///etc/passwd", "ftp://127.0.0.1/", "",
    "//127.0.0.1/x", "https://user:secret@127.0.0.1/x", "https://[::1/x", "gopher://127.0.0.1/", "token",
]  # fmt: skip


@pytest.mark.parametrize("realm", REALMS)
def test_rejects_insecure_realm(tmp_path: Path, realm: str) -> None:
    library, image = simple()
    with serving(tokens()) as other:
        named = realm.replace("{other}", other.host)
        with serving(guarded(library, "", lambda: bearer(named))) as server:
            keys = keychain(tmp_path, server.host, other.host)
            failure = failure_of(origin_at(server, image), server, keychain=keys)
        assert other.requests == []
    assert failure.reason is Reason.ARTIFACT_FETCH_FAILED
    assert "uses the token server" in failure.message


TOKEN_SERVERS: dict[str, tuple[Answer, str]] = {
    "denies": (lambda request: request.reply(b'{"details":"secret"}', 401), "denied access"),
    "forbids": (lambda request: request.reply(b"secret", 403), "denied access"),
    "fails": (lambda request: request.reply(b"secret", 500), "HTTP 500"),
    "redirects": (
        lambda request: request.reply(b"", 302, Location=request.path + "x"), "HTTP 302"
    ),
    "no-json": (lambda request: request.reply(b"secret"), "did not return a valid token"),
    "no-object": (lambda request: request.reply(b'["secret"]'), "did not return a valid token"),
    "no-token": (tokens(None), "did not return a valid token"),
    "number": (tokens(7), "did not return a valid token"),
    "list": (tokens([TOKEN]), "did not return a valid token"),
    "header": (tokens("secret\r\nX-Evil: 1"), "did not return a valid token"),
    "not-ascii": (tokens("secret-ü"), "did not return a valid token"),
    "huge": (lambda request: request.reply(b" " * (1 << 19)), "returned more than 256 KiB"),
    "stalls": (stall(30), "timed out"),
    "drips": (drip(b"HTTP/1.1 200 OK\r\n\r\n", b" ", 0.05, 600), "timed out"),
}  # fmt: skip


@pytest.mark.parametrize(("answer", "text"), TOKEN_SERVERS.values(), ids=TOKEN_SERVERS.keys())
def test_rejects_bad_token_response(tmp_path: Path, answer: Answer, text: str) -> None:
    library, image = simple()
    with (
        serving(answer) as token_server,
        serving(guarded(library, "", lambda: bearer(f"{token_server.url}/token"))) as server,
    ):
        keys = keychain(tmp_path, server.host)
        failure = failure_of(origin_at(server, image), server, token_server, keychain=keys)
        assert len(paths(token_server.requests)) < 6
    assert failure.reason is Reason.ARTIFACT_FETCH_FAILED
    assert text in failure.message


@pytest.mark.parametrize(
    ("answer", "text"),
    [(stall(30), "timed out"), (hang_up, "failed")],
    ids=["stalls", "hangs-up"],
)
def test_error_names_unreachable_token_server(answer: Answer, text: str) -> None:
    library, image = simple()
    with (
        serving(answer) as token_server,
        serving(guarded(library, "", lambda: bearer(token_server.url))) as server,
    ):
        failure = failure_of(origin_at(server, image), server, token_server)
        assert f"`{token_server.host}` {text}" in failure.message
