"""The per-user disk cache of downloaded artifacts.

The cache has two directories:

- `sources/<key>` maps a source to its content. Each file has a checksum line followed by a line of JSON.
- `contents/<sha256>` has a JSON header line that lists the files, followed by their concatenated bytes.

Every read verifies the hashes and applies the same path rules as for archives. Corruption is reported as
an error, because downloading the artifact again could hide tampering.

No locking is needed. Files are written atomically, `contents/` first, and are never replaced. A file
that is pruned during a read counts as a cache miss.
"""

from __future__ import annotations

import errno
import hashlib
import json
import math
import os
import re
import stat
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import Any, Final

from kagent_render.api.hub import ArtifactSource
from kagent_render.api.source_identity import format_source, parse_identity, source_identity
from kagent_render.artifacts.archive.tree import FileTree, SizeMeter, parse_entry_path
from kagent_render.artifacts.errors import ArchiveError, ArtifactError, Violation
from kagent_render.artifacts.package import Package, PackageFile, tree_digest
from kagent_render.diagnostics.reasons import Reason
from kagent_render.diagnostics.text import printable
from kagent_render.errors import RenderError
from kagent_render.net import MIB, SizeLimits

SOURCES: Final = "sources"
CONTENTS: Final = "contents"

MAX_ENTRY_BYTES: Final = 64 << 10
"""Maximum size of a file in `sources/`. Larger entries are not cached."""

FORMAT_VERSION: Final = 1
"""Part of every cache key. Increment it if a fetcher starts returning different files for a source."""

_SHA256: Final = re.compile(r"[0-9a-f]{64}")
_TREE_DIGEST: Final = re.compile(r"sha256:[0-9a-f]{64}")

MAX_HEADER_BYTES: Final = 4 * MIB
"""Maximum size of a content header. Packages with a larger one are not cached."""

_DIRECTORY_FLAGS: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC
_CREATE_FLAGS: Final = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC
_READ_FLAGS: Final = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
_NOT_A_FILE_ERRNOS: Final = (errno.ELOOP, errno.EMLINK, errno.ENXIO)  # link, link on BSD, socket
_PARTIAL_PREFIX: Final = ".partial-"
_CACHE_FILENAME: Final = re.compile(r"[0-9a-f]{64}|\.partial-[0-9a-f]{16}")

ORPHAN_GRACE_SECONDS: Final = 3600
"""How long to keep an unreferenced file, in case another process is still writing its entry."""


class NoCache:
    """An `ArtifactCache` that stores nothing."""

    def get(self, source: ArtifactSource, settings: Mapping[str, str]) -> Package | None:  # noqa: ARG002
        """Report a cache miss."""
        return None

    def put(self, source: ArtifactSource, settings: Mapping[str, str], package: Package) -> None:
        """Do nothing, because caching is disabled."""


class DiskCache:
    """A disk cache of downloaded artifacts.

    Nothing is read or stored if the cache directory is inaccessible or other users can write to it.
    """

    def __init__(self, directory: Path, limits: SizeLimits | None = None) -> None:
        self._directory = directory
        self._limits = limits or SizeLimits()

    def get(self, source: ArtifactSource, settings: Mapping[str, str]) -> Package | None:
        """Return an artifact's cached files, or None. Raises ArtifactError if a cache file is corrupt."""
        key = CacheKey(source, settings)
        with suppress(OSError), open_cache_directory(self._directory, SOURCES) as sources:
            entry = _read_entry(sources, key)
            if entry is not None:
                package = self._read_content(entry)
                if package is not None:
                    sources.touch(key.filename)
                return package
        return None

    def put(self, source: ArtifactSource, settings: Mapping[str, str], package: Package) -> None:
        """Save a downloaded artifact's files in the cache, ignoring write errors."""
        key = CacheKey(source, settings)
        try:
            content = encode_content(key, package, self._limits)
        except ValueError:
            return
        digest = hashlib.sha256(content).hexdigest()
        entry = encode_entry(SourceEntry(key, digest, tree_digest(package)))
        if len(entry) <= MAX_ENTRY_BYTES:
            with suppress(OSError, CorruptCacheError):
                self._add(key.filename, entry, digest, content)

    def _read_content(self, entry: SourceEntry) -> Package | None:
        limit = max_content_bytes(self._limits)
        with (
            open_cache_directory(self._directory, CONTENTS) as contents,
            _report_corruption(entry.key.source, contents.path / entry.content),
        ):
            data = contents.read(entry.content, limit)
            if data is None:
                return None
            key, package = decode_content(data, entry.content, self._limits)
            _check_key(key, entry.key)
            found = tree_digest(package)
            if found != entry.tree_digest:
                raise CorruptCacheError(f"tree digest `{entry.tree_digest}`", f"`{found}`")
            return package

    def _add(self, key: str, entry: bytes, digest: str, content: bytes) -> None:
        with (
            open_cache_directory(self._directory, SOURCES, create=True) as sources,
            open_cache_directory(self._directory, CONTENTS, create=True) as contents,
        ):
            # Never replace a conflicting entry, and never point an entry at corrupt content.
            if sources.read(key, MAX_ENTRY_BYTES) not in (None, entry):
                return
            contents.add(digest, content)
            if contents.read(digest, len(content)) == content:
                sources.add(key, entry)


