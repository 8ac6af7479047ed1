"""How much an archive may hold, counted while it is read.

The one grammar of names: what an entry may be called, on every file system at once.

The tree that an archive describes: entries go in one by one, a package with resolved links comes out.
"""

from __future__ import annotations

import re
import unicodedata
from dataclasses import dataclass
from itertools import islice
from typing import TYPE_CHECKING, Final

from kagent_render.artifacts.errors import ArchiveError, Violation
from kagent_render.artifacts.package import Package, PackageFile
from kagent_render.net import SizeLimits

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator


_MAX_SEGMENT_BYTES: Final = 255
_MAX_PATH_BYTES: Final = 1_024
_DRIVE: Final = re.compile(r"[A-Za-z]:")
# Characters that HFS+ drops when it compares names, so that `.g<U+200C>it` is `.git` there.
_IGNORED_BY_HFS: Final = dict.fromkeys(
    [*range(0x200C, 0x2010), *range(0x202A, 0x202F), *range(0x206A, 0x2070), 0xFEFF]
)
_GIT_ON_NTFS: Final = re.compile(r"(?:\.git|git~[0-9]+)[ .]*(?::.*)?", re.IGNORECASE)

MAX_LINK_DEPTH: Final = 40  # what Linux follows before it gives up with ELOOP
_MAX_LOOKUPS: Final = 1_000_000  # path segments looked up for all links of one archive


class SizeMeter:
    """Counts what flows out of one archive of `packed` bytes and refuses at the first limit crossed."""

    def __init__(self, limits: SizeLimits, compressed_size: int) -> None:
        self._limits = limits
        self._compressed_size = compressed_size
        self._frames = 0
        self._entries = 0
        self._content = 0
        self._expanded = 0

    def count_frame(self) -> None:
        """Count one gzip member or zstd frame, which may be empty and still takes time."""
        self._frames += 1
        if self._frames > 2 * self._limits.entries:
            raise ArchiveError(Violation.TOO_MANY_FRAMES)

    def count_entry(self) -> None:
        """Count one listed entry."""
        self._entries += 1
        if self._entries > self._limits.entries:
            raise ArchiveError(Violation.TOO_MANY_ENTRIES)

    def count_content(self, size: int) -> None:
        """Count `size` bytes of files, declared or read."""
        self._content += size
        if self._content > self._limits.content:
            raise ArchiveError(Violation.TOO_LARGE)

    def count_expanded(self, size: int) -> None:
        """Count `size` bytes that came, or are declared to come, out of decompression."""
        self._expanded += size
        if self._expanded > max(self._limits.ratio_threshold, self._limits.ratio * self._compressed_size):
            raise ArchiveError(Violation.RATIO)
        if self._expanded > self._limits.archive:
            raise ArchiveError(Violation.TOO_LARGE)


def parse_entry_path(raw: bytes) -> str:
    """The NFC path of an archive entry without a trailing slash; empty for the archive's root.

    Raises ArchiveRefused for a name that any system would place elsewhere than it seems.
    """
    text = decode_name(raw)
    _check_characters(text)
    if text.startswith("/"):
        raise ArchiveError(Violation.ABSOLUTE, text)
    if text in {".", "./"}:
        return ""
    trimmed = text.removeprefix("./").removesuffix("/")
    for segment in trimmed.split("/"):
        _check_segment(segment, text)
    path = unicodedata.normalize("NFC", trimmed)
    if len(path.encode()) > _MAX_PATH_BYTES:
        raise ArchiveError(Violation.PATH_TOO_LONG, text)
    return path


def decode_name(raw: bytes) -> str:
    """A name or link target as text; names without an encoding mark are taken as UTF-8 too."""
    try:
        return raw.decode()
    except UnicodeDecodeError:
        raise ArchiveError(Violation.NOT_UTF8, raw.decode(errors="replace")) from None


