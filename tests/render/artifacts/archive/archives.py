"""Build archives byte by byte, so that tests can corrupt any field."""

from __future__ import annotations

import gzip
import importlib
import io
import stat
import struct
import sys
import tarfile
import zipfile
import zlib
from dataclasses import dataclass, field, replace
from typing import Any

BLOCK = 512
END = bytes(2 * BLOCK)


@dataclass(frozen=True)
class ZipEntry:
    """A zip entry. `local` and `descriptor` override the local header and the data descriptor.

    `system` is the creator system, where 3 means Unix.
    """

    name: bytes = b"a"
    data: bytes = b"text"
    method: int = 8
    flags: int = 0
    mode: int = stat.S_IFREG | 0o644
    system: int = 3
    attributes: int = 0
    size: int | None = None
    crc: int | None = None
    local: dict[str, bytes | int] = field(default_factory=dict)
    descriptor: bytes | None = None
    packed: bytes | None = None

    @property
    def stored(self) -> bytes:
        if self.packed is not None:
            return self.packed
        if self.method != 8:
            return self.data
        deflate = zlib.compressobj(9, zlib.DEFLATED, -15)
        return deflate.compress(self.data) + deflate.flush()

    @property
    def fields(self) -> dict[str, bytes | int]:
        return {
            "name": self.name,
            "flags": self.flags,
            "method": self.method,
            "crc": zlib.crc32(self.data) if self.crc is None else self.crc,
            "packed": len(self.stored),
            "size": len(self.data) if self.size is None else self.size,
        }


def streamed(entry: ZipEntry, form: str = "<4s3L", magic: tuple[bytes, ...] = (b"PK\x07\x08",)) -> ZipEntry:
    """Move an entry's sizes to a data descriptor, as a streaming writer does."""
    known = entry.fields
    descriptor = struct.pack(form, *magic, known["crc"], known["packed"], known["size"])
    return replace(
        entry, flags=entry.flags | 8, local={"crc": 0, "packed": 0, "size": 0}, descriptor=descriptor
    )


def local_part(entry: ZipEntry) -> bytes:
    fields = {**entry.fields, **entry.local}
    name = fields["name"]
    assert isinstance(name, bytes)
    header = struct.pack(
        "<4s5H3L2H",
        b"PK\x03\x04",
        20,
        fields["flags"],
        fields["method"],
        0,
        0,
        fields["crc"],
        fields["packed"],
        fields["size"],
        len(name),
        0,
    )
    return header + name + entry.stored + (entry.descriptor or b"")


def central_part(entry: ZipEntry, offset: int) -> bytes:
    fields = entry.fields
    header = struct.pack(
        "<4s6H3L5H2L",
        b"PK\x01\x02",
        entry.system << 8 | 20,
        20,
        fields["flags"],
        fields["method"],
        0,
        0,
        fields["crc"],
        fields["packed"],
        fields["size"],
        len(entry.name),
        0,
        0,
        0,
        0,
        entry.mode << 16 | entry.attributes,
        offset,
    )
    return header + entry.name


def zip_end(entries: int, size: int, start: int, comment: bytes = b"", disk: int = 0) -> bytes:
    return (
        struct.pack("<4s4H2LH", b"PK\x05\x06", disk, 0, entries, entries, size, start, len(comment)) + comment
    )


def zip_of(*entries: ZipEntry, between: bytes = b"", tail: bytes = b"", comment: bytes = b"") -> bytes:
    """Build a zip archive, with `between` before the central directory and `tail` at the end."""
    body, directory = b"", b""
    for entry in entries:
        directory += central_part(entry, len(body))
        body += local_part(entry)
    body += between
    return body + directory + zip_end(len(entries), len(directory), len(body), comment) + tail


def tar_entry(
    name: bytes,
    data: bytes = b"",
    kind: bytes = b"0",
    *,
    mode: int = 0o644,
    link: bytes = b"",
    size: bytes | None = None,
    magic: bytes = b"ustar\x0000",
    prefix: bytes = b"",
    checksum: int | None = None,
    patch: tuple[int, bytes] = (0, b""),
) -> bytes:
    """Build a tar header and its padded data. `patch` overwrites bytes at an offset in the header."""
    number = b"%011o\0" % len(data) if size is None else size
    block = bytearray(BLOCK)
    for offset, value in ((0, name), (100, b"%07o\0" % mode), (124, number), (156, kind), (157, link)):
        block[offset : offset + len(value)] = value
    block[257 : 257 + len(magic)] = magic
    block[345 : 345 + len(prefix)] = prefix
    block[patch[0] : patch[0] + len(patch[1])] = patch[1]
    block[148:156] = b" " * 8
    block[148:155] = b"%06o\0" % (sum(block) if checksum is None else checksum)
    return bytes(block) + data + bytes(-len(data) % BLOCK)


def pax(**records: str) -> bytes:
    """Encode pax records, replacing `__` in keys with a dot."""
    data = b""
    for key, value in records.items():
        record = f" {key.replace('__', '.')}={value}\n".encode()
        length = len(record) + len(str(len(record) + 2))
        data += str(length).encode() + record if length >= 10 else f"{len(record) + 1}".encode() + record
    return data


def tar_of(*members: bytes, end: bytes = END) -> bytes:
    return b"".join(members) + end


def gzip_of(data: bytes) -> bytes:
    return gzip.compress(data, mtime=0)


def zstd_of(data: bytes, **options: int) -> bytes:
    """Compress `data` into one zstd frame with the given compression parameters."""
    zstd = zstd_module()
    chosen = {zstd.CompressionParameter[name]: value for name, value in options.items()}
    return bytes(zstd.compress(data, options={zstd.CompressionParameter.checksum_flag: 1, **chosen}))


def zstd_module() -> Any:
    return importlib.import_module("compression.zstd" if sys.version_info >= (3, 14) else "backports.zstd")


def skippable(data: bytes, kind: int = 0) -> bytes:
    """Build a skippable zstd frame."""
    return struct.pack("<2L", 0x184D2A50 + kind, len(data)) + data


def ordinary_zip(files: dict[str, bytes]) -> bytes:
    """Build a zip archive with the standard library."""
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, data in files.items():
            archive.writestr(name, data)
    return buffer.getvalue()


def ordinary_tar(files: dict[str, bytes], mode: str = "w:gz", form: int = tarfile.PAX_FORMAT) -> bytes:
    """Build a tar archive with the standard library."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode=mode, format=form) as archive:  # type: ignore[call-overload]
        for name, data in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    return buffer.getvalue()
