"""Manage the local backend's directories.

    actors/UID/live/data      working directory and HOME
    actors/UID/live/scratch   temporary files
    actors/UID/snapshot/      the `live` directory of a suspended actor
    actors/UID/log/           process output
    tags/UID/                 a copy of an actor's data directory, saved for a checkpoint
    logs/NAME.log             a link to the current log of the actor with that name

Suspending and resuming rename the directory atomically, so a crash never leaves a partial snapshot.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from kagent_apply.local.database import ControlError

_UID: Final = re.compile("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")

_LOCK_POLL_SECONDS: Final = 0.02


@dataclass(frozen=True, slots=True)
class ActorDirectories:
    """The directories of all actors, named by server-assigned UID and created with mode 0700."""

    root: Path

    def prepare(self) -> None:
        """Create the directories for actors and tags."""
        self.root.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._tags().mkdir(mode=0o700, exist_ok=True)

    def live(self, uid: str) -> Path:
        """Return the directory that contains a running actor's files."""
        return self._actor_root(uid) / "live"

    def data(self, uid: str) -> Path:
        """Return the directory for an actor's persistent data."""
        return self.live(uid) / "data"

    def saved_data(self, uid: str) -> Path:
        """Return the directory for an actor's persistent data while the actor is suspended."""
        return self._snapshot(uid) / "data"

    def tag(self, uid: str) -> Path:
        """Return the directory for the files of the tag with this UID."""
        return self._tags() / uid

    def scratch(self, uid: str) -> Path:
        """Return the directory for an actor's temporary files.

        Suspending the actor deletes these files, unless its ActorTemplate's snapshot scope is FULL.
        """
        return self.live(uid) / "scratch"

    def log(self, uid: str) -> Path:
        """Return the directory for an actor's process output."""
        return self._actor_root(uid) / "log"

    def log_link(self, name: str) -> Path:
        """Return the path at which users find the log of the actor called `name`."""
        return self.root.parent / "logs" / f"{name}.log"

    def link_log(self, name: str, log: Path) -> None:
        """Create or replace the symbolic link `logs/NAME.log`, which points to an actor's log file."""
        link = self.log_link(name)
        link.parent.mkdir(mode=0o700, exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(os.path.relpath(log, link.parent))

    def restore(self, uid: str) -> None:
        """Move a suspended actor's files, if any, from `snapshot/` back to `live/` so that it can run."""
        if self._snapshot(uid).exists() and not self.live(uid).exists():
            self._snapshot(uid).rename(self.live(uid))

    def create(self, uid: str) -> None:
        """Create an actor's missing directories."""
        for directory in (
            self._actor_root(uid),
            self.live(uid),
            self.data(uid),
            self.scratch(uid),
            self.log(uid),
        ):
            directory.mkdir(mode=0o700, exist_ok=True)

    def save_snapshot(self, uid: str, *, include_scratch: bool) -> None:
        """Save a stopped actor's files by renaming its `live/` directory to `snapshot/`.

        Its temporary files are deleted first, unless `include_scratch` is true.
        """
        live, snapshot = self.live(uid), self._snapshot(uid)
        if not live.exists():
            return
        if not include_scratch:
            remove_directory(live / "scratch")
        remove_directory(snapshot)
        live.rename(snapshot)

    def remove(self, uid: str) -> None:
        """Remove all files of an actor."""
        remove_directory(self._actor_root(uid))

    def sweep(self, is_known: Callable[[str], bool]) -> None:
        """Remove the directories of unknown actors and tags, ignoring errors."""
        for directory in (*self.root.iterdir(), *self._tags().iterdir()):
            if _UID.fullmatch(directory.name) and not is_known(directory.name):
                with contextlib.suppress(OSError):
                    remove_directory(directory)

    def _actor_root(self, uid: str) -> Path:
        if not _UID.fullmatch(uid):
            raise ControlError("INTERNAL", "the actor's UID is invalid")
        return self.root / uid

    def _tags(self) -> Path:
        return self.root.parent / "tags"

    def _snapshot(self, uid: str) -> Path:
        return self._actor_root(uid) / "snapshot"


def remove_directory(directory: Path) -> None:
    """Remove a directory tree if it exists, without following symbolic links.

    Unlike `shutil.rmtree`, this handles unreadable directories and any nesting depth. It moves subdirectories
    up to the root instead of recursing.
    """
    if directory.is_symlink() or directory.is_file():
        directory.unlink()
    elif directory.exists():
        while below := _remove_files(directory):
            for child in below:
                _hoist_subdirectories(child, directory)
        directory.rmdir()


def _hoist_subdirectories(directory: Path, root: Path) -> None:
    for child in _remove_files(directory):
        child.chmod(0o700)  # Renaming a directory requires write permission on it.
        child.rename(root / uuid.uuid4().hex)
    directory.rmdir()


def _remove_files(directory: Path) -> list[Path]:
    """Remove all entries except subdirectories, and return the subdirectories."""
    directory.chmod(0o700)
    found = []
    with os.scandir(directory) as entries:
        for entry in list(entries):
            if entry.is_dir(follow_symlinks=False):
                found.append(Path(entry.path))
            else:
                Path(entry.path).unlink()
    return found


def lock_directory(directory: Path, timeout: float) -> int:
    """Lock a directory and return the descriptor. Child processes that inherit it share the lock.

    Raises:
        ControlError: Another process still holds the lock after `timeout` seconds.
    """
    descriptor = os.open(directory / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    until = time.monotonic() + timeout
    while True:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            if time.monotonic() >= until:
                os.close(descriptor)
                raise ControlError(
                    "UNAVAILABLE", "the local backend's directory is in use by another process"
                ) from None
            time.sleep(_LOCK_POLL_SECONDS)
        else:
            return descriptor
