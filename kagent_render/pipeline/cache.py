"""Cache parsed manifests and rendered files between runs.

The render cache is one SQLite file in the user's cache directory, shared by all projects and processes. Each
key is a hash of all inputs, including kagent-render's own code, so entries never need to be invalidated. See
`docs/design/decisions.md`.
"""

from __future__ import annotations

import dataclasses
import functools
import hashlib
import io
import json
import os
import re
import sqlite3
import stat
import sys
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any, Final

import click

from kagent_render import __version__
from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.common.formats.document import Document
from kagent_render.common.fs import Reader
from kagent_render.compiler.lock.inputs import CompiledPair, DigestedIndex
from kagent_render.compiler.policy import Policy
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.decoding import DecodedDocument, decode_document, restore_decoded
from kagent_render.manifests.objects import SECRET_KINDS, CachedFile, CachedLocator, is_input
from kagent_render.manifests.serialization import deserialize_resource, serialize_resource
from kagent_render.pipeline.roots import Root
from kagent_render.sources.builds.overlays import Kustomizations
from kagent_render.sources.discovery import Sources, discover_sources

ARTIFACT_CACHE_DIRECTORY = "artifacts"
"""The subdirectory of the cache directory that contains downloaded artifacts."""

_DATABASE_FILE = "memo.sqlite"
_MAX_DATABASE_BYTES = 512 * 1024 * 1024
"""A database that grows beyond this size is deleted and recreated."""

_BUSY_TIMEOUT_SECONDS = 2.0
_CHECKSUM_BYTES = 32
_SCHEMA = "CREATE TABLE IF NOT EXISTS memo (key TEXT PRIMARY KEY, content BLOB NOT NULL)"

_URL_CREDENTIALS: Final = re.compile(rb'://[^\s"]*[@?]')
"""Matches a URL with user information or a query string. Either may contain a credential."""

_MAX_ENTRY_BYTES: Final = 1024 * 1024
"""The size limit for one parsed file. YAML aliases can expand a small file into a very large value."""


def cache_directory() -> Path:
    """Return the path of the cache directory, following the XDG Base Directory Specification.

    Raises:
        RuntimeError: The home directory is unknown or not an absolute path.
    """
    base = Path(os.environ.get("XDG_CACHE_HOME", ""))
    if not base.is_absolute():
        base = Path.home() / ".cache"
    if not base.is_absolute():
        raise RuntimeError("the home directory is a relative path")
    return base / "kagent-render"


def ensure_cache_directory() -> Path | None:
    """Create the cache directory if needed. Return None if that fails or other users can write to it."""
    try:
        directory = cache_directory()
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        return directory if is_private_directory(directory) else None
    except (OSError, RuntimeError):
        return None


def is_private_directory(directory: Path) -> bool:
    """Return True if the path is a directory, not a symlink, that only the current user can write to."""
    info = directory.lstat()
    private = info.st_uid == os.geteuid() and not info.st_mode & (stat.S_IWGRP | stat.S_IWOTH)
    return private and stat.S_ISDIR(info.st_mode)


@contextmanager
def open_render_cache(*, enabled: bool) -> Iterator[RenderCache]:
    """Open the cache on disk. If it is disabled or cannot be opened, entries stay in memory."""
    connection = None
    if enabled and (directory := ensure_cache_directory()):
        try:
            connection = _connect(directory)
        except (sqlite3.OperationalError, OSError):
            pass  # the database is locked or read-only, or the disk is full
        except sqlite3.DatabaseError:  # the file is corrupt
            remove_render_cache(directory)
    with closing(RenderCache(connection)) as cache:
        yield cache


