"""A scripted engine for kagent-runtime, which records its tool calls and what it remembers.

A message is `KIND NAME SECONDS`. The agent thinks for that long, and then:

- `say` only replies;
- `write` calls a tool;
- `loop` calls a tool and thinks again, until its task is canceled;
- `pay` calls a tool, if the user approves;
- `delegate` has its Dedicated sub-agent do the thinking and call the tool.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from uuid import uuid4

import httpx2

from kagent_runtime.engine import ApprovalRequiredError, Turn, TurnError
from kagent_runtime.protocol import CALL_ID_KEY, Activity
from kagent_runtime.protocol.approvals import ToolCall
from kagent_runtime.replay import PastTurn

_DELEGATE_SECONDS = 120


@dataclass
class ScriptedEngine:
    """Serves all actors. `find_tools` returns the address that the Service for sub-agent calls leads to.

    Attributes:
        tool_calls: The name of each tool call's turn, and the monotonic time at which the call started.
        audit_ids: The task's ID and the call's ID of each tool call, as its MCP server would get them.
        memories: For each message to a top agent, the names of the turns that it knew, ending with that one.
    """

    find_tools: Callable[[], str]
    skills: dict[str, str] = field(default_factory=dict)
    tool_calls: list[tuple[str, float]] = field(default_factory=list)
    audit_ids: list[tuple[str, str]] = field(default_factory=list)
    memories: list[list[str]] = field(default_factory=list)
    sub_agent_turns: int = 0

    async def run(self, turn: Turn) -> None:
        if not turn.decisions:
            _remember(turn.directory, turn.text)
        prompts = _recall(turn.directory)
        kind, name, seconds = prompts[-1].split()
        if kind == "assist":
            self.sub_agent_turns += 1
        else:
            self.memories.append([prompt.split()[1] for prompt in prompts])
        if kind == "pay" and not turn.decisions:
            raise ApprovalRequiredError([ToolCall(name, "pay", {}, server="tools")])
        turn.write("done ")
        if kind == "delegate":
            await self._delegate(turn, name, seconds)
        elif kind == "loop":
            while turn.directory.exists():
                self.tool_calls.append((name, time.monotonic()))
                await asyncio.sleep(float(seconds))
        else:
            await asyncio.sleep(float(seconds))
            is_alive = turn.directory.exists()  # A real sandbox's process stops when it is suspended.
            if kind != "say" and is_alive and all(decision.approved for decision in turn.decisions):
                call_id = turn.decisions[0].call.id if turn.decisions else str(uuid4())
                turn.report(Activity(call_id, "tool", kind, "started", "{}", server="tools"))
                self.audit_ids.append((turn.task, call_id))
                self.tool_calls.append((name, time.monotonic()))
                turn.report(Activity(call_id, "tool", kind, "completed", server="tools"))
        turn.write(name)

    def restore(self, past: PastTurn, directory: Path) -> None:
        if past.prompt not in _recall(directory):
            _remember(directory, past.prompt)

    async def _delegate(self, turn: Turn, name: str, seconds: str) -> None:
        """Call the sub-agent, and retry with the same call ID, as the real engines do."""
        arguments = {"task": f"assist {name} {seconds}"}
        call = {"name": "invoke", "arguments": arguments, "_meta": {CALL_ID_KEY: name}}
        request = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call}
        async with httpx2.AsyncClient(timeout=20, trust_env=False, verify=False) as client:
            deadline = time.monotonic() + _DELEGATE_SECONDS
            while time.monotonic() < deadline and turn.directory.exists():
                headers = {"Authorization": f"Bearer {turn.token}", "Accept": "application/json"}
                with suppress(httpx2.HTTPError):
                    url = f"http://{self.find_tools()}/mcp/reviewer"
                    response = (await client.post(url, json=request, headers=headers)).raise_for_status()
                    result = response.json()["result"]
                    if not result["isError"]:
                        return
                    raise TurnError("SUB_AGENT_FAILED", result["content"][0]["text"], "")
                await asyncio.sleep(0.5)
        raise TurnError("SUB_AGENT_FAILED", "the sub-agent did not finish", "")


def _remember(directory: Path, prompt: str) -> None:
    with (directory / "memory").open("a") as file:
        print(prompt, file=file)


def _recall(directory: Path) -> list[str]:
    path = directory / "memory"
    return path.read_text().splitlines() if path.exists() else []
