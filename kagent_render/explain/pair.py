"""Trace each value in a pair's ActorTemplates to the source field or built-in rule that set it."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from kagent_render.api.credentials import format_command, looks_like_credential
from kagent_render.api.hub import ActorJwt, ConfigMapKeyRef, Harness, Inventory, McpServer, SecretKeyRef
from kagent_render.compile.adapters import get_adapter
from kagent_render.compile.adapters.base import (
    CARD_VARIABLE,
    CONFIG_VARIABLE,
    Adapter,
    ConfigPaths,
)
from kagent_render.compile.assemble import TOOLS_URL
from kagent_render.compile.bundle import AgentConfiguration, Bundle, DedicatedTool, McpTool, Requirement
from kagent_render.compile.capabilities import (
    CAPABILITY_TYPES,
    Capability,
    CapabilityRecord,
    format_capability,
)
from kagent_render.compile.credentials import (
    CredentialBinding,
    credential_scope,
    policy_headers,
    secret_headers,
)
from kagent_render.compile.egress import policy_uses
from kagent_render.compile.env import EnvVar, Provenance
from kagent_render.compile.origins import artifact_origin, parse_destination, url_origin
from kagent_render.compile.policy import Policy
from kagent_render.diagnostics.model import FieldPath, format_field
from kagent_render.explain.overview import ALL_TOOLS
from kagent_render.formats.json import compact_json
from kagent_render.lock.inputs import CompiledPair
from kagent_render.pipeline.policy import effective_snapshot_location, effective_worker_pool
from kagent_render.source.config import RenderConfig
from kagent_render.target.ate_v1alpha1 import BINDING_PATH
from kagent_render.target.ateapi_v1 import PLACEHOLDER
from kagent_render.target.base import NO_SUBSTITUTION, Manifest, Setting
from kagent_render.target.boundary import CompiledBoundary, container_command
from kagent_render.target.registry import get_substrate_target, get_target

_ENV_INDEX = re.compile(r"env\[(\d+)\]")


CREDENTIALS: Final = "credentials"
"""A special field name that selects every value that comes from a Secret."""

_FIXED_NOTE = "set by kagent-render in every ActorTemplate for this `spec.target`"
_MAX_VALUE_LENGTH = 100
_SETTINGS: Mapping[str, FieldPath] = {
    "KAGENT_URL": ("spec", "controller"),
    "KAGENT_GRPC_URL": ("spec", "controller"),
    TOOLS_URL: ("spec", "tools", "url"),
}
_HIDDEN_CREDENTIAL = "the value looks like a credential, so it is not shown"
_HIDDEN_LITERAL = "a literal, not shown"


@dataclass(frozen=True, slots=True)
class Explanation:
    """One rendered value and its origin.

    Attributes:
        boundary: The boundary's binding path, or None for a PlatformAgent.
        manifest: The ActorTemplate name, or the file name for a PlatformAgent.
        sources: The source fields that determine the value.
        note: The built-in rule that applies, if any.
        credential: Whether the value refers to a Secret or is a placeholder for one.
    """

    boundary: str | None
    manifest: str
    field: str
    value: str
    sources: tuple[Provenance, ...]
    note: str = ""
    credential: bool = False


def filter_explanations(
    explanations: Sequence[Explanation], fields: Mapping[str | None, str]
) -> list[Explanation]:
    """Select the explanations that match the field that the user asked about.

    `fields` gives that field's path for each boundary. The result covers the field and everything nested in
    it. If there is no such field, its closest parent is used, and failing that, every field whose path
    contains the requested text.
    """
    wanted = {path: field.strip().strip(".") for path, field in fields.items()}
    if CREDENTIALS in wanted.values() and (secret := [e for e in explanations if e.credential]):
        return secret
    exact = [e for e in explanations if _is_within(e.field, wanted[e.boundary])]
    enclosing = [e for e in explanations if _is_within(wanted[e.boundary], e.field)]
    longest = max((len(e.field) for e in enclosing), default=0)
    mentioned = (e for e in explanations if wanted[e.boundary].lower() in e.field.lower())
    return exact or [e for e in enclosing if len(e.field) == longest] or list(mentioned)


def _is_within(field: str, outer: str) -> bool:
    return field == outer or field.startswith((f"{outer}.", f"{outer}["))


def resolve_env_indexes(boundary: CompiledBoundary, field: str) -> str:
    """Replace an index such as `env[3]` in a field path with the variable's name, as in `env[PORT]`."""

    def name(match: re.Match[str]) -> str:
        index = int(match[1])
        return f"env[{boundary.env[index].name}]" if index < len(boundary.env) else match[0]

    return _ENV_INDEX.sub(name, field)


