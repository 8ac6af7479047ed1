"""Model scripts in which the root delegates a task to a Shared agent."""

from __future__ import annotations

import json
from collections.abc import Sequence

from tests.runtimes.codex.model_server import Call, ModelRequest, Script, Step, Text, by_turn

AGENTS = "multi_agent_v1"
TASK = "The task of the Shared agent."
RESOURCE_READERS = {"list_mcp_resources", "list_mcp_resource_templates", "read_mcp_resource"}
"""Tools that Codex always adds if any MCP server is configured."""


def is_shared(request: ModelRequest) -> bool:
    """Return whether a request comes from the Shared agent."""
    return TASK in request.conversation("user")


def delegation(name: str | None, steps: Sequence[Step]) -> Script:
    """Return a script in which the root spawns the agent `name`, which then follows `steps`."""
    child_script = by_turn(steps)
    arguments = {"message": TASK} if name is None else {"agent_type": name, "message": TASK}

    def script(request: ModelRequest) -> Step:
        if is_shared(request):
            return child_script(request)
        outputs = request.outputs
        if not outputs:
            return Call("spawn_agent", arguments, AGENTS)
        spawned = outputs[0]
        if "agent_id" in spawned and len(outputs) == 1:
            agent = json.loads(spawned)["agent_id"]
            return Call("wait_agent", {"targets": [agent], "timeout_ms": 30_000}, AGENTS)
        return Text(outputs[-1])

    return script
