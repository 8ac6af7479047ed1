"""`kagent-render explain`: where a value in the output comes from, with source positions.

`explain PAIR capabilities`: the record that a pair's runtime was held against.
"""

from __future__ import annotations

import dataclasses
import json
import os
import sys
from itertools import zip_longest
from pathlib import Path
from textwrap import wrap
from typing import TYPE_CHECKING, Any

import click

from kagent_render.agentplugin.model import AgentOutcome
from kagent_render.cli.options import CliOptions, shared_options
from kagent_render.compile.capabilities import format_capability
from kagent_render.console import ExitCode, use_color
from kagent_render.diagnostics.model import Severity, deduplicate, format_field, serialize_object_ref
from kagent_render.diagnostics.text import Style, printable
from kagent_render.errors import RenderError
from kagent_render.explain.pair import CapabilityLine, CapabilityNeed, report_capabilities

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kagent_render.compile.capabilities import CapabilityRecord
    from kagent_render.explain.pair import Explanation
    from kagent_render.lock.inputs import CompiledPair
    from kagent_render.pipeline.prepare import PairOutcome, Preparation
    from kagent_render.pipeline.results import RootReport
    from kagent_render.pipeline.roots import Root


CAPABILITIES = "capabilities"
_EMPTY = '""'
_NAME_HINT = "write a pair as `namespace/harness/template`, a platform agent as `namespace/name`"

_COLUMNS = ("CAPABILITY", "NEEDED HERE", "VALUE", "SHOWN BY")
_MAX_CELL_WIDTH = 26
"""Characters beyond which a cell goes on in the next line, so that a row fits a terminal of 80."""


@click.command()
@click.argument("pair")
@click.argument("field", required=False, default="")
@shared_options()
def command(settings: CliOptions, pair: str, field: str) -> None:
    """Show where the values of PAIR come from: namespace/harness/template, or namespace/name.

    The second is a platform agent, of whose Component FIELD is a field, such as `volumes` or `data`.

    FIELD is a field of an ActorTemplate, such as `spec.containers[0].image` or
    `spec.containers[0].env[KAGENT_CONFIG_JSON].instruction`, or a part of one, such as `egress`.
    `credentials` shows what the pair has of Secrets: variables, and headers that they are put into.
    `capabilities` shows what the pair's runtime can do, what showed that, and which of it the pair needs.
    """
    sys.exit(explain(settings, pair, field))


def explain(settings: CliOptions, name: str, field: str) -> ExitCode:
    """Explain one pair; the status is what the program exits with."""
    from kagent_render.pipeline.check import report_pairs
    from kagent_render.pipeline.results import RootReport, exit_code_for
    from kagent_render.pipeline.roots import open_roots

    roots = open_roots(settings)
    if broken := [RootReport(root, (), root.diagnostics, ()) for root in roots if root.config is None]:
        _print_errors(broken, settings)
        return ExitCode.USAGE
    root, preparation, outcome = _find_subject(roots, settings, name)
    if isinstance(outcome, AgentOutcome):
        return _explain_agent(root, preparation, outcome, settings, field)
    if field == CAPABILITIES and outcome.attempted is not None:
        explain_capabilities(outcome.attempted, settings)
        return ExitCode.CLEAN
    if outcome.compiled is None:
        # A fault that several pairs share is told as one's, and this may be another one.
        general = [found for found in preparation.diagnostics if found.pair is None]
        diagnostics = deduplicate([*general, *outcome.diagnostics])
        pairs = [pair for pair in report_pairs(preparation) if pair.pair == outcome.pair]
        _print_errors([RootReport(root, pairs, diagnostics, ())], settings)
        return exit_code_for(diagnostics)
    _show(_explain_fields(root, preparation, outcome, field), name, field, root, settings)
    return ExitCode.CLEAN


