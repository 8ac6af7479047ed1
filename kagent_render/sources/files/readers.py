"""`Reader` implementations for a directory on disk, the Git index and a Git commit.

dulwich is imported on demand, because reading the working tree does not need it.
"""

from __future__ import annotations

import io
import os
import posixpath
import re
import stat
import weakref
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kagent_render.common.errors import RenderError, describe_os_error
from kagent_render.common.formats.json import UNPAIRED_SURROGATE
from kagent_render.common.fs import (
    MAX_READ_BYTES,
    UNSAFE_SEGMENTS,
    Listing,
    MergeConflictError,
    Reader,
    ReadError,
    SkippedEntry,
    SkipReason,
    TooLargeError,
    check_size,
    is_listed,
    split_path,
)
from kagent_render.sources.git.repository import (
    RepositoryError,
    find_work_tree_root,
    git_directory,
    open_repository,
    resolve_commit,
    translate_object_errors,
)

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

    from dulwich.index import ConflictedIndexEntry, IndexEntry
    from dulwich.objects import ObjectID
    from dulwich.repo import Repo


# O_NONBLOCK prevents a hang if the path is a named pipe. Not every platform has all of these flags.
_OPEN_FLAGS: Final = (
    os.O_RDONLY | getattr(os, "O_NOFOLLOW", 0) | getattr(os, "O_NONBLOCK", 0) | getattr(os, "O_BINARY", 0)
)

_SPLIT_INDEX_HINT: Final = (
    "split and sparse indexes are not supported; run `git update-index --no-split-index` or"
    " `git sparse-checkout reapply --no-sparse-index`"
)
"""The error message for a Git index that is corrupt or in a format that dulwich does not support."""

_MAX_KEPT_BYTES: Final = 16 * 1024
_SUBMODULE_MODE: Final = 0o160000
_PLAIN_INDEX_HEADER: Final = b"DIRC\0\0\0\2"

_Entry = tuple[int, "ObjectID", "Repo"]
"""A mode, an object ID, and the repository or submodule that contains the object."""

_BUILD_SETTINGS: Final = re.compile(r"\.(\w+ignore|argocd-source[^/]*)$")


class WorkTree:
    """Reads files from disk. The root may be a symbolic link, but links inside it are not followed.

    `edits` replaces the content of existing files, by their absolute paths.
    """

    def __init__(self, root: Path, edits: Mapping[Path, bytes] | None = None) -> None:
        self._edits = edits
        self._root = os.fspath(root)
        self._directories = {""}

    def files(self, directory: str = "", *, hidden: bool = False, without: Collection[str] = ()) -> Listing:
        """List the regular files under `directory`."""
        paths: list[str] = []
        unreadable: list[ReadError] = []
        skipped: list[SkippedEntry] = []
        pending = [directory] if self._is_directory(split_path(directory)) else []
        while pending:
            current = pending.pop()
            try:
                found, directories = self._scan(current, skipped, hidden=hidden)
            except FileNotFoundError:
                continue
            except OSError as error:
                unreadable.append(ReadError(current, f"cannot be read: {describe_os_error(error)}"))
                continue
            paths += found
            pending += [path for path in directories if path not in without]
        return Listing(
            tuple(sorted(paths)), tuple(sorted(unreadable, key=lambda error: error.path)), tuple(skipped)
        )

    def absent(self) -> list[SkippedEntry]:
        """List the tracked paths that are not on disk due to a sparse checkout or uninitialized submodule."""
        root = Path(self._root).resolve()
        repository = find_work_tree_root(root)
        return _find_absent(repository, "/".join(root.relative_to(repository).parts)) if repository else []

    def list_committable(self) -> set[str]:
        """List the files and submodules that are tracked or meant to be committed. Empty outside Git."""
        from kagent_render.sources.git.work_tree import list_files

        paths: set[str] = set()
        with suppress(RenderError):
            paths, new = list_files(Path(self._root))
            for path in new:
                # A new hidden file, such as `.env`, is private even if nobody thought of ignoring it.
                if not posixpath.basename(path).startswith(".") or _BUILD_SETTINGS.search(path):
                    paths.add(path)
        return paths

    def read(self, path: str, limit: int = MAX_READ_BYTES) -> bytes:
        """Return the content of a file."""
        parts = split_path(path)
        if not parts or not self._is_directory(parts[:-1]):
            raise ReadError(path, "does not exist")
        try:
            return self._read(path, limit)
        except OSError as error:
            raise ReadError(path, f"cannot be read: {describe_os_error(error)}") from None

    def exists(self, path: str) -> bool:
        """Return whether `path` is a regular file."""
        return self.mode(path) is not None

    def mode(self, path: str) -> int | None:
        """Return the file mode, or None if the file is missing."""
        parts = split_path(path)
        if not parts or not self._is_directory(parts[:-1]):
            return None
        try:
            status = os.lstat(self._on_disk(path))
        except OSError:
            return None
        if not stat.S_ISREG(status.st_mode):
            return None
        return 0o755 if status.st_mode & stat.S_IXUSR else 0o644

    def _on_disk(self, path: str) -> str:
        return f"{self._root}/{path}" if path else self._root

    def _is_directory(self, parts: tuple[str, ...]) -> bool:
        """Return whether every path component is a directory and not a symbolic link."""
        for length in range(1, len(parts) + 1):
            path = "/".join(parts[:length])
            if path in self._directories:
                continue
            try:
                if not stat.S_ISDIR(os.lstat(self._on_disk(path)).st_mode):
                    return False
            except OSError:
                return False
            self._directories.add(path)
        return True

    def _scan(
        self, directory: str, skipped: list[SkippedEntry], *, hidden: bool
    ) -> tuple[list[str], list[str]]:
        files: list[str] = []
        directories: list[str] = []
        prefix = f"{directory}/" if directory else ""
        with os.scandir(self._on_disk(directory)) as entries:
            for entry in entries:
                if not _is_utf8(entry.name):
                    name = os.fsencode(entry.name).decode(errors="replace")
                    skipped.append(SkippedEntry(prefix + name, SkipReason.NAME))
                elif entry.is_symlink():
                    reason = SkipReason.FILE_LINK if os.path.isfile(entry) else SkipReason.LINK  # noqa: PTH113
                    skipped.append(SkippedEntry(prefix + entry.name, reason, str(Path(entry).readlink())))
                elif entry.is_file(follow_symlinks=False):
                    files.append(prefix + entry.name)
                elif entry.is_dir(follow_symlinks=False) and (hidden or not entry.name.startswith(".")):
                    directories.append(prefix + entry.name)
        return files, directories

    def _read(self, path: str, limit: int) -> bytes:
        if self._edits and (edited := self._edits.get(Path(self._root, path))):
            return edited
        descriptor = os.open(self._on_disk(path), _OPEN_FLAGS)
        try:
            status = os.fstat(descriptor)
            if not stat.S_ISREG(status.st_mode):
                raise ReadError(path, "is not a regular file")
            if status.st_size > limit:
                raise TooLargeError(path, f"is larger than {limit:,} bytes")
            data = os.read(descriptor, status.st_size + 1)
            if len(data) != status.st_size:
                raise ReadError(path, "changed while it was being read")
            return data
        finally:
            os.close(descriptor)


