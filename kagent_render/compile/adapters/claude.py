"""Claude Code: its configuration, its files, and what it would drop, change or widen (facts 6.3).

The `claude` variant: Claude Code with the agents, servers and settings of one boundary (facts 6.3).

Environment names from which Claude Code takes what only a template may say.

What Claude Code cannot be told of a model, or would change, each at the field that asks for it.

The names of Claude Code: of agents, MCP servers and tools as the model sees them, and which it loses.

What Claude Code cannot be told of an MCP server, or would change, each at the server's field.

HTTP headers that Claude Code sends as they are written.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from kagent_render.api.hub import ConfigMapKeyRef
from kagent_render.compile.adapters.base import (
    CARD_VARIABLE,
    CONFIG_VARIABLE,
    FILES_VARIABLE,
    AdapterOutput,
    ConfigPaths,
    agent_card,
    document_variables,
    named_servers,
    runtime_name,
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
    server_credentials,
    server_entries,
    tool_name,
)
from kagent_render.compile.bundle import DedicatedTool
from kagent_render.diagnostics.model import Severity
from kagent_render.diagnostics.reasons import Reason
from kagent_render.formats.json import compact_json
from kagent_render.graph.boundaries import fold_name

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

    from kagent_render.api.hub import McpServer, ModelConfig
    from kagent_render.compile.adapters.base import KeyHeaders
    from kagent_render.compile.bundle import AgentConfiguration, Bundle, McpTool, Requirement, ResolvedSkill
    from kagent_render.compile.capabilities import CapabilityRecord
    from kagent_render.compile.mcp import ResolvedServer
    from kagent_render.compile.policy import Policy
    from kagent_render.compile.providers import Provider
    from kagent_render.diagnostics.model import Diagnostic, FieldPath


__all__ = [
    "CREDENTIAL_PREFIX",
    "FORMAT",
    "KEY_HEADERS",
    "NAME",
    "adapt",
    "origins",
    "config_paths",
    "is_reserved_env",
    "can_express",
]

NAME = "claude"
FORMAT = 1

_CONFIG_VERSION = 4
_SUPPORTED_OPTIONS = ("maxTokens", "defaultHeaders")
"""The options of a model that a variable of the process can say."""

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
_OVERRIDABLE_ENV = frozenset({"ANTHROPIC_API_KEY"})
"""What a Harness may replace for all its templates, with the warning that tells so."""

_PROVIDERS = ("Anthropic", "AnthropicVertexAI", "Bedrock")
_MODEL_ALIAS = re.compile(r"best|fable|haiku|inherit|opus|opusplan|sonnet", re.IGNORECASE)
_MODEL_SUFFIX = re.compile(r"\[[12]m\]", re.IGNORECASE)
_BLANK = re.compile(r"\s|\ufeff")
_REGION = re.compile(r"[a-z]{2,}(?:-[a-z0-9]+){0,4}", re.IGNORECASE | re.ASCII)
_REGION_FIELDS: dict[str, tuple[str, str, str]] = {
    "AnthropicVertexAI": ("anthropicVertexAI", "location", "us-east5"),
    "Bedrock": ("bedrock", "region", "us-east-1"),
}
"""Where a cloud's region stands, and which one the CLI calls in the place of one that it does not take."""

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
"""Servers that the CLI keeps for itself, as `fold_name` writes them: it drops any other of that name."""

_MAX_TOOL_NAME_LENGTH = 128
_TOOL_NAME = re.compile("[A-Za-z0-9_-]+")

_EXPANSION = "${"
"""How the CLI marks a variable; it has no way to write these two characters themselves."""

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
    "Anthropic": "x-api-key",  # it would be sent in the place of the Secret's value
    "AnthropicVertexAI": "authorization",
    "Bedrock": "authorization",
}

KEY_HEADERS: KeyHeaders = {
    "ANTHROPIC_API_KEY": (("x-api-key", ""),),
    "AWS_BEARER_TOKEN_BEDROCK": (("authorization", "Bearer "),),
}

_MULTI_REGIONS = ("eu", "us")


def adapt(bundle: Bundle, policy: Policy, record: CapabilityRecord) -> AdapterOutput:
    """Write the configuration and the files of one boundary for the CLI's version in `record`."""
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
        servers=server_credentials(agent),
        documents=document_variables(bundle, documents),
        diagnostics=(
            *check_models(agent, {entry.name for entry in bundle.harness.env}),
            *_check_prompt(agent),
            *check_names(agent),
            *check_servers(agent),
        ),
    )


def can_express(requirement: Requirement) -> bool:
    """All but the other options of a model."""
    option = (requirement.member or "").partition(".")[2]
    return requirement.capability != "modelOptions" or option in _SUPPORTED_OPTIONS


def config_paths(bundle: Bundle) -> dict[str, ConfigPaths]:
    """Where each agent's values stand in the configuration and the files, by binding path."""
    agent = bundle.agent
    resources = [skill.name for skill in _unique_skills(agent)]
    return {member.path: _agent_paths(member, agent, resources) for member in agent.members()}


