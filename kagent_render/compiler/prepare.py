"""Prepare the revision of each agent, in the six steps that the Harness and AgentTemplate proposal defines.

1. Resolve the tree of AgentTemplates, and reject cycles.
2. Resolve every prompt, plugin, tool, skill and other dependency.
3. Derive the requirements of each sandbox (boundary).
4. Compile sub-agents and MCP bindings into a runtime bundle.
5. Build an ActorTemplate for each bundle. kagent-apply later creates it in Substrate (`ensure_template`).
6. Record one prepared revision.

The functions below follow that order. Steps 3 to 6 run on demand, so that an agent whose inputs are unchanged
can come from the cache. The caller supplies all I/O.
"""

from __future__ import annotations

import dataclasses
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from kagent_render.common.diagnostics.model import (
    Diagnostic,
    ObjectRef,
    PairRef,
    Severity,
    escalate_warnings,
)
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.values import group_by, value_class
from kagent_render.compiler.adapters import get_adapter
from kagent_render.compiler.assemble import assemble_bundle
from kagent_render.compiler.boundary import CompiledBoundary, compile_boundary, container_command
from kagent_render.compiler.capabilities import CapabilityRecord, choose_record
from kagent_render.compiler.credentials import policy_headers
from kagent_render.compiler.env import Provenance
from kagent_render.compiler.lock.inputs import (
    Boundaries,
    CompiledPair,
    DigestedIndex,
    SpecDigests,
)
from kagent_render.compiler.policy import Policy
from kagent_render.compiler.providers import Provider
from kagent_render.compiler.resolve import Resolution, ResolvedTemplate, resolve_root, resolve_template
from kagent_render.compiler.settings import (
    check_config,
    check_harness,
    effective_image,
    effective_snapshot_location,
    effective_worker_pool,
)
from kagent_render.compiler.skills import Delivery, Request, Requests, choose_delivery, list_requests
from kagent_render.compiler.targets.base import ActorTemplate, Manifest
from kagent_render.compiler.targets.registry import get_substrate_target, get_target
from kagent_render.compiler.tree.attachment import PairGraph, resolve_pairs
from kagent_render.compiler.tree.tree import AgentNode, AgentTree
from kagent_render.compiler.usage import (
    collect_templates,
    find_invalid_harnesses,
    find_invalid_templates,
)
from kagent_render.compiler.validate import ValidatedProject
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.credentials import find_key, is_opaque_key
from kagent_render.manifests.external import STAND_IN_PATH, is_stand_in
from kagent_render.manifests.hub import ArtifactSource, Harness, SecretKeyRef, Variant
from kagent_render.manifests.index import ObjectIndex
from kagent_render.manifests.paths import has_valid_path

if TYPE_CHECKING:
    from kagent_render.compiler.agent import SealedLock
    from kagent_render.compiler.skills import Packages


Fetch = Callable[[Requests], "Packages"]
Diagnose = Callable[[CompiledPair, DigestedIndex], list[Diagnostic]]


@value_class
class PairOutcome:
    """The result of compiling one agent.

    Attributes:
        compiled: The compiled agent, or None if it has errors.
        blocked: True if the agent depends on an invalid document.
        attempted: The compiler's output even if it has errors, or None if compilation could not start.
        record: What its Harness can do, or None if the Harness is missing or invalid.
    """

    pair: PairRef
    graph: PairGraph
    compiled: CompiledPair | None
    diagnostics: tuple[Diagnostic, ...]
    blocked: bool
    attempted: CompiledPair | None = None
    record: CapabilityRecord | None = None


@value_class
class PreparedAgents:
    """The result of `prepare`. `diagnostics` has the problems of the project, not those of single agents."""

    pairs: tuple[PairOutcome, ...]
    requests: Requests
    packages: Packages
    diagnostics: tuple[Diagnostic, ...]


@value_class
class CompileContext:
    """The inputs that all agents of a project share."""

    digested: DigestedIndex
    policy: Policy
    records: Sequence[CapabilityRecord]
    protect: bool
    strict: bool
    diagnose: Diagnose


