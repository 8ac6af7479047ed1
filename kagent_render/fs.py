"""Reading a folder's files, wherever they are: the protocol, and readers made out of other readers."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum
from typing import TYPE_CHECKING, Final, Protocol

from kagent_render.diagnostics.model import Diagnostic, SourcePosition
from kagent_render.diagnostics.reasons import Reason

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping


MAX_READ_BYTES: Final = 32 * 1024 * 1024
"""How many bytes of a file are read unless a caller says otherwise."""

UNRESOLVED_CONFLICT: Final = "has an unresolved merge conflict"
"""The problem of a path that Git has in several versions."""

STANDARD_INPUT: Final = "<stdin>"
"""The path of the one file that standard input is."""


class ReadError(Exception):
    """A file or folder that cannot be read; the text says why, in a sentence that starts at the path."""

    def __init__(self, path: str, problem: str) -> None:
        super().__init__(f"`{path}` {problem}")
        self.path = path
        self.problem = problem


@dataclass(frozen=True, slots=True)
class Listing:
    """The files below a folder in byte order of their paths, and the folders that could not be read."""

    paths: tuple[str, ...]
    unreadable: tuple[ReadError, ...] = ()


class Reader(Protocol):
    """The files of one root. Paths are relative and use `/`; links are never followed, nor listed."""

    def files(self, directory: str = "", *, hidden: bool = False, without: Collection[str] = ()) -> Listing:
        """Every regular file below `folder`; hidden folders below it only on demand, `without` some folders.

        Names that are not UTF-8 are left out. A folder that does not exist has no files.
        """
        ...

    def read(self, path: str, limit: int = MAX_READ_BYTES) -> bytes:
        """A file's bytes; raises ReadError, also for more than `limit` bytes."""
        ...

    def exists(self, path: str) -> bool:
        """Whether `path` is a regular file."""
        ...

    def mode(self, path: str) -> int | None:
        """0o755 for an executable file, else 0o644; None where no such file is."""
        ...


def split_path(path: str) -> tuple[str, ...]:
    """A relative path's names; raises ReadError for a path that could lead out of the root."""
    parts = tuple(path.split("/")) if path else ()
    if any(part in ("", ".", "..") or "\0" in part for part in parts):
        raise ReadError(path, "is not a path below the root")
    return parts


def is_listed(path: str, directory: str, *, hidden: bool, without: Collection[str]) -> bool:
    """Whether a flat list of all files would show `path` for `Reader.files` with these arguments."""
    if directory and not path.startswith(f"{directory}/"):
        return False
    directories = path[len(directory) :].lstrip("/").split("/")[:-1]
    if not hidden and any(name.startswith(".") for name in directories):
        return False
    return not any(path.startswith(f"{excluded}/") for excluded in without)


def check_size(path: str, data: bytes, limit: int) -> bytes:
    """`data`, unless it is longer than `limit` bytes: then ReadError."""
    if len(data) > limit:
        raise ReadError(path, f"is larger than {limit:,} bytes")
    return data


@dataclass(frozen=True, slots=True)
class MemoryFiles:
    """Files held in memory: the twin of the other readers, for tests and for generated input."""

    contents: Mapping[str, bytes]
    executable: frozenset[str] = field(default_factory=frozenset)

    def files(self, directory: str = "", *, hidden: bool = False, without: Collection[str] = ()) -> Listing:
        """Every file below `folder`."""
        split_path(directory)
        return Listing(
            tuple(
                path
                for path in sorted(self.contents)
                if is_listed(path, directory, hidden=hidden, without=without)
            )
        )

    def read(self, path: str, limit: int = MAX_READ_BYTES) -> bytes:
        """A file's bytes."""
        split_path(path)
        if path not in self.contents:
            raise ReadError(path, "does not exist")
        return check_size(path, self.contents[path], limit)

    def exists(self, path: str) -> bool:
        """Whether the file is there."""
        return path in self.contents

    def mode(self, path: str) -> int | None:
        """The file's mode."""
        if path not in self.contents:
            return None
        return 0o755 if path in self.executable else 0o644


@dataclass(frozen=True, slots=True)
class Subdirectory:
    """Another reader's folder as a root of its own."""

    base: Reader
    directory: str

    def files(self, directory: str = "", *, hidden: bool = False, without: Collection[str] = ()) -> Listing:
        """Every file below `folder`."""
        start = self._path(directory)
        listing = self.base.files(start, hidden=hidden, without=[self._path(path) for path in without])
        return Listing(
            tuple(self._own(listing.paths)),
            tuple(ReadError(self._relative(error.path), error.problem) for error in listing.unreadable),
        )

    def read(self, path: str, limit: int = MAX_READ_BYTES) -> bytes:
        """A file's bytes."""
        try:
            return self.base.read(self._path(path), limit)
        except ReadError as error:
            raise ReadError(path, error.problem) from None

    def exists(self, path: str) -> bool:
        """Whether the file is there."""
        return self.base.exists(self._path(path))

    def mode(self, path: str) -> int | None:
        """The file's mode."""
        return self.base.mode(self._path(path))

    def _path(self, path: str) -> str:
        split_path(path)
        return "/".join(part for part in (self.directory, path) if part)

    def _own(self, paths: Iterable[str]) -> Iterable[str]:
        return (self._relative(path) for path in paths)

    def _relative(self, path: str) -> str:
        return path.removeprefix(f"{self.directory}/") if self.directory else path


