"""The adapter for the Codex CLI.

Codex silently drops or changes many settings. The checks in this module report those cases at the source
field, and `tests/runtimes/codex` confirms them against the real CLI. See `codex_config` for the generated
files.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

from kagent_render.api.hub import ConfigMapKeyRef, McpServer
from kagent_render.compile.adapters.base import (
    CARD_VARIABLE,
    CONFIG_VARIABLE,
    FILES_VARIABLE,
    AdapterOutput,
    ConfigPaths,
    KeyHeaders,
    ModelVariable,
    agent_card,
    document_variables,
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
    header_problem,
)
from kagent_render.compile.adapters.codex_config import (
    CREDENTIAL_PREFIX,
    ModelEndpoint,
    agent_entries,
    codex_files,
    model_endpoint,
    reasoning_effort,
    server_entries,
)
from kagent_render.compile.bundle import AgentConfiguration, Bundle, McpTool, Requirement, ResolvedSkill
from kagent_render.compile.capabilities import CapabilityRecord
from kagent_render.compile.env import Provenance
from kagent_render.compile.mcp import ResolvedServer
from kagent_render.compile.policy import Policy
from kagent_render.compile.providers import Provider
from kagent_render.diagnostics.model import Diagnostic, FieldPath, Severity
from kagent_render.diagnostics.reasons import Reason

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

NAME = "codex"
FORMAT = 1
KEY_HEADERS: KeyHeaders = {
    "OPENAI_API_KEY": (("authorization", "Bearer "),),
    "AWS_BEARER_TOKEN_BEDROCK": (("authorization", "Bearer "),),
}

_CONFIG_VERSION = 3
_UNSUPPORTED_CAPABILITIES = frozenset({"skills", "childSkills", "childTools"})

_SUPPORTED_MEMBERS = {
    "mcpTransports": frozenset({"streamable-http"}),
    "modelOptions": frozenset({"OpenAI.reasoningEffort", "OpenAI.defaultHeaders", "Bedrock.defaultHeaders"}),
}

_LIMITS = {
    "max_frame_bytes": 16 * 1024 * 1024,
    "max_stderr_bytes": 64 * 1024,
    "interrupt_grace_millis": 2000,
}

RESERVED_ENV_PREFIXES = ("AWS_ENDPOINT_URL", "CODEX_", "LD_", "OPENAI_")
RESERVED_ENV_NAMES = frozenset(
    {"AWS_CONFIG_FILE", "AWS_PROFILE", "AWS_SHARED_CREDENTIALS_FILE", "HOME", "PATH"}
)
OVERRIDABLE_ENV = frozenset({"OPENAI_API_KEY", "OPENAI_ORGANIZATION"})
"""Variables that a Harness may set although they have a reserved prefix."""


_PROVIDER_NAMES = {"OpenAI": "openai", "Bedrock": "amazon-bedrock"}
"""The supported providers and their names in KAGENT_CONFIG_JSON."""
_RESERVED_MODEL_HEADERS = frozenset(
    {"accept", "authorization", "content-length", "content-type", "transfer-encoding"}
)
_BEDROCK_MODEL = re.compile(r"(?:.*[./])?gpt-.*")
_BEDROCK_REGIONS = (
    "ap-northeast-1",
    "ap-south-1",
    "ap-southeast-3",
    "eu-central-1",
    "eu-north-1",
    "eu-south-1",
    "eu-west-1",
    "eu-west-2",
    "sa-east-1",
    "us-east-1",
    "us-east-2",
    "us-gov-east-1",
    "us-gov-west-1",
    "us-west-2",
)
"""The Bedrock regions that Codex 0.171.0 accepts."""

_RESERVED_SERVER = "codex_apps"
_MAX_TOOL_NAME_LENGTH = 128
_MIN_TIMEOUT_SECONDS = 0.001

_RESERVED_MCP_HEADERS = frozenset(
    {
        "accept",
        "content-length",
        "content-type",
        "mcp-protocol-version",
        "mcp-session-id",
        "transfer-encoding",
    }
)


def adapt(bundle: Bundle, policy: Policy, record: CapabilityRecord) -> AdapterOutput:
    """Build a boundary's configuration for the Codex version that the capability record names."""
    agent = bundle.agent
    models = tuple(
        ModelVariable(variable, member.model_choice)
        for member in agent.members()
        for variable in member.provider.env
    )
    names = {model.variable.name for model in models} | {entry.name for entry in bundle.harness.env}
    documents = {
        CONFIG_VARIABLE: _build_config(agent, policy, record),
        CARD_VARIABLE: agent_card(agent),
        FILES_VARIABLE: codex_files(agent, names),
    }
    return AdapterOutput(
        NAME,
        FORMAT,
        models=models,
        servers=server_credentials(agent, CREDENTIAL_PREFIX),
        documents=document_variables(bundle, documents),
        diagnostics=(*check_providers(agent), *check_agents(agent), *check_servers(agent)),
    )


