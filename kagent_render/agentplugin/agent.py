"""What the pipeline calls to compile PlatformAgents and to build their files.

Most projects have no PlatformAgent, so the other modules of this package are imported on first use.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from kagent_render.agentplugin.model import PlatformAgents, ResolvedImages, has_platform_agents
from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.compiler.validate.project import ValidatedProject

if TYPE_CHECKING:
    pass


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
    inputs, index = project.inputs, project.index
    if not has_platform_agents(index):
        return PlatformAgents(), list(diagnostics)
    from kagent_render.agentplugin.compile import compile_platform_agents

    valid = {plugin.ref for plugin in index.agent_plugins.values()}
    plugin_findings = [diagnostic for diagnostic in diagnostics if diagnostic.object in valid]
    invalid = {diagnostic.object for diagnostic in diagnostics if diagnostic.is_error}
    compiled = compile_platform_agents(
        inputs.documents,
        index,
        inputs.config.kube_version,
        resolve,
        invalid,
        strict=inputs.strict,
        unreadable_sources=is_incomplete,
        init_containers=inputs.config.plugin_init_containers,
    )
    compiled = replace(compiled, diagnostics=(*plugin_findings, *compiled.diagnostics))
    return compiled, [diagnostic for diagnostic in diagnostics if diagnostic.object not in valid]
