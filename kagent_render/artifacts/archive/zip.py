"""Read zip archives, as specified in PKWARE's APPNOTE.TXT.

A zip archive describes each file twice: in a local header and in the central directory. Tools differ in which
one they read. So that all tools see the same files, an archive is rejected if the descriptions disagree, or
if there are gaps or overlaps between entries.
"""

from __future__ import annotations

import stat
import struct
import zlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from kagent_render.artifacts.archive.tree import FileTree, SizeMeter, decode_name, parse_entry_path
from kagent_render.artifacts.errors import ArchiveError, Violation
from kagent_render.artifacts.package import Package, PackageFile
from kagent_render.net import SizeLimits

_START_MAGICS: Final = frozenset({b"PK\x03\x04", b"PK\x05\x06"})  # an entry, or the end of an empty archive
_LOCAL_HEADER: Final = struct.Struct("<4s5H3L2H")
_DESCRIPTOR_MAGIC: Final = b"PK\x07\x08"
_STORED: Final = 0
_DEFLATED: Final = 8
_ENCRYPTED: Final = 0x2041  # encrypted, strongly encrypted, masked headers
_DESCRIPTOR: Final = 0x0008

_END: Final = struct.Struct("<4s4H2LH")
_END64: Final = struct.Struct("<4sQ2H2L4Q")
_LOCATOR64: Final = struct.Struct("<4sLQL")
_CENTRAL_HEADER: Final = struct.Struct("<4s6H3L5H2L")
_END_MAGIC: Final = b"PK\x05\x06"
_MAX_COMMENT_BYTES: Final = 0xFFFF
MAX16: Final = 0xFFFF
MAX32: Final = 0xFFFFFFFF
_UNIX: Final = frozenset({3, 19})  # creator systems that store a Unix mode: Unix and macOS
_DOS_DIRECTORY: Final = 0x10

_ZIP64: Final = 0x0001
_UNICODE_PATH: Final = 0x7075
_KNOWN_FLAGS: Final = 0x0806 | _DESCRIPTOR | _ENCRYPTED  # 0x0806: compression level and UTF-8 names


def read_zip(archive: bytes, limits: SizeLimits) -> Package:
    """Read a zip archive. Raises ArchiveError if it is malformed, unsafe or too large."""
    if not archive:
        raise ArchiveError(Violation.TRUNCATED)
    if archive[:4] not in _START_MAGICS:
        raise ArchiveError(Violation.FORMAT_MISMATCH)
    meter = SizeMeter(limits, len(archive))
    directory = _read_central_directory(archive, meter)
    for entry in directory.entries:
        _check_features(entry)
        meter.count_content(entry.size)
        meter.count_expanded(entry.size)
    tree = FileTree(limits)
    position = 0
    for entry in sorted(directory.entries, key=lambda entry: entry.offset):
        if entry.offset != position:
            raise ArchiveError(Violation.LAYOUT)
        start, zip64 = _read_local_header(archive, entry, directory.start)
        _add_entry(tree, entry, archive[start : start + entry.compressed_size])
        position = _find_entry_end(
            archive, entry, start + entry.compressed_size, directory.start, zip64=zip64
        )
    if position != directory.start:
        raise ArchiveError(Violation.LAYOUT)
    return tree.to_package()


def _check_features(entry: ZipEntry) -> None:
    name = decode_name(entry.name)
    if entry.flags & _ENCRYPTED:
        raise ArchiveError(Violation.ENCRYPTED, name)
    if entry.flags & ~_KNOWN_FLAGS:
        raise ArchiveError(Violation.ZIP_FEATURE, name)
    if entry.method not in {_STORED, _DEFLATED}:
        raise ArchiveError(Violation.COMPRESSION, name)