def _explain_agent(
    root: Root, preparation: Preparation, outcome: AgentOutcome, settings: CliOptions, field: str
) -> ExitCode:
    from kagent_render.explain.pair import filter_explanations
    from kagent_render.explain.platform_agent import explain_agent
    from kagent_render.pipeline.check import report_agents
    from kagent_render.pipeline.results import RootReport, exit_code_for

    assert root.config is not None
    if outcome.compiled is None:
        diagnostics = [found for found in preparation.all_diagnostics if found.pair is None]
        agents = [agent for agent in report_agents(preparation) if agent.agent == outcome.ref]
        _print_errors([RootReport(root, (), diagnostics, (), agents=agents)], settings)
        return exit_code_for(diagnostics)
    explanations = explain_agent(outcome.compiled, root.config)
    wanted = filter_explanations(explanations, {None: field}) if field else explanations
    _show(wanted, str(outcome.ref), field, root, settings)
    return ExitCode.CLEAN


def _show(
    explanations: Sequence[Explanation], name: str, field: str, root: Root, settings: CliOptions
) -> None:
    if not explanations:
        raise RenderError(
            f"nothing in the output of `{name}` is named `{field}`",
            f"run `kagent-render explain {name}` to see all fields",
        )
    if settings.format == "json":
        click.echo(
            json.dumps([_explanation_json(entry) for entry in explanations], indent=2, ensure_ascii=False)
        )
    else:
        _print_explanations(explanations, root, settings)


def _print_errors(reports: Sequence[RootReport], settings: CliOptions) -> None:
    """Say why there is nothing to explain."""
    from kagent_render.cli.report import print_diagnostics, print_json

    if settings.format == "json":
        print_json(reports)
        return
    for report in reports:
        print_diagnostics(report, settings)


def _find_subject(
    roots: Sequence[Root], settings: CliOptions, name: str
) -> tuple[Root, Preparation, PairOutcome | AgentOutcome]:
    """The one root that has the pair or platform agent, with its preparation."""
    from kagent_render.cli.progress import show_progress
    from kagent_render.pipeline.check import prepare_root

    known: list[str] = []
    found: list[tuple[Root, Preparation, PairOutcome | AgentOutcome]] = []
    with show_progress(settings) as progress:
        for root in roots:
            assert root.config is not None
            preparation = prepare_root(root, root.config, settings, progress)
            outcomes: list[PairOutcome | AgentOutcome] = [*preparation.pairs, *preparation.agents.outcomes]
            for outcome in outcomes:
                known.append(str(outcome.ref if isinstance(outcome, AgentOutcome) else outcome.pair))
                if known[-1] == name:
                    found.append((root, preparation, outcome))
    if len(found) > 1:
        directories = ", ".join(f"`{os.path.relpath(root.directory)}`" for root, _, _ in found)
        raise RenderError(
            f"{len(found)} roots have `{name}`: {directories}",
            "name one of them as PATH, after the field",
        )
    if found:
        return found[0]
    from kagent_render.diagnostics.wording import suggest_sorted_name

    ending = [pair for pair in known if pair.endswith(f"/{name}")]
    near = ending[0] if len(ending) == 1 else suggest_sorted_name(name, sorted(known))
    hint = f"did you mean `{near}`?" if near else _NAME_HINT
    raise RenderError(f"no pair `{name}`" if name.count("/") != 1 else f"nothing is named `{name}`", hint)


def _explain_fields(
    root: Root, preparation: Preparation, outcome: PairOutcome, field: str
) -> list[Explanation]:
    from kagent_render.explain.pair import explain_pair, filter_explanations, resolve_env_indexes
    from kagent_render.target.registry import get_target

    assert root.config is not None
    assert outcome.compiled is not None
    explanations = explain_pair(outcome.compiled, preparation.policy, root.config, preparation.inventory)
    if not field:
        return explanations
    if not get_target(outcome.compiled.target).IS_RESOURCE:
        field = field.removeprefix("spec.")  # only objects of Kubernetes have one
    boundaries = (boundary for boundary, _ in outcome.compiled.boundaries)
    return filter_explanations(
        explanations, {found.bundle.path: resolve_env_indexes(found, field) for found in boundaries}
    )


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
                "field": format_field(source.field),
                "source": dataclasses.asdict(source.position),
            }
            for source in entry.sources
        ],
    }


