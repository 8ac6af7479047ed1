"""Describe what is wrong with a field, and reword pydantic's errors in those terms.

pydantic says "Extra inputs are not permitted" and quotes the value. An author needs the field's name and what
to write instead, and must not see the value again, because it may be a credential.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Collection
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from pydantic_core import ErrorDetails

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.wording import format_choices, suggest_field, unknown_field_hint
from kagent_render.common.formats.document import as_mapping
from kagent_render.manifests.schemas.base import BaseReference, CustomMessage, StrictModel
from kagent_render.manifests.shape import FieldShape, find_field_shape, get_shape

SPEC: Final = ("spec",)

MAX_PROBLEMS: Final = 100
"""Maximum number of problems that each validation pass reports for one object."""

_EXPECTED_TYPES: Final = {
    "string_type": ("a string", "use a single string"),
    "int_type": ("an integer", "use a whole number without quotes"),
    "bool_type": ("a boolean", "use `true` or `false` without quotes"),
    "list_type": ("a list", "begin each entry with `-`"),
    "dict_type": ("an object", "use `key: value` entries"),
    "model_type": ("an object", "use `key: value` entries"),
}

# The problem and hint for each type of pydantic error. The limits come from the error's context.
_CONSTRAINTS: Final = {
    "missing": ("is required", "set {subject}"),
    "literal_error": ("must be {choices}", "use {choices}"),
    "string_too_short": ("must not be empty", "set {subject}"),
    "string_too_long": ("must have at most {max_length} characters", "shorten the value"),
    "too_short": ("must not be empty", "add an entry"),
    "too_long": ("must have at most {max_length} entries", "remove entries"),
    "greater_than_equal": ("must be at least {ge}", "use a larger number"),
    "less_than_equal": ("must be at most {le}", "use a smaller number"),
}

_TYPE_NAMES: Final = {
    type(None): "null",
    bool: "a boolean",
    int: "a number",
    float: "a number",
    str: "a string",
    list: "a list",
    dict: "an object",
}

_SYNONYMS: Final = {
    "tools": ("mcp", "mcpServers", "servers", "agents", "subAgents", "subagents"),
    "mcp": ("mcpServer",),
    "protocol": ("transport",),
    "source": ("image", "url", "repo", "repository"),
    "modelConfig": ("llm", "modelName", "modelRef"),
    "workload": ("container", "containers"),
    "harnesses": ("runtime", "runtimeRef"),
}
"""What other frameworks call some of our fields. The names differ too much to pass for typing mistakes."""

_CUSTOMIZABLE_ERRORS: Final = frozenset(
    {
        "string_pattern_mismatch",
        "string_too_short",
        "greater_than_equal",
        "less_than_equal",
        "value_error",
    }
)


class Mistake(Enum):
    """What an author got wrong about a field. This decides which kind of hint can help."""

    VALUE = auto()
    """The field is known and has the right type, but its value is not allowed."""
    STRUCTURE = auto()
    """The field is missing or has the wrong type, so the hint shows its outline. See `outline.py`."""
    NAME = auto()
    """The field is unknown."""
    PLACE = auto()
    """The field belongs to another API version or level, and the hint already says what to do."""


@dataclass(frozen=True, slots=True)
class FieldProblem:
    """A validation error that does not have a source position yet.

    Attributes:
        sensitive: Whether the field seems to hold a credential, so that its line must not be quoted.
        alternatives: The fields inside it of which one must be set, if that is the problem.
        meant: The valid field beside an unknown one that it is a typo of, or that it belongs inside.
        is_unpinned: Whether `upgrade` can do what the hint says.
    """

    field: FieldPath
    reason: Reason
    message: str
    hint: str
    sensitive: bool = False
    mistake: Mistake = Mistake.VALUE
    alternatives: tuple[str, ...] = ()
    meant: str | None = None
    is_unpinned: bool = False

    @property
    def may_be_newer(self) -> bool:
        """Whether a release of kagent that is newer than this code could accept the field."""
        # A field of an older API, such as `toolNames`, or a pasted `apiKey` is a mistake in any release.
        # So is a missing digest, for which excluding the file would be bad advice.
        if self.mistake is Mistake.PLACE or self.sensitive or self.is_unpinned:
            return False
        # A release can add a field, a value or an alternative, but hardly ever changes a structure.
        return self.mistake is not Mistake.STRUCTURE or bool(self.alternatives)

    @property
    def may_be_new_field(self) -> bool:
        """Whether this is an unknown field for which we have no better explanation."""
        return self.mistake is Mistake.NAME and self.may_be_newer


def translate_errors(
    model: type[StrictModel], errors: list[ErrorDetails], root: FieldPath
) -> list[FieldProblem]:
    """Convert pydantic errors to problems, prefixing their paths with `root`.

    A missing field is not reported if an unknown field looks like a typo of it, or if the object uses the
    fields of another API version. If one new field replaces several old ones, only the first is reported.
    """
    unknown = [error["loc"] for error in errors if error["type"] == "extra_forbidden"]
    misspelt = {_guess_intended_path(model, path) for path in unknown[:MAX_PROBLEMS]}
    moved = {path: hint for path in unknown[:MAX_PROBLEMS] if (hint := _find_replacement(model, path))}
    # A later entry overwrites an earlier one, so reversing the order keeps the first field for each hint.
    first = {(path[:-1], hint): path for path, hint in reversed(moved.items())}
    outdated = {path[:-1] for path in moved}
    relevant = (
        error
        for error in errors
        if error["loc"] not in moved
        and not (error["type"] == "missing" and (error["loc"] in misspelt or error["loc"][:-1] in outdated))
    )
    return [
        *(_describe_moved_field(root + path, hint) for (_, hint), path in reversed(first.items())),
        *(translate_error(model, error, root) for error in itertools.islice(relevant, MAX_PROBLEMS)),
    ]


def _find_replacement(model: type[StrictModel], path: FieldPath) -> str | None:
    """Return what to write instead of a field of another API version, or None for any other field."""
    parent = find_field_shape(model, path[:-1])
    return parent.model.moved_fields.get(str(path[-1])) if parent and parent.model else None


def _describe_moved_field(field: FieldPath, hint: str) -> FieldProblem:
    message = f"`{field[-1]}` belongs to another version of the kagent API"
    return FieldProblem(field, Reason.UNKNOWN_FIELD, message, hint, mistake=Mistake.PLACE)


def _guess_intended_path(model: type[StrictModel], path: FieldPath) -> FieldPath:
    """Return the path that an unknown field is probably a typo of, or the path unchanged."""
    key = str(path[-1])
    return (*path[:-1], guess_field(key, list_fields(model, path[:-1])) or key)


def guess_field(key: str, known: Collection[str]) -> str | None:
    """Return the field that an unknown `key` is another name for, or a typo of."""
    for name, synonyms in _SYNONYMS.items():
        if name in known and key in synonyms:
            return name
    return suggest_field(key, known)


def list_fields(model: type[StrictModel], path: FieldPath) -> Collection[str]:
    """Return the names that are valid in the object at `path`, or none if no object belongs there."""
    node = find_field_shape(model, path)
    return get_shape(node.model).fields if node is not None and node.model is not None else ()


def match_choice(node: FieldShape, value: object) -> str | None:
    """Return the valid value that differs from `value` only in its capitals or punctuation."""
    letters = re.sub(r"[\W_]", "", str(value)).lower()
    return next((choice for choice in node.choices if choice.replace("_", "").lower() == letters), None)


def translate_error(model: type[StrictModel], error: ErrorDetails, root: FieldPath) -> FieldProblem:
    """Convert one of pydantic's errors, regardless of the others."""
    path = error["loc"]
    field = root + path
    node = find_field_shape(model, path)
    if error["type"] == "extra_forbidden":
        return _describe_unknown_field(
            field, find_field_shape(model, path[:-1]), list_fields(model, path[:-1])
        )
    if node is not None and node.is_object_name and "namespace" in as_mapping(error["input"]):
        return describe_cross_namespace((*field, "namespace"))
    if error["type"] in _EXPECTED_TYPES:
        return _describe_wrong_type(field, error, node)
    if (
        node is not None
        and node.custom_message is not None
        and _uses_custom_message(error["type"], node.custom_message)
    ):
        custom = node.custom_message
        return FieldProblem(field, custom.reason, custom.message, custom.hint, is_unpinned=custom.is_pin)
    return _describe_constraint(field, error, node)


