"""Strike faults at random moments while callers work, then check the history.

Each run has two replicas, and PostgreSQL with a synchronous standby. Set KAGENT_TEST_SEED for other runs.
`make test-random-faults` prints the figures for "Faults and recovery" in docs/design/performance.md.
"""

from __future__ import annotations

import math
import os
import random
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path

import pytest

from kagent_runtime.protocol import TaskFailure, read_failure
from tests import postgresql
from tests.apply.backends.substrate.fake_control import Fault as FailedCall
from tests.apply.conversations.harness import outcome
from tests.apply.e2e.fork_server import ForkServer
from tests.apply.recovery.callers import History, RandomCaller
from tests.apply.recovery.checker import check
from tests.apply.recovery.installation import Installation, Replica
from tests.apply.recovery.stuck_team import another_team_is_stuck, build_repository
from tests.apply.revisions.harness import Upstream
from tests.links import Connection, Link, lose_commit_reply
from tests.polling import wait_until

pytestmark = [pytest.mark.process, pytest.mark.server, pytest.mark.long]

SEED = os.environ.get("KAGENT_TEST_SEED", "")
RUNS, CALLERS = 3, 4
FAULT_SECONDS = 25
"""Long enough for every lease to expire."""
RECOVERY_SECONDS = 60

Fault = Callable[[Installation, Replica], AbstractContextManager[None]]
"""Strikes and repairs on entry. It cleans up on exit, which callers must not have to wait for."""


def _partition(links: list[Link]) -> Iterator[None]:
    for link in links:
        link.partition()
    time.sleep(FAULT_SECONDS)
    for link in links:
        link.heal()
    yield


def _stall(links: list[Link]) -> Iterator[None]:
    for link in links:
        link.stall()
    yield
    for link in links:
        link.heal()


def _fail_over(installation: Installation) -> Iterator[None]:
    old, new = installation.servers
    new.promote()
    installation.servers.reverse()
    yield
    old.follow(new)


@contextmanager
def primary_crashes(installation: Installation, _: Replica) -> Iterator[None]:
    installation.servers[0].stop()
    yield from _fail_over(installation)


@contextmanager
def primary_vanishes(installation: Installation, _: Replica) -> Iterator[None]:
    primary = installation.servers[0]
    links = [
        link for replica in installation.replicas for link in replica.databases if link.target == primary.port
    ]
    for link in links:
        link.partition()
    primary.stop()
    yield from _fail_over(installation)
    for link in links:
        link.heal()


@contextmanager
def primary_turns_read_only(installation: Installation, _: Replica) -> Iterator[None]:
    installation.servers[0].set("default_transaction_read_only", "on")
    time.sleep(2)
    yield from _fail_over(installation)


@contextmanager
def commit_replies_are_lost(installation: Installation, _: Replica) -> Iterator[None]:
    until = time.monotonic() + FAULT_SECONDS

    def watch(connection: Connection, data: bytes) -> None:
        if time.monotonic() < until and random.random() < 0.15:
            lose_commit_reply(connection, data)

    for replica in installation.replicas:
        for link in replica.databases:
            link.watch = watch
    time.sleep(FAULT_SECONDS)
    yield


@contextmanager
def database_connections_stall(_: Installation, replica: Replica) -> Iterator[None]:
    yield from _stall(replica.databases)


@contextmanager
def substrate_connections_stall(_: Installation, replica: Replica) -> Iterator[None]:
    wait_until(lambda: not replica.router.wait_for_open(0, 0))
    yield from _stall([replica.router, replica.api])


@contextmanager
def cut_off_from_the_database(_: Installation, replica: Replica) -> Iterator[None]:
    yield from _partition(replica.databases)


@contextmanager
def cut_off_from_substrate(_: Installation, replica: Replica) -> Iterator[None]:
    yield from _partition([replica.api, replica.router])


@contextmanager
def cut_off_from_everything(_: Installation, replica: Replica) -> Iterator[None]:
    yield from _partition(replica.links)


@contextmanager
def substrate_is_down(installation: Installation, _: Replica) -> Iterator[None]:
    yield from _partition(
        [link for replica in installation.replicas for link in (replica.api, replica.router)]
    )


@contextmanager
def replica_freezes(_: Installation, replica: Replica) -> Iterator[None]:
    replica.freeze()
    time.sleep(FAULT_SECONDS)
    replica.thaw()
    yield


@contextmanager
def replica_is_killed(installation: Installation, replica: Replica) -> Iterator[None]:
    installation.kills.append(time.time())
    replica.kill()
    replica.start()
    yield


