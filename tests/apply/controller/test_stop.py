"""Stop an agent while two replicas on PostgreSQL run its tasks, and kill the one that made the stop.

Run it with `-s` to see when the last tool calls started.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import grpc
import pytest

from tests.apply.controller.cluster import Cluster, objects
from tests.apply.e2e.fork_server import run_fork_server
from tests.apply.recovery.callers import History, Turn
from tests.apply.recovery.installation import Installation, Replica
from tests.apply.revisions.harness import NAMESPACE, Upstream, edition, revision
from tests.apply.server.a2a_agent import write_access_file
from tests.polling import wait_until
from tests.postgresql import PostgreSQL

pytestmark = [pytest.mark.process, pytest.mark.server]

BOUND_SECONDS = 30
"""What docs/guides/withdrawing.md promises, even if the replica of a task has died."""

STOPPED = "incident-researcher"
WITHDRAWN = "CANCELED REVISION_WITHDRAWN"


@dataclass
class GitSource:
    upstream: Upstream

    @property
    def settings(self) -> dict[str, Any]:
        return {"poll": 1}

    def deploy(self, number: int) -> None:
        self.upstream.commit(edition(number))

    def check_stopped(self, number: int) -> None:
        """Do nothing, because the server writes nothing to Git."""


@dataclass
class ClusterSource:
    cluster: Cluster

    @property
    def settings(self) -> dict[str, Any]:
        return {"cluster": True, "kubeconfig": str(self.cluster.kubeconfig)}

    def deploy(self, number: int) -> None:
        self.cluster.apply(objects(edition(number)))
        self._applied = self._read_applied(number)

    def check_stopped(self, number: int) -> None:
        """Check that the stop shows in the status, and has changed nothing that Argo CD or Flux compares."""
        for name in "researcher", "coordinator":
            wait_until(partial(self.cluster.reason, name), lambda seen: seen == "Stopped", interval=0.3)
            assert self.cluster.conditions(name)["Stalled"]["status"] == "True"
        wait_until(lambda: self.cluster.reason("reviewer") == "Ready", interval=0.3)
        assert self._read_applied(number) == self._applied

    def _read_applied(self, number: int) -> list[Any]:
        applied = []
        for value in objects(edition(number)):
            found = self.cluster.get(value["kind"], value["metadata"]["name"])
            del found["metadata"]["resourceVersion"], found["metadata"]["managedFields"]
            applied.append((found["metadata"], found["spec"]))
        return applied


Source = GitSource | ClusterSource


@pytest.fixture(params=["cluster", pytest.param("git", marks=pytest.mark.long)])
def source(request: pytest.FixtureRequest, tmp_path: Path) -> Source:
    if request.param == "git":
        return GitSource(Upstream.make(tmp_path / "repo"))
    return ClusterSource(request.getfixturevalue("cluster"))


@pytest.fixture
def history(source: Source, postgresql_server: PostgreSQL, tmp_path: Path) -> Iterator[History]:
    source.deploy(1)
    rule = {"subjects": ["*"], "namespaces": ["*"], "verbs": ["*", "all-creators"]}
    policy = write_access_file(tmp_path / "policy.yaml", kind="AccessPolicy", spec={"rules": [rule]})
    settings = {"policy": str(policy), **source.settings}
    with (
        run_fork_server("tests.apply.recovery.program") as forker,
        Installation(forker, tmp_path, tmp_path / "repo", [postgresql_server], **settings) as installation,
    ):
        installation.control.workers = 100
        yield History(installation)


def _wait_until_read(replica: Replica, number: int) -> None:
    digest = revision("researcher", edition(number))
    with replica.connect(60) as client:
        wait_until(lambda: digest in [pair.committed for pair in client.list_revisions().pairs], interval=0.3)


def _list_calls(history: History, turn: Turn) -> list[float]:
    return [started for name, started in history.installation.engine.tool_calls if name == turn.name]


def test_stop_holds_while_a_replica_dies(source: Source, history: History) -> None:
    doomed, survivor = history.installation.replicas
    asking = history.create()
    question = history.begin(asking, "pay", 0, doomed)
    assert history.wait(question) == "INPUT_REQUIRED"
    orphan, parent = history.create(), history.create(has_sub_agent=True)
    loops = {
        "running": history.begin(history.create(), "loop", 0.1, survivor),
        "parent's": history.begin(parent, "loop", 0.1, survivor),
        "orphaned": history.begin(orphan, "loop", 0.1, doomed),
    }
    wait_until(lambda: all(_list_calls(history, turn) for turn in loops.values()))

    # The first replica dies before the stop, so its task runs until the lease expires.
    doomed.kill()
    stopped_at = time.monotonic()
    with survivor.connect(60) as client:
        assert len(client.stop_agent(NAMESPACE, STOPPED).agents) == 2
    for name in "running", "parent's":
        assert history.wait(loops[name], survivor) == WITHDRAWN
    source.check_stopped(1)

    # The replica that made the stop dies too, and a new process has only the database to go by.
    doomed.start()
    survivor.kill()
    source.deploy(2)
    _wait_until_read(doomed, 2)
    source.check_stopped(2)
    for turn in question, loops["orphaned"]:
        wait_until(partial(history.wait, turn, doomed), lambda seen: seen == WITHDRAWN, interval=0.3)
    ended_at = time.monotonic()
    with pytest.raises(grpc.RpcError, match="was withdrawn"):
        history.answer(question, "approve", doomed)
    with pytest.raises(grpc.RpcError, match="an operator has stopped"):
        history.begin(parent, "say", 0, doomed)
    with pytest.raises(grpc.RpcError, match="an operator has stopped"):
        history.create(doomed)

    with doomed.connect(60) as client:
        client.undo_stop(NAMESPACE, STOPPED)
    for conversation, name in (asking, "researcher"), (orphan, "researcher"), (parent, "coordinator"):
        assert history.wait(history.begin(conversation, "say", 0, doomed), doomed) == "COMPLETED"
        instance = history.call("GetAgentInstance", doomed, agent_instance_id=conversation.id).agent_instance
        assert instance.prepared_revision == revision(name, edition(2))
        assert history.installation.engine.memories[-1] == [turn.name for turn in conversation.turns]

    assert not _list_calls(history, question)
    for name, turn in loops.items():
        last_call = max(_list_calls(history, turn))
        print(f"the last tool call of the {name} task started {last_call - stopped_at:.1f} s after the stop")
        assert last_call < min(ended_at, stopped_at + BOUND_SECONDS)
