"""Read untrusted Git pack files within memory and CPU limits.

Every object ID is computed from the object's content. See gitformat-pack(5) for the format.
"""

from __future__ import annotations

import zlib
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from kagent_render.git.errors import malformed_error, mismatch_error, too_large_error
from kagent_render.git.objects import ObjectFormat
from kagent_render.net import SizeLimits

_CHUNK_BYTES: Final = 1 << 16
_ZLIB_OVERHEAD_BYTES: Final = 128  # zlib's overhead for a small, incompressible object
_MAX_EXPANSION_FACTOR: Final = 8  # total decompressed size, as a multiple of the download limit
_OBJECT_COST_BYTES: Final = 1_024  # charged per object, so that empty objects also use up the budget

KINDS: Final = {1: "commit", 2: "tree", 3: "blob", 4: "tag"}
_HEADER_BYTES: Final = 12
_MAGIC: Final = b"PACK"
_VERSIONS: Final = (2, 3)
_MAX_OBJECTS: Final = 200_000
_OFFSET_DELTA: Final = 6
_REF_DELTA: Final = 7
_MAX_VARINT_BYTES: Final = 10

_MAX_CACHE_BYTES: Final = 32 << 20  # decompressed objects kept in memory
MAX_DELTA_DEPTH: Final = 4_095  # the longest delta chain that Git writes


class InflateBudget:
    """Limits the decompressed size of each object and of all objects together."""

    def __init__(self, limits: SizeLimits) -> None:
        self._max_object_bytes = limits.content
        self._remaining = _MAX_EXPANSION_FACTOR * limits.archive

    def count(self, size: int) -> None:
        """Add an object's `size` to the total of decompressed bytes, before the object is decompressed.

        Raises GitFetchError if the object or the total exceeds its size limit.
        """
        if size > self._max_object_bytes:
            raise too_large_error(f"a Git object is larger than {self._max_object_bytes >> 20:,} MiB")
        self._remaining -= size + _OBJECT_COST_BYTES
        if self._remaining < 0:
            raise too_large_error("the decompressed objects exceed the size limit")


def inflate(data: memoryview, offset: int, size: int, budget: InflateBudget) -> tuple[bytes, int]:
    """Decompress exactly `size` bytes at `offset`. Return the data and the offset after the zlib stream."""
    budget.count(size)
    inflater = zlib.decompressobj()
    output = bytearray()
    while not inflater.eof:
        piece = data[offset : offset + min(_CHUNK_BYTES, size + _ZLIB_OVERHEAD_BYTES)]
        try:
            # Request one extra byte to detect an object that is larger than declared.
            output += inflater.decompress(piece, size - len(output) + 1)
        except zlib.error:
            raise malformed_error("an object with corrupt compressed data") from None
        if len(output) > size or not piece:
            break
        offset += len(piece) - len(inflater.unconsumed_tail) - len(inflater.unused_data)
    if not inflater.eof or len(output) != size:
        raise malformed_error("an object that does not match its declared size")
    return bytes(output), offset


def resolve_delta(delta: bytes, base: bytes, budget: InflateBudget) -> bytes:
    """Apply a delta to its base object and return the result."""
    from dulwich.errors import ApplyDeltaError
    from dulwich.pack import apply_delta

    # dulwich allocates the declared result size before validating the delta, so check it first.
    budget.count(_delta_result_size(delta))
    try:
        return b"".join(apply_delta(base, delta))
    except (ApplyDeltaError, AssertionError, IndexError, ValueError):
        raise malformed_error("a delta that does not apply to its base") from None


def _delta_result_size(delta: bytes) -> int:
    """Return the size of the object that a Git delta produces, as declared in the delta's header."""
    offset = 0
    while offset < len(delta) and delta[offset] & 0x80:
        offset += 1
    size = shift = 0
    for byte in delta[offset + 1 : offset + 11]:
        size |= (byte & 0x7F) << shift
        shift += 7
        if not byte & 0x80:
            return size
    raise malformed_error("a delta without a size")


@dataclass(frozen=True, slots=True)
class PackEntry:
    """The header of one object or delta in a pack.

    Attributes:
        offset: Position of the header in the pack.
        kind: Object type, or an empty string for a delta.
        size: Declared decompressed size, in bytes.
        data_offset: Position of the zlib stream.
        base: Offset or object ID of a delta's base, or None for a full object.
    """

    offset: int
    kind: str
    size: int
    data_offset: int
    base: int | str | None


def count_entries(pack: memoryview, object_format: ObjectFormat) -> int:
    """Verify a pack's header and checksum, and return its number of entries."""
    header, end = bytes(pack[:_HEADER_BYTES]), len(pack) - object_format.size
    version = int.from_bytes(header[4:8], "big")
    if header[:4] != _MAGIC or end < _HEADER_BYTES or version not in _VERSIONS:
        raise malformed_error("an invalid or unsupported pack header")
    got, expected = object_format.hash(pack[:end]).hexdigest(), bytes(pack[end:]).hex()
    if got != expected:
        raise mismatch_error("the pack checksum does not match", expected, got)
    count = int.from_bytes(header[8:], "big")
    if count > _MAX_OBJECTS:
        raise too_large_error(f"the pack contains more than {_MAX_OBJECTS:,} objects")
    return count


