"""The output folder as the rest of this room sees it, with a twin in memory.

A folder of ours on disk, reached through folder handles so that no link below the root is followed.

An output folder on disk without what no commit will have: files that are neither staged nor planned.

Keeps two runs of one output folder apart.

The lock is the folder itself (`flock`): there is no lock file that Git could see, that a crash could leave
behind, or that a temporary folder of one's own could hide from another run.

Files that are written together below a folder that may hold others, which are left alone.
"""

from __future__ import annotations

import errno
import os
import re
import shutil
import stat
import time
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Final, Self

from kagent_render.fs import OutputBlockedError, OutputEntry, OutputEntryKind, OutputError
from kagent_render.output.layout import MAX_OUTPUT_DEPTH, temporary_path, temporary_target

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
    from pathlib import Path
    from types import TracebackType


_DIRECTORY_FLAGS: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC
_CREATE_FLAGS: Final = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC
_READ_FLAGS: Final = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
_FILE_MODE: Final = 0o644
_EXECUTABLE_MODE: Final = 0o755
_ASIDE: Final = ".kagent-render~"
_UNSAFE_PATH: Final = re.compile(r"(?:\A|/)\.{0,2}(?:/|\Z)|\0")
_NO_SPACE_ERRORS: Final = (errno.ENOSPC, errno.EDQUOT)
_SYMLINK_ERRORS: Final = (errno.ELOOP, errno.ENOTDIR, errno.EMLINK)

LOCK_TIMEOUT_SECONDS: Final = 60.0
"""Seconds for which a run waits for another one."""

_LOCK_POLL_SECONDS: Final = 0.05
# Network file systems cannot lock a folder; files still change in one step each there.
_FLOCK_UNSUPPORTED: Final = (errno.EBADF, errno.EINVAL, errno.ENOLCK, errno.ENOTSUP, errno.ENOSYS)


class InterruptedRunError(Exception):
    """What MemoryOutput raises in the place of dying."""


