"""Reduce a project's errors to one for each mistake, together with the agents that it affects.

If twenty agents use a ModelConfig whose name is mistyped, each of them has an error at its own reference.
Programs need all twenty, to annotate a file or to set an agent's status. A person needs one, so the text
output passes through `merge_errors`.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace

from kagent_render.common.diagnostics.model import Diagnostic, ObjectRef, PairRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.values import group_by
from kagent_render.compiler.controller.stand_ins import find_references
from kagent_render.pipeline.ignored import MISSING_KINDS, list_wanted_names
from kagent_render.pipeline.results import ProjectReport

_ObjectKey = tuple[str, str | None, str | None]
"""The kind, namespace and name of an object."""


def merge_errors(diagnostics: Sequence[Diagnostic], report: ProjectReport) -> list[Diagnostic]:
    """Return some of a report's diagnostics with one error for each mistake. The others are unchanged."""
    errors = [diagnostic for diagnostic in diagnostics if diagnostic.is_error]
    if not errors:
        return list(diagnostics)
    failures = _Failures(report)
    syntax_errors = [error for error in errors if error.reason is Reason.YAML_INVALID]
    merged = []
    affected: defaultdict[Diagnostic, set[PairRef]] = defaultdict(set)
    for first, *repeats in group_by(errors, lambda error: (error.reason, error.message, error.hint)).values():
        cause = _find_unparsed_definition(first, syntax_errors, report)
        if cause is None:
            merged.append(replace(first, repeats=tuple(repeats)))
        for error in (first, *repeats):
            affected[cause or first] |= failures.find_agents(error)

    result = [diagnostic for diagnostic in diagnostics if not diagnostic.is_error]
    for error in merged:
        agents = affected[error].union(*(affected[repeat] for repeat in error.repeats))
        result.append(replace(error, affected=frozenset(agents)))
    return result


def _find_unparsed_definition(
    error: Diagnostic, syntax_errors: Sequence[Diagnostic], report: ProjectReport
) -> Diagnostic | None:
    """If an object is missing only because its file is not valid YAML, return that file's error."""
    if error.reason not in MISSING_KINDS or not syntax_errors or report.compilation is None:
        return None
    names = list_wanted_names(error, report.compilation.preparation.documents)
    checkout = report.project.checkout
    for candidate in syntax_errors:
        if candidate.source is None:
            continue
        text = checkout.peek(checkout.to_repository(candidate.source.path)).decode(errors="replace")
        for document in text.split("\n---"):
            # An object's own kind and name normally come before those of the objects that it refers to.
            kind = re.search(r"\bkind\W?:\W*(\w+)", document)
            name = re.search(r"\bname\W?:\W*([\w.-]+)", document)
            if kind and name and kind[1] in MISSING_KINDS[error.reason] and name[1] in names:
                return candidate
    return None


class _Failures:
    """Finds the agents that fail because of an error."""

    def __init__(self, report: ProjectReport) -> None:
        self._reporters: defaultdict[Diagnostic, set[PairRef]] = defaultdict(set)
        self._agents: defaultdict[_ObjectKey, set[PairRef]] = defaultdict(set)
        self._referrers: defaultdict[_ObjectKey, set[_ObjectKey]] = defaultdict(set)
        if report.compilation is None:
            return
        preparation = report.compilation.preparation
        for outcome in preparation.outcomes:
            for diagnostic in outcome.diagnostics:
                self._reporters[_without_agent(diagnostic)].add(outcome.pair)
        for outcome in preparation.pairs:
            if outcome.compiled is None:
                pair, kind = outcome.pair, "Agent" if outcome.graph.candidate.agent else "AgentTemplate"
                self._agents[kind, pair.namespace, pair.template].add(pair)
                self._agents["Harness", pair.namespace, pair.harness].add(pair)
        for referrer, _, kind, name in find_references(preparation.index):
            self._referrers[kind, referrer.namespace, name].add(_key(referrer.document.ref))

    def find_agents(self, error: Diagnostic) -> set[PairRef]:
        """Return the agents that report an error, or else the failed agents that use its object."""
        if error.pair is not None:
            return {error.pair, *self._reporters[_without_agent(error)]}
        # An invalid object is reported before any agent is compiled, so we follow the references to it.
        agents: set[PairRef] = set()
        pending = [_key(error.object)] if error.object else []
        seen = set(pending)
        while pending:
            key = pending.pop()
            agents |= self._agents[key]
            pending += self._referrers[key] - seen
            seen |= self._referrers[key]
        return agents


def _without_agent(diagnostic: Diagnostic) -> Diagnostic:
    """Keep the reason and the place of a diagnostic, because its wording may name the agent."""
    return replace(diagnostic, pair=None, message="", hint=None)


def _key(ref: ObjectRef) -> _ObjectKey:
    return ref.kind, ref.namespace, ref.name
