"""Time what users wait for, beside a peer. With --base, fail if a row needs over 20% more CPU time."""

from __future__ import annotations

import argparse
import math
import os
import platform
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from bench.installation import CURRENT, Installation, install_revision
from bench.measure import Cost, take_rounds, temporary_directory
from bench.speed import load, renderer, service
from bench.speed.first_reply import first_reply
from bench.speed.reply import reply
from bench.speed.wake import first_token
from bench.speed.workload import CannotMeasureError, Timer, Workload

MAX_CPU_RATIO = 1.2
_BASE = "the base commit"


@dataclass(frozen=True, slots=True)
class Row:
    """A workload at one size. `prepare` sets it up in an empty directory, yields it, and then cleans up."""

    name: str
    title: str
    prepare: Callable[[Installation, Path, int], Iterator[Workload]]
    size: int


ROWS = (
    Row("hook", "the hook, {size} agents with skills", renderer.hook, 20),
    Row("hook", "the hook, {size} agents with skills", renderer.hook, 125),
    Row("large", "risk hook among {size:,} kustomizations", renderer.risk_hook, 1300),
    Row("generate", "generate, {size} agents", renderer.generate, 125),
    Row("check", "check, {size:,} agents", renderer.check, 1000),
    Row("render", "cold render, {size:,} agents", renderer.render, 1000),
    Row("diff", "diff after one edit, {size} agents", renderer.diff, 125),
    Row("create", "create an instance, on PostgreSQL", service.create, 100),
    Row("turn", "a short turn, on PostgreSQL", service.turn, 100),
    Row("latency", "a short turn, PostgreSQL 1 ms away", service.turn_with_latency, 100),
    Row("reply", "a wake and a ten-second reply", reply, 1),
    Row("event", "an event, {size} streams at 20/s", service.event, 200),
    Row("run", "run -m, until the reply", first_reply, 1),
    Row("wake", "first token after a pause, python", partial(first_token, "python"), 1),
    Row("wake", "first token after a pause, claude", partial(first_token, "claude"), 1),
    Row("wake", "first token after a pause, codex", partial(first_token, "codex"), 1),
)


def main(arguments: list[str] | None = None) -> int:
    """Run the selected rows, and return 1 if any needs too much more CPU time than at the base commit."""
    names = [*dict.fromkeys(row.name for row in ROWS), "load"]
    parser = argparse.ArgumentParser(prog="python -m bench.speed", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"{', '.join(names)} (default: all)")
    parser.add_argument("--base", metavar="REVISION", help="also run this commit")
    parser.add_argument("--rounds", type=int, default=7, help="default: 7; slow rows stop after three")
    parser.add_argument("--size", type=int, help="the number of agents, builds, calls or streams in each row")
    options = parser.parse_args(arguments)
    if unknown := set(options.names) - set(names):
        parser.error(f"unknown benchmark `{min(unknown)}`")
    rows = [row for row in ROWS if row.name in (options.names or names)]
    if options.size:
        rows = [replace(row, size=options.size) for row in rows]

    started = time.monotonic()
    with tempfile.TemporaryDirectory() as directory:
        try:
            base = install_revision(options.base, Path(directory)) if options.base else None
        except RuntimeError as error:
            parser.error(f"cannot install {options.base}: {error}")
        print(f"Python {platform.python_version()}, {os.cpu_count()} CPUs, medians in seconds\n")
        print(f"{'':40}{'time':>10}{'CPU':>10}{'ours / peer':>14}{'in CPU':>8}")
        passed = [_run_row(row, base, options.rounds) for row in rows]
    # This measurement has no peer, and is not compared with the base.
    if "load" in (options.names or names):
        load.print_load(options.size or load.CALLS)
    print(f"\nFinished in {(time.monotonic() - started) / 60:.1f} minutes")
    return 0 if all(passed) else 1


def _run_row(row: Row, base: Installation | None, rounds: int) -> bool:
    """Measure and print a row. Return False if it needs too much more CPU time, or if `base` breaks."""
    with ExitStack() as stack:

        def prepare(installation: Installation) -> Workload:
            directory = stack.enter_context(temporary_directory())
            return stack.enter_context(contextmanager(row.prepare)(installation, directory, row.size))

        try:
            workload = prepare(CURRENT)
        except CannotMeasureError as error:
            print(f"{row.title.format(size=row.size):40}skipped: {error}")
            return True
        peers = dict(workload.peers)
        base_problem: Exception | None = None
        if base:
            try:
                peers[_BASE] = prepare(base).ours
            except (CannotMeasureError, RuntimeError) as error:
                base_problem = error
        ours, *others = alternate([workload.ours, *peers.values()], rounds)

    print(f"{row.title.format(size=row.size):40}{_format_median(ours)}")
    for name, costs in zip(peers, others, strict=True):
        ratio = compare(ours, costs)
        print(f"  {name:38}{_format_median(costs)}{ratio.seconds:14.2f}{ratio.cpu_seconds:8.2f}", flush=True)
    if isinstance(base_problem, CannotMeasureError):
        print(f"  {_BASE:38}not compared: {base_problem}", flush=True)
    elif base_problem:
        # The user asked for a comparison, so a row without one must not pass as "no slower".
        print(f"  FAILED: the base commit cannot run this row: {base_problem}")
        return False
    if _BASE in peers and compare(ours, others[-1]).cpu_seconds > MAX_CPU_RATIO:
        print(f"  FAILED: over {MAX_CPU_RATIO - 1:.0%} more CPU time than the base commit")
        return False
    return True


def alternate(timers: Sequence[Timer], rounds: int) -> list[list[Cost]]:
    """Run the timers in turn, so that other load affects all of them, and return the costs of each.

    A first round fills the caches, and is not counted.
    """
    for timer in timers:
        timer()
    costs: list[list[Cost]] = [[] for _ in timers]
    for _ in take_rounds(rounds):
        for timer, measured in zip(timers, costs, strict=True):
            measured.append(timer())
    return costs


def compare(ours: Sequence[Cost], peer: Sequence[Cost]) -> Cost:
    """Return the median ratios of the costs that were measured in the same round."""
    ratios, cpu_ratios = [], []
    for first, second in zip(ours, peer, strict=True):
        ratios.append(first.seconds / second.seconds)
        # Linux counts a sandbox's CPU time in ticks of 10 ms, so a quick reply can seem to take none.
        cpu_ratios.append(first.cpu_seconds / second.cpu_seconds if second.cpu_seconds else math.inf)
    return Cost(statistics.median(ratios), statistics.median(cpu_ratios))


def _format_median(costs: Sequence[Cost]) -> str:
    seconds = statistics.median(cost.seconds for cost in costs)
    cpu_seconds = statistics.median(cost.cpu_seconds for cost in costs)
    return f"{seconds:10.3g}{cpu_seconds:10.3g}"


if __name__ == "__main__":
    raise SystemExit(main())
