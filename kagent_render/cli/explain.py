"""The `explain` command, which shows where rendered values come from."""

from __future__ import annotations

import dataclasses
import json
import os
import sys
from collections.abc import Collection, Mapping, Sequence
from itertools import zip_longest
from pathlib import Path
from textwrap import wrap
from typing import Any

import click

from kagent_render.agentplugin.model import AgentOutcome
from kagent_render.cli.options import CliOptions, shared_options
from kagent_render.cli.progress import show_progress
from kagent_render.cli.report import print_diagnostics, print_json
from kagent_render.compile.capabilities import CapabilityRecord, format_capability
from kagent_render.console import ExitCode, use_color
from kagent_render.diagnostics.model import Severity, deduplicate, format_field, serialize_object_ref
from kagent_render.diagnostics.text import Style, printable
from kagent_render.diagnostics.wording import suggest_sorted_name
from kagent_render.errors import RenderError
from kagent_render.explain.pair import (
    CapabilityLine,
    CapabilityNeed,
    Explanation,
    explain_field,
    filter_explanations,
    report_capabilities,
)
from kagent_render.explain.platform_agent import explain_agent
from kagent_render.lock.inputs import CompiledPair
from kagent_render.pipeline.check import prepare_root
from kagent_render.pipeline.prepare import PairOutcome, Preparation
from kagent_render.pipeline.results import AgentResult, RootReport, exit_code_for
from kagent_render.pipeline.roots import Root, open_roots

CAPABILITIES = "capabilities"
_EMPTY = '""'
NAME_HINT = "use `namespace/harness/template` for a pair, or `namespace/name` for a PlatformAgent"

_COLUMNS = ("CAPABILITY", "NEEDED HERE", "VALUE", "EVIDENCE")
_MAX_CELL_WIDTH = 26
"""The width at which cells of the capability table wrap, so that it fits in 80 columns."""


@click.command()
@click.argument("pair")
@click.argument("field", required=False, default="")
@shared_options()
def command(options: CliOptions, pair: str, field: str) -> None:
    """Show where each rendered value comes from.

    PAIR is namespace/harness/template, or namespace/name for a PlatformAgent. The last part alone is enough
    if it is unique.

    FIELD limits the output to one field, such as `spec.containers[0].image`. Part of a field name also works,
    such as `egress` or `volumes`. Use `credentials` to list the Secrets that a pair uses, or `capabilities`
    to compare its requirements with what its runtime supports.
    """
    sys.exit(explain(options, pair, field))


def explain(options: CliOptions, name: str, field: str) -> ExitCode:
    """Print where a pair's or PlatformAgent's rendered values come from, and return the exit code."""
    roots = open_roots(options)
    if broken := [RootReport(root, (), root.diagnostics, ()) for root in roots if root.config is None]:
        print_errors(broken, options)
        return ExitCode.USAGE
    root, preparation, outcome = _find_subject(roots, options, name)
    if isinstance(outcome, AgentOutcome):
        return _explain_agent(root, preparation, outcome, options, field)
    if field == CAPABILITIES and outcome.attempted is not None:
        explain_capabilities(outcome.attempted, options)
        return ExitCode.CLEAN
    if outcome.compiled is None:
        # An error that several pairs share is attributed to only one of them, so add this pair's own.
        general = [diagnostic for diagnostic in preparation.diagnostics if diagnostic.pair is None]
        diagnostics = deduplicate([*general, *outcome.diagnostics])
        pairs = [AgentResult(outcome.pair, outcome, outcome.diagnostics)]
        print_errors([RootReport(root, pairs, diagnostics, ())], options)
        return exit_code_for(diagnostics)
    assert root.config is not None
    explanations = explain_field(
        outcome.compiled, preparation.policy, root.config, preparation.inventory, field
    )
    _show(explanations, name, field, root, options)
    return ExitCode.CLEAN


def _explain_agent(
    root: Root, preparation: Preparation, outcome: AgentOutcome, options: CliOptions, field: str
) -> ExitCode:
    assert root.config is not None
    if outcome.compiled is None:
        diagnostics = [diagnostic for diagnostic in preparation.all_diagnostics if diagnostic.pair is None]
        agents = [AgentResult(outcome.ref, outcome, outcome.errors)]
        print_errors([RootReport(root, agents, diagnostics, ())], options)
        return exit_code_for(diagnostics)
    explanations = explain_agent(outcome.compiled, root.config)
    wanted = filter_explanations(explanations, {None: field}) if field else explanations
    _show(wanted, str(outcome.ref), field, root, options)
    return ExitCode.CLEAN


