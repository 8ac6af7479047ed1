"""Write the edits of one object as lines in its manifest's own words, such as `~ model: gpt-a → gpt-b`.

The comparison works on a normalized form of each object (see `content.py`), and one `Change` may add a whole
mapping. Here we split each change into single values, and give each value the name that its author typed.

The values come from `edits.describe_edit`, which has already hidden their credentials. They are never cut
short, because the end of an address or a command may be the part that matters.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.formats.document import as_list
from kagent_render.common.values import group_by
from kagent_render.compiler.resolve.approvals import APPROVAL_AMBIGUOUS, APPROVAL_REQUIRED
from kagent_render.manifests.objects import get_field, is_foreign_agent
from kagent_render.manifests.redaction.display import COMMANDS
from kagent_render.manifests.source_identity import abbreviate_hashes
from kagent_review.access.hidden import HIDDEN_MARK, reveal
from kagent_review.access.report import rank_tool_name
from kagent_review.diff.changes import Change, ChangeKind, Effect, Patch, combine
from kagent_review.diff.edits import ItemName, split_value
from kagent_review.diff.textdiff import unified_diff

SIGNS: Final = {ChangeKind.ADDED: "+", ChangeKind.REMOVED: "-", ChangeKind.CHANGED: "~"}

_MAX_VALUE_CHARS: Final = 1_000
"""A longer value is shown as a diff."""
_MAX_LIST_CHARS: Final = 40
"""Of a longer list, only the items that come or go are shown."""
_WRAPPERS: Final = re.compile(r"^spec\.(declarative\.|template\.(inline|spec)\.)?")
"""Matches the keys that nearly all fields of an object start with, such as `spec.declarative.`."""
_IMPLIED: Final = re.compile(
    r"kind|api(Group|Version)|metadata\.namespace|tools\[.*\]\.(server\.)?(kind|apiGroup)"
)
"""Matches the fields that only repeat what a new object or binding is, such as `tools[search].kind`."""


@dataclass
class EditedField:
    """One edited value. All of its text is untrusted.

    Attributes:
        name: Such as `containers[app].image`.
        old: The value in the base. It is empty if there was none, or if `patches` show the edit.
        new: The value in the head, in the same form.
        path: The keys that lead to the value in the compared form of its object.
        owner: That object, as `KIND NAME`.
        rules: The risk rules that the value breaks.
    """

    sign: str
    name: str
    old: str = ""
    new: str = ""
    patches: tuple[Patch, ...] = ()
    note: str = field(default="", compare=False)
    effect: Effect = field(default=Effect.NEUTRAL, compare=False)
    path: tuple[str, ...] = field(default=(), compare=False)
    owner: str = ""
    rules: set[str] = field(default_factory=set, compare=False)

    @property
    def text(self) -> str:
        """The line without its sign and rules."""
        values = " → ".join(filter(None, [self.old, self.new]))
        return ": ".join(filter(None, [self.name, values])) + (f" ({self.note})" if self.note else "")

    @property
    def has_hidden_text(self) -> bool:
        """Whether a value or its diff spells out characters that are invisible in the manifest."""
        lines = [line for patch in self.patches for line in patch.lines]
        return any(HIDDEN_MARK in text for text in (self.old, self.new, *lines))


def list_fields(changes: Iterable[Change]) -> Iterator[EditedField]:
    """Yield a line for each value that some changes of one object edit."""
    tools = []
    for change in changes:
        if tool_name(change):
            tools.append(change)
            continue
        note = "; ".join(filter(None, [change.note if change.field else "", _find_patch(change)]))
        for line in _describe_change(change):
            yield replace(line, note=note, effect=change.effect, owner=change.name)
    for server, group in group_by(tools, lambda change: change.field[1]).items():
        yield from _describe_tools(server, group)


def tool_name(change: Change) -> str:
    """Return the name of the tool that a change is about, or "" if it is about something else."""
    match change.field:
        case ("tools", _, "approval", tool):
            return tool.replace("*", "all tools")
    return ""


def _is_v0(change: Change) -> bool:
    document = change.document
    return document is not None and is_foreign_agent(document.ref.group, document.ref.kind)


def _describe_tools(server: str, changes: Sequence[Change]) -> Iterator[EditedField]:
    """Yield the tools of one server that come and go, and then those that start or stop needing approval."""
    names = "toolNames" if _is_v0(changes[0]) else "tools"
    lines: dict[tuple[str, str], list[Change]] = {}
    for change in sorted(changes, key=lambda change: rank_tool_name(change.field[3])):
        if change.kind is not ChangeKind.CHANGED:
            lines.setdefault((names, SIGNS[change.kind]), []).append(change)
        if change.after == APPROVAL_AMBIGUOUS:
            lines.setdefault(("requireApproval, on which its entries disagree", "~"), []).append(change)
        elif change.after == APPROVAL_REQUIRED or change.kind is ChangeKind.CHANGED:
            sign = "+" if change.after == APPROVAL_REQUIRED else "-"
            lines.setdefault(("requireApproval", sign), []).append(change)
    for key, sign in sorted(lines, key=lambda line: (line[0] != names, line)):
        group = lines[key, sign]
        first, effect = group[0], combine(change.effect for change in group)
        line = _write_field(f"tools[{server}].{key}", (), None, list(dict.fromkeys(map(tool_name, group))))
        # Deleting the list adds every tool, and the reviewer will find no added line in the manifest.
        is_unlisted = (key, sign) == (names, "+") and any(change.field[3] == "*" for change in group)
        note = first.note or ("because none is listed" if is_unlisted else "")
        yield replace(line, sign=sign, note=note, effect=effect, path=("tools",), owner=first.name)


def _describe_change(change: Change) -> Iterator[EditedField]:
    path, old, new = change.field, change.before, change.after
    # A mapping that was or becomes empty reads best as the entries that come or go.
    if isinstance(old, dict) and isinstance(new, dict):
        old, new = old or None, new or None
    if change.topic == "rename":
        path = ("metadata", "name")
    elif path == ("prompt",):
        path = ("systemMessage" if _is_v0(change) else "systemPrompt",)
    if path and old is None and new is None:
        yield EditedField(SIGNS[change.kind], name_field(path), patches=change.patches, path=change.field)
    elif old is not None and new is not None:
        yield from _describe_replacement(path, old, new)
    else:
        whole = new if old is None else old
        for at, value in flatten(whole, path):
            if at == path or not _is_implied(at, value):
                values = (None, value) if old is None else (value, None)
                yield _write_field(name_field(at), at, *values)
        if path[:-1] == ("subAgents",) and _is_v0(change):  # Such a binding may have nothing but a name.
            yield EditedField(SIGNS[change.kind], name_field(path), new="Agent", path=path)


def _is_implied(path: tuple[str, ...], value: Any) -> bool:
    """Return whether a part of a new or removed object or binding tells the reader nothing."""
    match path:
        case ("tools" | "subAgents", _, "approval", *_):  # Each tool has a change of its own.
            return True
        case ("tools" | "subAgents", _, _) if value in ({}, "McpServer", "Agent"):
            return True
    return bool(_IMPLIED.fullmatch(name_field(path)))


def _describe_replacement(path: tuple[str, ...], old: Any, new: Any) -> Iterator[EditedField]:
    """Yield one `old → new` line or, for a long list, lines for the items that come and go."""
    lost = [item for item in as_list(old) if item not in as_list(new)]
    gained = [item for item in as_list(new) if item not in as_list(old)]
    # The words of a command mean something only in their order, so a command is always shown whole.
    are_sets = isinstance(old, list) and isinstance(new, list) and path[-1] not in COMMANDS
    if not (are_sets and (lost or gained) and len(format_value(old + gained)) > _MAX_LIST_CHARS):
        yield _write_field(name_field(path), path, old, new)
        return
    for at, value in flatten(lost or None, path):
        yield _write_field(name_field(at), at, value, None)
    for at, value in flatten(gained or None, path):
        yield _write_field(name_field(at), at, None, value)


def _write_field(name: str, path: tuple[str, ...], old: Any, new: Any) -> EditedField:
    """Format one value in both versions. A value with several lines, or a very long one, becomes a diff."""
    kind = ChangeKind.between(old, new)
    before, after = ("" if value is None else format_value(value) for value in (old, new))
    if before == after and old != new:  # Only the type differs, as between `true` and `"true"`.
        before, after = json.dumps(old), json.dumps(new)
    if "\n" in before + after or max(len(before), len(after)) > _MAX_VALUE_CHARS:
        return EditedField(
            SIGNS[kind], name, patches=(Patch("", kind, unified_diff(before, after)),), path=path
        )
    # An abbreviation must not make two values look the same, or hide a part of an address.
    is_address = re.search("://|/[0-9a-f]{40}", before + after)  # A URL, or a path with a commit ID.
    if not is_address and abbreviate_hashes(before) != abbreviate_hashes(after):
        before, after = abbreviate_hashes(before), abbreviate_hashes(after)
    return EditedField(SIGNS[kind], name, before, after, path=path)


def _find_patch(change: Change) -> str:
    """Say which file sets an edited field, if that is a patch and not the object's own file."""
    document = change.document
    if document is None or not document.entrypoint or change.field[:1] != ("spec",):
        return ""
    at: FieldPath = ()
    for key in change.field:
        names = list(split_value(get_field(document.value, *at)))
        at = (*at, names.index(key) if isinstance(key, ItemName) and key in names else key)
    position = document.position(at)
    return "" if position.path == document.path else f"set in {position.path}:{position.line}"


