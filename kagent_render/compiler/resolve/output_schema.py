"""Validate an agent's output schema against the subset of JSON Schema that kagent 1.0 accepts.

An output schema makes an agent answer with JSON. A schema that kagent or the model's provider rejects would
fail only when the agent runs, so we check it while compiling. Only the first problem is reported. See
docs/reference/manifests.md for the allowed keywords.
"""

from __future__ import annotations

import graphlib
import json
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from pydantic_core import SchemaError, SchemaValidator, core_schema, from_json

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, format_field
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.wording import format_choices
from kagent_render.common.formats.json import CanonicalFormError, canonical_json
from kagent_render.compiler.model.bundle import OutputSchema
from kagent_render.compiler.model.env import Provenance

_Problem = tuple[FieldPath, str, str]
"""The path within the schema, a message and a hint."""

_MAX_BYTES: Final = 64 * 1024
_TYPES: Final = ("object", "array", "string", "number", "integer", "boolean", "null")
_DEFINITIONS: Final = "#/$defs/"
_IDENTIFIERS: Final = ("$schema", "$id")
"""The keywords that only say which schema this is. Generators add them, but some providers refuse them."""


def _is_string(value: object) -> bool:
    return isinstance(value, str)


def _is_object(value: object) -> bool:
    return isinstance(value, dict)


def _is_filled_list(value: object) -> bool:
    return isinstance(value, list) and bool(value)


def _is_name_list(value: object) -> bool:
    return isinstance(value, list) and all(map(_is_string, value)) and len(set(value)) == len(value)


def _is_type(value: object) -> bool:
    names = value if isinstance(value, list) else [value]
    return bool(names) and _is_name_list(names) and all(name in _TYPES for name in names)


def _is_pattern(value: object) -> bool:
    """Check a pattern with pydantic's regex engine. Like RE2, it has no lookaround or backreferences."""
    try:
        return isinstance(value, str) and bool(SchemaValidator(core_schema.str_schema(pattern=value)))
    except SchemaError:
        return False


_KEYWORDS: Final[Mapping[str, tuple[Callable[[object], bool], str]]] = {
    "type": (_is_type, f"{format_choices(_TYPES)}, or a list of these"),
    "properties": (_is_object, "an object"),
    "required": (_is_name_list, "a list of unique property names"),
    "additionalProperties": (lambda value: isinstance(value, bool | dict), "a boolean or a schema"),
    "items": (_is_object, "a schema"),
    "enum": (_is_filled_list, "a list of at least one value"),
    "const": (lambda _: True, "any value"),
    "anyOf": (_is_filled_list, "a list of at least one schema"),
    "pattern": (_is_pattern, "a regular expression in RE2 syntax"),
    "$defs": (_is_object, "an object"),
    **dict.fromkeys(("$ref", "format", "title", "description", *_IDENTIFIERS), (_is_string, "a string")),
}
"""The allowed keywords, each with a test for its value and a description of what the test accepts."""


def read_output_schema(
    source: Mapping[str, Any] | str, provenance: Provenance, *, strict: bool
) -> OutputSchema | Diagnostic:
    """Return a validated schema, or its first error. `source` is an inline schema or a ConfigMap's JSON text.

    Keys are sorted, so that their order in the manifest does not affect the revision.
    """
    problem: _Problem | None
    try:
        schema = json.loads(canonical_json(from_json(source) if isinstance(source, str) else source))
    except (ValueError, CanonicalFormError) as error:
        problem = (), f"it is not valid JSON ({error})", "write the schema as JSON, not as YAML"
    else:
        problem = next(_find_problems(schema, strict=strict), None)
    if problem is None:
        for _, nested in walk_schemas(schema):
            for keyword in _IDENTIFIERS:
                nested.pop(keyword, None)
        return OutputSchema(schema, strict, provenance)
    path, message, hint = problem
    # A diagnostic cannot point into the JSON text of a ConfigMap, so the message names the place instead.
    in_config_map = isinstance(source, str)
    location = f" at `{format_field(path)}`" if in_config_map and path else ""
    return provenance.document.diagnostic(
        Reason.OUTPUT_SCHEMA_INVALID,
        provenance.field if in_config_map else (*provenance.field, *path),
        f"invalid output schema{location}: {message}",
        hint=hint,
    )


