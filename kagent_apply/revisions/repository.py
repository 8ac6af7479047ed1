"""Read the commits and files of the branch or tag that the server follows.

kagent-apply serves committed locks, so it reads Git's objects and never the working tree. `LocalRepository`
and `remote.py` both implement `Repository`, so their callers can follow a branch without knowing where it is.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Final, Protocol

from kagent_render.sources.git.command import GitCommandError, GitRunner
from kagent_render.sources.git.errors import ObjectError, RefError
from kagent_render.sources.git.local import Objects, open_objects
from kagent_render.sources.git.objects import (
    Commit,
    expand_ref,
    parse_commit,
)
from kagent_render.sources.git.repository import RepositoryError, find_git_directory

MAX_BLOB_BYTES: Final = 8 << 20
"""Maximum file size. It must allow for an ActorTemplate with 4 MiB of environment variables."""


class Repository(Protocol):
    """Read access to one ref of a repository. Not thread-safe."""

    description: str
    """The ref and repository location, for use in messages."""

    def tip(self) -> Commit:
        """Return the commit that the ref points to now. Raises RefError if it cannot be read."""
        ...

    def tree(self, object_id: str) -> bytes:
        """Return the raw content of a tree. Raises ObjectError if it cannot be read."""
        ...

    def prefetch(self, blobs: Collection[str]) -> None:
        """Download blobs in bulk before they are read. Raises RefError if the download fails."""
        ...

    def blob(self, object_id: str) -> bytes:
        """Return the content of a Git blob. The caller must first pass the blob's ID to `prefetch`.

        Raises:
            ObjectError: The blob is missing or corrupt.
            RefError: The repository is inaccessible.
            ValueError: The blob is larger than `MAX_BLOB_BYTES`.
        """
        ...


def blob_too_large_error(object_id: str) -> ValueError:
    """Create the error for a blob that exceeds `MAX_BLOB_BYTES`."""
    return ValueError(f"the file `{object_id}` is larger than {MAX_BLOB_BYTES >> 20} MiB")


class LocalRepository:
    """A `Repository` for the work tree or bare repository that contains `path`. Call `tip` first.

    Raises:
        ValueError: `ref` is not a valid ref name.
    """

    def __init__(self, path: Path, ref: str) -> None:
        self.description = f"`{ref}` of `{path}`"
        self.path = path
        self._names = expand_ref(ref)
        self._opened: Objects | None = None

    def tip(self) -> Commit:
        """Reopen the repository and return the commit that the ref points to."""
        self.close()
        if not self.path.is_dir():  # otherwise a repository in a parent directory could be opened
            raise RefError(f"the directory `{self.path}` does not exist")
        try:
            object_id = self._resolve(find_git_directory(self.path))
            self._opened = open_objects(self.path, object_id)
        except RepositoryError as error:
            raise RefError(str(error)) from None
        try:
            return self._peel(object_id)
        except ObjectError as error:
            raise RefError(f"{self.description} does not point to a readable commit: {error}") from None

    def tree(self, object_id: str) -> bytes:
        """Return the raw content of a tree."""
        return self._objects.tree(object_id)

    def prefetch(self, blobs: Collection[str]) -> None:
        """Do nothing, because a local repository has no blobs to download before they are read."""

    def blob(self, object_id: str) -> bytes:
        """Return the content of a blob."""
        data = self._objects.read(object_id, "blob")[1]
        if len(data) > MAX_BLOB_BYTES:
            raise blob_too_large_error(object_id)
        return data

    def close(self) -> None:
        """Close the repository's pack files."""
        if self._opened is not None:
            self._opened.close()
            self._opened = None

    def _resolve(self, git_directory: Path) -> str:
        """Return the ID of the commit or annotated tag that the ref points to, or raise RefError."""
        try:
            object_id = _resolve_first(git_directory, self._names)
        except GitCommandError as error:
            cause = "; ".join([error.message, *error.lines])
            raise RefError(f"{self.description} cannot be read: {cause}") from None
        if object_id is None:
            raise RefError(f"{self.description} does not exist")
        return object_id

    def _peel(self, object_id: str) -> Commit:
        """Follow annotated tags until a commit is reached."""
        while True:
            kind, data = self._objects.read(object_id, "commit", "tag")
            if kind == "commit":
                return parse_commit(object_id, data)
            # The first line of an annotated tag is `object ID`.
            object_id = data.partition(b"\n")[0].removeprefix(b"object ").decode(errors="replace")[:64]

    @property
    def _objects(self) -> Objects:
        if self._opened is None:
            raise RefError(f"{self.description} has not been read yet")
        return self._opened


def _resolve_first(git_directory: Path, names: Sequence[str]) -> str | None:
    """Return the object ID of the first ref in `names` that exists, or None.

    Git resolves the refs, because dulwich misreads the reftable format, and can return another commit.

    Raises:
        GitCommandError: Git cannot read the repository, or a ref exists but is damaged.
    """
    # With GIT_DIR, Git also reads a volume that another user owns. That is safe, because these commands run
    # no configured program unless they fetch a missing object, and we allow no protocol for that.
    git = GitRunner(git_directory, {"GIT_DIR": ".", "GIT_ALLOW_PROTOCOL": "", "GIT_NO_LAZY_FETCH": "1"})
    for name in names:
        # Unlike `rev-parse`, this takes the name literally, and never finds the tag `refs/heads/main`.
        found = git.run("show-ref", "--verify", "--hash", name, accept=None)
        if found.status == 0:
            return found.text
        # A damaged branch must not fall back to a tag of the same name. Both commands exit with 1 only if
        # the ref is absent. HEAD is a symbolic ref to nothing until the first commit, which is no damage.
        failure = f"Git cannot resolve `{name}`"
        git.run("show-ref", "--verify", "--quiet", name, accept=(1,), failure=failure)
        if name != "HEAD":
            git.run("symbolic-ref", "--quiet", name, accept=(1,), failure=failure)
    return None
