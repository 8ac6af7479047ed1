"""Unified diffs with bounded run time and redacted credentials.

`difflib` takes quadratic time, so long texts are first split into segments at lines that occur exactly once
in each text. A segment that is still too expensive to compare is shown as entirely removed and added.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from difflib import Match, SequenceMatcher
from typing import Any, Final

from kagent_render.access.hidden import reveal
from kagent_render.common.formats.document import as_list, as_mapping
from kagent_render.manifests.credentials import URL_QUERY_VALUE, looks_like_credential, must_hide

_CONTEXT_LINES: Final = 3
_BASE_COMPARISON_BUDGET: Final = 1_000_000
"""The number of line comparisons that any diff may use. Very long texts are allowed more."""
_COMPARISON_BUDGET_PER_LINE: Final = 100
_AUTOJUNK_LINES: Final = 200
"""The number of lines at which `SequenceMatcher` starts to ignore frequently repeated lines."""


Anchor = tuple[int, int]
"""The indexes of a line in the old and new text."""

REDACTED_LINE: Final = "(this line looks like a credential and is not shown)"


Redactor = Callable[[Sequence[str]], list[str]]

_SETTING: Final = re.compile(
    r"""(?<![\w.-])(?P<name>[\w.-]++)\\?["']? *[:=] *(?=\\?["']?(?P<value>[^\s"',{\[][^\s"',}]*))"""
)

_YAML_KEY: Final = re.compile(r"""["']?(?P<name>[\w./-]+)["']?:(\s|$)""")

_BLOCKS: Final = (
    re.compile(r'(?m)^variable +"(?P<name>[\w-]+)".*(\n(?!\S).*)*'),
    re.compile(r"(?m)^( *)(set *\{|set_sensitive).*(\n\1 .*)*"),
    re.compile(r"(?m)^( *)- (op|path|value):.*(\n\1  .*)*"),
)
"""A Terraform variable or Helm setting, and an item of a list. Any of their lines may name their value."""

_LIST: Final = re.compile(r"""(?<![\w.-])(?P<name>[\w.-]++)["']? *[:=] *(\[(?P<items>[^\[\]{]*)|#|$)""")
_ITEM: Final = re.compile(r"""\s*(- +["']?|["'])(?P<value>[^\s"'{-](?:[^"':]|:(?=\S))*+)["']?,?( +#.*)?""")

_ARN: Final = re.compile(r"\barn:aws[\w-]*:iam::\d{12}:[\w/.@+-]+")
"""The name of a cloud role, which a reviewer must see. Its colons do not separate settings from values."""

_FLAG: Final = re.compile(
    r"""(?<![\w-])(?P<name>--?[a-z][\w-]*+)["']?(?=[, \\\n]++(- +)?["']?(?P<value>[^\s"',\]-][^\s"',\]]*))"""
)
"""A command's flag, whose value is the next word or the next item of a list."""

_KEY_BEGINS: Final = "-----BEGIN"
_KEY_ENDS: Final = "-----END"
_KEY: Final = "PRIVATE KEY"


def unified_diff(before: str, after: str, redact: Redactor | None = None) -> tuple[str, ...]:
    """Return hunks in `diff -u` format, without file headers and with credentials redacted.

    If only one text ends with a newline, the difference appears as an empty last line.
    """
    old, new = before.split("\n") if before else [], after.split("\n") if after else []
    if all(text.endswith("\n") for text in (before, after) if text):
        del old[-1:], new[-1:]
    return tuple(_format_hunks(old, new, redact or redact_lines))


def config_diff(before: str, after: str, redact: Redactor | None = None) -> tuple[str, ...]:
    """Return the diff of two configuration files, which also hides the values of keys such as `password`."""
    return unified_diff(reveal(before).rstrip("\n"), reveal(after).rstrip("\n"), redact or redact_settings)


def redact_settings(lines: Sequence[str]) -> list[str]:
    """Hide the values that may be secret in lines of YAML, JSON, HCL or shell."""
    shown, variable, block_indent, end_marker = [], "", None, ""
    without_queries = [URL_QUERY_VALUE.sub(r"\1(not shown)", line) for line in redact_lines(lines)]
    columns = _hide_items(without_queries), _name_blocks(lines), _name_parents(lines)
    for previous, line, checked, block_name, parent in zip(("", *lines), lines, *columns, strict=False):
        indent = len(line) - len(line.lstrip())
        if line.strip() == end_marker:
            end_marker = ""
        if end_marker or (block_indent is not None and (indent > block_indent or not line.strip())):
            shown.append(REDACTED_LINE)
            continue
        block_indent, text = None, checked
        arn = _ARN.search(checked)
        # An environment variable or a Helm parameter has its name and its value in separate fields.
        if not arn and _continues_secret((block_name or variable) if parent == "value" else parent, line):
            shown.append(f"{line[:indent]}(not shown)")
            continue
        for setting in _SETTING.finditer(checked):
            if arn and arn.start() <= setting.start() < arn.end():
                continue
            name, value = setting["name"], setting["value"]
            variable = value if name.rpartition(".")[2] == "name" else variable
            names = [name]
            if name.rpartition(".")[2] == "value":
                names += [variable, block_name, parent]
            elif name == "default":
                names.append(block_name)
            if any(must_hide(candidate, value) for candidate in names):
                block_indent = indent if value[0] in "|>" else None
                if heredoc := re.match(r"""<<-?["']?(\w+)""", checked[setting.start("value") :]):
                    end_marker = heredoc[1]
                text = f"{checked[: setting.start('value')]}(not shown)"
                break
        shown.append(_hide_flag_value(previous, text))
    return shown


def _name_parents(lines: Sequence[str]) -> Iterator[str]:
    """Yield the YAML key that each line is indented under. Templates and fragments cannot be parsed."""
    open_keys = [(-1, "")]
    for line in lines:
        content = line.lstrip(" -")
        column = len(line) - len(content)
        while content.strip()[:1] not in ("", "#") and open_keys[-1][0] >= column:
            open_keys.pop()
        yield open_keys[-1][1]
        if key := _YAML_KEY.match(content):
            open_keys.append((column, key["name"]))


def _continues_secret(key: str, line: str) -> bool:
    """Return whether a line holds the secret value of an earlier key, as when a formatter wraps it."""
    content = line.partition(" #")[0].strip()
    if not key or not content or content[0] in "#-{}[]" or _YAML_KEY.match(content):
        return False
    # One word is enough to judge, and keeps the lines of a prompt from counting as one random value.
    return must_hide(key, content.split()[0].strip("\"'"))


def _name_blocks(lines: Sequence[str]) -> list[str]:
    """Return, for each line, the name of the variable, setting or patched field that it belongs to."""
    text, names = "\n".join(lines), [""] * len(lines)
    for pattern in _BLOCKS:
        for block in pattern.finditer(text):
            field = re.search(r"path: \S*/([\w.-]+)", block[0])
            field = field or re.search(r"""\bname *[:=] *["']?([\w.-]+)""", block[0])
            name = block.groupdict().get("name") or (field[1] if field else "")
            if re.search(r"sensitive *= *true|set_sensitive", block[0]):
                name = "password"
            first, count = text.count("\n", 0, block.start()), block[0].count("\n") + 1
            names[first : first + count] = [name] * count
    return names


def hide_plugin_values(value: Any, old: Any, key: str = "") -> Any:
    """Return an AgentPlugin without its configuration and literal variables. Mark those that `old` lacks."""
    if key in ("config", "value"):
        return "(not shown)" if value == old else "(changed, not shown)"
    if isinstance(value, dict):
        return {
            name: hide_plugin_values(item, as_mapping(old).get(name), name) for name, item in value.items()
        }
    if isinstance(value, list):
        return [hide_plugin_values(item, item if item in as_list(old) else None) for item in value]
    return value


def _hide_items(lines: Sequence[str]) -> Iterator[str]:
    """Judge each plain item of a list as if it were the value of the list's key."""
    key = ""
    for line in lines:
        text = line
        item = _ITEM.fullmatch(line)
        if item and must_hide(key, item["value"]) and not _ARN.search(line):
            text = f"{line[: item.start('value')]}(not shown)"
        for start in _LIST.finditer(line):
            key = start["name"]
            if any(
                must_hide(key, word)
                for word in re.findall(r"""[^\s"',]+""", _ARN.sub("", start["items"] or ""))
            ):
                text = f"{line[: start.start('items')]}(not shown)"
                break
        yield text


def _hide_flag_value(previous: str, line: str) -> str:
    """Cut a line at the value of a flag such as `--password`, which may be on the previous line."""
    if "--password-stdin" in line and "|" in line:
        return f"(not shown) |{line.rpartition('|')[2]}"
    for flag in _FLAG.finditer(f"{previous}\n{line}"):
        start = flag.start("value") - len(previous) - 1
        if start >= 0 and not flag["name"].endswith("-stdin") and must_hide(flag["name"], flag["value"]):
            return f"{line[:start]}(not shown)"
    return line


def _format_hunks(old: list[str], new: list[str], redact: Redactor) -> Iterator[str]:
    shown_old, shown_new = redact(old), redact(new)
    for group in _BoundedMatcher(None, old, new).get_grouped_opcodes(_CONTEXT_LINES):
        (_, old_start, _, new_start, _), (_, _, old_end, _, new_end) = group[0], group[-1]
        yield f"@@ -{_format_range(old_start, old_end)} +{_format_range(new_start, new_end)} @@"
        for kind, start, end, new_from, new_to in group:
            if kind == "equal":
                yield from (f" {line}" for line in shown_old[start:end])
                continue
            yield from (f"-{line}" for line in shown_old[start:end])
            yield from (f"+{line}" for line in shown_new[new_from:new_to])


class _BoundedMatcher(SequenceMatcher[str]):
    """Replaces the quadratic search of `SequenceMatcher`, and keeps its grouping into hunks."""

    a: Sequence[str]
    b: Sequence[str]

    def get_matching_blocks(self) -> list[Match]:
        blocks = [Match(0, 0, 0)]
        for block in _find_equal_runs(self.a, self.b):
            last = blocks[-1]
            # difflib expects adjacent runs to be joined.
            if (last.a + last.size, last.b + last.size) == (block.a, block.b):
                blocks[-1] = last._replace(size=last.size + block.size)
            elif block.size:
                blocks.append(block)
        return [*blocks, Match(len(self.a), len(self.b), 0)]


def _find_equal_runs(old: Sequence[str], new: Sequence[str]) -> Iterator[Match]:
    """Yield the runs of equal lines in order. Some may be empty or adjacent."""
    prefix = common_prefix_length(old, new)
    suffix = common_prefix_length(old[prefix:][::-1], new[prefix:][::-1])
    old_end, new_end = len(old) - suffix, len(new) - suffix
    is_long = new_end - prefix >= _AUTOJUNK_LINES
    anchors = _find_anchors(old[prefix:old_end], new[prefix:new_end]) if is_long else []
    known_runs = [Match(prefix + old_index, prefix + new_index, 1) for old_index, new_index in anchors]
    budget = max(_BASE_COMPARISON_BUDGET, (len(old) + len(new)) * _COMPARISON_BUDGET_PER_LINE)
    old_start = new_start = 0
    for run in (Match(0, 0, prefix), *known_runs, Match(old_end, new_end, suffix)):
        old_segment, new_segment = old[old_start : run.a], new[new_start : run.b]
        if 0 < (cost := len(old_segment) * len(new_segment)) <= budget:
            budget -= cost
            for block in SequenceMatcher(None, old_segment, new_segment).get_matching_blocks():
                yield Match(old_start + block.a, new_start + block.b, block.size)
        yield run
        old_start, new_start = run.a + run.size, run.b + run.size


def common_prefix_length(old: Sequence[str], new: Sequence[str]) -> int:
    """Count the lines, or the characters, that two texts share at their start."""
    pairs = enumerate(zip(old, new, strict=False))
    return next((index for index, (ours, theirs) in pairs if ours != theirs), min(len(old), len(new)))


def _format_range(start: int, end: int) -> str:
    length = end - start
    begin = start + 1 if length else start
    return str(begin) if length == 1 else f"{begin},{length}"


def _find_anchors(old: Sequence[str], new: Sequence[str]) -> list[Anchor]:
    """Return the longest common subsequence of the lines that occur exactly once in each text."""
    old_counts, new_counts = Counter(old), Counter(new)
    new_indexes = {line: index for index, line in enumerate(new) if new_counts[line] == 1}
    # This is patience sorting: `ends[n]` ends the chain of n + 1 anchors with the lowest new index.
    lowest: list[int] = []
    ends: list[Anchor] = []
    previous: dict[Anchor, Anchor | None] = {}
    for index, line in enumerate(old):
        if old_counts[line] == 1 and line in new_indexes:
            anchor = index, new_indexes[line]
            length = bisect_left(lowest, anchor[1])
            previous[anchor] = ends[length - 1] if length else None
            lowest[length : length + 1] = [anchor[1]]
            ends[length : length + 1] = [anchor]
    chain = ends[-1:]
    while chain and (earlier := previous[chain[-1]]):
        chain.append(earlier)
    return chain[::-1]


def redact_lines(lines: Sequence[str]) -> list[str]:
    """Replace lines that look like credentials, including every line of a PEM private key."""
    shown, in_private_key = [], False
    for line in lines:
        in_private_key = in_private_key or (_KEY_BEGINS in line and _KEY in line)
        shown.append(REDACTED_LINE if in_private_key or looks_like_credential("", line) else line)
        in_private_key = in_private_key and _KEY_ENDS not in line
    return shown
