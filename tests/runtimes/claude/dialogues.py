"""Tool calls for the scripted model to make."""

from __future__ import annotations

from tests.runtimes.claude.model_server import ToolUse

TASK = "Find it out."


def call(server: str, tool: str) -> ToolUse:
    return ToolUse(f"mcp__{server}__{tool}", {"task": "t"})


def delegate(agent: str, **more: str) -> ToolUse:
    return ToolUse("Agent", {"description": "d", "prompt": TASK, "subagent_type": agent, **more})


def load(skill: str) -> ToolUse:
    return ToolUse("Skill", {"skill": skill})
