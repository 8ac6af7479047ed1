"""Decide whether a compiled root can be written, and write it to the working tree."""

from __future__ import annotations

import dataclasses
import os
from collections.abc import Collection, Mapping, Sequence

from kagent_render.diagnostics.model import Diagnostic, PairRef, Severity, deduplicate, escalate_warnings
from kagent_render.output.disk import DiskOutput, TrackedOutput, lock_output
from kagent_render.output.layout import Owner
from kagent_render.output.plan import OutputPlan
from kagent_render.output.sync import write_plan
from kagent_render.pipeline.check import (
    RootRun,
    compare_plan,
    plan_and_compare,
    prepare_root,
    report_agents,
    report_pairs,
)
from kagent_render.pipeline.drift import changed_paths
from kagent_render.pipeline.guards import (
    check_store_index,
    empty_output_error,
    find_removed_owners,
    removes_everything,
)
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.pipeline.prepare import Preparation
from kagent_render.pipeline.results import RootReport
from kagent_render.pipeline.roots import Root, open_output, require_work_tree, translate_output_errors
from kagent_render.pipeline.usage import in_use_documents_valid
from kagent_render.source.config import RenderConfig
from kagent_render.values import value_class


@value_class
class PlannedRoot:
    """A root that has been planned but not written.

    Attributes:
        plan: The files to write, or None if errors prevent writing.
        differs: True if writing would change the working tree.
        staged: With `--staged`, the output paths that are in the Git index. Otherwise None.
        removed: The files to delete, relative to the root.
    """

    report: RootReport
    plan: OutputPlan | None = None
    differs: bool = False
    staged: frozenset[str] | None = None
    removed: tuple[str, ...] = ()


def plan_root(
    root: Root, options: RunOptions, progress: Progress, *, keep_going: bool, allow_empty: bool
) -> PlannedRoot:
    """Compile a root and plan its output. See `Project.plan` for the arguments."""
    if root.config is None:
        return PlannedRoot(RootReport(root, (), root.diagnostics, (), aborted=True))
    require_work_tree(root)
    preparation = prepare_root(root, root.config, options, progress)
    comparisons = _compare(root, root.config, options, preparation)
    run = comparisons.planned
    if not can_write(preparation, keep_going=keep_going):
        return PlannedRoot(report_failure(run))
    if not allow_empty and removes_everything(run.planned.plan, comparisons.disk.drift.comparison):
        if preparation.failed:  # The errors probably explain why no agent is left.
            return PlannedRoot(report_failure(run))
        command = (
            "render --staged" if options.staged else "render" if options.stdin is None else "render -f -"
        )
        raise empty_output_error(os.path.relpath(root.directory / root.config.output), command)
    blocked = comparisons.blocked
    if keep_going and blocked:
        comparisons = _compare(root, root.config, options, preparation, skip=blocked)
        run = comparisons.planned
    report = report_plan(run, blocked, comparisons.blockers, strict=options.strict)
    if report.aborted:
        return PlannedRoot(report)
    comparison = comparisons.disk.drift.comparison
    # Rendering before vendoring is fine, but committing a stale store is not.
    store = check_store_index(root, preparation, Severity.ERROR if options.staged else Severity.WARNING)
    report = dataclasses.replace(
        report,
        diagnostics=[*report.diagnostics, *store],
        unstaged=comparisons.unstaged,
        has_untracked_output=comparisons.has_untracked_output,
    )
    differs = bool(comparison.stale or comparison.leftovers)
    removed = tuple(f"{root.config.output}/{path}" for path in comparison.orphaned)
    return PlannedRoot(report, run.planned.plan, differs, comparisons.staged, removed)


def write_root(planned: PlannedRoot, progress: Progress) -> RootReport:
    """Write a project's rendered files while holding a file lock, and report which files changed."""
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


@value_class
class _Comparisons:
    """How the files that `render` would write differ from the existing output.

    With `--staged`, `planned` holds the differences from the Git index, and `disk` those from the
    working tree. Otherwise, both hold the differences from the working tree.
    """

    planned: RootRun
    disk: RootRun
    staged: frozenset[str] | None = None
    has_untracked_output: bool = False

    @property
    def blocked(self) -> dict[Owner, list[Diagnostic]]:
        """The pairs and PlatformAgents whose files, staged or on disk, are not safe to overwrite."""
        return {**self.disk.blocked, **self.planned.blocked}

    @property
    def blockers(self) -> list[Diagnostic]:
        """The errors and warnings about overwriting the output in the Git index and the working tree."""
        return [*self.planned.blockers, *self.disk.blockers]

    @property
    def unstaged(self) -> list[str] | None:
        """With `--staged`, the project-relative paths of output files to `git add`. Otherwise None."""
        if self.staged is None:
            return None
        return changed_paths(self.planned.drift.comparison, self.planned.config.output)


def _compare(
    root: Root,
    config: RenderConfig,
    options: RunOptions,
    preparation: Preparation,
    skip: Collection[Owner] = (),
) -> _Comparisons:
    if not options.staged:
        with DiskOutput(root.directory, config.output) as disk:
            run = plan_and_compare(root, config, options, preparation, disk, skip)
        return _Comparisons(run, run)
    with open_output(root, config.output) as index:
        run = plan_and_compare(root, config, options, preparation, index, skip)
        staged = frozenset(entry.path for entry in index.entries())
    with TrackedOutput(root.directory, config.output, staged, run.planned.plan.files) as tracked:
        return _Comparisons(run, compare_plan(run, tracked, options), staged, tracked.has_untracked())


def can_write(preparation: Preparation, *, keep_going: bool) -> bool:
    """Return True if the output may be written: compilation succeeded, or `keep_going` is set.

    An invalid InUse document prevents writing even with `keep_going`. Those documents list the
    ActorTemplates that running instances need, so ignoring one could delete a needed manifest.
    """
    return not preparation.failed or (keep_going and in_use_documents_valid(preparation.diagnostics))


def report_failure(run: RootRun) -> RootReport:
    """Build the report for a root that cannot be written because compilation failed."""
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
    """Build the report for a project whose output has been computed but not yet written.

    `blockers` are problems with overwriting the existing output, such as a lock from a newer release. If
    any is an error, the report is marked `aborted`, and the caller must not write the output.
    """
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
        entrypoints=run.preparation.entrypoints,
        aborted=aborted,
        removed_agents=() if aborted else find_removed_owners(run.drift.comparison),
    )
