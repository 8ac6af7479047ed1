"""The adapter for Claude Code.

Claude Code silently drops or changes many settings. The checks in this module report those cases at the
source field, and `tests/runtimes/claude` confirms them against the real CLI. See `claude_config` for the
generated files.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Any

from kagent_render.api.hub import ConfigMapKeyRef, McpServer, ModelConfig
from kagent_render.compile.adapters.base import (
    CARD_VARIABLE,
    CONFIG_VARIABLE,
    FILES_VARIABLE,
    AdapterOutput,
    ConfigPaths,
    KeyHeaders,
    agent_card,
    document_variables,
    named_servers,
    runtime_name,
    server_credentials,
    server_name,
    skill_resource,
)
from kagent_render.compile.adapters.checks import (
    check_ignored_key,
    check_ignored_path,
    check_ignored_zeros,
    check_server_names,
    is_header_name,
)
from kagent_render.compile.adapters.claude_config import (
    AGENTS_FILE,
    BUNDLED_SKILLS,
    CREDENTIAL_PREFIX,
    MCP_FILE,
    MIN_TIMEOUT_SECONDS,
    config_files,
    connection_fields,
    connection_variables,
    explicit_timeout,
    model_variables,
    server_entries,
    tool_name,
)
from kagent_render.compile.bundle import (
    AgentConfiguration,
    Bundle,
    DedicatedTool,
    McpTool,
    Requirement,
    ResolvedSkill,
)
from kagent_render.compile.capabilities import CapabilityRecord
from kagent_render.compile.mcp import ResolvedServer
from kagent_render.compile.policy import Policy
from kagent_render.compile.providers import Provider
from kagent_render.diagnostics.model import Diagnostic, FieldPath, Severity
from kagent_render.diagnostics.reasons import Reason
from kagent_render.diagnostics.wording import format_choices
from kagent_render.formats.json import compact_json
from kagent_render.graph.boundaries import fold_name

__all__ = [
    "CREDENTIAL_PREFIX",
    "FORMAT",
    "KEY_HEADERS",
    "NAME",
    "adapt",
    "can_express",
    "config_paths",
    "is_reserved_env",
    "origins",
]

NAME = "claude"
FORMAT = 1
KEY_HEADERS: KeyHeaders = {
    "ANTHROPIC_API_KEY": (("x-api-key", ""),),
    "AWS_BEARER_TOKEN_BEDROCK": (("authorization", "Bearer "),),
}

_CONFIG_VERSION = 4
_SUPPORTED_OPTIONS = ("maxTokens", "defaultHeaders")
"""The model options that Claude Code reads from environment variables."""

RESERVED_ENV_PREFIXES = (
    "ANTHROPIC_",
    "API_",
    "AWS_ENDPOINT_URL",
    "BUN_",
    "CCR_",
    "CLAUDE",
    "DISABLE_",
    "ENABLE_",
    "FALLBACK_",
    "LD_",
    "MAX_",
    "MCP_",
    "NODE_",
    "VERTEX_",
)
RESERVED_ENV_NAMES = frozenset(
    {
        "AWS_CONFIG_FILE",
        "AWS_PROFILE",
        "AWS_SHARED_CREDENTIALS_FILE",
        "CLOUD_ML_REGION",
        "HOME",
        "IS_SANDBOX",
        "PATH",
        "SLASH_COMMAND_TOOL_CHAR_BUDGET",
        "XDG_CONFIG_HOME",
    }
)
OVERRIDABLE_ENV = frozenset({"ANTHROPIC_API_KEY"})
"""Variables that a Harness may set although they have a reserved prefix."""

_PROVIDERS = ("Anthropic", "AnthropicVertexAI", "Bedrock")
_MODEL_ALIAS = re.compile(r"best|fable|haiku|inherit|opus|opusplan|sonnet", re.IGNORECASE)
_MODEL_SUFFIX = re.compile(r"\[[12]m\]", re.IGNORECASE)
_BLANK = re.compile(r"\s|\ufeff")
_REGION = re.compile(r"[a-z]{2,}(?:-[a-z0-9]+){0,4}", re.IGNORECASE | re.ASCII)
_REGION_FIELDS: dict[str, tuple[str, str, str]] = {
    "AnthropicVertexAI": ("anthropicVertexAI", "location", "us-east5"),
    "Bedrock": ("bedrock", "region", "us-east-1"),
}
"""By provider: (ModelConfig section, region field, region that Claude Code uses if the value is invalid)."""

_RESERVED_SERVERS = frozenset(
    {
        "ccr_email",
        "claude_ai",
        "claude_code_remote",
        "claude_device",
        "claude_in_chrome",
        "claude_preview",
        "computer_use",
        "hearthbot",
        "ide",
        "remote_devices",
        "webagent",
        "workspace",
    }
)
"""Server names that the CLI reserves, in normalized form."""

_MAX_TOOL_NAME_LENGTH = 128
_TOOL_NAME = re.compile("[A-Za-z0-9_-]+")

_EXPANSION = "${"
"""The start of a variable reference. Claude Code has no way to escape it."""

_HEADER_VALUE = re.compile("(?:[!-~](?:[ -~\t]*[!-~])?)?")

_RESERVED_MCP_HEADERS = frozenset(
    {
        "accept",
        "content-length",
        "content-type",
        "host",
        "mcp-method",
        "mcp-name",
        "mcp-protocol-version",
        "mcp-session-id",
        "transfer-encoding",
    }
)
_RESERVED_MODEL_HEADERS = frozenset({"anthropic-beta", "content-length", "content-type", "transfer-encoding"})
_CREDENTIAL_HEADERS = {
    "Anthropic": "x-api-key",  # would replace the key from the Secret
    "AnthropicVertexAI": "authorization",
    "Bedrock": "authorization",
}


_MULTI_REGIONS = ("eu", "us")


def adapt(bundle: Bundle, policy: Policy, record: CapabilityRecord) -> AdapterOutput:
    """Build a boundary's configuration for the Claude Code version that the capability record names."""
    agent = bundle.agent
    entries = server_entries(agent)
    documents: dict[str, Mapping[str, Any]] = {
        CONFIG_VARIABLE: _build_config(agent, entries, policy, record),
        CARD_VARIABLE: agent_card(agent),
        FILES_VARIABLE: {
            path: compact_json(value) for path, value in sorted(config_files(agent, entries).items())
        },
    }
    return AdapterOutput(
        NAME,
        FORMAT,
        models=model_variables(agent),
        servers=server_credentials(agent, CREDENTIAL_PREFIX),
        documents=document_variables(bundle, documents),
        diagnostics=(
            *check_models(agent, {entry.name for entry in bundle.harness.env}),
            *_check_prompt(agent),
            *check_names(agent),
            *check_servers(agent),
        ),
    )


