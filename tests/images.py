"""Build the files that tests attach to messages."""

from __future__ import annotations

import base64
import os
import struct
import zlib

PDF = b"%PDF-1.4\n%quarterly\n%%EOF\n"
ZIP = b"PK\3\4\x14\0\0\0"


def png(side: int = 4) -> bytes:
    """Return a valid image of random pixels, with a little over `3 * side**2` bytes."""
    rows = b"".join(b"\0" + os.urandom(3 * side) for _ in range(side))
    chunks = (
        b"IHDR" + struct.pack(">IIBBBBB", side, side, 8, 2, 0, 0, 0),
        b"IDAT" + zlib.compress(rows, 0),
        b"IEND",
    )
    framed = ((len(chunk) - 4).to_bytes(4) + chunk + zlib.crc32(chunk).to_bytes(4) for chunk in chunks)
    return b"\x89PNG\r\n\x1a\n" + b"".join(framed)


def has_file(body: object, data: bytes) -> bool:
    """Return whether a request's body has a file. Gemini's client uses the URL-safe alphabet."""
    return any(encode(data).decode() in str(body) for encode in (base64.b64encode, base64.urlsafe_b64encode))
