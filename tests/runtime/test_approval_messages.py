"""Test the messages that ask for approval, and which answers count as a decision."""

from __future__ import annotations

import json
from typing import Any

import pytest
from a2a.types import a2a_pb2
from a2a.types.a2a_pb2 import Message, Part, TaskStatus
from google.protobuf.json_format import MessageToDict

from kagent_runtime.protocol.approvals import (
    Decision,
    InvalidAnswerError,
    ToolCall,
    answer_message,
    pending_calls,
    read_decisions,
    remove_own_fields,
    request_message,
    requested_calls,
)

# These are written out, because kagent's own clients send and expect them.
EXTENSION = "https://kagent.dev/extensions/hitl/v1"
REQUEST, RESPONSE = "tool_approval_request", "tool_approval_response"
CALLS = [
    ToolCall(
        "model-1", "delete", {"pod": "web\u200b", "uid": 2**60 + 1}, "helper", "a", "k8s", "loss", "delete_1"
    ),
    ToolCall("model-1", "scale", {}, id="b"),
]


def with_payload(payload: Any, text: str = "") -> Message:
    message = Message(parts=[Part(text=text)])
    message.metadata.update({EXTENSION: payload})
    return message


def decide(*approvals: Any, kind: str = RESPONSE, text: str = "") -> Message:
    return with_payload({"type": kind, "approvals": list(approvals)}, text)


def say(*parts: str | tuple[str, Any]) -> Message:
    """Build a message of texts. A pair has a text and its mark `is_user_input`."""
    message = Message()
    for part in parts:
        if isinstance(part, str):
            message.parts.append(Part(text=part))
        else:
            message.parts.append(Part(text=part[0], metadata={"is_user_input": part[1]}))
    return message


A, B = {"id": "a", "approved": True}, {"id": "b", "approved": False}
DECIDED: dict[str, tuple[Message, dict[str, bool]]] = {
    "each call": (decide(A, B), {"a": True, "b": False}),
    "in another order": (decide(B, A), {"a": True, "b": False}),
    "the payload wins over the text": (decide(A, B, text="approve"), {"a": True, "b": False}),
    "approve": (say(" Approve\n"), {"a": True, "b": True}),
    "deny": (say("DENY"), {"a": False, "b": False}),
    "only the user's own part counts": (say("approve", ("deny", True)), {"a": False, "b": False}),
}
UNDECIDED: dict[str, Message] = {
    "other text": say("yes"),
    "a sentence": say("do not approve"),
    "a condition in a second part": say("approve", "only the first"),
    "text that the user did not write": say(("approve", False)),
    "a mark that is not a boolean": say(("approve", "yes")),
    "a call is left out": decide(A),
    "a call is decided twice": decide(A, A),
    "a call that is not waiting": decide(A, B, {"id": "c", "approved": True}),
    "the model's ID": decide(A, {"id": "model-1", "approved": True}),
    "no verdict": decide(A, {"id": "b"}),
    "a verdict that is text": decide(A, {"id": "b", "approved": "false"}),
    "a decision that is text": decide(A, "b"),
    "a payload of another type": decide(A, B, kind="ask_user_response", text="approve"),
    "a payload that is text": with_payload("approve", "approve"),
}


@pytest.mark.parametrize(("message", "expected"), DECIDED.values(), ids=DECIDED)
def test_answer_decides_each_call(message: Message, expected: dict[str, bool]) -> None:
    decisions = read_decisions(message, CALLS)
    assert {decision.call.id: decision.approved for decision in decisions} == expected
    assert {decision.reason for decision in decisions} == {""}


@pytest.mark.parametrize("message", UNDECIDED.values(), ids=UNDECIDED)
def test_anything_else_decides_nothing(message: Message) -> None:
    with pytest.raises(InvalidAnswerError) as refusal:
        read_decisions(message, CALLS)
    assert "a (delete), b (scale)" in refusal.value.hint
    assert str(refusal.value) == refusal.value.message


def test_decisions_survive_their_message() -> None:
    decisions = [Decision(CALLS[0], approved=True), Decision(CALLS[1], approved=False, reason="Too risky.")]
    message = answer_message(decisions)
    assert read_decisions(message, CALLS) == decisions
    assert (message.role, list(message.extensions)) == (a2a_pb2.ROLE_USER, [EXTENSION])
    assert message.parts[0].text == "Approved delete\nDenied scale"
    assert Decision(CALLS[0], approved=False).denial == "The user denied this tool call."


