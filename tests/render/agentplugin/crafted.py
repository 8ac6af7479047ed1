"""Layers that are plain, and layers from which a container may get other files than we read."""

from __future__ import annotations

from tests.render.artifacts.archive.archives import pax, tar_entry, tar_of
from tests.render.artifacts.oci.documents import Json, Library


def file(name: str, data: bytes = b"", mode: int = 0o644) -> bytes:
    return tar_entry(name.encode(), data, mode=mode)


def directory(name: str, mode: int = 0o755) -> bytes:
    return tar_entry(name.encode(), kind=b"5", mode=mode)


def link(name: str, target: str, kind: bytes = b"2") -> bytes:
    return tar_entry(name.encode(), kind=kind, link=target.encode())


def long_name(name: str, kind: bytes = b"L") -> bytes:
    return tar_entry(b"long", name.encode() + b"\0", kind)


def extended(**records: str) -> bytes:
    return tar_entry(b"pax", pax(**records), b"x")


def store_image(library: Library, *layers: bytes, **members: object) -> Json:
    """Store an image, given the joined entries of each layer, and return its descriptor."""
    blobs = [library.blob(tar_of(layer)) for layer in layers]
    fields: Json = {"config": library.config(*blobs, architecture="amd64"), **members}
    return library.image(*blobs, **fields)


MODULE = file("__init__.py")
ROOT = file("plugin.yaml", b"name: weather\n") + MODULE
REAL, DECOY = file("pkg/a.py", b"real()\n"), file("pkg/a.py", b"pass\n")

PLAIN = {
    "links": [directory("./") + REAL + link("./b.py", "./pkg/a.py", b"1") + link("c.py", "b.py")],
    "directory in two layers": [directory("pkg") + REAL, directory("pkg") + file("pkg/b.py")],
    "new opaque directory": [directory("pkg") + file("pkg/.wh..wh..opq") + REAL],
    "GNU names": [long_name("t" * 120, b"K") + long_name("n" * 120) + link("n", "t")],
    "pax name": [extended(path="\xe9.py", mtime="1.5") + REAL],
    "ustar prefix": [tar_entry(b"a.py", prefix=b"pkg")],
    "extension without a source": [REAL + file("pkg/fast.so")],
}

AMBIGUOUS_HEADERS = {
    "two long names": long_name("x.py") + long_name("y.py") + REAL,
    "pax and GNU names": extended(path="x.py") + long_name("y.py") + REAL,
    "two pax headers": extended(path="x.py") + extended(mtime="12345") + REAL,
    "Solaris header": tar_entry(b"pax", pax(path="x.py"), b"X") + REAL,
    "sparse name": extended(GNU__sparse__name="x.py") + REAL,
    "second size": extended(size="0003") + REAL,
    "name in the padding": tar_entry(b"long", b"x.py.txt", b"L", size=b"4") + REAL,
    "prefix outside ustar": tar_entry(b"a.py", prefix=b"docs", magic=bytes(8)),
    "NUL before the size": tar_entry(b"x.py", size=b"\x002000") + REAL,
    "old directory with a long name": long_name("x.py") + tar_entry(b"x/", kind=b"\0", mode=0o755),
}

NOT_PLAIN = {
    **{name: ("EntryUnusual", [layer]) for name, layer in AMBIGUOUS_HEADERS.items()},
    "replaced file": ("EntryReplaced", [REAL, DECOY]),
    "file listed twice": ("EntryReplaced", [REAL + DECOY]),
    "directory over a file": ("EntryReplaced", [REAL, directory("pkg/a.py")]),
    "directory deleted and listed": ("EntryReplaced", [REAL, file(".wh.pkg") + directory("pkg")]),
    "decoy through a link": ("EntryReplaced", [REAL + link("alias", "pkg"), file("alias/a.py")]),
    "opaque directory": ("EntryReplaced", [REAL, file("pkg/.wh..wh..opq")]),
    "below a whiteout": ("EntryReplaced", [file(".wh.pkg/a.py")]),
    "hard link through a link": (
        "EntryUnusual",
        [REAL + link("alias", "pkg") + link("b", "alias/a.py", b"1")],
    ),
    "another Unicode form": ("EntryUnusual", [file("e\u0301.py")]),
    "parent segment": ("EntryUnusual", [file("x/../pkg/a.py")]),
    "device": ("EntryUnusual", [tar_entry(b"a.py", kind=b"3")]),
    "global header": ("EntryUnusual", [REAL + tar_entry(b"pkg/a.py", pax(comment="a"), b"g") + file("b")]),
    "overlay attribute": (
        "EntryUnusual",
        [REAL, extended(SCHILY__xattr__user__overlay__opaque="y") + directory("pkg")],
    ),
    "bytecode": ("CompiledCode", [REAL + file("pkg/__pycache__/a.cpython-311.pyc")]),
    "linked bytecode": ("CompiledCode", [link("__pycache__", "data")]),
    "extension beside its source": ("CompiledCode", [REAL + file("pkg/a.abi3.so")]),
    "compiled package": ("CompiledCode", [REAL + file("pkg/a/__init__.pyc")]),
}
