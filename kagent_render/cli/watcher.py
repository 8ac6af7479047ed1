"""Watch directories, filter out irrelevant changes and debounce the rest."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Callable, Generator, Iterable, Sequence
from contextlib import closing
from dataclasses import dataclass
from enum import Enum
from pathlib import Path
from typing import Final, Protocol

import watchfiles

from kagent_render.errors import RenderError
from kagent_render.fs import CONFIG_FILE
from kagent_render.source.checkout import is_kustomization

Changes = Generator[set[tuple[watchfiles.Change, str]], None, None]

_STEP_MS: Final = 20
_POLL_MS: Final = 100
"""How often to check whether a watched directory was deleted or replaced."""

_KAGENT_DIRECTORY: Final = ".kagent"
"""The only hidden directory with inputs, such as vendored skills, that `watch` must react to."""

_EDITOR_TEMP_FILE: Final = re.compile(
    r".*~|\.#.*|#.*#|.*\.sw[a-p]|\.?[0-9]{4,5}|.*___jb_(?:tmp|old)___|\.DS_Store"
)
"""Matches the backup and swap files of common editors."""

DEBOUNCE_SECONDS: Final = 0.15
"""How long `watch` waits for further file changes before it renders or checks again."""

MAX_DEBOUNCE_SECONDS: Final = 2.0
"""The longest that `watch` postpones rendering or checking while files keep changing."""


class FileWatcher:
    """Watches directories recursively, and resumes if one is deleted and recreated."""

    def __init__(self, directories: Sequence[Path]) -> None:
        self._directories = list(directories)
        self._changes: Changes | None = None
        self._watched: list[tuple[int, int] | None] = []
        self._pending: frozenset[str] = frozenset()
        self._open()

    def watch(self, directories: Sequence[Path]) -> None:
        """Replace the set of watched directories, keeping the changes that `wait` has not returned yet."""
        if list(directories) == self._directories:
            return
        self._directories = list(directories)
        # Keep the old watcher running until the new one has started, so that no change is missed.
        previous, self._changes = self._changes, None
        self._open()
        if previous is not None:
            with closing(previous):
                self._pending |= _poll(previous)

    def wait(self, seconds: float | None) -> frozenset[str]:
        """Wait up to `seconds` for changes and return the changed paths. None waits forever.

        Raises:
            RenderError: The operating system cannot watch the directories.
        """
        end = None if seconds is None else self.now() + seconds
        while True:
            changed = self._next_changes()
            if changed or (end is not None and self.now() >= end):
                return changed

    def now(self) -> float:
        """Return the monotonic time in seconds."""
        return time.monotonic()

    def close(self) -> None:
        """Stop watching."""
        if self._changes is not None:
            self._changes.close()
            self._changes = None

    def _open(self) -> None:
        """Start watching the directories that currently exist."""
        self.close()
        self._watched = [_inode(directory) for directory in self._directories]
        present = [
            directory
            for directory, inode in zip(self._directories, self._watched, strict=True)
            if inode is not None
        ]
        if present:
            self._changes = watchfiles.watch(
                *present,
                watch_filter=None,
                debounce=_POLL_MS,
                step=_STEP_MS,
                rust_timeout=_POLL_MS,
                yield_on_timeout=True,
                ignore_permission_denied=True,
            )
            self._pending |= _poll(self._changes)

    def _next_changes(self) -> frozenset[str]:
        """Check once for changed paths. A watched directory that was recreated counts as changed."""
        pending, self._pending = self._pending, frozenset()
        if self._changes is None:
            time.sleep(_POLL_MS / 1000)
        elif not pending:
            pending = _poll(self._changes)
        now = [_inode(directory) for directory in self._directories]
        if now == self._watched:
            return pending
        inodes = zip(self._directories, now, self._watched, strict=True)
        replaced = frozenset(os.fspath(directory) for directory, new, old in inodes if new != old)
        self._open()
        return pending | replaced


def _poll(changes: Changes) -> frozenset[str]:
    try:
        return frozenset(path for _, path in next(changes))
    except StopIteration:
        return frozenset()
    except (OSError, RuntimeError) as error:
        hint = "set `WATCHFILES_FORCE_POLLING=1`, or raise `fs.inotify.max_user_watches`"
        raise RenderError(f"cannot watch files: {error}", hint) from None


def _inode(directory: Path) -> tuple[int, int] | None:
    """Return the device and inode numbers of a directory, or None if it does not exist."""
    try:
        info = directory.stat()
    except OSError:
        return None
    return info.st_dev, info.st_ino


class PathKind(Enum):
    """The current file type of a changed path."""

    FILE = "file"
    DIRECTORY = "directory"
    MISSING = "missing"


@dataclass(frozen=True, slots=True)
class RootFilter:
    """Decides which changes inside a project make `watch` render or check again.

    Attributes:
        directory: The absolute path of the root.
        output: The output directory to ignore, or None to watch it too.
        is_source: Returns True for paths that match `spec.sources`.
        directories: The directories that contained source files in the last run.
    """

    directory: str
    output: str | None
    is_source: Callable[[str], bool]
    directories: frozenset[str] = frozenset()

    def matches(self, path: str, kind: PathKind) -> bool:
        """Return True if a change to a project-relative path should make `watch` render or check again."""
        if self.output is not None and _is_within(path, self.output):
            return False
        parts = path.split("/")
        if parts[0] == _KAGENT_DIRECTORY or parts[-1] == CONFIG_FILE or path == "":
            return True
        if any(part.startswith(".") for part in parts):
            return False
        if self.is_source(path) or is_kustomization(path):
            return True
        # Moving a directory produces one event for the directory and none for its files.
        return kind is PathKind.DIRECTORY or (kind is PathKind.MISSING and path in self.directories)


def _is_within(path: str, directory: str) -> bool:
    return path == directory or path.startswith(f"{directory}/")


def is_relevant(path: str, roots: Iterable[RootFilter], kind: Callable[[str], PathKind]) -> bool:
    """Return True if a change to an absolute path should make `watch` render or check again.

    If projects are nested, use the filter of the innermost project that contains the path.
    """
    name = path.rpartition("/")[2]
    if "/.git/" in f"{path}/" or (name != CONFIG_FILE and _EDITOR_TEMP_FILE.fullmatch(name)):
        return False
    containing = [root for root in roots if _is_within(path, root.directory)]
    if not containing:
        # Outside the known roots, react only to changes that may create a new root.
        return name == CONFIG_FILE or (not _is_hidden(path) and kind(path) is not PathKind.FILE)
    root = max(containing, key=lambda candidate: len(candidate.directory))
    return root.matches(path[len(root.directory) :].strip("/"), kind(path))


def _is_hidden(path: str) -> bool:
    return path.rpartition("/")[2].startswith(".")


class EventSource(Protocol):
    """A source of file change events, with a clock. Implemented by `FileWatcher`."""

    def wait(self, seconds: float | None) -> frozenset[str]:
        """Wait up to `seconds` for changes and return their absolute paths. None waits forever."""
        ...

    def now(self) -> float:
        """Return the monotonic time in seconds."""
        ...


def wait_for_changes(events: EventSource, relevant: Callable[[str], bool]) -> frozenset[str]:
    """Wait for a change to a path that `relevant` accepts, and return all such changed paths.

    To group a burst of edits, keep collecting until none arrives for `DEBOUNCE_SECONDS`, or until
    `MAX_DEBOUNCE_SECONDS` have passed.
    """
    changed: set[str] = set()
    while not changed:
        changed = _wait(events, None, relevant)
    start = last = events.now()
    while (remaining := min(last + DEBOUNCE_SECONDS, start + MAX_DEBOUNCE_SECONDS) - events.now()) > 0:
        more = _wait(events, remaining, relevant)
        changed |= more
        last = events.now() if more else last
    return frozenset(changed)


def _wait(events: EventSource, seconds: float | None, relevant: Callable[[str], bool]) -> set[str]:
    return {path for path in events.wait(seconds) if relevant(path)}
