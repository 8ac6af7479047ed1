"""Read previously committed locks and manifests, so that earlier revisions can be retained."""

from __future__ import annotations

import functools
import posixpath
from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Protocol

from kagent_render.api.paths import AGENT_PLUGINS, LOCK
from kagent_render.api.renderconfig import read_config
from kagent_render.errors import RenderError
from kagent_render.fs import MovedDirectory, Reader, ReadError, Subdirectory
from kagent_render.git.repository import RepositoryError, head_commit, is_unborn
from kagent_render.lock.retention import (
    LockHistory,
    decode_histories,
    drop_pruned,
    encode_histories,
    merge_histories,
    read_history,
)
from kagent_render.pipeline.cache import RenderCache, cache_key, program_fingerprint
from kagent_render.pipeline.options import RunOptions
from kagent_render.pipeline.roots import Root, find_merge_heads, open_commit
from kagent_render.source.config import config_path, output_path, rank_previous_outputs, roots_among
from kagent_render.source.readers import GitRevision


class History(Protocol):
    """A source of previously committed output. Paths are relative to the output directory."""

    def lock(self, path: str) -> LockHistory | None:
        """Return the current and retained revisions in the committed lock at `path`, or None."""
        ...

    def working_copy(self, path: str) -> bytes | None:
        """Return an output file with any uncommitted changes, or None if no such version is available."""
        ...

    def manifest(self, path: str) -> bytes | None:
        """Return the content of a manifest, or None if it does not exist."""
        ...


def effective_history(
    history: History, path: str, revisions: int, in_use: Collection[str]
) -> LockHistory | None:
    """Return the revisions listed in the committed lock at `path`, except any pruned since.

    `kagent-render prune` removes old revisions from the lock in the working tree. If `render` read only
    the committed lock, it would restore them until that change was committed.
    """
    committed = history.lock(path)
    if committed is None or not committed.retained:
        return committed
    from kagent_render.lock.io import LockProblem, read_lock  # slow to import and rarely needed

    text = history.working_copy(path)
    current = read_history(text) if text is not None else None
    if text is None or current is None:
        return committed
    remaining = drop_pruned(committed, current, revisions, in_use)
    # Only a valid lock can remove revisions. Ignore one that was edited or has conflict markers.
    if remaining == committed or isinstance(read_lock(text, path), LockProblem):
        return committed
    return remaining


class CommittedHistory:
    """Reads the earlier locks and manifests from which retained revisions are chosen.

    They normally come from HEAD. During a merge, the commits being merged are read too, because
    instances may be running their revisions. With `--rev` or outside Git, the existing output directory
    is read instead.
    """

    def __init__(self, root: Root, output: str, options: RunOptions, cache: RenderCache) -> None:
        self._root = root
        self._output = output
        self._cache = cache
        self._at_head = root.repository is not None and options.revision is None

    def lock(self, path: str) -> LockHistory | None:
        """Return the revision history of a committed lock."""
        if self._at_head:
            return self._histories.get(path)
        files = self._root.output_files
        if isinstance(files, Subdirectory) and isinstance(files.base, GitRevision):
            with suppress(RenderError):  # `_read` decides whether an unreadable lock is an error
                tree = files.base.tree(posixpath.join(files.directory, self._output, posixpath.dirname(path)))
                return self._pair_history(MergedHistory([files], self._output), path, [tree]).get(path)
        data = self._read(self._root.output_files, path)
        return read_history(data) if data is not None else None

    def working_copy(self, path: str) -> bytes | None:
        """Return the working tree or staged version of an output file.

        Callers compare it with the committed version to detect revisions that `prune` has removed. Return
        None if that comparison is not meaningful: with `--rev`, outside Git, or during a merge, when the
        lock on disk may list the revisions of only one branch.
        """
        if not self._at_head or self._merge_heads:
            return None
        return self._read(self._root.files, path)

    def manifest(self, path: str) -> bytes | None:
        """Read an ActorTemplate from HEAD or a commit being merged, or else from the existing output."""
        content = self._committed.manifest(path) if self._at_head else None
        return content if content is not None else self._read(self._root.output_files, path)

    @cached_property
    def _merge_heads(self) -> tuple[str, ...]:
        assert self._root.repository is not None
        return find_merge_heads(self._root.repository)

    @cached_property
    def _histories(self) -> dict[str, LockHistory]:
        """The revision history of each committed pair lock, keyed by path."""
        assert self._root.repository is not None
        commit = head_commit(self._root.repository)
        scope = [self._root.repo_path, self._output, program_fingerprint()]
        key = cache_key(["histories", commit, *self._merge_heads, *scope])
        cached = self._cache.get(key) if commit is not None else None
        if cached is not None:
            return decode_histories(cached)
        committed = self._committed
        if commit is None or not self._output_unmoved:
            # If the output moved, the result depends on the current files, which the key does not cover.
            return {path: history for path in committed.pair_locks() if (history := committed.lock(path))}
        histories: dict[str, LockHistory] = {}
        try:
            for path, trees in self._pair_trees().items():
                histories |= self._pair_history(committed, path, trees)
        except ReadError as error:
            raise _unreadable_history_error(error) from None
        self._cache.put(key, encode_histories(histories))
        return histories

    def _pair_trees(self) -> dict[str, list[str | None]]:
        """Map the lock path of each committed pair to the Git tree IDs of its directory in `_commits`."""
        top = output_path(self._root.repo_path, self._output)
        directories = {
            f"{namespace}/{harness}/{template}"
            for files in self._commits
            for namespace in files.subdirectories(top)
            for harness in files.subdirectories(f"{top}/{namespace}")
            if harness != AGENT_PLUGINS
            for template in files.subdirectories(f"{top}/{namespace}/{harness}")
        }
        return {f"{it}/{LOCK}": [files.tree(f"{top}/{it}") for files in self._commits] for it in directories}

    def _pair_history(
        self, source: MergedHistory, path: str, trees: list[str | None]
    ) -> dict[str, LockHistory]:
        """Return `{path: history}` for one pair's lock, or an empty dictionary if it has no history.

        The result is cached by Git tree IDs, so it stays valid until a commit changes the pair's directory.
        """
        key = cache_key(["history", path, trees, program_fingerprint()])
        if (cached := self._cache.get(key)) is not None:
            return decode_histories(cached)
        history = source.lock(path)
        entry = {path: history} if history is not None else {}
        self._cache.put(key, encode_histories(entry))
        return entry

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
        """True if the configured output directory exists in HEAD and in every commit being merged."""
        directory = output_path(self._root.repo_path, self._output)
        return all(files.tree(directory) is not None for files in self._commits)

    @cached_property
    def _commits(self) -> list[GitRevision]:
        """HEAD, followed by the commits that are being merged into it."""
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


