"""Compile the projects that `show` and `graph` are asked about, and select their agents.

Both commands read the locks that the manifests compile to now, so an edit shows before it is rendered.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from kagent_render.common.diagnostics.model import Diagnostic, Severity, deduplicate
from kagent_render.common.diagnostics.printable import printable
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.wording import suggest_sorted_name
from kagent_render.common.errors import RenderError
from kagent_render.pipeline.model.options import Progress, RunOptions
from kagent_render.pipeline.model.status import AgentResult, StatusCondition
from kagent_render.pipeline.opening.formats import refuse_newer_output
from kagent_render.pipeline.opening.search import open_projects
from kagent_render.pipeline.reporting.results import ProjectReport
from kagent_render.review.locks.agent import LockedAgent
from kagent_render.review.sides.snapshot import ProjectSnapshot, load_snapshot


@dataclass(frozen=True, eq=False)
class ShownAgent:
    """An agent or a PlatformAgent.

    Attributes:
        name: `NAMESPACE/NAME`, with the Harness between them if that is ambiguous.
        conditions: Those of `check`, so `Prepared` is false while the committed lock is stale.
        locked: Its lock, or None if it does not compile.
    """

    name: str
    result: AgentResult
    conditions: Sequence[StatusCondition]
    locked: LockedAgent | None

    @property
    def problem(self) -> str:
        """The reason of its first false condition, or "" if all are true."""
        return next((str(condition.reason) for condition in self.conditions if not condition.status), "")

    @property
    def spellings(self) -> set[str]:
        """The ways to name it: NAME, NAMESPACE/NAME and NAMESPACE/HARNESS/NAME."""
        ref = self.result.ref
        return {ref.name, f"{ref.namespace}/{ref.name}", str(ref)}


@dataclass(frozen=True, eq=False)
class Selection:
    """The selected agents of one project. `is_named` says whether the user chose them by name."""

    snapshot: ProjectSnapshot
    agents: Sequence[ShownAgent]
    is_named: bool = False

    @property
    def title(self) -> str:
        """The project's directory, relative to the current one."""
        return os.path.relpath(self.snapshot.opened.directory)

    @property
    def report(self) -> ProjectReport:
        """The errors of the project and of these agents. A stale lock is only a condition."""
        opened, preparation = self.snapshot.opened, self.snapshot.preparation
        found = [item for item in preparation.all_diagnostics if item.pair is None] if preparation else []
        for agent in self.agents:
            found += agent.result.diagnostics
        errors = [item for item in found if item.is_error or _contradicts_description(item)]
        return ProjectReport(opened, deduplicate([*opened.diagnostics, *errors]))


def _contradicts_description(diagnostic: Diagnostic) -> bool:
    """Return whether, without this, the list of agents would look complete, or a broken agent healthy."""
    if diagnostic.reason is Reason.AGENT_NOT_COMPILED:
        return True
    is_about_kagent = diagnostic.reason in (Reason.REFUSED_BY_KAGENT, Reason.NAME_INVALID)
    return is_about_kagent and diagnostic.severity is Severity.WARNING


def select_agents(arguments: Sequence[str], options: RunOptions, progress: Progress) -> list[Selection]:
    """Compile the projects in the directories among `arguments`, and select the agents among them.

    An argument can be both. The defaults are `options.path` and all agents.

    Raises:
        RenderError: An argument is neither an agent nor a directory.
    """
    directories = [text for text in arguments if Path(text).is_dir()]
    projects: dict[Path, Selection] = {}
    for path in list(map(Path, directories)) or [options.path]:
        for opened in open_projects(replace(options, path=path)):
            if opened.directory not in projects:
                snapshot = load_snapshot(refuse_newer_output(opened), options, progress)
                projects[opened.directory] = Selection(snapshot, _list_agents(snapshot))

    known: set[str] = set()
    for project in projects.values():
        known.update(*(agent.spellings for agent in project.agents))
    unknown = [text for text in arguments if text not in known and text not in directories]
    # An error, such as invalid YAML, may hide the agent. It then explains more than "no such agent" would.
    if unknown and all(replace(project, agents=()).report.ok for project in projects.values()):
        raise _report_unknown_agent(unknown[0], known)
    names = known.intersection(arguments)
    if not names and not unknown:
        return list(projects.values())
    selections = []
    for project in projects.values():
        agents = [agent for agent in project.agents if agent.spellings & names]
        selections.append(Selection(project.snapshot, agents, is_named=True))
    return selections


def _list_agents(snapshot: ProjectSnapshot) -> list[ShownAgent]:
    compilation = snapshot.compilation
    if compilation is None:
        return []
    names = ProjectReport(snapshot.opened, (), compilation.agents).names
    locked = {agent.ref: agent for agent in snapshot.agents}
    agents = []
    for result in compilation.agents:
        conditions = result.with_diagnostics(compilation.drift.by_agent.get(result.ref, ())).conditions
        agents.append(ShownAgent(names.format(result.ref), result, conditions, locked.get(result.ref)))
    return agents


def _report_unknown_agent(name: str, known: set[str]) -> RenderError:
    # Suggest a name in the form that the user chose, with or without a namespace.
    suggestion = suggest_sorted_name(
        name, sorted(text for text in known if text.count("/") == name.count("/"))
    )
    hint = f"did you mean `{printable(suggestion)}`?" if suggestion else "run `kagent-render show` for a list"
    return RenderError(f"no agent is named `{printable(name)}`", hint)
