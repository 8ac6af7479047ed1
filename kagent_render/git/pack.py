"""Bounded work on a pack: inflating its objects and applying its deltas.

The entries of a pack file: where each begins, what it is, and what a delta is based on.

The objects of one pack by their ids, which are computed here and never taken from anybody.
"""

from __future__ import annotations

import zlib
from collections import defaultdict
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from kagent_render.git.errors import malformed_error, mismatch_error, too_large_error

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kagent_render.git.objects import ObjectFormat
    from kagent_render.net import SizeLimits


_CHUNK_BYTES: Final = 1 << 16
_ZLIB_OVERHEAD_BYTES: Final = (
    128  # what zlib may add to data that it cannot compress, for all but large objects
)
_MAX_EXPANSION_FACTOR: Final = 8  # how often what may be downloaded may be expanded to
_OBJECT_COST_BYTES: Final = (
    1_024  # what one step counts for, so that steps without any output are bounded too
)

KINDS: Final = {1: "commit", 2: "tree", 3: "blob", 4: "tag"}
_HEADER_BYTES: Final = 12
_MAGIC: Final = b"PACK"
_VERSIONS: Final = (2, 3)
_MAX_OBJECTS: Final = 200_000
_OFFSET_DELTA: Final = 6
_REF_DELTA: Final = 7
_MAX_VARINT_BYTES: Final = 10

_MAX_CACHE_BYTES: Final = 32 << 20  # bytes of objects that are kept rather than expanded again
MAX_DELTA_DEPTH: Final = 4_095  # deltas upon deltas; Git writes no longer chains


class InflateBudget:
    """Counts the bytes that come out of the packs of one commit, and bounds each object and all together."""

    def __init__(self, limits: SizeLimits) -> None:
        self._max_object_bytes = limits.content
        self._remaining = _MAX_EXPANSION_FACTOR * limits.archive

    def count(self, size: int) -> None:
        """Count one object of a declared size, before any of it is there."""
        if size > self._max_object_bytes:
            raise too_large_error(
                f"an object of the repository is larger than {self._max_object_bytes >> 20:,} MiB"
            )
        self._remaining -= size + _OBJECT_COST_BYTES
        if self._remaining < 0:
            raise too_large_error("the objects that came expand beyond what is read")


def inflate(data: memoryview, offset: int, size: int, budget: InflateBudget) -> tuple[bytes, int]:
    """The `size` bytes of the zlib stream at an offset, and where it ends."""
    budget.count(size)
    inflater = zlib.decompressobj()
    output = bytearray()
    while not inflater.eof:
        piece = data[offset : offset + min(_CHUNK_BYTES, size + _ZLIB_OVERHEAD_BYTES)]
        try:
            # One byte more than is declared shows that there are more.
            output += inflater.decompress(piece, size - len(output) + 1)
        except zlib.error:
            raise malformed_error("an object whose compressed data is damaged") from None
        if len(output) > size or not piece:
            break
        offset += len(piece) - len(inflater.unconsumed_tail) - len(inflater.unused_data)
    if not inflater.eof or len(output) != size:
        raise malformed_error("an object whose size is not the declared one")
    return bytes(output), offset


def resolve_delta(delta: bytes, base: bytes, budget: InflateBudget) -> bytes:
    """What a delta makes of its base."""
    from dulwich.errors import ApplyDeltaError
    from dulwich.pack import apply_delta

    # dulwich allocates what the delta claims before it looks at the rest of it.
    budget.count(_delta_result_size(delta))
    try:
        return b"".join(apply_delta(base, delta))
    except (ApplyDeltaError, AssertionError, IndexError, ValueError):
        raise malformed_error("a delta that does not fit its base") from None


def _delta_result_size(delta: bytes) -> int:
    """The second of the two numbers that a delta starts with: 7 bits a byte, the least significant first."""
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
    """One object or delta: offset, `kind` of an object, declared size, where its zlib stream starts.

    A delta has a base: an entry by its offset, or an object by its id.
    """

    offset: int
    kind: str
    size: int
    data_offset: int
    base: int | str | None


def count_entries(pack: memoryview, object_format: ObjectFormat) -> int:
    """The number of entries in a pack whose header and checksum are right."""
    header, end = bytes(pack[:_HEADER_BYTES]), len(pack) - object_format.size
    version = int.from_bytes(header[4:8], "big")
    if header[:4] != _MAGIC or end < _HEADER_BYTES or version not in _VERSIONS:
        raise malformed_error("what is not a pack of a known version")
    got, expected = object_format.hash(pack[:end]).hexdigest(), bytes(pack[end:]).hex()
    if got != expected:
        raise mismatch_error("the checksum of the pack that came does not match", expected, got)
    count = int.from_bytes(header[8:], "big")
    if count > _MAX_OBJECTS:
        raise too_large_error(f"the pack that came holds more than {_MAX_OBJECTS:,} objects")
    return count


def read_entry(pack: memoryview, offset: int, object_format: ObjectFormat) -> PackEntry:
    """The entry at an offset."""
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
    """How far before a delta its base begins: 7 bits a byte, the most significant first, without gaps."""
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
    """An object of the pack: its id and kind, its entry, and the object that a delta is based on."""

    id: str
    kind: str
    entry: PackEntry
    base: _IndexedObject | None
    depth: int


@dataclass(frozen=True, slots=True)
class GitObject:
    """One object whose id was computed from these very bytes."""

    id: str
    kind: str
    data: bytes


class Pack:
    """The objects of one pack; raises GitFailure where anything in it is not what it should be.

    Contents that are not held in memory are expanded again when they are read.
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
        """Each object's id and kind."""
        return ((found.id, found.kind) for found in self._index.values())

    def read(self, object_id: str) -> GitObject:
        """One object that is in the pack."""
        found = self._index[object_id]
        return GitObject(object_id, found.kind, self._read_content(found))

    def _build_index(self) -> None:
        """Find the id of every object: first those that stand alone, then deltas from their bases upwards."""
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
            raise malformed_error("deltas whose base is missing, or that lead into each other")

    def _iter_entries(self) -> Iterator[tuple[PackEntry, bytes]]:
        """Every entry with its inflated data; nothing may follow the last one but the checksum."""
        offset, end = _HEADER_BYTES, len(self._data) - self._format.size
        for _ in range(count_entries(self._data, self._format)):
            entry = read_entry(self._data[:end], offset, self._format)
            data, offset = inflate(self._data[:end], entry.data_offset, entry.size, self._budget)
            yield entry, data
        if offset != end:
            raise malformed_error("a pack with something after its last object")

    def _index_object(self, entry: PackEntry, data: bytes, base: _IndexedObject | None) -> _IndexedObject:
        kind = base.kind if base else entry.kind
        object_id = self._format.object_id(kind, data)
        indexed = _IndexedObject(object_id, kind, entry, base, base.depth + 1 if base else 0)
        if indexed.depth > MAX_DELTA_DEPTH:
            raise malformed_error(f"more than {MAX_DELTA_DEPTH:,} deltas upon each other")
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
        """Keep what was expanded last, as the next delta is likely based on it."""
        self._cache[offset] = data
        self._cache_bytes += len(data)
        while self._cache_bytes > _MAX_CACHE_BYTES:
            self._cache_bytes -= len(self._cache.pop(next(iter(self._cache))))
