"""Remember why the turns of a revision fail although it is ready, as when its snapshot cannot be restored."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from a2a.types.a2a_pb2 import TASK_STATE_COMPLETED, Task

from kagent_apply.model.instance import AgentName, Instance
from kagent_runtime.protocol import Failure, read_failure

_INSTALLATION_FAULTS: Final = frozenset(
    {
        "ACTOR_UNAVAILABLE",
        "NOT_DELIVERED",
        "MODEL_AUTHENTICATION_FAILED",
        "MODEL_KEY_MISSING",
        "MODEL_UNAVAILABLE",
    }
)
"""The failures that do not depend on what was said."""


class Outage(NamedTuple):
    """A failed turn. Only its `caller` and operators may see the `problem`, which can name the instance."""

    caller: str
    problem: str


class Outages:
    """Keeps each revision's latest such failure on this replica, until a turn completes. Thread-safe."""

    def __init__(self) -> None:
        self._latest: dict[tuple[AgentName, str], Outage] = {}

    def record(self, instance: Instance, task: Task) -> None:
        """Take note of an ended turn."""
        key, failure = (instance.agent, instance.revision), read_failure(task.status)
        if task.status.state == TASK_STATE_COMPLETED:
            self._latest.pop(key, None)
        elif failure and failure.reason in _INSTALLATION_FAULTS:
            self._latest[key] = Outage(instance.creator, _describe(failure))

    def find(self, agent: AgentName, revision: str) -> Outage | None:
        """Return a revision's failure, if it has one."""
        return self._latest.get((agent, revision))


def _describe(failure: Failure) -> str:
    """Describe a failure without the words of a model's provider, which may quote the conversation."""
    if not failure.reason.startswith("MODEL_"):
        return f"{failure.message}; {failure.hint}"
    status = re.search(r" \(HTTP \d{3}\)", failure.message)
    return f"a request to the model failed with {failure.reason}{status[0] if status else ''}; {failure.hint}"
