"""Test what agent frameworks need from cards, streams and approvals. tests/clients runs the real ones."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace
from typing import Any
from uuid import uuid4

import pytest
from a2a.types.a2a_pb2 import Message
from google.protobuf.json_format import MessageToDict, ParseDict

from kagent_apply import Settings, serve
from kagent_runtime.protocol import AFTER_HEADER, NUMBER_KEY, SENDER_KEY, TRANSCRIPT_EXTENSION, approvals
from tests.apply.agents.assistant import commit_assistant
from tests.apply.server.a2a_agent import RULES, TOKENS, write_access_file
from tests.apply.server.a2a_calls import BINDINGS, HTTP, Caller, error_reason, message

pytestmark = pytest.mark.process


@pytest.fixture(scope="module")
def ann(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Caller]:
    directory = tmp_path_factory.mktemp("frameworks")
    tokens = [{"subject": name, "token": token} for name, token in TOKENS.items()]
    settings = Settings(
        repo=str(directory / "repo"),
        state=directory / "state",
        listen="127.0.0.1:0",
        secrets=directory / "secrets.yaml",
        tokens=write_access_file(directory / "tokens.yaml", kind="TokenList", spec={"tokens": tokens}),
        policy=write_access_file(directory / "policy.yaml", kind="AccessPolicy", spec={"rules": RULES}),
    )
    with commit_assistant(directory), serve(settings) as server:
        yield Caller(server, "JSONRPC", "agent-team/assistant", {"authorization": f"Bearer {TOKENS['ann']}"})


@pytest.mark.parametrize("path", ["", "/", "/.well-known/agent-card.json", "//.well-known/agent-card.json"])
@pytest.mark.parametrize("host", ["localhost:9999", "[::1]:8083"])
def test_card_has_only_the_origin_that_the_client_used(ann: Caller, path: str, host: str) -> None:
    card = HTTP.get(ann.url + path, headers={**ann.headers, "host": host, "a2a-version": "0.3"}).json()
    urls = {interface["url"] for interface in (card, *card["supportedInterfaces"])}
    assert urls == {f"http://{host}/agents/agent-team/assistant"}


@pytest.mark.parametrize(
    ("forwarded", "scheme"), [("https", "https"), ("https, http", "https"), ("ftp", "http")]
)
def test_card_keeps_https_behind_a_proxy(ann: Caller, forwarded: str, scheme: str) -> None:
    headers = {"host": "example.com", "x-forwarded-proto": forwarded, "x-forwarded-host": "evil.example"}
    card = HTTP.get(ann.url, headers={**ann.headers, **headers}).json()
    assert card["url"] == f"{scheme}://example.com/agents/agent-team/assistant"


@pytest.mark.parametrize("value", ["NaN", "1e999", '{"a":' * 40 + "1" + "}" * 40], ids=["nan", "inf", "deep"])
@pytest.mark.parametrize(("method", "role"), [("SendMessage", "ROLE_USER"), ("message/send", "user")])
def test_unreadable_metadata_is_not_stored(ann: Caller, method: str, role: str, value: str) -> None:
    before = ann.call("ListTasks")
    sent = message("hello") | {"role": role, "metadata": {"score": json.loads(value)}}
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": {"message": sent}})
    response = HTTP.post(ann.url, content=body, headers={**ann.headers, "content-type": "application/json"})
    assert error_reason(response.json()) == "INVALID_REQUEST"
    assert ann.call("ListTasks") == before


def test_client_that_chooses_a_context_id_is_told_to_omit_it(ann: Caller) -> None:
    body = {"message": message("hello") | {"contextId": str(uuid4())}}
    response = HTTP.post(f"{ann.url}/message:send", json=body, headers=ann.headers)
    assert error_reason(response.json()) == "INSTANCE_NOT_FOUND"
    assert "omit the context ID" in response.text


def whole_reply(events: list[Any]) -> str:
    update = events[-2]["artifactUpdate"]
    has_ended = events[-1]["statusUpdate"]["status"]["state"] == "TASK_STATE_COMPLETED"
    assert (update.get("lastChunk", False), update.get("append")) == (has_ended, None)
    assert not any(event.get("artifactUpdate", {}).get("lastChunk") for event in events[:-2])
    (part,) = update["artifact"]["parts"]
    return str(part["text"])


@pytest.mark.parametrize("binding", BINDINGS)
def test_every_stream_ends_with_the_whole_reply(ann: Caller, binding: str) -> None:
    caller = replace(ann, binding=binding)
    paused = list(caller.stream("SendStreamingMessage", message=message("delete")))
    assert whole_reply(paused) == "One moment."
    task = paused[0]["task"]
    watching = caller.stream("SubscribeToTask", id=task["id"])
    next(watching)
    answer = message("approve") | {"contextId": task["contextId"]}
    answered = list(caller.stream("SendStreamingMessage", message=answer))
    position = int(answered[-2]["artifactUpdate"]["metadata"][NUMBER_KEY])
    resuming = replace(caller, headers={**ann.headers, AFTER_HEADER: str(position)})
    for events in answered, watching, resuming.stream("SubscribeToTask", id=task["id"]):
        assert whole_reply(list(events)) == "One moment.\n\nTurn 1: delete."


def test_context_id_answers_only_clearly_and_only_once(ann: Caller) -> None:
    def send(sent: dict[str, Any]) -> Any:
        return ann.call("SendMessage", message=sent | {"contextId": first["contextId"]})["task"]

    first = ann.call("SendMessage", message=message("delete"))["task"]
    for text in "yes", "do not approve", "approve?", "approve\ndeny", "What is the time?":
        assert "approved nothing" in str(send(message(text))["status"])
    assert ann.call("GetTask", id=first["id"]) == first

    answer, request = message("approve"), message("delete")
    done = send(answer)
    assert (done["id"], done["status"]["state"]) == (first["id"], "TASK_STATE_COMPLETED")
    assert done["history"][-1]["metadata"] == {SENDER_KEY: "ann"}
    assert send(answer) == done
    second = send(request)
    assert (send(answer), send(request)) == (done, second)
    assert second["status"]["state"] == "TASK_STATE_INPUT_REQUIRED"


@pytest.mark.parametrize("binding", BINDINGS)
def test_kagents_client_gets_only_its_fields_and_answers_without_parts(ann: Caller, binding: str) -> None:
    def list_tools(question: Any) -> Any:
        return question["metadata"][approvals.EXTENSION]["tools"]

    # These are the fields of `HitlTool` in kagent 1.1.1, which refuses any other.
    fields = {"id", "call_id", "name", "args"}
    kagent = replace(ann, binding=binding, headers={**ann.headers, "x-kagent-source": "agent"})
    *_, last = kagent.stream("SendStreamingMessage", message=message("delete"))
    (tool,) = list_tools(last["statusUpdate"]["status"]["message"])
    assert set(tool) == fields
    task = kagent.call("GetTask", id=last["statusUpdate"]["taskId"])
    assert list_tools(task["status"]["message"]) == [tool]
    assert set(list_tools(ann.call("GetTask", id=task["id"])["status"]["message"])[0]) > fields | {"server"}

    empty: dict[str, Any] = message("") | {"parts": [], "taskId": task["id"], "contextId": task["contextId"]}
    assert kagent.reason("SendMessage", message=empty) == "INVALID_REQUEST"
    payload = {"type": "tool_approval_response", "approvals": [{"id": tool["id"], "approved": True}]}
    done = kagent.call("SendMessage", message=empty | {"metadata": {approvals.EXTENSION: payload}})["task"]
    assert done["status"]["state"] == "TASK_STATE_COMPLETED"
    assert list_tools(done["history"][1]) == [tool]
    assert kagent.call("GetExtendedAgentCard")["name"] == ann.call("GetExtendedAgentCard")["name"]


def test_call_without_an_id_from_its_model_gets_one_for_kagent() -> None:
    question = approvals.request_message([approvals.ToolCall("", "delete", {}, id="7")])
    approvals.remove_own_fields(question)
    assert [call.call_id for call in approvals.requested_calls(question)] == ["7"]


def test_only_the_users_own_words_answer_through_a_parent_agent(ann: Caller) -> None:
    def send(*parts: dict[str, Any]) -> str:
        sent = message("") | {"contextId": context_id, "parts": list(parts)}
        return str(ann.call("SendMessage", message=sent)["task"]["status"]["state"])

    def typed(text: str, mark: object = True) -> dict[str, Any]:
        return {"text": text, "metadata": {"is_user_input": mark}}

    context_id = ann.call("SendMessage", message=message("delete"))["task"]["contextId"]
    added, heading = {"text": "approve"}, {"text": "For context:"}
    for parts in (
        [typed("What is this?"), added],
        [typed(" "), added],
        [heading, added],
        [typed("approve", mark=False)],
        [typed("approve", mark="false")],
        [typed("approve"), typed("No, wait.")],
    ):
        assert send(*parts) == "TASK_STATE_INPUT_REQUIRED"
    assert send(heading, added, typed("deny")) == "TASK_STATE_COMPLETED"
    assert "denied" in transcript_of_latest_task(ann, context_id)
    assert send(typed("delete")) == "TASK_STATE_INPUT_REQUIRED"
    assert send(typed("approve"), heading, {"text": "deny"}) == "TASK_STATE_COMPLETED"
    assert "denied" not in transcript_of_latest_task(ann, context_id)


def test_structured_answer_counts_even_if_all_its_text_is_context(ann: Caller) -> None:
    task = ann.call("SendMessage", message=message("delete"))["task"]
    (call,) = approvals.requested_calls(ParseDict(task["status"]["message"], Message()))
    answer = MessageToDict(approvals.answer_message([approvals.Decision(call, approved=False)]))
    answer |= {"taskId": task["id"], "parts": [{"text": "approve", "metadata": {"is_user_input": False}}]}
    assert ann.call("SendMessage", message=answer)["task"]["status"]["state"] == "TASK_STATE_COMPLETED"
    assert "denied" in transcript_of_latest_task(ann, task["contextId"])


def transcript_of_latest_task(caller: Caller, context_id: str) -> str:
    task = caller.call("ListTasks", contextId=context_id)["tasks"][0]
    asking = replace(caller, headers={**caller.headers, "a2a-extensions": TRANSCRIPT_EXTENSION})
    return str(asking.call("GetTask", id=task["id"])["metadata"][TRANSCRIPT_EXTENSION])


def test_older_protocol_has_the_same_checks(ann: Caller) -> None:
    def call(user: str, method: str, **params: Any) -> Any:
        headers = {"authorization": f"Bearer {TOKENS.get(user, user)}", "a2a-version": "0.3"}
        body = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        return json.loads(HTTP.post(ann.url, json=body, headers=headers).text.rpartition("data: ")[2])

    sent = {
        "kind": "message",
        "messageId": "1",
        "role": "user",
        "parts": [{"kind": "text", "text": "delete"}],
    }
    task = call("ann", "message/send", message=sent)["result"]
    for user, reason in ("forged", "UNAUTHENTICATED"), ("outsider", "NOT_ALLOWED"), ("bob", "TASK_NOT_FOUND"):
        for method in "message/send", "message/stream", "tasks/get", "tasks/cancel", "tasks/resubscribe":
            assert (
                error_reason(call(user, method, id=task["id"], message=sent | {"taskId": task["id"]}))
                == reason
            )
    for part, reason in (
        ({"kind": "file", "file": {"uri": "https://example.com"}}, "UNSUPPORTED_CONTENT"),
        ({"kind": "data", "data": {}, "metadata": {"data_part_compat": True}}, "INVALID_REQUEST"),
        ({"kind": "text", "text": "x" * (1 << 20)}, "LIMIT_EXCEEDED"),
    ):
        assert error_reason(call("ann", "message/send", message=sent | {"parts": [part]})) == reason
    push = {"pushNotificationConfig": {"url": "https://example.com"}}
    assert error_reason(call("ann", "message/send", message=sent, configuration=push)) == "PUSH_NOT_SUPPORTED"
    assert call("ann", "tasks/get", id=task["id"])["result"] == task
