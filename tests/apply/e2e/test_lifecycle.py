"""Test the instance lifecycle with each store and Substrate connection."""

from __future__ import annotations

import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from tests.apply.e2e.actors import in_state
from tests.apply.e2e.agents import BOUNDARIES
from tests.apply.e2e.client import Client, actor_names, actors_of, instance_of, state
from tests.apply.e2e.conftest import Deployment
from tests.apply.revisions.harness import NAMESPACE, edition, revision
from tests.apply.server.serving import Reply

pytestmark = pytest.mark.process

UNKNOWN_ID = "00000000-0000-4000-8000-000000000001"


@pytest.fixture
def caller(deployment: Deployment) -> Iterator[Client]:
    """Yield a client for a new caller."""
    client = deployment.caller()
    yield client
    client.close()


@pytest.mark.parametrize("name", BOUNDARIES)
def test_actors_follow_instance_lifecycle(name: str, deployment: Deployment, caller: Client) -> None:
    created = caller.create_ok(name, "first")
    members = actor_names(created.id, BOUNDARIES[name])
    assert state(created) == "READY"
    assert created.prepared_revision == revision(name, edition(1))
    assert created.a2a_authority == f"ai-{created.id}.{NAMESPACE}.actors.resources.substrate.ate.dev"
    assert created.labels["example.com/runtime"] == "python"
    assert caller.act_ok("Get", created.id) == created
    assert caller.listed() == [created]
    original = {name: deployment.actors()[name] for name in members}
    assert in_state(original.values(), "SUSPENDED")
    for verb, lifecycle in (("Suspend", "SUSPENDED"), ("Resume", "READY")):
        now = caller.act_ok(verb, created.id)
        assert state(now) == lifecycle == state(caller.act_ok("Get", created.id))
        assert in_state([deployment.actors()[name] for name in members], "SUSPENDED")
    assert {name: deployment.actors()[name].uid for name in members} == {
        name: actor.uid for name, actor in original.items()
    }
    gone = caller.act_ok("Delete", created.id)
    assert (state(gone), gone.prepared_revision, gone.a2a_authority) == ("DELETED", "", "")
    assert actors_of(created.id, deployment.actors()) == []
    assert caller.listed() == []
    assert {caller.act(verb, created.id).code for verb in ("Get", "Suspend", "Resume", "Delete")} == {
        "NOT_FOUND"
    }


def test_delete_suspended_instance(deployment: Deployment, caller: Client) -> None:
    created = caller.create_ok("coordinator", "first")
    caller.act_ok("Suspend", created.id)
    caller.act_ok("Delete", created.id)
    assert actors_of(created.id, deployment.actors()) == []


def test_request_id_is_never_reused(caller: Client, deployment: Deployment) -> None:
    created = caller.create_ok("reviewer", "once")
    assert caller.create_ok("reviewer", "once") == created
    assert caller.create("researcher", "once").code == "ALREADY_EXISTS"
    caller.act_ok("Suspend", created.id)
    assert caller.create("reviewer", "once").code == "FAILED_PRECONDITION"
    caller.act_ok("Resume", created.id)
    assert caller.create_ok("reviewer", "once").id == created.id
    caller.act_ok("Delete", created.id)
    assert caller.create("reviewer", "once").code == "FAILED_PRECONDITION"
    another = deployment.caller()
    assert another.create_ok("reviewer", "once").id != created.id
    another.close()


def test_identical_concurrent_requests_share_one_operation(caller: Client, deployment: Deployment) -> None:
    with ThreadPoolExecutor(8) as pool:
        created = list(pool.map(lambda _: caller.create_ok("coordinator", "same"), range(8)))
        (instance_id,) = {found.id for found in created}
        for verb, lifecycle in (("Suspend", "SUSPENDED"), ("Resume", "READY"), ("Delete", "DELETED")):
            replies = list(pool.map(partial(Client.act, verb=verb, instance_id=instance_id), [caller] * 8))
            ended = [instance_of(reply) for reply in replies if reply.code == "OK"]
            assert ended
            assert {state(found) for found in ended} == {lifecycle}
            late = {reply.code for reply in replies} - {"OK"}  # These arrived after it finished.
            assert late <= {"NOT_FOUND" if verb == "Delete" else "ABORTED"}
    assert actors_of(instance_id, deployment.actors()) == []


