"""Files that YAML tools tend to change."""

from __future__ import annotations

from hypothesis import strategies as st

FRAGMENTS = (
    "word",
    " ",
    "  ",
    "\t",
    "\n",
    "\n\n",
    "\r\n",
    "\r",
    " \n",
    "---\n",
    "...\n",
    "# ",
    ": ",
    "- ",
    "|",
    ">",
    "'",
    '"',
    "\\",
    "${HOME}",
    "$$",
    "{{ x }}",
    "<<",
    "=",
    "~",
    "null",
    "yes",
    "0x1f",
    "1e3",
    "2026-01-01",
    "\0",
    "\x0c",
    "\x1b",
    "\x7f",
    "\x85",
    "\x9f",
    "\xa0",
    "\xad",
    "\u2028",
    "\u2029",
    "\u202e",
    "\u200b",
    "\ufeff",
    "\ufffe",
    "\uffff",
    "\xe9",
    "e\u0301",
    "\U0001f600",
    "\U000e0041",
    "<a&b>",
    "<<<<<<< a\n",
)

texts = st.lists(st.sampled_from(FRAGMENTS) | st.text(max_size=3), max_size=12).map("".join)
contents = texts.map(str.encode) | st.binary(max_size=20)


def awkward_files() -> dict[str, bytes]:
    """Return a file for every pair of fragments, alone and as a line of a longer text, and a binary one."""
    files = {"empty": b"", "binary": bytes(range(256))}
    for row, first in enumerate(FRAGMENTS):
        lines = [f"{first}{second}" for second in FRAGMENTS]
        files[f"{row}/lines"] = "a\n".join(f"{line}\n" for line in lines).encode()
        files |= {f"{row}/{column}": line.encode() for column, line in enumerate(lines)}
    return files
