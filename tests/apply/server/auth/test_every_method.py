"""Test who may call each method, by every route and with every way to authenticate.

`RULES` is the whole table. The methods come from the descriptors that a running server publishes, so a new
method fails here until it has a row. The listener for sub-agents has no protobuf service, and is tested in
`tests/apply/agents/test_dedicated.py`.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass, replace
from enum import Enum, auto
from functools import cache
from typing import Any, NamedTuple
from unittest.mock import patch
from uuid import uuid4

import pytest
from google.protobuf import descriptor_pool
from google.protobuf.descriptor import MethodDescriptor
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase

from kagent_apply.server.a2a import A2A
from kagent_apply.server.auth.audit import AuditLog
from kagent_apply.server.auth.model import Verb
from kagent_apply.server.auth.policy import WILDCARD_VERBS
from kagent_runtime.engine import ApprovalRequiredError, EchoEngine, Turn
from kagent_runtime.protocol.approvals import ToolCall
from tests.apply.cli.real_server import commit
from tests.apply.revisions.harness import NAMESPACE
from tests.apply.server.a2a_calls import message
from tests.apply.server.auth.routes import (
    AGENT,
    NO_CONNECTION,
    PRIVATE_TEXT,
    Connection,
    Reply,
    Route,
    Target,
    list_routes,
)
from tests.apply.server.auth.servers import AUTHENTICATIONS, OPERATOR, OTHER, OWNER, READER, Server
from tests.running import EXAMPLE


class Who(NamedTuple):
    """Whom a method answers, as the outcome of a call that is aimed at something of the owner's.

    A stranger has no credential, or a wrong one. The others have the verb `*`, the operator also has
    `all-creators`, and the reader `read-all`. Whatever the outcome, nobody but the owner may learn what was
    said, except that the reader does where its outcome is `READ`.
    """

    stranger: str
    other_user: str
    operator: str
    reader: str
    owner: str


READ = "OK, with the conversation"

ANYONE = Who("OK", "OK", "OK", "OK", "OK")
USERS = Who("UNAUTHENTICATED", "OK", "OK", "OK", "OK")
OPERATORS = Who("UNAUTHENTICATED", "NOT_FOUND", "OK", "NOT_FOUND", "OK")
STAFF = OPERATORS._replace(reader="OK")
ONLY_OPERATORS = Who("UNAUTHENTICATED", "NOT_ALLOWED", "OK", "NOT_ALLOWED", "NOT_ALLOWED")
ONLY_OWNER = Who("UNAUTHENTICATED", "NOT_FOUND", "NOT_ALLOWED", "NOT_FOUND", "OK")
READERS = ONLY_OWNER._replace(reader=READ)
# At an instance's address, a reader is told why an A2A method is refused.
OWNERS_TALK = ONLY_OWNER._replace(reader="NOT_ALLOWED")
OPERATORS_TALK = OPERATORS._replace(reader="NOT_ALLOWED")
NO_PUSH = Who("UNAUTHENTICATED", *["PUSH_NOT_SUPPORTED"] * 4)
APPROVERS = Who("UNAUTHENTICATED", *["NOT_ALLOWED"] * 4)
NOT_SERVED = Who(*["CALL_NOT_SERVED"] * 5)


class Needs(Enum):
    """What a call must be aimed at, to have its effect. All but the first are created for each call."""

    SHARED_INSTANCE = auto()
    NEW_INSTANCE = auto()
    SUSPENDED_INSTANCE = auto()
    NEW_CHECKPOINT = auto()
    RUNNING_TASK = auto()


class Limited(Enum):
    """When a method is refused to a caller whose rule lists only other `agents`."""

    NEVER = auto()
    AT_AGENT = auto()
    ALWAYS = auto()


@dataclass(frozen=True, slots=True)
class Rule:
    """The verb that a method requires, and whom it answers.

    `at_agent` replaces `who` if the address is the agent's instead of the instance's. `limited` says
    when a rule's `agents` apply to the method.
    """

    verb: Verb | None
    who: Who
    needs: Needs = Needs.SHARED_INSTANCE
    at_agent: Who | None = None
    limited: Limited = Limited.NEVER

    def choose_who(self, route: Route) -> Who:
        return self.at_agent if route.at_agent and self.at_agent else self.who


RULES = {
    "AgentInstanceService/CreateAgentInstance": Rule(Verb.CREATE, USERS, limited=Limited.ALWAYS),
    "AgentInstanceService/GetAgentInstance": Rule(Verb.GET, STAFF),
    "AgentInstanceService/ListAgentInstances": Rule(Verb.LIST, USERS),
    "AgentInstanceService/SuspendAgentInstance": Rule(Verb.UPDATE, OPERATORS, Needs.NEW_INSTANCE),
    "AgentInstanceService/ResumeAgentInstance": Rule(Verb.UPDATE, OPERATORS, Needs.SUSPENDED_INSTANCE),
    "AgentInstanceService/DeleteAgentInstance": Rule(Verb.DELETE, OPERATORS, Needs.NEW_INSTANCE),
    "CheckpointService/CreateCheckpoint": Rule(Verb.UPDATE, ONLY_OWNER),
    "CheckpointService/GetCheckpoint": Rule(Verb.GET, OPERATORS),
    "CheckpointService/ListCheckpoints": Rule(Verb.LIST, ONLY_OWNER),
    "CheckpointService/DeleteCheckpoint": Rule(Verb.DELETE, OPERATORS, Needs.NEW_CHECKPOINT),
    "CheckpointService/ForkAgentInstance": Rule(Verb.CREATE, ONLY_OWNER, limited=Limited.ALWAYS),
    "RevisionService/ListRevisions": Rule(Verb.LIST, USERS, limited=Limited.ALWAYS),
    "RevisionService/ListNamespaces": Rule(None, USERS),  # It leaves out what the caller may not list.
    "RevisionService/UpdateInstance": Rule(Verb.UPDATE, OPERATORS),
    "RevisionService/StopAgent": Rule(Verb.UPDATE, ONLY_OPERATORS),
    "RevisionService/UndoStop": Rule(Verb.UPDATE, ONLY_OPERATORS),
    # Neither `*` nor `all-creators` grants this verb. `test_approvers.py` tests those who have it.
    "ApprovalService/ListApprovals": Rule(Verb.APPROVE, APPROVERS),
    "ApprovalService/DecideApproval": Rule(Verb.APPROVE, APPROVERS),
    "A2AService/SendMessage": Rule(Verb.UPDATE, OWNERS_TALK, at_agent=ONLY_OWNER, limited=Limited.ALWAYS),
    "A2AService/SendStreamingMessage": Rule(
        Verb.UPDATE, OWNERS_TALK, at_agent=ONLY_OWNER, limited=Limited.ALWAYS
    ),
    "A2AService/GetTask": Rule(Verb.GET, READERS, at_agent=ONLY_OWNER),
    "A2AService/SubscribeToTask": Rule(Verb.GET, OWNERS_TALK, at_agent=ONLY_OWNER),
    "A2AService/ListTasks": Rule(Verb.GET, STAFF, at_agent=USERS),
    "A2AService/CancelTask": Rule(Verb.UPDATE, OPERATORS_TALK, Needs.RUNNING_TASK, at_agent=ONLY_OWNER),
    "A2AService/GetExtendedAgentCard": Rule(Verb.GET, OWNERS_TALK, at_agent=USERS, limited=Limited.AT_AGENT),
    "A2AService/CreateTaskPushNotificationConfig": Rule(None, NO_PUSH),
    "A2AService/GetTaskPushNotificationConfig": Rule(None, NO_PUSH),
    "A2AService/ListTaskPushNotificationConfigs": Rule(None, NO_PUSH),
    "A2AService/DeleteTaskPushNotificationConfig": Rule(None, NO_PUSH),
    "Health/Check": Rule(None, ANYONE),
    "Health/Watch": Rule(None, ANYONE),
    "Health/List": Rule(None, NOT_SERVED),
    "ServerReflection/ServerReflectionInfo": Rule(None, ANYONE),
}

_ENDLESS_TEXT = f"{PRIVATE_TEXT}, and never finish"
_REFUND_TEXT = f"{PRIVATE_TEXT}, and ask for approval"
_UNUSED_AGENT = "incident-researcher"
"""No other test creates an instance of this agent, or of its parent."""


class Scene:
    """A server, its methods by name, and an instance of the owner's with one task and one checkpoint."""

    def __init__(self, server: Server, owner: Connection | None = None) -> None:
        self.server = server
        self.owner = owner or server.owner
        self.methods: dict[str, MethodDescriptor] = {}
        for name in ProtoReflectionDescriptorDatabase(server.owner.channel).get_services():
            service = descriptor_pool.Default().FindServiceByName(name)
            for method in service.methods:
                self.methods[f"{service.name}/{method.name}"] = method
        target = self.prepare(Needs.NEW_INSTANCE)
        task = self.do("A2AService/SendMessage", target)["task"]["id"]
        checkpoint = self.do("CheckpointService/CreateCheckpoint", target)["checkpoint"]["id"]
        self.shared = replace(target, task=task, checkpoint=checkpoint)

    def list_grpc_routes(self, name: str) -> list[Route]:
        """Return a method's routes over gRPC, to test a rule of its handler, which all bindings share."""
        return [route for route in list_routes(self.methods[name]) if route.binding == "gRPC"]

    def call(self, user: str, name: str, target: Target, **changes: Any) -> Reply:
        """Call a method over gRPC."""
        return self.server.users[user].call(Route(self.methods[name]), target, **changes)

    def do(self, name: str, target: Target, **changes: Any) -> Any:
        """Call a method as the owner, and return its response."""
        reply = self.owner.call(Route(self.methods[name]), target, **changes)
        assert reply.outcome == "OK", reply
        return json.loads(reply.text)

    def prepare(self, needs: Needs) -> Target:
        """Return a target of the owner's."""
        if needs is Needs.SHARED_INSTANCE:
            return self.shared
        if needs is Needs.NEW_CHECKPOINT:
            created = self.do("CheckpointService/CreateCheckpoint", self.shared)
            return replace(self.shared, checkpoint=created["checkpoint"]["id"])
        target = Target(self.do("AgentInstanceService/CreateAgentInstance", Target())["agentInstance"]["id"])
        if needs is Needs.SUSPENDED_INSTANCE:
            self.do("AgentInstanceService/SuspendAgentInstance", target)
        if needs is Needs.RUNNING_TASK:
            options = {"message": message(_ENDLESS_TEXT), "configuration": {"returnImmediately": True}}
            return replace(target, task=self.do("A2AService/SendMessage", target, **options)["task"]["id"])
        return target

    def try_in_vain(self, client: Connection, route: Route, target: Target, **changes: Any) -> Reply:
        """Make a call that must tell nothing about the target and, if it is refused, must change nothing."""
        before = self.server.read_state()
        reply = client.call(route, target, **changes)
        token = client.headers.get("authorization", "").removeprefix("Bearer ")
        for secret in PRIVATE_TEXT, OWNER, token, target.instance, target.task, target.checkpoint:
            assert not secret or secret not in reply.text, route
        if reply.outcome != "OK":
            assert self.server.read_state() == before, route
        return reply


