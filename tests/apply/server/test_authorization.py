"""Who may call each RPC. The list of RPCs comes from the services, so a new one fails until it has a rule."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any
from uuid import uuid4

import grpc
import pytest
from google.protobuf.json_format import MessageToDict, ParseDict
from google.protobuf.message_factory import GetMessageClass

from kagent_apply import Settings, serve
from kagent_apply.server.a2a import A2A
from kagent_apply.server.auth.model import Verb
from kagent_apply.server.listener import CHECKPOINTS, INSTANCES, REVISIONS
from tests.apply.cli.real_server import commit
from tests.apply.revisions.harness import HARNESS, NAMESPACE
from tests.apply.server.a2a_agent import write_access_file
from tests.apply.server.a2a_calls import message
from tests.running import EXAMPLE

pytestmark = pytest.mark.process

AGENT = "incident-reviewer"
PRIVATE_TEXT = "gooseberry"
METHODS = {
    method.name: method
    for service in (INSTANCES, CHECKPOINTS, REVISIONS, A2A)
    for method in service.methods
    if "PushNotification" not in method.name  # These refuse everyone.
}
VERBS = {
    "CreateAgentInstance": Verb.CREATE,
    "GetAgentInstance": Verb.GET,
    "ListAgentInstances": Verb.LIST,
    "SuspendAgentInstance": Verb.UPDATE,
    "ResumeAgentInstance": Verb.UPDATE,
    "DeleteAgentInstance": Verb.DELETE,
    "CreateCheckpoint": Verb.UPDATE,
    "GetCheckpoint": Verb.GET,
    "ListCheckpoints": Verb.LIST,
    "DeleteCheckpoint": Verb.DELETE,
    "ForkAgentInstance": Verb.CREATE,
    "ListRevisions": Verb.LIST,
    "UpdateInstance": Verb.UPDATE,
    "SendMessage": Verb.UPDATE,
    "SendStreamingMessage": Verb.UPDATE,
    "GetTask": Verb.GET,
    "ListTasks": Verb.GET,
    "CancelTask": Verb.UPDATE,
    "SubscribeToTask": Verb.GET,
    "GetExtendedAgentCard": Verb.GET,
}
WITHOUT_OWNER = {"CreateAgentInstance", "ListAgentInstances", "ListRevisions", "ListNamespaces"}
OPEN_TO_OPERATORS = {
    *("GetAgentInstance", "SuspendAgentInstance", "ResumeAgentInstance", "DeleteAgentInstance"),
    *("UpdateInstance", "GetCheckpoint", "DeleteCheckpoint", "ListTasks", "CancelTask"),
}


@dataclass(frozen=True)
class Target:
    """An instance of Ann's with one task and one checkpoint, and a connection to its server."""

    channel: grpc.Channel
    instance: str = ""
    task: str = ""
    checkpoint: str = ""

    def call(self, user: str, name: str, namespace: str = NAMESPACE, **changes: Any) -> Any:
        """Aim an RPC at the target. Return its last response as JSON, or the name of its error status."""
        fields = {
            "namespace": namespace,
            "tenant": f"{namespace}/{self.instance}",
            "harness": HARNESS,
            "agent_template": AGENT,
            "agent_instance_id": self.instance,
            "checkpoint_id": self.checkpoint,
            "id": self.task,
            "request_id": str(uuid4()),
            "message": message(PRIVATE_TEXT) | {"contextId": self.instance},
            "include_artifacts": True,
        }
        method = METHODS[name]
        request = ParseDict(
            fields | changes, GetMessageClass(method.input_type)(), ignore_unknown_fields=True
        )
        start = self.channel.unary_stream(f"/{method.containing_service.full_name}/{name}")
        try:
            *_, last = start(request.SerializeToString(), 60, (("authorization", f"Bearer {user * 16}"),))
        except grpc.RpcError as error:
            return error.code().name
        return MessageToDict(GetMessageClass(method.output_type).FromString(last))


def create_target(channel: grpc.Channel) -> Target:
    target = Target(channel, Target(channel).call("ann", "CreateAgentInstance")["agentInstance"]["id"])
    checkpoint = target.call("ann", "CreateCheckpoint")["checkpoint"]["id"]
    return replace(target, checkpoint=checkpoint, task=target.call("ann", "SendMessage")["task"]["id"])


