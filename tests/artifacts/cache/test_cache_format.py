"""Test the encoding of cache files, including forged files with valid checksums."""

from __future__ import annotations

import hashlib
import json
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kagent_render.api.hub import ArtifactSource, GitSource, OciSource, S3Source
from kagent_render.api.source_identity import parse_identity, source_identity
from kagent_render.artifacts.cache import (
    MAX_HEADER_BYTES,
    CacheKey,
    CorruptCacheError,
    SourceEntry,
    decode_content,
    decode_entry,
    encode_content,
    encode_entry,
)
from kagent_render.artifacts.package import Package, PackageFile
from kagent_render.net import SizeLimits

KEY = CacheKey(ArtifactSource(OciSource(f"registry.example.com/a@sha256:{'0' * 64}"), "a"), {"x": "y"})
LIMITS = SizeLimits(entries=20, content=1000)

_TEXTS = st.text('aé日`\n"\\\U0001f600', max_size=5)
_DIRECTORIES = st.lists(st.text("abé日_", min_size=1, max_size=3), max_size=2)
_PATHS = st.builds(
    lambda directories, name: "/".join([*directories, f"{name}.x"]), _DIRECTORIES, st.text("ab-", max_size=2)
)
_FILES = st.builds(PackageFile, st.binary(max_size=40), st.booleans())
PACKAGES = st.builds(
    Package,
    st.dictionaries(_PATHS, _FILES, max_size=6),
    st.dictionaries(_PATHS, _PATHS, max_size=3),
    st.lists(_PATHS, unique=True, max_size=3).map(lambda paths: tuple(sorted(paths))),
)
ORIGINS = st.one_of(
    st.builds(OciSource, _TEXTS),
    st.builds(GitSource, _TEXTS, _TEXTS),
    st.builds(S3Source, _TEXTS, _TEXTS, _TEXTS, *[st.none() | _TEXTS.filter(bool)] * 2),
)
KEYS = st.builds(
    CacheKey, st.builds(ArtifactSource, ORIGINS, _TEXTS), st.dictionaries(_TEXTS, _TEXTS, max_size=2)
)
_SHA256 = st.binary(max_size=2).map(lambda data: hashlib.sha256(data).hexdigest())
ENTRIES = st.builds(SourceEntry, KEYS, _SHA256, _SHA256.map("sha256:{}".format))
quickly = settings(max_examples=100, derandomize=True, deadline=None, database=None)


def sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


@quickly
@given(KEYS, PACKAGES)
def test_content_round_trip(key: CacheKey, package: Package) -> None:
    data = encode_content(key, package, LIMITS)
    assert decode_content(data, sha256(data), LIMITS) == (key, package)


@quickly
@given(ENTRIES)
def test_entry_round_trip(entry: SourceEntry) -> None:
    assert decode_entry(encode_entry(entry)) == entry


@quickly
@given(KEYS)
def test_source_identity_round_trip(key: CacheKey) -> None:
    assert parse_identity(source_identity(key.source)) == key.source


def flip_byte(data: bytes, draw: st.DataObject) -> bytes:
    at = draw.draw(st.integers(0, len(data) - 1))
    return data[:at] + bytes([data[at] ^ draw.draw(st.integers(1, 255))]) + data[at + 1 :]


@quickly
@given(KEYS, PACKAGES, st.data())
def test_detects_any_changed_content_byte(key: CacheKey, package: Package, draw: st.DataObject) -> None:
    data = encode_content(key, package, LIMITS)
    with pytest.raises(CorruptCacheError):
        decode_content(flip_byte(data, draw), sha256(data), LIMITS)


@quickly
@given(ENTRIES, st.data())
def test_detects_any_changed_entry_byte(entry: SourceEntry, draw: st.DataObject) -> None:
    with pytest.raises(CorruptCacheError):
        decode_entry(flip_byte(encode_entry(entry), draw))


@quickly
@given(KEYS, KEYS)
def test_filenames_are_unique_per_key(one: CacheKey, other: CacheKey) -> None:
    assert (one.filename == other.filename) == (one == other)


def test_settings_order_does_not_affect_key() -> None:
    one, other = ({"a": "1", "b": "2"}, {"b": "2", "a": "1"})
    assert CacheKey(KEY.source, one).filename == CacheKey(KEY.source, other).filename


def content(body: bytes = b"ab", **changes: Any) -> bytes:
    """Forge a content file with the given header fields."""
    document: dict[str, Any] = {
        "files": [["f", "644", 1], ["g", "755", 1]],
        "links": {"g": "f"},
        "outside": ["o"],
        "settings": dict(KEY.settings),
        "source": source_identity(KEY.source),
        **changes,
    }
    return json.dumps(document, sort_keys=True, separators=(",", ":")).encode() + b"\n" + body


def content_with_paths(*paths: Any) -> bytes:
    return content(b"", files=[[path, "644", 0] for path in paths], links={}, outside=[])


