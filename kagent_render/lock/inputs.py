"""What a lock pins.

The digest of every object's defaulted spec: what stands for its generation in a lock.
"""

from __future__ import annotations

import dataclasses
import hashlib
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from kagent_render.diagnostics.reasons import Reason
from kagent_render.formats.json import CanonicalFormError, canonical_json, json_digest

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from kagent_render.api.hub import Harness, Inventory, ManifestObject
    from kagent_render.compile.capabilities import CapabilityRecord
    from kagent_render.compile.resolve import ResolvedTemplate
    from kagent_render.diagnostics.model import Diagnostic, ObjectRef, PairRef
    from kagent_render.graph.tree import AgentNode
    from kagent_render.target.base import Manifest
    from kagent_render.target.boundary import CompiledBoundary


_FIELD_DIGEST_LENGTH: Final = 12


@dataclass(frozen=True, slots=True)
class CompiledPair:
    """A pair with all its boundaries compiled, each with its manifest; `resolved` is by template name."""

    pair: PairRef
    target: str
    harness: Harness
    nodes: tuple[AgentNode, ...]
    resolved: Mapping[str, ResolvedTemplate]
    boundaries: tuple[tuple[CompiledBoundary, Manifest], ...]
    record: CapabilityRecord


class SpecDigests:
    """The digest `of` each object's spec; those of its fields are made when they are asked for."""

    def __init__(self, of: Mapping[ObjectRef, str]) -> None:
        self.by_ref = of
        self._fields: dict[ObjectRef, dict[str, str]] = {}

    def field_digests(self, resource: ManifestObject) -> dict[str, str]:
        """The short digest of each top-level field, once for all places where the object stands."""
        cached = self._fields.get(resource.ref)
        if cached is None:
            cached = self._fields[resource.ref] = field_digests(resource.spec)
        return cached


@dataclass(frozen=True, slots=True)
class DigestedInventory:
    """An inventory whose specs all have a digest; those that cannot have one are among its broken."""

    inventory: Inventory
    digests: SpecDigests


def digest_specs(inventory: Inventory) -> tuple[DigestedInventory, list[Diagnostic]]:
    """Digest the spec of every object of our own kinds once."""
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
    return DigestedInventory(inventory, SpecDigests(digests)), diagnostics


def _objects_with_spec(inventory: Inventory) -> Iterator[ManifestObject]:
    yield from inventory.harnesses.values()
    yield from inventory.templates.values()
    yield from inventory.model_configs.values()
    yield from inventory.mcp_servers.values()
    yield from inventory.agent_plugins.values()
    yield from inventory.platform_agents.values()


def _report_undigestable(resource: ManifestObject, error: CanonicalFormError) -> Diagnostic:
    return resource.document.diagnostic(
        Reason.INVALID_SPEC,
        ("spec", *error.path),
        f"the value {error.problem}, so it has no canonical form",
        hint="write it as text, or use a number that every reader reads the same",
    )


def field_digests(spec: Mapping[str, Any]) -> dict[str, str]:
    """12 hex digits per top-level field, so that a stale lock can name what was edited without history."""
    return {
        name: hashlib.sha256(canonical_json(spec[name])).hexdigest()[:_FIELD_DIGEST_LENGTH]
        for name in sorted(spec)
    }