def walk_schemas(schema: Any, path: FieldPath = ()) -> Iterator[tuple[FieldPath, Any]]:
    """Yield a schema and all schemas nested in it, each with its path.

    The caller must stop at the first invalid schema, because looking inside that schema may raise an error.
    """
    yield path, schema
    for keyword in ("properties", "$defs"):
        for name, child in schema.get(keyword, {}).items():
            yield from walk_schemas(child, (*path, keyword, name))
    for keyword in ("items", "additionalProperties"):
        if isinstance(schema.get(keyword), dict):
            yield from walk_schemas(schema[keyword], (*path, keyword))
    for index, child in enumerate(schema.get("anyOf", ())):
        yield from walk_schemas(child, (*path, "anyOf", index))


def _find_problems(root: Any, *, strict: bool) -> Iterator[_Problem]:
    """Yield a schema's problems. Read only the first, as later checks assume that earlier ones passed."""
    if not isinstance(root, dict) or root.get("type") != "object":
        yield ("type",), "the answer must be a JSON object", "set `type: object` at the top of the schema"
    if len(canonical_json(root)) > _MAX_BYTES:
        yield (), f"it is larger than {_MAX_BYTES // 1024} KiB", "shorten its descriptions"
    for path, schema in walk_schemas(root):
        if not isinstance(schema, dict):
            yield path, "a schema must be an object", "write a schema such as `{type: string}`"
        for keyword, value in schema.items():
            if keyword not in _KEYWORDS:
                hint = f"explain the constraint in `description`; use only {format_choices(list(_KEYWORDS))}"
                yield (*path, keyword), f"the keyword `{keyword}` is not supported", hint
            is_valid, expected = _KEYWORDS[keyword]
            if not is_valid(value):
                yield (*path, keyword), f"the value of `{keyword}` is not valid", f"use {expected}"
        if strict and ("properties" in schema or "object" in schema.get("type", ())):
            yield from _check_strict_object(schema, path)
    yield from _check_references(root)


def _check_strict_object(schema: Mapping[str, Any], path: FieldPath) -> Iterator[_Problem]:
    """Apply the rules of OpenAI's strict mode, which fails every request whose schema breaks them."""
    if schema.get("additionalProperties") is not False:
        message = "`outputSchemaStrict` does not allow additional properties"
        yield (*path, "additionalProperties"), message, "set `additionalProperties: false`"
    for name in schema.get("properties", ()):
        if name not in schema.get("required", ()):
            hint = f'add `{name}` to `required`, and add `"null"` to its types if it may have no value'
            yield (*path, "required"), "`outputSchemaStrict` does not allow optional properties", hint


def _check_references(root: Mapping[str, Any]) -> Iterator[_Problem]:
    """Require each `$ref` to name an entry of `$defs`, such as `#/$defs/Item`, without forming a cycle."""
    # A reference is a JSON Pointer (RFC 6901), which escapes `~` and `/`.
    names = {
        _DEFINITIONS + name.replace("~", "~0").replace("/", "~1"): name for name in root.get("$defs", {})
    }
    dependencies: graphlib.TopologicalSorter[object] = graphlib.TopologicalSorter()
    for path, schema in walk_schemas(root):
        if "$ref" not in schema:
            continue
        if schema["$ref"] not in names:
            yield (*path, "$ref"), "`$ref` does not name an entry of `$defs`", f"use `{_DEFINITIONS}NAME`"
        if path[:1] == ("$defs",):
            dependencies.add(path[1], names[schema["$ref"]])
    try:
        dependencies.prepare()
    except graphlib.CycleError as error:
        name = error.args[1][0]
        yield (
            ("$defs", name),
            f"the definition `{name}` refers to itself",
            "write out each level that you need instead of the recursive `$ref`",
        )
