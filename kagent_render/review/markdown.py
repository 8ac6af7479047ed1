"""Format a review as a pull request comment in GitHub Flavored Markdown.

Text from manifests is untrusted. It always appears as code, so it cannot add markup, links or mentions.
"""

from __future__ import annotations

import html
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import IntEnum, auto
from typing import Final

from kagent_render.review.changes import Change, ChangeKind, Patch
from kagent_render.review.model import (
    BASE,
    HEAD,
    Caveat,
    Review,
    Subject,
    format_test_verdict,
    format_verdict,
)
from kagent_render.review.sections import Section, build_sections, subject_title
from kagent_render.review.text import (
    EFFECT_ORDER,
    SIGNS,
    display_name,
    display_values,
    format_arrow,
    one_line,
    patch_lines,
    patch_title,
    summarize_changes,
)
from kagent_render.review.topics import PRIORITY, Effect

_TABLE_HEADER: Final = "| agent | what changed | effect |\n|---|---|---|\n"
_DETAILS_END: Final = "\n</details>\n"
_MAX_PATCH_LINES: Final = 200
_MAX_MESSAGES: Final = 5
_FOOTER_CHARS: Final = 300
"""Space reserved for the line that lists omitted content."""

_ROW, _CAVEAT, _CHANGE, _AGENT, _PATCH = "row", "caveat", "change", "agent", "patch"
_EFFECTS: Final = {
    Effect.WIDENS: "\N{WARNING SIGN}\N{VARIATION SELECTOR-16} **widens**",
    Effect.NARROWS: "narrows",
    Effect.NEUTRAL: "neutral",
}

_BACKTICKS = re.compile(r"`+")
_PLURALS: Final = {
    _ROW: "table rows",
    _CAVEAT: "caveats",
    _CHANGE: "changes",
    _AGENT: "agent names",
    _PATCH: "text diffs",
}
_MAX_LEADING_AGENTS: Final = 20


class _Stage(IntEnum):
    """The priority of a part of the pull request comment, used when not everything fits the size limit."""

    PRIORITY_ROW = auto()
    PRIORITY_CHANGE = auto()
    ROW = auto()
    CAVEAT = auto()
    CHANGE = auto()
    LEADING_AGENT = auto()
    PATCH = auto()
    AGENT = auto()


@dataclass(frozen=True, slots=True)
class _Block:
    """A part of the pull request comment. If the comment is too long, parts with a low `rank` are kept."""

    kind: str
    section: int
    text: str
    rank: tuple[int, int]


