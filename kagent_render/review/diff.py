"""The two sides of a review, as BASE and HEAD name them.

One root compared: nothing of it is prepared where both sides are the same tree.
"""

from __future__ import annotations

import dataclasses
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

import click

from kagent_render.diagnostics.model import PairRef
from kagent_render.diagnostics.text import printable
from kagent_render.errors import RenderError
from kagent_render.git.repository import RepositoryError, is_bare, merge_base, resolve_commit_id
from kagent_render.output.layout import FileRole, classify_path
from kagent_render.pipeline.options import RunOptions
from kagent_render.pipeline.roots import GitOutputReader
from kagent_render.review.model import RootReview, SideRef, SubjectType, compare_subject

if TYPE_CHECKING:
    from pathlib import Path

    from kagent_render.pipeline.roots import Root


_WORK_TREE = "the work tree"
_INDEX = "the index"


@dataclass(frozen=True, slots=True)
class DiffSide:
    """One side: how it is told, and the settings with which its roots are opened."""

    ref: SideRef
    settings: RunOptions


def resolve_sides(base: str | None, head: str | None, settings: RunOptions) -> tuple[DiffSide, DiffSide]:
    """Both sides: `BASE HEAD`, `BASE..HEAD`, or `BASE...HEAD` from the commit that both have in common.

    As with `git diff`, an end that the last two leave out is HEAD, and a HEAD that is not given at all is the
    work tree, or the index where that is asked for.
    """
    directory = _nearest_existing_directory(settings.path)
    first, second, use_merge_base = _parse_range(base, head)
    if second is not None and settings.staged:
        raise click.UsageError("`--staged` compares the index, so HEAD must not be given")
    try:
        if second is None and not settings.staged and is_bare(directory):
            raise click.UsageError("a bare repository has no work tree: give both BASE and HEAD")
    except RepositoryError as error:
        raise RenderError(str(error), "run it in a Git repository") from None
    after = SideRef(_INDEX if settings.staged else _WORK_TREE)
    if second is not None:
        after = SideRef(second, _resolve_revision(directory, second))
    before = SideRef(first, _resolve_revision(directory, first))
    if use_merge_base:
        before = _resolve_merge_base(directory, first, second or "HEAD")
    return _make_side(before, settings), _make_side(after, settings)


def _parse_range(base: str | None, head: str | None) -> tuple[str, str | None, bool]:
    """BASE and HEAD as given, HEAD None for what is not committed, and whether to start in common."""
    if base is None or ".." not in base:
        return base or "HEAD", head, False
    if head is not None:
        raise click.UsageError(f"`{printable(base)}` names both sides already")
    use_merge_base = "..." in base
    first, _, second = base.partition("..." if use_merge_base else "..")
    return first or "HEAD", second or "HEAD", use_merge_base


def _make_side(ref: SideRef, settings: RunOptions) -> DiffSide:
    staged = settings.staged and ref.commit is None
    return DiffSide(ref, dataclasses.replace(settings, revision=ref.commit, staged=staged))


def _resolve_revision(directory: Path, revision: str) -> str:
    try:
        return resolve_commit_id(directory, revision)
    except RepositoryError as error:
        raise RenderError(printable(str(error)), _fetch_hint(revision)) from None


def _resolve_merge_base(directory: Path, first: str, second: str) -> SideRef:
    try:
        return SideRef(f"where {second} left {first}", merge_base(directory, first, second))
    except RepositoryError as error:
        hint = "fetch more of its history: `git fetch --unshallow`, or `fetch-depth: 0` in actions/checkout"
        raise RenderError(printable(str(error)), hint) from None


def _fetch_hint(revision: str) -> str:
    """What brings a commit that a clone lacks: a clone of one commit has no other."""
    remote, _, branch = revision.partition("/")
    arguments = f"{remote} {branch}" if remote in ("origin", "upstream") and branch else f"origin {revision}"
    return f"fetch it: `git fetch {printable(arguments)}`, or `fetch-depth: 0` in actions/checkout"


def _nearest_existing_directory(path: Path) -> Path:
    """The nearest folder that is there: a root may be on one side only."""
    absolute = path.resolve()
    return next(directory for directory in (absolute, *absolute.parents) if directory.is_dir())


if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from kagent_render.diagnostics.model import Diagnostic
    from kagent_render.output.layout import Owner
    from kagent_render.pipeline.options import Progress
    from kagent_render.pipeline.roots import Root
    from kagent_render.review.model import SideRef, Subject, SubjectSnapshot
    from kagent_render.review.snapshot import RootSnapshot

    Sides = tuple[DiffSide, DiffSide]


@dataclass(frozen=True, slots=True)
class SideErrors:
    """What keeps something of one side of a root from being prepared."""

    side: SideRef
    root: Root
    errors: Sequence[Diagnostic]