def parse_link_target(raw: bytes, link: str) -> list[str]:
    """The segments of a symbolic link's target, `..` included; refuses what is not a relative path."""
    text = decode_name(raw)
    if not text:
        raise ArchiveError(Violation.LINK_DANGLING, link)
    if text.startswith("/") or "\\" in text or _DRIVE.match(text):
        raise ArchiveError(Violation.LINK_ESCAPES, link)
    if len(raw) > _MAX_PATH_BYTES:
        raise ArchiveError(Violation.PATH_TOO_LONG, link)
    normalized = unicodedata.normalize("NFC", text)
    return [segment for segment in normalized.split("/") if segment not in {"", "."}]


def fold_path(path: str) -> str:
    """A key that is equal for paths that some file system takes for one: case and normalization apart."""
    return unicodedata.normalize("NFC", unicodedata.normalize("NFD", path).casefold())


def _check_characters(text: str) -> None:
    if not text:
        raise ArchiveError(Violation.EMPTY_NAME, text)
    if any(unicodedata.category(char) in {"Cc", "Zl", "Zp"} for char in text):
        raise ArchiveError(Violation.CONTROL_CHARACTER, text)
    if "\\" in text:
        raise ArchiveError(Violation.BACKSLASH, text)


def _check_segment(segment: str, name: str) -> None:
    if not segment:
        raise ArchiveError(Violation.EMPTY_NAME, name)
    if segment in {".", ".."}:
        raise ArchiveError(Violation.DOT_SEGMENT, name)
    if _DRIVE.match(segment):
        raise ArchiveError(Violation.DRIVE, name)
    if len(segment.encode()) > _MAX_SEGMENT_BYTES:
        raise ArchiveError(Violation.PATH_TOO_LONG, name)
    if is_git_directory(segment):
        raise ArchiveError(Violation.GIT_DIRECTORY, name)


def is_git_directory(segment: str) -> bool:
    """Whether some file system takes `segment` for `.git`: NTFS short names and streams, HFS+, case."""
    plain = fold_path(segment.translate(_IGNORED_BY_HFS))
    return plain == ".git" or _GIT_ON_NTFS.fullmatch(segment) is not None


@dataclass(frozen=True, slots=True)
class Directory:
    """A directory, listed or only implied by what lies below it."""

    listed: bool = False


@dataclass(frozen=True, slots=True)
class SymbolicLink:
    """A symbolic link whose target is resolved once every entry is known."""

    target: tuple[str, ...]


TreeNode = Directory | SymbolicLink | PackageFile


def _no_file(path: str) -> None:  # noqa: ARG001  (there is nothing below an archive)
    return None


