"""Decompress gzip and zstd streams in small chunks, enforcing size limits along the way."""

from __future__ import annotations

import sys
import zlib
from collections.abc import Iterator
from enum import Enum
from types import ModuleType
from typing import Final, Protocol

from kagent_render.artifacts.archive.tree import SizeMeter
from kagent_render.artifacts.errors import ArchiveError, Violation

_INPUT_CHUNK_BYTES: Final = 1 << 16
_OUTPUT_CHUNK_BYTES: Final = 1 << 16
_GZIP_WBITS: Final = 16 + zlib.MAX_WBITS
_GZIP_CHECKSUM_ERRORS: Final = ("incorrect data check", "incorrect length check")
_MAX_WINDOW_LOG: Final = 27  # 128 MiB, the default limit of the zstd command
_ZSTD_ERRORS: Final = {
    "checksum": Violation.BAD_CHECKSUM,
    "Dictionary": Violation.DICTIONARY,
    "too much memory": Violation.WINDOW,
}


class Compression(Enum):
    """A compression format. Each value lists the format's magic bytes."""

    NONE = ()
    GZIP = (b"\x1f\x8b",)
    # Regular frames and the sixteen types of skippable frame (RFC 8878 §3.1).
    ZSTD = (b"\x28\xb5\x2f\xfd", *(bytes([low]) + b"\x2a\x4d\x18" for low in range(0x50, 0x60)))

    def matches_magic(self, data: bytes) -> bool:
        """Return whether `data`, which may be incomplete, starts with this format's magic bytes."""
        return self is Compression.NONE or any(magic.startswith(data[: len(magic)]) for magic in self.value)


def decompress(archive: bytes, compression: Compression, meter: SizeMeter) -> Iterator[bytes]:
    """Return an iterator over decompressed chunks. Raises ArchiveError for corrupt or oversized data."""
    pieces = (
        archive[start : start + _INPUT_CHUNK_BYTES] for start in range(0, len(archive), _INPUT_CHUNK_BYTES)
    )
    if not archive:
        raise ArchiveError(Violation.TRUNCATED)
    if compression is Compression.NONE:
        return pieces
    if not compression.matches_magic(archive):
        raise ArchiveError(Violation.FORMAT_MISMATCH)
    return _decompress_frames(pieces, compression, meter)


def _decompress_frames(
    pieces: Iterator[bytes], compression: Compression, meter: SizeMeter
) -> Iterator[bytes]:
    kind = _GzipMember if compression is Compression.GZIP else _ZstdFrame
    frame: _Frame = kind()
    meter.count_frame()
    for piece in pieces:
        rest = piece
        while rest:
            if frame.ended:
                if not compression.matches_magic(rest):
                    raise ArchiveError(Violation.TRAILING_DATA)
                meter.count_frame()
                frame = kind()
            for chunk in frame.decompress(rest):
                meter.count_expanded(len(chunk))
                yield chunk
            rest = frame.unused
    if not frame.ended:
        raise ArchiveError(Violation.TRUNCATED)


class _Frame(Protocol):
    """An incremental decompressor for one gzip member or zstd frame."""

    @property
    def ended(self) -> bool:
        """Whether the end of the frame has been reached."""
        ...

    @property
    def unused(self) -> bytes:
        """The bytes that were passed to `decompress` but lie after the end of this compressed frame."""
        ...

    def decompress(self, data: bytes) -> Iterator[bytes]:
        """Consume `data` and yield decompressed chunks."""
        ...


class _GzipMember:
    """A decompressor for one gzip member."""

    def __init__(self) -> None:
        self._inflater = zlib.decompressobj(_GZIP_WBITS)

    @property
    def ended(self) -> bool:
        return self._inflater.eof

    @property
    def unused(self) -> bytes:
        return self._inflater.unused_data

    def decompress(self, data: bytes) -> Iterator[bytes]:
        full = True
        while full:
            try:
                chunk = self._inflater.decompress(data, _OUTPUT_CHUNK_BYTES)
            except zlib.error as error:
                checksum = str(error).endswith(_GZIP_CHECKSUM_ERRORS)
                raise ArchiveError(
                    Violation.BAD_CHECKSUM if checksum else Violation.BAD_COMPRESSION
                ) from None
            yield chunk
            full = len(chunk) == _OUTPUT_CHUNK_BYTES and not self.ended
            data = self._inflater.unconsumed_tail


class _ZstdFrame:
    """A decompressor for one regular or skippable zstd frame."""

    def __init__(self) -> None:
        zstd = _import_zstd()
        self._error = zstd.ZstdError
        options = {zstd.DecompressionParameter.window_log_max: _MAX_WINDOW_LOG}
        self._decompressor = zstd.ZstdDecompressor(options=options)

    @property
    def ended(self) -> bool:
        return bool(self._decompressor.eof)

    @property
    def unused(self) -> bytes:
        return bytes(self._decompressor.unused_data)

    def decompress(self, data: bytes) -> Iterator[bytes]:
        more = True
        while more:
            try:
                yield self._decompressor.decompress(data, _OUTPUT_CHUNK_BYTES)
            except self._error as error:
                raise ArchiveError(_classify_zstd_error(str(error))) from None
            more = not (self.ended or self._decompressor.needs_input)
            data = b""


def _import_zstd() -> ModuleType:
    if sys.version_info >= (3, 14):
        from compression import zstd
    else:
        from backports import zstd
    return zstd


def _classify_zstd_error(message: str) -> Violation:
    found = (violation for text, violation in _ZSTD_ERRORS.items() if text in message)
    return next(found, Violation.BAD_COMPRESSION)
