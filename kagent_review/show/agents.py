"""Gather all that `show` says about one agent, for every output format.

An agent may be deployed to several environments, such as `dev` and `prod`. Those in which it can do the same
share one `ShownAgent`, so the reader sees a second entry only where something differs.

A table of a thousand agents needs only their abilities. Their settings, and the paths that lead to each
ability, take much longer to describe, so we work those out only for a format that asks for them.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from typing import Any

from kagent_render.agentplugin.model import AgentOutcome
from kagent_render.common.diagnostics.model import PairRef
from kagent_render.common.formats.document import as_mapping
from kagent_render.common.values import group_by
from kagent_render.compiler.controller.v0.model import V0Agent
from kagent_render.compiler.output.layout import AgentRef
from kagent_render.compiler.prepare import PairOutcome
from kagent_render.manifests.objects import get_field
from kagent_review.access.profiles import Profile
from kagent_review.access.report import AbilityRow, describe_abilities, list_ability_rows
from kagent_review.graph.overview import index_outcomes
from kagent_review.show.description import describe_outcome
from kagent_review.show.revisions import RenderedAgent, find_rendered_agents
from kagent_review.show.selection import Selection


@dataclass(frozen=True)
class ShownAgent:
    """An agent or PlatformAgent, in those of its environments in which it can do the same.

    Attributes:
        name: Its display name.
        project: The name of its project.
        environment: The names of those environments, joined by commas. It may be empty.
        profile: What it has in the first of them.
        rows: Its abilities, as the table shows them.
        outcome: The compiler's result.
        rendered: Its revision and conditions, if kagent-apply would serve it.
    """

    ref: AgentRef
    name: str
    project: str
    environment: str
    profile: Profile
    rows: Sequence[AbilityRow]
    outcome: PairOutcome | V0Agent | AgentOutcome
    rendered: RenderedAgent | None

    @property
    def is_platform_agent(self) -> bool:
        """Whether it is a PlatformAgent of kube-agents."""
        return not isinstance(self.ref, PairRef)

    def to_json(self) -> dict[str, Any]:
        """Return its entry in the `agents` of `show -o json`."""
        document = self.profile.document
        labels = as_mapping(get_field(document.value, "metadata", "labels")) if document else {}
        return {
            "kind": "PlatformAgent" if self.is_platform_agent else "Agent",
            "id": self.name,
            "namespace": self.ref.namespace,
            "project": self.project,
            **(self.rendered.to_json() if self.rendered else {}),
            "environment": self.environment,
            "labels": {name: str(value) for name, value in labels.items()},
            "deployed": self.profile.is_deployed,
            "deadEnds": self.profile.list_dead_ends(),
            "disabledTools": self.profile.list_disabled_tools(),
            "abilities": describe_abilities(self.profile),
            **({"installedElsewhere": True} if self.profile.is_installed_elsewhere else {}),
            **describe_outcome(self.outcome),
        }


def list_shown_agents(selection: Selection) -> list[ShownAgent]:
    """Return the selected agents of a project. One has several entries if its environments differ."""
    outcomes = index_outcomes(selection.preparation)
    rendered = find_rendered_agents(selection)
    rows_by_tools: dict[Hashable, tuple[AbilityRow, ...]] = {}  # Many agents have the same tools.

    def summarize(profile: Profile) -> tuple[tuple[AbilityRow, ...], bool]:
        if (tools := profile.identify_tools()) not in rows_by_tools:
            rows_by_tools[tools] = list_ability_rows(profile)
        return rows_by_tools[tools], profile.is_deployed

    agents = []
    for ref, name in selection.agents.items():
        groups = group_by(selection.find_profiles(ref), summarize)
        for (rows, _), profiles in groups.items():
            environment = ", ".join(filter(None, (profile.environment.name for profile in profiles)))
            # Git does not say which clusters apply a project's output, so they only tell its entries apart.
            if ref in rendered and len(groups) == 1:
                environment = ""
            agents.append(
                ShownAgent(
                    ref,
                    name,
                    selection.name,
                    environment,
                    profiles[0],
                    rows,
                    outcomes[ref],
                    rendered.get(ref),
                )
            )
    return agents