def _show(
    explanations: Sequence[Explanation], name: str, field: str, root: Root, options: CliOptions
) -> None:
    if not explanations:
        raise RenderError(
            f"the output of `{name}` has no field `{field}`",
            f"run `kagent-render explain {name}` to see all fields",
        )
    if options.format == "json":
        click.echo(
            json.dumps([_explanation_json(entry) for entry in explanations], indent=2, ensure_ascii=False)
        )
    else:
        _print_explanations(explanations, root, options)


def print_errors(reports: Sequence[RootReport], options: CliOptions) -> None:
    """Print the diagnostics that prevent a command from producing its normal output."""
    if options.format == "json":
        print_json(reports)
        return
    for report in reports:
        print_diagnostics(report, options)


def expand_name(name: str, known: Collection[str]) -> str:
    """Expand a short name such as `support` to the one in `known` that ends with it, if there is one.

    Raises:
        RenderError: The short name matches several pairs or PlatformAgents.
    """
    matches = sorted({full_name for full_name in known if full_name.endswith(f"/{name}")})
    if name in known or not matches:
        return name
    if len(matches) > 1:
        raise RenderError(
            f"`{name}` is ambiguous", f"use a full name, such as `{matches[0]}` or `{matches[1]}`"
        )
    return matches[0]


def _find_subject(
    roots: Sequence[Root], options: CliOptions, name: str
) -> tuple[Root, Preparation, PairOutcome | AgentOutcome]:
    """Compile each project, and return the one that defines the named pair or PlatformAgent."""
    known: list[str] = []
    candidates: list[tuple[Root, Preparation, PairOutcome | AgentOutcome]] = []
    with show_progress(options) as progress:
        for root in roots:
            assert root.config is not None
            preparation = prepare_root(root, root.config, options, progress)
            outcomes: list[PairOutcome | AgentOutcome] = [*preparation.pairs, *preparation.agents.outcomes]
            for outcome in outcomes:
                known.append(str(outcome.ref if isinstance(outcome, AgentOutcome) else outcome.pair))
                candidates.append((root, preparation, outcome))
    name = expand_name(name, known)
    matches = [match for full_name, match in zip(known, candidates, strict=True) if full_name == name]
    if len(matches) > 1:
        directories = ", ".join(f"`{os.path.relpath(root.directory)}`" for root, _, _ in matches)
        raise RenderError(
            f"`{name}` is defined in {len(matches)} projects: {directories}",
            "pass one of these directories as PATH, after FIELD",
        )
    if matches:
        return matches[0]
    suggestion = suggest_sorted_name(name, sorted(known))
    hint = f"did you mean `{suggestion}`?" if suggestion else NAME_HINT
    kind = "PlatformAgent" if name.count("/") == 1 else "pair"
    raise RenderError(f"no {kind} named `{name}`", hint)


def _explanation_json(entry: Explanation) -> dict[str, Any]:
    return {
        "boundary": entry.boundary,
        "file" if entry.boundary is None else "actorTemplate": entry.manifest,
        "field": entry.field,
        "value": entry.value,
        "note": entry.note or None,
        "sources": [
            {
                "object": serialize_object_ref(source.document.ref),
                "field": format_field(source.document.source_field(source.field)),
                "source": dataclasses.asdict(source.position),
            }
            for source in entry.sources
        ],
    }


def _print_explanations(explanations: Sequence[Explanation], root: Root, options: CliOptions) -> None:
    color = use_color(options.color_mode, sys.stdout)
    style = Style(color)
    boundary = None
    for entry in explanations:
        if entry.manifest != boundary:
            boundary = entry.manifest
            kind = "" if entry.boundary is None else "ActorTemplate "
            heading = f"{kind}{entry.manifest}" + (f" ({entry.boundary})" if entry.boundary else "")
            heading = heading if entry.manifest else "Run by kagent's controller"
            click.echo(style.bold(heading), color=color)
        click.echo(f"  {style.hint(entry.field)} = {printable(entry.value) or _EMPTY}", color=color)
        for source in entry.sources:
            position = source.position
            path = os.path.relpath(Path(root.directory, position.path))
            text = f"{source.document.ref} {format_field(source.document.source_field(source.field))}"
            click.echo(
                f"      {style.dim(f'{path}:{position.line}:{position.column}')}  {printable(text)}",
                color=color,
            )
        if entry.note:
            click.echo(f"      {style.dim(entry.note)}", color=color)


