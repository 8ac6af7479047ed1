"""The reports that the pipeline returns, and the status conditions and exit code derived from them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from kagent_render.console import ExitCode
from kagent_render.diagnostics.model import Diagnostic, PairRef, PlatformAgentRef
from kagent_render.diagnostics.reasons import SUCCESS_REASONS, Condition, Reason

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from kagent_render.agentplugin.model import CompiledAgent, PluginStatus
    from kagent_render.graph.tree import AgentNode
    from kagent_render.pipeline.roots import Root
    from kagent_render.source.built import EntryPoint


@dataclass(frozen=True, slots=True)
class StatusCondition:
    """A Kubernetes-style status condition. `message` is empty if the status is True."""

    type: Condition
    status: bool
    reason: str
    message: str = ""


_ALL_TRUE = tuple(StatusCondition(condition, True, SUCCESS_REASONS[condition]) for condition in Condition)


@dataclass(frozen=True, slots=True)
class PairReport:
    """The status of a pair. `revision` is None if it failed to compile. `root` is its top-level agent."""

    pair: PairRef
    revision: str | None
    conditions: tuple[StatusCondition, ...]
    root: AgentNode | None = None


@dataclass(frozen=True, slots=True)
class AgentReport:
    """The status of a PlatformAgent. `revision` and `compiled` are None if it failed to compile."""

    agent: PlatformAgentRef
    revision: str | None
    conditions: tuple[StatusCondition, ...]
    compiled: CompiledAgent | None = None


@dataclass(frozen=True, slots=True)
class RootReport:
    """The result of running a command on one root. Paths are relative to the root.

    Attributes:
        changed: The files that were written or deleted. For a check, the files that are out of date.
        removed: How many of the changed files were deleted.
        orphans: The statuses of plugins that do not belong to any PlatformAgent.
        aborted: True if an error prevented writing.
        unstaged: For `render --staged`, the files that still have to be staged. Otherwise None.
        has_untracked_output: True if the output directory has files that are neither staged nor planned.
        removed_agents: The pairs and PlatformAgents that rendering removes.
        entrypoints: The kustomizations, deployers and charts that were built.
    """

    root: Root
    pairs: Sequence[PairReport]
    diagnostics: Sequence[Diagnostic]
    changed: Sequence[str]
    removed: int = 0
    agents: Sequence[AgentReport] = ()
    orphans: Sequence[PluginStatus] = ()
    aborted: bool = False
    unstaged: Sequence[str] | None = None
    has_untracked_output: bool = False
    removed_agents: Sequence[PairRef | PlatformAgentRef] = ()
    entrypoints: Sequence[EntryPoint] = ()

    @property
    def subjects(self) -> Sequence[PairReport | AgentReport]:
        """The reports of all pairs and PlatformAgents."""
        return [*self.pairs, *self.agents]


def derive_conditions(diagnostics: Iterable[Diagnostic], *, blocked: bool) -> tuple[StatusCondition, ...]:
    """Compute the Kubernetes-style status conditions of a pair or PlatformAgent from its diagnostics.

    Conditions are evaluated in the order of the `Condition` enum. The first one with an error is False
    with that error's reason, and all later ones are False with the reason `Blocked`. If the agent
    depends on an invalid manifest, every condition is False with the reason `Blocked`.
    """
    errors = [diagnostic for diagnostic in diagnostics if diagnostic.is_error]
    if not errors and not blocked:
        return _ALL_TRUE
    if blocked or any(error.condition is None for error in errors):
        return tuple(
            _blocked_condition(condition, "a required document is invalid") for condition in Condition
        )
    conditions: list[StatusCondition] = []
    failed: Condition | None = None
    for condition in Condition:
        first_error = next((error for error in errors if error.condition is condition), None)
        if failed is not None:
            conditions.append(_blocked_condition(condition, f"blocked by {failed}"))
        elif first_error is not None:
            failed = condition
            conditions.append(StatusCondition(condition, False, first_error.reason, first_error.message))
        else:
            conditions.append(StatusCondition(condition, True, SUCCESS_REASONS[condition]))
    return tuple(conditions)


def _blocked_condition(condition: Condition, message: str) -> StatusCondition:
    return StatusCondition(condition, False, Reason.BLOCKED, message)


def exit_code_for(diagnostics: Iterable[Diagnostic]) -> ExitCode:
    """Return 2 for a configuration error, 1 for any other error, and 0 otherwise."""
    reasons = {diagnostic.reason for diagnostic in diagnostics if diagnostic.is_error}
    if Reason.CONFIG_INVALID in reasons:
        return ExitCode.USAGE
    return ExitCode.FINDINGS if reasons else ExitCode.CLEAN
