"""`kagent-render graph`: draws agents with their runtimes and what they use, or what an object reaches.

What is drawn of each root, and what is left of it where somebody asks for a part.

Writes what was surveyed: as text, as JSON, or as a drawing.

Draws overviews with box characters: trees with their runtimes, and what each agent uses.
"""

from __future__ import annotations

import dataclasses
import os
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import click

from kagent_render.api.hub import Isolation
from kagent_render.api.source_identity import abbreviate_hashes
from kagent_render.cli.options import CliOptions, shared_options
from kagent_render.cli.report import describe_binding
from kagent_render.console import ExitCode, use_color
from kagent_render.diagnostics.text import printable
from kagent_render.errors import RenderError

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from kagent_render.diagnostics.model import Diagnostic
    from kagent_render.diagnostics.text import Style
    from kagent_render.explain.impact import Impact
    from kagent_render.explain.overview import AgentView, Dependency, Overview, PairView, PlatformView
    from kagent_render.pipeline.prepare import Preparation
    from kagent_render.pipeline.results import RootReport
    from kagent_render.pipeline.roots import Root


FORMATS = ("text", "json", "mermaid", "dot", "svg", "html")

_KIND_WIDTH = len("RemoteMCPServer")


@click.command()
@click.argument("arguments", nargs=-1, metavar="[PAIR]... [PATH]...")
@shared_options(FORMATS, takes_path=False)
@click.option(
    "--impact", "query", metavar="WHAT", help="Say what an object, file, artifact or image reaches."
)
@click.option("--brief", is_flag=True, help="Leave out what agents use.")
def command(settings: CliOptions, arguments: tuple[str, ...], query: str | None, brief: bool) -> None:
    """Draw the trees of pairs with their runtimes, and platform agents with their plugins.

    PAIR is namespace/harness/template, or namespace/name for a platform agent; without any, all are drawn. An
    argument that is a folder is a PATH. Pairs that cannot be prepared are drawn as far as they are known, and
    the status is 1.

    \b
    --impact WHAT is one of
      [NAMESPACE/]KIND/NAME, such as ModelConfig/default or team/ConfigMap/texts
      [NAMESPACE/]ConfigMap/NAME/KEY, or a Secret's key
      the path of a manifest
      an artifact or image: with or without its digest, tag, commit or version
    """
    paths = [Path(text) for text in arguments if Path(text).is_dir()] or [settings.path]
    names = [text for text in arguments if not Path(text).is_dir()]
    sys.exit(graph(settings, paths, names, query, brief=brief))


def graph(
    settings: CliOptions, paths: Sequence[Path], names: Sequence[str], query: str | None, *, brief: bool
) -> ExitCode:
    """Draw every root that the paths mean; the status is what the program exits with."""

    from kagent_render.cli.report import print_diagnostics
    from kagent_render.pipeline.results import exit_code_for

    graphs = _load_graphs(settings, paths)
    if graphs is None:
        return ExitCode.USAGE
    if names:
        graphs = _select_subjects(graphs, names)
    if query is not None:
        graphs = _query_impact(graphs, query)
    if settings.format != "json":
        for item in graphs:
            print_diagnostics(item.report, settings)
    _print_graphs(graphs, settings, query, brief=brief)
    return exit_code_for(diagnostic for item in graphs for diagnostic in item.report.diagnostics)


def _load_graphs(settings: CliOptions, paths: Sequence[Path]) -> list[_ProjectGraph] | None:
    """Every root that the paths mean, once; None where one has no valid configuration, which is then told."""

    from kagent_render.cli.progress import show_progress
    from kagent_render.explain.overview import build_overview
    from kagent_render.pipeline.check import prepare_root
    from kagent_render.pipeline.results import RootReport
    from kagent_render.pipeline.roots import open_roots

    opened = [root for path in paths for root in open_roots(dataclasses.replace(settings, path=path))]
    roots = list({root.directory: root for root in opened}.values())
    broken = [
        RootReport(root, (), root.diagnostics, (), aborted=True) for root in roots if root.config is None
    ]
    if broken:
        _print_errors(broken, settings)
        return None
    graphs = []
    with show_progress(settings) as progress:
        for root in roots:
            assert root.config is not None
            preparation = prepare_root(root, root.config, settings, progress)
            # What only `render` has to say is left to it.
            errors = [diagnostic for diagnostic in preparation.all_diagnostics if diagnostic.is_error]
            report = RootReport(root, (), [*root.diagnostics, *errors], ())
            graphs.append(_ProjectGraph(root, build_overview(preparation, root.config), preparation, report))
    return graphs