def test_request_shows_the_exact_calls_while_the_task_waits() -> None:
    message = request_message(CALLS)
    assert pending_calls(TaskStatus(state=a2a_pb2.TASK_STATE_INPUT_REQUIRED, message=message)) == CALLS
    assert pending_calls(TaskStatus(state=a2a_pb2.TASK_STATE_CANCELED, message=message)) == []
    assert message.role == a2a_pb2.ROLE_AGENT
    assert r"web\u200b" in message.parts[0].text


def test_calls_that_a_model_repeats_get_different_ids() -> None:
    assert len({ToolCall("1", "delete", {}).id for _ in range(20)}) == 20


def test_request_of_another_runtime_needs_only_ids_and_names() -> None:
    tools = [{"id": "a", "name": "delete", "args": {"pod": "web"}}, {"id": "b", "name": "scale"}]
    assert requested_calls(with_payload({"type": REQUEST, "tools": tools})) == [
        ToolCall("", "delete", {"pod": "web"}, id="a"),
        ToolCall("", "scale", {}, id="b"),
    ]


@pytest.mark.parametrize(
    ("kind", "tools"),
    [
        (RESPONSE, [{"id": "a", "name": "delete"}]),
        (REQUEST, None),
        (REQUEST, ["delete"]),
        (REQUEST, [{"name": "delete"}]),
        (REQUEST, [{"id": "a", "name": "delete", "args_json": "{"}]),
    ],
)
def test_malformed_request_has_no_calls(kind: str, tools: Any) -> None:
    assert requested_calls(with_payload({"type": kind, "tools": tools})) == []


@pytest.mark.parametrize(
    ("value", "is_structured"),
    [
        ([0] * 900, True),
        ([0] * 1001, False),
        (json.loads('{"a":' * 30 + "0" + "}" * 30), False),
        (10**400, False),
        (float("inf"), False),
    ],
    ids=["many values", "too many values", "too deep", "too large", "infinite"],
)
def test_arguments_that_protobuf_cannot_carry_are_sent_as_text(value: Any, is_structured: bool) -> None:
    arguments = {"value": value}
    message = request_message([ToolCall("1", "delete", arguments)])
    (tool,) = MessageToDict(message.metadata)[EXTENSION]["tools"]
    assert tool["args"] == (arguments if is_structured else {"json": json.dumps(arguments)})


@pytest.mark.parametrize(
    ("value", "shown"),
    [
        (1234567890123456789, "1234567890123456789"),
        (2**53, "9007199254740992"),
        (-(2**53), "-9007199254740992"),
        (2**53 - 1, 2**53 - 1),
        ([{"id": 2**64}, True, 1e20], [{"id": "18446744073709551616"}, True, 1e20]),
    ],
)
def test_kagents_client_sees_the_number_that_the_call_uses(value: Any, shown: Any) -> None:
    message = request_message([ToolCall("1", "refund", {"order": value})])
    assert requested_calls(message)[0].arguments == {"order": value}
    remove_own_fields(message)
    (tool,) = MessageToDict(message.metadata)[EXTENSION]["tools"]
    assert tool["args"] == {"order": shown}


@pytest.mark.parametrize(("server", "text"), [("production", "scale {} on production"), ("", "scale {}")])
def test_call_is_described_with_its_server(server: str, text: str) -> None:
    assert str(ToolCall("model-1", "scale", {}, server=server)) == text


def test_request_for_kagents_client_has_only_its_fields_and_always_a_call_id() -> None:
    message = request_message([CALLS[0], ToolCall("", "scale", {}, id="b")])
    remove_own_fields(message)
    tools = MessageToDict(message.metadata)[EXTENSION]["tools"]
    assert [set(tool) for tool in tools] == [{"id", "call_id", "name", "args"}] * 2
    assert [tool["call_id"] for tool in tools] == ["model-1", "b"]


def test_ordinary_message_loses_no_field_for_kagents_client() -> None:
    message = with_payload({"type": "other", "tools": [{"server": "k8s"}]})
    remove_own_fields(message)
    assert message == with_payload({"type": "other", "tools": [{"server": "k8s"}]})
