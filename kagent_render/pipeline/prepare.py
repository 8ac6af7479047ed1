r"""The whole program in one reading: documents in, pairs and PlatformAgents out, as rooms hand on.

    source -> api -> graph -> prompt ----\
               \          \-> artifacts --> compile -> target -> revision -> emit
                \-> agentplugin ---------------------------------/

Nothing here reads a file or the network: documents are given, artifacts are asked for through `fetch`, what
is behind the images of plugins through `resolve`, and what is written is decided from the result by `output`.

One pair from its graph to its compiled boundaries, or to what keeps it from them.
"""

from __future__ import annotations

import dataclasses
from collections import defaultdict
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from kagent_render.agentplugin.model import PlatformAgents, has_platform_agents
from kagent_render.api.decoding import decode_document, decode_documents
from kagent_render.compile.adapters import get_adapter
from kagent_render.compile.assemble import assemble_bundle
from kagent_render.compile.capabilities import choose_record
from kagent_render.compile.env import Provenance
from kagent_render.compile.resolve import resolve_template
from kagent_render.compile.skills import artifact_fields
from kagent_render.diagnostics.model import Severity, deduplicate, escalate_warnings
from kagent_render.diagnostics.reasons import Reason
from kagent_render.graph.attachment import resolve_pairs
from kagent_render.lock.inputs import CompiledPair, DigestedInventory, digest_specs
from kagent_render.output.layout import has_valid_path
from kagent_render.pipeline.policy import (
    build_policy,
    check_config,
    check_harness,
    effective_image,
    effective_snapshot_location,
    effective_worker_pool,
)
from kagent_render.pipeline.records import check_records_used
from kagent_render.pipeline.usage import (
    check_in_use,
    collect_templates,
    find_invalid_harnesses,
    find_invalid_templates,
)
from kagent_render.target.base import ActorTemplate, Manifest
from kagent_render.target.boundary import CompiledBoundary, compile_boundary
from kagent_render.target.registry import get_target

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from kagent_render.api.hub import Harness, Inventory
    from kagent_render.compile.capabilities import CapabilityRecord
    from kagent_render.compile.policy import Policy
    from kagent_render.compile.resolve import Resolution, ResolvedTemplate
    from kagent_render.diagnostics.model import Diagnostic, PairRef
    from kagent_render.graph.attachment import PairGraph
    from kagent_render.graph.tree import AgentNode, AgentTree


if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

    from kagent_render.agentplugin.model import ResolvedImages
    from kagent_render.api.decoding import DecodedDocument
    from kagent_render.api.hub import AgentTemplate, ArtifactSource, Inventory
    from kagent_render.compile.policy import Policy
    from kagent_render.compile.resolve import Resolution
    from kagent_render.compile.skills import Packages
    from kagent_render.diagnostics.model import Diagnostic, ObjectRef
    from kagent_render.formats.document import Document
    from kagent_render.graph.attachment import PairGraph
    from kagent_render.pipeline.records import RecordSet
    from kagent_render.source.config import RenderConfig

    Fetch = Callable[[Sequence[ArtifactSource]], Packages]
    Resolve = Callable[[Sequence[str]], ResolvedImages]


@dataclass(frozen=True, slots=True)
class PairOutcome:
    """A pair compiled, or None with its faults; `blocked` where it needs an invalid document.

    `attempted` is what could be compiled, whatever is wrong with it.
    """

    pair: PairRef
    graph: PairGraph
    compiled: CompiledPair | None
    diagnostics: tuple[Diagnostic, ...]
    blocked: bool
    attempted: CompiledPair | None = None

    @property
    def is_prepared(self) -> bool:
        """Whether nothing keeps the pair from being written."""
        return self.compiled is not None


@dataclass(frozen=True, slots=True)
class Preparation:
    """Every pair and every PlatformAgent of one root, in order, and all that was found on the way to them.

    `diagnostics` are about documents and pairs; what is told of agents and their plugins is in `agents`.
    """

    documents: tuple[Document, ...]
    digested: DigestedInventory
    policy: Policy
    pairs: tuple[PairOutcome, ...]
    diagnostics: tuple[Diagnostic, ...]
    records: RecordSet
    agents: PlatformAgents

    @property
    def inventory(self) -> Inventory:
        """The objects of the documents."""
        return self.digested.inventory

    @property
    def failed(self) -> bool:
        """Whether anything keeps the root as a whole from being written."""
        return any(diagnostic.is_error for diagnostic in (*self.diagnostics, *self.agents.errors))

    @property
    def all_diagnostics(self) -> list[Diagnostic]:
        """Everything that was found, what keeps nothing from being written included."""
        return deduplicate([*self.diagnostics, *self.agents.errors, *self.agents.diagnostics])