def _read_local_header(archive: bytes, entry: ZipEntry, end: int) -> tuple[int, bool]:
    """Check that the header before a file's data agrees with the zip's index (the central directory).

    Return the offset of the file's data, and whether the header has a ZIP64 field.
    """
    name = decode_name(entry.name)
    if entry.offset + _LOCAL_HEADER.size > end:
        raise ArchiveError(Violation.LAYOUT, name)
    magic, _, flags, method, _, _, crc, compressed, size, name_length, extra_length = (
        _LOCAL_HEADER.unpack_from(archive, entry.offset)
    )
    start = entry.offset + _LOCAL_HEADER.size + name_length + extra_length
    if magic != b"PK\x03\x04" or start + entry.compressed_size > end:
        raise ArchiveError(Violation.LAYOUT, name)
    local_name = archive[entry.offset + _LOCAL_HEADER.size : start - extra_length]
    extra = archive[start - extra_length : start]
    size, compressed = _resolve_zip64_values(extra, ((size, MAX32), (compressed, MAX32)))
    local = (local_name, flags, method, crc, compressed, size)
    central = (entry.name, entry.flags, entry.method, entry.crc, entry.compressed_size, entry.size)
    deferred = (*central[:3], 0, 0, 0)
    if local != central and not (entry.flags & _DESCRIPTOR and local == deferred):
        raise ArchiveError(Violation.HEADERS_DISAGREE, name)
    if not _unicode_name_matches(extra, entry.name):
        raise ArchiveError(Violation.HEADERS_DISAGREE, name)
    return start, _has_zip64(extra)


def _find_entry_end(archive: bytes, entry: ZipEntry, position: int, end: int, *, zip64: bool) -> int:
    """Return the offset just after a zip entry.

    If a record of the checksum and sizes (a data descriptor) follows the file's data, verify and skip it.
    """
    if not entry.flags & _DESCRIPTOR:
        return position
    if archive[position : position + 4] == _DESCRIPTOR_MAGIC:
        position += 4
    form = struct.Struct("<L2Q" if zip64 else "<3L")
    if position + form.size > end:
        raise ArchiveError(Violation.LAYOUT, decode_name(entry.name))
    if form.unpack_from(archive, position) != (entry.crc, entry.compressed_size, entry.size):
        raise ArchiveError(Violation.HEADERS_DISAGREE, decode_name(entry.name))
    return position + form.size


def _decompress_entry(entry: ZipEntry, compressed: bytes) -> bytes:
    data = compressed
    if entry.method == _DEFLATED:
        inflater = zlib.decompressobj(-zlib.MAX_WBITS)
        try:
            data = inflater.decompress(compressed, entry.size + 1)
        except zlib.error:
            raise ArchiveError(Violation.BAD_COMPRESSION, decode_name(entry.name)) from None
        if not inflater.eof or inflater.unused_data:
            raise ArchiveError(Violation.BAD_COMPRESSION, decode_name(entry.name))
    if len(data) != entry.size:
        raise ArchiveError(Violation.BAD_COMPRESSION, decode_name(entry.name))
    if zlib.crc32(data) != entry.crc:
        raise ArchiveError(Violation.BAD_CHECKSUM, decode_name(entry.name))
    return data


def _add_entry(tree: FileTree, entry: ZipEntry, compressed: bytes) -> None:
    path = parse_entry_path(entry.name)
    kind = stat.S_IFMT(entry.mode)
    if entry.dos_directory and not entry.name.endswith(b"/"):
        raise ArchiveError(Violation.FILE_AND_DIRECTORY, path)
    if entry.name.endswith(b"/"):
        if kind not in {0, stat.S_IFDIR}:
            raise ArchiveError(Violation.FILE_AND_DIRECTORY, path)
        if _decompress_entry(entry, compressed):
            raise ArchiveError(Violation.NOT_EMPTY, path)
        tree.add_directory(path)
    elif kind == stat.S_IFLNK:
        tree.add_symbolic_link(path, _decompress_entry(entry, compressed))
    elif kind in {0, stat.S_IFREG}:
        tree.add_file(path, PackageFile(_decompress_entry(entry, compressed), bool(entry.mode & 0o100)))
    else:
        raise ArchiveError(Violation.FILE_AND_DIRECTORY if kind == stat.S_IFDIR else Violation.DEVICE, path)


