"""Recognize Git sources that point to the project's own repository, and read them without a download."""

from __future__ import annotations

import re
from contextlib import closing, suppress
from functools import cached_property
from pathlib import Path

from kagent_render.common.errors import RenderError
from kagent_render.manifests.hub import ArtifactSource, GitSource, Origin
from kagent_render.manifests.packages.errors import ArchiveError
from kagent_render.manifests.packages.package import Package
from kagent_render.sources.git.errors import GitFetchError, ObjectError
from kagent_render.sources.git.objects import is_object_id


class OwnRepository:
    """The local Git repository that contains a project. `path` is None outside Git."""

    def __init__(self, path: Path | None) -> None:
        self._path = path
        self._commits: dict[str, bool] = {}

    def is_source_of(self, origin: Origin) -> bool:
        """Return whether `origin` is a commit in this repository, or has the URL of one of its remotes."""
        return isinstance(origin, GitSource) and (self.has_remote(origin) or self._has_commit(origin.commit))

    def has_remote(self, origin: Origin) -> bool:
        """Return whether a source's URL matches one of the repository's remotes, over HTTPS or SSH."""
        return isinstance(origin, GitSource) and _normalize(origin.url) in self._remotes

    def read(self, source: ArtifactSource) -> Package | None:
        """Return an artifact's files from the local Git repository, or None if they must be downloaded."""
        origin = source.origin
        if self._path is None or not isinstance(origin, GitSource) or not self._has_commit(origin.commit):
            return None
        from kagent_render.artifacts.git import read_commit

        with suppress(
            RenderError, ObjectError, GitFetchError, ArchiveError
        ):  # A partial clone lacks some objects.
            package = read_commit(self._path, origin.commit, source.path).subtree(source.path)
            return package if package.files else None
        return None

    def unpushed_tip(self, branch: str) -> str | None:
        """Return the last commit of a local branch, or None if that commit has already been pushed."""
        from kagent_render.sources.git.command import GitRunner

        arguments = "rev-list", "-1", f"refs/heads/{branch}", "--not", "--remotes", "--"
        return (GitRunner(self._path).run(*arguments, accept=None).text or None) if self._path else None

    def _has_commit(self, commit: str) -> bool:
        from kagent_render.sources.git.local import open_objects

        if self._path and commit not in self._commits and is_object_id(commit):
            with suppress(RenderError, ValueError), closing(open_objects(self._path)) as objects:
                self._commits[commit] = commit in objects
        return self._commits.get(commit, False)

    @cached_property
    def _remotes(self) -> set[str]:
        from kagent_render.sources.git.command import GitRunner

        if self._path is None:
            return set()
        with suppress(RenderError):
            found = GitRunner(self._path).run("config", "--get-regexp", r"^remote\..*\.url$", accept=None)
            return {_normalize(line.partition(" ")[2]) for line in found.text.splitlines()}
        return set()


def _normalize(url: str) -> str:
    """Reduce an HTTP or SSH address to `host/path`."""
    address = re.sub(r"^(\w+://)?([^/@]*@)?", "", url.lower())
    return re.sub(r"(\.git)?/*$", "", address).replace(":", "/", 1)
