"""The `graph` command, which draws the sandboxes in each agent's lock."""

from __future__ import annotations

import sys

import click

from kagent_render.cli.options import CliOptions, offline_option, shared_options, source_options
from kagent_render.cli.report import print_diagnostics
from kagent_render.cli.selection import select_agents
from kagent_render.common.console import Command, use_color
from kagent_render.common.diagnostics.text import Style
from kagent_render.pipeline.results import exit_code_for
from kagent_render.review.graph.diagram import Diagram, draw_svg, format_dot, format_mermaid
from kagent_render.review.graph.sandboxes import add_sandboxes, drop_nested, format_sandboxes
from kagent_render.review.locks.agent import LockedAgent

_WRITERS = {"mermaid": format_mermaid, "dot": format_dot, "svg": draw_svg}


@click.command(cls=Command)
@click.argument("arguments", nargs=-1, metavar="[AGENT]... [PATH]...")
@shared_options(source_options, offline_option, formats=("text", *_WRITERS))
@click.option("--impact", "query", metavar="KIND/NAME", help="Show only the agents that use this object.")
@click.option("--brief", is_flag=True, help="Leave out the hosts.")
def command(options: CliOptions, arguments: tuple[str, ...], query: str | None, brief: bool) -> None:
    """Draw which agents share a sandbox, and which hosts each sandbox may call.

    An agent that is also a sub-agent is shown alone only if you name it. `-o svg` requires Graphviz.
    """
    states, reports = select_agents(options, arguments)
    agents = [agent for agent in states if _uses(agent, query)] if query else drop_nested(list(states))
    if options.format == "text":
        color = use_color(options.color_mode, sys.stdout)
        pictures = ("\n".join(format_sandboxes(agent, Style(color), is_brief=brief)) for agent in agents)
        click.echo("\n\n".join(pictures), color=color)
    else:
        diagram = Diagram()
        for agent in agents:
            add_sandboxes(diagram, agent, is_brief=brief)
        click.echo(_WRITERS[options.format](diagram), nl=False)
    for report in reports:
        print_diagnostics(report, options)
    sys.exit(exit_code_for(error for report in reports for error in report.diagnostics))


def _uses(agent: LockedAgent, query: str) -> bool:
    secrets = [("Secret", ref.name) for sandbox in agent.sandboxes for ref in sandbox.variables.values()]
    return tuple(query.split("/", 1)) in (*agent.objects, *secrets)