def prepare(
    documents: Sequence[Document],
    config: RenderConfig,
    records: RecordSet,
    fetch: Fetch,
    resolve: Resolve,
    *,
    strict: bool = False,
    incomplete: bool = False,
    decode_one: Callable[[Document], DecodedDocument] = decode_document,
) -> Preparation:
    """Prepare every pair and PlatformAgent of the documents; `strict` makes warnings errors.

    `resolve` says what is behind the images of plugins. `unread`: there are sources that could not be read,
    so that nobody knows whether a PlatformAgent has more plugins.
    """
    decoded, diagnostics = decode_documents(documents, decode_one)
    digested, errors = digest_specs(decoded)
    inventory, policy = digested.inventory, build_policy(config)
    graphs = resolve_pairs(
        inventory, find_invalid_templates(documents, inventory), find_invalid_harnesses(documents, inventory)
    )
    diagnostics += [*errors, *check_in_use(documents), *records.errors]
    diagnostics += check_records_used(records, inventory.harnesses.values(), documents, policy)
    diagnostics += _check_required_settings(graphs, inventory, config, policy)
    diagnostics = escalate_warnings(diagnostics, strict=strict)
    agents, diagnostics = _prepare_agents(
        documents, inventory, config, resolve, diagnostics, strict=strict, incomplete=incomplete
    )
    templates = collect_templates(graphs)
    packages = fetch(list(dict.fromkeys(_artifact_sources(templates.values()))))
    resolutions = _resolve_templates(templates, digested, packages)
    context = CompileContext(inventory, policy, records.known, config.retention.protect, strict)
    pairs = tuple(
        compile_pair(graph, resolutions[graph.candidate.pair.namespace], context)
        for graph in _mark_blocked(graphs, resolutions, config, diagnostics, block_all=bool(records.errors))
    )
    combined = deduplicate([*diagnostics, *(diagnostic for pair in pairs for diagnostic in pair.diagnostics)])
    return Preparation(tuple(documents), digested, policy, pairs, tuple(combined), records, agents)


def _prepare_agents(
    documents: Sequence[Document],
    inventory: Inventory,
    config: RenderConfig,
    resolve: Resolve,
    diagnostics: Sequence[Diagnostic],
    *,
    strict: bool,
    incomplete: bool,
) -> tuple[PlatformAgents, list[Diagnostic]]:
    """The PlatformAgents, and what was `found` without that about plugins that are valid all the same."""
    if not has_platform_agents(inventory):
        return PlatformAgents(), list(diagnostics)
    # Most roots have none of these kinds, and their compiler need not be loaded for them.
    from kagent_render.agentplugin.compile import compile_agents

    valid = {plugin.ref for plugin in inventory.agent_plugins.values()}
    plugin_findings = [diagnostic for diagnostic in diagnostics if diagnostic.object in valid]
    invalid = {diagnostic.object for diagnostic in diagnostics if diagnostic.is_error}
    agents = compile_agents(
        documents,
        inventory,
        config.kube_version,
        resolve,
        invalid,
        strict=strict,
        unreadable_sources=incomplete,
    )
    agents = dataclasses.replace(agents, diagnostics=(*plugin_findings, *agents.diagnostics))
    return agents, [diagnostic for diagnostic in diagnostics if diagnostic.object not in valid]


def _artifact_sources(templates: Iterable[AgentTemplate]) -> Iterator[ArtifactSource]:
    return (source for template in templates for _, source in artifact_fields(template))


def _resolve_templates(
    templates: Mapping[tuple[str, str], AgentTemplate],
    digested: DigestedInventory,
    packages: Packages,
) -> defaultdict[str, dict[str, Resolution]]:
    """Every template resolved, by namespace and name."""
    resolutions: defaultdict[str, dict[str, Resolution]] = defaultdict(dict)
    for (namespace, name), template in templates.items():
        resolutions[namespace][name] = resolve_template(
            template, digested.inventory, digested.digests.by_ref, packages
        )
    return resolutions


def _check_required_settings(
    graphs: Sequence[PairGraph], inventory: Inventory, config: RenderConfig, policy: Policy
) -> list[Diagnostic]:
    """What RenderConfig and the Harnesses of the pairs leave out."""
    used = (graph.candidate.harness for graph in graphs)
    harnesses = {harness.ref: harness for harness in used if harness is not None}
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
    """The graphs, blocked where an object that they need has an error of its own, or all where `hindered`."""
    invalid = {diagnostic.object for diagnostic in diagnostics if diagnostic.is_error}
    for graph in graphs:
        needed = _dependencies(graph, resolutions[graph.candidate.pair.namespace], config) if invalid else ()
        blocked = block_all or any(ref in invalid for ref in needed)
        yield dataclasses.replace(graph, blocked=True) if blocked else graph


def _dependencies(
    graph: PairGraph, resolutions: Mapping[str, Resolution], config: RenderConfig
) -> Iterator[ObjectRef]:
    """What a pair is prepared from, as far as its references could be followed."""
    yield config.document.ref
    if graph.candidate.harness is not None:
        yield graph.candidate.harness.ref
    for node in graph.tree.nodes if graph.tree is not None else ():
        yield node.template.ref
        resolved = resolutions[node.template.name].resolved
        yield from (used.ref for used in (resolved.inputs if resolved is not None else ()))


