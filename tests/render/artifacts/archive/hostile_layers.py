"""Hostile image layers, as (test ID, layers, violation, location named in the message)."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kagent_render.artifacts.archive.compression import Compression
from kagent_render.artifacts.archive.layers import FileLayer, TarLayer
from kagent_render.packages.errors import Violation
from tests.render.artifacts.archive.archives import ZipEntry, gzip_of, pax, tar_entry, tar_of, zip_of, zstd_of

AnyLayer = TarLayer | FileLayer
Case = tuple[str, Sequence[AnyLayer], Violation, str]


def tar_layer(*members: bytes) -> TarLayer:
    return TarLayer(tar_of(*members), Compression.NONE)


def directory(name: bytes) -> bytes:
    return tar_entry(name, kind=b"5")


def link(name: bytes, target: bytes) -> bytes:
    return tar_entry(name, kind=b"2", link=target)


def hard_link(name: bytes, target: bytes) -> bytes:
    return tar_entry(name, kind=b"1", link=target)


def whiteout(name: bytes) -> bytes:
    """Build a whiteout entry for `name`."""
    parent, slash, last = name.rpartition(b"/")
    return tar_entry(parent + slash + b".wh." + last)


BASE = tar_layer(tar_entry(b"d/x", b"1"), link(b"l", b"d"), tar_entry(b"f", b"2"))


def _whiteouts() -> Iterator[Case]:
    cases = [
        ("with-content", tar_entry(b"d/.wh.x", b"?")),
        ("directory", directory(b"d/.wh.x/")),
        ("implied-directory", tar_entry(b"d/.wh.x/y")),
        ("link", link(b"d/.wh.x", b"../f")),
        ("of-nothing", tar_entry(b"d/.wh.")),
        ("of-the-directory", tar_entry(b"d/.wh..")),
        ("of-the-parent", tar_entry(b"d/.wh...")),
        ("opaque-with-content", tar_entry(b"d/.wh..wh..opq", b"?")),
        ("aufs-directory", tar_entry(b".wh..wh.plnk/1.2")),
    ]
    for label, member in cases:
        yield f"whiteout-{label}", [BASE, tar_layer(member)], Violation.WHITEOUT, "of layer 2"
    yield "whiteout-lowest", [tar_layer(directory(b".wh.x/"))], Violation.WHITEOUT, "of layer 1"
    twice = tar_layer(whiteout(b"f"), whiteout(b"f"))
    yield "whiteout-twice", [BASE, twice], Violation.DUPLICATE, "entry `.wh.f` of layer 2"


def _between_layers() -> Iterator[Case]:
    cases: list[tuple[str, bytes, Violation]] = [
        ("through-a-link", tar_entry(b"l/x", b"3"), Violation.BELOW_FILE),
        ("whiteout-through-a-link", whiteout(b"l/x"), Violation.BELOW_FILE),
        ("opaque-through-a-link", tar_entry(b"l/.wh..wh..opq"), Violation.BELOW_FILE),
        ("below-a-file", tar_entry(b"f/x", b"3"), Violation.BELOW_FILE),
        ("hard-link-to-a-link", hard_link(b"h", b"l"), Violation.HARD_LINK),
        ("hard-link-through-a-link", hard_link(b"h", b"l/x"), Violation.HARD_LINK),
        ("hard-link-to-a-directory", hard_link(b"h", b"d"), Violation.HARD_LINK),
        ("hard-link-to-nothing", hard_link(b"h", b"gone"), Violation.HARD_LINK),
    ]
    for label, member, violation in cases:
        yield label, [BASE, tar_layer(member)], violation, "of layer 2"
    merged: list[tuple[str, bytes, Violation]] = [
        ("case", tar_entry(b"D/y"), Violation.NAME_COLLISION),
        ("dangling-after-a-removal", whiteout(b"d"), Violation.LINK_DANGLING),
        ("cycle", link(b"d/up", b"../l"), Violation.LINK_CYCLE),
    ]
    for label, member, violation in merged:
        yield f"merged-{label}", [BASE, tar_layer(member)], violation, "of the artifact"


def _together() -> Iterator[Case]:
    """Yield layers that exceed a limit only in combination."""
    half = [[tar_entry(b"%d/%d" % (part, number)) for number in range(5_000)] for part in (1, 2)]
    together = "the artifact contains more than 10,000 entries"
    yield "entries", [tar_layer(*part) for part in half], Violation.TOO_MANY_ENTRIES, together
    gone = [tar_layer(*half[0]), tar_layer(whiteout(b"1")), tar_layer(*half[1])]
    yield "entries-removed-again", gone, Violation.TOO_MANY_ENTRIES, together
    deep = [
        tar_layer(tar_entry(b"L", b"/".join([b"%c" % (ord("A") + number)] * 400), b"L"), tar_entry(b"a"))
        for number in range(30)
    ]
    yield "implied-directories", deep, Violation.TOO_MANY_ENTRIES, together
    bomb = [
        TarLayer(gzip_of(tar_of(tar_entry(b"%d" % number, bytes(300_000)))), Compression.GZIP)
        for number in range(5)
    ]
    yield "ratio", bomb, Violation.RATIO, "the artifact expands"


def _files() -> Iterator[Case]:
    cases = [
        ("parent", "../x", Violation.DOT_SEGMENT),
        ("absolute", "/x", Violation.ABSOLUTE),
        ("root", "./", Violation.FILE_AND_DIRECTORY),
        ("slash", "x/", Violation.FILE_AND_DIRECTORY),
        ("empty", "", Violation.EMPTY_NAME),
        ("git", ".git/config", Violation.GIT_DIRECTORY),
        ("surrogate", "\ud800", Violation.NOT_UTF8),
        ("whiteout", "d/.wh.x", Violation.WHITEOUT),
        ("below-a-file", "f/x", Violation.BELOW_FILE),
    ]
    for label, path, violation in cases:
        yield f"file-{label}", [BASE, FileLayer(path, b"")], violation, "of layer 2"
    yield "file-case", [FileLayer("a", b""), FileLayer("A", b"")], Violation.NAME_COLLISION, "`A`"


def _formats() -> Iterator[Case]:
    tarred = tar_of(tar_entry(b"a"))
    packed = {
        "tar": tarred,
        "gzip": gzip_of(tarred),
        "zstd": zstd_of(tarred),
        "zip": zip_of(ZipEntry()),
        "page": b"<html>" * 200,
    }
    for compression, own in zip(Compression, ("tar", "gzip", "zstd"), strict=True):
        for label, data in packed.items():
            if label != own:
                layers = [TarLayer(data, compression)]
                yield (
                    f"{label}-as-{own}",
                    layers,
                    Violation.MALFORMED,
                    "layer 1 is corrupt",
                )
    sparse = tar_layer(tar_entry(b"x", pax(GNU__sparse__map="0,0"), b"x"), tar_entry(b"a"))
    yield "sparse", [BASE, sparse], Violation.SPARSE, "layer 2"


LAYERS: list[Case] = [
    *_whiteouts(),
    *_between_layers(),
    *_together(),
    *_files(),
    *_formats(),
]
