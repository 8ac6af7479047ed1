"""Apply the rules of a schema that pydantic does not check, such as mutually exclusive fields.

pydantic runs an object's validators only if all of its fields are valid, so an author would see one kind of
mistake after another. We therefore declare these rules as data, in `schemas/base.py`, and apply them to the
raw manifest even if pydantic has rejected it.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator, Set
from dataclasses import dataclass
from typing import Any

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.wording import format_choices, join_words
from kagent_render.common.formats.json import MAX_SAFE_INTEGER
from kagent_render.manifests.problems import MAX_PROBLEMS, SPEC, FieldProblem, Mistake, match_choice
from kagent_render.manifests.schemas.base import CrossFieldRule, ListMap, StrictModel
from kagent_render.manifests.shape import FieldShape, get_shape


@dataclass(frozen=True, slots=True)
class _RuleViolation:
    """A cross-field rule that the object at `path` violates.

    `empty` is true if the rule requires one of several fields and the object sets none of them.
    """

    path: FieldPath
    rule: CrossFieldRule
    empty: bool


def add_rule_problems(
    model: type[StrictModel], spec: Any, errors: list[FieldProblem], rejected: Iterable[FieldPath]
) -> list[FieldProblem]:
    """Return pydantic's `errors` together with the violations of our own rules.

    `rejected` has the fields below `spec` that pydantic refused. A rule that reads one of them is skipped.
    """
    invalid_paths = {SPEC + path[:end] for path in rejected for end in range(1, len(path) + 1)}
    checked = _walk(FieldShape(model=model), spec, SPEC, invalid_paths)
    return _merge_problems(errors, list(itertools.islice(checked, MAX_PROBLEMS)))


def _walk(
    node: FieldShape, value: Any, path: FieldPath, invalid_paths: Set[FieldPath]
) -> Iterator[FieldProblem | _RuleViolation]:
    """Apply our own rules to a raw value and everything in it.

    `invalid_paths` has the fields that pydantic rejected, and their parents.
    """
    if node.model is not None and isinstance(value, dict):
        yield from _walk_block(node.model, value, path, invalid_paths)
    elif node.items is not None and isinstance(value, list):
        if not node.items.pydantic_only:
            for index, item in enumerate(value):
                yield from _walk(node.items, item, (*path, index), invalid_paths)
        if node.unique is not None:
            yield from _find_duplicates(
                node.unique.key if isinstance(node.unique, ListMap) else None, value, path
            )
    elif node.values is not None and isinstance(value, dict):
        for key, item in value.items():
            if node.keys is not None:
                yield from _run_checks(node.keys, key, (*path, key))
            yield from _walk(node.values, item, (*path, key), invalid_paths)
    elif node.checks and isinstance(value, str):
        yield from _run_checks(node, value, path)
    elif node.free_form:
        yield from _find_unsafe_integers(value, path)


def _walk_block(
    model: type[StrictModel], value: dict[str, Any], path: FieldPath, invalid_paths: Set[FieldPath]
) -> Iterator[FieldProblem | _RuleViolation]:
    shape = get_shape(model)
    for key, node in shape.checked_fields.items():
        if key in value:
            yield from _walk(node, value[key], (*path, key), invalid_paths)
    if shape.extra is not None:
        for key in (key for key in value if key not in shape.fields):
            yield from _walk(shape.extra, value[key], (*path, key), invalid_paths)
    # `provider: anthropic` has its own error, but it is clear enough for the rules that depend on it.
    for key, node in shape.fields.items():
        if node.choices and (*path, key) in invalid_paths and (choice := match_choice(node, value.get(key))):
            value, invalid_paths = {**value, key: choice}, invalid_paths - {(*path, key)}
    yield from _apply_rules(model, value, path, invalid_paths)


def _apply_rules(
    model: type[StrictModel], value: dict[str, Any], path: FieldPath, invalid_paths: Set[FieldPath]
) -> Iterator[_RuleViolation]:
    for rule in model.rules:
        if invalid_paths and any((*path, name) in invalid_paths for name in rule.reads):
            continue
        if not rule.is_valid(value):
            chosen = [name for name in rule.alternatives if value.get(name) not in (None, "")]
            yield _RuleViolation(path, rule, empty=bool(rule.alternatives) and not chosen)


def _run_checks(node: FieldShape, value: str, path: FieldPath) -> Iterator[FieldProblem]:
    """Report only the first check that a string fails."""
    for check in node.checks:
        if not check.is_valid(value):
            yield FieldProblem(path, check.reason, check.message, check.hint, check.sensitive)
            return


def _find_duplicates(key: str | None, items: list[Any], path: FieldPath) -> Iterator[FieldProblem]:
    """Report repeated strings in a list or, if `key` is given, items that repeat that field."""
    seen = set()
    for index, item in enumerate(items):
        name = item.get(key) if key is not None and isinstance(item, dict) else item
        if not isinstance(name, str):
            continue
        if name in seen:
            field = (*path, index) if key is None else (*path, index, key)
            hint = "remove the repeated entry" if key is None else f"give each entry a unique `{key}`"
            yield FieldProblem(field, Reason.INVALID_SPEC, f"`{path[-1]}` has a duplicate entry", hint)
        seen.add(name)


def _find_unsafe_integers(value: Any, path: FieldPath) -> Iterator[FieldProblem]:
    """Report integers too large for JSON to represent exactly, inside a field that accepts arbitrary data."""
    pending: list[tuple[FieldPath, Any]] = [(path, value)]
    while pending:
        item_path, item = pending.pop()
        if isinstance(item, dict):
            pending.extend(((*item_path, key), child) for key, child in item.items())
        elif isinstance(item, list):
            pending.extend(((*item_path, index), child) for index, child in enumerate(item))
        elif isinstance(item, int) and not -MAX_SAFE_INTEGER <= item <= MAX_SAFE_INTEGER:
            message = "integers beyond 2^53 cannot be represented exactly"
            yield FieldProblem(item_path, Reason.INVALID_SPEC, message, "put the number in quotes")


def _merge_problems(
    errors: list[FieldProblem], checked: list[FieldProblem | _RuleViolation]
) -> list[FieldProblem]:
    """Combine pydantic's errors with those from our own checks, so that each mistake is reported once.

    For example, writing `gti` for `git` causes two errors: `gti` is unknown, and the artifact has no source.
    Only the second is reported, with a hint that mentions `gti`.
    """
    unknown = [error for error in errors if error.reason is Reason.UNKNOWN_FIELD]
    own: list[FieldProblem] = []
    replaced: set[FieldPath] = set()
    for item in checked:
        if isinstance(item, FieldProblem):
            own.append(item)
            replaced.add(item.field)
        elif not item.empty:
            own.append(_describe_violation(item, []))
        else:
            attempts = _list_attempts(item, unknown)
            # A field that moved already explains why its parent is empty.
            if not any(attempt.mistake is Mistake.PLACE for attempt in attempts):
                own.append(_describe_violation(item, [f"`{attempt.field[-1]}`" for attempt in attempts]))
                replaced.update(attempt.field for attempt in attempts)
    return [error for error in errors if error.field not in replaced] + own


def _list_attempts(violation: _RuleViolation, unknown: list[FieldProblem]) -> list[FieldProblem]:
    """Return the unknown fields that may stand for a missing alternative. Others are separate mistakes."""
    siblings = [error for error in unknown if error.field[:-1] == violation.path]
    return [error for error in siblings if error.meant in (None, *violation.rule.alternatives)]


def _describe_violation(violation: _RuleViolation, misspelt: list[str]) -> FieldProblem:
    rule, hint = violation.rule, violation.rule.hint
    if violation.empty:
        instead = f" instead of {join_words(misspelt, 'and')}" if misspelt else ""
        choices = "one of the valid fields" if rule.shorthand else format_choices(rule.alternatives)
        hint = f"set {choices}{instead}"
    return FieldProblem(
        violation.path + rule.field,
        Reason.INVALID_SPEC,
        rule.message,
        hint,
        mistake=Mistake.STRUCTURE if violation.empty else Mistake.VALUE,
        alternatives=rule.alternatives,
    )
