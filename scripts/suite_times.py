"""Print how many tests each test directory ran, and how long they took, from pytest's JUnit reports.

Usage: python -m scripts.suite_times REPORT...

The seconds are those that the tests' workers spent, including setup and waiting. Workers run side by side, so
their sum exceeds the time of the run.
"""

from __future__ import annotations

import sys
from collections import Counter, defaultdict
from collections.abc import Iterable
from pathlib import Path
from xml.etree import ElementTree

_DEPTH = 3
"""Tests in `tests/apply/server/auth` count towards `tests/apply/server`."""


def find_directory(classname: str) -> str:
    """Return the directory for a JUnit class name, such as `tests.apply.server.test_errors`."""
    directories = []
    for part in classname.split("."):
        if part.startswith("test_"):
            break
        directories.append(part)
    return "/".join(directories[:_DEPTH])


def format_times(reports: Iterable[Path]) -> str:
    """Return a line for each directory, the slowest first, and then the total."""
    counts: Counter[str] = Counter()
    seconds: defaultdict[str, float] = defaultdict(float)
    for report in reports:
        for case in ElementTree.parse(report).iter("testcase"):
            if case.find("skipped") is not None:
                continue
            directory = find_directory(case.attrib["classname"])
            counts[directory] += 1
            seconds[directory] += float(case.attrib["time"])
    lines = []
    for directory in sorted(seconds, key=seconds.__getitem__, reverse=True):
        lines.append(f"{seconds[directory]:6.0f} s {counts[directory]:6} tests  {directory}")
    lines.append(f"{sum(seconds.values()):6.0f} s {counts.total():6} tests  in all")
    return "\n".join(lines)


if __name__ == "__main__":
    print(format_times(map(Path, sys.argv[1:])))