@dataclass(frozen=True, slots=True)
class MovedDirectory:
    """Another reader's files as if its folders `old` were called `new` already: the first that has a file."""

    base: Reader
    old: tuple[str, ...]
    new: str

    def files(self, directory: str = "", *, hidden: bool = False, without: Collection[str] = ()) -> Listing:
        """Every file below `folder`; the moved folders' where that is asked for."""
        if not self._is_moved(directory):
            return self.base.files(directory, hidden=hidden, without=without)
        paths: set[str] = set()
        unreadable: list[ReadError] = []
        for old in self.old:
            start, excluded = self._old_path(old, directory), [self._old_path(old, path) for path in without]
            listing = self.base.files(start, hidden=hidden, without=excluded)
            paths.update(directory + path[len(start) :] for path in listing.paths)
            unreadable += listing.unreadable
        return Listing(tuple(sorted(paths)), tuple(unreadable))

    def read(self, path: str, limit: int = MAX_READ_BYTES) -> bytes:
        """A file's bytes."""
        return self.base.read(self._path(path), limit)

    def exists(self, path: str) -> bool:
        """Whether the file is there."""
        return self.base.exists(self._path(path))

    def mode(self, path: str) -> int | None:
        """The file's mode."""
        return self.base.mode(self._path(path))

    def _path(self, path: str) -> str:
        """Where a file is in the other reader."""
        if not self._is_moved(path):
            return path
        candidates = [self._old_path(old, path) for old in self.old]
        return next((candidate for candidate in candidates if self.base.exists(candidate)), candidates[0])

    def _is_moved(self, path: str) -> bool:
        return path == self.new or path.startswith(f"{self.new}/")

    def _old_path(self, old: str, path: str) -> str:
        return old + path[len(self.new) :] if self._is_moved(path) else path


@dataclass(frozen=True, slots=True)
class ExplicitFiles:
    """Files held in memory as the root's only sources; everything else that is named comes from `base`."""

    base: Reader
    contents: Mapping[str, bytes]

    def files(self, directory: str = "", *, hidden: bool = False, without: Collection[str] = ()) -> Listing:
        """The given files for the whole root; another folder's files as they are."""
        if directory:
            return self.base.files(directory, hidden=hidden, without=without)
        return Listing(tuple(sorted(self.contents)))

    def read(self, path: str, limit: int = MAX_READ_BYTES) -> bytes:
        """A file's bytes."""
        if path in self.contents:
            return check_size(path, self.contents[path], limit)
        return self.base.read(path, limit)

    def exists(self, path: str) -> bool:
        """Whether the file is there."""
        return path in self.contents or self.base.exists(path)

    def mode(self, path: str) -> int | None:
        """The file's mode."""
        return 0o644 if path in self.contents else self.base.mode(path)


@dataclass(frozen=True, slots=True)
class EditedFiles:
    """Another reader's files, some of them with other bytes."""

    base: Reader
    contents: Mapping[str, bytes]

    def files(self, directory: str = "", *, hidden: bool = False, without: Collection[str] = ()) -> Listing:
        """The same files."""
        return self.base.files(directory, hidden=hidden, without=without)

    def read(self, path: str, limit: int = MAX_READ_BYTES) -> bytes:
        """A file's bytes."""
        if path in self.contents:
            return check_size(path, self.contents[path], limit)
        return self.base.read(path, limit)

    def exists(self, path: str) -> bool:
        """Whether the file is there."""
        return self.base.exists(path)

    def mode(self, path: str) -> int | None:
        """The file's mode."""
        return self.base.mode(path)


class StandardInput(ExplicitFiles):
    """Standard input's bytes as the root's one source."""

    def __init__(self, base: Reader, data: bytes) -> None:
        super().__init__(base, {STANDARD_INPUT: data})


class OutputEntryKind(Enum):
    """What stands at a path."""

    FILE = "file"
    EMPTY_DIRECTORY = "empty folder"
    OTHER = "other"
    """A symbolic link, a device, or a folder deeper than any of ours."""


@dataclass(frozen=True, slots=True, order=True)
class OutputEntry:
    """One thing below the output folder; folders that hold something are not listed."""

    path: str
    kind: OutputEntryKind = OutputEntryKind.FILE


class OutputError(Exception):
    """The output folder cannot be read or written; the files are whole, old or new."""

    def __init__(self, path: str, problem: str, hint: str | None = None) -> None:
        super().__init__(f"`{path}` {problem}")
        self.path = path
        self.problem = problem
        self.hint = hint


class OutputBlockedError(OutputError):
    """A link or something foreign stands in the way of a file; nothing behind it was touched."""

    @property
    def diagnostic(self) -> Diagnostic:
        """The same as a fault of the repository."""
        return Diagnostic(
            Reason.OUTPUT_DRIFT, str(self), hint=self.hint, source=SourcePosition(self.path, 1, 1)
        )


class OutputReader(Protocol):
    """An output folder to compare with: on disk, in the index or at a commit."""

    def entries(self) -> Iterable[OutputEntry]:
        """Everything below the folder in any order."""
        ...

    def read(self, path: str, limit: int) -> bytes:
        """The first `limit` bytes of a file."""
        ...


class OutputDirectory(OutputReader, Protocol):
    """An output folder to write; every method raises OutputError."""

    def create(self, path: str, data: bytes, *, executable: bool = False) -> None:
        """Write a file that does not exist yet, with the folders above it; on failure it does not exist."""
        ...

    def replace(self, source: str, target: str) -> None:
        """Let a file take the place of another in the same folder, in one step; a folder that of nothing."""
        ...

    def remove(self, path: str) -> None:
        """Remove a file."""
        ...

    def remove_directory(self, path: str) -> bool:
        """Remove a folder if it is there and empty; whether it is gone."""
        ...

    def remove_tree(self, path: str) -> None:
        """Remove whatever is at a path, with all that is below it; links are not followed."""
        ...
