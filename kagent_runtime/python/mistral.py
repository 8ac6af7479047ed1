"""Adapt the Chat Completions client to Mistral's API, which is stricter than OpenAI's."""

from __future__ import annotations

from typing import Any, Final

from openai import omit
from pydantic_ai.models.openai import OpenAIChatModel
from pydantic_ai.profiles.openai import OpenAIModelProfile

PROFILE: Final = OpenAIModelProfile(
    openai_chat_supports_max_completion_tokens=False,
    openai_chat_send_back_thinking_parts=False,
    openai_chat_streaming_requires_finish_reason=True,
)


class MistralModel(OpenAIChatModel):
    """A client that sends only the fields and message sequences that Mistral accepts."""

    def _get_stream_options(self, model_settings: object) -> Any:  # noqa: ARG002
        return omit

    async def _map_messages(self, *args: Any, **kwargs: Any) -> list[Any]:
        # Mistral rejects a user message directly after a tool result, as happens after a canceled turn.
        mapped: list[Any] = []
        for message in await super()._map_messages(*args, **kwargs):
            if mapped and (mapped[-1]["role"], message["role"]) == ("tool", "user"):
                mapped.append({"role": "assistant", "content": "(interrupted)"})
            mapped.append(message)
        return mapped
