"""Check that what an actor sends for a task can be stored, and read back at a bounded cost."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from a2a.types.a2a_pb2 import StreamResponse, Task, TaskArtifactUpdateEvent
from google.protobuf import json_format
from google.protobuf.message import DecodeError

from kagent_runtime.protocol import TASK_METADATA_KEYS, TaskFailure
from kagent_runtime.protocol.values import MAX_TASK_VALUES, count_values

TOO_LARGE: Final = TaskFailure(
    "OUTPUT_TOO_LARGE", "the agent's output exceeds the limit for one task", "ask for a shorter answer"
)
MALFORMED: Final = TaskFailure(
    "SANDBOX_PROTOCOL_ERROR",
    "the agent's runtime sent an event that is malformed, contains NaN or infinity, or is nested too deeply",
    "check the agent's log, then send the message again",
)


def is_encodable(event: StreamResponse) -> bool:
    """Return whether an event can be read back, and sent as JSON.

    protobuf writes values for which neither works. One such stored event would break every list of tasks.
    """
    try:
        json_format.MessageToDict(StreamResponse.FromString(event.SerializeToString()))
    except (DecodeError, json_format.Error, ValueError):
        return False
    return True


class OutputBudget:
    """Limits the bytes in all events of a task, and the values in the Task that they add up to."""

    def __init__(self, stored_events: Sequence[bytes], task: Task, max_bytes: int) -> None:
        self._free_bytes = max_bytes - sum(map(len, stored_events[1:]))
        self._values = count_values(task)
        # The values in each piece of the Task that a later event can replace.
        self._pieces: dict[tuple[str, str], int] = {}

    def add(self, event: StreamResponse) -> TaskFailure | None:
        """Count an event. Return why it must not be stored, or None."""
        self._free_bytes -= event.ByteSize()
        if self._free_bytes < 0:
            return TOO_LARGE
        if event.HasField("artifact_update"):
            update = event.artifact_update
            piece = "artifact", update.artifact.artifact_id
            if piece in self._pieces and _only_appends_text(update):
                return None  # Most events are such, and they add no value to the Task.
            kept = self._pieces.get(piece, 0) if update.append else 0
            self._replace(piece, kept + 1 + count_values(update.artifact))
        elif event.HasField("task"):
            self._values, self._pieces = count_values(event), {}
        else:
            self._replace(("status", ""), count_values(event.status_update.status))
            metadata = event.status_update.metadata.fields
            for key in filter(metadata.__contains__, TASK_METADATA_KEYS):
                self._replace(("metadata", key), count_values(metadata[key]))
        if self._values > MAX_TASK_VALUES:
            return TOO_LARGE
        return None if is_encodable(event) else MALFORMED

    def _replace(self, piece: tuple[str, str], values: int) -> None:
        self._values += values - self._pieces.get(piece, 0)
        self._pieces[piece] = values


def _only_appends_text(update: TaskArtifactUpdateEvent) -> bool:
    parts = update.artifact.parts
    return update.append and len(parts) == 1 and parts[0].HasField("text")
