"""Parse the section `agents` of a lock, which has an entry for the root agent and for each sub-agent.

Each entry becomes a `Member`, and its values become lines of the object that defines the agent:

    /:
      template: clerk
      modelConfig.name: small        # consumed, because the gate judges the model
      tools:
        - till/list: allowed         # a binding of a server, with a consumed line for each tool
          till/refund: needs approval
        - agent: writer              # a binding of the member `/writer`

`parse.py` explains what it means to consume a line.
"""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any, Final, NamedTuple

from kagent_render.compiler.lock.fields import format_key
from kagent_render.review.locks.contents import (
    PROMPT_SOURCES,
    Binding,
    LockedObject,
    Member,
    ObjectKey,
    Skill,
    Tool,
    UnreadArtifact,
)
from kagent_render.revision.lock import (
    OWN_IMAGE_NOTE,
    SOURCE_KEYS,
    Entry,
    Lock,
    ToolState,
    parse_object_key,
    tool_key,
)
from kagent_render.revision.targets import V0_TARGET

_MODEL_LINES: Final = ("modelConfig.name", "modelConfig.namespace", "declarative.modelConfig")
_V0_SUB_AGENT: Final = ("agent.name", "agent.namespace", "agent.kind")
_V0_SERVER_MARKS: Final = (
    ("type", "McpServer"),
    ("mcpServer.apiGroup", "kagent.dev"),
    ("mcpServer.apiGroup", ""),
)
_V0_AGENT_MARKS: Final = (("type", "Agent"), ("agent.apiGroup", "kagent.dev"))
"""These fields of a kagent 0.x binding only repeat that it binds a server, or an agent."""


class _ToolKey(NamedTuple):
    """The arguments from which `tool_key` made the name of a line."""

    server: str
    tool: str | None


