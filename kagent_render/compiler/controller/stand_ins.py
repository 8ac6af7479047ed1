"""Let agents refer to objects that the project does not define. The lock records only their names.

On the targets `kagent/v1` and `kagent/v0`, kagent's controller looks up references in the cluster. An object
that the project lacks may still exist there, installed by a chart or another repository. The compiler
replaces each such object with an empty placeholder, called a *stand-in*.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.wording import suggest_sorted_name
from kagent_render.common.formats.document import Document
from kagent_render.manifests.external import STAND_IN_PATH, report_missing, tolerate_missing
from kagent_render.manifests.hub import (
    KAGENT_V1,
    AgentBinding,
    AgentTemplate,
    ConfigMap,
    ConfigMapKeyRef,
    EgressPolicy,
    Harness,
    ManifestObject,
    McpProtocol,
    McpServer,
    ModelConfig,
    Variant,
)
from kagent_render.manifests.index import ObjectIndex, list_templates
from kagent_render.manifests.objects import walk_strings

_KINDS: Final = {
    "Harness": ("harnesses", Reason.HARNESS_NOT_FOUND),
    "AgentTemplate": ("templates", Reason.TEMPLATE_NOT_FOUND),
    "ModelConfig": ("model_configs", Reason.MODEL_CONFIG_NOT_FOUND),
    "RemoteMCPServer": ("mcp_servers", Reason.MCP_SERVER_NOT_FOUND),
    "MCPServer": ("mcp_servers", Reason.MCP_SERVER_NOT_FOUND),
    "EgressPolicy": ("egress_policies", Reason.EGRESS_POLICY_NOT_FOUND),
    "ConfigMap": ("config_maps", Reason.CONFIG_MAP_NOT_FOUND),
}
"""The attribute of `ObjectIndex` that holds each kind, and the reason code for a missing object."""


def add_stand_ins(index: ObjectIndex) -> tuple[ObjectIndex, list[Diagnostic]]:
    """Add a placeholder for each missing object. Return all objects, and a warning per missing reference."""
    tables: dict[str, dict[Any, Any]] = {table: dict(getattr(index, table)) for table, _ in _KINDS.values()}
    warnings = []
    for referrer, field, kind, name in find_references(index):
        (attribute, reason), namespace = _KINDS[kind], referrer.namespace
        scope = (kind, namespace) if attribute == "mcp_servers" else (namespace,)
        known = getattr(index, attribute)
        if (*scope, name) in known or (kind, namespace, name) in index.broken:
            continue
        if (*scope, name) not in tables[attribute]:
            tables[attribute][*scope, name] = _create(kind, name, referrer, index)
        similar = suggest_sorted_name(name, sorted(key[-1] for key in known if key[:-1] == scope))
        error = report_missing(referrer.document, reason, ("spec", *field), kind, name, similar=similar)
        warnings.append(tolerate_missing(error, kind, name))
    return replace(index, **tables), warnings  # type: ignore[arg-type]


def find_references(index: ObjectIndex) -> Iterator[tuple[ManifestObject, FieldPath, str, str]]:
    """Yield each reference as (referring object, field below `spec`, target kind, target name)."""
    for agent in index.agents.values():
        yield agent, ("harnessRef", "name"), "Harness", agent.harness
        if isinstance(agent.template, str):
            yield agent, ("template", "ref", "name"), "AgentTemplate", agent.template
        for position, name in enumerate(agent.egress_policies):
            yield agent, ("egressPolicyRefs", position, "name"), "EgressPolicy", name
    for harness in index.harnesses.values():
        for _, field, name in harness.model_references():
            yield harness, field, "ModelConfig", name
    for template in list_templates(index):
        for field, kind, name in _find_template_references(template):
            yield template, field, kind, name


def _find_template_references(template: AgentTemplate) -> Iterator[tuple[FieldPath, str, str]]:
    if template.model_config:
        yield ("modelConfig", "name"), "ModelConfig", template.model_config
    if isinstance(template.system_prompt, ConfigMapKeyRef):
        yield ("systemPromptFrom", "name"), "ConfigMap", template.system_prompt.name
    for index, source in enumerate(template.prompt_sources or ()):
        yield ("promptTemplate", "dataSources", index, "name"), "ConfigMap", source.config_map
    for index, tool in enumerate(template.tools):
        if isinstance(tool, AgentBinding):
            yield ("tools", index, "agent", "templateRef", "name"), "AgentTemplate", tool.template
        else:
            yield ("tools", index, "mcp", "server", "name"), tool.server_kind, tool.server_name


def _create(kind: str, name: str, referrer: ManifestObject, index: ObjectIndex) -> ManifestObject:
    version = "v1" if kind == "ConfigMap" else KAGENT_V1
    value = {"apiVersion": version, "kind": kind, "metadata": {"namespace": referrer.namespace, "name": name}}
    document = Document(STAND_IN_PATH, value, referrer.document.locator)
    empty: tuple[Any, Any, Document] = (document.ref, {}, document)
    match kind:
        case "Harness":  # kagent's chart names its Harnesses after their variants.
            variant = next(
                (variant for variant in (Variant.CLAUDE, Variant.CODEX) if name == f"{variant}-default"),
                Variant.KAGENT,
            )
            return Harness(*empty, variant, None, (), None, None, None)
        case "AgentTemplate":
            return AgentTemplate(*empty, {}, "", None, "", None, (), (), (), None)
        case "ModelConfig":
            return ModelConfig(*empty, "", "")
        case "EgressPolicy":
            return EgressPolicy(*empty, ())
        case "ConfigMap":
            data = {key: f"(key {key} of ConfigMap {name})" for key in _find_prompt_keys(index)}
            return ConfigMap(*empty, data, frozenset())
        case _:
            return create_unknown_server(document)


def create_unknown_server(document: Document) -> McpServer:
    """Return the stand-in for an MCP server, which has a name but no URL."""
    return McpServer(document.ref, {}, document, "", McpProtocol.STREAMABLE_HTTP, (), None, None, None, None)


def _find_prompt_keys(index: ObjectIndex) -> set[str]:
    """Return the ConfigMap keys that prompts read, either directly or through `include "source/key"`."""
    prompts = [template.system_prompt for template in list_templates(index)]
    texts = walk_strings([*prompts, *(config_map.data for config_map in index.config_maps.values())])
    included = (key for text in texts for key in re.findall(r'/([\w.-]+)["`]', text))
    return {*included, *(prompt.key for prompt in prompts if isinstance(prompt, ConfigMapKeyRef))}
