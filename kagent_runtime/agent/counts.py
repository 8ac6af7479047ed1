"""Notice that a server has counted fewer input tokens than a request must have.

A conversation only grows, so each count must be at least the same model's previous one plus the new text. We
do not have the model's tokenizer, so we take the fewest tokens that the new text can have.

A low count proves nothing. A server that drops messages reports one, but so does a gateway that has several
models under one name, or leaves out cached tokens.
"""

from __future__ import annotations

import re
from typing import Final

from pydantic_ai.messages import ModelMessage, ModelResponse, TextPart, ToolReturnPart, UserPromptPart

from kagent_runtime.models.history import is_prompt, part_text
from kagent_runtime.models.requests import CompletionRequest

_TOKEN: Final = re.compile(
    r"""
      [A-Za-z'\u00c0-\u1fff]+           # a word in an alphabet
    | [\u3040-\u30ff]{1,10}             # Japanese kana, in which a whole phrase can be one token
    | [\u3400-\ud7ff]{1,3}              # Chinese or Korean characters
    | [0-9]{1,3}
    | [!-/:-@\[-`{-~](?=[\s0-9])        # the end of punctuation that cannot share a token with a word
    """,
    re.VERBOSE,
)
"""Matches a piece of text for which the common tokenizers need at least one token."""

_MIN_REAL_COUNT: Final = 16
"""A server that does not count tokens reports a placeholder below this number, such as 0 or 1."""
_MIN_SHARE: Final = 0.98
"""Two deployments of one model may have different templates."""
_SMALLEST_WINDOW: Final = 2048
"""A request that may fit this window is not judged, so splitting a summary has an end."""
_CHARACTERS_PER_TOKEN: Final = 4
"""A gateway without a tokenizer estimates its counts in this way."""


def is_count_low(request: CompletionRequest, response: ModelResponse) -> bool:
    """Return whether the server has counted so few tokens that it may have dropped a part of `request`."""
    usage = response.usage
    # Providers include cached tokens in the input tokens, but some gateways report them separately, or in
    # fields of their own. We cannot tell which, so we would rather count them twice than raise a false alarm.
    cached = usage.cache_read_tokens + usage.cache_write_tokens
    if not cached:
        cached = sum(count for name, count in usage.details.items() if "cache" in name)
    counted = usage.input_tokens + cached
    fewest = _find_lower_bound(request, response.model_name)
    if counted < _MIN_REAL_COUNT or fewest <= _SMALLEST_WINDOW:
        return False
    return counted < fewest * _MIN_SHARE


def _find_lower_bound(request: CompletionRequest, model_name: str | None) -> int:
    """Return the fewest tokens that a request can have for the model that has answered it."""
    tokens = _estimate(request.context.instructions)
    tokens += sum(_estimate(tool.description or "") for tool in request.context.tools)
    # Providers discard reasoning when its turn ends, so a count that includes any is valid only until then.
    lasting_tokens = tokens
    has_reasoned = False
    for message, prefix in zip(request.messages, request.prefixes, strict=False):
        if is_prompt(message):
            tokens = lasting_tokens
            has_reasoned = False
        if isinstance(message, ModelResponse):
            # If nothing before this response has changed, the model has already counted that part for us.
            is_unchanged = (message.metadata or {}).get("prefix") == prefix
            # A gateway may fail over to a model with another tokenizer.
            if is_unchanged and message.model_name == model_name:
                tokens = max(tokens, message.usage.input_tokens)
                if not has_reasoned:
                    lasting_tokens = tokens
            has_reasoned |= any(part.part_kind == "thinking" for part in message.parts)
        added = _estimate_message(message)
        tokens += added
        lasting_tokens += added
    return tokens


def _estimate_message(message: ModelMessage) -> int:
    """Return the fewest tokens that a message can have. Files and arguments are not counted."""
    tokens = 0
    for part in message.parts:
        # Claude Code and Codex answer some refused calls with a shorter text than ours.
        is_result = isinstance(part, ToolReturnPart) and part.outcome == "success"
        if is_result or isinstance(part, UserPromptPart | TextPart):
            tokens += _estimate(part_text(part))
    return tokens


def _estimate(text: str) -> int:
    pieces = sum(1 for _ in _TOKEN.finditer(text))
    return min(pieces, len(text) // _CHARACTERS_PER_TOKEN)
