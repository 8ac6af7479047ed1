"""Summarize a project's agents, runtimes and dependencies for the `graph` command.

Every output format is drawn from an Overview. It includes agents that failed to compile.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from kagent_render.common.diagnostics.model import Diagnostic, PairRef, PlatformAgentRef
from kagent_render.common.diagnostics.redaction import redact_url
from kagent_render.compiler.agentplugin.model import AgentOutcome, CompiledAgent
from kagent_render.compiler.lock.inputs import CompiledPair
from kagent_render.compiler.output.layout import Owner
from kagent_render.compiler.prepare import PairOutcome, Preparation
from kagent_render.compiler.providers import Provider
from kagent_render.compiler.resolve import ResolvedTemplate
from kagent_render.compiler.settings import effective_image, needs_pause_image
from kagent_render.compiler.v0.lock import pin_skills
from kagent_render.compiler.v0.model import Member, V0Agent
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.hub import (
    Agent,
    AgentPlugin,
    AgentTemplate,
    ArtifactSource,
    ConfigMapKeyRef,
    GitSource,
    Harness,
    Isolation,
    McpBinding,
    ModelConfig,
    OciSource,
    Origin,
    SecretKeyRef,
)
from kagent_render.manifests.inventory import Inventory
from kagent_render.manifests.objects import get_list
from kagent_render.manifests.source_identity import parse_safe_identity
from kagent_render.pipeline.status import derive_conditions

ALL_TOOLS = "all tools"
"""Shown in place of tool names for a binding that selects every tool of an MCP server."""

Marked = frozenset[tuple[str, str]]
"""The diagram nodes to highlight, as (agent, sub-agent path like `a/b`) or (PlatformAgent, plugin name)."""


@dataclass(frozen=True, slots=True)
class Dependency:
    """An object, artifact or image that an agent, Harness or plugin uses.

    Attributes:
        kind: A Kubernetes kind, `Artifact` or `Image`.
        details: The selected tools, skills or model.
        keys: The ConfigMap or Secret keys that are read, or None if they are unknown.
        through: For an indirect dependency, the `KIND/NAME` of the object that references it.
        path: The source file, or None if the repository has no manifest for it.
        aliases: Other names by which an artifact or image can be queried.
    """

    kind: str
    name: str
    details: tuple[str, ...] = ()
    keys: tuple[str, ...] | None = ()
    through: str = ""
    path: str | None = None
    aliases: tuple[str, ...] = ()

    @property
    def label(self) -> str:
        """The dependency as `KIND/NAME`."""
        return f"{self.kind}/{self.name}"

    def resolve_namespace(self, namespace: str) -> str:
        """Return `namespace` for a Kubernetes object, or an empty string for an artifact or image."""
        return "" if self.kind in ("Artifact", "Image") else namespace


@dataclass(frozen=True, slots=True)
class AgentView:
    """An agent or sub-agent, as shown by `kagent-render graph`.

    `path` identifies a sub-agent, as in `reviewer/critic`. `parent` is the parent's path, and `boundary` is
    the path of the top agent in the same sandbox. `template_kind` is `Agent` for an inline template.
    """

    path: str
    name: str
    template: str
    isolation: Isolation
    parent: str | None
    boundary: str
    source: str
    uses: tuple[Dependency, ...]
    template_kind: str = "AgentTemplate"


@dataclass(frozen=True, slots=True)
class RuntimeView:
    """One sandbox of an agent, as shown by `kagent-render graph`.

    `bindings` describes the request headers to which the egress gateway adds credentials. If the agent failed
    to compile, the only field set is `path`, which names the sandbox's top agent.
    """

    path: str
    actor_template: str = ""
    egress: tuple[str, ...] = ()
    bindings: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class HarnessView:
    """An agent's Harness. `variant`, its type of runtime, is empty if the Harness is missing or invalid.

    A kagent 0.x agent has no Harness, so `name` is empty too.
    """

    name: str
    variant: str = ""
    source: str | None = None
    uses: tuple[Dependency, ...] = ()

    @property
    def label(self) -> str:
        """The Harness's name, followed by its type of runtime, such as `claude`, if that is known."""
        return f"{self.name} ({self.variant})" if self.variant else self.name


