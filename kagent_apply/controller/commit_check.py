"""Run the renderer's check on a commit, so that the controller can publish the result as status.

This is equivalent to `kagent-render check --frozen --rev`. It uses only the commit's Git objects.
"""

from __future__ import annotations

import os
import shutil
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import asdict
from pathlib import Path

from kagent_apply.backends.local.directories import lock_directory
from kagent_apply.controller.commit_status import (
    CommitStatus,
    CommittedHarness,
    CommittedPair,
    CommitUnreadableError,
    StatusCondition,
)
from kagent_apply.model.instance import AgentName
from kagent_render import CheckResult, Options, Project
from kagent_render.common.diagnostics.model import PairRef
from kagent_render.common.errors import RenderError
from kagent_render.common.fs import OutputError, ReadError
from kagent_render.common.net import Backoff, FetchContext
from kagent_render.sources.git.errors import RefError
from kagent_render.sources.git.local import LocalRepository
from kagent_render.sources.git.remote import copy_commit
from kagent_render.sources.git.repository import RepositoryError


class CommitCheck:
    """Runs `kagent-render check` on the latest commit of a local Git ref, and caches the result."""

    def __init__(self, repository: Path, ref: str, root: str | None = None) -> None:
        self._root = root
        self._repository = repository
        self._ref = ref
        self._cached: CommitStatus | None = None

    def __call__(self) -> CommitStatus:
        """Return the `kagent-render check` results for the latest commit.

        Raise CommitUnreadableError if the commit cannot be read.
        """
        commit = self._resolve_ref()
        if self._cached is None or self._cached.commit != commit:
            self._cached = check_commit(self._repository, commit, self._root)
        return self._cached

    def _resolve_ref(self) -> str:
        """Return the commit ID that the Git ref points to. A branch wins over a tag of the same name."""
        try:
            with closing(LocalRepository(self._repository, self._ref)) as repository:
                return repository.tip().id
        except (RefError, ValueError) as error:
            raise CommitUnreadableError(str(error)) from None


def check_commit(repository: Path, commit: str, root: str | None = None) -> CommitStatus:
    """Check every project in a commit, or raise CommitUnreadableError.

    If `root` is set, status is reported only for the project in that directory. Other projects are still
    read, so that their ActorTemplates are not garbage-collected.
    """
    try:
        return _check_roots(repository, commit, root)
    except (RepositoryError, ReadError, OutputError, RenderError) as error:
        raise CommitUnreadableError(f"the commit `{commit}` cannot be read: {error}") from None


def _check_roots(repository: Path, commit: str, root: str | None) -> CommitStatus:
    pairs: list[CommittedPair] = []
    summaries = []
    problems: list[str] = []
    templates: defaultdict[str, frozenset[str]] = defaultdict(frozenset)
    for project in Project.discover(repository, rev=commit, nested=True):
        result = project.check(Options(offline=True, use_cache=False))
        summary = result.summarize()
        problems += summary.problems
        for namespace, names in summary.actor_templates.items():
            templates[namespace] |= names
        if root in (None, result.report.root.repo_path):
            pairs += _summarize_pairs(result)
            summaries.append(summary)
    if not summaries:  # as on an output branch, whose ActorTemplates must not look unused
        problems.append("the commit has no source manifests to check")
    return CommitStatus(
        commit,
        tuple(pairs),
        tuple(CommittedHarness(**asdict(harness)) for summary in summaries for harness in summary.harnesses),
        {name: digest for summary in summaries for name, digest in summary.spec_digests.items()},
        dict(templates),
        frozenset(_agent_name(pair) for summary in summaries for pair in summary.rendered_pairs),
        "; ".join(problems[:3]),
        {_agent_name(pair): image for summary in summaries for pair, image in summary.agent_images.items()},
    )


def _summarize_pairs(result: CheckResult) -> Iterator[CommittedPair]:
    for report in result.pairs:
        conditions = tuple(
            StatusCondition(
                str(item.type), "True" if item.status else "False", str(item.reason), item.message
            )
            for item in report.conditions
        )
        yield CommittedPair(_agent_name(report.pair), report.revision or "", conditions)


def _agent_name(pair: PairRef) -> AgentName:
    return AgentName(pair.namespace, pair.harness, pair.template)


class RemoteCommitCheck:
    """Runs the renderer's check on a temporary copy of a remote commit, and caches the result.

    `newest` returns the ID of the commit to check. Failures are retried with a backoff that grows from
    `first_wait` seconds to five minutes.
    """

    def __init__(
        self,
        url: str,
        newest: Callable[[], str],
        directory: Path,
        context: FetchContext | None = None,
        *,
        first_wait: float = 5.0,
        root: str | None = None,
    ) -> None:
        self._root = root
        self._url = url
        self._newest = newest
        self._directory = directory
        self._context = context
        self._cached: CommitStatus | None = None
        self._backoff = Backoff(first_wait, 300.0)
        self._failed: tuple[str, float, str] = ("", 0.0, "")

    def __call__(self) -> CommitStatus:
        """Return the `kagent-render check` results for the latest commit.

        Raise CommitUnreadableError if the commit cannot be fetched or read.
        """
        commit = self._newest()
        if not commit:
            raise CommitUnreadableError("the Git ref has not been read yet")
        if self._cached is None or self._cached.commit != commit:
            self._cached = self._check_with_backoff(commit)
        return self._cached

    def _check_with_backoff(self, commit: str) -> CommitStatus:
        failed, until, problem = self._failed
        if failed == commit and time.monotonic() < until:
            raise CommitUnreadableError(problem)
        try:
            found = self._fetch_and_check(commit)
        except CommitUnreadableError as error:
            self._failed = commit, time.monotonic() + self._backoff.next_delay(), str(error)
            raise
        self._backoff.reset()
        return found

    def _fetch_and_check(self, commit: str) -> CommitStatus:
        try:
            with _scratch_directory(self._directory) as path:
                copy_commit(self._url, commit, path, self._context)
                return check_commit(path, commit, self._root)
        except RefError as error:
            raise CommitUnreadableError(str(error)) from None
        except OSError as error:
            cause = (error.strerror or "unknown error").lower()
            raise CommitUnreadableError(f"cannot copy the commit to the state directory: {cause}") from None


@contextmanager
def _scratch_directory(directory: Path) -> Iterator[Path]:
    """Lock `directory` and yield an unused path in it, removing any leftovers from a crash."""
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    try:
        lock = lock_directory(directory, 0.0)
    except BlockingIOError:
        raise CommitUnreadableError(
            "another server is checking a commit in the same state directory"
        ) from None
    path = directory / "commit"
    try:
        _remove(path)
        yield path
    finally:
        _remove(path)
        os.close(lock)


def _remove(path: Path) -> None:
    if path.exists():
        shutil.rmtree(path)
