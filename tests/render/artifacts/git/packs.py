"""Build packs and protocol responses byte by byte, so that tests can corrupt any part."""

from __future__ import annotations

import hashlib
import random
import zlib
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

from tests.render.artifacts.git.repositories import Files, Node
from tests.servers import Answer, Request

COMMIT, TREE, BLOB = 1, 2, 3
_NAMES = {COMMIT: "commit", TREE: "tree", BLOB: "blob"}
_RESULT = "application/x-git-upload-pack-result"
_MODES = {"file": b"100644", "program": b"100755", "link": b"120000", "submodule": b"160000"}


def object_id(kind: int, data: bytes) -> str:
    return hashlib.sha1(b"%b %d\0%b" % (_NAMES[kind].encode(), len(data), data)).hexdigest()


def entry(kind: int, data: bytes, *, size: int | None = None) -> bytes:
    """Encode a pack entry. `size` overrides the declared size."""
    left = len(data) if size is None else size
    head = bytearray([kind << 4 | left & 0x0F])
    left >>= 4
    while left:
        head[-1] |= 0x80
        head.append(left & 0x7F)
        left >>= 7
    return bytes(head) + zlib.compress(data)


def pack_of(*entries: bytes) -> bytes:
    body = b"PACK" + (2).to_bytes(4, "big") + len(entries).to_bytes(4, "big") + b"".join(entries)
    return body + hashlib.sha1(body).digest()


@dataclass
class Objects:
    """A collection of Git objects that can be encoded as a pack."""

    held: dict[str, tuple[int, bytes]] = field(default_factory=dict)

    def add(self, kind: int, data: bytes) -> str:
        name = object_id(kind, data)
        self.held[name] = kind, data
        return name

    def add_tree(self, entries: Iterable[tuple[bytes, bytes, str]]) -> str:
        """Add a tree from (mode, name, ID) entries, without sorting or validating them."""
        return self.add(TREE, b"".join(b"%b %b\0%b" % (m, n, bytes.fromhex(i)) for m, n, i in entries))

    def add_commit(self, tree: str) -> str:
        return self.add(COMMIT, f"tree {tree}\nauthor a <a> 0 +0000\ncommitter a <a> 0 +0000\n\nx\n".encode())

    def add_files(self, files: Files) -> str:
        """Add a commit that contains `files` and return its ID."""
        return self.add_commit(self._directory({path.encode(): content for path, content in files.items()}))

    def _directory(self, files: Mapping[bytes, bytes | Node]) -> str:
        entries, below = [], dict[bytes, dict[bytes, bytes | Node]]()
        for path, content in files.items():
            name, _, rest = path.partition(b"/")
            if rest:
                below.setdefault(name, {})[rest] = content
                continue
            node = content if isinstance(content, Node) else Node(content)
            target = node.data.decode() if node.kind == "submodule" else self.add(BLOB, node.data)
            entries.append((_MODES[node.kind], name, target))
        entries += [(b"40000", name, self._directory(inside)) for name, inside in below.items()]
        return self.add_tree(sorted(entries, key=lambda found: found[1]))

    @property
    def entries(self) -> list[bytes]:
        return [entry(kind, data) for kind, data in self.held.values()]

    @property
    def pack(self) -> bytes:
        return pack_of(*self.entries)


def pkt(*lines: bytes) -> bytes:
    return b"".join(b"%04x%b" % (len(line) + 4, line) for line in lines)


def banded(data: bytes) -> bytes:
    """Split data into pkt-lines on the side-band channel for packs."""
    return pkt(*(b"\1" + data[at : at + 60_000] for at in range(0, len(data), 60_000)))


def packfile(pack: bytes) -> bytes:
    """Build a version 2 fetch response."""
    return pkt(b"packfile\n") + banded(pack) + b"0000"


def _version_2(fetch: Answer) -> Answer:
    """Return a handler that advertises filters and the branch `main`, and passes fetches to `fetch`."""

    def answer(request: Request) -> None:
        if request.command == "GET":
            advertised = pkt(b"version 2\n", b"ls-refs\n", b"fetch=shallow filter\n") + b"0000"
            request.reply(advertised, Content_Type="application/x-git-upload-pack-advertisement")
        elif b"ls-refs" in request.body:
            request.reply(pkt(b"1" * 40 + b" refs/heads/main\n") + b"0000", Content_Type=_RESULT)
        else:
            fetch(request)

    return answer


def speaking(answer: bytes | Callable[[bytes], bytes]) -> Answer:
    """Return a handler that replies to each fetch with fixed bytes, or with a function of the request."""
    return _version_2(
        lambda request: request.reply(
            answer if isinstance(answer, bytes) else answer(request.body), Content_Type=_RESULT
        )
    )


def endless_pack() -> Answer:
    """Return a handler that sends valid objects until the client disconnects."""
    piece = banded(entry(BLOB, random.Random(1).randbytes(1 << 20)))

    def fetch(request: Request) -> None:
        head = pkt(b"packfile\n") + banded(b"PACK\0\0\0\2" + (10_000).to_bytes(4, "big"))
        if b"done\n" not in request.body:
            head = pkt(b"acknowledgments\n", b"ready\n") + b"0001" + head
        request.reply(head, length=1 << 40, Content_Type=_RESULT)
        while True:
            request.wfile.write(piece)

    return _version_2(fetch)
