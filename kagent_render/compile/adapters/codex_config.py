"""Generate the files in CODEX_HOME, the configuration directory of the Codex CLI.

The files enable a boundary's agents and tools and disable Codex's built-in ones. `docs/reference/runtimes.md`
shows how to start Codex with them.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from kagent_render.api.hub import SecretKeyRef
from kagent_render.compile.adapters.base import INVOKE_TIMEOUT, NamedServer, invoke_url, named_servers
from kagent_render.compile.bundle import AgentConfiguration, DedicatedTool
from kagent_render.compile.mcp import credential_name
from kagent_render.compile.providers import Provider
from kagent_render.formats.json import compact_json

_MODEL_CATALOG_FILE = "models.json"
_FEATURES_OFF = (
    "apps",
    "browser_use",
    "computer_use",
    "goals",
    "hooks",
    "image_generation",
    "in_app_browser",
    "memories",
    "plugins",
    "shell_snapshot",
    "shell_tool",
    "skill_mcp_dependency_install",
    "skill_search",
    "tool_suggest",
    "unified_exec",
    "view_image",
)


_LOCKDOWN_SETTINGS: dict[str, Any] = {
    "model_reasoning_summary": "none",
    "approval_policy": "never",
    "sandbox_mode": "read-only",
    "web_search": "disabled",
    "include_apps_instructions": False,
    "include_collaboration_mode_instructions": False,
    "include_environment_context": False,
    "include_permissions_instructions": False,
    "project_doc_max_bytes": 0,
    "check_for_update_on_startup": False,
    "cli_auth_credentials_store": "ephemeral",
    "analytics": {"enabled": False},
    "skills": {"include_instructions": False, "bundled": {"enabled": False}},
    "tools": {
        "experimental_request_user_input": {"enabled": False},
        "update_plan": {"enabled": False},
    },
}
"""Settings that disable built-in instructions, built-in tools, approvals and telemetry."""

_BUILT_IN_AGENTS = ("default", "explorer", "worker")
_UNAVAILABLE = "unavailable"
_UNAVAILABLE_FILE = f"{_UNAVAILABLE}.toml"
_DELEGATION_PROMPT = """\
Where the tool `spawn_agent` is offered, its agent types are agents that were bound to you on purpose. Spawn \
one, without being asked again, whenever a task fits its description; wait for it and use what it answers.
"""
"""The content of AGENTS.md. Without it, Codex instructs the model never to spawn agents."""

_CONTEXT_WINDOW = 272_000
"""Codex's default context window for unknown models, in tokens."""

CREDENTIAL_PREFIX = "KAGENT_CODEX_MCP_CREDENTIAL"

_BARE_KEY = re.compile(r"[A-Za-z0-9_-]+")
_SHORT_ESCAPES = {8: "\\b", 9: "\\t", 10: "\\n", 12: "\\f", 13: "\\r", 34: '\\"', 92: "\\\\"}
_ESCAPES = {code: f"\\u{code:04x}" for code in (*range(32), 127)} | _SHORT_ESCAPES

_PROVIDER_TABLES = {"OpenAI": "kagent-openai", "Bedrock": "amazon-bedrock"}
_KEY_VARIABLE = "OPENAI_API_KEY"
_ORGANIZATION_VARIABLE = "OPENAI_ORGANIZATION"


@dataclass(frozen=True, slots=True)
class ModelEndpoint:
    """The connection settings that all agents in a Codex process must share.

    `variables` lists the names of the provider's environment variables.
    """

    provider: str
    base_url: str | None
    headers: tuple[tuple[str, str], ...]
    variables: tuple[str, ...]


def codex_files(agent: AgentConfiguration, variables: Collection[str]) -> dict[str, str]:
    """Build Codex's configuration files, by path. `variables` names the process's environment variables."""
    files = {
        **agent_files(agent),
        "config.toml": dump_toml(_build_config(agent, variables)),
        _MODEL_CATALOG_FILE: model_catalog(agent),
    }
    return {path: files[path] for path in sorted(files)}


def _build_config(agent: AgentConfiguration, variables: Collection[str]) -> dict[str, Any]:
    endpoint = model_endpoint(agent.provider)
    config: dict[str, Any] = {
        "model": agent.provider.model.model,
        "model_provider": provider_name(endpoint),
        "model_catalog_json": _MODEL_CATALOG_FILE,
        "developer_instructions": agent.instruction,
    }
    if effort := reasoning_effort(agent):
        config["model_reasoning_effort"] = effort
    config |= _LOCKDOWN_SETTINGS
    config["features"] = dict.fromkeys(_FEATURES_OFF, False)
    config["agents"] = agents_table(agent)
    if table := provider_table(endpoint, variables):
        config["model_providers"] = {provider_name(endpoint): table}
    if servers := server_tables(agent):
        config["mcp_servers"] = servers
    return config


