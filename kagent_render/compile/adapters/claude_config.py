"""The files that Claude Code reads in its configuration folder, `CLAUDE_CONFIG_DIR`.

The runtime writes them there, with each skill in `skills/NAME`, and starts the CLI with

    claude --print --input-format stream-json --output-format stream-json --verbose
        --setting-sources user --agents $CLAUDE_CONFIG_DIR/agents.json
        --mcp-config $CLAUDE_CONFIG_DIR/mcp.json --strict-mcp-config --tools Agent,Skill
        --managed-settings '{"blockedMarketplaces":[{"source":"skills-dir"}]}'

in an empty working folder. The root is an agent of its own, since an agent's `tools` is the one list that
decides what the model sees and may call; `--tools` is a second wall, which no file can say. Without the last
option a skill's folder that holds a plugin would be one, too. A caller's message that begins with `/` gets a
space before it, or the CLI takes it for a command of its own.

Models as Claude Code reaches them: the variables of the one process that all agents share.

MCP servers as Claude Code reads them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from kagent_render.api.hub import PROVIDER_BLOCKS, McpProtocol
from kagent_render.compile.adapters.base import (
    INVOKE_TIMEOUT,
    ModelVariable,
    invoke_url,
    named_servers,
    selected_tools,
)
from kagent_render.compile.bundle import DedicatedTool
from kagent_render.compile.env import EnvVar, Provenance
from kagent_render.compile.mcp import credential_env, format_headers

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from kagent_render.api.hub import McpServer
    from kagent_render.compile.adapters.base import NamedServer
    from kagent_render.compile.bundle import AgentConfiguration
    from kagent_render.compile.providers import Provider


AGENTS_FILE = "agents.json"
MCP_FILE = "mcp.json"
SETTINGS_FILE = "settings.json"

_SKILL_TOOL = "Skill"
_SWITCHES: Mapping[str, str] = {
    "CLAUDE_AGENT_SDK_DISABLE_BUILTIN_AGENTS": "1",
    "CLAUDE_CODE_DISABLE_AUTO_MEMORY": "1",
    "CLAUDE_CODE_DISABLE_BACKGROUND_TASKS": "1",  # the root would go on without its agents' answers
    "CLAUDE_CODE_DISABLE_CLAUDE_MDS": "1",
    "CLAUDE_CODE_DISABLE_FILE_MENTIONS": "1",  # a caller's `@/proc/self/environ` would be read
    "CLAUDE_CODE_DISABLE_LEGACY_MODEL_REMAP": "1",  # older models would be replaced by newer ones
    "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1",
    "ENABLE_TOOL_SEARCH": "false",  # tools would hide behind a tool that looks for them
}
_MODELS_BY_FAMILY = (
    "ANTHROPIC_DEFAULT_FABLE_MODEL",
    "ANTHROPIC_DEFAULT_HAIKU_MODEL",
    "ANTHROPIC_DEFAULT_OPUS_MODEL",
    "ANTHROPIC_DEFAULT_SONNET_MODEL",
)
"""What `haiku` and the like mean in a call of a sub-agent: `availableModels` would admit whole families."""

CREDENTIAL_PREFIX = "KAGENT_CLAUDE_MCP_CREDENTIAL"
_VARIABLE_SYNTAX = "${{{}}}"
_TRANSPORT_TYPES = {McpProtocol.STREAMABLE_HTTP: "http", McpProtocol.SSE: "sse"}
MIN_TIMEOUT_SECONDS = 1.0
"""Seconds: the CLI ignores a time-out below it."""

ROOT_AGENT = "kagent.root"
"""The root's own entry among the agents: no binding has a name with a `.`."""

BUNDLED_SKILLS = ("doctor", "plugin-authoring")
"""The skills that come with the CLI and stay when bundled skills are off."""


def agent_name(agent: AgentConfiguration, root: AgentConfiguration) -> str:
    """An agent's key: the binding's name, or the root's own."""
    return ROOT_AGENT if agent is root else agent.name


def config_files(
    agent: AgentConfiguration, entries: Mapping[str, Mapping[str, Any]]
) -> dict[str, Mapping[str, Any]]:
    """The files of one boundary by path; `entries` are its MCP servers."""
    return {
        AGENTS_FILE: {
            agent_name(member, agent): _build_agent(member, is_root=member is agent)
            for member in agent.members()
        },
        MCP_FILE: {"mcpServers": entries},
        SETTINGS_FILE: _build_settings(agent),
    }


def _build_agent(agent: AgentConfiguration, *, is_root: bool) -> dict[str, Any]:
    """One agent; a missing `tools` would be every tool there is, an empty list is none."""
    definition = {
        # nobody reads the root's own, but the CLI wants one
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
    """The tools that call an agent's own sub-agents and, for the root, load its skills.

    Every agent with the tool for skills may load every skill: so a sub-agent's come with its definition.
    """
    if agent.children:
        yield f"Agent({', '.join(child.name for child in agent.children)})"
    if agent.skills and is_root:
        yield _SKILL_TOOL


def _build_settings(agent: AgentConfiguration) -> dict[str, Any]:
    """What holds for the whole process: nothing runs that is not allowed, and no model that is not named."""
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
        "disableSkillShellExecution": True,  # a skill's text would run what it writes as !`command`
        "skillOverrides": dict.fromkeys(BUNDLED_SKILLS, "off"),
    }


def model_variables(agent: AgentConfiguration) -> tuple[ModelVariable, ...]:
    """What each agent's model needs of the one process that they share, root first."""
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
    """The provider's switch, its endpoint and its credentials, each with an explicit value."""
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
    """The options of a model that the CLI can be told of, for all agents of its process alike."""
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
    """An agent's options with those that only another agent sets, empty: two values, told as a collision."""
    configured = {variable.name: variable for variable in _option_variables(provider)}
    return (configured.get(name, EnvVar(name, "")) for name in sorted(names))


def server_entries(agent: AgentConfiguration) -> dict[str, dict[str, Any]]:
    """Every server of a boundary by name; a server without a `type` would be dropped without a word."""
    return {named.name: _server_entry(named) for named in named_servers(agent)}


def connection_fields(entry: dict[str, Any]) -> dict[str, Any]:
    """The part of an entry that KAGENT_CONFIG_JSON repeats (facts 6.3)."""
    return {key: entry[key] for key in ("type", "url", "headers") if key in entry}


def server_credentials(agent: AgentConfiguration) -> tuple[EnvVar, ...]:
    """The Secret references of every server's headers, in the order of the servers."""
    return tuple(
        variable
        for named in named_servers(agent)
        if not isinstance(named.server, DedicatedTool)
        for variable in credential_env(named.server, CREDENTIAL_PREFIX)
    )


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
    """The seconds that a manifest itself says, rather than the API server's default."""
    spec = server.document.value.get("spec")
    return server.timeout if isinstance(spec, dict) and spec.get("timeout") is not None else None


def tool_name(server: str, tool: str) -> str:
    """A tool as the model and every permission name it."""
    return f"mcp__{server}__{tool}"
