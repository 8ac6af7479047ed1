"""What the pipeline calls to compile PlatformAgents.

Most projects have no PlatformAgent, so the other modules of this package are imported on first use.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from kagent_render.agentplugin.outcomes import PlatformAgents
from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.compiler.validate.project import ValidatedProject
from kagent_render.manifests.index import ObjectIndex

if TYPE_CHECKING:
    from kagent_render.agentplugin.model import ResolvedImages


def prepare_platform_agents(
    project: ValidatedProject,
    diagnostics: Sequence[Diagnostic],
    resolve: Callable[[Sequence[str]], ResolvedImages],
    *,
    source_errors: Sequence[Diagnostic],
) -> PlatformAgents:
    """Compile the PlatformAgents and their AgentPlugins.

    Args:
        project: The result of `validate`.
        diagnostics: The project's problems so far.
        resolve: Resolves the image references of plugins.
        source_errors: The errors of source files that were unreadable, and that may hold plugins.
    """
    inputs, index = project.inputs, project.index
    if not _has_platform_agents(index):
        return PlatformAgents()
    from kagent_render.agentplugin.compile import compile_platform_agents

    errors = [diagnostic for diagnostic in diagnostics if diagnostic.is_error]
    return compile_platform_agents(
        inputs.documents,
        index,
        inputs.config,
        resolve,
        errors,
        strict=inputs.strict,
        source_errors=source_errors,
    )


def _has_platform_agents(index: ObjectIndex) -> bool:
    """Return whether the project defines any PlatformAgent or AgentPlugin, even an invalid one."""
    kinds = ("AgentPlugin", "PlatformAgent")
    return bool(
        index.platform_agents or index.agent_plugins or any(kind in kinds for kind, *_ in index.broken)
    )
