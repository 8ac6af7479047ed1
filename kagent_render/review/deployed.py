"""Find changes to the deployed output that the compiled manifests do not explain.

The rest of the review compares source manifests, but Argo CD and Flux apply the output directory. Each output
file in the new version (the head) must therefore be derived from that version's manifests, or be unchanged
from the old version (the base). Files are compared instead of Kubernetes objects, so the check does not
depend on how a GitOps tool builds them.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from functools import cached_property

from kagent_render.api.paths import BRANCH_CONFIG, KUSTOMIZATION
from kagent_render.fs import Listing, Reader, ReadError
from kagent_render.output.layout import Owner, classify_path, pair_directory
from kagent_render.pipeline.check import RootRun
from kagent_render.review import topics
from kagent_render.review.changes import Change, ChangeKind
from kagent_render.review.model import Subject, SubjectType
from kagent_render.review.topics import Effect, Topic
from kagent_render.source.config import config_path, output_path
from kagent_render.source.readers import WorkTree


class DeployedFiles:
    """The files that Argo CD or Flux could apply from one version of a repository.

    Symlinks and submodules are listed too, because those tools follow them.
    """

    def __init__(self, reader: Reader) -> None:
        self.reader = reader

    def entries(self, directory: str) -> list[str]:
        """List all paths in `directory`, or else the symlink or submodule through which it is reached."""
        listing = self.reader.files(directory, hidden=True)
        paths = [
            *listing.paths,
            *(entry.path for entry in listing.skipped),
            *(error.path for error in listing.unreadable),
        ]
        return paths or [link for link in self._links if f"{directory}/".startswith(f"{link}/")]

    def read(self, path: str) -> bytes | None:
        """Return a file's content, or None if it is not a readable regular file."""
        try:
            return self.reader.read(path)
        except ReadError:
            return None

    def branch_roots(self) -> list[str]:
        """List the directories that have an output branch's config copy but no `kagent-render.yaml`.

        kagent-apply serves the agents in such a directory.
        """
        markers = (path for path in self._listing.paths if f"/{path}".endswith(f"/{BRANCH_CONFIG}"))
        roots = (path.removesuffix(BRANCH_CONFIG).rstrip("/") for path in markers)
        return [
            root for root in roots if "/." not in f"/{root}" and not self.reader.exists(config_path(root))
        ]

    @cached_property
    def _listing(self) -> Listing:
        return self.reader.files(hidden=True, without=(".git",))

    @cached_property
    def _links(self) -> list[str]:
        absent = self.reader.absent() if isinstance(self.reader, WorkTree) else ()
        return [entry.path for entry in (*self._listing.skipped, *absent)]


def find_unexplained_output(
    base: DeployedFiles, head: DeployedFiles, before: RootRun | None, after: RootRun | None
) -> dict[Owner | None, list[Change]]:
    """Report output changes that the source manifests do not account for as widening.

    The result is keyed by pair or PlatformAgent, with None for changes to the project as a whole.

    Args:
        base: The files of the whole repository in the base.
        head: The same for the head.
        before: The compiled root in the base, or None if it was added.
        after: The compiled root in the head, or None if it was removed.
    """
    changes: defaultdict[Owner | None, list[Change]] = defaultdict(list)
    old, new = (
        output_path(run.root.repo_path, run.config.output) if run else None for run in (before, after)
    )
    if old and old != new and head.entries(old):
        # The deployer may still point here, and no later review will look at this directory.
        note = "the root no longer writes to this directory; delete it"
        changes[None].append(_widening(topics.UNEXPLAINED, old, ChangeKind.CHANGED, note))
    if after and new:
        for owner, change in _check_files(base, head, new, after):
            changes[owner].append(change)
    return dict(changes)


def find_sourceless_roots(head: DeployedFiles) -> Iterator[Subject]:
    """Report directories that kagent-apply would serve although they have no source manifests to review."""
    for root in head.branch_roots():
        note = "this file makes kagent-apply serve output that has no sources; keep it on the output branch"
        change = _widening(topics.UNEXPLAINED, output_path(root, BRANCH_CONFIG), ChangeKind.ADDED, note)
        yield Subject(SubjectType.ROOT, root or ".", root, ChangeKind.ADDED, (change,))


def _check_files(
    base: DeployedFiles, head: DeployedFiles, directory: str, run: RootRun
) -> Iterator[tuple[Owner | None, Change]]:
    retained = run.planned.plan.retained
    derived = set(run.drift.comparison.unchanged) - retained
    for path in head.entries(directory):
        relative = path[len(directory) + 1 :]
        if relative in derived:
            continue
        info, old, new = classify_path(relative), base.read(path), head.read(path)
        same = new is not None and old == new
        kind = ChangeKind.ADDED if old is None else ChangeKind.CHANGED
        if info and info.pair and relative in retained:
            # A retained file is not always applied, for example if it was rendered for another target.
            name = path.rpartition("/")[2].removesuffix(".yaml")
            kustomization = f"{directory}/{pair_directory(info.pair)}/{KUSTOMIZATION}"
            was_applied, is_applied = (
                name.encode() in (side.read(kustomization) or b"") for side in (base, head)
            )
            if not same or (is_applied and not was_applied):
                yield info.pair, _widening(topics.EARLIER, name, kind)
        elif not same:
            yield info.owner if info else None, _widening(topics.UNEXPLAINED, path, kind)


def _widening(topic: Topic, name: str, kind: ChangeKind, note: str = "") -> Change:
    return Change(topic, "", name, kind, Effect.WIDENS, None, None, note=note)
