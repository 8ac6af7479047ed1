"""The user's cache folder, and the artifact cache in it.

What an earlier run wrote for the same inputs, so that it need not be prepared again.

A pair's key covers everything that its files depend on, the program itself included; a hit gives the very
bytes. Checks of the pair are never skipped: only writing what they passed is.

The memo on disk: one SQLite file in the user's cache folder, shared by all roots and processes.

What earlier runs read: a file of the same bytes is neither parsed nor validated again.

Only files about which there was nothing to tell are remembered, and none with a Secret or what makes one.
"""

from __future__ import annotations

import dataclasses
import functools
import hashlib
import json
import os
import re
import stat
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Protocol

import click

from kagent_render import __version__
from kagent_render.api.decoding import DecodedDocument, decode_document, restore_decoded
from kagent_render.api.serialization import deserialize_resource, serialize_resource
from kagent_render.formats.document import Document
from kagent_render.source.objects import CachedFile, CachedLocator

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Collection, Mapping

    from _typeshed import ReadableBuffer as Buffer

    from kagent_render.compile.policy import Policy
    from kagent_render.diagnostics.model import ObjectRef
    from kagent_render.fs import Reader
    from kagent_render.graph.tree import AgentNode
    from kagent_render.lock.inputs import CompiledPair
    from kagent_render.lock.retention import LockHistory
    from kagent_render.source.config import RenderConfig


ARTIFACT_CACHE_DIRECTORY = "artifacts"
"""The folder of the artifact cache, in the user's cache folder."""

_DATABASE_FILE = "memo.sqlite"
_MAX_DATABASE_BYTES = 512 * 1024 * 1024
"""Bytes of the file beyond which it is begun anew."""

_BUSY_TIMEOUT_SECONDS = 2.0
_CHECKSUM_BYTES = 32
_SCHEMA = "CREATE TABLE IF NOT EXISTS memo (key TEXT PRIMARY KEY, content BLOB NOT NULL)"
_SELECT = "SELECT key, content FROM memo WHERE key IN (SELECT value FROM json_each(?))"

_SECRET_KINDS: Final = ("Secret", "ExternalSecret", "SealedSecret")
_URL_CREDENTIALS: Final = re.compile(rb'://[^\s"]*[@?]')
"""User information and the query of an address: where a file without a Secret may carry a credential."""

_MAX_ENTRY_BYTES: Final = 1024 * 1024
"""Bytes of the largest entry: aliases may make far more of a file than it is."""


def cache_directory() -> Path:
    """Where the cache folder is, or would be (XDG base directories); raises RuntimeError without a home."""
    base = Path(os.environ.get("XDG_CACHE_HOME", ""))
    if not base.is_absolute():
        base = Path.home() / ".cache"
    if not base.is_absolute():
        raise RuntimeError("the home folder is a relative path")
    return base / "kagent-render"


def ensure_cache_directory() -> Path | None:
    """The cache folder, made if need be; None where others may write to it, or where there can be none."""
    try:
        directory = cache_directory()
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        return directory if is_private_directory(directory) else None
    except (OSError, RuntimeError):
        return None


def is_private_directory(directory: Path) -> bool:
    """Whether this is a real folder of this user, to which nobody else may write; raises OSError."""
    info = directory.lstat()
    private = info.st_uid == os.geteuid() and not info.st_mode & (stat.S_IWGRP | stat.S_IWOTH)
    return private and stat.S_ISDIR(info.st_mode)


@dataclass(frozen=True, slots=True)
class CachedPair:
    """The files of one pair as they were written: its lock, and its manifests by ActorTemplate name."""

    revision: str
    lock: bytes
    manifests: Mapping[str, bytes]
    retained: tuple[str, ...]


class RenderCache(Protocol):
    """Remembers content by key; may forget at any time, and never gives anything but what it was told."""

    def get_many(self, keys: Iterable[str]) -> dict[str, bytes]:
        """What was remembered under those of the keys that are known."""
        ...

    def put(self, key: str, content: bytes) -> None:
        """Keep content for later runs."""
        ...


class InMemoryRenderCache:
    """A memo for one process; the twin of the one on disk."""

    def __init__(self) -> None:
        self.contents: dict[str, bytes] = {}

    def get_many(self, keys: Iterable[str]) -> dict[str, bytes]:
        """What was remembered under those of the keys that are known."""
        return {key: self.contents[key] for key in keys if key in self.contents}

    def put(self, key: str, content: bytes) -> None:
        """Keep content."""
        self.contents[key] = content


def encode_pair(pair: CachedPair) -> bytes:
    """A pair as a memo keeps it: one line of JSON that says what is how long, then the files as they are."""
    sizes = {name: len(text) for name, text in pair.manifests.items()}
    head = json.dumps([pair.revision, len(pair.lock), sizes, pair.retained])
    return b"\n".join([head.encode(), pair.lock + b"".join(pair.manifests.values())])