OpenScene = Callable[[str], Scene]


@pytest.fixture(scope="module")
def open_scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OpenScene]:
    """Return a function that starts the server for a way to authenticate, unless it is already running."""
    repository = commit(tmp_path_factory.mktemp("repository"), EXAMPLE)

    async def echo(_engine: EchoEngine, turn: Turn) -> None:
        if turn.text == _REFUND_TEXT:
            raise ApprovalRequiredError([ToolCall("1", "refund", {})])
        turn.write(turn.text)
        if turn.text == _ENDLESS_TEXT:
            await asyncio.Event().wait()

    with patch.object(EchoEngine, "run", echo), ExitStack() as stack:
        yield cache(lambda name: Scene(Server(name, repository, tmp_path_factory.mktemp(name), stack)))


@pytest.fixture
def scene(open_scene: OpenScene) -> Scene:
    """The server with a policy. What a policy allows does not depend on how the caller authenticated."""
    return open_scene("tokens")


def test_every_method_has_a_rule(scene: Scene) -> None:
    assert scene.methods.keys() == RULES.keys()


def _list_cases() -> Iterator[Any]:
    """Pair each way to authenticate with each method. `make test` runs one row and one column of these."""
    for authentication in AUTHENTICATIONS:
        for name in RULES:
            is_quick = authentication == "tokens" or name == "A2AService/GetTask"
            yield pytest.param(authentication, name, marks=() if is_quick else pytest.mark.slow)


