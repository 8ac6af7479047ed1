"""Run an agent and its Shared sub-agents, each in its own Claude Code or Codex process."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from typing import Final

from kagent_runtime.config import AgentConfig
from kagent_runtime.engine import Progress, Turn
from kagent_runtime.output import write_output
from kagent_runtime.replay import PastTurn
from kagent_runtime.sdk.session import Session
from kagent_runtime.toolbox import Toolbox
from kagent_runtime.tools import AgentTool, ToolError, shared_tool
from kagent_runtime.tracing import span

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
        self._toolbox = Toolbox(config)

    async def run(self, turn: Turn) -> None:
        """Answer a message."""
        progress = Progress(turn, list(turn.decisions))
        reply = await self._answer(self._config, "", turn.text, progress)
        if output := self._config.output:
            await write_output(
                reply, output, turn, lambda text: self._answer(self._config, "", text, progress)
            )

    def restore(self, past: PastTurn, directory: Path) -> None:
        """Append a lost turn to the saved conversation."""
        if not past.agent or any(member.name == past.agent for member in self._config.members()):
            self._session_type.restore(past, directory)

    async def _answer(self, config: AgentConfig, binding: str, prompt: str, progress: Progress) -> str:
        """Send `prompt` to an agent, or resume the agent if the user approved or denied its tool calls."""
        busy = asyncio.Lock()  # Shared agents take turns, because each CLI process needs up to 250 MB
        children = [self._shared_tool(child, progress, busy) for child in config.sub_agents]
        with span("invoke_agent", config.name):
            tools, notes = await self._toolbox.open(config, children, progress)
            if notes:
                config = config.model_copy(update={"instruction": f"{config.instruction}\n\n{notes}"})
            session = self._session_type(config, binding, tools, progress)
            own = progress.take_decisions(binding)
            if own or (progress.decisions and not binding):
                return await session.resume(own)
            return await session.answer(prompt)

    def _shared_tool(self, child: AgentConfig, progress: Progress, busy: asyncio.Lock) -> AgentTool:
        async def answer(task: str) -> str:
            async with busy:
                if any(each.agent == child.name for each in progress.waiting):
                    raise ToolError("The agent is busy with another call. Call it again afterwards.")
                return await self._answer(child, child.name, task, progress)

        return shared_tool(child, answer)
