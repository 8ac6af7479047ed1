"""Run an agent and its Shared sub-agents with pydantic-ai, and save their conversations to disk."""

from __future__ import annotations

import asyncio
import contextlib
import copy
from collections.abc import AsyncIterable, Sequence
from dataclasses import dataclass
from importlib import import_module
from pathlib import Path
from typing import Any

import pydantic_ai
from pydantic import ValidationError
from pydantic_ai import (
    Agent,
    DeferredToolRequests,
    DeferredToolResults,
    RunContext,
    Tool,
    UsageLimits,
    exceptions,
    messages,
)
from pydantic_ai.models import Model

from kagent_runtime.approvals import ToolCall
from kagent_runtime.config import AgentConfig, OutputConfig
from kagent_runtime.engine import (
    ApprovalRequiredError,
    Progress,
    Turn,
    TurnError,
    root_cause,
    write_durably,
)
from kagent_runtime.providers import REJECTED_INPUT
from kagent_runtime.python.models import create_model, explain_error, import_provider
from kagent_runtime.tools import (
    TASK_SCHEMA,
    AgentTool,
    ToolError,
    require_unique_names,
    skill_tool,
    task_argument,
)


class PythonEngine:
    """Answers messages for a `python` Harness by calling the agent's model and tools through pydantic-ai."""

    def __init__(self, config: AgentConfig) -> None:
        pydantic_ai.BANNER_ENABLED = False
        self.skills = config.skill_names()
        self._main = _Agent(config, binding="")
        self._replies_with_json = config.output is not None

    async def run(self, turn: Turn) -> None:
        """Answer a message."""
        reply = await self._main.answer(turn.text, Progress(turn, list(turn.decisions)))
        if self._replies_with_json:
            turn.media_type = "application/json"
            turn.write(reply)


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
        if config.output:
            import_module("kagent_runtime.output")
        if self._uses_mcp:
            import_module("kagent_runtime.mcp")

    async def answer(self, prompt: str, progress: Progress) -> str:
        model = self._model = self._model or create_model(self._config.model, stream=self._config.stream)
        name = f"shared/{self._binding}.json" if self._binding else "main.json"
        history = _History(progress.turn.directory / "history" / name)
        async with self._busy, contextlib.AsyncExitStack() as stack:
            if self._binding and any(map(self._made, progress.waiting)):
                raise ToolError("The agent is busy with another call. Call it again afterwards.")
            tools = [self._bind(tool, progress) for tool in await self._tools(progress, stack)]
            output = self._config.output
            agent: Agent[None, Any] = Agent(
                model,
                name=self._config.name,
                instructions=self._config.instruction,
                tools=tools,
                output_type=[_output_type(output, model, has_tools=bool(tools)), DeferredToolRequests],
                retries=3,
            )
            if output:
                agent.output_validator(lambda value: _validate_output(output, value))
            try:
                return await self._converse(agent, prompt, history, progress)
            except Exception as error:
                if isinstance(root_cause(error), TurnError | ApprovalRequiredError | OSError):
                    raise
                if self._config.output and isinstance(error, exceptions.OutputRetriesExceeded):
                    raise _invalid_output(error.__cause__) from None
                explained = explain_error(root_cause(error), model)
                if explained.failure.reason in REJECTED_INPUT:
                    history.drop_unanswered()
                raise explained from None

    async def _converse(
        self, agent: Agent[None, Any], prompt: str, history: _History, progress: Progress
    ) -> str:
        """Run the model and its tools, saving the conversation before and after each round of tool calls.

        `prompt` is saved only after the model has responded. If a prompt that the provider rejects were
        saved, it would be sent again as history and make every later turn fail.
        """
        decisions = self._take_decisions(history, progress)
        responded = decisions is not None
        async with agent.iter(
            None if responded else prompt,
            message_history=history.read() if responded else history.load(),
            deferred_tool_results=decisions,
            usage_limits=UsageLimits(request_limit=None),
        ) as run:
            async for node in run:
                if Agent.is_model_request_node(node):
                    if responded:
                        history.save([*run.all_messages(), node.request])
                    progress.count_request()
                    if not self._config.stream:
                        continue  # The next step of `run` sends the request and waits for the whole response.
                    async with node.stream(run.ctx) as events:
                        try:
                            await self._forward_text(events, progress)
                        except asyncio.CancelledError:
                            # The next message often refers to the interrupted reply: "Shorter, please."
                            if text := _join_surrogates(events.response.text or "").strip():
                                partial = messages.ModelResponse([messages.TextPart(text)])
                                history.save([*run.all_messages(), partial])
                            raise
                elif Agent.is_call_tools_node(node) and node.model_response.parts:
                    responded = True
                    _repair_text(node.model_response)
                    history.save(run.all_messages())
                    # After an approval, the run begins with a saved response that the user has already seen.
                    if not self._config.stream and run.usage.requests:
                        self._show_text(node.model_response.text or "", progress, is_first=True)
        assert run.result is not None
        if isinstance(run.result.output, DeferredToolRequests):
            history.save(run.result.all_messages())
            raise ApprovalRequiredError(progress.waiting)
        return str(run.result.output)

    async def _forward_text(self, events: AsyncIterable[object], progress: Progress) -> None:
        """Show the text of a streamed response as it arrives."""
        is_first = True
        async for event in events:
            match event:
                case (
                    messages.PartStartEvent(part=messages.TextPart(content=text))
                    | messages.PartDeltaEvent(delta=messages.TextPartDelta(content_delta=text))
                ) if text:
                    self._show_text(text, progress, is_first=is_first)
                    is_first = False

    def _show_text(self, text: str, progress: Progress, *, is_first: bool) -> None:
        """Append text to the reply that the user sees. `is_first` is true if it begins a model response.

        A blank line separates successive model responses. Text from Shared sub-agents is not shown, and an
        answer that must match a schema is held back until it has been validated.
        """
        if text and not self._binding and self._config.output is None:
            progress.turn.write(f"\n\n{text}" if is_first and progress.has_text else text)
            progress.has_text = True

    async def _tools(self, progress: Progress, stack: contextlib.AsyncExitStack) -> list[AgentTool]:
        tools = [child.as_tool(progress) for child in self._children]
        if skills := self._config.agent_plugins.skills:
            tools.append(skill_tool(skills, progress.turn.directory))
        if self._uses_mcp:
            from kagent_runtime.mcp import open_tools

            tools += await open_tools(self._config, progress.turn, stack)
        require_unique_names(tools)
        return tools

    def _bind(self, tool: AgentTool, progress: Progress) -> Tool[None]:
        """Wrap a tool for pydantic-ai, deferring the calls that need the user's approval."""

        async def call(context: RunContext[None], /, **arguments: Any) -> str:
            if tool.needs_approval and not context.tool_call_approved:
                progress.waiting.append(
                    ToolCall(context.tool_call_id or "", tool.name, arguments, self._binding)
                )
                raise exceptions.ApprovalRequired
            try:
                return await tool.invoke(arguments, progress.turn, self._binding)
            except ToolError as error:
                raise exceptions.ToolFailed(error.message) from None
            except ApprovalRequiredError:  # A Shared sub-agent has paused, so its caller must pause too.
                raise exceptions.ApprovalRequired from None

        return Tool.from_schema(call, tool.name, tool.description, tool.schema, takes_ctx=True)

    def _made(self, call: ToolCall) -> bool:
        """Return whether this agent or one of its Shared sub-agents made a tool call."""
        return call.agent == self._binding or any(child._made(call) for child in self._children)

    def _take_decisions(self, history: _History, progress: Progress) -> DeferredToolResults | None:
        """Return what to do with this agent's deferred tool calls, or None if it is starting a new turn."""
        if not any(self._made(decision.call) for decision in progress.decisions):
            return None
        results = DeferredToolResults()
        for call in history.unanswered_calls():
            if any(child._binding == call.tool_name for child in self._children):
                results.approvals[call.tool_call_id] = True  # The sub-agent then takes its own decisions.
        for decision in [each for each in progress.decisions if each.call.agent == self._binding]:
            progress.decisions.remove(decision)
            results.approvals[decision.call.call_id] = decision.approved or pydantic_ai.ToolDenied(
                decision.denial
            )
        return results

    def as_tool(self, progress: Progress) -> AgentTool:
        async def call(arguments: dict[str, Any]) -> str:
            return await self.answer(task_argument(arguments), progress)

        return AgentTool("shared", self._binding, self._config.description, TASK_SCHEMA, call)