@pytest.mark.parametrize(("authentication", "name"), list(_list_cases()))
def test_method_answers_only_whom_its_rule_names(
    open_scene: OpenScene, authentication: str, name: str
) -> None:
    scene, rule = open_scene(authentication), RULES[name]
    server = scene.server
    for route in list_routes(scene.methods[name]):
        # The address is read after authentication, so one server is enough to try both addresses.
        if route.at_agent and authentication != "tokens":
            continue
        target, who = scene.prepare(rule.needs), rule.choose_who(route)

        for label, stranger in server.strangers.items():
            expected = NO_CONNECTION if label in server.authentication.untrusted else who.stranger
            assert scene.try_in_vain(stranger, route, target).outcome == expected, (route, label)

        if other_user := server.users.get(OTHER):  # Without authentication, all callers are one user.
            assert scene.try_in_vain(other_user, route, target).outcome == who.other_user, route

        server.read_audit()
        assert server.owner.call(route, target).outcome == who.owner, route
        if who.stranger == "UNAUTHENTICATED":
            (record,) = server.read_audit()
            assert (record["call"], record["method"]) == (name, authentication), route
            assert (record["subject"], record.get("owner")) == (server.owner_subject, None), route


@pytest.mark.parametrize("name", [name for name, rule in RULES.items() if rule.verb])
def test_method_needs_its_verb_in_its_namespace(scene: Scene, name: str) -> None:
    # This user has every other verb, even `all-creators`, and has the missing one in another namespace.
    verb = RULES[name].verb
    for route in list_routes(scene.methods[name]):
        scene.server.read_audit()
        reply = scene.try_in_vain(scene.server.users[f"without-{verb}"], route, scene.shared)
        assert reply.outcome == "NOT_ALLOWED", route
        assert f"`{verb}` permission in namespace `{NAMESPACE}`" in reply.text, route
        (record,) = scene.server.read_audit()
        assert (record["status"], record["verb"], record["namespace"]) == (
            "PERMISSION_DENIED",
            verb,
            NAMESPACE,
        )
        if verb is not Verb.LIST and name != "ApprovalService/ListApprovals":
            named = set(record["target"].split("/"))
            assert named & {AGENT, scene.shared.instance, scene.shared.checkpoint}, route


