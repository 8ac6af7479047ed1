"""Format a review for a terminal, and provide the escaping that all formats share.

Nearly every line of a review quotes a manifest, which the author of the pull request controls. An escape
sequence in a prompt could erase a risk from the screen, and a line that starts with `::` is a command to a
GitHub Actions runner. All such text therefore passes through `one_line`.

`format_text` prints the verdict, the blocks of a review, the new revisions and the footer.
"""

from __future__ import annotations

import re
import shutil
import sys
import textwrap
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import partial
from typing import Final
from unicodedata import bidirectional

from kagent_render.common.diagnostics.model import Severity
from kagent_render.common.diagnostics.text import Style, escape_log_commands, printable
from kagent_render.review.changes import ChangeKind, Patch
from kagent_render.review.locks.hidden import HIDDEN_MARK
from kagent_render.review.model import RISK, Block, EditedField, Review
from kagent_render.review.report.links import suggest_explanation
from kagent_render.review.report.verdict import (
    UNCOVERED_HEADING,
    format_footer,
    format_verdict,
    list_revisions,
    list_uncovered,
)

WARNING_SIGN: Final = "\N{WARNING SIGN}"
"""Follows a line that causes a risk, in Markdown and HTML."""

_MAX_LINE_CHARS: Final = 5_000
_NO_WRAP: Final = 10**6
_WRAP_CHARS: Final = 1_000
"""Longer lines of a diff are split, so that `one_line` never cuts off their ends."""
_MAX_PATCH_LINES: Final = 40
_MAX_ADDED_LINES: Final = 12
_INDENT: Final = " " * 8
_RIGHT_TO_LEFT: Final = frozenset({"R", "AL", "AN"})
"""Unicode's bidirectional classes for scripts such as Hebrew and Arabic, and for Arabic digits."""


def one_line(text: str) -> str:
    """Make untrusted text safe to display: join its lines, escape control characters and truncate it."""
    line = escape_log_commands(printable(" ".join(text.split("\n")).replace("\t", "    ")))
    # A CI runner would take a line that starts with `::` for a command.
    body = line.lstrip()
    if body.startswith("::"):
        line = f"{line[: len(line) - len(body)]}\\{body}"
    return line if len(line) <= _MAX_LINE_CHARS else f"{line[:_MAX_LINE_CHARS]}…"


def fix_arrows(text: str) -> str:
    """Keep an arrow pointing from the old value to the new one, even between right-to-left words."""
    if text.isascii() or _RIGHT_TO_LEFT.isdisjoint(map(bidirectional, text)):
        return text
    return text.replace("→", "\N{LEFT-TO-RIGHT MARK}→\N{LEFT-TO-RIGHT MARK}")


def split_words(text: str) -> Iterator[tuple[str, bool]]:
    """Yield the pieces of an untrusted line, each with whether it must be set as code.

    Only plain words, numbers and punctuation stay outside code, so a manifest cannot add markup, links or
    mentions.
    """
    # A word is a run of characters without spaces, or a span in backticks. We split each into opening
    # punctuation, the word itself and closing punctuation, so that `(shop/clerk),` sets only the name as
    # code.
    for index, word in enumerate(re.findall(r"`[^`]+`\S*|\S+", text)):
        parts = re.fullmatch(r'([("]?)(.+?)([)",;:]*)', word)
        assert parts is not None
        yield f"{' ' if index else ''}{parts[1]}", False
        is_plain = re.fullmatch(r"[A-Za-z]+('s)?|sub-agent|read-only|built-in|\d+|[→·]", parts[2])
        yield re.sub(r"^`(.+)`$", r"\1", parts[2]), not is_plain
        yield parts[3], False


def patch_lines(patch: Patch, max_lines: int) -> list[str]:
    """Return the escaped lines of a diff, after its file name and note. Long lines are wrapped."""
    lines = []
    # The first hunk needs its header only if that names the keys around it.
    has_bare_header = patch.lines and patch.lines[0].startswith("@@") and patch.lines[0].endswith("@@")
    hunks = patch.lines[1:] if has_bare_header else patch.lines
    for line in hunks:
        sign, text = line[:1], line[1:]
        for start in range(0, len(text) or 1, _WRAP_CHARS):
            lines.append(sign + one_line(f"{'…' if start else ''}{text[start : start + _WRAP_CHARS]}"))
    if len(lines) > max_lines + 1 and not patch.is_whole:
        # Invisible text is shown wherever it is.
        hidden = [line for line in lines[max_lines:] if HIDDEN_MARK in line][:max_lines]
        lines[max_lines:] = [
            *hidden,
            f"# {len(lines) - max_lines - len(hidden):,} more lines omitted; see kagent-render diff -v",
        ]
    title = "; ".join(filter(None, (patch.path and f"{patch.path} {patch.kind}", patch.note)))
    return [f"# {one_line(title)}", *lines] if title else lines


