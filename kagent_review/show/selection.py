"""Compile the agents in some directories, and select those that the user named.

`select_projects` works in three steps:

1. It compiles the projects in the given directories. Agents that have no `kagent-render.yaml` are put into
   *inferred* projects, so that any repository can be shown without setup.
2. It has the package `access` build a *profile* of each agent, which says what it can do in one cluster.
3. It keeps the agents that the user named, in one `Selection` for each project.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path

from kagent_render.common.diagnostics.model import AgentNames, PairRef, deduplicate
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.text import printable
from kagent_render.common.diagnostics.wording import suggest_sorted_name
from kagent_render.common.errors import RenderError
from kagent_render.common.formats.document import Document
from kagent_render.common.values import group_by
from kagent_render.compiler.output.layout import AgentRef
from kagent_render.pipeline.compile import prepare_project
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.pipeline.preparation import Preparation
from kagent_render.pipeline.projects import OpenedProject, open_existing_projects, open_projects
from kagent_render.pipeline.results import ProjectReport
from kagent_review.access.evaluation import Access, evaluate
from kagent_review.access.profiles import Profile, ProjectSettings
from kagent_review.access.steps import Step
from kagent_review.inventory.inferred import get_inferred
from kagent_review.inventory.links.references import is_agent
from kagent_review.inventory.view import RepositoryView, open_view
from kagent_review.show.gaps import list_relevant_gaps


@dataclass(frozen=True)
class Selection:
    """A compiled project, and those of its agents that the user asked about.

    Attributes:
        agents: The display name of each selected agent and PlatformAgent.
        view: The whole repository, which also has the servers and roles that the agents use.
        access: What is allowed in each environment of that repository.
        has_named_agents: Whether the user named some agents, instead of selecting all.
    """

    opened: OpenedProject
    preparation: Preparation
    agents: Mapping[AgentRef, str]
    view: RepositoryView
    access: Sequence[Access]
    options: RunOptions
    has_named_agents: bool = False

    def find_profiles(self, ref: AgentRef) -> list[Profile]:
        """Return what an agent has in each environment that deploys it. There is at least one profile."""
        profiles = []
        for manifest in self._manifests.get((ref.namespace, ref.name), ()):
            for access in self.access:
                for profile in access.find_profiles(self.opened, manifest):
                    if not isinstance(ref, PairRef) or profile.harness in ("", ref.harness):
                        profiles.append(profile)
        return profiles or [self._build_unknown_profile(ref)]

    def _build_unknown_profile(self, ref: AgentRef) -> Profile:
        """Return a profile whose only ability is `unknown`. An empty one would look harmless."""
        reason = "the agent compiles, but it is not among the objects that the repository deploys"
        profile = Profile(self.access[0].environment, "", ProjectSettings(), None, ref.namespace, ref.name)
        if not isinstance(ref, PairRef) and (ref.namespace, ref.name) not in self._manifests:
            profile.is_installed_elsewhere = True
            reason = f"PlatformAgent {ref.name} is installed from outside this project"
        profile.add_unknown("", Step(reason), is_missing=True)
        return profile

    @cached_property
    def _manifests(self) -> dict[tuple[str, str], list[Document]]:
        agents = filter(is_agent, self.preparation.documents)
        return group_by(agents, lambda agent: (agent.ref.namespace or "", agent.ref.name or ""))

    @property
    def name(self) -> str:
        """The project's directory relative to the PATH argument, or the name of an inferred environment."""
        inferred = get_inferred(self.opened)
        return (inferred.name if inferred else self.opened.prefix) or "."

    @property
    def title(self) -> str:
        """The project's display name, used as a heading when several projects are shown."""
        if inferred := get_inferred(self.opened):
            return inferred.name or "other agents"
        return os.path.relpath(self.opened.directory)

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
        return ProjectReport(self.opened, [*self.opened.diagnostics, *errors])


class InvalidProjectError(RenderError):
    """A project's configuration is invalid, or there is neither a project nor an agent."""

    def __init__(self, project: OpenedProject) -> None:
        first = next(diagnostic for diagnostic in project.diagnostics if diagnostic.is_error)
        super().__init__(first.message, first.hint)
        self.report = ProjectReport(project, project.diagnostics, aborted=True)


