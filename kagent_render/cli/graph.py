"""The `graph` command, which shows agents and their dependencies."""

from __future__ import annotations

import dataclasses
import os
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from kagent_render.api.hub import Isolation
from kagent_render.api.source_identity import abbreviate_hashes
from kagent_render.cli.explain import NAME_HINT, expand_name, print_errors
from kagent_render.cli.options import CliOptions, shared_options
from kagent_render.cli.progress import show_progress
from kagent_render.cli.report import (
    describe_binding,
    format_subject_counts,
    print_diagnostics,
    print_document,
)
from kagent_render.console import ExitCode, use_color
from kagent_render.diagnostics.model import deduplicate
from kagent_render.diagnostics.text import Style, printable
from kagent_render.diagnostics.wording import suggest_sorted_name
from kagent_render.errors import RenderError
from kagent_render.explain.diagram import build_diagram, format_dot, format_mermaid
from kagent_render.explain.overview import build_overview
from kagent_render.explain.svg import draw_sheet
from kagent_render.pipeline.check import prepare_root
from kagent_render.pipeline.results import RootReport, exit_code_for
from kagent_render.pipeline.roots import open_roots

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from kagent_render.diagnostics.model import Diagnostic
    from kagent_render.explain.impact import Impact
    from kagent_render.explain.overview import AgentView, Dependency, Overview, PairView, PlatformView
    from kagent_render.pipeline.prepare import Preparation
    from kagent_render.pipeline.roots import Root


FORMATS = ("text", "json", "mermaid", "dot", "svg", "html")

_KIND_WIDTH = len("RemoteMCPServer")


@click.command()
@click.argument("arguments", nargs=-1, metavar="[PAIR]... [PATH]...")
@shared_options(FORMATS, takes_path=False)
@click.option(
    "--impact", "query", metavar="OBJECT", help="List the agents that a change to OBJECT would affect."
)
@click.option("--brief", is_flag=True, help="Hide dependencies.")
def command(options: CliOptions, arguments: tuple[str, ...], query: str | None, brief: bool) -> None:
    """Show agents, their runtimes and their dependencies.

    PAIR is namespace/harness/template, or namespace/name for a PlatformAgent. By default, all are shown. An
    argument that names a directory is treated as a PATH. If a pair fails to compile, it is shown partially
    and the exit status is 1.

    \b
    For --impact, OBJECT is one of:
      [NAMESPACE/]KIND/NAME, such as ModelConfig/default
      [NAMESPACE/]KIND/NAME/KEY, for a ConfigMap or Secret key
      the path of a manifest
      an artifact or image, with or without its digest, tag or commit
    """
    paths = [Path(text) for text in arguments if Path(text).is_dir()] or [options.path]
    names = [text for text in arguments if not Path(text).is_dir()]
    sys.exit(graph(options, paths, names, query, brief=brief))


def graph(
    options: CliOptions, paths: Sequence[Path], names: Sequence[str], query: str | None, *, brief: bool
) -> ExitCode:
    """Print the graph of each project at `paths`, and return the exit code."""
    graphs = _load_graphs(options, paths)
    if graphs is None:
        return ExitCode.USAGE
    if names:
        graphs = _select_subjects(graphs, names)
    if query is not None:
        graphs = _query_impact(graphs, query)
    if options.format != "json":
        for item in graphs:
            print_diagnostics(item.report, options)
    _print_graphs(graphs, options, query, brief=brief)
    return exit_code_for(diagnostic for item in graphs for diagnostic in item.report.diagnostics)


def _load_graphs(options: CliOptions, paths: Sequence[Path]) -> list[_ProjectGraph] | None:
    """Compile each project once. If a RenderConfig is invalid, print its errors and return None."""
    opened = [root for path in paths for root in open_roots(dataclasses.replace(options, path=path))]
    roots = list({root.directory: root for root in opened}.values())
    broken = [
        RootReport(root, (), root.diagnostics, (), aborted=True) for root in roots if root.config is None
    ]
    if broken:
        print_errors(broken, options)
        return None
    graphs = []
    with show_progress(options) as progress:
        for root in roots:
            assert root.config is not None
            preparation = prepare_root(root, root.config, options, progress)
            # Warnings are left to `render` and `check`.
            errors = [diagnostic for diagnostic in preparation.all_diagnostics if diagnostic.is_error]
            report = RootReport(root, (), [*root.diagnostics, *errors], ())
            graphs.append(_ProjectGraph(root, build_overview(preparation, root.config), preparation, report))
    return graphs


@dataclass(frozen=True, slots=True)
class _ProjectGraph:
    """A compiled project, with the agents and dependencies that `graph` will display (`overview`).

    With `--impact OBJECT`, `impact` lists the agents that depend on that object.
    """

    root: Root
    overview: Overview
    preparation: Preparation
    report: RootReport
    impact: Impact | None = None


