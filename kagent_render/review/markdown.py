"""A review as a comment on a pull request: the verdict, a table, then details, within a number of characters.

What does not fit is left out, the least important first, and the last line says how much that is.

Text of strangers in GitHub Flavored Markdown: nothing in it is markup, a mention, a link or a fence.
"""

from __future__ import annotations

import html
import re
from collections import Counter, defaultdict
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from kagent_render.review.changes import ChangeKind
from kagent_render.review.model import BASE, HEAD, SubjectType, format_verdict
from kagent_render.review.text import (
    SIGNS,
    display_name,
    display_values,
    format_arrow,
    one_line,
    patch_lines,
    patch_title,
    summarize_changes,
)
from kagent_render.review.topics import Effect

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from kagent_render.review.changes import Change, Patch
    from kagent_render.review.model import Caveat, Review, Subject


_TABLE_HEADER: Final = "| agent | what changed | effect |\n|---|---|---|\n"
_DETAILS_END: Final = "\n</details>\n"
_MAX_PATCH_LINES: Final = 200
_MAX_MESSAGES: Final = 5
_FOOTER_CHARS: Final = 300
"""Characters that are kept for the line that says what was left out."""

_ROW, _CAVEAT, _CHANGE, _PATCH = "row", "doubt", "change", "text"
_EFFECTS: Final = {
    Effect.WIDENS: "\N{WARNING SIGN}\N{VARIATION SELECTOR-16} **widens**",
    Effect.NARROWS: "narrows",
    Effect.NEUTRAL: "neutral",
}
_WEIGHT: Final = {Effect.WIDENS: 0, Effect.NARROWS: 1, Effect.NEUTRAL: 2}

_BACKTICKS = re.compile(r"`+")
_PLURALS: Final = {_ROW: "rows of the table", _CAVEAT: "doubts", _CHANGE: "changes", _PATCH: "texts"}
_STAGES: Final = {_ROW: 0, _CAVEAT: 1, _CHANGE: 2, _PATCH: 3}


@dataclass(frozen=True, slots=True)
class _Block:
    """Something that is kept or left out as a whole; of a lower `rank` it is kept before the others."""

    kind: str
    subject: int
    text: str
    rank: tuple[int, int]


def format_markdown(review: Review, limit: int) -> str:
    """The comment, of at most `limit` characters; the verdict is always there."""
    head = f"{_format_verdict(review)}\n"
    if not review.subjects:
        return head
    blocks = list(_build_blocks(review))
    kept = _select_blocks(
        blocks, review, limit - utf16_length(head) - utf16_length(_TABLE_HEADER) - 2 - _FOOTER_CHARS
    )
    parts = [head, "", _TABLE_HEADER + "".join(block.text for block in kept if block.kind == _ROW)]
    by_subject: defaultdict[int, list[_Block]] = defaultdict(list)
    for block in kept:
        if block.kind != _ROW:
            by_subject[block.subject].append(block)
    for index in sorted(by_subject):
        parts.append(
            _format_summary(review.subjects[index]) + "".join(block.text for block in by_subject[index])
        )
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


def _select_blocks(blocks: Sequence[_Block], review: Review, budget: int) -> list[_Block]:
    """The pieces that fit, by their rank, in the order in which they stand."""
    chosen: set[int] = set()
    opened: set[int] = set()
    for position in sorted(range(len(blocks)), key=lambda at: (blocks[at].rank, at)):
        block = blocks[position]
        cost = utf16_length(block.text)
        if block.kind != _ROW and block.subject not in opened:
            cost += (
                utf16_length(_format_summary(review.subjects[block.subject])) + utf16_length(_DETAILS_END) + 1
            )
        if cost <= budget:
            budget -= cost
            chosen.add(position)
            if block.kind != _ROW:
                opened.add(block.subject)
    return [block for position, block in enumerate(blocks) if position in chosen]


def _format_omissions(counts: Mapping[str, int], blocks: Sequence[_Block], limit: int) -> str:
    totals = Counter(block.kind for block in blocks)
    parts = [
        f"{counts[kind]:,} of {totals[kind]:,} {name}" for kind, name in _PLURALS.items() if counts[kind]
    ]
    return f"**Left out to stay within {limit:,} characters: {', '.join(parts)}**\n"


