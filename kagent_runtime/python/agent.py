"""Run an agent and its Shared sub-agents: call the model, run its tool calls and save each step."""

from __future__ import annotations

import asyncio
import copy
from collections.abc import Mapping
from functools import cache, cached_property
from importlib import import_module
from pathlib import Path
from typing import Any

from pydantic_ai import exceptions
from pydantic_ai.messages import ModelResponse, TextPart, ToolCallPart
from pydantic_ai.models import Model, ModelRequestParameters
from pydantic_ai.output import OutputObjectDefinition
from pydantic_ai.tools import ToolDefinition

from kagent_runtime.approvals import Decision
from kagent_runtime.config import AgentConfig, Compaction, OutputConfig
from kagent_runtime.engine import ApprovalRequiredError, Progress, Turn, TurnError, history_path
from kagent_runtime.providers import REJECTED_INPUT, model_error
from kagent_runtime.python.compaction import Compactor
from kagent_runtime.python.history import History, Outcome, read_arguments, record_partial_reply
from kagent_runtime.python.models import create_model, import_provider
from kagent_runtime.python.requests import ModelCaller
from kagent_runtime.replay import PastTurn
from kagent_runtime.toolbox import Toolbox
from kagent_runtime.tools import AgentTool, ToolError, shared_tool
from kagent_runtime.tracing import span


class PythonEngine:
    """Answers messages for a `python` Harness by calling the agent's model and tools through pydantic-ai."""

    def __init__(self, config: AgentConfig) -> None:
        self.skills = config.skill_names()
        self._main = _Agent(config, "", Toolbox(config), config.compaction)

    async def run(self, turn: Turn) -> None:
        """Answer a message."""
        progress = Progress(turn, list(turn.decisions))
        reply = await self._main.answer(turn.text, progress)
        if output := self._main.config.output:
            from kagent_runtime.output import write_output

            await write_output(reply, output, turn, lambda text: self._main.answer(text, progress))

    def restore(self, past: PastTurn, directory: Path) -> None:
        """Append a lost turn to the saved conversation."""
        self._main.restore(past, directory)


class _Agent:
    """An agent with its own conversation.

    If this agent is a Shared sub-agent, `binding` is its name. For the sandbox's top agent, it is empty.
    """

    def __init__(self, config: AgentConfig, binding: str, toolbox: Toolbox, compaction: Compaction) -> None:
        self.config = config
        self.binding = binding
        self.compaction = compaction
        self.read_history = cache(History.read)  # Only this object writes the file.
        self._toolbox = toolbox
        self._children = [_Agent(child, child.name, toolbox, compaction) for child in config.sub_agents]
        self._busy = asyncio.Lock()  # a model can call one Shared agent twice in parallel
        import_provider(config.model)
        import_provider(compaction.model or config.model)
        if config.output:
            import_module("kagent_runtime.output")

    @cached_property
    def model(self) -> Model:
        return create_model(self.config.model, stream=self.config.stream)

    @cached_property
    def summarizer(self) -> Model:
        config = self.compaction.model
        return create_model(config, stream=self.config.stream) if config else self.model

    async def answer(self, prompt: str, progress: Progress) -> str:
        """Answer `prompt`, or resume after the user approved or denied tool calls. Return the reply."""
        async with self._busy:
            if self.binding and any(self.includes(call.agent) for call in progress.waiting):
                raise ToolError("The agent is busy with another call. Call it again afterwards.")
            children = [child.as_tool(progress) for child in self._children]
            with span("invoke_agent", self.config.name):
                tools, notes = await self._toolbox.open(self.config, children, progress)
                return await _Conversation(self, tools, notes, progress).run(prompt)

    def restore(self, past: PastTurn, directory: Path) -> None:
        for child in self._children:
            child.restore(past, directory)
        if past.agent == self.binding:
            path = history_path(directory, self.binding)
            history = self.read_history(path)
            history.add_past_turn(past)
            history.write(path)

    def includes(self, binding: str) -> bool:
        """Return whether the name `binding` refers to this agent or one of its sub-agents."""
        return binding == self.binding or any(child.includes(binding) for child in self._children)

    def as_tool(self, progress: Progress) -> AgentTool:
        return shared_tool(self.config, lambda task: self.answer(task, progress))


