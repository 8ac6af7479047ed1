import asyncio
import json
import os
import sys

import httpx
from a2a.client import ClientConfig
from strands.agent.a2a_agent import A2AAgent


async def main():
    http = httpx.AsyncClient(headers={"Authorization": f"Bearer {os.environ['AGENT_TOKEN']}"}, timeout=120)
    agent, replies = A2AAgent(os.environ["AGENT_URL"], client_config=ClientConfig(httpx_client=http)), []
    for text in sys.argv[1:]:
        result = await agent.invoke_async(text)
        replies.append("\n".join(block["text"] for block in result.message["content"]))
    print(json.dumps(replies))


asyncio.run(main())