def can_express(requirement: Requirement) -> bool:
    """Return whether Codex's configuration files support a feature that an agent needs."""
    name, member = requirement.capability, requirement.member
    return name not in _UNSUPPORTED_CAPABILITIES and (
        name not in _SUPPORTED_MEMBERS or member in _SUPPORTED_MEMBERS[name]
    )


def config_paths(bundle: Bundle) -> dict[str, ConfigPaths]:
    """Return where each agent's settings appear in the generated configuration, by binding path."""
    agent, config = bundle.agent, f"env[{CONFIG_VARIABLE}]"
    card = f"env[{CARD_VARIABLE}]"
    skills = {skill.name: index for index, skill in enumerate(_unique_skills(agent))}
    found = {}
    for member in agent.members():
        prefix = config if member is agent else f"{config}.agents.{member.name}"
        found[member.path] = ConfigPaths(
            name=f"{card}.name" if member is agent else prefix,
            runtime_name=runtime_name(member.name) if member is agent else member.name,
            description=f"{card if member is agent else prefix}.description",
            model=f"{prefix}.model",
            instruction=f"{prefix}.developer_instruction" if member is agent else f"{prefix}.instruction",
            tools=tuple(f"{config}.mcp_servers.{server_name(tool)}" for tool in member.tools),
            skills=tuple(f"{config}.skill_resources[{skills[skill.name]}]" for skill in member.skills),
        )
    return found


def is_reserved_env(name: str) -> bool:
    """Return whether a variable could override the generated Codex configuration."""
    return name not in OVERRIDABLE_ENV and (
        name in RESERVED_ENV_NAMES or name.startswith(RESERVED_ENV_PREFIXES)
    )


def origins(provider: Provider) -> tuple[str, ...]:
    """Return each `scheme://host:port` that Codex contacts to call a model.

    Codex uses the OpenAI Responses API, which Bedrock serves from a different host than its own API.
    """
    if provider.model.provider == "Bedrock":
        return (f"https://bedrock-mantle.{provider.block['region']}.api.aws:443",)
    return provider.origins


def _build_config(agent: AgentConfiguration, policy: Policy, record: CapabilityRecord) -> dict[str, Any]:
    config: dict[str, Any] = {
        "version": _CONFIG_VERSION,
        "codex_executable": "codex",
        "expected_codex_version": record.runtime_version,
        "strict_version": True,
        "model": agent.provider.model.model,
        "provider": provider_entry(model_endpoint(agent.provider)),
        "developer_instruction": agent.instruction,
    }
    lists = {
        "agents": agent_entries(agent),
        "skill_resources": [skill_resource(skill, policy) for skill in _unique_skills(agent)],
        "mcp_servers": server_entries(agent),
    }
    config |= {name: value for name, value in lists.items() if value}
    return config | _LIMITS


def _unique_skills(agent: AgentConfiguration) -> tuple[ResolvedSkill, ...]:
    return tuple({skill.name: skill for member in agent.members() for skill in member.skills}.values())


def provider_entry(endpoint: ModelEndpoint) -> dict[str, str]:
    """Build the `provider` object of KAGENT_CONFIG_JSON."""
    entry = {"name": _PROVIDER_NAMES.get(endpoint.provider, endpoint.provider)}
    return entry if endpoint.base_url is None else {**entry, "base_url": endpoint.base_url}


