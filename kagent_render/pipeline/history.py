"""What was committed before: locks and manifests at HEAD, or on disk where there is no Git."""

from __future__ import annotations

import functools
from functools import cached_property
from typing import TYPE_CHECKING, Protocol

from kagent_render.api.renderconfig import read_config
from kagent_render.errors import RenderError
from kagent_render.fs import MovedDirectory, ReadError, Subdirectory
from kagent_render.git.repository import RepositoryError, head_commit, is_unborn
from kagent_render.lock.retention import decode_histories, encode_histories, merge_histories, read_history
from kagent_render.output.layout import AGENT_PLUGINS, LOCK
from kagent_render.pipeline.cache import cache_key, program_fingerprint
from kagent_render.pipeline.roots import find_merge_heads, open_commit
from kagent_render.source.config import config_path, output_path, rank_previous_outputs, roots_among

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from kagent_render.fs import Reader
    from kagent_render.lock.retention import LockHistory
    from kagent_render.pipeline.cache import RenderCache
    from kagent_render.pipeline.options import RunOptions
    from kagent_render.pipeline.roots import Root
    from kagent_render.source.readers import GitRevision


class MergedHistory:
    """What output folders at several commits retain together; the first is the side that is gone on with."""

    def __init__(self, sides: Sequence[Reader], output: str) -> None:
        self._sides = sides
        self._output = output

    def lock(self, path: str) -> LockHistory | None:
        """The history in the locks at a path below the output folder."""
        found = [
            _read_committed(side, full) for side in self._sides if side.exists(full := self._root_path(path))
        ]
        known = [history for text in found if (history := read_history(text)) is not None]
        return functools.reduce(merge_histories, known) if known else None

    def current_lock(self, path: str) -> bytes | None:  # noqa: ARG002
        """Nothing: no lock has been written on top of these."""
        return None

    def manifest(self, path: str) -> bytes | None:
        """A manifest at the first side that has it."""
        full = self._root_path(path)
        return next((_read_committed(side, full) for side in self._sides if side.exists(full)), None)

    def pair_locks(self) -> list[str]:
        """The locks of pairs at any side, by their paths below the output folder."""
        start = len(self._output) + 1
        paths = {path[start:] for side in self._sides for path in side.files(self._output).paths}
        return sorted(path for path in paths if _is_pair_lock(path))

    def _root_path(self, path: str) -> str:
        return f"{self._output}/{path}"


def follow_moved_output(files: GitRevision, repo_path: str, output: str, current_files: Reader) -> Reader:
    """The files of the root at `place` at a commit; its output may have been elsewhere then.

    That is where the root had another `spec.output`, or was in another folder, which is no root of the
    repository any more: `now` are its files.
    """
    directory = output_path(repo_path, output)
    if files.tree(directory) is not None:
        return Subdirectory(files, repo_path)
    candidates = []
    for old_root in roots_among(files.files().paths):
        if old_root != repo_path and current_files.exists(config_path(old_root)):
            continue
        config, _ = read_config(Subdirectory(files, old_root), config_path(""))
        if config is not None and files.tree(output_path(old_root, config.output)) is not None:
            candidates.append((old_root, config.output))
    earlier = rank_previous_outputs(repo_path, candidates)
    return Subdirectory(MovedDirectory(files, earlier, directory) if earlier else files, repo_path)


