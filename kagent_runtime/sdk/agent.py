"""Run an agent and its Shared sub-agents, each in its own Claude Code or Codex process."""

from __future__ import annotations

import asyncio
import contextlib
import json
from typing import Any, Final

from kagent_runtime.config import AgentConfig
from kagent_runtime.engine import Progress, Turn
from kagent_runtime.mcp import open_tools
from kagent_runtime.output import mismatch_error, serialize_output
from kagent_runtime.sdk.session import Session
from kagent_runtime.tools import TASK_SCHEMA, AgentTool, ToolError, skill_tool, task_argument

_OUTPUT_RETRIES: Final = 3
_OUTPUT_PROMPT: Final = "Give your final answer as JSON that matches this schema, with no other text:"


class SdkEngine:
    """Answers messages for a `claude` or `codex` Harness. `session_type` selects the CLI."""

    def __init__(self, config: AgentConfig, session_type: type[Session]) -> None:
        self.skills = config.skill_names()
        if config.output:
            instruction = f"{config.instruction}\n\n{_OUTPUT_PROMPT}\n{json.dumps(config.output.json_schema)}"
            config = config.model_copy(update={"instruction": instruction})
        self._config = config
        self._session_type = session_type

    async def run(self, turn: Turn) -> None:
        """Answer a message."""
        progress = Progress(turn, list(turn.decisions))
        reply = await self._answer(self._config, "", turn.text, progress)
        if self._config.output:
            reply = await self._validate(reply, self._config.output.json_schema, progress)
            turn.media_type = "application/json"
            turn.write(reply)

    async def _answer(self, config: AgentConfig, binding: str, prompt: str, progress: Progress) -> str:
        """Send `prompt` to an agent, or resume the agent if the user has decided on its tool calls."""
        busy = asyncio.Lock()  # Shared agents take turns, because each CLI process needs up to 250 MB
        tools = [self._shared_tool(child, progress, busy) for child in config.sub_agents]
        if skills := config.agent_plugins.skills:
            tools.append(skill_tool(skills, progress.turn.directory))
        async with contextlib.AsyncExitStack() as stack:
            tools += await open_tools(config, progress.turn, stack)
            session = self._session_type(config, binding, tools, progress)
            own = [each for each in progress.decisions if each.call.agent == binding]
            progress.decisions = [each for each in progress.decisions if each not in own]
            if own or (progress.decisions and not binding):
                return await session.resume(own)
            return await session.answer(prompt)

    def _shared_tool(self, child: AgentConfig, progress: Progress, busy: asyncio.Lock) -> AgentTool:
        async def call(arguments: dict[str, Any]) -> str:
            async with busy:
                if any(each.agent == child.name for each in progress.waiting):
                    raise ToolError("The agent is busy with another call. Call it again afterwards.")
                return await self._answer(child, child.name, task_argument(arguments), progress)

        return AgentTool("shared", child.name, child.description, TASK_SCHEMA, call)

    async def _validate(self, reply: str, schema: dict[str, Any], progress: Progress) -> str:
        """Return the reply as JSON that matches `schema`, asking the model to correct it if necessary."""
        retries = 0
        while True:
            try:
                return serialize_output(json.loads(reply.strip().removeprefix("```json").strip("`")), schema)
            except ValueError as error:
                problem = "it is not JSON" if isinstance(error, json.JSONDecodeError) else str(error)
            if (retries := retries + 1) > _OUTPUT_RETRIES:
                raise mismatch_error(problem)
            correction = f"Your answer does not match the schema: {problem}. Answer again."
            reply = await self._answer(self._config, "", correction, progress)
