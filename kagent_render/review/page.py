"""Format a review as a self-contained HTML page with no scripts or external resources."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from jinja2 import Environment, PackageLoader, StrictUndefined

from kagent_render.explain.svg import STYLE, Mark, PictureNode, draw_tree
from kagent_render.review.changes import Change, ChangeKind, Patch
from kagent_render.review.model import (
    BASE,
    HEAD,
    Caveat,
    DiffNode,
    Review,
    Subject,
    SubjectType,
    format_verdict,
)
from kagent_render.review.sections import Section, build_sections
from kagent_render.review.text import (
    SIGNS,
    count_effects,
    describe_caveat,
    display_name,
    display_values,
    one_line,
    patch_lines,
    patch_title,
    summarize_changes,
)
from kagent_render.review.topics import DEDICATED

_TEMPLATE: Final = "review.html.j2"
_MAX_PATCH_LINES: Final = 2_000
_MARKS: Final = {
    ChangeKind.ADDED: Mark.ADDED,
    ChangeKind.REMOVED: Mark.REMOVED,
    ChangeKind.CHANGED: Mark.CHANGED,
}
_CLASSES: Final = {"+": "added", "-": "removed", "@": "hunk"}


@dataclass(frozen=True, slots=True)
class _Entry:
    """The values that the HTML template needs for one section of the review page."""

    subject: Subject
    anchor: str
    name: str
    root: str
    summary: str
    caveats: tuple[tuple[Caveat, str], ...]
    picture: str
    changes_by_path: tuple[tuple[str, tuple[Change, ...]], ...]
    agents: tuple[str, ...]
    note: str


def format_html(review: Review) -> str:
    """Render the review page. The output is deterministic."""
    environment = Environment(
        loader=PackageLoader("kagent_render.review"),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
    )
    environment.filters.update(
        line=one_line,
        name=display_name,
        values=display_values,
        title=patch_title,
        lines=_patch_lines,
        omitted_lines=_count_omitted_lines,
        effects=count_effects,
    )
    return environment.get_template(_TEMPLATE).render(
        review=review,
        verdict=format_verdict(review),
        entries=[
            _build_entry(index, section, review) for index, section in enumerate(build_sections(review))
        ],
        signs=SIGNS,
        style=STYLE,
    )


def _build_entry(index: int, section: Section, review: Review) -> _Entry:
    subject = section.subject
    sides = {BASE: str(review.base), HEAD: str(review.head)}
    kind = f"{subject.type} " if subject.type is not SubjectType.PAIR else ""
    root = subject.root if subject.type is not SubjectType.ROOT else ""
    return _Entry(
        subject,
        f"s{index}",
        f"{kind}{one_line(subject.name)}",
        one_line(root),
        summarize_changes(subject),
        tuple((caveat, describe_caveat(caveat, sides)) for caveat in subject.caveats),
        "" if section.agents else _draw_subject(index, subject),
        _group_by_path(section),
        section.agents,
        section.note,
    )


def _group_by_path(section: Section) -> tuple[tuple[str, tuple[Change, ...]], ...]:
    by_path: dict[str, list[Change]] = {}
    for change in section.changes:
        by_path.setdefault(change.path, []).append(change)
    return tuple((path, tuple(changes)) for path, changes in by_path.items())


def _draw_subject(index: int, subject: Subject) -> str:
    """Draw the tree of a pair or PlatformAgent as SVG. Return "" for a project configuration."""
    if subject.type is SubjectType.ROOT:
        return ""
    root_changed = any(not change.path for change in subject.changes)
    kind = subject.kind if subject.kind is not ChangeKind.CHANGED or root_changed else None
    root = PictureNode(
        subject.name.rpartition("/")[2],
        mark=_MARKS.get(kind) if kind is not None else None,
        dedicated=True,
        children=_child_nodes(subject.tree, ""),
    )
    return draw_tree(root, f"{index + 1}: agents of {subject.name}")


def _child_nodes(nodes: Sequence[DiffNode], parent: str) -> tuple[PictureNode, ...]:
    return tuple(
        PictureNode(
            node.name,
            node.template,
            (node.note,) if node.note else (),
            dedicated=node.note == DEDICATED,
            mark=_MARKS.get(node.kind) if node.kind is not None else None,
            children=_child_nodes(nodes, node.path),
        )
        for node in nodes
        if node.path.rpartition("/")[0] == parent
    )


def _patch_lines(patch: Patch) -> list[tuple[str, str]]:
    """Return the CSS class and text of each line of a diff that the page shows."""
    lines, _ = patch_lines(patch, _MAX_PATCH_LINES)
    return [(_CLASSES.get(line[:1], "same"), line) for line in lines]


def _count_omitted_lines(patch: Patch) -> int:
    return patch_lines(patch, _MAX_PATCH_LINES)[1]
