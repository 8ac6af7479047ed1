"""Enforce pins, which are the reviewed tool definitions of MCP servers. See docs/guides/tools.md."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from kagent_runtime.engine import TurnError
from kagent_runtime.skills import read_skill

Definition = dict[str, Any]
"""A tool's `name`, `description`, `annotations` and `inputSchema`, in MCP's JSON format."""


def read_pin(directory: Path, digest: str) -> dict[str, Definition]:
    """Return the reviewed tool definitions by name. Raise TurnError if kagent-apply did not upload them."""
    files = read_skill(directory, digest)
    if files is None:
        hint = "send the message again, so that kagent-apply uploads the definitions again"
        raise TurnError("SKILL_INVALID", "the pinned tool definitions are missing or corrupt", hint)
    tools = map(json.loads, files["tools.jsonl"].splitlines())
    return {
        tool["name"]: {key: tool[key] for key in tool if key not in ("readOnly", "abilities")}
        for tool in tools
    }


def describe_drift(
    pinned: Mapping[str, Definition], offered: Mapping[str, Definition], *, report_new: bool
) -> str:
    """Summarize how a server's tools differ from the pinned ones. The result is empty if they do not."""
    groups = {
        "changed": [
            it for it in pinned if it in offered and _normalize(pinned[it]) != _normalize(offered[it])
        ],
        "removed": [it for it in pinned if it not in offered],
        "new": [it for it in offered if it not in pinned] if report_new else [],
    }
    return "; ".join(f"{change}: {', '.join(sorted(names))}" for change, names in groups.items() if names)


def _normalize(definition: Definition) -> object:
    """Convert all numbers to floats for comparison, because pinning rounds integers above 64 bits."""
    return json.loads(json.dumps(definition), parse_int=float)


def find_undeclared(value: object, schema: Any, root: Any = None, path: str = "") -> Iterator[str]:
    """Yield the path of each argument that a schema does not declare.

    Ordinary validation would accept an argument that the server added after its schema was pinned, because
    few schemas set `additionalProperties: false`. A nested object that declares no properties allows any key.
    """
    root = root or schema
    branches = list(_flatten(schema, root, set()))
    if isinstance(value, list):
        for index, item in enumerate(value):
            items = {"anyOf": [branch.get("items") for branch in branches]}
            yield from find_undeclared(item, items, root, f"{path}[{index}]")
    elif isinstance(value, dict):
        declared = [it["properties"] for it in branches if isinstance(it.get("properties"), dict)]
        is_open = any(
            it.get("additionalProperties", False) is not False or "patternProperties" in it for it in branches
        )
        for name, item in value.items():
            inner = f"{path}.{name}".removeprefix(".")
            if found := [properties[name] for properties in declared if name in properties]:
                yield from find_undeclared(item, {"anyOf": found}, root, inner)
            elif not is_open and (any(declared) or not path):
                yield inner


def _flatten(schema: Any, root: Any, seen: set[int]) -> Iterator[dict[str, Any]]:
    """Yield a schema and every schema that it includes by reference or as an alternative."""
    if not isinstance(schema, dict) or id(schema) in seen:
        return
    seen.add(id(schema))
    yield schema
    included = [schema.get("then"), schema.get("else")]
    for key in ("allOf", "anyOf", "oneOf"):
        included += schema[key] if isinstance(schema.get(key), list) else ()
    if "$ref" in schema:
        target = root
        for step in str(schema["$ref"]).split("/")[1:]:
            target = target.get(step) if isinstance(target, dict) else None
        included.append(target)
    for other in included:
        yield from _flatten(other, root, seen)