class CommittedHistory:
    """The output folder at HEAD, or where a revision's output is kept; opened when it is first asked.

    In a merge it is what both sides committed: instances of either may be running. What a commit holds never
    changes, so `memo` keeps the histories of all locks by the commits' ids.
    """

    def __init__(self, root: Root, output: str, options: RunOptions, cache: RenderCache) -> None:
        self._root = root
        self._output = output
        self._cache = cache
        self._at_head = root.repository is not None and options.revision is None

    def lock(self, path: str) -> LockHistory | None:
        """The history in the lock at a path below the output folder."""
        if self._at_head:
            return self._histories.get(path)
        data = self._read(self._root.output_files, path)
        return read_history(data) if data is not None else None

    def current_lock(self, path: str) -> bytes | None:
        """The lock at a path as it is read now; None where that is the history itself.

        In a merge it is one side's, which has let nothing of the other's go.
        """
        if not self._at_head or self._merge_heads:
            return None
        return self._read(self._root.files, path)

    def manifest(self, path: str) -> bytes | None:
        """A manifest, from history or from the output as it is."""
        found = self._committed.manifest(path) if self._at_head else None
        return found if found is not None else self._read(self._root.output_files, path)

    @cached_property
    def _merge_heads(self) -> tuple[str, ...]:
        assert self._root.repository is not None
        return find_merge_heads(self._root.repository)

    @cached_property
    def _histories(self) -> dict[str, LockHistory]:
        """Every lock's history at HEAD, by its path below the output folder."""
        assert self._root.repository is not None
        commit = head_commit(self._root.repository)
        scope = [self._root.repo_path, self._output, program_fingerprint()]
        key = cache_key(["histories", commit, *self._merge_heads, *scope])
        cached = self._cache.get_many([key]).get(key) if commit is not None else None
        if cached is not None:
            return decode_histories(cached)
        found = {path: self._committed.lock(path) for path in self._committed.pair_locks()}
        histories = {path: history for path, history in found.items() if history is not None}
        # Whether the output has moved is for the files of now to say, and not for a commit.
        if commit is not None and self._output_unmoved:
            self._cache.put(key, encode_histories(histories))
        return histories

    @cached_property
    def _committed(self) -> MergedHistory:
        repo_path, current_files = self._root.repo_path, self._root.repository_files
        try:
            sides = [
                follow_moved_output(files, repo_path, self._output, current_files) for files in self._commits
            ]
        except ReadError as error:
            raise _unreadable_history_error(error) from None
        return MergedHistory(sides, self._output)

    @property
    def _output_unmoved(self) -> bool:
        """Whether every commit has the output where it is now."""
        directory = output_path(self._root.repo_path, self._output)
        return all(files.tree(directory) is not None for files in self._commits)

    @cached_property
    def _commits(self) -> list[GitRevision]:
        """HEAD, and the other sides of a merge."""
        from kagent_render.source.readers import GitRevision

        assert self._root.repository is not None
        repository = self._root.repository
        try:
            head = [] if is_unborn(repository) else [GitRevision(repository, "HEAD")]
        except (RepositoryError, ReadError) as error:
            raise _unreadable_history_error(error) from None
        others = (open_commit(repository, commit) for commit in self._merge_heads)
        return [*head, *(files for files in others if files is not None)]

    def _read(self, reader: Reader, path: str) -> bytes | None:
        try:
            return reader.read(f"{self._output}/{path}")
        except ReadError:
            return None


def _read_committed(side: Reader, path: str) -> bytes:
    """A file that a commit has; without it nobody can tell what has to be retained."""
    try:
        return side.read(path)
    except ReadError as error:
        raise _unreadable_history_error(error) from None


def _is_pair_lock(path: str) -> bool:
    """Whether a path below the output folder is the lock of a pair."""
    return path.endswith(f"/{LOCK}") and path.split("/", 2)[1] != AGENT_PLUGINS


def _unreadable_history_error(error: Exception) -> RenderError:
    return RenderError(
        f"what HEAD retains cannot be read: {error}",
        "run `git fsck` and repair the repository, or fetch the objects that it lacks",
    )


class History(Protocol):
    """What was committed before: at HEAD, or on disk where there is no Git."""

    def lock(self, path: str) -> LockHistory | None:
        """The history in the lock at a path below the output folder."""
        ...

    def current_lock(self, path: str) -> bytes | None:
        """The lock at a path as it is now; None where that is the history itself."""
        ...

    def manifest(self, path: str) -> bytes | None:
        """The bytes of a manifest at a path below the output folder."""
        ...


def effective_history(
    history: History, path: str, revisions: int, in_use: Collection[str]
) -> LockHistory | None:
    """What was committed of a lock, without what the lock that is there now has let go (decision 42)."""
    committed = history.lock(path)
    if committed is None or not committed.retained:
        return committed
    # Most roots retain nothing, and need not load what reads a whole lock.
    from kagent_render.lock.io import LockProblem, read_lock
    from kagent_render.lock.retention import drop_pruned

    text = history.current_lock(path)
    current = read_history(text) if text is not None else None
    if text is None or current is None:
        return committed
    remaining = drop_pruned(committed, current, revisions, in_use)
    # Only a whole lock is taken at its word: not one with conflict markers, nor one that was edited.
    if remaining == committed or isinstance(read_lock(text, path), LockProblem):
        return committed
    return remaining
