"""Test approvals from the command line, against a real server whose agents pause on request."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
import termios
from collections.abc import Iterator
from contextlib import suppress
from unittest.mock import patch

import pytest
from a2a.types.a2a_pb2 import ROLE_AGENT, TASK_STATE_CANCELED, Message, Part, Task

from kagent_apply import Client, Decision, RequestError, Settings, serve
from kagent_apply.cli.chat import ChatLoop
from kagent_apply.cli.tables import Screen
from kagent_apply.cli.terminal import Terminal
from kagent_runtime.engine import ApprovalRequiredError, EchoEngine, Turn
from kagent_runtime.protocol.approvals import ToolCall
from tests.apply.cli.calling import call
from tests.apply.cli.real_server import commit
from tests.running import EXAMPLE

NAMESPACE = "agent-team"


async def ask_about_each_word(_engine: EchoEngine, turn: Turn) -> None:
    if not turn.decisions:
        if turn.text == "drop":
            turn.write("This needs approval.")
        arguments = {"id": 2**53 + 1, "note": "\x1b" + "x" * 600 + "end"}
        raise ApprovalRequiredError([ToolCall(word, word, arguments) for word in turn.text.split()])
    turn.write(
        " ".join(f"{decision.call.name}={decision.approved}{decision.reason}" for decision in turn.decisions)
    )


@pytest.fixture(scope="module")
def client(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Client]:
    place = tmp_path_factory.mktemp("approvals")
    repository = commit(place / "repository", EXAMPLE)
    settings = Settings(repo=str(repository), echo=True, listen="127.0.0.1:0", state=place / "state")
    with (
        patch.object(EchoEngine, "run", ask_about_each_word),
        serve(settings) as server,
        patch.dict("os.environ", KAGENT_APPLY_SERVER=server.address),
        Client(server.address) as client,
    ):
        yield client


@pytest.fixture
def instance(client: Client) -> str:
    return client.create(NAMESPACE, harness="python-runtime", template="incident-reviewer").id


def test_hint_approves_the_calls_once(instance: str) -> None:
    waiting = call("send", instance, "drop")
    assert waiting.status == 1
    assert re.search(r'drop {"id": 9007199254740993, "note": "\\u001bx+end"}', waiting.err)
    approve = shlex.split(re.findall("run `kagent-apply (.*?)`", waiting.err)[0])
    assert "INPUT_REQUIRED" in call("send", instance, "yes but not now").err
    assert call(*approve, "--message-id", "1").out == "drop=True\n"
    assert call(*approve, "--message-id", "1").out == "drop=True\n"
    assert call(*approve).status == 1
    call("send", instance, "another")
    assert call(*approve).status == 1
    assert "CANCELED" in call("tasks", instance, "--cancel").out


@pytest.mark.parametrize("in_fork", [False, True])
def test_repeated_answer_returns_its_task_and_approves_no_later_call(
    client: Client, instance: str, in_fork: bool
) -> None:
    call("send", instance, "first")
    answer = ("approve", "--message-id", "answer")
    assert call("send", instance, *answer).out == "first=True\n"
    if in_fork:
        instance = client.fork(NAMESPACE, client.create_checkpoint(NAMESPACE, instance).id).id
    assert call("send", instance, *answer).out == "first=True\n"

    waiting = client.send(NAMESPACE, instance, "second")
    assert call("send", instance, *answer).out == "first=True\n"
    assert (
        client.send(NAMESPACE, instance, "approve", message_id="answer", task_id=waiting.id).id != waiting.id
    )
    assert "already used" in call("send", instance, "deny", "--message-id", "answer").err
    assert call("send", instance, "deny").out == "second=False\n"
    assert len(client.list_tasks(NAMESPACE, instance).tasks) == 2


@pytest.mark.parametrize("text", ["approve", "yes", "y", " Approve\n"])
def test_plain_approval_is_refused_with_the_command_that_names_the_calls(instance: str, text: str) -> None:
    call("send", instance, "first second")
    refused = call("send", instance, text)
    assert (refused.status, refused.out) == (1, "")
    assert len(re.findall(r"(?m)^\? ", refused.err)) == 2
    (command,) = re.findall("run `kagent-apply (.*?)`", refused.err)
    assert call(*shlex.split(command)).out == "first=True second=True\n"


def test_plain_approval_misses_a_call_that_has_only_just_begun_to_wait(client: Client, instance: str) -> None:
    waiting = client.send(NAMESPACE, instance, "drop")
    with patch.object(Terminal, "latest_task", return_value=Task()):
        assert call("send", instance, "approve").status == 1
    assert client.get_task(NAMESPACE, instance, waiting.id).status == waiting.status


def test_yes_is_an_ordinary_message_while_nothing_waits(instance: str) -> None:
    assert re.search(r"\? \w+ yes ", call("send", instance, "yes").err)


def test_yes_answers_an_ordinary_question(client: Client, instance: str) -> None:
    question = Message(message_id="question", role=ROLE_AGENT, parts=[Part(text="Shall I go on?")])
    with patch("kagent_runtime.protocol.approvals.request_message", return_value=question):
        assert "waiting for an answer" in call("send", instance, "drop").err
    call("send", instance, "yes")
    (task,) = client.list_tasks(NAMESPACE, instance).tasks
    assert "yes" in [message.parts[0].text for message in task.history]


def test_approval_never_starts_a_task(client: Client, instance: str) -> None:
    for tasks in range(2):
        with pytest.raises(RequestError) as late:
            client.send(NAMESPACE, instance, [Decision(ToolCall("1", "drop", {}), True)])
        assert late.value.reason == "TASK_FINISHED"
        assert len(client.list_tasks(NAMESPACE, instance).tasks) == tasks
        client.cancel_task(NAMESPACE, instance, client.send(NAMESPACE, instance, "drop").id)


def test_unlisted_calls_are_denied(instance: str) -> None:
    ids = re.findall(r"\? (\w+)", call("send", instance, "a b").err)
    assert call("send", instance, f"approve {ids[1]}").out == "a=False b=True\n"


def test_denial_by_id_must_name_exactly_the_waiting_calls(instance: str) -> None:
    first, second = re.findall(r"\? (\w+)", call("send", instance, "a b").err)
    for text in (f"deny {first}", f"deny {first}, too risky", "deny 00000000"):
        assert "INPUT_REQUIRED" in call("send", instance, text).err
    assert call("send", instance, f"deny {second} {first} !").out == "a=False! b=False!\n"
    assert "not waiting" in call("send", instance, f"deny {first}").err


def test_late_denial_with_a_reason_is_not_sent_as_a_message(instance: str) -> None:
    [answered] = re.findall(r"\? (\w+)", call("send", instance, "a").err)
    call("send", instance, f"approve {answered}")
    for ordinary in ("deny all traffic", "deny 20240131 today"):
        assert "not waiting" in call("send", instance, f"deny {answered} too risky").err
        waiting = re.findall(r"\? (\w+)", call("send", instance, ordinary).err)
        assert call("send", instance, " ".join(["approve", *waiting])).out.startswith("deny=True")


@pytest.mark.parametrize("is_canceled", [False, True])
@pytest.mark.parametrize("form", ["Approve {}", "yes {}", "deny {} too risky"])
def test_no_form_of_a_late_answer_starts_a_task(instance: str, form: str, is_canceled: bool) -> None:
    answer = form.format(*re.findall(r"\? (\w+)", call("send", instance, "a").err))
    ended = call("tasks", instance, "--cancel") if is_canceled else call("send", instance, answer)
    assert ended.status == 0
    assert "not waiting" in call("send", instance, answer).err


def test_piped_chat_answers_with_the_next_line(instance: str) -> None:
    done = call("chat", instance, stdin=b"a\ny\nb\ndeny !\n")
    assert (done.status, done.out) == (0, "a=True\nb=False!\n")
    assert call("chat", instance, stdin=b"c\n").status == 1


def test_interrupting_a_pending_approval_keeps_the_chat_open(
    client: Client, instance: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    call("send", instance, "drop")
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("sys.stderr.isatty", lambda: True)
    with (
        patch("kagent_apply.cli.approvals.ask", side_effect=KeyboardInterrupt),
        patch("kagent_apply.cli.chat._prompt", return_value=[]) as prompt,
        suppress(KeyboardInterrupt),  # If it escapes, fail the assertion below instead of stopping pytest.
    ):
        ChatLoop(Terminal(client, NAMESPACE, instance, Screen(width=None, color=False))).run()
    prompt.assert_called_once()
    assert client.list_tasks(NAMESPACE, instance).tasks[0].status.state == TASK_STATE_CANCELED


def test_waiting_task_survives_suspend_but_blocks_checkpoints(instance: str) -> None:
    [waiting] = re.findall(r"\? (\w+)", call("send", instance, "drop").err)
    assert "FAILED_PRECONDITION" in call("checkpoint", "create", instance).err
    assert call("suspend", instance).status == 0
    assert "SUSPENDED" in call("send", instance, f"approve {waiting}").err
    assert call("resume", instance).status == 0
    assert call("send", instance, f"approve {waiting}").out == "drop=True\n"
    call("send", instance, "drop")
    assert call("delete", instance).status == 0


def test_text_cannot_approve_a_call_that_the_chat_has_not_seen(client: Client) -> None:
    first, second = (client.start("incident-reviewer", request_id="shared") for _ in range(2))
    list(first.stream("refund"))
    with pytest.raises(RequestError):
        list(second.stream("approve"))
    assert second.pending == first.pending != []


def test_reopened_chat_answers_the_waiting_call(client: Client) -> None:
    first = client.start("incident-reviewer", request_id="ticket")
    list(first.stream("refund"))
    second = client.start("incident-reviewer", request_id="ticket")
    decisions = [Decision(call, True) for call in second.pending]
    assert "".join(second.stream(decisions)) == "refund=True"
    with pytest.raises(RequestError) as late:
        list(first.stream(decisions))
    assert (late.value.reason, first.pending) == ("TASK_FINISHED", [])


@pytest.mark.process
def test_sigterm_restores_the_terminal_of_a_chat(instance: str) -> None:
    controller, terminal = os.openpty()
    before = termios.tcgetattr(terminal)
    command = [sys.executable, "-m", "kagent_apply.cli.main", "chat", instance]
    with open(controller, "rb"), open(terminal, "rb"):
        chat = subprocess.Popen(
            command, stdin=terminal, stdout=terminal, stderr=terminal, env=os.environ | {"TERM": "xterm"}
        )
        try:
            shown = b""
            while b">" not in shown:
                shown += os.read(controller, 4096)
            assert termios.tcgetattr(terminal) != before
        finally:
            chat.terminate()
        assert chat.wait(60) == 143
        assert termios.tcgetattr(terminal) == before