def explain_field(
    compiled: CompiledPair, policy: Policy, config: RenderConfig, inventory: Inventory, field: str
) -> list[Explanation]:
    """Explain the values that match a field path typed by the user, or all values if it is empty."""
    explanations = explain_pair(compiled, policy, config, inventory)
    if not field:
        return explanations
    if not get_target(compiled.target).IS_RESOURCE:
        field = field.removeprefix("spec.")  # Only Kubernetes objects have a `spec`.
    fields: dict[str | None, str] = {
        boundary.bundle.path: resolve_env_indexes(boundary, field) for boundary, _ in compiled.boundaries
    }
    return filter_explanations(explanations, fields)


def explain_pair(
    compiled: CompiledPair, policy: Policy, config: RenderConfig, inventory: Inventory
) -> list[Explanation]:
    """Explain where each of a pair's rendered values comes from, one boundary at a time."""
    explanations = (
        explanation
        for boundary, manifest in compiled.boundaries
        for explanation in _BoundaryExplainer(
            boundary, manifest, policy, config, compiled, inventory
        ).explain()
    )
    return list(dict.fromkeys(explanations))


class _BoundaryExplainer:
    """Finds the manifest field or built-in rule behind each value in one boundary's ActorTemplate."""

    def __init__(
        self,
        boundary: CompiledBoundary,
        manifest: Manifest | None,
        policy: Policy,
        config: RenderConfig,
        compiled: CompiledPair,
        inventory: Inventory,
    ) -> None:
        self._boundary = boundary
        self._bundle = boundary.bundle
        self._adapter = get_adapter(boundary.bundle.harness.variant, stock=boundary.bundle.stock)
        self._manifest = manifest
        self._target = get_target(compiled.target)
        self._policy = policy
        self._config = config
        self._compiled = compiled
        self._inventory = inventory
        self._nodes = {node.path: node for node in compiled.nodes}

    def explain(self) -> Iterator[Explanation]:
        """Explain where each value in the boundary's ActorTemplate comes from."""
        if self._manifest is not None:
            yield from self._metadata(self._manifest)
        if tools := self._boundary.adapter.builtin_tools:
            source = Provenance(self._bundle.harness.document, ("spec", self._bundle.harness.variant.value))
            yield self._entry(
                "builtinTools", ", ".join(tools), source, note="every agent on this runtime gets them"
            )
        yield from self._infrastructure(self._bundle.harness)
        for variable in self._boundary.env:
            yield self._variable(variable)
        paths = self._adapter.config_paths(self._bundle)
        for member in self._bundle.agent.members():
            yield from self._agent(member, paths[member.path])
        yield from self._egress()
        if self._target.INJECTS_CREDENTIALS:
            yield from self._bindings()
        yield from self._requirements()

    def _requirements(self) -> Iterator[Explanation]:
        """Explain each runtime feature that the boundary needs: why, and whether it is supported."""
        record = self._compiled.record
        by_name: defaultdict[str, list[Requirement]] = defaultdict(list)
        for requirement in self._bundle.requirements:
            by_name[str(requirement)].append(requirement)
        for name in sorted(by_name):
            capability = record.capability(by_name[name][0].capability)
            value = f"{format_capability(capability)} by record {record.name} {record.version}"
            yield self._entry(f"requirements[{name}]", value, *(need.provenance for need in by_name[name]))

    def _infrastructure(self, harness: Harness) -> Iterator[Explanation]:
        """Explain the images, worker pool and snapshot location, and the values hard-coded for the target."""
        policy, fields = self._policy, self._target.SETTINGS
        pool, location = ("workerPoolRef", "name"), ("snapshotPolicy", "location")
        chosen = {
            Setting.IMAGE: (self._bundle.image, ("workload", "image"), ("images", harness.variant.value)),
            Setting.WORKER_POOL: (
                effective_worker_pool(harness, policy),
                ("substrate", *pool),
                ("substrate", "workerPool"),
            ),
            Setting.SNAPSHOT_LOCATION: (
                effective_snapshot_location(harness, policy),
                ("substrate", *location),
                ("substrate", "snapshotLocation"),
            ),
        }
        if field := fields.get(Setting.PAUSE_IMAGE):
            source = Provenance(self._config.document, ("spec", "substrate", "pauseImage"))
            yield self._entry(field, policy.pause_image or "", source, untruncated=True)
        for setting, (value, harness_field, configured) in chosen.items():
            source = self._harness_or_config(harness, ("spec", *harness_field), ("spec", *configured))
            if value:
                yield self._entry(fields[setting], value, source, untruncated=True)
        yield from self._command_line(harness)
        if field := fields.get(Setting.RESOURCES):
            settings = ("spec", "substrate")
            yield self._config_entry(
                f"{field}.cpuMillicores", str(policy.cpu_millicores), (*settings, "resources", "cpu")
            )
            yield self._config_entry(
                f"{field}.memoryBytes", str(policy.memory_bytes), (*settings, "resources", "memory")
            )
            yield self._config_entry(
                f"{fields[Setting.WORKER_POOL]}[kagent.dev/worker-pool-namespace]",
                policy.worker_pool_namespace or harness.namespace,
                (*settings, "workerPoolNamespace"),
            )
        for field, value in self._target.FIXED.items():
            yield self._entry(
                field, value if isinstance(value, str) else compact_json(value), note=_FIXED_NOTE
            )

    def _command_line(self, harness: Harness) -> Iterator[Explanation]:
        command_field = self._target.SETTINGS[Setting.COMMAND]
        if not harness.command and (default := container_command(self._bundle)):
            note = "starts kagent-runtime, because the Harness sets no `workload.command`"
            yield self._entry(command_field, " ".join(default), note=note)
        for field, name, words in (
            (command_field, "command", harness.command),
            (self._target.SETTINGS.get(Setting.ARGS, command_field), "args", harness.args),
        ):
            if words:
                yield self._entry(
                    field, format_command(words), Provenance(harness.document, ("spec", "workload", name))
                )

    def _metadata(self, manifest: Manifest) -> Iterator[Explanation]:
        template = self._compiled.nodes[0].owner
        name_source = Provenance(template.document, ("metadata", "name"))
        harness_source = Provenance(self._bundle.harness.document, ("metadata", "name"))
        name_note = f"the {template.ref.kind} name, Harness name and binding path, plus a content hash"
        namespace = Provenance(template.document, ("metadata", "namespace"))
        sources = {
            "metadata.namespace": (namespace,),
            "metadata.atespace": (namespace,),
            "metadata.labels[kagent.dev/agent-template]": (name_source,),
            "metadata.labels[kagent.dev/harness]": (harness_source,),
        }
        for field, value in get_substrate_target(self._compiled.target).identity_fields(manifest.built.value):
            annotation = field.removeprefix("metadata.annotations[").rstrip("]")
            if field == "metadata.name":
                yield self._entry(field, value, name_source, harness_source, note=name_note)
            elif field in sources:
                yield self._entry(field, value, *sources[field])
            elif annotation != field:
                yield self._annotation(annotation, field, value)
            else:
                yield self._entry(
                    field, value, note=name_note if value == manifest.name[-12:] else _FIXED_NOTE
                )

    def _annotation(self, annotation: str, field: str, value: str) -> Explanation:
        if annotation == BINDING_PATH:
            return self._entry(field, value, self._identity(self._bundle.agent)[0])
        if annotation == NO_SUBSTITUTION:
            return self._entry(field, value, note="stops Flux from expanding a `${` in this ActorTemplate")
        return self._config_entry(field, value, ("spec", "retention", "protect"))

    def _harness_or_config(
        self, harness: Harness, harness_field: FieldPath, setting: FieldPath
    ) -> Provenance:
        """Return where a value was set: `harness_field` if present, else `setting` in RenderConfig."""
        value: object = harness.document.value
        for step in harness_field:
            value = value.get(step) if isinstance(value, dict) else None
        if value is not None:
            return Provenance(harness.document, harness_field)
        return Provenance(self._config.document, setting)

    def _config_entry(self, field: str, value: str, setting: FieldPath) -> Explanation:
        """Explain a value that comes from a RenderConfig field or its default."""
        configured: object = self._config.document.value
        for step in setting:
            configured = configured.get(step) if isinstance(configured, dict) else None
        if configured is None:
            return self._entry(field, value, note=f"the default of RenderConfig's {format_field(setting)}")
        return self._entry(field, value, Provenance(self._config.document, setting))

    def _variable(self, variable: EnvVar) -> Explanation:
        value = variable.value
        text = value if isinstance(value, str) else f"key {value.key} of Secret {value.name}"
        field = f"{self._target.CONTAINER}.env[{variable.name}]"
        if isinstance(value, str) and looks_like_credential(variable.name, value):
            text = _HIDDEN_CREDENTIAL
        if variable.name in _SETTINGS and variable.origin is None:
            return self._config_entry(field, text, _SETTINGS[variable.name])
        if variable.origin is None:
            from_target = variable in self._target.VARIABLES
            return self._entry(field, text, note=_FIXED_NOTE if from_target else "set for every runtime")
        if self._target.INJECTS_CREDENTIALS and not isinstance(value, str):
            note = placeholder_note(self._boundary, self._adapter, variable.name, value)
            return self._entry(field, PLACEHOLDER, variable.origin, note=note, credential=True)
        if variable.name == CARD_VARIABLE:
            return self._entry(field, text, *self._identity(self._bundle.agent))
        if variable.name == CONFIG_VARIABLE:
            # Show only the size, because the JSON may contain literal headers with credentials.
            return self._entry(
                field, f"{len(text.encode())} bytes of JSON", note="its fields are explained separately"
            )
        return self._entry(field, text, variable.origin, credential=not isinstance(value, str))

    def _agent(self, agent: AgentConfiguration, paths: ConfigPaths) -> Iterator[Explanation]:
        """Explain where an agent's settings, such as its prompt, model and tools, come from."""
        name_source, description_source = self._identity(agent)
        yield from self._container_entry(paths.name, paths.runtime_name, name_source)
        yield from self._container_entry(paths.description, agent.description, description_source)
        if provider := agent.optional_provider:
            model, chosen = provider.model_name
            yield from self._container_entry(paths.model, model, Provenance(provider.model.document, chosen))
        if output := agent.output_schema:
            path = f"env[{CONFIG_VARIABLE}].output.json_schema"
            yield from self._container_entry(path, compact_json(output.schema), output.provenance)
        yield from self._container_entry(paths.instruction, agent.instruction, *self._prompt(agent))
        for tool, path in zip(agent.tools, paths.tools, strict=True):
            yield from self._tool(tool, path, paths.headers)
        for skill, path in zip(agent.skills, paths.skills, strict=True):
            yield from self._container_entry(path, f"{skill.name}, {skill.digest}", skill.provenance)

    def _container_entry(self, path: str, value: str, *sources: Provenance) -> Iterator[Explanation]:
        if path:
            yield self._entry(f"{self._target.CONTAINER}.{path}", value, *sources)

    def _tool(self, tool: McpTool | DedicatedTool, path: str, headers: str) -> Iterator[Explanation]:
        if isinstance(tool, DedicatedTool):
            yield from self._container_entry(path, f"invokes {tool.name}", tool.provenance)
            return
        server = tool.server.server
        summary = f"{', '.join(tool.tools) or ALL_TOOLS} of {server.name}"
        if tool.require_approval:
            summary += ", with approval"
        yield from self._container_entry(path, summary, tool.provenance, server_address(server))
        last = {name: index for index, (name, _) in enumerate(tool.server.headers)}
        for name, index in last.items():
            value = tool.server.headers[index][1]
            source = Provenance(server.document, ("spec", "headersFrom", index))
            text = _HIDDEN_LITERAL if isinstance(value, str) else f"key {value.key} of Secret {value.name}"
            yield from self._container_entry(f"{path}.{headers}.{name}", text, source)

    def _identity(self, agent: AgentConfiguration) -> tuple[Provenance, Provenance]:
        """Return the manifest fields that set an agent's name and description.

        A sub-agent gets both from the binding in its parent. The root agent gets them from its own
        AgentTemplate.
        """
        node = self._nodes[agent.path]
        if node.parent is None or node.tool is None:
            document = agent.template.document
            name = Provenance(node.owner.document, ("metadata", "name"))
            return name, Provenance(document, ("spec", "description"))
        document = self._nodes[node.parent].template.document
        binding: FieldPath = ("spec", "tools", node.tool, "agent")
        return Provenance(document, (*binding, "name")), Provenance(document, (*binding, "description"))

    def _prompt(self, agent: AgentConfiguration) -> list[Provenance]:
        """Return the prompt's source field and the ConfigMap keys that it includes."""
        template = agent.template
        inline = not isinstance(template.system_prompt, ConfigMapKeyRef)
        field: FieldPath = ("spec", "systemPrompt" if inline else "systemPromptFrom")
        sources = [Provenance(template.document, field)]
        prompt = self._compiled.resolved[template.key].prompt
        for name, key in prompt.used:
            config_map = self._inventory.config_maps[template.namespace, name]
            sources.append(Provenance(config_map.document, ("data", key)))
        return sources

    def _egress(self) -> Iterator[Explanation]:
        for origin in self._bundle.egress:
            field, value = f"egress[{origin}]", origin
            if self._target.INJECTS_CREDENTIALS:
                value = _describe_egress(
                    self._boundary, credential_scope(self._bundle)(parse_destination(origin))
                )
            reasons = egress_sources(self._bundle, self._adapter, self._policy, origin)
            if sources := tuple(dict.fromkeys(reasons)):
                yield self._entry(field, value, *sources)
            else:
                yield self._config_entry(field, value, egress_setting(self._policy, origin))

    def _bindings(self) -> Iterator[Explanation]:
        """Explain each header into which the egress gateway injects a credential."""
        for binding, sources in binding_sources(self._boundary, self._adapter):
            field = f"bindings[{binding.header} of {binding.hostname}]"
            variables = (f"{self._target.CONTAINER}.env[{name}]" for name in binding.variables if name)
            note = f"replaces the placeholder in {' and '.join(variables) or 'this header'}"
            yield self._entry(field, _describe_injection(binding), *sources, note=note, credential=True)

    def _entry(
        self,
        field: str,
        value: str,
        *sources: Provenance,
        note: str = "",
        credential: bool = False,
        untruncated: bool = False,
    ) -> Explanation:
        """Build an explanation whose value fits on one line."""
        shown = value if untruncated or len(value) <= _MAX_VALUE_LENGTH else f"{value[:_MAX_VALUE_LENGTH]}…"
        text = shown.replace("\n", "⏎")
        return Explanation(
            self._bundle.path,
            self._manifest.name if self._manifest else "",
            field,
            text,
            sources,
            note,
            credential,
        )