class MergedHistory:
    """Reads earlier output from several commits, such as both sides of a Git merge.

    A lock's revisions are combined from all commits. An ActorTemplate is read from the first commit that
    has it.
    """

    def __init__(self, sides: Sequence[Reader], output: str) -> None:
        self._sides = sides
        self._output = output

    def lock(self, path: str) -> LockHistory | None:
        """Merge the revision histories of a lock across all commits."""
        texts = [
            _read_committed(side, full) for side in self._sides if side.exists(full := self._root_path(path))
        ]
        histories = [history for text in texts if (history := read_history(text)) is not None]
        return functools.reduce(merge_histories, histories) if histories else None

    def working_copy(self, path: str) -> bytes | None:  # noqa: ARG002
        """Return None, because commits have no working copy."""
        return None

    def manifest(self, path: str) -> bytes | None:
        """Read a manifest from the first commit that contains it."""
        full = self._root_path(path)
        return next((_read_committed(side, full) for side in self._sides if side.exists(full)), None)

    def pair_locks(self) -> list[str]:
        """List the paths of the pair locks in all commits."""
        start = len(self._output) + 1
        paths = {path[start:] for side in self._sides for path in side.files(self._output).paths}
        return sorted(path for path in paths if _is_pair_lock(path))

    def _root_path(self, path: str) -> str:
        return f"{self._output}/{path}"


def follow_moved_output(files: GitRevision, repo_path: str, output: str, current_files: Reader) -> Reader:
    """Return a reader for a project at the earlier commit `files`, even if its output has moved.

    For example, if `spec.output` changed from `out` to `rendered`, the commit's `out/` files appear
    under `rendered/`, so their revisions can still be retained. To follow a move of the whole project,
    look at the commit's projects that no longer exist in `current_files`.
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


def _read_committed(side: Reader, path: str) -> bytes:
    """Read a committed output file, or raise `RenderError` if Git cannot provide it.

    Treating the file as absent could make `render` delete ActorTemplates that instances still use.
    """
    try:
        return side.read(path)
    except ReadError as error:
        raise _unreadable_history_error(error) from None


def _is_pair_lock(path: str) -> bool:
    return path.endswith(f"/{LOCK}") and path.split("/", 2)[1] != AGENT_PLUGINS


def _unreadable_history_error(error: Exception) -> RenderError:
    return RenderError(
        f"cannot read the retained revisions at HEAD: {error}",
        "run `git fsck` and repair the repository, or fetch the missing objects",
    )
