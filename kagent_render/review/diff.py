"""Compare two versions of a repository, root by root."""

from __future__ import annotations

import dataclasses
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from kagent_render.diagnostics.model import PairRef
from kagent_render.diagnostics.text import printable
from kagent_render.errors import RenderError
from kagent_render.git.repository import RepositoryError, is_bare, merge_base, resolve_commit_id
from kagent_render.output.layout import FileRole, Owner, classify_path
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.pipeline.roots import (
    GitOutputReader,
    Root,
    have_same_files,
    list_nested_roots,
    open_existing_roots,
    open_files_at,
    open_roots_at,
)
from kagent_render.review.model import Review, SideErrors, SideRef, Subject, SubjectType, compare_subject
from kagent_render.review.snapshot import (
    RootSnapshot,
    SkillReader,
    add_skill_patches,
    find_orphaned_locks,
    load_snapshot,
)
from kagent_render.source.readers import GitRevision


def diff_revisions(base: str | None, head: str | None, options: RunOptions, progress: Progress) -> Review:
    """Compare the project roots that `options.path` selects on either side.

    Args:
        base: A revision, or a range such as `a..b` or `a...b`, as in `git diff`. Defaults to HEAD.
        head: A revision. Defaults to the working tree, or to the index if `options.staged` is set.
        options: Where to look for roots and how to compile them.
        progress: Called with a description of each step.

    Raises:
        RenderError: The arguments conflict, a revision does not exist, or neither side has a root.
    """
    before, after = _resolve_sides(base, head, options)
    builder = _ReviewBuilder(before, after, progress)
    for old, new in _match_roots(before.options, after.options):
        builder.add_root(old, new)
    return Review(
        before.ref, after.ref, tuple(builder.subjects), dict(builder.unchanged), tuple(builder.errors)
    )


@dataclass(frozen=True, slots=True)
class _Side:
    """One side of the comparison, with the options that read its files."""

    ref: SideRef
    options: RunOptions


def _resolve_sides(base: str | None, head: str | None, options: RunOptions) -> tuple[_Side, _Side]:
    directory = _nearest_existing_directory(options.path)
    first, second, use_merge_base = _parse_range(base, head)
    if second is not None and options.staged:
        raise RenderError("`--staged` cannot be combined with a head revision")
    try:
        if second is None and not options.staged and is_bare(directory):
            raise RenderError("a bare repository has no working tree to compare", "specify two revisions")
    except RepositoryError as error:
        raise RenderError(str(error), "run the command in a Git repository") from None
    after = SideRef("the index" if options.staged else "the working tree")
    if second is not None:
        after = SideRef(second, _resolve_revision(directory, second))
    before = SideRef(first, _resolve_revision(directory, first))
    if use_merge_base:
        before = _resolve_merge_base(directory, first, second or "HEAD")
    return _make_side(before, options), _make_side(after, options)


def _parse_range(base: str | None, head: str | None) -> tuple[str, str | None, bool]:
    """Return the base, the head (None if it is uncommitted), and whether to use their merge base."""
    if base is None or ".." not in base:
        return base or "HEAD", head, False
    if head is not None:
        raise RenderError(f"the range `{printable(base)}` cannot be combined with a second revision")
    use_merge_base = "..." in base
    first, _, second = base.partition("..." if use_merge_base else "..")
    return first or "HEAD", second or "HEAD", use_merge_base


def _make_side(ref: SideRef, options: RunOptions) -> _Side:
    staged = options.staged and ref.commit is None
    return _Side(ref, dataclasses.replace(options, revision=ref.commit, staged=staged))


def _resolve_revision(directory: Path, revision: str) -> str:
    try:
        return resolve_commit_id(directory, revision)
    except RepositoryError as error:
        raise RenderError(printable(str(error)), _fetch_hint(revision)) from None


def _resolve_merge_base(directory: Path, first: str, second: str) -> SideRef:
    try:
        return SideRef(f"merge base of {first} and {second}", merge_base(directory, first, second))
    except RepositoryError as error:
        hint = "run `git fetch --unshallow`, or set `fetch-depth: 0` in actions/checkout"
        raise RenderError(printable(str(error)), hint) from None


def _fetch_hint(revision: str) -> str:
    remote, _, branch = revision.partition("/")
    arguments = f"{remote} {branch}" if remote in ("origin", "upstream") and branch else f"origin {revision}"
    return f"run `git fetch {printable(arguments)}`, or set `fetch-depth: 0` in actions/checkout"