def check_providers(agent: AgentConfiguration) -> Iterator[Diagnostic]:
    """Report unsupported model settings, and Shared agents that use a different model endpoint."""
    for member in agent.members():
        if member.provider.model.provider in _PROVIDER_NAMES:
            yield from _check_provider_settings(member.provider)
        else:
            yield _unsupported_provider_error(member)
    expected = model_endpoint(agent.provider)
    for child in agent.children:
        actual = model_endpoint(child.provider)
        if actual != expected and {expected.provider, actual.provider} <= _PROVIDER_NAMES.keys():
            yield _endpoint_mismatch_error(child, agent)


def _unsupported_provider_error(member: AgentConfiguration) -> Diagnostic:
    model = member.provider.model
    return member.model_choice.document.diagnostic(
        Reason.PROVIDER_UNSUPPORTED,
        member.model_choice.field,
        f"ModelConfig `{model.name}` uses provider `{model.provider}`, but Codex supports only `OpenAI` and"
        " `Bedrock`",
        hint="use a ModelConfig with a supported provider",
    )


def _endpoint_mismatch_error(child: AgentConfiguration, parent: AgentConfiguration) -> Diagnostic:
    actual, expected = model_endpoint(child.provider), model_endpoint(parent.provider)
    parts = {
        "provider": actual.provider != expected.provider,
        "base URL": actual.base_url != expected.base_url,
        "`defaultHeaders`": actual.headers != expected.headers,
        "credential type": actual.variables != expected.variables,
    }
    differing = " and ".join(part for part, differs in parts.items() if differs)
    return child.model_choice.document.diagnostic(
        Reason.PROVIDER_UNSUPPORTED,
        child.model_choice.field,
        f"ModelConfig `{child.provider.model.name}` must have the same {differing} as the parent's"
        f" ModelConfig `{parent.provider.model.name}`, because they share one Codex process",
        hint="use a ModelConfig that differs only in `model` and `reasoningEffort`, or bind the agent as"
        " Dedicated",
    )


def _check_provider_settings(provider: Provider) -> Iterator[Diagnostic]:
    document = provider.model.document
    for field, message, hint in (*_openai_problems(provider), *_bedrock_problems(provider)):
        yield document.diagnostic(Reason.PROVIDER_UNSUPPORTED, field, message, hint=hint)
    yield from check_ignored_zeros(provider, "codex")
    yield from check_ignored_key(provider, "codex")
    yield from _check_model_headers(provider)


def _check_model_headers(provider: Provider) -> Iterator[Diagnostic]:
    known: set[str] = set()
    for name, value in model_endpoint(provider).headers:
        duplicate = "it is a duplicate" if name.lower() in known else None
        if problem := duplicate or header_problem(name, value, _RESERVED_MODEL_HEADERS):
            yield provider.model.document.diagnostic(
                Reason.CAPABILITY_UNSUPPORTED,
                ("spec", "defaultHeaders", name),
                f"Codex would drop or change this header: {problem}",
                hint="remove or correct the header",
                sensitive=True,
            )
        known.add(name.lower())


def _openai_problems(provider: Provider) -> Iterator[tuple[FieldPath, str, str]]:
    if provider.model.provider != "OpenAI":
        return
    if provider.block.get("apiFormat") != "responses":
        message = "Codex supports only the Responses API, but `apiFormat` is `chatCompletions` or unset"
        yield (
            ("spec", "openAI", "apiFormat"),
            message,
            "set `apiFormat: responses` if the endpoint supports it",
        )
    if re.search("[?#]", str(provider.block.get("baseUrl") or "")):
        message = "`baseUrl` cannot have a query or fragment, because Codex appends a path to it"
        yield ("spec", "openAI", "baseUrl"), message, "remove the query or fragment"
    organization = str(provider.block.get("organization") or "-")
    if not organization.strip() or header_problem("OpenAI-Organization", organization, ()):
        message = "Codex sends `organization` as a header, but this is not a valid header value"
        yield ("spec", "openAI", "organization"), message, "use the organization ID"


