"""Test that a hostile Git server cannot interrupt serving, exhaust memory or flood the log."""

from __future__ import annotations

import itertools
import json
import re
import signal
import threading
import zlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.apply.cli.real_server import AGENT, TIMEOUT, V1_EXAMPLE, ServerProcess, running, wait_for
from tests.apply.revisions.harness import Upstream, lock_of
from tests.artifacts.git.backend import git_backend
from tests.artifacts.git.packs import (
    BLOB,
    ID_DELTA,
    TREE,
    Objects,
    capabilities,
    entry,
    number,
    object_id,
    pack_of,
    packfile,
    pkt,
    speaking,
)
from tests.artifacts.git.repositories import Node, git
from tests.running import tree
from tests.servers import Answer, Request, ScriptedServer, drip, serving

pytestmark = pytest.mark.process

MIB = 1 << 20
MAX_MEMORY = 600 * MIB
"""The memory limit: a 256 MiB response, its decoded objects, and the server's baseline."""

ADVERTISED = "application/x-git-upload-pack-advertisement"
RESULT = "application/x-git-upload-pack-result"
HEAD = b"HTTP/1.1 200 OK\r\nContent-Type: %b\r\nTransfer-Encoding: chunked\r\n\r\n"
OTHER = Objects()
COMMIT_ID = OTHER.add_files({"a": b"1"})


@dataclass
class Scene:
    """A server, and a Git remote whose behavior tests can replace."""

    server: ServerProcess
    upstream: Upstream
    remote: ScriptedServer
    honest: Answer
    before: int = 0

    def switch(self, answer: Answer) -> None:
        """Replace the remote's handler, reset the peak memory counter and trigger a poll."""
        Path(f"/proc/{self.server.process.pid}/clear_refs").write_text("5")
        self.remote.answer, self.before = answer, len(self.server.log_text)
        self.server.process.send_signal(signal.SIGHUP)

    def problem(self) -> str:
        return str(self.server.reply("revisions").get("problem", ""))

    def lines(self, text: str) -> list[str]:
        """Return the log lines since the last switch that contain `text`."""
        found = [json.loads(line) for line in self.server.log_text[self.before :].splitlines()]
        return [str(line) for line in found if text in str(line)]

    def peak_memory(self) -> int:
        """Return the peak memory use since the last switch, in bytes."""
        status = Path(f"/proc/{self.server.process.pid}/status").read_text()
        match = re.search(r"VmHWM:\s+(\d+) kB", status)
        assert match is not None
        return int(match[1]) << 10

    def serves(self) -> bool:
        """Return whether every pair serves its committed revision."""
        pairs = self.server.pairs().values()
        return len(pairs) == 3 and all(pair.get("serving") and not pair.get("problem") for pair in pairs)


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    place = tmp_path_factory.mktemp("hostile")
    upstream = Upstream.make(place / "served" / "r")
    upstream.git("config", "uploadpack.allowFilter", "true")
    upstream.commit(tree(V1_EXAMPLE))
    honest = git_backend(place / "served")
    with serving(honest) as remote:
        args = ("--repo", f"{remote.url}/r", "--ref", "main", "--echo", "--poll", "3600")
        with running(place / "run", *args) as server:
            result = Scene(server, upstream, remote, honest)
            wait_for(result.serves)
            yield result
            assert "Traceback" not in server.log_text


@pytest.fixture
def restored(scene: Scene) -> Iterator[Scene]:
    """Restore the normal remote after the test, and check that the server recovers."""
    yield scene
    scene.upstream.commit(tree(V1_EXAMPLE))
    scene.switch(scene.honest)
    wait_for(lambda: not scene.problem() and scene.serves())


def ref_line() -> bytes:
    return pkt(f"{COMMIT_ID} refs/heads/main\n".encode())


def redirect(location: str) -> Answer:
    return lambda request: request.reply(b"", 302, Location=location)


def protocol_v2(answer: Answer) -> Answer:
    """Advertise protocol version 2, and use `answer` for all ref and object requests."""
    return lambda request: (
        answer(request)
        if request.command == "POST"
        else request.reply(capabilities(), Content_Type=ADVERTISED)
    )


def endless(method: str, kind: str, first: bytes, piece: Callable[[int], bytes]) -> Answer:
    """Stream an endless response to one HTTP method, calling `piece` for each chunk."""

    def answer(request: Request) -> None:
        if request.command != method:
            request.reply(capabilities(), Content_Type=ADVERTISED)
            return
        request.wfile.write(HEAD % kind.encode())
        try:
            for data in itertools.chain([first], map(piece, itertools.count())):
                request.wfile.write(b"%x\r\n%b\r\n" % (len(data), data))
        except OSError:
            request.close_connection = True

    return answer


def objects(answer: Answer) -> Answer:
    """Answer ref requests normally, and use `answer` for object requests."""
    refs = ref_line() + b"0000"

    def both(request: Request) -> None:
        if b"ls-refs" in request.body:
            request.reply(refs, Content_Type=RESULT)
        else:
            answer(request)

    return both


