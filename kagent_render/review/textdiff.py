"""Unified diffs with bounded run time and redacted credentials.

`difflib` takes quadratic time, so long texts are first split into segments at lines that occur exactly once
in each text. A segment that is still too expensive to compare is shown as entirely removed and added.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from difflib import SequenceMatcher
from typing import Final

from kagent_render.manifests.credentials import looks_like_credential, must_hide
from kagent_render.review.hidden import reveal

_CONTEXT_LINES: Final = 3
_BASE_COMPARISON_BUDGET: Final = 1_000_000
"""The number of line comparisons that any diff may use. Very long texts are allowed more."""
_COMPARISON_BUDGET_PER_LINE: Final = 100
_AUTOJUNK_LINES: Final = 200
"""The number of lines at which `SequenceMatcher` starts to ignore frequently repeated lines."""

Opcode = tuple[str, int, int, int, int]

Anchor = tuple[int, int]
"""The indexes of a line in the old and new text."""

REDACTED_LINE: Final = "(this line looks like a credential and is not shown)"


Redactor = Callable[[Sequence[str]], list[str]]

_SETTING: Final = re.compile(
    r"""(?<![\w.-])(?P<name>[\w.-]++)["']? *[:=] *(?=["']?(?P<value>[^\s"',{\[][^\s"',}]*))"""
)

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


def config_diff(before: str, after: str) -> tuple[str, ...]:
    """Return the diff of two configuration files, which also hides the values of keys such as `password`."""
    return unified_diff(reveal(before).rstrip("\n"), reveal(after).rstrip("\n"), redact_settings)


def redact_settings(lines: Sequence[str]) -> list[str]:
    """Hide the values that may be secret in lines of YAML, JSON, HCL or shell."""
    shown, variable, block_indent = [], "", None
    for previous, line, checked in zip(("", *lines), lines, redact_lines(lines), strict=False):
        indent = len(line) - len(line.lstrip())
        if block_indent is not None and (indent > block_indent or not line.strip()):
            shown.append(REDACTED_LINE)
            continue
        block_indent, text = None, checked
        for setting in _SETTING.finditer(checked):
            name, value = setting["name"], setting["value"]
            # An environment variable or a Helm parameter has its name and its value in separate fields.
            variable = value if name == "name" else variable
            if must_hide(variable if name == "value" else name, value):
                block_indent = indent if value[0] in "|><" else None
                text = f"{checked[: setting.start('value')]}(not shown)"
                break
        shown.append(_hide_flag_value(previous, text))
    return shown


def _hide_flag_value(previous: str, line: str) -> str:
    """Cut a line at the value of a flag such as `--password`, which may be on the previous line."""
    for flag in _FLAG.finditer(f"{previous}\n{line}"):
        start = flag.start("value") - len(previous) - 1
        if start >= 0 and must_hide(flag["name"], flag["value"]):
            return f"{line[:start]}(not shown)"
    return line


def _format_hunks(old: list[str], new: list[str], redact: Redactor) -> Iterator[str]:
    shown_old, shown_new = redact(old), redact(new)
    for group in _group_opcodes(_compute_opcodes(old, new)):
        (_, old_start, _, new_start, _), (_, _, old_end, _, new_end) = group[0], group[-1]
        yield f"@@ -{_format_range(old_start, old_end)} +{_format_range(new_start, new_end)} @@"
        for kind, start, end, new_from, new_to in group:
            if kind == "equal":
                yield from (f" {line}" for line in shown_old[start:end])
                continue
            yield from (f"-{line}" for line in shown_old[start:end])
            yield from (f"+{line}" for line in shown_new[new_from:new_to])


def _compute_opcodes(old: Sequence[str], new: Sequence[str]) -> list[Opcode]:
    """Compute `difflib` opcodes, skipping the common prefix and suffix for speed."""
    head = _common_prefix_length(old, new)
    tail = _common_prefix_length(old[head:][::-1], new[head:][::-1])
    old_end, new_end = len(old) - tail, len(new) - tail
    inner = _diff_between_anchors(old[head:old_end], new[head:new_end])
    moved = [(kind, a + head, b + head, c + head, d + head) for kind, a, b, c, d in inner]
    ends: list[Opcode] = [
        ("equal", 0, head, 0, head),
        *moved,
        ("equal", old_end, len(old), new_end, len(new)),
    ]
    return _merge_equal_runs(opcode for opcode in ends if opcode[1] < opcode[2] or opcode[3] < opcode[4])


def _diff_between_anchors(old: Sequence[str], new: Sequence[str]) -> Iterator[Opcode]:
    budget = max(_BASE_COMPARISON_BUDGET, (len(old) + len(new)) * _COMPARISON_BUDGET_PER_LINE)
    shared = find_anchors(old, new) if len(new) >= _AUTOJUNK_LINES else []
    a = c = 0
    for b, d in [*shared, (len(old), len(new))]:
        budget -= (cost := (b - a) * (d - c))
        if budget < 0:
            budget += cost
            yield "replace", a, b, c, d
        else:
            for kind, *offsets in SequenceMatcher(None, old[a:b], new[c:d]).get_opcodes():
                yield kind, offsets[0] + a, offsets[1] + a, offsets[2] + c, offsets[3] + c
        yield "equal", b, min(b + 1, len(old)), d, min(d + 1, len(new))
        a, c = b + 1, d + 1


def _merge_equal_runs(opcodes: Iterable[Opcode]) -> list[Opcode]:
    joined: list[Opcode] = []
    for opcode in opcodes:
        if joined and opcode[0] == "equal" == joined[-1][0]:
            _, old_start, _, new_start, _ = joined.pop()
            joined.append(("equal", old_start, opcode[2], new_start, opcode[4]))
        else:
            joined.append(opcode)
    return joined


def _common_prefix_length(old: Sequence[str], new: Sequence[str]) -> int:
    pairs = enumerate(zip(old, new, strict=False))
    return next((index for index, (ours, theirs) in pairs if ours != theirs), min(len(old), len(new)))


def _group_opcodes(opcodes: list[Opcode]) -> Iterator[list[Opcode]]:
    """Group nearby changes into hunks, with context lines."""
    group: list[Opcode] = []
    for index, (kind, a, b, c, d) in enumerate(opcodes):
        if kind != "equal":
            group.append((kind, a, b, c, d))
            continue
        before, after = _CONTEXT_LINES if index else 0, _CONTEXT_LINES if index < len(opcodes) - 1 else 0
        if b - a <= before + after:
            group.append((kind, a, b, c, d))
            continue
        if index:
            group.append((kind, a, a + before, c, c + before))
            yield group
        group = [(kind, b - after, b, d - after, d)] if after else []
    if any(kind != "equal" for kind, *_ in group):
        yield group


def _format_range(start: int, end: int) -> str:
    length = end - start
    begin = start + 1 if length else start
    return str(begin) if length == 1 else f"{begin},{length}"


def find_anchors(old: Sequence[str], new: Sequence[str]) -> list[Anchor]:
    """Return the longest common subsequence of the lines that occur exactly once in each text."""
    old_counts, new_counts = Counter(old), Counter(new)
    new_indexes = {line: index for index, line in enumerate(new) if new_counts[line] == 1}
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
    return _backtrack(ends[-1] if ends else None, previous)


def _backtrack(last: Anchor | None, previous: dict[Anchor, Anchor | None]) -> list[Anchor]:
    chain = []
    while last is not None:
        chain.append(last)
        last = previous[last]
    return chain[::-1]


def redact_lines(lines: Sequence[str]) -> list[str]:
    """Replace lines that look like credentials, including every line of a PEM private key."""
    shown, in_private_key = [], False
    for line in lines:
        in_private_key = in_private_key or (_KEY_BEGINS in line and _KEY in line)
        shown.append(REDACTED_LINE if in_private_key or looks_like_credential("", line) else line)
        in_private_key = in_private_key and _KEY_ENDS not in line
    return shown
