"""An MCP server that offers the tools of a pin over stdio, and answers each call with a fixed text.

The model sees the same tool definitions as in production, but no call reaches a cluster.

Usage: python stand_in.py PIN
"""

import sys
from pathlib import Path

import anyio
import yaml
from mcp import types
from mcp.server import Server
from mcp.server.stdio import stdio_server

RESULTS = {
    "events_list": "Pod web: Back-off pulling image nginx:no-such-tag",
    "pods_list": "web  0/1  ImagePullBackOff  (controlled by ReplicaSet/web)",
    "pods_log": "The container has not started.",
}


async def list_tools(_context, _params):
    """Return the pinned definitions."""
    pin = yaml.safe_load(Path(sys.argv[1]).read_bytes())
    return types.ListToolsResult(tools=pin["spec"]["tools"])


async def call_tool(_context, params):
    """Return the tool's text from `RESULTS`, whatever the arguments are."""
    return types.CallToolResult(content=[types.TextContent(text=RESULTS.get(params.name, "Done."))])


async def main():
    """Serve until stdin is closed."""
    server = Server("stand-in", on_list_tools=list_tools, on_call_tool=call_tool)
    async with stdio_server() as streams:
        await server.run(*streams, server.create_initialization_options())


if __name__ == "__main__":
    anyio.run(main)
