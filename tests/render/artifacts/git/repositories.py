"""Create real repositories with `git fast-import`, which allows any file mode and name."""

from __future__ import annotations

import os
import subprocess
import zlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.support import find_program

_WHO = b"Test <test@example.com> 1700000000 +0000"
_KINDS = {"file": b"100644", "program": b"100755", "link": b"120000", "submodule": b"160000"}


@dataclass(frozen=True)
class Node:
    """A tree entry. `data` is file content, a link target or a submodule's commit ID."""

    data: bytes
    kind: str = "file"


Files = Mapping[str, bytes | Node]


def link(target: str) -> Node:
    return Node(target.encode(), "link")


def executable(data: bytes) -> Node:
    return Node(data, "program")


def submodule(commit: str = "1" * 40) -> Node:
    return Node(commit.encode(), "submodule")


def git(directory: Path, *arguments: str, stdin: bytes = b"") -> bytes:
    """Run `git` without user or system configuration and return its output."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
    done = subprocess.run(
        [find_program("git"), "-C", str(directory), *arguments],
        input=stdin,
        capture_output=True,
        env={**environment, "GIT_CONFIG_GLOBAL": os.devnull, "GIT_CONFIG_NOSYSTEM": "1"},
    )
    assert not done.returncode, done.stderr.decode()
    return done.stdout


@dataclass(frozen=True)
class Repository:
    """A bare repository. `commits` lists the history of `main`, oldest first."""

    directory: Path
    commits: Sequence[str]

    def git(self, *arguments: str, stdin: bytes = b"") -> str:
        return git(self.directory, *arguments, stdin=stdin).decode().strip()

    def archive(self, commit: str) -> bytes:
        """Return the output of `git archive` for a commit."""
        return git(self.directory, "archive", "--format=tar", commit)

    def plant(self, name: str, kind: str, data: bytes) -> None:
        """Overwrite a loose object with different content, keeping its ID."""
        location = self.directory / "objects" / name[:2] / name[2:]
        location.chmod(0o644)
        location.write_bytes(zlib.compress(b"%b %d\0%b" % (kind.encode(), len(data), data)))

    def allow(self, name: str) -> None:
        """Set `uploadpack.<name>`."""
        self.git("config", f"uploadpack.{name}", "true")


def make_repository(directory: Path, *commits: Files, object_format: str = "sha1") -> Repository:
    """Create a repository with one commit for each set of files."""
    directory.mkdir(parents=True)
    git(directory, "init", "--quiet", "--bare", f"--object-format={object_format}", "--initial-branch=main")
    git(directory, "fast-import", "--quiet", stdin=b"".join(map(_commit, commits)) + b"done\n")
    names = git(directory, "rev-list", "--reverse", "main").decode().split() if commits else []
    return Repository(directory, names)


def _commit(files: Files) -> bytes:
    lines = [b"commit refs/heads/main\ncommitter %b\n%bdeleteall\n" % (_WHO, _data(b"change"))]
    for path, content in files.items():
        node = content if isinstance(content, Node) else Node(content)
        quoted = b'"%b"' % path.encode().replace(b"\\", b"\\\\").replace(b'"', b'\\"').replace(b"\n", b"\\n")
        if node.kind == "submodule":
            lines.append(b"M 160000 %b %b\n" % (node.data, quoted))
        else:
            lines.append(b"M %b inline %b\n%b" % (_KINDS[node.kind], quoted, _data(node.data)))
    return b"".join(lines)


def _data(data: bytes) -> bytes:
    return b"data %d\n%b\n" % (len(data), data)
