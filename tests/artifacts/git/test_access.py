"""Test credentials, TLS and proxies for Git over HTTP."""

from __future__ import annotations

import select
import socket
import ssl
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
import trustme
from syrupy.assertion import SnapshotAssertion

from kagent_render.diagnostics.reasons import Reason
from kagent_render.git.credentials import GitCredentials, find_credentials
from kagent_render.git.errors import GitFetchError
from tests.artifacts.git.backend import git_backend
from tests.artifacts.git.fetching import SHORT_RETRY, fetch, fetch_error
from tests.artifacts.git.packs import Objects, packfile, speaking
from tests.artifacts.git.repositories import Repository, make_repository
from tests.artifacts.messages import describe
from tests.servers import Answer, Request, ScriptedServer, serving
from tests.support import find_program

VALID = Objects()
COMMIT_ID = VALID.add_files({"a": b"honest"})
VALID_HANDLER = speaking(packfile(VALID.pack))
LOGIN = "reader:secret-of-the-user"

Settings = pytest.MonkeyPatch


@pytest.fixture
def repository(tmp_path: Path) -> Repository:
    return make_repository(tmp_path / "served" / "r", {"a": b"private"})


@pytest.fixture
def private(repository: Repository) -> Iterator[ScriptedServer]:
    """Start a Git server that requires Basic authentication."""
    with serving(git_backend(repository.directory.parent, login=LOGIN)) as server:
        yield server


def helper(directory: Path, script: str) -> None:
    """Install `script` as the user's credential helper."""
    find_program("git")  # helpers are run through `git`
    location = directory / "helper"
    location.write_text(f"#!/bin/sh\n{script}\n")
    location.chmod(0o755)
    (directory / "gitconfig").write_text(f"[credential]\n\thelper = {location}\n")


def answering(login: str) -> str:
    user, _, password = login.partition(":")
    return f'[ "$1" = get ] && grep -q host=127.0.0.1 && echo username={user} && echo password={password}'


@pytest.mark.server
def test_uses_credential_helper(private: ScriptedServer, repository: Repository, tmp_path: Path) -> None:
    helper(tmp_path, answering(LOGIN))
    assert fetch(f"{private.url}/r", repository.commits[0]).files["a"].data == b"private"


@pytest.mark.server
def test_uses_netrc(
    private: ScriptedServer, repository: Repository, tmp_path: Path, no_settings: Settings
) -> None:
    user, _, password = LOGIN.partition(":")
    for location in (tmp_path / ".netrc", tmp_path / "elsewhere"):
        location.write_text(f"machine 127.0.0.1 login {user} password {password}\n")
        assert fetch(f"{private.url}/r", repository.commits[0]).files
        location.rename(tmp_path / "elsewhere")
        no_settings.setenv("NETRC", str(tmp_path / "elsewhere"))


@pytest.mark.server
@pytest.mark.parametrize("login", [None, "reader:secret-but-wrong"], ids=["missing", "wrong"])
def test_reports_missing_or_wrong_credentials(
    login: str | None,
    private: ScriptedServer,
    repository: Repository,
    tmp_path: Path,
    snapshot: SnapshotAssertion,
) -> None:
    if login:
        helper(tmp_path, answering(login))
    error = fetch_error(f"{private.url}/r", repository.commits[0])
    assert error.reason is Reason.ARTIFACT_FETCH_FAILED
    assert describe(error) == snapshot


def test_helper_is_not_run_without_401(tmp_path: Path) -> None:
    helper(tmp_path, f"touch {tmp_path}/asked")
    with serving(VALID_HANDLER) as server:
        assert fetch(server.url, COMMIT_ID).files
    assert not (tmp_path / "asked").exists()


