"""The four conditions of a pair or a PlatformAgent, out of its diagnostics."""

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


@dataclass(frozen=True, slots=True)
class StatusCondition:
    """One condition with its status; the message is empty where there is nothing to say."""

    type: Condition
    status: bool
    reason: str
    message: str = ""


def derive_conditions(diagnostics: Iterable[Diagnostic], *, blocked: bool) -> tuple[StatusCondition, ...]:
    """True up to the first failing stage, then `Blocked`; all `Blocked` where a document is invalid."""
    errors = [diagnostic for diagnostic in diagnostics if diagnostic.is_error]
    if blocked or any(error.condition is None for error in errors):
        return tuple(
            _blocked_condition(condition, "a document that it needs is not valid") for condition in Condition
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


@dataclass(frozen=True, slots=True)
class PairReport:
    """One pair for printing; `revision` is None where it did not prepare, `root` its tree's root."""

    pair: PairRef
    revision: str | None
    conditions: tuple[StatusCondition, ...]
    root: AgentNode | None = None


@dataclass(frozen=True, slots=True)
class AgentReport:
    """One PlatformAgent for printing; `revision` and `compiled` are None where it did not prepare."""

    agent: PlatformAgentRef
    revision: str | None
    conditions: tuple[StatusCondition, ...]
    compiled: CompiledAgent | None = None


@dataclass(frozen=True, slots=True)
class RootReport:
    """What one root gave; `changed` are paths from the root, `removed` of them are gone.

    `orphans` are the statuses of plugins that no PlatformAgent takes. `halted`: an error kept it from being
    written. `unstaged` are the paths that the index has otherwise than planned; None where nobody asked.
    `beside_others`: the output folder holds files that are of no commit, too.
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

    @property
    def subjects(self) -> Sequence[PairReport | AgentReport]:
        """Everything that was to be prepared."""
        return [*self.pairs, *self.agents]


def exit_code_for(diagnostics: Iterable[Diagnostic]) -> ExitCode:
    """2 where the configuration is at fault, 1 where anything else is, else 0."""
    reasons = {diagnostic.reason for diagnostic in diagnostics if diagnostic.is_error}
    if Reason.CONFIG_INVALID in reasons:
        return ExitCode.USAGE
    return ExitCode.FINDINGS if reasons else ExitCode.CLEAN
