"""Compare a large workload with a small one."""

from __future__ import annotations

import statistics
from collections.abc import Callable
from dataclasses import dataclass

from bench.measure import take_rounds


@dataclass(frozen=True, slots=True)
class Size:
    """The size of the workloads. The limits apply to the defaults."""

    templates: int = 1000
    factor: int = 10
    rounds: int = 7


@dataclass(frozen=True, slots=True)
class Result:
    """The ratio of a measurement to its baseline, and the most that it may be."""

    name: str
    ratio: float
    limit: float
    baseline: str


@dataclass(frozen=True, slots=True)
class Ratio:
    """The median ratio of paired measurements, and the baseline's median in seconds."""

    value: float
    baseline_seconds: float


def alternate(subject: Callable[[], float], baseline: Callable[[], float], rounds: int) -> Ratio:
    """Time both sides alternately, so that background load affects both. The first round is a warm-up."""
    subject()
    baseline()
    pairs = [(subject(), baseline()) for _ in take_rounds(rounds)]
    return Ratio(
        statistics.median(large / small for large, small in pairs),
        statistics.median(small for _, small in pairs),
    )


def ratio_result(name: str, ratio: Ratio, limit: float, baseline: str) -> Result:
    """Build a result from a paired measurement."""
    return Result(name, ratio.value, limit, f"{baseline}, {ratio.baseline_seconds:.3f} s")