def test_helper_is_never_asked_to_store_or_erase(tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    helper(tmp_path, f'echo "$1" >> {tmp_path}/calls; {answering("a:b")}')
    with serving(lambda request: request.reply(b"", 401)) as server:
        assert describe(fetch_error(server.url, COMMIT_ID)) == snapshot
    assert (tmp_path / "calls").read_text().split() == ["get", "get"]  # the second is for an unknown host


def test_password_may_contain_special_characters(tmp_path: Path) -> None:
    password = "a=b \u2028\x0b\x1c:/@"
    helper(tmp_path, f"[ $1 = get ] && printf 'username=u\\npassword=%s\\n' '{password}'")
    assert find_credentials("https://git.example.com/r", 5) == GitCredentials("u", password)


def test_reports_unsupported_authentication_scheme(snapshot: SnapshotAssertion) -> None:
    with serving(lambda request: request.reply(b"", 401, WWW_Authenticate="Negotiate")) as server:
        assert describe(fetch_error(server.url, COMMIT_ID)) == snapshot


ENVIRONMENT = {
    "GIT_DIR": "/nowhere",
    "GIT_WORK_TREE": "/nowhere",
    "GIT_INDEX_FILE": "/nowhere",
    "GIT_OBJECT_DIRECTORY": "/nowhere",
    "GIT_PREFIX": "x/",
    "GIT_ASKPASS": "/bin/false",
    "SSH_ASKPASS": "/bin/false",
    "GIT_TRACE": "1",
}


def test_helper_runs_outside_repository_without_prompts(tmp_path: Path, no_settings: Settings) -> None:
    for name, value in ENVIRONMENT.items():
        no_settings.setenv(name, value)
    no_settings.setenv("GIT_CONFIG_COUNT", "0")
    no_settings.chdir(tmp_path)
    helper(tmp_path, f"env > {tmp_path}/environment; pwd > {tmp_path}/cwd")
    assert find_credentials("https://git.example.com/r", 5) is None
    seen = dict(line.partition("=")[::2] for line in (tmp_path / "environment").read_text().splitlines())
    left = {name: seen[name] for name in ENVIRONMENT if name in seen and name != "GIT_PREFIX"}
    assert left == {"GIT_ASKPASS": "", "SSH_ASKPASS": ""}
    assert seen["GIT_TERMINAL_PROMPT"] == "0"
    assert seen["GIT_CONFIG_COUNT"] == "0"
    assert (tmp_path / "cwd").read_text() == "/\n"


def test_ignores_helpers_of_current_repository(tmp_path: Path, no_settings: Settings) -> None:
    hostile = make_repository(tmp_path / "hostile")
    hostile.git("config", "credential.helper", f"!touch {tmp_path}/ran;")
    no_settings.chdir(hostile.directory)
    no_settings.setenv("GIT_DIR", str(hostile.directory))
    assert find_credentials("https://git.example.com/r", 5) is None
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize("script", ["exec sleep 60", "sleep 60 & wait", "yes | cat", "exit 1", "kill $$"])
def test_ignores_failing_or_hanging_helper(script: str, tmp_path: Path) -> None:
    helper(tmp_path, script)
    started = time.monotonic()
    assert find_credentials("https://git.example.com/r", 0.5) is None
    assert time.monotonic() - started < 30  # the hanging helpers take 60 seconds


def test_ignores_broken_git_executable(tmp_path: Path, no_settings: Settings) -> None:
    (tmp_path / "git").write_bytes(b"\x7fnot a program")
    (tmp_path / "git").chmod(0o755)
    no_settings.setenv("PATH", str(tmp_path))
    assert find_credentials("https://git.example.com/r", 5) is None


def test_helper_receives_decoded_path(tmp_path: Path) -> None:
    helper(tmp_path, f"cat > {tmp_path}/question")
    with (tmp_path / "gitconfig").open("a") as config:
        config.write("\tuseHttpPath = true\n")
    find_credentials("https://git.example.com:8443/team%20a/r.git", 5)
    question = (tmp_path / "question").read_text().splitlines()
    assert question == ["protocol=https", "host=git.example.com:8443", "path=team a/r.git"]


@pytest.mark.parametrize(
    "url",
    [
        "https://git.example.com/a%0ahost=other.example.com",
        "https://git.example.com/a%0d",
        "https://git.example.com/%00",
    ],
)
def test_url_cannot_inject_another_host(url: str, tmp_path: Path) -> None:
    helper(tmp_path, f"touch {tmp_path}/asked")
    assert find_credentials(url, 5) is None
    assert not (tmp_path / "asked").exists()


NETRC = {
    "user": ("machine git.example.com login a password b", GitCredentials("a", "b")),
    "another-host": ("machine other.example.com login a password b", None),
    "default": ("default login a password b", None),
    "empty": ("", None),
}


@pytest.mark.parametrize(("text", "found"), NETRC.values(), ids=NETRC)
def test_netrc_matches_only_exact_host(
    text: str, found: GitCredentials | None, tmp_path: Path, no_settings: Settings
) -> None:
    no_settings.setenv("PATH", str(tmp_path))  # hide `git`, so that no helper runs
    (tmp_path / ".netrc").write_text(text)
    assert find_credentials("https://git.example.com/r", 5) == found


@pytest.mark.parametrize("data", [b"machine x secret y", b"\xff\xfe secret", b"nonsense secret", b'"secret'])
def test_netrc_error_does_not_leak_content(data: bytes, tmp_path: Path) -> None:
    (tmp_path / ".netrc").write_bytes(data)
    with pytest.raises(GitFetchError) as raised:
        find_credentials("https://git.example.com/r", 5)
    assert "netrc" in raised.value.message
    assert "secret" not in f"{raised.value.message}{raised.value.hint}"


def test_repr_hides_credentials() -> None:
    assert "secret" not in repr(GitCredentials("secret-user", "secret"))


def require_login(seen: list[tuple[str, str | None]], then: Answer) -> Answer:
    """Return a handler that requires credentials and records them in `seen`."""

    def answer(request: Request) -> None:
        given = request.headers.get("Authorization")
        seen.append((request.headers["Host"], given))
        if given is None:
            request.reply(b"", 401, WWW_Authenticate="Basic")
        else:
            then(request)

    return answer


def test_credentials_are_not_sent_to_redirect_target(tmp_path: Path) -> None:
    seen: list[tuple[str, str | None]] = []
    helper(tmp_path, answering("a:b"))

    def remember(request: Request) -> None:
        seen.append((request.headers["Host"], request.headers.get("Authorization")))
        VALID_HANDLER(request)

    with serving(remember) as other:

        def redirect(request: Request) -> None:
            request.reply(b"", 301, Location=f"{other.url}{request.path}")

        with serving(require_login(seen, redirect)) as first:
            assert fetch(f"{first.url}/r", COMMIT_ID).files
    assert [given is not None for _, given in seen] == [False, True, False, False]
    assert [host == first.host for host, _ in seen] == [True, True, False, False]


def test_credentials_are_reused_for_later_requests(tmp_path: Path) -> None:
    seen: list[tuple[str, str | None]] = []
    helper(tmp_path, answering("a:b"))
    with serving(require_login(seen, VALID_HANDLER)) as server:
        assert fetch(server.url, COMMIT_ID).files
    assert [given is not None for _, given in seen] == [False, True, True]


@pytest.fixture(scope="module")
def authority() -> trustme.CA:
    return trustme.CA()


@pytest.fixture
def encrypted(authority: trustme.CA, repository: Repository) -> Iterator[ScriptedServer]:
    """Start an HTTPS Git server whose CA is not trusted by default."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    with serving(git_backend(repository.directory.parent), context) as server:
        yield server


@pytest.mark.server
@pytest.mark.parametrize("variable", ["GIT_SSL_CAINFO", "SSL_CERT_FILE"])
def test_trusts_ca_from_environment(
    variable: str,
    encrypted: ScriptedServer,
    authority: trustme.CA,
    repository: Repository,
    tmp_path: Path,
    no_settings: Settings,
) -> None:
    authority.cert_pem.write_to_path(str(tmp_path / "ca.pem"))
    no_settings.setenv(variable, str(tmp_path / "ca.pem"))
    assert fetch(f"{encrypted.url}/r", repository.commits[0]).files


@pytest.mark.server
def test_rejects_unknown_ca(
    encrypted: ScriptedServer, repository: Repository, no_settings: Settings, snapshot: SnapshotAssertion
) -> None:
    no_settings.setenv("GIT_SSL_NO_VERIFY", "1")
    error = fetch_error(f"{encrypted.url}/r", repository.commits[0])
    assert describe(error) == snapshot


@pytest.mark.parametrize("content", [None, b"no certificates"])
def test_reports_invalid_ca_file(
    content: bytes | None, tmp_path: Path, no_settings: Settings, snapshot: SnapshotAssertion
) -> None:
    if content is not None:
        (tmp_path / "ca.pem").write_bytes(content)
    no_settings.setenv("GIT_SSL_CAINFO", str(tmp_path / "ca.pem"))
    error = fetch_error("https://127.0.0.1:9/r", COMMIT_ID, timeouts=SHORT_RETRY)
    assert describe(error) == snapshot


def test_reports_server_without_tls(snapshot: SnapshotAssertion) -> None:
    with serving(VALID_HANDLER) as server:
        error = fetch_error(server.url.replace("http:", "https:"), COMMIT_ID, timeouts=SHORT_RETRY)
    assert describe(error) == snapshot


def test_rejects_redirect_from_https_to_http(
    authority: trustme.CA, tmp_path: Path, no_settings: Settings
) -> None:
    authority.cert_pem.write_to_path(str(tmp_path / "ca.pem"))
    no_settings.setenv("GIT_SSL_CAINFO", str(tmp_path / "ca.pem"))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    with serving(VALID_HANDLER) as plain:

        def redirect(request: Request) -> None:
            request.reply(b"", 302, Location=f"{plain.url}{request.path}")

        with serving(redirect, context) as server:
            assert "from HTTPS to plain HTTP" in fetch_error(server.url, COMMIT_ID).message
    assert not plain.requests


def test_uses_proxy_from_environment(no_settings: Settings) -> None:
    seen: list[tuple[str, str | None]] = []

    def proxy(request: Request) -> None:
        seen.append((request.path, request.headers.get("Proxy-Authorization")))
        VALID_HANDLER(request)

    with serving(proxy) as server:
        no_settings.setenv("http_proxy", server.url.replace("://", "://user:p%40ss@"))
        assert fetch("http://git.example.invalid/r", COMMIT_ID).files
        no_settings.setenv("no_proxy", "git.example.invalid")
        assert (
            "connection failed"
            in fetch_error("http://git.example.invalid/r", COMMIT_ID, timeouts=SHORT_RETRY).message
        )
    assert seen[0] == ("http://git.example.invalid/r/info/refs?service=git-upload-pack", "Basic dXNlcjpwQHNz")
    assert len(seen) == 2


def tunnel(request: Request) -> None:
    """Handle a CONNECT request by relaying bytes until either side closes."""
    host, _, port = request.path.partition(":")
    with socket.create_connection((host, int(port))) as server:
        request.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
        sides = {server: request.connection, request.connection: server}
        running = True
        while running:
            for side in select.select(sides, [], [])[0]:
                piece = side.recv(1 << 16)
                sides[side].sendall(piece)
                running = running and bool(piece)
    request.close_connection = True


@pytest.mark.server
def test_tunnels_https_through_proxy(
    encrypted: ScriptedServer,
    authority: trustme.CA,
    repository: Repository,
    tmp_path: Path,
    no_settings: Settings,
) -> None:
    authority.cert_pem.write_to_path(str(tmp_path / "ca.pem"))
    no_settings.setenv("GIT_SSL_CAINFO", str(tmp_path / "ca.pem"))
    with serving(tunnel) as proxy:
        no_settings.setenv("https_proxy", proxy.url)
        assert fetch(f"{encrypted.url}/r", repository.commits[0]).files
        assert [request.command for request in proxy.requests] == ["CONNECT"]
        no_settings.delenv("GIT_SSL_CAINFO")
        assert (
            "certificate is not trusted" in fetch_error(f"{encrypted.url}/r", repository.commits[0]).message
        )


PROXIES = {
    "dead": "http://127.0.0.1:9",
    "socks": "socks5://user:secret@127.0.0.1:9",
    "bad-port": "http://127.0.0.1:port",
    "bad-host": "http://[::1",
}


@pytest.mark.parametrize("proxy", PROXIES.values(), ids=PROXIES)
def test_reports_unusable_proxy(proxy: str, no_settings: Settings, snapshot: SnapshotAssertion) -> None:
    no_settings.setenv("http_proxy", proxy)
    assert describe(fetch_error("http://git.example.invalid/r", COMMIT_ID, timeouts=SHORT_RETRY)) == snapshot


@pytest.mark.server
def test_applies_git_rewrite_proxy_and_ca_settings(
    encrypted: ScriptedServer, authority: trustme.CA, repository: Repository, tmp_path: Path
) -> None:
    authority.cert_pem.write_to_path(str(tmp_path / "ca.pem"))
    with serving(tunnel) as proxy:
        (tmp_path / "gitconfig").write_text(
            '[url "https://shorter.invalid/"]\ninsteadOf = https://git.invalid/\n'
            f'[url "{encrypted.url}/"]\ninsteadOf = https://git.invalid/team/\n'
            f'[http "{encrypted.url}"]\nproxy = {proxy.url}\nsslCAInfo = ~/ca.pem\n'
            "[http]\nproxy = http://127.0.0.1:9\n"
        )
        assert fetch("https://git.invalid/team/r", repository.commits[0]).files
        assert proxy.requests


def test_empty_git_proxy_overrides_environment(tmp_path: Path, no_settings: Settings) -> None:
    no_settings.setenv("http_proxy", "http://127.0.0.1:9")
    (tmp_path / "gitconfig").write_text("[http]\nproxy =\n")
    with serving(VALID_HANDLER) as server:
        assert fetch(server.url, COMMIT_ID).files


def test_error_names_ignored_git_settings(tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    (tmp_path / "gitconfig").write_text(
        '[url "git@host:"]\ninsteadOf = http://\n[http]\nextraHeader = a: b\n'
    )
    with serving(lambda request: request.reply(status=401)) as server:
        assert describe(fetch_error(server.url, COMMIT_ID)) == snapshot