class MemoryOutput:
    """An output folder in memory that can be told to die before its n-th change, counted from 0."""

    def __init__(self, files: Mapping[str, bytes] | None = None, dies_before: int | None = None) -> None:
        self.files = dict(files or {})
        self.executable: set[str] = set()
        self.others: set[OutputEntry] = set()
        self.changes = 0
        self.dies_before = dies_before

    def entries(self) -> Iterator[OutputEntry]:
        """Files, and whatever `others` holds."""
        yield from map(OutputEntry, self.files)
        yield from self.others

    def read(self, path: str, limit: int) -> bytes:
        """The first `limit` bytes of a file."""
        return self.files[path][:limit]

    def create(self, path: str, data: bytes, *, executable: bool = False) -> None:
        """Add a file; dying leaves half of it, as a real kill may."""
        if path in self.files:
            raise OutputError(path, "exists already")
        self.files[path] = data[: len(data) // 2]
        self._count()
        self.files[path] = data
        if executable:
            self.executable.add(path)

    def replace(self, source: str, target: str) -> None:
        """Move a file or a folder."""
        if source not in self.files and self._below(target):
            raise OutputError(target, "exists already")
        self._count()
        for path in self._below(source):
            moved = target + path[len(source) :]
            self.files[moved] = self.files.pop(path)
            if path in self.executable:
                self.executable.remove(path)
                self.executable.add(moved)

    def remove(self, path: str) -> None:
        """Remove a file."""
        self._count()
        del self.files[path]

    def remove_directory(self, path: str) -> bool:
        """Forget an empty folder."""
        self._count()
        self.others.discard(OutputEntry(path, OutputEntryKind.EMPTY_DIRECTORY))
        return not any(name.startswith(f"{path}/") for name in self.files)

    def remove_tree(self, path: str) -> None:
        """Remove everything at a path; dying leaves part of it, as a real kill may."""
        for name in self._below(path):
            self._count()
            del self.files[name]

    def _below(self, path: str) -> list[str]:
        return [name for name in self.files if name == path or name.startswith(f"{path}/")]

    def _count(self) -> None:
        if self.changes == self.dies_before:
            raise InterruptedRunError
        self.changes += 1


class DiskOutput:
    """The folder `output` below `root`, which may itself be reached through links; a context manager.

    Folders as deep as `deepest` are listed as they are, and not what is in them.
    """

    def __init__(self, root: Path, output: str, max_depth: int = MAX_OUTPUT_DEPTH) -> None:
        self.output = output
        self._max_depth = max_depth
        with self._translate_errors(output):
            self._root = os.open(root, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        # Handles of the last path's folders, outermost first: neighbouring paths share most of them.
        self._chain: list[tuple[str, int]] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._close_cached()
        os.close(self._root)

    def open_descriptor(self) -> int:
        """A new handle of the output folder itself, which is made if it is missing; the caller closes it."""
        self._close_cached()
        with self._translate_errors(""):
            return os.open(".", _DIRECTORY_FLAGS, dir_fd=self._directory_fd("", create=True))

    def entries(self) -> list[OutputEntry]:
        """Everything below the folder."""
        results: list[OutputEntry] = []
        self._close_cached()
        with self._translate_errors(""):
            try:
                directory = os.open(".", _DIRECTORY_FLAGS, dir_fd=self._directory_fd(""))
            except FileNotFoundError:
                return results
            self._list(directory, "", results)
        return results

    def read(self, path: str, limit: int) -> bytes:
        """The first `limit` bytes of a file."""
        directory, name = _split(path)
        with self._translate_errors(path):
            return _read_and_close(os.open(name, _READ_FLAGS, dir_fd=self._directory_fd(directory)), limit)

    def exists(self, path: str) -> bool:
        """Whether anything is at a path."""
        directory, name = _split(path)
        with self._translate_errors(path):
            try:
                os.stat(name, dir_fd=self._directory_fd(directory), follow_symlinks=False)
            except FileNotFoundError:
                return False
        return True

    def create(self, path: str, data: bytes, *, executable: bool = False) -> None:
        """Write a new file with the folders above it."""
        directory, name = _split(path)
        mode = _EXECUTABLE_MODE if executable else _FILE_MODE
        with self._translate_errors(path):
            parent = self._directory_fd(directory, create=True)
            file = os.open(name, _CREATE_FLAGS, mode, dir_fd=parent)
            try:
                _write_and_close(file, data, mode)
            except BaseException:
                os.unlink(name, dir_fd=parent)
                raise

    def rewrite(self, path: str, before: bytes, after: bytes) -> bool:
        """Give a file of the user's other bytes in one step, with the mode that it has.

        False, and nothing is written, where it does not hold `before` any more.
        """
        directory, name = _split(path)
        with self._translate_errors(path):
            parent = self._directory_fd(directory)
            file = os.open(name, _READ_FLAGS, dir_fd=parent)
            mode = os.fstat(file).st_mode
            if _read_and_close(file, len(before) + 1 if stat.S_ISREG(mode) else 0) != before:
                return False
            _write_aside(after, stat.S_IMODE(mode), parent)
            os.replace(_ASIDE, name, src_dir_fd=parent, dst_dir_fd=parent)
        return True

    def replace(self, source: str, target: str) -> None:
        """Rename a file over another one of the same folder, or a folder to where nothing is."""
        directory, name = _split(source)
        with self._translate_errors(target):
            parent = self._directory_fd(directory)
            os.replace(name, _split(target)[1], src_dir_fd=parent, dst_dir_fd=parent)

    def remove(self, path: str) -> None:
        """Remove a file."""
        directory, name = _split(path)
        with self._translate_errors(path):
            os.unlink(name, dir_fd=self._directory_fd(directory))

    def remove_directory(self, path: str) -> bool:
        """Remove a folder if it is there and empty."""
        parent, name = _split(path)
        with self._translate_errors(path):
            try:
                os.rmdir(name, dir_fd=self._directory_fd(parent))
            except FileNotFoundError:
                return True
            except OSError as error:
                if error.errno not in (errno.ENOTEMPTY, errno.EEXIST):
                    raise
                return False
        return True

    def remove_tree(self, path: str) -> None:
        """Remove whatever is at a path, with all that is below it."""
        directory, name = _split(path)
        self._close_cached()
        with self._translate_errors(path):
            _remove(name, self._directory_fd(directory))

    def _list(self, directory: int, path: str, results: list[OutputEntry]) -> None:
        """Add the entries of an open folder, which is closed afterwards."""
        try:
            with os.scandir(directory) as scan:
                entries = list(scan)
            if not entries and path:
                results.append(OutputEntry(path, OutputEntryKind.EMPTY_DIRECTORY))
            for entry in entries:
                self._add(entry, directory, _join(path, entry.name), results)
        finally:
            os.close(directory)

    def _add(self, entry: os.DirEntry[str], parent: int, path: str, results: list[OutputEntry]) -> None:
        if entry.is_file(follow_symlinks=False):
            results.append(OutputEntry(path))
        elif not entry.is_dir(follow_symlinks=False) or path.count("/") + 1 >= self._max_depth:
            results.append(OutputEntry(path, OutputEntryKind.OTHER))
        else:
            self._list(os.open(entry.name, _DIRECTORY_FLAGS, dir_fd=parent), path, results)

    def _directory_fd(self, path: str, *, create: bool = False) -> int:
        """A handle of a folder below the output, valid until the next call."""
        segments = [*_segments(self.output), *_segments(path)]
        shared = 0
        while shared < min(len(segments), len(self._chain)) and self._chain[shared][0] == segments[shared]:
            shared += 1
        self._close_cached(shared)
        for segment in segments[shared:]:
            parent = self._chain[-1][1] if self._chain else self._root
            self._chain.append((segment, _open_directory(segment, parent, create=create)))
        return self._chain[-1][1] if self._chain else self._root

    def _close_cached(self, kept: int = 0) -> None:
        while len(self._chain) > kept:
            os.close(self._chain.pop()[1])

    @contextmanager
    def _translate_errors(self, path: str) -> Iterator[None]:
        """Turn what the system says about `path` into our one error."""
        try:
            yield
        except OSError as error:
            shown = "/".join(filter(None, (self.output, path if path != self.output else "")))
            if error.errno in _SYMLINK_ERRORS:
                problem, hint = "is a symbolic link or no folder", "replace it by a real folder"
                raise OutputBlockedError(shown, problem, hint) from None
            raise OutputError(shown, *_describe_os_error(error)) from None


def _join(prefix: str, name: str) -> str:
    """A path to show; a name that is not UTF-8 is no name of ours."""
    readable = os.fsencode(name).decode(errors="replace")
    return f"{prefix}/{readable}" if prefix else readable


def _segments(path: str) -> list[str]:
    if path and _UNSAFE_PATH.search(path):
        raise ValueError(f"`{path}` is not a plain relative path")
    return path.split("/") if path else []


def _split(path: str) -> tuple[str, str]:
    *directory, name = _segments(path)
    return "/".join(directory), name


def _open_directory(name: str, parent: int, *, create: bool) -> int:
    try:
        return os.open(name, _DIRECTORY_FLAGS, dir_fd=parent)
    except FileNotFoundError:
        if not create:
            raise
    with suppress(FileExistsError):
        os.mkdir(name, dir_fd=parent)
    return os.open(name, _DIRECTORY_FLAGS, dir_fd=parent)


def _read_and_close(file: int, limit: int) -> bytes:
    """Read the first `limit` bytes and close the file."""
    parts = []
    try:
        while limit > 0 and (part := os.read(file, limit)):
            parts.append(part)
            limit -= len(part)
    finally:
        os.close(file)
    return b"".join(parts)


def _write_aside(data: bytes, mode: int, parent: int) -> None:
    """Write what is to replace a file, to last, over what a run left that was killed."""
    with suppress(FileNotFoundError):
        os.unlink(_ASIDE, dir_fd=parent)
    file = os.open(_ASIDE, _CREATE_FLAGS, mode, dir_fd=parent)
    try:
        _write_and_close(file, data, mode, lasting=True)
    except BaseException:
        os.unlink(_ASIDE, dir_fd=parent)
        raise


def _write_and_close(file: int, data: bytes, mode: int, *, lasting: bool = False) -> None:
    """Write and close a new file; its mode is the same under every umask."""
    try:
        os.fchmod(file, mode)
        rest = memoryview(data)
        while rest:
            rest = rest[os.write(file, rest) :]
        if lasting:
            os.fsync(file)
    finally:
        os.close(file)


def _remove(name: str, parent: int) -> None:
    """Remove what is at a name; `rmtree` itself would wait for a pipe and not accept a link."""
    if not stat.S_ISDIR(os.lstat(name, dir_fd=parent).st_mode):
        os.unlink(name, dir_fd=parent)
        return
    try:
        shutil.rmtree(name, dir_fd=parent)
    except RecursionError:
        raise OSError(errno.ENAMETOOLONG, "nested too deeply") from None


def _describe_os_error(error: OSError) -> tuple[str, str]:
    if error.errno in _NO_SPACE_ERRORS:
        return "cannot be written: the disk is full", "free some space and run again"
    if error.errno in (errno.EACCES, errno.EPERM, errno.EROFS):
        return "cannot be reached: permission denied", "make the folder writable for this user"
    reason = os.strerror(error.errno).lower() if error.errno else "input or output failed"
    return f"cannot be reached: {reason}", "look at the path and run again"


class TrackedOutput(DiskOutput):
    """The folder `output` below `root` as far as its `staged` and `planned` paths go.

    An untracked file may be the output of manifests that are not staged either: it is not seen, so that it is
    neither told nor removed. What stands in the way of a planned file is seen all the same, and so is what a
    killed run left.
    """

    def __init__(self, root: Path, output: str, staged: Collection[str], planned: Collection[str]) -> None:
        super().__init__(root, output)
        self._known = frozenset((*staged, *planned))
        self._planned = frozenset(planned)
        self._directories = frozenset(
            directory for path in planned for directory in _parent_directories(path)
        )

    def entries(self) -> list[OutputEntry]:
        """Everything below the folder that is staged, planned or in the way."""
        return [entry for entry in super().entries() if self._is_visible(entry)]

    def has_untracked(self) -> bool:
        """Whether there is anything else below the folder."""
        return not all(map(self._is_visible, super().entries()))

    def _is_visible(self, entry: OutputEntry) -> bool:
        if entry.kind is OutputEntryKind.EMPTY_DIRECTORY or entry.path in self._known:
            return True
        blocking = entry.path in self._directories or not self._planned.isdisjoint(
            _parent_directories(entry.path)
        )
        return blocking or temporary_target(entry.path) is not None


def _parent_directories(path: str) -> list[str]:
    parts = path.split("/")
    return ["/".join(parts[:length]) for length in range(1, len(parts))]


@contextmanager
def lock_output(
    output: DiskOutput, on_wait: Callable[[], None], timeout: float = LOCK_TIMEOUT_SECONDS
) -> Iterator[None]:
    """Be the only run that writes the folder, which is made if it is missing.

    `on_wait` is called once if another run holds it. Raises OutputError after `longest` seconds.
    """
    deadline = time.monotonic() + timeout
    descriptor = _try_acquire(output)
    if descriptor is None:
        on_wait()
    while descriptor is None:
        if time.monotonic() >= deadline:
            problem = f"is held by another kagent-render, which did not finish in {timeout:g} s"
            raise OutputError(output.output, problem, "wait for the other run or end it")
        time.sleep(_LOCK_POLL_SECONDS)
        descriptor = _try_acquire(output)
    try:
        yield
    finally:
        os.close(descriptor)


def _try_acquire(output: DiskOutput) -> int | None:
    """A handle that holds the lock; None while another run has it or has just replaced the folder."""
    descriptor = output.open_descriptor()
    if _try_flock(descriptor):
        current = output.open_descriptor()
        same = os.path.sameopenfile(descriptor, current)
        os.close(current)
        if same:
            return descriptor
    os.close(descriptor)
    return None


def _try_flock(descriptor: int) -> bool:
    import fcntl

    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    except OSError as error:
        if error.errno not in _FLOCK_UNSUPPORTED:
            raise OutputError(
                "the output folder", f"cannot be locked: {os.strerror(error.errno or 0)}"
            ) from None
    return True


def stale_files(files: Mapping[str, bytes], directory: DiskOutput) -> list[str]:
    """The paths of `files` that hold something else in `folder`, or are not there."""
    return [path for path, data in files.items() if not _has_content(directory, path, data)]


def write_files(files: Mapping[str, bytes], paths: Iterable[str], directory: DiskOutput) -> None:
    """Replace those of `files` at `paths`, each in one step."""
    for path in paths:
        temporary = temporary_path(path)
        if directory.exists(temporary):
            directory.remove(temporary)
        directory.create(temporary, files[path])
        directory.replace(temporary, path)


def _has_content(directory: DiskOutput, path: str, data: bytes) -> bool:
    return directory.exists(path) and directory.read(path, len(data) + 1) == data