def _read_entry(sources: CacheDirectory, key: CacheKey) -> SourceEntry | None:
    with _report_corruption(key.source, sources.path / key.filename):
        data = sources.read(key.filename, MAX_ENTRY_BYTES)
        if data is None:
            return None
        entry = decode_entry(data)
        _check_key(entry.key, key)
        return entry


@contextmanager
def _report_corruption(source: ArtifactSource, path: Path) -> Iterator[None]:
    """Convert CorruptCacheError to an ArtifactError that names the source and the cache file."""
    try:
        yield
    except CorruptCacheError as error:
        shown = printable(str(path)).replace("`", "'")
        raise ArtifactError(
            Reason.ARTIFACT_DIGEST_MISMATCH,
            f"the cached copy of {format_source(source)} in `{shown}` is corrupt: {error}",
            hint="check whether the disk failed or the file was tampered with, then delete the file or run "
            "`kagent-render cache prune --all`",
        ) from None


class CorruptCacheError(RenderError):
    """A cache file failed verification."""

    def __init__(self, expected: str, got: str) -> None:
        super().__init__(f"expected {expected}, got {got}")


@dataclass(frozen=True, slots=True)
class CacheKey:
    """Identifies a cached artifact by its source and by download settings such as the image platform."""

    source: ArtifactSource
    settings: Mapping[str, str]

    @property
    def filename(self) -> str:
        """The name of the file in the cache's `sources/` directory that records this artifact."""
        return hashlib.sha256(encode_json({"format": FORMAT_VERSION, **_encode_key(self)})).hexdigest()


@dataclass(frozen=True, slots=True)
class SourceEntry:
    """A cache record in `sources/`. `content` names the file in `contents/` that holds the artifact."""

    key: CacheKey
    content: str
    tree_digest: str


def encode_entry(entry: SourceEntry) -> bytes:
    """Encode a record for the cache's `sources/` directory as a checksum line and a line of JSON."""
    document = {
        **_encode_key(entry.key),
        "content": entry.content,
        "treeDigest": entry.tree_digest,
    }
    line = encode_json(document)
    return hashlib.sha256(line).hexdigest().encode() + b"\n" + line


def decode_entry(data: bytes) -> SourceEntry:
    """Decode a file from the cache's `sources/` directory.

    Raises CorruptCacheError unless the bytes are exactly what `encode_entry` would write.
    """
    first_line, _, line = data.partition(b"\n")
    found = hashlib.sha256(line).hexdigest()
    checksum = first_line.decode(errors="replace")
    if _SHA256.fullmatch(checksum) and checksum != found:
        raise CorruptCacheError(f"sha256 `{checksum}`", f"`{found}`")
    try:
        document = json.loads(line)
        entry = SourceEntry(_decode_key(document), document["content"], document["treeDigest"])
        digests = _SHA256.fullmatch(entry.content) and _TREE_DIGEST.fullmatch(entry.tree_digest)
        if digests and encode_entry(entry) == data:
            return entry
    except (KeyError, TypeError, ValueError, RecursionError):
        pass
    raise CorruptCacheError("a cache entry", "malformed data")


def _check_key(found: CacheKey, wanted: CacheKey) -> None:
    """Raise CorruptCacheError if a cache file records another artifact or other settings than `wanted`."""
    if found.filename == wanted.filename:
        return
    expected, got = format_source(wanted.source), format_source(found.source)
    raise CorruptCacheError(expected, got if got != expected else "the same source with different settings")