@pytest.fixture(scope="module")
def target(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Target]:
    directory = tmp_path_factory.mktemp("authorization")
    users = {"ann": ["*"], "bob": ["*"], "operator": ["*", "all-creators"]}
    for verb in Verb:
        users[f"without-{verb}"] = [other for other in Verb if other is not verb]
    rules = [{"subjects": [user], "namespaces": ["*"], "verbs": verbs} for user, verbs in users.items()]
    # Bob is an operator too, but not in Ann's namespace.
    rules.append({"subjects": ["bob"], "namespaces": ["other"], "verbs": ["all-creators"]})
    tokens = [{"subject": user, "token": user * 16} for user in users]
    settings = Settings(
        repo=str(commit(directory / "repository", EXAMPLE)),
        echo=True,
        state=directory / "state",
        listen="127.0.0.1:0",
        tokens=write_access_file(directory / "tokens", kind="TokenList", spec={"tokens": tokens}),
        policy=write_access_file(directory / "policy", kind="AccessPolicy", spec={"rules": rules}),
    )
    with serve(settings) as server, grpc.insecure_channel(server.address) as channel:
        yield create_target(channel)


@pytest.mark.parametrize("name", METHODS)
def test_every_rpc_needs_a_token_and_its_verb(target: Target, name: str) -> None:
    assert target.call("forged", name) == "UNAUTHENTICATED"
    if name == "ListNamespaces":
        assert target.call("without-list", name) == {}
        return
    for address in target.instance, AGENT:
        assert (
            target.call(f"without-{VERBS[name]}", name, tenant=f"{NAMESPACE}/{address}")
            == "PERMISSION_DENIED"
        )


@pytest.mark.parametrize("name", sorted(METHODS.keys() - WITHOUT_OWNER))
def test_no_rpc_reaches_another_caller_or_namespace(target: Target, name: str) -> None:
    assert target.call("bob", name) == "NOT_FOUND"
    assert target.call("bob", name, dry_run=True) == "NOT_FOUND"
    assert target.call("bob", name, "other") == "NOT_FOUND"
    assert target.call("ann", name, "other") == "NOT_FOUND"
    if name not in OPEN_TO_OPERATORS:
        assert target.call("operator", name) == "NOT_FOUND"


@pytest.mark.parametrize("name", ["GetTask", "SubscribeToTask", "CancelTask"])
def test_task_is_found_only_through_its_own_instance_or_agent(target: Target, name: str) -> None:
    own = target.call("bob", "CreateAgentInstance")["agentInstance"]["id"]
    assert target.call("bob", name, tenant=f"{NAMESPACE}/{own}") == "NOT_FOUND"
    assert target.call("operator", name, tenant=f"{NAMESPACE}/{AGENT}") == "NOT_FOUND"
    assert target.call("ann", name, tenant=f"other/{AGENT}") == "NOT_FOUND"


@pytest.mark.parametrize(
    ("name", "active"),
    [("ListAgentInstances", False), ("ListAgentInstances", True), ("ListCheckpoints", False)],
)
def test_lists_keep_to_their_caller_and_namespace(target: Target, name: str, active: bool) -> None:
    def list_as(user: str, namespace: str = NAMESPACE, **fields: bool) -> str:
        return str(target.call(user, name, namespace, agent_instance_id="", active=active, **fields))

    assert target.instance in list_as("ann")
    assert target.instance in list_as("operator", all_creators=True)
    assert list_as("bob", all_creators=True) == "PERMISSION_DENIED"
    for listed in list_as("bob"), list_as("ann", "other"), list_as("bob", "other", all_creators=True):
        assert target.instance not in listed


def test_operator_lists_tasks_without_their_content(target: Target) -> None:
    assert PRIVATE_TEXT in json.dumps(target.call("ann", "ListTasks"))
    (task,) = target.call("operator", "ListTasks")["tasks"]
    assert (set(task), set(task["status"])) == ({"id", "contextId", "status"}, {"state", "timestamp"})


def test_owner_cannot_get_around_an_operators_suspension(target: Target) -> None:
    blocked = create_target(target.channel)
    blocked.call("operator", "SuspendAgentInstance")
    for name in "ResumeAgentInstance", "CreateCheckpoint", "SendMessage":
        assert blocked.call("ann", name) == "FAILED_PRECONDITION", name


def test_deleted_instance_answers_nothing_although_a_checkpoint_keeps_its_tasks(target: Target) -> None:
    deleted = create_target(target.channel)
    deleted.call("ann", "CreateCheckpoint")
    deleted.call("ann", "DeleteAgentInstance")
    for name in METHODS.keys() & set(A2A.methods_by_name):
        assert deleted.call("ann", name) == "NOT_FOUND", name