FOR_CREATORS = [
    name for name, rule in RULES.items() if rule.verb in WILDCARD_VERBS and rule.who != ONLY_OPERATORS
]


@pytest.mark.parametrize("name", FOR_CREATORS)
@pytest.mark.parametrize("allowed", [pytest.param(AGENT, marks=pytest.mark.long), "incident-coordinator"])
def test_rule_with_agents_limits_only_what_starts_describes_or_talks_to_one(
    scene: Scene, name: str, allowed: str
) -> None:
    rule = RULES[name]
    server = scene.server
    for route in list_routes(scene.methods[name]):
        target = scene.prepare(rule.needs)
        is_limited = rule.limited is Limited.ALWAYS or (rule.limited is Limited.AT_AGENT and route.at_agent)
        with server.use_policy({"subjects": [OWNER], "agents": [allowed], "verbs": ["*"]}):
            if allowed == AGENT or not is_limited:
                assert server.owner.call(route, target).outcome == "OK", route
                continue
            server.read_audit()
            reply = scene.try_in_vain(server.owner, route, target)
            (record,) = server.read_audit()
        assert reply.outcome == "NOT_ALLOWED", route
        assert f"`{rule.verb}` permission for the agent `{NAMESPACE}/{AGENT}`" in reply.text, route
        assert (record["call"], record["status"]) == (name, "PERMISSION_DENIED"), route


_END_USER = "maria"
_APPLICATIONS = {"subjects": [OWNER, OTHER], "endUsers": ["*"], "verbs": ["*"]}
_REQUIREMENT = [{"namespaces": [NAMESPACE]}]


