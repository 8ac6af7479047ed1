"""Read tar archives in the ustar, pax and GNU formats.

Headers that tar implementations interpret differently are rejected.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Final, TypeVar

from kagent_render.artifacts.archive.compression import Compression, decompress
from kagent_render.artifacts.archive.tree import FileTree, SizeMeter, parse_entry_path
from kagent_render.artifacts.errors import ArchiveError, Violation
from kagent_render.artifacts.package import Package, PackageFile
from kagent_render.net import ByteStream, SizeLimits

_BLOCK_BYTES: Final = 512
_MAX_EXTENSION_BYTES: Final = 1 << 16
_REGULAR: Final = frozenset({b"0", b"\0"})
# Offsets of the uid, gid, mtime and device fields. They are unused here, but some implementations stop
# reading if one is not a valid number.
_UNUSED_NUMBERS: Final = ((108, 116), (116, 124), (136, 148), (329, 337), (337, 345))
_NEGATIVE: Final = 0xFF
_DEVICES: Final = frozenset({b"3", b"4", b"6"})

_MAX_LENGTH_DIGITS: Final = 8
T = TypeVar("T")
_END_BLOCK: Final = bytes(_BLOCK_BYTES)


@dataclass(frozen=True, slots=True)
class TarHeader:
    """The fields of a tar header that affect an entry's path, type or content."""

    name: bytes
    kind: bytes
    mode: int
    size: int
    link: bytes


def read_tar(archive: bytes, limits: SizeLimits, compression: Compression = Compression.NONE) -> Package:
    """Read a tar archive. Raises ArchiveError if it is malformed, unsafe or too large."""
    tree = FileTree(limits)
    add_tar(tree, archive, compression, SizeMeter(limits, len(archive)))
    return tree.to_package()


def add_tar(tree: FileTree, archive: bytes, compression: Compression, meter: SizeMeter) -> None:
    """Add the entries of a tar archive to `tree`, without resolving symbolic links."""
    stream = ByteStream(decompress(archive, compression, meter))
    block = stream.read(_BLOCK_BYTES)
    if not _looks_like_tar(block):
        raise ArchiveError(Violation.FORMAT_MISMATCH)
    extension = ExtendedHeader()
    while block != _END_BLOCK:
        header = _parse_header(block)
        if header.kind in b"xgLK":
            extension = _read_extension(extension, header, stream)
        else:
            meter.count_entry()
            _add_entry(tree, _apply_extension(header, extension), stream, meter)
            extension = ExtendedHeader()
        block = _read_block(stream)
    if extension != ExtendedHeader():
        raise ArchiveError(Violation.BAD_EXTENSION)
    if any(chunk.strip(b"\0") for chunk in stream.remaining_chunks()):
        raise ArchiveError(Violation.TRAILING_DATA)


def _looks_like_tar(block: bytes) -> bool:
    """Return whether `block` is a valid header or the end marker of an empty archive."""
    return len(block) == _BLOCK_BYTES and (block == _END_BLOCK or _has_valid_checksum(block))


def _read_block(stream: ByteStream) -> bytes:
    block = stream.read(_BLOCK_BYTES)
    if len(block) < _BLOCK_BYTES:
        raise ArchiveError(Violation.TRUNCATED)
    return block


def _read_content(stream: ByteStream, size: int) -> bytes:
    data = stream.read(size)
    padding = -size % _BLOCK_BYTES
    if len(data) < size or len(stream.read(padding)) < padding:
        raise ArchiveError(Violation.TRUNCATED)
    return data


def _parse_header(block: bytes) -> TarHeader:
    if not _has_valid_checksum(block):
        raise ArchiveError(Violation.BAD_CHECKSUM)
    for start, end in _UNUSED_NUMBERS:
        if block[start] != _NEGATIVE:
            _parse_number(block[start:end])
    name = _parse_string(block[:100])
    prefix = _parse_string(block[345:500])
    if block[257:265] == b"ustar\x0000":
        name = prefix + b"/" + name if prefix else name
    elif block[257:265] != b"ustar  \0" and (block[257:329] + block[345:]).strip(b"\0"):
        # Implementations disagree on how to interpret these bytes in a pre-ustar header.
        raise ArchiveError(Violation.BAD_HEADER)
    return TarHeader(
        name,
        block[156:157],
        _parse_number(block[100:108]),
        _parse_number(block[124:136]),
        _parse_string(block[157:257]),
    )


def _has_valid_checksum(block: bytes) -> bool:
    try:
        stored = _parse_number(block[148:156])
    except ArchiveError:
        return False
    return stored == sum(block) - sum(block[148:156]) + 8 * ord(" ")


def _parse_string(field: bytes) -> bytes:
    return field.partition(b"\0")[0]


def _parse_number(field: bytes) -> int:
    """Parse a non-negative number in octal or GNU base-256 encoding."""
    if field[0] == 0x80:
        return int.from_bytes(field[1:], "big")
    # Reject leading NUL bytes: some implementations skip them, and others stop there.
    digits = field.lstrip(b" ").rstrip(b" \0")
    if digits.strip(b"01234567"):
        raise ArchiveError(Violation.BAD_HEADER)
    return int(digits or b"0", 8)