def _print_errors(reports: Sequence[RootReport], settings: CliOptions) -> None:
    from kagent_render.cli.report import print_diagnostics, print_json

    if settings.format == "json":
        print_json(reports)
        return
    for report in reports:
        print_diagnostics(report, settings)


@dataclass(frozen=True, slots=True)
class _ProjectGraph:
    """One root with what is drawn of it; `impact` where it was asked for."""

    root: Root
    overview: Overview
    preparation: Preparation
    report: RootReport
    impact: Impact | None = None


def _select_subjects(graphs: Sequence[_ProjectGraph], names: Sequence[str]) -> list[_ProjectGraph]:
    """What has one of the names, which all have to be known, with the faults that are about it."""
    known = {str(pair.pair) for item in graphs for pair in item.overview.pairs}
    known |= {str(view.agent) for item in graphs for view in item.overview.agents}
    for name in names:
        if name not in known:
            raise _unknown_name_error(name, known)
    return [_filter_graph(item, names) for item in graphs]


def _filter_graph(item: _ProjectGraph, names: Sequence[str]) -> _ProjectGraph:
    overview = item.overview
    pairs = tuple(pair for pair in overview.pairs if str(pair.pair) in names)
    agents = tuple(view for view in overview.agents if str(view.agent) in names)
    chosen = dataclasses.replace(overview, pairs=pairs, agents=agents)
    report = dataclasses.replace(item.report, diagnostics=_diagnostics_for(item, names))
    return dataclasses.replace(item, overview=chosen, report=report)


def _diagnostics_for(item: _ProjectGraph, names: Sequence[str]) -> list[Diagnostic]:
    """What is about the chosen, or about no pair: a fault that several pairs share is told as one's."""
    from kagent_render.diagnostics.model import deduplicate

    selected = [
        diagnostic
        for pair in item.preparation.pairs
        if str(pair.pair) in names
        for diagnostic in pair.diagnostics
    ]
    general = [diagnostic for diagnostic in item.report.diagnostics if diagnostic.pair is None]
    return deduplicate([*general, *(diagnostic for diagnostic in selected if diagnostic.is_error)])


def _unknown_name_error(name: str, known: Iterable[str]) -> RenderError:
    from kagent_render.diagnostics.text import printable
    from kagent_render.diagnostics.wording import suggest_sorted_name

    near = suggest_sorted_name(name, sorted(known))
    written = "write a pair as `namespace/harness/template`, a platform agent as `namespace/name`"
    hint = f"did you mean `{near}`?" if near else written
    return RenderError(f"`{printable(name)}` is neither a pair, a platform agent nor a folder", hint)


def _query_impact(graphs: Sequence[_ProjectGraph], query: str) -> list[_ProjectGraph]:
    """Every root with what the question's object reaches, and only that to draw."""
    from kagent_render.explain.impact import DependencyGraph

    matches, known = [], set()
    for item in graphs:
        dependencies = DependencyGraph(item.overview)
        origins = dependencies.find(query) or dependencies.find_file(_relative_to_root(query, item.root))
        known |= set(dependencies.object_labels())
        if origins:
            matches.append((item, dependencies.impact(origins)))
    if not matches:
        raise _unknown_object_error(query, known)
    return [_filter_to_impact(item, impact) for item, impact in matches]


def _filter_to_impact(item: _ProjectGraph, impact: Impact) -> _ProjectGraph:
    names = [dependent.subject for dependent in impact.dependents]
    return dataclasses.replace(_filter_graph(item, names), impact=impact, report=item.report)


def _relative_to_root(path: str, root: Root) -> str:
    """A path as it is typed, from a root; links on the way to its folder count as where they lead."""
    typed = Path(path)
    try:
        real = typed.parent.resolve() / typed.name
    except (OSError, ValueError):
        return path
    return os.path.relpath(real, root.directory).replace(os.sep, "/")