def test_different_concurrent_operations_are_serialized(caller: Client, deployment: Deployment) -> None:
    instance_ids = [caller.create_ok("coordinator", f"r{place}").id for place in range(4)]
    with ThreadPoolExecutor(8) as pool:
        requests = [(instance_id, verb) for instance_id in instance_ids for verb in ("Suspend", "Delete")]
        replies = dict(zip(requests, pool.map(lambda one: caller.act(one[1], one[0]), requests), strict=True))
    left = caller.settled()
    for instance_id in instance_ids:
        codes = {verb: replies[instance_id, verb].code for verb in ("Suspend", "Delete")}
        assert codes["Suspend"] in {"OK", "ABORTED", "NOT_FOUND"}
        assert codes["Delete"] in {"OK", "ABORTED"}
        assert "OK" in codes.values()
        assert (instance_id in left) == (codes["Delete"] == "ABORTED")
        remaining = actors_of(instance_id, deployment.actors())
        assert bool(remaining) == (instance_id in left)
        assert in_state(remaining, "SUSPENDED")


@pytest.mark.parametrize("token", [None, "x" * 40])
def test_requires_valid_token(token: str | None, deployment: Deployment) -> None:
    client = Client(deployment.address, token)
    assert client.create("reviewer", "x").code == "UNAUTHENTICATED"
    assert client.call("ListRevisions").code == "UNAUTHENTICATED"
    client.close()


def test_error_reasons(caller: Client) -> None:
    created = caller.create_ok("reviewer", "first")

    def error_of(reply: Reply) -> tuple[str, str]:
        return reply.code, reply.details["ErrorInfo"].reason

    assert error_of(caller.act("Resume", created.id)) == ("ABORTED", "WRONG_STATE")
    caller.act_ok("Suspend", created.id)
    assert error_of(caller.act("Suspend", created.id)) == ("ABORTED", "WRONG_STATE")
    assert state(caller.act_ok("Get", created.id)) == "SUSPENDED"
    unknown = caller.create("nobody", "second")
    assert error_of(unknown) == ("FAILED_PRECONDITION", "NO_REVISION_SERVES")
    assert error_of(caller.act("Get", UNKNOWN_ID)) == ("NOT_FOUND", "INSTANCE_NOT_FOUND")
    unfiltered = caller.call("ListAgentInstances", namespace=NAMESPACE, all_creators=True)
    assert error_of(unfiltered) == ("PERMISSION_DENIED", "NOT_ALLOWED")


def test_other_callers_cannot_see_instance(deployment: Deployment, caller: Client) -> None:
    created = caller.create_ok("reviewer", "first")
    other = deployment.caller()
    assert {other.act(verb, created.id).code for verb in ("Get", "Suspend", "Resume", "Delete")} == {
        "NOT_FOUND"
    }
    assert other.listed() == []
    assert other.listed(match_labels=dict(created.labels)) == []
    elsewhere = caller.call("GetAgentInstance", namespace="elsewhere", agent_instance_id=created.id)
    assert elsewhere.code == "NOT_FOUND"
    assert caller.act_ok("Get", created.id) == created
    other.close()


def test_accepts_all_uuid_forms(caller: Client) -> None:
    created = caller.create_ok("reviewer", "first")
    instance_id = uuid.UUID(created.id)
    for spelled in (str(instance_id).upper(), instance_id.hex, f"{{{instance_id}}}", instance_id.urn):
        assert caller.act_ok("Get", spelled).id == created.id


def test_pagination_and_label_filters(caller: Client) -> None:
    created = {
        caller.create_ok(name, f"{name}{n}").id for name in ("reviewer", "researcher") for n in range(3)
    }
    for limit in (1, 2, 5, 6, 100):
        assert [found.id for found in caller.listed(limit)] == sorted(created)
    first = caller.call("ListAgentInstances", namespace=NAMESPACE, page={"limit": 2}).message
    gone = first.agent_instances[1].id
    caller.act_ok("Delete", gone)
    token = first.page.next_page_token
    after = caller.call("ListAgentInstances", namespace=NAMESPACE, page={"page_token": token}).message
    assert [found.id for found in after.agent_instances] == sorted(created)[2:]
    left = sorted(created - {gone})
    assert [one.id for one in caller.listed(match_labels={"example.com/runtime": "python"})] == left
    assert caller.listed(match_labels={"example.com/runtime": "go"}) == []
    other = caller.call("ListAgentInstances", namespace="elsewhere").message
    assert list(other.agent_instances) == []
