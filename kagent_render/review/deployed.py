"""Find changes to the deployed output that the compiled manifests do not explain.

The rest of the review compares source manifests, but Argo CD and Flux apply the output directory. So each
output file must either match what the new manifests render to, or be unchanged from the old version. Files
are compared instead of Kubernetes objects, so the check does not depend on how a GitOps tool builds them.
"""

from __future__ import annotations

import posixpath
from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Iterator
from functools import cached_property

from kagent_render.access.findings import Finding
from kagent_render.common.fs import Listing, Reader, ReadError, SkippedEntry
from kagent_render.compiler.output.layout import Owner, classify_path
from kagent_render.manifests.config import config_path, output_path
from kagent_render.manifests.paths import BRANCH_CONFIG
from kagent_render.pipeline.guards import index_objects
from kagent_render.pipeline.results import Compilation
from kagent_render.pipeline.roots import Root
from kagent_render.review import topics
from kagent_render.review.changes import Change, ChangeKind, unconfirmed
from kagent_render.review.model import HEAD, Subject, SubjectType
from kagent_render.sources.checkout import Checkout
from kagent_render.sources.deployers import read_as_kustomizations
from kagent_render.sources.overlays import Kustomizations, Overlay
from kagent_render.sources.readers import WorkTree


class DeployedFiles:
    """The files that Argo CD or Flux could apply from one version of a repository.

    Symlinks and submodules are listed too, because those tools follow them.
    """

    def __init__(self, reader: Reader) -> None:
        self.reader = reader

    def entries(self, directory: str) -> list[str]:
        """List all paths in `directory`. If it is inside a symlink or submodule, list only that entry."""
        prefix = f"{directory}/"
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

    def branch_roots(self) -> list[str]:
        """List the directories that look like a project on an output branch.

        Such a directory has no `kagent-render.yaml`, only the copy that `kagent-render commit` writes. The
        review does not compile the directory, but kagent-apply would serve its agents.
        """
        roots = []
        for path in self._listing.paths:
            if f"/{path}".endswith(f"/{BRANCH_CONFIG}"):
                root = path.removesuffix(BRANCH_CONFIG).rstrip("/")
                # kagent-apply does not look in hidden directories.
                if "/." not in f"/{root}" and not self.reader.exists(config_path(root)):
                    roots.append(root)
        return roots

    def kustomizations(self, roots: Iterable[Root]) -> Kustomizations:
        """Read the repository's kustomizations, except those in the output directories of `roots`.

        Files that a project's `spec.sources` excludes are read too.
        """
        outputs = tuple(
            f"{output_path(root.repo_path, root.config.output)}/" for root in roots if root.config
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


def find_unexplained_output(
    base: DeployedFiles, head: DeployedFiles, before: Compilation | None, after: Compilation | None
) -> dict[Owner | None, list[Change]]:
    """Return a widening change for each edit to the rendered output that the manifests do not explain.

    The result is keyed by agent or PlatformAgent, with None for changes to the project as a whole.

    Args:
        base: The files of the whole repository in the old version.
        head: The same for the new version.
        before: The compiled project in the old version, or None if it was added.
        after: The compiled project in the new version, or None if it was removed.
    """
    changes: defaultdict[Owner | None, list[Change]] = defaultdict(list)
    old, new = (
        output_path(compilation.root.repo_path, compilation.config.output) if compilation else None
        for compilation in (before, after)
    )
    if old and old != new and head.entries(old):
        # The deployer may still point here, and no later review will look at this directory.
        note = "no project renders to this directory any more; delete the directory"
        changes[None].append(unconfirmed(topics.UNEXPLAINED, old, ChangeKind.CHANGED, note))
    if after and new:
        for owner, change in _check_files(base, head, new, after):
            changes[owner].append(change)
    return dict(changes)


def find_changed_overlays(
    base: Callable[[], Kustomizations],
    head: Callable[[], Kustomizations],
    before: Compilation | None,
    after: Compilation,
) -> Iterator[Change]:
    """Report new or edited kustomizations in the repository that modify a project's rendered objects."""
    # A lock-only target renders no objects that an overlay could patch.
    new = set() if after.config.locks_only else _list_overlays(head(), after)
    old = _list_overlays(base(), before) if new and before else set()
    existing = {(overlay.path, overlay.field) for overlay in old}
    note = "this kustomization modifies rendered output; make the change in the agent's manifest instead"
    for path, field in sorted({(overlay.path, overlay.field) for overlay in new - old}):
        kind = ChangeKind.CHANGED if (path, field) in existing else ChangeKind.ADDED
        yield unconfirmed(topics.UNEXPLAINED, f"{path}: {field}", kind, note)


def _list_overlays(kustomizations: Kustomizations, compilation: Compilation) -> set[Overlay]:
    if not kustomizations.has_transformations:
        return set()
    objects = index_objects(compilation.config, compilation.preparation).items()
    return kustomizations.list_overlays(
        {posixpath.join(compilation.root.repo_path, path): documents for path, documents in objects}
    )


def find_sourceless_roots(head: DeployedFiles) -> Iterator[Subject]:
    """Report directories of rendered output that have no source manifests. kagent-apply would serve them."""
    for root in head.branch_roots():
        note = "kagent-apply would serve this directory unreviewed; keep this file only on an output branch"
        change = unconfirmed(topics.UNEXPLAINED, output_path(root, BRANCH_CONFIG), ChangeKind.ADDED, note)
        yield Subject(SubjectType.PROJECT, root or ".", root, ChangeKind.ADDED, (change,))


def list_output_findings(subjects: Iterable[Subject], projects: Container[str]) -> Iterator[Finding]:
    """Yield an `unread` finding wherever a project may deploy something other than its manifests.

    `projects` has the directories that have a `kagent-render.yaml` in the head.
    """
    for subject in subjects:
        messages = []
        for change in subject.changes:
            # Later reviews skip an excluded file, although it may still be deployed.
            if change.widens and change.topic in (topics.UNEXPLAINED, topics.COVERAGE):
                messages.append(f"{change.topic.title}: {change.name}")
        for caveat in subject.caveats if subject.root in projects else ():
            # A problem that the base has too is no reason to stop an unrelated edit.
            is_old = any(other.side != HEAD and other.state is caveat.state for other in subject.caveats)
            if caveat.side == HEAD and (subject.kind or not is_old):
                messages.append(caveat.text)
        agents = () if subject.type is SubjectType.PROJECT else (subject.display_name or subject.name,)
        for message in messages[:1]:
            yield Finding("unread", message, "", agents, "", config_path(subject.root), 1)


def _check_files(
    base: DeployedFiles, head: DeployedFiles, directory: str, compilation: Compilation
) -> Iterator[tuple[Owner | None, Change]]:
    derived = {f"{directory}/{path}" for path in compilation.drift.comparison.unchanged}
    for path in head.entries(directory):
        if path in derived:
            continue
        info, old, new = classify_path(path[len(directory) + 1 :]), base.read(path), head.read(path)
        # A link or an unreadable file may have changed without our seeing it.
        if new is None or old != new:
            kind = ChangeKind.ADDED if old is None else ChangeKind.CHANGED
            yield info.owner if info else None, unconfirmed(topics.UNEXPLAINED, path, kind)
