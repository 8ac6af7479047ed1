"""Convert the fields of kagent 0.x objects (`kagent.dev/v1alpha2`) to the 1.0 API.

Most fields only move. For example, `spec.declarative.systemMessage` of an Agent becomes
`spec.template.inline.systemPrompt`. That field may be set in a manifest, but also by a kustomize patch that
holds nothing but its path and its value. A converter therefore works at four levels, each of which builds on
the one before:

- `move` converts the path of one field.
- `convert_value` converts the value at a path.
- `convert_patch` converts the fields that an incomplete object has, and adds none.
- `convert` converts a complete object, and adds what 1.0 requires, such as the reference to a Harness.

`docs/guides/migrating.md` shows the mapping as a table.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Any, Final, cast

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.formats.document import Document
from kagent_render.common.values import group_by
from kagent_render.compiler.model.origins import SERVICE_SUFFIX
from kagent_render.manifests.objects import get_field, get_list, walk_fields
from kagent_render.manifests.v0 import DECLARATIVE, DEFAULT_MODEL, NEW_GROUP

NEW_VERSION: Final = f"{NEW_GROUP}/v1alpha3"
DEPENDENCY_KINDS: Final = ("ModelConfig", "RemoteMCPServer")
"""The kinds that are converted along with the Agents that use them."""
CONVERTED_KINDS: Final = ("Agent", *DEPENDENCY_KINDS)
ALLOWED_DOMAINS: Final = ("spec", "sandbox", "network", "allowedDomains")

_TEMPLATE_FIELDS: Final = {
    "description": "description",
    "declarative": "",
    "declarative.systemMessage": "systemPrompt",
    "declarative.systemMessageFrom": "systemPromptFrom",
    "declarative.systemMessageFrom.name": "systemPromptFrom.name",
    "declarative.systemMessageFrom.key": "systemPromptFrom.key",
    "declarative.modelConfig": "modelConfig.name",
    "declarative.promptTemplate": "promptTemplate",
    "declarative.promptTemplate.dataSources": "promptTemplate.dataSources",
    "declarative.promptTemplate.dataSources.name": "promptTemplate.dataSources.name",
    "declarative.promptTemplate.dataSources.alias": "promptTemplate.dataSources.alias",
    "declarative.tools": "tools",
    "declarative.tools.mcpServer": "tools.mcp",
    "declarative.tools.mcpServer.name": "tools.mcp.server.name",
    "declarative.tools.mcpServer.toolNames": "tools.mcp.tools",
    "declarative.tools.agent": "tools.subAgent",
    "declarative.tools.agent.name": "tools.subAgent.templateRef.name",
}
"""Maps fields in the spec of a 0.x Agent to fields of a 1.0 template. List indexes are left out."""

_RENAMED_FIELDS: Final[Mapping[FieldPath, str]] = {("spec", "apiKeyPassthrough"): "tokenPassthrough"}
REMOVED_FIELDS: Final[tuple[FieldPath, ...]] = (
    ("spec", "openAI", "tokenExchange"),
    ("spec", "azureOpenAI", "azureAdToken"),
    ("spec", "tls", "caCertSecretRef"),
    ("spec", "tls", "caCertSecretKey"),
    ("spec", "tls", "disableSystemCAs"),
)
"""The fields of ModelConfig and RemoteMCPServer that kagent 1.0 does not have."""

_CLUSTER_METADATA: Final = ("uid", "generation", "resourceVersion", "creationTimestamp", "managedFields")
"""What the API server adds to an object. A manifest that was saved with `kubectl get` has these fields."""
_TEMPLATE_ACTION: Final = re.compile(r"\{\{.*?\}\}", re.DOTALL)
"""Matches an action in a prompt template, such as `{{ .AgentName }}`."""


def server_key(tool: Any) -> str:
    """Return a key for an entry of `tools`. Entries with equal keys can share one RemoteMCPServer."""
    server = [get_field(tool, "mcpServer", key) for key in ("kind", "namespace", "name")]
    return json.dumps([server, get_list(tool, "headersFrom")], sort_keys=True, default=str)


@dataclass
class Converter:
    """Converts one ModelConfig or RemoteMCPServer. `AgentConverter` extends it for Agents.

    Attributes:
        kind: The kind of the 1.0 object that receives the fields of the old spec.
        urls: Replacements for URLs whose host is an abbreviated Service name.
    """

    kind: str
    urls: dict[str, str] = field(default_factory=dict)

    def move(self, path: FieldPath) -> FieldPath | None:
        """Return the path that a field has after the conversion, or None if the field is dropped."""
        if any(path[: len(removed)] == removed for removed in REMOVED_FIELDS):
            return None
        return (*path[:-1], _RENAMED_FIELDS[path]) if path in _RENAMED_FIELDS else path

    def convert_value(self, path: FieldPath, value: Any) -> Any:
        """Convert the value of the field at `path`."""
        if not isinstance(value, Mapping):
            return self.urls.get(value, value) if isinstance(value, str) else value
        new = {}
        for key, item in value.items():
            if moved := self.move((*path, key)):
                new[moved[-1]] = self.convert_value((*path, key), item)
        return new

    def convert_patch(self, old: Mapping[str, Any]) -> dict[str, Any]:
        """Convert the fields that are present in an object or a strategic merge patch."""
        new = {key: value for key, value in old.items() if key != "status"}
        new |= {"apiVersion": NEW_VERSION, "kind": self.kind}
        if any(get_field(old, "metadata", key) for key in _CLUSTER_METADATA):
            new["metadata"] = {
                key: value for key, value in old["metadata"].items() if key not in _CLUSTER_METADATA
            }
        if "spec" in old:
            new["spec"] = self.convert_value(("spec",), old["spec"])
        if get_field(new, "spec", "tokenPassthrough") is False:  # 1.0 rejects it beside `apiKeySecret`
            del new["spec"]["tokenPassthrough"]
        return new

    def convert(self, old: Mapping[str, Any]) -> list[dict[str, Any]]:
        """Return the 1.0 objects that replace a complete 0.x object."""
        return [self.convert_patch(old)]


def create_dependency_converter(document: Document, namespaces: Collection[str | None]) -> Converter:
    """Return the converter for a ModelConfig or RemoteMCPServer.

    Short Service names do not resolve on Substrate, so the converter expands `http://tools.shop:8080` to
    `http://tools.shop.svc.cluster.local:8080`. But `tools.shop` could also be a public domain. Without
    `.svc`, it counts as a Service only if the URL does not use HTTPS and `shop` is in `namespaces`.
    """
    urls = {}
    for path, url in walk_fields(document.value.get("spec"), ("spec",)):
        match = re.fullmatch(r"(https?://)?([a-z][\w-]*)(?:\.([\w-]+)(\.svc)?)?(:\d+.*|/.*)?", url)
        if match and path[-1] in ("url", "baseUrl", "host"):
            scheme, service, namespace, svc_suffix, port_and_path = match.groups("")
            namespace = namespace or document.ref.namespace or ""
            is_in_cluster = svc_suffix or (scheme != "https://" and namespace in namespaces)
            if is_in_cluster and service != "localhost":
                urls[url] = f"{scheme}{service}.{namespace}{SERVICE_SUFFIX}{port_and_path}"
    return Converter(document.ref.kind, urls)


@dataclass
class AgentConverter(Converter):
    """Converts one Agent.

    If `kind` is `Agent`, the template is written inline. If it is `AgentTemplate`, the template is a
    separate object, which other agents can bind as a sub-agent.

    Attributes:
        templated: Whether the system prompt is a Go template.
        names: The names of the objects generated for this Agent, keyed by `(kind, replaces)`. `replaces` is
            the old ModelConfig's name, the `server_key` of an MCP tool, or "" for a Harness or EgressPolicy.
        children: The description of each Agent that can be bound as a sub-agent, by name.
        foreign_namespaces: Other namespaces in which the Agent calls agents. Those tools are dropped.
        skills: The Agent's skills, in the 1.0 format.
    """

    templated: bool = False
    names: dict[tuple[str, str], str] = field(default_factory=dict)
    children: dict[str, str] = field(default_factory=dict)
    foreign_namespaces: set[str] = field(default_factory=set)
    skills: list[Any] = field(default_factory=list)

    def move(self, path: FieldPath) -> FieldPath | None:
        """Return a field's path after the conversion, or None if the field does not go into the template."""
        if len(path) < 2 or path[0] != "spec":
            return path
        target = _TEMPLATE_FIELDS.get(".".join(str(step) for step in path[1:] if not _is_index(step)))
        if target is None:
            return None
        moved: list[str | int] = ["spec", "template", "inline"] if self.kind == "Agent" else ["spec"]
        # Put the list indexes back, so that `tools.2.mcpServer` becomes `tools.2.mcp`.
        indexes = [step for step in path if _is_index(step)]
        for step in filter(None, target.split(".")):
            moved.append(step)
            if indexes and step in ("tools", "dataSources"):
                moved.append(indexes.pop(0))
        return tuple(moved)

    def convert_value(self, path: FieldPath, value: Any) -> Any:
        """Convert the value of the field at `path`."""
        if path[:1] != ("spec",):
            return value
        if isinstance(value, str):
            if path[-1] == "systemMessage" and self.templated:
                return _convert_prompt(value)
            return self.model_name(value) if path[-1] == "modelConfig" else value
        if isinstance(value, list) and path[-1] == "tools":
            return self._convert_tools(value)
        if isinstance(value, list) and path[-1] == "dataSources":
            return [self.convert_value((*path, index), item) for index, item in enumerate(value)]
        if not isinstance(value, Mapping):
            return value
        new: dict[str, Any] = {}
        # `move` returns paths from the top of the object, but `new` is only the part below `path`.
        depth = len(self.move(path) or ())
        for key, item in value.items():
            if (moved := self.move((*path, key))) is not None:
                _merge_at(new, moved[depth:], self.convert_value((*path, key), item))
        return new

    def convert(self, old: Mapping[str, Any]) -> list[dict[str, Any]]:
        """Return a 1.0 Agent, preceded by its AgentTemplate unless the template is inline."""
        new = self.convert_patch(old)
        added: dict[str, Any] = {"skills": self.skills} if self.skills else {}
        # In 1.0, a template has no default model, so we write out the name of the 0.x default.
        if get_field(old, "spec", "type") != "BYO" and not get_field(old, *DECLARATIVE, "modelConfig"):
            added["modelConfig"] = {"name": self.model_name(DEFAULT_MODEL)}
        _merge_at(new, self.move(DECLARATIVE) or (), added)
        references: dict[str, Any] = {"harnessRef": {"name": self.names["Harness", ""]}}
        if policy := self.names.get(("EgressPolicy", "")):
            references["egressPolicyRefs"] = [{"name": policy}]
        if self.kind == "Agent":
            return [{**new, "spec": references | new["spec"]}]
        template = {"ref": {"name": old["metadata"]["name"]}}
        return [new, {**new, "kind": "Agent", "spec": {**references, "template": template}}]

    def model_name(self, name: str) -> str:
        """Return the name of the 1.0 ModelConfig that replaces the 0.x ModelConfig `name`."""
        return self.names.get(("ModelConfig", name), name)

    def _convert_tools(self, tools: list[Any]) -> list[dict[str, Any]]:
        # If an entry is split in two, its second half goes last, so that the indexes in JSON patches stay
        # valid.
        in_place, appended = [], []
        for bindings in map(self.convert_tool, tools):
            in_place += bindings[:1]
            appended += bindings[1:]
        return in_place + appended

    def convert_tool(self, tool: Any) -> list[dict[str, Any]]:
        """Return the 1.0 `tools` entries (bindings) that replace one entry of a 0.x Agent's `tools`.

        In kagent 1.0, `requireApproval` applies to all tools of a binding. If only some of an entry's tools
        need approval, the entry is split into two bindings.
        """
        if child := get_field(tool, "agent", "name"):
            if get_field(tool, "agent", "namespace") in self.foreign_namespaces:
                return []
            description = self.children.get(child) or f"The {child} agent."
            return [{"subAgent": {"name": child, "description": description, "templateRef": {"name": child}}}]

        server = self.names.get(("RemoteMCPServer", server_key(tool)), get_field(tool, "mcpServer", "name"))
        selected = get_list(tool, "mcpServer", "toolNames")
        guarded = get_list(tool, "mcpServer", "requireApproval")
        if not selected:  # The entry gives all tools. We do not know their names, so we cannot split it.
            return [_bind_server(server, [], needs_approval=bool(guarded))]
        by_approval = group_by(dict.fromkeys(selected), lambda name: name in guarded)
        return [
            _bind_server(server, names, needs_approval=needs_approval)
            for needs_approval, names in sorted(by_approval.items())
        ]


