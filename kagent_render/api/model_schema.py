"""Convert manifest models to an intermediate schema, from which CRDs and JSON Schemas are derived.

The result uses OpenAPI keywords, plus a `rules` key with the `CrossFieldRule` and `StringCheck` objects.
`crd` and `json_schema` each translate those rules to their own format.
"""

from __future__ import annotations

import ast
import copy
import functools
import importlib
import inspect
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final, Literal, get_args, get_origin

from pydantic.fields import FieldInfo

from kagent_render.api.base import (
    Format,
    IntOrString,
    ListAtomic,
    ListMap,
    ListSet,
    OpenModel,
    StrictModel,
    StringCheck,
)
from kagent_render.api.shape import unwrap_annotation

Schema = dict[str, Any]

PRESERVE_UNKNOWN_FIELDS: Final = "x-kubernetes-preserve-unknown-fields"
"""Keyword that allows fields which the schema does not describe."""

_TYPES: Final = {str: "string", int: "integer", bool: "boolean"}
_SIZES: Final = {
    "string": {"min_length": "minLength", "max_length": "maxLength"},
    "array": {"min_length": "minItems", "max_length": "maxItems"},
    "object": {"min_length": "minProperties", "max_length": "maxProperties"},
}
_LIMITS: Final = {"ge": "minimum", "le": "maximum", "pattern": "pattern"}
_SUBSCHEMA_KEYWORDS: Final = ("items", "additionalProperties", "propertyNames")


def build_model_schema(model: type[StrictModel]) -> Schema:
    """Describe a pydantic model as the OpenAPI-style schema from which its CRD and JSON Schema are built."""
    texts = _describe_fields(model)
    fields = {info.alias or name: (info, texts.get(name)) for name, info in model.model_fields.items()}
    required = sorted(alias for alias, (info, _) in fields.items() if info.is_required())
    properties = {alias: _field_schema(*fields[alias]) for alias in sorted(fields)}
    return {
        "description": _describe_model(model),
        "type": "object",
        **({"properties": properties} if properties else {}),
        **({"required": required} if required else {}),
        **({PRESERVE_UNKNOWN_FIELDS: True} if issubclass(model, OpenModel) else {}),
        **({"x-kubernetes-map-type": "atomic"} if model.atomic else {}),
        "rules": [*model.rules],
    }


def map_subschemas(schema: Schema, transform: Callable[[Schema], Schema]) -> Schema:
    """Return a copy of `schema` with `transform` applied to each direct subschema."""
    changed = {
        key: transform(value) if key in _SUBSCHEMA_KEYWORDS else value for key, value in schema.items()
    }
    if "properties" in schema:
        changed["properties"] = {name: transform(value) for name, value in schema["properties"].items()}
    return changed


def _field_schema(info: FieldInfo, text: str | None) -> Schema:
    kind, markers = unwrap_annotation(info.annotation)
    schema = _value_schema(kind, [*info.metadata, *markers])
    if text:
        schema = {
            "description": text,
            **{key: value for key, value in schema.items() if key != "description"},
        }
    if not info.is_required() and info.default is not None:
        schema["default"] = copy.deepcopy(info.default)
    return schema


def _value_schema(kind: Any, markers: list[Any]) -> Schema:
    markers = list(_flatten_markers(markers))
    schema = _type_schema(kind, markers)
    for marker in markers:
        schema.update(_constraint_keywords(schema.get("type", ""), marker))
    checks = [marker for marker in markers if isinstance(marker, StringCheck)]
    return {**schema, "rules": [*schema.get("rules", ()), *checks]}


def _flatten_markers(markers: list[Any]) -> Iterator[Any]:
    """Expand each pydantic `Field` into the constraints that it contains."""
    for marker in markers:
        yield from marker.metadata if isinstance(marker, FieldInfo) else (marker,)


def _type_schema(kind: Any, markers: list[Any]) -> Schema:
    origin, arguments = get_origin(kind), get_args(kind)
    if isinstance(kind, type) and issubclass(kind, StrictModel):
        return build_model_schema(kind)
    if origin is list:
        return {
            "type": "array",
            "items": _value_schema(*unwrap_annotation(arguments[0])),
            **_list_type(markers),
        }
    if origin is dict:
        return _map_schema(
            _value_schema(*unwrap_annotation(arguments[0])), _value_schema(*unwrap_annotation(arguments[1]))
        )
    if origin is Literal:
        return {"type": "string", "enum": [*arguments]}
    if kind is not Any:
        form = next((marker.name for marker in markers if isinstance(marker, Format)), None)
        return {"type": _TYPES[kind], **({"format": form} if form else {})}
    either = next((marker for marker in markers if isinstance(marker, IntOrString)), None)
    return {PRESERVE_UNKNOWN_FIELDS: True} if either is None else _int_or_string(either.pattern)


def _map_schema(keys: Schema, values: Schema) -> Schema:
    if PRESERVE_UNKNOWN_FIELDS in values:
        return {"type": "object", PRESERVE_UNKNOWN_FIELDS: True}
    named = {"propertyNames": keys} if keys != _value_schema(str, []) else {}
    return {"type": "object", "additionalProperties": values, **named}


def _int_or_string(pattern: str) -> Schema:
    return {
        "anyOf": [{"type": "integer"}, {"type": "string"}],
        "pattern": pattern,
        "x-kubernetes-int-or-string": True,
    }


def _list_type(markers: list[Any]) -> Schema:
    for marker in markers:
        match marker:
            case ListMap(key):
                return {"x-kubernetes-list-map-keys": [key], "x-kubernetes-list-type": "map"}
            case ListSet():
                return {"x-kubernetes-list-type": "set"}
            case ListAtomic():
                return {"x-kubernetes-list-type": "atomic"}
    return {}


def _constraint_keywords(kind: str, marker: Any) -> Schema:
    """Convert a pydantic length, range or pattern constraint to schema keywords."""
    names = {**_SIZES.get(kind, {}), **_LIMITS}
    found = {keyword: getattr(marker, name, None) for name, keyword in names.items()}
    return {keyword: value for keyword, value in found.items() if value is not None}


def _describe_model(model: type[StrictModel]) -> str:
    return " ".join((inspect.getdoc(model) or "").split())


def _describe_fields(model: type[StrictModel]) -> Mapping[str, str]:
    """Return field docstrings by Python field name, including inherited fields."""
    found: dict[str, str] = {}
    for base in reversed(model.__mro__):
        if base.__module__.startswith(f"{__package__}."):
            found |= _read_module_docstrings(base.__module__).get(base.__name__, {})
    return found


@functools.cache
def _read_module_docstrings(name: str) -> Mapping[str, Mapping[str, str]]:
    # Python does not keep attribute docstrings at run time, so read them from the source.
    try:
        source = inspect.getsource(importlib.import_module(name))
    except OSError:
        source = ""  # installed without sources: omit field descriptions
    classes = (node for node in ast.parse(source).body if isinstance(node, ast.ClassDef))
    return {node.name: dict(_read_field_docstrings(node)) for node in classes}


def _read_field_docstrings(node: ast.ClassDef) -> Iterator[tuple[str, str]]:
    for field, text in zip(node.body, node.body[1:], strict=False):
        if (
            isinstance(field, ast.AnnAssign)
            and isinstance(field.target, ast.Name)
            and isinstance(text, ast.Expr)
            and isinstance(text.value, ast.Constant)
            and isinstance(text.value.value, str)
        ):
            yield field.target.id, text.value.value
