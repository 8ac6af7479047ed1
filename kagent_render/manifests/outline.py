"""Show in a hint how a field is written, down to its innermost values.

A hint such as "use an object" reveals one level of the schema, so an author needs one attempt for each level.
An *outline* has all of them, with placeholders in capitals:

    mcp: {server: {kind: RemoteMCPServer|MCPServer, name: NAME}, tools: [TOOL]}

It is built from the schema, and never has a value from the manifest, which could be a credential.
"""

from __future__ import annotations

from collections.abc import Collection
from itertools import product
from typing import Any, Final

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.diagnostics.wording import format_choices
from kagent_render.common.formats.fields import walk_keys_and_strings
from kagent_render.manifests.config import DEFAULT_BUCKET
from kagent_render.manifests.schemas.base import StrictModel
from kagent_render.manifests.schemas.kagent_dev.harness import SnapshotPolicy
from kagent_render.manifests.shape import FieldShape, find_field_shape, get_shape
from kagent_render.redaction.names import to_snake_case

_ALWAYS_SHOWN: Final = frozenset(
    {
        # Without these, a selector admits every template, and a binding allows every tool of its server.
        "matchLabels",
        "tools",
        # Without these, their parent passes the schema but is of no use.
        "name",
        "include",
        "dataSources",
        "image",
        "value",
    }
)
"""The optional fields that an outline has even if the author has not written them."""
_PLACEHOLDERS: Final = {"oci": "IMAGE"}


def format_outline(model: type[StrictModel], path: FieldPath, written: Any = None) -> str | None:
    """Return the ways to write the field at `path` below `spec`, in backticks, or None for a plain value.

    An outline has the required fields, and those optional ones that occur in `written`, which is the
    author's attempt. Copying it therefore does not drop a setting such as `requireApproval`.
    """
    node = find_field_shape(model, path)
    if not path or node is None or (node.is_leaf and not node.choices):
        return None
    name = [step for step in path if isinstance(step, str)][-1]
    lead = "-" if isinstance(path[-1], int) else f"{name}:"
    forms = _list_forms(node, name, _ALWAYS_SHOWN.union(walk_keys_and_strings(written)))
    outline = format_choices([f"{lead} {form}" for form in forms])
    if forms == ["{}"] and node.model is not None and (optional := get_shape(node.model).fields):
        return f"{outline}, with any of {format_choices(list(optional))} inside"
    return outline


def outline_if_needed(model: type[StrictModel], path: FieldPath, written: Any) -> str | None:
    """Return the outline of a field, unless `written` could be moved there as it is."""
    node = find_field_shape(model, path)
    if node is None or written is None or has_structure(node, written):
        return None
    return format_outline(model, path, written)


def has_structure(node: FieldShape, value: Any) -> bool:
    """Return whether a value already has the lists and fields that its outline would show."""
    if node.items is not None:
        return isinstance(value, list) and all(has_structure(node.items, item) for item in value)
    if node.model is None:
        return node.values is None or isinstance(value, dict)
    shape = get_shape(node.model)
    if not isinstance(value, dict) or not shape.required <= value.keys() <= shape.fields.keys():
        return False
    return all(has_structure(shape.fields[key], item) for key, item in value.items())


def _list_forms(node: FieldShape, name: str, shown: Collection[str]) -> list[str]:
    """Return the outline of a value, or several if the schema has alternatives, such as `oci` and `git`."""
    if node.model is not None:
        return _list_object_forms(node.model, shown)
    if node.items is not None:
        return [f"[{form}]" for form in _list_forms(node.items, name.removesuffix("s"), shown)]
    if node.values is not None:
        return [f"{{KEY: {form}}}" for form in _list_forms(node.values, "value", shown)]
    if node.is_boolean:
        return ["true|false"]
    return ["|".join(filter(None, node.choices)) or _PLACEHOLDERS.get(name) or to_snake_case(name).upper()]


def _list_object_forms(model: type[StrictModel], shown: Collection[str]) -> list[str]:
    shape = get_shape(model)
    alternatives = next((rule.alternatives for rule in model.rules if rule.alternatives), ())

    def list_entries(key: str) -> list[str]:
        # Substrate refuses every other snapshot location, unless one of its preview gates is on.
        if model is SnapshotPolicy:
            return [f"{key}: {DEFAULT_BUCKET}"]
        return [f"{key}: {form}" for form in _list_forms(shape.fields[key], key, shown)]

    # Each slot has the ways to write one entry of the object.
    slots, shorthands = [], []
    for key in shape.fields:
        if key not in alternatives and (key in shape.required or key in shown):
            slots.append(list_entries(key))
    if alternatives:
        # If the author has already chosen, as by writing `git`, the other alternatives would only distract.
        chosen = [key for key in alternatives if key in shown and key not in _ALWAYS_SHOWN]
        slots.append([entry for key in chosen or alternatives for entry in list_entries(key)])
        if not chosen:
            shorthands = [rule.shorthand for rule in model.rules if rule.shorthand]
    return shorthands + [f"{{{', '.join(entries)}}}" for entries in product(*slots)]
