"""Hostile archives for each violation, as (test ID, archive, file name, violation)."""

from __future__ import annotations

import stat
from collections.abc import Iterator

from kagent_render.packages.errors import Violation
from tests.render.artifacts.archive.archives import (
    END,
    ZipEntry,
    central_part,
    gzip_of,
    pax,
    tar_entry,
    tar_of,
    zip_end,
    zip_of,
    zstd_module,
    zstd_of,
)

Case = tuple[str, bytes, str, Violation]

NAMES: list[tuple[str, bytes, Violation]] = [
    ("absolute", b"/etc/passwd", Violation.ABSOLUTE),
    ("parent", b"../a", Violation.DOT_SEGMENT),
    ("parent-inside", b"a/../../b", Violation.DOT_SEGMENT),
    ("dot-inside", b"a/./b", Violation.DOT_SEGMENT),
    ("parent-last", b"a/..", Violation.DOT_SEGMENT),
    ("two-slashes", b"a//b", Violation.EMPTY_NAME),
    ("backslash", b"a\\b", Violation.BACKSLASH),
    ("backslash-parent", b"..\\a", Violation.BACKSLASH),
    ("drive", b"C:a", Violation.DRIVE),
    ("drive-absolute", b"c:/a", Violation.DRIVE),
    ("drive-inside", b"a/D:b", Violation.DRIVE),
    ("line-feed", b"a\nb", Violation.CONTROL_CHARACTER),
    ("escape", b"a\x1b[31m", Violation.CONTROL_CHARACTER),
    ("delete", b"a\x7f", Violation.CONTROL_CHARACTER),
    ("next-line", "a\x85b".encode(), Violation.CONTROL_CHARACTER),
    ("line-separator", "a\u2028b".encode(), Violation.CONTROL_CHARACTER),
    ("latin-1", b"caf\xe9", Violation.NOT_UTF8),
    ("surrogate", b"a\xed\xa0\x80", Violation.NOT_UTF8),
    ("overlong-utf8", b"a\xc0\xaf", Violation.NOT_UTF8),
    ("git", b".git/config", Violation.GIT_DIRECTORY),
    ("git-inside", b"a/.git/hooks/x", Violation.GIT_DIRECTORY),
    ("git-case", b".GiT/config", Violation.GIT_DIRECTORY),
    ("git-short-name", b"git~1/config", Violation.GIT_DIRECTORY),
    ("git-short-name-case", b"GIT~1/config", Violation.GIT_DIRECTORY),
    ("git-trailing-dot", b".git./config", Violation.GIT_DIRECTORY),
    ("git-trailing-space", b".git /config", Violation.GIT_DIRECTORY),
    ("git-stream", b".git::$INDEX_ALLOCATION/config", Violation.GIT_DIRECTORY),
    ("git-hfs", ".g\u200cit/config".encode(), Violation.GIT_DIRECTORY),
    ("git-hfs-bom", "\ufeff.git/config".encode(), Violation.GIT_DIRECTORY),
    ("git-file", b"a/.git", Violation.GIT_DIRECTORY),
    ("git-short-name-high-number", b"git~20/config", Violation.GIT_DIRECTORY),
    ("git-short-name-dot", b"GiT~1. /config", Violation.GIT_DIRECTORY),
    ("git-short-name-stream", b"git~1:x", Violation.GIT_DIRECTORY),
    ("git-dots-and-spaces", b".git . ./config", Violation.GIT_DIRECTORY),
    ("git-any-stream", b"a/.git:x", Violation.GIT_DIRECTORY),
    ("git-hfs-case", ".G\u200dI\u206aT/config".encode(), Violation.GIT_DIRECTORY),
    ("git-hfs-end", ".git\u202e".encode(), Violation.GIT_DIRECTORY),
]
LONG_NAMES: list[tuple[str, bytes, Violation]] = [
    ("long-segment", b"a" * 256, Violation.PATH_TOO_LONG),
    ("long-path", b"/".join([b"a" * 100] * 11), Violation.PATH_TOO_LONG),
]


def _named_zips() -> Iterator[Case]:
    for label, name, violation in [*NAMES, *LONG_NAMES, ("empty", b"", Violation.EMPTY_NAME)]:
        yield f"zip-{label}", zip_of(ZipEntry(name)), "a.zip", violation
    yield "zip-nul", zip_of(ZipEntry(b"a\0b")), "a.zip", Violation.CONTROL_CHARACTER


def _named_tars() -> Iterator[Case]:
    for label, name, violation in [*NAMES, ("empty", b"", Violation.EMPTY_NAME)]:
        yield f"tar-{label}", tar_of(tar_entry(name)), "a.tar", violation
    for label, name, violation in LONG_NAMES:
        long_name = tar_entry(b"././@LongLink", name + b"\0", b"L", magic=b"ustar  \0")
        yield f"tar-gnu-{label}", tar_of(long_name, tar_entry(b"a")), "a.tar", violation
    yield (
        "tar-pax-nul",
        tar_of(tar_entry(b"x", pax(path="a\0b"), b"x"), tar_entry(b"a")),
        "a.tar",
        Violation.CONTROL_CHARACTER,
    )
    yield "tar-prefix-parent", tar_of(tar_entry(b"a", prefix=b"..")), "a.tar", Violation.DOT_SEGMENT


