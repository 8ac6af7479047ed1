"""Strike one fault at a chosen moment, on two replicas with their default timeouts.

The scenarios mostly wait for leases and probes, so they all run at once, each in an installation of its own.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest

from kagent_runtime.protocol import MAY_RUN_KEY
from tests import postgresql
from tests.apply.backends.substrate.fake_control import Fault
from tests.apply.e2e import agents
from tests.apply.e2e.actors import start_actors
from tests.apply.e2e.fork_server import ForkServer
from tests.apply.recovery.callers import PATIENCE_SECONDS, History, Turn
from tests.apply.recovery.checker import check
from tests.apply.recovery.installation import Installation, Replica
from tests.links import Connection, Link, lose_commit_reply
from tests.polling import wait_until

pytestmark = [pytest.mark.process, pytest.mark.server]

Scenario = Callable[[History, Replica, Replica], None]

_LATE_CALL_SECONDS = 5
"""How long to give a call that must not happen. On a slow machine, a test may miss it, but cannot fail."""


def _hold_back(link: Link, text: bytes) -> threading.Event:
    """Stall the connection that first carries `text`, before it is forwarded. The event is then set."""
    held = threading.Event()

    def watch(connection: Connection, data: bytes) -> None:
        if text in data and not held.is_set():
            connection.is_flowing.clear()
            held.set()

    link.watch = watch
    return held


def _wait_for_empty_pool(history: History) -> None:
    wait_until(lambda: not history.installation.control.busy_workers())


def replica_with_queued_turns_freezes(history: History, a: Replica, b: Replica) -> None:
    history.installation.control.workers = 1
    conversations = [history.create(a) for _ in range(3)]
    turns = [history.begin(conversations[0], "write", 8, a)]
    wait_until(lambda: history.installation.engine.memories)
    turns += [history.begin(conversation, "write", 0, a) for conversation in conversations[1:]]
    time.sleep(1)
    a.freeze()
    assert [history.wait(turn, b) for turn in turns] == ["COMPLETED"] * 3
    _wait_for_empty_pool(history)
    a.thaw()
    time.sleep(_LATE_CALL_SECONDS)


def _deliver_late(history: History, turn: Turn, held: threading.Event, a: Replica, b: Replica) -> None:
    """Freeze the replica whose message is held back, and let the message go once its task has ended."""
    assert held.wait(PATIENCE_SECONDS)
    a.freeze()
    assert history.wait(turn, b) == "FAILED TASK_LOST"
    assert MAY_RUN_KEY not in turn.task.metadata
    a.router.heal()
    time.sleep(_LATE_CALL_SECONDS)
    a.thaw()


def message_arrives_after_its_task_has_ended(history: History, a: Replica, b: Replica) -> None:
    held = _hold_back(a.router, b"write turn")
    _deliver_late(history, history.begin(history.create(a), "write", 0, a), held, a, b)


def approval_arrives_after_its_task_has_ended(history: History, a: Replica, b: Replica) -> None:
    turn = history.begin(history.create(a), "pay", 0, a)
    assert history.wait(turn, a) == "INPUT_REQUIRED"
    held = _hold_back(a.router, b"approve")
    history.answer(turn, "approve", a)
    _deliver_late(history, turn, held, a, b)


def stalled_proxy_delivers_a_start_late(history: History, a: Replica, _b: Replica) -> None:
    conversation = history.create(a)
    held = _hold_back(a.api, b"ResumeActor")
    assert history.wait(history.begin(conversation, "write", 0, a), a) == "COMPLETED"
    assert held.is_set()
    history.call("SuspendAgentInstance", a, agent_instance_id=conversation.id)
    # The request would arrive together with the end of its connection, so its effect would be a race.
    start_actors(history.installation.control, conversation.id)


def connections_to_substrate_go_silent(history: History, a: Replica, _b: Replica) -> None:
    turn = history.begin(history.create(a), "write", 4, a)
    wait_until(lambda: history.installation.engine.memories)
    a.router.stall()
    a.api.stall()
    history.create(a)
    assert history.wait(turn, a) == "COMPLETED"
    assert "stopped answering" in a.read_log()


def stalled_proxy_delivers_a_message_twice(history: History, a: Replica, _b: Replica) -> None:
    _hold_back(a.router, b"write turn")
    assert history.wait(history.begin(history.create(a), "write", 0, a), a) == "COMPLETED"
    a.router.heal()


def replica_is_cut_off_from_substrate(history: History, a: Replica, b: Replica) -> None:
    running, waiting, suspending, idle = (history.create(a) for _ in range(4))
    turns = [history.begin(running, "write", 4, a)]
    wait_until(lambda: history.installation.engine.memories)
    a.api.partition()
    a.router.partition()
    turns.append(history.begin(waiting, "write", 0, a))
    with pytest.raises(grpc.RpcError):
        a.call("SuspendAgentInstance", agent_instance_id=suspending.id)
    history.suspend_and_resume(suspending, b)
    turns.append(history.begin(idle, "write", 0, b))
    assert [history.wait(turn, b) for turn in turns] == ["COMPLETED"] * 3
    _wait_for_empty_pool(history)
    assert "cannot suspend an idle agent" not in a.read_log(), "it claimed an idle instance"
    a.api.heal()
    a.router.heal()


def sub_agent_outlives_its_replica(history: History, a: Replica, b: Replica) -> None:
    """The parent's task must not end while its sub-agent may still call a tool."""
    history.installation.engine.find_tools = lambda: a.tools
    turn = history.begin(history.create(b, has_sub_agent=True), "delegate", 6, b)
    wait_until(lambda: history.installation.engine.sub_agent_turns)
    a.freeze()
    history.cancel(turn, b)
    assert history.wait(turn, b) == "CANCELED"
    a.thaw()
    time.sleep(_LATE_CALL_SECONDS)