@dataclass(frozen=True, slots=True)
class PairView:
    """An agent with its sub-agents and sandboxes. If it failed to compile, `problem` is the reason code.

    `agent_source` is the file of the kagent 1.0 Agent object, if there is one.
    """

    pair: PairRef
    problem: str
    harness: HarnessView
    agents: tuple[AgentView, ...]
    runtimes: tuple[RuntimeView, ...]
    agent_source: str | None = None

    def children_of(self, path: str) -> tuple[AgentView, ...]:
        """Return the direct sub-agents of the agent at a path such as `reviewer/critic`."""
        return tuple(agent for agent in self.agents if agent.parent == path)

    def runtime(self, path: str) -> RuntimeView:
        """Return the sandbox whose top agent is at a path such as `reviewer/critic`."""
        return next((runtime for runtime in self.runtimes if runtime.path == path), RuntimeView(path))


@dataclass(frozen=True, slots=True)
class PluginView:
    """An AgentPlugin. `status` is the reason of its Ready condition, or empty if that is unknown."""

    name: str
    profile: str
    status: str
    ready: bool
    rendered: bool
    source: str
    uses: tuple[Dependency, ...]


@dataclass(frozen=True, slots=True)
class PlatformView:
    """A PlatformAgent and its plugins, sorted by name."""

    agent: PlatformAgentRef
    problem: str
    source: str | None
    plugins: tuple[PluginView, ...]


@dataclass(frozen=True, slots=True)
class DeclaredObject:
    """An object that is defined in the repository, whether or not it is used."""

    namespace: str
    kind: str
    name: str
    path: str


@dataclass(frozen=True, slots=True)
class Overview:
    """The agents and PlatformAgents of one project.

    Attributes:
        config: The path of the RenderConfig.
        settings: Dependencies of the RenderConfig, such as the pause image.
        objects: Every object defined in the project.
        root: The project's display name. It is set only when several projects are drawn together.
        marked: The agents and plugins to highlight.
        names: The display name of each agent and PlatformAgent.
    """

    pairs: tuple[PairView, ...] = ()
    platform_agents: tuple[PlatformView, ...] = ()
    config: str = ""
    settings: tuple[Dependency, ...] = ()
    objects: tuple[DeclaredObject, ...] = ()
    root: str = ""
    marked: Marked = frozenset()
    names: Mapping[Owner, str] = field(default_factory=dict)

    def display_name(self, view: PairView | PlatformView) -> str:
        """Return an agent's or PlatformAgent's name, prefixed with its project if several are drawn."""
        owner = view.pair if isinstance(view, PairView) else view.agent
        name = self.names.get(owner, str(owner))
        return f"{self.root}: {name}" if self.root else name


def build_overview(preparation: Preparation, config: RenderConfig, names: Mapping[Owner, str]) -> Overview:
    """Build the overview of the agents in `names`, which maps each agent to its display name."""
    return Overview(
        tuple(
            _v0_view(outcome) if isinstance(outcome, V0Agent) else _pair_view(outcome, preparation)
            for outcome in preparation.outcomes
            if outcome.pair in names
        ),
        tuple(
            _platform_view(outcome, preparation)
            for outcome in preparation.platform_agents.outcomes
            if outcome.ref in names
        ),
        config.document.path,
        tuple(image_dependency(_pause_image(config))),
        tuple(_declared_objects(preparation.inventory)),
        names=names,
    )


def _pause_image(config: RenderConfig) -> str:
    return (config.substrate.pause_image or "") if needs_pause_image(config.target) else ""


def _declared_objects(inventory: Inventory) -> Iterator[DeclaredObject]:
    groups = (
        inventory.agents,
        inventory.egress_policies,
        inventory.harnesses,
        inventory.templates,
        inventory.model_configs,
        inventory.mcp_servers,
        inventory.config_maps,
        inventory.platform_agents,
        inventory.agent_plugins,
    )
    for group in groups:
        for item in group.values():
            yield DeclaredObject(item.namespace, item.ref.kind, item.name, item.document.path)
    for secret in inventory.secrets.values():
        # An ExternalSecret or SealedSecret can also be queried as the Secret that it creates.
        for kind in dict.fromkeys(("Secret", secret.ref.kind)):
            yield DeclaredObject(secret.namespace, kind, secret.name, secret.document.path)


def _pair_view(outcome: PairOutcome, preparation: Preparation) -> PairView:
    compiled = outcome.compiled or outcome.attempted
    resolved = compiled.resolved if compiled is not None else {}
    nodes = outcome.graph.tree.nodes if outcome.graph.tree is not None else ()
    return PairView(
        outcome.pair,
        "" if outcome.compiled is not None else _failure_reason(outcome.diagnostics, blocked=outcome.blocked),
        _harness_view(outcome, preparation),
        tuple(
            AgentView(
                node.path,
                node.name,
                node.template.name,
                node.isolation,
                node.parent,
                node.boundary,
                node.template.document.path,
                template_dependencies(node.template, preparation.inventory, resolved.get(node.template.key))
                + _merge_duplicates(_policy_dependencies(node.agent, preparation.inventory)),
                node.template.ref.kind,
            )
            for node in nodes
        ),
        _runtime_views(outcome, compiled),
        agent.document.path if (agent := outcome.graph.candidate.agent) else None,
    )