def _build_config(
    agent: AgentConfiguration, entries: Mapping[str, dict[str, Any]], policy: Policy, record: CapabilityRecord
) -> dict[str, Any]:
    """What the runtime around the CLI reads, in the order of facts 6.3; empty parts are left out."""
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
    """Every skill of a boundary once, since the CLI has one folder for each name."""
    found = {skill.name: skill for member in reversed(agent.members()) for skill in member.skills}
    return tuple(found[name] for name in sorted(found))


def _check_prompt(agent: AgentConfiguration) -> Iterator[Diagnostic]:
    """A root without a prompt: the CLI would take its own, which makes an agent that writes code."""
    if agent.instruction.strip():
        return
    from_config_map = isinstance(agent.template.system_prompt, ConfigMapKeyRef)
    yield agent.template.document.diagnostic(
        Reason.CAPABILITY_UNSUPPORTED,
        ("spec", "systemPromptFrom" if from_config_map else "systemPrompt"),
        "without a system prompt Claude Code runs on one of its own, for writing code",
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


def is_reserved_env(name: str) -> bool:
    """Whether a variable decides on program, folders, endpoint, model, permissions, tools or limits."""
    return name not in _OVERRIDABLE_ENV and (
        name in RESERVED_ENV_NAMES or name.startswith(RESERVED_ENV_PREFIXES)
    )


def check_models(agent: AgentConfiguration, variables: Collection[str]) -> Iterator[Diagnostic]:
    """Providers that the CLI has not, names that it changes, and what one process cannot have twice.

    `variables` are the names that the Harness itself gives to the process.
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
            f"Claude Code would send another model than `{model.model}` to the provider, or none",
            hint="write the model's whole name, such as `claude-sonnet-4-5`",
        )
    yield from _check_region(provider)
    yield from _check_model_headers(model)


def _is_sent_as_written(name: str) -> bool:
    """Whether a name is no alias, has no part that the CLI cuts off, and is there at all."""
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
            f"Claude Code takes `{region}` for no region and would call `{fallback}`",
            hint=f"write the region's name, such as `{fallback}`",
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
    """What is wrong with a header after the `known` ones, and what to do; None when nothing is."""
    if name.lower() in seen:
        return "the header is there twice, and Claude Code sends one", "remove one of the two"
    if _is_reserved_model_header(name, provider):
        return "Claude Code sets the header itself", "remove the header"
    if not is_header_name(name) or not _is_header_value(value):
        return (
            "the header would not arrive as it is written",
            "use printable ASCII characters, without white space at either end of the value",
        )
    return None


def _has_credential(provider: Provider, variables: Collection[str]) -> bool:
    """Whether the CLI finds what it logs in with; a cloud's may come from the machine."""
    if provider.model.provider != "Anthropic":
        return True
    names = {variable.name for variable in provider.env} | {*variables}
    headers = {name.lower() for name in provider.model.spec.get("defaultHeaders") or {}}
    return "ANTHROPIC_API_KEY" in names or "authorization" in headers


def _missing_credential_error(model: ModelConfig) -> Diagnostic:
    return model.document.diagnostic(
        Reason.CREDENTIAL_UNSUPPORTED,
        ("spec", "apiKeySecret"),
        "Claude Code calls no model without an API key, also where the endpoint needs none",
        hint="set `spec.apiKeySecret` and `spec.apiKeySecretKey`",
    )


def _shares_connection(member: AgentConfiguration, root: AgentConfiguration) -> bool:
    """Whether an agent needs the same variables as the root; other values are told as a collision."""
    names = [{variable.name for variable in connection_variables(agent.provider)} for agent in (member, root)]
    return names[0] == names[1]


def _unsupported_provider_error(member: AgentConfiguration) -> Diagnostic:
    model, chosen_by = member.provider.model, member.model_choice
    return chosen_by.document.diagnostic(
        Reason.PROVIDER_UNSUPPORTED,
        chosen_by.field,
        f"ModelConfig `{model.name}` has the provider `{model.provider}`, which Claude Code cannot call",
        hint=f"choose one with {_format_choices(_PROVIDERS)}, or attach the template to another Harness",
    )


def _connection_mismatch_error(member: AgentConfiguration) -> Diagnostic:
    model, chosen_by = member.provider.model, member.model_choice
    return chosen_by.document.diagnostic(
        Reason.PROVIDER_UNSUPPORTED,
        chosen_by.field,
        f"ModelConfig `{model.name}` needs another provider or kind of credential than the root's, and"
        " one Claude Code process has one",
        hint="use a ModelConfig with the root's provider and credential, or bind the agent as Dedicated",
    )


def _format_choices(names: tuple[str, ...]) -> str:
    quoted = [f"`{name}`" for name in names]
    return f"{', '.join(quoted[:-1])} or {quoted[-1]}"


def check_names(agent: AgentConfiguration) -> Iterator[Diagnostic]:
    """Names of servers, tools and skills that the CLI drops, changes or mistakes, at each binding."""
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
            f"Claude Code keeps the MCP server name `{name}` for itself and drops this one without a word",
            hint="choose another name",
        )
    elif "__" in name or name.endswith("_"):
        yield origin.document.diagnostic(
            Reason.NAME_INVALID,
            field,
            f"in Claude Code the tools of `{name}` could not be told from those of another MCP server",
            hint="choose a name without `__` and without `_` at its end",
        )


