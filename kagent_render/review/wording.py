"""Turn the changes of one agent into lines, one for each thing that the author wrote.

One edit, such as a new MCP server, causes many changes: a host, a credential, a header, timeouts and a change
for each tool. The JSON output has them all. Here they are merged, and those that follow from others are left
out.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from kagent_render.access.report import rank_tool_name
from kagent_render.common.diagnostics.wording import format_list, plural
from kagent_render.manifests.source_identity import abbreviate_hashes
from kagent_render.review import topics
from kagent_render.review.changes import (
    MAX_VALUE_CHARS,
    NEW_VALUES_NOTE,
    NEWLY_USED_NOTE,
    Change,
    ChangeKind,
    Patch,
)
from kagent_render.review.facts import ALL_TOOLS_SUFFIX
from kagent_render.review.fields import combine
from kagent_render.review.model import Subject
from kagent_render.review.textdiff import common_prefix_length
from kagent_render.review.topics import Effect, Topic

RISK: Final = "!"
"""Marks a line that fails `--fail-on risk`."""
FAILURE: Final = "✗"
"""Marks a failing test, or an edit that kagent refuses."""
WARNING: Final = "?"

_CONTEXT_CHARS: Final = 60
SIGNS: Final = {ChangeKind.ADDED: "+", ChangeKind.REMOVED: "-", ChangeKind.CHANGED: "~"}
_SERVER_KIND: Final = re.compile(r"^(RemoteMCPServer|MCPServer|Service|ToolServer) ")
_MINOR_TOPICS: Final = (topics.HARMLESS, topics.LABEL, topics.CONFIGURATION)
_CARD_TOPICS: Final = (topics.MODEL, topics.PROMPT, topics.SOURCE, topics.STATUS)
"""The neutral properties that are worth showing for something new."""
_MAIN_TOPICS: Final = (topics.AGENT, topics.SERVER, topics.TOOL, topics.MODEL, topics.ENDPOINT)
"""What an author chooses. Credentials and settings mostly follow from these."""
_VERSION_LABELS: Final = ("helm.sh/chart", "app.kubernetes.io/version")


@dataclass(frozen=True, slots=True)
class Line:
    """One item of the review. All of its text is untrusted.

    Attributes:
        detail: A second line, such as the path to an ability.
        path: The sub-agent or plugin that it is about.
        is_consequence: Whether it says what follows from the edit, and so comes first.
        is_routine: Whether it rarely matters, like a Secret that was encrypted again, and so comes last.
    """

    mark: str
    text: str
    effect: Effect = Effect.NEUTRAL
    patches: tuple[Patch, ...] = ()
    detail: str = field(default="", compare=False)
    path: str = field(default="", compare=False)
    is_consequence: bool = False
    is_routine: bool = False


def describe_changes(subject: Subject, *, explains_widening: bool) -> list[Line]:
    """Return the lines for an agent or project, most important first. See `Review.explains_widening`."""
    by_topic: defaultdict[Topic, list[Change]] = defaultdict(list)
    for change in subject.changes:
        by_topic[change.topic].append(change)
    is_new = subject.kind is ChangeKind.ADDED
    changes = [
        change
        for change in subject.changes
        if not change.is_risky and not _is_implied(change, is_new, by_topic)
    ]
    # The reader must always see why a gate fails.
    if not is_new and not subject.is_risky and not any(change.widens for change in changes):
        changes += (change for change in subject.changes if change.widens)
    groups: defaultdict[object, list[Change]] = defaultdict(list)
    for change in changes:
        groups[change.path, change.lock_only, _group_key(change)].append(change)
    lines = []
    for group in sorted(groups.values(), key=lambda group: group[0].topic not in _MAIN_TOPICS):
        text = _WRITERS.get(group[0].topic, _write_settings)(group, subject)
        lines.append(_make_line(group, text, explains_widening))
    # A tool that replaces a stronger one must not hide below what the agent loses.
    if any(change.kind is ChangeKind.ADDED for change in by_topic[topics.TOOL]):
        lines = [replace(line, is_consequence=False) if line.mark == "-" else line for line in lines]
    order = [Effect.WIDENS, Effect.NARROWS, Effect.NEUTRAL]
    return sorted(
        lines,
        key=lambda line: (not line.is_consequence, order.index(line.effect), line.path),
    )


def _is_implied(change: Change, is_new: bool, by_topic: defaultdict[Topic, list[Change]]) -> bool:
    """Return whether another line already says what a change says, or the author did not write it."""
    topic = change.topic
    is_minor = not change.widens and topic not in _CARD_TOPICS
    if topic == topics.VERSION or (topic == topics.LABEL and change.name in _VERSION_LABELS):
        return True
    if is_new and (is_minor or topic == topics.UNDEPLOYED):
        return True
    # A card stays short: what its sub-agents can reach is in its abilities.
    if is_new and change.path and topic in (topics.MODEL, topics.ENDPOINT, topics.SETTING, topics.CREDENTIAL):
        return True
    # A removed sub-agent takes everything with it, and a new one is shown like a new agent.
    for child in (*by_topic[topics.AGENT], *by_topic[topics.PLUGIN]):
        is_below = child is not change and f"{change.path}/".startswith(f"{child.path}/")
        if is_below and (child.kind is ChangeKind.REMOVED or (child.kind is ChangeKind.ADDED and is_minor)):
            return True
    # The line about an edited server has its settings, unless its stricter redaction hides them.
    for edit in filter(_is_object_edit, by_topic[topics.DEPENDENCY]):
        if topic == topics.SETTING and not is_new and change.name.startswith(f"{edit.name}: "):
            return "not shown" not in "".join(edit.patches[0].lines)
    # The settings of a server come and go with it.
    is_gone = topic == topics.SETTING and change.kind is ChangeKind.REMOVED
    if is_gone or (change.effect is Effect.NEUTRAL and topic != topics.DEFINITION):
        for server in by_topic[topics.SERVER]:
            if server.kind is not ChangeKind.CHANGED and _server_name(change) == _server_name(server):
                return True
    return _is_part_of_another(change, by_topic)


def _is_part_of_another(change: Change, by_topic: defaultdict[Topic, list[Change]]) -> bool:
    """Return whether another change shows this one's value, as a server's URL shows its host."""
    value = (change.after or change.before or "").removesuffix(topics.PLACEHOLDER_SUFFIX)
    if change.topic == topics.HOST:
        value = change.name.removesuffix(":443")
    # Nothing else says that the agent no longer sees the Secret.
    if change.topic == topics.CREDENTIAL and change.effect is Effect.NARROWS and change.after:
        return False
    if not value or (change.topic == topics.SETTING and not change.name.startswith("model ")):
        return False
    for topic in _IMPLIED_BY.get(change.topic, ()):
        for other in by_topic[topic]:
            shown = f"{other.before} {other.after}"
            if other.path == change.path and re.search(rf"(?<![\w.-]){re.escape(value)}(?![\w.-])", shown):
                return True
    return False


_IMPLIED_BY: Final[Mapping[Topic, tuple[Topic, ...]]] = {
    topics.HOST: (topics.SERVER, topics.ENDPOINT, topics.SOURCE),
    topics.CREDENTIAL: (topics.BINDING,),
    topics.HEADER: (topics.BINDING, topics.CREDENTIAL),
    topics.SETTING: (topics.ENDPOINT,),
}
"""A change is left out if its value is part of a change in one of these topics."""


def _server_name(change: Change) -> str:
    return _SERVER_KIND.sub("", change.name.partition(": ")[0].removesuffix(ALL_TOOLS_SUFFIX))


def _group_key(change: Change) -> object:
    """Return a key that is equal for the changes that share a line."""
    topic, is_edit = change.topic, change.kind is ChangeKind.CHANGED
    if change.note not in ("", NEWLY_USED_NOTE) and topic != topics.UNEXPLAINED:
        return change
    if topic in (topics.SERVER, topics.TOOL, topics.DEFINITION) and not is_edit:
        return topics.TOOL, _server_name(change), change.kind
    if topic in (topics.APPROVAL, topics.READ_ONLY):
        return topic, change.kind, change.after
    if topic in (topics.MODEL, topics.ENDPOINT):
        return topics.MODEL, change.name
    if topic in (topics.SKILL, topics.SOURCE, topics.PACKAGE):
        return topics.SKILL, change.name
    if topic in _MINOR_TOPICS:
        return topic, change.kind
    if topic == topics.DEPENDENCY and not is_edit:
        return topic, change.kind, change.effect, change.note
    if topic in (
        topics.SETTING,
        topics.VARIABLE,
        topics.HOST,
        topics.SUBSTRATE,
        topics.UNDEPLOYED,
        topics.UNEXPLAINED,
    ):
        return topic, change.kind, change.effect, _SERVER_KIND.match(change.name) and _server_name(change)
    return change


def _make_line(group: Sequence[Change], text: str, explains_widening: bool) -> Line:
    first, effect = group[0], combine(change.effect for change in group)
    kind = first.kind if all(change.kind is first.kind for change in group) else ChangeKind.CHANGED
    is_sentence = first.topic in (topics.ABILITY, topics.PERMISSION)
    notes = list(dict.fromkeys(change.note for change in group if change.note))
    # Adding something usually widens, and removing it narrows. Only the other effects are spelled out.
    if explains_widening and effect not in (
        Effect.NEUTRAL,
        {ChangeKind.ADDED: Effect.WIDENS, ChangeKind.REMOVED: Effect.NARROWS}.get(kind),
    ):
        notes.insert(0, effect.value)
    elif first.topic == topics.LIMIT and effect is Effect.WIDENS:
        notes.insert(0, "the default may be lower")
    notes += ["only in the committed lock"] if first.lock_only else []
    patches = []
    for change in group:
        patches += [
            replace(patch, path=patch.path or (change.name if group[1:] else "")) for patch in change.patches
        ]
    if not explains_widening and _is_object_edit(first) and first.patches[0].is_summarized:
        patches = []
    return Line(
        SIGNS[kind],
        f"{text} ({'; '.join(notes)})" if notes else text,
        effect,
        tuple(patches),
        first.detail if is_sentence else "",
        first.path,
        is_sentence
        or first.topic == topics.RENAME
        or any(change.is_critical and change.widens and change.topic == topics.TOOL for change in group),
        first.note in (NEW_VALUES_NOTE, NEWLY_USED_NOTE),
    )


def _format_value(change: Change) -> str:
    values = [value or "" for value in (change.before, change.after)]
    short = [abbreviate_hashes(value.replace(" STREAMABLE_HTTP", "")) for value in values]
    # An abbreviation must not make two different values look the same.
    values = values if short[0] == short[1] else short
    # Of two long values, the part that differs is the one to show.
    start = common_prefix_length(*values) - _CONTEXT_CHARS
    if values[0] != values[1] and start > _CONTEXT_CHARS:
        values = [f"…{value[start:]}" for value in values]
    before, after = (
        value if len(value) <= MAX_VALUE_CHARS else f"{value[:MAX_VALUE_CHARS]}…" for value in values
    )
    if change.kind is ChangeKind.CHANGED and before != after:
        return f"{before or '(none)'} → {after or '(none)'}"
    return after or before


def _write_settings(group: Sequence[Change], _subject: Subject) -> str:
    first = group[0]
    is_of_server = bool(_SERVER_KIND.match(first.name)) and ": " in first.name
    items = []
    for change in group:
        name = change.name.partition(": ")[2] if is_of_server else change.name
        if change.topic in _MINOR_TOPICS and len(group) > 4:
            items.append(".".join(name.split(".")[:2]))
        else:
            items.append(f"{abbreviate_hashes(name)} {_format_value(change)}".strip())
    title = f"{first.topic.title} of {_server_name(first)}:" if is_of_server else first.topic.title
    text = f"{title} {'; '.join(dict.fromkeys(items))}".strip()
    return text + _count_lines(first) if first.topic.is_text else text


def _count_lines(change: Change) -> str:
    signs = [line[:1] for patch in change.patches for line in patch.lines]
    return f", {plural(max(signs.count('+'), signs.count('-')), 'line')}" if signs else ""


def tool_name(change: Change) -> str:
    """Return the name of the tool that a change is about, without its server."""
    return change.name.partition(": ")[2] or "all tools"


def _write_tools(group: Sequence[Change], subject: Subject) -> str:
    if group[0].kind is ChangeKind.CHANGED:
        return _write_settings(
            [replace(change, name=_SERVER_KIND.sub("", change.name)) for change in group], subject
        )
    address = "".join(
        f" at {_format_value(change)}"
        for change in group
        if change.topic == topics.SERVER and "://" in _format_value(change)
    )
    tools = sorted(
        (change for change in group if change.topic == topics.TOOL),
        key=lambda tool: _rank_tool(tool, subject),
    )
    if not tools and group[0].topic == topics.SERVER:
        return f"MCP server {_server_name(group[0])}{address}"
    if not tools:
        return f"{group[0].topic.title}s of {_server_name(group[0])}{address}"
    # The listed tools are not new, so only the loss of the others is a change.
    servers = [_server_name(change) for change in subject.changes if change.topic == topics.SERVER]
    if (
        tools[0].name.endswith(ALL_TOOLS_SUFFIX)
        and tools[0].kind is ChangeKind.REMOVED
        and _server_name(tools[0]) not in servers
    ):
        return f"tools from {_server_name(tools[0])}: all tools, except those that it now lists"
    free = [
        tool_name(tool) + " (destructive)" * tool.is_critical for tool in tools if not tool.needs_approval
    ]
    guarded = [tool_name(tool) for tool in tools if tool.needs_approval]
    parts = [", ".join(free), guarded and f"with approval: {', '.join(guarded)}"]
    # If a binding moves to another kind of server with the same name, only the kind tells them apart.
    titles = [change.name for change in subject.changes if change.topic == topics.SERVER]
    name = _server_name(group[0])
    if len({title for title in titles if _SERVER_KIND.sub("", title) == name}) > 1:
        name = group[0].name.partition(": ")[0].removesuffix(ALL_TOOLS_SUFFIX)
    return f"tools from {name}{address}: {'; '.join(str(part) for part in parts if part)}"


def _rank_tool(tool: Change, subject: Subject) -> tuple[object, ...]:
    """Sort first the tools that are destructive, then those that give the most abilities."""
    name = tool_name(tool)
    abilities = [change for change in subject.changes if change.ability and name in change.ability["tools"]]
    return not tool.is_critical, -len(abilities), rank_tool_name(name), name


def _write_approvals(group: Sequence[Change], _subject: Subject) -> str:
    first, names = group[0], ", ".join(map(tool_name, group))
    return f"approval is now {first.after} for {names}" if first.after else f"{first.topic.title} for {names}"


def _write_model(group: Sequence[Change], _subject: Subject) -> str:
    values = {change.topic: _format_value(change) for change in group}
    endpoint = f"endpoint {values[topics.ENDPOINT]}" if values.get(topics.ENDPOINT) else ""
    return f"{group[0].name} model {'; '.join(filter(None, (values.get(topics.MODEL), endpoint)))}".lstrip()


def _write_skill(group: Sequence[Change], subject: Subject) -> str:
    if all(change.topic != topics.SKILL for change in group):
        return _write_settings(group, subject)
    sources = [change for change in group if change.topic == topics.SOURCE]
    origin = "".join(f" from {abbreviate_hashes(source.after or source.before or '')}" for source in sources)
    files = format_list((patch.path for change in group for patch in change.patches), 4)
    return f"skill {group[0].name}{origin}" + (f": {files}" if files else "")


def _write_binding(group: Sequence[Change], _subject: Subject) -> str:
    header, _, host = group[0].name.partition(" of ")
    return f"header {header} for {host}: {_format_value(group[0])}"


def _is_object_edit(change: Change) -> bool:
    is_object = change.topic in (topics.DEPENDENCY, topics.OTHER)
    return is_object and change.kind is ChangeKind.CHANGED and len(change.patches) == 1


def _write_objects(group: Sequence[Change], _subject: Subject) -> str:
    names = format_list((change.name for change in group), 6) or "the output"
    if _is_object_edit(group[0]):
        return f"{names}: {group[0].patches[0].summary or group[0].detail}"
    return names


_WRITERS: Final[Mapping[Topic, Callable[[Sequence[Change], Subject], str]]] = {
    **dict.fromkeys((topics.ABILITY, topics.PERMISSION), lambda group, _: group[0].name),
    **dict.fromkeys((topics.SERVER, topics.TOOL, topics.DEFINITION), _write_tools),
    **dict.fromkeys((topics.APPROVAL, topics.READ_ONLY), _write_approvals),
    **dict.fromkeys((topics.MODEL, topics.ENDPOINT), _write_model),
    **dict.fromkeys((topics.SKILL, topics.SOURCE, topics.PACKAGE), _write_skill),
    **dict.fromkeys((topics.DEPENDENCY, topics.OTHER), _write_objects),
    topics.BINDING: _write_binding,
    topics.UNDEPLOYED: lambda group, subject: (
        f"a reference to {_write_objects(group, subject)}, not found in Git"
    ),
    topics.EDIT: lambda *_: "an edit that leaves its access and settings the same",
}
"""How to describe a group of changes, by the topic of its first. The default is `_write_settings`."""
