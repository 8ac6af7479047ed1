"""Holds the newest commit of a ref against itself, as `kagent-render check --frozen --rev` does.

That is the renderer's command without its arguments and its printing, so that a cluster is told what a review
was told. It reads Git objects alone: no work tree, no network, no cache of the user's.

Holds a commit of a remote repository against itself, in a copy that goes as soon as it was read.
"""

from __future__ import annotations

import os
import shutil
import time
from collections import defaultdict
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from kagent_apply.controller.commit_status import (
    CommitStatus,
    CommittedHarness,
    CommittedPair,
    CommitUnreadableError,
    ObjectName,
    StatusCondition,
    status_capabilities,
)
from kagent_apply.local.database import ControlError
from kagent_apply.local.directories import lock_directory
from kagent_apply.model.instance import AgentName
from kagent_render.compile.adapters import get_adapter
from kagent_render.compile.capabilities import choose_record
from kagent_render.diagnostics.reasons import Reason
from kagent_render.errors import RenderError
from kagent_render.fs import OutputError, ReadError
from kagent_render.git.errors import RefError
from kagent_render.git.local import LocalRepository
from kagent_render.git.remote import copy_commit
from kagent_render.git.repository import RepositoryError
from kagent_render.lock.io import read_lock
from kagent_render.lock.model import Lock
from kagent_render.net import Backoff
from kagent_render.output.layout import FileRole, classify_path
from kagent_render.pipeline.check import check_root
from kagent_render.pipeline.options import RunOptions, no_progress
from kagent_render.pipeline.policy import effective_image, effective_worker_pool
from kagent_render.pipeline.roots import GitOutputReader, list_nested_roots, open_roots_at
from kagent_render.pipeline.usage import in_use_documents_valid, names_in_use

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from kagent_render.api.hub import Harness
    from kagent_render.diagnostics.model import PairRef
    from kagent_render.net import FetchContext
    from kagent_render.pipeline.check import CheckedRoot, RootRun
    from kagent_render.pipeline.results import PairReport


_MAX_LOCK_BYTES: Final = 64 * 1024 * 1024


class CommitCheck:
    """Reads the newest commit of a ref of a repository on this machine; one that was read is remembered."""

    def __init__(self, repository: Path, ref: str) -> None:
        self._repository = repository
        self._ref = ref
        self._cached: CommitStatus | None = None

    def __call__(self) -> CommitStatus:
        """What the newest commit says; raises CommitUnreadableError."""
        commit = self._resolve_ref()
        if self._cached is None or self._cached.commit != commit:
            self._cached = check_commit(self._repository, commit)
        return self._cached

    def _resolve_ref(self) -> str:
        """The commit that what serves is read from: of a branch and a tag of one name, that of the branch."""
        try:
            with closing(LocalRepository(self._repository, self._ref)) as repository:
                return repository.tip().id
        except (RefError, ValueError) as error:
            raise CommitUnreadableError(str(error)) from None


def check_commit(repository: Path, commit: str) -> CommitStatus:
    """Check every root of a commit; raises CommitUnreadableError."""
    try:
        return _check_roots(repository, commit)
    except (RepositoryError, ReadError, OutputError, RenderError) as error:
        raise CommitUnreadableError(f"the commit `{commit}` cannot be read: {error}") from None


def _check_roots(repository: Path, commit: str) -> CommitStatus:
    settings = RunOptions(
        repository, offline=True, revision=commit, use_cache=False
    )
    builder = _SummaryBuilder(commit)
    for root in open_roots_at(settings, list_nested_roots(settings)):
        builder.add(check_root(root, settings, no_progress))
    return builder.build()