def _repair_text(response: messages.ModelResponse) -> None:
    """Make a response valid UTF-8. Some servers split an emoji's two UTF-16 surrogates across chunks."""
    for part in response.parts:
        if isinstance(part, messages.TextPart | messages.ThinkingPart):
            part.content = _join_surrogates(part.content)
        elif isinstance(part, messages.ToolCallPart) and isinstance(part.args, str):
            part.args = _join_surrogates(part.args)


def _join_surrogates(text: str) -> str:
    return text.encode("utf-16-le", "surrogatepass").decode("utf-16-le", "replace")


def _output_type(output: OutputConfig | None, model: Model, *, has_tools: bool) -> Any:
    """Choose how to tell the model its output schema: in the provider's own field, or else in the prompt."""
    if output is None:
        return str
    schema = pydantic_ai.StructuredDict(copy.deepcopy(output.json_schema), name="answer", validate=False)
    if _has_map(output.json_schema):  # In Anthropic's own field, a map could only ever be empty.
        return pydantic_ai.PromptedOutput(schema)
    profile = model.profile
    if profile.get("supports_json_schema_output") and (
        not has_tools or profile.get("google_supports_tool_combination", True)
    ):
        return pydantic_ai.NativeOutput(schema, strict=output.strict or None)
    return pydantic_ai.PromptedOutput(schema)


