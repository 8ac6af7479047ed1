"""Decide which entries of an image's layers affect the paths that we use.

A skill or a plugin may be added to a base image, such as Alpine, which is full of absolute links, hard links
and devices. We never extract those, so only the selected entries have to pass the checks in `tree.py`.
"""

from __future__ import annotations

import posixpath
import unicodedata
from collections.abc import Iterable, Iterator, Sequence
from tarfile import TarInfo
from typing import Final

from kagent_render.artifacts.archive.tree import MAX_LINK_DEPTH
from kagent_render.packages.errors import ArchiveError, Violation

WHITEOUT: Final = ".wh."
"""The prefix of a marker file. `.wh.notes` deletes `notes` from the earlier layers."""
OPAQUE: Final = ".wh..wh..opq"
"""The marker file that deletes everything that earlier layers put in its directory."""

_MAX_STEPS: Final = 2_000_000
"""How many path segments may be visited in one image. A base image needs a few for each of its entries."""

_Directory = dict[str, "_Directory | TarInfo"]


def normalize_path(name: str) -> str:
    """Return the path at which a container runtime puts an entry, however its name is written."""
    return unicodedata.normalize("NFC", posixpath.normpath(f"/{name}").lstrip("/"))


def _is_readable(member: TarInfo, user: int) -> bool:
    permissions = member.mode
    if member.uid == user:
        permissions >>= 6
    elif member.gid == user:
        permissions >>= 3
    needed = 0o5 if member.isdir() else 0o4
    return member.issym() or permissions & needed == needed


class ImageListing:
    """The names and links in an image's file system, without the content of its files.

    Raises:
        ArchiveError: The layers have too many or too deeply nested entries.
    """

    def __init__(self, layers: Iterable[Sequence[TarInfo]]) -> None:
        self._root: _Directory = {}
        self._steps = 0
        self._places: dict[TarInfo, str] = {}  # Where each entry is written, after links are followed.
        for members in layers:
            # A whiteout deletes only from the earlier layers, wherever it is in its own.
            for member in sorted(members, key=lambda entry: f"/{WHITEOUT}" not in f"/{entry.name}"):
                self._add(member)

    def has_file(self, path: str) -> bool:
        """Return whether a container would find a regular file at `path`."""
        node = self._find(self._trace(path)[-1])
        return isinstance(node, TarInfo) and (node.isfile() or node.islnk())

    def list_files(self) -> Iterator[str]:
        """Yield the path of each entry that is not a directory, and that no later layer removes."""
        for member, path in self._places.items():
            if path.isprintable() and self._find(path) is member:
                yield path

    def list_unreadable(self, user: int) -> Iterator[str]:
        """Yield the files that the user and group with this ID cannot read, or cannot list."""
        latest = {path: member for member, path in self._places.items()}
        for file in self.list_files():
            path = file
            while path and (path not in latest or _is_readable(latest[path], user)):
                path = path.rpartition("/")[0]
            if path:
                yield file

    def locate(self, member: TarInfo) -> str | None:
        """Return the path of an entry, or None if it is a directory or a later layer removes it."""
        return self._places[member] if self._find(self._places[member]) is member else None

    def select(self, paths: Iterable[str]) -> set[TarInfo]:
        """Return the entries at, above or below some paths, with the targets of their links.

        Raises:
            ArchiveError: An entry elsewhere writes to one of those paths through a link.
        """
        trees: set[str] = set()  # Everything below these paths is used.
        passed: set[str] = set()  # These directories and links only lead to them.
        selected: set[TarInfo] = set()
        pending = list(map(normalize_path, paths))
        while pending:
            for path in pending:
                *way, end = self._trace(path)
                passed.update(way)
                trees.add(end)
            pending = []
            for member, place in self._places.items():
                if member in selected or not self._affects(place, trees, passed):
                    continue
                # Runtimes disagree on whether such an entry follows the link or replaces it.
                if place != normalize_path(member.name):
                    raise ArchiveError(Violation.BELOW_FILE, normalize_path(member.name))
                selected.add(member)
                if member.islnk():
                    pending.append(normalize_path(member.linkname))
                elif member.issym() and not member.linkname.startswith("/"):  # An absolute one is refused.
                    pending.append(place)
        return selected

    def _affects(self, place: str, trees: set[str], passed: set[str]) -> bool:
        """Return whether the entry at `place` writes or deletes a path in `passed` or below `trees`."""
        parent, _, name = place.rpartition("/")
        path = parent if name == OPAQUE else posixpath.join(parent, name.removeprefix(WHITEOUT))
        if path in passed:
            return True
        while path and path not in trees:
            self._count_step()
            path = path.rpartition("/")[0]
        return path in trees

    def _add(self, member: TarInfo) -> None:
        """Apply one entry to the file system, following any links among its parent directories."""
        written_parent, _, name = normalize_path(member.name).rpartition("/")
        parent = self._trace(written_parent)[-1]
        self._places[member] = posixpath.join(parent, name)
        directory = self._root
        for segment in filter(None, parent.split("/")):
            child = directory.get(segment)
            if not isinstance(child, dict):
                child = directory[segment] = {}
            directory = child
        if name == OPAQUE:
            directory.clear()
        elif name.startswith(WHITEOUT):
            directory.pop(name.removeprefix(WHITEOUT), None)
        elif not member.isdir():
            directory[name] = member
        elif not isinstance(directory.get(name), dict):
            directory[name] = {}

    def _trace(self, path: str) -> list[str]:
        """Follow a path as a container would. Return each place on the way, from the root to its end."""
        way, remaining, links = [""], path.split("/")[::-1], 0
        while remaining:
            self._count_step()
            directory, segment = way[-1], remaining.pop()
            way.append(normalize_path(f"{directory}/{segment}"))
            node = self._find(way[-1])
            if isinstance(node, TarInfo) and node.issym() and links < MAX_LINK_DEPTH:
                links += 1
                way.append("" if node.linkname.startswith("/") else directory)
                remaining += node.linkname.split("/")[::-1]
        return way

    def _find(self, path: str) -> _Directory | TarInfo | None:
        node: _Directory | TarInfo | None = self._root
        for segment in filter(None, path.split("/")):
            self._count_step()
            node = node.get(segment) if isinstance(node, dict) else None
        return node

    def _count_step(self) -> None:
        self._steps += 1
        if self._steps > _MAX_STEPS:
            raise ArchiveError(Violation.TOO_MANY_ENTRIES)
