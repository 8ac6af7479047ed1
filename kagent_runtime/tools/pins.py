"""Enforce pins, which are the tool definitions of an MCP server as they were reviewed and committed to Git.

An MCP server can change its tools at any time, for example by adding a `force` argument or by putting
instructions in a description. If a server is pinned, `mcp.py` shows the model the pinned definitions instead,
and uses this module in three ways:

- `describe_drift` tells the user how the server's current definitions differ from the pin.
- `check_arguments` checks each call against the pinned schema. If a tool needs approval but has no pin, its
  calls are checked against the server's own schema, so that nobody is asked about a call that cannot run.
- `identify_definition` lets `agent/approvals.py` notice that a tool has changed since a call was approved.

See docs/guides/tools.md.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from kagent_runtime.engine import TurnError
from kagent_runtime.skills import read_skill
from kagent_runtime.tools.schemas import resolve_reference

Definition = dict[str, Any]
"""A tool's `name`, `description`, `annotations` and `inputSchema`, in MCP's JSON format."""

_CREDENTIAL: Final = r'(?:[^\s"\\]+|-----BEGIN [^"]+)'
"""Matches what pinning may have redacted within a JSON string: one word, or a private key."""
_UNORDERED: Final = ("required", "enum", "type", "allOf", "anyOf", "oneOf")
"""The lists in a JSON Schema whose order has no meaning. Some servers shuffle them on each start."""
_ENFORCED: Final = (
    "type",
    "enum",
    "const",
    "properties",
    "additionalProperties",
    "items",
    "prefixItems",
    "allOf",
    "anyOf",
    "$ref",
)
"""The JSON Schema keywords that `find_invalid` checks, besides those for required arguments.

The first three restrict a value, and the others lead to nested schemas. Any other keyword, such as `maximum`,
is left for the server to check.
"""


def read_pin(directory: Path, digest: str) -> dict[str, Definition]:
    """Return the reviewed tool definitions by name. Raise TurnError if kagent-apply did not upload them."""
    files = read_skill(directory, digest)
    if files is None:
        hint = "send the message again, so that kagent-apply uploads the definitions again"
        raise TurnError("SKILL_INVALID", "the pinned tool definitions are missing or corrupt", hint)
    definitions = {}
    for line in files["tools.jsonl"].splitlines():
        tool = json.loads(line)
        # This key is our own addition to the pin, and not part of MCP's definition of a tool.
        definitions[tool["name"]] = {key: tool[key] for key in tool if key != "readOnly"}
    return definitions


def describe_drift(
    pinned: Mapping[str, Definition], offered: Mapping[str, Definition], *, report_new: bool
) -> str:
    """Summarize how the tools that a server offers differ from the pinned ones.

    The result looks like `changed: get_pod; removed: list_pods`, and is empty if nothing differs. Tools that
    are not in the pin are listed only if `report_new` is true.
    """
    groups: dict[str, list[str]] = {"changed": [], "removed": [], "new": []}
    for name, definition in pinned.items():
        if name not in offered:
            groups["removed"].append(name)
        elif not _matches_pin(definition, offered[name]):
            groups["changed"].append(name)
    if report_new:
        groups["new"] = [name for name in offered if name not in pinned]
    return "; ".join(f"{change}: {', '.join(sorted(names))}" for change, names in groups.items() if names)


def is_equivalent(first: Definition, second: Definition) -> bool:
    """Return whether two definitions differ at most in an order that has no meaning."""
    return _normalize(first) == _normalize(second)


def identify_definition(server: str, shown: Definition, offered: Definition) -> str:
    """Return a digest that changes whenever a tool changes, either in its pin or on its server.

    `shown` is the definition that the model gets. If the tool has no pin, that is the same as `offered`.
    """
    # A server may rotate a credential that the pin has redacted, and its tool is then still the same.
    current = shown if _matches_pin(shown, offered) else offered
    text = json.dumps([server, _normalize(shown), _normalize(current)])
    return hashlib.sha256(text.encode()).hexdigest()[:32]


def _matches_pin(pinned: Definition, offered: Definition) -> bool:
    """Return whether a definition is the pinned one, in which `[redacted]` replaces each credential."""
    expected, actual = _normalize(pinned), _normalize(offered)
    if "[redacted]" not in expected:
        return expected == actual
    return bool(re.fullmatch(_CREDENTIAL.join(map(re.escape, expected.split("[redacted]"))), actual))


def _normalize(definition: Definition) -> str:
    def sort_lists(schema: dict[str, Any]) -> dict[str, Any]:
        for keyword in _UNORDERED:
            if isinstance(schema.get(keyword), list):
                schema[keyword].sort(key=json.dumps)
        return schema

    # All numbers become floats, because pinning rounds integers above 64 bits.
    text = json.dumps(definition, sort_keys=True)
    return json.dumps(json.loads(text, parse_int=float, object_hook=sort_lists))


def check_arguments(arguments: Mapping[str, Any], schema: Mapping[str, Any], *, is_pinned: bool) -> str:
    """Return what the model must correct in a call's arguments, or an empty string if they are valid."""
    if is_pinned and (undeclared := list(find_undeclared(arguments, schema))):
        return f"The tool has no argument named {', '.join(undeclared)}."
    if invalid := find_invalid(arguments, schema):
        return f"Correct these arguments: {'; '.join(invalid)}"
    return ""


