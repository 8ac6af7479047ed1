"""Sample packages and helpers for inspecting cache files."""

from __future__ import annotations

import hashlib
import json
import os
import stat
from pathlib import Path
from typing import Any

from kagent_render.api.hub import ArtifactSource, GitSource, S3Source
from kagent_render.artifacts.cache import CacheKey
from kagent_render.artifacts.package import Package, PackageFile

SETTINGS = {"endpoint": "https://s3.example.com", "region": "eu-west-1"}
SOURCE = ArtifactSource(S3Source("agent-content", "plugins/a.zip", "3HL4kq"), "a")
OTHER = ArtifactSource(GitSource("https://git.example.com/skills.git", "9" * 40))
PACKAGE = Package(
    {
        "notes/more.md": PackageFile(b"text"),
        "plugin.json": PackageFile(b"{}\r\n"),
        "skills/a/SKILL.md": PackageFile(b"text"),
        "skills/a/run.sh": PackageFile(b"#!/bin/sh\n", executable=True),
    },
    {"notes": "skills/a"},
    ("skills/a/outside.md",),
)
OTHER_PACKAGE = Package({"SKILL.md": PackageFile(b"other")})


def entry_of(directory: Path, source: ArtifactSource = SOURCE) -> Path:
    return directory / "sources" / CacheKey(source, SETTINGS).filename


def content_of(directory: Path, source: ArtifactSource = SOURCE) -> Path:
    return directory / "contents" / str(document_of(entry_of(directory, source))["content"])


def document_of(entry: Path) -> dict[str, Any]:
    document: dict[str, Any] = json.loads(entry.read_bytes().split(b"\n")[1])
    return document


def reseal(entry: Path, **changes: Any) -> None:
    """Modify an entry and recompute its checksum, as an attacker could."""
    document = {**document_of(entry), **changes}
    line = json.dumps(document, sort_keys=True, separators=(",", ":")).encode()
    entry.write_bytes(hashlib.sha256(line).hexdigest().encode() + b"\n" + line)


def snapshot(directory: Path) -> dict[str, tuple[int, object]]:
    """Return the mode and content of every path under `directory`, opening only regular files."""
    return {path.relative_to(directory).as_posix(): _state(path) for path in sorted(directory.rglob("*"))}


def _state(path: Path) -> tuple[int, object]:
    mode = path.lstat().st_mode
    if stat.S_ISLNK(mode):
        return mode, path.readlink()
    small = stat.S_ISREG(mode) and path.stat().st_size < 1 << 20
    return mode, path.read_bytes() if small else None


def age(path: Path, seconds: float) -> None:
    """Move a file's modification time back by `seconds`."""
    time = path.lstat().st_mtime - seconds
    os.utime(path, (time, time), follow_symlinks=False)