def _has_map(schema: dict[str, Any]) -> bool:
    """Return whether a schema contains an object whose keys the model chooses, such as a set of labels."""
    lists_no_keys = "object" in schema.get("type", ()) and not schema.get("properties")
    if schema.get("additionalProperties", lists_no_keys) is not False:
        return True
    children = [*schema.get("properties", {}).values(), *schema.get("$defs", {}).values()]
    children += [*schema.get("anyOf", ()), schema.get("items")]
    return any(_has_map(child) for child in children if isinstance(child, dict))


def _validate_output(output: OutputConfig, value: object) -> str:
    from kagent_runtime.output import serialize_output

    try:
        return serialize_output(value, output.json_schema)
    except ValueError as error:
        raise exceptions.ModelRetry(str(error)) from None


def _invalid_output(cause: BaseException | None) -> TurnError:
    from kagent_runtime.output import mismatch_error

    while cause is not None and not isinstance(cause, exceptions.ModelRetry):
        cause = cause.__cause__
    problem = cause.message if cause else "it is not a JSON object"
    return mismatch_error(problem)


@dataclass(frozen=True, slots=True)
class _History:
    """The messages that one agent has exchanged with its model."""

    path: Path

    def load(self) -> list[messages.ModelMessage]:
        """Read the saved conversation from disk.

        A tool call that has no result, for example after a crash, is marked as interrupted and is not run
        again.
        """
        return messages.repair_messages(self.read())

    def save(self, history: Sequence[messages.ModelMessage]) -> None:
        write_durably(self.path, messages.ModelMessagesTypeAdapter.dump_json(list(history)))

    def drop_unanswered(self) -> None:
        """Remove tool results from the end of the saved conversation after the provider rejected them.

        For example, a result that exceeds the context window would otherwise make every later turn fail too.
        """
        history = self.read()
        if history and isinstance(history[-1], messages.ModelRequest):
            self.save(history[:-1])

    def unanswered_calls(self) -> list[messages.ToolCallPart]:
        """Return the tool calls in the model's last response that have no result yet."""
        calls: dict[str, messages.ToolCallPart] = {}
        for message in self.read():
            if isinstance(message, messages.ModelResponse):
                calls = {call.tool_call_id: call for call in message.tool_calls}
            else:
                for part in message.parts:
                    calls.pop(getattr(part, "tool_call_id", ""), None)
        return list(calls.values())

    def read(self) -> list[messages.ModelMessage]:
        try:
            return messages.ModelMessagesTypeAdapter.validate_json(self.path.read_bytes())
        except FileNotFoundError:
            return []
        except ValidationError:
            raise TurnError(
                "STORAGE_FAILED", f"the history file {self.path.name} is corrupt", "create a new instance"
            ) from None
