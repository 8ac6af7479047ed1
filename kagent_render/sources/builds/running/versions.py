"""Tell a version manager's shim which version of kustomize or Helm the user has selected.

A shim of asdf or mise looks for its settings from its working directory upwards, and our builds run in a
temporary directory. We cannot run them in the repository instead, because those settings can name any
program, as `helm path:./tools` does, and the checked-out branch may be a stranger's. So we pass on only
version numbers, which select among the releases that the user has installed.
"""

from __future__ import annotations

import re
import tomllib
from contextlib import suppress
from pathlib import Path
from typing import Final

from kagent_render.common.formats.fields import get_field, walk_strings

VERSIONS_FILE: Final = ".tool-versions"
"""The file that both asdf and mise read."""

_SETTINGS_FILES: Final = (
    ".mise.local.toml",
    "mise.local.toml",
    ".mise.toml",
    "mise.toml",
    ".mise/config.toml",
    "mise/config.toml",
    ".config/mise.toml",
    ".config/mise/config.toml",
    VERSIONS_FILE,
)
"""The files of one directory that can select a version. The first one wins."""
_VERSION: Final = re.compile(r"v?\d[\w.+-]*|latest|system", re.ASCII)


def select_version(program: str) -> str:
    """Return a line such as `helm 3.16.2` for `VERSIONS_FILE`, or "" if no version is selected here."""
    for directory in (Path.cwd(), *Path.cwd().parents):
        for name in _SETTINGS_FILES:
            # If an unreadable file was needed, the shim says that no version is set.
            with suppress(OSError, ValueError, RecursionError):
                if versions := list(filter(_VERSION.fullmatch, _read_versions(directory / name, program))):
                    return f"{program} {' '.join(versions)}\n"
    return ""


def _read_versions(path: Path, program: str) -> list[str]:
    """Return what a file selects for a program. Any version after the first is a fallback."""
    # A link in a repository may lead to a device, which we could read for ever.
    text = path.read_text(encoding="utf-8") if path.is_file() else ""
    if path.name == VERSIONS_FILE:
        line = re.search(rf"(?m)^[ \t]*{program}[ \t]([^#\n]*)", text)
        return line[1].split() if line else []
    selected = get_field(tomllib.loads(text), "tools", program)
    return list(walk_strings(get_field(selected, "version") or selected))