class RenderCache:
    """A key-value cache in SQLite, or only in memory without a connection. A database error is a miss."""

    def __init__(self, connection: sqlite3.Connection | None) -> None:
        self._connection = connection
        self._new: dict[str, bytes] = {}

    def get(self, key: str) -> bytes | None:
        """Return an entry, or None if it does not exist or has a wrong checksum."""
        if key in self._new or self._connection is None:
            return self._new.get(key)
        try:
            row = self._connection.execute("SELECT content FROM memo WHERE key = ?", (key,)).fetchone()
        except sqlite3.Error:
            return None
        if row is None or not isinstance(row[0], bytes):
            return None
        checksum, content = row[0][:_CHECKSUM_BYTES], row[0][_CHECKSUM_BYTES:]
        return content if checksum == _checksum(key, content) else None

    def put(self, key: str, content: bytes) -> None:
        """Queue an entry to be written when the cache is closed."""
        self._new[key] = content

    def close(self) -> None:
        """Write the queued entries in one transaction and close the database."""
        if self._connection is None:
            return
        rows = ((key, _checksum(key, content) + content) for key, content in self._new.items())
        with suppress(sqlite3.Error):
            # End the read transaction. SQLite rejects writes in it once another process has written.
            self._connection.rollback()
            if self._new:
                with self._connection:
                    self._connection.executemany("INSERT OR REPLACE INTO memo VALUES (?, ?)", rows)
            self._connection.close()


def _checksum(key: str, content: bytes) -> bytes:
    digest = hashlib.sha256(key.encode())
    digest.update(content)
    return digest.digest()


def _connect(directory: Path) -> sqlite3.Connection:
    path = directory / _DATABASE_FILE
    if path.exists() and path.stat().st_size > _MAX_DATABASE_BYTES:
        remove_render_cache(directory)
    connection = sqlite3.connect(path, timeout=_BUSY_TIMEOUT_SECONDS)
    connection.execute("PRAGMA journal_mode = WAL")
    connection.execute("PRAGMA synchronous = OFF")
    connection.execute(_SCHEMA)
    # One read transaction avoids locking the file for every lookup. In WAL mode, it does not block writers.
    connection.execute("BEGIN")
    return connection


def remove_render_cache(directory: Path) -> None:
    """Delete the database and its journal files."""
    for suffix in ("", "-wal", "-shm"):
        with suppress(OSError):
            (directory / f"{_DATABASE_FILE}{suffix}").unlink()


def cache_key(value: object) -> str:
    """Hash a JSON-serializable value into a cache key."""
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()


@functools.cache
def program_fingerprint() -> str:
    """Return a hash that changes when Python, an installed package or a renderer source file changes."""
    installed = sorted(path.name for path in Path(click.__file__).parents[1].glob("*-info"))
    digest = hashlib.sha256("\n".join([__version__, sys.version, *installed]).encode())
    for directory, _, names in sorted(os.walk(Path(__file__).parent.parent)):
        for path in sorted(f"{directory}/{name}" for name in names if name.endswith((".py", ".yaml"))):
            info = os.stat(path)  # noqa: PTH116 - pathlib is three times slower here
            digest.update(os.fsencode(f"{path} {info.st_size} {info.st_mtime_ns}\n"))
    return digest.hexdigest()


def encode_pair(revision: str, files: Mapping[str, bytes]) -> bytes:
    """Serialize an agent for the cache: a JSON line with its revision and file sizes, then the files."""
    head = json.dumps([revision, {path: len(content) for path, content in files.items()}])
    return b"\n".join([head.encode(), b"".join(files.values())])


def decode_pair(content: bytes) -> tuple[str, dict[str, bytes]]:
    """Parse the output of `encode_pair`."""
    stream = io.BytesIO(content)
    revision, sizes = json.loads(stream.readline().decode())
    return revision, {path: stream.read(size) for path, size in sizes.items()}


def root_cache_key(policy: Policy, config: RenderConfig) -> str:
    """Return the part of the cache key that all agents share: the installed code and the RenderConfig."""
    settings = [dataclasses.asdict(policy), config.retention.protect, config.replaces_runtimes]
    return cache_key([program_fingerprint(), *settings])


class CompileCache:
    """Skips compiling an agent if an earlier run compiled the same inputs without errors or warnings.

    Use one instance for one run over one project.
    """

    def __init__(self, cache: RenderCache, root_key: str) -> None:
        self._cache = cache
        self._root_key = root_key
        self._prefix = ""

    def diagnose(self, compiled: CompiledPair, digested: DigestedIndex) -> list[Diagnostic]:
        """Return the diagnostics of an agent's sandboxes, compiling them only on a cache miss."""
        if not self._prefix:
            # Secret manifests can cause diagnostics without affecting the rendered files.
            inventory = digested.inventory
            secrets = sorted((name, sorted(secret.keys)) for name, secret in inventory.secrets.items())
            self._prefix = cache_key(["compiled", self._root_key, secrets, sorted(inventory.deferred_errors)])
        key = self._prefix + compiled.fingerprint
        if self._cache.get(key) is not None:
            return []
        if not compiled.diagnostics:
            self._cache.put(key, b"")
        return compiled.diagnostics


