"""The Codex CLI: its configuration, its files, and what it would drop, change or widen (facts 6.2).

The `codex` variant: what its runtime reads, and the files of the Codex CLI that it starts (facts 6.2).

Environment names from which Codex takes what only a template may say.

The model endpoint of a Codex process, which is one for all of its agents.

What Codex would drop, rename or not do of a boundary's MCP servers.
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
    ModelVariable,
    agent_card,
    document_variables,
    runtime_name,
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
    server_credentials,
    server_entries,
)
from kagent_render.compile.bundle import McpTool
from kagent_render.compile.env import Provenance
from kagent_render.diagnostics.model import Severity
from kagent_render.diagnostics.reasons import Reason

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kagent_render.api.hub import McpServer
    from kagent_render.compile.adapters.base import KeyHeaders
    from kagent_render.compile.bundle import AgentConfiguration, Bundle, Requirement, ResolvedSkill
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

NAME = "codex"
FORMAT = 1

_CONFIG_VERSION = 3
_UNSUPPORTED_CAPABILITIES = frozenset({"skills", "childSkills", "childTools"})
"""Needs that no file of Codex can meet."""

_SUPPORTED_MEMBERS = {
    "mcpTransports": frozenset({"streamable-http"}),
    "modelOptions": frozenset({"OpenAI.reasoningEffort", "OpenAI.defaultHeaders", "Bedrock.defaultHeaders"}),
}
"""Of these, what its files can say."""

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
"""What a Harness may set, with the warning that tells so where a ModelConfig sets it, too."""

KEY_HEADERS: KeyHeaders = {
    "OPENAI_API_KEY": (("authorization", "Bearer "),),
    "AWS_BEARER_TOKEN_BEDROCK": (("authorization", "Bearer "),),
}

_PROVIDER_NAMES = {"OpenAI": "openai", "Bedrock": "amazon-bedrock"}
"""How KAGENT_CONFIG_JSON calls the providers that Codex can use (facts 6.2)."""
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
"""Where Codex 0.171.0 does not refuse to start."""

_RESERVED_SERVER = "codex_apps"
_MAX_TOOL_NAME_LENGTH = 128
_MIN_TIMEOUT_SECONDS = 0.001
"""Seconds: with less, Codex times out at once."""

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
    """Write the configuration of one boundary for the Codex that `record` pins."""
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
        servers=server_credentials(agent),
        documents=document_variables(bundle, documents),
        diagnostics=(*check_providers(agent), *check_agents(agent), *check_servers(agent)),
    )


def can_express(requirement: Requirement) -> bool:
    """Whether some file of Codex can say it."""
    name, member = requirement.capability, requirement.member
    return name not in _UNSUPPORTED_CAPABILITIES and (
        name not in _SUPPORTED_MEMBERS or member in _SUPPORTED_MEMBERS[name]
    )


def config_paths(bundle: Bundle) -> dict[str, ConfigPaths]:
    """Where each agent's values stand in KAGENT_CONFIG_JSON and in the card, by binding path."""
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
    """Every skill of a boundary once."""
    return tuple({skill.name: skill for member in agent.members() for skill in member.skills}.values())


def is_reserved_env(name: str) -> bool:
    """Whether a variable decides on the program, its files, its login or its endpoint."""
    return name not in OVERRIDABLE_ENV and (
        name in RESERVED_ENV_NAMES or name.startswith(RESERVED_ENV_PREFIXES)
    )


def origins(provider: Provider) -> tuple[str, ...]:
    """The provider's own endpoint, but for Bedrock, whose Responses API is at a host of its own."""
    if provider.model.provider == "Bedrock":
        return (f"https://bedrock-mantle.{provider.block['region']}.api.aws:443",)
    return provider.origins


def provider_entry(endpoint: ModelEndpoint) -> dict[str, str]:
    """The provider as KAGENT_CONFIG_JSON names it."""
    entry = {"name": _PROVIDER_NAMES.get(endpoint.provider, endpoint.provider)}
    return entry if endpoint.base_url is None else {**entry, "base_url": endpoint.base_url}


