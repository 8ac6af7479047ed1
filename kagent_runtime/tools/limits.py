"""The limits on what we read from an MCP server, and the errors that say which of them it has exceeded.

A response that is too large is dropped before the MCP SDK sees it. The SDK would describe that as a broken
connection, so it gets a JSON-RPC error in place of the response, and passes that on to whoever asked.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Any, Final

MAX_RESPONSE_BYTES: Final = 16 << 20
"""The size limit for one response of an MCP server, after decompression."""

TOO_LARGE: Final = -41300
"""The error code for a response that has too many bytes. JSON-RPC reserves neither this code nor the next."""

TOO_MANY_TOOLS: Final = -41301
"""The error code for a page that alone has more tools than the whole list may have."""

SESSION_ENDED: Final = f"the session ended, because a response was larger than {MAX_RESPONSE_BYTES >> 20} MiB"
"""The message for every waiting request, if all responses share one stream, as with stdio and SSE."""

FEWER_TOOLS: Final = "configure the server to offer only the tools that your agents need"


@dataclass(frozen=True, slots=True)
class ListLimits:
    """The limits on a server's list of tools. By default, only the timeout ends a list.

    Attributes:
        mebibytes: The size of all pages together, as JSON.
    """

    tools: float = math.inf
    pages: float = math.inf
    mebibytes: float = math.inf


class ListTooLongError(Exception):
    """A server's list of tools exceeds a limit. The message names that limit, and `hint` says what to do."""

    def __init__(self, message: str, hint: str = FEWER_TOOLS) -> None:
        super().__init__(message)
        self.hint = hint


def build_refusal(code: int, message: str, request_id: object = None) -> dict[str, Any]:
    """Return the JSON-RPC error that takes the place of a dropped response."""
    return {"jsonrpc": "2.0", "id": request_id, "error": {"code": code, "message": message}}