def can_express(requirement: Requirement) -> bool:
    """Return False for model options that Claude Code has no setting for."""
    option = (requirement.member or "").partition(".")[2]
    return requirement.capability != "modelOptions" or option in _SUPPORTED_OPTIONS


def config_paths(bundle: Bundle) -> dict[str, ConfigPaths]:
    """Return where each agent's settings appear in the generated configuration, by binding path."""
    agent = bundle.agent
    resources = [skill.name for skill in _unique_skills(agent)]
    return {member.path: _agent_paths(member, agent, resources) for member in agent.members()}


def is_reserved_env(name: str) -> bool:
    """Return whether a variable could override the generated Claude Code configuration."""
    return name not in OVERRIDABLE_ENV and (
        name in RESERVED_ENV_NAMES or name.startswith(RESERVED_ENV_PREFIXES)
    )


def origins(provider: Provider) -> tuple[str, ...]:
    """Return each `scheme://host:port` that Claude Code contacts to call a model.

    For a Vertex AI multi-region location, the host is `aiplatform.<location>.rep.googleapis.com`.
    """
    location = provider.block.get("location")
    if provider.model.provider == "AnthropicVertexAI" and location in _MULTI_REGIONS:
        return (f"https://aiplatform.{location}.rep.googleapis.com:443",)
    return provider.origins


def _build_config(
    agent: AgentConfiguration, entries: Mapping[str, dict[str, Any]], policy: Policy, record: CapabilityRecord
) -> dict[str, Any]:
    """Build KAGENT_CONFIG_JSON, the settings for the program that starts Claude Code in the container."""
    parts: dict[str, Any] = {
        "agents": {
            child.name: {
                "description": child.description,
                "prompt": child.instruction,
                "model": child.provider.model.model,
            }
            for child in agent.members()[1:]
        },
        "skill_resources": [skill_resource(skill, policy) for skill in _unique_skills(agent)],
        "mcp_servers": {name: connection_fields(entry) for name, entry in entries.items()},
    }
    return {
        "version": _CONFIG_VERSION,
        "claude_executable": "claude",
        "expected_claude_version": record.runtime_version,
        "strict_version": True,
        "model": agent.provider.model.model,
        "append_system_prompt": agent.instruction,
        **{key: part for key, part in parts.items() if part},
        "max_event_bytes": 1 << 20,
        "max_stderr_bytes": 64 << 10,
        "interrupt_grace_millis": 2000,
    }


