"""Describe each agent's models and tools, so that the diff of a lock says what changed.

These entries name only what is safe to show. The lock's digests cover the rest, such as headers.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final

from kagent_render.common.formats.document import as_mapping
from kagent_render.compiler.lock.model import LockedMember, LockedModel, LockedServer
from kagent_render.compiler.model.bundle import AgentConfiguration, Bundle
from kagent_render.compiler.resolve.approvals import (
    APPROVAL_AMBIGUOUS,
    APPROVAL_NOT_REQUIRED,
    APPROVAL_REQUIRED,
    tool_approvals,
)
from kagent_render.compiler.resolve.skills import PinnedArtifact
from kagent_render.manifests.external import is_stand_in
from kagent_render.manifests.hub import Variant
from kagent_render.manifests.packages.package import PinnedSelection, PluginServer
from kagent_render.manifests.providers import PROVIDERS, fields_in_category
from kagent_render.manifests.redaction.credentials import public_url

UNKNOWN: Final = "(unknown)"
OWN_IMAGE_NOTE: Final = "its own image decides which models and tools it uses"

_APPROVAL_TEXT: Final = {
    APPROVAL_REQUIRED: "needs approval",
    APPROVAL_NOT_REQUIRED: "allowed",
    APPROVAL_AMBIGUOUS: "may run without approval, because its bindings disagree",
}
_SHOWN_OPTIONS: Final = frozenset((*fields_in_category("tuning"), *fields_in_category("limit"))) | {
    "azureDeployment",
    "deployment",
    "location",
    "region",
}


def describe_member(
    agent: AgentConfiguration, bundle: Bundle, artifacts: Iterable[PinnedArtifact]
) -> LockedMember:
    """Describe one agent of the bundle from which its runtime's configuration is built."""
    models = []
    if provider := agent.optional_provider:
        models.append(describe_model(provider.model.name, provider.model.spec, endpoint=provider.endpoint))
    elif agent.template.model_config:
        models.append(describe_model(agent.template.model_config, {}))
    if agent is bundle.agent:
        for extra in bundle.harness_models:
            config = extra.provider.model
            models.append(describe_model(config.name, config.spec, extra.purpose, extra.provider.endpoint))

    approvals = tool_approvals(agent, bundle)
    urls = {tool.server.server.ref: tool.server.server.url for tool in agent.mcp_tools}
    servers = [describe_server(ref.kind, ref.name or "", url, approvals) for ref, url in urls.items()]

    for _, plugin in artifacts:
        servers += (_describe_plugin_server(plugin, server) for server in plugin.servers)
    note = ""
    if is_stand_in(agent.template.document):
        note = "not in the project, so its models and tools are unknown"
    elif bundle.harness.variant is Variant.BYO:
        note = OWN_IMAGE_NOTE
    return LockedMember(agent.path, agent.template.name, tuple(models), tuple(servers), note)


def describe_model(
    name: str, spec: Mapping[str, Any], purpose: str = "", endpoint: str | None = None
) -> LockedModel:
    """Describe the ModelConfig `name`. Its `spec` may be invalid, or empty if the project lacks it."""
    provider = str(spec.get("provider") or "OpenAI") if spec else UNKNOWN
    url, options = "", {}
    if info := PROVIDERS.get(provider):
        block = as_mapping(spec.get(info.block))
        options = {option: str(block[option]) for option in _SHOWN_OPTIONS.intersection(block)}
        endpoint = endpoint or block.get(info.endpoint_field)
        # If a region determines the endpoint, it is among the options.
        if endpoint and endpoint != info.default_endpoint and not info.example_region:
            url = public_url(str(endpoint))
    return LockedModel(provider, str(spec.get("model") or UNKNOWN), name, purpose, url, options)


def describe_server(
    kind: str, name: str, url: str, approvals: Mapping[tuple[str, str | None], str]
) -> LockedServer:
    """Describe an MCP server. `approvals` has all of the agent's tools, as `tool_approvals` returns them."""
    label = f"{kind} {name}"
    all_tools, tools = "", {}
    for (server, tool), approval in approvals.items():
        if server == label and tool is None:
            all_tools = _APPROVAL_TEXT[approval]
        elif server == label:
            # A diff shows only three lines of context, so each tool's line names its server.
            tools[f"{name}/{tool}"] = _APPROVAL_TEXT[approval]
    return LockedServer(kind, name, public_url(url) if url else UNKNOWN, all_tools, tools)


def _describe_plugin_server(plugin: PinnedSelection, server: PluginServer) -> LockedServer:
    assert plugin.manifest is not None
    name, address = f"{plugin.manifest[0]}/{server.name}", server.url or f"stdio: {server.command}"
    return LockedServer("Plugin", name, address, _APPROVAL_TEXT[APPROVAL_NOT_REQUIRED])
