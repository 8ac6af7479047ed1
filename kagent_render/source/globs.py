"""Glob patterns for `kagent-render.yaml`: `*` and `?` match within a name, `**` across directories."""

from __future__ import annotations

import fnmatch
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

DEFAULT_SOURCES = ("**/*.yaml", "**/*.yml")
"""Default value of `spec.sources`."""


@dataclass(frozen=True, slots=True)
class Glob:
    """A compiled pattern with one regular expression per path segment. None represents `**`."""

    steps: tuple[re.Pattern[str] | None, ...]

    def matches(self, path: str) -> bool:
        """Return whether the entire path matches."""
        return _match(self.steps, path.split("/"))

    def covers(self, path: str) -> bool:
        """Return whether the path or one of its parent directories matches."""
        parts = path.split("/")
        return any(_match(self.steps, parts[:length]) for length in range(len(parts), 0, -1))


@dataclass(frozen=True, slots=True)
class PathFilter:
    """A set of include and exclude patterns. Exclusions win regardless of order."""

    included: tuple[Glob, ...]
    excluded: tuple[Glob, ...]

    def matches(self, path: str) -> bool:
        """Return whether the path is included and not excluded."""
        if not any(glob.matches(path) for glob in self.included):
            return False
        return not any(glob.covers(path) for glob in self.excluded)


def compile_filter(patterns: Iterable[str]) -> PathFilter:
    """Compile patterns and `!exclusions`. If there are only exclusions, they apply to the defaults."""
    patterns = list(patterns)
    included = [pattern for pattern in patterns if not pattern.startswith("!")]
    excluded = [pattern.removeprefix("!") for pattern in patterns if pattern.startswith("!")]
    return PathFilter(
        tuple(compile_glob(pattern) for pattern in included or (DEFAULT_SOURCES if excluded else ())),
        tuple(compile_glob(pattern) for pattern in excluded),
    )


def compile_glob(pattern: str) -> Glob:
    """Compile a pattern relative to the root, ignoring empty and `.` segments."""
    steps = _split_pattern(pattern)
    # Collapse `**/**` to `**`.
    steps = [
        step for index, step in enumerate(steps) if step != "**" or index == 0 or steps[index - 1] != "**"
    ]
    return Glob(tuple(None if step == "**" else re.compile(fnmatch.translate(step)) for step in steps))


def literal_prefix(pattern: str) -> str:
    """Return the leading directories of a pattern, up to the first wildcard."""
    directories = _split_pattern(pattern.removeprefix("!"))[:-1]
    plain = next(
        (index for index, step in enumerate(directories) if set(step) & set("*?[")), len(directories)
    )
    return "/".join(directories[:plain])


def _split_pattern(pattern: str) -> list[str]:
    return [step for step in pattern.split("/") if step not in ("", ".")]


def _match(steps: Sequence[re.Pattern[str] | None], parts: Sequence[str]) -> bool:
    """Match path segments. Backtracking only to the most recent `**` avoids exponential time."""
    step = part = 0
    retry: tuple[int, int] | None = None
    while part < len(parts):
        pattern = steps[step] if step < len(steps) else _NOTHING
        if pattern is None:
            step += 1
            retry = step, part
        elif pattern.match(parts[part]):
            step += 1
            part += 1
        elif retry is not None:
            step, part = retry[0], retry[1] + 1
            retry = step, part
        else:
            return False
    return all(pattern is None for pattern in steps[step:])


_NOTHING = re.compile(r"(?!)")
