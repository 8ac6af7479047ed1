"""Timing, process measurement and result types."""

from __future__ import annotations

import statistics
from collections.abc import Callable
from dataclasses import dataclass

Timer = Callable[[], float]
"""Does the work once and returns the elapsed seconds."""


@dataclass(frozen=True, slots=True)
class Ratio:
    """The median ratio of paired measurements, and the baseline's median in seconds."""

    value: float
    baseline_seconds: float


def alternate(subject: Timer, baseline: Timer, rounds: int) -> Ratio:
    """Time both sides alternately, so that background load affects both. The first round is a warm-up."""
    subject(), baseline()
    pairs = [(subject(), baseline()) for _ in range(rounds)]
    return Ratio(
        statistics.median(measured / reference for measured, reference in pairs),
        statistics.median(reference for _, reference in pairs),
    )