def _build_blocks(review: Review) -> Iterator[_Block]:
    sides = {BASE: str(review.base), HEAD: str(review.head)}
    for index, subject in enumerate(review.subjects):
        weight = _WEIGHT[subject.effect]
        yield _Block(_ROW, index, _format_row(subject), (_STAGES[_ROW], weight))
        for caveat in subject.caveats:
            yield _Block(_CAVEAT, index, _format_caveat(caveat, sides), (_STAGES[_CAVEAT], weight))
        for change in subject.changes:
            rank = _WEIGHT[change.effect]
            yield _Block(_CHANGE, index, _format_change(change), (_STAGES[_CHANGE], rank))
        for change in subject.changes:
            for patch in change.patches:
                rank = _WEIGHT[change.effect]
                yield _Block(_PATCH, index, _format_patch(change, patch), (_STAGES[_PATCH], rank))


def _format_row(subject: Subject) -> str:
    sign = {ChangeKind.ADDED: "new: ", ChangeKind.REMOVED: "gone: "}.get(
        subject.kind or ChangeKind.CHANGED, ""
    )
    unsure = ", uncertain" if subject.is_uncertain else ""
    what = f"{summarize_changes(subject)}{unsure}"
    name = code_span(_subject_title(subject))
    return f"| {sign}{escape_cell(name)} | {escape_cell(what)} | {_EFFECTS[subject.effect]} |\n"


def _subject_title(subject: Subject) -> str:
    root = f" in {subject.root}" if subject.root and subject.type is not SubjectType.ROOT else ""
    kind = f"{subject.type} " if subject.type is not SubjectType.PAIR else ""
    return f"{kind}{subject.name}{root}"


def _format_summary(subject: Subject) -> str:
    return f"<details><summary>{html_code(_subject_title(subject))}: {subject.effect.value}</summary>\n\n"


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
    told = ""
    if not change.patches and (before or after):
        old, new = (code_span(value) if value else "*(none)*" for value in (before, after))
        told = (
            f": {old} {format_arrow(before, after)} {new}"
            if change.kind is ChangeKind.CHANGED
            else f": {code_span(before or after or '')}"
        )
    notes = [code_span(change.detail)] if change.detail else []
    notes += [change.note] if change.note else []
    notes += ["in the committed lock alone"] if change.lock_only else []
    note = f" ({'; '.join(notes)})" if notes else ""
    return f"- {_EFFECTS[change.effect]} `{SIGNS[change.kind]}` {change.topic.title}{name}{location}{told}{note}\n"


def _format_patch(change: Change, patch: Patch) -> str:
    of = " ".join(code_span(part) for part in (change.path, display_name(change)) if part)
    title = f" {code_span(patch_title(patch))}" if patch_title(patch) else ""
    head = " ".join(part for part in (f"{change.topic.title}{title}", f"of {of}" if of else "") if part)
    lines, more = patch_lines(patch, _MAX_PATCH_LINES)
    cut = f"\n{more:,} more lines are left out\n" if more else ""
    return f"\n{head}\n\n{code_block(lines, 'diff')}\n{cut}" if lines else f"\n{head}\n"


def utf16_length(text: str) -> int:
    """Characters as GitHub counts them, and those beyond the basic plane twice, as JavaScript does.

    Every way of counting stays below that, four bytes a character included.
    """
    return len(text.encode("utf-16-le", errors="replace")) // 2


def code_span(text: str) -> str:
    """A code span: Markdown, HTML, mentions and references mean nothing in it."""
    line = one_line(text)
    if not line.strip():
        return "*(empty)*"
    fence = "`" * (_longest_backtick_run(line) + 1)
    space = " " if "`" in (line[0], line[-1]) else ""
    return f"{fence}{space}{line}{space}{fence}"


def escape_cell(text: str) -> str:
    """Markdown in a cell of a table: nothing escapes a bar for every reader, a backslash before it least."""
    return text.replace("|", "│")


def html_code(text: str) -> str:
    """A piece of code where GitHub reads HTML."""
    return f"<code>{html.escape(one_line(text))}</code>"


def code_block(lines: Iterable[str], language: str) -> str:
    """A fenced block, its fence longer than any run of backticks in it."""
    shown = [*lines]
    fence = "`" * max(3, 1 + max(map(_longest_backtick_run, shown), default=0))
    return "\n".join([f"{fence}{language}", *shown, fence])


def _longest_backtick_run(text: str) -> int:
    return max((len(run) for run in _BACKTICKS.findall(text)), default=0)
