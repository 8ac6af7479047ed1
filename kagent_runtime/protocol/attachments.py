"""Recognize and label the files from users and tools. Nothing here fetches a URL or decodes an image.

A conversation stays text. An image or PDF is a label in that text, and its bytes are kept beside it.
"""

from __future__ import annotations

import codecs
import hashlib
import re
from typing import Final, Literal, NamedTuple

from a2a.types.a2a_pb2 import Message, Part

MAX_INPUT_BYTES: Final = 1 << 20
"""The size limit for a message, without its images and PDFs."""
MAX_FILE_BYTES: Final = 3 << 20
"""The size limit for all images and PDFs of a message, and for one from a tool."""
MAX_FILES: Final = 20

OMITTED_KEY: Final = "kagent.dev/omitted"
"""The metadata key that marks the note which replaces an attachment that could not be delivered."""
LABEL: Final = re.compile(r"\[file [0-9a-f]{12}: [^\]\n]{1,160}\]")
"""Matches a label such as `[file 0123456789ab: graph.png, image/png, 5120 bytes]`."""

Files = dict[str, bytes]
"""Images and PDFs by label, oldest first."""

_SIGNATURES: Final = {
    "image/png": rb"\x89PNG",
    "image/jpeg": rb"\xff\xd8\xff",
    "image/gif": rb"GIF8[79]a",
    "image/webp": rb"(?s)RIFF....WEBP",
    "application/pdf": rb"%PDF-",
}
_SAMPLE_LENGTH: Final = 8192
_NOT_TEXT: Final = re.compile("[\x00-\x06\x0e-\x1a\x1c-\x1f\ufffd]")
"""Undecodable bytes, and the control characters that a terminal's log does not have."""


class Content(NamedTuple):
    """What bytes are. An image or PDF has a `media_type`, a text file has `text`, and others have neither."""

    media_type: str = ""
    text: str | None = None


def classify(data: bytes, *, errors: Literal["strict", "replace"]) -> Content:
    """Decide what a file from a user or a tool is, by its bytes alone. Declared types are often wrong.

    `errors` is passed to `bytes.decode`. With `strict`, a file that has an invalid byte is not text.
    """
    if kind := media_type(data):
        return Content(media_type=kind)
    # PowerShell writes UTF-16.
    is_wide = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    try:
        text = data.decode("utf-16" if is_wide else "utf-8-sig", errors)
    except UnicodeDecodeError:
        return Content()
    sample = text[:_SAMPLE_LENGTH]
    if "\0" in sample or len(_NOT_TEXT.findall(sample)) > len(sample) / 4:
        return Content()
    return Content(text=text.replace("\0", "\ufffd"))


def media_type(data: bytes) -> str:
    """Return the type of an image or PDF by its first bytes, or "". Providers reject a type that is wrong."""
    return next((name for name, start in _SIGNATURES.items() if re.match(start, data)), "")


def safe_name(filename: str) -> str:
    """Return a file's name in a form that cannot break out of a label, a note or a log line."""
    return re.sub(r"[^\w. -]", "_", filename[:80]) or "unnamed"


def label(data: bytes, filename: str) -> str:
    """Return the text that stands for an image or PDF in conversations and transcripts."""
    digest = hashlib.sha256(data).hexdigest()[:12]
    return f"[file {digest}: {safe_name(filename)}, {media_type(data)}, {len(data)} bytes]"


def label_name(text: str) -> str:
    """Return the file name in a label."""
    return text.partition(": ")[2].partition(",")[0]


def find_labels(text: str) -> list[str]:
    """Return the distinct labels in a text, in order."""
    return list(dict.fromkeys(LABEL.findall(text)))


def describe(part: Part) -> str:
    """Return the text of a part, or the label of a file."""
    return label(part.raw, part.filename) if part.HasField("raw") else part.text


def read_prompt(message: Message) -> tuple[str, Files]:
    """Return the text of a message, and the files that its labels refer to."""
    files = {describe(part): part.raw for part in message.parts if part.HasField("raw")}
    return "\n".join(map(describe, message.parts)), files


def text_size(message: Message) -> int:
    """Return the size of a message in bytes, without the content of its images and PDFs."""
    return message.ByteSize() - sum(len(part.raw) for part in message.parts)


def list_omissions(message: Message) -> list[str]:
    """Return a notice for each attachment that was left out of a message, up to `MAX_FILES`."""
    return [part.text.strip("()") for part in message.parts if OMITTED_KEY in part.metadata][:MAX_FILES]


def detach_files(message: Message) -> bytes:
    """Replace a message's images and PDFs by their labels. Return them for `attach_files`, or b"" if none."""
    if not any(part.HasField("raw") for part in message.parts):
        return b""
    files = Message()
    for part in message.parts:
        file = files.parts.add()  # Other parts get an empty one, so that the positions match.
        if part.HasField("raw"):
            file.CopyFrom(part)
            part.text, part.media_type = describe(part), ""
    return files.SerializeToString()


def has_detached_files(message: Message) -> bool:
    """Return whether `detach_files` has left labels in a message."""
    return any(part.filename and LABEL.fullmatch(part.text) for part in message.parts)


def attach_files(message: Message, files: bytes) -> None:
    """Undo `detach_files`."""
    for position, file in enumerate(Message.FromString(files).parts):
        if file.HasField("raw"):
            message.parts[position].CopyFrom(file)