def no_replica_can_stop_the_agent(history: History, a: Replica, b: Replica) -> None:
    turn = history.begin(history.create(a), "write", 3600, a)
    wait_until(lambda: history.installation.engine.memories)
    a.router.partition()
    b.router.partition()
    history.cancel(turn, b)
    assert history.wait(turn, b) == "CANCELED STOP_UNCONFIRMED"
    assert MAY_RUN_KEY in turn.task.metadata
    assert "may still run" in turn.task.status.message.parts[0].text
    a.router.heal()
    b.router.heal()


def last_commit_loses_its_reply(history: History, a: Replica, b: Replica) -> None:
    (link,), ending = a.databases, set[Connection]()

    def watch(connection: Connection, data: bytes) -> None:
        if b"ended_at=" in data:
            ending.add(connection)
        if connection in ending:
            lose_commit_reply(connection, data)

    link.watch = watch
    assert history.wait(history.begin(history.create(a), "write", 0, a), b) == "COMPLETED"
    wait_until(lambda: any(connection.loses_reply for connection in ending))


def node_of_a_sub_agent_fails_briefly(history: History, a: Replica, _b: Replica) -> None:
    control, engine = history.installation.control, history.installation.engine
    stuck = history.create(a, has_sub_agent=True)
    sub_agent = next(key for key, actor in control.actors.items() if "reviewer" in actor.actor_template.name)
    healthy = history.create(a, has_sub_agent=True)
    control.stuck = lambda key: Fault("UNAVAILABLE") if key == sub_agent else None
    turn = history.begin(stuck, "delegate", 0, a)
    wait_until(lambda: engine.memories)  # The root agent has started without its sub-agent.
    control.stuck_writes.clear()
    assert history.wait(history.begin(healthy, "delegate", 0, a), a) == "COMPLETED"
    wait_until(
        lambda: len(control.stuck_writes), lambda seen: seen > 9
    )  # The driver gives up after every three.
    assert engine.sub_agent_turns == 1
    control.stuck = lambda _: None
    assert history.wait(turn, a) == "COMPLETED"


SCENARIOS: list[Scenario] = [
    replica_with_queued_turns_freezes,
    message_arrives_after_its_task_has_ended,
    approval_arrives_after_its_task_has_ended,
    stalled_proxy_delivers_a_start_late,
    stalled_proxy_delivers_a_message_twice,
    connections_to_substrate_go_silent,
    replica_is_cut_off_from_substrate,
    sub_agent_outlives_its_replica,
    node_of_a_sub_agent_fails_briefly,
    no_replica_can_stop_the_agent,
    last_commit_loses_its_reply,
]


@pytest.fixture(scope="module")
def results(
    request: pytest.FixtureRequest,
    forker: ForkServer,
    postgresql_server: postgresql.PostgreSQL,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[dict[tuple[Scenario, str], Future[list[str]]]]:
    """Start the scenarios of all selected tests, and yield the violations that each will have."""
    repository = agents.upstream(tmp_path_factory.mktemp("agents") / "repository").directory

    def run(scenario: Scenario, without: str, directory: Path) -> list[str]:
        # A takeover can outlast the shipped `queue-timeout`, but these turns must wait through one.
        waits = scenario in (replica_with_queued_turns_freezes, replica_is_cut_off_from_substrate)
        settings = {"queue_timeout": "5m"} if waits else {}
        with Installation(
            forker, directory, repository, [postgresql_server], without, **settings
        ) as installation:
            history = History(installation)
            scenario(history, *installation.replicas)
            return check(history, _LATE_CALL_SECONDS if without == "leases" else PATIENCE_SECONDS)

    selected = [item.callspec.params for item in request.session.items if item.path == request.path]  # type: ignore[attr-defined]
    runs = [(parameters["scenario"], parameters.get("without", "")) for parameters in selected]
    with ThreadPoolExecutor(len(runs)) as threads:
        yield {key: threads.submit(run, *key, tmp_path_factory.mktemp(key[0].__name__)) for key in runs}


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_recovers(results: dict[tuple[Scenario, str], Future[list[str]]], scenario: Scenario) -> None:
    assert results[scenario, ""].result() == []


@pytest.mark.parametrize(
    ("scenario", "without", "violation"),
    [
        (replica_with_queued_turns_freezes, "leases", "worker(s) leaked"),
        (message_arrives_after_its_task_has_ended, "permits", "called its tool late"),
    ],
)
def test_checker_notices_a_missing_defense(
    results: dict[tuple[Scenario, str], Future[list[str]]], scenario: Scenario, without: str, violation: str
) -> None:
    assert violation in str(results[scenario, without].result())
