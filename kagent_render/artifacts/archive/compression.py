"""The outer compression of a tar archive: plain, gzip or zstd, expanded piece by piece under a meter.

The parts that compressed files consist of: gzip members and zstd frames, each with its own checksum.
"""

from __future__ import annotations

import sys
import zlib
from enum import Enum
from typing import TYPE_CHECKING, Final, Protocol

from kagent_render.artifacts.errors import ArchiveError, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import ModuleType

    from kagent_render.artifacts.archive.tree import SizeMeter


_INPUT_CHUNK_BYTES: Final = 1 << 16

_OUTPUT_CHUNK_BYTES: Final = 1 << 16
_GZIP_WBITS: Final = 16 + zlib.MAX_WBITS
_GZIP_CHECKSUM_ERRORS: Final = ("incorrect data check", "incorrect length check")
_MAX_WINDOW_LOG: Final = 27  # 128 MiB, what the zstd program itself takes without being asked for more
_ZSTD_ERRORS: Final = {
    "checksum": Violation.BAD_CHECKSUM,
    "Dictionary": Violation.DICTIONARY,
    "too much memory": Violation.WINDOW,
}


class Compression(Enum):
    """How a tar archive is packed, with the bytes that a gzip member or a zstd frame may begin with."""

    NONE = ()
    GZIP = (b"\x1f\x8b",)
    # A frame, and the sixteen kinds of frames that a reader skips (RFC 8878 §3.1).
    ZSTD = (b"\x28\xb5\x2f\xfd", *(bytes([low]) + b"\x2a\x4d\x18" for low in range(0x50, 0x60)))

    def matches_magic(self, data: bytes) -> bool:
        """Whether `data`, cut off anywhere, may begin a member or frame; everything may begin NONE."""
        return self is Compression.NONE or any(magic.startswith(data[: len(magic)]) for magic in self.value)


def decompress(archive: bytes, compression: Compression, meter: SizeMeter) -> Iterator[bytes]:
    """What `archive` expands to, in small pieces; checksums are verified; raises ArchiveRefused."""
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
    kind = GzipMember if compression is Compression.GZIP else ZstdFrame
    frame: Frame = kind()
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


class Frame(Protocol):
    """A member or frame that takes its data piece by piece."""

    @property
    def ended(self) -> bool:
        """Whether it is complete."""
        ...

    @property
    def unused(self) -> bytes:
        """What follows it in the piece that completed it."""
        ...

    def decompress(self, data: bytes) -> Iterator[bytes]:
        """All content that `data` adds, in small pieces; raises ArchiveRefused."""
        ...


class GzipMember:
    """One member of a gzip file."""

    def __init__(self) -> None:
        self._inflater = zlib.decompressobj(_GZIP_WBITS)

    @property
    def ended(self) -> bool:
        """Whether the member is complete."""
        return self._inflater.eof

    @property
    def unused(self) -> bytes:
        """What follows the member."""
        return self._inflater.unused_data

    def decompress(self, data: bytes) -> Iterator[bytes]:
        """Everything that `data` adds to the content."""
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


class ZstdFrame:
    """One frame of a zstd file, a skippable one included."""

    def __init__(self) -> None:
        zstd = _import_zstd()
        self._error = zstd.ZstdError
        options = {zstd.DecompressionParameter.window_log_max: _MAX_WINDOW_LOG}
        self._decompressor = zstd.ZstdDecompressor(options=options)

    @property
    def ended(self) -> bool:
        """Whether the frame is complete."""
        return bool(self._decompressor.eof)

    @property
    def unused(self) -> bytes:
        """What follows the frame."""
        return bytes(self._decompressor.unused_data)

    def decompress(self, data: bytes) -> Iterator[bytes]:
        """Everything that `data` adds to the content."""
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
