"""Opens the roots that a command works on: their files, their configuration, their history.

Opens the output folder to compare with, on disk, in the index or at a revision; tells one that fails.

The sides of a merge that is under way, as Git names them to its drivers and hooks and in its own files.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kagent_render.api.renderconfig import read_config
from kagent_render.diagnostics.model import Diagnostic
from kagent_render.diagnostics.reasons import Reason
from kagent_render.diagnostics.text import printable
from kagent_render.errors import RenderError
from kagent_render.fs import (
    UNRESOLVED_CONFLICT,
    MemoryFiles,
    OutputEntry,
    OutputError,
    ReadError,
    StandardInput,
    Subdirectory,
)
from kagent_render.git.repository import RepositoryError, find_work_tree_root, head_commit, read_commit_ids
from kagent_render.output.disk import DiskOutput
from kagent_render.source.config import config_path, find_roots, roots_among
from kagent_render.source.readers import WorkTree

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kagent_render.fs import OutputReader, Reader
    from kagent_render.pipeline.options import RunOptions
    from kagent_render.source.config import RenderConfig
    from kagent_render.source.readers import GitRevision


_SPLIT_INDEX_HINT: Final = (
    "if it is split or sparse, write it whole: run `git update-index --no-split-index` or"
    " `git sparse-checkout reapply --no-sparse-index`"
)

_CONFLICT_MARKER: Final = b"<<<<<<< "

_MERGE_HEAD_VARIABLE: Final = re.compile(r"GITHEAD_([0-9a-f]{40}|[0-9a-f]{64})")
_SEQUENCER_HEADS: Final = ("CHERRY_PICK_HEAD", "REVERT_HEAD", "REBASE_HEAD")


@dataclass(frozen=True, slots=True)
class Root:
    """One root: `folder` on disk, the files that a command reads, and the Git work tree around it.

    `reader` gives manifests and the vendored store, `committed` the files as they are on disk, in the index
    or at the revision, and `written` those among which the output is: the same, unless that is kept on a
    branch of its own. `surroundings` are all files of the repository, read from where `committed` is. `sides`
    are the sides of a merge that is under way, whose locks say as much as those in the output. `prefix` leads
    from PATH to the root, for messages. `config` is None with `faults`.
    """

    directory: Path
    prefix: str
    reader: Reader
    files: Reader
    output_files: Reader
    repository_files: Reader
    repository: Path | None
    repo_path: str
    config: RenderConfig | None
    diagnostics: tuple[Diagnostic, ...]
    merge_sides: tuple[Reader, ...] = ()


def open_roots(options: RunOptions) -> list[Root]:
    """Every root that PATH means (DESIGN 4); where there is none, one without configuration that says so."""
    roots = open_existing_roots(options)
    if roots:
        return roots
    diagnostic = Diagnostic(
        Reason.CONFIG_INVALID,
        f"no `kagent-render.yaml` at, above or below `{options.path}`",
        hint="run `kagent-render init` to write one",
    )
    path = options.path.resolve()
    repository, base = _find_repository(options)
    relative = path.relative_to(base).as_posix()
    empty = MemoryFiles({})
    return [Root(path, "", empty, empty, empty, empty, repository, relative, None, (diagnostic,))]


def open_existing_roots(options: RunOptions) -> list[Root]:
    """Every root that PATH means and that is there, in the order of their places."""
    path = options.path.resolve()
    repository, base = _find_repository(options)
    reader = _open_reader(options, base)
    relative = path.relative_to(base).as_posix()
    repo_paths = find_roots(reader, "" if relative == "." else relative)
    return [_open_root(options, base, repo_path, reader, repository) for repo_path in sorted(repo_paths)]


def list_nested_roots(options: RunOptions) -> list[str]:
    """The places of all roots below PATH, those within other roots too."""
    path = options.path.resolve()
    _, base = _find_repository(options)
    relative = path.relative_to(base).as_posix()
    return roots_among(_open_reader(options, base).files("" if relative == "." else relative).paths)


def open_roots_at(options: RunOptions, repo_paths: Iterable[str]) -> list[Root]:
    """The roots among some places, in their order."""
    repository, base = _find_repository(options)
    reader = _open_reader(options, base)
    existing = sorted(repo_path for repo_path in repo_paths if reader.exists(config_path(repo_path)))
    return [_open_root(options, base, repo_path, reader, repository) for repo_path in existing]


def have_same_files(one: RunOptions, other: RunOptions, repo_path: str) -> bool:
    """Whether a place has the same files on two sides; of one too long to read nobody can say so."""
    ours, theirs = open_files_at(one, repo_path), open_files_at(other, repo_path)
    paths = ours.files(hidden=True).paths
    if tuple(paths) != tuple(theirs.files(hidden=True).paths):
        return False
    try:
        return all(ours.read(path) == theirs.read(path) for path in paths)
    except ReadError:
        return False


def open_files_at(options: RunOptions, repo_path: str) -> Reader:
    """The files of a place, a folder from the top of the repository, whether it is a root or not."""
    _, base = _find_repository(options)
    return Subdirectory(_open_reader(options, base), repo_path)


def list_root_paths(path: Path) -> list[str]:
    """The roots on disk that a path means, as paths from it; none is opened."""
    path = path.resolve()
    base = find_work_tree_root(path) or Path(path.anchor)
    relative = path.relative_to(base).as_posix()
    repo_paths = find_roots(WorkTree(base), "" if relative == "." else relative)
    return sorted(Path(os.path.relpath(base / repo_path, path)).as_posix() for repo_path in repo_paths)


def require_work_tree(root: Root) -> None:
    """Raise EnvironmentFailure where there is nothing to write to."""
    if root.repository is not None and not (root.repository / ".git").exists():
        raise RenderError(
            "a bare Git repository has no work tree to write to",
            "use `check`, or render in a work tree",
        )


def _find_repository(options: RunOptions) -> tuple[Path | None, Path]:
    """The repository around PATH, None where there is none, and the folder that paths are read from."""
    path = options.path.resolve()
    repository = find_work_tree_root(path)
    if repository is None and (options.staged or options.revision):
        repository = path
    return repository, repository or Path(path.anchor)


def _open_reader(options: RunOptions, base: Path) -> Reader:
    """All files of the repository as the flags want them read."""
    try:
        if options.revision is not None:
            from kagent_render.source.readers import GitRevision

            return GitRevision(base, options.revision)
        if options.staged:
            index_file = os.environ.get("GIT_INDEX_FILE")
            return _open_index(base, Path(index_file).absolute() if index_file else None)
    except (RepositoryError, ReadError) as error:
        raise RenderError(str(error)) from None
    return WorkTree(base)


def _open_index(base: Path, index: Path | None) -> Reader:
    from kagent_render.source.readers import INDEX_UNREADABLE, GitIndex

    try:
        return GitIndex(base, index)
    except RepositoryError as error:
        raise RenderError(str(error), _SPLIT_INDEX_HINT if str(error) == INDEX_UNREADABLE else None) from None


def _open_root(
    options: RunOptions, base: Path, repo_path: str, reader: Reader, repository: Path | None
) -> Root:
    directory = base / repo_path
    on_disk = isinstance(reader, WorkTree)
    files: Reader = WorkTree(directory) if on_disk else Subdirectory(reader, repo_path)
    manifests = files if options.stdin is None else StandardInput(files, options.stdin)
    config, diagnostics = read_config(manifests, config_path(""))
    prefix = os.path.relpath(directory, options.path.resolve())
    return Root(
        directory,
        "" if prefix == "." else prefix,
        manifests,
        files,
        files,
        reader,
        repository,
        repo_path,
        config,
        tuple(diagnostics),
        _open_merge_sides(repository, repo_path) if options.revision is None else (),
    )


def _open_merge_sides(repository: Path | None, repo_path: str) -> tuple[Reader, ...]:

    if repository is None:
        return ()
    opened = (open_commit(repository, commit) for commit in _find_merge_sides(repository))
    return tuple(Subdirectory(files, repo_path) for files in opened if files is not None)


@dataclass(frozen=True, slots=True)
class GitOutputReader:
    """An output folder among files that are no folder on disk."""

    reader: Reader
    output: str

    def entries(self) -> Iterator[OutputEntry]:
        """Every file below the folder."""
        start = len(self.output) + 1
        for path in self.reader.files(self.output, hidden=True).paths:
            yield OutputEntry(path[start:])

    def read(self, path: str, limit: int) -> bytes:
        """The first `limit` bytes of a file; of one in conflict, the marker that Git writes to disk."""
        full = f"{self.output}/{path}"
        try:
            return self.reader.read(full)[:limit]
        except ReadError as error:
            if error.problem == UNRESOLVED_CONFLICT:
                return _CONFLICT_MARKER[:limit]
            raise OutputError(full, error.problem) from None


@contextmanager
def open_output(root: Root, output: str) -> Iterator[OutputReader]:
    """The output folder beside the manifests that are read."""
    if not isinstance(root.output_files, WorkTree):
        yield GitOutputReader(root.output_files, output)
        return
    with DiskOutput(root.directory, output) as directory:
        yield directory


@contextmanager
def open_outputs(root: Root, output: str) -> Iterator[list[OutputReader]]:
    """The output folder, and those of the sides of a merge: whoever asks locks for pins asks them all."""
    with open_output(root, output) as directory:
        yield [directory, *(GitOutputReader(side, output) for side in root.merge_sides)]


@contextmanager
def translate_output_errors(root: Root) -> Iterator[None]:
    """End the command where a folder of a root cannot be used, with its path from the working directory."""
    try:
        yield
    except OutputError as error:
        path = printable(os.path.relpath(root.directory / error.path))
        raise RenderError(f"`{path}` {error.problem}", error.hint) from None


def find_merge_heads(repository: Path) -> tuple[str, ...]:
    """The other sides of a `git merge`: from its environment while it works, from its file after."""
    from_environment = (match[1] for name in os.environ if (match := _MERGE_HEAD_VARIABLE.fullmatch(name)))
    return tuple(dict.fromkeys((*from_environment, *read_commit_ids(repository, "MERGE_HEAD"))))


def _find_merge_sides(repository: Path) -> tuple[str, ...]:
    """HEAD and every other side of what Git could not finish; empty where nothing is under way."""
    others = list(find_merge_heads(repository))
    for file in _SEQUENCER_HEADS:
        others += read_commit_ids(repository, file)
    head = head_commit(repository)
    return tuple(dict.fromkeys((head, *others))) if others and head is not None else ()


def open_commit(repository: Path, commit: str) -> GitRevision | None:
    """The files of a side; None where the repository does not have them."""
    from kagent_render.source.readers import GitRevision

    try:
        return GitRevision(repository, commit)
    except RepositoryError:
        return None