def explain_capabilities(compiled: CompiledPair, options: CliOptions) -> None:
    """Print the features that a pair's runtime supports, next to those that the pair needs."""
    lines = report_capabilities(compiled)
    if options.format == "json":
        document = {**_record_json(compiled), "capabilities": [_capability_json(line) for line in lines]}
        click.echo(json.dumps(document, indent=2, ensure_ascii=False))
    else:
        _print_capabilities(compiled, lines, options)


def _record_json(compiled: CompiledPair) -> dict[str, Any]:
    record = compiled.record
    pair = compiled.pair
    return {
        "pair": {"namespace": pair.namespace, "harness": pair.harness, "template": pair.template},
        "record": record.name,
        "version": record.version,
        "digest": record.digest,
        "adapter": record.adapter,
        "runtime": {"name": record.runtime_name, "version": record.runtime_version},
        "image": _image(compiled),
        "chosenBy": "image" if _lists_image(record, compiled) else "default",
    }


def _capability_json(line: CapabilityLine) -> dict[str, Any]:
    value = line.capability.value
    return {
        "name": line.name,
        "value": list(value) if isinstance(value, tuple) else value,
        "others": "unproven" if line.capability.others_unproven else None,
        "evidence": line.capability.evidence or None,
        "needs": [{"requirement": need.requirement, "met": need.met} for need in line.needs],
        "neededBy": [
            {
                "object": serialize_object_ref(source.document.ref),
                "field": format_field(source.document.source_field(source.field)),
                "source": dataclasses.asdict(source.document.position(source.field)),
            }
            for source in line.fields
        ],
    }


def _print_capabilities(compiled: CompiledPair, lines: Sequence[CapabilityLine], options: CliOptions) -> None:
    color = use_color(options.color_mode, sys.stdout)
    style = Style(color)
    record = compiled.record
    default = f"the default for the {record.adapter} adapter"
    chosen = "for this image" if _lists_image(record, compiled) else default
    notes = {text: str(number) for number, text in enumerate(_evidence(lines), 1)}
    click.echo(style.bold(f"{compiled.pair}"), color=color)
    click.echo(printable(f"record {record.name}, {chosen}"), color=color)
    click.echo(printable(f"version {record.version}, {record.runtime}"), color=color)
    click.echo(f"{style.dim(record.digest)}\n", color=color)
    rows = [_cells(line, notes) for line in lines]
    widths = [
        max(len(text) for row in rows for text in (_COLUMNS[column], *row[column])) for column in range(3)
    ]
    click.echo(style.bold(_format_row(_COLUMNS, widths)), color=color)
    for line, row in zip(lines, rows, strict=True):
        for cells in zip_longest(*row, fillvalue=""):
            click.echo(_style_row(line, _format_row(cells, widths), style), color=color)
    click.echo()
    for text, number in notes.items():
        click.echo(style.dim(f"{number:>3}  {printable(text)}"), color=color)


def _evidence(lines: Sequence[CapabilityLine]) -> list[str]:
    return list(dict.fromkeys(line.capability.evidence for line in lines if line.capability.evidence))


def _cells(line: CapabilityLine, notes: Mapping[str, str]) -> list[list[str]]:
    """Return the cells of one row of the capability table, each wrapped into a list of lines."""
    cells = (
        line.name,
        _format_needs(line),
        format_capability(line.capability),
        notes.get(line.capability.evidence, ""),
    )
    return [wrap(printable(cell), _MAX_CELL_WIDTH) for cell in cells]


def _format_row(cells: Sequence[str], widths: Sequence[int]) -> str:
    padded = [cell.ljust(width) for cell, width in zip(cells, widths, strict=False)]
    return "  ".join([*padded, cells[-1]]).rstrip()


def _format_needs(line: CapabilityLine) -> str:
    return ", ".join(_format_need(line.name, need) for need in line.needs) or "-"


def _format_need(name: str, need: CapabilityNeed) -> str:
    text = need.requirement.removeprefix(name).lstrip("=") or "yes"
    return text + {True: "", False: " (denied)", None: " (unproven)"}[need.met]


def _style_row(line: CapabilityLine, text: str, style: Style) -> str:
    if line.is_denied:
        return style.bad(text)
    if line.is_unproven:
        return style.severity(Severity.WARNING, text)
    return text if line.needs else style.dim(text)


def _image(compiled: CompiledPair) -> str:
    return compiled.boundaries[0][0].bundle.image


def _lists_image(record: CapabilityRecord, compiled: CompiledPair) -> bool:
    return _image(compiled).rpartition("@")[2] in record.images
