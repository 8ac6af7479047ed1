"""A small stdio MCP server that prints a banner, and does not exit when its input ends.

Its tools, `variables` and `pid`, describe its own process. `exit` ends the process. Up to three arguments
give a number of further tools, the size of a page, and the length of each tool's description.
"""

import json
import os
import shlex
import signal
import sys
from functools import cache
from typing import Any

COMMAND = shlex.join([sys.executable, "-S", __file__])


@cache
def _list_names(extra: int) -> list[str]:
    return ["variables", "pid", "exit", *(f"tool_{number}" for number in range(extra))]


def _list_tools(start: int, extra: int = 0, page_size: int = sys.maxsize, length: int = 0) -> dict[str, Any]:
    names, end = _list_names(extra), start + page_size
    fields = {"inputSchema": {"type": "object"}} | ({"description": "x" * length} if length else {})
    page = {"tools": [{"name": name, **fields} for name in names[start:end]]}
    return {**page, "nextCursor": str(end)} if end < len(names) else page


def _answer(request: dict[str, Any]) -> dict[str, Any]:
    if request["method"] == "initialize":
        info = {"name": "small", "version": "1"}
        return {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": info}
    if request["method"] == "tools/list":
        start = int(request.get("params", {}).get("cursor", 0))
        return _list_tools(start, *map(int, sys.argv[1:]))
    if request["params"]["name"] == "exit":
        sys.exit(1)
    text = " ".join(os.environ) if request["params"]["name"] == "variables" else str(os.getpid())
    return {"content": [{"type": "text", "text": text}]}


if __name__ == "__main__":
    print("Listening on stdio", flush=True)
    for message in map(json.loads, sys.stdin):
        if "id" in message:
            print(json.dumps({"jsonrpc": "2.0", "id": message["id"], "result": _answer(message)}), flush=True)
    signal.pause()
