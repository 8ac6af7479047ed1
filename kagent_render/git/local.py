"""Read the commits and files of a branch or tag in a local repository, within size limits.

dulwich resolves refs and reads pack indexes. Objects are decompressed by `kagent_render.git.pack`, because
dulwich does not limit their size. Every object is verified against its ID.
"""

from __future__ import annotations

import mmap
import os
import zlib
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kagent_render.diagnostics.reasons import Reason
from kagent_render.git.errors import GitFetchError, ObjectError, RefError
from kagent_render.git.objects import (
    MAX_BLOB_BYTES,
    MAX_TREE_BYTES,
    Commit,
    blob_too_large_error,
    check_object_kind,
    expand_ref,
    format_of_id,
    is_object_id,
    parse_commit,
    tree_too_large_error,
)
from kagent_render.git.pack import MAX_DELTA_DEPTH, InflateBudget, inflate, read_entry, resolve_delta
from kagent_render.git.repository import RepositoryError, open_repository
from kagent_render.net import SizeLimits

if TYPE_CHECKING:
    from dulwich.object_format import ObjectFormat as DulwichFormat
    from dulwich.pack import PackIndex
    from dulwich.repo import Repo


_MAX_TAG_DEPTH: Final = 8
_MAX_COMMIT_BYTES: Final = 1 << 20
_MAX_HEADER_BYTES: Final = 64


class LocalRepository:
    """A `Repository` for the work tree or bare repository that contains `path`.

    Raises:
        ValueError: `ref` is not a valid ref name.
    """

    def __init__(self, path: Path, ref: str) -> None:
        self._path = path
        self._ref = ref
        self._names = expand_ref(ref)
        self._objects: LocalObjects | None = None

    @property
    def description(self) -> str:
        """The ref and repository path, for use in messages."""
        return f"`{self._ref}` of `{self._path}`"

    def tip(self) -> Commit:
        """Reopen the repository and return the commit that the ref points to."""
        self.close()
        if not self._path.is_dir():  # otherwise a repository in a parent directory could be opened
            raise RefError(f"the directory `{self._path}` does not exist")
        try:
            repository = open_repository(self._path)
        except RepositoryError as error:
            raise RefError(str(error)) from None
        with repository:
            self._objects = LocalObjects(repository)
            object_id = self._resolve_ref(repository)
        try:
            return self._peel(object_id)
        except (ObjectError, ValueError) as error:
            raise RefError(f"{self.description} does not point to a readable commit: {error}") from None

    def ancestor(self, commit: str) -> Commit:
        """Read an earlier commit by ID. Raises ObjectError if it is missing, as in a shallow clone."""
        return self._peel(commit)

    def tree(self, object_id: str) -> bytes:
        """Return the raw content of a tree."""
        try:
            return self._read(object_id, "tree", MAX_TREE_BYTES)
        except ValueError:
            raise tree_too_large_error(object_id) from None

    def prefetch(self, blobs: Collection[str]) -> None:
        """Do nothing, because a local repository has no blobs to download before they are read."""

    def blob(self, object_id: str) -> bytes:
        """Return the content of a blob."""
        return self._read(object_id, "blob", MAX_BLOB_BYTES)

    def close(self) -> None:
        """Close the repository's pack files."""
        if self._objects is not None:
            self._objects.close()
            self._objects = None

    def _resolve_ref(self, repository: Repo) -> str:
        from dulwich.refs import Ref

        for name in self._names:
            try:
                found = repository.refs.follow(Ref(name.encode()))[1]
            except (KeyError, ValueError, OSError):
                continue
            if found is not None:
                return found.decode("ascii", errors="replace")
        raise RefError(f"{self.description} does not exist")

    def _peel(self, object_id: str) -> Commit:
        """Follow annotated tags until a commit is reached."""
        for _ in range(_MAX_TAG_DEPTH):
            kind, data = self._open_objects.read(object_id, _MAX_COMMIT_BYTES)
            if kind == "commit":
                return parse_commit(object_id, data)
            if kind != "tag":
                break
            object_id = data.partition(b"\n")[0].removeprefix(b"object ").decode("ascii", errors="replace")
        raise ObjectError(f"`{object_id}` is not a commit")

    def _read(self, object_id: str, kind: str, limit: int) -> bytes:
        found, data = self._open_objects.read(object_id, limit)
        check_object_kind(object_id, found, kind)
        return data

    @property
    def _open_objects(self) -> LocalObjects:
        if self._objects is None:
            raise RefError(f"{self.description} has not been read yet")
        return self._objects


