"""Compile the projects and select the agents that `show` and `graph` were asked about."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path

import click

from kagent_render.access.evaluation import Access, evaluate
from kagent_render.access.profiles import Profile, ProjectSettings
from kagent_render.access.report import list_claim_errors
from kagent_render.access.steps import Step
from kagent_render.cli.options import CliOptions
from kagent_render.cli.progress import show_progress
from kagent_render.cli.report import print_diagnostics, print_json
from kagent_render.common.console import ExitCode, use_color
from kagent_render.common.diagnostics.model import AgentNames, PairRef, deduplicate
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.text import Style, printable
from kagent_render.common.diagnostics.wording import suggest_sorted_name
from kagent_render.common.errors import RenderError
from kagent_render.common.formats.document import Document
from kagent_render.compiler.output.layout import Owner
from kagent_render.compiler.prepare import Preparation
from kagent_render.graph.overview import Overview, list_overviews
from kagent_render.pipeline.cache import open_render_cache
from kagent_render.pipeline.check import prepare_root
from kagent_render.pipeline.inventory import RepositoryView, select_cluster
from kagent_render.pipeline.results import ProjectReport
from kagent_render.pipeline.roots import Root, open_existing_roots, open_repository_files, open_roots
from kagent_render.review.model import Unreviewed
from kagent_render.sources.cluster import Kubectl, read_dump
from kagent_render.sources.references import is_agent


@dataclass(frozen=True)
class Selection:
    """A compiled project. `agents` has the display name of each selected agent and PlatformAgent."""

    root: Root
    preparation: Preparation
    agents: Mapping[Owner, str]
    view: RepositoryView
    access: Sequence[Access]
    has_named_agents: bool = False

    @cached_property
    def profiles(self) -> list[Profile]:
        """The profiles of all selected agents."""
        return [profile for owner in self.agents for profile in self.find_profiles(owner)]

    def find_profiles(self, owner: Owner) -> list[Profile]:
        """Return what an agent has in each environment that deploys it. There is at least one profile."""
        profiles = []
        for manifest in self._manifests.get((owner.namespace, _spellings(owner)[0]), ()):
            for access in self.access:
                for profile in access.find_profiles(self.root, manifest):
                    if not isinstance(owner, PairRef) or profile.harness in ("", owner.harness):
                        profiles.append(profile)
        if not profiles:
            profiles.append(Profile(self.access[0].environment, "", ProjectSettings()))
            profiles[0].add_unknown("", Step("nothing deploys the agent as it is compiled"))
        return profiles

    def list_overviews(self, *, is_alone: bool) -> list[Overview]:
        """Return the selected agents' dependencies. Unless the project `is_alone`, they bear its name."""
        profiles = {owner: self.find_profiles(owner) for owner in self.agents}
        overviews = list(list_overviews(self.root, self.preparation, self.access, profiles))
        for overview in () if is_alone or self.root.inferred else overviews:
            overview.scope = self.title
        return overviews

    @cached_property
    def _manifests(self) -> dict[tuple[str, str], list[Document]]:
        manifests: dict[tuple[str, str], list[Document]] = {}
        for agent in filter(is_agent, self.preparation.documents):
            manifests.setdefault((agent.ref.namespace or "", agent.ref.name or ""), []).append(agent)
        return manifests

    @property
    def name(self) -> str:
        """The project's directory relative to the PATH argument, or the name of an inferred environment."""
        return (self.root.inferred.name if self.root.inferred else self.root.prefix) or "."

    @property
    def title(self) -> str:
        """The project's display name, used as a heading when several projects are shown."""
        return (
            self.root.inferred.name or "other agents"
            if self.root.inferred
            else os.path.relpath(self.root.directory)
        )

    @property
    def report(self) -> ProjectReport:
        """The errors of the project and the selected agents, plus warnings about uncompiled agents."""
        diagnostics = [item for item in self.preparation.all_diagnostics if item.pair is None]
        for outcome in self.preparation.outcomes:
            if outcome.pair in self.agents:
                diagnostics += outcome.diagnostics
        errors = deduplicate(
            [item for item in diagnostics if item.is_error or item.reason is Reason.AGENT_NOT_COMPILED]
        )
        return ProjectReport(self.root, [*self.root.diagnostics, *errors])