def check_providers(agent: AgentConfiguration) -> Iterator[Diagnostic]:
    """What Codex cannot use of a provider, and Shared agents that would need an endpoint of their own."""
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
        f"ModelConfig `{model.name}` has the provider `{model.provider}`, and Codex takes only `OpenAI`"
        " and `Bedrock`",
        hint="choose a ModelConfig of one of these providers",
    )


def _endpoint_mismatch_error(child: AgentConfiguration, parent: AgentConfiguration) -> Diagnostic:
    actual, expected = model_endpoint(child.provider), model_endpoint(parent.provider)
    parts = {
        "provider": actual.provider != expected.provider,
        "address": actual.base_url != expected.base_url,
        "`defaultHeaders`": actual.headers != expected.headers,
        "kind of credential": actual.variables != expected.variables,
    }
    differing = " and ".join(part for part, differs in parts.items() if differs)
    return child.model_choice.document.diagnostic(
        Reason.PROVIDER_UNSUPPORTED,
        child.model_choice.field,
        f"ModelConfig `{child.provider.model.name}` has another {differing} than"
        f" `{parent.provider.model.name}` of the parent, and Codex has one for all its agents",
        hint="use a ModelConfig that differs in `model` and `reasoningEffort` alone, or bind the agent as"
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
        duplicate = "it is there a second time" if name.lower() in known else None
        if problem := duplicate or header_problem(name, value, _RESERVED_MODEL_HEADERS):
            yield provider.model.document.diagnostic(
                Reason.CAPABILITY_UNSUPPORTED,
                ("spec", "defaultHeaders", name),
                f"Codex would not send this header as it is: {problem}",
                hint="remove or correct the header",
                sensitive=True,
            )
        known.add(name.lower())


def _openai_problems(provider: Provider) -> Iterator[tuple[FieldPath, str, str]]:
    if provider.model.provider != "OpenAI":
        return
    if provider.block.get("apiFormat") != "responses":
        message = "Codex calls the Responses API alone, and the ModelConfig says `chatCompletions` or nothing"
        yield ("spec", "openAI", "apiFormat"), message, "set `apiFormat: responses` if the endpoint has it"
    if re.search("[?#]", str(provider.block.get("baseUrl") or "")):
        message = "Codex appends a path to the address, which has a query or a fragment"
        yield ("spec", "openAI", "baseUrl"), message, "end the address with its path"
    organization = str(provider.block.get("organization") or "-")
    if not organization.strip() or header_problem("OpenAI-Organization", organization, ()):
        message = "Codex sends the organization as a header, which cannot have this value"
        yield ("spec", "openAI", "organization"), message, "write the organization's id"


def _bedrock_problems(provider: Provider) -> Iterator[tuple[FieldPath, str, str]]:
    if provider.model.provider != "Bedrock":
        return
    if not _BEDROCK_MODEL.fullmatch(provider.model.model):
        message = f"Codex can use only `gpt-` models of Bedrock, and `{provider.model.model}` is none"
        yield ("spec", "model"), message, "choose a model such as `openai.gpt-5.5`"
    region = provider.block.get("region")
    if region not in _BEDROCK_REGIONS:
        known = ", ".join(f"`{name}`" for name in _BEDROCK_REGIONS)
        message = f"Codex does not start with the Bedrock region `{region}`"
        yield ("spec", "bedrock", "region"), message, f"use one of {known}"


def sanitize_name(name: str) -> str:
    """A server's or tool's name as the model sees it; the server itself is told the real one."""
    return re.sub("[^A-Za-z0-9_]", "_", name)


def check_servers(agent: AgentConfiguration) -> Iterator[Diagnostic]:
    """Faults of names at the bindings, then those of each server at its own fields."""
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
                f"Codex leaves out an MCP server with the name `{_RESERVED_SERVER}`, which it has for itself",
                hint="rename the server or the binding",
            )