def _is_utf8(name: str) -> bool:
    # Python decodes each invalid byte of a name as a surrogate.
    return name.isascii() or not UNPAIRED_SURROGATE.search(name)


def _find_absent(repository: Path, directory: str) -> list[SkippedEntry]:
    try:
        index = git_directory(repository) / "index"
        data = index.read_bytes()
        # Version 2 of the index format cannot mark files as sparse.
        if data.startswith(_PLAIN_INDEX_HEADER) and not (repository / ".gitmodules").exists():
            return []
        from dulwich.index import EXTENDED_FLAG_SKIP_WORKTREE, read_index

        # Unlike `Index`, `read_index` accepts sparse and split indexes. A split index names its shared part.
        shared = [
            file.read_bytes()
            for file in index.parent.glob("sharedindex.*")
            if bytes.fromhex(file.suffix[1:]) in data
        ]
        hashes = open_repository(repository).object_format
        entries = [
            entry for part in (data, *shared) for entry in read_index(io.BytesIO(part), object_format=hashes)
        ]
    except Exception:
        # A working tree is usable without a valid index, and dulwich's errors share no base class.
        return []
    absent = []
    prefix = f"{directory}/" if directory else ""
    for entry in entries:
        path = entry.name.decode(errors="replace")
        if not path.startswith(prefix):
            continue
        if entry.mode == _SUBMODULE_MODE and not any((repository / path).glob("*")):
            absent.append(
                SkippedEntry(path.removeprefix(prefix), SkipReason.SUBMODULE, commit=entry.sha.decode())
            )
        elif entry.extended_flags & EXTENDED_FLAG_SKIP_WORKTREE and not os.path.lexists(repository / path):
            absent.append(SkippedEntry(path.removeprefix(prefix), SkipReason.SPARSE))
    return absent


