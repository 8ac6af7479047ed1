"""Compile the agents and PlatformAgents that parsed manifests define. The caller supplies all I/O.

`prepare` validates the documents, matches templates with Harnesses, resolves their references and builds an
ActorTemplate for each sandbox. These steps are in `manifests`, `tree`, `resolve` and `targets`.
PlatformAgents and their plugins are compiled separately, in `agentplugin`.
"""

from __future__ import annotations

import dataclasses
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from kagent_render.common.diagnostics.model import (
    Diagnostic,
    ObjectRef,
    PairRef,
    Severity,
    deduplicate,
    escalate_warnings,
)
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.common.values import value_class
from kagent_render.compiler.adapters import get_adapter
from kagent_render.compiler.agentplugin.model import PlatformAgents, ResolvedImages, has_platform_agents
from kagent_render.compiler.assemble import assemble_bundle
from kagent_render.compiler.capabilities import CapabilityRecord, choose_record
from kagent_render.compiler.credentials import policy_headers
from kagent_render.compiler.env import Provenance
from kagent_render.compiler.lock.inputs import Boundaries, CompiledPair, DigestedIndex, digest_specs
from kagent_render.compiler.mistakes import find_mistakes
from kagent_render.compiler.policy import Policy
from kagent_render.compiler.preview import add_installed_objects, replace_stock_runtimes, use_localhost
from kagent_render.compiler.providers import Provider
from kagent_render.compiler.records import RecordSet, check_records_used
from kagent_render.compiler.resolve import Resolution, ResolvedTemplate, resolve_root, resolve_template
from kagent_render.compiler.settings import (
    build_policy,
    check_config,
    check_harness,
    effective_image,
    effective_snapshot_location,
    effective_worker_pool,
    qualify_service_names,
)
from kagent_render.compiler.sharing import add_shared_objects
from kagent_render.compiler.skills import artifact_fields
from kagent_render.compiler.stand_ins import add_stand_ins
from kagent_render.compiler.targets.base import ActorTemplate, Manifest
from kagent_render.compiler.targets.boundary import CompiledBoundary, compile_boundary, container_command
from kagent_render.compiler.targets.registry import get_substrate_target, get_target
from kagent_render.compiler.tree.attachment import PairGraph, resolve_pairs
from kagent_render.compiler.tree.tree import AgentNode, AgentTree
from kagent_render.compiler.usage import (
    collect_templates,
    find_invalid_harnesses,
    find_invalid_templates,
)
from kagent_render.compiler.v0.agents import FindService, compile_v0_agents
from kagent_render.compiler.v0.model import V0Agent
from kagent_render.compiler.v0.preview import add_templates
from kagent_render.manifests.config import EntryPoint, RenderConfig
from kagent_render.manifests.credentials import find_key, is_opaque_key
from kagent_render.manifests.decoding import (
    DecodedDocument,
    decode_document,
    decode_documents,
    decode_for_controller,
)
from kagent_render.manifests.external import STAND_IN_PATH, is_stand_in
from kagent_render.manifests.hub import AgentTemplate, ArtifactSource, Harness, SecretKeyRef, Variant
from kagent_render.manifests.index import ObjectIndex
from kagent_render.manifests.paths import has_valid_path
from kagent_render.manifests.toolpins import NO_PINS, ToolPins
from kagent_render.manifests.v0 import FIRST_VERSION

if TYPE_CHECKING:
    from kagent_render.compiler.skills import Packages


Fetch = Callable[[Sequence[ArtifactSource]], "Packages"]
Resolve = Callable[[Sequence[str]], ResolvedImages]
Diagnose = Callable[[CompiledPair, DigestedIndex], list[Diagnostic]]


