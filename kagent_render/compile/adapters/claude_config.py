"""Generate the files in CLAUDE_CONFIG_DIR and the environment variables that Claude Code reads.

The boundary's top agent is defined in agents.json just like its sub-agents, because the `tools` list in that
file is the only way to restrict which tools the model can see and call. `docs/reference/runtimes.md` shows
how to start Claude Code with these files.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from kagent_render.api.hub import PROVIDER_BLOCKS, McpProtocol, McpServer
from kagent_render.compile.adapters.base import (
    INVOKE_TIMEOUT,
    ModelVariable,
    NamedServer,
    invoke_url,
    named_servers,
    selected_tools,
)
from kagent_render.compile.bundle import AgentConfiguration, DedicatedTool
from kagent_render.compile.env import EnvVar, Provenance
from kagent_render.compile.mcp import format_headers
from kagent_render.compile.providers import Provider

AGENTS_FILE = "agents.json"
MCP_FILE = "mcp.json"
SETTINGS_FILE = "settings.json"

_SKILL_TOOL = "Skill"
_SWITCHES: Mapping[str, str] = {
    "CLAUDE_AGENT_SDK_DISABLE_BUILTIN_AGENTS": "1",
    "CLAUDE_CODE_DISABLE_AUTO_MEMORY": "1",
    "CLAUDE_CODE_DISABLE_BACKGROUND_TASKS": "1",  # make the root wait for its Shared agents
    "CLAUDE_CODE_DISABLE_CLAUDE_MDS": "1",
    "CLAUDE_CODE_DISABLE_FILE_MENTIONS": "1",  # stop callers from reading `@/proc/self/environ`
    "CLAUDE_CODE_DISABLE_LEGACY_MODEL_REMAP": "1",  # do not replace older models with newer ones
    "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1",
    "ENABLE_TOOL_SEARCH": "false",  # list tools directly instead of behind a search tool
}
_MODELS_BY_FAMILY = (
    "ANTHROPIC_DEFAULT_FABLE_MODEL",
    "ANTHROPIC_DEFAULT_HAIKU_MODEL",
    "ANTHROPIC_DEFAULT_OPUS_MODEL",
    "ANTHROPIC_DEFAULT_SONNET_MODEL",
)
"""Variables that point model aliases such as `haiku` at the configured model.

Without them, an alias could select another model despite `availableModels`.
"""

CREDENTIAL_PREFIX = "KAGENT_CLAUDE_MCP_CREDENTIAL"
_VARIABLE_SYNTAX = "${{{}}}"
_TRANSPORT_TYPES = {McpProtocol.STREAMABLE_HTTP: "http", McpProtocol.SSE: "sse"}
MIN_TIMEOUT_SECONDS = 1.0
"""Claude Code ignores shorter timeouts."""

ROOT_AGENT = "kagent.root"
"""The root agent's key. It cannot collide with a binding name, which never contains `.`."""

BUNDLED_SKILLS = ("doctor", "plugin-authoring")
"""Built-in skills that stay enabled despite `disableBundledSkills`."""


def agent_name(agent: AgentConfiguration, root: AgentConfiguration) -> str:
    """Return an agent's key in agents.json."""
    return ROOT_AGENT if agent is root else agent.name


def tool_name(server: str, tool: str) -> str:
    """Return the qualified tool name that Claude Code uses in prompts and permissions."""
    return f"mcp__{server}__{tool}"


def config_files(
    agent: AgentConfiguration, entries: Mapping[str, Mapping[str, Any]]
) -> dict[str, Mapping[str, Any]]:
    """Build Claude Code's configuration files, by path. `entries` is the `mcpServers` mapping."""
    return {
        AGENTS_FILE: {
            agent_name(member, agent): _build_agent(member, is_root=member is agent)
            for member in agent.members()
        },
        MCP_FILE: {"mcpServers": entries},
        SETTINGS_FILE: _build_settings(agent),
    }


def _build_agent(agent: AgentConfiguration, *, is_root: bool) -> dict[str, Any]:
    """Build an entry of agents.json. It always lists `tools`, or Claude Code would allow every tool."""
    definition = {
        # The CLI requires a description, even for the root agent.
        "description": agent.description or agent.name,
        "prompt": agent.instruction,
        "tools": [*_mcp_tools(agent), *_agent_tools(agent, is_root=is_root)],
        "model": agent.provider.model.model,
    }
    if agent.skills and not is_root:
        definition["skills"] = [skill.name for skill in agent.skills]
    return definition


def _mcp_tools(agent: AgentConfiguration) -> Iterator[str]:
    for server, tools in selected_tools(agent).items():
        yield from (tool_name(server, tool) for tool in tools)


def _agent_tools(agent: AgentConfiguration, *, is_root: bool) -> Iterator[str]:
    """Yield the built-in Claude Code tools that an agent needs to call Shared agents and load skills.

    The `Skill` tool can load any skill in the process, so only the boundary's top agent gets it. A Shared
    agent's skills are loaded when it starts instead.
    """
    if agent.children:
        yield f"Agent({', '.join(child.name for child in agent.children)})"
    if agent.skills and is_root:
        yield _SKILL_TOOL


