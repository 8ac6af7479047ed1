"""Compile a root and compare the result with its rendered files. `check_root` is the entry point."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kagent_render.agentplugin.model import ResolvedImages
from kagent_render.api.hub import ArtifactSource
from kagent_render.compile.capabilities.loader import load_catalog
from kagent_render.diagnostics.model import (
    Diagnostic,
    PairRef,
    PlatformAgentRef,
    Severity,
    deduplicate,
    escalate_warnings,
)
from kagent_render.diagnostics.reasons import Reason
from kagent_render.fs import OutputReader
from kagent_render.output.layout import Owner, classify_path
from kagent_render.output.sync import keep_kustomization, report_unmanaged
from kagent_render.pipeline.cache import CompileCache, open_render_cache, read_sources, root_cache_key
from kagent_render.pipeline.drift import AgentDriftReport, DriftReport, OutputDiff, changed_paths
from kagent_render.pipeline.guards import (
    check_overlays,
    check_store_index,
    escalate_for_missing_plugins,
    escalate_unread_sources,
    find_placeholder_images,
)
from kagent_render.pipeline.history import CommittedHistory, History
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.pipeline.plan import (
    PlannedOutput,
    find_orphans_in_use,
    find_preserved_owners,
    find_rendered_owners,
    plan_pairs,
)
from kagent_render.pipeline.policy import build_policy
from kagent_render.pipeline.prepare import Preparation, prepare
from kagent_render.pipeline.records import read_records
from kagent_render.pipeline.results import AgentReport, PairReport, RootReport, derive_conditions
from kagent_render.pipeline.roots import Root, open_output
from kagent_render.pipeline.usage import names_in_use
from kagent_render.source.config import RenderConfig

if TYPE_CHECKING:
    from kagent_render.agentplugin.component import LockedPlatformAgent
    from kagent_render.compile.skills import Packages
    from kagent_render.pipeline.summary import ProjectSummary


@dataclass(frozen=True, slots=True)
class RootRun:
    """The result of compiling a root and comparing it with its rendered files.

    `drift` lists the differences for pairs, and `agent_drift` those for PlatformAgents.
    """

    root: Root
    config: RenderConfig
    preparation: Preparation
    planned: PlannedOutput
    drift: DriftReport
    agents: Mapping[PlatformAgentRef, LockedPlatformAgent]
    agent_drift: AgentDriftReport

    @property
    def blocked(self) -> dict[Owner, list[Diagnostic]]:
        """The pairs and PlatformAgents that must not be overwritten, with the errors that explain why.

        The causes include a lock written by a newer release, an artifact that does not match its locked
        digest, and a missing retained manifest.
        """
        by_owner: dict[Owner, list[Diagnostic]] = {
            pair: list(self._pair_blockers(pair)) for pair in self.planned.pairs
        }
        by_owner.update({ref: list(self.agent_drift.blockers(ref)) for ref in self.agents})
        return {owner: errors for owner, errors in by_owner.items() if errors}

    @property
    def blockers(self) -> list[Diagnostic]:
        """The errors that prevent writing the output, plus warnings to show when it is written.

        The warnings are about files that kagent-render did not create, and about retained revisions that
        will be lost because the existing lock is invalid.
        """
        errors = [error for findings in self.blocked.values() for error in findings]
        return [
            *errors,
            *self._lost_histories(),
            *report_unmanaged(self.drift.comparison, self.config.output, severity=Severity.WARNING),
        ]

    def _lost_histories(self) -> Iterator[Diagnostic]:
        """Warn about pairs that lose their retained ActorTemplates because their old lock is invalid."""
        shrinking = {info.pair for path in self.drift.comparison.orphaned if (info := classify_path(path))}
        for pair, locked in self.planned.pairs.items():
            if pair in shrinking and not locked.output.retained and self.config.retention.revisions > 1:
                yield from (
                    dataclasses.replace(
                        diagnostic,
                        severity=Severity.WARNING,
                        message=f"the lock of `{pair}` is invalid, so its earlier revisions are not retained",
                        hint="if instances use those revisions,"
                        " restore the pair's directory from Git and commit it",
                    )
                    for diagnostic in self.drift.by_pair[pair]
                    if diagnostic.reason is Reason.LOCK_INVALID
                )

    def _pair_blockers(self, pair: PairRef) -> Iterator[Diagnostic]:
        newer = pair in self.drift.newer
        for diagnostic in self.drift.by_pair[pair]:
            if diagnostic.reason is Reason.ARTIFACT_DIGEST_MISMATCH or (
                newer and diagnostic.reason is Reason.LOCK_INVALID
            ):
                yield diagnostic
        yield from (diagnostic for diagnostic in self.planned.diagnostics if diagnostic.pair == pair)

    @property
    def diagnostics(self) -> list[Diagnostic]:
        """The diagnostics from compiling and building the output, without those about outdated files."""
        return deduplicate([*self.preparation.all_diagnostics, *self.planned.diagnostics])


@dataclass(frozen=True, slots=True)
class CheckResult:
    """The result of `Project.check`.

    Attributes:
        report: The full report that the command line prints. Its structure may change between releases.
        run: The compiler's intermediate results, or None if the configuration is invalid. Their structure
            may change between releases.
    """

    report: RootReport
    run: RootRun | None = None

    @property
    def ok(self) -> bool:
        """True if the manifests are valid and the rendered files are up to date."""
        return not any(diagnostic.is_error for diagnostic in self.diagnostics)

    @property
    def diagnostics(self) -> Sequence[Diagnostic]:
        """All errors, warnings and notes."""
        return self.report.diagnostics

    @property
    def pairs(self) -> Sequence[PairReport]:
        """The revision and status conditions of each pair."""
        return self.report.pairs

    @property
    def agents(self) -> Sequence[AgentReport]:
        """The revision and status conditions of each PlatformAgent."""
        return self.report.agents

    @property
    def changed(self) -> Sequence[str]:
        """The files that rendering would write or delete, relative to the project directory."""
        return self.report.changed

    def summarize(self) -> ProjectSummary:
        """Return the data that kagent-apply needs to publish status and delete unused ActorTemplates."""
        from kagent_render.pipeline.summary import summarize_root  # Imports pydantic, which is slow.

        return summarize_root(self.report, self.run)


def check_root(root: Root, options: RunOptions, progress: Progress) -> CheckResult:
    """Compile a root and report how its rendered files differ from the result."""
    if root.config is None:
        return CheckResult(RootReport(root, (), root.diagnostics, ()))
    preparation = prepare_root(root, root.config, options, progress)
    progress("Comparing with the output")
    with open_output(root, root.config.output) as output:
        run = plan_and_compare(root, root.config, options, preparation, output)
    # The local backend pulls no images, so a placeholder matters only in the checks before a deployment.
    placeholders = (
        find_placeholder_images(root.config, preparation) if options.strict or options.refresh else ()
    )
    diagnostics = deduplicate(
        [
            *root.diagnostics,
            *escalate_warnings(placeholders, strict=options.strict),
            *run.diagnostics,
            *run.drift.findings,
            *run.agent_drift.findings,
            *check_store_index(root, preparation),
        ]
    )
    report = RootReport(
        root,
        report_pairs(preparation, run, run.drift.by_pair),
        diagnostics,
        changed_paths(run.drift.comparison, root.config.output),
        agents=report_agents(preparation, run, run.agent_drift.by_agent),
        orphans=preparation.agents.orphans,
        entrypoints=preparation.entrypoints,
    )
    return CheckResult(report, run)


def prepare_root(root: Root, config: RenderConfig, options: RunOptions, progress: Progress) -> Preparation:
    """Read the manifests of a root, fetch their artifacts and compile them."""
    progress("Reading manifests")

    # The two imports are deferred so that roots without artifacts or plugins start faster.
    def fetch(artifacts: Sequence[ArtifactSource]) -> Packages:
        packages: Packages = {}
        if artifacts:
            from kagent_render.pipeline.fetch import fetch_packages

            packages = fetch_packages(root, config, options, artifacts, progress)
        progress("Preparing pairs")
        return packages

    def resolve(references: Sequence[str]) -> ResolvedImages:
        from kagent_render.pipeline.images import resolve_plugin_images

        return resolve_plugin_images(root, config, options, references, progress)

    with (
        read_sources(root, config, use_cache=options.uses_render_cache) as (sources, decode),
        open_render_cache(enabled=options.uses_render_cache) as cache,
    ):
        unread = escalate_for_missing_plugins(root, config, sources)
        preparation = prepare(
            sources.documents,
            config,
            read_records(root.files, config, load_catalog(stock=config.locks_only)),
            fetch,
            resolve,
            strict=options.strict,
            incomplete=any(diagnostic.is_error for diagnostic in unread),
            decode_one=decode,
            diagnose=CompileCache(cache, root_cache_key(build_policy(config), config)).diagnose,
        )
    declared: list[Owner] = [
        *(it.pair for it in preparation.pairs),
        *(it.ref for it in preparation.agents.outcomes),
    ]
    unread = escalate_unread_sources(
        root, config, dataclasses.replace(sources, diagnostics=tuple(unread)), declared
    )
    diagnostics = deduplicate(
        [
            *escalate_warnings(unread, strict=options.strict),
            *check_overlays(sources.kustomizations, config, preparation),
            *preparation.diagnostics,
        ]
    )
    return dataclasses.replace(preparation, diagnostics=tuple(diagnostics), entrypoints=sources.entrypoints)


def plan_and_compare(
    root: Root,
    config: RenderConfig,
    options: RunOptions,
    preparation: Preparation,
    output: OutputReader,
    skip: Collection[Owner] = (),
    history: History | None = None,
) -> RootRun:
    """Compute the files that a compiled project should have, and compare them with those in `output`.

    The pairs and PlatformAgents in `skip` keep their existing files, as do any that failed to compile.
    `history` provides the earlier revisions to retain. By default, they are read from HEAD.
    """
    skipped = {owner for owner in find_rendered_owners(output) if owner in skip} if skip else set()
    kept = {*find_preserved_owners(preparation, output), *skipped}
    agents: Mapping[PlatformAgentRef, LockedPlatformAgent] = {}
    if outcomes := [outcome for outcome in preparation.agents.outcomes if outcome.ref not in skip]:
        from kagent_render.agentplugin.component import lock_agents  # slow to import and rarely needed

        agents = lock_agents(outcomes, config, preparation.digested.digests)
    written = [outcome for outcome in preparation.pairs if outcome.pair not in skip]
    in_use = names_in_use(preparation.documents)
    declared = {*kept, *skip, *(outcome.pair for outcome in preparation.pairs)}
    with open_render_cache(enabled=options.uses_render_cache) as cache:
        planned = plan_pairs(
            dataclasses.replace(preparation, pairs=tuple(written)),
            config,
            history or CommittedHistory(root, config.output, options, cache),
            in_use,
            kept,
            cache,
            find_orphans_in_use(output, declared, in_use),
            [agent.output for agent in agents.values()],
        )
    planned = dataclasses.replace(planned, plan=keep_kustomization(planned.plan, output))
    files = OutputDiff(planned.plan, output, config.output)
    return RootRun(
        root,
        config,
        preparation,
        planned,
        DriftReport(planned, files, preparation.inventory, config, preparation.records.custom),
        agents,
        AgentDriftReport(
            agents, files, preparation.inventory, config, tags_resolved=options.resolves_image_tags
        ),
    )


def compare_plan(run: RootRun, output: OutputReader, options: RunOptions) -> RootRun:
    """Return a copy of `run` whose drift is measured against `output`, without compiling again.

    `render --staged` uses this to check the working tree after it has checked the Git index.
    """
    files, inventory = OutputDiff(run.planned.plan, output, run.config.output), run.preparation.inventory
    return dataclasses.replace(
        run,
        drift=DriftReport(run.planned, files, inventory, run.config, run.preparation.records.custom),
        agent_drift=AgentDriftReport(
            run.agents, files, inventory, run.config, tags_resolved=options.resolves_image_tags
        ),
    )


def report_pairs(
    preparation: Preparation,
    run: RootRun | None = None,
    findings: Mapping[PairRef, Sequence[Diagnostic]] | None = None,
) -> list[PairReport]:
    """Build a report with the revision digest and status conditions of each pair.

    `findings` maps pairs to diagnostics found after compilation, such as a stale lock. Errors among them
    count like compilation errors when the pair's status conditions are computed.
    """
    locked = run.planned.pairs if run is not None else {}
    planned = run.planned.diagnostics if run is not None else ()
    return [
        PairReport(
            outcome.pair,
            locked[outcome.pair].revision if outcome.pair in locked else None,
            derive_conditions(
                [
                    *outcome.diagnostics,
                    *(diagnostic for diagnostic in planned if diagnostic.pair == outcome.pair),
                    *(findings or {}).get(outcome.pair, ()),
                ],
                blocked=outcome.blocked,
            ),
            outcome.graph.tree.root if outcome.graph.tree is not None else None,
        )
        for outcome in preparation.pairs
    ]


def report_agents(
    preparation: Preparation,
    run: RootRun | None = None,
    findings: Mapping[PlatformAgentRef, Sequence[Diagnostic]] | None = None,
) -> list[AgentReport]:
    """Build a report with the revision digest and status conditions of each PlatformAgent.

    `findings` maps PlatformAgents to diagnostics found after compilation, such as a stale lock. Errors
    among them count like compilation errors when the status conditions are computed.
    """
    locked = run.agents if run is not None else {}
    return [
        AgentReport(
            outcome.ref,
            locked[outcome.ref].lock.revision if outcome.ref in locked else None,
            derive_conditions(
                [*outcome.errors, *(findings or {}).get(outcome.ref, ())], blocked=outcome.blocked
            ),
            outcome.compiled,
        )
        for outcome in preparation.agents.outcomes
    ]
