"""Describe what a revision's Harness can do, in the vocabulary of the Harness proposal.

A client may want to know whether an agent streams or accepts images before it creates an instance. The
renderer has that in a capability record, which also has entries and unproven values that the proposal's
`status.capabilities` cannot hold. We publish only the proposal's fields, and claim nothing that is unproven.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kagent_render.common.formats.document import as_mapping
from kagent_render.compiler.capabilities import CAPABILITY_TYPES, COUNT, FLAG, is_member
from kagent_render.compiler.capabilities.loader import load_catalog
from kagent_render.compiler.lock.model import Lock

Capabilities = Mapping[str, Any]
"""The content of `status.capabilities`: flags, a depth, lists of modalities, and the record's `version`."""

_PUBLISHED: Final = (
    "nativeAgentTools",
    "maxNativeAgentDepth",
    "dedicatedAgentTools",
    "mcpInjection",
    "streaming",
    "interruption",
    "inputRequired",
    "approvals",
    "inputModalities",
    "outputModalities",
    "resume",
    "checkpoint",
)
_MAX_DEPTH: Final = 2**31 - 1
_MAX_MODALITIES: Final = 16


def describe_capabilities(lock: Lock) -> Capabilities | None:
    """Return the capabilities in the record that a lock was compiled with, or None if it is unknown.

    A lock only names a built-in record. It has a copy of a project's own record, which may extend one.
    """
    own = as_mapping(lock.spec.get("capabilityRecord"))
    built_in_name = own.get("spec.sameAs") if own else lock.runtime
    built_in = next((record for record in load_catalog() if record.name == built_in_name), None)
    version = built_in.version if built_in else own.get("version")
    if not version:
        return None
    capabilities: dict[str, Any] = {"version": str(version)}
    for name in _PUBLISHED:
        inherited = built_in.capability(name).value if built_in else False
        capabilities[name] = _publish(name, own.get(f"capabilities.{name}.value", inherited))
    return capabilities


def _publish(name: str, value: object) -> bool | int | list[str]:
    """Return a value that the status schema accepts. What is unproven becomes false, zero or empty."""
    if CAPABILITY_TYPES[name] == FLAG:
        return value is True
    if CAPABILITY_TYPES[name] == COUNT:
        return max(0, min(int(value), _MAX_DEPTH)) if isinstance(value, int) else 0
    if not isinstance(value, list | tuple):
        return []
    members = [member for member in dict.fromkeys(map(str, value)) if is_member(name, member)]
    return members[:_MAX_MODALITIES]
