"""Say in one line how a configuration file changes, such as `image.tag 1.2 → 1.3`.

Settings are found by indentation, so templates and Terraform work too. Names and values come from the
redacted text, so a summary shows nothing that the diff would hide.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from typing import Any, Final, NamedTuple

import yaml

from kagent_render.access.hidden import reveal
from kagent_render.access.report import rank_tool_name
from kagent_render.common.diagnostics.wording import format_list
from kagent_render.review.changes import ChangeKind, Patch
from kagent_render.review.textdiff import Redactor, config_diff, redact_settings
from kagent_render.sources.units import strip_comments

_REFORMATTED: Final = "changes only comments or formatting"
_UNKNOWN: Final = "see its diff"
_HIDDEN: Final = "lines that may be secret"
MINOR_SUMMARIES: Final = (
    "",
    _REFORMATTED,
    _UNKNOWN,
    *(f"{verb} {_HIDDEN}" for verb in ("adds", "changes", "removes")),
)
"""The summaries that are not worth repeating beside others."""

_MAX_ITEMS: Final = 4
_MAX_CHARS: Final = 240
_MAX_VALUE_CHARS: Final = 100
_SETTING: Final = re.compile(r"""([\w./"-]+)(?::(?: +|$)| += +)(.*)""")
"""Matches a key and its value in YAML, JSON or Terraform."""
_BLOCK: Final = re.compile(r"""(?:\S+ )*"?([\w-]+)"? (\{)""")
"""Matches the first line of a Terraform block."""
_SECTION: Final = re.compile(r'---|(resource|module|variable|data|output|provider) "|locals ')
_NOTABLE: Final = re.compile(
    r"(?i)url|host|endpoint|secret|image|(model|provider|default|cmd|command|args)\b|auth|tls|toolNames|rbac|ingress"
)
"""Matches the names of the settings that say where data goes, what runs and who may call it."""
_DEFINITION: Final = re.compile(
    r"""(?m)^kind: (\w+)\nmetadata:\n(?: .*\n){0,20}?  name: (?:&\w+ )?["']?((?:[\w.-]|\{\{[^{}\n]*\}\})+)"""
    r"""|^(?:resource "|(?=module))(\w+)"? "([\w-]+)\""""
)
"""Matches the kind and name of a Kubernetes object, or of a Terraform resource or module."""
_INSTALLS_KAGENT: Final = re.compile(
    r"""(?m)^[ -]*chart *[:=] *"?(\S*/)?kagent"?$"""
    r"""|^[^#\n]*\b(helm (upgrade|install) .*\bkagent\s|kagent install\b)"""
)
_LOAD_BALANCER: Final = re.compile(r'(?m)^ *type *[:=] *"?LoadBalancer')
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


_PROSE: Final = re.compile(r"(?i)(systemMessage|prompt|description|instructions|\.md|\.txt)$")
_WRAPPERS: Final = (
    "spec",
    "template",
    "data",
    "values",
    "values.yaml",
    "valuesObject",
    "helm",
    "containers",
    "metadata",
    "value",
)
"""The keys that lengthen a setting's name without saying anything."""

_Path = tuple[str, ...]
"""The `KIND NAME` of an object or Terraform resource, if there is one, and then the keys of a value."""


class _Value(NamedTuple):
    """A setting's redacted value. If that is hidden, `secret` has the line, which is only ever compared."""

    text: str
    secret: str


_Settings = dict[_Path, list[_Value]]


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
    """Join the summaries of some unread files."""
    summaries = list(dict.fromkeys(patch.summary for patch in patches if patch.summary))
    summaries = [summary for summary in summaries if summary not in MINOR_SUMMARIES] or summaries
    # One file's details must not hide the agents, servers or routes that another adds.
    summaries.sort(key=lambda summary: not any(f"{kind} " in summary for kind in _FIRST_KINDS))
    return _join_items(summaries, "more in other files") or patches[0].note


def _join_items(items: Sequence[str], rest: str = "{} more") -> str:
    """Join as many items as fit in about two lines of a terminal, and count the others."""
    shown = list(items[:_MAX_ITEMS])
    while shown[2:] and sum(map(len, shown)) > _MAX_CHARS:
        shown.pop()
    return "; ".join(shown) + (
        f"; and {rest.format(len(items) - len(shown))}" if len(items) > len(shown) else ""
    )


class _Dumper(yaml.SafeDumper):
    """Writes multi-line strings as blocks, so that a diff shows only the lines that changed."""

    def represent_scalar(self, tag: str, value: Any, style: str | None = None) -> yaml.ScalarNode:
        return super().represent_scalar(tag, value, "|" if "\n" in value else style)

    def ignore_aliases(self, _data: Any) -> bool:
        return True


def yaml_diff(old: Any, new: Any, redact: Redactor = redact_settings) -> Patch:
    """Return a unified diff of two values as YAML, with credentials redacted. None is an absent object."""
    texts = [
        yaml.dump(value, Dumper=_Dumper, allow_unicode=True, width=10**6) if value else ""
        for value in (old, new)
    ]
    return diff_settings(texts[0], texts[1], redact)


def diff_settings(before: str, after: str, redact: Redactor = redact_settings) -> Patch:
    """Return the redacted diff of two versions of a configuration, with its summary. Either may be empty."""
    kind, lines = ChangeKind.between(before or None, after or None), config_diff(before, after, redact)
    if not lines:
        return Patch("", ChangeKind.CHANGED)
    old, new = _read_settings(before, redact), _read_settings(after, redact)
    items = (
        ["installs kagent"]
        if _INSTALLS_KAGENT.search(after) and "chart" not in before and not _INSTALLS_KAGENT.search(before)
        else []
    )
    # The name of a whole object says more than its first few fields.
    old_objects, new_objects = (dict.fromkeys(path[0] for path in side) for side in (old, new))
    for verb, objects, others in (("adds", new_objects, old_objects), ("deletes", old_objects, new_objects)):
        if names := [name.partition(" ")[::2] for name in objects if name and name not in others]:
            items.append(f"{verb} {format_objects(names)}")
    if items and _LOAD_BALANCER.search(after) and not _LOAD_BALANCER.search(before):
        items.append("adds a LoadBalancer")
    if not before and {("", "apiVersion"), ("", "name"), ("", "version")} <= new.keys():
        items.append(f"adds the chart {_format_values([*new['', 'name'], *new['', 'version']])}")
    if not after or (items and not before):
        return Patch("", kind, lines, summary="; ".join(items) or "deleted")
    kept = {"", *(old_objects.keys() & new_objects.keys())}
    old, new = ({path: side[path] for path in side if path[0] in kept} for side in (old, new))
    edits = _describe_edits(old, new)
    items += sorted(
        edits,
        key=lambda edit: ("helm command" not in edit, len(edits) > _MAX_ITEMS and not _NOTABLE.search(edit)),
    )
    has_same_words = not items and _list_words(before) == _list_words(after)
    summary = _join_items(items) or (_REFORMATTED if has_same_words else _UNKNOWN)
    # The diff may go only if the summary has the end of each of its lines, which is the value.
    endings = [line[1:].split()[-1] for line in lines if line[0] in "+-" and line[1:].strip()]
    words = {word.strip("(),;") for word in summary.split()}
    is_complete = (
        0 < len(endings) <= 2 * _MAX_ITEMS
        and not re.search("…| more|changes ", summary)
        and set(endings) <= words
    )
    return Patch("", kind, lines, summary=summary, is_summarized=is_complete)


def _list_words(text: str) -> list[str]:
    """Return a text's words without its comments. In a block scalar, a line with `#` is content."""
    blocks = [match[0] for match in re.finditer(r"(?m)^( *)\S.*: [|>]-?(\n(\1 .*)?$)+", text)]
    return " ".join([strip_comments(text), *blocks]).split()


def _read_settings(text: str, redact: Redactor) -> _Settings:
    lines = reveal(text).split("\n")
    shown = redact(lines)
    starts = [0, *(index for index, line in enumerate(lines) if _SECTION.match(line)), len(lines)]
    settings: _Settings = {}
    for start, end in pairwise(starts):
        found = _DEFINITION.search("\n".join(shown[start:end]))
        title = re.sub(r"\{\{.*?\}\}", "*", " ".join(filter(None, found.groups()))) if found else ""
        for keys, value in _walk_lines(lines[start:end], shown[start:end]):
            settings.setdefault((title, *keys), []).append(value)
    # A long list is cut short, so it starts with the tools that sound most dangerous.
    for path, values in settings.items():
        if path[-1] == "toolNames":
            values.sort(key=lambda value: rank_tool_name(value.text))
    return settings


def _walk_lines(lines: Sequence[str], shown: Sequence[str]) -> Iterator[tuple[list[str], _Value]]:
    """Yield each value with the keys above it. An item of a list is known by its `name`."""
    parents: list[tuple[int, str]] = []
    for line, redacted in zip(lines, shown, strict=True):
        indent = len(line) - len(line.lstrip())
        if parents and _PROSE.search(parents[-1][1]) and indent > parents[-1][0]:
            yield [key for _, key in parents], _Value("", line.strip())
            continue
        if line.lstrip()[:1] != redacted.lstrip()[:1]:  # Even its key is hidden.
            yield [_HIDDEN], _Value("", line)
            continue
        text = strip_comments(redacted).strip().removesuffix(",")
        if text.startswith(("//", "#")) or not text.strip("{}[](),- "):
            continue
        entry = text.removeprefix("- ")
        # An item of a list starts before its first key, so that it ends the previous item.
        start, column = (indent, indent) if entry == text else (indent + 1, indent + 2)
        parents = [parent for parent in parents if parent[0] < start]
        keys = [key for _, key in parents]
        setting = _SETTING.fullmatch(entry) or _BLOCK.fullmatch(entry)
        key, value = (setting[1].strip('"'), setting[2]) if setting else ("", entry)
        # Of a script's many commands, those that install kagent are the ones to quote.
        if not setting and re.search(r"\bhelm .*kagent|^--set", entry):
            keys, key = [], "helm command"
        if value in ("", "{", "[", "|", "|-", ">", ">-"):
            parents.append((column, key))
        elif key == "name" and keys[-1:] == ["set"]:  # Terraform's form of a Helm value
            parents[-1] = parents[-1][0], value.strip('"')
        elif key == "name" and entry != text:
            parents.append((start, value))
            yield [*keys, value], _Value("", "")
        else:
            yield (
                [*keys, key] if key else keys,
                _Value(
                    "" if value == "(not shown)" else value,
                    " ".join(line.split()) if line != redacted else "",
                ),
            )


def _describe_edits(old: _Settings, new: _Settings) -> list[str]:
    """Word the changed values first, and then the blocks of settings that move, come or go."""
    changed = [path for path in new if path in old and Counter(old[path]) != Counter(new[path])]
    added, removed = _list_own_blocks(new, old), _list_own_blocks(old, new)
    names = _name_settings([*changed, *added, *removed])
    # The settings that change in the same way share an item.
    alike: defaultdict[tuple[str, str], list[str]] = defaultdict(list)
    for path in changed:
        gone, come = _format_edit(old[path], new[path])
        if gone == come:  # The difference is hidden.
            alike["changes", ""].append(names[path])
        elif gone and come:
            alike["", f"{gone} → {come}"].append(names[path])
        else:
            alike["adds" if come else "removes", come or gone].append(names[path])
    for path, block in added.items():
        # Two unrelated settings are often both `true`, so a move needs a value that is not as common.
        twins = [twin for twin in removed if removed[twin] == block and len(_format_block(block)) > 5]
        if twins:
            del removed[twins[0]]
            alike["moves", f"to {names[path]}"].append(names[twins[0]])
        else:
            alike["sets" if _is_off(block) else "adds", _format_block(block)].append(names[path])
    for path, block in removed.items():
        # `removes ui (enabled false)` would seem to remove the UI, whereas it may turn it on.
        verb = "no longer sets" if _is_off(block) else "removes"
        alike[verb, _format_block(block) if len(block) <= 2 else ""].append(names[path])
    return [
        " ".join(filter(None, [verb, format_list(found, 3), value])) for (verb, value), found in alike.items()
    ]


def _is_off(block: _Settings) -> bool:
    return all(values[0].text in ("false", "0") for values in block.values())


def _format_edit(old: Sequence[_Value], new: Sequence[_Value]) -> tuple[str, str]:
    """Return the values that go and come. Of long ones, such as commands, only the words that differ."""
    gone, come = list(_subtract(old, new)), list(_subtract(new, old))
    before, after = (" ".join(value.text for value in side) for side in (gone, come))
    is_hidden = any(value.secret for value in (*gone, *come))
    if max(len(before), len(after)) > _MAX_VALUE_CHARS and not is_hidden:
        old, new = ([_Value(word, "") for word in text.split()] for text in (before, after))
        gone, come = list(_subtract(old, new)), list(_subtract(new, old))
    before, after = (
        _format_values(side) or ("(not shown)" if side and is_hidden else "") for side in (gone, come)
    )
    return before, after


def _subtract(values: Iterable[_Value], others: Iterable[_Value]) -> Iterator[_Value]:
    """Yield the values that `others` lacks, in their order."""
    unmatched = Counter(others)
    for value in values:
        unmatched[value] -= 1
        if unmatched[value] < 0:
            yield value


def _list_own_blocks(settings: _Settings, others: _Settings) -> dict[_Path, _Settings]:
    """Return the largest blocks of `settings` that `others` lacks, each with its content."""
    known = {path[:length] for path in others for length in range(len(path) + 1)}
    blocks: dict[_Path, _Settings] = {}
    for path, values in settings.items():
        if path not in others and path[1:] not in (("apiVersion",), ("kind",)):
            length = 2
            while length < len(path) and (path[:length] in known or path[length - 1] in _WRAPPERS):
                length += 1
            blocks.setdefault(path[:length], {})[path[length:]] = values
    return blocks


def _name_settings(paths: Sequence[_Path]) -> dict[_Path, str]:
    """Name each setting by its last three keys, or in full if that is ambiguous."""
    short = {path: _join_keys(path[1:], 3) or "".join(path[1:][-1:]) for path in paths}
    counts, has_several_objects = Counter(short.values()), len({path[0] for path in paths}) > 1
    for path, name in short.items():
        if counts[name] > 1:
            short[path] = f"{path[0] if has_several_objects else ''} {'.'.join(path[1:])}".strip()
    return short


def _join_keys(keys: Sequence[str], limit: int) -> str:
    return ".".join([key for key in keys if key not in _WRAPPERS][-limit:])


def _format_block(block: _Settings) -> str:
    """Return a single value, or the most notable settings of a block in parentheses."""
    entries = []
    for keys, values in block.items():
        if (text := _format_values(values)) or (keys and values[0].secret):
            entries.append((_join_keys(keys, 2), text))
    # The items of a list may have nothing but their names.
    entries = entries or [("", keys[-1]) for keys in block if keys]
    if not any(name for name, _ in entries):
        return " ".join(text for _, text in entries)
    entries.sort(key=lambda entry: not _NOTABLE.search(entry[0]))
    return f"({format_list([' '.join(entry).strip() for entry in entries], _MAX_ITEMS)})"


def _format_values(values: Iterable[_Value]) -> str:
    text = " ".join(value.text for value in values if value.text)
    # The long actions of a Helm template would crowd out everything else.
    text = re.sub(r"\{\{[^{}]{60,}\}\}", "{{…}}", text)
    return text if len(text) <= _MAX_VALUE_CHARS else f"{text[:_MAX_VALUE_CHARS]}…"
