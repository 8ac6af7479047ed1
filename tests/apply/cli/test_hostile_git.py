"""Test that a hostile Git server cannot interrupt serving, fill the disk or flood the log."""

from __future__ import annotations

import json
import signal
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import pytest

from tests.apply.cli.real_server import AGENT, TIMEOUT, ServerProcess
from tests.apply.revisions.harness import Upstream
from tests.apply.shipped import ShippedSettings
from tests.polling import wait_until
from tests.postgresql import PostgreSQL
from tests.render.artifacts.git.backend import git_backend
from tests.render.artifacts.git.packs import endless_pack
from tests.render.artifacts.git.repositories import Node, git
from tests.running import EXAMPLE, tree
from tests.servers import Answer, Request, ScriptedServer, drip, serving

pytestmark = [pytest.mark.process, pytest.mark.server]


@dataclass
class Scene:
    """A server, and a Git remote whose behavior tests can replace."""

    server: ServerProcess
    upstream: Upstream
    remote: ScriptedServer
    honest: Answer
    before: int = 0

    def switch(self, answer: Answer) -> None:
        """Replace the remote's handler and trigger a poll."""
        self.remote.answer, self.before = answer, len(self.server.log_text)
        self.server.process.send_signal(signal.SIGHUP)

    def problem(self) -> str:
        return str(self.server.reply("revisions").get("problem", ""))

    def lines(self, text: str) -> list[str]:
        """Return the log lines since the last switch that contain `text`."""
        found = [json.loads(line) for line in self.server.log_text[self.before :].splitlines()]
        return [str(line) for line in found if text in str(line)]

    def serves(self) -> bool:
        """Return whether every pair serves its committed revision."""
        pairs = self.server.pairs().values()
        return len(pairs) == 3 and all(pair.get("serving") and not pair.get("problem") for pair in pairs)


@pytest.fixture(scope="module")
def scene(postgresql_server: PostgreSQL, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    place = tmp_path_factory.mktemp("hostile")
    upstream = Upstream.make(place / "served" / "r")
    upstream.git("config", "uploadpack.allowFilter", "true")
    upstream.commit(tree(EXAMPLE))
    honest = git_backend(place / "served")
    with serving(honest) as remote:
        args = ("--repo", f"{remote.url}/r", "--ref", "main", "--echo", "--poll", "3600")
        with ShippedSettings(place / "run").serve_on(postgresql_server.fresh_database(), *args) as server:
            result = Scene(server, upstream, remote, honest)
            wait_until(result.serves)
            yield result
            assert "Traceback" not in server.log_text


@pytest.fixture
def restored(scene: Scene) -> Iterator[Scene]:
    """Restore the normal remote after the test, and check that the server recovers."""
    yield scene
    scene.upstream.commit(tree(EXAMPLE))
    scene.switch(scene.honest)
    wait_until(lambda: not scene.problem() and scene.serves())


def redirect(location: str) -> Answer:
    return lambda request: request.reply(b"", 302, Location=location)


ATTACKS: dict[str, tuple[Callable[[], Answer], str]] = {
    "endless pack": (endless_pack, "256 MiB"),
    "redirect with password": (lambda: redirect("http://ann:hunter2@127.0.0.1:1/r"), "Git reported"),
}


@pytest.mark.parametrize("case", ATTACKS)
def test_attack_is_reported_once_and_serving_continues(case: str, restored: Scene) -> None:
    attack, expected = ATTACKS[case]
    answer = attack()
    restored.switch(answer)
    wait_until(lambda: bool(restored.problem()))
    assert expected in restored.problem()
    assert restored.serves()
    wait_until(lambda: bool(restored.lines(expected)))  # The problem is logged after it is published.
    assert len(restored.lines(expected)) == 1
    assert "hunter2" not in restored.server.log_text


def commit_of(upstream: Upstream, entries: bytes) -> None:
    """Commit raw tree entries, bypassing Git's validation."""
    result = upstream.git("hash-object", "-t", "tree", "-w", "--literally", "--stdin", stdin=entries)
    text = f"tree {result}\nauthor t <t> 0 +0000\ncommitter t <t> 0 +0000\n\nx\n".encode()
    commit = upstream.git("hash-object", "-t", "commit", "-w", "--literally", "--stdin", stdin=text)
    upstream.git("update-ref", "refs/heads/main", commit)


def commit_unsafe_paths(upstream: Upstream) -> None:
    """Commit the example with path traversal names and a symlink loop."""
    upstream.commit({**tree(EXAMPLE), "a/b": Node(b"../b/a", "link"), "b/a": Node(b"../a/b", "link")})
    root = upstream.git("rev-parse", "main^{tree}")
    data = git(upstream.directory, "cat-file", "tree", root)
    out = bytes.fromhex(upstream.git("rev-parse", "main:rendered"))
    names = (b"..", b".", b"../../etc", b".git", b"a\\..\\b", b"\xff\xfe")
    commit_of(upstream, data + b"".join(b"40000 %b\0%b" % (name, out) for name in names))


def test_unrelated_files_are_ignored(restored: Scene) -> None:
    commit_unsafe_paths(restored.upstream)
    wanted = restored.upstream.tip()
    restored.switch(restored.honest)
    wait_until(
        lambda: {pair["commit"] for pair in restored.server.pairs().values()}, lambda seen: seen == {wanted}
    )
    assert restored.serves()
    assert not restored.problem()


def test_slow_remote_blocks_neither_requests_nor_shutdown(scene: Scene) -> None:
    """This test stops the shared server, so it must come last."""
    requested = threading.Event()
    slow = drip(b"HTTP/1.1 200 OK\r\nX-Slow: ", b"0", 0.2, 1500)

    def answer(request: Request) -> None:
        requested.set()
        slow(request)

    scene.switch(answer)
    assert requested.wait(TIMEOUT)
    result = scene.server.reply("create", *AGENT, "--request-id", "slow")["agentInstance"]
    assert result["state"].endswith("READY")
    assert scene.serves()
    assert scene.server.end(signal.SIGTERM) == 0