def _build_settings(agent: AgentConfiguration) -> dict[str, Any]:
    """Build the process-wide settings, which allow only the selected tools and models."""
    members = agent.members()
    root_skills = {skill.name for skill in agent.skills}
    child_skills = {skill.name for member in members for skill in member.skills} - root_skills
    allowed = dict.fromkeys(tool for member in members for tool in _mcp_tools(member))
    permissions: dict[str, Any] = {
        "defaultMode": "dontAsk",
        "allow": [*allowed, *(f"{_SKILL_TOOL}({name})" for name in sorted(root_skills))],
    }
    if child_skills:
        permissions["deny"] = [f"{_SKILL_TOOL}({name})" for name in sorted(child_skills)]
    return {
        "agent": ROOT_AGENT,
        "env": {**_SWITCHES, **dict.fromkeys(_MODELS_BY_FAMILY, agent.provider.model.model)},
        "permissions": permissions,
        "availableModels": sorted({member.provider.model.model for member in members}),
        "disableAllHooks": True,
        "disableBundledSkills": True,
        "disableSkillShellExecution": True,  # do not run !`command` in skill text
        "skillOverrides": dict.fromkeys(BUNDLED_SKILLS, "off"),
    }


def model_variables(agent: AgentConfiguration) -> tuple[ModelVariable, ...]:
    """Return the environment variables for each agent's model, root agent first."""
    members = agent.members()
    options = {variable.name for member in members for variable in _option_variables(member.provider)}
    return tuple(
        ModelVariable(variable, member.model_choice)
        for member in members
        for variable in (
            *connection_variables(member.provider),
            *_padded_option_variables(member.provider, options),
        )
    )


def connection_variables(provider: Provider) -> tuple[EnvVar, ...]:
    """Return the variables that select the provider, endpoint and credentials."""
    document = provider.model.document

    def variable(name: str, value: object, *field: str) -> EnvVar:
        return EnvVar(name, str(value), Provenance(document, ("spec", *field)))

    match provider.model.provider:
        case "Anthropic":
            base = variable("ANTHROPIC_BASE_URL", provider.endpoint, "anthropic", "baseUrl")
            return (*provider.env, base)
        case "AnthropicVertexAI":
            block = provider.block
            return (
                variable("CLAUDE_CODE_USE_VERTEX", "1", "provider"),
                variable("ANTHROPIC_VERTEX_PROJECT_ID", block["projectID"], "anthropicVertexAI", "projectID"),
                variable("CLOUD_ML_REGION", block["location"], "anthropicVertexAI", "location"),
            )
        case "Bedrock":
            return (variable("CLAUDE_CODE_USE_BEDROCK", "1", "provider"), *provider.env)
        case _:
            return ()


def _option_variables(provider: Provider) -> Iterator[EnvVar]:
    model = provider.model
    if tokens := provider.block.get("maxTokens"):
        field = ("spec", PROVIDER_BLOCKS[model.provider], "maxTokens")
        yield EnvVar("CLAUDE_CODE_MAX_OUTPUT_TOKENS", str(tokens), Provenance(model.document, field))
    if headers := model.spec.get("defaultHeaders"):
        lines = "\n".join(f"{name}: {headers[name]}" for name in sorted(headers))
        yield EnvVar(
            "ANTHROPIC_CUSTOM_HEADERS", lines, Provenance(model.document, ("spec", "defaultHeaders"))
        )


def _padded_option_variables(provider: Provider, names: set[str]) -> Iterator[EnvVar]:
    """Return an environment variable for each model option in `names`, empty if this model omits it.

    Claude Code applies these variables to every agent in the process. The empty value lets
    `check_collisions` report a conflict when one agent sets an option and another does not.
    """
    configured = {variable.name: variable for variable in _option_variables(provider)}
    return (configured.get(name, EnvVar(name, "")) for name in sorted(names))


def server_entries(agent: AgentConfiguration) -> dict[str, dict[str, Any]]:
    """Build the `mcpServers` mapping. Claude Code ignores an entry that has no `type`."""
    return {named.name: _server_entry(named) for named in named_servers(agent)}


def connection_fields(entry: dict[str, Any]) -> dict[str, Any]:
    """Return the `type`, `url` and `headers` of an `mcpServers` entry, for use in KAGENT_CONFIG_JSON."""
    return {key: entry[key] for key in ("type", "url", "headers") if key in entry}


def _server_entry(named: NamedServer) -> dict[str, Any]:
    if isinstance(named.server, DedicatedTool):
        return {"type": "http", "url": invoke_url(named.server), "timeout": INVOKE_TIMEOUT * 1000}
    server = named.server.server
    entry: dict[str, Any] = {"type": _TRANSPORT_TYPES[server.protocol], "url": server.url}
    if headers := format_headers(named.server, _VARIABLE_SYNTAX, CREDENTIAL_PREFIX):
        entry["headers"] = headers
    limit = explicit_timeout(server)
    if limit is not None and limit >= MIN_TIMEOUT_SECONDS:
        entry["timeout"] = round(limit * 1000)
    return entry


def explicit_timeout(server: McpServer) -> float | None:
    """Return an MCP server's `spec.timeout` in seconds, or None if its manifest omits the field."""
    spec = server.document.value.get("spec")
    return server.timeout if isinstance(spec, dict) and spec.get("timeout") is not None else None
