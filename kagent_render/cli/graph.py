"""The `graph` command, which shows agents and their dependencies."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from kagent_render.cli.options import (
    CliOptions,
    cluster_options,
    offline_option,
    shared_options,
    source_options,
)
from kagent_render.cli.report import describe_binding, print_diagnostics, print_document
from kagent_render.cli.selection import Selection, print_projects, select_agents
from kagent_render.common.console import Command
from kagent_render.common.diagnostics.model import PairRef
from kagent_render.common.diagnostics.text import Style, printable
from kagent_render.common.diagnostics.wording import plural, suggest_sorted_name
from kagent_render.common.errors import RenderError
from kagent_render.graph.diagram import build_diagram, draw_svg, format_dot, format_mermaid
from kagent_render.graph.impact import Impact, find_impact, list_objects, mark_affected
from kagent_render.graph.overview import (
    AgentView,
    Dependency,
    Overview,
    PairView,
    PlatformView,
    build_overview,
)
from kagent_render.manifests.hub import Isolation
from kagent_render.manifests.source_identity import abbreviate_hashes
from kagent_render.pipeline.results import exit_code_for

_WRITERS = {"mermaid": format_mermaid, "dot": format_dot, "svg": draw_svg}
FORMATS = ("text", "json", *_WRITERS)

_KIND_WIDTH = len("RemoteMCPServer")


@click.command(cls=Command)
@click.argument("arguments", nargs=-1, metavar="[AGENT]... [PATH]...")
@shared_options(source_options, cluster_options, offline_option, formats=FORMATS)
@click.option(
    "--impact", "query", metavar="OBJECT", help="List the agents that a change to OBJECT would affect."
)
@click.option("--brief", is_flag=True, help="Hide dependencies.")
def command(options: CliOptions, arguments: tuple[str, ...], query: str | None, brief: bool) -> None:
    """Show agents with the models, MCP servers, Secrets and hosts that they depend on.

    AGENT is `name`, `namespace/name` or `namespace/harness/name`. By default, all agents are shown. If one
    fails to compile, it is shown partially and the exit status is 1. `-o svg` needs Graphviz.

    \b
    For --impact, OBJECT is one of:
      [NAMESPACE/]KIND/NAME, such as ModelConfig/default
      [NAMESPACE/]KIND/NAME/KEY, for a ConfigMap or Secret key
      the path of a manifest
      an artifact or image, with or without its digest, tag or commit
    """
    projects = select_agents(options, arguments)
    reports = [project.report for project in projects]
    overviews = [_build_overview(project, labeled=len(projects) > 1) for project in projects]
    impacts = _query_impact(projects, overviews, query) if query is not None else []
    if options.format == "json":
        print_document(_impact_document(impacts) if impacts else _overview_document(overviews), reports)
    else:
        for report in reports:
            print_diagnostics(report, options)
        if options.format != "text":
            drawn = list(map(_keep_affected, overviews, impacts)) or overviews
            click.echo(_WRITERS[options.format](build_diagram(drawn, brief=brief)), nl=False)
        elif query is None:
            print_projects(projects, options, lambda at, style: _overview_lines(overviews[at], style, brief))
        else:
            print_projects(
                projects, options, lambda at, style: _impact_lines(projects[at], impacts[at], style)
            )
            count = sum(map(len, impacts))
            click.echo(
                f"{printable(query)} affects {plural(count, 'agent') if count else 'nothing'}", err=True
            )
    sys.exit(exit_code_for(diagnostic for report in reports for diagnostic in report.diagnostics))


def _build_overview(project: Selection, *, labeled: bool) -> Overview:
    assert project.root.config is not None
    overview = build_overview(project.preparation, project.root.config, project.agents)
    return replace(overview, root=project.title if labeled else "")


def _query_impact(projects: Sequence[Selection], overviews: Sequence[Overview], query: str) -> list[Impact]:
    """Return the agents that `query` affects in each project. Raise RenderError if nothing matches it."""
    file = Path(os.path.realpath(Path(query).parent), Path(query).name)
    impacts = [
        find_impact(overview, query, os.path.relpath(file, project.root.directory))
        for project, overview in zip(projects, overviews, strict=True)
    ]
    if all(impact is None for impact in impacts):
        suggestion = suggest_sorted_name(query, sorted(set().union(*map(list_objects, overviews))))
        usage = "use `[NAMESPACE/]KIND/NAME`, a manifest's path, or an artifact or image reference"
        hint = f"did you mean `{suggestion}`?" if suggestion else usage
        raise RenderError(f"no manifest defines or uses `{printable(query)}`", hint)
    return [impact or {} for impact in impacts]


def _keep_affected(overview: Overview, impact: Impact) -> Overview:
    return replace(
        overview,
        pairs=tuple(view for view in overview.pairs if view.pair in impact),
        platform_agents=tuple(view for view in overview.platform_agents if view.agent in impact),
        marked=mark_affected(impact),
    )


def _overview_lines(overview: Overview, style: Style, brief: bool) -> Iterator[str]:
    """Format each agent and PlatformAgent as a text tree. If `brief` is true, omit dependencies."""
    drawn = [_pair_lines(pair, overview.names[pair.pair], style, brief=brief) for pair in overview.pairs]
    drawn += [_platform_lines(agent, style, brief=brief) for agent in overview.platform_agents]
    for index, lines in enumerate(drawn):
        if index and not brief:
            yield ""
        yield from lines


def _impact_lines(project: Selection, impact: Impact, style: Style) -> Iterator[str]:
    """Yield the text for `--impact`: each affected agent, and how it depends on the given object."""
    for owner, chains in impact.items():
        yield style.bold(printable(project.agents[owner]))
        for index, chain in enumerate(chains):
            branch = "└─" if index == len(chains) - 1 else "├─"
            steps = " → ".join(printable(abbreviate_hashes(step)) for step in chain.steps)
            binding = f", bound as {printable(chain.agent)}" if chain.agent else ""
            yield f"{branch} {steps}{style.dim(binding)}"


def _pair_lines(pair: PairView, name: str, style: Style, *, brief: bool) -> Iterator[str]:
    yield _heading(name, pair.problem, style)
    root = next((agent for agent in pair.agents if agent.parent is None), None)
    if root is not None:
        if not brief:
            margin = "│  " if pair.children_of("") else "   "
            rows = (
                *([_row("Harness", pair.harness.label)] if pair.harness.name else []),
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
    """Format a sandbox's ActorTemplate, the servers it may reach and the credentials added to requests."""
    runtime = pair.runtime(path)
    if runtime.actor_template:
        yield _row("ActorTemplate", runtime.actor_template)
    for origin in runtime.egress:
        yield _row("Host", origin)
    for binding in runtime.bindings:
        yield _row("Credential", binding)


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


def _overview_document(overviews: Sequence[Overview]) -> dict[str, Any]:
    """Serialize all agents and PlatformAgents with their dependencies."""
    document: dict[str, Any] = {"pairs": [], "platformAgents": []}
    for overview in overviews:
        document["pairs"] += map(_pair_json, overview.pairs)
        document["platformAgents"] += map(_platform_json, overview.platform_agents)
    return document


def _impact_document(impacts: Sequence[Impact]) -> dict[str, Any]:
    """Build the JSON for `--impact`: each affected agent, and its references to the queried object."""
    reaches = []
    for impact in impacts:
        for owner, chains in impact.items():
            kind = "Pair" if isinstance(owner, PairRef) else "PlatformAgent"
            ways = [{"through": list(chain.steps), "agent": chain.agent} for chain in chains]
            reaches.append({"name": str(owner), "kind": kind, "ways": ways})
    return {"reaches": reaches}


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
