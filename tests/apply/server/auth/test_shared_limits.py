"""Test how an application's end users share its limits, and what gets through above them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from a2a.types.a2a_pb2 import TASK_STATE_COMPLETED, Task
from google.protobuf.json_format import MessageToDict

from kagent_apply.api.gitops.v1alpha1.approvals_pb2 import DecideApprovalRequest
from kagent_apply.api.gitops.v1alpha1.revisions_pb2 import StopAgentRequest
from kagent_apply.errors import RequestError
from kagent_apply.model.errors import RpcReason
from kagent_runtime.protocol.approvals import Decision, answer_message, pending_calls
from tests.apply.revisions.harness import NAMESPACE
from tests.apply.server.a2a_calls import BINDINGS, Caller, RejectedError, message
from tests.apply.server.auth.company import AGENT, Company, open_company, rule
from tests.polling import wait_until

RULES = (rule("*", subjects=["portal"], endUsers=["*"]), rule("* approve all-creators", subjects=["lead"]))
REQUIRED = [{"namespaces": [NAMESPACE], "exceptTools": ["email"]}]
LIMIT = 2


def open_stream(stack: ExitStack, caller: Caller, method: str, **params: Any) -> None:
    next(stack.enter_context(closing(caller.stream(method, **params))))


def build_answer(task: Task, *approved: str) -> dict[str, Any]:
    answer = answer_message([Decision(call, call.name in approved) for call in pending_calls(task.status)])
    answer.task_id = task.id
    return MessageToDict(answer)


class FullServer(NamedTuple):
    """A server on which `portal` and `lead` have no request or task left. Ann's tasks wait for approval."""

    company: Company
    waiting: list[Task]


@pytest.fixture(scope="module")
def full(tmp_path_factory: pytest.TempPathFactory) -> Iterator[FullServer]:
    directory = tmp_path_factory.mktemp("full")
    with open_company(directory, max_rpcs_per_caller=LIMIT) as company, ExitStack() as streams:
        company.set_policy(*RULES, requireApprover=REQUIRED)
        waiting = [company.start("portal+ann", "call refund email") for _ in range(3 * len(BINDINGS) + 4)]
        for who in "portal+u1", "portal+u2", "lead", "lead":
            caller = company.caller(who, "GRPC", AGENT)
            open_stream(streams, caller, "SendStreamingMessage", message=message("hold"))
        yield FullServer(company, waiting)
        assert company.ran == []


@pytest.mark.parametrize("binding", BINDINGS)
def test_only_a_whole_denial_gets_through_above_the_limits(full: FullServer, binding: str) -> None:
    task = full.waiting.pop()
    ann = full.company.caller("portal+ann", binding, AGENT)
    too_large = build_answer(task) | {"parts": [{"text": "ü" * 40_000}]}
    assert ann.reason("ListTasks") == "LIMIT_EXCEEDED"
    for refused in message("deny"), build_answer(task, "email"), too_large:
        assert ann.reason("SendMessage", message=refused) == "LIMIT_EXCEEDED"

    denial = build_answer(task)
    for _ in range(2):  # A retry gets the same task.
        denied = ann.call("SendMessage", message=denial)["task"]
        assert (denied["id"], denied["status"]["state"]) == (task.id, "TASK_STATE_COMPLETED")
    # Nothing waits any more, so this text would start a task.
    late = message("deny") | {"contextId": task.context_id}
    assert ann.reason("SendMessage", message=late) == "LIMIT_EXCEEDED"


@pytest.mark.parametrize("binding", BINDINGS)
def test_streamed_denial_in_plain_text_gets_through(full: FullServer, binding: str) -> None:
    task = full.waiting.pop()
    ann = full.company.caller("portal+ann", binding, task.context_id)
    *_, last = ann.stream("SendStreamingMessage", message=message("deny") | {"contextId": task.context_id})
    assert last["statusUpdate"]["status"]["state"] == "TASK_STATE_COMPLETED"


@pytest.mark.parametrize("binding", BINDINGS)
def test_cancellation_gets_through(full: FullServer, binding: str) -> None:
    canceled = full.company.caller("portal+ann", binding, AGENT).call("CancelTask", id=full.waiting.pop().id)
    assert canceled["status"]["state"] == "TASK_STATE_CANCELED"


@pytest.mark.parametrize("options", [(), ("--namespace", NAMESPACE)])
def test_command_cancels_by_a_full_id(full: FullServer, options: tuple[str, ...]) -> None:
    task = full.waiting.pop()
    done = full.company.cli("portal+ann", "tasks", task.context_id, "--cancel", *options)
    assert done.status == 0
    assert f"the task {task.id} has ended, but the tasks cannot be listed" in done.err
    ann = full.company.caller("portal+ann", "GRPC", task.context_id)
    (latest,) = ann.call("ListTasks", pageSize=1, historyLength=0)["tasks"]
    assert latest["status"]["state"] == "TASK_STATE_CANCELED"


def test_only_the_state_of_an_instances_latest_task_is_listed_above_the_limits(full: FullServer) -> None:
    ann = full.company.caller("portal+ann", "GRPC", full.waiting[0].context_id)
    latest: dict[str, Any] = {"pageSize": 1, "historyLength": 0}
    (task,) = ann.call("ListTasks", **latest)["tasks"]
    assert (set(task), set(task["status"])) == ({"id", "contextId", "status"}, {"state", "timestamp"})
    for more in {"pageSize": 2}, {"historyLength": 1}, {"includeArtifacts": True}, {"pageToken": "1"}:
        assert ann.reason("ListTasks", **latest | more) == "LIMIT_EXCEEDED"
    assert ann.reason("ListTasks", pageSize=1) == "LIMIT_EXCEEDED"
    assert full.company.caller("portal+ann", "GRPC", AGENT).reason("ListTasks", **latest) == "LIMIT_EXCEEDED"


