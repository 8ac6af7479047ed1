"""Measure the CPU that a turn costs, with a real server and runtime and a scripted model. Needs Linux."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

from bench.growth.results import Ratio, Result, Size, ratio_result
from bench.measure import read_cpu_seconds
from kagent_local.conformance.model import ModelRequest, Reply, scripted_model
from tests.apply.agents.harness import Chat, commit_agents, open_chat, template
from tests.apply.e2e.processes import serving
from tests.runtime.strict import error

LIMIT = 2.06

_WINDOW_TOKENS = 8000
_REPLY = "The deployment is healthy, and all of its pods are ready. " * 7
"""About 100 tokens, so that the window first overflows near turn 70."""


def turns(directory: Path, size: Size) -> Iterator[Result]:
    """Compare late turns of a conversation with early ones."""
    batch, last = max(2, size.templates // 50), max(4, size.templates // 2)
    flags = f"--repo={directory}/repo", f"--secrets={directory}/secrets.yaml"
    with scripted_model(_answer) as model:
        commit_agents(directory, model.url, template("long"))
        with serving(directory / "state", *flags) as server, open_chat(server.address, "long") as chat:
            measure = partial(_measure_turns, server.running.pid, chat)
            measure(batch // 2)
            early = measure(batch)
            measure(last - 2 * batch)
            ratio = Ratio(measure(batch) / early, early)
            server.end()
    yield ratio_result(
        f"runtime CPU of {batch} turns around turn {last}", ratio, LIMIT, f"around turn {batch}"
    )


def _answer(request: ModelRequest) -> Reply:
    if len(json.dumps(request.body)) // 4 > _WINDOW_TOKENS:
        return error(400, f"This model's maximum context length is {_WINDOW_TOKENS} tokens.")
    return _REPLY


def _measure_turns(server: int, chat: Chat, count: int) -> float:
    before = _read_descendants_cpu_seconds(server)
    for _ in range(count):
        chat.ask("Status?")
    return _read_descendants_cpu_seconds(server) - before


def _read_descendants_cpu_seconds(pid: int) -> float:
    seconds = 0.0
    for path in Path(f"/proc/{pid}/task").glob("*/children"):
        with suppress(OSError):  # The thread or process has exited.
            for child in map(int, path.read_text().split()):
                seconds += read_cpu_seconds(child) + _read_descendants_cpu_seconds(child)
    return seconds
