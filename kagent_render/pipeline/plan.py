"""Build the files of each compiled agent and PlatformAgent, and list all expected output files."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from kagent_render.agentplugin.agent import PluginHost
from kagent_render.common.fs import OutputReader
from kagent_render.compiler.agent import Agent, AgentFiles
from kagent_render.compiler.output.layout import FileRole, Owner, classify_path
from kagent_render.compiler.output.plan import OutputPlan, plan_output
from kagent_render.compiler.output.skills import SkillCopier
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.paths import object_name
from kagent_render.pipeline.agents import ControllerAgent, RenderContext, TemplateAgent
from kagent_render.pipeline.cache import RenderCache, root_cache_key
from kagent_render.pipeline.preparation import Preparation
from kagent_render.pipeline.status import AgentResult
from kagent_render.pipeline.sync import keep_kustomization

if TYPE_CHECKING:
    from kagent_render.agentplugin.lock import AgentLock
    from kagent_render.compiler.lock.model import Lock


def render_agents(preparation: Preparation, config: RenderConfig, cache: RenderCache) -> list[AgentResult]:
    """Return one result for each agent and PlatformAgent, including those that failed to compile."""
    results = []
    for result, agent in _list_agents(preparation, config, cache):
        if agent is None:
            results.append(result)
        elif isinstance(built := agent.files(), AgentFiles):
            results.append(
                replace(
                    result,
                    revision=built.revision,
                    files=built.files,
                    agent=agent,
                    missing_skills=built.missing_skills,
                )
            )
        else:
            results.append(result.with_diagnostics(built))
    return results


def _list_agents(
    preparation: Preparation, config: RenderConfig, cache: RenderCache
) -> Iterator[tuple[AgentResult, Agent[Lock | AgentLock] | None]]:
    """Yield each agent's result so far, with the agent itself unless it failed to compile."""
    names = Counter((outcome.pair.namespace, object_name(outcome.pair)) for outcome in preparation.pairs)
    key = root_cache_key(preparation.policy, config)
    context = RenderContext(preparation, config, cache, key, names, SkillCopier(config.output))
    digests = preparation.digested.digests
    for pair in preparation.pairs:
        template = TemplateAgent(pair.compiled, context) if pair.compiled else None
        yield AgentResult(pair.pair, pair, pair.diagnostics), template
    for v0 in preparation.v0_agents:
        yield (
            AgentResult(v0.pair, v0, v0.diagnostics),
            ControllerAgent(v0, preparation) if v0.compiled else None,
        )
    for platform in preparation.platform_agents.outcomes:
        host = PluginHost(platform.compiled, config, digests) if platform.compiled else None
        yield AgentResult(platform.ref, platform, platform.errors), host


def plan_directory(
    agents: Sequence[AgentResult], preparation: Preparation, config: RenderConfig, output: OutputReader
) -> OutputPlan:
    """Work out which files the output directory should contain. `output` is its current content.

    Agents that failed keep their existing files. An error that belongs to no agent, such as invalid YAML, can
    make an agent look deleted. After such an error, the files of seemingly deleted agents are kept too.
    """
    rendered = {agent.owner: agent.files for agent in agents if agent.revision is not None}
    failed = {agent.owner for agent in agents if agent.revision is None}
    kept: set[Owner] = set()
    if any(diagnostic.is_error and diagnostic.pair is None for diagnostic in preparation.diagnostics):
        kept = set(find_rendered_owners(output)).difference(rendered)
    elif failed:
        kept = failed.intersection(find_rendered_owners(output))
    return keep_kustomization(plan_output(rendered.items(), kept, locks_only=config.locks_only), output)


def find_rendered_owners(output: OutputReader) -> Iterator[Owner]:
    """Yield the agent or PlatformAgent that each lock and kustomization in `output` belongs to."""
    for entry in output.entries():
        parsed = classify_path(entry.path)
        if parsed is not None and parsed.owner is not None and parsed.role is not FileRole.MANIFEST:
            yield parsed.owner