@contextmanager
def read_sources(
    root: Root, config: RenderConfig, *, use_cache: bool
) -> Iterator[tuple[Sources, Callable[[Document], DecodedDocument]]]:
    """Yield a project's YAML documents and a function that validates one against its schema.

    For unchanged files, both steps use cached results. Call the function on every document inside the
    `with` block, because new results are saved to the cache when the block ends.
    """
    if root.inferred:
        documents = tuple(filter(is_input, root.inferred.documents.values()))
        yield Sources(documents, (), Kustomizations(root.reader, ())), decode_document
        return
    with open_render_cache(enabled=use_cache) as cache:
        files = ParseCache(cache, program_fingerprint(), root.reader)
        checkout = root.checkout
        checkout.builds = cache
        sources = discover_sources(root.reader, config, files.lookup, checkout=checkout)
        yield sources, files.decode
        if not root.is_review_only:  # Its objects are not decoded, so its files would be cached as empty.
            files.save(sources.uncacheable)


class ParseCache:
    """Skips parsing and validation for source files whose content was seen in an earlier run.

    Files that have diagnostics or may contain credentials are never cached.
    """

    def __init__(self, cache: RenderCache, fingerprint: str, reader: Reader) -> None:
        self._cache = cache
        self._prefix = cache_key(["file", fingerprint])
        self._reader = reader
        self._hits: dict[Document, DecodedDocument] = {}
        self._misses: dict[str, str] = {}
        self._decoded: defaultdict[str, list[DecodedDocument]] = defaultdict(list)

    def lookup(self, contents: Mapping[str, bytes]) -> dict[str, list[Document]]:
        """Given file contents by path, return the parsed YAML documents of the files that are cached."""
        documents = {}
        for path, data in contents.items():
            digest = hashlib.sha256(data).hexdigest()
            # The same bytes can give different objects and errors in a JSON file and in a YAML file.
            key = self._prefix + digest + (".json" if path.endswith(".json") else "")
            entry = self._cache.get(key)
            if entry is None:
                self._misses[path] = key
                continue
            file = CachedFile(self._reader, path, digest)
            decoded = {item.document: item for item in _decode_file_entry(entry, file, path)}
            self._hits.update(decoded)
            documents[path] = list(decoded)
        return documents

    def decode(self, document: Document) -> DecodedDocument:
        """Validate a YAML document and convert it to a typed object, reusing any cached result."""
        cached = self._hits.get(document)
        if cached is not None:
            return cached
        decoded = decode_document(document)
        if document.entrypoint is None:  # A chart's object is not part of the file that it points at.
            self._decoded[document.path].append(decoded)
        return decoded

    def save(self, excluded: Collection[str]) -> None:
        """Cache the source files that had to be parsed this time, except for the paths in `excluded`."""
        for path, key in self._misses.items():
            entry = _encode_file_entry(self._decoded[path]) if path not in excluded else None
            if entry is not None:
                self._cache.put(key, entry)


def _encode_file_entry(decoded: Iterable[DecodedDocument]) -> bytes | None:
    """Serialize the parsed documents of one source file for the cache.

    Return None to skip caching if the file has diagnostics, may contain credentials, is too large or
    cannot be represented as JSON.
    """
    items: list[Any] = []
    for item in decoded:
        if item.diagnostics or item.document.ref.kind in SECRET_KINDS:
            return None
        resource = serialize_resource(item.resource) if item.resource is not None else None
        items.append([item.document.prefix, item.document.value, resource])
    try:
        content = json.dumps(items, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode()
    except ValueError:
        return None  # NaN, infinity and lone surrogates cannot be encoded
    return content if len(content) <= _MAX_ENTRY_BYTES and not _URL_CREDENTIALS.search(content) else None


def _decode_file_entry(content: bytes, file: CachedFile, path: str) -> Iterator[DecodedDocument]:
    for number, (prefix, value, resource) in enumerate(json.loads(content.decode())):
        document = Document(path, value, CachedLocator(file, number), tuple(prefix))
        yield restore_decoded(
            document, deserialize_resource(resource, document) if resource is not None else None
        )
