from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from bench.alternation import Ratio


@dataclass(frozen=True, slots=True)
class Size:
    """The workload size. Budgets apply to the defaults."""

    templates: int = 1000
    factor: int = 10
    rounds: int = 7
    plugins: int = 50


@dataclass(frozen=True, slots=True)
class Measured:
    """One benchmark result, with a description of its baseline."""

    name: str
    ratio: float
    budget: float
    baseline: str


def against(name: str, ratio: Ratio, budget: float, baseline: str) -> Measured:
    """Build a result from a paired measurement."""
    return Measured(name, ratio.value, budget, f"{baseline}, {ratio.baseline_seconds:.3f} s")
