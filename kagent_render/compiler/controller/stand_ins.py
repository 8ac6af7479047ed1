"""Let agents refer to objects that the project does not define. The lock records only their names.

kagent's controller looks up references in the cluster. An Agent may name the ModelConfig
`default-model-config`, which kagent's Helm chart installs and which is therefore not in Git. That Agent
works, so it must get a lock and a review.

We add an empty object in place of each missing one, and call it a *stand-in*. The rest of the compiler then
resolves the reference as usual. The user is told about each stand-in, because the name could also be a typing
mistake.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final, NamedTuple

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.wording import suggest_sorted_name
from kagent_render.common.formats.document import Document
from kagent_render.manifests.external import (
    STAND_IN_PATH,
    MissingObject,
    guess_chart_namespace,
    report_missing,
    tolerate_missing,
)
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


class OutgoingReference(NamedTuple):
    """A field of `referrer` that names another object. `field` is relative to its `spec`."""

    referrer: ManifestObject
    field: FieldPath
    kind: str
    name: str


def add_stand_ins(index: ObjectIndex) -> tuple[ObjectIndex, list[Diagnostic]]:
    """Add a stand-in for each missing object. Return all objects, and a warning per missing reference."""
    tables: dict[str, dict[Any, Any]] = {table: dict(getattr(index, table)) for table, _ in _KINDS.values()}
    errors: list[tuple[Diagnostic, MissingObject]] = []
    for referrer, field, kind, name in find_references(index):
        attribute, reason = _KINDS[kind]
        # The two kinds of MCP server share one table, so its keys begin with the kind.
        scope = (kind, referrer.namespace) if attribute == "mcp_servers" else (referrer.namespace,)
        known = getattr(index, attribute)
        # An object that is in Git but invalid has its own error, which a stand-in would hide.
        if (*scope, name) in known or (kind, referrer.namespace, name) in index.broken:
            continue
        if (*scope, name) not in tables[attribute]:
            tables[attribute][*scope, name] = create_stand_in(kind, name, referrer.document, index)
        similar = suggest_sorted_name(name, sorted(key[-1] for key in known if key[:-1] == scope))
        error = report_missing(referrer.document, reason, ("spec", *field), kind, name, similar=similar)
        errors.append((error, MissingObject.named_by(referrer.document, kind, name)))
    defined = [found.document for table in tables for found in getattr(index, table).values()]
    chart_namespace = guess_chart_namespace((missing for _, missing in errors), defined)
    warnings = [tolerate_missing(error, missing, chart_namespace) for error, missing in errors]
    return replace(index, **tables), warnings  # type: ignore[arg-type]


def find_references(index: ObjectIndex) -> Iterator[OutgoingReference]:
    """Yield the references of all Agents, Harnesses and templates, whether or not their targets exist."""
    for agent in index.agents.values():
        yield OutgoingReference(agent, ("harnessRef", "name"), "Harness", agent.harness)
        if isinstance(agent.template, str):
            yield OutgoingReference(agent, ("template", "ref", "name"), "AgentTemplate", agent.template)
        for position, name in enumerate(agent.egress_policies):
            yield OutgoingReference(agent, ("egressPolicyRefs", position, "name"), "EgressPolicy", name)
    for harness in index.harnesses.values():
        for _, field, name in harness.model_references():
            yield OutgoingReference(harness, field, "ModelConfig", name)
    for template in list_templates(index):
        if template.model_config:
            yield OutgoingReference(template, ("modelConfig", "name"), "ModelConfig", template.model_config)
        if isinstance(template.system_prompt, ConfigMapKeyRef):
            yield OutgoingReference(
                template, ("systemPromptFrom", "name"), "ConfigMap", template.system_prompt.name
            )
        for position, source in enumerate(template.prompt_sources or ()):
            yield OutgoingReference(
                template, ("promptTemplate", "dataSources", position, "name"), "ConfigMap", source.config_map
            )
        for position, tool in enumerate(template.tools):
            if isinstance(tool, AgentBinding):
                yield OutgoingReference(
                    template,
                    ("tools", position, "agent", "templateRef", "name"),
                    "AgentTemplate",
                    tool.template,
                )
            else:
                yield OutgoingReference(
                    template, ("tools", position, "mcp", "server", "name"), tool.server_kind, tool.server_name
                )


def create_stand_in(kind: str, name: str, referrer: Document, index: ObjectIndex) -> Any:
    """Return an empty object of the given kind, in the namespace of the object that refers to it."""
    version = "v1" if kind == "ConfigMap" else KAGENT_V1
    value = {
        "apiVersion": version,
        "kind": kind,
        "metadata": {"namespace": referrer.ref.namespace, "name": name},
    }
    document = Document(STAND_IN_PATH, value, referrer.locator)
    common: dict[str, Any] = {"ref": document.ref, "spec": {}, "document": document}
    match kind:
        case "Harness":
            # kagent's chart names its Harnesses after their engines.
            variants = {"claude-default": Variant.CLAUDE, "codex-default": Variant.CODEX}
            return Harness(
                **common,
                variant=variants.get(name, Variant.KAGENT),
                image=None,
                env=(),
                worker_pool=None,
                snapshot_location=None,
                admission=None,
            )
        case "AgentTemplate":
            return AgentTemplate(
                **common,
                labels={},
                description="",
                model_config=None,
                system_prompt="",
                prompt_sources=None,
                tools=(),
                skills=(),
                plugins=(),
                harnesses=None,
            )
        case "ModelConfig":
            return ModelConfig(**common, provider="", model="")
        case "EgressPolicy":
            return EgressPolicy(**common, destinations=())
        case "ConfigMap":
            # A prompt fails if it reads a missing key, so the stand-in has every key that any prompt reads.
            data = {key: f"(key {key} of ConfigMap {name})" for key in _find_prompt_keys(index)}
            return ConfigMap(**common, data=data, binary=frozenset())
        case _:
            return McpServer(
                **common,
                url="",
                protocol=McpProtocol.STREAMABLE_HTTP,
                headers=(),
                timeout=None,
                sse_read_timeout=None,
                terminate_on_close=None,
                tls=None,
            )


def _find_prompt_keys(index: ObjectIndex) -> set[str]:
    """Return the ConfigMap keys that prompts read, either directly or through `include "source/key"`."""
    prompts = [template.system_prompt for template in list_templates(index)]
    texts = walk_strings([*prompts, *(config_map.data for config_map in index.config_maps.values())])
    # This finds `safety` in `{{ include "builtin/safety" }}`. A key too many does no harm.
    included = (key for text in texts for key in re.findall(r'/([\w.-]+)["`]', text))
    return {*included, *(prompt.key for prompt in prompts if isinstance(prompt, ConfigMapKeyRef))}