def egress_sources(bundle: Bundle, adapter: Adapter, policy: Policy, origin: str) -> Iterator[Provenance]:
    """Yield the manifest fields that make a boundary connect to `origin`, a `scheme://host:port`."""
    for public, provider in bundle.public_model_origins():
        if public == origin:
            yield Provenance(provider.model.document, ("spec", "provider"))
    for provider in bundle.providers:
        if origin in adapter.origins(provider):
            yield Provenance(provider.model.document, ("spec", "provider"))
    yield from (use.field for use in policy_uses(bundle) if use.field and str(use.destination) == origin)
    for member in bundle.agent.members():
        for tool in member.tools:
            if not isinstance(tool, DedicatedTool) and tool.server.origin == origin:
                yield server_address(tool.server.server)
        for skill in bundle.fetched_skills(member):
            skill_origin = artifact_origin(
                skill.source.origin, policy.s3_endpoint, policy.s3_region, policy.insecure_registries
            )
            if skill_origin == origin:
                yield skill.provenance


def egress_setting(policy: Policy, origin: str) -> FieldPath:
    """Return the field of `kagent-render.yaml` that makes agents connect to the URL origin `origin`.

    Raises KeyError unless the address comes from `spec.controller` or `spec.tools.url`.
    """
    settings: dict[str | None, FieldPath] = {
        url_origin(policy.controller_url): ("spec", "controller"),
        url_origin(f"http://{policy.controller_grpc}"): ("spec", "controller"),
        url_origin(policy.tools_url): ("spec", "tools", "url"),
    }
    return settings[origin]


