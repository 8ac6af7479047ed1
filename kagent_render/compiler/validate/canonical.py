"""Reject the objects that a lock could not copy, because its revision is a digest of canonical JSON.

YAML can express values that canonical JSON (RFC 8785) cannot, such as an integer that is too large for a
float64. Finding them here gives an error with a position, instead of an exception while the lock is written.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Mapping
from typing import Any

from kagent_render.common.diagnostics.model import Diagnostic, ObjectRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.json import CanonicalFormError, canonical_json
from kagent_render.manifests.hub import ManifestObject
from kagent_render.manifests.index import ObjectIndex


def check_canonical(index: ObjectIndex) -> tuple[ObjectIndex, list[Diagnostic]]:
    """Report each object whose spec canonical JSON cannot represent, and mark it as broken."""
    refs: set[ObjectRef] = set()
    diagnostics: list[Diagnostic] = []
    for resource in _objects_with_spec(index):
        try:
            canonical_json(resource.spec)
        except CanonicalFormError as error:
            refs.add(resource.ref)
            diagnostics.append(_report_value(resource, error))
    broken = index.broken | {(ref.kind, ref.namespace or "", ref.name or "") for ref in refs}
    return dataclasses.replace(index, broken=broken, unlockable=frozenset(refs)), diagnostics


def _objects_with_spec(index: ObjectIndex) -> Iterator[ManifestObject]:
    tables: tuple[Mapping[Any, ManifestObject], ...] = (
        index.agents,
        index.egress_policies,
        index.harnesses,
        index.templates,
        index.model_configs,
        index.mcp_servers,
        index.agent_plugins,
        index.platform_agents,
    )
    for table in tables:
        yield from table.values()


def _report_value(resource: ManifestObject, error: CanonicalFormError) -> Diagnostic:
    return resource.document.diagnostic(
        Reason.INVALID_SPEC,
        ("spec", *error.path),
        f"the value {error.problem}, which canonical JSON cannot represent",
        hint="quote the value as a string, or use a number that fits in a float64",
    )
