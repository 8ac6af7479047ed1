"""Ask servers what the pins of one project follow, and remember their answers."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache, partial

from kagent_render.artifacts.fetch import run_parallel
from kagent_render.artifacts.resolve import PinResolver
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.hub import GitSource, OciSource, Origin
from kagent_render.manifests.packages.errors import ArtifactError, PlatformMissingError
from kagent_render.upgrade.pins import Pin
from kagent_render.upgrade.releases import find_newer_release, parse_release


class Lookups:
    """Looks up each tag, branch, S3 key and list of tags once. A failure is returned, not raised."""

    def __init__(self, config: RenderConfig) -> None:
        self._resolver = PinResolver(config)
        self.find_version = cache(self._resolve)
        self.find_labels = cache(self._read_labels)
        self.find_builds = cache(self._list_builds)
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

    def qualify_tag(self, pin: Pin, tag: str) -> str:
        """Return a name that means the tag, even if a Git branch, which would win, has the same name."""
        if isinstance(pin.tracks, GitSource):
            qualified = f"refs/tags/{tag}"
            if self.find_version(pin.following(qualified)) != self.find_version(pin.following(tag)):
                return qualified
        return tag

    def _resolve(self, origin: Origin) -> str | ArtifactError:
        try:
            if isinstance(origin, OciSource):
                return self._resolver.image_digest(origin.reference)
            if isinstance(origin, GitSource):
                return self._resolver.git_commit(origin.url, origin.commit)
            return self._resolver.s3_version(origin)
        except ArtifactError as error:
            return error

    def _read_labels(self, reference: str) -> dict[str, str] | ArtifactError:
        try:
            return self._resolver.read_labels(reference)
        except PlatformMissingError as error:
            hint = "build it for your workers' platform, which `artifacts.oci.platform` must name"
            return ArtifactError(error.reason, error.message, hint)
        except ArtifactError as error:
            return error

    def _list_builds(self, reference: str) -> list[str] | ArtifactError:
        try:
            return self._resolver.list_builds(reference)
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
