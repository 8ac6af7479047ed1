"""Choose what `diff --staged` compares when it runs as a Git hook.

pre-commit runs the same command at every stage, and names a range of commits in the environment.
See https://pre-commit.com/#pre-push.
"""

from __future__ import annotations

import os
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import click

from kagent_render.pipeline.model.options import Progress, RunOptions
from kagent_render.pipeline.opening.search import EMPTY_TREE
from kagent_render.review.diff import diff_revisions
from kagent_render.review.model import Review
from kagent_render.review.outside.merges import keep_common_findings, list_published_parents
from kagent_render.sources.git.command import GitRunner
from kagent_render.sources.git.repository import (
    RepositoryError,
    find_work_tree_root,
    merge_base,
    read_commit_ids,
)


def diff_staged(options: RunOptions, progress: Progress) -> Review:
    """Review the range that pre-commit names, or else the index, without the findings that a merge brings.

    Raises:
        RenderError: A revision does not exist.
    """
    git = GitRunner(find_work_tree_root(options.path) or Path())
    base, head = os.environ.get("PRE_COMMIT_FROM_REF"), os.environ.get("PRE_COMMIT_TO_REF")
    merged: list[str] = []
    if pushed := os.environ.get("PRE_COMMIT_LOCAL_BRANCH"):
        # A push replaces the remote's commit, even if it is forced. The first push has no range.
        merged = list_published_parents(git, base, head) if base and head else []
        base, head = base or EMPTY_TREE, head or pushed
    elif base and head:
        # As pre-commit does, start from the merge base unless a shallow clone lacks it.
        with suppress(RepositoryError):
            base = merge_base(git.repository, base, head)
    else:
        # During `pre-merge-commit`, Git has not written MERGE_HEAD yet, but sets GITHEAD_<commit>.
        merged = [name.removeprefix("GITHEAD_") for name in os.environ if name.startswith("GITHEAD_")]
        merged += read_commit_ids(git.repository, "MERGE_HEAD")
    options = replace(options, staged=head is None)
    review = diff_revisions(base, head, options, progress, use_fork_point=False)
    for parent in merged:
        if review.is_risky:
            click.echo(f"note: risks that {parent[:12]} already had are left out", err=True)
            other = diff_revisions(parent, head, options, progress, use_fork_point=False)
            review = keep_common_findings(review, other) if other.is_risky else other
    return review
