"""`kagent-render diff`: what changed between two revisions of a repository, by meaning, for review."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from kagent_render.cli.options import SOURCE_FLAGS, CliOptions, shared_options
from kagent_render.console import ExitCode, use_color
from kagent_render.diagnostics.text import printable
from kagent_render.review.diff import _match_roots

if TYPE_CHECKING:
    from kagent_render.review.diff import SideErrors
    from kagent_render.review.model import Review


FORMATS = ("text", "json", "markdown", "html")
MAX_SIZE = 65_536
"""Characters that GitHub and GitLab take as one comment, and more."""


@click.command()
@click.argument("base", required=False, metavar="[BASE]")
@click.argument("head", required=False, metavar="[HEAD]")
@click.option(
    "--path",
    type=click.Path(file_okay=False, path_type=Path),
    default=".",
    metavar="PATH",
    help="Compare below it.",
)
@click.option("--exit-code", is_flag=True, help="Exit 1 when anything differs.")
@click.option("--fail-on", type=click.Choice(["widening"]), help="Exit 1 when an agent may do or reach more.")
@click.option(
    "--max-size",
    type=click.IntRange(min=2_000),
    default=MAX_SIZE,
    show_default=True,
    metavar="N",
    help="The most characters of Markdown.",
)
@shared_options(FORMATS, takes_path=False, hidden=SOURCE_FLAGS - {"--staged"} | {"--locked", "--frozen"})
def command(
    settings: CliOptions,
    base: str | None,
    head: str | None,
    exit_code: bool,
    fail_on: str | None,
    max_size: int,
) -> None:
    """Say what changed from BASE to HEAD, and whether an agent may do or reach more.

    BASE is HEAD unless given, and HEAD the work tree, or the index with `--staged`. `main...` compares with
    the commit where the branch left `main`, as `git diff` does.
    """
    if settings.revision is not None or settings.stdin is not None:
        raise click.UsageError("`diff` takes no `--rev` and no `-f`: give revisions as BASE and HEAD")
    review, errors = compare(base, head, settings)
    print_review(review, errors, settings, max_size)
    sys.exit(_exit_status(review, exit_code=exit_code, fail_on=fail_on))


def compare(base: str | None, head: str | None, settings: CliOptions) -> tuple[Review, list[SideErrors]]:
    """Prepare both sides in memory and compare them; gives what kept anything from being prepared as well."""
    from kagent_render.cli.progress import show_progress
    from kagent_render.review.diff import _review_root, resolve_sides
    from kagent_render.review.model import Review, merge_reviews

    before, after = resolve_sides(base, head, settings)
    with show_progress(settings) as progress:
        parts = [
            _review_root(old, new, (before, after), progress)
            for old, new in _match_roots(before, after, settings)
        ]
    review = merge_reviews(Review(before.ref, after.ref), (part for part, _ in parts))
    return review, [errors for _, found in parts for errors in found if errors.errors]


def print_review(
    review: Review, errors: Sequence[SideErrors], settings: CliOptions, max_size: int = MAX_SIZE
) -> None:
    """Write a review to stdout in the format that is asked for, and errors to stderr unless JSON has them."""
    for found in errors if settings.format != "json" else ():
        from kagent_render.cli.report import print_diagnostics
        from kagent_render.pipeline.results import RootReport

        click.echo(f"in {printable(str(found.side))}:", err=True)
        print_diagnostics(RootReport(found.root, (), found.errors, ()), settings)
    if settings.format == "text":
        from kagent_render.diagnostics.text import Style
        from kagent_render.review.text import format_text

        colour = use_color(settings.color_mode, sys.stdout)
        click.echo("\n".join(format_text(review, Style(colour))), color=colour)
        return
    from kagent_render.review.model import review_to_json

    if settings.format == "json":
        document = {**review_to_json(review), "diagnostics": [*_diagnostics(errors)]}
        from kagent_render.cli.report import format_json

        click.echo(format_json(document))
    elif settings.format == "markdown":
        from kagent_render.review.markdown import format_markdown

        click.echo(format_markdown(review, max_size), nl=False)
    else:
        from kagent_render.review.page import format_html

        click.echo(format_html(review), nl=False)


def _diagnostics(errors: Sequence[SideErrors]) -> Iterator[dict[str, Any]]:
    """Each error with its side and its root, from which its path starts."""
    from kagent_render.diagnostics.model import serialize_diagnostic

    for found in errors:
        for error in found.errors:
            yield {
                "side": found.side.name,
                "root": found.root.repo_path or ".",
                **serialize_diagnostic(error),
            }


def _exit_status(review: Review, *, exit_code: bool, fail_on: str | None) -> ExitCode:
    """What the program exits with: a review that could be written is clean unless a flag asks for more."""
    if (exit_code and review.differs) or (fail_on == "widening" and review.widens):
        return ExitCode.FINDINGS
    return ExitCode.CLEAN
