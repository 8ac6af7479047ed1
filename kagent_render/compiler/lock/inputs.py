"""The inputs for building a lock: a compiled agent and the digests of its source objects."""

from __future__ import annotations

import dataclasses
import hashlib
import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final

from kagent_render.common.diagnostics.model import Diagnostic, ObjectRef, PairRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.json import CanonicalFormError, canonical_json, json_digest
from kagent_render.common.values import value_class
from kagent_render.compiler.boundary import CompiledBoundary
from kagent_render.compiler.bundle import ResolvedSkill
from kagent_render.compiler.capabilities import CapabilityRecord
from kagent_render.compiler.resolve import ResolvedTemplate
from kagent_render.compiler.skills import Delivery
from kagent_render.compiler.targets.base import Manifest
from kagent_render.compiler.tree.tree import AgentNode
from kagent_render.manifests.external import is_external
from kagent_render.manifests.hub import Harness, ManifestObject
from kagent_render.manifests.index import ObjectIndex
from kagent_render.manifests.paths import manifest_path

Boundaries = tuple[tuple[CompiledBoundary, Manifest | None], ...]

_FIELD_DIGEST_LENGTH: Final = 12
_FINGERPRINT_ENCODER: Final = json.JSONEncoder(sort_keys=True, check_circular=False)


@dataclass(frozen=True)
class CompiledPair:
    """A compiled agent, with one ActorTemplate per sandbox unless the target is `kagent/v1`.

    `resolved` maps each template's `key` to its resolved model, prompt, tools and skills. `digests` has the
    spec digest of every object in the project. `compile` builds the runtime configuration on first use, so an
    agent with cached output often avoids that work.
    """

    pair: PairRef
    target: str
    harness: Harness
    nodes: tuple[AgentNode, ...]
    resolved: Mapping[str, ResolvedTemplate]
    record: CapabilityRecord
    digests: Mapping[ObjectRef, str]
    compile: Callable[[], tuple[Boundaries, list[Diagnostic]]]
    delivery: Delivery

    def list_skills(self) -> Iterator[tuple[str, ResolvedSkill]]:
        """Yield each skill of the agent and its sub-agents, with the binding path of the one that has it."""
        for node in self.nodes:
            for skill in self.resolved[node.template.key].skills:
                yield node.path, skill

    def list_copied_skills(self) -> Iterable[tuple[str, ResolvedSkill]]:
        """Return the same as `list_skills`, or nothing if the runtime downloads its skills."""
        return self.list_skills() if self.delivery is Delivery.COPY else ()

    @cached_property
    def fingerprint(self) -> str:
        """A hash of the agent's inputs, which is its key in the render cache.

        The hash must cover every input of the agent's files, except the RenderConfig and earlier revisions.
        """
        harness, record = self.harness, self.record
        inputs = [
            str(self.pair),
            [harness.ref.api_version, self.digests[harness.ref], is_external(harness.document)],
            [record.name, record.version, record.digest],
            [self._node_inputs(node) for node in self.nodes],
        ]
        return hashlib.sha256(_FINGERPRINT_ENCODER.encode(inputs).encode()).hexdigest()

    def _node_inputs(self, node: AgentNode) -> list[object]:
        template, digests = node.template, self.digests
        resolved = self.resolved[template.key]
        return [
            node.path,
            node.isolation,
            node.boundary,
            node.description,
            [digests[node.agent.ref], sorted(node.agent.labels.items())] if node.agent else None,
            [is_external(template.document), is_external(node.owner.document)],
            [template.ref.api_version, template.name, digests[template.ref], sorted(template.labels.items())],
            [resolved.prompt.templated, resolved.prompt.text],
            [
                [used.ref.api_version, used.ref.kind, used.ref.name, used.key, used.digest, used.external]
                for used in resolved.inputs
            ],
            [[identity, pin.tree_digest, pin.manifest] for identity, pin in resolved.artifacts],
            [[server.name, server.digest] for _, pin in resolved.artifacts for server in pin.servers],
            [[skill.name, skill.digest] for skill in resolved.skills],
            [server.pin and server.pin.lines for server in resolved.servers.values()],
        ]

    @cached_property
    def _result(self) -> tuple[Boundaries, list[Diagnostic]]:
        return self.compile()

    @property
    def boundaries(self) -> Boundaries:
        """Each sandbox's configuration and ActorTemplate, starting with the top agent's sandbox."""
        return self._result[0]

    @property
    def diagnostics(self) -> list[Diagnostic]:
        """The problems that were found while compiling the sandboxes."""
        return self._result[1]

    @property
    def manifests(self) -> dict[str, Manifest]:
        """The ActorTemplate of each sandbox, by its file in the agent's directory."""
        return {
            manifest_path(boundary.bundle.path): manifest
            for boundary, manifest in self.boundaries
            if manifest is not None
        }


class SpecDigests:
    """The digest of each source object's `spec`, computed after filling in default values."""

    def __init__(self, by_ref: Mapping[ObjectRef, str]) -> None:
        self.by_ref = by_ref
        self._fields: dict[ObjectRef, dict[str, str]] = {}

    def field_digests(self, resource: ManifestObject) -> dict[str, str]:
        """Return the short digest of each top-level spec field, cached per object."""
        if resource.ref not in self._fields:
            self._fields[resource.ref] = field_digests(resource.spec)
        return self._fields[resource.ref]


@value_class
class DigestedIndex:
    """A project's parsed objects and the digests of their specs.

    An object whose spec cannot be converted to canonical JSON has no digest, and is listed as invalid in
    `inventory.broken`.
    """

    inventory: ObjectIndex
    digests: SpecDigests


def digest_specs(inventory: ObjectIndex) -> tuple[DigestedIndex, list[Diagnostic]]:
    """Digest every object's spec, and report values that canonical JSON cannot represent."""
    digests: dict[ObjectRef, str] = {}
    broken: set[tuple[str, str, str]] = set()
    diagnostics: list[Diagnostic] = []
    for resource in _objects_with_spec(inventory):
        try:
            digests[resource.ref] = json_digest(resource.spec)
        except CanonicalFormError as error:
            broken.add((resource.ref.kind, resource.namespace, resource.name))
            diagnostics.append(_report_undigestable(resource, error))
    if broken:
        inventory = dataclasses.replace(inventory, broken=inventory.broken | broken)
    return DigestedIndex(inventory, SpecDigests(digests)), diagnostics


def _objects_with_spec(inventory: ObjectIndex) -> Iterator[ManifestObject]:
    tables: tuple[Mapping[Any, ManifestObject], ...] = (
        inventory.agents,
        inventory.egress_policies,
        inventory.harnesses,
        inventory.templates,
        inventory.model_configs,
        inventory.mcp_servers,
        inventory.agent_plugins,
        inventory.platform_agents,
    )
    for table in tables:
        yield from table.values()


def _report_undigestable(resource: ManifestObject, error: CanonicalFormError) -> Diagnostic:
    return resource.document.diagnostic(
        Reason.INVALID_SPEC,
        ("spec", *error.path),
        f"the value {error.problem}, which canonical JSON cannot represent",
        hint="quote the value as a string, or use a number that fits in a float64",
    )


def field_digests(spec: Mapping[str, Any]) -> dict[str, str]:
    """Return a digest of 12 hex digits for each top-level field of a spec.

    Locks record these digests, so that `check` can name the edited field without reading Git history.
    """
    return {
        name: hashlib.sha256(canonical_json(spec[name])).hexdigest()[:_FIELD_DIGEST_LENGTH]
        for name in sorted(spec)
    }