def _select_subjects(graphs: Sequence[_ProjectGraph], names: Sequence[str]) -> list[_ProjectGraph]:
    """Keep only the named pairs and PlatformAgents. Raise RenderError if a name is unknown."""
    known = {str(pair.pair) for item in graphs for pair in item.overview.pairs}
    known |= {str(view.agent) for item in graphs for view in item.overview.agents}
    names = [expand_name(name, known) for name in names]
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
    """Return the errors of the named pairs, plus the diagnostics that belong to no pair."""
    selected = [
        diagnostic
        for pair in item.preparation.pairs
        if str(pair.pair) in names
        for diagnostic in pair.diagnostics
    ]
    general = [diagnostic for diagnostic in item.report.diagnostics if diagnostic.pair is None]
    return deduplicate([*general, *(diagnostic for diagnostic in selected if diagnostic.is_error)])


def _unknown_name_error(name: str, known: Iterable[str]) -> RenderError:
    suggestion = suggest_sorted_name(name, sorted(known))
    hint = f"did you mean `{suggestion}`?" if suggestion else NAME_HINT
    return RenderError(f"`{printable(name)}` is not a pair, PlatformAgent or directory", hint)


def _query_impact(graphs: Sequence[_ProjectGraph], query: str) -> list[_ProjectGraph]:
    """Keep only the pairs and PlatformAgents that depend on the object given to `--impact`."""
    from kagent_render.explain.impact import DependencyGraph  # networkx is slow to import.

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
    """Make a command-line path relative to the project, resolving symlinks in its parent directories."""
    typed = Path(path)
    try:
        real = typed.parent.resolve() / typed.name
    except (OSError, ValueError):
        return path
    return os.path.relpath(real, root.directory).replace(os.sep, "/")


def _unknown_object_error(query: str, known: Iterable[str]) -> RenderError:
    suggestion = suggest_sorted_name(query, sorted(known))
    usage = "use `[NAMESPACE/]KIND/NAME`, the path of a manifest, an artifact or an image"
    hint = f"did you mean `{suggestion}`?" if suggestion else usage
    return RenderError(f"no manifest defines or uses `{printable(query)}`", hint)


def _print_graphs(
    graphs: Sequence[_ProjectGraph], options: CliOptions, query: str | None, *, brief: bool
) -> None:
    if options.format == "json":
        _print_json(graphs, query)
    elif options.format == "text":
        _print_text(graphs, options, query, brief=brief)
    else:
        click.echo(_draw(_overviews(graphs), options.format, query, brief=brief), nl=False)


def _overviews(graphs: Sequence[_ProjectGraph]) -> list[Overview]:
    """Return the graph to display for each project, with the results of `--impact` highlighted.

    If there are several projects, each graph is labeled with its project's directory.
    """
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
        from kagent_render.explain.page import render_page  # jinja2 is slow to import.

        return render_page(overviews, f"Impact of {query}" if query else "Agents")
    if output_format == "svg":
        return draw_sheet(overviews)
    diagram = build_diagram(overviews, brief=brief)
    return format_dot(diagram) if output_format == "dot" else format_mermaid(diagram)


def _print_text(
    graphs: Sequence[_ProjectGraph], options: CliOptions, query: str | None, *, brief: bool
) -> None:

    color = use_color(options.color_mode, sys.stdout)
    style = Style(color)
    for item in graphs:
        if len(graphs) > 1:
            click.echo(style.bold(f"# {printable(os.path.relpath(item.root.directory))}"), color=color)
        lines = (
            impact_lines(item.impact, style)
            if item.impact is not None
            else overview_lines(item.overview, style, brief=brief)
        )
        for line in lines:
            click.echo(line, color=color)
    if query is None and not any(item.overview.pairs or item.overview.agents for item in graphs):
        click.echo("no pairs or platform agents found; run `kagent-render check -v` for details", err=True)
    if query is not None:
        _summarize(graphs, query)


def _summarize(graphs: Sequence[_ProjectGraph], query: str) -> None:
    pairs = sum(len(item.overview.pairs) for item in graphs)
    agents = sum(len(item.overview.agents) for item in graphs)
    affected = format_subject_counts(pairs, agents) if pairs or agents else "nothing"
    click.echo(f"{printable(query)} affects {affected}", err=True)


def _print_json(graphs: Sequence[_ProjectGraph], query: str | None) -> None:
    if query is not None:
        impacts = [item.impact for item in graphs if item.impact is not None]
        subject = impact_document(impacts)
    else:
        subject = overview_document([item.overview for item in graphs])
    print_document(subject, [item.report for item in graphs])


