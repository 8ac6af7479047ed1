"""Keep the approval of a call that did not run because its MCP session was lost.

A stateful server may end a session while a call waits for a person. The call is then refused, because it may
depend on that session's state (see `tools/sessions.py`). If the model had to ask again, the second wait could
outlast the next session too, and the call would never run. So the model may restore the state and repeat the
call, under these rules:

- The repeat has the same tool and exactly the same arguments, and each approval lets one call run.
- Its response has no call without a held approval. Calls run in parallel, and such a call may be the one
  that restores the state.
- The tool has not changed since the person was asked, either in its pin or on its server.
- The agent has neither answered nor paused since. `loop.py` makes a new `HeldApprovals` each time an agent
  starts or continues, and never saves it.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from pydantic_ai.messages import ToolCallPart

from kagent_runtime.models.history import read_arguments
from kagent_runtime.protocol.approvals import Decision
from kagent_runtime.tools.base import AgentTool


@dataclass(frozen=True, slots=True)
class _Held:
    """An approval, and the model's call that it was given for."""

    call: ToolCallPart
    approval: Decision


class HeldApprovals:
    """The approvals that one agent may still use. Each `tools` has its tools by the names that it sees."""

    def __init__(self) -> None:
        self._held: list[_Held] = []

    def hold(self, call: ToolCallPart, approval: Decision, tools: Mapping[str, AgentTool]) -> bool:
        """Keep the approval of a call whose session was lost. Return False if its tool has changed."""
        held = _Held(call, approval)
        if not _has_same_tool(held, tools):
            return False
        self._held.append(held)
        return True

    def drop_changed(self, tools: Mapping[str, AgentTool]) -> None:
        """End the approvals whose tools have changed or are gone."""
        self._held = [held for held in self._held if _has_same_tool(held, tools)]

    def take(self, calls: Sequence[ToolCallPart], tools: Mapping[str, AgentTool]) -> dict[str, Decision]:
        """Use up and return the approvals of a response's calls by call ID, but only if each call has one."""
        remaining = self._held.copy()
        taken = {}
        for call in calls:
            held = next((each for each in remaining if _is_repeat(call, each.call)), None)
            if held is None:
                return {}
            remaining.remove(held)
            # Unlike the first call, the repeat comes from a model that has been told of the loss.
            informed = replace(held.approval.call, known_loss=tools[call.tool_name].session.known_loss)
            taken[call.tool_call_id] = replace(held.approval, call=informed)
        self._held = remaining
        return taken


def _has_same_tool(held: _Held, tools: Mapping[str, AgentTool]) -> bool:
    tool = tools.get(held.call.tool_name)
    return tool is not None and tool.definition == held.approval.call.definition


def _is_repeat(call: ToolCallPart, first: ToolCallPart) -> bool:
    # Compare the JSON, because Python takes `true`, `1` and `1.0` for the same value.
    arguments = json.dumps(read_arguments(call), sort_keys=True)
    first_arguments = json.dumps(read_arguments(first), sort_keys=True)
    return call.tool_name == first.tool_name and arguments == first_arguments
