"""A repository on this machine: a work tree, a linked one or a bare one, of which only objects are read.

The objects of a repository on this machine, each with a bound and held against its id.

dulwich finds refs and reads the indexes of packs. It would inflate whatever an object claims to be, so that
objects themselves are read by the bounded reader that kagent-render has for packs of servers.
"""

from __future__ import annotations

import mmap
import zlib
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
    expand_ref,
    format_of_id,
    is_object_id,
    parse_commit,
)
from kagent_render.git.pack import InflateBudget, inflate, read_entry, resolve_delta
from kagent_render.git.repository import RepositoryError, open_repository
from kagent_render.net import SizeLimits

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from dulwich.object_format import ObjectFormat as DulwichFormat
    from dulwich.pack import PackIndex
    from dulwich.repo import Repo


_MAX_TAG_DEPTH: Final = 8
"""How many tags of tags are followed."""

_MAX_COMMIT_BYTES: Final = 1 << 20

_MAX_HEADER_BYTES: Final = 64
_MAX_DELTA_DEPTH: Final = 4_095  # deltas upon deltas; Git writes no longer chains


class LocalRepository:
    """The repository at or above `path`, opened anew whenever the ref is asked for.

    Raises ValueError where `ref` can be none.
    """

    def __init__(self, path: Path, ref: str) -> None:
        self._path = path
        self._ref = ref
        self._names = expand_ref(ref)
        self._objects: LocalObjects | None = None

    @property
    def description(self) -> str:
        """The ref and the folder."""
        return f"`{self._ref}` of `{self._path}`"

    def tip(self) -> Commit:
        """The commit that the ref names now."""
        self.close()
        if not self._path.is_dir():  # a repository above a folder that is not there is another one
            raise RefError(f"there is no folder `{self._path}`")
        try:
            repository = open_repository(self._path)
        except RepositoryError as error:
            raise RefError(str(error)) from None
        with repository:
            self._objects = LocalObjects(repository)
            name = self._resolve_ref(repository)
        try:
            return self._peel(name)
        except (ObjectError, ValueError) as error:
            raise RefError(f"{self.description} names no commit that can be read: {error}") from None

    def ancestor(self, commit: str) -> Commit:
        """A commit of the history; in a shallow repository its parents may not be there."""
        return self._peel(commit)

    def tree(self, name: str) -> bytes:
        """The bytes of a tree."""
        try:
            return self._read(name, "tree", MAX_TREE_BYTES)
        except ValueError:
            raise ObjectError(f"the tree `{name}` is larger than {MAX_TREE_BYTES >> 20} MiB") from None

    def prefetch(self, blobs: Collection[str]) -> None:
        """Nothing: all are at hand."""

    def blob(self, name: str) -> bytes:
        """The bytes of a blob."""
        return self._read(name, "blob", MAX_BLOB_BYTES)

    def close(self) -> None:
        """Let go of the repository's files."""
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

    def _peel(self, name: str) -> Commit:
        """The commit of that name, or the one that a tag leads to."""
        for _ in range(_MAX_TAG_DEPTH):
            kind, data = self._open_objects.read(name, _MAX_COMMIT_BYTES)
            if kind == "commit":
                return parse_commit(name, data)
            if kind != "tag":
                break
            name = data.partition(b"\n")[0].removeprefix(b"object ").decode("ascii", errors="replace")
        raise ObjectError(f"`{name}` is no commit")

    def _read(self, name: str, kind: str, limit: int) -> bytes:
        found, data = self._open_objects.read(name, limit)
        if found != kind:
            raise ObjectError(f"the {found} `{name}` stands in the place of a {kind}")
        return data

    @property
    def _open_objects(self) -> LocalObjects:
        if self._objects is None:
            raise RefError(f"{self.description} has not been read yet")
        return self._objects


class LocalObjects:
    """Loose and packed objects, those of alternates too, as they were when the repository was opened."""

    def __init__(self, repository: Repo) -> None:
        store = repository.object_store
        directories = [store.path, *(getattr(other, "path", None) for other in store.alternates)]
        self._directories = [Path(directory) for directory in directories if directory is not None]
        self._format = repository.object_format
        self._packs: list[_PackFile] | None = None

    def read(self, object_id: str, limit: int) -> tuple[str, bytes]:
        """The kind and the bytes of an object; raises ObjectError, and ValueError beyond `limit` bytes."""
        if not is_object_id(object_id):
            raise ObjectError(f"`{object_id[:80]}` is no id of an object")
        found = self._read_loose(object_id, limit) or self._read_packed(object_id, limit)
        if found is None:
            raise ObjectError(f"the repository lacks the object `{object_id}`")
        kind, data = found
        if format_of_id(object_id).object_id(kind, data) != object_id:
            raise _corrupt_error(object_id)
        return kind, data

    def close(self) -> None:
        """Let go of the packs."""
        for pack in self._packs or ():
            pack.close()
        self._packs = None

    def _read_loose(self, object_id: str, limit: int) -> tuple[str, bytes] | None:
        for directory in self._directories:
            with suppress(FileNotFoundError, NotADirectoryError):
                try:
                    with (directory / object_id[:2] / object_id[2:]).open("rb") as file:
                        packed = file.read(2 * limit + _MAX_HEADER_BYTES)
                except PermissionError:
                    raise ObjectError(f"the object `{object_id}` may not be read") from None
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
        """An object out of its base and the deltas upon it."""
        deltas: list[bytes] = []
        for _ in range(_MAX_DELTA_DEPTH):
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
        """Every pack that can be opened; one that cannot has none of the objects."""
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
        """Where an object is; None where it is not in the pack."""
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
    """What an object may take: its base may be larger than itself, and every delta makes another object."""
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
    return ObjectError(f"the object `{object_id}` is damaged")
