"""Withdraw a revision through a real API server, while two replicas on PostgreSQL are in use and one dies.

Run it with `-s` to see for how long the running tasks continued.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc
import pytest

from tests.apply.controller.cluster import Cluster, objects
from tests.apply.e2e.fork_server import run_fork_server
from tests.apply.recovery.callers import Conversation, History, Turn
from tests.apply.recovery.checker import check
from tests.apply.recovery.installation import Installation, Replica
from tests.apply.revisions.harness import PAIRS, edition, revision
from tests.polling import wait_until
from tests.postgresql import PostgreSQL

pytestmark = [pytest.mark.process, pytest.mark.server]

WITHDRAWN = "CANCELED REVISION_WITHDRAWN"


@pytest.fixture
def history(cluster: Cluster, postgresql_server: PostgreSQL, tmp_path: Path) -> Iterator[History]:
    cluster.apply(objects(edition(1)))
    with (
        run_fork_server("tests.apply.recovery.program") as forker,
        Installation(
            forker, tmp_path, tmp_path, [postgresql_server], cluster=True, kubeconfig=str(cluster.kubeconfig)
        ) as installation,
    ):
        installation.control.workers = 100
        wait_until(lambda: all(cluster.reason(name) == "Ready" for name in PAIRS), interval=0.3)
        yield History(installation)


def _get(history: History, conversation: Conversation) -> Any:
    return history.call("GetAgentInstance", agent_instance_id=conversation.id).agent_instance


def _keep_talking(history: History, via: Replica, stored: threading.Event, done: threading.Event) -> None:
    """Send messages and approvals, and fork. Once the withdrawal is `stored`, only the repair may answer."""
    conversation, repaired = history.create(via), revision("researcher", edition(2, epoch=1))
    while not done.wait(0.2):
        try:
            was_stored = stored.is_set()
            turn = history.begin(conversation, "pay", 0, via)
            assert not was_stored or _get(history, conversation).prepared_revision == repaired
            try:
                if history.wait(turn, via) == "INPUT_REQUIRED":
                    history.answer(turn, "approve", via)
            finally:
                _wait_for_end(history, turn, via)
            if len(conversation.turns) < 10:  # The checker reads only one page of instances.
                conversation = history.fork(conversation, via)
        except grpc.RpcError as error:
            if "was withdrawn" not in error.details():
                raise


def _wait_for_end(history: History, turn: Turn, via: Replica) -> None:
    wait_until(lambda: history.wait(turn, via), lambda seen: seen in ("COMPLETED", WITHDRAWN), interval=0.3)


def test_withdrawal_holds_while_a_replica_dies(cluster: Cluster, history: History) -> None:
    installation, repair = history.installation, edition(2, epoch=1)
    doomed, survivor = installation.replicas
    idle, asking, busy = (history.create() for _ in range(3))
    tree = history.create(has_sub_agent=True)
    for conversation in idle, asking, busy, tree:
        assert history.wait(history.begin(conversation, "say", 0)) == "COMPLETED"
    early_fork = history.fork(idle)
    question = history.begin(asking, "pay", 0, doomed)
    assert history.wait(question) == "INPUT_REQUIRED"
    orphaned, delegating = (
        history.begin(busy, "write", 600, doomed),
        history.begin(tree, "delegate", 600, survivor),
    )
    running = history.begin(history.create(), "write", 600, survivor)
    wait_until(lambda: installation.engine.sub_agent_turns)

    stored, done = threading.Event(), threading.Event()
    with ThreadPoolExecutor() as threads:
        callers = [threads.submit(_keep_talking, history, survivor, stored, done) for _ in range(2)]
        try:
            wait_until(lambda: installation.engine.tool_calls)
            applied_at = time.time()
            cluster.apply(objects(repair))
            doomed.kill()
            installation.kills.append(time.time())
            wait_until(lambda: _get(history, asking).withdrawn, interval=0.3)
            stored.set()
            with pytest.raises(grpc.RpcError, match="was withdrawn"):
                history.answer(question, "approve")
            for name, turn in (
                ("running", running),
                ("delegating", delegating),
                ("orphaned", orphaned),
                ("waiting", question),
            ):
                _wait_for_end(history, turn, survivor)
                assert history.wait(turn) == WITHDRAWN
                assert turn.name not in dict(installation.engine.tool_calls)
                seconds = turn.task.status.timestamp.ToMilliseconds() / 1000 - applied_at
                print(f"the {name} task ended {seconds:.1f} s after the repair was applied")
        finally:
            done.set()
        for caller in callers:
            caller.result()

    _revert_and_restart(cluster, history, [history.fork(idle), early_fork, asking, busy, tree])

    # The agent's removal does not bring the revision back either.
    cluster.clear()
    with survivor.connect(60) as client:
        wait_until(lambda: not client.list_revisions().pairs, interval=0.3)
    with pytest.raises(grpc.RpcError, match=r"was withdrawn.*has no revision"):
        history.begin(idle, "say", 0, survivor)
    assert check(history) == []


def _revert_and_restart(cluster: Cluster, history: History, conversations: list[Conversation]) -> None:
    """Revert the repair and restart the dead replica, which must still move conversations to the repair."""
    doomed, repair = history.installation.replicas[0], edition(2, epoch=1)
    wait_until(lambda: all(cluster.reason(name) == "Ready" for name in PAIRS), interval=0.3)
    cluster.apply(objects(edition(1)))
    wait_until(lambda: cluster.reason("researcher"), lambda seen: seen == "RevisionWithdrawn", interval=0.3)
    assert "at least epoch 1" in cluster.conditions("researcher")["Ready"]["message"]
    doomed.start()
    repaired = {revision(name, repair) for name in PAIRS}
    for conversation in *conversations, history.create(doomed):
        assert history.wait(history.begin(conversation, "say", 0, doomed)) == "COMPLETED"
        assert _get(history, conversation).prepared_revision in repaired