def _print_explanations(explanations: Sequence[Explanation], root: Root, settings: CliOptions) -> None:
    from kagent_render.diagnostics.text import Style

    colour = use_color(settings.color_mode, sys.stdout)
    style = Style(colour)
    boundary = None
    for entry in explanations:
        if entry.manifest != boundary:
            boundary = entry.manifest
            kind = "" if entry.boundary is None else "ActorTemplate "
            heading = f"{kind}{entry.manifest}" + (f" ({entry.boundary})" if entry.boundary else "")
            click.echo(style.bold(heading), color=colour)
        click.echo(f"  {style.hint(entry.field)} = {printable(entry.value) or _EMPTY}", color=colour)
        for source in entry.sources:
            position = source.position
            path = os.path.relpath(Path(root.directory, position.path))
            what = f"{source.document.ref} {format_field(source.field)}"
            click.echo(
                f"      {style.dim(f'{path}:{position.line}:{position.column}')}  {printable(what)}",
                color=colour,
            )
        if entry.note:
            click.echo(f"      {style.dim(entry.note)}", color=colour)


def explain_capabilities(compiled: CompiledPair, settings: CliOptions) -> None:
    """Print the record of a pair, whether or not it lets the pair be prepared."""
    lines = report_capabilities(compiled)
    if settings.format == "json":
        document = {**_record_json(compiled), "capabilities": [_capability_json(line) for line in lines]}
        click.echo(json.dumps(document, indent=2, ensure_ascii=False))
    else:
        _print_capabilities(compiled, lines, settings)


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
                "field": format_field(source.field),
                "source": dataclasses.asdict(source.document.position(source.field)),
            }
            for source in line.fields
        ],
    }


def _print_capabilities(
    compiled: CompiledPair, lines: Sequence[CapabilityLine], settings: CliOptions
) -> None:
    colour = use_color(settings.color_mode, sys.stdout)
    style = Style(colour)
    record = compiled.record
    default = f"the default of the adapter {record.adapter}"
    chosen = "for this image" if _lists_image(record, compiled) else default
    notes = {text: str(number) for number, text in enumerate(_evidence(lines), 1)}
    click.echo(style.bold(f"{compiled.pair}"), color=colour)
    click.echo(printable(f"record {record.name}, {chosen}"), color=colour)
    click.echo(printable(f"version {record.version}, {record.runtime}"), color=colour)
    click.echo(f"{style.dim(record.digest)}\n", color=colour)
    rows = [_cells(line, notes) for line in lines]
    widths = [max(len(text) for row in rows for text in (_COLUMNS[at], *row[at])) for at in range(3)]
    click.echo(style.bold(_format_row(_COLUMNS, widths)), color=colour)
    for line, row in zip(lines, rows, strict=True):
        for cells in zip_longest(*row, fillvalue=""):
            click.echo(_style_row(line, _format_row(cells, widths), style), color=colour)
    click.echo()
    for text, number in notes.items():
        click.echo(style.dim(f"{number:>3}  {printable(text)}"), color=colour)


def _evidence(lines: Sequence[CapabilityLine]) -> list[str]:
    """What showed the values, each once, in the order of the table."""
    return list(dict.fromkeys(line.capability.evidence for line in lines if line.capability.evidence))


def _cells(line: CapabilityLine, notes: Mapping[str, str]) -> list[list[str]]:
    """The columns of one capability, each as its lines."""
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
    """What the pair needs of it: the bare name says no more than the first column."""
    return ", ".join(_format_need(line.name, need) for need in line.needs) or "-"


def _format_need(name: str, need: CapabilityNeed) -> str:
    what = need.requirement.removeprefix(name).lstrip("=") or "yes"
    return what + {True: "", False: " (denied)", None: " (unproven)"}[need.met]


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
