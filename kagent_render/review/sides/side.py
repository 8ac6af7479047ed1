"""Hold one of the two versions that a review compares."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.pipeline.model.options import RunOptions
from kagent_render.review.locks.agent import LockedAgent
from kagent_render.review.model import SideErrors, SideRef
from kagent_render.review.sides.deployed import DeployedFiles
from kagent_render.review.sides.snapshot import ProjectSnapshot


@dataclass(eq=False)
class Side:
    """One version of a repository, with its compiled projects by their paths."""

    ref: SideRef
    options: RunOptions
    files: DeployedFiles
    projects: dict[str, ProjectSnapshot] = field(default_factory=dict)

    @property
    def agents(self) -> list[LockedAgent]:
        """The agents of all projects."""
        return [agent for project in self.projects.values() for agent in project.agents]


def list_errors(side: Side) -> Iterator[SideErrors]:
    """Yield the diagnostics to show for each project."""
    for project in side.projects.values():
        shown = [
            item for item in project.diagnostics if item.is_error or item.reason is Reason.SKILL_PIN_OUTDATED
        ]
        if shown:
            yield SideErrors(side.ref, project.opened, shown, project.compilation)
