"""Test unusual input schemas of MCP tools."""

from typing import Any
from unittest.mock import AsyncMock

import pytest
from jsonschema import Draft202012Validator

from kagent_runtime.tools.base import AgentTool
from kagent_runtime.tools.pins import find_undeclared
from kagent_runtime.tools.schemas import adapt_schema


@pytest.mark.parametrize(
    "schema", [{"anyOf": [False, {"properties": {"path": {}}}]}, {"properties": {"path": "string"}}]
)
def test_subschema_that_is_not_an_object_is_adapted(schema: dict[str, Any]) -> None:
    adapted = adapt_schema(AgentTool("tool", "read", "", schema, AsyncMock()), "python").schema
    Draft202012Validator.check_schema(adapted)
    assert list(adapted["properties"]) == ["path"]


@pytest.mark.parametrize("reference", ["#/$defs/choice/anyOf/0", "#/$defs/a~1b", "own.json#/$defs/a~1b"])
def test_pin_finds_undeclared_argument_behind_a_reference(reference: str) -> None:
    target: object = {"properties": {"name": {}}}
    schema = {
        "properties": {"pod": {"$ref": reference}},
        "$defs": {"choice": {"anyOf": [target]}, "a/b": target},
    }
    assert list(find_undeclared({"pod": {"name": "a", "force": True}}, schema)) == ["pod.force"]


@pytest.mark.parametrize("engine", ["python", "claude", "codex"])
def test_constraints_that_move_into_the_description_keep_their_letters(engine: str) -> None:
    schema = {"anyOf": [{"properties": {"action": {"const": word}}} for word in ("返金", "Rückgabe")]}
    description = adapt_schema(AgentTool("tool", "read", "", schema, AsyncMock()), engine).description
    assert "返金" in description
    assert "\\u" not in description
