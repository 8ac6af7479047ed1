"""Test request validation and the parsing of IDs and page tokens."""

from __future__ import annotations

import base64
from collections.abc import Callable
from functools import partial
from typing import Any
from uuid import UUID

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from syrupy.assertion import SnapshotAssertion

from kagent_apply.model import requests
from kagent_apply.model.instance import AgentName, InstanceName
from kagent_apply.model.requests import (
    CheckpointName,
    CreateCheckpointRequest,
    CreateRequest,
    ForkRequest,
    ListCheckpointsRequest,
    ListInstancesRequest,
    Page,
    canonical_uuid,
    decode_page_token,
    encode_page_token,
)
from tests.apply.api.calls import ID

OTHER = "2f0e4e12-93a7-4d5e-8a52-0c6c4f3f9b11"
CREATION = {"namespace": "payments", "harness": "python", "agent_template": "triage", "request_id": "once"}
INSTANCE = {"namespace": "payments", "agent_instance_id": ID}
CHECKPOINT = {"namespace": "payments", "checkpoint_id": ID}
PAGE = {"limit": 0, "token": ""}

Read = Callable[..., Any]


INVALID_FIELDS: list[tuple[str, dict[str, Any], str]] = [
    ("Get", {"namespace": ""}, "namespace"),
    ("Get", {"namespace": "Payments"}, "namespace"),
    ("Get", {"namespace": "pay.ments"}, "namespace"),
    ("Get", {"namespace": "-payments"}, "namespace"),
    ("Get", {"namespace": "payments\n"}, "namespace"),
    ("Get", {"namespace": "p" * 64}, "namespace"),
    ("Get", {"namespace": "\u0661"}, "namespace"),
    ("Create", {"harness": ""}, "harness"),
    ("Create", {"harness": "py_thon"}, "harness"),
    ("Create", {"harness": "python."}, "harness"),
    ("Create", {"harness": "../python"}, "harness"),
    ("Create", {"harness": "p" * 254}, "harness"),
    ("Create", {"agent_template": ""}, "agent_template"),
    ("Create", {"agent_template": "a/b"}, "agent_template"),
    ("Create", {"request_id": ""}, "request_id"),
    ("Create", {"request_id": "é" * 65}, "request_id"),
    ("Create", {"request_id": " once"}, "request_id"),
    ("Create", {"request_id": "once\n"}, "request_id"),
    ("Create", {"request_id": "once\u3000"}, "request_id"),
    ("Create", {"request_id": "once\x85"}, "request_id"),
    ("Create", {"request_id": "on\0ce"}, "request_id"),
    ("Get", {"agent_instance_id": ""}, "agent_instance_id"),
    ("Get", {"agent_instance_id": ID[:-1]}, "agent_instance_id"),
    ("Get", {"agent_instance_id": f"{ID} "}, "agent_instance_id"),
    ("Get", {"agent_instance_id": "{" + ID}, "agent_instance_id"),
    ("Get", {"agent_instance_id": ID.replace("-", "", 1)}, "agent_instance_id"),
    ("Get", {"agent_instance_id": "-" * 36}, "agent_instance_id"),
    ("Get", {"agent_instance_id": ID.replace("1", "\u0661")}, "agent_instance_id"),
    ("Get", {"agent_instance_id": "a" * 1_000_000}, "agent_instance_id"),
    ("List", {"limit": -1}, "page.limit"),
    ("List", {"limit": 101}, "page.limit"),
    ("List", {"token": "once"}, "page.page_token"),
    ("List", {"token": "a"}, "page.page_token"),
    ("List", {"token": f"{encode_page_token(ID)}="}, "page.page_token"),
    ("List", {"token": ID}, "page.page_token"),
    ("List", {"token": "_" * 48}, "page.page_token"),
    ("List", {"token": encode_page_token(f"{ID[:-1]}'")}, "page.page_token"),
    ("List", {"match_labels": {f"key-{number}": "" for number in range(33)}}, "match_labels"),
    ("List", {"match_labels": {"te am": "a"}}, "match_labels"),
    ("List", {"match_labels": {"team": "a b", "unit": "\n"}}, "match_labels"),
    ("Checkpoint", {"checkpoint_id": "once"}, "checkpoint_id"),
    ("Fork", {"request_id": ""}, "request_id"),
]
_SHORT = {
    "Get": "GetAgentInstance",
    "Create": "CreateAgentInstance",
    "List": "ListAgentInstances",
    "Checkpoint": "GetCheckpoint",
    "Fork": "ForkAgentInstance",
}