@contextmanager
def node_fails_briefly(installation: Installation, _: Replica) -> Iterator[None]:
    installation.control.stuck = lambda _: FailedCall("UNAVAILABLE")
    time.sleep(8)
    installation.control.stuck = lambda _: None
    yield


FAULTS: list[Fault] = [
    primary_crashes,
    primary_vanishes,
    primary_turns_read_only,
    commit_replies_are_lost,
    database_connections_stall,
    substrate_connections_stall,
    cut_off_from_the_database,
    cut_off_from_substrate,
    cut_off_from_everything,
    substrate_is_down,
    replica_freezes,
    replica_is_killed,
    node_fails_briefly,
    another_team_is_stuck,
]


def _measure_recovery(history: History, callers: list[RandomCaller]) -> float:
    """Return the seconds until each replica has completed a new turn, and each caller its pending step."""
    repaired = time.monotonic()

    def use(replica: Replica) -> None:
        conversation = history.create(replica)
        while history.wait(history.begin(conversation, "say", 0, replica), replica) != "COMPLETED":
            time.sleep(1)
        history.delete(conversation)

    with ThreadPoolExecutor() as threads:
        list(threads.map(use, history.installation.replicas))
    wait_until(lambda: all(caller.step_started > repaired for caller in callers))
    return time.monotonic() - repaired


def _is_explained(failure: TaskFailure) -> bool:
    """Return whether the design allows these faults to fail a task in this way."""
    if failure.reason == "SANDBOX_UNAVAILABLE":
        # A replica that is cut off keeps its workers until its leases expire, and there are only four.
        return "--queue-timeout" in failure.message
    # A message was recorded as dispatched and then lost, so sending it again could repeat a tool call.
    if failure.reason == "SUB_AGENT_FAILED":
        return "TASK_LOST" in failure.message
    return failure.reason == "TASK_LOST"


def _run(installation: Installation, seed: str) -> list[str]:
    history, choose = History(installation), random.Random(seed)
    with ExitStack() as stack:
        callers = [RandomCaller(history, f"{seed}/{number}") for number in range(CALLERS)]
        for caller in callers:
            stack.callback(caller.stop)
        time.sleep(10)
        print(f"{seed}: no fault: {_measure_recovery(history, callers):.0f} s")
        for fault in choose.sample(FAULTS, len(FAULTS)):
            time.sleep(choose.uniform(1, 5))
            began = time.monotonic()
            with fault(installation, choose.choice(installation.replicas)):
                seconds = _measure_recovery(history, callers)
            errors = Counter(code for call in history.calls if call.ended > began for code in call.errors)
            outcomes = Counter(outcome(turn.task) for turn in history.turns if began < turn.ended < math.inf)
            print(f"{seed}: {fault.__name__}: {seconds:.0f} s, {dict(errors)}, {dict(outcomes)}")
            if seconds > RECOVERY_SECONDS:
                history.violations.append(f"recovery from {fault.__name__} took {seconds:.0f} s")
    kinds = Counter(turn.kind for turn in history.turns if outcome(turn.task) == "COMPLETED")
    print(
        f"{seed}: {len(history.calls)} calls, {len(history.turns)} turns, of which completed: {dict(kinds)}"
    )
    for turn in history.turns:
        if outcome(turn.task).startswith("FAILED"):
            failure = read_failure(turn.task.status)
            print(f"{seed}: {turn.name}: {failure}")
            if not (failure and _is_explained(failure)):
                history.violations.append(f"no fault explains why {turn.name} failed: {failure}")
    assert kinds.keys() == {"say", "write", "pay", "delegate"}
    return check(history, RECOVERY_SECONDS)


def test_random_faults_leave_a_valid_history(forker: ForkServer, tmp_path: Path) -> None:
    for version in (1, 2):  # Rendering changes the working directory, so the threads must not do it.
        build_repository(version)

    def run(number: int) -> list[str]:
        (directory := tmp_path / str(number)).mkdir()
        upstream = Upstream.make(directory / "repository")
        upstream.commit(build_repository(1))
        with (
            postgresql.running() as primary,
            postgresql.standby_of(primary) as standby,
            Installation(forker, directory, upstream.directory, [primary, standby], poll=10) as installation,
        ):
            return _run(installation, f"{SEED}{number}")

    with ThreadPoolExecutor(RUNS) as threads:  # The runs mostly wait.
        assert list(threads.map(run, range(RUNS))) == [[]] * RUNS