def _uses_custom_message(error: str, custom: CustomMessage) -> bool:
    """Return whether to show a field's `CustomMessage` for the pydantic error type `error`.

    Custom messages describe invalid values. A missing field gets the custom message only if that message has
    a more specific reason code than `InvalidSpec`.
    """
    return error in _CUSTOMIZABLE_ERRORS or (error == "missing" and custom.reason is not Reason.INVALID_SPEC)


def _describe_unknown_field(
    field: FieldPath, parent: FieldShape | None, known: Collection[str]
) -> FieldProblem:
    key = str(field[-1])
    block = parent.model if parent is not None else None
    if key == "namespace" and block is not None and issubclass(block, BaseReference):
        return describe_cross_namespace(field)
    hint = unknown_field_hint(key, known)
    meant = guess_field(key, known)
    if key in _SYNONYMS.get(meant or "", ()):
        hint = f"did you mean `{meant}`?"
    if is_key := key.lower() in ("apikey", "token") and "apiKeySecret" in known:
        hint = "put the API key in a Secret, and refer to it with `apiKeySecret` and `apiKeySecretKey`"
    return FieldProblem(
        field, Reason.UNKNOWN_FIELD, f"unknown field `{key}`", hint, is_key, Mistake.NAME, meant=meant
    )


def describe_cross_namespace(field: FieldPath) -> FieldProblem:
    """Return the error for the `namespace` field of a reference that must stay in its own namespace."""
    message = "references to other namespaces are not supported"
    hint = "define the object in this namespace too, and refer to it without `namespace`"
    return FieldProblem(field, Reason.CROSS_NAMESPACE_REFERENCE, message, hint)