@value_class
class PairOutcome:
    """The result of compiling one agent.

    Attributes:
        compiled: The compiled agent, or None if it has errors.
        blocked: True if the agent depends on an invalid document.
        attempted: The compiler's output even if it has errors, or None if compilation could not start.
    """

    pair: PairRef
    graph: PairGraph
    compiled: CompiledPair | None
    diagnostics: tuple[Diagnostic, ...]
    blocked: bool
    attempted: CompiledPair | None = None


@value_class
class Preparation:
    """The compiled agents and PlatformAgents of a project.

    Diagnostics about PlatformAgents and their plugins are in `platform_agents`. All others are in
    `diagnostics`.
    """

    documents: tuple[Document, ...]
    digested: DigestedIndex
    policy: Policy
    pairs: tuple[PairOutcome, ...]
    diagnostics: tuple[Diagnostic, ...]
    records: RecordSet
    platform_agents: PlatformAgents
    entrypoints: tuple[EntryPoint, ...] = ()
    v0_agents: tuple[V0Agent, ...] = ()
    packages: Packages = dataclasses.field(default_factory=dict)

    @property
    def inventory(self) -> ObjectIndex:
        """The Harnesses, AgentTemplates and other objects that were parsed from the manifests."""
        return self.digested.inventory

    @property
    def outcomes(self) -> tuple[PairOutcome | V0Agent, ...]:
        """The result of compiling each agent, with the kagent 0.x agents last."""
        return (*self.pairs, *self.v0_agents)

    @property
    def failed(self) -> bool:
        """True if an error prevents writing the project without `--keep-going`."""
        return any(diagnostic.is_error for diagnostic in (*self.diagnostics, *self.platform_agents.errors))

    @property
    def all_diagnostics(self) -> list[Diagnostic]:
        """The diagnostics of documents, agents, PlatformAgents and plugins."""
        return deduplicate(
            [*self.diagnostics, *self.platform_agents.errors, *self.platform_agents.diagnostics]
        )