def _read_extension(extension: ExtendedHeader, header: TarHeader, stream: ByteStream) -> ExtendedHeader:
    """Read a pax or GNU header that overrides the next tar entry's path, link target or size.

    Return its values combined with `extension`, which has the overrides read so far for that entry.
    """
    if header.size > _MAX_EXTENSION_BYTES:
        raise ArchiveError(Violation.BAD_EXTENSION)
    data = _read_content(stream, header.size)
    if header.kind == b"x":
        return extension.merge(_parse_pax_header(data))
    if header.kind == b"g":
        if not _is_harmless_global_header(data):
            raise ArchiveError(Violation.BAD_EXTENSION)
        return extension
    name = _parse_string(data)
    return extension.merge(ExtendedHeader(path=name) if header.kind == b"L" else ExtendedHeader(link=name))


def _apply_extension(header: TarHeader, extension: ExtendedHeader) -> TarHeader:
    completed = header
    if extension.path is not None:
        completed = replace(completed, name=extension.path)
    if extension.link is not None:
        completed = replace(completed, link=extension.link)
    if extension.size not in {None, header.size}:
        # A pax size is only needed above 8 GiB. Conflicting sizes make the next header's offset ambiguous.
        raise ArchiveError(Violation.BAD_EXTENSION)
    return completed


def _add_entry(tree: FileTree, header: TarHeader, stream: ByteStream, meter: SizeMeter) -> None:
    # Container images often list their root directory as `/`.
    path = "" if header.kind == b"5" and header.name == b"/" else parse_entry_path(header.name)
    slash = header.name.endswith(b"/")
    if header.kind in _REGULAR and not (slash and header.kind == b"\0"):
        if slash:
            raise ArchiveError(Violation.FILE_AND_DIRECTORY, path)
        meter.count_content(header.size)
        tree.add_file(path, PackageFile(_read_content(stream, header.size), bool(header.mode & 0o100)))
        return
    _check_entry_type(header, path)
    if header.kind == b"1":
        tree.add_hard_link(path, parse_entry_path(header.link))
    elif header.kind == b"2":
        tree.add_symbolic_link(path, header.link)
    else:
        tree.add_directory(path)


def _check_entry_type(header: TarHeader, path: str) -> None:
    if header.kind in _DEVICES:
        raise ArchiveError(Violation.DEVICE, path)
    if header.kind == b"S":
        raise ArchiveError(Violation.SPARSE, path)
    if header.kind not in {b"1", b"2", b"5", b"\0"}:
        raise ArchiveError(Violation.UNSUPPORTED_KIND, path)
    if header.size:
        # Only some implementations skip this content, so the next header's offset is ambiguous.
        raise ArchiveError(Violation.NOT_EMPTY, path)


@dataclass(frozen=True, slots=True)
class ExtendedHeader:
    """Values that replace the next tar entry's path, link target or size, from a pax or GNU header."""

    path: bytes | None = None
    link: bytes | None = None
    size: int | None = None

    def merge(self, other: ExtendedHeader) -> ExtendedHeader:
        """Combine two headers. Raises ArchiveError if both set the same field."""
        return ExtendedHeader(
            _at_most_one(self.path, other.path),
            _at_most_one(self.link, other.link),
            _at_most_one(self.size, other.size),
        )


def _parse_pax_header(data: bytes) -> ExtendedHeader:
    """Extract the path, link target and size from a pax header."""
    records = _split_pax_records(data)
    if any(key.startswith(b"GNU.sparse.") for key in records):
        raise ArchiveError(Violation.SPARSE)
    if b"hdrcharset" in records:
        raise ArchiveError(Violation.BAD_EXTENSION)
    size = records.get(b"size")
    return ExtendedHeader(
        records.get(b"path"), records.get(b"linkpath"), None if size is None else _parse_pax_size(size)
    )


def _is_harmless_global_header(data: bytes) -> bool:
    """Return whether a pax global header leaves all entries unchanged.

    For example, `git archive` writes one that contains only a comment.
    """
    return _parse_pax_header(data) == ExtendedHeader()


def _split_pax_records(data: bytes) -> dict[bytes, bytes]:
    records: dict[bytes, bytes] = {}
    position = 0
    while position < len(data):
        length, separator, _ = data[position : position + _MAX_LENGTH_DIGITS].partition(b" ")
        if not separator or not length.isdigit():
            raise ArchiveError(Violation.BAD_EXTENSION)
        record = data[position + len(length) + 1 : position + int(length)]
        key, equals, value = record.removesuffix(b"\n").partition(b"=")
        if position + int(length) > len(data) or not record.endswith(b"\n") or not equals or key in records:
            raise ArchiveError(Violation.BAD_EXTENSION)
        records[key] = value
        position += int(length)
    return records


def _parse_pax_size(value: bytes) -> int:
    if not value.isdigit() or len(value) > 2 * _MAX_LENGTH_DIGITS:
        raise ArchiveError(Violation.BAD_EXTENSION)
    return int(value)


def _at_most_one(first: T | None, second: T | None) -> T | None:
    if first is not None and second is not None:
        raise ArchiveError(Violation.BAD_EXTENSION)
    return second if first is None else first
