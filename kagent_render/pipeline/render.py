"""What `render` would write to one root, and what keeps it from that; nothing is written yet.

What a planned root reports before anything is written, wherever its output goes.
"""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kagent_render.diagnostics.model import Diagnostic, PairRef, deduplicate, escalate_warnings
from kagent_render.errors import RenderError
from kagent_render.output.disk import DiskOutput, TrackedOutput
from kagent_render.output.layout import LOCK
from kagent_render.pipeline.check import (
    RootRun,
    compare_plan,
    plan_and_compare,
    prepare_root,
    report_agents,
    report_pairs,
)
from kagent_render.pipeline.drift import changed_paths
from kagent_render.pipeline.results import RootReport
from kagent_render.pipeline.roots import Root, open_output, require_work_tree
from kagent_render.pipeline.usage import in_use_documents_valid

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from kagent_render.output.layout import Owner
    from kagent_render.output.plan import OutputPlan
    from kagent_render.pipeline.options import Progress, RunOptions
    from kagent_render.pipeline.prepare import Preparation
    from kagent_render.source.config import RenderConfig


@dataclass(frozen=True, slots=True)
class PlannedRoot:
    """One root before anything is written; `plan` is None where nothing may be written.

    `staged` are the paths of its output in the index; None where the index is not what is read.
    """

    report: RootReport
    plan: OutputPlan | None = None
    differs: bool = False
    staged: frozenset[str] | None = None
    removed: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class _Comparisons:
    """One plan, held against the output that it was made for and against the one on disk.

    They are the same but for `--staged`, where the first is the index.
    """

    planned: RootRun
    disk: RootRun
    staged: frozenset[str] | None = None
    has_untracked_output: bool = False

    @property
    def blocked(self) -> dict[Owner, list[Diagnostic]]:
        """What must be overwritten neither in the index nor on disk, and why."""
        return {**self.disk.blocked, **self.planned.blocked}

    @property
    def blockers(self) -> list[Diagnostic]:
        """What keeps the plan from being written."""
        return [*self.planned.blockers, *self.disk.blockers]

    @property
    def unstaged(self) -> list[str] | None:
        """What the index has otherwise than planned, as paths from the root."""
        if self.staged is None:
            return None
        return changed_paths(self.planned.drift.comparison, self.planned.config.output)


def plan_root(
    root: Root, options: RunOptions, progress: Progress, *, keep_going: bool, allow_empty: bool
) -> PlannedRoot:
    """Prepare a root, and decide what `render` with these flags makes of it."""
    if root.config is None:
        return PlannedRoot(RootReport(root, (), root.diagnostics, (), aborted=True))
    require_work_tree(root)
    preparation = prepare_root(root, root.config, options, progress)
    comparisons = _compare(root, root.config, options, preparation)
    run = comparisons.planned
    if not can_write(preparation, keep_going=keep_going):
        return PlannedRoot(report_failure(run))
    if options.stdin is not None and not allow_empty:
        _reject_empty_stdin(run)
    blocked = comparisons.blocked
    if keep_going and blocked:
        comparisons = _compare(root, root.config, options, preparation, skip=blocked)
        run = comparisons.planned
    report = report_plan(run, blocked, comparisons.blockers, strict=options.strict)
    if report.aborted:
        return PlannedRoot(report)
    comparison = comparisons.disk.drift.comparison
    report = dataclasses.replace(
        report, unstaged=comparisons.unstaged, has_untracked_output=comparisons.has_untracked_output
    )
    differs = bool(comparison.stale or comparison.leftovers)
    removed = tuple(f"{root.config.output}/{path}" for path in comparison.orphaned)
    return PlannedRoot(report, run.planned.plan, differs, comparisons.staged, removed)