def _encode_key(key: CacheKey) -> dict[str, Any]:
    return {"source": source_identity(key.source), "settings": dict(key.settings)}


def _decode_key(document: Any) -> CacheKey:
    settings = document["settings"]
    if not isinstance(settings, dict) or not all(isinstance(value, str) for value in settings.values()):
        raise ValueError("settings must map names to strings")
    return CacheKey(parse_identity(document["source"]), settings)


def encode_json(value: object) -> bytes:
    """Encode JSON deterministically, with sorted keys and only ASCII characters."""
    return json.dumps(value, sort_keys=True, separators=(",", ":")).encode()


def encode_content(key: CacheKey, package: Package, limits: SizeLimits) -> bytes:
    """Encode an artifact's files as one cache file.

    Raises ValueError for unsafe paths or oversized content, which `decode_content` would later reject.
    """
    header = _encode_header(key, package)
    if len(header) > MAX_HEADER_BYTES:
        raise ValueError("the list of files is too long")
    try:
        _check_package(package, limits)
    except ArchiveError as error:
        raise ValueError(error.message) from None
    return b"".join([header, *(file.data for file in package.files.values())])


def decode_content(data: bytes, digest: str, limits: SizeLimits) -> tuple[CacheKey, Package]:
    """Decode a file from the cache's `contents/` directory into the artifact's cache key and files.

    Raises:
        CorruptCacheError: The data does not match `digest`, is malformed, unsafe or too large.
    """
    found = hashlib.sha256(data).hexdigest()
    if found != digest:
        raise CorruptCacheError(f"sha256 `{digest}`", f"`{found}`")
    end = data.find(b"\n", 0, MAX_HEADER_BYTES) + 1
    try:
        document = json.loads(data[:end])
        package = Package(
            dict(_split_files(document["files"], memoryview(data)[end:])),
            document["links"],
            tuple(document["outside"]),
        )
        key = _decode_key(document)
        _check_package(package, limits)
        if _encode_header(key, package) == data[:end]:
            return key, package
    except ArchiveError as error:
        raise CorruptCacheError("safe content", f"content that {error.violation.text}") from None
    except (AttributeError, KeyError, TypeError, ValueError, RecursionError):
        pass
    raise CorruptCacheError("cached artifact content", "malformed data")


def max_content_bytes(limits: SizeLimits) -> int:
    """Return the largest valid size, in bytes, of a file in the cache's `contents/` directory."""
    return MAX_HEADER_BYTES + limits.content


def _encode_header(key: CacheKey, package: Package) -> bytes:
    document = {
        **_encode_key(key),
        "files": [[path, f"{file.mode:o}", len(file.data)] for path, file in package.files.items()],
        "links": dict(package.links),
        "outside": package.outside,
    }
    return encode_json(document) + b"\n"


def _split_files(listed: Any, content: memoryview) -> Iterator[tuple[str, PackageFile]]:
    """Split a cached artifact's concatenated bytes into files, given each (path, mode, size) in `listed`."""
    sizes = [size for _, _, size in listed]
    if min(sizes, default=0) < 0 or sum(sizes) != len(content):
        raise ValueError("the recorded file sizes do not match the content")
    start = 0
    for path, mode, size in listed:
        yield path, PackageFile(bytes(content[start : start + size]), executable=mode == "755")
        start += size


def _check_package(package: Package, limits: SizeLimits) -> None:
    """Raise ArchiveError or ValueError if the package has an unsafe path or exceeds a size limit."""
    tree, meter = FileTree(limits), SizeMeter(limits, limits.archive)
    for path, file in package.files.items():
        meter.count_content(len(file.data))
        tree.add_file(_require_canonical_path(path), file)
    if max(len(package.links), len(package.outside)) > limits.entries:
        raise ArchiveError(Violation.TOO_MANY_ENTRIES)
    for path in chain(package.links, package.links.values(), package.outside):
        _require_canonical_path(path)


def _require_canonical_path(path: str) -> str:
    if parse_entry_path(path.encode()) != path:
        raise ValueError("a path is not in canonical form")
    return path


@dataclass(frozen=True, slots=True)
class CacheFile:
    """A cache file's name, size in bytes and modification time."""

    name: str
    size: int
    mtime: float

    @property
    def is_partial(self) -> bool:
        """Whether this is a temporary file from a running or interrupted write."""
        return self.name.startswith(_PARTIAL_PREFIX)


