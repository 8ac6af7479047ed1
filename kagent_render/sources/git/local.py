"""Read the commits and files of a branch or tag in a local repository."""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path
from typing import Final

from kagent_render.sources.git.errors import ObjectError, RefError
from kagent_render.sources.git.objects import (
    MAX_BLOB_BYTES,
    MAX_TREE_BYTES,
    Commit,
    blob_too_large_error,
    compute_object_id,
    expand_ref,
    hash_name,
    parse_commit,
)
from kagent_render.sources.git.repository import RepositoryError, open_repository

_KINDS: Final = {1: "commit", 2: "tree", 3: "blob", 4: "tag"}


class Objects:
    """The refs and objects of the repository containing `path`. Raises RepositoryError if there is none."""

    def __init__(self, path: Path) -> None:
        self._repository = open_repository(path)

    def __contains__(self, object_id: str) -> bool:
        from dulwich.objects import ObjectID

        return ObjectID(object_id.encode()) in self._repository.object_store

    def resolve(self, name: str) -> str | None:
        """Return the object ID that a full ref name points to, or None."""
        from dulwich.refs import Ref, SymrefLoop

        try:
            return self._repository.refs[Ref(name.encode())].decode(errors="replace")
        except (KeyError, ValueError, OSError, SymrefLoop):
            return None

    def read(self, object_id: str, *kinds: str) -> tuple[str, bytes]:
        """Return an object's type and content. Raises ObjectError unless it is intact and one of `kinds`."""
        from dulwich.objects import ObjectID

        try:
            number, data = self._repository.object_store.get_raw(ObjectID(object_id.encode()))
        except KeyError:
            raise ObjectError(f"the object `{object_id}` is missing from the repository") from None
        except Exception:  # dulwich's errors for damaged files share no base class
            raise ObjectError(f"the object `{object_id}` is corrupt") from None
        kind = _KINDS[number]
        if compute_object_id(kind, data, hash_name(object_id)) != object_id:
            raise ObjectError(f"the object `{object_id}` is corrupt")
        if kind not in kinds:
            raise ObjectError(f"the object `{object_id}` is a {kind}, not a {kinds[0]}")
        return kind, data

    def tree(self, object_id: str) -> bytes:
        """Return the raw content of a tree. Raises ObjectError if it is unreadable or too large to parse."""
        data = self.read(object_id, "tree")[1]
        if len(data) > MAX_TREE_BYTES:
            raise ObjectError(f"the tree `{object_id}` is larger than {MAX_TREE_BYTES >> 20} MiB")
        return data

    def close(self) -> None:
        """Close the repository's pack files."""
        self._repository.close()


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
            self._opened = Objects(self.path)
        except RepositoryError as error:
            raise RefError(str(error)) from None
        object_id = next(filter(None, map(self._opened.resolve, self._names)), None)
        if object_id is None:
            raise RefError(f"{self.description} does not exist")
        try:
            return self._peel(object_id)
        except ObjectError as error:
            raise RefError(f"{self.description} does not point to a readable commit: {error}") from None

    def ancestor(self, commit: str) -> Commit:
        """Read an earlier commit by ID. Raises ObjectError if it is missing, as in a shallow clone."""
        return self._peel(commit)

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

    def _peel(self, object_id: str) -> Commit:
        """Follow annotated tags until a commit is reached."""
        while True:
            kind, data = self._objects.read(object_id, "commit", "tag")
            if kind == "commit":
                return parse_commit(object_id, data)
            object_id = data.partition(b"\n")[0].removeprefix(b"object ").decode(errors="replace")[:64]

    @property
    def _objects(self) -> Objects:
        if self._opened is None:
            raise RefError(f"{self.description} has not been read yet")
        return self._opened
