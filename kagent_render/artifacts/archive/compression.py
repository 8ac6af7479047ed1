"""Decompress gzip and zstd streams, within size limits.

A few kilobytes of hostile input can expand to gigabytes. We therefore decompress in small chunks, and report
each chunk to a `SizeMeter`, which stops us before memory runs out.
"""

from __future__ import annotations

import gzip
import io
import sys
from enum import Enum, auto
from typing import Final

from kagent_render.artifacts.archive.tree import SizeMeter

_CHUNK_BYTES: Final = 1 << 16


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
    source, result = io.BytesIO(archive), io.BytesIO()
    with gzip.open(source) if compression is Compression.GZIP else _open_zstd(source) as stream:
        while chunk := stream.read(_CHUNK_BYTES):
            meter.count_expanded(len(chunk))
            result.write(chunk)
    return result.getvalue()


def _open_zstd(source: io.BytesIO) -> io.BufferedIOBase:
    if sys.version_info >= (3, 14):
        from compression import zstd
    else:
        from backports import zstd
    return zstd.ZstdFile(source)  # by default, rejects frames that need over 128 MiB of memory
