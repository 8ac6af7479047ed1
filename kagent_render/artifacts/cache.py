"""The cache of what was fetched.

The cache: what was fetched once, on the user's disk, shared by all roots, threads and processes.

`sources/<key>` says which content belongs to a source, `contents/<sha256>` holds it. Nothing is believed: all
is hashed and compared again on every read; what is not as it was kept is a failure, never a reason to fetch.
Files are whole or not there, and none is ever replaced.

The cache's entry of one source: which content was fetched for it.

Two lines: the sha256 of the second, and JSON. Its name is a digest of all that decides on the content.

The cache's file of one content: a line of JSON that lists what follows, then the bytes of all files.

The file's name is the sha256 of all its bytes. What it lists obeys the rules of archives: whoever can write a
file can give it the right name.

A folder of the cache on disk: files named by digests, reached through the folder's handle.

What lies in the cache, and what of it may go.

Safe beside processes that read and write: a file that goes away under them counts as not held.
"""

from __future__ import annotations

import errno
import hashlib
import json
import math
import os
import re
import stat
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from itertools import chain
from typing import TYPE_CHECKING, Any, Final

from kagent_render.api.source_identity import format_source, parse_identity, source_identity
from kagent_render.artifacts.archive.tree import FileTree, SizeMeter, parse_entry_path
from kagent_render.artifacts.errors import ArchiveError, ArtifactError, Violation
from kagent_render.artifacts.package import Package, PackageFile, tree_digest
from kagent_render.diagnostics.reasons import Reason
from kagent_render.diagnostics.text import printable
from kagent_render.net import MIB, SizeLimits

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence
    from pathlib import Path

    from kagent_render.api.hub import ArtifactSource


SOURCES: Final = "sources"
CONTENTS: Final = "contents"

MAX_ENTRY_BYTES: Final = 64 << 10
"""The largest entry of a source; a longer one is not kept."""

FORMAT_VERSION: Final = 1
"""Part of every name. Raise it whenever fetchers begin to give other content for a source than before."""

_SHA256: Final = re.compile(r"[0-9a-f]{64}")
_TREE_DIGEST: Final = re.compile(r"sha256:[0-9a-f]{64}")

MAX_HEADER_BYTES: Final = 4 * MIB
"""The longest list of files, links and what is outside; content with a longer one is not kept."""

_DIRECTORY_FLAGS: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC
_CREATE_FLAGS: Final = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC
_READ_FLAGS: Final = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
_NOT_A_FILE_ERRNOS: Final = (errno.ELOOP, errno.EMLINK, errno.ENXIO)  # a link, told in two ways; a socket
_PARTIAL_PREFIX: Final = ".partial-"
_CACHE_FILENAME: Final = re.compile(r"[0-9a-f]{64}|\.partial-[0-9a-f]{16}")

ORPHAN_GRACE_SECONDS: Final = 3600
"""How long a file that no entry names may still be one that a slow process is about to name."""


class NoCache:
    """A cache that holds nothing."""

    def get(self, source: ArtifactSource, settings: Mapping[str, str]) -> Package | None:  # noqa: ARG002
        """Nothing."""
        return None

    def put(self, source: ArtifactSource, settings: Mapping[str, str], package: Package) -> None:
        """Forget the package at once."""


class DiskCache:
    """A cache in a folder; one that cannot be read or written, or is not the user's alone, holds nothing."""

    def __init__(self, directory: Path, limits: SizeLimits | None = None) -> None:
        self._directory = directory
        self._limits = limits or SizeLimits()

    def get(self, source: ArtifactSource, settings: Mapping[str, str]) -> Package | None:
        """The package that was kept; raises ArtifactFailure where a file is not what was kept."""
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
        """Keep a package that is not there yet: its content first, then the entry that names it."""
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
            # An entry that says something else stays, and its content, which is gone, is not this one.
            # A content that was damaged is never named again.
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
    """Turn what is wrong with the file at `place` into a failure of `source`."""
    try:
        yield
    except CorruptCacheError as error:
        shown = printable(str(path)).replace("`", "'")
        raise ArtifactError(
            Reason.ARTIFACT_DIGEST_MISMATCH,
            f"what is cached of {format_source(source)} in `{shown}` is not what was kept: {error}",
            hint="either the disk damaged the file, or somebody tampered with it: find out which, then run "
            "`kagent-render cache prune --all`, or delete the file",
        ) from None