HOSTILE = {
    "empty": b"",
    "no line": b"{}",
    "no JSON": b"{\nab",
    "a list": b"[]\nab",
    "deep": b"[" * 100_000 + b"\n",
    "non-canonical JSON": content().replace(b":", b": "),
    "UTF-16": content(b"").decode().encode("utf-16"),
    "unknown field": content(more=1),
    "too few bytes": content(b"a"),
    "too many bytes": content(b"abc"),
    "a size below zero": content(files=[["f", "644", -1], ["g", "644", 3]]),
    "boolean size": content(files=[["f", "644", True], ["g", "644", 1]]),
    "a fraction": content(files=[["f", "644", 1.0], ["g", "644", 1]]),
    "the same bytes many times": content(
        files=[[name, "644", size] for name in "fg" for size in (2, -2)] + [["h", "644", 2]]
    ),
    "another mode": content(files=[["f", "4755", 1], ["g", "755", 1]]),
    "files that are text": content(files="fg"),
    "files out of order": content(files=[["g", "644", 1], ["f", "644", 1]]),
    "a file twice": content_with_paths("f", "f"),
    "a path that is a number": content_with_paths(5),
    "a path that is a list": content_with_paths(["f"]),
    "an absolute path": content_with_paths("/f"),
    "a path that leaves": content_with_paths("../f"),
    "a path of Git": content_with_paths(".git/config"),
    "a decomposed path": content_with_paths("e\u0301"),
    "lone surrogate": content_with_paths("\ud800"),
    "a trailing slash": content_with_paths("f/"),
    "no path": content_with_paths(""),
    "case": content_with_paths("f", "F"),
    "a file and a directory": content_with_paths("f", "f/g"),
    "a link from outside": content(links={"../g": "f"}),
    "a link to outside": content(links={"g": "../f"}),
    "a link to a number": content(links={"g": 1}),
    "links in a list": content(links=["g"]),
    "escaping outside path": content(outside=["../o"]),
    "outside as text": content(outside="o"),
    "settings that are numbers": content(settings={"x": 1}),
    "no settings": content(settings=None),
    "no source": content(source={}),
    "half a source": content(source={"git": {"url": "https://example.com"}}),
    "more in a source": content(source={"oci": "a", "more": "b"}),
    "a path of a source that is a number": content(source={"oci": "a", "path": 1}),
    "a region that is a number": content(
        source={"s3": {"bucket": "a", "key": "b", "versionId": "c", "region": 1}}
    ),
    "too many files": content_with_paths(*map(str, range(21))),
    "too many links": content(links={str(number): "f" for number in range(21)}),
    "too many outside paths": content(outside=[str(number) for number in range(21)]),
    "too much content": content(b"a" * 1001, files=[["f", "644", 1001]]),
    "too long a line": content(more="a" * MAX_HEADER_BYTES),
}


def test_unmodified_forged_content_is_valid() -> None:
    key, package = decode_content(content(), sha256(content()), LIMITS)
    assert key == KEY
    assert package == Package({"f": PackageFile(b"a"), "g": PackageFile(b"b", True)}, {"g": "f"}, ("o",))


@pytest.mark.parametrize("data", HOSTILE.values(), ids=HOSTILE)
def test_rejects_hostile_content_with_valid_digest(data: bytes) -> None:
    with pytest.raises(CorruptCacheError):
        decode_content(data, sha256(data), LIMITS)


def forge_entry(**changes: Any) -> bytes:
    """Forge an entry with a valid checksum."""
    document: dict[str, Any] = {
        "content": "0" * 64,
        "settings": dict(KEY.settings),
        "source": source_identity(KEY.source),
        "treeDigest": f"sha256:{'0' * 64}",
        **changes,
    }
    line = json.dumps(document, sort_keys=True, separators=(",", ":")).encode()
    return sha256(line).encode() + b"\n" + line


HOSTILE_ENTRIES = {
    "empty": b"",
    "checksum only": sha256(b"").encode() + b"\n",
    "deep": sha256(b"[" * 60_000).encode() + b"\n" + b"[" * 60_000,
    "a path as content": forge_entry(content="../" * 20 + "pass"),
    "a number as content": forge_entry(content=1),
    "a long content": forge_entry(content="0" * 65),
    "a number as tree digest": forge_entry(treeDigest=1),
    "a tree digest of another kind": forge_entry(treeDigest="sha1:0"),
    "unknown field": forge_entry(more=1),
    "no source": forge_entry(source=None),
}


@pytest.mark.parametrize("data", HOSTILE_ENTRIES.values(), ids=HOSTILE_ENTRIES)
def test_rejects_hostile_entry_with_valid_checksum(data: bytes) -> None:
    assert decode_entry(forge_entry())
    with pytest.raises(CorruptCacheError):
        decode_entry(data)


UNCACHEABLE = {
    "too much content": Package({"f": PackageFile(b"a" * 1001)}),
    "too many files": Package({str(number): PackageFile(b"") for number in range(21)}),
    "too long a list": Package({}, {}, tuple(f"{'a/' * 500}{number}" for number in range(20_000))),
    "lone surrogate": Package({"\ud800": PackageFile(b"")}),
    "case collision": Package({"a": PackageFile(b""), "A": PackageFile(b"")}),
}


@pytest.mark.parametrize("package", UNCACHEABLE.values(), ids=UNCACHEABLE)
def test_does_not_encode_undecodable_package(package: Package) -> None:
    limits = LIMITS if not package.outside else SizeLimits(entries=20_000)
    with pytest.raises(ValueError):  # noqa: PT011
        encode_content(KEY, package, limits)
