"""The public API of the review."""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path

from kagent_render.pipeline.model.options import Options, RunOptions, no_progress
from kagent_render.review.diff import diff_revisions
from kagent_render.review.model import Review

__all__ = ["Review", "review_changes"]


def review_changes(
    path: str | Path = ".",
    base: str = "HEAD",
    options: Options | None = None,
    *,
    rev: str | None = None,
    staged: bool = False,
) -> Review:
    """Compare the working tree, the revision `rev` or the index with `base`, as `kagent-render diff` does.

    Raises:
        RenderError: `path` is not in a Git repository, or a revision does not exist.
    """
    source = RunOptions(Path(path), staged=staged, **asdict(options or Options()))
    return diff_revisions(base, rev, source, no_progress)