def server_address(server: McpServer) -> Provenance:
    """Return the field that sets a server's address: its URL, or the port of an MCPServer."""
    field: FieldPath = ("spec", "url") if "url" in server.spec else ("spec", "deployment", "port")
    return Provenance(server.document, field)


def binding_sources(
    boundary: CompiledBoundary, adapter: Adapter
) -> list[tuple[CredentialBinding, tuple[Provenance, ...]]]:
    """Return each header that the egress gateway injects, with the manifest fields that name its Secret."""
    scope = credential_scope(boundary.bundle)
    sources: dict[tuple[str, str], dict[Provenance, None]] = {}
    for use in secret_headers(boundary.bundle, adapter, _env_by_name(boundary)):
        sources.setdefault((scope(use.destination), use.header), {})[use.origin] = None
    for use in policy_headers(boundary.bundle):
        sources.setdefault((scope(use.destination), use.header), {use.origin: None})
    return [
        (binding, tuple(sources.get((binding.hostname, binding.header), ()))) for binding in boundary.bindings
    ]


def _describe_injection(binding: CredentialBinding) -> str:
    return f"{binding.prefix}{_describe_secret(binding.secret)}"


def placeholder_note(boundary: CompiledBoundary, adapter: Adapter, name: str, secret: SecretKeyRef) -> str:
    """Describe an environment variable that holds a placeholder instead of a Secret's value.

    The text names the request headers into which the egress gateway puts the real value.
    """
    uses = secret_headers(boundary.bundle, adapter, _env_by_name(boundary))
    headers = dict.fromkeys(
        f"header {use.header} of {use.destination.host}" for use in uses if use.variable == name
    )
    detail = (
        f": the egress gateway puts {_describe_secret(secret)} into {' and '.join(headers)}"
        if headers
        else ""
    )
    return f"a placeholder{detail}"