def decode_pair(content: bytes) -> CachedPair:
    """The pair that `encode_pair` was given."""
    head, _, texts = content.partition(b"\n")
    revision, lock_size, sizes, retained = json.loads(head)
    manifests, start = {}, lock_size
    for name, size in sizes.items():
        manifests[name] = texts[start : start + size]
        start += size
    return CachedPair(revision, texts[:lock_size], manifests, tuple(retained))


def root_cache_key(program: str, policy: Policy, config: RenderConfig) -> str:
    """What the keys of all pairs of a root share; `program` identifies the program that runs."""
    shared = [program, dataclasses.asdict(policy), config.retention.revisions, config.retention.protect]
    return cache_key(shared)


def pair_cache_key(
    root_key: str,
    compiled: CompiledPair,
    digests: Mapping[ObjectRef, str],
    history: LockHistory | None,
    in_use: Collection[str],
) -> str:
    """The key of one pair: its tree, every input by digest, the record, and what came before."""
    harness, record = compiled.harness, compiled.record
    return cache_key(
        [
            root_key,
            str(compiled.pair),
            [harness.ref.api_version, digests[harness.ref]],
            [record.name, record.version, record.digest],
            [[boundary.adapter.name, boundary.adapter.format] for boundary, _ in compiled.boundaries],
            [_node_key(node, compiled, digests) for node in compiled.nodes],
            _history_key(history) if history is not None else None,
            sorted(in_use),
        ]
    )


def _node_key(node: AgentNode, compiled: CompiledPair, digests: Mapping[ObjectRef, str]) -> list[object]:
    template = node.template
    resolved = compiled.resolved[template.name]
    return [
        node.path,
        node.isolation,
        node.boundary,
        node.description,
        [template.ref.api_version, template.name, digests[template.ref], sorted(template.labels.items())],
        [resolved.prompt.templated, resolved.prompt.text],
        [
            [used.ref.api_version, used.ref.kind, used.ref.name, used.key, used.digest]
            for used in resolved.inputs
        ],
        [[dict(pin.identity), pin.tree_digest, pin.manifest] for pin in resolved.artifacts],
        [[skill.name, skill.digest] for skill in resolved.skills],
    ]


def _history_key(history: LockHistory) -> list[object]:
    return [[known.revision, *known.actor_templates] for known in (history.current, *history.retained)]


def _object(ref: ObjectRef) -> tuple[str, str, str | None]:
    return ref.api_version, ref.kind, ref.name


def cache_key(value: object) -> str:
    """A memo's key for plain data."""
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()


@functools.cache
def program_fingerprint() -> str:
    """A digest over Python, what is installed beside click, and the program's own files by size and time."""
    installed = sorted(path.name for path in Path(click.__file__).parents[1].glob("*-info"))
    digest = hashlib.sha256("\n".join([__version__, sys.version, *installed]).encode())
    package = Path(__file__).parent.parent
    for path in sorted(package.rglob("*")):
        if path.suffix in (".py", ".yaml"):
            info = path.stat()
            digest.update(f"{path.relative_to(package)} {info.st_size} {info.st_mtime_ns}\n".encode())
    return digest.hexdigest()


@contextmanager
def open_render_cache(*, enabled: bool) -> Iterator[RenderCache]:
    """The user's memo; one that forgets at once where there is none, or where it is not the user's own."""
    directory = ensure_cache_directory() if enabled else None
    if directory is None:
        yield InMemoryRenderCache()
        return
    import sqlite3

    cache: SqliteRenderCache | None = None
    try:
        cache = SqliteRenderCache(_connect(directory))
    except (sqlite3.OperationalError, OSError):
        pass  # busy, full or not to be written
    except sqlite3.DatabaseError:
        remove_render_cache(directory)
    if cache is None:
        yield InMemoryRenderCache()
        return
    try:
        yield cache
    finally:
        cache.close()