def _bedrock_problems(provider: Provider) -> Iterator[tuple[FieldPath, str, str]]:
    if provider.model.provider != "Bedrock":
        return
    if not _BEDROCK_MODEL.fullmatch(provider.model.model):
        message = f"Codex supports only `gpt-` models on Bedrock, not `{provider.model.model}`"
        yield ("spec", "model"), message, "choose a model such as `openai.gpt-5.5`"
    region = provider.block.get("region")
    if region not in _BEDROCK_REGIONS:
        known = ", ".join(f"`{name}`" for name in _BEDROCK_REGIONS)
        message = f"Codex does not support the Bedrock region `{region}`"
        yield ("spec", "bedrock", "region"), message, f"use one of {known}"


def sanitize_name(name: str) -> str:
    """Convert a server or tool name to the form that Codex shows to the model."""
    return re.sub("[^A-Za-z0-9_]", "_", name)


def check_servers(agent: AgentConfiguration) -> Iterator[Diagnostic]:
    """Report MCP server names, tool names and settings that Codex does not support."""
    yield from check_server_names(agent, sanitize_name)
    yield from _check_reserved_server(agent)
    yield from _check_tool_names(agent)
    servers = {
        tool.server.server.ref: tool.server
        for member in agent.members()
        for tool in member.tools
        if isinstance(tool, McpTool)
    }
    for resolved in servers.values():
        yield from _check_server_headers(resolved)
        yield from _check_connection(resolved)


def _check_reserved_server(agent: AgentConfiguration) -> Iterator[Diagnostic]:
    for tool in agent.tools:
        if server_name(tool) == _RESERVED_SERVER:
            yield tool.provenance.document.diagnostic(
                Reason.NAME_INVALID,
                tool.provenance.field,
                f"Codex reserves the MCP server name `{_RESERVED_SERVER}` and would ignore this server",
                hint="rename the server or the binding",
            )


def _check_tool_names(agent: AgentConfiguration) -> Iterator[Diagnostic]:
    known: dict[tuple[str, str], str] = {}
    for tool in agent.tools:
        for index, name in enumerate(tool.tools if isinstance(tool, McpTool) else ()):
            origin = Provenance(tool.provenance.document, (*tool.provenance.field, "tools", index))
            other = known.setdefault((server_name(tool), sanitize_name(name)), name)
            if other != name:
                yield _name_collision_error(origin, name, other)
            elif len(f"mcp__{server_name(tool)}__{name}") > _MAX_TOOL_NAME_LENGTH:
                yield _name_too_long_error(origin, server_name(tool), name)
            elif sanitize_name(name) != name:
                yield _renamed_tool_warning(origin, name)


def _name_collision_error(origin: Provenance, name: str, other: str) -> Diagnostic:
    return origin.document.diagnostic(
        Reason.NAME_INVALID,
        origin.field,
        f"tools `{name}` and `{other}` map to the same name in Codex, which would add a hash to both",
        hint="select only one of them, or rename one on the MCP server",
    )


def _name_too_long_error(origin: Provenance, server: str, name: str) -> Diagnostic:
    return origin.document.diagnostic(
        Reason.NAME_INVALID,
        origin.field,
        f"`mcp__{server}__{name}` exceeds {_MAX_TOOL_NAME_LENGTH} characters, so Codex would truncate it and"
        " add a hash",
        hint="shorten the name of the server or of the tool",
    )


def _renamed_tool_warning(origin: Provenance, name: str) -> Diagnostic:
    return origin.document.diagnostic(
        Reason.NAME_INVALID,
        origin.field,
        f"the model sees the tool `{name}` as `{sanitize_name(name)}`",
        hint=f"call it `{sanitize_name(name)}` in prompts",
        severity=Severity.WARNING,
    )


