"""Run the fake Substrate, whose actors stream a reply of 2,000 characters for ten seconds.

The actors are the real kagent-runtime with a scripted engine, because the runtime decides how many events a
reply becomes. This file also runs with the packages of a base commit, so it imports nothing from `bench`.
It prints the addresses of its API and its router, and serves until its stdin is closed.
"""

from __future__ import annotations

import asyncio
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path

from kagent_runtime.engine import Turn
from kagent_runtime.replay import PastTurn
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.workers import serve_router
from tests.apply.e2e.actors import substrate

_TOKENS = 500
_TOKENS_PER_SECOND = 50


@dataclass
class _StreamingEngine:
    skills: dict[str, str] = field(default_factory=dict)

    async def run(self, turn: Turn) -> None:
        started = time.monotonic()
        for number in range(1, _TOKENS + 1):
            await asyncio.sleep(started + number / _TOKENS_PER_SECOND - time.monotonic())
            turn.write("word")

    def restore(self, past: PastTurn, directory: Path) -> None:
        """Do nothing, because this engine remembers nothing."""


if __name__ == "__main__":
    control = V1Control()
    with substrate(control) as api, serve_router(control, Path(sys.argv[1]), _StreamingEngine()) as router:
        print(api, router, flush=True)
        sys.stdin.read()
