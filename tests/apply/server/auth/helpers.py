"""Helpers for tests of reloadable configuration files."""

from __future__ import annotations

import itertools
import os
from dataclasses import dataclass, field
from pathlib import Path

_LATER = itertools.count(1)


@dataclass
class FakeClock:
    """A clock that tests advance by changing `now`."""

    now: float = 1000.0

    def __call__(self) -> float:
        return self.now


@dataclass
class WarningLog:
    """A warning callback that records its messages."""

    lines: list[str] = field(default_factory=list)

    def __call__(self, line: str) -> None:
        self.lines.append(line)


def replace_file(path: Path, text: str, mode: int = 0o600) -> Path:
    """Replace a file atomically and give it a unique modification time."""
    partial = path.with_suffix(f".{next(_LATER)}")
    partial.write_text(text)
    partial.chmod(mode)
    os.utime(partial, ns=(next(_LATER), next(_LATER)))
    partial.replace(path)
    return path
