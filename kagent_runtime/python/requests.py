"""Send requests to a model, with one retry policy for all providers."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from pydantic_ai import direct, exceptions, messages
from pydantic_ai.messages import ModelMessage, ModelResponse
from pydantic_ai.models import Model, ModelRequestParameters
from pydantic_ai.models.instrumented import InstrumentationSettings

from kagent_runtime.engine import Turn, TurnError, root_cause
from kagent_runtime.python.models import explain_error, is_temporary
from kagent_runtime.tracing import is_exporting

RETRY_DELAYS: Final = (0.5, 1.0, 2.0)
"""The seconds to wait before each retry of a temporary failure, unless the provider sends `Retry-After`."""

_MAX_RETRY_AFTER_SECONDS: Final = 60.0


@dataclass(slots=True)
class ModelCaller:
    """Makes requests to one model during one turn, and counts their tokens.

    Attributes:
        show: Receives each piece of a response's text as it arrives.
        text: The text of the latest response that has been passed to `show` so far.
    """

    model: Model
    stream: bool
    turn: Turn
    show: Callable[[str], None] | None = None
    text: str = ""

    async def send(
        self, request: list[ModelMessage], parameters: ModelRequestParameters | None = None
    ) -> ModelResponse:
        """Return the model's response. Retry temporary failures, unless some text has already been shown.

        Raises:
            TurnError: The model failed.
        """
        self.text = ""
        delays = iter(RETRY_DELAYS)
        while True:
            try:
                return await self._attempt(request, parameters)
            except Exception as group:
                error = root_cause(group)
                if isinstance(error, TurnError) or type(error) is OSError:  # Showing the text failed.
                    raise
                explained = explain_error(error, self.model)
                wait = getattr(error, "retry_after", None) or 0.0
                can_retry = is_temporary(error, explained) and wait <= _MAX_RETRY_AFTER_SECONDS
                if self.text or not can_retry or (delay := next(delays, None)) is None:
                    raise explained from None
                await asyncio.sleep(wait or delay * random.uniform(0.75, 1.0))  # noqa: S311 - jitter

    def _show(self, text: str) -> None:
        if self.show:
            self.show(text)
            self.text += text

    async def _attempt(
        self, request: list[ModelMessage], parameters: ModelRequestParameters | None
    ) -> ModelResponse:
        instrument = is_exporting() and InstrumentationSettings(include_content=False)
        if self.stream:
            async with direct.model_request_stream(
                self.model, request, model_request_parameters=parameters, instrument=instrument
            ) as events:
                async for event in events:
                    match event:
                        case (
                            messages.PartStartEvent(part=messages.TextPart(content=text))
                            | messages.PartDeltaEvent(delta=messages.TextPartDelta(content_delta=text))
                        ) if text:
                            self._show(text)
            response = events.get()
        else:
            response = await direct.model_request(
                self.model, request, model_request_parameters=parameters, instrument=instrument
            )
            self._show(response.text or "")
        used = response.usage
        self.turn.usage.add(
            self.model.model_name,
            used.input_tokens,
            used.output_tokens,
            reasoning=used.output_reasoning_tokens,
            cached=used.cache_read_tokens,
        )
        if response.finish_reason == "length" and not (response.text or response.parts or used.output_tokens):
            # llama.cpp answers like this if the prompt fills the whole window.
            raise exceptions.ModelHTTPError(413, self.model.model_name, "the prompt fills the context window")
        if response.finish_reason == "error" or (self.stream and response.finish_reason is None):
            raise exceptions.ModelAPIError(self.model.model_name, "its response was cut off")
        return response
