"""What every adapter is and gives: its identity, and the variables that configure its runtime.

The private agent card: what an actor says of itself to whoever may call it (facts 4.2).

A Dedicated agent as its parent's runtime sees it: one MCP server with one tool (DESIGN 9).

MCP servers and Dedicated agents as a CLI configures them: once for the whole boundary, by a name.

Skills as a runtime fetches them: the pinned source, and the digest that its content must have.

A boundary's JSON documents as variables of its container.

Where to cut when a boundary's configuration does not fit: the authored texts by what they take of it.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Protocol

from kagent_render.api.hub import ConfigMapKeyRef, GitSource, OciSource, Variant
from kagent_render.compile.bundle import AgentConfiguration, DedicatedTool, McpTool
from kagent_render.compile.env import EnvVar, Provenance
from kagent_render.compile.origins import s3_endpoint
from kagent_render.formats.json import compact_json

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from kagent_render.api.hub import ArtifactSource, ModelConfig
    from kagent_render.compile.bundle import Bundle, ResolvedSkill
    from kagent_render.compile.mcp import ResolvedServer
    from kagent_render.compile.policy import Policy


if TYPE_CHECKING:
    from collections.abc import Mapping

    from kagent_render.compile.bundle import Bundle, Requirement
    from kagent_render.compile.capabilities import CapabilityRecord
    from kagent_render.compile.policy import Policy
    from kagent_render.compile.providers import Provider
    from kagent_render.diagnostics.model import Diagnostic

    KeyHeaders = Mapping[str, tuple[tuple[str, str], ...]]
    """By variable, the header that carries its value, with what stands before it; more than one where
    that depends on a client's version."""

CONFIG_VARIABLE = "KAGENT_CONFIG_JSON"
CARD_VARIABLE = "KAGENT_AGENT_CARD_JSON"
FILES_VARIABLE = "KAGENT_FILES_JSON"

INVOKE = "invoke"
"""The one tool of a Dedicated agent; it takes a `task`."""

INVOKE_TIMEOUT = 3600
"""Seconds that a parent waits for a Dedicated agent: a task of an agent, not a call of a tool."""

_INVOKE_ENDPOINT = "http://127.0.0.1:8082/mcp"


_SAFE_DOCUMENT_LENGTH = 32_000
"""Characters of a document that no target refuses, so that nobody asks what takes most of it."""


@dataclass(frozen=True, slots=True)
class ModelVariable:
    """A variable that the model of one agent needs, and the field that chose the model."""

    variable: EnvVar
    chosen_by: Provenance


@dataclass(frozen=True, slots=True)
class AdapterOutput:
    """A runtime's configuration: `models` and `servers` before the fixed variables, `documents` after them.

    `models` holds what each agent's model needs, root first, `servers` the credentials of MCP servers in
    the order of the tools.
    """

    name: str
    format: int
    models: tuple[ModelVariable, ...]
    servers: tuple[EnvVar, ...]
    documents: tuple[EnvVar, ...]
    diagnostics: tuple[Diagnostic, ...] = ()

    @property
    def env(self) -> tuple[EnvVar, ...]:
        """The variables before the Harness's own."""
        return (*(model.variable for model in self.models), *self.servers)


@dataclass(frozen=True, slots=True)
class ConfigPaths:
    """Where the values of one agent stand in a runtime's configuration, below the container's `env`.

    `tools` and `skills` go by their position in the agent's own lists, `headers` leads from the place of a
    tool to the headers of its server. A place is empty where a runtime has none for that value. `named` is
    the agent's name as the runtime has it.
    """

    name: str
    runtime_name: str
    description: str
    model: str
    instruction: str
    tools: tuple[str, ...]
    skills: tuple[str, ...]
    headers: str = "headers"


