"""Format a review's findings as GitHub annotations, which appear beside the lines of a pull request.

A job creates an annotation by printing a *workflow command*:

    ::error file=agent.yaml,line=12,title=Agent review (egress)::shop/clerk: can now reach example.com

See https://docs.github.com/en/actions/reference/workflows-and-actions/workflow-commands.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain

from kagent_render.common.diagnostics.wording import format_list
from kagent_render.review.model import Review
from kagent_render.review.report.lines import one_line


def format_annotations(review: Review) -> Iterator[str]:
    """Yield a workflow command for each finding, at the line that causes it."""
    commands = []
    for finding in chain.from_iterable(block.stated_findings for block in review.blocks):
        # Colons and commas separate the parts of a command, so a file name must not contain them.
        file = one_line(finding.file).replace("%", "%25").replace(":", "%3A").replace(",", "%2C")
        message = ". ".join([finding.message, *finding.details[:1]])
        text = one_line(": ".join(filter(None, [format_list(finding.agents, 4), message])))
        place = f"file={file},line={finding.line}," if finding.line else ""  # A cluster has no files.
        place += f"title=Agent review ({finding.rule})"
        commands.append(f"::error {place}::{text.replace('%', '%25')}")
    return iter(dict.fromkeys(commands))  # Several environments may share one file.
