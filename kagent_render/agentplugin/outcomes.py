"""The results that the pipeline holds for every project, including one without any PlatformAgent."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from kagent_render.common.diagnostics.model import Diagnostic, PlatformAgentRef

if TYPE_CHECKING:
    from kagent_render.agentplugin.model import CompiledAgent, PluginStatus


@dataclass(frozen=True, slots=True)
class PlatformAgentOutcome:
    """The result of compiling one PlatformAgent.

    On failure `compiled` is None, and `errors` has the causes. `statuses` has the predictions for the plugins
    of an agent that failed because of one of them.
    """

    ref: PlatformAgentRef
    compiled: CompiledAgent | None
    errors: tuple[Diagnostic, ...] = ()
    statuses: tuple[PluginStatus, ...] = ()


@dataclass(frozen=True, slots=True)
class PlatformAgents:
    """The results of compiling all PlatformAgents in a project.

    Attributes:
        diagnostics: The warnings and notes, and the errors of plugins that belong to no agent.
        orphans: The statuses of plugins whose agent does not exist.
    """

    outcomes: tuple[PlatformAgentOutcome, ...] = ()
    diagnostics: tuple[Diagnostic, ...] = ()
    orphans: tuple[PluginStatus, ...] = ()

    @property
    def errors(self) -> list[Diagnostic]:
        """The errors that prevent the output files of PlatformAgents from being written."""
        errors = [error for outcome in self.outcomes for error in outcome.errors]
        return errors + [diagnostic for diagnostic in self.diagnostics if diagnostic.is_error]
