"""Rendering options and the progress callback.

`Options` is what a caller of the Python API can choose. `RunOptions` adds where the input comes from, and the
settings that only our own commands use.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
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
class RunOptions(Options):
    """`Options` plus the location of the input.

    Attributes:
        path: The directory where the search for projects starts.
        staged: Read the Git index instead of the working tree.
        revision: Read this Git revision instead of the working tree.
        fills_sparse_checkout: Read from the Git index the files that a sparse checkout leaves out.
        stdin: Read the manifests from this YAML stream instead of from files.
        unlocked_images: Resolve these plugin image tags again, and keep the locked digests of the others.
        top: The top directory of a copy of a repository that has no `.git`. Defaults to `path`.
        originals: Artifacts that a review has already downloaded.
        allows_unreachable: Keep an artifact's locked digests if its server does not answer.
        allows_missing_artifacts: Make up digests for an artifact that is unavailable offline. Never set
            this for a command that writes output.
        verified_commit: With `refresh`, skip the artifacts that this commit pins with the same content.
    """

    path: Path
    staged: bool = False
    revision: str | None = None
    fills_sparse_checkout: bool = False
    stdin: bytes | None = None
    unlocked_images: frozenset[str] = frozenset()
    top: Path | None = None
    originals: Packages | None = None
    allows_missing_artifacts: bool = False
    allows_unreachable: bool = False
    verified_commit: str | None = None

    @property
    def uses_build_cache(self) -> bool:
        """True if the output of kustomize and Helm may come from the cache."""
        return self.use_cache and not self.refresh

    @property
    def resolves_image_tags(self) -> bool:
        """True if plugin image tags are resolved again even when a lock already records their digests."""
        return self.refresh or self.update_images

    @property
    def downloads_everything(self) -> bool:
        """True if artifacts are downloaded even when they are cached or have a copy."""
        return self.refresh and not self.offline


class Progress(Protocol):
    """A callback that receives progress updates. It may be called from several threads."""

    def __call__(self, text: str, fraction: float | None = None, /) -> None:
        """Report the current step and, if known, the completed fraction from 0 to 1."""


def no_progress(_text: str, _fraction: float | None = None, /) -> None:
    """Ignore a progress update."""
