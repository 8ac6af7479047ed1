"""Write the message of a commit on the output branch, and read back which source commit it was made from."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from kagent_render.sources.git.command import GitRunner
from kagent_render.sources.git.objects import is_object_id

SOURCE_TRAILER: Final = "Kagent-Render-Source"
"""The commit message trailer that names the source commit from which output was rendered."""
_MAX_MESSAGE_ENTRIES: Final = 50
# Matches a paragraph that consists of trailers, such as `Signed-off-by: NAME`.
_TRAILERS: Final = re.compile(r"(?:[A-Za-z0-9-]+: .*(?:\n[ \t].*)*\n?)+")


def format_commit_message(source: str, subjects: Sequence[str], custom: str | None = None) -> str:
    """Build the message for a commit on the output branch.

    The text is `custom` if given, or else lists the changed agents in `subjects`. A final
    `Kagent-Render-Source` trailer names `source`, the commit that was rendered.
    """
    text = custom.strip() if custom is not None and custom.strip() else _default_message(source, subjects)
    paragraphs = text.split("\n\n")
    # Git reads trailers only from the last paragraph, so ours must join any that are already there.
    separator = "\n" if len(paragraphs) > 1 and _TRAILERS.fullmatch(paragraphs[-1]) else "\n\n"
    return f"{text}{separator}{SOURCE_TRAILER}: {source}\n"


def _default_message(source: str, subjects: Sequence[str]) -> str:
    lines = [f"Render {source[:12]}"]
    if subjects:
        lines += ["", *(f"- {subject}" for subject in subjects[:_MAX_MESSAGE_ENTRIES])]
    if len(subjects) > _MAX_MESSAGE_ENTRIES:
        lines.append(f"- and {len(subjects) - _MAX_MESSAGE_ENTRIES} more")
    return "\n".join(lines)


def read_source_trailer(git: GitRunner, tip: str, path: str) -> str | None:
    """Return the ID of the commit from which `path` on an output branch was last rendered, or None."""
    log_format = f"--format=%(trailers:key={SOURCE_TRAILER},valueonly)"
    # People may commit to the branch too, and their commits name no source.
    only_ours = ("--basic-regexp", f"--grep=^{SOURCE_TRAILER}: ")
    options = ("-1", "--no-show-signature", "--no-follow", log_format, *only_ours)
    source = git.run("log", *options, tip, "--", f":(top,literal){path}").text
    return source if is_object_id(source) else None