class CacheDirectory:
    """An open cache directory, accessed through its file descriptor. I/O failures raise OSError."""

    def __init__(self, path: Path, handle: int) -> None:
        self.path = path
        self._handle = handle

    def read(self, name: str, limit: int) -> bytes | None:
        """Return a file's content, or None if it is missing.

        Raises:
            CorruptCacheError: The file is not a regular file or is larger than `limit` bytes.
        """
        try:
            file = os.open(name, _READ_FLAGS, dir_fd=self._handle)
        except FileNotFoundError:
            return None
        except OSError as error:
            if error.errno in _NOT_A_FILE_ERRNOS:
                raise CorruptCacheError("a regular file", "a link or a socket") from None
            raise
        try:
            return _read_file(file, limit)
        finally:
            os.close(file)

    def has(self, name: str) -> bool:
        """Return whether `name` exists, without following links."""
        try:
            os.stat(name, dir_fd=self._handle, follow_symlinks=False)
        except FileNotFoundError:
            return False
        return True

    def add(self, name: str, data: bytes) -> None:
        """Write a file atomically. If it already exists, only update its modification time."""
        if self.has(name):
            self.touch(name)
            return
        partial = _PARTIAL_PREFIX + os.urandom(8).hex()
        file = os.open(partial, _CREATE_FLAGS, 0o600, dir_fd=self._handle)
        try:
            _write_file(file, data)
            os.rename(partial, name, src_dir_fd=self._handle, dst_dir_fd=self._handle)
        except BaseException:
            with suppress(OSError):
                os.unlink(partial, dir_fd=self._handle)
            raise

    def touch(self, name: str) -> None:
        """Mark a file as recently used, ignoring errors."""
        with suppress(OSError):
            os.utime(name, dir_fd=self._handle, follow_symlinks=False)

    def list_files(self) -> list[CacheFile]:
        """List the cache files in name order, skipping unrelated files."""
        with os.scandir(self._handle) as scan:
            names = sorted(entry.name for entry in scan if _CACHE_FILENAME.fullmatch(entry.name))
        return [file for name in names if (file := self._stat_file(name)) is not None]

    def remove(self, name: str) -> None:
        """Remove a file if it exists."""
        with suppress(FileNotFoundError):
            os.unlink(name, dir_fd=self._handle)

    def _stat_file(self, name: str) -> CacheFile | None:
        try:
            status = os.stat(name, dir_fd=self._handle, follow_symlinks=False)
        except FileNotFoundError:
            return None
        return None if stat.S_ISDIR(status.st_mode) else CacheFile(name, status.st_size, status.st_mtime)


@contextmanager
def open_cache_directory(directory: Path, name: str, *, create: bool = False) -> Iterator[CacheDirectory]:
    """Open the subdirectory `name` of the cache at `directory`, optionally creating both.

    Raises:
        OSError: Either directory is inaccessible, owned by another user or writable by others.
    """
    with (
        _open_private_directory(directory, None, create) as parent,
        _open_private_directory(name, parent, create) as handle,
    ):
        yield CacheDirectory(directory / name, handle)


@contextmanager
def _open_private_directory(path: Path | str, parent: int | None, create: bool) -> Iterator[int]:
    if create:
        with suppress(FileExistsError):
            os.mkdir(path, 0o700, dir_fd=parent)
    handle = os.open(path, _DIRECTORY_FLAGS, dir_fd=parent)
    try:
        status = os.fstat(handle)
        if status.st_uid != os.geteuid() or status.st_mode & (stat.S_IWGRP | stat.S_IWOTH):
            raise PermissionError(errno.EPERM, "writable by other users", str(path))
        yield handle
    finally:
        os.close(handle)


def _read_file(file: int, limit: int) -> bytes:
    status = os.fstat(file)
    if not stat.S_ISREG(status.st_mode):
        raise CorruptCacheError("a regular file", "a directory, a pipe or a device")
    if status.st_size > limit:
        raise CorruptCacheError(f"at most {limit:,} bytes", f"{status.st_size:,}")
    with os.fdopen(file, "rb", closefd=False) as opened:
        return opened.read(status.st_size + 1)