def _unique_skills(agent: AgentConfiguration) -> tuple[ResolvedSkill, ...]:
    found = {skill.name: skill for member in reversed(agent.members()) for skill in member.skills}
    return tuple(found[name] for name in sorted(found))


def _check_prompt(agent: AgentConfiguration) -> Iterator[Diagnostic]:
    if agent.instruction.strip():
        return
    from_config_map = isinstance(agent.template.system_prompt, ConfigMapKeyRef)
    yield agent.template.document.diagnostic(
        Reason.CAPABILITY_UNSUPPORTED,
        ("spec", "systemPromptFrom" if from_config_map else "systemPrompt"),
        "the system prompt is empty, so Claude Code would use its built-in coding prompt",
        hint="write a system prompt",
    )


def _agent_paths(member: AgentConfiguration, root: AgentConfiguration, resources: list[str]) -> ConfigPaths:
    config, files = f"env[{CONFIG_VARIABLE}]", f"env[{FILES_VARIABLE}]"
    tools = tuple(f"{files}[{MCP_FILE}].mcpServers.{server_name(tool)}" for tool in member.tools)
    skills = tuple(f"{config}.skill_resources[{resources.index(skill.name)}]" for skill in member.skills)
    if member is root:
        card = f"env[{CARD_VARIABLE}]"
        return ConfigPaths(
            f"{card}.name",
            runtime_name(member.name),
            f"{card}.description",
            f"{config}.model",
            f"{config}.append_system_prompt",
            tools,
            skills,
        )
    prefix = f"{files}[{AGENTS_FILE}].{member.name}"
    return ConfigPaths(
        prefix, member.name, f"{prefix}.description", f"{prefix}.model", f"{prefix}.prompt", tools, skills
    )


def check_models(agent: AgentConfiguration, variables: Collection[str]) -> Iterator[Diagnostic]:
    """Report model settings that Claude Code does not support or that conflict within one process.

    `variables` lists the environment variables that the Harness sets.
    """
    checked: set[str] = set()
    for member in agent.members():
        model = member.provider.model
        if model.provider not in _PROVIDERS:
            yield _unsupported_provider_error(member)
        elif not _shares_connection(member, agent):
            yield _connection_mismatch_error(member)
        elif member is agent and not _has_credential(agent.provider, variables):
            yield _missing_credential_error(model)
        if model.name not in checked:
            checked.add(model.name)
            yield from _check_model(member.provider)
            yield from check_ignored_zeros(member.provider, "claude")
            yield from check_ignored_key(member.provider, "claude")


def _check_model(provider: Provider) -> Iterator[Diagnostic]:
    model = provider.model
    if not _is_sent_as_written(model.model):
        yield model.document.diagnostic(
            Reason.PROVIDER_UNSUPPORTED,
            ("spec", "model"),
            f"Claude Code would not send the model name `{model.model}` unchanged",
            hint="use the full model name, such as `claude-sonnet-4-5`",
        )
    yield from _check_region(provider)
    yield from _check_model_headers(model)


def _is_sent_as_written(name: str) -> bool:
    if not name or _BLANK.match(name[0]) or _BLANK.match(name[-1]):
        return False
    return not _MODEL_ALIAS.fullmatch(name) and not _MODEL_SUFFIX.search(name)


def _check_region(provider: Provider) -> Iterator[Diagnostic]:
    if provider.model.provider not in _REGION_FIELDS:
        return
    block, name, fallback = _REGION_FIELDS[provider.model.provider]
    region = str(provider.block[name])
    if not _REGION.fullmatch(region):
        yield provider.model.document.diagnostic(
            Reason.PROVIDER_UNSUPPORTED,
            ("spec", block, name),
            f"Claude Code does not recognize the region `{region}` and would use `{fallback}`",
            hint=f"use a region name such as `{fallback}`",
        )


def _check_model_headers(model: ModelConfig) -> Iterator[Diagnostic]:
    seen: set[str] = set()
    for name, value in (model.spec.get("defaultHeaders") or {}).items():
        field: FieldPath = ("spec", "defaultHeaders", name)
        if problem := _model_header_problem(model.provider, name, value, seen):
            message, hint = problem
            document = model.document
            yield document.diagnostic(
                Reason.CAPABILITY_UNSUPPORTED, field, message, hint=hint, sensitive=True
            )
        seen.add(name.lower())


