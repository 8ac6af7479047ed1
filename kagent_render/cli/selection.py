"""Compile the projects and select the agents that `show` and `graph` were asked about."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import click

from kagent_render.cli.options import CliOptions
from kagent_render.cli.progress import show_progress
from kagent_render.cli.report import print_diagnostics, print_json
from kagent_render.common.console import ExitCode, use_color
from kagent_render.common.diagnostics.model import AgentNames, PairRef, deduplicate
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.text import Style, printable
from kagent_render.common.diagnostics.wording import suggest_sorted_name
from kagent_render.common.errors import RenderError
from kagent_render.common.fs import CONFIG_FILE
from kagent_render.compiler.output.layout import Owner
from kagent_render.compiler.prepare import Preparation
from kagent_render.pipeline.check import prepare_root
from kagent_render.pipeline.results import RootReport
from kagent_render.pipeline.roots import Root, list_nested_roots, open_roots


@dataclass(frozen=True, slots=True)
class Selection:
    """A compiled project. `agents` has the display name of each selected agent and PlatformAgent."""

    root: Root
    preparation: Preparation
    agents: Mapping[Owner, str]

    @property
    def title(self) -> str:
        """The project's display name, used as a heading when several projects are shown."""
        return self.root.assumed or os.path.relpath(self.root.directory)

    @property
    def report(self) -> RootReport:
        """The errors of the project and the selected agents, plus warnings about uncompiled agents."""
        general = (item for item in self.preparation.all_diagnostics if item.pair is None)
        own = (item for it in self.preparation.outcomes if it.pair in self.agents for item in it.diagnostics)
        errors = deduplicate(
            [item for item in (*general, *own) if item.is_error or item.reason is Reason.AGENT_NOT_COMPILED]
        )
        return RootReport(self.root, (), [*self.root.diagnostics, *errors], ())


def select_agents(options: CliOptions, arguments: Sequence[str]) -> list[Selection]:
    """Compile the projects that `arguments` name, and select the agents that they name.

    Each argument is a directory or an agent. The defaults are the current directory and all agents. Exits if
    a project's configuration is invalid.

    Raises:
        RenderError: An argument is neither an agent nor a directory.
    """
    paths = [Path(text) for text in arguments if Path(text).is_dir()] or [options.path]
    roots = {(it.directory, it.assumed): it for path in paths for it in _open(replace(options, path=path))}
    projects = [_compile(root, options) for root in roots.values()]
    known = {owner: name for project in projects for owner, name in project.agents.items()}
    selected: set[Owner] = set()
    for text in arguments:
        # A directory that is named after an agent selects that agent.
        matches = {owner for owner in known if text in _spellings(owner)}
        if not matches and not Path(text).is_dir():
            raise _unknown_agent_error(text, known)
        selected |= matches
    return [
        replace(it, agents={owner: name for owner, name in it.agents.items() if owner in (selected or known)})
        for it in projects
    ]


def _open(options: CliOptions) -> list[Root]:
    """Open the projects at a path. If the repository has none, open those that `init` would create."""
    roots = open_roots(options)
    if roots[0].config or roots[0].files.exists(CONFIG_FILE):
        return roots
    if roots[0].repository and list_nested_roots(replace(options, path=roots[0].repository)):
        return roots
    from kagent_render.migrate.adopt import assume_roots  # slow to import

    return assume_roots(options) or roots


def _compile(root: Root, options: CliOptions) -> Selection:
    if root.config is None:
        report = RootReport(root, (), root.diagnostics, (), aborted=True)
        if options.format == "json":
            print_json([report])
        else:
            print_diagnostics(report, options)
        sys.exit(ExitCode.USAGE)
    with show_progress(options) as progress:
        preparation = prepare_root(root, root.config, options, progress)
    pairs = [outcome.pair for outcome in preparation.outcomes]
    owners: list[Owner] = [*pairs, *(outcome.ref for outcome in preparation.agents.outcomes)]
    names = AgentNames(pairs)
    return Selection(root, preparation, {owner: names.format(owner) for owner in owners})


def _spellings(owner: Owner) -> tuple[str, ...]:
    name = owner.template if isinstance(owner, PairRef) else owner.name
    return name, f"{owner.namespace}/{name}", str(owner)


def _unknown_agent_error(name: str, known: Collection[Owner]) -> RenderError:
    spellings = {text for owner in known for text in _spellings(owner) if text.count("/") == name.count("/")}
    suggestion = suggest_sorted_name(name, sorted(spellings))
    hint = f"did you mean `{suggestion}`?" if suggestion else "run `kagent-render graph --brief` for a list"
    return RenderError(f"no agent is named `{printable(name)}`", hint)


def print_projects(
    projects: Sequence[Selection], options: CliOptions, lines: Callable[[int, Style], Iterable[str]]
) -> None:
    """Print `lines(index, style)` for each project, with a heading if there are several projects."""
    color = use_color(options.color_mode, sys.stdout)
    style = Style(color)
    for index, project in enumerate(projects):
        if len(projects) > 1 and project.agents:
            click.echo(style.bold(f"# {printable(project.title)}"), color=color)
        for line in lines(index, style):
            click.echo(line, color=color)
    if not any(project.agents for project in projects):
        click.echo("no agents found; run `kagent-render check -v` for details", err=True)