class Adapter(Protocol):
    """One runtime variant: a pure function from a bundle to what that runtime reads.

    FORMAT is raised when the same bundle would be written as other bytes. CREDENTIAL_PREFIX begins the names
    of the variables that carry Secrets into the headers of MCP servers; KEY_HEADERS says how the runtime's
    clients of models send the key that a variable holds.
    """

    NAME: str
    FORMAT: int
    CREDENTIAL_PREFIX: str
    KEY_HEADERS: KeyHeaders

    def adapt(self, bundle: Bundle, policy: Policy, record: CapabilityRecord) -> AdapterOutput:
        """Write the configuration of one boundary for the runtime that `record` describes."""
        ...

    def origins(self, provider: Provider) -> tuple[str, ...]:
        """What the runtime contacts for a model, which need not be the provider's own endpoint."""
        ...

    def config_paths(self, bundle: Bundle) -> Mapping[str, ConfigPaths]:
        """Where each agent's values stand in that configuration, by binding path."""
        ...

    def is_reserved_env(self, name: str) -> bool:
        """Whether a variable decides what the runtime does, so that no Harness may set it."""
        ...

    def can_express(self, requirement: Requirement) -> bool:
        """Whether the configuration has a place for what a field needs."""
        ...


def runtime_name(name: str) -> str:
    """An agent's name as a runtime takes it: an identifier, so `-` and `.` become `_`."""
    return name.replace("-", "_").replace(".", "_")


def agent_card(agent: AgentConfiguration) -> dict[str, Any]:
    """The card of a boundary's head: one gRPC interface on the actor's own loopback."""
    return {
        "name": runtime_name(agent.name),
        "description": agent.description,
        "supportedInterfaces": [
            {"url": "http://127.0.0.1:80", "protocolBinding": "GRPC", "protocolVersion": "1.0"}
        ],
        "version": "v1",
        "capabilities": {"streaming": True},
        "defaultInputModes": ["text"],
        "defaultOutputModes": ["text"],
        "skills": [],
    }


def invoke_url(tool: DedicatedTool) -> str:
    """Where the runtime itself serves a bound agent's tool, on loopback."""
    return f"{_INVOKE_ENDPOINT}/{tool.path}"


@dataclass(frozen=True, slots=True)
class NamedServer:
    """One server of a boundary; `tools` are those that any of its agents selects, each once.

    `provenance` is the first binding that asks for it.
    """

    name: str
    server: ResolvedServer | DedicatedTool
    tools: tuple[str, ...]
    provenance: Provenance


def server_name(tool: McpTool | DedicatedTool) -> str:
    """The name of a tool's server: the manifest's with `.` as `_` (facts 6.2), or the binding's."""
    name = tool.name if isinstance(tool, DedicatedTool) else tool.server.server.name
    return name.replace(".", "_")


def selected_tools(agent: AgentConfiguration) -> dict[str, tuple[str, ...]]:
    """The tools that one agent itself selects, by the name of their server."""
    found: dict[str, tuple[str, ...]] = {}
    for tool in agent.tools:
        names = (INVOKE,) if isinstance(tool, DedicatedTool) else tool.tools
        name = server_name(tool)
        found[name] = tuple(dict.fromkeys((*found.get(name, ()), *names)))
    return found


def named_servers(agent: AgentConfiguration) -> tuple[NamedServer, ...]:
    """Every server of a boundary in the order of its first binding, with the tools selected of it."""
    found: dict[str, NamedServer] = {}
    for tool in all_tools(agent):
        name = server_name(tool)
        server = tool if isinstance(tool, DedicatedTool) else tool.server
        known = found.get(name, NamedServer(name, server, (), tool.provenance))
        names = (INVOKE,) if isinstance(tool, DedicatedTool) else tool.tools
        tools = tuple(dict.fromkeys((*known.tools, *names)))
        found[name] = NamedServer(name, known.server, tools, known.provenance)
    return tuple(found.values())


def all_tools(agent: AgentConfiguration) -> Iterator[McpTool | DedicatedTool]:
    return (tool for member in agent.members() for tool in member.tools)