UUID_FORMATS = [ID, ID.upper(), f"urn:uuid:{ID}", f"URN:UUID:{ID}", f"{{{ID}}}", ID.replace("-", "")]
LIST = {"namespace": "payments", "match_labels": {}, "all_creators": False, **PAGE}
CALLS: dict[str, tuple[Read, dict[str, Any], object]] = {
    "CreateAgentInstance": (
        requests.parse_create,
        CREATION,
        CreateRequest(AgentName("payments", "python", "triage"), "once"),
    ),
    "GetAgentInstance": (requests.parse_instance_name, INSTANCE, InstanceName("payments", ID)),
    "ListAgentInstances": (
        requests.parse_list_instances,
        LIST,
        ListInstancesRequest("payments", {}, all_creators=False, page=Page(50, "")),
    ),
    "CreateCheckpoint": (
        requests.parse_create_checkpoint,
        {**INSTANCE, "request_id": "once"},
        CreateCheckpointRequest(InstanceName("payments", ID), "once"),
    ),
    "GetCheckpoint": (requests.parse_checkpoint_name, CHECKPOINT, CheckpointName("payments", ID)),
    "ListCheckpoints": (
        requests.parse_list_checkpoints,
        {**INSTANCE, **PAGE},
        ListCheckpointsRequest(InstanceName("payments", ID), Page(50, "")),
    ),
    "ForkAgentInstance": (
        requests.parse_fork,
        {**CHECKPOINT, "request_id": "once"},
        ForkRequest(CheckpointName("payments", ID), "once"),
    ),
}


@pytest.mark.parametrize("call", CALLS)
def test_parses_valid_request(call: str) -> None:
    read, fields, expected = CALLS[call]
    assert read(**fields) == expected


@pytest.mark.parametrize(("call", "wrong", "field"), INVALID_FIELDS)
def test_invalid_field_is_reported(call: str, wrong: dict[str, Any], field: str) -> None:
    read, fields, _ = CALLS[_SHORT[call]]
    assert [violation.field for violation in read(**{**fields, **wrong})] == [field]


def test_violation_messages(snapshot: SnapshotAssertion) -> None:
    messages = []
    for call, wrong, _ in INVALID_FIELDS:
        read, fields, _ = CALLS[_SHORT[call]]
        messages += [str(violation) for violation in read(**{**fields, **wrong})]
    assert messages == snapshot


@pytest.mark.parametrize("call", CALLS)
def test_reports_all_violations(call: str) -> None:
    read, fields, _ = CALLS[call]
    wrong: dict[str, Any] = {"limit": -1, "match_labels": {"": ""}, "all_creators": True}
    violations = read(**{name: wrong.get(name, "\0") for name in fields})
    named = {"limit": "page.limit", "token": "page.page_token"}
    assert [violation.field for violation in violations] == [
        named.get(name, name) for name in fields if name != "all_creators"
    ]


def test_violations_do_not_quote_input() -> None:
    secret = "\x1b[31m`hunter2`"
    read = partial(requests.parse_create, "payments", "python", "triage")
    violations = [read(f" {secret}"), requests.parse_instance_name(secret, secret)]
    labels = requests.parse_list_instances("a", {secret: secret}, all_creators=False, limit=0, token=secret)
    message = f"{violations} {labels}"
    assert "FieldViolation" in message
    assert "hunter2" not in message


@pytest.mark.parametrize("spelling", UUID_FORMATS)
def test_ids_are_normalized(spelling: str) -> None:
    assert requests.parse_instance_name("payments", spelling) == InstanceName("payments", ID)
    listed = requests.parse_list_instances(
        "payments", {}, all_creators=True, limit=1, token=encode_page_token(spelling)
    )
    assert listed == ListInstancesRequest("payments", {}, all_creators=True, page=Page(1, ID))


def test_page_token_is_base64url_of_id() -> None:
    assert encode_page_token(ID) == "MWYwZTRlMTItOTNhNy00ZDVlLThhNTItMGM2YzRmM2Y5YjEx"
    assert encode_page_token(ID) != encode_page_token(OTHER)


@pytest.mark.parametrize(("limit", "items"), [(0, 50), (1, 1), (50, 50), (100, 100)])
def test_page_size_defaults_to_50(limit: int, items: int) -> None:
    listed = requests.parse_list_checkpoints("payments", ID, limit=limit, token="")
    assert listed == ListCheckpointsRequest(InstanceName("payments", ID), Page(items, ""))


@pytest.mark.parametrize("request_id", ["r", "é" * 64, "a b", "a\nb", "\x1conce\x1c", "\u200bonce"])
def test_request_id_is_preserved(request_id: str) -> None:
    read = requests.parse_create("payments", "python.v2", "t" * 253, request_id)
    assert isinstance(read, CreateRequest)
    assert read.request_id == request_id


@given(st.uuids())
def test_uuid_and_page_token_round_trip(known: UUID) -> None:
    assert {canonical_uuid(text) for text in (str(known), known.urn, known.hex.upper())} == {str(known)}
    assert decode_page_token(encode_page_token(str(known))) == str(known)


@settings(max_examples=30)
@given(st.text() | st.text("0123456789abcdefABCDEF-{}urn:id", min_size=30, max_size=48))
def test_accepted_text_normalizes_to_canonical_uuid(text: str) -> None:
    canonical = canonical_uuid(text)
    assert canonical_uuid(canonical) == canonical
    assert not canonical or canonical == str(UUID(text))


@given(st.text() | st.binary().map(lambda data: base64.urlsafe_b64encode(data).rstrip(b"=").decode()))
def test_arbitrary_token_decodes_to_uuid_or_empty_string(text: str) -> None:
    current = decode_page_token(text)
    assert not current or canonical_uuid(current) == current
