"""Hold a conversation without streaming, and one with it."""

import asyncio
import json
import os
import sys

import httpx
from agent_framework.a2a import A2AAgent


async def main():
    http = httpx.AsyncClient(headers={"Authorization": f"Bearer {os.environ['AGENT_TOKEN']}"}, timeout=120)
    agent = A2AAgent(url=os.environ["AGENT_URL"], http_client=http)
    for stream in False, True:
        session, replies = agent.create_session(), []
        for text in sys.argv[1:]:
            running = agent.run(text, session=session, stream=stream)
            response = await (running.get_final_response() if stream else running)
            replies.append(response.text)
        print(json.dumps(replies))


asyncio.run(main())