def _unknown_object_error(query: str, known: Iterable[str]) -> RenderError:
    from kagent_render.diagnostics.text import printable
    from kagent_render.diagnostics.wording import suggest_sorted_name

    near = suggest_sorted_name(query, sorted(known))
    written = "write `[NAMESPACE/]KIND/NAME`, the path of a manifest, an artifact or an image"
    hint = f"did you mean `{near}`?" if near else written
    return RenderError(f"no manifest has or uses `{printable(query)}`", hint)


def _print_graphs(
    graphs: Sequence[_ProjectGraph], settings: CliOptions, query: str | None, *, brief: bool
) -> None:
    """Write every root in the format that was asked for; `query` is the question that was answered."""
    if settings.format == "json":
        _print_json(graphs, query)
    elif settings.format == "text":
        _print_text(graphs, settings, query, brief=brief)
    else:
        click.echo(_draw(_overviews(graphs), settings.format, query, brief=brief), nl=False)


def _overviews(graphs: Sequence[_ProjectGraph]) -> list[Overview]:
    """All roots for one drawing, named where there are several."""
    named = len(graphs) > 1
    return [
        dataclasses.replace(
            item.overview,
            root=os.path.relpath(item.root.directory) if named else "",
            marked=item.impact.marked if item.impact is not None else frozenset(),
        )
        for item in graphs
    ]


def _draw(overviews: Sequence[Overview], output_format: str, query: str | None, *, brief: bool) -> str:
    if output_format == "html":
        from kagent_render.explain.page import render_page

        return render_page(overviews, f"What {query} reaches" if query else "Agents")
    if output_format == "svg":
        from kagent_render.explain.svg import draw_sheet

        return draw_sheet(overviews)
    from kagent_render.explain.diagram import build_diagram, format_dot, format_mermaid

    diagram = build_diagram(overviews, brief=brief)
    return format_dot(diagram) if output_format == "dot" else format_mermaid(diagram)


def _print_text(
    graphs: Sequence[_ProjectGraph], settings: CliOptions, query: str | None, *, brief: bool
) -> None:

    from kagent_render.diagnostics.text import Style, printable

    colour = use_color(settings.color_mode, sys.stdout)
    style = Style(colour)
    for item in graphs:
        if len(graphs) > 1:
            click.echo(style.bold(f"# {printable(os.path.relpath(item.root.directory))}"), color=colour)
        lines = (
            impact_lines(item.impact, style)
            if item.impact is not None
            else overview_lines(item.overview, style, brief=brief)
        )
        for line in lines:
            click.echo(line, color=colour)
    if query is not None:
        _summarize(graphs, query)


def _summarize(graphs: Sequence[_ProjectGraph], query: str) -> None:
    from kagent_render.cli.report import format_subject_counts
    from kagent_render.diagnostics.text import printable

    pairs = sum(len(item.overview.pairs) for item in graphs)
    agents = sum(len(item.overview.agents) for item in graphs)
    affected = format_subject_counts(pairs, agents) if pairs or agents else "nothing"
    click.echo(f"{printable(query)} reaches {affected}", err=True)


def _print_json(graphs: Sequence[_ProjectGraph], query: str | None) -> None:
    from kagent_render.cli.report import print_document
    from kagent_render.explain.document import impact_document, overview_document

    if query is not None:
        impacts = [item.impact for item in graphs if item.impact is not None]
        subject = impact_document(impacts)
    else:
        subject = overview_document([item.overview for item in graphs])
    print_document(subject, [item.report for item in graphs])


def overview_lines(overview: Overview, style: Style, *, brief: bool) -> Iterator[str]:
    """Every pair and PlatformAgent; `brief` leaves out what they use."""
    drawn = [_pair_lines(pair, style, brief=brief) for pair in overview.pairs]
    drawn += [_platform_lines(agent, style, brief=brief) for agent in overview.agents]
    for index, lines in enumerate(drawn):
        if index and not brief:
            yield ""
        yield from lines


