"""Collect an agent's tools, with names and schemas that all model providers, Claude Code and Codex accept.

`agent/loop.py` opens the toolbox each time an agent answers a message. The model sees three kinds of things
as tools: the agent's sub-agents, one tool that loads its skills, and the tools of its MCP servers.

Providers limit the length and the characters of a tool's name, and names must be unique. If two MCP servers
both offer `search`, for example, each tool gets a suffix, as in `search_3fa1c2`, and its description says
which server it belongs to.

A server can change its tools during a task. A name that has been given out then stays with its tool until the
task ends, even if that tool is gone, so a new tool never receives the calls that were meant for another.
"""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from kagent_runtime.config import AgentConfig
from kagent_runtime.engine import Turn
from kagent_runtime.tools.base import MAX_NAME_LENGTH, AgentTool, legal_name, skill_tool
from kagent_runtime.tools.schemas import adapt_schema
from kagent_runtime.tools.sessions import SessionRecords


@dataclass(frozen=True, slots=True)
class Offer:
    """What a model is given.

    Attributes:
        tools: The tools, by the names that the model sees.
        notes: Text for the system prompt, which names the MCP servers that are unavailable or have lost their
            sessions. It is usually empty.
    """

    tools: dict[str, AgentTool]
    notes: str


@dataclass
class _Names:
    """The names that one agent's tools have been given during a task."""

    task: str
    _by_tool: dict[tuple[str, str, str], str] = field(default_factory=dict)
    _taken: set[str] = field(default_factory=set)

    def assign(self, tool: AgentTool, *, is_unique: bool) -> str:
        """Return a tool's name. `is_unique` says that no other current tool would get the same one."""
        identity = (tool.kind, tool.server_key, tool.name)
        if identity in self._by_tool:
            return self._by_tool[identity]
        name = legal_name(tool.name)
        if tool.kind == "tool" and (not is_unique or name in self._taken):
            suffix = hashlib.sha256(f"{tool.server} {tool.name}".encode()).hexdigest()[:6]
            name = f"{name[: MAX_NAME_LENGTH - 7]}_{suffix}"
        # Even the suffixes can collide, because servers in two namespaces can have the same name.
        while name in self._taken:
            name = legal_name(f"{name}_")
        self._by_tool[identity] = name
        self._taken.add(name)
        return name


class Toolbox:
    """Supplies the tools of an agent and its Shared sub-agents, which share their MCP sessions.

    In each method, `agent` names a Shared sub-agent, or is empty for the main agent.
    """

    def __init__(self, config: AgentConfig) -> None:
        self._engine = config.engine
        self.sessions = SessionRecords(config)
        self._names: dict[str, _Names] = {}
        self._local_tools: dict[str, list[AgentTool]] = {}
        self._servers = None
        if any(member.http_tools or member.sse_tools for member in config.members()):
            from kagent_runtime.tools.mcp import Servers  # slow to import

            self._servers = Servers(self.sessions)

    async def open(self, config: AgentConfig, agent: str, children: Sequence[AgentTool], turn: Turn) -> Offer:
        """Return an agent's tools at the start of a turn."""
        # A task that has waited for an approval continues in a new turn, and keeps its names.
        if agent not in self._names or self._names[agent].task != turn.task:
            self._names[agent] = _Names(turn.task)
        self._local_tools[agent] = list(children)
        if config.agent_plugins.skills:
            self._local_tools[agent].append(skill_tool(config.agent_plugins.skills, turn.directory))
        if self._servers is None:
            return self._build_offer(agent, [], [], turn)
        remote, problems = await self._servers.list_tools(config, agent, turn)
        return self._build_offer(agent, remote, problems, turn)

    async def update(self, agent: str, turn: Turn) -> Offer | None:
        """Return an agent's tools if an MCP server has changed them during the turn, and otherwise None."""
        if self._servers is None:
            return None
        changed = await self._servers.update_tools(agent, turn)
        if changed is None:
            return None
        remote, problems = changed
        return self._build_offer(agent, remote, problems, turn)

    def _build_offer(self, agent: str, remote: list[AgentTool], problems: list[str], turn: Turn) -> Offer:
        tools = [*self._local_tools[agent], *remote]
        # Count unavailable tools too, so that a server's outage does not rename another server's tool.
        counts = Counter(legal_name(tool.name) for tool in tools)
        named: dict[str, AgentTool] = {}
        for tool in tools:
            name = self._names[agent].assign(tool, is_unique=counts[legal_name(tool.name)] == 1)
            try:
                adapted = _adapt(tool, name, self._engine)
            except (AttributeError, TypeError, RecursionError):
                turn.notify(f"the tool `{tool.name}` is left out, because its input schema is invalid")
                continue
            if tool.is_available:
                named[name] = adapted if name == tool.name else replace(adapted, alias=name)
        return Offer(named, "\n".join(f"Note: {problem}." for problem in problems))


def _adapt(tool: AgentTool, name: str, engine: str) -> AgentTool:
    """Return the definition that the model gets for a tool, which it calls by `name`."""
    # The runtime defines the tools for sub-agents and skills itself. Only MCP tools need adapting.
    if tool.kind != "tool":
        return tool
    description = tool.description
    if name != legal_name(tool.name):
        description += f"\n\nThis is `{tool.name}` on the server {tool.server}."
    return adapt_schema(replace(tool, description=description), engine)
