"""Ask the local clone about the branch that a pinned skill follows.

A skill in the project's own repository is pinned as `commit: 4f2a...  # main`. That commit may not be pushed
yet, or a squash merge may have left it out of `main`, and only the clone can tell. Each function takes the
path of the repository, and raises the errors of `query` if Git cannot read it.
"""

from __future__ import annotations

import re
from enum import Enum, auto
from pathlib import Path
from typing import Final

from kagent_render.sources.git.repository import find_branch_tip, head_commit, query

REF_COMMENT: Final = re.compile(r"\s#\s*(?:(?:branch|tag|ref|frozen)[:=\s]\s*)?([\w.+/@-]+)\s*(?:\s#.*)?$")
"""Matches the comments `# main`, `# tag: v1.2` and `# main # any remark`."""
_USUAL_BRANCHES: Final = ("main", "master")


class MergeState(Enum):
    """Whether a branch contains a commit."""

    MERGED = auto()
    UNMERGED = auto()
    UNKNOWN = auto()
    """The clone lacks the branch or a part of its history."""


def find_default_branch(repository: Path) -> str:
    """Return the branch that pull requests are merged into, as far as this clone knows."""
    if remote := _ask(repository, "symbolic-ref", "--short", "refs/remotes/origin/HEAD"):
        return remote.removeprefix("origin/")
    for branch in _USUAL_BRANCHES:
        if _list_refs(repository, branch):
            return branch
    return _ask(repository, "branch", "--show-current") or "main"


def find_commit_to_pin(repository: Path, ref: str, directory: str) -> str | None:
    """Return the commit of this clone for a skill that follows the branch `ref`.

    For the default branch and the current one, that is the checked-out commit, so that a pull request can
    pin its own edit. The result is None if the server must be asked, because `ref` is a tag or another
    published branch, or because the commit lacks the skill's `directory`.
    """
    branch = ref.removeprefix("refs/heads/")
    if branch in ("HEAD", find_default_branch(repository), _ask(repository, "branch", "--show-current")):
        commit = head_commit(repository)
    elif _list_refs(repository, branch) == [f"refs/heads/{branch}"]:  # It has not been pushed yet.
        commit = find_branch_tip(repository, branch)
    else:
        return None  # This clone's copy of the branch may be out of date.
    return commit if commit and _ask(repository, "cat-file", "-t", f"{commit}:{directory}") else None


def find_merge_state(repository: Path, branch: str, commit: str) -> MergeState:
    """Return whether a branch, here or on any remote, contains a commit. `branch` may also be a tag."""
    refs = _list_refs(repository, branch) or _ask(repository, "tag", "--list", "--", branch).split()
    ancestors = [_ask(repository, "merge-base", "--", commit, ref) for ref in refs]
    if any(ancestors):
        return MergeState.MERGED if commit in ancestors else MergeState.UNMERGED
    # Finding no common ancestor proves something only if the clone has the whole history.
    if refs and _ask(repository, "rev-parse", "--is-shallow-repository") == "false":
        return MergeState.UNMERGED
    return MergeState.UNKNOWN


def has_uncommitted(repository: Path, directory: str) -> bool:
    """Return whether a directory has files that differ from the checked-out commit."""
    return bool(_ask(repository, "status", "--porcelain", "--untracked-files", "--", directory or "."))


def _list_refs(repository: Path, branch: str) -> list[str]:
    patterns = f"refs/heads/{branch}", f"refs/remotes/*/{branch}"
    return _ask(repository, "for-each-ref", "--format=%(refname)", *patterns).split()


def _ask(repository: Path, *arguments: str) -> str:
    """Call `query` with names from a manifest that has not been validated."""
    if "\0" in "".join(arguments):  # No name in Git has that character.
        return ""
    return query(repository, "--literal-pathspecs", *arguments)