def impact_lines(impact: Impact, style: Style) -> Iterator[str]:
    """Each subject that is reached with the ways to it."""
    for dependent in impact.dependents:
        yield style.bold(printable(dependent.subject))
        for index, chain in enumerate(dependent.chains):
            branch = "└─" if index == len(dependent.chains) - 1 else "├─"
            steps = " → ".join(printable(abbreviate_hashes(step)) for step in chain.steps)
            binding = f", bound as {printable(chain.agent)}" if chain.agent and chain.steps else ""
            yield f"{branch} {steps}{style.dim(binding)}"


def _pair_lines(pair: PairView, style: Style, *, brief: bool) -> Iterator[str]:
    yield _heading(str(pair.pair), pair.problem, style)
    root = next((agent for agent in pair.agents if agent.parent is None), None)
    if root is not None:
        if not brief:
            margin = "│  " if pair.children_of("") else "   "
            rows = (
                _row("Harness", pair.harness.label),
                *_dependency_lines(pair.harness.uses),
                *_runtime_lines(pair, ""),
                *_dependency_lines(root.uses),
            )
            yield from (style.dim(f"{margin}{line}") for line in rows)
        yield from _child_lines(root, pair, "", style, brief=brief)


def _heading(name: str, problem: str, style: Style) -> str:
    state = style.bad(f"✗ {problem}") if problem else style.good("✓")
    return f"{style.bold(printable(name))}  {state}"


def _child_lines(
    agent: AgentView, pair: PairView, indent: str, style: Style, *, brief: bool
) -> Iterator[str]:
    """The agents that one binds, each with what it uses and with what it binds itself."""
    children = pair.children_of(agent.path)
    width = max((len(printable(child.name)) for child in children), default=0)
    for index, child in enumerate(children):
        last = index == len(children) - 1
        dedicated = child.isolation is Isolation.DEDICATED
        note = describe_binding(child.isolation, printable(child.template))
        yield f"{indent}{'└─' if last else '├─'} {printable(child.name):<{width}}  {style.dim(note)}"
        deeper = indent + ("   " if last else "│  ")
        if not brief:
            margin = deeper + ("│  " if pair.children_of(child.path) else "   ")
            rows = (*(_runtime_lines(pair, child.path) if dedicated else ()), *_dependency_lines(child.uses))
            yield from (style.dim(f"{margin}{line}") for line in rows)
        yield from _child_lines(child, pair, deeper, style, brief=brief)


def _platform_lines(view: PlatformView, style: Style, *, brief: bool) -> Iterator[str]:
    yield _heading(str(view.agent), view.problem, style)
    width = max((len(printable(plugin.name)) for plugin in view.plugins), default=0)
    for index, plugin in enumerate(view.plugins):
        last = index == len(view.plugins) - 1
        state = (style.dim if plugin.ready else style.bad)(plugin.status or "not known")
        profile = style.dim(f"profile {plugin.profile}")
        yield f"{'└─' if last else '├─'} {printable(plugin.name):<{width}}  {state}  {profile}"
        for line in () if brief else _dependency_lines(plugin.uses):
            yield style.dim(f"{'   ' if last else '│  '}   {line}")


def _runtime_lines(pair: PairView, path: str) -> Iterator[str]:
    """The ActorTemplate of a boundary, where it may connect, and which headers get credentials there."""
    runtime = pair.runtime(path)
    if runtime.actor_template:
        yield _row("ActorTemplate", runtime.actor_template)
        for index, origin in enumerate(runtime.egress):
            yield _row("" if index else "  egress", origin)
        for index, binding in enumerate(runtime.bindings):
            yield _row("" if index else "  credentials", binding)


def _dependency_lines(uses: Iterable[Dependency]) -> Iterator[str]:
    """A row for each use; what is used through another object stands below that, further in."""
    for use in uses:
        keys = f" [{', '.join(use.keys)}]" if use.keys else ""
        details = f" ({abbreviate_hashes(', '.join(use.details))})" if use.details else ""
        yield _row(
            f"{'  ' if use.through else ''}{use.kind}", f"{abbreviate_hashes(use.name)}{keys}{details}"
        )


def _row(kind: str, text: str) -> str:
    return f"{printable(kind):<{_KIND_WIDTH}}  {printable(text)}"