def overview_lines(overview: Overview, style: Style, *, brief: bool) -> Iterator[str]:
    """Format each pair and PlatformAgent as a text tree. If `brief` is true, omit dependencies."""
    drawn = [_pair_lines(pair, style, brief=brief) for pair in overview.pairs]
    drawn += [_platform_lines(agent, style, brief=brief) for agent in overview.agents]
    for index, lines in enumerate(drawn):
        if index and not brief:
            yield ""
        yield from lines


def impact_lines(impact: Impact, style: Style) -> Iterator[str]:
    """Yield the text for `--impact`: each affected agent, and how it depends on the given object."""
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
                *([_row("Template", root.template)] if root.template != root.name else []),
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
    """Format an agent's sub-agents recursively."""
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
        state = (style.dim if plugin.ready else style.bad)(plugin.status or "unknown")
        profile = style.dim(f"profile {plugin.profile}")
        yield f"{'└─' if last else '├─'} {printable(plugin.name):<{width}}  {state}  {profile}"
        for line in () if brief else _dependency_lines(plugin.uses):
            yield style.dim(f"{'   ' if last else '│  '}   {line}")


def _runtime_lines(pair: PairView, path: str) -> Iterator[str]:
    """Format a boundary's ActorTemplate, allowed origins and injected credentials."""
    runtime = pair.runtime(path)
    if runtime.actor_template:
        yield _row("ActorTemplate", runtime.actor_template)
        for index, origin in enumerate(runtime.egress):
            yield _row("" if index else "  egress", origin)
        for index, binding in enumerate(runtime.bindings):
            yield _row("" if index else "  credentials", binding)


def _dependency_lines(uses: Iterable[Dependency]) -> Iterator[str]:
    """Format one row per dependency, indenting indirect ones."""
    for use in uses:
        keys = f" [{', '.join(use.keys)}]" if use.keys else ""
        details = f" ({abbreviate_hashes(', '.join(use.details))})" if use.details else ""
        yield _row(
            f"{'  ' if use.through else ''}{use.kind}", f"{abbreviate_hashes(use.name)}{keys}{details}"
        )


def _row(kind: str, text: str) -> str:
    return f"{printable(kind):<{_KIND_WIDTH}}  {printable(text)}"


def overview_document(overviews: Sequence[Overview]) -> dict[str, Any]:
    """Serialize all pairs and PlatformAgents with their dependencies."""
    return {
        "pairs": [_pair_json(pair) for overview in overviews for pair in overview.pairs],
        "platformAgents": [_platform_json(view) for overview in overviews for view in overview.agents],
    }


def impact_document(impacts: Sequence[Impact]) -> dict[str, Any]:
    """Build the JSON for `--impact`: the queried objects, and each agent's references to them."""
    return {
        "of": [origin for impact in impacts for origin in impact.origins],
        "reaches": [
            {
                "name": dependent.subject,
                "kind": "PlatformAgent" if dependent.subject.count("/") == 1 else "Pair",
                "ways": [{"through": list(chain.steps), "agent": chain.agent} for chain in dependent.chains],
            }
            for impact in impacts
            for dependent in impact.dependents
        ],
    }


def _pair_json(view: PairView) -> dict[str, Any]:
    return {
        "namespace": view.pair.namespace,
        "harness": {
            "name": view.harness.name,
            "variant": view.harness.variant or None,
            "source": view.harness.source,
            "uses": _dependencies_json(view.harness.uses),
        },
        "template": view.pair.template,
        "problem": view.problem or None,
        "agents": [
            {
                "path": agent.path,
                "name": agent.name,
                "template": agent.template,
                "isolation": agent.isolation.value,
                "parent": agent.parent,
                "runtime": agent.boundary,
                "source": agent.source,
                "uses": _dependencies_json(agent.uses),
            }
            for agent in view.agents
        ],
        "runtimes": [
            {
                "path": runtime.path,
                "actorTemplate": runtime.actor_template or None,
                "egress": list(runtime.egress),
                "bindings": list(runtime.bindings),
            }
            for runtime in view.runtimes
        ],
    }


def _platform_json(view: PlatformView) -> dict[str, Any]:
    return {
        "namespace": view.agent.namespace,
        "name": view.agent.name,
        "problem": view.problem or None,
        "source": view.source,
        "plugins": [
            {
                "name": plugin.name,
                "profile": plugin.profile,
                "status": plugin.status or None,
                "ready": plugin.ready,
                "rendered": plugin.rendered,
                "source": plugin.source,
                "uses": _dependencies_json(plugin.uses),
            }
            for plugin in view.plugins
        ],
    }


def _dependencies_json(uses: Sequence[Dependency]) -> list[dict[str, Any]]:
    return [
        {
            "kind": use.kind,
            "name": use.name,
            "keys": list(use.keys) if use.keys is not None else None,
            "details": list(use.details),
            "through": use.through or None,
            "source": use.path,
        }
        for use in uses
    ]
