"""Test the encoding of Git requests and the parsing of responses."""

from __future__ import annotations

import contextlib

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kagent_render.artifacts.errors import ArchiveError
from kagent_render.artifacts.git import _read_tree
from kagent_render.git.errors import GitFetchError
from kagent_render.git.objects import SHA1, SHA256, format_of_id
from kagent_render.git.pack import GitObject
from kagent_render.git.protocol import (
    Advertisement,
    FetchRequest,
    PktLineReader,
    encode_fetch,
    read_advertisement,
    read_v0_response,
    read_v2_response,
)
from kagent_render.net import ByteStream
from tests.artifacts.git.packs import banded, capabilities, pkt

A, B = "a" * 40, "b" * 40
V2 = Advertisement(2, {"fetch": "shallow filter", "object-format": "sha256"}, {})
V0 = Advertisement(0, {"side-band-64k": "", "shallow": "", "agent": "git/1"}, {"HEAD": A})


@pytest.mark.parametrize(
    ("fetch", "advertisement", "request_bytes"),
    [
        (
            FetchRequest([A], 1, blobless=True),
            V2,
            pkt(b"command=fetch\n", b"object-format=sha256\n")
            + b"0001"
            + pkt(b"ofs-delta\n", b"no-progress\n", b"deepen 1\n", b"filter blob:none\n")
            + pkt(f"want {A}\n".encode(), b"done\n")
            + b"0000",
        ),
        (
            FetchRequest([A, B], 16),
            V0,
            pkt(f"want {A} side-band-64k shallow\n".encode(), f"want {B}\n".encode(), b"deepen 16\n")
            + b"0000"
            + pkt(b"done\n"),
        ),
        (
            FetchRequest([A]),
            Advertisement(0, {"object-format": "sha1", "no-progress": ""}, {}),
            pkt(f"want {A} no-progress object-format=sha1\n".encode()) + b"0000" + pkt(b"done\n"),
        ),
    ],
    ids=["version-2", "version-0", "without-shallow"],
)
def test_encodes_fetch_request(
    fetch: FetchRequest, advertisement: Advertisement, request_bytes: bytes
) -> None:
    assert encode_fetch(fetch, advertisement) == request_bytes


def packets(data: bytes) -> PktLineReader:
    return PktLineReader(ByteStream(iter([data] if data else [])))


def test_reads_v2_advertisement() -> None:
    advertisement = read_advertisement(packets(capabilities(b"filter")), SHA1)
    assert (
        advertisement.version,
        advertisement.supports_filter,
        advertisement.supports_shallow,
        advertisement.allows_any_commit,
    ) == (
        2,
        True,
        True,
        True,
    )
    assert not advertisement.refs


@pytest.mark.parametrize(
    ("granted", "any_commit"),
    [(b"", False), (b" allow-tip-sha1-in-want", True), (b" allow-reachable-sha1-in-want", True)],
)
def test_reads_v0_advertisement(granted: bytes, any_commit: bool) -> None:
    first = f"{A} HEAD".encode() + b"\0shallow filter agent=git/2" + granted + b"\n"
    others = pkt(
        f"{A} refs/heads/main\n".encode(), f"{B} refs/tags/v1^{{}}\n".encode(), f"shallow {B}".encode()
    )
    advertisement = read_advertisement(packets(pkt(first) + others + b"0000"), SHA1)
    assert advertisement.refs == {"HEAD": A, "refs/heads/main": A, "refs/tags/v1^{}": B}
    assert (
        advertisement.version,
        advertisement.supports_filter,
        advertisement.supports_shallow,
        advertisement.allows_any_commit,
    ) == (
        0,
        False,
        True,
        any_commit,
    )


def test_infers_format_from_id_length() -> None:
    assert (format_of_id("1" * 40), format_of_id("1" * 64)) == (SHA1, SHA256)


LINES = st.one_of(
    st.sampled_from([b"0000", b"0001", b"0002", b"0003", b"0004", b"fff0", b"zzzz", b"-001"]),
    st.sampled_from([
        pkt(b"version 2\n"), pkt(b"# service=git-upload-pack\n"), pkt(b"packfile\n"), pkt(b"shallow-info\n"),
        pkt(b"NAK\n"), pkt(b"ERR no\n"), pkt(b"fetch=shallow filter\n"), banded(b"PACK"),
        banded(b"no", b"\3"),
        pkt(f"{A} HEAD\0shallow\n".encode()), pkt(f"{A} refs/heads/main\n".encode()),
    ]),
    st.binary(max_size=20).map(lambda data: pkt(data)),
    st.binary(max_size=6),
)  # fmt: skip


@settings(max_examples=300, deadline=None)
@given(st.lists(LINES, max_size=8).map(b"".join))
def test_random_response_is_read_or_rejected(data: bytes) -> None:
    with contextlib.suppress(GitFetchError):
        assert read_v2_response(packets(data)).pack is not None
    with contextlib.suppress(GitFetchError):
        assert read_v0_response(packets(data), deepened=True).pack is not None
    with contextlib.suppress(GitFetchError):
        advertisement = read_advertisement(packets(data), SHA1)
        assert all(SHA1.is_id(target) for target in advertisement.refs.values())


@settings(deadline=None)
@given(
    st.lists(
        st.tuples(
            st.one_of(
                st.sampled_from([b"100644", b"40000", b"120000", b"0", b"-1", b"9"]), st.binary(max_size=9)
            ),
            st.one_of(st.sampled_from([b"a", b"b", b"..", b"a/b", b"\xff"]), st.binary(max_size=4)),
            st.one_of(st.binary(min_size=20, max_size=20), st.binary(max_size=22)),
        ),
        max_size=4,
    )
)
def test_random_tree_is_read_or_rejected(entries: list[tuple[bytes, bytes, bytes]]) -> None:
    data = b"".join(b"%b %b\0%b" % entry for entry in entries)
    with contextlib.suppress(GitFetchError, ArchiveError):
        for name, entry in _read_tree(GitObject(A, "tree", data)).items():
            assert "/" not in name
            assert SHA1.is_id(entry.id)
