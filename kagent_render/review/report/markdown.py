"""Format a review as a pull request comment in GitHub Flavored Markdown.

Text from manifests is untrusted. Anything but plain words appears as code, so it cannot add markup, links or
mentions.

GitHub limits the length of a comment, and the review of a large change can exceed that limit. We never
simply cut off the end. `_fit` shares the available space among the blocks of a review, starting with the
risky ones, and the comment then says what is missing.
"""

from __future__ import annotations

import html
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from kagent_render.common.diagnostics.markdown import count_backticks, quote_code
from kagent_render.common.diagnostics.wording import format_list, plural
from kagent_render.common.values import group_by
from kagent_render.review.changes import Patch
from kagent_render.review.model import RISK, Block, Consequence, EditedField, Review
from kagent_render.review.report.links import find_rules_url, suggest_explanation
from kagent_render.review.report.text import fix_arrows, format_diff, one_line, patch_lines, split_words
from kagent_render.review.report.verdict import (
    UNCOVERED_HEADING,
    format_footer,
    format_verdict,
    list_revisions,
    list_uncovered,
)

_MAX_VISIBLE_LINES: Final = 45
"""About one screen. Later blocks are collapsed unless they have a risk."""
_MAX_OPEN_LINES: Final = 16
_MAX_BRIEF_FIELDS: Final = 3
_MAX_BRIEF_LINES: Final = 8
_MAX_TITLE_CHARS: Final = 40
_RESERVED_CHARS: Final = 600
"""Space for the lines that say what is collapsed or omitted."""
_MARKS: Final = {
    RISK: "\N{WARNING SIGN}\N{VARIATION SELECTOR-16} ",
}
_VERBS: Final = {"+": "New ", "-": "Removed ", "~": "Changed ", "": ""}


@dataclass(frozen=True, slots=True)
class _Detail:
    """How much of a block is shown: all of its lines or only the first, and how many lines of each diff."""

    has_all_lines: bool
    max_diff_lines: int


_FIRST_LINES: Final = _Detail(has_all_lines=False, max_diff_lines=0)
_WITHOUT_DIFFS: Final = _Detail(has_all_lines=True, max_diff_lines=0)
_SHORT_DIFFS: Final = _Detail(has_all_lines=True, max_diff_lines=200)
_WHOLE: Final = _Detail(has_all_lines=True, max_diff_lines=sys.maxsize)


