"""Run an agent and its Shared sub-agents with pydantic-ai, and save their conversations to disk."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterable, Sequence
from dataclasses import dataclass
from importlib import import_module
from pathlib import Path
from typing import Any, Final

import pydantic_ai
from pydantic import ValidationError
from pydantic_ai import Agent, UsageLimits, messages
from pydantic_ai.models import Model

from kagent_apply.runtime.engine import Turn, TurnError, root_cause, write_durably
from kagent_apply.runtime.python.config import AgentConfig
from kagent_apply.runtime.python.models import create_model, explain_error, import_provider
from kagent_apply.runtime.python.tools import TASK_SCHEMA, AgentTool, skill_tool, task_argument

MAX_MODEL_REQUESTS: Final = 50
"""The most model requests allowed for answering one message, including those of Shared sub-agents."""

_REJECTED_INPUT: Final = ("MODEL_CONTEXT_EXCEEDED", "MODEL_REQUEST_REJECTED")


class PythonEngine:
    """Answers messages for a `python` Harness by calling the agent's model and tools through pydantic-ai."""

    def __init__(self, config: AgentConfig) -> None:
        pydantic_ai.BANNER_ENABLED = False
        self.skills = {
            skill.digest: skill.name for member in config.members() for skill in member.agent_plugins.skills
        }
        self._main = _Agent(config, binding="")

    async def run(self, turn: Turn) -> None:
        """Answer a message."""
        await self._main.answer(turn.text, _Progress(turn))


@dataclass(slots=True)
class _Progress:
    """The state that an agent and its Shared sub-agents have in common while they answer one message."""

    turn: Turn
    requests: int = 0
    has_text: bool = False

    def count_request(self) -> None:
        self.requests += 1
        if self.requests > MAX_MODEL_REQUESTS:
            raise TurnError(
                "TOOL_LOOP_LIMIT",
                f"the agent was still calling tools after the limit of {MAX_MODEL_REQUESTS} model requests",
                "ask the agent to continue, or check its prompt and tools for a loop",
            )


class _Agent:
    """An agent with its own message history.

    `binding` is a Shared sub-agent's name, and is empty for the actor's top-level agent.
    """

    def __init__(self, config: AgentConfig, binding: str) -> None:
        self._config = config
        self._binding = binding
        self._children = [_Agent(child, child.name) for child in config.sub_agents]
        self._model: Model | None = None
        self._busy = asyncio.Lock()  # a model can call one Shared agent twice in parallel
        self._uses_mcp = bool(config.http_tools or config.sse_tools)
        import_provider(config.model)
        if self._uses_mcp:
            import_module("kagent_apply.runtime.python.mcp")

    async def answer(self, prompt: str, progress: _Progress) -> str:
        model = self._model = self._model or create_model(self._config.model)
        name = f"shared/{self._binding}.json" if self._binding else "main.json"
        history = _History(progress.turn.directory / "history" / name)
        async with self._busy, contextlib.AsyncExitStack() as stack:
            tools = [tool.bind(progress.turn, self._binding) for tool in await self._tools(progress, stack)]
            agent = Agent(
                model, name=self._config.name, instructions=self._config.instruction, tools=tools, retries=3
            )
            try:
                return await self._converse(agent, prompt, history, progress)
            except Exception as error:
                if isinstance(root_cause(error), TurnError | OSError):
                    raise
                explained = explain_error(root_cause(error), model)
                if explained.failure.reason in _REJECTED_INPUT:
                    history.drop_unanswered()
                raise explained from None

    async def _converse(
        self, agent: Agent[None, str], prompt: str, history: _History, progress: _Progress
    ) -> str:
        """Run the model and its tools, saving the conversation before and after each round of tool calls.

        `prompt` is saved only after the model has responded. If a prompt that the provider rejects were
        saved, it would be sent again as history and make every later turn fail.
        """
        responded = False
        async with agent.iter(
            prompt, message_history=history.load(), usage_limits=UsageLimits(request_limit=None)
        ) as run:
            async for node in run:
                if Agent.is_model_request_node(node):
                    if responded:
                        history.save([*run.all_messages(), node.request])
                    progress.count_request()
                    async with node.stream(run.ctx) as events:
                        try:
                            await self._forward_text(events, progress)
                        except asyncio.CancelledError:
                            # The next message often refers to the interrupted reply: "Shorter, please."
                            if text := (events.response.text or "").strip():
                                partial = messages.ModelResponse([messages.TextPart(text)])
                                history.save([*run.all_messages(), partial])
                            raise
                elif Agent.is_call_tools_node(node) and node.model_response.parts:
                    responded = True
                    history.save(run.all_messages())
        assert run.result is not None
        return run.result.output

    async def _forward_text(self, events: AsyncIterable[object], progress: _Progress) -> None:
        """Append the model's streamed text to the reply that the user sees.

        A blank line separates successive model responses. Text from Shared sub-agents is not shown.
        """
        separator = "\n\n" if progress.has_text else ""
        async for event in events:
            match event:
                case (
                    messages.PartStartEvent(part=messages.TextPart(content=text))
                    | messages.PartDeltaEvent(delta=messages.TextPartDelta(content_delta=text))
                ) if text and not self._binding:
                    progress.turn.write(separator + text)
                    separator, progress.has_text = "", True

    async def _tools(self, progress: _Progress, stack: contextlib.AsyncExitStack) -> list[AgentTool]:
        tools = [child.as_tool(progress) for child in self._children]
        if skills := self._config.agent_plugins.skills:
            tools.append(skill_tool(skills, progress.turn.directory))
        if self._uses_mcp:
            from kagent_apply.runtime.python.mcp import open_tools

            tools += await open_tools(self._config, progress.turn, stack)
        return tools

    def as_tool(self, progress: _Progress) -> AgentTool:
        async def call(arguments: dict[str, Any]) -> str:
            return await self.answer(task_argument(arguments), progress)

        return AgentTool("shared", self._binding, self._config.description, TASK_SCHEMA, call)


@dataclass(frozen=True, slots=True)
class _History:
    """The messages that one agent has exchanged with its model."""

    path: Path

    def load(self) -> list[messages.ModelMessage]:
        """Read the saved conversation from disk.

        A tool call that has no result, for example after a crash, is marked as interrupted and is not run
        again.
        """
        return messages.repair_messages(self._read())

    def save(self, history: Sequence[messages.ModelMessage]) -> None:
        write_durably(self.path, messages.ModelMessagesTypeAdapter.dump_json(list(history)))

    def drop_unanswered(self) -> None:
        """Remove tool results from the end of the saved conversation after the provider rejected them.

        For example, a result that exceeds the context window would otherwise make every later turn fail too.
        """
        history = self._read()
        if history and isinstance(history[-1], messages.ModelRequest):
            self.save(history[:-1])

    def _read(self) -> list[messages.ModelMessage]:
        try:
            return messages.ModelMessagesTypeAdapter.validate_json(self.path.read_bytes())
        except FileNotFoundError:
            return []
        except ValidationError:
            raise TurnError(
                "STORAGE_FAILED", f"the history file {self.path.name} is corrupt", "create a new instance"
            ) from None