def format_markdown(review: Review, limit: int) -> str:
    """Return a comment of at most `limit` characters, omitting the least important details if necessary."""
    unreviewed = _format_unreviewed(review, limit // 3)
    if not review.tests:
        return _format_subjects(review, limit - utf16_length(unreviewed)) + unreviewed
    # Anyone can write a transcript, so tests get only the space that the other changes leave.
    text = _format_subjects(review, limit - utf16_length(unreviewed) - _FOOTER_CHARS) + unreviewed
    return text + _format_tests(review, limit - utf16_length(text))


def _format_unreviewed(review: Review, limit: int) -> str:
    text = "\n**Not reviewed**\n" if review.unreviewed else ""
    for file in review.unreviewed:
        row = f"\n- {code_span(file.path)}: {code_span(file.message)}; {code_span(file.remedy)}\n"
        for part in (row, _format_lines(file.patch)):
            text += part if utf16_length(text + part) <= limit else ""
    return text


def _format_tests(review: Review, limit: int) -> str:
    """List the changed test cases, then add the diffs of their transcripts, up to `limit` characters."""
    head = f"\n**{format_test_verdict(review)}**\n"
    rows = [f"\n- {code_span(it.title)}: {it.summary}\n" for it in review.tests]
    patches = [_format_lines(it.patch) for it in review.tests]
    budget, kept = limit - utf16_length(head) - _FOOTER_CHARS // 3, []
    for part in (*rows, *patches):
        kept.append(part if utf16_length(part) <= budget else "")
        budget -= utf16_length(kept[-1])
    body = "".join(row + patch for row, patch in zip(kept, kept[len(rows) :], strict=False) if row)
    return head + body + ("" if kept == rows + patches else "\n**Some tests or transcripts are omitted.**\n")


def _format_subjects(review: Review, limit: int) -> str:
    head = f"{_format_verdict(review)}\n"
    if not review.subjects:
        return head
    sections = build_sections(review)
    blocks = list(_build_blocks(review, sections))
    kept = _select_blocks(
        blocks, sections, limit - utf16_length(head) - utf16_length(_TABLE_HEADER) - 2 - _FOOTER_CHARS
    )
    parts = [head, "", _TABLE_HEADER + "".join(block.text for block in kept if block.kind == _ROW)]
    by_section: defaultdict[int, list[_Block]] = defaultdict(list)
    for block in kept:
        if block.kind != _ROW:
            by_section[block.section].append(block)
    for index in sorted(by_section):
        parts.append(_format_summary(sections[index]) + "".join(block.text for block in by_section[index]))
        parts[-1] += _DETAILS_END
    omitted = Counter(block.kind for block in blocks) - Counter(block.kind for block in kept)
    if omitted:
        parts.append(_format_omissions(omitted, blocks, limit))
    return "\n".join(part for part in parts if part)


def _format_verdict(review: Review) -> str:
    sign = f"{_EFFECTS[Effect.WIDENS].partition(' ')[0]} " if review.widens else ""
    return (
        f"{sign}**{format_verdict(review)}** ({code_span(str(review.base))} → {code_span(str(review.head))})"
    )


def _select_blocks(blocks: Sequence[_Block], sections: Sequence[Section], budget: int) -> list[_Block]:
    """Choose the most important parts of the comment that fit in `budget` characters, in display order."""
    chosen: set[int] = set()
    opened: set[int] = set()
    for position in sorted(range(len(blocks)), key=lambda at: (blocks[at].rank, at)):
        block = blocks[position]
        cost = utf16_length(block.text)
        if block.kind != _ROW and block.section not in opened:
            cost += utf16_length(_format_summary(sections[block.section])) + utf16_length(_DETAILS_END) + 1
        if cost <= budget:
            budget -= cost
            chosen.add(position)
            if block.kind != _ROW:
                opened.add(block.section)
    return [block for position, block in enumerate(blocks) if position in chosen]


def _format_omissions(counts: Mapping[str, int], blocks: Sequence[_Block], limit: int) -> str:
    totals = Counter(block.kind for block in blocks)
    parts = [
        f"{counts[kind]:,} of {totals[kind]:,} {name}" for kind, name in _PLURALS.items() if counts[kind]
    ]
    return f"**Omitted to stay within {limit:,} characters: {', '.join(parts)}**\n"


def _build_blocks(review: Review, sections: Sequence[Section]) -> Iterator[_Block]:
    sides = {BASE: str(review.base), HEAD: str(review.head)}
    for index, section in enumerate(sections):
        subject = section.subject
        weight = EFFECT_ORDER[subject.effect]
        stage = _Stage.PRIORITY_ROW if section.has_priority else _Stage.ROW
        yield _Block(_ROW, index, _format_row(subject), (stage, weight))
        for caveat in subject.caveats:
            yield _Block(_CAVEAT, index, _format_caveat(caveat, sides), (_Stage.CAVEAT, weight))
        for change in section.changes:
            stage = _Stage.PRIORITY_CHANGE if change.topic in PRIORITY else _Stage.CHANGE
            yield _Block(_CHANGE, index, _format_change(change), (stage, EFFECT_ORDER[change.effect]))
        for position, agent in enumerate(section.agents):
            stage = _Stage.LEADING_AGENT if position < _MAX_LEADING_AGENTS else _Stage.AGENT
            yield _Block(_AGENT, index, f"- in {code_span(agent)}\n", (stage, weight))
        for change in section.changes:
            for patch in change.patches:
                rank = EFFECT_ORDER[change.effect]
                yield _Block(_PATCH, index, _format_patch(change, patch), (_Stage.PATCH, rank))


def _format_row(subject: Subject) -> str:
    sign = {ChangeKind.ADDED: "new: ", ChangeKind.REMOVED: "removed: "}.get(
        subject.kind or ChangeKind.CHANGED, ""
    )
    unsure = ", uncertain" if subject.is_uncertain else ""
    summary = f"{summarize_changes(subject)}{unsure}"
    name = code_span(subject_title(subject))
    return f"| {sign}{escape_cell(name)} | {escape_cell(summary)} | {_EFFECTS[subject.effect]} |\n"


def _format_summary(section: Section) -> str:
    subject, note = section.subject, f" ({section.note})" if section.note else ""
    return f"<details><summary>{html_code(subject_title(subject))}: {subject.effect}{note}</summary>\n\n"


def _format_caveat(caveat: Caveat, sides: Mapping[str, str]) -> str:
    lines = [f"- **{caveat.label}:** in {code_span(sides[caveat.side])}, {caveat.text}\n"]
    lines += [f"  - {code_span(message)}\n" for message in caveat.messages[:_MAX_MESSAGES]]
    if len(caveat.messages) > _MAX_MESSAGES:
        lines.append(f"  - and {len(caveat.messages) - _MAX_MESSAGES:,} more\n")
    return "".join(lines)


def _format_change(change: Change) -> str:
    before, after = display_values(change)
    location = f" at {code_span(change.path)}" if change.path else ""
    name = f" {code_span(display_name(change))}" if change.name else ""
    values = ""
    if not change.patches and (before or after):
        old, new = (code_span(value) if value else "*(none)*" for value in (before, after))
        values = (
            f": {old} {format_arrow(before, after)} {new}"
            if change.kind is ChangeKind.CHANGED
            else f": {code_span(before or after or '')}"
        )
    notes = [code_span(change.detail)] if change.detail else []
    notes += [change.note] if change.note else []
    notes += ["only in the committed lock"] if change.lock_only else []
    note = f" ({'; '.join(notes)})" if notes else ""
    label = f"{_EFFECTS[change.effect]} `{SIGNS[change.kind]}` {change.topic.title}"
    return f"- {label}{name}{location}{values}{note}\n"


def _format_patch(change: Change, patch: Patch) -> str:
    owner = " ".join(code_span(part) for part in (change.path, display_name(change)) if part)
    title = f" {code_span(patch_title(patch))}" if patch_title(patch) else ""
    head = " ".join(part for part in (f"{change.topic.title}{title}", f"of {owner}" if owner else "") if part)
    return f"\n{head}\n{_format_lines(patch)}"


def _format_lines(patch: Patch) -> str:
    lines, more = patch_lines(patch, _MAX_PATCH_LINES)
    omitted = f"\n{more:,} more lines omitted\n" if more else ""
    return f"\n{code_block(lines, 'diff')}\n{omitted}" if lines else ""


def utf16_length(text: str) -> int:
    """Count UTF-16 code units, as a safe upper bound when checking GitHub's comment length limit."""
    return len(text.encode("utf-16-le", errors="replace")) // 2


def code_span(text: str) -> str:
    """Wrap untrusted text in a code span that it cannot break out of."""
    line = one_line(text)
    if not line.strip():
        return "*(empty)*"
    fence = "`" * (_longest_backtick_run(line) + 1)
    space = " " if "`" in (line[0], line[-1]) else ""
    return f"{fence}{space}{line}{space}{fence}"


def escape_cell(text: str) -> str:
    """Replace pipes with a look-alike, because Markdown parsers disagree about escaping them in tables."""
    return text.replace("|", "│")


def html_code(text: str) -> str:
    """Wrap untrusted text in an HTML `code` element."""
    return f"<code>{html.escape(one_line(text))}</code>"


def code_block(lines: Iterable[str], language: str) -> str:
    """Return a code block whose fence is longer than any run of backticks in its content."""
    shown = [*lines]
    fence = "`" * max(3, 1 + max(map(_longest_backtick_run, shown), default=0))
    return "\n".join([f"{fence}{language}", *shown, fence])


def _longest_backtick_run(text: str) -> int:
    return max((len(run) for run in _BACKTICKS.findall(text)), default=0)