def _link(name: bytes, target: bytes) -> bytes:
    return tar_entry(name, kind=b"2", link=target)


def _zip_link(name: bytes, target: bytes) -> ZipEntry:
    return ZipEntry(name, target, mode=stat.S_IFLNK | 0o777)


def _trees() -> Iterator[Case]:
    pairs = [
        ("twice", (b"a", b"a"), Violation.DUPLICATE),
        ("case", (b"a/README", b"a/readme"), Violation.NAME_COLLISION),
        ("case-of-directories", (b"a/x", b"A/y"), Violation.NAME_COLLISION),
        ("normalization", ("\u00e9".encode(), "E\u0301".encode()), Violation.NAME_COLLISION),
        ("one-after-normalization", ("\u00e9".encode(), "e\u0301".encode()), Violation.DUPLICATE),
        ("sharp-s", ("stra\u00dfe".encode(), b"STRASSE"), Violation.NAME_COLLISION),
        ("file-then-directory", (b"a", b"a/b"), Violation.FILE_AND_DIRECTORY),
        ("directory-then-file", (b"a/b", b"a"), Violation.FILE_AND_DIRECTORY),
    ]
    for label, names, violation in pairs:
        yield f"zip-{label}", zip_of(*map(ZipEntry, names)), "a.zip", violation
        yield f"tar-{label}", tar_of(*map(tar_entry, names)), "a.tar", violation
    links = [
        ("out", [(b"l", b"../a")], Violation.LINK_ESCAPES),
        ("out-and-in-again", [(b"d/l", b"../../x/a")], Violation.LINK_ESCAPES),
        ("out-through-link", [(b"d/e/up", b"../.."), (b"l", b"d/e/up/../a")], Violation.LINK_ESCAPES),
        ("absolute", [(b"l", b"/etc/passwd")], Violation.LINK_ESCAPES),
        ("drive", [(b"l", b"C:x")], Violation.LINK_ESCAPES),
        ("backslash", [(b"l", b"..\\x")], Violation.LINK_ESCAPES),
        ("dangling", [(b"l", b"nothing")], Violation.LINK_DANGLING),
        ("through-a-file", [(b"l", b"a/b")], Violation.LINK_DANGLING),
        ("to-itself", [(b"l", b"l")], Violation.LINK_CYCLE),
        ("two-in-a-ring", [(b"l", b"m"), (b"m", b"l")], Violation.LINK_CYCLE),
        ("into-itself", [(b"d/l", b".")], Violation.LINK_CYCLE),
        ("to-the-root", [(b"d/l", b"..")], Violation.LINK_CYCLE),
        ("long-chain", [(b"%d" % n, b"%d" % (n + 1)) for n in range(45)], Violation.LINK_CYCLE),
        ("overlong", [(b"l", b"a/" * 600)], Violation.PATH_TOO_LONG),
    ]
    for label, link_entries, violation in links:
        if label != "overlong":
            members = [tar_entry(b"a"), *(_link(*one) for one in link_entries)]
            yield f"tar-link-{label}", tar_of(*members), "a.tar", violation
        entries = [ZipEntry(b"a"), *(_zip_link(*one) for one in link_entries)]
        yield f"zip-link-{label}", zip_of(*entries), "a.zip", violation
    below = tar_of(tar_entry(b"d/x"), _link(b"l", b"d"), tar_entry(b"l/y"))
    yield "tar-file-below-a-link", below, "a.tar", Violation.FILE_AND_DIRECTORY
    yield "zip-empty-link", zip_of(_zip_link(b"l", b"")), "a.zip", Violation.LINK_DANGLING
    doubling = [tar_entry(b"d0/x")]
    for n in range(1, 20):
        doubling += [_link(b"d%d/l" % n, b"../d%d" % (n - 1)), _link(b"d%d/m" % n, b"../d%d" % (n - 1))]
    yield "tar-doubling-links", tar_of(*doubling), "a.tar", Violation.TOO_MANY_ENTRIES


