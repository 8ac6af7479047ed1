"""Smoke tests for the benchmark runner. They do not assert on timings; `make bench` runs every row."""

from __future__ import annotations

import itertools

import pytest

from bench.__main__ import main
from bench.measure import alternate

pytestmark = pytest.mark.process


@pytest.mark.parametrize("row", ["render", "yaml", "store"])
def test_benchmark_prints_a_result(row: str, capsys: pytest.CaptureFixture[str]) -> None:
    main([row, "--templates", "2", "--factor", "2", "--rounds", "1", "--plugins", "2"])
    lines = capsys.readouterr().out.splitlines()[2:-1]
    assert lines
    assert all(line.split("(")[0].rstrip().endswith(("ok", "MISSED")) for line in lines)


def test_unknown_benchmark_is_rejected(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        main(["speed"])
    assert "unknown benchmark `speed`" in capsys.readouterr().err


def test_ratio_is_the_median_of_pairs_after_the_warm_up() -> None:
    ours, other = iter([100.0, 1.0, 4.0, 9.0]), itertools.chain([1.0, 1.0, 2.0, 3.0])
    ratio = alternate(lambda: next(ours), lambda: next(other), 3)
    assert (ratio.value, ratio.baseline_seconds) == (2.0, 2.0)