class LocalObjects:
    """Reads objects from a local Git repository and from those it borrows objects from (its alternates)."""

    def __init__(self, repository: Repo) -> None:
        store = repository.object_store
        directories = [store.path, *(getattr(other, "path", None) for other in store.alternates)]
        self._directories = [Path(directory) for directory in directories if directory is not None]
        self._format = repository.object_format
        self._packs: list[_PackFile] | None = None

    def read(self, object_id: str, limit: int) -> tuple[str, bytes]:
        """Return an object's type and content.

        Raises:
            ObjectError: The object is missing or corrupt.
            ValueError: The object is larger than `limit` bytes.
        """
        if not is_object_id(object_id):
            raise ObjectError(f"`{object_id[:80]}` is not a valid object ID")
        found = self._read_loose(object_id, limit) or self._read_packed(object_id, limit)
        if found is None:
            raise ObjectError(f"the object `{object_id}` is missing from the repository")
        kind, data = found
        if format_of_id(object_id).object_id(kind, data) != object_id:
            raise _corrupt_error(object_id)
        return kind, data

    def close(self) -> None:
        """Close all open pack files."""
        for pack in self._packs or ():
            pack.close()
        self._packs = None

    def _read_loose(self, object_id: str, limit: int) -> tuple[str, bytes] | None:
        for directory in self._directories:
            with suppress(FileNotFoundError, NotADirectoryError):
                try:
                    with open(f"{directory}/{object_id[:2]}/{object_id[2:]}", "rb") as file:
                        # `read` allocates as many bytes as it is asked for, even if the file is small.
                        size = os.fstat(file.fileno()).st_size
                        packed = file.read(min(size, 2 * limit + _MAX_HEADER_BYTES))
                except PermissionError:
                    raise ObjectError(f"cannot read the object `{object_id}`: permission denied") from None
                return _inflate_loose(object_id, packed, limit)
        return None

    def _read_packed(self, object_id: str, limit: int) -> tuple[str, bytes] | None:
        for pack in self._get_packs():
            offset = pack.offset(object_id)
            if offset is None:
                continue
            try:
                kind, data = self._resolve_deltas(pack, offset, _inflate_budget(limit))
            except GitFetchError as error:
                if error.reason is Reason.ARTIFACT_TOO_LARGE:
                    raise blob_too_large_error(object_id) from None
                raise _corrupt_error(object_id) from None
            except (IndexError, ValueError, OSError):
                raise _corrupt_error(object_id) from None
            if len(data) > limit:
                raise blob_too_large_error(object_id)
            return kind, data
        return None

    def _resolve_deltas(self, pack: _PackFile, offset: int, budget: InflateBudget) -> tuple[str, bytes]:
        """Rebuild a packed Git object that is stored as a chain of deltas against other objects.

        Raises IndexError if the chain is invalid.
        """
        deltas: list[bytes] = []
        for _ in range(MAX_DELTA_DEPTH):
            entry = read_entry(pack.data, offset, format_of_id("0" * 2 * pack.id_size))
            data, _ = inflate(pack.data, entry.data_offset, entry.size, budget)
            if entry.base is None:
                for delta in reversed(deltas):
                    data = resolve_delta(delta, data, budget)
                return entry.kind, data
            deltas.append(data)
            base = entry.base if isinstance(entry.base, int) else pack.offset(entry.base)
            if base is None or (isinstance(entry.base, int) and not 0 < base < offset):
                break
            offset = base
        raise IndexError

    def _get_packs(self) -> list[_PackFile]:
        if self._packs is None:
            self._packs = list(self._open_packs())
        return self._packs

    def _open_packs(self) -> Iterator[_PackFile]:
        """Open all packs, skipping unreadable ones."""
        for directory in self._directories:
            for index in sorted((directory / "pack").glob("*.idx")):
                pack = _open_pack(index, self._format)
                if pack is not None:
                    yield pack


@dataclass(frozen=True, slots=True)
class _PackFile:
    index: PackIndex
    data: memoryview
    mapped: mmap.mmap
    id_size: int

    def offset(self, object_id: str) -> int | None:
        """Return the object's offset, or None if it is not in this pack."""
        try:
            return int(self.index.object_offset(bytes.fromhex(object_id)))  # type: ignore[arg-type]
        except (KeyError, ValueError, IndexError, AssertionError):
            return None

    def close(self) -> None:
        self.data.release()
        self.mapped.close()
        self.index.close()


def _open_pack(path: Path, object_format: DulwichFormat) -> _PackFile | None:
    from dulwich.pack import load_pack_index

    try:
        with path.with_suffix(".pack").open("rb") as file:
            mapped = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)
        index = load_pack_index(path, object_format)
    except (OSError, ValueError, KeyError, IndexError, AssertionError):
        return None
    return _PackFile(index, memoryview(mapped), mapped, object_format.oid_length)


def _inflate_budget(limit: int) -> InflateBudget:
    """Return the decompression limits for reading a Git object of up to `limit` bytes.

    The limits are several times `limit`, because Git may store a small object as a delta against larger
    objects, which must be decompressed first.
    """
    return InflateBudget(SizeLimits(content=4 * limit, archive=16 * limit))


def _inflate_loose(object_id: str, packed: bytes, limit: int) -> tuple[str, bytes]:
    inflater = zlib.decompressobj()
    try:
        data = inflater.decompress(packed, limit + _MAX_HEADER_BYTES)
    except zlib.error:
        raise _corrupt_error(object_id) from None
    head, zero, content = data.partition(b"\0")
    kind, _, size = head.decode("ascii", errors="replace").partition(" ")
    if not zero or not size.isascii() or not size.isdigit():
        raise _corrupt_error(object_id)
    if int(size[:20]) > limit:
        raise blob_too_large_error(object_id)
    return kind, content


def _corrupt_error(object_id: str) -> ObjectError:
    return ObjectError(f"the object `{object_id}` is corrupt")