def _describe_egress(boundary: CompiledBoundary, host: str) -> str:
    headers = ", ".join(binding.header for binding in boundary.bindings if binding.hostname == host)
    return f"allowed, with {headers} injected" if headers else "allowed"


def _env_by_name(boundary: CompiledBoundary) -> dict[str, EnvVar]:
    return {variable.name: variable for variable in boundary.env}


def _describe_secret(secret: SecretKeyRef | ActorJwt) -> str:
    if isinstance(secret, ActorJwt):
        return f"an actor token for {', '.join(secret.audiences)}"
    return f"key {secret.key} of Secret {secret.name}"


@dataclass(frozen=True, slots=True)
class CapabilityNeed:
    """A runtime feature that a pair needs. `met` says whether the runtime has it, or is None if untested."""

    requirement: str
    met: bool | None


@dataclass(frozen=True, slots=True)
class CapabilityLine:
    """One row of the capability report: what the runtime supports, and what the pair needs.

    `fields` are the manifest fields that make the pair need this feature.
    """

    name: str
    capability: Capability
    needs: tuple[CapabilityNeed, ...]
    fields: tuple[Provenance, ...]

    @property
    def is_denied(self) -> bool:
        """Whether the pair needs something that the runtime does not support."""
        return any(need.met is False for need in self.needs)

    @property
    def is_unproven(self) -> bool:
        """Whether the pair needs something that the runtime has not been shown to support."""
        return any(need.met is None for need in self.needs)


def report_capabilities(compiled: CompiledPair) -> list[CapabilityLine]:
    """Compare a pair's requirements with its capability record, for every known capability."""
    requirements: defaultdict[str, list[Requirement]] = defaultdict(list)
    for boundary, _ in compiled.boundaries:
        for requirement in boundary.bundle.requirements:
            requirements[requirement.capability].append(requirement)
    return [_capability_line(name, compiled.record, requirements[name]) for name in CAPABILITY_TYPES]


def _capability_line(name: str, record: CapabilityRecord, requirements: list[Requirement]) -> CapabilityLine:
    needs = {str(need): CapabilityNeed(str(need), _is_met(need, record)) for need in requirements}
    fields = tuple(dict.fromkeys(need.provenance for need in requirements))
    return CapabilityLine(name, record.capability(name), tuple(needs.values()), fields)


def _is_met(need: Requirement, record: CapabilityRecord) -> bool | None:
    return None if record.is_unproven(need) else not record.denies(need)
