"""Judge from a server's count of input tokens whether it has dropped messages.

A server that is not Ollama states nothing but that count. A conversation only grows, so each count must be at
least the previous one plus the new text. We do not have the model's tokenizer, so we take the fewest tokens
that the new text can have. This rule therefore misses a small loss.

A gateway may also count in its own way, for example only the last message. If no plausible context window
explains a low count, the server's counts tell nothing.
"""

from __future__ import annotations

import re
from enum import Enum, auto
from typing import Final, NamedTuple

from pydantic_ai.messages import ModelMessage, ModelResponse, TextPart, ToolReturnPart, UserPromptPart
from pydantic_ai.usage import RequestUsage

from kagent_runtime.models.history import History, is_prompt, part_text
from kagent_runtime.models.requests import CompletionRequest, PromptContext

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
_TOLERATED_TOKENS: Final = 32
_MIN_SHARE: Final = 0.88
"""A gateway's deployments may count the same text a tenth apart."""
_MIN_STEADY_SHARE: Final = 0.98
_STEADY_COUNTS: Final = 3
"""After this many counts, none of which was low, the stricter share applies."""
_ROUNDING_STEP: Final = 64
"""A multiple of this may have been rounded up, so it is no lower bound."""
_SMALLEST_WINDOW: Final = 2048


class Count(Enum):
    """What a server's count says about a request."""

    PLAUSIBLE = auto()
    CUT = auto()
    MEANINGLESS = auto()


class _LowerBound(NamedTuple):
    """The fewest `tokens` that a request can have, and whether the server's earlier counts were steady."""

    tokens: int
    is_steady: bool


def judge_count(request: CompletionRequest, usage: RequestUsage, saved: History) -> Count:
    """Compare the tokens that a server has counted with `request`, which belongs to the history `saved`."""
    counted = usage.input_tokens + _count_cached_tokens(usage)
    if counted < _MIN_REAL_COUNT:
        return Count.PLAUSIBLE
    fixed = _estimate_context(request.context)
    bound = _find_lower_bound(request, fixed)
    has_cut_before = request.context.origin in saved.cut_sizes
    share = _MIN_STEADY_SHARE if bound.is_steady or has_cut_before else _MIN_SHARE
    if counted >= min(bound.tokens * share, bound.tokens - _TOLERATED_TOKENS):
        return Count.PLAUSIBLE

    # A server that drops messages still reads the prompt and the tools.
    if counted <= fixed:
        return Count.MEANINGLESS
    # The request must exceed a window, half of which is filled by what is left, by an earlier request, or by
    # a tool's result that was dropped whole because another result follows it.
    earlier = [each.usage.input_tokens for each in saved.messages if isinstance(each, ModelResponse)]
    results = [_estimate(part_text(part)) for part in request.messages[-1].parts[:-1]]
    largest_count = max([counted, *earlier, *results])
    if bound.tokens <= _SMALLEST_WINDOW or 2 * largest_count <= _SMALLEST_WINDOW:
        return Count.MEANINGLESS
    return Count.CUT


def _count_cached_tokens(usage: RequestUsage) -> int:
    # Providers include cached tokens in the input tokens, but some gateways report them separately, or in
    # fields of their own. We cannot tell which, so we would rather count them twice than raise a false alarm.
    cached = usage.cache_read_tokens + usage.cache_write_tokens
    return cached or sum(count for name, count in usage.details.items() if "cache" in name)


def _find_lower_bound(request: CompletionRequest, fixed: int) -> _LowerBound:
    """Return a lower bound for a request whose prompt and tools have at least `fixed` tokens."""
    tokens = fixed
    # Providers discard reasoning when its turn ends, so a count that includes any is valid only until then.
    lasting_tokens = fixed
    has_reasoned = False
    kept_up: list[bool] = []
    for message, prefix in zip(request.messages, request.prefixes, strict=False):
        if is_prompt(message):
            tokens = lasting_tokens
            has_reasoned = False
        if isinstance(message, ModelResponse):
            counted = message.usage.input_tokens
            # If nothing before this response has changed, the server has already counted that part for us.
            is_unchanged = (message.metadata or {}).get("prefix") == prefix
            if is_unchanged and counted % _ROUNDING_STEP != 0:
                kept_up.append(counted >= tokens * _MIN_STEADY_SHARE)
                tokens = max(tokens, counted)
                if not has_reasoned:
                    lasting_tokens = tokens
            has_reasoned |= any(part.part_kind == "thinking" for part in message.parts)
        added = _estimate_message(message)
        tokens += added
        lasting_tokens += added
    return _LowerBound(tokens, is_steady=len(kept_up) >= _STEADY_COUNTS and all(kept_up))


def _estimate_context(context: PromptContext) -> int:
    return _estimate(context.instructions) + sum(_estimate(tool.description or "") for tool in context.tools)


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
    return sum(1 for _ in _TOKEN.finditer(text))
