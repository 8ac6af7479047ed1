"""Test that a chat waits for the decision of a second person, and shows what follows from it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import pytest
from a2a.types.a2a_pb2 import TASK_STATE_CANCELED, TASK_STATE_COMPLETED, Task

from kagent_apply import Client, Decision, ToolCall
from kagent_apply.cli.tables import Screen
from kagent_apply.cli.terminal import Terminal
from kagent_runtime.protocol import replay_events
from kagent_runtime.protocol.approvals import pending_calls
from tests.apply.revisions.harness import NAMESPACE
from tests.apply.server.auth.company import Company, rule


@pytest.fixture
def task(company: Company) -> Task:
    rules = [rule("*", subjects=["rep"]), rule("approve", subjects=["lead"])]
    company.set_policy(*rules, requireApprover=[{"namespaces": [NAMESPACE]}])
    return company.start("rep", "call refund")


def sign(company: Company, task: Task, reason: str = "") -> None:
    decisions = [Decision(call, not reason, reason) for call in pending_calls(task.status)]
    company.client("lead").decide_approval(NAMESPACE, task.context_id, decisions, share_reason=True)


def once_subscribed(monkeypatch: pytest.MonkeyPatch, act: Callable[[], object]) -> None:
    """Call `act` when a client has begun to wait for a decision."""
    original = Client.wait_for_decision

    def wait(*arguments: Any) -> Any:
        events = original(*arguments)
        yield next(events)
        act()
        yield from events

    monkeypatch.setattr(Client, "wait_for_decision", wait)


Ask = Callable[[Sequence[ToolCall]], list[Decision]]


def never_asked(calls: Sequence[ToolCall]) -> list[Decision]:
    raise AssertionError(f"the user was asked about {calls}")


def answer_prompt(company: Company, task: Task, ask: Ask, ask_own: Ask = never_asked) -> Task:
    """Answer with `ask` whether to wait for an approver, and with `ask_own` whether to approve a call."""
    terminal = Terminal(company.client("rep"), NAMESPACE, task.context_id, Screen(width=None, color=False))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("sys.stdin.isatty", lambda: True)
        patch.setattr("sys.stderr.isatty", lambda: True)
        patch.setattr("kagent_apply.cli.approvals.ask", ask_own)
        patch.setattr("kagent_apply.cli.approvals.ask_to_wait", ask)
        return terminal.ask_user(task)


def approve(calls: Sequence[ToolCall]) -> list[Decision]:
    return [Decision(call, True) for call in calls]


def test_piped_chat_waits_and_goes_on(company: Company, task: Task, monkeypatch: pytest.MonkeyPatch) -> None:
    once_subscribed(monkeypatch, lambda: sign(company, task))
    done = company.cli("rep", "chat", task.context_id, stdin=b"approve\nThanks\n")
    assert (done.status, done.out) == (0, "refund=True\nThanks\n")
    assert "Waiting for an approver" in done.err


def test_prompt_waits_instead_of_asking_again(
    company: Company, task: Task, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    once_subscribed(monkeypatch, lambda: sign(company, task, " too much"))
    assert answer_prompt(company, task, approve).status.state == TASK_STATE_COMPLETED
    assert capsys.readouterr().out == "refund=False too much\n"


def test_prompt_offers_an_excepted_call_only_after_a_denial_of_the_others(
    company: Company, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    rules = [rule("*", subjects=["rep"]), rule("approve", subjects=["lead"])]
    company.set_policy(*rules, requireApprover=[{"namespaces": [NAMESPACE], "exceptTools": ["email"]}])

    def deny(calls: Sequence[ToolCall]) -> list[Decision]:
        return [Decision(call, False) for call in calls]

    answer_prompt(company, company.start("rep", "call refund email"), deny, approve)
    assert capsys.readouterr().out == "refund=False email=True\n"

    batch = company.start("rep", "call refund email")
    once_subscribed(monkeypatch, lambda: sign(company, batch))
    company.read_audit()
    answer_prompt(company, batch, approve)
    assert capsys.readouterr().out == "refund=True email=True\n"
    assert "PERMISSION_DENIED" not in [line.get("status") for line in company.read_audit()]


def test_prompt_asks_again_if_a_denial_was_not_recorded(
    company: Company, capsys: pytest.CaptureFixture[str]
) -> None:
    company.set_policy(rule("*", subjects=["rep"]))
    batch = company.start("rep", "call refund email")
    company.set_policy(rule("*", subjects=["rep"]), requireApprover=[{"namespaces": [NAMESPACE]}])
    answers = iter([(True, False), (False, False)])

    def ask(calls: Sequence[ToolCall]) -> list[Decision]:
        return [Decision(call, approved) for call, approved in zip(calls, next(answers), strict=True)]

    assert answer_prompt(company, batch, never_asked, ask).status.state == TASK_STATE_COMPLETED
    shown = capsys.readouterr()
    assert shown.out == "refund=False email=False\n"
    assert "not even its denials" in shown.err


@pytest.mark.usefixtures("task")
def test_piped_chat_does_not_wait_with_a_denial_that_was_not_recorded(company: Company) -> None:
    batch = company.start("rep", "call refund email")
    refund, _ = pending_calls(batch.status)
    done = company.cli("rep", "chat", batch.context_id, stdin=f"approve {refund.id}\ndeny\n".encode())
    assert (done.status, done.out) == (1, "refund=False email=False\n")
    assert "not even its denials" in done.err


def test_prompt_says_that_the_approver_was_faster(
    company: Company, task: Task, capsys: pytest.CaptureFixture[str]
) -> None:
    def deny_too_late(calls: Sequence[ToolCall]) -> list[Decision]:
        sign(company, task)
        return [Decision(call, False) for call in calls]

    assert answer_prompt(company, task, deny_too_late).status.state == TASK_STATE_COMPLETED
    shown = capsys.readouterr()
    assert shown.out == "refund=True\n"
    assert "Your answer was not used" in shown.err


def test_ctrl_c_cancels_the_waiting_task(
    company: Company, task: Task, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupt() -> None:
        raise KeyboardInterrupt

    once_subscribed(monkeypatch, interrupt)
    with pytest.raises(KeyboardInterrupt):
        answer_prompt(company, task, approve)
    assert (
        company.client("rep").get_task(NAMESPACE, task.context_id, task.id).status.state
        == TASK_STATE_CANCELED
    )


def test_wait_ends_at_a_question_that_came_before_it_began(company: Company, task: Task) -> None:
    client = company.client("rep")
    sign(company, task, "call email")
    for _ in range(2):  # The second wait begins when the task is certain to have asked again.
        asked_again = replay_events(client.wait_for_decision(NAMESPACE, task.context_id, task))
        assert [call.name for call in pending_calls(asked_again.status)] == ["email"]