def _model_header_problem(provider: str, name: str, value: str, seen: set[str]) -> tuple[str, str] | None:
    """Return a message and a hint if the header is invalid, otherwise None."""
    if name.lower() in seen:
        return "duplicate header; Claude Code sends only one", "remove the duplicate"
    if _is_reserved_model_header(name, provider):
        return "Claude Code sets the header itself", "remove the header"
    if not is_header_name(name) or not _is_header_value(value):
        return (
            "the header has an invalid name or value",
            "use printable ASCII without leading or trailing whitespace",
        )
    return None


def _has_credential(provider: Provider, variables: Collection[str]) -> bool:
    """Return whether Claude Code has a way to authenticate to the model provider.

    Anthropic needs an API key or an `Authorization` header. Other providers always pass this check, because
    they can use the cloud's workload identity.
    """
    if provider.model.provider != "Anthropic":
        return True
    names = {variable.name for variable in provider.env} | {*variables}
    headers = {name.lower() for name in provider.model.spec.get("defaultHeaders") or {}}
    return "ANTHROPIC_API_KEY" in names or "authorization" in headers


def _missing_credential_error(model: ModelConfig) -> Diagnostic:
    return model.document.diagnostic(
        Reason.CREDENTIAL_UNSUPPORTED,
        ("spec", "apiKeySecret"),
        "Claude Code requires an API key, even if the endpoint does not",
        hint="set `spec.apiKeySecret` and `spec.apiKeySecretKey`",
    )


def _shares_connection(member: AgentConfiguration, root: AgentConfiguration) -> bool:
    """Return whether both agents configure their model connection with the same environment variables.

    Only the names are compared here. `check_collisions` compares the values.
    """
    names = [{variable.name for variable in connection_variables(agent.provider)} for agent in (member, root)]
    return names[0] == names[1]


def _unsupported_provider_error(member: AgentConfiguration) -> Diagnostic:
    model, chosen_by = member.provider.model, member.model_choice
    return chosen_by.document.diagnostic(
        Reason.PROVIDER_UNSUPPORTED,
        chosen_by.field,
        f"ModelConfig `{model.name}` uses provider `{model.provider}`, which Claude Code does not support",
        hint=f"use provider {format_choices(_PROVIDERS)}, or attach the template to another Harness",
    )


def _connection_mismatch_error(member: AgentConfiguration) -> Diagnostic:
    model, chosen_by = member.provider.model, member.model_choice
    return chosen_by.document.diagnostic(
        Reason.PROVIDER_UNSUPPORTED,
        chosen_by.field,
        f"ModelConfig `{model.name}` must use the same provider and credential type as the root agent,"
        " because they share one Claude Code process",
        hint="use a ModelConfig with the root's provider and credential, or bind the agent as Dedicated",
    )


def check_names(agent: AgentConfiguration) -> Iterator[Diagnostic]:
    """Report server, tool and skill names that Claude Code would drop, rename or treat as duplicates."""
    yield from check_server_names(agent)
    for member in agent.members():
        for tool in member.tools:
            yield from _check_server_name(tool)
            if not isinstance(tool, DedicatedTool):
                yield from _check_tool_names(tool)
        yield from _check_skill_names(member)


def _check_server_name(tool: McpTool | DedicatedTool) -> Iterator[Diagnostic]:
    name, origin = server_name(tool), tool.provenance
    field = (*origin.field, "name") if isinstance(tool, DedicatedTool) else origin.field
    if fold_name(name) in _RESERVED_SERVERS:
        yield origin.document.diagnostic(
            Reason.NAME_INVALID,
            field,
            f"Claude Code reserves the MCP server name `{name}` and would ignore this server",
            hint="choose another name",
        )
    elif "__" in name or name.endswith("_"):
        yield origin.document.diagnostic(
            Reason.NAME_INVALID,
            field,
            f"Claude Code could confuse the tools of `{name}` with those of another MCP server",
            hint="choose a name that does not contain `__` or end in `_`",
        )


def _check_tool_names(binding: McpTool) -> Iterator[Diagnostic]:
    server, origin = server_name(binding), binding.provenance
    for index, name in enumerate(binding.tools):
        field = (*origin.field, "tools", index)
        if not _TOOL_NAME.fullmatch(name):
            yield origin.document.diagnostic(
                Reason.NAME_INVALID,
                field,
                f"Claude Code would rename the tool `{name}` and might call the wrong tool",
                hint="rename the tool on the MCP server, using only ASCII letters, digits, `_` and `-`",
            )
        elif len(tool_name(server, name)) > _MAX_TOOL_NAME_LENGTH:
            yield origin.document.diagnostic(
                Reason.NAME_INVALID,
                field,
                f"`{tool_name(server, name)}` has {len(tool_name(server, name))} characters; Claude Code's"
                f" limit for tool names is {_MAX_TOOL_NAME_LENGTH}",
                hint="shorten the name of the server or of the tool",
            )


