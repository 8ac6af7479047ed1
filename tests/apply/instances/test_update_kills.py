"""Kill the server with SIGKILL after each step of an update: a store write or a call to the backend."""

from __future__ import annotations

import copy
import itertools
import json
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from kagent_apply import RequestError
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.workers import serve_router
from tests.apply.checkpoints.deployment import Deployment, forking
from tests.apply.checkpoints.harness import MEMBERS, history, start
from tests.apply.e2e import agents
from tests.apply.e2e.conftest import tokens_file
from tests.apply.e2e.fork_server import ForkServer, KillableServer
from tests.apply.revisions.harness import NAMESPACE, Upstream, edition, read
from tests.apply.shipped import ShippedSettings
from tests.apply.store.conftest import BOTH
from tests.polling import wait_until

__all__ = ["forking"]

pytestmark = pytest.mark.process


@pytest.fixture(params=BOTH)
def deployment(request: pytest.FixtureRequest, forking: ForkServer, tmp_path: Path) -> Iterator[Deployment]:
    """Run the local backend with SQLite, or a fake Substrate with PostgreSQL."""
    shipped = ShippedSettings(tmp_path)
    settings = shipped.values | {
        "repo": str(agents.upstream(tmp_path / "repository").directory),
        "ref": "main",
        "poll": "3600",
        "tokens": str(tokens_file(tmp_path / "tokens", 1)),
    }
    with ExitStack() as stack:
        if control := V1Control() if request.param == "postgresql" else None:
            settings["store"] = request.getfixturevalue("postgresql_server").fresh_database()
            settings["substrate_router"] = stack.enter_context(serve_router(control, tmp_path, "echo"))
        running = Deployment(KillableServer(forking, tmp_path, settings, control, shipped.ca_file))
        yield running
        running.client.close()
        running.server.close()


def _templates(deployment: Deployment, instance: str) -> set[str]:
    """Return the ActorTemplates of an instance's actors, according to the backend."""
    if control := deployment.server.control:
        return {actor.actor_template.name for (_, name), actor in control.actors.items() if instance in name}
    records = deployment.backend.glob(f"actors/*{instance}*/actor.json")
    return {json.loads(path.read_text())["template"] for path in records}


def _is_answered(deployment: Deployment, instance: str, text: str) -> bool:
    try:
        return bool(deployment.client.send(NAMESPACE, instance, text).artifacts)
    except RequestError as error:
        if error.reason != "WRONG_STATE":
            raise
        return False


def test_kill_leaves_the_tree_on_one_revision_with_its_history(deployment: Deployment) -> None:
    locks = [read("coordinator", edition(number)) for number in (1, 2)]
    instance, sent, revisions = start(deployment.client, "first"), ["first"], [locks[0].revision]

    def deploy(number: int) -> None:
        Upstream(deployment.server.directory / "repository").commit(edition(number + 1))

    def is_served(revision: str) -> bool:
        pairs = deployment.client.list_revisions(NAMESPACE).pairs
        return all(pair.serving == pair.committed for pair in pairs) and revision in {
            pair.serving for pair in pairs
        }

    def update(following: int) -> None:
        try:
            deployment.client.update(NAMESPACE, instance)
        finally:
            deploy(following)  # Only the restarted server sees it, and must still finish.

    deploy(1)
    deployment.server.kill()
    deployment.start()
    for step in itertools.count():
        # The first kill comes before any write. After each later one, the next update goes the other way.
        before, after = locks if step < 2 or step % 2 else locks[::-1]
        wait_until(partial(is_served, after.revision))
        if not deployment.is_killed(step, partial(update, locks.index(before if step else after))):
            break
        expected = after if step else before
        sent.append(str(step))
        revisions.append(expected.revision)
        wait_until(partial(_is_answered, deployment, instance, sent[-1]))
        assert deployment.client.get(NAMESPACE, instance).prepared_revision == expected.revision
        assert _templates(deployment, instance) == set(expected.actor_templates)
    # Three writes, and for each member a suspend and a move. An unchanged egress policy is only read.
    assert step > 3 + 2 * MEMBERS
    assert history(deployment.client, instance) == sent
    tasks = reversed(deployment.client.list_tasks(NAMESPACE, instance).tasks)
    assert [
        deployment.client.get_turn(NAMESPACE, instance, task.id)["revision"] for task in tasks
    ] == revisions


@pytest.mark.server
@pytest.mark.parametrize("deployment", ["postgresql"], indirect=True)
def test_update_leaves_an_actor_that_took_its_name(deployment: Deployment) -> None:
    control, new = deployment.server.control, read("coordinator", edition(2)).revision
    assert control is not None
    instance = start(deployment.client)
    Upstream(deployment.server.directory / "repository").commit(edition(2))
    deployment.server.kill()
    deployment.start()
    wait_until(
        lambda: {pair.serving for pair in deployment.client.list_revisions(NAMESPACE).pairs},
        lambda seen: new in seen,
    )
    key = NAMESPACE, f"ai-{instance}"
    foreign = copy.deepcopy(control.actors[key])
    foreign.metadata.uid, foreign.actor_template.name = "theirs", "theirs"
    control.changed["DeleteActor"] = lambda _: control.actors.setdefault(key, copy.deepcopy(foreign))

    deployment.client.update(NAMESPACE, instance)
    control.changed.clear()
    assert _is_answered(deployment, instance, "hello")
    deployment.client.delete(NAMESPACE, instance)
    assert control.actors == {key: foreign}
