"""Adapt pydantic-ai's Chat Completions client to the servers that imitate OpenAI's API.

Gateways and self-hosted model servers offer the same API as OpenAI, but differ from it in details, such as
how they number streamed tool calls. The classes here override pydantic-ai's hooks to tolerate those
differences. `models.py` uses them for every provider that is called through Chat Completions.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from openai import omit
from openai.types.chat import ChatCompletion, ChatCompletionMessage
from openai.types.chat.chat_completion_chunk import ChatCompletionChunk, Choice, ChoiceDeltaToolCallFunction
from pydantic_ai.messages import ModelResponse, ModelResponseStreamEvent, ThinkingPart
from pydantic_ai.models.openai import OpenAIChatModel, OpenAIStreamedResponse
from pydantic_ai.profiles.openai import OpenAIModelProfile

from kagent_runtime.models.python.reasoning import MESSAGE_FIELD, GatewayReasoning, add_to_message

ChatCompletionChunk.model_rebuild()  # The SDK would otherwise build this schema during the first reply.


class _StreamedCall(NamedTuple):
    """A tool call whose pieces are arriving. `number` replaces the server's unreliable `index`."""

    number: int
    id: str
    name: str


@dataclass
class _Stream(OpenAIStreamedResponse):
    """Separates streamed tool calls by their IDs, because some servers omit `index` or always send 0."""

    _calls: dict[int, _StreamedCall] = field(default_factory=dict, init=False)
    """The latest tool call for each `index` value that the server has sent."""
    _count: int = field(default=0, init=False)
    _gateway_reasoning: GatewayReasoning = field(default_factory=GatewayReasoning, init=False)

    def __post_init__(self) -> None:
        # A chunk's usage covers the whole response so far. Some servers send it with every chunk.
        self._model_profile = {**self._model_profile, "openai_chat_streaming_repeats_usage_totals": True}

    def get(self) -> ModelResponse:
        response = super().get()
        response.parts = [*self._gateway_reasoning.parts(self.provider_name), *response.parts]
        return response

    def _map_thinking_delta(self, choice: Choice) -> Iterable[ModelResponseStreamEvent]:
        self._gateway_reasoning.add(choice.delta)
        return super()._map_thinking_delta(choice)

    def _map_tool_call_delta(self, choice: Choice) -> Iterable[ModelResponseStreamEvent]:
        for delta in choice.delta.tool_calls or ():
            # pydantic-ai would silently drop a call whose name is None. With an empty name, it is refused.
            delta.function = delta.function or ChoiceDeltaToolCallFunction()
            name = delta.function.name = delta.function.name or ""
            known = self._calls.get(delta.index)
            # A piece starts a new call if its index is new, or if it has a name and another ID.
            if known is None or (name and delta.id and delta.id != known.id):
                self._count += 1
                known = _StreamedCall(self._count, delta.id or "", name)
                self._calls[delta.index] = known
            else:
                delta.id = None
                # Some servers repeat the name in every piece, and pydantic-ai would join the repetitions.
                if name == known.name:
                    delta.function.name = None
            delta.index = known.number
        return super()._map_tool_call_delta(choice)


class ChatModel(OpenAIChatModel):
    """A client that tolerates the quirks of OpenAI-compatible servers, and returns their reasoning."""

    def __init__(self, name: str, *, profile: OpenAIModelProfile | None = None, **options: Any) -> None:
        # Many chat templates allow only one system message, so pydantic-ai's preamble must join the prompt.
        strict = OpenAIModelProfile(
            supports_inline_system_prompts=False, openai_chat_supports_multiple_system_messages=False
        )
        super().__init__(name, profile=strict | (profile or OpenAIModelProfile()), **options)

    @property
    def streamed_response_cls(self) -> type[OpenAIStreamedResponse]:
        """The class that reads a streamed response."""
        return _Stream

    def validate_completion(self, response: ChatCompletion) -> Any:
        """Validate a response without its annotations.

        After reading a PDF, OpenRouter adds a kind of annotation that OpenAI's schema does not have.
        """
        for choice in response.choices or ():
            choice.message.annotations = None
        return super().validate_completion(response)

    async def _map_messages(self, *arguments: Any, **options: Any) -> list[Any]:
        messages: list[Any] = []
        for message in await super()._map_messages(*arguments, **options):
            # Images that a tool returned are sent in a user message after the tool's result. Mistral's chat
            # templates require an assistant message between the two.
            if message["role"] == "user" and messages and messages[-1]["role"] == "tool":
                messages.append({"role": "assistant", "content": "(The rest of the results follows.)"})
            messages.append(message)
        return messages

    def _process_thinking(self, message: ChatCompletionMessage) -> list[ThinkingPart]:
        reasoning = GatewayReasoning()
        reasoning.add(message)
        return [*reasoning.parts(self.system), *(super()._process_thinking(message) or ())]

    def _renders_thinking_as_text(self, message: ModelResponse, part: ThinkingPart) -> bool:
        is_block = MESSAGE_FIELD in (part.provider_details or {})
        return not is_block and super()._renders_thinking_as_text(message, part)

    @dataclass
    class _MapModelResponseContext(OpenAIChatModel._MapModelResponseContext):
        """pydantic-ai's hook for adding fields to an assistant message."""

        blocks: dict[str, Any] = field(default_factory=dict)

        def _map_response_thinking_part(self, item: ThinkingPart) -> None:
            if MESSAGE_FIELD in (item.provider_details or {}):
                add_to_message(self.blocks, item)
            else:
                super()._map_response_thinking_part(item)

        def _into_message_param(self) -> Any:
            message = super()._into_message_param()
            return message and {**message, **self.blocks}


class MistralModel(ChatModel):
    """A client that omits `stream_options`, which Mistral rejects."""

    def _get_stream_options(self, model_settings: object) -> Any:  # noqa: ARG002
        return omit
