"""Test request parsing and validation."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

import pytest

from kagent_apply.model import requests
from kagent_apply.model.errors import FieldViolation
from kagent_apply.model.instance import AgentName, InstanceName, Permission
from kagent_apply.model.requests import (
    CheckpointName,
    CreateCheckpointRequest,
    CreateRequest,
    CreateShareRequest,
    ForkRequest,
    ListCheckpointsRequest,
    ListInstancesRequest,
    ListSharesRequest,
    Page,
    ShareName,
    encode_page_token,
)
from tests.apply.api.calls import ID

OTHER = "2f0e4e12-93a7-4d5e-8a52-0c6c4f3f9b11"
CREATION = {"namespace": "payments", "harness": "python", "agent_template": "triage", "request_id": "once"}
INSTANCE = {"namespace": "payments", "agent_instance_id": ID}
CHECKPOINT = {"namespace": "payments", "checkpoint_id": ID}
PAGE = {"limit": 0, "token": ""}
LIST = {"namespace": "payments", "match_labels": {}, "all_creators": False, **PAGE}

Read = Callable[..., Any]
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
    "CreateAgentInstanceShare": (
        requests.parse_create_share,
        {**INSTANCE, "permission": 1},
        CreateShareRequest(InstanceName("payments", ID), Permission.READ_ONLY),
    ),
    "ListAgentInstanceShares": (
        requests.parse_list_shares,
        {**INSTANCE, **PAGE},
        ListSharesRequest(InstanceName("payments", ID), Page(50, "")),
    ),
    "RevokeAgentInstanceShare": (
        requests.parse_share_name,
        {"namespace": "payments", "share_id": ID},
        ShareName("payments", ID),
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


_NAME = "write at most 63 of `a-z`, `0-9` and `-`, the first and the last no `-`"
_OBJECT = "write at most 253 of `a-z`, `0-9`, `-` and `.`, each part with a letter or digit at both ends"
_IDENTITY = "give the id that the server replied with"
_LABEL = "write labels as Kubernetes has them: at most 63 of `A-Z`, `a-z`, `0-9`, `-`, `_` and `.`"
_TOKEN = "give the `next_page_token` of the page before, or leave it out for the first page"
_LIMIT = "write 1 to 100, or leave it out for 50"
_PERMISSION = (
    "write `AGENT_INSTANCE_SHARE_PERMISSION_READ_ONLY` or `AGENT_INSTANCE_SHARE_PERMISSION_READ_WRITE`"
)
_AGAIN = "write one, and the same again when you repeat the request"
_SPACE = ("`request_id` begins or ends with white space", "remove the white space")
_NO_TOKEN = ("`page.page_token` is not one that this server replied with", _TOKEN)
_NO_UUID = ("`agent_instance_id` is no UUID", _IDENTITY)
_NO_NAMESPACE = ("`namespace` is not the name of a namespace", _NAME)
_NO_OBJECT = ("`harness` is not the name of an object", _OBJECT)

INVALID_FIELDS: list[tuple[str, dict[str, Any], str, tuple[str, str]]] = [
    ("Get", {"namespace": ""}, "namespace", ("`namespace` is missing", "name the namespace of the agent")),
    ("Get", {"namespace": "Payments"}, "namespace", _NO_NAMESPACE),
    ("Get", {"namespace": "pay.ments"}, "namespace", _NO_NAMESPACE),
    ("Get", {"namespace": "-payments"}, "namespace", _NO_NAMESPACE),
    ("Get", {"namespace": "payments\n"}, "namespace", _NO_NAMESPACE),
    ("Get", {"namespace": "p" * 64}, "namespace", _NO_NAMESPACE),
    ("Get", {"namespace": "\u0661"}, "namespace", _NO_NAMESPACE),
    (
        "Create",
        {"harness": ""},
        "harness",
        ("`harness` is missing", "give the name of the object in `metadata.name`"),
    ),
    ("Create", {"harness": "py_thon"}, "harness", _NO_OBJECT),
    ("Create", {"harness": "python."}, "harness", _NO_OBJECT),
    ("Create", {"harness": "../python"}, "harness", _NO_OBJECT),
    ("Create", {"harness": "p" * 254}, "harness", _NO_OBJECT),
    (
        "Create",
        {"agent_template": ""},
        "agent_template",
        ("`agent_template` is missing", "give the name of the object in `metadata.name`"),
    ),
    (
        "Create",
        {"agent_template": "a/b"},
        "agent_template",
        ("`agent_template` is not the name of an object", _OBJECT),
    ),
    ("Create", {"request_id": ""}, "request_id", ("`request_id` is missing", _AGAIN)),
    (
        "Create",
        {"request_id": "é" * 65},
        "request_id",
        ("`request_id` is longer than 128 bytes", "shorten it, or write a UUID"),
    ),
    ("Create", {"request_id": " once"}, "request_id", _SPACE),
    ("Create", {"request_id": "once\n"}, "request_id", _SPACE),
    ("Create", {"request_id": "once\u3000"}, "request_id", _SPACE),
    ("Create", {"request_id": "once\x85"}, "request_id", _SPACE),
    ("Create", {"request_id": "on\0ce"}, "request_id", ("`request_id` holds a null character", "remove it")),
    (
        "Get",
        {"agent_instance_id": ""},
        "agent_instance_id",
        ("`agent_instance_id` is missing", _IDENTITY),
    ),
    ("Get", {"agent_instance_id": ID[:-1]}, "agent_instance_id", _NO_UUID),
    ("Get", {"agent_instance_id": f"{ID} "}, "agent_instance_id", _NO_UUID),
    ("Get", {"agent_instance_id": "{" + ID}, "agent_instance_id", _NO_UUID),
    ("Get", {"agent_instance_id": ID.replace("-", "", 1)}, "agent_instance_id", _NO_UUID),
    ("Get", {"agent_instance_id": "-" * 36}, "agent_instance_id", _NO_UUID),
    ("Get", {"agent_instance_id": ID.replace("1", "\u0661")}, "agent_instance_id", _NO_UUID),
    ("Get", {"agent_instance_id": "a" * 1_000_000}, "agent_instance_id", _NO_UUID),
    ("List", {"limit": -1}, "page.limit", ("`page.limit` is not from 0 to 100", _LIMIT)),
    ("List", {"limit": 101}, "page.limit", ("`page.limit` is not from 0 to 100", _LIMIT)),
    ("List", {"token": "once"}, "page.page_token", _NO_TOKEN),
    ("List", {"token": "a"}, "page.page_token", _NO_TOKEN),
    ("List", {"token": f"{encode_page_token(ID)}="}, "page.page_token", _NO_TOKEN),
    ("List", {"token": ID}, "page.page_token", _NO_TOKEN),
    ("List", {"token": "_" * 48}, "page.page_token", _NO_TOKEN),
    ("List", {"token": encode_page_token(f"{ID[:-1]}'")}, "page.page_token", _NO_TOKEN),
    (
        "List",
        {"match_labels": {f"key-{number}": "" for number in range(33)}},
        "match_labels",
        ("`match_labels` has more than 32 labels", "ask for fewer, and choose among what comes back"),
    ),
    (
        "List",
        {"match_labels": {"te am": "a"}},
        "match_labels",
        ("a key of `match_labels` cannot be that of a label", _LABEL),
    ),
    (
        "List",
        {"match_labels": {"team": "a b", "unit": "\n"}},
        "match_labels",
        ("the value of `team` in `match_labels` cannot be that of a label", _LABEL),
    ),
    ("Share", {"permission": 0}, "permission", ("`permission` is missing", _PERMISSION)),
    ("Share", {"permission": 3}, "permission", ("`permission` is unknown", _PERMISSION)),
    ("Share", {"permission": -1}, "permission", ("`permission` is unknown", _PERMISSION)),
    ("Revoke", {"share_id": "once"}, "share_id", ("`share_id` is no UUID", _IDENTITY)),
    ("Checkpoint", {"checkpoint_id": "once"}, "checkpoint_id", ("`checkpoint_id` is no UUID", _IDENTITY)),
    ("Fork", {"request_id": ""}, "request_id", ("`request_id` is missing", _AGAIN)),
]
_SHORT = {
    "Get": "GetAgentInstance",
    "Create": "CreateAgentInstance",
    "List": "ListAgentInstances",
    "Share": "CreateAgentInstanceShare",
    "Revoke": "RevokeAgentInstanceShare",
    "Checkpoint": "GetCheckpoint",
    "Fork": "ForkAgentInstance",
}


@pytest.mark.parametrize(("call", "wrong", "field", "told"), INVALID_FIELDS)
def test_invalid_field_is_reported(
    call: str, wrong: dict[str, Any], field: str, told: tuple[str, str]
) -> None:
    read, fields, _ = CALLS[_SHORT[call]]
    assert read(**{**fields, **wrong}) == [FieldViolation(field, *told)]


@pytest.mark.parametrize("call", CALLS)
def test_reports_all_violations(call: str) -> None:
    read, fields, _ = CALLS[call]
    wrong: dict[str, Any] = {"limit": -1, "permission": 0, "match_labels": {"": ""}, "all_creators": True}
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
    told = f"{violations} {labels}"
    assert "FieldViolation" in told
    assert "hunter2" not in told


UUID_FORMATS = [ID, ID.upper(), f"urn:uuid:{ID}", f"URN:UUID:{ID}", f"{{{ID}}}", ID.replace("-", "")]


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
    shares = requests.parse_list_shares("payments", ID, limit=limit, token="")
    assert shares == ListSharesRequest(InstanceName("payments", ID), Page(items, ""))


@pytest.mark.parametrize("request_id", ["r", "é" * 64, "a b", "a\nb", "\x1conce\x1c", "\u200bonce"])
def test_request_id_is_preserved(request_id: str) -> None:
    read = requests.parse_create("payments", "python.v2", "t" * 253, request_id)
    assert isinstance(read, CreateRequest)
    assert read.request_id == request_id
