"""What the pipeline calls to compile PlatformAgents.

Most projects have no PlatformAgent, so the other modules of this package are imported on first use.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from kagent_render.agentplugin.model import PlatformAgents, ResolvedImages, has_platform_agents
from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.compiler.validate.project import ValidatedProject


def prepare_platform_agents(
    project: ValidatedProject,
    diagnostics: Sequence[Diagnostic],
    resolve: Callable[[Sequence[str]], ResolvedImages],
    *,
    is_incomplete: bool,
) -> PlatformAgents:
    """Compile the PlatformAgents and their AgentPlugins.

    Args:
        project: The result of `validate`.
        diagnostics: The project's problems so far.
        resolve: Resolves the image references of plugins.
        is_incomplete: True if some source files were unreadable, so that plugins may be missing.
    """
    inputs, index = project.inputs, project.index
    if not has_platform_agents(index):
        return PlatformAgents()
    from kagent_render.agentplugin.compile import compile_platform_agents

    invalid = {diagnostic.object for diagnostic in diagnostics if diagnostic.is_error}
    return compile_platform_agents(
        inputs.documents,
        index,
        inputs.config,
        resolve,
        invalid,
        strict=inputs.strict,
        unreadable_sources=is_incomplete,
    )
