"""The folders of actors: one that is worked in, or one that is kept, and logs beside them.

```
actors/UID/live/data      working folder and home: what is durable
actors/UID/live/scratch   temporary files
actors/UID/snapshot/      `live` as it was when the actor was suspended
actors/UID/log/           what the process wrote
```

Folders are moved, never copied, so that there is one of the two at any time; whoever is killed in between
leaves what the next call can tell from the other.

Removes a folder whatever an agent made of it: modes without access, links, and folders of any depth.

One Control for one folder, and none while actors of an earlier one are still being ended.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
import time
import uuid
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kagent_apply.local.database import ControlError

if TYPE_CHECKING:
    from collections.abc import Callable


_UID: Final = re.compile("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")

_LOCK_POLL_SECONDS: Final = 0.02


@dataclass(frozen=True, slots=True)
class ActorDirectories:
    """Those of all actors, by uid, which the server itself chose; all have mode 0700."""

    root: Path

    def prepare(self) -> None:
        """Make the folder that the others are in."""
        self.root.mkdir(mode=0o700, parents=True, exist_ok=True)

    def live(self, uid: str) -> Path:
        """What an actor works in while it runs."""
        return self._actor_root(uid) / "live"

    def data(self, uid: str) -> Path:
        """What an actor keeps."""
        return self.live(uid) / "data"

    def scratch(self, uid: str) -> Path:
        """What an actor does not need again, unless its snapshots are of everything."""
        return self.live(uid) / "scratch"

    def log(self, uid: str) -> Path:
        """What an actor's process wrote to its streams."""
        return self._actor_root(uid) / "log"

    def restore(self, uid: str) -> None:
        """Have the snapshot, if there is one, be what is worked in."""
        if self._snapshot(uid).exists() and not self.live(uid).exists():
            self._snapshot(uid).rename(self.live(uid))

    def create(self, uid: str) -> None:
        """Make what a process needs that is not there yet."""
        for directory in (
            self._actor_root(uid),
            self.live(uid),
            self.data(uid),
            self.scratch(uid),
            self.log(uid),
        ):
            directory.mkdir(mode=0o700, exist_ok=True)

    def save_snapshot(self, uid: str, *, include_scratch: bool) -> None:
        """Turn what was worked in into the snapshot, without the scratch folder unless with `everything`."""
        live, snapshot = self.live(uid), self._snapshot(uid)
        if not live.exists():
            return
        if not include_scratch:
            remove_directory(live / "scratch")
        remove_directory(snapshot)
        live.rename(snapshot)

    def remove(self, uid: str) -> None:
        """Remove all of an actor's."""
        remove_directory(self._actor_root(uid))

    def sweep(self, is_known: Callable[[str], bool]) -> None:
        """Remove the folders of actors that are no more; what cannot be removed stays for the next time."""
        for directory in self.root.iterdir():
            if _UID.fullmatch(directory.name) and not is_known(directory.name):
                with contextlib.suppress(OSError):
                    remove_directory(directory)

    def _actor_root(self, uid: str) -> Path:
        if not _UID.fullmatch(uid):
            raise ControlError("INTERNAL", "an actor has no uid")
        return self.root / uid

    def _snapshot(self, uid: str) -> Path:
        return self._actor_root(uid) / "snapshot"


def remove_directory(directory: Path) -> None:
    """Remove a folder, if there is one, with all in it; of a link only the link. Raises OSError.

    What is below is brought up first: neither a path nor a recursion grows with the depth.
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
        child.chmod(0o700)  # moving a folder writes to it
        child.rename(root / uuid.uuid4().hex)
    directory.rmdir()


def _remove_files(directory: Path) -> list[Path]:
    """The folders in a folder, once everything else in it is removed."""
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
    """A descriptor that holds the lock as long as it, or one that a child inherited, is open.

    Raises ControlError where another process holds it longer than `patience` seconds.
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
                    "UNAVAILABLE", "another process uses the folder of the embedded Control"
                ) from None
            time.sleep(_LOCK_POLL_SECONDS)
        else:
            return descriptor
