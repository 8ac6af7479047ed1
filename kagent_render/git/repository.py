"""Finds and opens Git repositories, and turns a revision's text into a commit.

The commit that two branches have in common.

The commit that HEAD names, read from Git's own small files: opening the repository costs far more.
"""

from __future__ import annotations

import re
import zlib
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kagent_render.fs import ReadError

if TYPE_CHECKING:
    from collections.abc import Iterator

    from dulwich.objects import Commit, ObjectID
    from dulwich.repo import Repo


_REVISION = re.compile(r"(?P<base>.+?)(?P<steps>(?:[~^][0-9]{0,4})*)")
_STEP = re.compile(r"([~^])([0-9]*)")

_COMMIT: Final = re.compile(r"[0-9a-f]{40}|[0-9a-f]{64}")
_REFERENCE: Final = re.compile(r"refs/[^\0\s]+")


class RepositoryError(Exception):
    """A repository that cannot be opened, or a revision that it does not have."""


def find_work_tree_root(path: Path) -> Path | None:
    """The folder of the Git work tree that `path` is in; None outside of any."""
    resolved = path.resolve()
    return next(
        (directory for directory in (resolved, *resolved.parents) if (directory / ".git").exists()), None
    )


def open_repository(path: Path) -> Repo:
    """The repository at or above `path`: a work tree's, a linked work tree's or a bare one."""
    from dulwich.errors import NotGitRepository
    from dulwich.repo import Repo, UnsupportedExtension, UnsupportedVersion

    try:
        return Repo.discover(path)
    except NotGitRepository:
        raise RepositoryError(f"`{path}` is not in a Git repository") from None
    except (UnsupportedExtension, UnsupportedVersion) as error:
        problem = f"the Git repository at `{path}` has a format that this program does not know: {error}"
        raise RepositoryError(problem) from None
    except (OSError, ValueError, KeyError) as error:
        raise RepositoryError(f"the Git repository at `{path}` cannot be opened: {error}") from None


def compute_blob_id(repository: Path, content: bytes) -> str:
    """The id that a file with this content has in a repository."""
    from dulwich.objects import Blob

    return Blob.from_string(content).get_id(open_repository(repository).object_format).decode("ascii")


def is_unborn(repository: Path) -> bool:
    """Whether a repository can be read and nothing was committed to its branch yet."""
    opened = open_repository(repository)
    try:
        opened.head()
    except KeyError:
        return not opened.get_refs()
    return False


def resolve_commit(repository: Repo, revision: str) -> Commit:
    """The commit that HEAD, a branch, a tag, a full or abbreviated id names, with `~` and `^` steps."""
    from dulwich.objectspec import parse_commit

    match = _REVISION.fullmatch(revision)
    if match is None:
        raise RepositoryError(f"`{revision}` is not a Git revision")
    try:
        base = "HEAD" if match["base"] == "@" else match["base"]
        commit = parse_commit(repository, base)
        for step, count in _STEP.findall(match["steps"]):
            commit = _follow_parents(repository, commit, step, int(count or 1))
    except Exception as error:
        # dulwich has no one base for what a name, an ambiguous id or a damaged object raises.
        raise RepositoryError(f"the repository has no commit `{revision}`") from error
    return commit


@contextmanager
def translate_object_errors(path: str) -> Iterator[None]:
    """Turns what reading a missing or damaged Git object raises into a ReadError about `path`."""
    from dulwich.errors import ChecksumMismatch, FileFormatException, NotTreeError

    try:
        yield
    except KeyError:
        raise ReadError(path, "has a Git object that the repository lacks") from None
    except (
        ChecksumMismatch,
        FileFormatException,
        NotTreeError,
        ValueError,
        OSError,
        zlib.error,
        AssertionError,
    ):
        raise ReadError(path, "has a damaged Git object") from None


def _follow_parents(repository: Repo, commit: Commit, step: str, count: int) -> Commit:
    if step == "^":
        return _read_commit(repository, commit.parents[count - 1]) if count else commit
    for _ in range(count):
        commit = _read_commit(repository, commit.parents[0])
    return commit


def _read_commit(repository: Repo, object_id: ObjectID) -> Commit:
    from dulwich.objects import Commit

    found = repository[object_id]
    if not isinstance(found, Commit):
        raise KeyError(object_id)
    return found


def is_bare(path: Path) -> bool:
    """Whether the repository at or above `path` has no work tree; raises RepositoryError where none is."""
    return open_repository(path).bare


def resolve_commit_id(path: Path, revision: str) -> str:
    """The full id of the commit that a revision names; raises RepositoryError."""
    return resolve_commit(open_repository(path), revision).id.decode("ascii")


def merge_base(path: Path, first: str, second: str) -> str:
    """The id of the best commit that both revisions descend from; raises RepositoryError where none is known.

    Of several that are equally good the first by id is taken, so that every run takes the same.
    """
    from dulwich.graph import find_merge_base

    repository = open_repository(path)
    commits = [resolve_commit(repository, revision) for revision in (first, second)]
    try:
        found = find_merge_base(repository, [commit.id for commit in commits])
    except (KeyError, AssertionError, ValueError, OSError):
        found = []
    if not found:
        raise RepositoryError(f"`{first}` and `{second}` have no commit in common in this repository")
    return min(found).decode("ascii")


def head_commit(repository: Path) -> str | None:
    """The full id of the commit at HEAD of a work tree or bare repository.

    None where nothing was committed, or where references are kept in a way that this does not know.
    """
    try:
        directory = git_directory(repository)
        head = _read_line(directory / "HEAD")
        name = head.removeprefix("ref: ")
        if name == head:
            return head if _COMMIT.fullmatch(head) else None
        return _resolve_ref(directory, name)
    except (OSError, ValueError):
        return None


def read_commit_ids(repository: Path, file: str) -> tuple[str, ...]:
    """The commits in one of Git's own small files, such as `MERGE_HEAD`; none where there is no such file."""
    try:
        lines = (git_directory(repository) / file).read_text().split()
    except (OSError, ValueError):
        return ()
    return tuple(line for line in lines if _COMMIT.fullmatch(line))


def git_directory(repository: Path) -> Path:
    """`.git` itself, what its file names in a linked work tree, or the bare repository."""
    git = repository / ".git"
    if git.is_file():
        return repository / _read_line(git).removeprefix("gitdir: ")
    return git if git.is_dir() else repository


def _resolve_ref(directory: Path, name: str) -> str | None:
    if not _REFERENCE.fullmatch(name) or ".." in name:
        return None
    shared = directory / "commondir"
    common = directory / _read_line(shared) if shared.is_file() else directory
    for base in (directory, common):
        if (base / name).is_file():
            found = _read_line(base / name)
            return found if _COMMIT.fullmatch(found) else None
    packed = common / "packed-refs"
    lines = packed.read_text().splitlines() if packed.is_file() else []
    found = next((line[: -len(name) - 1] for line in lines if line.endswith(f" {name}")), "")
    return found if _COMMIT.fullmatch(found) else None


def _read_line(path: Path) -> str:
    return path.read_text().strip()
