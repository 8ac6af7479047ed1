"""Complete the event that ends a task with what its actor may not have reported: its effects and its cost.

A task can fail after it has paid a claim, and whoever then simply asks again pays twice. So a task that did
not complete names each MCP tool that it, or any of its sub-agents, may have called.

A parent that is stopped never hears from its Dedicated sub-agents, so it cannot count their tokens. Each
actor therefore reports only its own, and the server adds those of the tasks that it has delegated.

Both facts come from the store, so they do not depend on the runtime, or on its having survived the task.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from a2a.types.a2a_pb2 import TASK_STATE_COMPLETED, StreamResponse, Task
from google.protobuf.struct_pb2 import Struct

from kagent_apply.conversations.endings import replace_failure, update_of
from kagent_apply.conversations.log import build_task
from kagent_apply.conversations.transcript import list_sent_tools
from kagent_apply.model.instance import Instance
from kagent_apply.model.task import StoredTask
from kagent_apply.store.tasks import TaskStore
from kagent_runtime import protocol
from kagent_runtime.protocol import TaskFailure, usage

SERVER_COUNTS_KEY: Final = "kagent.dev/server-counts-usage"
"""Marks the message of a delegated task whose tokens its parent's actor is not told of.

A stored task without it was delegated through an older replica, so its parent has already counted them.
"""

_MAX_NAMES: Final = 100
_MAX_NAME_LENGTH: Final = 128
_CHECK_FIRST: Final = "first check what those calls did, so that nothing is done twice"
_REASONS_WITH_CURES: Final = frozenset(
    {
        "CANCELED_BY_OPERATOR",
        "DEADLINE_EXCEEDED",
        "INSTANCE_STOPPING",
        "INTERNAL",
        "MODEL_AUTHENTICATION_FAILED",
        "MODEL_KEY_MISSING",
        "MODEL_OUTPUT_LIMIT",
        "OUTPUT_SCHEMA_MISMATCH",
        "REPLY_TOO_LARGE",
        "REVISION_WITHDRAWN",
        "RUNTIME_ERROR",
        "TASK_LOST",
        "TOOL_LOOP_LIMIT",
    }
)
"""The failures whose hints say what to change, check or ask. Any other hint may advise trying again."""


@dataclass(frozen=True, slots=True)
class Totals:
    """Completes the final event of one task. `children` are the tasks that it delegated, which have ended."""

    tasks: TaskStore
    instance: Instance
    children: Sequence[StoredTask]

    def add_to(self, final: StreamResponse, earlier: Sequence[bytes]) -> None:
        """Add the totals to `final`, which follows the serialized events `earlier`. This blocks."""
        update = update_of(final)
        has_completed = update.status.state == TASK_STATE_COMPLETED
        if has_completed and not self.children:
            return
        # If the server ends a task by itself, all that the actor has reported is in its last pause.
        before = build_task(earlier).metadata
        self._add_tokens(update.metadata, before)
        if has_completed:
            return
        notices = [*protocol.read_notices(update.metadata), *protocol.read_notices(before)]
        tools = self._list_tools([*earlier, final.SerializeToString()], self.children)
        failure = protocol.read_failure(update.status)
        if tools and failure:
            replace_failure(final, _warn_of_effects(failure, tools))
        elif tools:  # A task that its user canceled has no error.
            notices.append(_describe_effects(tools))
        if notices:
            update.metadata[protocol.NOTICES_KEY] = list(dict.fromkeys(notices))

    def _add_tokens(self, metadata: Struct, before: Struct) -> None:
        used = usage.read_usage(metadata if usage.EXTENSION in metadata else before)
        for child in self.children:
            result = Task.FromString(child.result or b"")
            if any(SERVER_COUNTS_KEY in message.metadata for message in result.history):
                used.merge(usage.read_usage(result.metadata).payload())
        if used.models:
            metadata.fields.pop(usage.EXTENSION, None)
            metadata[usage.EXTENSION] = used.payload()

    def _list_tools(self, events: Sequence[bytes], children: Sequence[StoredTask]) -> list[str]:
        """Return the tools that an ended task, or any task below it, may have called. Each appears once."""
        tools = list_sent_tools(events)
        for child in children:
            grandchildren = []
            if any(member.path.startswith(f"{child.path}/") for member in self.instance.members):
                grandchildren = self.tasks.find_children(self.instance, child)
            tools += self._list_tools(self.tasks.events(child.key), grandchildren)
        return list(dict.fromkeys(tools))


def _warn_of_effects(failure: TaskFailure, tools: Sequence[str]) -> TaskFailure:
    hint = _CHECK_FIRST
    if failure.reason in _REASONS_WITH_CURES and failure.hint:
        hint += f"; {failure.hint}"
    return replace(failure, message=f"{failure.message}; {_describe_effects(tools)}", hint=hint)


def _describe_effects(tools: Sequence[str]) -> str:
    # An actor can run any image, so it can report any number of names, of any length.
    names = ", ".join(f"`{name[:_MAX_NAME_LENGTH]}`" for name in tools[:_MAX_NAMES])
    if len(tools) > _MAX_NAMES:
        names += f" and {len(tools) - _MAX_NAMES} more"
    return f"calls to these tools may have taken effect: {names}"