def _tars() -> Iterator[Case]:
    good = tar_entry(b"a", b"text")
    sparse = tar_entry(b"x", pax(GNU__sparse__map="0,4", GNU__sparse__realsize=str(1 << 40)), b"x")
    cases = [
        ("device", [tar_entry(b"a", kind=b"3")], Violation.UNSUPPORTED_KIND),
        ("unknown-kind", [tar_entry(b"a", kind=b"V")], Violation.UNSUPPORTED_KIND),
        ("sparse", [tar_entry(b"a", kind=b"S")], Violation.SPARSE),
        ("sparse-pax", [sparse, good], Violation.SPARSE),
        ("hard-link-forward", [tar_entry(b"l", kind=b"1", link=b"a"), good], Violation.HARD_LINK),
        ("hard-link-out", [tar_entry(b"l", kind=b"1", link=b"../a")], Violation.DOT_SEGMENT),
        ("root-file", [tar_entry(b"./", b"x")], Violation.FILE_AND_DIRECTORY),
        ("huge-size", [tar_entry(b"b", size=b"\x80" + b"\xff" * 11)], Violation.MALFORMED),
        ("negative-size", [good, tar_entry(b"b", size=b"\xff" * 12)], Violation.MALFORMED),
        (
            "negative-pax-size",
            [tar_entry(b"x", pax(size="-1"), b"x"), tar_entry(b"d", kind=b"5")],
            Violation.MALFORMED,
        ),
        ("bad-checksum", [good, tar_entry(b"b", checksum=1)], Violation.MALFORMED),
        ("entry-after-the-end", [good, END, tar_entry(b"b")], Violation.MALFORMED),
        ("huge-pax-header", [tar_entry(b"x", pax(a="b") * 20_000, b"x"), good], Violation.MALFORMED),
        ("huge-gnu-name", [tar_entry(b"x", bytes(1 << 17), b"L"), good], Violation.MALFORMED),
        ("endless-pax-headers", [tar_entry(b"x", kind=b"x")] * 2_000 + [good], Violation.MALFORMED),
        ("bad-sparse-map", [tar_entry(b"x", pax(GNU__sparse__map="x"), b"x"), good], Violation.MALFORMED),
    ]
    for label, members, violation in cases:
        yield f"tar-{label}", tar_of(*members), "a.tar", violation


def _compressed() -> Iterator[Case]:
    tarred = tar_of(tar_entry(b"a", b"text"))
    for name, pack in (("a.tgz", gzip_of), ("a.tar.zst", zstd_of)):
        good = pack(tarred)
        yield f"{name}-checksum", good[:-1] + bytes([good[-1] ^ 1]), name, Violation.MALFORMED
        yield f"{name}-damaged", good[:10] + b"\xff" * 20, name, Violation.MALFORMED
        yield f"{name}-bomb", pack(tar_of(tar_entry(b"a", bytes(2 << 20)))), name, Violation.RATIO
        yield f"{name}-bomb-after-end", pack(tar_of(end=bytes(2 << 20))), name, Violation.RATIO
    wide = zstd_module().ZstdCompressor(options={zstd_module().CompressionParameter.window_log: 28})
    yield "zstd-window", wide.compress(tarred) + wide.flush(), "a.tar.zst", Violation.MALFORMED


def _zips() -> Iterator[Case]:
    cases = [
        ("encrypted", ZipEntry(flags=1), Violation.ENCRYPTED),
        ("bzip2", ZipEntry(method=12), Violation.COMPRESSION),
        ("device", ZipEntry(mode=stat.S_IFCHR | 0o644), Violation.UNSUPPORTED_KIND),
        ("checksum", ZipEntry(crc=1), Violation.MALFORMED),
        ("name-falsely-marked-as-utf8", ZipEntry(b"\xff", flags=0x800), Violation.MALFORMED),
        ("bomb", ZipEntry(data=bytes(2 << 20)), Violation.RATIO),
        ("bomb-with-false-size", ZipEntry(data=bytes(2 << 20), size=3), Violation.MALFORMED),
    ]
    for label, entry, violation in cases:
        yield f"zip-{label}", zip_of(entry), "a.zip", violation
    directory = central_part(ZipEntry(), 0) * 200_000
    yield "zip-huge-directory", directory + zip_end(1, len(directory), 0), "a.zip", Violation.MALFORMED


def _counts() -> Iterator[Case]:
    many = [b"%d" % n for n in range(10_001)]
    yield "zip-entries", zip_of(*map(ZipEntry, many)), "a.zip", Violation.TOO_MANY_ENTRIES
    yield "tar-entries", tar_of(*map(tar_entry, many)), "a.tar", Violation.TOO_MANY_ENTRIES
    deep = [b"/".join([b"%d" % n] * 200) for n in range(60)]
    yield "zip-implied-directories", zip_of(*map(ZipEntry, deep)), "a.zip", Violation.TOO_MANY_ENTRIES


def _formats() -> Iterator[Case]:
    zipped, tarred = zip_of(ZipEntry()), tar_of(tar_entry(b"a"))
    yield "no-extension", zipped, "plugins/a", Violation.UNKNOWN_FORMAT
    yield "unsupported-extension", zipped, "a.7z", Violation.UNKNOWN_FORMAT
    yield "zip-as-tar", zipped, "a.tar", Violation.MALFORMED
    yield "tar-as-zip", tarred, "a.zip", Violation.MALFORMED
    yield "tar-as-tgz", tarred, "a.tgz", Violation.MALFORMED
    yield "error-page", b"<html>" * 200, "a.tar.gz", Violation.MALFORMED


CASES: list[Case] = [
    *_named_zips(),
    *_named_tars(),
    *_trees(),
    *_tars(),
    *_compressed(),
    *_zips(),
    *_counts(),
    *_formats(),
]
