"""Ask servers what the pins of one project follow, and remember their answers."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache, partial
from typing import Final

from kagent_render.artifacts.fetch import run_parallel
from kagent_render.artifacts.resolve import PinResolver
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.hub import GitSource, OciSource, Origin
from kagent_render.manifests.packages.errors import ArtifactError
from kagent_render.upgrade.pins import Pin
from kagent_render.upgrade.releases import find_newer_release, list_neighbors, parse_release

_MAX_NEIGHBORS: Final = 10


class Lookups:
    """Looks up each tag, branch, S3 key and list of tags once. A failure is returned, not raised."""

    def __init__(self, config: RenderConfig) -> None:
        self._resolver = PinResolver(config)
        self.find_version = cache(self._resolve)
        self._find_tags = cache(self._list_tags)

    def prefetch(self, pins: Iterable[Pin], jobs: int) -> None:
        """Make the requests that most pins need, in parallel."""
        origins = {pin.tracks: pin for pin in pins if pin.tracks}
        run_parallel([partial(self.find_version, origin) for origin in origins], jobs)
        repositories = set()
        for origin, pin in origins.items():
            if parse_release(pin.tag) and isinstance(self.find_version(origin), str):
                repositories.add(_repository(pin))
        run_parallel([partial(self._find_tags, repository) for repository in repositories], jobs)

    def find_newer_tag(self, pin: Pin) -> str | ArtifactError | None:
        """Return the newest release after the pin's tag, or None if there is none or that is no version."""
        if (release := parse_release(pin.tag)) is None:
            return None
        tags = self._find_tags(_repository(pin))
        return tags if isinstance(tags, ArtifactError) else find_newer_release(release, tags)

    def was_tag_moved(self, pin: Pin, pinned: str) -> bool:
        """Return whether a release tag was moved, given that it does not point to the `pinned` version.

        It was not if that version belongs to another release, because then the user has edited the tag.
        """
        release = parse_release(pin.tag)
        if release is None or not release.is_exact or not pinned.removeprefix("sha256:").strip("0"):
            return False
        tags = self._find_tags(_repository(pin))
        neighbors = [] if isinstance(tags, ArtifactError) else list_neighbors(release, tags, _MAX_NEIGHBORS)
        return all(self.find_version(pin.following(tag)) != pinned for tag in neighbors)

    def _resolve(self, origin: Origin) -> str | ArtifactError:
        try:
            if isinstance(origin, OciSource):
                return self._resolver.image_digest(origin.reference)
            if isinstance(origin, GitSource):
                return self._resolver.git_commit(origin.url, origin.commit)
            return self._resolver.s3_version(origin)
        except ArtifactError as error:
            return error

    def _list_tags(self, repository: OciSource | GitSource) -> list[str] | ArtifactError:
        try:
            return self._resolver.list_tags(repository)
        except ArtifactError as error:
            return [] if error.reason is Reason.ARTIFACT_NOT_FOUND else error  # Some registries list no tags.


def _repository(pin: Pin) -> OciSource | GitSource:
    """Return an origin that is the same for all tags of the pin's repository."""
    return pin.following("latest")
