"""Run the benchmarks and compare each ratio with its budget."""

from __future__ import annotations

import argparse
import os
import platform
import tempfile
import time
from pathlib import Path

from bench.measure import Size
from bench.suite import BENCHMARKS
from bench.workspace import MEMORY, temporary_directory


def main(arguments: list[str] | None = None) -> int:
    """Run the selected benchmarks and return 1 if any exceeds its budget."""
    defaults = Size()
    parser = argparse.ArgumentParser(prog="python -m bench", description=__doc__)
    parser.add_argument("rows", nargs="*", metavar="NAME", help=f"{', '.join(BENCHMARKS)} (default: all)")
    for name, text in {
        "templates": "number of agents",
        "factor": "size multiplier for `growth`",
        "rounds": "measurements per result; slow ones stop after three",
        "plugins": "number of plugins for `git`",
    }.items():
        parser.add_argument(
            f"--{name}", type=int, default=getattr(defaults, name), help=f"{text} (default: %(default)s)"
        )
    options = parser.parse_args(arguments)
    if unknown := set(options.rows) - BENCHMARKS.keys():
        parser.error(f"unknown benchmark `{min(unknown)}`")
    return _run_benchmarks(
        options.rows or list(BENCHMARKS),
        Size(options.templates, options.factor, options.rounds, options.plugins),
    )


def _run_benchmarks(names: list[str], size: Size) -> int:
    exceeded, started = False, time.monotonic()
    with temporary_directory() as directory:
        kind = "files in memory" if MEMORY in directory.parents else "files on disk"
        print(
            f"Python {platform.python_version()}, {os.cpu_count()} CPUs, {kind}, up to {size.rounds} rounds"
        )
        print(f"{'benchmark':54} {'ratio':>6} {'budget':>6}        (baseline)")
        for name in names:
            with tempfile.TemporaryDirectory(dir=directory) as workspace:
                for result in BENCHMARKS[name](Path(workspace), size):
                    status = "ok" if result.ratio <= result.budget else "MISSED"
                    exceeded |= result.ratio > result.budget
                    print(
                        f"{result.name:54} {result.ratio:6.2f} {result.budget:6.2f} "
                        f"{status:6} ({result.baseline})",
                        flush=True,
                    )
    print(f"Finished in {(time.monotonic() - started) / 60:.1f} minutes")
    return int(exceeded)


if __name__ == "__main__":
    raise SystemExit(main())
