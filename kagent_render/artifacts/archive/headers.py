"""Recognize the tar headers that every reader understands in the same way.

We read archives with Python's `tarfile`, while container runtimes and kagent use Go's `archive/tar`. The two
disagree on odd headers. For example, if an entry has two long names, Python takes the first and Go the last,
so a reviewer would read one file and the agent would get another. We therefore accept only the forms that
ordinary programs write. See "ustar Interchange Format" and "pax Extended Header" in POSIX's `pax`.
"""

from __future__ import annotations

import re
import tarfile
from typing import Final

from kagent_render.artifacts.archive.compression import StreamedArchive

_BLOCK: Final = tarfile.BLOCKSIZE
_SIZE: Final = slice(124, 136)
_TYPE: Final = slice(156, 157)
_MAGIC: Final = slice(257, 263)
_PREFIX_START: Final = 345
_PADDING_START: Final = 500

_OCTAL: Final = re.compile(rb" *([0-7]*)[ \0]*")
_PAX_RECORD: Final = re.compile(rb"([1-9][0-9]{0,5}) ([^=\0]+)=")
"""Matches the start of a record such as `17 path=tools.py`, whose number is the record's own length."""
_GNU_FIELDS: Final = {tarfile.GNUTYPE_LONGNAME: b"path", tarfile.GNUTYPE_LONGLINK: b"linkpath"}


def read_extended_fields(
    member: tarfile.TarInfo, archive: bytes | StreamedArchive
) -> dict[bytes, bytes] | None:
    """Return what an entry's pax or GNU headers say, or None if its name or size depends on the reader."""
    header_start = member.offset_data - _BLOCK
    extensions = archive[member.offset : header_start]
    header = archive[header_start : member.offset_data]
    try:
        size = _read_size(header)
        records = _read_extensions(extensions)
    except ValueError:
        return None
    fields = dict(records)
    if len(fields) != len(records) or fields.get(b"size", b"%d" % size) != b"%d" % size:
        return None
    # Go ignores an empty name, whereas Python uses it.
    if b"" in (fields.get(b"path"), fields.get(b"linkpath")):
        return None
    # A sparse file has a second name and a second size.
    if member.issparse() or any(key.startswith(b"GNU.sparse.") for key in fields):
        return None
    # In the oldest format, a final slash makes a directory. Python looks at the short name, Go at the long.
    if header[_TYPE] == tarfile.AREGTYPE and (fields or header[_PREFIX_START]):
        return None
    # Python puts the prefix before the name in every format, but Go only in ustar.
    is_ustar = header[_MAGIC] == b"ustar\0" and not any(header[_PADDING_START:])
    return fields if is_ustar or not header[_PREFIX_START] else None


def _read_size(header: bytes) -> int:
    # Go skips a NUL before the digits, whereas Python stops there, and takes the content for more entries.
    number = _OCTAL.fullmatch(header[_SIZE])
    if number is None:
        raise ValueError("the size is not an octal number")
    return int(number[1] or b"0", 8)


def _read_extensions(blocks: bytes) -> list[tuple[bytes, bytes]]:
    """Return the fields of the headers that precede an entry's own. Raises ValueError if one is unusual."""
    records, kinds = [], set()
    while blocks:
        kind, end = blocks[_TYPE], _BLOCK + _read_size(blocks)
        padded_end = end + -end % _BLOCK
        # Go keeps only the last header of each kind, and only Python reads on into the padding.
        if kind in kinds or any(blocks[end:padded_end]):
            raise ValueError("a header is repeated, or is longer than it says")
        kinds.add(kind)
        if kind in _GNU_FIELDS:
            records.append((_GNU_FIELDS[kind], blocks[_BLOCK:end].partition(b"\0")[0]))
        elif kind == tarfile.XHDTYPE:
            records += _read_pax(blocks[_BLOCK:end])
        else:
            raise ValueError("a header is of an unusual kind")
        blocks = blocks[padded_end:]
    return records


def _read_pax(data: bytes) -> list[tuple[bytes, bytes]]:
    records, start = [], 0
    while record := _PAX_RECORD.match(data, start):
        start += int(record[1])
        value = data[record.end() : start]
        if not value.endswith(b"\n"):
            raise ValueError("a pax record has the wrong length")
        records.append((record[2], value[:-1]))
    if start != len(data):
        raise ValueError("a pax record is malformed")
    return records