@pytest.fixture(scope="module")
def end_users_scene(open_scene: OpenScene) -> Scene:
    """A scene in which the owner is an end user of the application `OWNER`. It needs `_APPLICATIONS`."""
    server = open_scene("tokens").server
    with server.use_policy(_APPLICATIONS):
        return Scene(server, server.owner.acting_for(_END_USER))


@pytest.mark.parametrize("name", FOR_CREATORS)
def test_end_user_is_an_owner_apart_from_the_application_and_its_other_users(
    end_users_scene: Scene, name: str
) -> None:
    scene = end_users_scene
    server = scene.server
    rule = RULES[name]
    others = [server.owner.acting_for("Maria"), server.users[OTHER].acting_for(_END_USER), server.owner]
    with server.use_policy(_APPLICATIONS, {"subjects": [OWNER], "verbs": ["*"]}):
        for route in list_routes(scene.methods[name]):
            target = scene.prepare(rule.needs)
            for other in others:
                reply = other.call(route, target)
                assert reply.outcome == rule.choose_who(route).other_user, (route, other.headers)
                for secret in PRIVATE_TEXT, target.instance, target.task, target.checkpoint:
                    assert not secret or secret not in reply.text, (route, other.headers)

            server.read_audit()
            assert scene.owner.call(route, target).outcome == "OK", route
            (record,) = server.read_audit()
            assert (record["subject"], record["endUser"]) == (OWNER, _END_USER), route


@pytest.mark.parametrize("name", [name for name, rule in RULES.items() if rule.verb])
def test_forgotten_unexpected_or_invalid_end_user_is_refused(end_users_scene: Scene, name: str) -> None:
    scene = end_users_scene
    server = scene.server
    application = {"subjects": [OWNER], "endUsers": [_END_USER], "verbs": ["*", "approve"]}
    attempts = [
        (server.owner, "NOT_ALLOWED"),
        (server.owner.acting_for("unlisted"), "NOT_ALLOWED"),
        (server.users[OTHER].acting_for(_END_USER), "NOT_ALLOWED"),
        (server.owner.acting_for(""), "INVALID_REQUEST"),
    ]
    everyone = {"subjects": ["*"], "verbs": ["*", "approve"]}
    with server.use_policy(application, everyone, requireApprover=_REQUIREMENT):
        for route in list_routes(scene.methods[name]):
            for client, outcome in attempts:
                # An agent's card belongs to no user, so `test_stated_facts.py` expects it to be sent.
                if client is server.owner and name == "A2AService/GetExtendedAgentCard" and route.at_agent:
                    continue
                assert scene.try_in_vain(client, route, scene.shared).outcome == outcome, route


_APPROVERS = {"subjects": [OWNER, OTHER], "verbs": ["*", "approve"]}


@pytest.fixture(scope="module")
def waiting(open_scene: OpenScene) -> Target:
    """An instance of the owner's with a checkpoint, and then a task that waits for approval."""
    scene = open_scene("tokens")
    target = scene.prepare(Needs.NEW_INSTANCE)
    checkpoint = scene.do("CheckpointService/CreateCheckpoint", target)["checkpoint"]["id"]
    task = scene.do("A2AService/SendMessage", target, message=message(_REFUND_TEXT))["task"]
    return replace(target, task=task["id"], checkpoint=checkpoint)


@pytest.mark.parametrize("name", [name for name, rule in RULES.items() if "message" in name.lower()])
def test_creator_approves_by_no_route(scene: Scene, waiting: Target, name: str) -> None:
    for_context = {"contextId": waiting.instance}
    with scene.server.use_policy(_APPROVERS, requireApprover=_REQUIREMENT):
        for route in list_routes(scene.methods[name]):
            for address in for_context, {"taskId": waiting.task}:
                reply = scene.try_in_vain(scene.owner, route, waiting, message=message("approve") | address)
                assert reply.outcome == "APPROVER_REQUIRED", route


@pytest.mark.parametrize("name", FOR_CREATORS)
def test_approver_reaches_no_more_than_another_user(scene: Scene, waiting: Target, name: str) -> None:
    with scene.server.use_policy(_APPROVERS, requireApprover=_REQUIREMENT):
        for route in list_routes(scene.methods[name]):
            reply = scene.try_in_vain(scene.server.users[OTHER], route, waiting)
            assert reply.outcome == RULES[name].choose_who(route).other_user, route