def _v0_view(agent: V0Agent) -> PairView:
    return PairView(
        agent.pair,
        "" if agent.compiled else _failure_reason(agent.diagnostics, blocked=False),
        HarnessView(""),
        tuple(
            AgentView(
                member.path,
                member.path.rpartition("/")[2] or member.name,
                member.name,
                Isolation.DEDICATED if member.path else Isolation.SHARED,
                member.path.rpartition("/")[0] if member.path else None,
                member.path,
                member.document.path if member.document else "",
                _merge_duplicates(_v0_dependencies(member)),
                member.document.ref.kind if member.document else "Agent",
            )
            for member in agent.members
        ),
        tuple(RuntimeView(member.path) for member in agent.members),
    )


def _v0_dependencies(member: Member) -> Iterator[Dependency]:
    yield from image_dependency(member.image)
    for use in (use for use in member.uses if use.referrer is member.document and "agent" not in use.tool):
        tools = tuple(get_list(use.tool, "mcpServer", "toolNames") or [ALL_TOOLS]) if use.is_server else ()
        indirect = (other for other in member.uses if other.referrer in use.definitions)
        for reference, details, through in (
            (use, tools, ""),
            *((other, (), f"{use.kind}/{use.name}") for other in indirect),
        ):
            path = reference.definitions[0].path if reference.definitions else None
            yield Dependency(reference.kind, reference.name, details, reference.keys, through, path)
    for artifact in pin_skills(member):
        if source := parse_safe_identity(dict(artifact.source)):
            yield _artifact(source, (artifact.skills[0].name,))


def _harness_view(outcome: PairOutcome, preparation: Preparation) -> HarnessView:
    harness = outcome.graph.candidate.harness
    if harness is None:
        return HarnessView(outcome.pair.harness)
    image = effective_image(harness, preparation.policy)
    uses = harness_dependencies(harness, image, preparation.inventory)
    return HarnessView(harness.name, harness.variant, harness.document.path, uses)


def _runtime_views(outcome: PairOutcome, compiled: CompiledPair | None) -> tuple[RuntimeView, ...]:
    if compiled is None:
        return tuple(RuntimeView(boundary.path) for boundary in outcome.graph.boundaries)
    return tuple(
        RuntimeView(
            boundary.bundle.path,
            manifest.name if manifest else "",
            boundary.bundle.egress,
            tuple(f"{binding.header} of {binding.hostname}" for binding in boundary.bindings),
        )
        for boundary, manifest in compiled.boundaries
    )


def _platform_view(outcome: AgentOutcome, preparation: Preparation) -> PlatformView:
    inventory, ref = preparation.inventory, outcome.ref
    agent = inventory.platform_agents.get((ref.namespace, ref.name))
    plugins = (plugin for plugin in inventory.agent_plugins.values() if _belongs_to(plugin, ref))
    problem = "" if outcome.compiled is not None else _failure_reason(outcome.errors, blocked=outcome.blocked)
    return PlatformView(
        ref,
        problem,
        agent.document.path if agent is not None else None,
        tuple(
            _plugin_view(plugin, outcome.compiled, preparation)
            for plugin in sorted(plugins, key=lambda plugin: plugin.name)
        ),
    )


def _belongs_to(plugin: AgentPlugin, ref: PlatformAgentRef) -> bool:
    return (plugin.namespace, plugin.agent) == (ref.namespace, ref.name)


def _plugin_view(plugin: AgentPlugin, compiled: CompiledAgent | None, preparation: Preparation) -> PluginView:
    statuses = compiled.statuses if compiled is not None else ()
    status = next((item for item in statuses if item.plugin == plugin), None)
    image = compiled.image_of(plugin) if compiled is not None else None
    return PluginView(
        plugin.name,
        plugin.profile or "default",
        status.reason if status is not None else "",
        status.is_ready if status is not None else False,
        compiled is not None and plugin in compiled.rendered,
        plugin.document.path,
        plugin_dependencies(plugin, image.digest if image is not None else "", preparation.inventory),
    )


def _failure_reason(diagnostics: Iterable[Diagnostic], *, blocked: bool) -> str:
    """Return the reason code for why an agent failed, taken from its first false status condition."""
    conditions = derive_conditions(diagnostics, blocked=blocked)
    return next((condition.reason for condition in conditions if not condition.status), "Blocked")


