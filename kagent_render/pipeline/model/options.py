"""Rendering options and the progress callback.

`Options` is what a caller of the Python API can choose, and `Location` says where the input comes from.
`RunOptions` has both, and adds how far our own commands rely on the existing output.
"""

from __future__ import annotations

import os
from dataclasses import dataclass
from enum import IntEnum
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from kagent_render.common.diagnostics.warnings import AcceptedWarning
    from kagent_render.compiler.resolve.skills import Packages


@dataclass(frozen=True, kw_only=True)
class Options:
    """Options for fetching artifacts and compiling a project.

    Attributes:
        offline: Download nothing. Use the cache, the copies in the output, or the digests in the locks.
        anonymous_downloads: Let a review download changed skills without credentials, even if `offline`
            is set.
        jobs: The maximum number of parallel downloads.
        strict: Treat warnings as errors.
        use_cache: Read and write the user's cache directory.
        refresh: Read every artifact again instead of trusting the locks, as `verify` does.
        update_images: Resolve the tags of plugin images again instead of using the locked digests.
    """

    offline: bool = False
    anonymous_downloads: bool = False
    jobs: int = 8
    strict: bool = False
    use_cache: bool = True
    refresh: bool = False
    update_images: bool = False


@dataclass(frozen=True)
class Location:
    """Where a command reads its input. By default, that is the working tree.

    Attributes:
        path: The directory where the search for projects starts.
        staged: Read the Git index instead of the working tree.
        revision: Read this Git revision instead of the working tree.
        fills_sparse_checkout: Read from the Git index the files that a sparse checkout leaves out.
        stdin: Read the manifests from this YAML stream instead of from files.
        top: The top directory of a copy of a repository that has no `.git`. Defaults to `path`.
    """

    path: Path
    staged: bool = False
    revision: str | None = None
    fills_sparse_checkout: bool = False
    stdin: bytes | None = None
    top: Path | None = None


class Trust(IntEnum):
    """What may stand in for the download of a skill or plugin. Each level includes those before it."""

    NOTHING = 0
    """The output is what is being verified, so it is no evidence."""
    COPIES = 1
    """A copy in the output that matches its lock. Offline, the lock's digests are enough."""
    DIGESTS = 2
    """The lock's digests also if a server fails, so that one lost source does not stop all other work."""
    PLACEHOLDERS = 3
    """Made-up digests for an artifact that no lock has. The result may be reviewed, but never written."""


@dataclass(frozen=True, kw_only=True)
class RunOptions(Location, Options):
    """All that one run of the pipeline needs to know.

    Attributes:
        max_trust: How far the command would trust the output. Read `trust`, which also respects `refresh`.
        verified_commit: With `refresh`, skip the artifacts that this commit pins with the same content.
        originals: Artifacts that a review has already downloaded, to use instead of their copies.
        unlocked_images: Resolve these plugin image tags again, and keep the locked digests of the others.
        searches_repository: Also look outside the sources for what deploys them. That reads every manifest of
            the repository, which would slow the render hook, so only `check` and `init` do it.
        accepted: Entries that count in addition to those of each project's `spec.accept`.
    """

    max_trust: Trust = Trust.COPIES
    verified_commit: str | None = None
    originals: Packages | None = None
    unlocked_images: frozenset[str] = frozenset()
    searches_repository: bool = False
    accepted: tuple[AcceptedWarning, ...] = ()

    @property
    def trust(self) -> Trust:
        """What may stand in for a download in this run."""
        return Trust.NOTHING if self.refresh else self.max_trust

    @property
    def resolves_image_tags(self) -> bool:
        """True if plugin image tags are resolved again even when a lock already records their digests."""
        return self.refresh or self.update_images

    @property
    def render_options(self) -> tuple[str, ...]:
        """The options with which a later `render` would read the same manifests as this run."""
        if self.stdin is not None:
            return "-f", "-"
        # For `git commit --all` or `git commit PATH`, a hook reads a temporary index, which Git discards if
        # the hook fails. The edits are then only in the working tree.
        is_lasting_index = Path(os.environ.get("GIT_INDEX_FILE", "index")).name == "index"
        return ("--staged",) if self.staged and is_lasting_index else ()


class Progress(Protocol):
    """A callback that receives progress updates. It may be called from several threads."""

    def __call__(self, text: str, fraction: float | None = None, /) -> None:
        """Report the current step and, if known, the completed fraction from 0 to 1."""


def no_progress(_text: str, _fraction: float | None = None, /) -> None:
    """Ignore a progress update."""