class MemberParser:
    """Parses the members of one lock. It adds their definitions to `objects`, which has the lock's others."""

    def __init__(self, lock: Lock, objects: dict[ObjectKey, LockedObject]) -> None:
        self._lock, self._objects = lock, objects

    def parse(self) -> dict[str, Member]:
        """Return the members by their paths."""
        sandboxes = {sandbox.path: sandbox for sandbox in self._lock.sandboxes}
        members, parsed = {}, dict[str, Member]()
        for path in self._lock.agents:
            # A template that is bound twice makes two members, but the lock has its lines only once.
            original = self._lock.spec["agents"][f"/{path}"].get("sameAs", f"/{path}").removeprefix("/")
            if original not in parsed:
                parsed[original] = self._parse_member(original)
            members[path] = replace(parsed[original], path=path)
            if sandboxes and (sandbox := sandboxes.get(self._lock.find_sandbox(path))):
                members[path] = replace(members[path], sandbox=sandbox, runs_code=sandbox.runs_code)
        return members

    def _get_definition(self, path: str) -> LockedObject:
        entry = self._lock.agents[path]
        if "template" in entry:
            key = ObjectKey("AgentTemplate", entry["template"])
        else:
            key = ObjectKey(entry.get("kind", "Agent"), entry.get("name", self._lock.pair.template))
        return self._objects.setdefault(key, LockedObject(key))

    def _qualify(self, namespace: str, name: str) -> str:
        """Return the lock's name for an object, which has a namespace only if that is not the agent's."""
        return name if namespace in ("", self._lock.pair.namespace) else f"{namespace}/{name}"

    def _parse_member(self, path: str) -> Member:
        entry, definition = self._lock.agents[path], self._get_definition(path)
        model_name = str(entry.get("model") or entry.get("modelConfig.name"))
        model_key = ObjectKey(
            "ModelConfig", self._qualify(entry.get("modelConfig.namespace", ""), model_name)
        )
        if model := self._objects.get(model_key):  # Deleting one of these lines selects another model too.
            definition.references |= dict.fromkeys(_MODEL_LINES, model_key)
        for name, value in entry.items():
            if name in ("name", "template", "model", "tools", "skills", "plugins"):
                continue
            # The gate judges the model itself, if the lock has it.
            if (model and name in _MODEL_LINES) or _is_judged_elsewhere(name, entry):
                definition.add_consumed(name, value)
            else:
                definition.add(name, value)
        bindings = []
        for index, item in enumerate(entry.get("tools", ())):
            known = set(definition.lines)
            bindings.append(self._parse_binding(path, definition, item))
            definition.fields |= dict.fromkeys(definition.lines.keys() - known, ("spec", "tools", index))
        _add_skills(definition, entry, self._lock.spec.get("digests", {}).get(f"/{path}", {}))
        runs_code = str(entry.get("runsCode", ""))
        return Member(path, definition, model, tuple(filter(None, bindings)), runs_code=runs_code)

    def _parse_binding(self, path: str, definition: LockedObject, item: Entry) -> Binding | None:
        """Parse an entry of `tools`. If we cannot tell what it binds, it becomes one ordinary line."""
        for key in filter(None, map(_parse_tool_key, item)):
            if key.server in self._lock.spec.get("servers", {}):
                return self._bind_server(definition, key.server, item)

        # A sub-agent is a member with grants of its own, and its isolation decides its sandbox.
        options = {name: value for name, value in item.items() if (name, value) not in _V0_AGENT_MARKS}
        if "agent" in item and (child := f"{path}/{item['agent']}".lstrip("/")) in self._lock.agents:
            target, label = self._get_definition(child), options.pop("agent")
            definition.add_reference(f"tools[{label}]", str(target.key), target.key)
            definition.add_reference(f"tools[{label}].isolation", options.pop("isolation", ""), target.key)
            definition.add(f"tools[{label}].description", options.pop("description", ""))
        elif called := self._find_v0_sub_agent(definition, item):
            target, label = called, called.key.name
            definition.add_reference(f"tools[{label}]", target.key.kind, target.key)
            options = {name: value for name, value in options.items() if name not in _V0_SUB_AGENT}
        else:
            definition.add("tools", item)
            return None
        return Binding(target, (), options, _add_options(definition, label, options), ())

    def _bind_server(self, definition: LockedObject, server: str, item: Entry) -> Binding:
        target = self._objects[ObjectKey(*parse_object_key("servers", server))]
        tools, options = [], {}
        for name, value in item.items():
            key = _parse_tool_key(name)
            if key and key.server == server and value in tuple(ToolState):  # Each tool is a grant.
                line = definition.add_reference(f"tools[{name}]", value, target.key)
                tools.append(Tool(key.tool, ToolState(value).needs_approval, line))
            elif (name, value) not in _V0_SERVER_MARKS:
                options[name] = value

        # What the binding asks for differs from what it gets if kagent ignores its approval or its list.
        asks = all(
            tool.needs_approval or definition.lines[tool.line] == ToolState.APPROVAL_OVERRIDDEN
            for tool in tools
        )
        if tools and self._lock.target != V0_TARGET and "mcp.tools" in options:
            # `check_tools` judges this list, so it is no setting.
            line = definition.add_consumed(f"tools[{server}].mcp.tools", options["mcp.tools"])
            requested = tuple(Tool(name, asks, line) for name in options.pop("mcp.tools"))
        else:
            requested = tuple(tool._replace(needs_approval=asks) for tool in tools)
        return Binding(target, tuple(tools), options, _add_options(definition, server, options), requested)

    def _find_v0_sub_agent(self, caller: LockedObject, item: Entry) -> LockedObject | None:
        if "agent.name" not in item:
            return None
        # Before kagent 0.7, the name could include the namespace.
        namespace, _, name = str(item["agent.name"]).rpartition("/")
        namespace = namespace or item.get("agent.namespace") or caller.key.name.rpartition("/")[0]
        key = ObjectKey(item.get("agent.kind") or "Agent", self._qualify(namespace, name))
        return next(
            (found for found in map(self._get_definition, self._lock.agents) if found.key == key), None
        )