def _check_tool_names(agent: AgentConfiguration) -> Iterator[Diagnostic]:
    """Tools that the model sees under another name: alone a warning, an error where two become one."""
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
        f"the model would see `{name}` and `{other}` as one name, and Codex adds a hash to both",
        hint="select one of them, or rename one where it is served",
    )


def _name_too_long_error(origin: Provenance, server: str, name: str) -> Diagnostic:
    return origin.document.diagnostic(
        Reason.NAME_INVALID,
        origin.field,
        f"`mcp__{server}__{name}` has more than {_MAX_TOOL_NAME_LENGTH} characters, and Codex ends it in a hash",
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
                f"Codex would not send this header as it is: {problem}",
                hint="remove or correct the header",
                sensitive=True,
            )
        seen.add(name.lower())


def _header_problem(name: str, literal: str | None, seen: set[str]) -> str | None:
    if name.lower() in seen:
        return "it is there a second time"
    if literal is not None and "${" in literal:
        return "its value reads as a variable in the runtime's configuration"
    return header_problem(name, literal, _RESERVED_MCP_HEADERS)


def _check_connection(resolved: ResolvedServer) -> Iterator[Diagnostic]:
    server, tls = resolved.server, resolved.server.tls
    yield from check_ignored_path(server, "codex")
    if tls is not None and tls.disable_verify:
        yield _tls_option_error(server, "disableVerify")
    if tls is not None and tls.disable_system_cas:
        yield _tls_option_error(server, "disableSystemCAs")
    for name, seconds in (("timeout", server.timeout), ("sseReadTimeout", server.sse_read_timeout)):
        if seconds is not None and seconds < _MIN_TIMEOUT_SECONDS:
            yield server.document.diagnostic(
                Reason.CAPABILITY_UNSUPPORTED,
                ("spec", name),
                "Codex would give up on the server before it can answer",
                hint="write a time-out of a second or more, or remove the field",
            )
    if server.terminate_on_close is False:
        yield server.document.diagnostic(
            Reason.FIELD_IGNORED,
            ("spec", "terminateOnClose"),
            "Codex ends its session whenever it closes a connection",
            hint="remove the field",
            severity=Severity.WARNING,
        )


def _tls_option_error(server: McpServer, field: str) -> Diagnostic:
    return server.document.diagnostic(
        Reason.CAPABILITY_UNSUPPORTED,
        ("spec", "tls", field),
        f"Codex verifies every certificate against the system's authorities and cannot be told `{field}`",
        hint="serve the MCP server with a public certificate",
    )


def check_agents(agent: AgentConfiguration) -> Iterator[Diagnostic]:
    """What makes Codex leave out a Shared agent without a word, or give it what is its parent's."""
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
        f"Codex leaves out the agent `{child.name}`, whose description is blank",
        hint="say what the agent is for",
    )


def _blank_prompt_error(child: AgentConfiguration) -> Diagnostic:
    inline = not isinstance(child.template.system_prompt, ConfigMapKeyRef)
    return child.template.document.diagnostic(
        Reason.CAPABILITY_UNSUPPORTED,
        ("spec", "systemPrompt") if inline else ("spec", "systemPromptFrom", "key"),
        f"Codex leaves out the agent `{child.name}`, whose prompt is blank",
        hint="write a prompt, or bind the agent as Dedicated",
    )


def _inherited_effort_error(child: AgentConfiguration) -> Diagnostic:
    return child.model_choice.document.diagnostic(
        Reason.CAPABILITY_UNSUPPORTED,
        child.model_choice.field,
        f"Codex would give the agent `{child.name}` the `reasoningEffort` of its parent, since"
        f" ModelConfig `{child.provider.model.name}` has none",
        hint="set `reasoningEffort` there, too, or bind the agent as Dedicated",
    )