def _check_skill_names(member: AgentConfiguration) -> Iterator[Diagnostic]:
    for skill in member.skills:
        if skill.name in BUNDLED_SKILLS:
            yield skill.provenance.document.diagnostic(
                Reason.NAME_INVALID,
                skill.provenance.field,
                f"skill `{skill.name}` would be disabled together with the built-in Claude Code skill of the"
                " same name",
                hint="rename the skill",
            )


def check_servers(agent: AgentConfiguration) -> Iterator[Diagnostic]:
    """Report MCP server settings that Claude Code does not support."""
    for named in named_servers(agent):
        if not isinstance(named.server, DedicatedTool):
            yield from _check_server_url(named.server.server)
            yield from _check_server_headers(named.server)
            yield from _check_server_settings(named.server.server)
            yield from check_ignored_path(named.server.server, "claude")


def _check_server_url(server: McpServer) -> Iterator[Diagnostic]:
    if _EXPANSION in server.url:
        yield server.document.diagnostic(
            Reason.CAPABILITY_UNSUPPORTED,
            ("spec", "url"),
            f"Claude Code would expand `{_EXPANSION}...}}` in the URL as a variable",
            hint=f"encode `{_EXPANSION}` as `%24{{`",
        )


def _check_server_headers(resolved: ResolvedServer) -> Iterator[Diagnostic]:
    seen: set[str] = set()
    for index, (name, value) in enumerate(resolved.headers):
        problem = _header_name_problem(name, seen) or (
            _header_value_problem(value) if isinstance(value, str) else None
        )
        seen.add(name.lower())
        if problem:
            yield resolved.server.document.diagnostic(
                Reason.CAPABILITY_UNSUPPORTED,
                ("spec", "headersFrom", index),
                problem[0],
                hint=problem[1],
                sensitive=True,
            )


def _header_name_problem(name: str, seen: set[str]) -> tuple[str, str] | None:
    if name.lower() in seen:
        return f"duplicate header `{name[:64]}`; Claude Code sends only one", "remove the duplicate"
    if not is_header_name(name):
        return f"`{name[:64]}` is not a valid HTTP header name", "use letters, digits and `-`"
    if _is_reserved_mcp_header(name):
        return f"Claude Code sets `{name}` itself", "remove the header"
    return None


def _header_value_problem(value: str) -> tuple[str, str] | None:
    if _EXPANSION in value:
        return (
            f"Claude Code would expand `{_EXPANSION}...}}` in the header value as a variable",
            f"write the value without `{_EXPANSION}`",
        )
    if not _is_header_value(value):
        return (
            "the header value is invalid",
            "use printable ASCII without leading or trailing whitespace",
        )
    return None


def _check_server_settings(server: McpServer) -> Iterator[Diagnostic]:
    tls = server.tls
    for field, enabled in (
        ("disableVerify", tls is not None and tls.disable_verify),
        ("disableSystemCAs", tls is not None and tls.disable_system_cas),
    ):
        if enabled:
            yield server.document.diagnostic(
                Reason.CAPABILITY_UNSUPPORTED,
                ("spec", "tls", field),
                f"Claude Code does not support `{field}` for MCP servers",
                hint="use a publicly trusted certificate on the MCP server",
            )
    limit = explicit_timeout(server)
    if limit is not None and limit < MIN_TIMEOUT_SECONDS:
        yield _ignored_field_warning(server, "timeout", "timeouts under one second")
    if server.sse_read_timeout is not None:
        yield _ignored_field_warning(server, "sseReadTimeout", "read timeouts")
    if server.terminate_on_close is False:
        yield _ignored_field_warning(server, "terminateOnClose", "keeping a session open")


def _ignored_field_warning(server: McpServer, field: str, feature: str) -> Diagnostic:
    return server.document.diagnostic(
        Reason.FIELD_IGNORED,
        ("spec", field),
        f"Claude Code does not support {feature}",
        hint=f"remove `spec.{field}` unless another runtime uses it",
        severity=Severity.WARNING,
    )


def _is_reserved_mcp_header(name: str) -> bool:
    return name.lower() in _RESERVED_MCP_HEADERS


def _is_reserved_model_header(name: str, provider: str) -> bool:
    return name.lower() in _RESERVED_MODEL_HEADERS or name.lower() == _CREDENTIAL_HEADERS.get(provider)


def _is_header_value(text: str) -> bool:
    return _HEADER_VALUE.fullmatch(text) is not None