def template_dependencies(
    template: AgentTemplate, inventory: Inventory, resolved: ResolvedTemplate | None
) -> tuple[Dependency, ...]:
    """List the model, MCP servers, prompt sources and artifacts that an AgentTemplate depends on.

    `resolved` is the template with its references looked up. If it is None, the result cannot say which
    ConfigMap keys the prompt includes.
    """
    dependencies = [
        *_model_dependencies(
            template.model_config, template.namespace, inventory, resolved.provider if resolved else None
        ),
        *_server_dependencies(template, inventory),
        *_prompt_dependencies(template, inventory, resolved),
        *_artifact_dependencies(template),
    ]
    if isinstance(schema := template.output_schema, ConfigMapKeyRef):
        dependencies.append(_config_map(schema.name, schema.key, template.namespace, inventory))
    return _merge_duplicates(dependencies)


def harness_dependencies(harness: Harness, image: str, inventory: Inventory) -> tuple[Dependency, ...]:
    """List a Harness's image, the Secrets in its environment, and its models for memory and compaction."""
    secrets = (entry.credential for entry in harness.env if entry.credential is not None)
    direct = (_secret(reference, harness.namespace, inventory) for reference in secrets)
    dependencies = [*image_dependency(image), *direct]
    for settings in (harness.memory, harness.compaction):
        if settings is not None:
            dependencies += _model_dependencies(settings.model_config, harness.namespace, inventory, None)
    return _merge_duplicates(dependencies)


def plugin_dependencies(plugin: AgentPlugin, digest: str, inventory: Inventory) -> tuple[Dependency, ...]:
    """List a plugin's image, and the Secrets and ConfigMaps in its environment."""
    dependencies = list(image_dependency(plugin.image, digest))
    for variable in plugin.env:
        source = variable.source or {}
        if secret := _parse_key_ref(source.get("secretKeyRef")):
            dependencies.append(_secret(SecretKeyRef(*secret), plugin.namespace, inventory))
        if config_map := _parse_key_ref(source.get("configMapKeyRef")):
            dependencies.append(_config_map(*config_map, plugin.namespace, inventory))
    return _merge_duplicates(dependencies)


def image_dependency(reference: str, digest: str = "") -> Iterator[Dependency]:
    """Yield the dependency on an image, unless the reference is empty."""
    if reference:
        aliases = _image_aliases(reference)
        details = () if not digest or reference.endswith(digest) else (digest,)
        yield Dependency("Image", reference, details, aliases=(*aliases, *filter(None, (digest,))))


def _policy_dependencies(agent: Agent | None, inventory: Inventory) -> Iterator[Dependency]:
    if agent is None:
        return
    for name in agent.egress_policies:
        policy = inventory.egress_policies.get((agent.namespace, name))
        destinations = policy.destinations if policy else ()
        origins = tuple(destination.origin for destination in destinations)
        direct = Dependency("EgressPolicy", name, origins, path=policy.document.path if policy else None)
        yield direct
        for destination in destinations:
            if isinstance(destination.credential, SecretKeyRef):
                yield _secret(destination.credential, agent.namespace, inventory, direct.label)


def _model_dependencies(
    name: str | None, namespace: str, inventory: Inventory, provider: Provider | None
) -> Iterator[Dependency]:
    if name is None:
        return
    model = inventory.model_configs.get((namespace, name))
    if model is None:
        yield Dependency("ModelConfig", name)
        return
    direct = Dependency("ModelConfig", model.name, (model.model, model.provider), path=model.document.path)
    yield direct
    for reference in _model_secrets(model, provider):
        yield _secret(reference, model.namespace, inventory, direct.label)
    if endpoint := _parse_key_ref((model.spec.get("foundry") or {}).get("endpointFrom")):
        yield _config_map(*endpoint, model.namespace, inventory, direct.label)


def _model_secrets(model: ModelConfig, provider: Provider | None) -> Iterator[SecretKeyRef]:
    if provider is not None:
        yield from (variable.value for variable in provider.env if isinstance(variable.value, SecretKeyRef))
    elif name := model.spec.get("apiKeySecret"):
        yield SecretKeyRef(str(name), str(model.spec.get("apiKeySecretKey") or ""))
    tls = model.spec.get("tls") or {}
    if name := tls.get("caCertSecretRef"):
        yield SecretKeyRef(str(name), str(tls.get("caCertSecretKey") or ""))


