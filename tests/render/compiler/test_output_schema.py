"""The subset of JSON Schema that an output schema may use."""

from __future__ import annotations

import json
from typing import Any

import pytest

from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.common.formats.document import Document
from kagent_render.compiler.model.bundle import OutputSchema
from kagent_render.compiler.model.env import Provenance
from kagent_render.compiler.resolve.output_schema import read_output_schema
from tests.render.manifests.manifests import NullLocator

FIELD = Provenance(Document("agent.yaml", {}, NullLocator()), ("schema",))


def test_inline_schema_and_json_text_give_the_same_result() -> None:
    schema = {
        "type": "object",
        "properties": {"oneOf": {"type": "array", "items": {"$ref": "#/$defs/a~1b"}}},
        "required": ["oneOf"],
        "additionalProperties": False,
        "$defs": {"a/b": {"anyOf": [{"type": ["string", "null"], "pattern": "^a+$"}, {"const": {"if": 1}}]}},
    }
    for source in (schema, json.dumps(schema)):
        result = read_output_schema(source, FIELD, strict=True)
        assert isinstance(result, OutputSchema)
        assert json.dumps(result.schema) == json.dumps(schema, sort_keys=True)


@pytest.mark.parametrize(
    ("keywords", "strict", "field"),
    [
        ({"type": "array"}, False, "type"),
        ({"properties": {"a": {"minimum": 1}}}, False, "properties.a.minimum"),
        ({"properties": {"a": "string"}}, False, "properties.a"),
        ({"properties": {"a": {"type": [{}]}}}, False, "properties.a.type"),
        ({"properties": []}, False, "properties"),
        ({"anyOf": [{"items": [{}]}]}, False, "anyOf[0].items"),
        ({"additionalProperties": {"pattern": "(?=a)"}}, False, "additionalProperties.pattern"),
        ({"$ref": "https://example.com/schema"}, False, "$ref"),
        ({"$ref": "#"}, False, "$ref"),
        ({"$defs": {"a": {"$ref": "#/$defs/b"}, "b": {"items": {"$ref": "#/$defs/a"}}}}, False, "$defs.a"),
        ({}, True, "additionalProperties"),
        ({"properties": {"a": {}}, "additionalProperties": False}, True, "required"),
    ],
)
def test_error_points_to_the_keyword(keywords: dict[str, Any], strict: bool, field: str) -> None:
    error = read_output_schema({"type": "object", **keywords}, FIELD, strict=strict)
    assert isinstance(error, Diagnostic)
    assert (error.reason, error.field) == ("OutputSchemaInvalid", f"schema.{field}")


@pytest.mark.parametrize(
    "text",
    [
        "",
        "type: object",
        "[]",
        "[" * 5000,
        '{"type": "object", "const": NaN}',
        json.dumps({"type": "object", "title": "a" * 70_000}),
    ],
    ids=["empty", "YAML", "list", "deep", "NaN", "large"],
)
def test_invalid_text(text: str) -> None:
    error = read_output_schema(text, FIELD, strict=False)
    assert isinstance(error, Diagnostic)
    assert (error.reason, error.field) == ("OutputSchemaInvalid", "schema")
