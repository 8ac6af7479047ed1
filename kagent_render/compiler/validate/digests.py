"""Digest the `spec` of each object, which is how a lock pins it."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Mapping
from typing import Any

from kagent_render.common.diagnostics.model import Diagnostic, ObjectRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.json import CanonicalFormError, json_digest
from kagent_render.manifests.hub import ManifestObject
from kagent_render.manifests.index import ObjectIndex


def digest_specs(index: ObjectIndex) -> tuple[ObjectIndex, list[Diagnostic]]:
    """Digest every object's spec. An object that canonical JSON cannot represent is reported as invalid."""
    digests: dict[ObjectRef, str] = {}
    broken: set[tuple[str, str, str]] = set()
    diagnostics: list[Diagnostic] = []
    for resource in _objects_with_spec(index):
        try:
            digests[resource.ref] = json_digest(resource.spec)
        except CanonicalFormError as error:
            broken.add((resource.ref.kind, resource.namespace, resource.name))
            diagnostics.append(_report_undigestable(resource, error))
    return dataclasses.replace(index, digests=digests, broken=index.broken | broken), diagnostics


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


def _report_undigestable(resource: ManifestObject, error: CanonicalFormError) -> Diagnostic:
    return resource.document.diagnostic(
        Reason.INVALID_SPEC,
        ("spec", *error.path),
        f"the value {error.problem}, which canonical JSON cannot represent",
        hint="quote the value as a string, or use a number that fits in a float64",
    )