@pytest.mark.parametrize(("approved", "status"), [(True, "RESOURCE_EXHAUSTED"), (False, "OK")])
def test_approver_can_only_deny_above_the_limits(full: FullServer, approved: bool, status: str) -> None:
    task = full.waiting.pop()
    request = DecideApprovalRequest(namespace=NAMESPACE, agent_instance_id=task.context_id, request_id="1")
    for call in pending_calls(task.status):
        request.decisions.add(call_id=call.id, approved=approved)
    lead = full.company.caller("lead", "GRPC", AGENT)
    with lead.open_channel() as channel:  # Our own client would retry.
        decide = channel.unary_unary("/kagent.gitops.v1alpha1.ApprovalService/DecideApproval")
        outcome = decide.future(request.SerializeToString(), metadata=tuple(lead.headers.items()))
        assert outcome.code().name == status


def test_operator_can_stop_an_agent_above_the_limits(full: FullServer) -> None:
    # The other tests need their agent, so this one is satisfied if the request reaches its handler.
    request = StopAgentRequest(namespace=NAMESPACE, agent_template="missing")
    lead = full.company.caller("lead", "GRPC", AGENT)
    with lead.open_channel() as channel:
        stop = channel.unary_unary("/kagent.gitops.v1alpha1.RevisionService/StopAgent")
        outcome = stop.future(request.SerializeToString(), metadata=tuple(lead.headers.items()))
        assert outcome.code().name == "NOT_FOUND"


def test_end_user_gets_half_of_the_unfinished_tasks(tmp_path: Path) -> None:
    options = {"configuration": {"returnImmediately": True}}
    with open_company(tmp_path, max_rpcs_per_caller=4) as company:
        company.set_policy(*RULES, requireApprover=REQUIRED)
        greedy = company.caller("portal+greedy", "GRPC", AGENT)
        for _ in range(2):
            greedy.call("SendMessage", message=message("hold"), **options)
        assert greedy.reason("SendMessage", message=message("hold"), **options) == "LIMIT_EXCEEDED"
        assert company.caller("portal+ann", "GRPC", AGENT).call("SendMessage", message=message("Hi"))["task"]


@pytest.mark.parametrize("per_caller", [None, 100])
def test_end_user_has_a_limit_of_tasks_that_a_denial_passes(tmp_path: Path, per_caller: int | None) -> None:
    options = {"configuration": {"returnImmediately": True}}
    with open_company(tmp_path, max_tasks_per_end_user=2, max_rpcs_per_caller=per_caller) as company:
        company.set_policy(*RULES, requireApprover=REQUIRED)
        waiting = company.start("portal+greedy", "call refund")  # A waiting task holds no place.
        greedy = company.caller("portal+greedy", "GRPC", AGENT)
        held = [greedy.call("SendMessage", message=message("hold"), **options)["task"] for _ in range(2)]
        with pytest.raises(RequestError, match="`--max-tasks-per-end-user`") as refused:
            company.start("portal+greedy")
        assert (refused.value.reason, refused.value.retryable) == ("LIMIT_EXCEEDED", True)

        # Neither another end user nor a caller without end users is limited.
        assert company.start("portal+ann").status.state == TASK_STATE_COMPLETED
        for _ in range(3):
            company.caller("lead", "GRPC", AGENT).call("SendMessage", message=message("hold"), **options)

        (call,) = pending_calls(waiting.status)
        approval = company.cli("lead", "approvals", waiting.context_id, f"approve {call.id}")
        assert "creator has too many unfinished tasks (`--max-tasks-per-end-user`)" in approval.err
        denied = greedy.call("SendMessage", message=build_answer(waiting))["task"]
        assert (denied["status"]["state"], company.ran) == ("TASK_STATE_COMPLETED", [])

        greedy.call("CancelTask", id=held[0]["id"])
        assert company.start("portal+greedy").status.state == TASK_STATE_COMPLETED


def test_waiting_subscriptions_have_their_own_limit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kagent_apply.server.a2a._SUBSCRIPTION_REQUEST_SECONDS", 0)
    with open_company(tmp_path, max_rpcs_per_caller=LIMIT) as company, ExitStack() as streams:
        company.set_policy(*RULES, requireApprover=REQUIRED)
        tasks = {user: company.start(f"portal+{user}", "call refund") for user in "abc"}

        def subscribe(user: str) -> str:
            try:
                caller = company.caller(f"portal+{user}", "JSONRPC", AGENT)
                open_stream(streams, caller, "SubscribeToTask", id=tasks[user].id)
            except RejectedError as error:
                return str(error)
            return "OK"

        def is_answered(user: str) -> bool:
            with suppress(RejectedError):
                company.caller(f"portal+{user}", "GRPC", AGENT).call("SendMessage", message=message("Hi"))
                return True
            return False

        limited = RpcReason.LIMIT_EXCEEDED
        assert [subscribe(user) for user in "aabc"] == ["OK", limited, "OK", limited]
        wait_until(lambda: is_answered("a") and is_answered("c"))
        streams.close()
        wait_until(lambda: subscribe("c") == "OK")