class FileTree:
    """Collects the entries of one archive; every conflict between them is refused as it appears.

    `lower` gives the files that hard links may name although they are not in this archive.
    """

    def __init__(self, limits: SizeLimits, lower: Callable[[str], PackageFile | None] = _no_file) -> None:
        self._limits = limits
        self._lower = lower
        self._nodes: dict[str, TreeNode] = {"": Directory()}
        self._children: dict[str, list[str]] = {"": []}
        self._paths_by_folded: dict[str, str] = {}
        self._lookups = 0

    def add_directory(self, path: str) -> None:
        """Add a listed directory; listing one again changes nothing."""
        if path:
            self.add(path, Directory(listed=True))

    def add_file(self, path: str, file: PackageFile) -> None:
        """Add a regular file."""
        self.add(path, file)

    def add_symbolic_link(self, path: str, target: bytes) -> None:
        """Add a symbolic link; `target` is the text of the link."""
        self.add(path, SymbolicLink(tuple(parse_link_target(target, path))))

    def add_hard_link(self, path: str, target: str) -> None:
        """Add a second name of an earlier regular file."""
        file = self._nodes.get(target) or self._lower(target)
        if not isinstance(file, PackageFile):
            raise ArchiveError(Violation.HARD_LINK, path)
        self.add(path, file)

    def add(self, path: str, node: TreeNode) -> None:
        """Add an entry of any kind."""
        if not path:
            raise ArchiveError(Violation.FILE_AND_DIRECTORY, ".")
        self._create_parents(path)
        existing = self._nodes.get(path)
        if existing is None:
            self._insert(path, node)
        elif isinstance(existing, Directory) and isinstance(node, Directory):
            self._nodes[path] = Directory(existing.listed or node.listed)
        else:
            one_directory = isinstance(existing, Directory) or isinstance(node, Directory)
            raise ArchiveError(Violation.FILE_AND_DIRECTORY if one_directory else Violation.DUPLICATE, path)

    def entries(self) -> Iterator[tuple[str, TreeNode]]:
        """Every entry as it was added, directories before what lies in them; the root is left out."""
        return islice(self._nodes.items(), 1, None)

    def to_package(self) -> Package:
        """The files with every link replaced by its target's bytes, which count against the limits too."""
        files: dict[str, PackageFile] = {}
        links: dict[str, str] = {}
        meter = SizeMeter(self._limits, self._limits.archive)
        for path, real, node in self._walk():
            meter.count_entry()
            if path != real:
                links[path] = real
            if isinstance(node, PackageFile):
                meter.count_content(len(node.data))
                files[path] = node
        return Package(files, links)

    def _create_parents(self, path: str) -> None:
        missing = []
        parent = path.rpartition("/")[0]
        while parent not in self._nodes:
            missing.append(parent)
            parent = parent.rpartition("/")[0]
        if not isinstance(self._nodes[parent], Directory):
            raise ArchiveError(Violation.FILE_AND_DIRECTORY, parent)
        for directory in reversed(missing):
            self._insert(directory, Directory())

    def _insert(self, path: str, node: TreeNode) -> None:
        if self._paths_by_folded.setdefault(fold_path(path), path) != path:
            raise ArchiveError(Violation.NAME_COLLISION, path)
        if len(self._nodes) > self._limits.entries:
            raise ArchiveError(Violation.TOO_MANY_ENTRIES)
        self._nodes[path] = node
        parent, _, name = path.rpartition("/")
        self._children[parent].append(name)
        if isinstance(node, Directory):
            self._children[path] = []

    def _walk(self) -> Iterator[tuple[str, str, TreeNode]]:
        """Every path with where it really is, directories behind links unfolded; the root is left out."""
        pending: list[tuple[str, str, frozenset[str]]] = [("", "", frozenset({""}))]
        while pending:
            path, real, ancestors = pending.pop()
            for name in self._children[real]:
                child, resolved = _join_path(path, name), self._resolve(real, name)
                node = self._nodes[resolved]
                yield child, resolved, node
                if isinstance(node, Directory):
                    if resolved in ancestors:
                        raise ArchiveError(Violation.LINK_CYCLE, child)
                    if len(child.encode()) > _MAX_PATH_BYTES:
                        raise ArchiveError(Violation.PATH_TOO_LONG, child)
                    pending.append((child, resolved, ancestors | {resolved}))

    def _resolve(self, directory: str, name: str) -> str:
        """The path without links on the way or at its end, as a kernel would resolve it."""
        link = _join_path(directory, name)
        resolved, todo, steps = directory, [name], 0
        while todo:
            self._lookups += 1
            segment = todo.pop()
            if segment == "..":
                if not resolved:
                    raise ArchiveError(Violation.LINK_ESCAPES, link)
                resolved = resolved.rpartition("/")[0]
                continue
            node = self._nodes.get(_join_path(resolved, segment))
            if isinstance(node, SymbolicLink):
                steps += 1
                if steps > MAX_LINK_DEPTH or self._lookups > _MAX_LOOKUPS:
                    raise ArchiveError(Violation.LINK_CYCLE, link)
                todo.extend(reversed(node.target))
            elif node is None or (todo and not isinstance(node, Directory)):
                raise ArchiveError(Violation.LINK_DANGLING, link)
            else:
                resolved = _join_path(resolved, segment)
        return resolved


def _join_path(directory: str, name: str) -> str:
    return f"{directory}/{name}" if directory else name
