"""Test that instances keep their revision when the repository changes or disappears."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import pytest

from tests.apply.e2e.agents import BOUNDARIES, without
from tests.apply.e2e.client import Client, actors_of, state
from tests.apply.e2e.conftest import Deployment
from tests.apply.revisions.harness import edition, revision
from tests.polling import wait_until
from tests.render.artifacts.git.repositories import Node

pytestmark = pytest.mark.process


@pytest.fixture
def changing(deployment: Deployment) -> Iterator[Deployment]:
    """Yield the shared server, and restore its repository afterwards."""
    yield deployment
    commit(deployment, edition(1))


@pytest.fixture
def caller(deployment: Deployment) -> Iterator[Client]:
    """Yield a client for a new caller."""
    client = deployment.caller()
    yield client
    client.close()


def commit(deployment: Deployment, files: Mapping[str, bytes], *removed: str) -> None:
    """Replace the repository's files and wait until they are served."""
    deployment.upstream.commit(files)
    deployment.until_serving(files, *removed)


def assert_pinned(caller: Client, deployment: Deployment, number: str, pinned: str) -> None:
    """Assert that an instance keeps its revision and actors through a suspend and resume."""
    uids = [actor.uid for actor in actors_of(number, deployment.actors())]
    for verb, lifecycle in (("Suspend", "SUSPENDED"), ("Resume", "READY")):
        now = caller.act_ok(verb, number)
        assert (state(now), now.prepared_revision) == (lifecycle, pinned)
    assert [actor.uid for actor in actors_of(number, deployment.actors())] == uids


def test_edit_affects_only_new_instances(changing: Deployment, caller: Client) -> None:
    old = caller.create_ok("coordinator", "old")
    asleep = caller.act_ok("Suspend", caller.create_ok("coordinator", "asleep").id)
    commit(changing, edition(2))
    new = caller.create_ok("coordinator", "new")
    assert old.prepared_revision == revision("coordinator", edition(1))
    assert new.prepared_revision == revision("coordinator", edition(2))
    assert caller.create_ok("coordinator", "old") == old
    assert_pinned(caller, changing, old.id, old.prepared_revision)
    assert caller.act_ok("Resume", asleep.id).prepared_revision == old.prepared_revision
    assert_pinned(caller, changing, new.id, new.prepared_revision)
    for number in (old.id, asleep.id, new.id):
        caller.act_ok("Delete", number)
    assert caller.create("coordinator", "old").code == "FAILED_PRECONDITION"


def test_removed_agent_keeps_existing_instances(changing: Deployment, caller: Client) -> None:
    files = edition(1)
    created = caller.create_ok("reviewer", "first")
    commit(changing, without(files, "reviewer"), "reviewer")
    refused = caller.create("reviewer", "second")
    assert refused.code == "FAILED_PRECONDITION"
    assert caller.create_ok("reviewer", "first") == created
    assert_pinned(caller, changing, created.id, created.prepared_revision)
    caller.act_ok("Delete", created.id)
    assert actors_of(created.id, changing.actors()) == []
    commit(changing, files)
    assert state(caller.create_ok("reviewer", "second")) == "READY"


def test_broken_commit_keeps_previous_revision(changing: Deployment, caller: Client) -> None:
    files: dict[str, bytes | Node] = dict(edition(2))
    path = next(path for path in files if "reviewer/actortemplates" in path)
    files[path] = b"broken: [\n"
    changing.upstream.commit(files)
    numbers = dict.fromkeys(BOUNDARIES, 2) | {"reviewer": 1}
    wanted = {name: revision(name, edition(number)) for name, number in numbers.items()}
    wait_until(lambda: changing.serves(caller), lambda seen: seen == wanted)
    assert caller.create_ok("reviewer", "first").prepared_revision == wanted["reviewer"]


def test_serving_continues_without_repository(changing: Deployment, caller: Client) -> None:
    created = caller.create_ok("coordinator", "first")
    place = changing.upstream.directory
    away = place.with_name("away")
    place.rename(away)
    try:
        wait_until(lambda: caller.call("ListRevisions").message.problem)
        assert_pinned(caller, changing, created.id, created.prepared_revision)
        new = caller.create_ok("coordinator", "second")
        assert new.prepared_revision == created.prepared_revision
        for number in (created.id, new.id):
            caller.act_ok("Delete", number)
    finally:
        away.rename(place)
    wait_until(lambda: not caller.call("ListRevisions").message.problem)