def _describe_wrong_type(field: FieldPath, error: ErrorDetails, node: FieldShape | None) -> FieldProblem:
    expected, hint = _EXPECTED_TYPES[error["type"]]
    actual = error["input"]
    if expected == "a string" and isinstance(actual, bool | int | float):
        hint = "put the value in quotes"
    elif node is not None and node.multiline:
        hint = f"use `{field[-1]}: |` and indent the lines below it"
    message = (
        f"{_format_subject(field)} must be {expected}, not {_TYPE_NAMES.get(type(actual), 'another value')}"
    )
    return FieldProblem(field, Reason.INVALID_SPEC, message, hint, mistake=Mistake.STRUCTURE)


def _describe_constraint(field: FieldPath, error: ErrorDetails, node: FieldShape | None) -> FieldProblem:
    choices = format_choices(node.choices) if node is not None and node.choices else "a known value"
    values = {**error.get("ctx", {}), "subject": _format_subject(field), "choices": choices}
    problem, hint = _CONSTRAINTS.get(error["type"], ("is not valid", "check the format of {subject}"))
    if (
        node is not None
        and error["type"] == "literal_error"
        and (choice := match_choice(node, error["input"]))
    ):
        hint = f"write it as `{choice}`"
    message = f"{values['subject']} {problem.format_map(values)}"
    return FieldProblem(
        field,
        Reason.INVALID_SPEC,
        message,
        hint.format_map(values),
        mistake=Mistake.STRUCTURE if error["type"] == "missing" else Mistake.VALUE,
    )


def _format_subject(field: FieldPath) -> str:
    """Name a field in a message. A list item has no name, so it is called an entry of its list."""
    last = field[-1]
    if isinstance(last, str):
        return f"`{last}`"
    return f"an entry of `{next(step for step in reversed(field) if isinstance(step, str))}`"