class _Conversation:
    """The work that one agent does to answer one message."""

    def __init__(self, agent: _Agent, tools: Mapping[str, AgentTool], notes: str, progress: Progress) -> None:
        self._agent, self._tools, self._progress = agent, tools, progress
        self._path = history_path(progress.turn.directory, agent.binding)
        self._history = agent.read_history(self._path)
        self._caller = ModelCaller(agent.model, agent.config.stream, progress.turn, self._show)
        summarizer = ModelCaller(agent.summarizer, agent.config.stream, progress.turn)
        self._compactor = Compactor(agent.compaction, summarizer)
        self._instructions = f"{agent.config.instruction}\n\n{notes}" if notes else agent.config.instruction
        self._parameters = _build_parameters(agent.model, tools, agent.config.output, progress.turn)

    async def run(self, prompt: str) -> str:
        history, progress = self._history, self._progress
        has_worked = any(self._agent.includes(each.call.agent) for each in progress.decisions)
        if has_worked:
            await self._run_calls()
        else:
            history.add_prompt(prompt)
            history.write(self._path)
        reply = ""
        while True:
            progress.count_request()
            response = await self._respond()
            reply = response.text or reply
            if response.tool_calls:
                await self._run_calls()
                has_worked = True
            elif has_worked or reply.strip():
                return reply
            else:
                raise self._error("MODEL_RESPONSE_INVALID", "it has no text or tool calls")

    async def _respond(self) -> ModelResponse:
        """Get and save the model's next response. If it is cut off, save its text and raise TurnError."""
        history = self._history
        try:
            await self._compactor.compact_if_due(history)
            response = await self._send()
            if reason := {"length": "MODEL_OUTPUT_LIMIT", "content_filter": "MODEL_REPLY_FILTERED"}.get(
                response.finish_reason or ""
            ):
                raise self._error(reason)
        except (TurnError, asyncio.CancelledError) as error:
            if self._caller.text:  # The next message often refers to it: "Shorter, please."
                history.add_response(ModelResponse([TextPart(self._caller.text)]))
            elif isinstance(error, TurnError) and error.failure.reason in REJECTED_INPUT:
                history.withdraw_input()
                history.rejected = True
            raise
        else:
            history.add_response(response)
            return response
        finally:
            self._caller.text = ""
            history.write(self._path)

    async def _send(self) -> ModelResponse:
        """Send the conversation, shortening it if it is too large. Save the shorter copy only if accepted.

        Providers report an oversized request in many ways, so a second consecutive rejection of any kind is
        also treated as a size error.
        """
        history = candidate = self._history
        first_error = None
        while True:
            try:
                request = candidate.build_request(self._instructions)
                response = await self._caller.send(request, self._parameters)
                break
            except TurnError as error:
                reason, first_error = error.failure.reason, first_error or error
                again = reason == "MODEL_REQUEST_REJECTED" and history.rejected
                if self._caller.text or not (reason == "MODEL_CONTEXT_EXCEEDED" or again):
                    raise
                if (smaller := await self._compactor.shrink(candidate)) is None:
                    raise first_error from None
                candidate = smaller
        if candidate is not history:
            history.messages, history.summary = candidate.messages, candidate.summary
            self._progress.turn.notify("the conversation was shortened to fit the model's context window")
        history.rejected = False
        return response

    def _show(self, text: str) -> None:
        """Append text to the reply that the user sees, with a blank line between responses.

        Text from sub-agents is not shown. An answer with an output schema is shown only after validation.
        """
        if text and not self._agent.binding and self._agent.config.output is None:
            record_partial_reply(self._path, text)
            is_new = self._progress.has_text and not self._caller.text
            self._progress.turn.write(f"\n\n{text}" if is_new else text)
            self._progress.has_text = True

    async def _run_calls(self) -> None:
        """Run the pending tool calls in parallel. Raise ApprovalRequiredError if any still needs approval."""
        history, progress = self._history, self._progress
        decisions = {each.call.call_id: each for each in progress.take_decisions(self._agent.binding)}
        if history.paused:  # If we crash after this write, the calls may or may not have run.
            history.paused = []
            history.write(self._path)
        async with asyncio.TaskGroup() as group:
            for call in history.open_calls():
                group.create_task(self._run_call(call, decisions.get(call.tool_call_id)))
        if waiting := history.open_calls():
            history.paused = [call.tool_call_id for call in waiting]
            history.write(self._path)
            raise ApprovalRequiredError(progress.waiting)

    async def _run_call(self, call: ToolCallPart, decision: Decision | None) -> None:
        """Run one tool call and save its result immediately. Save nothing if the call needs approval."""
        tool, arguments = self._tools.get(call.tool_name), read_arguments(call)
        outcome: Outcome = "failed"
        if decision and not decision.approved:
            text, outcome = decision.denial, "denied"
        elif tool is None:
            text = f"There is no tool named `{call.tool_name}`. Available tools: {', '.join(self._tools)}"
        elif arguments is None:
            text = "The arguments must be a valid JSON object."
        else:
            try:
                binding = self._agent.binding
                text = await tool.invoke(call.tool_call_id, arguments, self._progress, binding, decision)
                outcome = "success"
            except ToolError as error:
                text = error.message
            except ApprovalRequiredError:
                return
        self._history.add_result(call, text, outcome)
        self._history.write(self._path)

    def _error(self, reason: str, detail: str = "") -> TurnError:
        model = self._caller.model
        return model_error(reason, model.model_name, model.base_url or "", 0, detail)


