"""Read a project, give the compiler its I/O, and build the files of its agents."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from typing import TYPE_CHECKING

from kagent_render.agentplugin.agent import prepare_platform_agents
from kagent_render.agentplugin.model import ResolvedImages
from kagent_render.common.diagnostics.model import (
    Diagnostic,
    deduplicate,
    escalate_warnings,
)
from kagent_render.common.fs import CONFIG_FILE
from kagent_render.compiler.capabilities.loader import load_catalog
from kagent_render.compiler.controller.v0.model import V0Agent
from kagent_render.compiler.output.layout import Owner
from kagent_render.compiler.prepare import PairOutcome, prepare
from kagent_render.compiler.records import read_records
from kagent_render.compiler.validate import ProjectInputs, validate
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.toolpins import read_pins
from kagent_render.pipeline.cache import CompileCache, open_render_cache, read_sources, root_cache_key
from kagent_render.pipeline.guards import (
    check_overlays,
    escalate_for_missing_plugins,
    escalate_unread_sources,
)
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.pipeline.plan import render_agents
from kagent_render.pipeline.preparation import Preparation
from kagent_render.pipeline.roots import Root
from kagent_render.pipeline.status import AgentResult
from kagent_render.sources.discovery import Services, Sources

if TYPE_CHECKING:
    from kagent_render.compiler.skills import Packages, Requests


def compile_root(
    root: Root, config: RenderConfig, options: RunOptions, progress: Progress
) -> tuple[Preparation, list[AgentResult]]:
    """Compile a project, and build the files of its agents."""
    preparation = prepare_root(root, config, options, progress)
    with open_render_cache(enabled=options.uses_render_cache) as cache:
        return preparation, render_agents(preparation, config, cache)


def prepare_root(root: Root, config: RenderConfig, options: RunOptions, progress: Progress) -> Preparation:
    """Read the manifests of a project, fetch their artifacts and compile them."""
    progress("Reading manifests")
    local = None
    if options.local_skills is not None:
        from kagent_render.pipeline.working_copy import LocalSkills

        local = LocalSkills(root, options.local_skills)

    # The two imports are deferred so that roots without artifacts or plugins start faster.
    def fetch(requests: Requests) -> Packages:
        packages: Packages = local.packages if local else {}
        if missing := {source: wanted for source, wanted in requests.items() if source not in packages}:
            from kagent_render.pipeline.fetch import fetch_packages

            packages = {**packages, **fetch_packages(root, config, options, missing, progress)}
        progress("Preparing agents")
        return packages

    def resolve(references: Sequence[str]) -> ResolvedImages:
        from kagent_render.pipeline.images import resolve_plugin_images

        return resolve_plugin_images(root, config, options, references, progress)

    with (
        read_sources(root, config, use_cache=options.uses_render_cache) as (found, decode),
        open_render_cache(enabled=options.uses_render_cache) as cache,
    ):
        # Reviews infer the target of these agents, as they do without a configuration.
        # A local run should report that it is missing.
        sources = _keep_only_mistakes(found) if root.is_review_only and not local else found
        unread = escalate_for_missing_plugins(root, config, sources)
        documents = list(sources.documents)
        if options.find_missing:
            documents += options.find_missing(documents)
        services = root.inferred or Services(root.reader, root.checkout, sources.entrypoints)
        project = validate(
            ProjectInputs(
                documents,
                config,
                read_records(root.files, config, load_catalog(stock=config.locks_only)),
                read_pins(root.reader),
                options.strict,
                decode,
                services.find_service,
                local.apply if local else None,
            )
        )
        agents = prepare(project, fetch, CompileCache(cache, root_cache_key(project.policy, config)).diagnose)
        is_incomplete = any(diagnostic.is_error for diagnostic in unread)
        platform_agents, diagnostics = prepare_platform_agents(
            project, agents.diagnostics, resolve, is_incomplete=is_incomplete
        )

    outcomes: tuple[PairOutcome | V0Agent, ...] = (*agents.pairs, *project.v0_agents)
    for outcome in outcomes:
        diagnostics += outcome.diagnostics
    preparation = Preparation(
        tuple(documents),
        project.digested,
        project.policy,
        agents.pairs,
        tuple(deduplicate(diagnostics)),
        project.inputs.records,
        platform_agents,
        sources.entrypoints,
        project.v0_agents,
        agents.packages,
        agents.requests,
    )
    checked = dataclasses.replace(sources, diagnostics=tuple(unread))
    problems = _check_repository(root, config, options, checked, preparation)
    return dataclasses.replace(
        preparation, diagnostics=tuple(deduplicate([*problems, *preparation.diagnostics]))
    )


def _keep_only_mistakes(sources: Sources) -> Sources:
    """Drop the manifests. A mistyped entry point is still reported, or it would hide its agents."""
    mistakes = [
        problem for problem in sources.diagnostics if problem.source and problem.source.path == CONFIG_FILE
    ]
    return Sources((), tuple(mistakes), sources.kustomizations)


def _check_repository(
    root: Root, config: RenderConfig, options: RunOptions, sources: Sources, preparation: Preparation
) -> list[Diagnostic]:
    """Report what only the repository shows: unread files, unpinned edits of skills, and overlays."""
    declared: list[Owner] = [
        *(outcome.pair for outcome in preparation.outcomes),
        *(outcome.ref for outcome in preparation.platform_agents.outcomes),
    ]
    unread = escalate_unread_sources(root, config, sources, declared)
    if preparation.packages and root.repository and options.local_skills is None:
        from kagent_render.pipeline.working_copy import check_working_copies

        unread = [*unread, *check_working_copies(root, preparation)]
    unmerged: list[Diagnostic] = []
    if config.locks_only and root.repository and (preparation.packages or preparation.v0_agents):
        from kagent_render.pipeline.working_copy import check_followed_branches

        unmerged += check_followed_branches(root, preparation)
    return [
        *unmerged,  # As an error of `--strict`, this would block the merge that resolves it.
        *escalate_warnings(unread, strict=options.strict),
        *check_overlays(sources.kustomizations, config, preparation),
    ]