def prepare(
    documents: Sequence[Document],
    config: RenderConfig,
    records: RecordSet,
    fetch: Fetch,
    resolve: Resolve,
    *,
    pins: ToolPins = NO_PINS,
    find_service: FindService = lambda *_: None,
    adapt: Callable[[ObjectIndex], ObjectIndex] | None = None,
    strict: bool = False,
    incomplete: bool = False,
    decode_one: Callable[[Document], DecodedDocument] = decode_document,
    diagnose: Diagnose = lambda compiled, _: compiled.diagnostics,
) -> Preparation:
    """Compile every agent and PlatformAgent that the documents define.

    Args:
        documents: The parsed manifests of one project.
        config: The configuration of the project.
        records: The features that each runtime supports, to check the agents against.
        fetch: Returns the content of artifacts.
        resolve: Resolves the image references of plugins.
        pins: The reviewed tool definitions of the project's MCP servers.
        find_service: Looks up a Service that a kagent 0.x agent uses.
        adapt: Changes the validated objects before they are compiled, to prepare a local run.
        strict: Treat warnings as errors.
        incomplete: True if some source files were unreadable, so that plugins may be missing.
        decode_one: Validates one document. Callers can pass a caching version.
        diagnose: Returns the diagnostics of an agent's sandboxes. Callers can pass a caching version.
    """
    for_controller = config.locks_only or config.replaces_runtimes
    if for_controller:
        decode_one = partial(decode_for_controller, decode_one)
    decoded, diagnostics = decode_documents(documents, decode_one)
    v0_agents: tuple[V0Agent, ...] = ()
    if for_controller:
        decoded, refused = add_shared_objects(decoded)
        diagnostics += refused
        v0_agents = tuple(compile_v0_agents(documents, pins, find_service, strict=strict))
        diagnostics = [diagnostic for diagnostic in diagnostics if not _is_about_v0_support(diagnostic)]
    if config.replaces_runtimes:
        decoded, omitted = add_templates(decoded, v0_agents)
        decoded, assumed = add_installed_objects(decoded)
        diagnostics, v0_agents = [*diagnostics, *omitted, *assumed], ()
    if config.preview:
        decoded, renamed = use_localhost(decoded)
        diagnostics += renamed
    if config.replaces_runtimes:
        decoded, omitted = replace_stock_runtimes(decoded)
        diagnostics += omitted
    policy = build_policy(config)
    decoded = qualify_service_names(adapt(decoded) if adapt else decoded, policy)
    if config.replaces_runtimes:  # `run --mcp` can supply a server that only the cluster has.
        decoded = dataclasses.replace(decoded, mcp_servers=add_stand_ins(decoded)[0].mcp_servers)
    if config.locks_only:
        decoded, missing = add_stand_ins(decoded)
        diagnostics += missing
    digested, errors = digest_specs(dataclasses.replace(decoded, tool_pins=pins.by_server))
    inventory = digested.inventory
    graphs = resolve_pairs(
        inventory, find_invalid_templates(documents, inventory), find_invalid_harnesses(documents, inventory)
    )
    diagnostics += [*errors, *records.errors, *pins.errors]
    servers = {
        *(server.identity for server in inventory.mcp_servers.values()),
        *(key[1:] for key in inventory.broken),
    }
    diagnostics += find_mistakes(inventory, config, is_preview=adapt is not None)
    diagnostics += pins.check_used(servers.union(*(agent.pinned_servers for agent in v0_agents)))
    diagnostics += check_records_used(records, inventory.harnesses.values(), documents, policy)
    diagnostics += _check_required_settings(graphs, inventory, config, policy)
    diagnostics = escalate_warnings(diagnostics, strict=strict)
    platform_agents, diagnostics = _prepare_platform_agents(
        documents, inventory, config, resolve, diagnostics, strict=strict, incomplete=incomplete
    )
    templates = collect_templates(graphs)
    packages = fetch(list(dict.fromkeys(_artifact_sources(templates.values()))))
    resolutions = _resolve_templates(templates, digested, packages)
    context = CompileContext(digested, policy, records.known, config.retention.protect, strict, diagnose)
    pairs = tuple(
        compile_pair(graph, resolutions[graph.candidate.pair.namespace], context)
        for graph in _mark_blocked(graphs, resolutions, config, diagnostics, block_all=bool(records.errors))
    )
    outcomes: tuple[PairOutcome | V0Agent, ...] = (*pairs, *v0_agents)
    combined = deduplicate(
        [*diagnostics, *(diagnostic for outcome in outcomes for diagnostic in outcome.diagnostics)]
    )
    return Preparation(
        tuple(documents),
        digested,
        policy,
        pairs,
        tuple(combined),
        records,
        platform_agents,
        v0_agents=v0_agents,
        packages=packages,
    )


def _is_about_v0_support(diagnostic: Diagnostic) -> bool:
    """Return whether a diagnostic only says that a kagent 0.x object is unsupported or not compiled."""
    is_first_version = diagnostic.object is not None and diagnostic.object.api_version == FIRST_VERSION
    return diagnostic.reason is Reason.AGENT_NOT_COMPILED or (
        diagnostic.reason is Reason.UNSUPPORTED_VERSION and is_first_version and not diagnostic.is_error
    )


def _prepare_platform_agents(
    documents: Sequence[Document],
    inventory: ObjectIndex,
    config: RenderConfig,
    resolve: Resolve,
    diagnostics: Sequence[Diagnostic],
    *,
    strict: bool,
    incomplete: bool,
) -> tuple[PlatformAgents, list[Diagnostic]]:
    """Compile the PlatformAgents and their AgentPlugins.

    Return the compiled agents and the remaining `diagnostics`. If an AgentPlugin passed schema validation,
    its diagnostics move from that list to the compiled agents. There they are still reported, but do not stop
    the project's output from being written.
    """
    if not has_platform_agents(inventory):
        return PlatformAgents(), list(diagnostics)
    # Imported here because most roots have no PlatformAgents.
    from kagent_render.compiler.agentplugin.compile import compile_platform_agents

    valid = {plugin.ref for plugin in inventory.agent_plugins.values()}
    plugin_findings = [diagnostic for diagnostic in diagnostics if diagnostic.object in valid]
    invalid = {diagnostic.object for diagnostic in diagnostics if diagnostic.is_error}
    compiled = compile_platform_agents(
        documents,
        inventory,
        config.kube_version,
        resolve,
        invalid,
        strict=strict,
        unreadable_sources=incomplete,
        init_containers=config.plugin_init_containers,
    )
    compiled = dataclasses.replace(compiled, diagnostics=(*plugin_findings, *compiled.diagnostics))
    return compiled, [diagnostic for diagnostic in diagnostics if diagnostic.object not in valid]


