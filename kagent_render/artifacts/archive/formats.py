"""Choose an archive reader by file extension."""

from __future__ import annotations

from enum import Enum
from typing import BinaryIO, Final

from kagent_render.artifacts.archive.compression import Compression
from kagent_render.artifacts.archive.tar import read_tar
from kagent_render.artifacts.archive.zip import read_zip
from kagent_render.artifacts.errors import ArchiveError, Violation
from kagent_render.artifacts.package import Package
from kagent_render.net import SizeLimits


class ArchiveFormat(Enum):
    """A supported archive format. Each value lists the format's file extensions."""

    ZIP = (".zip",)
    TAR = (".tar",)
    TAR_GZIP = (".tar.gz", ".tgz")
    TAR_ZSTD = (".tar.zst", ".tzst")


_COMPRESSIONS: Final = {
    ArchiveFormat.TAR: Compression.NONE,
    ArchiveFormat.TAR_GZIP: Compression.GZIP,
    ArchiveFormat.TAR_ZSTD: Compression.ZSTD,
}


def detect_format(name: str) -> ArchiveFormat:
    """Return the format for a file name. Raises ArchiveError if the extension is not supported."""
    for candidate in ArchiveFormat:
        if name.lower().endswith(candidate.value):
            return candidate
    raise ArchiveError(Violation.UNKNOWN_FORMAT)


def read_archive(source: bytes | BinaryIO, name: str, limits: SizeLimits | None = None) -> Package:
    """Read an archive whose format is given by the extension of `name`.

    Raises:
        ArchiveError: The archive is malformed, unsafe or too large.
    """
    limits = limits or SizeLimits()
    archive_format = detect_format(name)
    archive = source if isinstance(source, bytes) else source.read(limits.archive + 1)
    if len(archive) > limits.archive:
        raise ArchiveError(Violation.ARCHIVE_TOO_LARGE)
    if archive_format is ArchiveFormat.ZIP:
        return read_zip(archive, limits)
    return read_tar(archive, limits, _COMPRESSIONS[archive_format])
