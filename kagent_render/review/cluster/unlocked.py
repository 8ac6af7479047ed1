"""Compare an object that is in no agent's lock with its manifest in Git.

Examples are an MCP server that no agent uses yet, and a SandboxTemplate. We write both versions as a lock
would, with a line for each field, so that the defaults which an API server fills in are no difference.
"""

from __future__ import annotations

from typing import Any, Final

from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.formats.fields import get_field
from kagent_render.compiler.lock.fields import copy_metadata, copy_spec
from kagent_render.manifests.decoding import KIND_VERSIONS
from kagent_render.pipeline.opening.projects import OpenedProject
from kagent_render.review.changes import ChangeKind, EditedItem
from kagent_render.review.cluster.drift import mark_unreviewed
from kagent_render.review.edits import describe_lines
from kagent_render.review.locks.contents import LockedObject, ObjectKey
from kagent_render.review.model import SIGNS, Block
from kagent_render.review.outside.standalone import DISCOVERY_LABEL

DEFAULTS_WITHOUT_SCHEMA: Final[dict[str, dict[str, object]]] = {
    "ModelProviderConfig": {
        "discoveryAuth.secretRef.name": "",
        "modelConfigTemplate.allowedNamespaces.from": "Same",
        "modelConfigTemplate.auth.actorJwt.expirationSeconds": 900,
        "modelConfigTemplate.auth.secretRef.name": "",
    },
    "SandboxTemplate": {"workspace.repositories.credentialRef.name": ""},
}
"""The defaults in kagent 1.1.1's CRDs of the kinds that we do not compile. A path skips a list's index."""


def compare_unlocked(manifest: Document, live: Document, project: OpenedProject) -> Block | None:
    """Return a risk that shows how a live object differs from its manifest, or None if it does not."""
    edits = describe_lines(_copy_object(manifest), _copy_object(live), [])
    if not edits:
        return None
    item = EditedItem(
        kind=manifest.ref.kind,
        name=manifest.ref.name or "",
        namespace=manifest.ref.namespace or "",
        file=project.checkout.to_repository(manifest.path),
        line=manifest.position(()).line,
        project=project.repo_path,
    )
    block = Block(item, SIGNS[ChangeKind.CHANGED], edits)
    mark_unreviewed(block, [edit.name for edit in edits])
    return block


def _copy_object(document: Document) -> LockedObject:
    """Return the lines of what kagent's controller reads of an object, without those at their default."""
    ref = document.ref
    spec = as_mapping(document.value.get("spec"))
    if known := KIND_VERSIONS.get((ref.api_version, ref.kind)):
        lines = copy_spec(spec, known.model)
    else:
        lines = copy_spec(_drop_defaults(spec, "", DEFAULTS_WITHOUT_SCHEMA.get(ref.kind, {})))
    discovery = get_field(document.value, "metadata", "labels", DISCOVERY_LABEL)
    if discovery is not None:
        lines |= copy_metadata({"labels": {DISCOVERY_LABEL: discovery}})
    return LockedObject(ObjectKey(ref.kind, ref.name or ""), lines)


def _drop_defaults(value: Any, path: str, defaults: dict[str, object]) -> Any:
    """Return the value at a `path` of a spec, without the fields that have their default."""
    if isinstance(value, list):
        return [_drop_defaults(item, path, defaults) for item in value]
    if not isinstance(value, dict):
        return value
    kept = {}
    for name, part in value.items():
        inner_path = f"{path}.{name}" if path else name
        if part != defaults.get(inner_path):
            kept[name] = _drop_defaults(part, inner_path, defaults)
    return kept
