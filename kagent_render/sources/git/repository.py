"""Find and open local Git repositories, and resolve Git revisions such as `HEAD~1` to commits."""

from __future__ import annotations

import re
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kagent_render.common.diagnostics.text import printable
from kagent_render.common.errors import RenderError
from kagent_render.common.fs import ReadError
from kagent_render.sources.git.objects import is_object_id

if TYPE_CHECKING:
    from dulwich.objects import Commit, ObjectID
    from dulwich.repo import Repo


_REVISION = re.compile(r"(?P<base>.+?)(?P<steps>(?:[~^][0-9]{0,4})*)")
_STEP = re.compile(r"([~^])([0-9]*)")

_REFERENCE: Final = re.compile(r"refs/[^\0\s]+")


class RepositoryError(RenderError):
    """A Git repository cannot be opened, or a requested branch, tag or commit does not exist."""


def find_work_tree_root(path: Path) -> Path | None:
    """Return the root of the work tree that contains `path`, or None if there is none."""
    resolved = path.resolve()
    return next(
        (directory for directory in (resolved, *resolved.parents) if (directory / ".git").exists()), None
    )


def open_repository(path: Path) -> Repo:
    """Open the work tree or bare repository that contains `path`. Raises RepositoryError on failure."""
    from dulwich.errors import NotGitRepository
    from dulwich.repo import Repo, UnsupportedExtension, UnsupportedVersion

    try:
        return Repo.discover(path)
    except NotGitRepository:
        raise RepositoryError(f"`{path}` is not in a Git repository") from None
    except (UnsupportedExtension, UnsupportedVersion) as error:
        problem = f"the Git repository at `{path}` has an unsupported format: {error}"
        raise RepositoryError(problem) from None
    except (OSError, ValueError, KeyError) as error:
        raise RepositoryError(f"the Git repository at `{path}` cannot be opened: {error}") from None


def resolve_commit(repository: Repo, revision: str) -> Commit:
    """Resolve `HEAD`, a branch, a tag or a commit ID, with optional `~` and `^` suffixes.

    Raises:
        RepositoryError: The revision is invalid or does not exist.
    """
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
        # dulwich's errors for unknown names, ambiguous IDs and corrupt objects share no base class.
        raise RepositoryError(f"the repository has no commit `{revision}`") from error
    return commit


@contextmanager
def translate_object_errors(repository: Repo, path: str) -> Iterator[None]:
    """Convert dulwich's errors for missing or corrupt objects to a ReadError for `path`.

    A partial clone omits objects on purpose. There, a missing object raises a RenderError that tells the user
    how to download it.
    """
    from dulwich.errors import ChecksumMismatch, FileFormatException, NotTreeError

    try:
        yield
    except KeyError:
        if any(Path(repository.object_store.path, "pack").glob("*.promisor")):
            raise RenderError(
                f"`{printable(path)}` has not been downloaded, because the repository is a partial clone",
                "run `git fetch --refetch --no-filter`, or clone without `--filter`",
            ) from None
        raise ReadError(path, "refers to a missing Git object") from None
    except (
        ChecksumMismatch,
        FileFormatException,
        NotTreeError,
        ValueError,
        OSError,
        zlib.error,
        AssertionError,
    ):
        raise ReadError(path, "refers to a corrupt Git object") from None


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
    """Return whether the repository that contains `path` is bare. Raises RepositoryError if there is none."""
    return open_repository(path).bare


def resolve_commit_id(path: Path, revision: str) -> str:
    """Resolve a revision to a full commit ID. Raises RepositoryError if it does not exist."""
    return resolve_commit(open_repository(path), revision).id.decode("ascii")


def merge_base(path: Path, first: str, second: str) -> str:
    """Return the ID of the best common ancestor of two revisions.

    If there are several, the lowest ID is chosen so that the result is deterministic.

    Raises:
        RepositoryError: A revision does not exist, or there is no common ancestor.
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


def has_no_commits(path: Path) -> bool:
    """Return whether a repository is new, so that neither HEAD nor any branch points to a commit."""
    from dulwich.refs import Ref

    refs = open_repository(path).refs
    return refs.follow(Ref(b"HEAD"))[1] is None and not refs.as_dict()


def head_commit(repository: Path) -> str | None:
    """Return the commit ID of HEAD, or None if there is no commit or the ref storage is unsupported.

    This reads the ref files directly, which is much faster than importing dulwich.
    """
    try:
        directory = git_directory(repository)
        head = _read_line(directory / "HEAD")
        name = head.removeprefix("ref: ")
        if name == head:
            return head if is_object_id(head) else None
        return _resolve_ref(directory, name)
    except (OSError, ValueError):
        return None


def read_commit_ids(repository: Path, file: str) -> tuple[str, ...]:
    """Return the commit IDs in a file such as `MERGE_HEAD`, or an empty tuple if it is missing."""
    try:
        lines = (git_directory(repository) / file).read_text().split()
    except (OSError, ValueError):
        return ()
    return tuple(line for line in lines if is_object_id(line))


def git_directory(repository: Path) -> Path:
    """Return the Git directory of a work tree, linked work tree or bare repository."""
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
            return found if is_object_id(found) else None
    packed = common / "packed-refs"
    lines = packed.read_text().splitlines() if packed.is_file() else []
    found = next((line[: -len(name) - 1] for line in lines if line.endswith(f" {name}")), "")
    return found if is_object_id(found) else None


def _read_line(path: Path) -> str:
    return path.read_text().strip()
