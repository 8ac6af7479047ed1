"""Decompress gzip and zstd streams, within size limits.

A few kilobytes of hostile input can expand to gigabytes. We therefore decompress in small chunks, and report
each chunk to a `SizeMeter`, which stops us before memory runs out.
"""

from __future__ import annotations

import gzip
import io
import sys
from enum import Enum, auto

from kagent_render.artifacts.archive.tree import SizeMeter
from kagent_render.common.net.limits import CHUNK_BYTES


class Compression(Enum):
    """The compression of a tar archive."""

    NONE = auto()
    GZIP = auto()
    ZSTD = auto()


def decompress(archive: bytes, compression: Compression, meter: SizeMeter) -> bytes:
    """Return the decompressed bytes.

    Raises ArchiveError as soon as they exceed a limit, and the library's own errors for corrupt data.
    """
    if compression is Compression.NONE:
        return archive
    result = io.BytesIO()
    with open_stream(archive, compression) as stream:
        while chunk := stream.read(CHUNK_BYTES):
            meter.count_expanded(len(chunk))
            result.write(chunk)
    return result.getvalue()


def open_stream(archive: bytes, compression: Compression) -> io.BufferedIOBase:
    """Return a file that decompresses while it is read. The caller must limit how much it reads."""
    source = io.BytesIO(archive)
    if compression is Compression.NONE:
        return source
    return gzip.open(source) if compression is Compression.GZIP else _open_zstd(source)


class StreamedArchive:
    """The decompressed bytes of an archive, of which only the requested slices are kept in memory.

    Ask for slices in ascending order, because each step back decompresses the archive from its start.
    """

    def __init__(self, archive: bytes, compression: Compression) -> None:
        self._stream = open_stream(archive, compression)

    def __getitem__(self, part: slice) -> bytes:
        self._stream.seek(part.start)
        return self._stream.read(part.stop - part.start)


def _open_zstd(source: io.BytesIO) -> io.BufferedIOBase:
    if sys.version_info >= (3, 14):
        from compression import zstd
    else:
        from backports import zstd
    return zstd.ZstdFile(source)  # by default, rejects frames that need over 128 MiB of memory
