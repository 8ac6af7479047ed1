"""Compare two versions of a repository, one project at a time."""

from __future__ import annotations

import dataclasses
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

from kagent_render.common.diagnostics.model import AgentNames, PairRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.text import printable
from kagent_render.common.errors import RenderError
from kagent_render.common.fs import Reader, Subdirectory
from kagent_render.compiler.output.layout import Owner
from kagent_render.manifests.config import output_path
from kagent_render.pipeline.cache import open_render_cache
from kagent_render.pipeline.check import has_tests
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.pipeline.roots import (
    Root,
    missing_project_hint,
    open_existing_roots,
    open_repository_files,
    open_roots_at,
)
from kagent_render.review.changes import Change
from kagent_render.review.deployed import (
    DeployedFiles,
    find_changed_overlays,
    find_sourceless_roots,
    find_unexplained_output,
    find_unread_submodules,
)
from kagent_render.review.entrypoints import UncompiledOverlays, find_changed_entrypoints
from kagent_render.review.model import (
    CaseChange,
    LockState,
    Review,
    SideErrors,
    SideRef,
    Subject,
    SubjectSnapshot,
    SubjectType,
    compare_subject,
)
from kagent_render.review.snapshot import (
    RootSnapshot,
    SkillReader,
    add_skill_patches,
    find_orphaned_locks,
    find_unpinned_edits,
    load_snapshot,
)
from kagent_render.review.tolerated import tolerate_old_errors
from kagent_render.sources.git.repository import RepositoryError, is_bare, merge_base, resolve_commit_id
from kagent_render.sources.overlays import Kustomizations


def diff_revisions(
    base: str | None,
    head: str | None,
    options: RunOptions,
    progress: Progress,
    output_branch: str | None = None,
    assume_roots: Callable[[RunOptions], list[Root]] = lambda _: [],
) -> Review:
    """Compare two Git revisions of the projects that `options.path` selects in either revision.

    Args:
        base: A revision, or a range such as `a..b` or `a...b`, as in `git diff`. Defaults to HEAD.
        head: A revision. Defaults to the working tree, or to the index if `options.staged` is set.
        options: Where to look for projects and how to compile them.
        progress: Called with a description of each step.
        output_branch: The branch that `commit` writes. Its locks supply the artifact and image digests for
            projects whose output is not committed beside their manifests.
        assume_roots: Opens the projects of a revision that has no `kagent-render.yaml`, using defaults.

    Raises:
        RenderError: The arguments conflict, a revision does not exist, or a subdirectory has no project.
    """
    before, after = _resolve_sides(base, head, options)
    branch = None
    if output_branch is not None:
        commit = _resolve_revision(_nearest_existing_directory(options.path), output_branch)
        branch = _make_side(SideRef(output_branch, commit), options).files.reader
    roots = list(_match_roots(before, after, assume_roots))
    kustomizations = (
        cache(lambda: before.files.kustomizations(old for old, _ in roots if old)),
        cache(lambda: after.files.kustomizations(new for _, new in roots if new)),
    )
    all_roots = open_roots_at(after.options, after.files.roots(), after.files.reader)
    all_roots += (new for _, new in roots if new and new.assumed is not None)
    with open_render_cache(enabled=options.uses_render_cache) as builds:
        overlays = UncompiledOverlays(before.files.reader, after.files.reader, all_roots, builds)
        builder = _ReviewBuilder(before, after, kustomizations, overlays, branch, progress)
        for old, new in roots:
            builder.add_root(old, new)
    builder.subjects += find_sourceless_roots(after.files)
    tests = tuple(sorted(builder.tests, key=lambda it: (it.status == "passes", it.status != "fails")))
    return Review(
        before.ref, after.ref, tuple(builder.subjects), dict(builder.unchanged), tuple(builder.errors), tests
    )


@dataclass(frozen=True, slots=True)
class _Side:
    """One of the two compared versions (base or head), with the files of the whole repository."""

    ref: SideRef
    options: RunOptions
    files: DeployedFiles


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
    """Parse revision arguments such as `a..b` into (base, head, whether to start from the merge base).

    The head is None if none was given, which means the working tree or index.
    """
    if base is None or ".." not in base:
        return base or "HEAD", head, False
    if head is not None:
        raise RenderError(f"the range `{printable(base)}` cannot be combined with a second revision")
    use_merge_base = "..." in base
    first, _, second = base.partition("..." if use_merge_base else "..")
    return first or "HEAD", second or "HEAD", use_merge_base


def _make_side(ref: SideRef, options: RunOptions) -> _Side:
    staged = options.staged and ref.commit is None
    options = dataclasses.replace(options, revision=ref.commit, staged=staged)
    return _Side(ref, options, DeployedFiles(open_repository_files(options)))


