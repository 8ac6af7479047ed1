"""Test the instance lifecycle with each store and Substrate connection."""

from __future__ import annotations

import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

import pytest

from tests.apply.e2e.agents import BOUNDARIES
from tests.apply.e2e.client import Client, given, named, names, of, state
from tests.apply.e2e.conftest import Whole
from tests.apply.revisions.harness import NAMESPACE, edition, revision
from tests.apply.server.serving import Reply

pytestmark = pytest.mark.process

UNKNOWN_ID = "00000000-0000-4000-8000-000000000001"


@pytest.fixture
def caller(whole: Whole) -> Iterator[Client]:
    """Yield a client for a new caller."""
    client = whole.caller()
    yield client
    client.close()


@pytest.mark.parametrize("name", BOUNDARIES)
def test_actors_follow_instance_lifecycle(name: str, whole: Whole, caller: Client) -> None:
    made = caller.made(name, "first")
    members = names(made.id, BOUNDARIES[name])
    assert state(made) == "READY"
    assert made.prepared_revision == revision(name, edition(1, whole.example))
    assert made.a2a_authority == f"ai-{made.id}.{NAMESPACE}.actors.resources.substrate.ate.dev"
    assert made.labels["example.com/runtime"] == "python"
    assert caller.done("Get", made.id) == made
    assert caller.listed() == [made]
    original = {name: whole.actors()[name] for name in members}
    assert {actor.state for actor in original.values()} == {"RUNNING"}
    for verb, stands, acting in (("Suspend", "SUSPENDED", "SUSPENDED"), ("Resume", "READY", "RUNNING")):
        now = caller.done(verb, made.id)
        assert state(now) == stands == state(caller.done("Get", made.id))
        assert [actor.state for actor in of(made.id, whole.actors())] == [acting] * len(members)
    assert {name: whole.actors()[name].uid for name in members} == {
        name: actor.uid for name, actor in original.items()
    }
    gone = caller.done("Delete", made.id)
    assert (state(gone), gone.prepared_revision, gone.a2a_authority) == ("DELETED", "", "")
    assert of(made.id, whole.actors()) == []
    assert caller.listed() == []
    assert {caller.about(verb, made.id).code for verb in ("Get", "Suspend", "Resume", "Delete")} == {
        "NOT_FOUND"
    }


def test_delete_suspended_instance(whole: Whole, caller: Client) -> None:
    made = caller.made("coordinator", "first")
    caller.done("Suspend", made.id)
    caller.done("Delete", made.id)
    assert of(made.id, whole.actors()) == []


def test_request_id_is_never_reused(caller: Client, whole: Whole) -> None:
    made = caller.made("reviewer", "once")
    assert caller.made("reviewer", "once") == made
    assert caller.create("researcher", "once").code == "ALREADY_EXISTS"
    caller.done("Suspend", made.id)
    assert caller.create("reviewer", "once").code == "FAILED_PRECONDITION"
    caller.done("Resume", made.id)
    assert caller.made("reviewer", "once").id == made.id
    caller.done("Delete", made.id)
    assert caller.create("reviewer", "once").code == "FAILED_PRECONDITION"
    another = whole.caller()
    assert another.made("reviewer", "once").id != made.id
    another.close()


def test_identical_concurrent_requests_share_one_operation(caller: Client, whole: Whole) -> None:
    with ThreadPoolExecutor(8) as pool:
        made = list(pool.map(lambda _: caller.made("coordinator", "same"), range(8)))
        (number,) = {found.id for found in made}
        for verb, stands in (("Suspend", "SUSPENDED"), ("Resume", "READY"), ("Delete", "DELETED")):
            replies = list(pool.map(partial(Client.about, verb=verb, number=number), [caller] * 8))
            ended = [given(reply) for reply in replies if reply.code == "OK"]
            assert ended
            assert {state(found) for found in ended} == {stands}
            late = {reply.code for reply in replies} - {"OK"}  # These arrived after it finished.
            assert late <= {"NOT_FOUND" if verb == "Delete" else "ABORTED"}
    assert of(number, whole.actors()) == []


def test_different_concurrent_operations_are_serialized(caller: Client, whole: Whole) -> None:
    numbers = [caller.made("coordinator", f"r{place}").id for place in range(4)]
    with ThreadPoolExecutor(8) as pool:
        requests = [(number, verb) for number in numbers for verb in ("Suspend", "Delete")]
        replies = dict(
            zip(requests, pool.map(lambda one: caller.about(one[1], one[0]), requests), strict=True)
        )
    left = caller.settled()
    for number in numbers:
        codes = {verb: replies[number, verb].code for verb in ("Suspend", "Delete")}
        assert codes["Suspend"] in {"OK", "ABORTED", "NOT_FOUND"}
        assert codes["Delete"] in {"OK", "ABORTED"}
        assert "OK" in codes.values()
        assert (number in left) == (codes["Delete"] == "ABORTED")
        assert {actor.state for actor in of(number, whole.actors())} == (
            {"SUSPENDED"} if number in left else set()
        )