@dataclass(slots=True)
class _SummaryBuilder:
    """The roots of a commit as they are checked."""

    commit: str
    pairs: list[CommittedPair] = field(default_factory=list)
    harnesses: list[CommittedHarness] = field(default_factory=list)
    digests: dict[ObjectName, str] = field(default_factory=dict)
    names: defaultdict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    known: set[AgentName] = field(default_factory=set)
    problems: list[str] = field(default_factory=list)

    def add(self, checked: CheckedRoot) -> None:
        location = checked.report.root.repo_path or "."
        if checked.run is None:
            self.problems.append(f"the configuration of `{location}` is not valid")
            return
        self.pairs += [_summarize_pair(report) for report in checked.report.pairs]
        self.harnesses += _summarize_harnesses(checked.run)
        self._add_digests(checked.run)
        if not in_use_documents_valid(checked.report.diagnostics):
            self.problems.append(f"an InUse document of `{location}` cannot be read")
        for namespace, names in names_in_use(checked.run.preparation.documents).items():
            self.names[namespace] |= names
        self._add_output(GitOutputReader(checked.report.root.output_files, checked.run.config.output))

    def build(self) -> CommitStatus:
        return CommitStatus(
            self.commit,
            tuple(self.pairs),
            tuple(self.harnesses),
            self.digests,
            {namespace: frozenset(names) for namespace, names in self.names.items()},
            frozenset(self.known),
            "; ".join(self.problems[:3]),
        )

    def _add_digests(self, run: RootRun) -> None:
        inventory, digests = run.preparation.inventory, run.preparation.digested.digests.by_ref
        for resource in (*inventory.harnesses.values(), *inventory.templates.values()):
            self.digests[resource.ref.kind, resource.namespace, resource.name] = digests[resource.ref]
        self.digests.update(dict.fromkeys(inventory.broken, ""))
        if any(found.reason is Reason.YAML_INVALID for found in run.diagnostics):
            self.problems.append("a file cannot be read, which may hold anything")

    def _add_output(self, directory: GitOutputReader) -> None:
        """What manifests and locks name, those of pairs that are gone included."""
        for entry in directory.entries():
            location = classify_path(entry.path)
            if location is None or location.pair is None:
                continue
            if location.role is FileRole.MANIFEST:
                self._add_template_name(location.pair, entry.path.rpartition("/")[2].removesuffix(".yaml"))
            elif location.role is FileRole.LOCK:
                self._add_lock(location.pair, entry.path, directory)

    def _add_lock(self, pair: PairRef, path: str, directory: GitOutputReader) -> None:
        lock = read_lock(directory.read(path, _MAX_LOCK_BYTES), path)
        if not isinstance(lock, Lock):
            self.problems.append(f"the lock of `{pair}` cannot be read")
            return
        retained = [name for revision in lock.retained for name in revision.actor_templates]
        for name in (*lock.actor_templates, *retained):
            self._add_template_name(pair, name)

    def _add_template_name(self, pair: PairRef, actor_template: str) -> None:
        self.names[pair.namespace].add(actor_template)
        self.known.add(_agent_name(pair))


def _agent_name(pair: PairRef) -> AgentName:
    return AgentName(pair.namespace, pair.harness, pair.template)


def _summarize_pair(report: PairReport) -> CommittedPair:
    conditions = tuple(
        StatusCondition(
            str(found.type), "True" if found.status else "False", str(found.reason), found.message
        )
        for found in report.conditions
    )
    return CommittedPair(_agent_name(report.pair), report.revision or "", conditions)


def _summarize_harnesses(run: RootRun) -> Iterator[CommittedHarness]:
    for harness in run.preparation.inventory.harnesses.values():
        yield _summarize_harness(harness, run)


def _summarize_harness(harness: Harness, run: RootRun) -> CommittedHarness:
    """A Harness with the record of its runtime (DESIGN 11), and the first fault that is told at it."""
    policy = run.preparation.policy
    records = run.preparation.records.known
    record = choose_record(records, get_adapter(harness.variant).NAME, effective_image(harness, policy))
    errors = (
        found for found in run.preparation.all_diagnostics if found.is_error and found.object == harness.ref
    )
    error = next(((str(found.reason), found.message) for found in errors), None)
    return CommittedHarness(
        harness.namespace,
        harness.name,
        status_capabilities(record) if record is not None else {},
        effective_worker_pool(harness, policy),
        error,
    )


class RemoteCommitCheck:
    """Reads the commit that was read last of a ref, which `newest` names; one that was read is remembered.

    After a failure the server is left alone for a while, which grows from `first_wait` seconds to minutes.
    """

    def __init__(
        self,
        url: str,
        newest: Callable[[], str],
        directory: Path,
        context: FetchContext | None = None,
        *,
        first_wait: float = 5.0,
    ) -> None:
        self._url = url
        self._newest = newest
        self._directory = directory
        self._context = context
        self._cached: CommitStatus | None = None
        self._backoff = Backoff(first_wait, 300.0)
        self._failed: tuple[str, float, str] = ("", 0.0, "")

    def __call__(self) -> CommitStatus:
        """What the newest commit says; raises CommitUnreadableError."""
        commit = self._newest()
        if not commit:
            raise CommitUnreadableError("the ref has not been read since the start")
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
                return check_commit(path, commit)
        except RefError as error:
            raise CommitUnreadableError(str(error)) from None
        except OSError as error:
            cause = (error.strerror or "it failed").lower()
            raise CommitUnreadableError(
                f"the commit cannot be kept in the folder of the state: {cause}"
            ) from None


@contextmanager
def _scratch_directory(directory: Path) -> Iterator[Path]:
    """A place below a folder that no other process uses, without what one left that was killed."""
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    try:
        lock = lock_directory(directory, 0.0)
    except ControlError:
        raise CommitUnreadableError("another server reads a commit in the folder of the state") from None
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
