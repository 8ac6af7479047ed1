"""Decide which revisions an operator's stops cover. `store/stops.py` stores and enforces them."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final, NamedTuple

from kagent_apply.model.instance import AgentAddress, AgentName
from kagent_apply.model.task import WaitingTask

MAX_NAMED_TASKS: Final = 100
"""How many of the waiting tasks that a stop cancels it also names. The audit log has all of them."""


class StoppedTemplate(NamedTuple):
    """An AgentTemplate that must not run as a sub-agent, because of the stop of `agent`.

    In kagent 1.x's API, parents know an Agent only by its AgentTemplate, which can have another name.
    """

    agent: AgentAddress
    template: str


@dataclass(frozen=True, slots=True)
class Stops:
    """The names that operators have stopped, and the other names that those agents have as sub-agents.

    A stop names an agent on all of its Harnesses, or the AgentTemplate of a sub-agent.
    """

    agents: frozenset[AgentAddress] = frozenset()
    templates: frozenset[StoppedTemplate] = frozenset()

    def __bool__(self) -> bool:
        """Return whether anything is stopped."""
        return bool(self.agents)

    def __or__(self, other: Stops) -> Stops:
        """Return the stops that are in either."""
        return Stops(self.agents | other.agents, self.templates | other.templates)

    def find(self, agent: AgentName, sub_agents: Iterable[str] = ()) -> AgentAddress | None:
        """Return a stop that covers a revision of `agent`, given the AgentTemplates of its sub-agents."""
        if agent.address in self.agents:
            return agent.address
        for template in sub_agents:
            address = AgentAddress(agent.namespace, template)
            if address in self.agents:
                return address
            for stopped in self.templates:
                if stopped.agent.namespace == agent.namespace and stopped.template == template:
                    return stopped.agent
        return None


@dataclass(frozen=True, slots=True, kw_only=True)
class StopReport:
    """What a new stop has done.

    Attributes:
        stopped: The root agents that start no conversation any more.
        partly_withdrawn: The root agents that keep running, because only other revisions of them are covered.
        canceled: The first of the tasks that were waiting for approval or input.
        is_truncated: Whether more tasks were waiting.
    """

    stopped: frozenset[AgentName]
    partly_withdrawn: frozenset[AgentName]
    canceled: tuple[WaitingTask, ...]
    is_truncated: bool


class StopListing(NamedTuple):
    """The stops that are in force. With a `problem`, the database failed, and they are the last poll's."""

    stops: Stops
    problem: str = ""