def skill_resource(skill: ResolvedSkill, policy: Policy) -> dict[str, Any]:
    """One skill by itself; `sha256` is the hex tree digest of its directory (DESIGN 8)."""
    return {
        "name": skill.name,
        "source": _source_entry(skill.source, policy),
        "sha256": skill.digest.removeprefix("sha256:"),
    }


def _source_entry(source: ArtifactSource, policy: Policy) -> dict[str, Any]:
    origin = source.origin
    entry: dict[str, Any]
    if isinstance(origin, OciSource):
        entry = {"oci": origin.reference}
    elif isinstance(origin, GitSource):
        entry = {"git": {"url": origin.url, "commit": origin.commit}}
    else:
        object_ = {
            "endpoint": s3_endpoint(origin, policy.s3_endpoint, policy.s3_region),
            "bucket": origin.bucket,
            "key": origin.key,
            "versionId": origin.version_id,
        }
        if region := origin.region or policy.s3_region:
            object_["region"] = region
        entry = {"s3": object_}
    if source.path:
        entry["path"] = source.path
    return entry


def document_variables(bundle: Bundle, documents: Mapping[str, Mapping[str, Any]]) -> tuple[EnvVar, ...]:
    """The documents by the names of their variables, each from the field that takes most of it."""
    texts = {name: compact_json(value) for name, value in documents.items()}
    fits = all(len(text) <= _SAFE_DOCUMENT_LENGTH for text in texts.values())
    longest = prompt_field(bundle.agent) if fits else largest_field(bundle)
    origins = {CARD_VARIABLE: description_field(bundle.agent)}
    return tuple(EnvVar(name, text, origins.get(name, longest)) for name, text in texts.items())


def largest_field(bundle: Bundle) -> Provenance:
    """The field that takes most bytes of a boundary's configuration."""
    texts = [text for member in bundle.agent.members() for text in _agent_strings(member)]
    if bundle.harness.variant is not Variant.CLAUDE:  # which has them in a variable of their own
        texts += (text for member in bundle.agent.members() for text in _model_headers(member.provider.model))
    return max(texts, key=lambda text: len(compact_json(text[0]).encode()))[1]


def prompt_field(agent: AgentConfiguration) -> Provenance:
    """The field that holds an agent's system prompt, or the key of the ConfigMap that does."""
    inline = not isinstance(agent.template.system_prompt, ConfigMapKeyRef)
    prompt = ("spec", "systemPrompt") if inline else ("spec", "systemPromptFrom", "key")
    return Provenance(agent.template.document, prompt)


def description_field(agent: AgentConfiguration) -> Provenance:
    """The field that describes an agent: its binding's, or the template's at the pair's root."""
    return Provenance(agent.provenance.document, (*agent.provenance.field, "description"))


def _agent_strings(agent: AgentConfiguration) -> Iterator[tuple[str, Provenance]]:
    model = agent.provider.model
    yield agent.instruction, prompt_field(agent)
    yield agent.description, description_field(agent)
    yield model.model, Provenance(model.document, ("spec", "model"))
    for tool in agent.tools:
        if isinstance(tool, McpTool):
            yield from _server_strings(tool)


def _server_strings(tool: McpTool) -> Iterator[tuple[str, Provenance]]:
    origin, server = tool.provenance, tool.server.server
    for index, name in enumerate(tool.tools):
        yield name, Provenance(origin.document, (*origin.field, "tools", index))
    yield server.url, Provenance(server.document, ("spec", "url"))
    for index, (_, value) in enumerate(tool.server.headers):
        if isinstance(value, str):
            yield value, Provenance(server.document, ("spec", "headersFrom", index))


def _model_headers(model: ModelConfig) -> Iterator[tuple[str, Provenance]]:
    for name, value in (model.spec.get("defaultHeaders") or {}).items():
        yield value, Provenance(model.document, ("spec", "defaultHeaders", name))