def _check_tool_names(binding: McpTool) -> Iterator[Diagnostic]:
    server, origin = server_name(binding), binding.provenance
    for index, name in enumerate(binding.tools):
        field = (*origin.field, "tools", index)
        if not _TOOL_NAME.fullmatch(name):
            yield origin.document.diagnostic(
                Reason.NAME_INVALID,
                field,
                f"Claude Code would change the name of the tool `{name}`, and may then call another one",
                hint="have the MCP server name it with ASCII letters, digits, `_` and `-` alone",
            )
        elif len(tool_name(server, name)) > _MAX_TOOL_NAME_LENGTH:
            yield origin.document.diagnostic(
                Reason.NAME_INVALID,
                field,
                f"`{tool_name(server, name)}` has {len(tool_name(server, name))} characters, and Claude Code"
                f" drops tools whose name has more than {_MAX_TOOL_NAME_LENGTH}",
                hint="shorten the name of the server or of the tool",
            )


def _check_skill_names(member: AgentConfiguration) -> Iterator[Diagnostic]:
    for skill in member.skills:
        if skill.name in BUNDLED_SKILLS:
            yield skill.provenance.document.diagnostic(
                Reason.NAME_INVALID,
                skill.provenance.field,
                f"Claude Code has a skill `{skill.name}` of its own, which is turned off by this name",
                hint="rename the skill",
            )


def check_servers(agent: AgentConfiguration) -> Iterator[Diagnostic]:
    """What is wrong with each server of a boundary, once."""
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
            f"Claude Code puts variables in the place of `{_EXPANSION}...}}`, so this would be another URL",
            hint=f"write `%24{{` for `{_EXPANSION}`",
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
    """What is wrong with a header's name after the `known` ones, and what to do; None when nothing is."""
    if name.lower() in seen:
        return f"`{name[:64]}` is there twice, and Claude Code sends one", "remove one of the two"
    if not is_header_name(name):
        return f"`{name[:64]}` is no name of an HTTP header", "use letters, digits and `-`"
    if _is_reserved_mcp_header(name):
        return f"Claude Code sets `{name}` itself", "remove the header"
    return None


def _header_value_problem(value: str) -> tuple[str, str] | None:
    """What is wrong with a literal header value, and what to do; None when nothing is."""
    if _EXPANSION in value:
        return (
            f"Claude Code puts variables in the place of `{_EXPANSION}...}}` in a header's value",
            f"write the value without `{_EXPANSION}`",
        )
    if not _is_header_value(value):
        return (
            "the header's value would not arrive as it is written",
            "use printable ASCII characters, without white space at either end",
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
                f"Claude Code has no setting for `{field}` of an MCP server",
                hint="serve the MCP server with a public certificate",
            )
    limit = explicit_timeout(server)
    if limit is not None and limit < MIN_TIMEOUT_SECONDS:
        yield _ignored_field_warning(server, "timeout", "a time-out of less than one second")
    if server.sse_read_timeout is not None:
        yield _ignored_field_warning(server, "sseReadTimeout", "a time-out for reading")
    if server.terminate_on_close is False:
        yield _ignored_field_warning(server, "terminateOnClose", "keeping a session open")


def _ignored_field_warning(server: McpServer, field: str, feature: str) -> Diagnostic:
    return server.document.diagnostic(
        Reason.FIELD_IGNORED,
        ("spec", field),
        f"Claude Code has no setting for {feature}",
        hint=f"remove `spec.{field}`, or accept that it has no effect here",
        severity=Severity.WARNING,
    )


def _is_reserved_mcp_header(name: str) -> bool:
    """Whether the CLI's MCP client sets a header itself, whatever is configured."""
    return name.lower() in _RESERVED_MCP_HEADERS


def _is_reserved_model_header(name: str, provider: str) -> bool:
    """Whether a header of a model's requests is the CLI's own, or carries its credential."""
    return name.lower() in _RESERVED_MODEL_HEADERS or name.lower() == _CREDENTIAL_HEADERS.get(provider)


def _is_header_value(text: str) -> bool:
    """Whether `text` arrives unchanged: printable ASCII without white space at either end."""
    return _HEADER_VALUE.fullmatch(text) is not None


def origins(provider: Provider) -> tuple[str, ...]:
    """The provider's own endpoint, but for the multi-regions of Vertex, which the CLI calls elsewhere."""
    location = provider.block.get("location")
    if provider.model.provider == "AnthropicVertexAI" and location in _MULTI_REGIONS:
        return (f"https://aiplatform.{location}.rep.googleapis.com:443",)
    return provider.origins
