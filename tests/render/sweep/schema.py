"""List the fields that `kagent-render schema` describes, and set one of them in a spec."""

from __future__ import annotations

import functools
import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from tests.render.sweep.samples import VALUES
from tests.running import run
from tests.support import REPOSITORY

Node = dict[str, Any]


@dataclass(frozen=True)
class Edit:
    """A change of one field, such as `Harness.env[].value`. A value of None leaves the field out."""

    name: str
    path: tuple[str | int, ...]
    before: Any
    after: Any

    @property
    def kind(self) -> str:
        return self.name.partition(".")[0]


@functools.cache
def _read_schema() -> Any:
    return json.loads(run("schema", cwd=REPOSITORY).out)


def _resolve(node: Node) -> Node:
    reference = node.get("$ref") or node.get("allOf", [{}])[0].get("$ref")
    if not reference:
        return node
    return _resolve(functools.reduce(dict.__getitem__, reference.split("/")[1:], _read_schema()))


def find_spec(api: str, kind: str) -> Node:
    """Return the schema of a kind's `spec`, or {} if the API has no such kind."""
    definition = _read_schema()["definitions"].get(f"{kind}.{api}".replace("/", "."))
    return _resolve(definition["properties"]["spec"]) if definition else {}


def list_edits(node: Node, name: str, path: tuple[str | int, ...] = ()) -> Iterator[Edit]:
    """Yield at least one edit for each field below a node."""
    node = _resolve(node)
    if "items" in node:
        yield from list_edits(node["items"], f"{name}[]", (*path, 0))
    elif path and not node.get("properties"):
        yield from (Edit(name, path, *values) for values in _choose_values(name, node))
    for key, child in node.get("properties", {}).items():
        yield from list_edits(child, f"{name}.{key}", (*path, key))


def _choose_values(name: str, node: Node) -> list[tuple[Any, Any]]:
    if "enum" in node:
        first = node.get("default", node["enum"][0])
        return [(first, other) for other in node["enum"] if other != first]
    if "const" in node and "default" in node:  # Its only value is its default, so it cannot change.
        return []
    if "const" in node or node.get("properties") == {}:
        return [(None, node.get("const", {}))]
    default = node.get("default", False)
    value = {"boolean": (default, not default), "integer": (417, 423)}.get(str(node.get("type")), "@@")
    value = next((known for pattern, known in VALUES.items() if re.search(pattern, name)), value)
    if isinstance(value, tuple):
        return [value]
    before, after = (json.loads(json.dumps(value).replace("@@", word)) for word in ("alpha", "omega"))
    return [(before, after)]


def set_field(value: Any, node: Node, name: str, path: tuple[str | int, ...] | None, leaf: Any) -> Any:
    """Return `value` with `leaf` at `path`, and the required fields. A `path` of None only adds those."""
    if path == ():
        return leaf
    node = _resolve(node)
    step, rest = (path[0], path[1:]) if path else (None, None)
    if "items" in node:
        item = set_field(value[0] if value else None, node["items"], f"{name}[]", rest, leaf)
        return [] if item is None else [item]
    if not node.get("properties"):
        return node.get("const") or _choose_values(name, node)[0][0]
    fields = dict(value or {})
    for key, child in node["properties"].items():
        if key == step or (key in node.get("required", ()) and key not in fields):
            fields[key] = set_field(
                fields.get(key), child, f"{name}.{key}", rest if key == step else None, leaf
            )
    return {key: item for key, item in fields.items() if item is not None}
