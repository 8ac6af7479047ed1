"""Hold a conversation without streaming, and one with it. Also get, resubscribe to and cancel tasks."""

import asyncio
import json
import os
import sys

import httpx
from a2a.client import ClientConfig, ClientFactory, create_text_message_object
from a2a.client.errors import A2AClientJSONRPCError
from a2a.types import TaskIdParams, TaskQueryParams, TaskState
from a2a.utils import get_artifact_text, get_message_text


async def send(client, text, context_id=None):
    message = create_text_message_object(content=text)
    message.context_id = context_id
    task, update = [event async for event in client.send_message(message)][-1]
    assert update is None or update.final
    assert (await client.get_task(TaskQueryParams(id=task.id))).status.state == task.status.state
    return task


async def main():
    http = httpx.AsyncClient(headers={"Authorization": f"Bearer {os.environ['AGENT_TOKEN']}"}, timeout=120)
    for streaming in False, True:
        client = await ClientFactory.connect(
            os.environ["AGENT_URL"], ClientConfig(streaming, httpx_client=http)
        )
        await client.get_card()
        replies, context_id = [], None
        for text in sys.argv[1:]:
            task = await send(client, text, context_id)
            context_id, question = task.context_id, task.status.message
            replies.append(get_message_text(question) if question else get_artifact_text(task.artifacts[0]))
        print(json.dumps(replies))

    waiting = TaskIdParams(id=(await send(client, "delete", context_id)).id)
    async for task, update in client.resubscribe(waiting):
        if update is None:
            await client.cancel_task(TaskIdParams(id=task.id))
    assert task.status.state == TaskState.canceled
    (error,) = await asyncio.gather(send(client, " "), return_exceptions=True)
    assert isinstance(error, A2AClientJSONRPCError), error


asyncio.run(main())
