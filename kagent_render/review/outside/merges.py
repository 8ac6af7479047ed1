"""Tell the risks that a merge adds from those that it only brings along.

A developer who merges `main` into a branch stages every risk that was accepted on `main` in the meantime, and
the hook must not fail on those. So it also compares the result with each merged commit, and keeps only the
risks that none of the parents had.
"""

from __future__ import annotations

import os
from dataclasses import replace

from kagent_render.review.model import Review
from kagent_render.sources.git.command import GitRunner


def list_published_parents(git: GitRunner, base: str, head: str) -> list[str]:
    """List the remote's commits that a push brings in, as after merging `main` or rebasing onto it."""
    remote = f"--remotes={os.environ.get('PRE_COMMIT_REMOTE_NAME')}"
    pushed = set(git.run("rev-list", f"{base}..{head}", "--").text.split())
    unpublished = set(git.run("rev-list", head, "--not", base, remote, "--").text.split())
    is_forced = bool(git.run("rev-list", "--max-count=1", f"{head}..{base}", "--").text)
    brought = set()
    for line in git.run("rev-list", "--parents", f"{base}..{head}", "--").text.splitlines():
        commit, *parents = line.split()
        if commit in unpublished:
            # A rebase has the other branch as its first parent.
            brought.update(parents if is_forced else parents[1:])
    return sorted(brought & (pushed - unpublished))


def keep_common_findings(review: Review, other: Review) -> Review:
    """Keep the findings that grant something which neither parent of a merge had."""
    new_to_other = {part for finding in other.findings for part in finding.parts}
    blocks = []
    for block in review.blocks:
        # One finding can name a tool from the other parent together with one that the merge itself adds.
        findings = [finding for finding in block.findings if finding.parts & new_to_other]
        blocks.append(replace(block, findings=findings))
    return replace(review, blocks=blocks)