def _artifact_sources(templates: Iterable[AgentTemplate]) -> Iterator[ArtifactSource]:
    return (source for template in templates for _, source in artifact_fields(template))


def _resolve_templates(
    templates: Mapping[tuple[str, str], AgentTemplate],
    digested: DigestedIndex,
    packages: Packages,
) -> defaultdict[str, dict[str, Resolution]]:
    """Look up the model, prompt, tools and skills of each AgentTemplate, by namespace, then name."""
    resolutions: defaultdict[str, dict[str, Resolution]] = defaultdict(dict)
    providers: dict[ObjectRef, Provider] = {}
    for (namespace, name), template in templates.items():
        resolutions[namespace][name] = resolve_template(
            template, digested.inventory, digested.digests.by_ref, packages, providers
        )
    return resolutions


def _check_required_settings(
    graphs: Sequence[PairGraph], inventory: ObjectIndex, config: RenderConfig, policy: Policy
) -> list[Diagnostic]:
    used = (graph.candidate.harness for graph in graphs)
    harnesses = {harness.ref: harness for harness in used if harness and not is_stand_in(harness.document)}
    errors = list(check_config(config)) if inventory.harnesses else []
    return [
        *errors,
        *(diagnostic for harness in harnesses.values() for diagnostic in check_harness(harness, policy)),
    ]


def _mark_blocked(
    graphs: Sequence[PairGraph],
    resolutions: Mapping[str, Mapping[str, Resolution]],
    config: RenderConfig,
    diagnostics: Sequence[Diagnostic],
    *,
    block_all: bool,
) -> Iterator[PairGraph]:
    """Yield each agent's tree of sub-agents, marked `blocked` if it depends on an object with an error.

    Blocked agents are not compiled. The caller sets `block_all` to block every agent if a file in
    `spec.capabilities` could not be loaded.
    """
    invalid = {diagnostic.object for diagnostic in diagnostics if diagnostic.is_error}
    for graph in graphs:
        needed = _dependencies(graph, resolutions[graph.candidate.pair.namespace], config) if invalid else ()
        blocked = block_all or any(ref in invalid for ref in needed)
        yield dataclasses.replace(graph, blocked=True) if blocked else graph


def _dependencies(
    graph: PairGraph, resolutions: Mapping[str, Resolution], config: RenderConfig
) -> Iterator[ObjectRef]:
    """Yield an agent's RenderConfig, Harness and AgentTemplates, and the objects that the templates use.

    If a template's references could not be resolved, only the template itself is yielded.
    """
    yield config.document.ref
    if graph.candidate.harness is not None:
        yield graph.candidate.harness.ref
    for node in graph.tree.nodes if graph.tree is not None else ():
        yield node.owner.ref
        yield node.template.ref
        resolved = resolutions[node.template.key].resolved
        yield from (used.ref for used in (resolved.inputs if resolved is not None else ()))


@value_class
class CompileContext:
    """The inputs that all agents of a project share."""

    digested: DigestedIndex
    policy: Policy
    records: Sequence[CapabilityRecord]
    protect: bool
    strict: bool
    diagnose: Diagnose


