"""Change every field in the CRDs of kagent 0.x. `tests/render/sweep` does the same for the other targets."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from typing import Any

import pytest
import yaml

from kagent_render.manifests.v0_fields import AGENT_FIELDS, Unread
from tests.review.locks.every_field import MAY_PASS
from tests.review.locks.projects import Scenario, compare
from tests.support import upstream_crd

pytestmark = pytest.mark.oracle

_TYPES = {"string": str, "integer": int, "array": list, "object": dict}


@cache
def get_schema(version: str, kind: str = "Agent") -> Any:
    crd = yaml.load(upstream_crd(f"kagent.dev_{kind.lower()}s.yaml").read_text(), yaml.CSafeLoader)
    (found,) = (served for served in crd["spec"]["versions"] if served["name"] == version)
    return found["schema"]["openAPIV3Schema"]["properties"]["spec"]


def vary(schema: Any, path: str = "") -> Iterator[tuple[str, Any, Any]]:
    """Yield each leaf's path with two values that differ only there. Required fields and names are set."""
    if "items" in schema:
        yield from ((at, [old], [new]) for at, old, new in vary(schema["items"], f"{path}[]"))
    elif properties := schema.get("properties"):
        needed = properties.keys() & {*schema.get("required", ()), "name", "toolServer", "mcpServer"}
        others = {name: next(vary(properties[name]))[1] for name in needed}
        for name, child in properties.items():
            for at, old, new in vary(child, f"{path}.{name}".lstrip(".")):
                yield at, {**others, name: old}, {**others, name: new}
    else:
        samples = {"integer": (0, 2), "boolean": (False, True), "object": ({"a": "1"}, {"a": "2"})}
        values = schema.get("enum") or samples.get(schema.get("type"), ("a", "b"))
        yield path, values[0], values[1] if len(values) > 1 else "other"


@pytest.mark.parametrize(
    ("version", "key"),
    [
        ("v1alpha1", "Agent/clerk"),
        ("v1alpha2", "Agent/clerk"),
        ("v1alpha2", "ModelConfig/model"),
        ("v1alpha2", "RemoteMCPServer/till"),
    ],
)
def test_every_field_fails_the_gate_unless_it_is_expected_to_pass(version: str, key: str) -> None:
    kind, name = key.split("/")
    fields = list(vary(get_schema(version, kind), kind))
    template = Scenario("v0", {}).base
    sides = []
    for side in (0, 1):
        # Each field gets a namespace, so that one compilation covers them all.
        objects = {"api": f"kagent.dev/{version}", "RenderConfig": template["RenderConfig"]}
        for number, (_, *specs) in enumerate(fields):
            objects[f"Agent/n{number}/clerk"] = template["Agent/clerk"]
            objects[f"{kind}/n{number}/{name}"] = (
                {"type": "BYO", **specs[side]} if "byo" in specs[side] else specs[side]
            )
        sides.append(objects)
    stopped = {agent for finding in compare(*sides).findings for agent in finding.agents}
    passing = [path for number, (path, *_) in enumerate(fields) if f"n{number}/clerk" not in stopped]
    assert [path for path in passing if not MAY_PASS.fullmatch(path)] == []
    assert 0 < len(passing) < len(fields)


def test_fields_have_the_names_and_types_in_the_crd() -> None:
    pending: list[tuple[Any, Any]] = [(AGENT_FIELDS, get_schema("v1alpha2"))]
    for shape, schema in pending:
        if shape is not object and not isinstance(shape, Unread):
            assert (shape if isinstance(shape, type) else type(shape)) is _TYPES[schema["type"]]
        if isinstance(shape, list):
            pending.append((shape[0], schema["items"]))
        elif isinstance(shape, dict):
            properties = schema.get("items", schema)["properties"]
            assert shape.keys() == properties.keys()
            pending += ((child, properties[name]) for name, child in shape.items())