@dataclass(frozen=True, slots=True)
class ZipEntry:
    """A central directory entry. `mode` is the Unix mode, or 0 if none was stored."""

    name: bytes
    flags: int
    method: int
    crc: int
    compressed_size: int
    size: int
    mode: int
    dos_directory: bool
    offset: int


@dataclass(frozen=True, slots=True)
class CentralDirectory:
    """The entries of the central directory and its offset in the archive."""

    entries: tuple[ZipEntry, ...]
    start: int


@dataclass(frozen=True, slots=True)
class _EndRecord:
    entries: int
    size: int
    start: int
    offset: int


def _read_central_directory(archive: bytes, meter: SizeMeter) -> CentralDirectory:
    """Read the central directory, which is the index of files near the end of a zip archive.

    Raises ArchiveError unless the archive's closing records follow the index without a gap.
    """
    end = _read_end_record(archive)
    if end.start + end.size != end.offset:
        raise ArchiveError(Violation.LAYOUT)
    entries, position = [], end.start
    for _ in range(end.entries):
        meter.count_entry()
        entry, position = _read_central_entry(archive, position, end.offset)
        entries.append(entry)
    if position != end.offset:
        raise ArchiveError(Violation.LAYOUT)
    return CentralDirectory(tuple(entries), end.start)


def _read_end_record(archive: bytes) -> _EndRecord:
    position = _find_end_record(archive)
    _, disk, first, on_disk, total, size, start, _ = _END.unpack_from(archive, position)
    end64 = _read_zip64_end(archive, position)
    if end64 is not None:
        agrees = (
            total in {MAX16, end64.entries} and size in {MAX32, end64.size} and start in {MAX32, end64.start}
        )
        if not agrees:
            raise ArchiveError(Violation.ZIP64)
        return end64
    if disk or first or on_disk != total:
        raise ArchiveError(Violation.SPANNED)
    return _EndRecord(total, size, start, position)


def _find_end_record(archive: bytes) -> int:
    """Return the offset of the end-of-central-directory record."""
    first = max(0, len(archive) - _MAX_COMMENT_BYTES - _END.size)
    position = archive.rfind(_END_MAGIC, first)
    if position < 0 or position + _END.size > len(archive):
        raise ArchiveError(Violation.TRUNCATED)
    comment_end = _offset_after_comment(archive, position)
    if comment_end != len(archive):
        raise ArchiveError(Violation.TRUNCATED if comment_end > len(archive) else Violation.TRAILING_DATA)
    earlier = archive.rfind(_END_MAGIC, first, position)
    while earlier >= 0:
        if _offset_after_comment(archive, earlier) == len(archive):
            # This record's comment contains the later record, so tools could choose either one.
            raise ArchiveError(Violation.LAYOUT)
        earlier = archive.rfind(_END_MAGIC, first, earlier)
    return position


def _offset_after_comment(archive: bytes, position: int) -> int:
    comment: int = _END.unpack_from(archive, position)[-1]
    return position + _END.size + comment


def _read_zip64_end(archive: bytes, end: int) -> _EndRecord | None:
    """Read the ZIP64 end record, which locates the file index in a large zip archive, if there is one.

    The archive must end with this record, the ZIP64 locator and the ordinary end record, without gaps.
    """
    locator = end - _LOCATOR64.size
    if locator < 0 or archive[locator : locator + 4] != b"PK\x06\x07":
        return None
    position = locator - _END64.size
    _, disk, offset, disks = _LOCATOR64.unpack_from(archive, locator)
    if offset != position or position < 0 or disk or disks > 1:
        raise ArchiveError(Violation.ZIP64)
    magic, length, _, _, disk, first, on_disk, total, size, start = _END64.unpack_from(archive, position)
    if magic != b"PK\x06\x06" or length != _END64.size - 12 or disk or first or on_disk != total:
        raise ArchiveError(Violation.ZIP64)
    return _EndRecord(total, size, start, position)