def find_invalid(arguments: Mapping[str, Any], schema: Mapping[str, Any]) -> list[str]:
    """Describe each argument that is missing, or whose type or value the schema does not allow.

    For example, a server may have added `delete` to the enum of an `action` argument since the review. The
    server would accept that value, so the runtime has to refuse it.
    """
    from jsonschema import Draft202012Validator, validators  # Slow to import.
    from referencing import Registry

    def translate(node: dict[str, Any]) -> dict[str, Any]:
        """Rewrite the forms of older dialects."""
        if isinstance(node.get("$schema"), str):  # It would select a validator with all keywords.
            del node["$schema"]
        if isinstance(node.get("items"), list):
            node["prefixItems"] = node.pop("items")
        if isinstance(node.get("required"), str):  # Each of its letters would count as a name.
            del node["required"]
        if node.get("nullable") is True and isinstance(node.get("type"), str):
            node["type"] = [node["type"], "null"]
        return node

    keywords = {name: Draft202012Validator.VALIDATORS[name] for name in _ENFORCED}
    # Treat `oneOf` as `anyOf`. Its branches may differ only in keywords that are not checked here, and a
    # valid value would then match several of them and be refused.
    keywords["oneOf"] = keywords["anyOf"]
    # The validator raises an exception when it reaches a malformed part of the schema. That must not block
    # the tool, nor let the other arguments go unchecked. So check each argument alone, then only whether one
    # is missing, and then all together.
    required = {name: Draft202012Validator.VALIDATORS[name] for name in ("required", "dependentRequired")}
    single_arguments: list[Mapping[str, Any]] = [{name: value} for name, value in arguments.items()]
    passes = [(keywords, single_arguments), (required, [arguments]), (keywords | required, [arguments])]
    translated = json.loads(json.dumps(schema), object_hook=translate)
    problems: list[str] = []
    for enforced, subsets in passes:
        create = validators.create({}, enforced, type_checker=Draft202012Validator.TYPE_CHECKER)
        # With an empty registry, a `$ref` to a URL is never downloaded.
        validator = create(translated, registry=Registry())
        for subset in subsets:
            with suppress(Exception):
                for error in validator.iter_errors(subset):
                    problems.append(f"{error.json_path}: {error.message[-300:]}")
    return list(dict.fromkeys(problems))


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
        declared = [branch["properties"] for branch in branches if isinstance(branch.get("properties"), dict)]
        is_open = any(
            branch.get("additionalProperties", False) is not False or "patternProperties" in branch
            for branch in branches
        )
        # A nested object without properties is a map, such as a set of labels. At the top level, a schema
        # without properties means that the tool takes no arguments.
        is_free_form = bool(path) and not any(declared)
        for name, item in value.items():
            inner = f"{path}.{name}".removeprefix(".")
            found = [properties[name] for properties in declared if name in properties]
            if found:
                yield from find_undeclared(item, {"anyOf": found}, root, inner)
            elif not is_open and not is_free_form:
                yield inner


def _flatten(schema: Any, root: Any, seen: set[int]) -> Iterator[dict[str, Any]]:
    """Yield a schema and every schema that it includes by reference or as an alternative."""
    if not isinstance(schema, dict) or id(schema) in seen:
        return
    seen.add(id(schema))
    yield schema
    included = [schema.get("then"), schema.get("else")]
    for key in ("allOf", "anyOf", "oneOf"):
        if isinstance(schema.get(key), list):
            included += schema[key]
    if "$ref" in schema:
        # The part before `#` may be the schema's own `$id`.
        included.append(resolve_reference("#" + str(schema["$ref"]).partition("#")[2], root))
    for other in included:
        yield from _flatten(other, root, seen)