def _resolve_revision(directory: Path, revision: str) -> str:
    try:
        return resolve_commit_id(directory, revision)
    except RepositoryError as error:
        raise RenderError(printable(str(error)), _missing_revision_hint(directory, revision)) from None


def _resolve_merge_base(directory: Path, first: str, second: str) -> SideRef:
    try:
        return SideRef(f"merge base of {first} and {second}", merge_base(directory, first, second))
    except RepositoryError as error:
        hint = "run `git fetch --unshallow`, or set `fetch-depth: 0` in actions/checkout"
        raise RenderError(printable(str(error)), hint) from None


def _missing_revision_hint(directory: Path, revision: str) -> str:
    other_default = {"main": "master", "master": "main"}.get(revision)
    for similar in filter(None, (f"origin/{revision}", other_default)):
        with suppress(RepositoryError):
            resolve_commit_id(directory, similar)
            return f"did you mean `{printable(similar)}`?"
    remote, _, branch = revision.partition("/")
    arguments = f"{remote} {branch}" if remote in ("origin", "upstream") and branch else f"origin {revision}"
    return f"run `git fetch {printable(arguments)}`, or set `fetch-depth: 0` in actions/checkout"


def _nearest_existing_directory(path: Path) -> Path:
    """Return `path` or its closest existing parent, since a project may exist only in an old commit."""
    absolute = path.resolve()
    return next(directory for directory in (absolute, *absolute.parents) if directory.is_dir())


def _match_roots(
    base: _Side, head: _Side, assume_roots: Callable[[RunOptions], list[Root]]
) -> Iterator[tuple[Root | None, Root | None]]:
    """Match the old and new version's projects by path. An added or removed one is matched with None."""
    paths = {
        root.repo_path for side in (base, head) for root in open_existing_roots(side.options, nested=True)
    }
    old, new = (
        {root.repo_path: root for root in open_roots_at(side.options, paths, side.files.reader)}
        for side in (base, head)
    )
    if not old and not base.files.roots():
        # kagent's controller runs the agents of the base even though it has no configuration.
        assumed = (it for it in assume_roots(base.options) if not new or (it.config and it.config.locks_only))
        old = {it.assumed or it.repo_path: it for it in assumed}
        new = new or {it.assumed or it.repo_path: it for it in assume_roots(head.options)}
    is_top = (head.options.path / ".git").exists()
    if not old and not new and not is_top:  # A repository may have no agents yet, but a path may be mistyped.
        raise RenderError(
            f"no `kagent-render.yaml` found in, above or below `{head.options.path}` in either revision",
            missing_project_hint(head.options),
        )
    for path in sorted(old.keys() | new.keys()):
        yield old.get(path), new.get(path)


