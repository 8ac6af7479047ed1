"""Remember why the turns of a revision fail although it is ready, as when its snapshot cannot be restored.

An agent can pass every check and still fail each message, for example because its API key is wrong. Only the
caller would notice. We keep the latest failure that points to the installation, so that
`kagent-apply revisions` and the PreparedRevision's status can show it, without any text from the
conversation.

The message can quote Substrate's error about the sandbox. It omits the caller, the instance's ID, and any
error text from the runtime, the model or the router. You can find those in the server's log.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import Final, NamedTuple

from a2a.types.a2a_pb2 import TASK_STATE_COMPLETED, Task

from kagent_apply.model.instance import AgentName, Instance
from kagent_runtime.protocol import TaskFailure, read_failure

SERVER_FAULTS: Final = frozenset({"SANDBOX_UNAVAILABLE", "NOT_DELIVERED"})
"""The failures that only the server may report, so that an agent cannot choose their text."""

_MODEL_HINTS: Final = {
    "MODEL_AUTHENTICATION_FAILED": "check the API key, and that the egress gateway may read its Secret",
    "MODEL_KEY_MISSING": "provide an API key or cloud credentials",
    "MODEL_UNAVAILABLE": "check the model's URL, and that the egress gateway reaches it and trusts its CA",
}

_INSTALLATION_FAULTS: Final = SERVER_FAULTS.union(_MODEL_HINTS)
"""The failures that do not depend on what was said."""


class Outage(NamedTuple):
    """A failed turn. Only its `caller` and operators may see the `problem`, which can name the instance."""

    caller: str
    problem: str


class LastFailure(NamedTuple):
    """A failed turn, described for anyone who may read the agent's PreparedRevision."""

    time: datetime
    revision: str
    reason: str
    message: str


class Outages:
    """Keeps the latest such failures on this replica. Thread-safe."""

    def __init__(self) -> None:
        self._latest: dict[tuple[AgentName, str], Outage] = {}
        self._last_failures: dict[AgentName, LastFailure] = {}

    def record(self, instance: Instance, task: Task) -> None:
        """Take note of an ended turn."""
        key, failure = (instance.agent, instance.revision), read_failure(task.status)
        if task.status.state == TASK_STATE_COMPLETED:
            self._latest.pop(key, None)
        elif failure and failure.reason in _INSTALLATION_FAULTS:
            self._latest[key] = Outage(instance.creator, _describe(failure))
            self._last_failures[instance.agent] = LastFailure(
                datetime.now(UTC), instance.revision, failure.reason, _describe_for_status(failure, instance)
            )

    def find(self, agent: AgentName, revision: str) -> Outage | None:
        """Return a revision's failure, unless a turn has completed since."""
        return self._latest.get((agent, revision))

    def list_last_failures(self) -> dict[AgentName, LastFailure]:
        """Return each agent's latest failure, in any revision, even if a turn has completed since."""
        return self._last_failures.copy()


def _describe_for_status(failure: TaskFailure, instance: Instance) -> str:
    """Describe a failure without the instance's ID, and without any words of the agent's runtime."""
    if failure.reason in _MODEL_HINTS:
        failure = TaskFailure(failure.reason, failure.message, _MODEL_HINTS[failure.reason])
    return _describe(failure).replace(instance.id, "<instance>")


def _describe(failure: TaskFailure) -> str:
    """Describe a failure without the words of a model's provider, which may quote the conversation."""
    if not failure.reason.startswith("MODEL_"):
        return f"{failure.message}; {failure.hint}"
    status = re.search(r" \(HTTP \d{3}\)", failure.message)
    return f"a request to the model failed with {failure.reason}{status[0] if status else ''}; {failure.hint}"
