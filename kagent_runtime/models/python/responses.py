"""Read what the providers' SDKs hide of a response, from its raw bytes.

The SDKs keep only one finish reason, and pass on neither `[DONE]` nor the provider's total of tokens. They
accept an HTTP client, though, so `read_response` sees each body first, and fills in a `RawResponse`.
"""

from __future__ import annotations

import json
import re
from collections.abc import AsyncIterator
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Final

import httpx2

from kagent_runtime.providers.finish_reasons import read_finish_reason
from kagent_runtime.providers.silence import SilenceTimer

_DONE: Final = re.compile(rb"data: ?\[DONE\]")
_STREAM_START: Final = re.compile(rb"(\xef\xbb\xbf)?\s*((data|event|id|retry)?:|$)")
"""Matches how an event stream starts: with a field or a comment, unless it is cut off before either."""
_WORTH_PARSING: Final = re.compile(rb'[rR]eason"\s*:\s*"|"response\.(in)?complete|"total_?[tT]oken')
"""Matches the few lines of a stream that may have a finish reason or a total."""


@dataclass
class RawResponse:
    """What has arrived of one response.

    Attributes:
        silence: Is told of every piece of the body, including a ping that the SDK ignores.
        finish_reasons: Every finish reason, in the server's own words.
        total_tokens: The provider's own total, or None if it has stated none.
        has_events: Whether any line was a server-sent event's data.
        is_done: Whether a stream has had the line `[DONE]`.
    """

    silence: SilenceTimer = field(default_factory=SilenceTimer)
    finish_reasons: list[str] = field(default_factory=list)
    total_tokens: int | None = None
    has_events: bool = False
    is_done: bool = False

    def add_event(self, text: bytes) -> None:
        """Record the facts in one line of a stream, or in the whole body of any other response."""
        if text.startswith(b"data:"):
            self.has_events = True
        if _DONE.match(text):
            self.is_done = True
        if not _WORTH_PARSING.search(text):
            return
        with suppress(ValueError, RecursionError):  # The SDK reports a malformed event.
            event = json.loads(text.removeprefix(b"data:"))
            finish_reason = read_finish_reason(event)
            if finish_reason:
                self.finish_reasons.append(finish_reason)
            self.total_tokens = _read_total(event) or self.total_tokens


RAW_RESPONSE: Final[ContextVar[RawResponse]] = ContextVar("raw_response")
"""Receives the response that the current asyncio task reads.

A client is shared by parallel requests, and gives its transport no other way to report to their callers.
"""


async def read_response(response: httpx2.Response) -> AsyncIterator[bytes]:
    """Yield a response's body, and record it in `RAW_RESPONSE`.

    Raises:
        httpx2.RemoteProtocolError: A Chat Completions stream ends before it is complete.
    """
    raw = RAW_RESPONSE.get(RawResponse())
    raw.finish_reasons.clear()  # Google's client continues a long response in another request.
    # The SDKs read a stream whenever they have asked for one, so a gateway's content type decides nothing.
    is_stream = response.is_success and _asks_for_stream(response.request)
    unfinished = b""
    first_chunk = b""
    async for chunk in response.aiter_bytes():
        raw.silence.note_data()
        first_chunk = first_chunk or chunk
        unfinished += chunk
        if is_stream:
            *lines, unfinished = unfinished.split(b"\n")
            for line in lines:
                raw.add_event(line)
        yield chunk
    raw.add_event(unfinished)
    # A wrong URL can answer with a web page. The SDK reports that as invalid, which has the better hint.
    if not raw.has_events and not _STREAM_START.match(first_chunk):
        return
    # An OpenAI-compatible server may mark the end with only a finish reason, or with only `[DONE]`.
    has_ended = raw.is_done or raw.finish_reasons
    if is_stream and response.url.path.endswith("/chat/completions") and not has_ended:
        raise httpx2.RemoteProtocolError("its response was cut off")


def _asks_for_stream(request: httpx2.Request) -> bool:
    # Gemini has a method of its own for streams, and the other APIs have a field.
    if request.url.path.endswith(":streamGenerateContent"):
        return True
    return bool(request.content) and json.loads(request.content).get("stream") is True


def _read_total(event: object) -> int | None:
    match event:
        case (
            {"usage": {"total_tokens": int(total)}}  # Chat Completions, or a whole response of another API
            | {"response": {"usage": {"total_tokens": int(total)}}}  # OpenAI's Responses
            | {"usageMetadata": {"totalTokenCount": int(total)}}  # Gemini
        ):
            return total
    return None