OWNED = [name for name, rule in RULES.items() if rule.who.other_user == "NOT_FOUND"]


@pytest.mark.parametrize("name", OWNED)
def test_target_of_another_user_or_namespace_looks_like_a_missing_one(scene: Scene, name: str) -> None:
    users, missing = scene.server.users, Target(str(uuid4()), str(uuid4()), str(uuid4()))
    for route in scene.list_grpc_routes(name):
        # The other user is an operator in the namespace `other`.
        for user, namespace in (OTHER, NAMESPACE), (OTHER, "other"), (OWNER, "other"):
            hidden = scene.try_in_vain(users[user], route, replace(scene.shared, namespace=namespace))
            assert hidden == users[user].call(route, replace(missing, namespace=namespace)), (route, user)


@pytest.mark.parametrize("name", OWNED)
def test_operator_reaches_only_what_the_rule_allows_and_reads_no_conversation(
    scene: Scene, name: str
) -> None:
    rule, operator = RULES[name], scene.server.users[OPERATOR]
    for route in scene.list_grpc_routes(name):
        who = rule.choose_who(route)
        if who.operator != "OK" or who == USERS:
            assert scene.try_in_vain(operator, route, scene.shared).outcome == who.operator, route
            continue
        target = scene.prepare(rule.needs)
        scene.server.read_audit()
        reply = operator.call(route, target, include_artifacts=True)
        assert reply.outcome == "OK", route
        assert PRIVATE_TEXT not in reply.text, route
        (record,) = scene.server.read_audit()
        assert (record["subject"], record["owner"]) == (OPERATOR, OWNER), route


@pytest.mark.parametrize("name", OWNED)
def test_operator_reaches_as_much_of_an_end_user_as_of_a_subject(end_users_scene: Scene, name: str) -> None:
    scene = end_users_scene
    rule = RULES[name]
    with scene.server.use_policy(_APPLICATIONS, {"subjects": [OPERATOR], "verbs": ["*", "all-creators"]}):
        for route in scene.list_grpc_routes(name):
            target = scene.prepare(rule.needs)
            reply = scene.server.users[OPERATOR].call(route, target, include_artifacts=True)
            assert reply.outcome == rule.choose_who(route).operator, route
            assert PRIVATE_TEXT not in reply.text, route
            if reply.outcome == "OK" and rule.choose_who(route) != USERS:
                record = scene.server.read_audit()[-1]
                assert (record["owner"], record["ownerEndUser"]) == (OWNER, _END_USER), route


@pytest.mark.parametrize("name", RULES)
def test_reader_gets_content_from_one_method_and_only_with_its_audit_line(scene: Scene, name: str) -> None:
    rule, reader = RULES[name], scene.server.users[READER]
    for route in list_routes(scene.methods[name]):
        who = rule.choose_who(route)
        if who not in (READERS, STAFF):
            assert scene.try_in_vain(reader, route, scene.shared).outcome == who.reader, route
            continue
        before = scene.server.read_state()
        scene.server.read_audit()
        reply = reader.call(route, scene.shared, include_artifacts=True)
        assert (reply.outcome, PRIVATE_TEXT in reply.text) == ("OK", who.reader == READ), route
        (record,) = scene.server.read_audit()
        assert (record["subject"], record["owner"]) == (READER, OWNER), route
        assert (record["verb"] == "read-all") == (who.reader == READ), route
        assert scene.server.read_state() == before, route

        # A log that cannot be written withholds the content, and nothing else.
        with patch.object(AuditLog, "_append", return_value=False):
            reply = reader.call(route, scene.shared, include_artifacts=True)
        assert reply.outcome == ("AUDIT_REQUIRED" if who.reader == READ else "OK"), route
        assert PRIVATE_TEXT not in reply.text, route


def test_only_an_operator_of_the_namespace_stops_an_agent_or_undoes_that(scene: Scene) -> None:
    for name in "RevisionService/StopAgent", "RevisionService/UndoStop":
        route = Route(scene.methods[name])
        # The other user is an operator in the namespace `other`.
        refused = scene.try_in_vain(scene.server.users[OTHER], route, Target(), agent_template=_UNUSED_AGENT)
        assert refused.outcome == RULES[name].who.other_user
        scene.server.read_audit()
        assert scene.call(OPERATOR, name, Target(), agent_template=_UNUSED_AGENT).outcome == "OK"
        (record,) = scene.server.read_audit()
        assert (record["call"], record["subject"], record["target"]) == (name, OPERATOR, _UNUSED_AGENT)