class CorruptCacheError(Exception):
    """A file of the cache that is not what it says; both texts stand in a sentence."""

    def __init__(self, expected: str, got: str) -> None:
        super().__init__(f"expected {expected}, got {got}")


@dataclass(frozen=True, slots=True)
class CacheKey:
    """What content was fetched for: a source, and the settings that decided on the content with it."""

    source: ArtifactSource
    settings: Mapping[str, str]

    @property
    def filename(self) -> str:
        """The name of the source's entry: equal for what gives the same content, and for nothing else."""
        return hashlib.sha256(encode_json({"format": FORMAT_VERSION, **_encode_key(self)})).hexdigest()


@dataclass(frozen=True, slots=True)
class SourceEntry:
    """Which content belongs to a subject: the sha256 of its file, in hex, and the tree digest in it."""

    key: CacheKey
    content: str
    tree_digest: str


def encode_entry(entry: SourceEntry) -> bytes:
    """The one spelling of an entry."""
    document = {
        **_encode_key(entry.key),
        "content": entry.content,
        "treeDigest": entry.tree_digest,
    }
    line = encode_json(document)
    return hashlib.sha256(line).hexdigest().encode() + b"\n" + line


def decode_entry(data: bytes) -> SourceEntry:
    """The entry that `data` spells; raises EntryDamagedError."""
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
    raise CorruptCacheError("the entry of an artifact", "something else")


def _check_key(found: CacheKey, wanted: CacheKey) -> None:
    """Raise EntryDamagedError where a file was written for another subject than the one it is read for."""
    if found.filename == wanted.filename:
        return
    expected, got = format_source(wanted.source), format_source(found.source)
    raise CorruptCacheError(expected, got if got != expected else "the same with other settings")


def _encode_key(key: CacheKey) -> dict[str, Any]:
    """The members that name a subject in every file of the cache."""
    return {"source": source_identity(key.source), "settings": dict(key.settings)}


def _decode_key(document: Any) -> CacheKey:
    """The subject that a file names; raises KeyError, TypeError or ValueError."""
    settings = document["settings"]
    if not isinstance(settings, dict) or not all(isinstance(value, str) for value in settings.values()):
        raise ValueError("settings are texts by name")
    return CacheKey(parse_identity(document["source"]), settings)


def encode_json(value: object) -> bytes:
    """The one spelling of a JSON value; ASCII, so that every text has one."""
    return json.dumps(value, sort_keys=True, separators=(",", ":")).encode()


def encode_content(key: CacheKey, package: Package, limits: SizeLimits) -> bytes:
    """The one spelling of a content; raises ValueError for what could not be decoded within `limits`."""
    header = _encode_header(key, package)
    if len(header) > MAX_HEADER_BYTES:
        raise ValueError("the list of files is too long")
    try:
        _check_package(package, limits)
    except ArchiveError as error:
        raise ValueError(error.message) from None
    return b"".join([header, *(file.data for file in package.files.values())])


def decode_content(data: bytes, digest: str, limits: SizeLimits) -> tuple[CacheKey, Package]:
    """The content whose bytes have the sha256 `digest`, and what it was fetched for.

    Raises EntryDamagedError.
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
        raise CorruptCacheError("what an archive may hold", error.violation.text) from None
    except (AttributeError, KeyError, TypeError, ValueError, RecursionError):
        pass
    raise CorruptCacheError("the content of an artifact", "something else")


def max_content_bytes(limits: SizeLimits) -> int:
    """The size of the largest file of a content within `limits`."""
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
    """Every listed file with its part of `content`; raises ValueError unless the parts are all of it."""
    sizes = [size for _, _, size in listed]
    if min(sizes, default=0) < 0 or sum(sizes) != len(content):
        raise ValueError("the sizes do not add up")
    start = 0
    for path, mode, size in listed:
        yield path, PackageFile(bytes(content[start : start + size]), executable=mode == "755")
        start += size


def _check_package(package: Package, limits: SizeLimits) -> None:
    """Raise ArchiveRefused or ValueError for what no archive within `limits` can give."""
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
        raise ValueError("a path is not in its one spelling")
    return path


@dataclass(frozen=True, slots=True)
class CacheFile:
    """A file of the cache's own naming: its size in bytes, and when it was last written or touched."""

    name: str
    size: int
    mtime: float

    @property
    def is_partial(self) -> bool:
        """Whether somebody writes it at this moment, or died when he did."""
        return self.name.startswith(_PARTIAL_PREFIX)


