"""What the pipeline calls to compile PlatformAgents and to build their files.

Most projects have no PlatformAgent, so the other modules of this package are imported on first use.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import TYPE_CHECKING

from kagent_render.agentplugin.model import CompiledAgent, PlatformAgents, ResolvedImages, has_platform_agents
from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.compiler.agent import AgentFiles, LockDifference
from kagent_render.compiler.lock.inputs import SpecDigests
from kagent_render.compiler.validate import ValidatedProject
from kagent_render.manifests.config import RenderConfig

if TYPE_CHECKING:
    from kagent_render.agentplugin.lock import AgentLock


def prepare_platform_agents(
    project: ValidatedProject,
    diagnostics: Sequence[Diagnostic],
    resolve: Callable[[Sequence[str]], ResolvedImages],
    *,
    is_incomplete: bool,
) -> tuple[PlatformAgents, list[Diagnostic]]:
    """Compile the PlatformAgents and their AgentPlugins.

    Args:
        project: The result of `validate`.
        diagnostics: The project's problems so far.
        resolve: Resolves the image references of plugins.
        is_incomplete: True if some source files were unreadable, so that plugins may be missing.

    Returns:
        The compiled agents and the remaining `diagnostics`. If an AgentPlugin passed schema validation, its
        diagnostics move to the compiled agents. They are still reported, but do not stop the project's output
        from being written.
    """
    inputs, inventory = project.inputs, project.digested.inventory
    if not has_platform_agents(inventory):
        return PlatformAgents(), list(diagnostics)
    from kagent_render.agentplugin.compile import compile_platform_agents

    valid = {plugin.ref for plugin in inventory.agent_plugins.values()}
    plugin_findings = [diagnostic for diagnostic in diagnostics if diagnostic.object in valid]
    invalid = {diagnostic.object for diagnostic in diagnostics if diagnostic.is_error}
    compiled = compile_platform_agents(
        inputs.documents,
        inventory,
        inputs.config.kube_version,
        resolve,
        invalid,
        strict=inputs.strict,
        unreadable_sources=is_incomplete,
        init_containers=inputs.config.plugin_init_containers,
    )
    compiled = replace(compiled, diagnostics=(*plugin_findings, *compiled.diagnostics))
    return compiled, [diagnostic for diagnostic in diagnostics if diagnostic.object not in valid]


@dataclass
class PluginHost:
    """A PlatformAgent with its plugins, as an `Agent`."""

    compiled: CompiledAgent
    config: RenderConfig
    digests: SpecDigests

    @cached_property
    def _rendered(self) -> tuple[AgentLock, Mapping[str, bytes]]:
        from kagent_render.agentplugin.component import render_platform_agent

        return render_platform_agent(self.compiled, self.config, self.digests)

    def build_lock(self) -> AgentLock:
        """Return the lock that `files` writes."""
        return self._rendered[0]

    def files(self) -> AgentFiles:
        """Build the lock and the kustomize Component."""
        lock, files = self._rendered
        return AgentFiles(lock.revision, files)

    def explain(self, old_lock: bytes, path: str) -> LockDifference:
        """Compare the agent with its committed lock, which is at `path` in the project."""
        from kagent_render.agentplugin.lock import find_agent_causes, read_agent_lock
        from kagent_render.compiler.lock.io import LockProblem, LockProblemKind

        old = read_agent_lock(old_lock, path)
        if isinstance(old, LockProblem):
            errors = [old.diagnostic]
            return LockDifference(
                errors=errors, blocking=errors if old.kind is LockProblemKind.NEWER_SCHEMA else ()
            )
        causes = []
        for cause in find_agent_causes(old, self.build_lock()):
            # A deleted AgentPlugin has no manifest, so point at its entry in the lock.
            entry = old_lock.find(f"\n  - name: {cause.name}\n".encode())
            causes.append(replace(cause, line=old_lock.count(b"\n", 0, entry + 1) + 1))
        return LockDifference(causes)
