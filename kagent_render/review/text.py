"""Terminal output for a review, and the display helpers that the Markdown and HTML formats share."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final
from unicodedata import bidirectional

from kagent_render.common.diagnostics.text import Style, escape_log_commands, printable
from kagent_render.manifests.source_identity import abbreviate_hashes
from kagent_render.review.changes import MAX_VALUE_CHARS, Change, ChangeKind, Patch
from kagent_render.review.model import (
    BASE,
    HEAD,
    Caveat,
    DiffNode,
    Review,
    Subject,
    format_test_verdict,
    format_verdict,
)
from kagent_render.review.sections import Section, build_sections, subject_title
from kagent_render.review.topics import PRIORITY, RANK, Effect

SIGNS: Final[Mapping[ChangeKind | None, str]] = {
    ChangeKind.ADDED: "+",
    ChangeKind.REMOVED: "-",
    ChangeKind.CHANGED: "~",
    None: " ",
}

_RTL_CLASSES: Final = frozenset({"R", "AL", "AN"})
_LTR_MARK: Final = "\N{LEFT-TO-RIGHT MARK}"
_WRAP_CHARS: Final = 1_000


_MAX_SUMMARY_TOPICS: Final = 5
EFFECT_ORDER: Final = {Effect.WIDENS: 0, Effect.NARROWS: 1, Effect.NEUTRAL: 2}

_RENDER_HINT: Final = "the output is out of date; run `kagent-render render` first"
_MAX_MESSAGES: Final = 5
_MAX_PATCH_LINES: Final = 200
_EFFECT_WIDTH: Final = len(Effect.NARROWS.value)


def one_line(text: str, max_chars: int = MAX_VALUE_CHARS) -> str:
    """Make untrusted text safe to display: join its lines, escape control characters and truncate it."""
    line = _escape_ci_commands(printable(" ".join(text.split("\n")).replace("\t", "    ")))
    return line if len(line) <= max_chars else f"{line[: max_chars - 1]}…"


def _escape_ci_commands(line: str) -> str:
    """Prevent a CI runner from interpreting the line as a workflow command."""
    body = line.lstrip()
    if body.startswith("::"):
        line = f"{line[: len(line) - len(body)]}\\{body}"
    return escape_log_commands(line)


def patch_lines(patch: Patch, max_lines: int) -> tuple[list[str], int]:
    """Return up to `max_lines` lines of a diff, escaped and wrapped, and the number of lines omitted."""
    lines = [piece for line in patch.lines for piece in _wrap_line(line)]
    return [_escape_patch_line(line) for line in lines[:max_lines]], max(len(lines) - max_lines, 0)


def _wrap_line(line: str) -> Iterator[str]:
    """Wrap a long diff line. Each continuation starts with the same `+`, `-` or space, and an ellipsis."""
    sign, text = line[:1], line[1:]
    for start in range(0, len(text) or 1, _WRAP_CHARS):
        yield f"{sign}{'…' if start else ''}{text[start : start + _WRAP_CHARS]}"


def _escape_patch_line(text: str) -> str:
    return text[:1] + one_line(text[1:], 5 * _WRAP_CHARS)


def display_values(change: Change) -> tuple[str | None, str | None]:
    """Return the old and new value for display, with None for an empty value.

    Hashes are abbreviated unless that would make the two values look identical.
    """
    before, after = (one_line(value) if value else None for value in (change.before, change.after))
    old, new = (abbreviate_hashes(value) if value else None for value in (before, after))
    return (before, after) if old == new else (old, new)


def format_arrow(*values: str | None) -> str:
    """Return an arrow that still points from old to new when the values contain right-to-left text."""
    has_rtl = any(bidirectional(letter) in _RTL_CLASSES for value in values for letter in value or "")
    return f"{_LTR_MARK}→{_LTR_MARK}" if has_rtl else "→"


def display_name(change: Change) -> str:
    """Return the name of the thing that changed, escaped for display and with hashes abbreviated."""
    return abbreviate_hashes(one_line(change.name))


def summarize_changes(subject: Subject) -> str:
    """List the categories of the changes, most important first, such as `tool ×2, prompt`."""
    if subject.kind is ChangeKind.ADDED:
        return f"new {subject.type}"
    if subject.kind is ChangeKind.REMOVED:
        return "removed"
    ordered = sorted(
        subject.changes,
        key=lambda change: (
            change.topic not in PRIORITY,
            EFFECT_ORDER[change.effect],
            RANK[change.topic.name],
        ),
    )
    counts = Counter(change.topic for change in ordered)
    shown = [f"{topic.title} ×{number}" if number > 1 else topic.title for topic, number in counts.items()]
    limit = max(_MAX_SUMMARY_TOPICS, sum(topic in counts for topic in PRIORITY))
    more = f", and {len(shown) - limit} more" if len(shown) > limit else ""
    return ", ".join(shown[:limit]) + more if shown else "no manifest changes"


def describe_caveat(caveat: Caveat, sides: Mapping[str, str]) -> str:
    """Describe a problem such as a stale lock. `sides` maps `BASE` and `HEAD` to their display names."""
    return f"in {sides[caveat.side]}, {caveat.text}"


def patch_title(patch: Patch) -> str:
    """Return the heading to show above the diff of a prompt or skill file, or "" if it needs none."""
    parts = (f"{patch.path} {patch.kind}" if patch.path else "", patch.note)
    return "; ".join(part for part in parts if part)


def format_text(review: Review, style: Style) -> Iterator[str]:
    """Yield the lines of terminal output: a one-line summary, then the details for each agent or project."""
    base, head = (style.bold(one_line(str(side))) for side in (review.base, review.head))
    yield f"{base} {style.dim('→')} {head}"
    paint = style.bad if review.widens else style.good
    yield paint(format_verdict(review))
    if review.needs_render:
        yield f"  {style.hint('hint')}: {_RENDER_HINT}"
    sides = {BASE: str(review.base), HEAD: str(review.head)}
    for section in build_sections(review):
        yield ""
        yield from _format_section(section, sides, style)
    if review.unreviewed:
        yield from ("", style.bold("Not reviewed"))
    for file in review.unreviewed:
        yield f"  {one_line(file.path)}: {one_line(file.message)} [{file.reason.value}]"
        yield f"    {style.hint('hint')}: {one_line(file.remedy)}"
        yield from _format_patch(file.patch, style)
    if review.tests:
        yield from ("", style.bold(format_test_verdict(review)))
    for case in review.tests:
        paint = style.good if case.status == "passes" else style.bad
        yield f"  {one_line(case.title)}  {paint(case.summary)}"
        yield from _format_patch(case.patch, style)


def _format_section(section: Section, sides: Mapping[str, str], style: Style) -> Iterator[str]:
    subject = section.subject
    head = f"{_format_sign(subject.kind, style)} {style.bold(one_line(subject_title(subject)))}"
    note = f"  {style.dim(f'({section.note})')}" if section.note else ""
    yield f"{head}  {_format_effect(subject.effect, style)}{note}"
    for caveat in subject.caveats:
        yield from _format_caveat(caveat, sides, style)
    yield from _format_tree(subject.tree, style)
    path_width = max((len(one_line(change.path)) for change in section.changes), default=0)
    title_width = max((len(change.topic.title) for change in section.changes), default=0)
    for change in section.changes:
        yield from _format_change(change, title_width, path_width, style)
    for agent in section.agents:
        yield f"  {style.dim('in')} {one_line(agent)}"


def _format_caveat(caveat: Caveat, sides: Mapping[str, str], style: Style) -> Iterator[str]:
    yield f"  {style.bad('!')} {one_line(describe_caveat(caveat, sides))}"
    for message in caveat.messages[:_MAX_MESSAGES]:
        yield f"      {style.dim(one_line(message))}"
    if len(caveat.messages) > _MAX_MESSAGES:
        yield f"      {style.dim(f'and {len(caveat.messages) - _MAX_MESSAGES} more')}"


def _format_tree(nodes: Sequence[DiffNode], style: Style) -> Iterator[str]:
    lines = [(node, f"{_tree_prefix(nodes, index)}{one_line(node.name)}") for index, node in enumerate(nodes)]
    width = max((len(line) for _, line in lines), default=0)
    for node, line in lines:
        widens = f"  {_format_effect(Effect.WIDENS, style)}" if node.widens else ""
        notes = "  ".join(one_line(note) for note in (node.template, node.note) if note)
        yield f"  {_format_sign(node.kind, style)} {line:<{width}}  {style.dim(notes)}{widens}".rstrip()


def _tree_prefix(nodes: Sequence[DiffNode], index: int) -> str:
    """Return the box-drawing characters that precede a node's name."""
    depth = nodes[index].depth
    continues = []
    for level in range(1, depth + 1):
        below = (node.depth for node in nodes[index + 1 :])
        continues.append(next((other for other in below if other <= level), 0) == level)
    outer = "".join("│  " if more else "   " for more in continues[:-1])
    return f"{outer}{'├─' if continues[-1] else '└─'} "


