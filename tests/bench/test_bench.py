"""Smoke tests of the benchmarks at a tiny size. They assert nothing about timings."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from bench.growth import __main__ as growth
from bench.growth.commands import APPLY_COMMANDS, NOT_TIMED, RENDER_COMMANDS, STAGED_COMMANDS, TOOLS_COMMANDS
from bench.installation import CURRENT, Installation
from bench.measure import Cost
from bench.speed import __main__ as speed
from bench.speed import load
from bench.speed.workload import CannotMeasureError, Workload
from kagent_apply.cli import main as apply_program
from kagent_render.cli import main as render_program
from tests.support import find_program


@pytest.mark.server
def test_row_is_printed_beside_its_peer(capsys: pytest.CaptureFixture[str]) -> None:
    find_program("kustomize")
    assert speed.main(["generate", "--size=2", "--rounds=1"]) == 0
    output = capsys.readouterr().out
    assert "generate, 2 agents" in output
    assert "kustomize on the output" in output


@pytest.mark.process
def test_growth_prints_a_verdict(capsys: pytest.CaptureFixture[str]) -> None:
    growth.main(["agents", "--templates=1", "--factor=2"])
    lines = capsys.readouterr().out.splitlines()[1:-1]
    assert lines
    assert all(line.split("(")[0].rstrip().endswith(("ok", "MISSED")) for line in lines)


def test_every_command_is_timed_or_has_a_reason_not_to_be() -> None:
    sections = [*render_program.COMMANDS.values(), *apply_program.COMMANDS.values()]
    commands = (*RENDER_COMMANDS, *APPLY_COMMANDS, *TOOLS_COMMANDS, *STAGED_COMMANDS)
    timed = {command.split()[0] for command in commands}
    assert {name for section in sections for name in section} == timed | NOT_TIMED.keys()


def test_load_reports_the_slowest_calls_and_not_the_first(monkeypatch: pytest.MonkeyPatch) -> None:
    durations = iter([500.0] + [1.0] * 197 + [101.0] * 3)
    elapsed = [0.0]
    monkeypatch.setattr(time, "perf_counter", lambda: sum(elapsed))
    measured = load.measure_load([lambda: elapsed.append(next(durations))], calls=200)
    assert measured == load.Load(calls_per_second=200 / 500, median_seconds=1, p99_seconds=101)


def test_unknown_benchmark_is_rejected(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        speed.main(["speed"])
    assert "unknown benchmark `speed`" in capsys.readouterr().err


def test_ratio_is_the_median_of_pairs_after_the_warm_up() -> None:
    ours = (Cost(seconds, 1) for seconds in (100, 1, 4, 9))
    peer = (Cost(seconds, 2) for seconds in (1, 1, 2, 3))
    assert speed.compare(*speed.alternate([ours.__next__, peer.__next__], 3)) == Cost(2, 0.5)


def test_round_in_which_the_peer_used_no_measurable_cpu_time_has_the_highest_ratio() -> None:
    assert speed.compare([Cost(1, 6)] * 3, [Cost(1, 3), Cost(1, 0), Cost(1, 2)]) == Cost(1, 3)


@pytest.mark.parametrize(("cost", "status"), [(Cost(9, 1.19), 0), (Cost(1, 1.21), 1)])
def test_only_more_cpu_time_than_the_base_commit_fails(
    cost: Cost, status: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    def prepare(installation: Installation, _directory: Path, _size: int) -> Iterator[Workload]:
        yield Workload(
            lambda: cost if installation is CURRENT else Cost(1, 1), {"peer": lambda: Cost(0.1, 0.1)}
        )

    monkeypatch.setattr(speed, "ROWS", [speed.Row("work", "work", prepare, 1)])
    monkeypatch.setattr(speed, "install_revision", lambda _, directory: Installation(directory, directory))
    assert speed.main(["work"]) == 0
    assert speed.main(["work", "--base=main"]) == status


@pytest.mark.parametrize(("error", "status"), [(CannotMeasureError, 0), (RuntimeError, 1)])
def test_base_commit_that_breaks_unexpectedly_fails_the_row(
    error: type[Exception], status: int, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def prepare(installation: Installation, _directory: Path, _size: int) -> Iterator[Workload]:
        if installation is not CURRENT:
            raise error("the first line\nthe cause")
        yield Workload(lambda: Cost(765, 765), {"peer": lambda: Cost(1, 1)})

    monkeypatch.setattr(speed, "ROWS", [speed.Row("work", "work", prepare, 1)])
    monkeypatch.setattr(speed, "install_revision", lambda _, directory: Installation(directory, directory))
    assert speed.main(["work", "--base=main"]) == status
    output = capsys.readouterr().out
    assert "765" in output
    assert "the first line\nthe cause" in output
