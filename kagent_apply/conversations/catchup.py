"""Bring an actor the turns that it lost. See "Catching up" in docs/design/conversations.md."""

from __future__ import annotations

import asyncio
from contextlib import aclosing

from a2a.types.a2a_pb2 import TASK_STATE_COMPLETED, StreamResponse, Task
from grpc import StatusCode
from grpc.aio import AioRpcError

from kagent_apply.model.instance import Instance
from kagent_apply.store.tasks import StoredTask, TaskStore
from kagent_runtime.protocol import NUMBER_KEY, ActorClient, is_outcome_unknown
from kagent_runtime.protocol.attachments import attach_files, has_detached_files


async def restore_turns(
    client: ActorClient, tasks: TaskStore, instance: Instance, newest: StoredTask | None
) -> None:
    """Upload the finished tasks up to `newest` that an actor lacks.

    The actor is asked before every message, because Substrate can roll it back without reporting a crash.

    Raises:
        AioRpcError: A call failed. The code is UNIMPLEMENTED if the runtime cannot catch up.
    """
    missing, task = [], newest
    if task is None:  # Notice a dead runtime now, while the message can still be sent to its successor.
        await client.count_events("")
    while task is not None:
        result = Task.FromString(task.result or b"")
        expected = result.metadata.fields[NUMBER_KEY].number_value
        if result.status.state != TASK_STATE_COMPLETED and not is_outcome_unknown(result.status):
            expected -= 1  # The server can cancel or fail a task without telling the actor.
        if await client.count_events(task.id) >= expected:
            break  # The actor caught up before it ran this task, so it has the earlier ones too.
        if expected > 1:  # Otherwise the actor never responded.
            missing.append(task)
        task = await asyncio.to_thread(tasks.find_previous, instance.id, task)
    for task in reversed(missing):
        events = await asyncio.to_thread(read_with_files, tasks, task.key)
        if instance.member(task.path).source:
            # The actor reports the loss of its own conversation's turns. A fork's snapshot should have had
            # the inherited ones, so they count too.
            first = StreamResponse.FromString(events[0])
            first.task.context_id = instance.id
            events[0] = first.SerializeToString()
        await client.restore(events)


def read_with_files(tasks: TaskStore, key: int) -> list[bytes]:
    """Return a task's events as an actor needs them: the first has the message's images and PDFs."""
    events = tasks.events(key)
    first = StreamResponse.FromString(events[0])
    if has_detached_files(first.task.history[0]):
        attach_files(first.task.history[0], tasks.files(key))
        events[0] = first.SerializeToString()
    return events


async def mark_lost_turns(
    client: ActorClient, tasks: TaskStore, instance_id: str, newest: StoredTask | None
) -> int:
    """Flag the tasks that a runtime which cannot catch up forgot in a crash, and return their number."""
    count, task = 0, newest
    while task is not None:
        if task.dispatched and not task.lost:
            if await _remembers(client, task.id):
                break
            await asyncio.to_thread(tasks.mark_lost, task.key)
            count += 1
        task = await asyncio.to_thread(tasks.find_previous, instance_id, task)
    return count


async def _remembers(client: ActorClient, task_id: str) -> bool:
    try:
        async with aclosing(client.subscribe(task_id)) as stream:
            await anext(stream, None)
    except AioRpcError as error:
        if error.code() is StatusCode.UNAVAILABLE:
            raise
        return error.code() is not StatusCode.NOT_FOUND  # Runtimes may refuse to stream a finished task.
    return True