def name_items(value: Any, at: FieldPath) -> tuple[str, ...]:
    """Convert the path of a field in `value` to the form of `EditedField.path`, with names for indexes."""
    path = []
    for depth, key in enumerate(at):
        names = list(split_value(get_field(value, *at[:depth])))
        path.append(names[key] if isinstance(key, int) and key < len(names) else str(key))
    return tuple(path)


def name_field(path: Sequence[str]) -> str:
    """Name a field as its manifest does, such as `env[LOG_LEVEL]`, by undoing what `content.py` moved."""
    match path:
        case ["tools" | "subAgents", name, "mcp" | "mcpServer" | "agent" | "subAgent", *rest]:
            path = ["tools", ItemName(name), *rest]
        case ["tools" | "subAgents", name, *rest]:
            path = ["tools", ItemName(name), *rest]
        case ["labels" | "annotations" | "namespace", *_]:
            path = ["metadata", *path]
        case ["unknown tools", *rest]:
            path = ["tools", *rest]
        case ["prompts", *rest]:
            path = ["data", *rest]
        case ["pins", _, tool]:
            path = ["tools", ItemName(tool)]
        case ["skills", _]:
            path = ["files"]
    text = "".join(f"[{key}]" if isinstance(key, ItemName) else f".{key}" for key in path)
    # `spec.env[LOG_LEVEL].value` becomes `env[LOG_LEVEL]`.
    return re.sub(r"\]\.value(From)?$", "]", _WRAPPERS.sub("", text.removeprefix(".")))