def compile_pair(
    graph: PairGraph, resolutions: Mapping[str, Resolution], context: CompileContext
) -> PairOutcome:
    """Compile an agent into one ActorTemplate per sandbox, collecting any diagnostics.

    `resolutions` maps each template's `key` to its resolved model, prompt, tools and skills.
    """
    pair, harness = graph.candidate.pair, graph.candidate.harness
    names = {node.template.key for node in graph.tree.nodes} if graph.tree else set()
    used = {name: resolutions[name] for name in sorted(names)}
    if (agent := graph.candidate.agent) and (root := graph.candidate.template):
        used[root.key] = resolve_root(
            used[root.key], root, agent, context.digested.inventory, context.digested.digests.by_ref
        )
    diagnostics = [
        *graph.diagnostics,
        *(diagnostic for resolution in used.values() for diagnostic in resolution.diagnostics),
    ]
    blocked = graph.blocked or any(resolution.blocked for resolution in used.values())
    if harness is not None and graph.candidate.template is not None:
        diagnostics += _check_directory_name(pair, harness)
    missing_models = list(_check_models(graph))
    diagnostics += missing_models
    compiled = None
    if harness is not None and graph.is_valid and not blocked and not missing_models:
        resolved = {name: found for name in names if (found := used[name].resolved) is not None}
        if len(resolved) == len(names):
            compiled = _build_pair(graph, harness, resolved, context)
            diagnostics += context.diagnose(compiled, context.digested)
    reported = tuple(
        diagnostic.with_pair(pair) for diagnostic in escalate_warnings(diagnostics, strict=context.strict)
    )
    failed = blocked or any(diagnostic.is_error for diagnostic in reported)
    return PairOutcome(pair, graph, None if failed else compiled, reported, blocked, compiled)


def _check_models(graph: PairGraph) -> Iterator[Diagnostic]:
    """Report templates without a ModelConfig, which only a `byo` Harness can run."""
    harness = graph.candidate.harness
    if graph.tree is None or harness is None or harness.variant is Variant.BYO:
        return
    for node in graph.tree.nodes:
        if node.template.model_config is None and not is_stand_in(node.template.document):
            yield node.template.document.diagnostic(
                Reason.MODEL_CONFIG_NOT_FOUND,
                ("spec", "modelConfig"),
                f"`modelConfig` is required, because {harness.title} uses the `{harness.variant}` runtime",
                hint="set `modelConfig.name`; only a `byo` Harness runs without a model",
            )


def _check_directory_name(pair: PairRef, harness: Harness) -> Iterator[Diagnostic]:
    if not has_valid_path(pair):
        yield harness.document.diagnostic(
            Reason.NAME_INVALID,
            ("metadata", "name"),
            f"the Harness name `{pair.harness}` collides with a reserved name in the output directory",
            hint="rename the Harness",
        )


def _build_pair(
    graph: PairGraph, harness: Harness, resolved: Mapping[str, ResolvedTemplate], context: CompileContext
) -> CompiledPair:
    assert graph.tree is not None
    pair, policy = graph.candidate.pair, context.policy
    record = choose_record(
        context.records, get_adapter(harness.variant).NAME, effective_image(harness, policy)
    )
    assert record is not None, "every adapter must have a default capability record"
    run = partial(_compile_boundaries, graph, harness, resolved, record, context)
    digests = context.digested.digests.by_ref
    return CompiledPair(pair, policy.target, harness, graph.tree.nodes, resolved, record, digests, run)


