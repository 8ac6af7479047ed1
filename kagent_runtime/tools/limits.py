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
"""The JSON-RPC error code for a response that we have dropped. JSON-RPC does not reserve this number."""


@dataclass(frozen=True, slots=True)
class ListLimits:
    """How many tools a server may list, and in how many pages. By default, only the timeout ends a list."""

    tools: float = math.inf
    pages: float = math.inf


class ListTooLongError(Exception):
    """A server's list of tools exceeds a limit. The message names that limit, and `hint` says what to do."""

    def __init__(
        self, message: str, hint: str = "configure the server to offer only the tools that your agents need"
    ) -> None:
        super().__init__(message)
        self.hint = hint


def describe_size(max_bytes: int) -> str:
    """Return the message about a response that has more than `max_bytes` bytes."""
    return f"its response is larger than {max_bytes >> 20} MiB"


def describe_count(max_tools: float) -> str:
    """Return the message about a server that has more than `max_tools` tools."""
    return f"it offers more than {max_tools:,} tools"


def build_refusal(message: str, request_id: object = None) -> dict[str, Any]:
    """Return the JSON-RPC error that takes the place of a dropped response."""
    return {"jsonrpc": "2.0", "id": request_id, "error": {"code": TOO_LARGE, "message": message}}
