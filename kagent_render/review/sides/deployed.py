"""Find changes to the deployed output that the compiled manifests do not explain.

The rest of the review compares source manifests, but Argo CD and Flux apply the output directory. So each
output file must either match what the new manifests render to, or be unchanged from the old version. Files
are compared instead of Kubernetes objects, so the check does not depend on how a GitOps tool builds them.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterable
from functools import cached_property
from uuid import uuid4

from kagent_render.common.fs import Listing, Reader, ReadError, SkippedEntry
from kagent_render.common.values import fingerprint
from kagent_render.manifests.config import config_path, output_path
from kagent_render.manifests.paths import BRANCH_CONFIG
from kagent_render.pipeline.guards import index_objects
from kagent_render.pipeline.projects import OpenedProject
from kagent_render.pipeline.results import Compilation
from kagent_render.sources.builds.deployers import read_as_kustomizations
from kagent_render.sources.builds.overlays import Kustomizations, Overlay
from kagent_render.sources.files.checkout import Checkout
from kagent_render.sources.files.readers import GitRevision, WorkTree


class DeployedFiles:
    """The files that Argo CD or Flux could apply from one version of a repository.

    Symlinks and submodules are listed too, because those tools follow them.
    """

    def __init__(self, reader: Reader) -> None:
        self.reader = reader

    def entries(self, directory: str) -> list[str]:
        """List all paths in `directory`. If it is inside a symlink or submodule, list only that entry."""
        prefix = posixpath.join(directory, "")
        opaque = [
            *(entry.path for entry in self.skipped),
            *(error.path for error in self._listing.unreadable),
        ]
        inside = [path for path in (*self._listing.paths, *opaque) if path.startswith(prefix)]
        return inside or [path for path in opaque if prefix.startswith(f"{path}/")]

    def read(self, path: str) -> bytes | None:
        """Return a file's content, or None if it is not a readable regular file."""
        try:
            return self.reader.read(path)
        except ReadError:
            return None

    def identify(self, path: str) -> object:
        """Return a file's path and content. A link may lead anywhere, so it differs in every version."""
        content = self.read(path)
        # One commit must always give the same finding, or nobody could approve it.
        version = self.reader.tree_id if isinstance(self.reader, GitRevision) else uuid4().hex
        return [path, version if content is None else fingerprint(content)]

    def branch_projects(self) -> list[str]:
        """List the directories that look like a project on an output branch.

        Such a directory has no `kagent-render.yaml`, only the copy that `kagent-render commit` writes. The
        review does not compile the directory, but kagent-apply would serve its agents.
        """
        projects = []
        for path in self._listing.paths:
            if f"/{path}".endswith(f"/{BRANCH_CONFIG}"):
                project = path.removesuffix(BRANCH_CONFIG).rstrip("/")
                # kagent-apply does not look in hidden directories.
                if "/." not in f"/{project}" and not self.reader.exists(config_path(project)):
                    projects.append(project)
        return projects

    def kustomizations(self, projects: Iterable[OpenedProject]) -> Kustomizations:
        """Read the repository's kustomizations, except the output of `projects`.

        Files that a project's `spec.sources` excludes are read too.
        """
        outputs = tuple(
            f"{output_path(project.repo_path, project.config.output)}/"
            for project in projects
            if project.config
        )
        paths = [path for path in self._listing.paths if not path.startswith(outputs)]
        return Kustomizations(self.reader, paths, read_as_kustomizations(Checkout(self.reader), paths))

    @cached_property
    def _listing(self) -> Listing:
        return self.reader.files(hidden=True, without=(".git",))

    @cached_property
    def skipped(self) -> list[SkippedEntry]:
        """The entries that cannot be read, such as links and submodules that are not checked out."""
        absent = self.reader.absent() if isinstance(self.reader, WorkTree) else ()
        return [*self._listing.skipped, *absent]


def _locate_output(compilation: Compilation) -> str:
    return output_path(compilation.project.repo_path, compilation.config.output)


def list_overlays(kustomizations: Kustomizations, compilation: Compilation) -> set[Overlay]:
    """Return the kustomizations that modify a project's rendered objects, for example with a patch."""
    if not kustomizations.has_transformations:
        return set()
    objects = index_objects(compilation.config, compilation.preparation).items()
    return kustomizations.list_overlays(
        {posixpath.join(compilation.project.repo_path, path): documents for path, documents in objects}
    )


def list_unexplained(files: DeployedFiles, compilation: Compilation) -> list[str]:
    """Return the paths in a project's output directory that its manifests do not render to."""
    directory = _locate_output(compilation)
    derived = {f"{directory}/{path}" for path in compilation.drift.comparison.unchanged}
    return [path for path in files.entries(directory) if path not in derived]
