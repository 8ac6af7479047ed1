"""Downgrade errors in unused models and MCP servers to warnings, so that they do not block rendering.

For example, a repository may hold an invalid ModelConfig that no agent names. It cannot affect any lock, so
the agents still render. Its problem becomes an error again as soon as an agent refers to it.
"""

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
    if not any(item.is_error and item.object and item.object.kind in _OPTIONAL_KINDS for item in result):
        return result
    used = set(_list_used(documents))
    for index, item in enumerate(result):
        ref = item.object
        if (
            item.is_error
            and ref
            and ref.kind in _OPTIONAL_KINDS
            and (ref.kind, ref.namespace, ref.name) not in used
        ):
            result[index] = dataclasses.replace(item, severity=Severity.WARNING)
    return result


def _list_used(documents: Sequence[Document]) -> Iterator[tuple[str, str | None, str]]:
    """Yield the kind, namespace and name of each model and MCP server that a manifest may refer to."""
    for document in documents:
        spec = document.value.get("spec")
        for kind, name in find_references(spec):
            yield kind, document.ref.namespace, name
            yield kind, None, name
        # In kagent 1.0, a reference may name another namespace: `{name: gpt, namespace: shared}`.
        for field, namespace in walk_fields(spec):
            if field[-1:] == ("namespace",) and document.ref.group == "api.kagent.dev":
                name = str(get_field(spec, *field[:-1], "name"))
                yield from ((kind, namespace, name) for kind in _OPTIONAL_KINDS)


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
