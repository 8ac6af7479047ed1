"""Choose the two commits that the job compares.

Whatever the base already contains is not reviewed. So the author of a change must have no way to choose the
base, whether with a tag, a merge commit or another target for the pull request.
"""

from __future__ import annotations

import re

from action.git import EMPTY_TREE, Remote, git, resolve
from action.github import Json, get
from action.runner import (
    ReviewError,
)


def find_head(name: str, event: Json) -> str:
    """Return the checked-out commit. Raise `ReviewError` unless the job's result will be about that one."""
    head = resolve("HEAD")
    if proposed := get(event, "pull_request", "head", "sha"):
        # GitHub sometimes hands out the test merge of an earlier push. A shallow checkout hides the parents.
        parents = re.findall(r"(?m)^parent (\w+)$", git("cat-file", "commit", "HEAD").partition("\n\n")[0])
        if proposed not in (head, *parents[1:2]):
            raise ReviewError(
                f"the checkout is neither {proposed} nor its test merge; close and reopen the pull request"
            )
    pushed = get(event, "after") if name == "push" else get(event, "merge_group", "head_sha")
    if pushed and resolve(pushed) != head:
        raise ReviewError(f"the checkout is not {pushed}; remove `ref` from actions/checkout")
    return head


def find_base(name: str, event: Json, base_input: str, remote: Remote) -> str:
    """Return the commit with which to compare HEAD, or raise `ReviewError`."""
    if base_input:
        base = _resolve_base_input(base_input, remote)
        # A base that already has the commit would excuse all of it, as `main` does after a push to `main`.
        proposed = get(event, "pull_request", "head", "sha") or resolve("HEAD")
        if git("merge-base", base, proposed) != proposed:
            return base
    if name == "pull_request":
        return _find_target(event, remote)
    if name == "merge_group" and (base := get(event, "merge_group", "base_sha")):
        return remote.require_commit(base)
    if name == "push" and (before := get(event, "before")):
        if not before.strip("0"):  # The first push to a branch grants all that it contains.
            return EMPTY_TREE
        by_hand = f"after a force push, run `kagent-render diff {before} HEAD` in a clone that has it"
        return remote.require_commit(before, f"set `fetch-depth: 0` in actions/checkout or, {by_hand}")
    # An input applies to every event, so a fixed `base` or `diff: false` would weaken the other reviews.
    # The expression skips only events whose result never counts as the check of a pull request.
    raise ReviewError(
        f"this `{name}` event has no base; run the review on `pull_request`, `merge_group` or `push`. "
        "To skip it on scheduled and manual runs, set "
        "`diff: ${{ github.event_name != 'schedule' && github.event_name != 'workflow_dispatch' }}`"
    )


def _find_target(event: Json, remote: Remote) -> str:
    base, head = (event["pull_request"][side]["sha"] for side in ("base", "head"))
    if resolve("HEAD^2") != head:
        base = remote.require_commit(base)  # This may bring the parents of HEAD too.
    # Only GitHub's test merge is trusted. An author could choose a first parent that hides changes.
    if resolve("HEAD^2") != head:
        return git("merge-base", base, "HEAD") or str(base)
    # GitHub updates its test merge in the background, so it can still be for the previous target.
    if get(event, "changes", "base") and resolve("HEAD^1") != base:
        raise ReviewError("the checkout is not merged with the new target; close and reopen the pull request")
    return resolve("HEAD^1")


def _resolve_base_input(revision: str, remote: Remote) -> str:
    """Return the commit that the input `base` names. Raise `ReviewError` if it is missing or ambiguous.

    Git prefers a tag to a branch of the same name, and anyone who can push may create a tag. Unlike
    `kagent-render`, we ask the server too, because a shallow checkout has few of its refs.
    """
    remedy = "check the input `base`"
    name = re.split(r"[~^]", revision)[0]
    if re.fullmatch(r"[\da-f]{40,64}|HEAD", name):
        return remote.require_commit(revision, remedy)
    short = re.sub("^(refs/remotes/)?origin/", "", name)
    tag, branch = f"refs/tags/{name}", f"refs/heads/{short}"
    refs = git("for-each-ref", "--format=%(refname)").split()
    refs += remote.run("ls-remote", "--", "origin", tag, branch).stdout.split()
    is_branch = short != name or branch in refs or f"refs/remotes/origin/{short}" in refs
    if is_branch and tag in refs:
        raise ReviewError(
            f"the base {name} names both a branch and a tag; delete the tag, or set `base` to {branch}"
        )
    if tag in refs and re.fullmatch(r"[\da-f]{7,}", name):
        raise ReviewError(f"the base {name} could be a commit or a tag; set `base` to a full ID, or to {tag}")
    start = remote.require_commit(branch if is_branch else name, remedy)
    return remote.require_commit(start + revision.removeprefix(name), remedy)