def _review_root(
    old: Root | None, new: Root | None, sides: Sides, progress: Progress
) -> tuple[RootReview, list[SideErrors]]:
    """Compare one root, which at least one side has."""
    if old is not None and new is not None and _is_same_tree(old, sides):
        return RootReview((), _count_locks(old)), []
    from kagent_render.review.snapshot import load_snapshot

    before = load_snapshot(old, sides[0].settings, progress) if old is not None else None
    after = load_snapshot(new, sides[1].settings, progress) if new is not None else None
    errors = [
        SideErrors(
            side.ref,
            snapshot.root,
            [diagnostic for diagnostic in snapshot.diagnostics if diagnostic.is_error],
        )
        for side, snapshot in zip(sides, (before, after), strict=True)
        if snapshot is not None
    ]
    return _compare_snapshots(before, after, sides, progress), errors


def _is_same_tree(old: Root, sides: Sides) -> bool:
    """Whether two commits have the very same files below the root."""
    commits = [side.ref.commit for side in sides]
    if None in commits or old.config is None:
        return False
    if commits[0] == commits[1]:
        return True
    from kagent_render.source.readers import GitRevision

    directory = old.repository or old.directory
    trees = [GitRevision(directory, commit or "").tree(old.repo_path) for commit in commits]
    return trees[0] is not None and trees[0] == trees[1]


def _count_locks(root: Root) -> Counter[SubjectType]:
    """The subjects of a root by their locks: nothing of it was prepared."""
    assert root.config is not None
    directory = GitOutputReader(root.files, root.config.output)
    locations = (classify_path(entry.path) for entry in directory.entries())
    owners = [
        location.owner for location in locations if location is not None and location.role is FileRole.LOCK
    ]
    return Counter(_subject_type(owner) for owner in owners if owner is not None)


def _subject_type(owner: Owner) -> SubjectType:
    return SubjectType.PAIR if isinstance(owner, PairRef) else SubjectType.AGENT


def _compare_snapshots(
    before: RootSnapshot | None, after: RootSnapshot | None, sides: Sides, progress: Progress
) -> RootReview:
    snapshots = [side for side in (before, after) if side is not None]
    root_path = snapshots[0].root.repo_path
    old, new = (side.root_subject if side is not None else None for side in (before, after))
    root_subject = compare_subject(SubjectType.ROOT, root_path or ".", root_path, old, new)
    root_subjects = [root_subject] if root_subject is not None else []
    if any(side.preparation is None for side in snapshots):
        return RootReview(tuple(root_subjects))  # nobody knows which agents such a side has
    old_subjects = before.subjects if before is not None else {}
    new_subjects = after.subjects if after is not None else _orphans_of_deleted_root(before, sides[1])
    owners = sorted({*old_subjects, *new_subjects}, key=_owner_sort_key)
    subjects = [
        (
            owner,
            compare_subject(
                _subject_type(owner), str(owner), root_path, old_subjects.get(owner), new_subjects.get(owner)
            ),
        )
        for owner in owners
    ]
    differing = [(owner, subject) for owner, subject in subjects if subject is not None]
    unchanged = Counter(_subject_type(owner) for owner, subject in subjects if subject is None)
    return RootReview(
        (*root_subjects, *_add_skill_diffs(differing, before, after, sides, progress)), unchanged
    )


def _owner_sort_key(owner: Owner) -> tuple[bool, str]:
    return not isinstance(owner, PairRef), str(owner)


def _orphans_of_deleted_root(before: RootSnapshot | None, side: DiffSide) -> Mapping[Owner, SubjectSnapshot]:
    """What a root that is gone has left in its place."""
    from kagent_render.pipeline.roots import open_files_at
    from kagent_render.review.snapshot import find_orphaned_locks

    assert before is not None
    return find_orphaned_locks(before, open_files_at(side.settings, before.root.repo_path))


def _add_skill_diffs(
    subjects: Iterable[tuple[Owner, Subject]],
    before: RootSnapshot | None,
    after: RootSnapshot | None,
    sides: Sides,
    progress: Progress,
) -> Iterator[Subject]:
    """The subjects with the files of their skills, as far as these are at hand."""
    from kagent_render.review.snapshot import SkillReader, add_skill_patches

    old = SkillReader(before, sides[0].settings, progress)
    new = SkillReader(after, sides[1].settings, progress)
    for owner, subject in subjects:
        yield add_skill_patches(subject, owner, old, new) if isinstance(owner, PairRef) else subject


def _match_roots(
    before: DiffSide, after: DiffSide, settings: RunOptions
) -> Iterator[tuple[Root | None, Root | None]]:
    """The roots that PATH means on either side, by their places; one may be on one side only.

    Roots nested in them are among these where they differ: nobody may hide agents in a folder of a root.
    """
    from kagent_render.pipeline.roots import (
        have_same_files,
        list_nested_roots,
        open_existing_roots,
        open_roots_at,
    )

    selected = {root.repo_path for side in (before, after) for root in open_existing_roots(side.settings)}
    nested = {place for side in (before, after) for place in list_nested_roots(side.settings)} - selected
    places = {
        *selected,
        *(place for place in nested if not have_same_files(before.settings, after.settings, place)),
    }
    old, new = (
        {root.repo_path: root for root in open_roots_at(side.settings, places)} for side in (before, after)
    )
    if not old and not new:
        raise RenderError(
            f"no `kagent-render.yaml` at, above or below `{settings.path}` on either side",
            "run `kagent-render init` to write one",
        )
    for place in sorted(old.keys() | new.keys()):
        yield old.get(place), new.get(place)
