"""Keep the signed reasoning that gateways add to a Chat Completions message, so that it can be sent back.

Some models require the reasoning behind a tool call to be sent back with the call's result, and reject the
request otherwise. The Chat Completions API has no field for that, so each gateway has added its own.
OpenRouter and Vercel use `reasoning_details`, which pydantic-ai can convert. LiteLLM passes on Anthropic's
blocks in `thinking_blocks`.

`GatewayReasoning` reads these fields from a response into `ThinkingPart`s, which are saved with the
conversation. `add_to_message` puts each part back into its original field for the next request.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from pydantic import TypeAdapter, ValidationError
from pydantic_ai.messages import ThinkingPart
from pydantic_ai.models._reasoning_details import (
    ReasoningDetail,
    from_reasoning_detail,
    into_reasoning_detail,
)

MESSAGE_FIELD: Final = "message_field"
"""The key, in a part's `provider_details`, for the name of the field that the reasoning came in."""

_FIELDS: Final = ("reasoning_details", "thinking_blocks")
_SINGLE_FIELDS: Final = ("extra_content", "reasoning_opaque")
"""The fields in which Gemini and GitHub Copilot put one opaque value."""
_TEXT_KEYS: Final = {"text", "summary", "thinking"}
_DETAIL: Final = TypeAdapter[ReasoningDetail](ReasoningDetail)


class GatewayReasoning:
    """The blocks of reasoning in one response."""

    def __init__(self) -> None:
        self._blocks: dict[str, list[dict[str, Any]]] = {name: [] for name in _FIELDS}
        self._values: dict[str, object] = {}

    def add(self, message: object) -> None:
        """Add the blocks of a whole message, or their pieces in one chunk of a stream."""
        for name in _SINGLE_FIELDS:
            if value := getattr(message, name, None):
                self._values[name] = value
        for name, blocks in self._blocks.items():
            pieces = getattr(message, name, None)
            if not isinstance(pieces, list) or not pieces:
                continue
            if blocks and _continues(blocks[-1], pieces[0]):
                _extend(blocks[-1], pieces[0])
                pieces = pieces[1:]
            blocks.extend(map(dict, pieces))

    def parts(self, provider: str) -> Iterator[ThinkingPart]:
        """Yield a `ThinkingPart` for each block, in a form that `add_to_message` can convert back."""
        for name, value in self._values.items():
            yield ThinkingPart(
                "", provider_name=provider, provider_details={MESSAGE_FIELD: name, "block": value}
            )
        for name, blocks in self._blocks.items():
            for block in blocks:
                try:
                    part = from_reasoning_detail(_DETAIL.validate_python(block, extra="forbid"), provider)
                except ValidationError:  # The codec would lose something, so the block is kept as it is.
                    part = ThinkingPart("", provider_name=provider, provider_details={"block": block})
                part.provider_details = {**(part.provider_details or {}), MESSAGE_FIELD: name}
                yield part


def add_to_message(message: dict[str, Any], part: ThinkingPart) -> None:
    """Put a part from `GatewayReasoning` back into the field that it came in."""
    details = part.provider_details or {}
    name, block = details[MESSAGE_FIELD], details.get("block")
    if block is None and (detail := into_reasoning_detail(part)):
        block = detail.model_dump(exclude_none=True)
    if name in _SINGLE_FIELDS:
        message[name] = block
    else:
        message[name] = [*message.get(name, ()), block]


def _continues(block: Mapping[str, Any], piece: Mapping[str, Any]) -> bool:
    """Return whether a streamed piece continues a block, instead of starting a new one.

    Only blocks of text are streamed in pieces, and such a block is complete once it has a signature.
    """
    is_open = bool(_TEXT_KEYS & block.keys()) and not block.get("signature")
    return is_open and all(block.get(key) == piece.get(key) for key in ("type", "index"))


def _extend(block: dict[str, Any], piece: Mapping[str, Any]) -> None:
    for key, value in piece.items():
        if key in _TEXT_KEYS:
            block[key] = (block.get(key) or "") + (value or "")
        elif value:
            block[key] = value
