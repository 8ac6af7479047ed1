"""The review's only form of an agent: its lock, read as the lines of the objects that it copies."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, NamedTuple

from kagent_render.agentplugin.lock import AgentLock
from kagent_render.compiler.lock.fields import format_key
from kagent_render.compiler.lock.model import Entry, Lock, LockedArtifact, LockedSandbox
from kagent_render.compiler.output.layout import AgentRef
from kagent_render.manifests.hub import Variant
from kagent_render.manifests.packages.package import Package
from kagent_render.manifests.toolpins import PinnedTool

ObjectKey = tuple[str, str]
"""The kind and the name of an object."""


class Tool(NamedTuple):
    """A tool that the agent at `path` may call. The name `*` stands for all tools of its server."""

    path: str
    server: ObjectKey
    name: str
    needs_approval: bool
    pin: PinnedTool | None

    @property
    def danger(self) -> str:
        """Why a call should need approval, or "" if the tool's pin says that it only reads."""
        if self.pin is None:
            return "effect unknown"
        if self.pin.access != "read-only":
            return "not read-only"
        return "takes an address" if self.pin.takes_url else ""


@dataclass(eq=False)
class LockedAgent:
    """An agent or a PlatformAgent in one version of a project.

    Attributes:
        positions: The file and line of each object's manifest. They are only displayed.
        skills: The files of its skills, by their digest in the lock. They are missing if unreadable.
    """

    project: str
    ref: AgentRef
    name: str
    lock: Lock | AgentLock
    positions: Mapping[ObjectKey, tuple[str, int]] = field(default_factory=dict)
    skills: Mapping[str, Package] = field(default_factory=dict)
    files: Mapping[str, bytes] = field(default_factory=dict)

    @property
    def artifacts(self) -> tuple[LockedArtifact, ...]:
        """The sources of its skills."""
        return self.lock.artifacts if isinstance(self.lock, Lock) else ()

    @property
    def title(self) -> str:
        """Its name, with its project unless that is the whole repository."""
        return f"{self.name} in {self.project}" if self.project else self.name

    @property
    def sandboxes(self) -> tuple[LockedSandbox, ...]:
        """Its sandboxes. A PlatformAgent has none."""
        return self.lock.sandboxes if isinstance(self.lock, Lock) else ()

    def runs_code(self, sandbox: LockedSandbox) -> bool:
        """Return whether a sandbox has a shell or its own image, and so can bypass approvals."""
        is_custom = isinstance(self.lock, Lock) and (
            self.lock.variant is Variant.BYO
            or "workload.command" in self.lock.spec["harness"]
            or (bool(sandbox.actor_template) and not self.lock.runtime.startswith("kagent-runtime"))
        )
        return is_custom or not {"bash", "shell"}.isdisjoint(map(str.lower, sandbox.builtin_tools))

    def find_owner(self, path: str = "") -> ObjectKey:
        """Return the object that defines the root agent or a sub-agent."""
        if isinstance(self.lock, AgentLock):
            return "PlatformAgent", self.ref.name
        template = self.lock.agents[path].get("template")
        return ("AgentTemplate", template) if template else ("Agent", self.ref.name)

    @cached_property
    def objects(self) -> dict[ObjectKey, dict[str, Any]]:
        """The lines of each object, such as `openAI.baseUrl` or `tools[cluster/pods_delete]`."""
        lock, spec = self.lock, self.lock.spec
        entries: dict[ObjectKey, Entry]
        if isinstance(lock, AgentLock):
            entries = {self.find_owner(): spec["platformAgent"]}
            for name, plugin in lock.plugins.items():
                image = spec.get("images", {}).get(plugin.get("image"), {})
                entries["AgentPlugin", name] = {**plugin, "resolved": image}
        else:
            entries = dict(lock.objects)
            root = ("Agent", self.ref.name) if "agent" in spec else self.find_owner()
            entries[root] = {**entries[root], **({"labels": lock.labels} if lock.labels else {})}
            for artifact in lock.artifacts:
                for skill in artifact.skills:
                    owner = self.find_owner(skill.path)
                    entries[owner] = {**entries[owner], f"files[{skill.name}]": skill.digest}
        general = {key: spec[key] for key in ("target", "runtime", "capabilityRecord") if key in spec}
        entries["RenderConfig", ""] = {**general, **spec.get("settings", {})}
        return {key: dict(_list_lines(entry)) for key, entry in entries.items()}

    def list_aliases(self, line: str) -> Iterator[str]:
        """Yield the headers and variables that take their value from a ConfigMap's line, like `data.key`."""
        for lines in self.objects.values() if line.startswith("data") else ():
            for name, value in lines.items():
                if ".valueFrom." in name and format_key(("data", str(value))) == line:
                    yield name.partition(".valueFrom.")[0]

    @cached_property
    def tools(self) -> list[Tool]:
        """The MCP tools of the agent and of all its sub-agents."""
        if isinstance(self.lock, AgentLock):
            return []
        tools = []
        for path, entry in self.lock.agents.items():
            for key, state in (line for binding in entry.get("tools", ()) for line in binding.items()):
                # A server of another namespace has a slash in its name, and so may a quoted tool.
                server = key.partition('"')[0].rpartition("/")[0]
                if server not in self.lock.spec.get("servers", {}):
                    continue
                name = key.removeprefix(f"{server}/")
                pins = self.lock.spec["servers"][server].get("pinned", {})
                kind, _, server = server.rpartition(":")
                for each in pins if name == "*" and pins else [name]:
                    pin = _read_pin(pins[each]) if each in pins else None
                    is_guarded = state.startswith("needs approval")
                    tools.append(Tool(path, (kind or "RemoteMCPServer", server), each, is_guarded, pin))
        return tools


def _read_pin(line: str) -> PinnedTool:
    definition = json.loads(line)
    return PinnedTool(definition, definition.pop("readOnly", False))


def _list_lines(entry: Entry) -> Iterator[tuple[str, Any]]:
    for key, value in entry.items():
        if key == "tools":
            for binding in value:
                yield from _list_binding(binding)
        elif key == "plugins":
            for index, plugin in enumerate(value):
                yield from _flatten(plugin, f"plugins[{index}]")
        elif key == "pinned":
            yield from ((f"pinned[{name}]", _read_pin(line).to_yaml()) for name, line in value.items())
        elif key not in ("name", "template"):
            yield from _flatten(value, key)


def _list_binding(binding: Entry) -> Iterator[tuple[str, Any]]:
    name = binding.get("agent") or min(binding, key=lambda key: "/" not in key).partition("/")[0]
    for key, value in binding.items():
        if key.startswith(f"{name}/"):
            yield f"tools[{key}]", value
        elif key != "agent":
            yield f"tools[{name}].{key}", value


def _flatten(value: Any, name: str) -> Iterator[tuple[str, Any]]:
    if isinstance(value, Mapping) and value:
        for key, part in value.items():
            yield from _flatten(part, f"{name}.{key}")
    else:
        yield name, value