def flatten(value: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], Any]]:
    """Yield the path of each part of some JSON data that deserves a line, with that part."""
    parts = split_value(value)
    if path and isinstance(path[-1], ItemName) and parts.get("name") == path[-1]:
        del parts["name"]  # The path has it.
    if isinstance(value, list) and parts and all(len(item) == 1 for item in value):
        yield path, list(parts)  # The items have nothing but their names.
    elif parts and not _name_secret(value):
        for key, part in parts.items():
            yield from flatten(part, (*path, key))
    elif any(isinstance(item, dict) for item in as_list(value)):
        # An item without a name, such as a Role's rule, means something only as a whole.
        yield from (((*path, ItemName("")), item) for item in value)
    elif path and value is not None:
        yield path, value


def format_value(value: Any) -> str:
    """Format JSON data like YAML's flow style, with invisible characters spelled out."""
    if isinstance(value, str):
        return reveal(value) or '""'
    if isinstance(value, list):
        return f"[{', '.join(map(_format_item, value))}]"
    if isinstance(value, dict):
        entries = ", ".join(f"{key}: {_format_item(part)}" for key, part in value.items())
        return _name_secret(value) or f"{{{entries}}}"
    return json.dumps(value)


def _format_item(value: Any) -> str:
    """Format a part of a list or a mapping, in quotes if it could be taken for several."""
    return f'"{reveal(value)}"' if isinstance(value, str) and ", " in value else format_value(value)


def _name_secret(value: Any) -> str:
    """Return `Secret NAME/KEY` if a value only refers to one, or else ""."""
    match value:
        case {"secretKeyRef": {"name": name, "key": key}, **rest} if not rest:
            return f"Secret {name}/{key}"
        case {"type": "Secret", "name": name, "key": key, **rest} if not rest:
            return f"Secret {name}/{key}"
    return ""