def _compare(
    root: Root,
    config: RenderConfig,
    options: RunOptions,
    preparation: Preparation,
    skip: Collection[Owner] = (),
) -> _Comparisons:
    """Plan the output for what is read, and hold the plan against what is there."""
    if not options.staged:
        with DiskOutput(root.directory, config.output) as disk:
            run = plan_and_compare(root, config, options, preparation, disk, skip)
        return _Comparisons(run, run)
    with open_output(root, config.output) as index:
        run = plan_and_compare(root, config, options, preparation, index, skip)
        staged = frozenset(entry.path for entry in index.entries())
    with TrackedOutput(root.directory, config.output, staged, run.planned.plan.files) as tracked:
        return _Comparisons(run, compare_plan(run, tracked, options), staged, tracked.has_untracked())


def _reject_empty_stdin(run: RootRun) -> None:
    """A stream asks for no pair, but there are some: more often the program before it failed."""
    locks = sum(path.endswith(f"/{LOCK}") for path in run.drift.comparison.orphaned)
    if locks and not run.preparation.pairs and not run.preparation.agents.outcomes:
        raise RenderError(
            f"stdin asks for no pair, and `{run.config.output}` holds {locks}: they would all be removed",
            "look at what wrote the stream, or pass `--allow-empty` if that is meant",
        )


def can_write(preparation: Preparation, *, keep_going: bool) -> bool:
    """Whether what prepared may be written; never where a removal could take what an instance needs."""
    return not preparation.failed or (keep_going and in_use_documents_valid(preparation.diagnostics))


def report_failure(run: RootRun) -> RootReport:
    """The report of a root of which nothing may be written, because something did not prepare."""
    return _build_report(
        run, deduplicate([*run.root.diagnostics, *run.preparation.all_diagnostics]), {}, aborted=True
    )


def report_plan(
    run: RootRun,
    blocked: Mapping[Owner, Sequence[Diagnostic]],
    blockers: Sequence[Diagnostic],
    *,
    strict: bool,
) -> RootReport:
    """The report of a plan; `hindered` must stay as they are, and an error among `hindrances` halts it."""
    blockers = escalate_warnings(blockers, strict=strict)
    owner_errors = [diagnostic for findings in blocked.values() for diagnostic in findings]
    diagnostics = deduplicate([*run.root.diagnostics, *run.diagnostics, *owner_errors, *blockers])
    return _build_report(
        run, diagnostics, blocked, aborted=any(diagnostic.is_error for diagnostic in blockers)
    )


def _build_report(
    run: RootRun,
    diagnostics: Sequence[Diagnostic],
    blocked: Mapping[Owner, Sequence[Diagnostic]],
    *,
    aborted: bool,
) -> RootReport:
    pairs = {owner: errors for owner, errors in blocked.items() if isinstance(owner, PairRef)}
    agents = {owner: errors for owner, errors in blocked.items() if not isinstance(owner, PairRef)}
    return RootReport(
        run.root,
        report_pairs(run.preparation, run, pairs),
        diagnostics,
        (),
        agents=report_agents(run.preparation, run, agents),
        orphans=run.preparation.agents.orphans,
        aborted=aborted,
    )


def write_root(planned: PlannedRoot, progress: Progress) -> RootReport:
    from kagent_render.output.disk import DiskOutput, TrackedOutput, lock_output
    from kagent_render.output.sync import write_plan
    from kagent_render.pipeline.roots import translate_output_errors

    root, plan = planned.report.root, planned.plan
    if root.config is None or plan is None or not planned.differs:
        return planned.report
    progress("Writing")
    name, staged = root.config.output, planned.staged
    with (
        translate_output_errors(root),
        DiskOutput(root.directory, name)
        if staged is None
        else TrackedOutput(root.directory, name, staged, plan.files) as output,
        lock_output(output, lambda: progress("Waiting for another kagent-render")),
    ):
        written = write_plan(plan, output)
    changed = [f"{root.config.output}/{path}" for path in written.paths]
    return dataclasses.replace(planned.report, changed=changed, removed=len(written.removed))
