"""Kill the server with SIGKILL after each step of creating, forking and deleting a checkpoint.

A step is a store write or a change in the local backend. The restarted server must finish the work by itself.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from tests.apply.checkpoints.deployment import Deployment, forking
from tests.apply.checkpoints.harness import MEMBERS, delete_everything, history, no_retry, start
from tests.apply.e2e import agents
from tests.apply.e2e.conftest import tokens_file
from tests.apply.e2e.fork_server import ForkServer, KillableServer
from tests.apply.revisions.harness import NAMESPACE
from tests.apply.shipped import ShippedSettings
from tests.polling import wait_until

__all__ = ["forking"]

pytestmark = pytest.mark.process


@pytest.fixture(params=["sqlite", pytest.param("postgresql", marks=[pytest.mark.server, pytest.mark.long])])
def deployment(request: pytest.FixtureRequest, forking: ForkServer, tmp_path: Path) -> Iterator[Deployment]:
    upstream = agents.upstream(tmp_path / "repository")
    shipped = ShippedSettings(tmp_path)
    settings = shipped.values | {
        "repo": str(upstream.directory),
        "ref": "main",
        "tokens": str(tokens_file(tmp_path / "tokens", 1)),
    }
    if request.param == "postgresql":
        settings["store"] = request.getfixturevalue("postgresql_server").fresh_database()
    running = Deployment(KillableServer(forking, tmp_path, settings, ca_file=shipped.ca_file))
    try:
        yield running
        delete_everything(running.client)
        running.wait_until_consistent()
        assert running.count("actors") == 0
        wait_until(lambda: running.count("tmp"), lambda seen: seen == 0)
    finally:
        running.client.close()
        running.server.kill()


def test_kill_during_checkpoint(deployment: Deployment) -> None:
    source, sent = start(deployment.client), []

    def save(key: str) -> str:
        return deployment.client.create_checkpoint(NAMESPACE, source, request_id=key, on_retry=no_retry).id

    for step in itertools.count():
        # Start all actors, so that each checkpoint has the same steps.
        deployment.client.suspend(NAMESPACE, source)
        deployment.client.resume(NAMESPACE, source)
        sent.append(str(step))
        deployment.client.send(NAMESPACE, source, sent[-1])
        if not deployment.is_killed(step, partial(save, str(step))):
            break
        deployment.wait_until_consistent()
        fork = deployment.client.fork(NAMESPACE, save(str(step)))
        assert history(deployment.client, fork.id) == sent
        assert len(deployment.client.list_checkpoints(NAMESPACE).checkpoints) == len(sent)
    assert step > 3 + 3 * MEMBERS  # Three writes, and for each member a suspend, a copy and its rename.


def test_kill_during_fork(deployment: Deployment) -> None:
    checkpoint = deployment.client.create_checkpoint(NAMESPACE, start(deployment.client, "one")).id

    def fork(key: str) -> str:
        return deployment.client.fork(NAMESPACE, checkpoint, request_id=key, on_retry=no_retry).id

    for step in itertools.count():
        if not deployment.is_killed(step, partial(fork, str(step))):
            break
        deployment.wait_until_consistent()
        assert history(deployment.client, fork(str(step))) == ["one"]
        # The source and each fork have the echo agent's record of the first task.
        assert len(list(deployment.backend.glob("actors/*/data/tasks/*"))) == step + 2
    assert step > 3 + 3 * MEMBERS


def test_kill_during_deletion(deployment: Deployment) -> None:
    source = start(deployment.client, "one")
    for step in range(2 + MEMBERS):  # A write, and a deletion for each member.
        checkpoint = deployment.client.create_checkpoint(NAMESPACE, source)
        assert deployment.is_killed(
            step, partial(deployment.client.delete_checkpoint, NAMESPACE, checkpoint.id)
        )
        deployment.wait_until_consistent()
        assert (checkpoint in deployment.client.list_checkpoints(NAMESPACE).checkpoints) == (step == 0)
