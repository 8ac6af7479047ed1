"""Collect an agent's tools, with names and schemas that all model providers, Claude Code and Codex accept.

`agent/loop.py` opens the toolbox each time an agent answers a message. The model sees three kinds of things
as tools: the agent's sub-agents, one tool that loads its skills, and the tools of its MCP servers.

Providers limit the length and the characters of a tool's name, and names must be unique. If two MCP servers
both offer `search`, for example, each tool gets a suffix, as in `search_3fa1c2`, and its description says
which server it belongs to.
"""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from kagent_runtime.config import AgentConfig
from kagent_runtime.engine import Turn
from kagent_runtime.tools.base import MAX_NAME_LENGTH, AgentTool, legal_name, skill_tool
from kagent_runtime.tools.schemas import adapt_schema
from kagent_runtime.tools.sessions import SessionRecords


class Toolbox:
    """Supplies the tools of an agent and its Shared sub-agents, which share their MCP sessions."""

    def __init__(self, config: AgentConfig) -> None:
        self._engine = config.engine
        self.sessions = SessionRecords(config)
        self._servers = None
        if any(member.http_tools or member.sse_tools for member in config.members()):
            from kagent_runtime.tools.mcp import Servers  # slow to import

            self._servers = Servers(self.sessions)

    async def open(
        self, config: AgentConfig, agent: str, children: Sequence[AgentTool], turn: Turn
    ) -> tuple[dict[str, AgentTool], str]:
        """Return an agent's tools, keyed by the names that the model sees, and a note for the system prompt.

        The note names the MCP servers that are unavailable or have lost their sessions. It is usually empty.
        `agent` names a Shared sub-agent, or is empty for the main agent.
        """
        tools, problems = list(children), list[str]()
        if skills := config.agent_plugins.skills:
            tools.append(skill_tool(skills, turn.directory))
        if self._servers is not None:
            remote, problems = await self._servers.list_tools(config, agent, turn)
            tools += remote
        # Count unavailable tools too, so that a server's outage does not rename another server's tool.
        counts = Counter(legal_name(tool.name) for tool in tools)
        named: dict[str, AgentTool] = {}
        for tool in tools:
            try:
                is_unique = counts[legal_name(tool.name)] == 1
                name, adapted = _adapt(tool, self._engine, is_unique=is_unique)
            except (AttributeError, TypeError, RecursionError):
                turn.notify(f"the tool `{tool.name}` is left out, because its input schema is invalid")
                continue
            # Even the suffixes can collide, because servers in two namespaces can have the same name.
            while name in named:
                name = legal_name(f"{name}_")
            named[name] = adapted if name == tool.name else replace(adapted, alias=name)
        notes = "\n".join(f"Note: {problem}." for problem in problems)
        return {name: tool for name, tool in named.items() if tool.is_available}, notes


def _adapt(tool: AgentTool, engine: str, *, is_unique: bool) -> tuple[str, AgentTool]:
    """Return the name and the definition that the model gets for a tool."""
    name, description = legal_name(tool.name), tool.description
    # The runtime defines the tools for sub-agents and skills itself. Only MCP tools need adapting.
    if tool.kind != "tool":
        return name, tool
    if not is_unique:
        suffix = hashlib.sha256(f"{tool.server} {tool.name}".encode()).hexdigest()[:6]
        name = f"{name[: MAX_NAME_LENGTH - 7]}_{suffix}"
        description += f"\n\nThis is `{tool.name}` on the server {tool.server}."
    return name, adapt_schema(replace(tool, description=description), engine)