def _server_dependencies(template: AgentTemplate, inventory: Inventory) -> Iterator[Dependency]:
    for binding in template.tools:
        if not isinstance(binding, McpBinding):
            continue
        key = (binding.server_kind, template.namespace, binding.server_name)
        server = inventory.mcp_servers.get(key)
        path = server.document.path if server is not None else None
        direct = Dependency(
            binding.server_kind, binding.server_name, binding.tools or (ALL_TOOLS,), path=path
        )
        yield direct
        for header in server.headers if server is not None else ():
            if isinstance(header.value, SecretKeyRef):
                yield _secret(header.value, template.namespace, inventory, direct.label)
            elif isinstance(header.value, ConfigMapKeyRef):
                reference = (header.value.name, header.value.key)
                yield _config_map(*reference, template.namespace, inventory, direct.label)
        if server is not None and server.tls is not None and server.tls.ca_cert is not None:
            yield _secret(server.tls.ca_cert, template.namespace, inventory, direct.label)


def _prompt_dependencies(
    template: AgentTemplate, inventory: Inventory, resolved: ResolvedTemplate | None
) -> Iterator[Dependency]:
    prompt = template.system_prompt
    if isinstance(prompt, ConfigMapKeyRef):
        yield _config_map(prompt.name, prompt.key, template.namespace, inventory)
    for source in template.prompt_sources or ():
        declared = _config_map(source.config_map, "", template.namespace, inventory)
        yield declared if resolved is None else replace(declared, keys=())
    for name, key in resolved.prompt.used if resolved is not None else ():
        yield _config_map(name, key, template.namespace, inventory)


def _artifact_dependencies(template: AgentTemplate) -> Iterator[Dependency]:
    for skill in template.skills:
        yield _artifact(skill.source, (skill.name,))
    for plugin in template.plugins:
        yield _artifact(plugin.source, plugin.skills)


def _artifact(source: ArtifactSource, skills: tuple[str, ...]) -> Dependency:
    name, *others = _origin_aliases(source.origin)
    location = f"{name}//{source.path}" if source.path else name
    return Dependency("Artifact", location, skills, aliases=(name, *others))


def _origin_aliases(origin: Origin) -> tuple[str, ...]:
    """Return the names by which a user can look up an artifact, starting with the most specific.

    For Git, these include `<url>@<commit>`, the URL and the commit. Credentials in the URL are hidden.
    """
    if isinstance(origin, OciSource):
        reference = origin.reference.rpartition("://")[2]
        return (reference, *_image_aliases(reference))
    if isinstance(origin, GitSource):
        url = redact_url(origin.url)
        return (f"{url}@{origin.commit}", url, url.removesuffix(".git"), origin.commit)
    location = f"s3://{origin.bucket}/{origin.key}"
    return (f"{location}?versionId={origin.version_id}", location, f"s3://{origin.bucket}")


def _image_aliases(reference: str) -> tuple[str, ...]:
    """Return shorter names for an image: its reference without the digest, its repository, its digest."""
    location, _, digest = reference.partition("@")
    directory, separator, last = location.rpartition("/")
    untagged = f"{directory}{separator}{last.partition(':')[0]}"
    return tuple(dict.fromkeys(filter(None, (location, untagged, digest))))


def _secret(reference: SecretKeyRef, namespace: str, inventory: Inventory, through: str = "") -> Dependency:
    secret = inventory.secrets.get((namespace, reference.name))
    path = secret.document.path if secret is not None else None
    return Dependency("Secret", reference.name, (), _keys(reference.key), through, path)


def _config_map(name: str, key: str, namespace: str, inventory: Inventory, through: str = "") -> Dependency:
    config_map = inventory.config_maps.get((namespace, name))
    path = config_map.document.path if config_map is not None else None
    return Dependency("ConfigMap", name, (), _keys(key), through, path)


def _keys(key: str) -> tuple[str, ...] | None:
    return (key,) if key else None


def _parse_key_ref(reference: Mapping[str, object] | None) -> tuple[str, str] | None:
    """Return (name, key) from a `secretKeyRef` or `configMapKeyRef`, or None if it has no name."""
    if not isinstance(reference, dict) or not reference.get("name"):
        return None
    return str(reference["name"]), str(reference.get("key") or "")


def _merge_duplicates(dependencies: Iterable[Dependency]) -> tuple[Dependency, ...]:
    """Merge dependencies on the same object into one that lists all the keys, tools or skills used."""
    merged: dict[tuple[str, str, str], Dependency] = {}
    for use in dependencies:
        existing = merged.setdefault((use.kind, use.name, use.through), use)
        keys = None
        if existing.keys is not None and use.keys is not None:
            keys = tuple(dict.fromkeys((*existing.keys, *use.keys)))
        details = tuple(dict.fromkeys((*existing.details, *use.details)))
        merged[use.kind, use.name, use.through] = replace(existing, details=details, keys=keys)
    return tuple(merged.values())