def many(line: bytes) -> Callable[[int], bytes]:
    """Return a function that generates batches of 1,000 unique lines."""
    return lambda at: pkt(*(line % (at * 1000 + number) for number in range(1000)))


def large(band: bytes) -> Callable[[int], bytes]:
    piece = pkt(*[band + bytes(65_000)] * 10)
    return lambda _: piece


def tree_bomb(count: int) -> bytes:
    """Build a small pack whose deltas expand to many copies of a large tree."""
    base = b"".join(b"100644 %09d\0" % number + bytes(20) for number in range(1_000_000))
    name = bytes.fromhex(object_id(TREE, base))
    copies = [entry(ID_DELTA, copy_delta(len(base), b"%06d" % number), base=name) for number in range(count)]
    return pack_of(*OTHER.entries, entry(TREE, base), *copies)


def copy_delta(size: int, added: bytes) -> bytes:
    """Build a delta that copies its whole base and appends bytes."""
    parts = [(at, min(0xFFFFFF, size - at)) for at in range(0, size, 0xFFFFFF)]
    copies = (b"\xff" + at.to_bytes(4, "little") + length.to_bytes(3, "little") for at, length in parts)
    return number(size) + number(size + len(added)) + b"".join(copies) + bytes([len(added)]) + added


def blob_bomb() -> bytes:
    """Build a small pack with a blob of zeros that exceeds the size limit."""
    return pack_of(*OTHER.entries, entry(BLOB, bytes(130 * MIB)))


ATTACKS: dict[str, tuple[Callable[[], Answer], str]] = {
    "endless pack": (lambda: objects(endless("POST", RESULT, pkt(b"packfile\n"), large(b"\1"))), "256 MiB"),
    "endless progress": (
        lambda: objects(endless("POST", RESULT, pkt(b"packfile\n"), large(b"\2"))),
        "256 MiB",
    ),
    "endless history": (
        lambda: objects(
            endless("POST", RESULT, pkt(b"shallow-info\n"), many(b"shallow %040x" + b" " * 9000))
        ),
        "256 MiB",
    ),
    "endless refs": (
        lambda: endless("POST", RESULT, ref_line(), many(b"%040x refs/heads/main-and-more")),
        "16 MiB",
    ),
    "endless v0 refs": (
        lambda: endless("GET", ADVERTISED, pkt(b"0" * 40 + b" HEAD\0shallow\n"), many(b"%040x refs/heads/x")),
        "16 MiB",
    ),
    "endless capabilities": (
        lambda: endless("GET", ADVERTISED, pkt(b"version 2\n"), many(b"agent-%d=" + b"x" * 900)),
        "16 MiB",
    ),
    "malformed ref": (lambda: speaking(pkt(b"packfile\n") + b"0000"), "protocol"),
    "tree bomb": (lambda: objects(speaking(packfile(tree_bomb(15)))), "64 MiB"),
    "blob bomb": (lambda: objects(speaking(packfile(blob_bomb()))), "128 MiB"),
    "gzip bomb": (lambda: objects(gzip_bomb()), "256 MiB"),
    "redirect to file": (lambda: redirect("file:///etc/passwd"), "redirect"),
    "redirect with password": (
        lambda: redirect("http://ann:hunter2-secret@127.0.0.1:1/r/info/refs?service=git-upload-pack"),
        "redirect",
    ),
}


def gzip_bomb() -> Answer:
    """Respond with about 1 MiB of gzip data that expands to 300 MiB."""
    packed, line = zlib.compressobj(1, zlib.DEFLATED, 31), pkt(b"\1" + bytes(60_000))
    pieces = [packed.compress(pkt(b"packfile\n")), *(packed.compress(line) for _ in range(5_300))]
    body = b"".join([*pieces, packed.flush()])
    return protocol_v2(lambda request: request.reply(body, Content_Type=RESULT, Content_Encoding="gzip"))


@pytest.mark.parametrize("case", ATTACKS)
def test_attack_is_reported_once_and_serving_continues(case: str, restored: Scene) -> None:
    attack, expected = ATTACKS[case]
    answer = attack()
    restored.switch(answer)
    wait_for(lambda: bool(restored.problem()))
    assert expected in restored.problem()
    assert restored.serves()
    wait_for(lambda: bool(restored.lines(expected)))  # The problem is logged after it is published.
    assert len(restored.lines(expected)) == 1
    assert restored.peak_memory() < MAX_MEMORY
    assert "hunter2" not in restored.server.log_text


def nested_tags(upstream: Upstream) -> str:
    """Create three nested annotated tags and return the outermost."""
    who = ("-c", "user.name=t", "-c", "user.email=t@example.com")
    for name, target in (("one", "main"), ("two", "one"), ("three", "two")):
        upstream.git(*who, "tag", "-am", "x", name, target)
    return "three"