@pytest.mark.parametrize("token", [None, "x" * 40])
def test_requires_valid_token(token: str | None, whole: Whole) -> None:
    client = Client(whole.address, token)
    assert client.create("reviewer", "x").code == "UNAUTHENTICATED"
    assert client.call("ListRevisions").code == "UNAUTHENTICATED"
    client.close()


def test_error_reasons(caller: Client) -> None:
    made = caller.made("reviewer", "first")

    def error_of(reply: Reply) -> tuple[str, str]:
        return reply.code, reply.details["ErrorInfo"].reason

    assert error_of(caller.about("Resume", made.id)) == ("ABORTED", "WRONG_STATE")
    caller.done("Suspend", made.id)
    assert error_of(caller.about("Suspend", made.id)) == ("ABORTED", "WRONG_STATE")
    assert state(caller.done("Get", made.id)) == "SUSPENDED"
    unknown = caller.create("nobody", "second")
    assert error_of(unknown) == ("FAILED_PRECONDITION", "NO_REVISION_SERVES")
    assert error_of(caller.about("Get", UNKNOWN_ID)) == ("NOT_FOUND", "INSTANCE_NOT_FOUND")
    unfiltered = caller.call("ListAgentInstances", namespace=NAMESPACE, all_creators=True)
    assert error_of(unfiltered) == ("PERMISSION_DENIED", "NOT_ALLOWED")


def test_other_callers_cannot_see_instance(whole: Whole, caller: Client) -> None:
    made = caller.made("reviewer", "first")
    other = whole.caller()
    about = named(made.id)
    assert {other.about(verb, made.id).code for verb in ("Get", "Suspend", "Resume", "Delete")} == {
        "NOT_FOUND"
    }
    assert other.call("CreateAgentInstanceShare", permission=1, **about).code == "NOT_FOUND"
    assert other.call("ListAgentInstanceShares", **about).code == "NOT_FOUND"
    assert other.listed() == []
    elsewhere = caller.call("GetAgentInstance", namespace="elsewhere", agent_instance_id=made.id)
    assert elsewhere.code == "NOT_FOUND"
    assert caller.done("Get", made.id) == made
    other.close()


def test_accepts_all_uuid_forms(caller: Client) -> None:
    made = caller.made("reviewer", "first")
    number = uuid.UUID(made.id)
    for spelled in (str(number).upper(), number.hex, f"{{{number}}}", number.urn):
        assert caller.done("Get", spelled).id == made.id


def test_share_lifecycle(whole: Whole, caller: Client) -> None:
    made = caller.made("reviewer", "first")
    about = named(made.id)
    created = [caller.call("CreateAgentInstanceShare", permission=1 + n % 2, **about) for n in range(3)]
    assert len({reply.message.token for reply in created}) == 3
    shares = sorted((reply.message.share for reply in created), key=lambda share: share.id)

    def listed(**page: Any) -> Any:
        return caller.call("ListAgentInstanceShares", page=page, **about).message

    assert list(listed().shares) == shares
    first = listed(limit=2)
    rest = listed(limit=2, page_token=first.page.next_page_token)
    assert [*first.shares, *rest.shares] == shares
    assert not rest.page.next_page_token
    other = whole.caller()
    revoking: dict[str, Any] = {"namespace": NAMESPACE, "share_id": shares[0].id}
    assert other.call("RevokeAgentInstanceShare", **revoking).code == "NOT_FOUND"
    assert caller.call("RevokeAgentInstanceShare", **revoking).code == "OK"
    assert caller.call("RevokeAgentInstanceShare", **revoking).code == "NOT_FOUND"
    assert list(listed().shares) == shares[1:]
    caller.done("Delete", made.id)
    assert caller.call("ListAgentInstanceShares", **about).code == "NOT_FOUND"
    gone = shares[1].id
    assert caller.call("RevokeAgentInstanceShare", namespace=NAMESPACE, share_id=gone).code == "NOT_FOUND"
    other.close()


def test_pagination_and_label_filters(caller: Client) -> None:
    made = {caller.made(name, f"{name}{n}").id for name in ("reviewer", "researcher") for n in range(3)}
    for limit in (1, 2, 5, 6, 100):
        assert [found.id for found in caller.listed(limit)] == sorted(made)
    first = caller.call("ListAgentInstances", namespace=NAMESPACE, page={"limit": 2}).message
    gone = first.agent_instances[1].id
    caller.done("Delete", gone)
    token = first.page.next_page_token
    after = caller.call("ListAgentInstances", namespace=NAMESPACE, page={"page_token": token}).message
    assert [found.id for found in after.agent_instances] == sorted(made)[2:]
    left = sorted(made - {gone})
    assert [one.id for one in caller.listed(match_labels={"example.com/runtime": "python"})] == left
    assert caller.listed(match_labels={"example.com/runtime": "go"}) == []
    other = caller.call("ListAgentInstances", namespace="elsewhere").message
    assert list(other.agent_instances) == []