def test_dry_run_reaches_no_instance_of_another_user(scene: Scene) -> None:
    reply = scene.call(OTHER, "RevisionService/UpdateInstance", scene.shared, dry_run=True)
    assert reply.outcome == "NOT_FOUND"
    assert scene.server.read_audit()[-1]["dryRun"]


@pytest.mark.parametrize("name", ["GetTask", "SubscribeToTask", "CancelTask"])
def test_task_is_found_only_through_its_own_instance_or_agent(scene: Scene, name: str) -> None:
    another_instance = scene.prepare(Needs.NEW_INSTANCE).instance
    for address in another_instance, "incident-researcher":
        reply = scene.call(OWNER, f"A2AService/{name}", scene.shared, tenant=f"{NAMESPACE}/{address}")
        assert reply.outcome == "NOT_FOUND"


@pytest.mark.parametrize(
    ("name", "active"),
    [
        ("AgentInstanceService/ListAgentInstances", False),
        ("AgentInstanceService/ListAgentInstances", True),
        ("CheckpointService/ListCheckpoints", False),
    ],
)
def test_lists_keep_to_their_caller_and_namespace(scene: Scene, name: str, active: bool) -> None:
    def list_as(user: str, namespace: str = NAMESPACE, **fields: bool) -> Reply:
        return scene.call(user, name, Target(namespace=namespace), active=active, **fields)

    assert OWNER in list_as(OWNER).text
    assert OWNER in list_as(OPERATOR, all_creators=True).text
    assert list_as(OTHER, all_creators=True).outcome == "NOT_ALLOWED"
    for reply in (
        list_as(OTHER),
        list_as(OPERATOR),
        list_as(OWNER, "other"),
        list_as(OTHER, "other", all_creators=True),
    ):
        assert reply.outcome == "OK"
        assert OWNER not in reply.text


@pytest.mark.parametrize("name", ["RevisionService/ListNamespaces", "RevisionService/ListRevisions"])
def test_list_of_all_namespaces_has_only_those_that_the_caller_may_list(scene: Scene, name: str) -> None:
    assert NAMESPACE in scene.call(OTHER, name, Target(namespace="")).text
    reply = scene.call("without-list", name, Target(namespace=""))
    assert (reply.outcome, NAMESPACE in reply.text) == ("OK", False)


def test_operator_lists_only_the_states_of_tasks(scene: Scene) -> None:
    assert PRIVATE_TEXT in scene.call(OWNER, "A2AService/ListTasks", scene.shared).text
    task = json.loads(scene.call(OPERATOR, "A2AService/ListTasks", scene.shared).text)["tasks"][0]
    assert (set(task), set(task["status"])) == ({"id", "contextId", "status"}, {"state", "timestamp"})


def test_owner_cannot_get_around_an_operators_suspension(scene: Scene) -> None:
    blocked = scene.prepare(Needs.NEW_INSTANCE)
    scene.call(OPERATOR, "AgentInstanceService/SuspendAgentInstance", blocked)
    for name in (
        "AgentInstanceService/ResumeAgentInstance",
        "CheckpointService/CreateCheckpoint",
        "A2AService/SendMessage",
    ):
        assert scene.call(OWNER, name, blocked).outcome == "WRONG_STATE", name


def test_deleted_instance_answers_nothing_although_a_checkpoint_keeps_its_tasks(scene: Scene) -> None:
    deleted = scene.prepare(Needs.NEW_INSTANCE)
    deleted = replace(deleted, task=scene.do("A2AService/SendMessage", deleted)["task"]["id"])
    scene.do("CheckpointService/CreateCheckpoint", deleted)
    scene.do("AgentInstanceService/DeleteAgentInstance", deleted)
    for name in OWNED:
        if name.startswith(A2A.name):
            assert scene.call(OWNER, name, deleted).outcome == "NOT_FOUND", name
