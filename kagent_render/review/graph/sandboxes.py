"""Draw which agents share a sandbox, and what each sandbox may call.

Each agent is a frame that names its Harness. Inside it, each sandbox is a box around its top agent and that
agent's Shared sub-agents, and an arrow labeled `invoke` leads to each Dedicated sub-agent. The arrows to
hosts start at a sandbox's border, because all agents inside share its hosts and Secrets.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kagent_render.common.diagnostics.text import Style
from kagent_render.common.diagnostics.wording import plural
from kagent_render.common.urls import parse_url
from kagent_render.common.values import group_by
from kagent_render.compiler.lock.model import Lock, LockedSandbox
from kagent_render.review.graph.diagram import Arrow, Diagram, Vertex
from kagent_render.review.locks.agent import LockedAgent
from kagent_render.review.locks.rules import format_host


def drop_nested(agents: Sequence[LockedAgent]) -> list[LockedAgent]:
    """Leave out the agents that another one shows as its sub-agents."""

    def identify(agent: LockedAgent, path: str) -> object:
        return agent.project, str(agent.ref).rpartition("/")[0], agent.find_owner(path)

    members = [(agent, key[1:]) for agent in agents for key in agent.lock.spec.get("agents", ())]
    nested = {identify(agent, path) for agent, path in members if path}
    return [agent for agent in agents if identify(agent, "") not in nested]


def add_sandboxes(diagram: Diagram, agent: LockedAgent, *, is_brief: bool = False) -> Vertex:
    """Add and return the frame of an agent. If `is_brief`, draw no hosts."""
    lock = agent.lock
    if not isinstance(lock, Lock):
        tree = diagram.add_box(None, "tree", agent.title, "run by the kube-agents operator")
        pod = diagram.add_box(tree, "pod", "Pod, not a sandbox")
        root = diagram.add_box(pod, "member", agent.ref.name, "PlatformAgent")
        for name in lock.plugins:
            diagram.links.append(Arrow(root, diagram.add_box(pod, "member", name, "AgentPlugin")))
        return tree
    tree = diagram.add_box(None, "tree", agent.title, f"Harness {lock.pair.harness}")
    frames = {sandbox.path: diagram.add_box(tree, "sandbox", "sandbox") for sandbox in lock.sandboxes}
    members: dict[str, Vertex] = {}
    for path, entry in lock.agents.items():
        parent, _, name = path.rpartition("/")
        role = f"{'Dedicated' if path in frames else 'Shared'} sub-agent “{name}”" if path else "root agent"
        model = lock.spec.get("models", {}).get(entry.get("modelConfig.name"), {}).get("model", "unknown")
        texts = agent.find_owner(path)[1], role, f"model {model}"
        members[path] = diagram.add_box(frames[lock.find_sandbox(path)], "member", *texts)
        if path:
            label = "invoke" if path in frames else ""
            diagram.links.append(Arrow(members[parent], frames.get(path, members[path]), label))
    hosts: dict[tuple[str, ...], Vertex] = {}
    for sandbox in () if is_brief else lock.sandboxes:
        if agent.runs_code(sandbox):
            members[sandbox.path].lines.append("runs code, which bypasses approvals")
        for lines in _describe_hosts(agent, lock, sandbox):
            hosts[lines] = hosts.get(lines) or diagram.add_box(tree, "host", *lines)
            diagram.links.append(Arrow(frames[sandbox.path], hosts[lines], "may call"))
    return tree


def _describe_hosts(agent: LockedAgent, lock: Lock, sandbox: LockedSandbox) -> Iterator[tuple[str, ...]]:
    """Yield the lines for each host of a sandbox: its name, its MCP servers and its credentials."""
    hosts = {origin: [format_host(origin)] for origin in sandbox.reaches}
    own = [tool for tool in agent.tools if lock.find_sandbox(tool.path) == sandbox.path]
    for (path, server), tools in group_by(own, lambda tool: (tool.path, tool.server)).items():
        url = parse_url(agent.objects[server].get("url", ""))
        lines = hosts.setdefault(
            url.origin if url else "", [url.origin if url else "an address that is not in the lock"]
        )
        total = "all tools" if any(tool.name == "*" for tool in tools) else plural(len(tools), "tool")
        lines.append(f"MCP server {server[1]} for {agent.find_owner(path)[1]}:")
        lines.append(f"{total}, {sum(tool.needs_approval for tool in tools) or 'none'} with approval")
    for origin, lines in hosts.items():
        headers = sandbox.reaches.get(origin, {}).values()
        sent = [f"Secret {found['secret']}" if "secret" in found else "its token" for found in headers]
        yield *lines, f"is sent {', '.join(sent) or 'no Secret'}"


def format_sandboxes(locked: LockedAgent, style: Style, *, is_brief: bool) -> Iterator[str]:
    """Yield the same picture as lines of text, which are safe to print."""
    diagram = Diagram()
    tree = add_sandboxes(diagram, locked, is_brief=is_brief)
    title, *notes = tree.lines
    yield f"{style.bold(title)}  {style.dim(' · '.join(notes))}"
    sandboxes = [box for box in tree.children if box.children]
    for sandbox in sandboxes:
        branch, indent = ("└─", "   ") if sandbox is sandboxes[-1] else ("├─", "│  ")
        callers = [
            f", which {link.source.lines[0]} invokes" for link in diagram.links if link.target is sandbox
        ]
        yield f"{branch} {sandbox.lines[0]}{''.join(callers)}"
        for agent in sandbox.children:
            yield f"{indent}  {style.bold(agent.lines[0])}  {style.dim(' · '.join(agent.lines[1:]))}"
        for link in diagram.links:
            if link.source is sandbox:
                yield f"{indent}  {link.label} {link.target.lines[0]}"
                yield from (f"{indent}    {style.dim(line)}" for line in link.target.lines[1:])
