"""Find what a skill expects that kagent-runtime does not provide.

A skill that was written for a coding agent may say "run `scripts/check.py`", but kagent-runtime has no shell.
It also shortens very long files. Such a skill is valid and yet will not work as its author meant, so we
search its text for signs of both problems. The search for commands is a heuristic.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.formats.fields import walk_keys_and_strings
from kagent_render.packages.published import read_front_matter
from kagent_render.packages.skill import SKILL_FILE

MAX_LOADED_LENGTH: Final = 100_000
"""The characters that the model gets of one file. It is kagent-runtime's limit for any tool's result."""

_SCRIPT_SUFFIX: Final = re.compile(r"\.(py|(ba|z)?sh|[cm]?js|ts|ps1|rb|pl)$")
"""Matches the extension of a script, as in `scripts/check.py`."""
_SHELL_TOOL: Final = re.compile(r"(?i)\b(bash|(power)?shell)\b")
"""Matches a shell in the front matter, as in `allowed-tools: Read, Bash(git:*)`."""
_COMMAND_BLOCK: Final = re.compile(r"(?im)^[ \t>]*(```|~~~) ?(bash|z?sh|(power)?shell|console)\b")
"""Matches the start of a Markdown code block for a shell, such as `~~~bash`."""
_COMMAND: Final = re.compile(
    r"(?m)(`|^[ \t$]*)(aws|az|bash|curl|docker|gcloud|gh|helm|"
    r"kubectl|np[mx]|pip3?|python3?|terraform|uvx?) [\w./-]"
)
"""Matches a common command, such as `kubectl get`, in inline code or at the start of a line."""


def find_unmet_needs(files: Mapping[str, bytes]) -> Iterator[tuple[str, str]]:
    """Yield (problem, hint) for a valid skill's files, by path. Each problem continues "the skill ..."."""
    texts = {}
    for path, data in files.items():
        with suppress(UnicodeDecodeError):
            texts[path] = data.decode()
    if evidence := _find_use_of_shell(texts):
        hint = (
            "the model can read commands but not run them; give the agent an MCP server that does this work"
        )
        yield f"{evidence}, but kagent-runtime has no shell", hint
    for path, text in texts.items():
        if len(text) > MAX_LOADED_LENGTH:
            yield (
                f"has {len(text):,} characters in `{sanitize_text(path)}`, but the model gets only"
                f" {MAX_LOADED_LENGTH:,}",
                "the middle is left out; split the file into smaller ones",
            )


def _find_use_of_shell(texts: Mapping[str, str]) -> str:
    """Describe the first sign that a skill needs a shell, or return an empty string if there is none."""
    instructions = "\n".join(text for path, text in texts.items() if path.endswith(".md"))
    for path, text in texts.items():
        is_script = _SCRIPT_SUFFIX.search(path) or text.startswith("#!")
        # A script that no instruction names is usually the publisher's own tooling.
        if is_script and path.rpartition("/")[2] in instructions:
            return f"uses the script `{sanitize_text(path)}`"
    allowed_tools = read_front_matter(texts[SKILL_FILE].encode()).get("allowed-tools")
    if any(map(_SHELL_TOOL.search, walk_keys_and_strings(allowed_tools))):
        return "lists a shell under `allowed-tools`"
    return (
        "has shell commands" if _COMMAND_BLOCK.search(instructions) or _COMMAND.search(instructions) else ""
    )
