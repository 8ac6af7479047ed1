"""Select the agents that the arguments of `show` and `graph` name."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from kagent_render.cli.options import CliOptions
from kagent_render.cli.progress import show_progress
from kagent_render.common.diagnostics.text import printable
from kagent_render.common.errors import RenderError
from kagent_render.pipeline.projects import open_projects
from kagent_render.pipeline.results import ProjectReport
from kagent_render.review.locks.agent import LockedAgent
from kagent_render.review.sides.snapshot import load_snapshot


def select_agents(
    options: CliOptions, arguments: Sequence[str]
) -> tuple[dict[LockedAgent, str], list[ProjectReport]]:
    """Return the agents with the states of their locks, and the errors of their projects.

    Raises:
        RenderError: An argument is neither an agent nor a directory.
    """
    directories = [text for text in arguments if Path(text).is_dir()]
    agents, reports = {}, []
    with show_progress(options) as progress:
        for directory in directories or ["."]:
            for opened in open_projects(replace(options, path=Path(directory))):
                project = load_snapshot(opened, options, progress, sources_only=bool(opened.output_branch))
                drift = project.compilation.drift.by_agent if project.compilation else {}
                agents |= {agent: "stale" if drift[agent.ref] else "current" for agent in project.agents}
                found = (project.compilation or opened).diagnostics
                reports.append(ProjectReport(opened, [item for item in found if item.is_error]))
    selected = {}
    for name in arguments:
        matches = [agent for agent in agents if name in (agent.ref.name, agent.name, str(agent.ref))]
        if not matches and name not in directories and not any(report.diagnostics for report in reports):
            raise RenderError(f"no agent is named `{printable(name)}`", "run `kagent-render show` for a list")
        selected |= {agent: agents[agent] for agent in matches}
    return selected or agents, reports