def model_endpoint(provider: Provider) -> ModelEndpoint:
    """Extract the connection settings from a resolved ModelConfig."""
    headers = provider.model.spec.get("defaultHeaders") or {}
    base_url = None
    if provider.model.provider == "OpenAI":
        base_url = provider.block.get("baseUrl") or f"{provider.endpoint}/v1"
    variables = tuple(variable.name for variable in provider.env)
    return ModelEndpoint(provider.model.provider, base_url, tuple(sorted(headers.items())), variables)


def provider_name(endpoint: ModelEndpoint) -> str:
    """Return the name under which config.toml refers to the model provider.

    The name is never `openai`, because Codex does not allow that built-in provider to be redefined.
    """
    return _PROVIDER_TABLES.get(endpoint.provider, endpoint.provider)


def provider_table(endpoint: ModelEndpoint, variables: Collection[str]) -> dict[str, Any]:
    """Build a `model_providers` table. `variables` lists the process's environment variable names."""
    table: dict[str, Any] = {}
    if endpoint.base_url is not None:
        table = {"name": provider_name(endpoint), "base_url": endpoint.base_url, "wire_api": "responses"}
        if _KEY_VARIABLE in variables:
            table["env_key"] = _KEY_VARIABLE
    if endpoint.headers:
        table["http_headers"] = dict(endpoint.headers)
    if _ORGANIZATION_VARIABLE in endpoint.variables:
        table["env_http_headers"] = {"OpenAI-Organization": _ORGANIZATION_VARIABLE}
    return table


def agent_files(agent: AgentConfiguration) -> dict[str, str]:
    """Build the files that define Shared agents, keyed by path."""
    if not agent.children:
        return {}
    blocked = {"model": agent.provider.model.model, "model_reasoning_effort": _UNAVAILABLE}
    return {
        "AGENTS.md": _DELEGATION_PROMPT,
        _UNAVAILABLE_FILE: dump_toml(blocked),
        **{f"agents/{child.name}.toml": dump_toml(_agent_table(child)) for child in agent.children},
    }


def agents_table(agent: AgentConfiguration) -> dict[str, Any]:
    """Build the `agents` table of config.toml, which controls Codex's sub-agents.

    Codex has no setting that removes its built-in sub-agents. To make them fail when spawned, the table
    points them at a configuration file with an invalid reasoning effort.
    """
    if not agent.children:
        return {"enabled": False}
    bound = {child.name for child in agent.children}
    role = {"description": "Not available: spawning it fails.", "config_file": _UNAVAILABLE_FILE}
    return {"max_depth": 1, **{name: role for name in _BUILT_IN_AGENTS if name not in bound}}


def agent_entries(agent: AgentConfiguration) -> dict[str, dict[str, str]]:
    """Build the `agents` object of KAGENT_CONFIG_JSON."""
    return {
        child.name: {
            "description": child.description,
            "instruction": child.instruction,
            "model": child.provider.model.model,
        }
        for child in agent.children
    }


def _agent_table(child: AgentConfiguration) -> dict[str, str]:
    table = {
        "name": child.name,
        "description": child.description,
        "developer_instructions": child.instruction,
        "model": child.provider.model.model,
    }
    if effort := reasoning_effort(child):
        table["model_reasoning_effort"] = effort
    return table


def reasoning_effort(agent: AgentConfiguration) -> str | None:
    """Return the `reasoningEffort` of an agent's ModelConfig, if set."""
    effort = agent.provider.block.get("reasoningEffort")
    return str(effort) if effort else None


def model_catalog(agent: AgentConfiguration) -> str:
    """Build a JSON catalog of the boundary's models and their reasoning efforts.

    Codex's built-in catalog gives known models extra tools, such as a shell and a patch tool. Replacing the
    catalog is the only way to disable them.
    """
    efforts: dict[str, dict[str, None]] = {}
    for member in agent.members():
        known = efforts.setdefault(member.provider.model.model, {})
        if effort := reasoning_effort(member):
            known[effort] = None
    return compact_json({"models": [_model_entry(model, known) for model, known in efforts.items()]})