@dataclass
class _ReviewBuilder:
    """Compares the old and new version of each project, and collects the results into one review."""

    base: _Side
    head: _Side
    kustomizations: tuple[Callable[[], Kustomizations], Callable[[], Kustomizations]]
    overlays: UncompiledOverlays
    output_branch: Reader | None
    progress: Progress
    subjects: list[Subject] = field(default_factory=list)
    unchanged: Counter[SubjectType] = field(default_factory=Counter)
    errors: list[SideErrors] = field(default_factory=list)
    tests: list[CaseChange] = field(default_factory=list)

    def add_root(self, old: Root | None, new: Root | None) -> None:
        """Compare a project's old and new versions and record the result. One of the two may be missing."""
        sources_only = not any(
            side.files.entries(output_path(root.repo_path, root.config.output))
            for side in (self.base, self.head)
            for root in (old, new)
            if root is not None and root.config is not None
        )
        is_configured = any(root and root.assumed is None for root in (old, new))
        before, after = self._load(old, self.base, sources_only), self._load(new, self.head, sources_only)
        if before and after and not is_configured:
            before, after = tolerate_old_errors(before, after, self.overlays.has_changed)
        for side, snapshot in ((self.base, before), (self.head, after)):
            if snapshot and (errors := [it for it in snapshot.diagnostics if it.is_error]):
                self.errors.append(SideErrors(side.ref, snapshot.root, errors))
        outdated = (it for it in after.diagnostics if it.reason is Reason.SKILL_PIN_OUTDATED) if after else ()
        if after and (warnings := [*after.tolerated, *(it for it in outdated if not it.is_error)]):
            self.errors.append(SideErrors(self.head.ref, after.root, warnings))
        snapshots = [snapshot for snapshot in (before, after) if snapshot is not None]
        path = snapshots[0].root.assumed or snapshots[0].root.repo_path
        # If a side's configuration is invalid, its agents and output are unknown. That counts as widening.
        comparable = all(snapshot.run is not None for snapshot in snapshots)
        old_run, new_run = (side.run if side else None for side in (before, after))
        output = (
            find_unexplained_output(self.base.files, self.head.files, old_run, new_run)
            if comparable and is_configured
            else {}
        )
        for owner, found in self.overlays.dependencies.find_changes(old_run, new_run).items():
            output[owner] = [*output.get(owner, ()), *found]
        changes = list(output.get(None, ()))
        if new_run:
            changes += find_changed_overlays(*self.kustomizations, old_run, new_run)
            changes += dict.fromkeys(self.overlays.find_changes(new_run))
            if old_run:
                changes += find_changed_entrypoints(old_run, new_run)
            if sources_only:
                changes += find_unread_submodules(self.base.files, self.head.files, new_run)
        old_config, new_config = (side.root_subject if side else None for side in (before, after))
        if not is_configured:  # These settings were inferred from the manifests.
            old_config, new_config = (
                dataclasses.replace(it or SubjectSnapshot(LockState.CURRENT), files={}, prepared=tuple)
                for it in (old_config, new_config)
            )
        if subject := compare_subject(SubjectType.ROOT, path or ".", path, old_config, new_config, changes):
            self.subjects.append(subject)
        if comparable:
            self._add_agents(path, before, after, output)
            self._add_tests(path, before, after)

    def _add_tests(self, path: str, before: RootSnapshot | None, after: RootSnapshot | None) -> None:
        if any(side and has_tests(side.root) for side in (before, after)):
            from kagent_render.review.behavior import compare_tests

            self.tests += compare_tests(path, before, after)

    def _load(self, root: Root | None, side: _Side, sources_only: bool) -> RootSnapshot | None:
        if root is None:
            return None
        if sources_only and self.output_branch is not None:
            root = dataclasses.replace(root, output_files=Subdirectory(self.output_branch, root.repo_path))
        sources_only = sources_only or root.assumed is not None
        return load_snapshot(root, side.options, self.progress, sources_only=sources_only)

    def _add_agents(
        self,
        path: str,
        before: RootSnapshot | None,
        after: RootSnapshot | None,
        output: Mapping[Owner | None, Sequence[Change]],
    ) -> None:
        old = before.subjects if before is not None else {}
        if after is not None:
            new = after.subjects
        else:
            assert before is not None
            new = find_orphaned_locks(before, Subdirectory(self.head.files.reader, path))
        old_skills = SkillReader(before, self.base.options, self.progress)
        new_skills = SkillReader(after, self.head.options, self.progress)
        owners = {*old, *new, *(owner for owner in output if owner is not None)}
        matches = _match_agents(old, new, owners)
        names = AgentNames(owner for _, owner in matches if isinstance(owner, PairRef))
        for previous, owner in sorted(
            matches, key=lambda it: (not isinstance(it[1], PairRef), str(it[::-1]))
        ):
            kind, earlier = _subject_type(owner), old.get(previous) if previous else None
            extra = [*output.get(owner, ()), *find_unpinned_edits(before, after, owner)]
            subject = compare_subject(kind, str(owner), path, earlier, new.get(owner), extra)
            if subject is None:
                self.unchanged[kind] += 1
            elif isinstance(owner, PairRef):
                subject = dataclasses.replace(subject, display_name=names.format(owner))
                old_pair = previous if isinstance(previous, PairRef) else owner
                self.subjects.append(add_skill_patches(subject, old_pair, owner, old_skills, new_skills))
            else:
                self.subjects.append(subject)


def _match_agents(
    old: Mapping[Owner, SubjectSnapshot], new: Mapping[Owner, SubjectSnapshot], owners: set[Owner]
) -> list[tuple[Owner | None, Owner]]:
    """Return (old name, new name) for each agent to compare.

    An Agent is still the same agent if its Harness or API version changes. If several environments define it,
    each new definition is compared with the old one from the same build or file.
    """
    namesakes: defaultdict[tuple[str, str], list[PairRef]] = defaultdict(list)
    for pair in (it for it in owners if isinstance(it, PairRef)):
        namesakes[pair.namespace, pair.template].append(pair)
    matches: list[tuple[Owner | None, Owner]] = []
    for pairs in namesakes.values():
        before = [it for it in pairs if it in old and old[it].state is not LockState.ORPHANED]
        after = [it for it in pairs if it in new and new[it].places]
        kept = [it for it in before if it in after and old[it].places == new[it].places]
        matches += ((it, it) for it in kept)
        before = [it for it in before if it not in kept]
        is_unique = not kept and len(before) == len(after) == 1
        matches += [(a, b) for a in before for b in after if is_unique or old[a].places & new[b].places]
    used, matched = {it for it, _ in matches}, {it for _, it in matches}
    return matches + [
        (None if it in used else it, it) for it in owners - matched if it in new or it not in used
    ]


def _subject_type(owner: Owner) -> SubjectType:
    return SubjectType.PAIR if isinstance(owner, PairRef) else SubjectType.AGENT