def _format_change(change: Change, title_width: int, path_width: int, style: Style) -> Iterator[str]:
    path = f"{one_line(change.path):<{path_width}}  " if path_width else ""
    head = f"{change.topic.title:<{title_width}}  {style.dim(path)}"
    effect = _format_effect(change.effect, style, _EFFECT_WIDTH)
    text = "  ".join(part for part in (display_name(change), _format_values(change, style)) if part)
    yield f"  {effect}  {_format_sign(change.kind, style)} {head}{text}".rstrip()
    for patch in change.patches:
        yield from _format_patch(patch, style)


def _format_values(change: Change, style: Style) -> str:
    before, after = display_values(change)
    arrow = style.dim("→")
    text = (
        f"{before or '(none)'} {arrow} {after or '(none)'}"
        if change.kind is ChangeKind.CHANGED
        else before or after
    )
    if change.patches or (before, after) == (None, None):
        text = ""
    notes = [one_line(change.detail)] if change.detail else []
    notes += [change.note] if change.note else []
    notes += ["only in the committed lock"] if change.lock_only else []
    return " ".join(part for part in (text, style.dim(f"({'; '.join(notes)})") if notes else "") if part)


def _format_patch(patch: Patch, style: Style) -> Iterator[str]:
    title = patch_title(patch)
    if title:
        yield f"      {style.bold(one_line(title))}"
    lines, more = patch_lines(patch, _MAX_PATCH_LINES)
    for line in lines:
        yield f"      {_color_diff_line(line, style)}"
    if more:
        yield f"      {style.dim(f'{more} more lines omitted; use `-o json` to see them')}"


def _color_diff_line(line: str, style: Style) -> str:
    paint = {"+": style.good, "-": style.bad, "@": style.frame}.get(line[:1])
    return paint(line) if paint else line


def _format_sign(kind: ChangeKind | None, style: Style) -> str:
    sign = SIGNS[kind]
    if kind is ChangeKind.ADDED:
        return style.good(sign)
    return style.bad(sign) if kind is ChangeKind.REMOVED else style.hint(sign)


def _format_effect(effect: Effect, style: Style, width: int = 0) -> str:
    text = f"{effect.value:<{width}}"
    if effect is Effect.WIDENS:
        return style.bold(style.bad(text))
    return style.good(text) if effect is Effect.NARROWS else style.dim(text)