def select_agents(options: CliOptions, arguments: Sequence[str]) -> list[Selection]:
    """Compile the projects that `arguments` name, and select the agents that they name.

    Each argument is a directory or an agent. The defaults are the current directory and all agents. Exits if
    a project's configuration is invalid.

    Raises:
        RenderError: An argument is neither an agent nor a directory, or the cluster cannot be read.
    """
    if options.reads_cluster:
        with show_progress(options) as progress:
            progress("Reading the cluster")
            options = select_cluster(options, Kubectl(options.context).read(options.jobs))
    elif options.stdin and (dump := read_dump(options.stdin)):
        options = select_cluster(options, dump)
    paths = [Path(text) for text in arguments if Path(text).is_dir()] or [options.path]
    projects = {}
    known: dict[Owner, str] = {}
    for path in paths:
        for project in _open(replace(options, path=path)):
            projects[project.title, *project.agents] = project  # Two paths may lead to the same project.
            known.update(project.agents)
    selected: set[Owner] = set()
    for text in arguments:
        # A directory that is named after an agent selects that agent.
        matches = {owner for owner in known if text in _spellings(owner)}
        if not matches and not Path(text).is_dir():
            raise _unknown_agent_error(text, known)
        selected |= matches
    narrowed = []
    for project in projects.values():
        agents = {owner: name for owner, name in project.agents.items() if owner in (selected or known)}
        narrowed.append(replace(project, agents=agents, has_named_agents=bool(selected)))
    return narrowed


def list_reports(projects: Sequence[Selection]) -> list[ProjectReport]:
    """Return the errors of each project, and then those in the annotations of its agents' servers."""
    reports = [project.report for project in projects]
    if errors := list_claim_errors(profile for project in projects for profile in project.profiles):
        reports.append(ProjectReport(projects[0].view.top, errors))
    return reports


def list_unreviewed(projects: Iterable[Selection]) -> list[Unreviewed]:
    """Return the sources that could not be built, so that agents or their abilities may be missing."""
    gaps = {}
    for view in {project.view for project in projects}:
        for gap in reversed(view.gaps):  # Keep the first gap of each file.
            gaps[gap.path] = gap
    return [Unreviewed(path, gap.reason, gap.message, gap.remedy) for path, gap in sorted(gaps.items())]


def _open(options: CliOptions) -> list[Selection]:
    """Compile the projects at a path, and those that are inferred for the other agents there."""
    compiled = [(root, _compile(root, options)) for root in open_existing_roots(options)]
    # Outside Git, the project is all that there is.
    is_inside = len(compiled) == 1 and options.path.resolve().is_relative_to(compiled[0][0].directory)
    scope = replace(options, path=compiled[0][0].directory) if is_inside else options
    with show_progress(options) as progress, open_render_cache(enabled=options.uses_render_cache) as builds:
        known = {root.directory: preparation for root, preparation in compiled}
        view = RepositoryView(scope, open_repository_files(options), builds, progress, known)
        view.inventory.complete()
    roots = view.infer_roots()
    if not compiled and not roots:
        # An empty project lets the caller say what could not be read. Otherwise report the missing project.
        roots = [view.open_empty_root()] if view.gaps or options.cluster else [_report_no_agents(options)]
    compiled += [(root, _compile(root, options)) for root in roots]
    access = evaluate(view, compiled)
    return [
        Selection(root, preparation, _name_agents(root, preparation), view, access)
        for root, preparation in compiled
    ]


def _report_no_agents(options: CliOptions) -> Root:
    """Return the placeholder for a missing project. Its usual error suggests that one is required."""
    (root,) = open_roots(options)
    message = f"`{options.path}` has no kagent agents and is not in a project"
    return replace(root, diagnostics=(replace(root.diagnostics[0], message=message),))


def _compile(root: Root, options: CliOptions) -> Preparation:
    if root.config is None:
        report = ProjectReport(root, root.diagnostics, aborted=True)
        if options.format == "json":
            print_json([report])
        else:
            print_diagnostics(report, options)
        sys.exit(ExitCode.USAGE)
    with show_progress(options) as progress:
        return prepare_root(root, root.config, options, progress)


def _name_agents(root: Root, preparation: Preparation) -> dict[Owner, str]:
    pairs = [outcome.pair for outcome in preparation.outcomes]
    if root.inferred:  # The agents that these call are shown with their own environment.
        own = {(ref.namespace or "", ref.name or "") for ref in root.inferred.agents}
        pairs = [pair for pair in pairs if (pair.namespace, pair.template) in own]
    owners: list[Owner] = [*pairs, *(outcome.ref for outcome in preparation.platform_agents.outcomes)]
    names = AgentNames(pairs)
    return {owner: names.format(owner) for owner in owners}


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
    if unreviewed := list_unreviewed(projects):
        click.echo(style.bold("\nNot read, so agents or abilities may be missing"), color=color)
        for file in unreviewed:
            click.echo(printable(f"  {file.path}: {file.message} [{file.reason.value}]"))
    elif not any(project.agents for project in projects):
        advice = " in the cluster" if options.reads_cluster else "; run `kagent-render check -v` for details"
        click.echo(f"no agents found{advice}", err=True)