@dataclass(frozen=True, slots=True)
class CompileContext:
    """What holds for every pair of a root."""

    inventory: Inventory
    policy: Policy
    records: Sequence[CapabilityRecord]
    protect: bool
    strict: bool


def compile_pair(
    graph: PairGraph, resolutions: Mapping[str, Resolution], context: CompileContext
) -> PairOutcome:
    """Compile every boundary of a pair; `resolutions` is by template name."""
    pair, harness = graph.candidate.pair, graph.candidate.harness
    names = {node.template.name for node in graph.tree.nodes} if graph.tree else set()
    used = [resolutions[name] for name in sorted(names)]
    diagnostics = [
        *graph.diagnostics,
        *(diagnostic for resolution in used for diagnostic in resolution.diagnostics),
    ]
    blocked = graph.blocked or any(resolution.blocked for resolution in used)
    if harness is not None and graph.candidate.template is not None:
        diagnostics += _check_directory_name(pair, harness)
    compiled = None
    if harness is not None and graph.is_valid and not blocked:
        resolved = {name: r for name in names if (r := resolutions[name].resolved) is not None}
        if len(resolved) == len(names):
            compiled, compile_diagnostics = _compile_boundaries(graph, harness, resolved, context)
            diagnostics += compile_diagnostics
    reported = tuple(
        diagnostic.with_pair(pair) for diagnostic in escalate_warnings(diagnostics, strict=context.strict)
    )
    failed = blocked or any(diagnostic.is_error for diagnostic in reported)
    return PairOutcome(pair, graph, None if failed else compiled, reported, blocked, compiled)


def _check_directory_name(pair: PairRef, harness: Harness) -> Iterator[Diagnostic]:
    if not has_valid_path(pair):
        yield harness.document.diagnostic(
            Reason.NAME_INVALID,
            ("metadata", "name"),
            f"a Harness named `{pair.harness}` would stand where a file of the output folder is",
            hint="rename the Harness",
        )


def _compile_boundaries(
    graph: PairGraph,
    harness: Harness,
    resolved: Mapping[str, ResolvedTemplate],
    context: CompileContext,
) -> tuple[CompiledPair, list[Diagnostic]]:
    assert graph.tree is not None
    pair, policy = graph.candidate.pair, context.policy
    image = effective_image(harness, policy)
    record = choose_record(context.records, get_adapter(harness.variant).NAME, image)
    assert record is not None, "the catalog has a default for every adapter"
    target = get_target(policy.target)
    diagnostics = list(target.check_names(graph.tree.root.template, harness))
    boundaries = []
    for boundary in graph.boundaries:
        binding = _find_binding(boundary.head, graph.tree)
        bundle = assemble_bundle(pair, boundary.head, harness, image, resolved, policy, binding)
        compiled, boundary_diagnostics = compile_boundary(bundle, record, policy)
        diagnostics += boundary_diagnostics
        diagnostics += target.check_environment(compiled.env, compiled.adapter.documents)
        diagnostics += _check_secrets(compiled, context.inventory)
        actor = _build_actor_template(compiled, policy)
        build = partial(target.build_manifest, actor, protect=context.protect)
        boundaries.append((compiled, Manifest(build)))
    nodes = graph.tree.nodes
    return CompiledPair(pair, policy.target, harness, nodes, resolved, tuple(boundaries), record), diagnostics


def _find_binding(head: AgentNode, tree: AgentTree) -> Provenance | None:
    """The field that binds the head of a Dedicated boundary; None for the root's."""
    if head.parent is None or head.tool is None:
        return None
    parent = next(node for node in tree.nodes if node.path == head.parent)
    return Provenance(parent.template.document, ("spec", "tools", head.tool, "agent"))


def _build_actor_template(compiled: CompiledBoundary, policy: Policy) -> ActorTemplate:
    bundle = compiled.bundle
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
    )


def _check_secrets(compiled: CompiledBoundary, inventory: Inventory) -> Iterator[Diagnostic]:
    """What is wrong with the manifest of a Secret that the boundary refers to: a duplicate, a missing key."""
    namespace = compiled.bundle.namespace
    for variable in compiled.env:
        value, origin = variable.value, variable.origin
        if isinstance(value, str) or origin is None:
            continue
        yield from inventory.deferred_errors.get(("Secret", namespace, value.name), ())
        secret = inventory.secrets.get((namespace, value.name))
        if secret is not None and secret.keys and value.key not in secret.keys and not value.optional:
            yield origin.document.diagnostic(
                Reason.CREDENTIAL_KEYS_UNKNOWN,
                origin.field,
                f"Secret `{value.name}` in the repository has no key `{value.key}`",
                hint=f"use one of its keys, or add `{value.key}` to its manifest",
                severity=Severity.WARNING,
            )
