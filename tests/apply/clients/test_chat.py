"""Test what `Chat` and the guide's program tell an application about its tasks."""

from __future__ import annotations

import asyncio
import subprocess
import sys
from collections.abc import Iterator

import pytest

from kagent_apply import Chat, Decision, RequestError
from kagent_runtime.engine import ApprovalRequiredError, EchoEngine, Turn
from kagent_runtime.protocol import Activity
from kagent_runtime.protocol.approvals import ToolCall
from tests.apply.revisions.harness import NAMESPACE
from tests.apply.server.auth.company import AGENT, Company, open_company, rule
from tests.docs.markdown import code_blocks, read_page

NOTICE = "das Modell hat nicht alles gelesen"


@pytest.fixture(scope="module")
def company(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Company]:
    with open_company(tmp_path_factory.mktemp("company")) as running:
        required = [{"namespaces": [NAMESPACE], "exceptTools": ["email"]}]
        running.set_policy(rule("*", subjects=["rep"]), requireApprover=required)
        yield running


@pytest.fixture
def chat(company: Company) -> Chat:
    return company.client("rep").start(f"{NAMESPACE}/{AGENT}")


def test_chat_says_which_calls_need_an_approver(chat: Chat) -> None:
    list(chat.stream("call refund email"))
    for each in chat, Chat(chat.client, chat.namespace, chat.instance_id):
        assert (len(each.pending), [call.name for call in each.needs_approver]) == (2, ["refund"])
    list(chat.stream("deny"))
    assert not chat.needs_approver


def test_repeated_message_id_runs_nothing_again(company: Company, chat: Chat) -> None:
    for _ in range(2):
        list(chat.stream("call email", message_id="question"))
    decisions = [Decision(call, True) for call in chat.pending]
    replies = ["".join(chat.stream(decisions, message_id="answer")) for _ in range(2)]
    assert (replies, company.ran) == (["email=True"] * 2, ["email"])
    assert len(chat.client.list_tasks(chat.namespace, chat.instance_id).tasks) == 1


def test_notices_are_kept_and_logged_once(
    chat: Chat, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    async def run(_engine: EchoEngine, turn: Turn) -> None:
        if turn.text == "ask":
            turn.notify(NOTICE)
            raise ApprovalRequiredError([ToolCall("1", "email", {})])

    monkeypatch.setattr(EchoEngine, "run", run)
    for text, notices in ("ask", [NOTICE]), ("approve", [NOTICE]), ("Thanks.", []):
        assert (list(chat.stream(text)), chat.notices) == ([], notices)
    assert [record.message for record in caplog.records if record.name == "kagent_apply.client"] == [NOTICE]


def test_error_of_a_canceled_task_names_its_calls(chat: Chat, monkeypatch: pytest.MonkeyPatch) -> None:
    async def run(_engine: EchoEngine, turn: Turn) -> None:
        turn.report(Activity("1", "tool", "pay", "started", server="claims"))
        turn.write("Paying.")
        await asyncio.Event().wait()

    monkeypatch.setattr(EchoEngine, "run", run)
    reply = chat.stream("Pay.")
    next(reply)
    [task] = chat.client.list_tasks(chat.namespace, chat.instance_id).tasks
    chat.client.cancel_task(chat.namespace, chat.instance_id, task.id)
    with pytest.raises(RequestError, match="may have taken effect: `pay`") as raised:
        list(reply)
    assert "again" not in str(raised.value.hint)


def test_guides_program_shows_a_notice_once(company: Company, monkeypatch: pytest.MonkeyPatch) -> None:
    async def run(_engine: EchoEngine, turn: Turn) -> None:
        turn.notify(NOTICE)

    monkeypatch.setattr(EchoEngine, "run", run)
    program = code_blocks(read_page("docs/guides/serving.md"), "python")[0].text
    token_file = company.flags("rep")[-1]
    program = program.replace('"127.0.0.1:8084"', f"{company.server.address!r}, token_file={token_file!r}")
    program = program.replace("agent-team/assistant", f"{NAMESPACE}/{AGENT}")
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    assert (NOTICE in done.stdout, NOTICE in done.stderr) == (True, False)
