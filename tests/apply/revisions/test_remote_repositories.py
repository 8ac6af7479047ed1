"""Test the index against a real Git HTTP server, with protocol versions 0 and 2."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from kagent_render.git.remote import RemoteRepository
from kagent_render.net import FetchContext, SizeLimits, Timeouts
from tests.apply.revisions.harness import PAIRS, IndexHarness, Upstream, edition, lock_of
from tests.artifacts.git.backend import git_backend
from tests.artifacts.git.conftest import no_settings
from tests.artifacts.git.test_access import answering, helper
from tests.servers import Answer, Request, ScriptedServer, serving, stall

pytestmark = pytest.mark.server

LOGIN = "reader:secret-of-the-user"
TIMEOUTS = Timeouts(retry_window=0.05, retry_delay=0.02)
QUICK = Timeouts(connect=0.3, read=0.3, headers=0.4, body=0.4, retry_window=0.05, retry_delay=0.02)

__all__ = ["no_settings"]


def upstream_in(tmp_path: Path, object_format: str = "sha1") -> Upstream:
    return Upstream.make(tmp_path / "served" / "r", object_format)


def remote(url: str, location: Path, ref: str = "main", context: FetchContext | None = None) -> IndexHarness:
    return IndexHarness(
        RemoteRepository(f"{url}/r", ref, context or FetchContext(timeouts=TIMEOUTS)), location
    )


@contextmanager
def served_by(
    upstream: Upstream, *, version_2: bool = True, login: str | None = None
) -> Iterator[ScriptedServer]:
    with serving(git_backend(upstream.directory.parent, version_2=version_2, login=login)) as server:
        yield server


def sizes(server: ScriptedServer) -> list[int]:
    """Return the body size of each POST request so far."""
    return [len(request.body) for request in server.requests if request.command == "POST"]


KINDS = {
    "version 2": (True, "sha1", ()),
    "version 2, partial": (True, "sha1", ("allowFilter",)),
    "version 2, partial, sha256": (True, "sha256", ("allowFilter",)),
    "version 0": (False, "sha1", ()),
    "version 0, any object": (False, "sha1", ("allowAnySHA1InWant",)),
}


@pytest.mark.parametrize("kind", KINDS)
def test_follows_commits(kind: str, tmp_path: Path) -> None:
    version_2, object_format, granted = KINDS[kind]
    upstream = upstream_in(tmp_path, object_format)
    for name in granted:
        upstream.git("config", f"uploadpack.{name}", "true")
    editions = [edition(number) for number in (1, 2, 3)]
    first = upstream.commit(editions[0])
    with served_by(upstream, version_2=version_2) as server:
        running = remote(server.url, tmp_path / "cache").refresh()
        assert (running.index.problem(), running.serving(*editions)) == ("", dict.fromkeys(PAIRS, 0))
        upstream.commit({"README": b"other"})
        upstream.commit({**editions[1], lock_of("researcher"): b"broken"})
        expected = {"coordinator": 1, "researcher": None, "reviewer": 1}
        assert running.refresh().serving(*editions) == expected
        upstream.commit({**editions[2], lock_of("reviewer"): b"broken"})
        expected = {"coordinator": 2, "researcher": 2, "reviewer": 1}
        assert running.refresh().serving(*editions) == expected
        fresh = remote(server.url, tmp_path / "fresh").refresh()
        assert (fresh.index.problem(), fresh.serving(*editions)) == ("", expected)
        upstream.git("update-ref", "refs/heads/main", first)
        assert running.refresh().serving(*editions) == dict.fromkeys(PAIRS, 0)
        upstream.commit(editions[1], parent=None)
        assert running.refresh().serving(*editions) == dict.fromkeys(PAIRS, 1)
        assert running.index.problem() == ""


def test_unchanged_ref_fetches_no_objects(tmp_path: Path) -> None:
    upstream = upstream_in(tmp_path)
    upstream.git("config", "uploadpack.allowFilter", "true")
    upstream.commit(edition(1))
    with served_by(upstream) as server:
        running = remote(server.url, tmp_path / "cache").refresh()
        before = len(sizes(server))
        running.refresh()
        assert len(sizes(server)) == before + 1  # Only the ref listing.


def test_fetches_only_changed_objects(tmp_path: Path) -> None:
    upstream = upstream_in(tmp_path)
    upstream.git("config", "uploadpack.allowFilter", "true")
    upstream.commit(edition(1))
    with served_by(upstream) as server:
        running = remote(server.url, tmp_path / "cache").refresh()
        assert running.serving(edition(1)) == dict.fromkeys(PAIRS, 0)
        changed = {path: data for path, data in edition(2).items() if "incident-reviewer/" in path}
        retained = {path: data for path, data in edition(1).items() if "incident-reviewer/" not in path}
        upstream.commit({**retained, **changed})
        assert running.refresh().serving(edition(1), edition(2))["reviewer"] == 1
        trees, files = (request.body for request in server.requests[-2:])
        assert trees.count(b"have ") == trees.count(b"want ") == 1
        assert files.count(b"want ") == 2  # The lock and its manifest.


@pytest.mark.parametrize("ref", ["HEAD", "main", "refs/heads/main", "v1", "refs/tags/v1", "light"])
@pytest.mark.parametrize("version_2", [True, False])
def test_resolves_ref(ref: str, version_2: bool, tmp_path: Path) -> None:
    upstream = upstream_in(tmp_path)
    newest = upstream.commit(edition(1))
    upstream.git("-c", "user.name=t", "-c", "user.email=t@example.com", "tag", "-am", "x", "v1", "main")
    upstream.git("tag", "light", "main")
    with served_by(upstream, version_2=version_2) as server:
        running = remote(server.url, tmp_path / "cache", ref).refresh()
        assert (running.index.problem(), running.index.commit) == ("", newest)
        assert running.serving(edition(1)) == dict.fromkeys(PAIRS, 0)


def test_recovers_after_server_outage(tmp_path: Path) -> None:
    upstream = upstream_in(tmp_path)
    upstream.commit(edition(1))
    with served_by(upstream) as server:
        running = remote(server.url, tmp_path / "cache").refresh()
        honest = server.answer
        upstream.commit(edition(2))
        server.answer = lambda request: request.reply(b"down", 503)
        assert running.refresh().serving(edition(1)) == dict.fromkeys(PAIRS, 0)
        assert "HTTP 503" in running.index.problem()
        restarted = remote(server.url, tmp_path / "cache").refresh()
        assert restarted.serving(edition(1)) == dict.fromkeys(PAIRS, 0)
        server.answer = honest
        for served in (running, restarted):
            assert served.refresh().serving(edition(1), edition(2)) == dict.fromkeys(PAIRS, 1)
            assert served.index.problem() == ""
    restarted = remote(server.url, tmp_path / "cache").refresh()
    assert restarted.serving(edition(1), edition(2)) == dict.fromkeys(PAIRS, 1)
    assert "the connection failed" in restarted.index.problem()


def cut_off(honest: Answer) -> Answer:
    """Wrap a handler so that pack responses are truncated."""

    def answer(request: Request) -> None:
        if request.command == "POST" and b"want" in request.body:
            request.reply(b"0008NAK\n", length=99_999, Content_Type="application/x-git-upload-pack-result")
        else:
            honest(request)

    return answer


HOSTILE: dict[str, Answer] = {
    "a web page": lambda request: request.reply(b"<html>", Content_Type="text/html"),
    "no repository": lambda request: request.reply(b"", 404),
    "another protocol": lambda request: request.reply(
        b"ffff", Content_Type="application/x-git-upload-pack-advertisement"
    ),
    "silence": stall(2),
    "denied": lambda request: request.reply(b"", 403),
    "elsewhere": lambda request: request.reply(b"", 302, Location="http://127.0.0.1:1/x"),
}


@pytest.mark.parametrize("case", [*HOSTILE, "cut off"])
def test_keeps_serving_when_server_misbehaves(case: str, tmp_path: Path) -> None:
    upstream = upstream_in(tmp_path)
    upstream.commit(edition(1))
    with served_by(upstream) as server:
        context = FetchContext(timeouts=QUICK if case == "silence" else TIMEOUTS)
        first = remote(server.url, tmp_path / "cache").refresh()
        upstream.commit(edition(2))
        server.answer = HOSTILE.get(case) or cut_off(server.answer)
        for running in (first, remote(server.url, tmp_path / "cache", context=context)):
            assert running.refresh().serving(edition(1)) == dict.fromkeys(PAIRS, 0)
            assert running.index.problem().startswith("`main` of `http://127.0.0.1:")
            assert running.index.problem().isprintable()


def test_reports_deleted_ref(tmp_path: Path) -> None:
    upstream = upstream_in(tmp_path)
    upstream.commit(edition(1))
    with served_by(upstream) as server:
        running = remote(server.url, tmp_path / "cache").refresh()
        upstream.git("update-ref", "-d", "refs/heads/main")
        assert running.refresh().serving(edition(1)) == dict.fromkeys(PAIRS, 0)
        assert running.index.problem() == f"`main` of `{server.url}/r` does not exist"


def test_uses_git_credential_helper_without_leaking_secrets(tmp_path: Path) -> None:
    upstream = upstream_in(tmp_path)
    upstream.commit(edition(1))
    with served_by(upstream, login=LOGIN) as server:
        running = remote(server.url, tmp_path / "cache").refresh()
        assert "requires credentials" in running.index.problem()
        helper(tmp_path, answering("reader:wrong-secret"))
        assert "rejected the credentials" in running.refresh().index.problem()
        helper(tmp_path, answering(LOGIN))
        assert running.refresh().serving(edition(1)) == dict.fromkeys(PAIRS, 0)
        assert running.index.problem() == ""
        assert "secret" not in repr(running.events)


def test_rejects_oversized_repository(tmp_path: Path) -> None:
    upstream = upstream_in(tmp_path)
    upstream.commit({**edition(1), "large": bytes(range(256)) * 40_000, "noise": str(hash("x")).encode()})
    context = FetchContext(SizeLimits(content=1 << 20, archive=1 << 20), TIMEOUTS)
    with served_by(upstream) as server:
        running = remote(server.url, tmp_path / "cache", context=context).refresh()
        assert "larger than 1 MiB" in running.index.problem()
        upstream.git("config", "uploadpack.allowFilter", "true")
        assert running.refresh().serving(edition(1)) == dict.fromkeys(PAIRS, 0)
