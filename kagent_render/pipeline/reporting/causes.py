"""Reduce a project's errors to one for each mistake, together with the agents that it affects.

If twenty agents use a ModelConfig whose name is mistyped, each of them has an error at its own reference.
JSON and the agents' status conditions keep all twenty. A person needs one, so every other format passes
through `merge_errors`.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, PairRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.values import group_by
from kagent_render.pipeline.opening.ignored import MISSING_KINDS, list_wanted_names
from kagent_render.pipeline.reporting.results import ProjectReport

_SHARED_REASONS: Final = frozenset({*MISSING_KINDS, Reason.NOT_ADMITTED})
"""The errors that are reported at each reference to an object, although one edit of it corrects them all."""


def merge_errors(
    diagnostics: Sequence[Diagnostic], report: ProjectReport, *, annotates: bool = False
) -> list[Diagnostic]:
    """Return some of a report's diagnostics with one error for each mistake. The others are all kept.

    If the result `annotates` lines in CI, equal errors stay apart if each needs an edit of its own.
    """
    if not annotates:
        diagnostics = list(_combine_commands(diagnostics))
    errors = [diagnostic for diagnostic in diagnostics if diagnostic.is_error]
    others = [diagnostic for diagnostic in diagnostics if not diagnostic.is_error]
    if not errors:
        return others
    syntax_errors = [error for error in errors if error.reason is Reason.YAML_INVALID]
    identify = partial(_identify_mistake, annotates=annotates)
    stopped = _index_agents(report)

    # An error that merely follows from another is left out, and its agents count for that other one.
    mistakes: list[Diagnostic] = []
    affected: defaultdict[Hashable, set[PairRef]] = defaultdict(set)
    for first, *repeats in group_by(errors, identify).values():
        cause = _find_unparsed_definition(first, syntax_errors, report)
        if cause is None:
            mistakes.append(replace(first, repeats=tuple(repeats)))
        agents = affected[identify(cause or first)]
        for error in (first, *repeats):
            agents.update(stopped[_without_agent(error)])
            if error.pair:
                agents.add(error.pair)
    return others + [replace(error, affected=frozenset(affected[identify(error)])) for error in mistakes]


def _combine_commands(diagnostics: Sequence[Diagnostic]) -> Iterator[Diagnostic]:
    """Give the diagnostics that are shown as one a single command, which names the pins of all of them."""
    pins: defaultdict[Hashable, set[str]] = defaultdict(set)
    for found in diagnostics:
        if found.command:
            pins[found.severity, found.reason, found.message].update(found.command.pins)
    for found in diagnostics:
        if found.command:
            combined = sorted(pins[found.severity, found.reason, found.message])
            yield found.with_command(replace(found.command, pins=tuple(combined)))
        else:
            yield found


def _identify_mistake(error: Diagnostic, *, annotates: bool) -> Hashable:
    """Return a key that is equal for the errors that should be shown as one."""
    if annotates and error.reason not in _SHARED_REASONS:
        return error
    # The message names a sub-agent and its labels, but the hint depends only on what the Harness demands.
    if error.reason is Reason.NOT_ADMITTED and error.pair:
        return error.pair.namespace, error.pair.harness, error.hint
    return error.reason, error.message, error.hint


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
        for kind, name in _guess_objects(text):
            if kind in MISSING_KINDS[error.reason] and name in names:
                return candidate
    return None


def _guess_objects(text: str) -> Iterator[tuple[str, str]]:
    """Yield the kind and name of each object in invalid YAML. A wrong guess changes only what is printed."""
    for document in text.split("\n---"):
        # An object's own kind and name normally come before those of the objects that it refers to.
        kind = re.search(r"\bkind\W?:\W*(\w+)", document)
        name = re.search(r"\bname\W?:\W*([\w.-]+)", document)
        if kind and name:
            yield kind[1], name[1]


def _index_agents(report: ProjectReport) -> defaultdict[Diagnostic, set[PairRef]]:
    """Return the agents that have each diagnostic. An agent has the errors of every object that it needs."""
    agents: defaultdict[Diagnostic, set[PairRef]] = defaultdict(set)
    if report.compilation is not None:
        for outcome in report.compilation.preparation.outcomes:
            for diagnostic in outcome.diagnostics:
                agents[_without_agent(diagnostic)].add(outcome.pair)
    return agents


def _without_agent(diagnostic: Diagnostic) -> Diagnostic:
    """Keep the reason and the place of a diagnostic, because its wording may name the agent."""
    return replace(diagnostic, pair=None, message="", hint=None)
