"""Check the reading of kagent 0.x Agents against upstream's CRD, field by field."""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import cache
from typing import Any
from unittest.mock import Mock

import pytest
import yaml
from kagent_review.diff.objects import Copy, ObjectComparer

from kagent_render.manifests.objects import read_objects
from kagent_render.manifests.v0 import AGENT_SHAPE
from tests.support import upstream_crd

pytestmark = pytest.mark.oracle

_TYPES = {"string": str, "integer": int, "array": list, "object": dict}
_NEUTRAL = (
    *("iconUrl", "documentationUrl", "version", "a2aConfig", "stream", "context.compaction"),
    *("deployment.replicas", "deployment.resources", "deployment.imagePullPolicy"),
    *("description", "systemMessage"),
    *("deployment.affinity", "deployment.nodeSelector", "deployment.tolerations"),
)


@cache
def get_schema(version: str) -> Any:
    crd = yaml.load(upstream_crd("kagent.dev_agents.yaml").read_text(), yaml.CSafeLoader)
    (found,) = (served for served in crd["spec"]["versions"] if served["name"] == version)
    return found["schema"]["openAPIV3Schema"]["properties"]["spec"]


def vary(schema: Any, path: str = "") -> Iterator[tuple[str, Any, Any]]:
    """Yield each leaf's path with two values that differ only there. Required fields and names are set."""
    if "items" in schema:
        yield from ((at, [old], [new]) for at, old, new in vary(schema["items"], path))
    elif properties := schema.get("properties"):
        needed = properties.keys() & {*schema.get("required", ()), "name", "toolServer", "mcpServer"}
        others = {name: next(vary(properties[name]))[1] for name in needed}
        for name, child in properties.items():
            for at, old, new in vary(child, f"{path}.{name}".lstrip(".")):
                yield at, {**others, name: old}, {**others, name: new}
    else:
        samples = {"integer": (0, 2), "boolean": (False, True), "object": ({"a": "1"}, {"a": "2"})}
        yield path, *(schema.get("enum") or samples.get(schema.get("type"), ("a", "b")))[:2]


def list_objects(version: str, spec: dict[str, Any]) -> list[Copy]:
    spec = {"type": "BYO", **spec} if "byo" in spec else spec
    metadata = {"name": "clerk", "namespace": "shop"}
    value = {"apiVersion": f"kagent.dev/{version}", "kind": "Agent", "metadata": metadata, "spec": spec}
    return [Copy(found, None) for found in read_objects("agent.json", json.dumps(value).encode())]


@pytest.mark.parametrize("version", ["v1alpha1", "v1alpha2"])
def test_every_field_widens_unless_it_is_listed_as_neutral(version: str) -> None:
    unnoticed, compare = [], ObjectComparer(Mock(), Mock()).compare
    for path, old, new in vary(get_schema(version)):
        field = path.removeprefix("declarative.").removeprefix("byo.")
        if not any(f"{field}.".startswith(f"{neutral}.") for neutral in _NEUTRAL):
            sides = list_objects(version, old), list_objects(version, new)
            if not any(change.widens for change in (*compare(*sides), *compare(*sides[::-1]))):
                unnoticed.append(path)
    assert unnoticed == []


def test_interpreted_fields_have_the_types_in_the_crd() -> None:
    pending: list[tuple[Any, Any]] = [(AGENT_SHAPE, get_schema("v1alpha2"))]
    for shape, schema in pending:
        assert (shape if isinstance(shape, type) else type(shape)) is _TYPES[schema["type"]]
        if isinstance(shape, list):
            pending.append((shape[0], schema["items"]))
        elif isinstance(shape, dict):
            pending += ((child, schema["properties"][name]) for name, child in shape.items())