class CacheDirectory:
    """The files of one open folder; whatever the system refuses is an OSError."""

    def __init__(self, path: Path, handle: int) -> None:
        self.path = path
        self._handle = handle

    def read(self, name: str, limit: int) -> bytes | None:
        """A file's bytes, None where it is not there; raises EntryDamagedError for what cannot be one."""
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
        """Whether anything has that name."""
        try:
            os.stat(name, dir_fd=self._handle, follow_symlinks=False)
        except FileNotFoundError:
            return False
        return True

    def add(self, name: str, data: bytes) -> None:
        """Write a whole file, or none; what has its name already stays as it is."""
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
        """Make now the time of a file, if that can be done."""
        with suppress(OSError):
            os.utime(name, dir_fd=self._handle, follow_symlinks=False)

    def list_files(self) -> list[CacheFile]:
        """Every file whose name is one of the cache's, by name; links are not followed."""
        with os.scandir(self._handle) as scan:
            names = sorted(entry.name for entry in scan if _CACHE_FILENAME.fullmatch(entry.name))
        return [file for name in names if (file := self._stat_file(name)) is not None]

    def remove(self, name: str) -> None:
        """Remove a file that may be gone already."""
        with suppress(FileNotFoundError):
            os.unlink(name, dir_fd=self._handle)

    def _stat_file(self, name: str) -> CacheFile | None:
        """A file as it is now; None where it is a folder, or gone."""
        try:
            status = os.stat(name, dir_fd=self._handle, follow_symlinks=False)
        except FileNotFoundError:
            return None
        return None if stat.S_ISDIR(status.st_mode) else CacheFile(name, status.st_size, status.st_mtime)


@contextmanager
def open_cache_directory(directory: Path, name: str, *, create: bool = False) -> Iterator[CacheDirectory]:
    """The files of the folder `name` in `folder`; both are made if wanted. Raises OSError.

    PermissionError where one of the two is not this user's alone.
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
            raise PermissionError(errno.EPERM, "others may write to it", str(path))
        yield handle
    finally:
        os.close(handle)


def _read_file(file: int, limit: int) -> bytes:
    status = os.fstat(file)
    if not stat.S_ISREG(status.st_mode):
        raise CorruptCacheError("a regular file", "a folder, a pipe or a device")
    if status.st_size > limit:
        raise CorruptCacheError(f"at most {limit:,} bytes", f"{status.st_size:,}")
    with os.fdopen(file, "rb", closefd=False) as opened:
        return opened.read(status.st_size + 1)


def _write_file(file: int, data: bytes) -> None:
    """Write and close a new file; its bytes are on the disk before anything names them."""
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
    """What the cache holds; times of use are seconds since 1970, None where nothing is held."""

    artifacts: int
    size: int
    oldest_use: float | None
    newest_use: float | None


@dataclass(frozen=True, slots=True)
class PruneCutoff:
    """What goes: entries last used before `unused`, and what no entry names, written before `leftover`."""

    unused: float
    orphaned: float


PRUNE_ALL: Final = PruneCutoff(math.inf, math.inf)


@dataclass(frozen=True, slots=True)
class PrunedFile:
    """A file that goes; `entry` is what it says where it is an entry that can be read.

    A leftover is a file that belongs to no artifact.
    """

    directory: str
    file: CacheFile
    entry: SourceEntry | None = None
    is_orphan: bool = False

    @property
    def is_entry(self) -> bool:
        """Whether an artifact is no longer held without this file."""
        return self.directory == SOURCES and not self.is_orphan


def read_cache_stats(directory: Path) -> CacheStats:
    """Count what is held in a folder; raises OSError."""
    sources = _list_files(directory, SOURCES)
    used = [file.mtime for file in sources if not file.is_partial]
    size = sum(file.size for file in [*sources, *_list_files(directory, CONTENTS)])
    return CacheStats(len(used), size, min(used, default=None), max(used, default=None))


def prune_cache(directory: Path, cutoff: PruneCutoff, *, dry_run: bool = False) -> Sequence[PrunedFile]:
    """Remove what is old enough, and say what; with `dry_run` only say it. Raises OSError."""
    # Listed in this order, a content that is placed at this moment is seen before its entry is missed.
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
    """Every file of the sources with what it says where it is an entry that can be read."""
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
    """Entries come first: a reader that finds one finds its content, too, or does without both."""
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
