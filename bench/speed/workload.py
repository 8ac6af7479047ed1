"""What a row of the benchmark measures."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from bench.measure import Cost

Timer = Callable[[], Cost]
"""Does the work once, and returns its cost."""


class CannotMeasureError(Exception):
    """A row cannot run on this machine or at the base commit. The message says why."""


@dataclass(frozen=True, slots=True)
class Workload:
    """Our way to do some work, and its peers by name."""

    ours: Timer
    peers: Mapping[str, Timer]


def tune_collector(thresholds: tuple[int, ...]) -> str:
    """Return Python code that gives a peer the garbage collector settings of one of our commands."""
    return f"import atexit, gc\ngc.set_threshold(*{thresholds})\natexit.register(gc.freeze)\n"