def format_text(review: Review, style: Style) -> Iterator[str]:
    """Yield the lines of terminal output."""
    # A log or a pipe gets whole lines, so that they can be searched.
    width = (
        shutil.get_terminal_size((_NO_WRAP, 0)).columns if style.colour or sys.stdout.isatty() else _NO_WRAP
    )
    for part in _wrap(format_verdict(review), "", "", width):
        yield style.bad(part) if review.is_risky else style.good(part)
    if review.uncovered:
        yield from ("", *_wrap(UNCOVERED_HEADING, "", "", width))
        yield from (one_line(f"  {path}") for path in list_uncovered(review))
    for block in review.blocks:
        yield from ("", *_format_block(block, style, width, review))
    if revisions := list_revisions(review):
        yield from ("", style.dim("Revisions"))
        for revision in revisions:
            yield from map(style.dim, _wrap(revision, "  ", "    ", width))
    yield ""
    yield from map(style.dim, _wrap(format_footer(review), "", "", width))
    if review.findings:
        yield style.dim(suggest_explanation(review.findings[0].rule))


def _format_block(block: Block, style: Style, width: int, review: Review) -> Iterator[str]:
    position = style.dim(f" ({one_line(block.position)})") if block.position else ""
    yield _paint(f"{block.sign} ".lstrip(), style) + style.bold(one_line(block.title)) + position
    for field in block.fields:
        yield from _format_field(field, style, width)
        yield from _format_patches(field.patches, style, review)
    affects = block.describe_agents(sys.maxsize) if review.is_verbose else block.describe_agents()
    yield from _wrap(affects, "    ", "      ", width)
    for line in block.consequences:
        yield from _decorate(
            _wrap(line.text, "    ", "    ", width), f"  {line.mark}", line.rule, style, width
        )
        for detail in line.details:
            yield from map(style.dim, _wrap(detail, "      ", _INDENT, width))
        yield from _format_patches(line.patches, style, review)


def _format_field(field: EditedField, style: Style, width: int) -> list[str]:
    lines = _wrap(field.text, "      ", _INDENT, width) or [""]
    # Two long values are easier to compare if one is below the other.
    if len(lines) > 1 and field.old and field.new:
        lines = _wrap(f"{field.name}:", "      ", _INDENT, width)
        lines += _wrap(field.old, f"{_INDENT}  ", f"{_INDENT}  ", width)
        lines += _wrap(replace(field, name="", old="").text, f"{_INDENT}→ ", f"{_INDENT}  ", width)
    marks = f"  {RISK if field.is_risky else ' '} {field.sign}"
    return _decorate(lines, marks, "", style, width)


def _decorate(lines: list[str], marks: str, rule: str, style: Style, width: int) -> list[str]:
    """Put `marks` into the indentation of the first line, and `rule` after the last. Only they get color."""
    if rule:
        label = f"[{rule}]"
        if len(f"{lines[-1]}  {label}") > width:
            lines.append("  ")
        lines[-1] += f"  {style.bad(label)}"
    return [_paint(marks, style) + lines[0][len(marks) :], *lines[1:]]


def _paint(marks: str, style: Style) -> str:
    warn = partial(style.severity, Severity.WARNING)
    colors: dict[str, Callable[[str], str]] = {
        "+": style.good,
        "-": style.bad,
        "~": warn,
        RISK: style.bad,
    }
    return "".join(colors[mark](mark) if mark in colors else mark for mark in marks)


def _format_patches(patches: Iterable[Patch], style: Style, review: Review) -> Iterator[str]:
    for patch in patches:
        limit = _MAX_PATCH_LINES if patch.kind is ChangeKind.CHANGED else _MAX_ADDED_LINES
        if review.is_verbose:
            limit = sys.maxsize
        for text in patch_lines(patch, limit):
            shown = _paint(text[0], style) + text[1:] if text.startswith(("+", "-")) else style.dim(text)
            yield _INDENT + shown if text.strip() else ""


def format_diff(fields: Iterable[EditedField], max_lines: int) -> list[str]:
    """Return fields as the escaped lines of a diff, for Markdown and HTML. `max_lines` limits each text."""
    lines = []
    for field in fields:
        mark = f"  {WARNING_SIGN}" if field.is_risky else ""
        if field.old and field.new:
            lines.append(f"- {one_line(f'{field.name}: {field.old}')}")
            lines.append(f"+ {one_line(replace(field, old='').text)}{mark}")
        else:
            lines.append(f"{field.sign.replace('~', ' ')} {one_line(field.text)}{mark}")
        for patch in field.patches:
            # Indent a text, so that its lines cannot pose as fields.
            for text in patch_lines(patch, max_lines):
                lines.append(text if text.startswith(("@", "#")) else f"{text[:1]}     {text[1:]}")
    return lines


def _wrap(text: str, first: str, later: str, width: int) -> list[str]:
    """Escape a text and wrap it. `first` and `later` indent its first line and the others."""
    lines = textwrap.wrap(
        one_line(text),
        width,
        initial_indent=first,
        subsequent_indent=later,
        break_long_words=False,
        break_on_hyphens=False,
    )
    # Wrapping can put `::` at the start of a line.
    return [fix_arrows(one_line(line) if line.lstrip().startswith("::") else line) for line in lines]
