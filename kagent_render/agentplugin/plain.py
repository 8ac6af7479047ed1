"""Decide whether a plugin's image is plain, which means that a container gets the files that we show.

Container runtimes disagree with each other on how to delete or replace a file, so we do not imitate them.
We vouch only for an image in which each layer adds ordinary files, directories and links under new names,
which is what `FROM busybox` and `COPY` produce. The image's JSON documents are checked in `artifacts/oci`.
"""

from __future__ import annotations

import posixpath
import re
import tarfile
import unicodedata
from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from kagent_render.artifacts.archive.headers import read_extended_fields
from kagent_render.artifacts.archive.listing import OPAQUE, WHITEOUT, normalize_path

if TYPE_CHECKING:
    from kagent_render.artifacts.archive.layers import Image

_HARMLESS_FIELD: Final = re.compile(
    rb"path|linkpath|size|[acm]time|[gu]id|[gu]name|LIBARCHIVE\..*"
    rb"|SCHILY\.(dev|ino|nlink|fflags|xattr\.(security|com\.apple)\..*)"
)
"""Other pax fields may change what is mounted, as the attribute `trusted.overlay.opaque` does."""

_MAX_NAME_BYTES: Final = 255

_Directory = dict[str, "_Directory | None"]


def find_irregularities(image: Image) -> dict[str, str]:
    """Return the keys of `NOT_PLAIN` that apply to an image, each with the name of one entry at fault."""
    found = {}
    if compiled := next(_list_compiled_code(image), None):
        found["CompiledCode"] = compiled
    root: _Directory = {}
    for archive, members in image.list_archives():
        offset = 0
        files: set[str] = set()
        for member in members:
            # A gap holds a global pax header, which `tarfile` skips but a runtime may take for an entry.
            is_ordinary = member.offset == offset and _has_ordinary_header(member, archive)
            if not (is_ordinary and _has_ordinary_content(member, files)):
                found.setdefault("EntryUnusual", member.name)
            elif not _add_new_entry(root, member):
                found.setdefault("EntryReplaced", member.name)
            offset = member.offset_data + member.size + -member.size % tarfile.BLOCKSIZE
            if member.isfile():
                files.add(normalize_path(member.name))
    return found


def _has_ordinary_header(member: tarfile.TarInfo, archive: bytes) -> bool:
    fields = read_extended_fields(member, archive)
    if fields is None or not all(map(_HARMLESS_FIELD.fullmatch, fields)):
        return False
    names_a_directory = posixpath.basename(member.name) in ("", ".")
    return _is_ordinary_name(member.name) and (member.isdir() or not names_a_directory)


def _is_ordinary_name(name: str) -> bool:
    segments = name.encode(errors="surrogateescape").split(b"/")
    if b".." in segments or "\0" in name or max(map(len, segments)) > _MAX_NAME_BYTES:
        return False
    # We treat the Unicode forms of a name as one file, while Linux keeps them apart.
    return unicodedata.is_normalized("NFC", name)


def _has_ordinary_content(member: tarfile.TarInfo, files: set[str]) -> bool:
    """Return whether an entry is a file, a directory, a symbolic link, or a hard link to one of `files`."""
    if member.type in (tarfile.REGTYPE, tarfile.AREGTYPE):
        return True
    if member.size:
        return False
    if member.islnk():
        return _is_ordinary_name(member.linkname) and normalize_path(member.linkname) in files
    return member.isdir() or (member.issym() and bool(member.linkname))


def _add_new_entry(root: _Directory, member: tarfile.TarInfo) -> bool:
    """Add an entry to a tree of names. Return False if it deletes, replaces or writes through another."""
    *parents, name = normalize_path(member.name).split("/")
    directory = root
    for parent in parents:
        child = directory.setdefault(parent, {})
        if child is None or parent.startswith(WHITEOUT):
            return False
        directory = child
    if name.startswith(WHITEOUT):
        # A builder that uses OverlayFS may mark a new directory as opaque, which deletes nothing.
        return name == OPAQUE and not directory and member.isfile() and not member.size
    if member.isdir():
        return directory.setdefault(name, {}) is not None
    is_new = name not in directory
    directory[name] = None
    return is_new


def _list_compiled_code(image: Image) -> Iterator[str]:
    """Yield the files that Python would run in place of a source file, whose edits then have no effect."""
    paths = set(image.listing.list_files())
    for path in sorted(paths):
        # Python prefers both `tools.abi3.so` and `tools/__init__.so` to `tools.py`.
        directory, name = posixpath.split(path)
        module = posixpath.join(directory, name.partition(".")[0])
        sources = {f"{module}.py", f"{module.removesuffix('/__init__')}.py"}
        if "__pycache__" in path.split("/") or (name.endswith((".so", ".pyc")) and sources & paths):
            yield path