def _compile_boundaries(
    graph: PairGraph,
    harness: Harness,
    resolved: Mapping[str, ResolvedTemplate],
    record: CapabilityRecord,
    context: CompileContext,
) -> tuple[Boundaries, list[Diagnostic]]:
    """Configure each sandbox's runtime. Any input read here must also be part of the `CompileCache` key."""
    assert graph.tree is not None
    pair, policy = graph.candidate.pair, context.policy
    image = effective_image(harness, policy)
    target = get_target(policy.target)
    substrate = None if policy.stock_runtimes else get_substrate_target(policy.target)
    diagnostics = list(substrate.check_names(graph.tree.root.owner, harness)) if substrate else []
    boundaries = []
    for head, *_ in graph.boundaries:
        binding = _find_binding(head, graph.tree)
        bundle = assemble_bundle(pair, head, harness, image, resolved, policy, record.runtime_name, binding)
        compiled, boundary_diagnostics = compile_boundary(bundle, record, policy)
        diagnostics += boundary_diagnostics
        diagnostics += target.check_environment(compiled.env, compiled.adapter.documents)
        diagnostics += _check_secrets(compiled, context.digested.inventory)
        manifest = None
        if substrate is not None:
            actor = _build_actor_template(compiled, policy)
            manifest = Manifest(partial(substrate.build_manifest, actor, protect=context.protect))
        boundaries.append((compiled, manifest))
    return tuple(boundaries), [
        # A stand-in is empty, so its problems say nothing about the cluster's object.
        problem
        for problem in diagnostics
        if not problem.source or problem.source.path != STAND_IN_PATH
    ]


def _find_binding(head: AgentNode, tree: AgentTree) -> Provenance | None:
    """Locate the `spec.tools` entry that binds the sub-agent `head` to its parent, for diagnostics.

    Return None if `head` is not a sub-agent.
    """
    if head.parent is None or head.tool is None:
        return None
    parent = next(node for node in tree.nodes if node.path == head.parent)
    return Provenance(parent.template.document, ("spec", "tools", head.tool, "agent"))


def _build_actor_template(compiled: CompiledBoundary, policy: Policy) -> ActorTemplate:
    bundle = compiled.bundle
    # Only this engine is known to work after its memory is restored. See docs/reference/targets.md.
    is_restorable = bundle.on_kagent_runtime and bundle.harness.variant in (Variant.PYTHON, Variant.KAGENT)
    return ActorTemplate(
        namespace=bundle.namespace,
        harness=bundle.harness.name,
        template=bundle.root_template,
        path=bundle.path,
        image=bundle.image,
        env=compiled.env,
        pause_image=policy.pause_image or "",
        worker_pool=effective_worker_pool(bundle.harness, policy),
        snapshot_location=effective_snapshot_location(bundle.harness, policy),
        command=container_command(bundle),
        args=bundle.harness.args,
        worker_pool_namespace=policy.worker_pool_namespace or bundle.namespace,
        cpu_millicores=policy.cpu_millicores,
        memory_bytes=policy.memory_bytes,
        snapshot_memory=policy.snapshots == "memory" if policy.snapshots else is_restorable,
        probe_timeout=policy.probe_timeout,
    )


def _check_secrets(compiled: CompiledBoundary, inventory: ObjectIndex) -> Iterator[Diagnostic]:
    """Report referenced Secrets that are defined twice in the repository or lack the referenced key."""
    namespace = compiled.bundle.namespace
    in_env = ((variable.value, variable.origin) for variable in compiled.env)
    in_policies = ((header.secret, header.origin) for header in policy_headers(compiled.bundle))
    for value, origin in (*in_env, *in_policies):
        if not isinstance(value, SecretKeyRef) or origin is None:
            continue
        yield from inventory.deferred_errors.get(("Secret", namespace, value.name), ())
        secret = inventory.secrets.get((namespace, value.name))
        if secret is not None and secret.keys and value.key not in secret.keys and not value.optional:
            if find_key(value.key) or is_opaque_key(value.key):
                continue  # The lock is rejected, with an error that does not show the value.
            yield origin.diagnostic(
                Reason.CREDENTIAL_KEYS_UNKNOWN,
                f"Secret `{value.name}` in the repository has no key `{value.key}`",
                hint=f"use one of its keys, or add `{value.key}` to its manifest",
                severity=Severity.WARNING,
            )