def _bind_server(server: str, tools: list[str], *, needs_approval: bool) -> dict[str, Any]:
    binding = {
        "server": {"kind": "RemoteMCPServer", "name": server},
        "tools": tools,
        "requireApproval": needs_approval,
    }
    return {"mcp": {key: value for key, value in binding.items() if value}}


def _is_index(step: str | int) -> bool:
    """Return whether one segment of a field path selects list items: a number, `-` or `*`."""
    return isinstance(step, int) or step.isdigit() or step in ("-", "*")


def _merge_at(target: dict[Any, Any], path: FieldPath, value: Any) -> None:
    """Set the field at `path`, creating its parents. A mapping is merged into the existing one."""
    mappings = path if isinstance(value, dict) else path[:-1]
    for key in mappings:
        if not isinstance(target.get(key), dict):
            target[key] = {}
        target = target[key]
    if isinstance(value, dict):
        target.update(value)
    elif path:
        target[path[-1]] = value


def _convert_prompt(prompt: str) -> str:
    """Rename the variables in a prompt template, keeping its YAML style and line breaks."""
    new: Any = type(prompt)(_TEMPLATE_ACTION.sub(_rename_variables, prompt))
    if folds := getattr(prompt, "fold_pos", None):
        # ruamel.yaml records which spaces were line breaks. Renaming moves spaces, but adds none.
        spaces = [match.start() for match in re.finditer(r" |\Z", new)]
        new.fold_pos = [spaces[prompt.count(" ", 0, fold)] for fold in folds]
    return cast("str", new)


def _rename_variables(action: re.Match[str]) -> str:
    """Turn `{{ .AgentName }}` into `{{ .AgentTemplateName }}`, and likewise for the namespace."""
    return re.sub(r"\.Agent(Name|Namespace)\b", r".AgentTemplate\1", action[0])