def a_file(upstream: Upstream) -> str:
    upstream.git("tag", "file", upstream.git("hash-object", "-w", "--stdin", stdin=b"x"))
    return "file"


def a_tag_of_a_file(upstream: Upstream) -> str:
    a_file(upstream)
    upstream.git("-c", "user.name=t", "-c", "user.email=t@example.com", "tag", "-am", "x", "tagged", "file")
    return "tagged"


REFS: dict[str, tuple[Callable[[Upstream], str], str]] = {
    "a tag of a tag": (nested_tags, ""),
    "a file": (a_file, "did not send the commit"),
    "a tag of a file": (a_tag_of_a_file, "did not send the commit"),
}


@pytest.mark.parametrize("case", REFS)
def test_ref_must_resolve_to_commit(case: str, tmp_path: Path) -> None:
    make, expected = REFS[case]
    upstream = Upstream.make(tmp_path / "served" / "r")
    upstream.commit(tree(V1_EXAMPLE))
    with serving(git_backend(tmp_path / "served")) as remote:
        args = ("--repo", f"{remote.url}/r", "--ref", make(upstream), "--echo", "--poll", "3600")
        with running(tmp_path / "run", *args) as server:
            scene = Scene(server, upstream, remote, remote.answer)
            if expected:
                wait_for(lambda: expected in scene.problem())
                assert not server.pairs()
            else:
                wait_for(scene.serves)
                assert not scene.problem()


def commit_of(upstream: Upstream, entries: bytes) -> None:
    """Commit raw tree entries, bypassing Git's validation."""
    result = upstream.git("hash-object", "-t", "tree", "-w", "--literally", "--stdin", stdin=entries)
    text = f"tree {result}\nauthor t <t> 0 +0000\ncommitter t <t> 0 +0000\n\nx\n".encode()
    commit = upstream.git("hash-object", "-t", "commit", "-w", "--literally", "--stdin", stdin=text)
    upstream.git("update-ref", "refs/heads/main", commit)


def commit_unsafe_paths(upstream: Upstream) -> None:
    """Commit the example with path traversal names and a symlink loop."""
    upstream.commit({**tree(V1_EXAMPLE), "a/b": Node(b"../b/a", "link"), "b/a": Node(b"../a/b", "link")})
    root = upstream.git("rev-parse", "main^{tree}")
    data = git(upstream.directory, "cat-file", "tree", root)
    out = bytes.fromhex(upstream.git("rev-parse", "main:rendered"))
    names = (b"..", b".", b"../../etc", b".git", b"a\\..\\b", b"\xff\xfe")
    commit_of(upstream, data + b"".join(b"40000 %b\0%b" % (name, out) for name in names))


def commit_many_files(upstream: Upstream) -> None:
    """Commit the example with 100,000 extra files."""
    files: dict[str, bytes | Node] = dict(tree(V1_EXAMPLE))
    files |= {f"more/{at % 100}/file-{at}": b"%d" % at for at in range(100_000)}
    upstream.commit(files)


@pytest.mark.parametrize("fill", [commit_unsafe_paths, commit_many_files])
def test_unrelated_files_are_ignored(fill: Callable[[Upstream], None], restored: Scene) -> None:
    fill(restored.upstream)
    wanted = restored.upstream.tip()
    restored.switch(restored.honest)
    wait_for(lambda: {pair["commit"] for pair in restored.server.pairs().values()} == {wanted})
    assert restored.serves()
    assert not restored.problem()
    assert restored.peak_memory() < MAX_MEMORY


def test_oversized_lock_affects_only_its_pair(restored: Scene) -> None:
    restored.upstream.commit({**tree(V1_EXAMPLE), lock_of("reviewer"): b"#" * (100 * MIB)})
    restored.switch(restored.honest)
    wait_for(lambda: bool(restored.server.pairs()["incident-reviewer"].get("problem")))
    pairs = restored.server.pairs()
    assert "8 MiB" in pairs["incident-reviewer"]["problem"]
    assert all(pair.get("serving") for pair in pairs.values())
    assert [name for name, pair in pairs.items() if pair.get("problem")] == ["incident-reviewer"]
    assert restored.peak_memory() < MAX_MEMORY


def test_slow_remote_blocks_neither_requests_nor_shutdown(scene: Scene) -> None:
    """This test stops the shared server, so it must come last."""
    head = HEAD % RESULT.encode() + b"ffff\r\n"
    requested = threading.Event()
    slow = drip(head, b"0", 0.2, 1500)

    def answer(request: Request) -> None:
        requested.set()
        slow(request)

    scene.switch(objects(protocol_v2(answer)))
    assert requested.wait(TIMEOUT)
    result = scene.server.reply("create", *AGENT, "--request-id", "slow")["agentInstance"]
    assert result["state"].endswith("READY")
    assert scene.serves()
    assert scene.server.end(signal.SIGTERM) == 0