def select_projects(
    options: RunOptions, names: Sequence[str], progress: Progress, directories: Sequence[str] = ()
) -> list[Selection]:
    """Compile the agents in `directories`, by default `options.path`, and select those with `names`, or all.

    Raises:
        RenderError: No agent has one of the names, a project is invalid, or the repository cannot be read.
    """
    projects = {}
    known: dict[AgentRef, str] = {}
    for path in list(map(Path, directories)) or [options.path]:
        for project in _open(replace(options, path=path), progress):
            projects[project.title, *project.agents] = project  # Two paths may lead to the same project.
            known.update(project.agents)
    selected: set[AgentRef] = set()
    for name in names:
        # An argument of a command can be a directory, an agent or both.
        matches = {ref for ref in known if name in _spellings(ref)}
        if not matches and name not in directories:
            raise _unknown_agent_error(name, known)
        selected |= matches
    narrowed = []
    for project in projects.values():
        agents = {ref: name for ref, name in project.agents.items() if ref in (selected or known)}
        narrowed.append(replace(project, agents=agents, has_named_agents=bool(selected)))
    return narrowed


def _open(options: RunOptions, progress: Progress) -> list[Selection]:
    """Compile the projects at a path, and those that are inferred for the other agents there."""
    compiled = [
        (project, _compile(project, options, progress)) for project in open_existing_projects(options)
    ]
    # Outside Git, the project is all that there is.
    is_inside = len(compiled) == 1 and options.path.resolve().is_relative_to(compiled[0][0].directory)
    scope = replace(options, path=compiled[0][0].directory) if is_inside else options
    view = open_view(scope, progress, {project.directory: preparation for project, preparation in compiled})
    projects = view.infer_projects()
    if not compiled and not projects:
        # An empty project lets the caller say what could not be read. Otherwise report the missing project.
        projects = (
            [view.open_empty_project()]
            if list_relevant_gaps(view) or options.cluster
            else [_report_no_agents(options)]
        )
    compiled += [(project, _compile(project, options, progress)) for project in projects]
    access = evaluate(view, compiled)
    return [
        Selection(project, preparation, _name_agents(project, preparation), view, access, options)
        for project, preparation in compiled
    ]


def _report_no_agents(options: RunOptions) -> OpenedProject:
    """Return the placeholder for a missing project. Its usual error suggests that one is required."""
    (project,) = open_projects(options)
    error = replace(
        project.diagnostics[0],
        message=f"`{options.path}` has no kagent agents and is not in a project",
        hint="if they are deployed from elsewhere, use `--cluster`; otherwise run `kagent-render init`",
    )
    return replace(project, diagnostics=(error,))


def _compile(project: OpenedProject, options: RunOptions, progress: Progress) -> Preparation:
    if project.config is None:
        raise InvalidProjectError(project)
    return prepare_project(project, project.config, options, progress)


def _name_agents(project: OpenedProject, preparation: Preparation) -> dict[AgentRef, str]:
    pairs = [outcome.pair for outcome in preparation.outcomes]
    if inferred := get_inferred(project):  # The agents that these call are shown with their own environment.
        own = {(ref.namespace or "", ref.name or "") for ref in inferred.agents}
        pairs = [pair for pair in pairs if (pair.namespace, pair.template) in own]
    refs: list[AgentRef] = [*pairs, *(outcome.ref for outcome in preparation.platform_agents.outcomes)]
    names = AgentNames(pairs)
    return {ref: names.format(ref) for ref in refs}


def _spellings(ref: AgentRef) -> tuple[str, ...]:
    """Return the ways to name an agent: NAME, NAMESPACE/NAME and NAMESPACE/HARNESS/NAME."""
    return ref.name, f"{ref.namespace}/{ref.name}", str(ref)


def _unknown_agent_error(name: str, known: Collection[AgentRef]) -> RenderError:
    # Suggest a name in the form that the user chose, with or without a namespace.
    spellings = {text for ref in known for text in _spellings(ref) if text.count("/") == name.count("/")}
    suggestion = suggest_sorted_name(name, sorted(spellings))
    hint = f"did you mean `{suggestion}`?" if suggestion else "run `kagent-render show` for a list"
    return RenderError(f"no agent is named `{printable(name)}`", hint)