def _write_file(file: int, data: bytes) -> None:
    """Write `data`, flush it to disk and close the file descriptor."""
    try:
        os.fchmod(file, 0o600)
        rest = memoryview(data)
        while rest:
            rest = rest[os.write(file, rest) :]
        os.fsync(file)
    finally:
        os.close(file)


@dataclass(frozen=True, slots=True)
class CacheStats:
    """Cache usage. `size` is in bytes. Times are Unix timestamps, or None if the cache is empty."""

    artifacts: int
    size: int
    oldest_use: float | None
    newest_use: float | None


@dataclass(frozen=True, slots=True)
class PruneCutoff:
    """Unix timestamps that determine which files to prune.

    Attributes:
        unused: Remove artifacts that were last used before this time.
        orphaned: Remove temporary and unreferenced files that were written before this time.
    """

    unused: float
    orphaned: float


PRUNE_ALL: Final = PruneCutoff(math.inf, math.inf)


@dataclass(frozen=True, slots=True)
class PrunedFile:
    """A cache file selected for deletion.

    `entry` says which artifact the file records, and is set only for readable files in the cache's
    `sources/` directory. `is_orphan` is true if the file belongs to no cached artifact, such as a temporary
    file from an interrupted write.
    """

    directory: str
    file: CacheFile
    entry: SourceEntry | None = None
    is_orphan: bool = False

    @property
    def is_entry(self) -> bool:
        """Whether this file is an artifact's record in `sources/`, so deleting it evicts the artifact."""
        return self.directory == SOURCES and not self.is_orphan


def read_cache_stats(directory: Path) -> CacheStats:
    """Measure the cache at `directory`. Raises OSError if it cannot be read."""
    sources = _list_files(directory, SOURCES)
    used = [file.mtime for file in sources if not file.is_partial]
    size = sum(file.size for file in [*sources, *_list_files(directory, CONTENTS)])
    return CacheStats(len(used), size, min(used, default=None), max(used, default=None))


def prune_cache(directory: Path, cutoff: PruneCutoff, *, dry_run: bool = False) -> Sequence[PrunedFile]:
    """Delete the artifact cache's expired and leftover files, and return what was deleted.

    With `dry_run`, return the same result without deleting anything. Raises OSError on failure.
    """
    # List entries before contents. Otherwise an entry added in between would appear to have no content.
    entries = _list_entries(directory)
    removals = list(_select_removals(entries, _list_files(directory, CONTENTS), cutoff))
    if not dry_run:
        for removal in removals:
            with open_cache_directory(directory, removal.directory) as files:
                files.remove(removal.file.name)
    return removals


def _list_files(directory: Path, name: str) -> Sequence[CacheFile]:
    with suppress(FileNotFoundError), open_cache_directory(directory, name) as opened:
        return opened.list_files()
    return ()


def _list_entries(directory: Path) -> Sequence[tuple[CacheFile, SourceEntry | None]]:
    """List the artifact records in the cache's `sources/` directory, decoding those that are not corrupt."""
    with suppress(FileNotFoundError), open_cache_directory(directory, SOURCES) as sources:
        return [(file, _try_read_entry(sources, file.name)) for file in sources.list_files()]
    return ()


def _try_read_entry(sources: CacheDirectory, name: str) -> SourceEntry | None:
    try:
        data = sources.read(name, MAX_ENTRY_BYTES)
        return decode_entry(data) if data is not None else None
    except CorruptCacheError:
        return None


def _select_removals(
    entries: Sequence[tuple[CacheFile, SourceEntry | None]],
    contents: Sequence[CacheFile],
    cutoff: PruneCutoff,
) -> Iterator[PrunedFile]:
    """Yield the cache files to delete: expired artifact records first, then content that no record uses."""
    present = {file.name for file in contents}
    referenced: set[str] = set()
    freed: set[str] = set()
    for file, entry in entries:
        dangling = entry is not None and entry.content not in present
        expired = dangling or file.mtime < (cutoff.orphaned if file.is_partial else cutoff.unused)
        if entry is not None:
            (freed if expired else referenced).add(entry.content)
        if expired:
            yield PrunedFile(SOURCES, file, entry, is_orphan=file.is_partial)
    for file in contents:
        if file.name not in referenced and (file.name in freed or file.mtime < cutoff.orphaned):
            yield PrunedFile(CONTENTS, file, is_orphan=file.name not in freed)
