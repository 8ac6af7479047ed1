"""Check that costs do not grow with size, and that memory stays bounded."""

from __future__ import annotations

import argparse
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from bench.growth.agents import agents
from bench.growth.awkward_text import awkward_text
from bench.growth.commands import commands
from bench.growth.commits import commits
from bench.growth.edits import edits
from bench.growth.fleet import fleet
from bench.growth.forks import forks
from bench.growth.history import history
from bench.growth.large_repository import large_repository
from bench.growth.leaks import leaks
from bench.growth.open_streams import open_streams
from bench.growth.pages import pages
from bench.growth.questions import questions
from bench.growth.refusals import refusals
from bench.growth.renewals import renewals
from bench.growth.results import Result, Size
from bench.growth.rollout import rollout
from bench.growth.round_trips import round_trips
from bench.growth.shared_skills import shared_skills
from bench.growth.stops import stops
from bench.growth.turns import turns
from bench.growth.unread_replies import unread_replies
from bench.growth.waiting_files import waiting_files
from bench.measure import temporary_directory

BENCHMARKS: dict[str, Callable[[Path, Size], Iterator[Result]]] = {
    "agents": agents,
    "commands": commands,
    "refusals": refusals,
    "large-repository": large_repository,
    "awkward-text": awkward_text,
    "shared-skills": shared_skills,
    "turns": turns,
    "questions": questions,
    "waiting-files": waiting_files,
    "unread-replies": unread_replies,
    "renewals": renewals,
    "round-trips": round_trips,
    "fork": forks,
    "leaks": leaks,
    "pages": pages,
    "history": history,
    "rollout": rollout,
    "fleet": fleet,
    "edits": edits,
    "commits": commits,
    "stop": stops,
    "streams": open_streams,
}


def main(arguments: list[str] | None = None) -> int:
    """Run the selected benchmarks, and return 1 if any exceeds its limit."""
    defaults = Size()
    parser = argparse.ArgumentParser(prog="python -m bench.growth", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"{', '.join(BENCHMARKS)} (default: all)")
    parser.add_argument("--templates", type=int, default=defaults.templates, help="the small size")
    parser.add_argument("--factor", type=int, default=defaults.factor, help="the large size, as a multiple")
    parser.add_argument("--rounds", type=int, default=defaults.rounds, help="slow rows stop after three")
    options = parser.parse_args(arguments)
    if unknown := set(options.names) - BENCHMARKS.keys():
        parser.error(f"unknown benchmark `{min(unknown)}`")
    size = Size(options.templates, options.factor, options.rounds)

    exceeded, started = False, time.monotonic()
    print(f"{'benchmark':62} {'ratio':>6} {'limit':>6}        (baseline)")
    for name in options.names or BENCHMARKS:
        with temporary_directory() as directory:
            for result in BENCHMARKS[name](directory, size):
                status = "ok" if result.ratio <= result.limit else "MISSED"
                exceeded |= result.ratio > result.limit
                figures = f"{result.ratio:6.2f} {result.limit:6.2f} {status:6}"
                print(f"{result.name:62} {figures} ({result.baseline})", flush=True)
    print(f"Finished in {(time.monotonic() - started) / 60:.1f} minutes")
    return int(exceeded)


if __name__ == "__main__":
    raise SystemExit(main())
