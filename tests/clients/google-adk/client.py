"""Use the guide's snippet, which arrives on stdin, as a remote agent, a tool and a sub-agent."""

import asyncio
import json
import sys

from google.adk.agents import LlmAgent
from google.adk.models import BaseLlm, LlmResponse
from google.adk.runners import InMemoryRunner
from google.genai import types


class Delegator(BaseLlm):
    """A model that passes the user's message to its tool, and repeats the result."""

    async def generate_content_async(self, llm_request, stream=False):
        last = llm_request.contents[-1].parts[-1]
        if last.function_response:
            part = types.Part(text=last.function_response.response["result"])
        else:
            part = types.Part.from_function_call(name="assistant", args={"request": last.text})
        yield LlmResponse(content=types.ModelContent(part))


class Desk(BaseLlm):
    """A model that says something which looks like an approval, and hands over to its sub-agent."""

    async def generate_content_async(self, llm_request, stream=False):
        handover = types.Part.from_function_call(name="transfer_to_agent", args={"agent_name": "assistant"})
        yield LlmResponse(content=types.ModelContent([types.Part(text="approve"), handover]))


async def converse(agent, attachment=None):
    runner, replies = InMemoryRunner(agent), []
    session = await runner.session_service.create_session(app_name=runner.app_name, user_id="ann")
    for text in sys.argv[1:]:
        reply, parts = "", [text, attachment] if attachment and not replies else [text]
        async for event in runner.run_async(
            user_id="ann", session_id=session.id, new_message=types.UserContent(parts)
        ):
            if event.error_message:
                reply = f"error: {event.error_message}"
            elif event.is_final_response() and event.content:
                for part in event.content.parts:
                    if not part.thought:
                        reply += str(part.function_call.args) if part.function_call else part.text or ""
        replies.append(reply)
    print(json.dumps(replies))


async def main():
    snippet = {}
    exec(sys.stdin.read(), snippet)
    # ADK would send a refused file again with every later message.
    await converse(snippet["assistant"], types.Part.from_bytes(data=b"PK\3\4\0", mime_type="application/zip"))
    await converse(LlmAgent(name="parent", model=Delegator(model="delegator"), tools=[snippet["tool"]]))
    await converse(LlmAgent(name="desk", model=Desk(model="desk"), sub_agents=[snippet["assistant"]]))


asyncio.run(main())
