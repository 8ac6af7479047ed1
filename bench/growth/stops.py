"""Compare how long `stop` takes to answer with many waiting approvals, and with as many as it names.

The server runs in this process, on PostgreSQL, with agents that ask for approval of one call.
"""

from __future__ import annotations

import statistics
import time
from collections.abc import Iterator
from pathlib import Path

from bench.growth.results import Result, Size
from tests import postgresql
from tests.apply.revisions.harness import HARNESS, NAMESPACE
from tests.apply.server.auth.company import AGENT, open_company, rule

LIMIT = 3

_FEW = 100
_ROUNDS_WITH_FEW = 3


def stops(directory: Path, size: Size) -> Iterator[Result]:
    """Time one stop with 1,500 waiting approvals, against the median of three with 100."""
    many = size.templates * 3 // 2
    with postgresql.running() as server:
        few = []
        for number in range(_ROUNDS_WITH_FEW):
            few.append(_time_stop(directory / str(number), server.fresh_database(), min(_FEW, many)))
        baseline = statistics.median(few)
        seconds = _time_stop(directory / "many", server.fresh_database(), many)
    name = f"answer of a stop, {many} waiting approvals / {_FEW}"
    yield Result(name, seconds / baseline, LIMIT, f"with {_FEW}, {baseline:.2f} s")


def _time_stop(directory: Path, store: str, waiting: int) -> float:
    directory.mkdir()
    with open_company(directory, store=store) as company:
        company.set_policy(rule("* all-creators", subjects=["operator"]))
        client = company.client("operator")
        for _ in range(waiting):
            instance = client.create(NAMESPACE, harness=HARNESS, template=AGENT)
            client.send(NAMESPACE, instance.id, "call refund")
        started = time.perf_counter()
        client.stop_agent(NAMESPACE, AGENT)
        return time.perf_counter() - started