def format_markdown(review: Review, limit: int) -> str:
    """Return a comment of at most `limit` characters. Risky blocks are the last to be cut or left out."""
    head = f"### {format_verdict(review)}\n"
    head += _format_uncovered(review, limit // 4)
    footer = f"\n<sub>{_inline(format_footer(review))}</sub>\n"
    if review.findings:
        rules = dict.fromkeys(_link_rule(finding.rule) for finding in review.findings)
        advice = f"Rules: {', '.join(rules)}" if find_rules_url() else suggest_explanation(next(iter(rules)))
        footer += f"\n<sub>{advice}</sub>\n"
    blocks = review.blocks
    budget = limit - utf16_length(head + footer) - _RESERVED_CHARS
    texts = _fit(blocks, budget)
    revisions = _format_revisions(list_revisions(review), budget - utf16_length("".join(texts.values())))
    return head + "".join(_collapse_excess(texts)) + _describe_omissions(texts) + revisions + footer


def _format_uncovered(review: Review, budget: int) -> str:
    """List the files that no lock covers, or only count them if that takes over `budget` characters."""
    if not review.uncovered:
        return ""
    items = "".join(f"- {code_span(path)}\n" for path in list_uncovered(review))
    if utf16_length(items) > budget:
        items = f"- {plural(len(review.uncovered), 'file')}, which `kagent-render diff` lists\n"
    return f"\n{UNCOVERED_HEADING}.\n\n{items}"


def _fit(blocks: Sequence[Block], budget: int) -> dict[Block, str]:
    """Return the fullest text of each block that fits in `budget` characters, or "" if none does."""
    texts = dict.fromkeys(blocks, "")
    urgent = [block for block in blocks if block.findings]
    others = [block for block in blocks if not block.findings]
    # Each pass shows more of its blocks, where that fits. No diff takes the room of any block's own lines.
    passes = [
        (urgent, _FIRST_LINES),
        (urgent, _WITHOUT_DIFFS),
        (others, _FIRST_LINES),
        (others, _WITHOUT_DIFFS),
        (urgent + others, _SHORT_DIFFS),
        (urgent + others, _WHOLE),
    ]
    for group, detail in passes:
        for block in group:
            text = _format_block(block, detail)
            extra = utf16_length(text) - utf16_length(texts[block])
            if extra <= budget:
                texts[block], budget = text, budget - extra
    return texts


def _shorten(block: Block) -> Block:
    """Keep only the first lines of a block. Marked ones come first."""
    fields = sorted(block.fields, key=lambda field: (not field.is_risky, not field.name.startswith("tools[")))
    findings = block.findings[:_MAX_BRIEF_LINES]
    effects = block.effects[: _MAX_BRIEF_LINES - len(findings)]
    return replace(block, edits=fields[:_MAX_BRIEF_FIELDS], findings=findings, effects=effects)


def _describe_omissions(texts: dict[Block, str]) -> str:
    """Say which blocks were left out or cut short, or return "" if all are whole."""
    partial = [block for block, text in texts.items() if text != _format_block(block, _WHOLE)]
    if not partial:
        return ""
    missing = [block for block in partial if not texts[block]]
    names = format_list((block.title[:_MAX_TITLE_CHARS].replace("`", "") for block in missing or partial), 2)
    risky = sum(bool(block.findings) for block in missing)
    counts = f"{len(missing)} left out ({risky} risky), {len(partial) - len(missing)} cut short"
    return (
        f"\n**Some blocks did not fit: {counts}.** To see {code_span(names)}, run `kagent-render diff -v`.\n"
    )


def _format_revisions(revisions: Sequence[str], budget: int) -> str:
    """Return a collapsed list of as many revisions as fit in the space that the changes have left."""
    start, end = "\n<details><summary>Revisions</summary>\n\n", "\n</details>\n"
    rest = "- For the rest, run `kagent-render diff`.\n"
    budget -= len(start + rest + end)
    if not revisions or budget < 0:
        return ""
    items = []
    for revision in revisions:
        item = f"- {code_span(revision)}\n"
        budget -= utf16_length(item)
        if budget < 0:
            items.append(rest)
            break
        items.append(item)
    return start + "".join(items) + end


def _collapse_excess(texts: dict[Block, str]) -> Iterator[str]:
    """Yield the blocks. Those that start below the first screen and have no risk are collapsed."""
    visible, rest = 0, []
    for block, text in texts.items():
        if visible <= _MAX_VISIBLE_LINES or block.findings:
            # Count the lines up to the block's first collapsed part, apart from blank ones.
            visible += sum(1 for line in text.partition("</summary>")[0].split("\n") if line)
            yield text
        elif text:
            rest.append(text)
    if rest:
        yield _collapse(plural(len(rest), "more block"), "".join(rest))


def _collapse(summary: str, markdown: str) -> str:
    return f"\n<details><summary>{summary}</summary>\n{markdown}\n</details>\n"


def _is_short(patches: Sequence[Patch]) -> bool:
    """Return whether some diffs are small enough to show without a click."""
    return sum(len(patch.lines) for patch in patches) <= _MAX_OPEN_LINES


def split_long(fields: Sequence[EditedField]) -> tuple[list[EditedField], list[EditedField]]:
    """Return the fields to show at once, and the long texts that would push the consequences out of sight."""
    by_visibility = group_by(
        fields, lambda field: bool(field.is_risky or field.note) or _is_short(field.patches)
    )
    return by_visibility[True], by_visibility[False]


def _format_block(whole: Block, detail: _Detail) -> str:
    block = whole if detail.has_all_lines else _shorten(whole)
    max_lines = detail.max_diff_lines
    position = f" · {code_span(block.position)}" if block.position else ""
    text = f"\n**{_VERBS[block.sign]}{_inline(block.title)}**{position}\n" if block.title else ""
    short, long = split_long(block.fields)
    text += code_block(format_diff(short, max_lines))
    for field in long:
        text += _collapse(
            f"<code>{field.sign} {html.escape(one_line(field.name))}</code>",
            code_block(format_diff([field], max_lines)),
        )
    affects = block.describe_agents()
    items = [f"- {_inline(affects)}\n"] if affects else []
    items += (_format_consequence(line, max_lines) for line in block.consequences)
    return f"{text}\n{''.join(items)}" if items else text


def _format_consequence(line: Consequence, max_lines: int) -> str:
    rule = f" · {_link_rule(line.rule)}" if line.rule else ""
    text = f"- {_MARKS.get(line.mark, '')}{_inline(line.text)}{rule}\n"
    text += "".join(f"  <br>{_inline(detail)}\n" for detail in line.details)
    if not (max_lines and line.patches):
        return text
    diff = code_block([row for patch in line.patches for row in patch_lines(patch, max_lines)])
    return text + (diff if _is_short(line.patches) else _collapse("Diff", diff)) + "\n"


def _link_rule(rule: str) -> str:
    page = find_rules_url()
    return f"[{rule}]({page}#{rule})" if page else rule


def _inline(text: str) -> str:
    """Format an untrusted sentence, with everything but its plain words as code."""
    pieces = split_words(one_line(text))
    return fix_arrows("".join(code_span(piece) if is_code else piece for piece, is_code in pieces))


def utf16_length(text: str) -> int:
    """Count UTF-16 code units, as a safe upper bound when checking GitHub's comment length limit."""
    return len(text.encode("utf-16-le", errors="replace")) // 2


def code_span(text: str) -> str:
    """Wrap untrusted text in a code span that it cannot break out of."""
    line = one_line(text)
    return quote_code(line) if line.strip() else "*(empty)*"


def code_block(lines: Sequence[str]) -> str:
    """Return a diff as a code block that its lines cannot break out of, or "" if it is empty."""
    fence = "`" * max(3, 1 + count_backticks("\n".join(lines)))
    return "\n".join(["", f"{fence}diff", *lines, fence, ""]) if lines else ""
