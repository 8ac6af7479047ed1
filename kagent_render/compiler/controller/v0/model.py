"""A kagent 0.x agent with its references resolved."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, PairRef
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.values import value_class
from kagent_render.compiler.resolve.approvals import (
    APPROVAL_AMBIGUOUS,
    APPROVAL_NOT_REQUIRED,
    APPROVAL_REQUIRED,
    PinnedTools,
    expand_pinned,
)
from kagent_render.manifests import v0
from kagent_render.manifests.external import is_external
from kagent_render.manifests.hub import ArtifactSource
from kagent_render.manifests.objects import get_field, get_list
from kagent_render.manifests.source_identity import parse_safe_identity
from kagent_render.manifests.toolpins import ToolPin


@value_class
class Use:
    """An object that an agent refers to, directly or through a model or MCP server.

    Attributes:
        referrer: The object that has the reference.
        name: The object's name, as `namespace/name` if it is not in the agent's namespace.
        definitions: Every distinct manifest of the object, starting with the closest to the agent's file. All
            are reviewed, because any could be the deployed one. Empty for a Secret or a missing object.
        keys: The keys that are read from a Secret or ConfigMap, or None for all of them.
        pin: The pinned tools that the agent selects from an MCP server.
    """

    referrer: Document
    field: FieldPath
    kind: str
    name: str
    definitions: tuple[Document, ...]
    keys: tuple[str, ...] | None = None
    pin: ToolPin | None = None

    @property
    def label(self) -> str:
        """The object as `KIND NAME`."""
        return f"{self.kind} {self.name}"

    @property
    def tool(self) -> Mapping[str, Any]:
        """The entry of `tools` that names this MCP server or agent. Empty for any other object."""
        is_tool = self.field[-2:] in (("mcpServer", "name"), ("agent", "name"))
        return as_mapping(get_field(self.referrer.value, *self.field[:-2]) if is_tool else None)

    @property
    def is_server(self) -> bool:
        """Whether the agent gets MCP tools from the object."""
        return self.field[-2:] == ("mcpServer", "name")

    @property
    def is_deployed(self) -> bool:
        """Whether the repository deploys the object, as opposed to keeping a copy in `.kagent/external/`."""
        return not all(map(is_external, self.definitions))

    def data(self, config_map: Document) -> dict[str, Any]:
        """Return the keys and values that the agent reads from the given manifest of this ConfigMap."""
        entries = {
            **as_mapping(config_map.value.get("data")),
            **as_mapping(config_map.value.get("binaryData")),
        }
        return {key: value for key, value in entries.items() if self.keys is None or key in self.keys}


@value_class
class CallNode:
    """One node in the call tree of a kagent 0.x agent: the agent itself, or an agent that it calls.

    Attributes:
        path: The sub-agent's path, such as `reviewer/critic`. Empty for the root agent.
        name: The agent's name, as `namespace/name` if its caller is in another namespace.
        document: Its manifest. None if the manifest is missing or invalid, or this agent was already listed.
        prompt: The system prompt after template expansion.
    """

    path: str
    name: str
    document: Document | None
    prompt: str = ""
    uses: tuple[Use, ...] = ()

    def get(self, *field: str | int) -> Any:
        """Return the value of a field in the manifest, or None."""
        return get_field(self.document.value, *field) if self.document else None

    @property
    def description(self) -> str:
        """The text that describes the agent to its callers."""
        return self.get("spec", "description") or ""

    @property
    def image(self) -> str:
        """The image of a BYO ("bring your own") agent, as it is written."""
        return self.get("spec", "byo", "deployment", "image") or ""


@value_class
class V0Agent:
    """A kagent 0.x agent and the agents that it calls, in depth-first order.

    These agents have no Harness, so `pair.harness` holds the object's kind in lower case, such as `agent`. If
    manifests define the same agent in different ways, each definition becomes a separate V0Agent. A suffix on
    `pair.harness` then says where the definition comes from.
    """

    pair: PairRef
    document: Document
    members: tuple[CallNode, ...]
    diagnostics: tuple[Diagnostic, ...]
    blocked: bool = False

    @property
    def pinned_servers(self) -> set[tuple[str, str]]:
        """The namespace and name of each pinned MCP server that the agent uses."""
        return {
            (use.pin.namespace, use.pin.server) for member in self.members for use in member.uses if use.pin
        }

    @property
    def compiled(self) -> V0Agent | None:
        """The agent itself, or None if it has errors."""
        return None if any(problem.is_error for problem in self.diagnostics) else self


def list_approvals(member: CallNode) -> dict[tuple[str, str | None], str]:
    """Return the same as `tool_approvals`, for a kagent 0.x agent."""
    bindings = [(use.label, use.tool["mcpServer"]) for use in member.uses if use.is_server]
    approvals = {}
    for label, binding in bindings:
        same_server = [other for other_label, other in bindings if other_label == label]
        # A binding without `toolNames` gives all tools, and may still require approval for some.
        for name in get_list(binding, "toolNames") or [None, *get_list(binding, "requireApproval")]:
            giving = [other for other in same_server if name in (get_list(other, "toolNames") or [name])]
            flags = {name in get_list(other, "requireApproval") for other in giving}
            value = APPROVAL_REQUIRED if True in flags else APPROVAL_NOT_REQUIRED
            # kagent does not promise that the stricter of two bindings wins.
            approvals[label, name] = APPROVAL_AMBIGUOUS if len(flags) > 1 else value
    return expand_pinned(approvals, list_pinned(member), is_enforced=False)


def list_pinned(member: CallNode) -> PinnedTools:
    """Return the pinned definitions of the tools that a kagent 0.x agent uses."""
    return {(use.label, name): tool for use in member.uses if use.pin for name, tool in use.pin.tools.items()}


def list_skill_sources(member: CallNode) -> Iterator[tuple[str, ArtifactSource | None]]:
    """Yield the name and source of each skill of a kagent 0.x agent. A source with a password is None."""
    if member.document is None:
        return
    for field, name, skill in v0.list_skills(member.document):
        source: dict[str, Any] = {"oci": skill}
        if field[2] == "gitRefs":
            url = re.sub(r"(?<=://)[^/]*@", "", skill.get("url") or "")
            git = {"url": url, "commit": skill.get("ref") or "main"}
            source = {"git": git, **({"path": skill["path"]} if skill.get("path") else {})}
        elif field[2] == "s3Refs":
            bucket, _, key = (skill.get("uri") or "").removeprefix("s3://").partition("/")
            region = {"region": skill["region"]} if skill.get("region") else {}
            source = {"s3": {"bucket": bucket, "key": key, "versionId": "", **region}}
        yield name, parse_safe_identity(source)