def _read_central_entry(archive: bytes, position: int, end: int) -> tuple[ZipEntry, int]:
    if position + _CENTRAL_HEADER.size > end:
        raise ArchiveError(Violation.TRUNCATED)
    fields = _CENTRAL_HEADER.unpack_from(archive, position)
    (
        magic,
        writer,
        _,
        flags,
        method,
        _,
        _,
        crc,
        compressed,
        size,
        name_length,
        extra_length,
        comment_length,
        disk,
        _,
        attributes,
        offset,
    ) = fields
    after = position + _CENTRAL_HEADER.size + name_length + extra_length + comment_length
    if magic != b"PK\x01\x02" or after > end:
        raise ArchiveError(Violation.BAD_HEADER)
    name = archive[position + _CENTRAL_HEADER.size : position + _CENTRAL_HEADER.size + name_length]
    extra = archive[after - comment_length - extra_length : after - comment_length]
    size, compressed, offset, disk = _resolve_zip64_values(
        extra, ((size, MAX32), (compressed, MAX32), (offset, MAX32), (disk, MAX16))
    )
    if disk:
        raise ArchiveError(Violation.SPANNED)
    if not _unicode_name_matches(extra, name):
        raise ArchiveError(Violation.HEADERS_DISAGREE)
    mode = attributes >> 16 if writer >> 8 in _UNIX else 0
    dos_directory = bool(attributes & _DOS_DIRECTORY)
    return ZipEntry(name, flags, method, crc, compressed, size, mode, dos_directory, offset), after


def _resolve_zip64_values(extra: bytes, fields: Sequence[tuple[int, int]]) -> list[int]:
    """Return the real values of zip header fields, including those too large to fit in the header.

    For such a value, zip puts a placeholder like 0xFFFFFFFF in the header and the real value in the ZIP64
    part of `extra`. `fields` has one (value in the header, placeholder) tuple per field. Raises
    ArchiveError if ZIP64 data is present but does not have one value per placeholder.
    """
    data = _find_extra_field(extra, _ZIP64)
    values = []
    for value, placeholder in fields:
        if value != placeholder or data is None:
            values.append(value)
            continue
        width = 4 if placeholder == 0xFFFF else 8
        if len(data) < width:
            raise ArchiveError(Violation.ZIP64)
        values.append(int.from_bytes(data[:width], "little"))
        data = data[width:]
    if data:
        raise ArchiveError(Violation.ZIP64)
    return values


def _has_zip64(extra: bytes) -> bool:
    """Return whether a zip header's extra data has a ZIP64 field, which marks an entry with 64-bit sizes."""
    return _find_extra_field(extra, _ZIP64) is not None


def _unicode_name_matches(extra: bytes, name: bytes) -> bool:
    """Return whether the entry's Info-ZIP Unicode path field is absent or equal to `name`.

    Only some tools read that field, so a different value would make tools disagree about the file name.
    """
    data = _find_extra_field(extra, _UNICODE_PATH)
    return data is None or data[5:] == name


def _find_extra_field(extra: bytes, field_id: int) -> bytes | None:
    found = [data for kind, data in _iter_extra_fields(extra) if kind == field_id]
    if len(found) > 1:
        raise ArchiveError(Violation.BAD_HEADER)
    return found[0] if found else None


def _iter_extra_fields(extra: bytes) -> Iterator[tuple[int, bytes]]:
    position = 0
    while position < len(extra):
        if position + 4 > len(extra):
            if extra[position:].strip(b"\0"):
                raise ArchiveError(Violation.BAD_HEADER)
            return  # zipalign pads with one to three zero bytes
        kind, size = struct.unpack_from("<2H", extra, position)
        if position + 4 + size > len(extra):
            raise ArchiveError(Violation.BAD_HEADER)
        yield kind, extra[position + 4 : position + 4 + size]
        position += 4 + size