class GitIndex:
    """Reads staged files from the Git index.

    `index` is the path of an index file to read instead of the default. Hooks need this during `git commit
    <paths>`, which stages the files in a temporary index.

    Raises:
        RepositoryError: The repository or index cannot be read.
    """

    def __init__(self, repository: Path, index: Path | None = None) -> None:
        self._repository = open_repository(repository)
        # dulwich prints a traceback if its packs are still open when Python exits.
        weakref.finalize(self, self._repository.close)
        entries, self._conflicts = _read_entries(self._repository, index)
        self._entries = {path: entry for path, entry in entries.items() if _is_file(path, entry)}
        self._others = {path: entry for path, entry in entries.items() if path not in self._entries}

    def files(self, directory: str = "", *, hidden: bool = False, without: Collection[str] = ()) -> Listing:
        """List the regular files under `directory`, including files with merge conflicts."""
        split_path(directory)
        paths = sorted([*self._entries, *self._conflicts])
        return Listing(
            tuple(path for path in paths if is_listed(path, directory, hidden=hidden, without=without)),
            skipped=tuple(
                _describe_skipped(self, path, entry)
                for path, entry in self._others.items()
                if is_listed(path, directory, hidden=hidden, without=without)
            ),
        )

    def read(self, path: str, limit: int = MAX_READ_BYTES) -> bytes:
        """Return the content of a file."""
        split_path(path)
        if path in self._conflicts:
            raise MergeConflictError(path, "has an unresolved merge conflict")
        if path not in self._entries:
            raise ReadError(path, "is not in the Git index")
        return check_size(path, _read_blob(path, self._entries[path]), limit)

    def exists(self, path: str) -> bool:
        """Return whether `path` is a regular file in the index."""
        return path in self._entries

    def mode(self, path: str) -> int | None:
        """Return the file mode, or None if the file is missing."""
        if path not in self._entries:
            return None
        return 0o755 if self._entries[path][0] & stat.S_IXUSR else 0o644


def _read_entries(repository: Repo, index: Path | None) -> tuple[dict[str, _Entry], frozenset[str]]:
    """Return the entries of the index and its submodules, and the paths that have conflicts."""
    from dulwich.index import EXTENDED_FLAG_INTEND_TO_ADD, ConflictedIndexEntry

    entries: dict[str, _Entry] = {}
    conflicts: set[str] = set()
    for raw, entry in _open_index(repository, index):
        path = raw.decode(errors="surrogateescape")
        if not _is_safe(path):
            continue
        if isinstance(entry, ConflictedIndexEntry):
            conflicts.add(raw.decode(errors="replace"))
        elif not entry.extended_flags & EXTENDED_FLAG_INTEND_TO_ADD:
            entries.update(_flatten(repository, path, (entry.mode, entry.sha, repository)))
    return entries, frozenset(conflicts)


def _flatten(top: Repo, path: str, entry: _Entry) -> Iterator[tuple[str, _Entry]]:
    """Yield an index entry or, if it is a submodule or directory, the entries below it."""
    pending = [(path, _enter_submodule(top, path, entry))]
    while pending:
        path, entry = pending.pop()
        if stat.S_ISDIR(entry[0]):
            pending += [(f"{path}/{name}", child) for name, child in _read_tree(top, path, entry).items()]
        else:
            yield path, entry


def _open_index(
    repository: Repo, index: Path | None
) -> list[tuple[bytes, IndexEntry | ConflictedIndexEntry]]:
    from dulwich.index import Index

    if repository.bare:
        raise RepositoryError("a bare Git repository has no index")
    try:
        # Avoid `Repo.open_index`, which reads the user's Git configuration.
        path = repository.index_path() if index is None else str(index)
        return list(Index(path, object_format=repository.object_format).items())
    except Exception as error:
        # dulwich raises assertions and struct errors for a damaged file.
        raise RepositoryError("the Git index cannot be read", _SPLIT_INDEX_HINT) from error


def _is_safe(path: str) -> bool:
    try:
        return bool(split_path(path))
    except ReadError:
        return False


