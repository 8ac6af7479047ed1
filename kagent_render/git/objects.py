"""The two hash functions that name Git's objects.

What is asked of a Git repository, wherever it is: the commit of a ref, and objects by their ids.

Folders and files of a commit, by the ids of its trees.
"""

from __future__ import annotations

import hashlib
import re
import stat
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, Protocol

from kagent_render.git.errors import ObjectError

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence
    from hashlib import _Hash


MAX_HISTORY_DEPTH: Final = 32
"""How many commits before the tip are looked through, by first parents, for a pair's last good revision."""

MAX_BLOB_BYTES: Final = 8 << 20
"""The largest file that is read, in bytes: an ActorTemplate of June 2026 can have 4 MiB of variables."""

MAX_TREE_BYTES: Final = 8 << 20
"""The largest folder that is read, in bytes of its names."""

_REF: Final = re.compile(r"[^\x00-\x20\x7f~^:?*\[\\/.@-][^\x00-\x20\x7f~^:?*\[\\]{0,250}")

_UNSAFE_NAMES: Final = frozenset(("", ".", ".."))
_ID_BYTES: Final = {40: 20, 64: 32}
_DIRECTORY: Final = stat.S_IFDIR


@dataclass(frozen=True, slots=True)
class ObjectFormat:
    """A repository's hash function, by Git's name for it, and the bytes of its digests."""

    name: str
    size: int

    def hash(self, *parts: bytes | memoryview) -> _Hash:
        """The hash of all parts, one after another."""
        # Git's ids are addresses here; what content is pinned by is the sha256 over its tree.
        digest = hashlib.new(self.name, usedforsecurity=False)
        for part in parts:
            digest.update(part)
        return digest

    def object_id(self, kind: str, data: bytes) -> str:
        """The id of an object of a kind, in hex."""
        return self.hash(f"{kind} {len(data)}\0".encode(), data).hexdigest()

    def is_id(self, text: str) -> bool:
        """Whether `text` is an id of this format in lower-case hex."""
        return len(text) == 2 * self.size and not text.strip("0123456789abcdef")


SHA1: Final = ObjectFormat("sha1", 20)
SHA256: Final = ObjectFormat("sha256", 32)


def format_of_id(commit: str) -> ObjectFormat:
    """The format of a full id, told by its length."""
    return SHA256 if len(commit) == 2 * SHA256.size else SHA1


def format_by_name(name: str) -> ObjectFormat | None:
    """The format that Git calls so; None where there is none."""
    return next((known for known in (SHA1, SHA256) if known.name == name), None)


@dataclass(frozen=True, slots=True)
class Commit:
    """A commit by its full id, the id of its tree, and of its first parent; empty where it has none."""

    id: str
    tree: str
    parent: str


class Repository(Protocol):
    """A repository and one of its refs; used by one thread."""

    @property
    def description(self) -> str:
        """The ref and where it is, fit for a message."""
        ...

    def tip(self) -> Commit:
        """The commit that the ref names now, its trees at hand; raises RefError."""
        ...

    def ancestor(self, commit: str) -> Commit:
        """A commit of the history, its trees at hand; raises ObjectError where history was cut off."""
        ...

    def tree(self, name: str) -> bytes:
        """The bytes of a tree; raises ObjectError."""
        ...

    def prefetch(self, blobs: Collection[str]) -> None:
        """Have blobs at hand that will be asked for, as far as there are such; raises RefError."""
        ...

    def blob(self, name: str) -> bytes:
        """The bytes of a blob that was gathered.

        Raises ObjectError and RefError, and ValueError for more than `MAX_BLOB` bytes.
        """
        ...


def expand_ref(ref: str) -> Sequence[str]:
    """The full names that a ref may mean, the first that exists is meant; raises ValueError at none.

    A branch comes before a tag: who may tag cannot take the place of a branch.
    """
    if ref == "HEAD":
        return ("HEAD",)
    if not _REF.fullmatch(ref) or ".." in ref or "@{" in ref or "//" in ref or ref.endswith(("/", ".")):
        raise ValueError("the ref is not the name of a branch or a tag, nor `HEAD` or a full name")
    if ref.startswith("refs/"):
        return (ref,)
    return (f"refs/heads/{ref}", f"refs/tags/{ref}")


def parse_commit(name: str, data: bytes) -> Commit:
    """The first lines of a commit; raises ObjectError."""
    head = data.partition(b"\n\n")[0].decode(errors="replace").split("\n")
    fields = [line.partition(" ") for line in head]
    tree = next((value for word, _, value in fields[:1] if word == "tree"), "")
    parent = next((value for word, _, value in fields[1:] if word == "parent"), "")
    if not is_object_id(tree) or (parent and not is_object_id(parent)):
        raise ObjectError(f"the commit `{name}` is malformed")
    return Commit(name, tree, parent)


def is_object_id(text: str) -> bool:
    """Whether `text` is a full id of either object format."""
    return len(text) in (40, 64) and not text.strip("0123456789abcdef")


def blob_too_large_error(name: str) -> ValueError:
    """What is said of a file that is not read."""
    return ValueError(f"the file `{name}` is larger than {MAX_BLOB_BYTES >> 20} MiB")


@dataclass(frozen=True, slots=True)
class TreeEntry:
    """One name of a folder: Git's mode of what it names, and its id."""

    mode: int
    id: str

    @property
    def is_directory(self) -> bool:
        """Whether it is a folder of this repository: neither a link nor a submodule."""
        return stat.S_IFMT(self.mode) == _DIRECTORY

    @property
    def is_file(self) -> bool:
        """Whether it is a regular file: no link, which would lead elsewhere."""
        return stat.S_ISREG(self.mode)


def read_tree(tree: str, data: bytes) -> Mapping[str, TreeEntry]:
    """The entries of a tree; raises ObjectError. Names that no path can have are left out."""
    from dulwich.errors import ObjectFormatException
    from dulwich.objects import parse_tree

    entries: dict[str, TreeEntry] = {}
    try:
        for raw, mode, target in parse_tree(data, _ID_BYTES[len(tree)]):
            name = raw.decode(errors="ignore")
            if name.encode() == raw and name not in _UNSAFE_NAMES and "/" not in name:
                entries.setdefault(name, TreeEntry(mode, target.decode()))
    except (ObjectFormatException, ValueError, OverflowError, AssertionError):
        raise ObjectError(f"the tree `{tree}` is malformed") from None
    return entries