def prepare(project: ValidatedProject, fetch: Fetch, diagnose: Diagnose) -> PreparedAgents:
    """Prepare every agent of a project, which is an AgentTemplate together with a Harness that admits it.

    Args:
        project: The result of `validate`.
        fetch: Returns the content of skills and plugins.
        diagnose: Returns the diagnostics of an agent's sandboxes, and may take them from a cache.
    """
    inputs, digested, policy = project.inputs, project.digested, project.policy
    config, inventory = inputs.config, digested.inventory

    # Step 1: resolve each agent's complete tree of templates, and reject cycles.
    invalid_templates = find_invalid_templates(inputs.documents, inventory)
    graphs = resolve_pairs(inventory, invalid_templates, find_invalid_harnesses(inputs.documents, inventory))
    diagnostics = [*project.diagnostics, *_check_required_settings(graphs, inventory, config, policy)]
    diagnostics = escalate_warnings(diagnostics, strict=inputs.strict)

    # Step 2: resolve every prompt, plugin, tool, skill and other dependency that is not a secret.
    # The rules for a skill depend on how the runtime gets it, so each way is resolved separately.
    records, protect = inputs.records, config.retention.protect
    by_delivery = group_by(graphs, lambda graph: _find_delivery(graph, records.known, policy))
    requests = _collect_requests(by_delivery)
    packages = fetch(requests)
    resolutions = _resolve_templates(by_delivery, digested, packages)

    # Steps 3 to 5 are in `_compile_boundaries`, and step 6 is `record_revision`.
    context = CompileContext(digested, policy, records.known, protect, inputs.strict, diagnose)
    pairs = []
    for graph in _mark_blocked(graphs, resolutions, config, diagnostics, block_all=bool(records.errors)):
        pairs.append(compile_pair(graph, resolutions[graph.candidate.pair], context))
    return PreparedAgents(tuple(pairs), requests, packages, tuple(diagnostics))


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
    record = _find_record(harness, context.records, context.policy) if harness else None
    if harness and record and graph.is_valid and not blocked and not missing_models:
        resolved = {name: found for name in names if (found := used[name].resolved) is not None}
        if len(resolved) == len(names):
            compiled = _build_pair(graph, harness, record, resolved, context)
            diagnostics += context.diagnose(compiled, context.digested)
    reported = tuple(
        diagnostic.with_pair(pair) for diagnostic in escalate_warnings(diagnostics, strict=context.strict)
    )
    failed = blocked or any(diagnostic.is_error for diagnostic in reported)
    return PairOutcome(pair, graph, None if failed else compiled, reported, blocked, compiled, record)


def _build_pair(
    graph: PairGraph,
    harness: Harness,
    record: CapabilityRecord,
    resolved: Mapping[str, ResolvedTemplate],
    context: CompileContext,
) -> CompiledPair:
    assert graph.tree is not None
    pair, policy = graph.candidate.pair, context.policy
    run = partial(_compile_boundaries, graph, harness, resolved, record, context)
    digests, delivery = context.digested.digests.by_ref, choose_delivery(harness, record, policy)
    return CompiledPair(
        pair, policy.target, harness, graph.tree.nodes, resolved, record, digests, run, delivery
    )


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
        # Step 3: bundle this sandbox's agents and tools, and derive what they require of the runtime.
        binding = _find_binding(head, graph.tree)
        bundle = assemble_bundle(pair, head, harness, image, resolved, policy, record.runtime_name, binding)

        # Step 4: check those requirements, and compile the bundle into the runtime's configuration. Shared
        # sub-agents become native ones, and Dedicated sub-agents become MCP tools.
        compiled, boundary_diagnostics = compile_boundary(bundle, record, policy)
        diagnostics += boundary_diagnostics
        diagnostics += target.check_environment(compiled.env, compiled.adapter.documents)
        diagnostics += _check_secrets(compiled, context.digested.inventory)

        # Step 5: build an immutable ActorTemplate, unless kagent's controller builds its own.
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


def record_revision(compiled: CompiledPair, digests: SpecDigests, policy: Policy) -> SealedLock:
    """Step 6: record one prepared revision, as a lock that pins every input and every ActorTemplate.

    `TemplateAgent.files` in `pipeline/agents.py` calls this, unless the agent's files are cached.
    """
    # These modules are slow to import, and are not needed when every agent is cached.
    from kagent_render.compiler.lock.io import seal_with_document
    from kagent_render.compiler.lock.pin import pin_pair

    return seal_with_document(pin_pair(compiled, digests, policy))


def _find_record(harness: Harness, records: Sequence[CapabilityRecord], policy: Policy) -> CapabilityRecord:
    record = choose_record(records, get_adapter(harness.variant).NAME, effective_image(harness, policy))
    assert record is not None, "every adapter must have a default capability record"
    return record


def _find_delivery(graph: PairGraph, records: Sequence[CapabilityRecord], policy: Policy) -> Delivery:
    if (harness := graph.candidate.harness) is None:  # The agent fails, but its skills are still checked.
        return Delivery.CONTROLLER if policy.stock_runtimes else Delivery.COPY
    return choose_delivery(harness, _find_record(harness, records, policy), policy)


def _collect_requests(by_delivery: Mapping[Delivery, Sequence[PairGraph]]) -> Requests:
    requests: dict[ArtifactSource, set[Request]] = {}
    for delivery, graphs in by_delivery.items():
        for template in collect_templates(graphs).values():
            for source, request in list_requests(template, delivery):
                requests.setdefault(source, set()).add(request)
    return requests


def _resolve_templates(
    by_delivery: Mapping[Delivery, Sequence[PairGraph]], digested: DigestedIndex, packages: Packages
) -> dict[PairRef, Mapping[str, Resolution]]:
    """Look up the model, prompt, tools and skills of each AgentTemplate, by agent and then by name."""
    resolutions: dict[PairRef, Mapping[str, Resolution]] = {}
    providers: dict[ObjectRef, Provider] = {}
    for delivery, graphs in by_delivery.items():
        by_namespace: defaultdict[str, dict[str, Resolution]] = defaultdict(dict)
        for (namespace, name), template in collect_templates(graphs).items():
            by_namespace[namespace][name] = resolve_template(
                template, digested.inventory, digested.digests.by_ref, packages, providers, delivery
            )
        for graph in graphs:
            resolutions[graph.candidate.pair] = by_namespace[graph.candidate.pair.namespace]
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
    resolutions: Mapping[PairRef, Mapping[str, Resolution]],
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
        needed = _dependencies(graph, resolutions[graph.candidate.pair], config) if invalid else ()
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
