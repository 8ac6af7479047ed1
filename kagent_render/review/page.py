"""Format a review as a self-contained HTML page with no scripts or external resources."""

from __future__ import annotations

from functools import partial
from typing import Final

from jinja2 import Environment, PackageLoader, StrictUndefined

from kagent_render.review.changes import Patch
from kagent_render.review.model import BASE, HEAD, Review, format_test_verdict, format_verdict
from kagent_render.review.sections import build_sections, subject_title
from kagent_render.review.text import (
    SIGNS,
    describe_caveat,
    display_name,
    display_values,
    one_line,
    patch_lines,
    patch_title,
    summarize_changes,
)
from kagent_render.review.topics import Effect

_TEMPLATE: Final = "review.html.j2"
_MAX_PATCH_LINES: Final = 2_000
_CLASSES: Final = {"+": "added", "-": "removed", "@": "hunk"}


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
        heading=subject_title,
        summary=summarize_changes,
        caveat=partial(describe_caveat, sides={BASE: str(review.base), HEAD: str(review.head)}),
    )
    return environment.get_template(_TEMPLATE).render(
        review=review,
        verdict=format_verdict(review),
        test_verdict=format_test_verdict(review),
        entries=build_sections(review),
        effects=list(Effect),
        signs=SIGNS,
    )


def _patch_lines(patch: Patch) -> list[tuple[str, str]]:
    """Return the CSS class and text of each line of a diff that the page shows."""
    lines, _ = patch_lines(patch, _MAX_PATCH_LINES)
    return [(_CLASSES.get(line[:1], "same"), line) for line in lines]


def _count_omitted_lines(patch: Patch) -> int:
    return patch_lines(patch, _MAX_PATCH_LINES)[1]
