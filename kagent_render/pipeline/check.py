"""What `render` and `check` share: a root prepared, planned and held against its output."""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kagent_render.agentplugin.component import LockedPlatformAgent, lock_agents
from kagent_render.compile.capabilities.loader import load_catalog
from kagent_render.diagnostics.model import (
    Diagnostic,
    PlatformAgentRef,
    Severity,
    deduplicate,
    escalate_warnings,
)
from kagent_render.diagnostics.reasons import Reason
from kagent_render.output.sync import report_unmanaged
from kagent_render.pipeline.cache import ParseCache, open_render_cache, program_fingerprint
from kagent_render.pipeline.drift import AgentDriftReport, DriftReport, OutputDiff
from kagent_render.pipeline.fetch import fetch_packages
from kagent_render.pipeline.history import CommittedHistory, History
from kagent_render.pipeline.options import RunOptions
from kagent_render.pipeline.plan import (
    PlannedOutput,
    find_orphans_in_use,
    find_preserved_owners,
    find_rendered_owners,
    plan_pairs,
)
from kagent_render.pipeline.prepare import Preparation, prepare
from kagent_render.pipeline.records import read_records
from kagent_render.pipeline.results import AgentReport, PairReport, derive_conditions
from kagent_render.pipeline.usage import names_in_use
from kagent_render.source.discovery import discover_sources

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    from kagent_render.agentplugin.model import ResolvedImages
    from kagent_render.api.hub import ArtifactSource
    from kagent_render.compile.skills import Packages
    from kagent_render.diagnostics.model import PairRef
    from kagent_render.fs import OutputReader
    from kagent_render.output.layout import Owner
    from kagent_render.pipeline.options import Progress
    from kagent_render.pipeline.results import RootReport
    from kagent_render.pipeline.roots import Root
    from kagent_render.source.config import RenderConfig


@dataclass(frozen=True, slots=True)
class RootRun:
    """One root prepared and held against its output; `currency` says what is not as it should be."""

    root: Root
    config: RenderConfig
    preparation: Preparation
    planned: PlannedOutput
    drift: DriftReport
    agents: Mapping[PlatformAgentRef, LockedPlatformAgent]
    agent_drift: AgentDriftReport

    @property
    def blocked(self) -> dict[Owner, list[Diagnostic]]:
        """Pairs and PlatformAgents that must not be overwritten, and why.

        The lock is of a newer release, an artifact has other content, or a retained manifest is lost.
        """
        by_owner: dict[Owner, list[Diagnostic]] = {
            pair: list(self._pair_blockers(pair)) for pair in self.planned.pairs
        }
        by_owner.update({ref: list(self.agent_drift.blockers(ref)) for ref in self.agents})
        return {owner: errors for owner, errors in by_owner.items() if errors}

    @property
    def blockers(self) -> list[Diagnostic]:
        """What keeps the plan from being written, and foreign files as warnings."""
        errors = [error for findings in self.blocked.values() for error in findings]
        return [
            *errors,
            *report_unmanaged(self.drift.comparison, self.config.output, severity=Severity.WARNING),
        ]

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
        """What keeps pairs and agents from being prepared, and what was found on the way."""
        return deduplicate([*self.preparation.all_diagnostics, *self.planned.diagnostics])


def prepare_root(root: Root, config: RenderConfig, options: RunOptions, progress: Progress) -> Preparation:
    """Read a root's documents, get its artifacts and prepare every pair."""
    progress("Reading manifests")

    def fetch(wanted: Sequence[ArtifactSource]) -> Packages:
        found = fetch_packages(root, config, options, wanted, progress)
        progress("Preparing pairs")
        return found

    def resolve(wanted: Sequence[str]) -> ResolvedImages:
        from kagent_render.pipeline.images import resolve_plugin_images

        return resolve_plugin_images(root, config, options, wanted, progress)

    with open_render_cache(enabled=options.uses_render_cache) as cache:
        files = ParseCache(cache, program_fingerprint(), root.reader)
        sources = discover_sources(root.reader, config, files.lookup)
        records = read_records(root.files, config, load_catalog())
        preparation = prepare(
            sources.documents,
            config,
            records,
            fetch,
            resolve,
            strict=options.strict,
            incomplete=any(found.is_error for found in sources.diagnostics),
            decode_one=files.decode,
        )
        files.save({found.source.path for found in sources.diagnostics if found.source is not None})
    diagnostics = deduplicate(
        [*escalate_warnings(sources.diagnostics, strict=options.strict), *preparation.diagnostics]
    )
    return dataclasses.replace(preparation, diagnostics=tuple(diagnostics))


def plan_and_compare(
    root: Root,
    config: RenderConfig,
    options: RunOptions,
    preparation: Preparation,
    output: OutputReader,
    skip: Collection[Owner] = (),
    history: History | None = None,
) -> RootRun:
    """Plan the output of what was prepared and compare it with what is there.

    `history` is what was committed before, where the root does not know. Pairs and agents that are set
    `aside` keep what they have, as those that failed do; one that has nothing is not to be listed.
    """
    skipped = {owner for owner in find_rendered_owners(output) if owner in skip} if skip else set()
    kept = {*find_preserved_owners(preparation, output), *skipped}
    agents = lock_agents(
        (outcome for outcome in preparation.agents.outcomes if outcome.ref not in skip),
        config,
        preparation.digested.digests,
    )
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
            program_fingerprint(),
            find_orphans_in_use(output, declared, in_use),
            [agent.output for agent in agents.values()],
        )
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
    """What was planned already, compared with another folder than the one that it was planned for."""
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
    """Every pair with its conditions, `findings` about its output included."""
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
    """Every PlatformAgent with its conditions, `findings` about its output included."""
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


@dataclass(frozen=True, slots=True)
class CheckedRoot:
    """One root held against its output; `run` is None where it has no valid configuration."""

    report: RootReport
    run: RootRun | None = None


def check_root(root: Root, options: RunOptions, progress: Progress) -> CheckedRoot:
    """Prepare a root and hold it against its output."""
    from kagent_render.diagnostics.model import deduplicate
    from kagent_render.pipeline.drift import changed_paths
    from kagent_render.pipeline.results import RootReport
    from kagent_render.pipeline.roots import open_output

    if root.config is None:
        return CheckedRoot(RootReport(root, (), root.diagnostics, ()))
    preparation = prepare_root(root, root.config, options, progress)
    progress("Comparing with the output")
    with open_output(root, root.config.output) as output:
        run = plan_and_compare(root, root.config, options, preparation, output)
    diagnostics = deduplicate(
        [*root.diagnostics, *run.diagnostics, *run.drift.findings, *run.agent_drift.findings]
    )
    report = RootReport(
        root,
        report_pairs(preparation, run, run.drift.by_pair),
        diagnostics,
        changed_paths(run.drift.comparison, root.config.output),
        agents=report_agents(preparation, run, run.agent_drift.by_agent),
        orphans=preparation.agents.orphans,
    )
    return CheckedRoot(report, run)