class GitRevision:
    """Reads files from a commit. The `commit` attribute is its full hash.

    Raises:
        RepositoryError: The repository cannot be opened or the revision does not exist.
    """

    def __init__(self, repository: Path, revision: str) -> None:
        self._repository = open_repository(repository)
        # dulwich prints a traceback if its packs are still open when Python exits.
        weakref.finalize(self, self._repository.close)
        commit = resolve_commit(self._repository, revision)
        self.commit = commit.id.decode("ascii")
        self.tree_id: str = commit.tree.decode("ascii")
        self._small_files: dict[str, bytes] = {}
        self._trees = {"": _read_tree(self._repository, "", (stat.S_IFDIR, commit.tree, self._repository))}

    def files(self, directory: str = "", *, hidden: bool = False, without: Collection[str] = ()) -> Listing:
        """List the regular files under `directory`."""
        split_path(directory)
        paths: list[str] = []
        unreadable: list[ReadError] = []
        skipped: list[SkippedEntry] = []
        pending = [directory]
        while pending:
            current = pending.pop()
            prefix = f"{current}/" if current else ""
            try:
                tree = self._tree(current)
            except ReadError as error:
                unreadable.append(error)
                continue
            for name, entry in tree.items():
                if _is_file(name, entry):
                    paths.append(prefix + name)
                elif not stat.S_ISDIR(entry[0]) or not _is_utf8(name):
                    skipped.append(_describe_skipped(self, prefix + name, entry))
                elif (hidden or not name.startswith(".")) and prefix + name not in without:
                    pending.append(prefix + name)
        return Listing(
            tuple(sorted(paths)), tuple(sorted(unreadable, key=lambda error: error.path)), tuple(skipped)
        )

    def read(self, path: str, limit: int = MAX_READ_BYTES) -> bytes:
        """Return the content of a file."""
        entry = self._entry(path)
        if entry is None or not stat.S_ISREG(entry[0]):
            raise ReadError(path, "does not exist")
        data = self._small_files.get(path) or _read_blob(path, entry)
        # A review reads each manifest for its project, which bypasses `Checkout`, and for the inventory.
        if len(data) <= _MAX_KEPT_BYTES:
            self._small_files[path] = data
        return check_size(path, data, limit)

    def exists(self, path: str) -> bool:
        """Return whether `path` is a regular file."""
        return self.mode(path) is not None

    def mode(self, path: str) -> int | None:
        """Return the file mode, or None if the file is missing."""
        entry = self._entry(path)
        if entry is None or not stat.S_ISREG(entry[0]):
            return None
        return 0o755 if entry[0] & stat.S_IXUSR else 0o644

    def has_content(self, path: str, content: bytes) -> bool:
        """Return whether a file contains exactly `content`, by comparing Git object IDs."""
        entry = self._entry(path)
        digest = self._repository.object_format.hash_object_hex(b"blob %d\0%b" % (len(content), content))
        return entry is not None and entry[1] == digest

    def tree(self, directory: str) -> str | None:
        """Return the Git tree ID of a directory, or None if it does not exist."""
        if not directory:
            return self.tree_id
        entry = self._entry(directory)
        if entry is None or not stat.S_ISDIR(entry[0]):
            return None
        return str(entry[1].decode("ascii"))

    def _entry(self, path: str) -> _Entry | None:
        split_path(path)
        directory, _, name = path.rpartition("/")
        return self._tree(directory).get(name)

    def _tree(self, directory: str) -> dict[str, _Entry]:
        if directory not in self._trees:
            entry = self._entry(directory)
            if entry is None or not stat.S_ISDIR(entry[0]):
                return {}
            self._trees[directory] = _read_tree(self._repository, directory, entry)
        return self._trees[directory]


def _read_tree(top: Repo, directory: str, entry: _Entry) -> dict[str, _Entry]:
    """Read a Git tree's entries, skipping names such as `..` that are unsafe in a path."""
    from dulwich.objects import Tree

    _, identifier, repository = entry
    with translate_object_errors(repository, directory or "."):
        tree = repository.object_store[identifier]
        if not isinstance(tree, Tree):
            raise KeyError(identifier)
        items = tree.items()
    prefix = f"{directory}/" if directory else ""
    return {
        name: _enter_submodule(top, prefix + name, (item.mode, item.sha, repository))
        for item in items
        if (name := item.path.decode(errors="surrogateescape")) not in UNSAFE_SEGMENTS and "/" not in name
    }


def _enter_submodule(top: Repo, path: str, entry: _Entry) -> _Entry:
    """Replace a submodule entry with the directory tree of the commit that it points to.

    Return `entry` unchanged if it is not a submodule or that commit is not available locally.
    """
    if entry[0] == _SUBMODULE_MODE and os.path.lexists(Path(top.path, path, ".git")):
        with suppress(RepositoryError):
            submodule = open_repository(Path(top.path, path))
            return stat.S_IFDIR, resolve_commit(submodule, entry[1].decode()).tree, submodule
    return entry


def _read_blob(path: str, entry: _Entry) -> bytes:
    _, identifier, repository = entry
    with translate_object_errors(repository, path):
        return repository.object_store[identifier].as_raw_string()


def _is_file(path: str, entry: _Entry) -> bool:
    return stat.S_ISREG(entry[0]) and _is_utf8(path)


def _describe_skipped(reader: Reader, path: str, entry: _Entry) -> SkippedEntry:
    if not _is_utf8(path):
        return SkippedEntry(path.encode(errors="surrogateescape").decode(errors="replace"), SkipReason.NAME)
    if entry[0] == _SUBMODULE_MODE:
        return SkippedEntry(path, SkipReason.SUBMODULE, commit=entry[1].decode())
    try:
        target = _read_blob(path, entry).decode(errors="replace")
        is_file = reader.exists(posixpath.normpath(posixpath.join(posixpath.dirname(path), target)))
    except RenderError:
        return SkippedEntry(path, SkipReason.LINK)
    return SkippedEntry(path, SkipReason.FILE_LINK if is_file else SkipReason.LINK, target)