def _nearest_existing_directory(path: Path) -> Path:
    """Return `path` or its closest existing parent, because a root may exist only in an old commit."""
    absolute = path.resolve()
    return next(directory for directory in (absolute, *absolute.parents) if directory.is_dir())


def _match_roots(base: RunOptions, head: RunOptions) -> Iterator[tuple[Root | None, Root | None]]:
    """Match the roots of both sides by path. A root that exists on only one side is paired with None.

    Nested roots that changed are included, so that a pull request cannot hide agents in a subdirectory.
    """
    selected = {root.repo_path for side in (base, head) for root in open_existing_roots(side)}
    nested = {path for side in (base, head) for path in list_nested_roots(side)} - selected
    paths = selected | {path for path in nested if not have_same_files(base, head, path)}
    old, new = ({root.repo_path: root for root in open_roots_at(side, paths)} for side in (base, head))
    if not old and not new:
        raise RenderError(
            f"no `kagent-render.yaml` found in, above or below `{head.path}` on either side",
            "run `kagent-render init` to create one",
        )
    for path in sorted(old.keys() | new.keys()):
        yield old.get(path), new.get(path)


@dataclass
class _ReviewBuilder:
    """Collects the results of comparing each root."""

    base: _Side
    head: _Side
    progress: Progress
    subjects: list[Subject] = field(default_factory=list)
    unchanged: Counter[SubjectType] = field(default_factory=Counter)
    errors: list[SideErrors] = field(default_factory=list)

    def add_root(self, old: Root | None, new: Root | None) -> None:
        """Compare a root that exists on at least one side."""
        if old is not None and new is not None and self._is_same_tree(old):
            self.unchanged += _count_locks(old)
            return
        before, after = self._load(old, self.base), self._load(new, self.head)
        snapshots = [snapshot for snapshot in (before, after) if snapshot is not None]
        path = snapshots[0].root.repo_path
        old_config, new_config = (side.root_subject if side else None for side in (before, after))
        if subject := compare_subject(SubjectType.ROOT, path or ".", path, old_config, new_config):
            self.subjects.append(subject)
        # If a side's configuration is invalid, its agents are unknown.
        if all(snapshot.preparation is not None for snapshot in snapshots):
            self._add_agents(path, before, after)

    def _is_same_tree(self, root: Root) -> bool:
        """Check whether both sides are commits that have the same Git tree at the root."""
        base, head = self.base.ref.commit, self.head.ref.commit
        if base is None or head is None or root.config is None:
            return False
        if base == head:
            return True
        directory = root.repository or root.directory
        old, new = (GitRevision(directory, commit).tree(root.repo_path) for commit in (base, head))
        return old is not None and old == new

    def _load(self, root: Root | None, side: _Side) -> RootSnapshot | None:
        if root is None:
            return None
        snapshot = load_snapshot(root, side.options, self.progress)
        if errors := [diagnostic for diagnostic in snapshot.diagnostics if diagnostic.is_error]:
            self.errors.append(SideErrors(side.ref, root, errors))
        return snapshot

    def _add_agents(self, path: str, before: RootSnapshot | None, after: RootSnapshot | None) -> None:
        old = before.subjects if before is not None else {}
        if after is not None:
            new = after.subjects
        else:
            assert before is not None
            new = find_orphaned_locks(before, open_files_at(self.head.options, path))
        old_skills = SkillReader(before, self.base.options, self.progress)
        new_skills = SkillReader(after, self.head.options, self.progress)
        for owner in sorted({*old, *new}, key=lambda owner: (not isinstance(owner, PairRef), str(owner))):
            subject = compare_subject(_subject_type(owner), str(owner), path, old.get(owner), new.get(owner))
            if subject is None:
                self.unchanged[_subject_type(owner)] += 1
            elif isinstance(owner, PairRef):
                self.subjects.append(add_skill_patches(subject, owner, old_skills, new_skills))
            else:
                self.subjects.append(subject)


def _count_locks(root: Root) -> Counter[SubjectType]:
    """Count a root's subjects from its lock files, without compiling anything."""
    assert root.config is not None
    directory = GitOutputReader(root.files, root.config.output)
    locations = (classify_path(entry.path) for entry in directory.entries())
    owners = [
        location.owner for location in locations if location is not None and location.role is FileRole.LOCK
    ]
    return Counter(_subject_type(owner) for owner in owners if owner is not None)


def _subject_type(owner: Owner) -> SubjectType:
    return SubjectType.PAIR if isinstance(owner, PairRef) else SubjectType.AGENT
