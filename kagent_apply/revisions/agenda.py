"""Choose the agents that a poll visits, so that its cost follows the change and not the number of agents.

An agent is *settled* if its latest revision is ready, and the database serves exactly that revision. Nothing
needs doing for such an agent until its entry in the source changes, so a poll skips it.

A *full pass* visits every agent. It is made after a change that can concern any of them, such as a new
epoch, a stop or an outage. It is also made about once a minute, to repair what no poll could have noticed, as
when another replica has stored a commit that this one never saw, and has died before it saw the revert.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Final, NamedTuple

from kagent_apply.model.instance import AgentName
from kagent_apply.model.stops import Stops

FULL_PASS_SECONDS: Final = 55.0
"""The first poll after this time is a full pass. With polls every 10 or 30 seconds, that is each minute."""


class Circumstances(NamedTuple):
    """What can change an agent's status although its entry in the source stays the same."""

    epochs: dict[AgentName, int]
    stops: Stops
    source_problem: str


class Agenda:
    """What the next poll has to visit. Any thread may call `request_full_pass`, but only one may poll.

    Attributes:
        unsettled: The agents that the next poll visits even if their entries are unchanged.
        full_passes: How many full passes have ended.
    """

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._requested = threading.Event()
        self._full_pass_at = clock()
        self._circumstances: Circumstances | None = None
        self.unsettled: set[AgentName] = set()
        self.full_passes = 0

    def request_full_pass(self) -> None:
        """Make the next poll a full pass."""
        self._requested.set()

    def is_full_pass_due(self, circumstances: Circumstances) -> bool:
        """Return whether this poll must be a full pass. One stays due until `end_full_pass` is called."""
        if self._requested.is_set():
            self._requested.clear()
            self._full_pass_at = self._clock()
        return self._clock() >= self._full_pass_at or circumstances != self._circumstances

    def end_full_pass(self, circumstances: Circumstances) -> None:
        """Record that a poll has visited every agent."""
        self._circumstances = circumstances
        self._full_pass_at = self._clock() + FULL_PASS_SECONDS
        self.full_passes += 1
