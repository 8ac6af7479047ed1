"""Provide the message that a task has to deliver, without keeping a large one in memory.

A task can wait a long time for a worker, and many tasks can wait at once. Images, PDFs and long texts
therefore stay in the store, and are read only when they are about to be sent.
"""

from __future__ import annotations

import asyncio
import copy
from collections.abc import Sequence

from a2a.types.a2a_pb2 import Message, Part, Task

from kagent_apply.conversations.feeds import MAX_KEPT_BYTES
from kagent_apply.conversations.log import build_task
from kagent_apply.store.tasks import TaskStore
from kagent_runtime.protocol import approvals
from kagent_runtime.protocol.attachments import attach_files, has_detached_files, list_omissions


class PendingMessage:
    """The latest message of the task that is stored under `key`, as of its first `event_count` events.

    Attributes:
        is_answer: Whether the message answers a question of the agent, instead of starting the task.
        omissions: A notice for each attachment that was left out of the task's messages.
    """

    def __init__(self, tasks: TaskStore, key: int, event_count: int, history: Sequence[Message]) -> None:
        self._tasks, self._key, self._event_count = tasks, key, event_count
        self.is_answer = len(history) > 1
        self.omissions = [notice for message in history for notice in list_omissions(message)]
        copied = Task(history=history)
        self._short_history = copied.history if copied.ByteSize() <= MAX_KEPT_BYTES else None

    async def read_history(self) -> Sequence[Message]:
        """Return the task's messages, which end with the one to deliver."""
        if self._short_history is not None:
            return self._short_history
        events = await asyncio.to_thread(self._tasks.events, self._key, 0, self._event_count)
        return (await asyncio.to_thread(build_task, events)).history

    async def build(self) -> Message:
        """Return the message for the actor, which must not take a parent agent's text for an approval."""
        history = await self.read_history()
        message = copy.deepcopy(history[-1])
        if has_detached_files(message):
            attach_files(message, await asyncio.to_thread(self._tasks.files, self._key))
        if self.is_answer and approvals.requested_calls(history[-2]):
            # A message needs a part, even if its decisions are all in its metadata.
            parts = approvals.users_parts(history[-1]) or [Part(text="See the attached decisions.")]
            del message.parts[:]
            message.parts.extend(parts)
        return message
