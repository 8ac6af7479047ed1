"""What changes below a root, which of it matters, and when it has come to rest.

Changes of files on disk, as the operating system tells them.

Which changed paths can change what is rendered, or what `check` says.

When a burst of changes has come to rest.
"""

from __future__ import annotations

import os
import re
import time
from dataclasses import dataclass
from enum import Enum
from typing import TYPE_CHECKING, Final, Protocol

import watchfiles

from kagent_render.source.config import CONFIG_FILE
from kagent_render.source.discovery import is_kustomization

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable


if TYPE_CHECKING:
    from collections.abc import Generator, Sequence
    from pathlib import Path

    Changes = Generator[set[tuple[watchfiles.Change, str]], None, None]

_STEP_MS: Final = 20
_POLL_MS: Final = 100
"""Milliseconds after which waiting looks whether the folders are still those that are watched."""

_KAGENT_DIRECTORY: Final = ".kagent"
"""The one hidden folder that holds input."""

_EDITOR_TEMP_FILE: Final = re.compile(
    r".*~|\.#.*|#.*#|.*\.sw[a-p]|\.?[0-9]{4,5}|.*___jb_(?:tmp|old)___|\.DS_Store"
)
"""Names of files that editors make beside the one that is edited."""

DEBOUNCE_SECONDS: Final = 0.15
"""Seconds without a change after which a burst is over: an editor's save, a checkout."""

MAX_DEBOUNCE_SECONDS: Final = 2.0
"""Seconds after which a burst that does not end is worked on all the same."""


class WatchError(Exception):
    """The operating system does not tell changes; one sentence."""


class FileWatcher:
    """Everything below some folders; those that vanish are awaited, and watched again when they are back."""

    def __init__(self, directories: Sequence[Path]) -> None:
        self._directories = list(directories)
        self._changes: Changes | None = None
        self._watched: list[tuple[int, int] | None] = []
        self._open()

    def watch(self, directories: Sequence[Path]) -> None:
        """Watch these folders from now on."""
        if list(directories) != self._directories:
            self._directories = list(directories)
            self._open()

    def wait(self, seconds: float | None) -> frozenset[str]:
        """The paths that have changed; empty where `seconds` pass without any. Raises WatchError."""
        end = None if seconds is None else self.now() + seconds
        while True:
            changed = self._next_changes()
            if changed or (end is not None and self.now() >= end):
                return changed

    def now(self) -> float:
        """Seconds from some moment on."""
        return time.monotonic()

    def close(self) -> None:
        """Watch nothing any more."""
        if self._changes is not None:
            self._changes.close()
            self._changes = None

    def _open(self) -> None:
        """Watch those folders that are there; what changes from now on is told."""
        self.close()
        self._watched = [_inode(directory) for directory in self._directories]
        present = [
            directory
            for directory, found in zip(self._directories, self._watched, strict=True)
            if found is not None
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
            self._pending = self._poll()

    def _next_changes(self) -> frozenset[str]:
        """What has changed by now or within a moment, folders that are others than before included."""
        pending, self._pending = self._pending, frozenset()
        if self._changes is None:
            time.sleep(_POLL_MS / 1000)
        elif not pending:
            pending = self._poll()
        now = [_inode(directory) for directory in self._directories]
        if now == self._watched:
            return pending
        others = zip(self._directories, now, self._watched, strict=True)
        replaced = frozenset(os.fspath(directory) for directory, one, other in others if one != other)
        self._open()
        return pending | replaced

    def _poll(self) -> frozenset[str]:
        assert self._changes is not None
        try:
            return frozenset(path for _, path in next(self._changes))
        except StopIteration:
            return frozenset()
        except (OSError, RuntimeError) as error:
            raise WatchError(f"files cannot be watched: {error}") from None

    _pending: frozenset[str] = frozenset()


def _inode(directory: Path) -> tuple[int, int] | None:
    """Which folder it is; None where there is none."""
    try:
        found = directory.stat()
    except OSError:
        return None
    return found.st_dev, found.st_ino


class PathKind(Enum):
    """What is at a path now."""

    FILE = "file"
    DIRECTORY = "folder"
    MISSING = "nothing"


@dataclass(frozen=True, slots=True)
class RootFilter:
    """One root: its absolute `folder`, which files are sources, and the `folders` that hold some.

    Paths below `output` are passed over, unless it is None.
    """

    directory: str
    output: str | None
    is_source: Callable[[str], bool]
    directories: frozenset[str] = frozenset()

    def matches(self, path: str, kind: PathKind) -> bool:
        """Whether a change at a path below the root can matter."""
        if self.output is not None and _is_within(path, self.output):
            return False
        parts = path.split("/")
        if parts[0] == _KAGENT_DIRECTORY or parts[-1] == CONFIG_FILE or path == "":
            return True
        if any(part.startswith(".") for part in parts):
            return False
        if self.is_source(path) or is_kustomization(path):
            return True
        # A folder that was moved here or away comes without a word about its files.
        return kind is PathKind.DIRECTORY or (kind is PathKind.MISSING and path in self.directories)


def _is_within(path: str, directory: str) -> bool:
    """Whether a path is a folder or something in it."""
    return path == directory or path.startswith(f"{directory}/")


def is_relevant(path: str, roots: Iterable[RootFilter], kind: Callable[[str], PathKind]) -> bool:
    """Whether a change at an absolute path can matter to the innermost root that it is in, or to none yet."""
    name = path.rpartition("/")[2]
    if "/.git/" in f"{path}/" or (name != CONFIG_FILE and _EDITOR_TEMP_FILE.fullmatch(name)):
        return False
    containing = [root for root in roots if _is_within(path, root.directory)]
    if not containing:
        # A root that is about to appear: its file, or a folder that may have it.
        return name == CONFIG_FILE or (not _is_hidden(path) and kind(path) is not PathKind.FILE)
    root = max(containing, key=lambda candidate: len(candidate.directory))
    return root.matches(path[len(root.directory) :].strip("/"), kind(path))


def _is_hidden(path: str) -> bool:
    return path.rpartition("/")[2].startswith(".")


class EventSource(Protocol):
    """Changes as they come, and the time by which they come."""

    def wait(self, seconds: float | None) -> frozenset[str]:
        """The absolute paths that have changed; empty where `seconds` pass without any."""
        ...

    def now(self) -> float:
        """Seconds from some moment on."""
        ...


def wait_for_changes(events: EventSource, relevant: Callable[[str], bool]) -> frozenset[str]:
    """The next changes that matter, gathered until none has come for a while."""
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