def _check_server_headers(resolved: ResolvedServer) -> Iterator[Diagnostic]:
    seen: set[str] = set()
    for index, (name, value) in enumerate(resolved.headers):
        if problem := _header_problem(name, value if isinstance(value, str) else None, seen):
            yield resolved.server.document.diagnostic(
                Reason.CAPABILITY_UNSUPPORTED,
                ("spec", "headersFrom", index),
                f"Codex would drop or change this header: {problem}",
                hint="remove or correct the header",
                sensitive=True,
            )
        seen.add(name.lower())


def _header_problem(name: str, literal: str | None, seen: set[str]) -> str | None:
    if name.lower() in seen:
        return "it is a duplicate"
    if literal is not None and "${" in literal:
        return "the runtime would expand the value as a variable reference"
    return header_problem(name, literal, _RESERVED_MCP_HEADERS)


def _check_connection(resolved: ResolvedServer) -> Iterator[Diagnostic]:
    server, tls = resolved.server, resolved.server.tls
    yield from check_ignored_path(server, "codex")
    if "${" in server.url:
        yield server.document.diagnostic(
            Reason.CAPABILITY_UNSUPPORTED,
            ("spec", "url"),
            "the runtime could expand `${...}` in the URL as a variable",
            hint="encode `${` as `%24{`",
        )
    if tls is not None and tls.disable_verify:
        yield _tls_option_error(server, "disableVerify")
    if tls is not None and tls.disable_system_cas:
        yield _tls_option_error(server, "disableSystemCAs")
    for name, seconds in (("timeout", server.timeout), ("sseReadTimeout", server.sse_read_timeout)):
        if seconds is not None and seconds < _MIN_TIMEOUT_SECONDS:
            yield server.document.diagnostic(
                Reason.CAPABILITY_UNSUPPORTED,
                ("spec", name),
                "the timeout is so short that every Codex request would fail",
                hint="use a timeout of at least one second, or remove the field",
            )
    if server.terminate_on_close is False:
        yield server.document.diagnostic(
            Reason.FIELD_IGNORED,
            ("spec", "terminateOnClose"),
            "Codex always terminates the MCP session when it closes the connection",
            hint="remove the field",
            severity=Severity.WARNING,
        )


def _tls_option_error(server: McpServer, field: str) -> Diagnostic:
    return server.document.diagnostic(
        Reason.CAPABILITY_UNSUPPORTED,
        ("spec", "tls", field),
        f"Codex does not support `{field}`; it always verifies certificates against the system CAs",
        hint="use a publicly trusted certificate on the MCP server",
    )


def check_agents(agent: AgentConfiguration) -> Iterator[Diagnostic]:
    """Report Shared agents that Codex would ignore or run with their parent's settings."""
    for child in agent.children:
        if not child.description.strip():
            yield _blank_description_error(child)
        if not child.instruction.strip():
            yield _blank_prompt_error(child)
        if reasoning_effort(agent) and not reasoning_effort(child):
            yield _inherited_effort_error(child)


def _blank_description_error(child: AgentConfiguration) -> Diagnostic:
    return child.provenance.document.diagnostic(
        Reason.INVALID_SPEC,
        (*child.provenance.field, "description"),
        f"Codex would ignore agent `{child.name}` because its description is blank",
        hint="add a description",
    )


def _blank_prompt_error(child: AgentConfiguration) -> Diagnostic:
    inline = not isinstance(child.template.system_prompt, ConfigMapKeyRef)
    return child.template.document.diagnostic(
        Reason.CAPABILITY_UNSUPPORTED,
        ("spec", "systemPrompt") if inline else ("spec", "systemPromptFrom", "key"),
        f"Codex would ignore agent `{child.name}` because its prompt is blank",
        hint="write a prompt, or bind the agent as Dedicated",
    )


def _inherited_effort_error(child: AgentConfiguration) -> Diagnostic:
    return child.model_choice.document.diagnostic(
        Reason.CAPABILITY_UNSUPPORTED,
        child.model_choice.field,
        f"in Codex, agent `{child.name}` would inherit its parent's `reasoningEffort` because ModelConfig"
        f" `{child.provider.model.name}` does not set one",
        hint="set `reasoningEffort` in that ModelConfig, or bind the agent as Dedicated",
    )