def _build_parameters(
    model: Model, tools: Mapping[str, AgentTool], output: OutputConfig | None, turn: Turn
) -> ModelRequestParameters:
    """Build a request's tool list and output schema. Omit tools whose schemas the provider cannot use."""
    parameters = ModelRequestParameters()
    for name, tool in tools.items():
        # In strict mode, a provider would allow no keys in a free-form object.
        definition = ToolDefinition(
            name=name, description=tool.description, parameters_json_schema=tool.schema, strict=False
        )
        try:
            if tool.kind == "tool":
                model.customize_request_parameters(ModelRequestParameters(function_tools=[definition]))
            parameters.function_tools.append(definition)
        except (exceptions.UserError, LookupError, TypeError, AttributeError, RecursionError):
            turn.notify(f"the tool `{tool.name}` is left out, because the model cannot use its input schema")
    if output is not None:
        # Anthropic's native structured output forces objects with arbitrary keys to be empty.
        is_native = (
            model.profile.get("supports_json_schema_output")
            and not _has_map(output.json_schema)
            and (not tools or model.profile.get("google_supports_tool_combination", True))
        )
        parameters.output_mode = "native" if is_native else "prompted"
        parameters.output_object = OutputObjectDefinition(
            copy.deepcopy(output.json_schema), name="answer", strict=output.strict or None
        )
    return parameters


def _has_map(schema: dict[str, Any]) -> bool:
    """Return whether a schema contains an object with arbitrary keys, such as a set of labels."""
    lists_no_keys = "object" in schema.get("type", ()) and not schema.get("properties")
    if schema.get("additionalProperties", lists_no_keys) is not False:
        return True
    children = [*schema.get("properties", {}).values(), *schema.get("$defs", {}).values()]
    children += [*schema.get("anyOf", ()), schema.get("items")]
    return any(_has_map(child) for child in children if isinstance(child, dict))