class SqliteRenderCache:
    """A memo in a database; whatever is wrong with that, nothing is remembered and nothing fails."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._connection = connection
        self._new: list[tuple[str, bytes]] = []

    def get_many(self, keys: Iterable[str]) -> dict[str, bytes]:
        """What was remembered under those of the keys that are known and whose digests still fit."""
        import sqlite3

        found: dict[str, bytes] = {}
        with suppress(sqlite3.Error):
            rows = self._connection.execute(_SELECT, (json.dumps(list(keys)),))
            found.update(
                (key, content[_CHECKSUM_BYTES:]) for key, content in rows if _checksum_matches(key, content)
            )
        return found

    def put(self, key: str, content: bytes) -> None:
        """Keep content; it is written when the memo is closed."""
        self._new.append((key, _checksum(key, content) + content))

    def close(self) -> None:
        """Write what is new in one transaction."""
        import sqlite3

        with suppress(sqlite3.Error):
            if self._new:
                with self._connection:
                    self._connection.executemany("INSERT OR REPLACE INTO memo VALUES (?, ?)", self._new)
            self._connection.close()


def _checksum(key: str, content: Buffer) -> bytes:
    digest = hashlib.sha256(key.encode())
    digest.update(content)
    return digest.digest()


def _checksum_matches(key: str, content: object) -> bool:
    """Whether a row's content is what was remembered under its key."""
    return isinstance(content, bytes) and content[:_CHECKSUM_BYTES] == _checksum(
        key, memoryview(content)[_CHECKSUM_BYTES:]
    )


def render_cache_size(directory: Path) -> int:
    """The bytes of the memo in a cache folder, with what SQLite keeps beside it."""
    size = 0
    for path in _database_files(directory):
        with suppress(OSError):
            size += path.lstat().st_size
    return size


def remove_render_cache(directory: Path) -> None:
    """Remove the memo in a cache folder, with what SQLite keeps beside it."""
    for path in _database_files(directory):
        with suppress(OSError):
            path.unlink()


def _database_files(directory: Path) -> list[Path]:
    return [directory / name for name in (_DATABASE_FILE, f"{_DATABASE_FILE}-wal", f"{_DATABASE_FILE}-shm")]


def _connect(directory: Path) -> Any:
    import sqlite3

    path = directory / _DATABASE_FILE
    if path.exists() and path.stat().st_size > _MAX_DATABASE_BYTES:
        remove_render_cache(directory)
    connection = sqlite3.connect(path, timeout=_BUSY_TIMEOUT_SECONDS)
    connection.execute("PRAGMA journal_mode = WAL")
    connection.execute("PRAGMA synchronous = OFF")
    connection.execute(_SCHEMA)
    return connection


class ParseCache:
    """The files of one root in the memo of earlier runs of this very `program`."""

    def __init__(self, cache: RenderCache, program: str, reader: Reader) -> None:
        self._cache = cache
        self._prefix = cache_key(["file", program])
        self._reader = reader
        self._hits: dict[Document, DecodedDocument] = {}
        self._misses: dict[str, str] = {}
        self._decoded: defaultdict[str, list[DecodedDocument]] = defaultdict(list)

    def lookup(self, contents: Mapping[str, bytes]) -> dict[str, list[Document]]:
        """The objects of those files that are known, by path."""
        digests = {path: hashlib.sha256(data).hexdigest() for path, data in contents.items()}
        keys = {path: self._prefix + digest for path, digest in digests.items()}
        found = self._cache.get_many(keys.values())
        documents = {}
        for path, key in keys.items():
            if key not in found:
                self._misses[path] = key
                continue
            file = CachedFile(self._reader, path, digests[path])
            decoded = {item.document: item for item in _decode_file_entry(found[key], file, path)}
            self._hits.update(decoded)
            documents[path] = list(decoded)
        return documents

    def decode(self, document: Document) -> DecodedDocument:
        """What a document gives, decoded now unless it is known."""
        cached = self._hits.get(document)
        if cached is not None:
            return cached
        decoded = decode_document(document)
        self._decoded[document.path].append(decoded)
        return decoded

    def save(self, excluded: Collection[str]) -> None:
        """Keep what was read and decoded since, except of the files that are `faulty`."""
        for path, key in self._misses.items():
            entry = _encode_file_entry(self._decoded[path]) if path not in excluded else None
            if entry is not None:
                self._cache.put(key, entry)


def _encode_file_entry(decoded: Iterable[DecodedDocument]) -> bytes | None:
    """The objects of one file as a memo keeps them; None where it must not, or cannot, keep them."""
    items: list[Any] = []
    for item in decoded:
        if item.diagnostics or item.document.ref.kind in _SECRET_KINDS:
            return None
        resource = serialize_resource(item.resource) if item.resource is not None else None
        items.append([item.document.prefix, item.document.value, resource])
    try:
        content = json.dumps(items, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode()
    except ValueError:
        return None  # JSON has no word for some number or character
    return content if len(content) <= _MAX_ENTRY_BYTES and not _URL_CREDENTIALS.search(content) else None


def _decode_file_entry(content: bytes, file: CachedFile, path: str) -> Iterator[DecodedDocument]:
    for number, (prefix, value, resource) in enumerate(json.loads(content)):
        document = Document(path, value, CachedLocator(file, number), tuple(prefix))
        yield restore_decoded(
            document, deserialize_resource(resource, document) if resource is not None else None
        )