def read_entry(pack: memoryview, offset: int, object_format: ObjectFormat) -> PackEntry:
    """Parse the entry header at `offset`."""
    try:
        first, position = pack[offset], offset + 1
        size, shift = first & 0x0F, 4
        while pack[position - 1] & 0x80:
            size |= (pack[position] & 0x7F) << shift
            shift += 7
            position += 1
            _check_varint_length(position - offset)
        type_code = first >> 4 & 0x07
        if type_code in KINDS:
            return PackEntry(offset, KINDS[type_code], size, position, None)
        if type_code == _OFFSET_DELTA:
            distance, position = _read_base_distance(pack, position)
            return PackEntry(offset, "", size, position, offset - distance)
        if type_code == _REF_DELTA:
            end = position + object_format.size
            return PackEntry(offset, "", size, end, bytes(pack[position:end]).hex())
    except IndexError:
        pass
    raise malformed_error("a pack with a malformed entry")


def _read_base_distance(pack: memoryview, offset: int) -> tuple[int, int]:
    """Decode how many bytes before a delta its base object starts in the pack.

    Return that distance and the offset of the next unread byte.
    """
    start, distance = offset, pack[offset] & 0x7F
    while pack[offset] & 0x80:
        offset += 1
        distance = (distance + 1) << 7 | pack[offset] & 0x7F
        _check_varint_length(offset - start)
    return distance, offset + 1


def _check_varint_length(length: int) -> None:
    if length > _MAX_VARINT_BYTES:
        raise malformed_error("a pack with a malformed entry")


@dataclass(frozen=True, slots=True)
class _IndexedObject:
    """An object's location in the pack and, for a delta, its base and chain depth."""

    id: str
    kind: str
    entry: PackEntry
    base: _IndexedObject | None
    depth: int


@dataclass(frozen=True, slots=True)
class GitObject:
    """A Git object whose ID was computed from `data`."""

    id: str
    kind: str
    data: bytes


class Pack:
    """An in-memory pack, indexed by object ID.

    Only recently decompressed objects are cached. Others are decompressed again on each read.

    Raises:
        GitFetchError: The pack is malformed or exceeds a limit.
    """

    def __init__(self, data: bytes | bytearray, object_format: ObjectFormat, budget: InflateBudget) -> None:
        self._data = memoryview(data)
        self._format = object_format
        self._budget = budget
        self._cache: dict[int, bytes] = {}
        self._cache_bytes = 0
        self._index: dict[str, _IndexedObject] = {}
        self._build_index()

    def __contains__(self, object_id: str) -> bool:
        return object_id in self._index

    def __iter__(self) -> Iterator[tuple[str, str]]:
        """Yield the ID and type of each object."""
        return ((found.id, found.kind) for found in self._index.values())

    def read(self, object_id: str) -> GitObject:
        """Return an object. Raises KeyError if it is not in the pack."""
        found = self._index[object_id]
        return GitObject(object_id, found.kind, self._read_content(found))

    def _build_index(self) -> None:
        """Compute the ID of every object in the pack, so that objects can be looked up by ID.

        Objects stored whole come first, because a delta can be applied only after its base object is found.
        """
        waiting: dict[int | str, list[PackEntry]] = defaultdict(list)
        ready = []
        for entry, data in self._iter_entries():
            if entry.base is None:
                ready.append(self._index_object(entry, data, None))
            else:
                waiting[entry.base].append(entry)
        while ready:
            base = ready.pop()
            deltas = (*waiting.pop(base.entry.offset, ()), *waiting.pop(base.id, ()))
            ready.extend(
                self._index_object(entry, self._apply_delta(entry, self._read_content(base)), base)
                for entry in deltas
            )
        if waiting:
            raise malformed_error("deltas with a missing or circular base")

    def _iter_entries(self) -> Iterator[tuple[PackEntry, bytes]]:
        """Yield each entry with its decompressed data."""
        offset, end = _HEADER_BYTES, len(self._data) - self._format.size
        for _ in range(count_entries(self._data, self._format)):
            entry = read_entry(self._data[:end], offset, self._format)
            data, offset = inflate(self._data[:end], entry.data_offset, entry.size, self._budget)
            yield entry, data
        if offset != end:
            raise malformed_error("a pack with trailing data")

    def _index_object(self, entry: PackEntry, data: bytes, base: _IndexedObject | None) -> _IndexedObject:
        kind = base.kind if base else entry.kind
        object_id = self._format.object_id(kind, data)
        indexed = _IndexedObject(object_id, kind, entry, base, base.depth + 1 if base else 0)
        if indexed.depth > MAX_DELTA_DEPTH:
            raise malformed_error(f"a chain of more than {MAX_DELTA_DEPTH:,} deltas")
        self._cache_content(entry.offset, data)
        self._index.setdefault(object_id, indexed)
        return indexed

    def _read_content(self, found: _IndexedObject) -> bytes:
        deltas = []
        current: _IndexedObject = found
        while current.entry.offset not in self._cache and current.base is not None:
            deltas.append(current.entry)
            current = current.base
        data = self._cache.get(current.entry.offset)
        if data is None:
            data = self._inflate(current.entry)
        for entry in reversed(deltas):
            data = self._apply_delta(entry, data)
        return data

    def _apply_delta(self, entry: PackEntry, base: bytes) -> bytes:
        return resolve_delta(self._inflate(entry), base, self._budget)

    def _inflate(self, entry: PackEntry) -> bytes:
        return inflate(self._data, entry.data_offset, entry.size, self._budget)[0]

    def _cache_content(self, offset: int, data: bytes) -> None:
        """Cache an object, because the next delta is likely to use it as its base."""
        self._cache[offset] = data
        self._cache_bytes += len(data)
        while self._cache_bytes > _MAX_CACHE_BYTES:
            self._cache_bytes -= len(self._cache.pop(next(iter(self._cache))))
