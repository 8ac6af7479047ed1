"""Format a review as a self-contained HTML page with no scripts or external resources.

The page is one file, so it can be saved as the artifact of a CI job and opened anywhere. It shows the same
blocks as the terminal does, and includes the explanation of each rule that fails.
"""

from __future__ import annotations

from functools import partial
from typing import Final

from jinja2 import Environment, PackageLoader, StrictUndefined

from kagent_render.review.model import Review
from kagent_render.review.report.lines import format_diff, one_line, patch_lines, split_long, split_words
from kagent_render.review.report.links import explain_rule
from kagent_render.review.report.scope import format_footer, introduce_uncovered
from kagent_render.review.report.verdict import format_verdict
from kagent_render.review.worddiff import mark_changed_words

_MAX_PATCH_LINES: Final = 2_000


def format_html(review: Review) -> str:
    """Render the page, with all values escaped. The output is deterministic."""
    environment = Environment(
        loader=PackageLoader("kagent_render.review.report"),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
    )
    environment.filters.update(
        words=lambda text: split_words(one_line(text)),
        lines=partial(patch_lines, max_lines=_MAX_PATCH_LINES),
        diff=partial(format_diff, max_lines=_MAX_PATCH_LINES),
        one_line=one_line,
        marked=mark_changed_words,
    )
    return environment.get_template("review.html.j2").render(
        review=review,
        split_long=split_long,
        rules={rule: explain_rule(rule) for rule in review.rules},
        verdict=format_verdict(review),
        uncovered_heading=introduce_uncovered(review),
        blocks=review.blocks,
        footer=format_footer(review),
    )
