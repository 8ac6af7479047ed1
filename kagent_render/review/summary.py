"""Say in one line what the diff of a configuration file changes, such as `image.tag 1.2 → 1.3`.

This reads the diff after redaction, so it shows nothing that the diff would not.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from kagent_render.common.diagnostics.wording import format_list
from kagent_render.review.changes import ChangeKind, Patch

_MAX_ITEMS: Final = 4
_MAX_VALUE_CHARS: Final = 100
_SETTING: Final = re.compile(r"""([\w./"-]+)(?::(?: +|$)| += +)(.*)""")
"""Matches a key and its value in YAML, JSON or Terraform."""
_NOTABLE: Final = re.compile(
    r"(?i)url|host|endpoint|secret|image|(model|provider|default|cmd|command|args)$|auth|tls|toolNames|rbac|ingress"
)
"""Matches the names of the settings that say where data goes, what runs and who may call it."""
_DEFINITION: Final = re.compile(
    r"""(?m)^kind: (\w+)\nmetadata:\n(?: .*\n){0,20}?  name: ["']?([\w.-]+)"""
    r"""|^(?:resource "|(?=module))(\w+)"? "([\w-]+)\""""
)
"""Matches the kind and name of a Kubernetes object, or of a Terraform resource or module."""
_INSTALLS_KAGENT: Final = re.compile(
    r"""(?m)^[ -]*chart *[:=] *"?(\S*/)?kagent"?$"""
    r"""|^[^#\n]*\b(helm (upgrade|install) .*\bkagent\s|kagent install\b)"""
)
_FIRST_KINDS: Final = (
    "Agent",
    "Server",
    "Route",
    "Ingress",
    "Binding",
    "Secret",
    "ModelConfig",
    "manifest",
    "release",
)
"""The endings of the kinds that a reviewer looks for first."""


class DiffSummary(NamedTuple):
    """One line about a diff. If it `is_complete`, the diff has nothing to add."""

    text: str
    is_complete: bool


def format_objects(objects: Iterable[tuple[str, str]]) -> str:
    """Name some objects, given as (kind, name). Agents, servers and routes come first."""
    by_kind: dict[str, list[str]] = {}
    for kind, name in dict.fromkeys(objects):
        by_kind.setdefault(kind, []).append(name)
    parts = []
    for kind in sorted(by_kind, key=lambda kind: [not kind.endswith(ending) for ending in _FIRST_KINDS]):
        names = by_kind[kind]
        parts.append(f"{kind} ({format_list(names, 3)})" if names[1:] else f"{kind} {names[0]}")
    return format_list(parts, _MAX_ITEMS + 1)


def summarize_files(patches: Sequence[Patch]) -> str:
    """Say what the diffs of some unread files do: which objects come and go, and which settings change."""
    old, new = _join_lines(patches, "-"), _join_lines(patches, "+")
    if all(map(_is_reformatted, patches)):
        return "changes only whitespace"
    before, after = _list_definitions(old), _list_definitions(new)
    parts = []
    if _INSTALLS_KAGENT.search(new) and not _INSTALLS_KAGENT.search(old) and "chart" not in old:
        parts.append("installs kagent")
    for verb, objects, others in (("adds", after, before), ("deletes", before, after)):
        if names := format_objects(found for found in objects if found not in others):
            parts.append(f"{verb} {names}")
    lines: list[str] = []
    for patch in patches:
        # The name of a whole new object says more than its first few fields.
        is_named = patch.kind is ChangeKind.ADDED or _DEFINITION.search(_join_lines([patch], "+"))
        if patch.kind is not ChangeKind.REMOVED and not (parts and is_named):
            lines += (re.sub(r" +# .*", " ", line) for line in patch.lines)
    parts.append(summarize_diff(lines).text)
    is_deleted = all(patch.kind is ChangeKind.REMOVED for patch in patches)
    return "; ".join(filter(None, parts)) or ("deleted" if is_deleted else patches[0].note)


def _is_reformatted(patch: Patch) -> bool:
    old, new = _join_lines([patch], "- "), _join_lines([patch], "+ ")
    # Whitespace has meaning in YAML, and a hidden value may have changed.
    is_comparable = patch.path.endswith(".tf") and "not shown" not in _join_lines([patch], "+")
    return is_comparable and old != new and old.split() == new.split()


def _join_lines(patches: Iterable[Patch], signs: str) -> str:
    return "".join(f"{line[1:]}\n" for patch in patches for line in patch.lines if line[:1] in signs)


def _list_definitions(text: str) -> list[tuple[str, str]]:
    return [(found[1] or found[3], found[2] or found[4]) for found in _DEFINITION.finditer(text)]


def summarize_diff(lines: Sequence[str]) -> DiffSummary:
    """Name the first few settings that the lines of a unified diff change, add or remove."""
    values: dict[str, dict[str, list[str]]] = {}
    edits = [*_list_edits(lines, "+"), *_list_edits(lines, "-")]  # What is new matters most.
    for sign, name, value in edits:
        values.setdefault(name, {"-": [], "+": []})[sign].append(value)
    # A line without a value can matter too, as `allow:` in place of `deny:` does.
    is_complete = len(values) <= _MAX_ITEMS and len(edits) == sum(line[:1] in "+-" for line in lines)
    if len(values) > _MAX_ITEMS:
        values.pop("apiVersion", None)
        values = dict(sorted(values.items(), key=lambda item: not _NOTABLE.search(item[0])))
    items = []
    for name, by_sign in values.items():
        old, new = _format_values(by_sign["-"]), _format_values(by_sign["+"])
        is_complete &= bool(name) and old != new and "…" not in old + new
        if old == new:  # It has moved, or the difference is hidden.
            words = ["changes", name or "a line"]
        elif old and new:
            words = [name, old, "→", new]
        else:
            words = ["adds" if new else "removes", name, new or old]
        items.append(" ".join(filter(None, words)))
    if items[_MAX_ITEMS:]:
        items[_MAX_ITEMS:] = [f"and {len(items) - _MAX_ITEMS} more"]
    return DiffSummary("; ".join(filter(None, items)), is_complete)


def _list_edits(lines: Iterable[str], side: str) -> Iterator[tuple[str, str, str]]:
    """Yield the sign, name and value of each line with the sign `side`. A name includes its parents."""
    parents: list[tuple[int, str]] = []
    for line in lines:
        sign, text = line[:1], line[1:].strip()
        if sign == "@":
            parents.clear()
        if sign not in (side, " ") or text.startswith(("#", "//")) or not text.strip("{}[](),-"):
            continue
        entry = text.removeprefix("- ")
        column = line.index(entry, 1)
        # An item of a list starts before its first key, so that it ends the previous item.
        start = column if entry == text else column - 1
        parents = [parent for parent in parents if parent[0] < start]
        names = [name for _, name in parents if name != "spec"]
        setting = _SETTING.fullmatch(entry)
        key, value = setting.groups() if setting else ("", entry)
        if key == "name" and entry != text:
            parents.append((start, value))
            key = ""
        elif value in ("", "{", "[", "|", "|-"):
            parents.append((column, key))
            continue
        if key not in ("", "value"):
            names.append(key)
        if sign == side:
            yield sign, ".".join(names[-3:]), value


def _format_values(values: Sequence[str]) -> str:
    is_repeated = len(values) > 1 and len(set(values)) == 1
    value = f"{values[0]} ({len(values)} times)" if is_repeated else " ".join(values)
    # The long actions of a Helm template would crowd out everything else.
    value = re.sub(r"\{\{[^{}]{30,}\}\}", "{{…}}", value)
    return value if len(value) <= _MAX_VALUE_CHARS else f"{value[:_MAX_VALUE_CHARS]}…"
