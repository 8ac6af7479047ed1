"""Downgrade errors in unused models and MCP servers to warnings, so that they do not block rendering."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.formats.document import Document
from kagent_render.manifests.objects import get_field, walk_fields

_OPTIONAL_KINDS: Final = frozenset({"ModelConfig", "RemoteMCPServer", "MCPServer"})


def downgrade_unused(diagnostics: Iterable[Diagnostic], documents: Sequence[Document]) -> list[Diagnostic]:
    """Turn errors into warnings if they are about a ModelConfig or MCP server that nothing refers to.

    References are read from the raw `documents`, so that a reference from an invalid agent counts too.
    An object without a namespace counts as used if an agent in any namespace refers to its name.
    """
    result = list(diagnostics)
    errors = [
        (index, item.object)
        for index, item in enumerate(result)
        if item.is_error and item.object is not None and item.object.kind in _OPTIONAL_KINDS
    ]
    if not errors:
        return result
    used = {
        (kind, namespace, name)
        for document in documents
        for kind, name in find_references(document.value.get("spec"))
        for namespace in (document.ref.namespace, None)
    }
    # A reference may name another namespace.
    for document in documents:
        for field, text in walk_fields(document.value.get("spec")):
            if field[-1:] == ("namespace",):
                name = str(get_field(document.value, "spec", *field[:-1], "name"))
                used.update(
                    (kind, text, name) for kind in _OPTIONAL_KINDS if document.ref.group == "api.kagent.dev"
                )
    for index, ref in errors:
        if (ref.kind, ref.namespace, ref.name) not in used:
            result[index] = dataclasses.replace(result[index], severity=Severity.WARNING)
    return result


def find_references(spec: object) -> Iterator[tuple[str, str]]:
    """Yield the kind and name of each model and MCP server in the spec of an Agent, template or Harness."""
    if isinstance(spec, list):
        for item in spec:
            yield from find_references(item)
    elif isinstance(spec, dict):
        for key, value in spec.items():
            if key in ("modelConfig", "modelConfigRef") and isinstance(value, dict):
                yield "ModelConfig", str(value.get("name"))
            elif key == "server" and isinstance(value, dict):
                yield str(value.get("kind") or "RemoteMCPServer"), str(value.get("name"))
            else:
                yield from find_references(value)