def _is_judged_elsewhere(name: str, entry: Entry) -> bool:
    """Return whether a line of an agent only leads to its prompt or its ability to run code."""
    # kagent 0.x can also take a prompt from a Secret, whose text no lock shows.
    if name.startswith("declarative.systemMessageFrom."):
        return entry.get("declarative.systemMessageFrom.type") == "ConfigMap"
    if name in ("runsCode", PROMPT_SOURCES):
        return True
    return (name, entry[name]) in (("note", OWN_IMAGE_NOTE), ("type", "Declarative"))


def _parse_tool_key(name: str) -> _ToolKey | None:
    """Undo `tool_key`, which writes `k8s/get_pods`, `other-namespace/k8s/*` or `k8s/"a name/with anything"`.

    Return None for the name of any other line.
    """
    server, quote, rest = name.partition('/"')
    if quote and rest.endswith('"'):
        return _ToolKey(server, load_json(f'"{rest}') or f'"{rest}')
    server, _, tool = name.rpartition("/")
    key = _ToolKey(server, None if tool == "*" else tool)
    return key if tool_key(*key) == name else None


def load_json(text: Any) -> Any:
    """Return the value of some JSON in a lock, or None if it is invalid."""
    try:
        return json.loads(text)
    except (TypeError, ValueError):
        return None


def _add_options(definition: LockedObject, label: str, options: Entry) -> frozenset[str]:
    """Add the other fields of a binding, which are a part of its grant, and return the names of the lines."""
    return frozenset(definition.add_consumed(f"tools[{label}].{name}", options[name]) for name in options)


def _add_artifact(
    definition: LockedObject, prefix: str, entry: Entry, skills: tuple[str, ...], consumed: tuple[str, ...]
) -> None:
    """Add the lines of one skill or plugin. The gate has a rule for one that is unread."""
    source_lines = []
    for field, value in entry.items():
        if field == "unread":
            continue
        lines = definition.add_nested(f"{prefix}.{field}", value)
        if field in consumed:
            source_lines += lines
    definition.consumed.update(source_lines)
    if "unread" in entry:
        # Unlike a skill from the same source, a plugin can bring servers and hooks. Only it has a name.
        source = {field: entry[field] for field in (*SOURCE_KEYS, "name") if field in entry}
        line = definition.add_consumed(f"{prefix}.unread", entry["unread"])
        definition.unread[line] = UnreadArtifact(source, skills, tuple(source_lines))


def _add_skills(definition: LockedObject, entry: Entry, digests: Entry) -> None:
    """Add the lines of an agent's skills and plugins.

    Their sources and digests are consumed, because the review shows their files, or reports that it cannot.
    """
    names = list(entry.get("skills", ()))
    for skill, source in entry.get("skills", {}).items():
        _add_artifact(definition, f"skills[{skill}]", source, (skill,), SOURCE_KEYS)
    for index, plugin in enumerate(entry.get("plugins", ())):
        prefix = format_key(("plugins", plugin["name"]))
        names += plugin.get("skills", ())
        selected = tuple(plugin.get("skills", ()))
        _add_artifact(definition, prefix, plugin, selected, (*SOURCE_KEYS, "name", "version", "skills"))
        # A server's digest covers what nobody sees: its variables, and the files that its command may run.
        for name in plugin.get("servers", ()):
            definition.add(f"{prefix}.servers.{name}.digest", digests[f"plugins[{index}].servers.{name}"])
    for skill in names:
        line = definition.add_consumed(f"skills[{skill}].files", digests[f"skills.{skill}"])
        source = entry.get("skills", {}).get(skill, {})
        definition.skills[line] = Skill(skill, str(source["path"]) if list(source) == ["path"] else "")