def _model_entry(model: str, efforts: Iterable[str]) -> dict[str, Any]:
    """Build the entry in Codex's model catalog that declares a model as text-only, with no built-in tools.

    The entry selects `v1` of Codex's sub-agent protocol, which does not encrypt messages between agents.
    """
    return {
        "slug": model,
        "display_name": model,
        "supported_reasoning_levels": [{"effort": effort, "description": effort} for effort in efforts],
        "shell_type": "disabled",
        "visibility": "hide",
        "supported_in_api": True,
        "priority": 0,
        "base_instructions": "",
        "support_verbosity": False,
        "multi_agent_version": "v1",
        "truncation_policy": {"mode": "tokens", "limit": 10_000},
        "context_window": _CONTEXT_WINDOW,
        "input_modalities": ["text"],
        "experimental_supported_tools": [],
    }


def server_entries(agent: AgentConfiguration) -> dict[str, dict[str, Any]]:
    """Build the `mcp_servers` object of KAGENT_CONFIG_JSON."""
    return {
        named.name: {
            "url": _server_url(named),
            "headers": _literal_headers(named)
            | {header: f"${{{variable}}}" for header, variable in _secret_headers(named).items()},
            "enabled_tools": list(named.tools),
        }
        for named in named_servers(agent)
    }


def server_tables(agent: AgentConfiguration) -> dict[str, dict[str, Any]]:
    """Build the `mcp_servers` tables of config.toml.

    Servers are marked as required, because Codex would otherwise continue silently without their tools.
    Tools are approved in advance, because the agent runs unattended.
    """
    return {named.name: _server_table(named) for named in named_servers(agent)}


def _server_table(named: NamedServer) -> dict[str, Any]:
    table: dict[str, Any] = {
        "url": _server_url(named),
        "enabled_tools": list(named.tools),
        "default_tools_approval_mode": "approve",
        "required": True,
        **_server_timeouts(named),
    }
    if literal := _literal_headers(named):
        table["http_headers"] = literal
    if secret := _secret_headers(named):
        table["env_http_headers"] = secret
    return table


def _server_url(named: NamedServer) -> str:
    if isinstance(named.server, DedicatedTool):
        return invoke_url(named.server)
    return named.server.server.url


def _server_timeouts(named: NamedServer) -> dict[str, float]:
    if isinstance(named.server, DedicatedTool):
        return {"tool_timeout_sec": INVOKE_TIMEOUT}
    server = named.server.server
    found = {"startup_timeout_sec": server.timeout, "tool_timeout_sec": server.sse_read_timeout}
    return {name: seconds for name, seconds in found.items() if seconds is not None}


def _literal_headers(named: NamedServer) -> dict[str, str]:
    return {name: value for name, value in _server_headers(named) if isinstance(value, str)}


def _secret_headers(named: NamedServer) -> dict[str, str]:
    """Map each header that comes from a Secret to its environment variable."""
    return {
        name: credential_name(named.server.server.namespace, value, CREDENTIAL_PREFIX)
        for name, value in _server_headers(named)
        if isinstance(value, SecretKeyRef) and not isinstance(named.server, DedicatedTool)
    }


def _server_headers(named: NamedServer) -> list[tuple[str, str | SecretKeyRef]]:
    if isinstance(named.server, DedicatedTool):
        return []
    return sorted(named.server.headers, key=lambda header: header[0])


def dump_toml(table: Mapping[str, Any]) -> str:
    """Serialize a mapping as TOML 1.0, preserving key order.

    The output is part of ActorTemplate digests, so it must not depend on a library's formatting.
    """
    return "".join(_toml_lines(table, ())).lstrip("\n")


def _toml_lines(table: Mapping[str, Any], path: tuple[str, ...]) -> Iterator[str]:
    """Yield a table's values before its subtables, as TOML requires."""
    values = {name: value for name, value in table.items() if not isinstance(value, dict)}
    if path and (values or not table):
        yield f"\n[{'.'.join(_toml_key(name) for name in path)}]\n"
    for name, value in values.items():
        yield f"{_toml_key(name)} = {_toml_value(value)}\n"
    for name, value in table.items():
        if isinstance(value, dict):
            yield from _toml_lines(value, (*path, name))


def _toml_key(name: str) -> str:
    return name if _BARE_KEY.fullmatch(name) else _toml_string(name)


def _toml_value(value: object) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, int | float):
        return repr(value)
    if isinstance(value, list | tuple):
        return f"[{', '.join(_toml_value(item) for item in value)}]"
    assert isinstance(value, str), f"cannot serialize {type(value).__name__} as TOML"
    return _toml_string(value)


def _toml_string(value: str) -> str:
    return f'"{value.translate(_ESCAPES)}"'
