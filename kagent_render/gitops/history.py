"""Find out whether the output branch already has the output of a later commit than the one being rendered.

If someone runs an old CI job again, `commit` would publish old manifests over newer ones, and could bring
back access that has since been taken away. Each commit on the output branch names its source in a trailer, so
we ask Git whether our source is an ancestor of that one. We ask for each project separately, because
production may lag behind staging on the same branch.

A job's clone is often shallow, or older than the other source, so we first fetch the history that it lacks.
A fetch may fail for a good reason: after a forced push, the other source no longer exists. It then does not
count as later.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from kagent_render.gitops.message import read_source_trailer
from kagent_render.sources.git.command import GitRunner

_WHOLE_BRANCH: Final = "--depth=1000000"
"""Fetches all commits of one branch. `--unshallow` would also fetch the history of every other."""


@dataclass(frozen=True, slots=True)
class History:
    """The commits of a clone, and the `remotes` from which we may fetch more."""

    git: GitRunner
    remotes: Sequence[str]

    def complete_branch(self, tip: str) -> None:
        """Fetch the earlier commits of a branch. In a shallow clone, its tip seems to add every file."""
        if self._is_shallow():
            self._fetch(tip, _WHOLE_BRANCH)

    def find_later_source(self, source: str, tip: str, places: Iterable[str]) -> str | None:
        """Return a descendant of `source` from which one of the `places` at `tip` was last rendered."""
        recorded = [read_source_trailer(self.git, tip, place) for place in places]
        for other in dict.fromkeys(recorded):
            # This is the ordinary case, and needs no fetch. A commit counts as its own ancestor.
            if other is None or self._is_ancestor(other, source):
                continue
            self._fetch_since(source, other)
            if self._is_ancestor(source, other):
                return other
        return None

    def _fetch_since(self, source: str, other: str) -> None:
        """Fetch the commits that lead from `source` to `other`, if the clone may lack them."""
        if self._is_shallow():
            # If `other` is the older commit, this fails without a download.
            time = self.git.run("log", "-1", "--no-show-signature", "--format=%ct", source, "--").text
            self._fetch(other, f"--shallow-since=@{time} +0000")
        elif self.git.run("cat-file", "-e", f"{other}^{{commit}}", accept=None).status:
            self._fetch(other)

    def _fetch(self, commit: str, *options: str) -> None:
        fetch = ("fetch", "--quiet", "--no-tags", "--no-write-fetch-head", "--no-recurse-submodules")
        for remote in self.remotes:
            if not self.git.run(*fetch, *options, "--", remote, commit, accept=None).status:
                return

    def _is_shallow(self) -> bool:
        return self.git.run("rev-parse", "--is-shallow-repository").text == "true"

    def _is_ancestor(self, ancestor: str, descendant: str) -> bool:
        return not self.git.run("merge-base", "--is-ancestor", ancestor, descendant, accept=None).status
