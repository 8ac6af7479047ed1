"""MERGED."""

from __future__ import annotations

from typing import Any

import pytest
from google.protobuf.json_format import MessageToDict
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from kagent_render.target.messages import SERVICE, ateapi_june_pb2, ateapi_pb2, call_path
from tests.target.june_requests import JUNE
from tests.target.newest_requests import V0_4
from tests.target.parts import REF
from tests.target.replies import REPLIES
from tests.target.wire import inner, number, text

APIS = {"v0.4": (ateapi_pb2.DESCRIPTOR, V0_4), "v1alpha1": (ateapi_june_pb2.DESCRIPTOR, JUNE)}
REQUESTS = [
    pytest.param(file.message_types_by_name[request], data, decoded, id=f"{api} {call}")
    for api, (file, calls) in APIS.items()
    for call, (request, _, data, decoded) in calls.items()
]


def _check(message: Message, data: bytes, decoded: dict[str, Any]) -> None:
    message.ParseFromString(data)
    assert MessageToDict(message, preserving_proto_field_name=True) == decoded
    assert message.SerializeToString(deterministic=True) == data


@pytest.mark.parametrize(("descriptor", "data", "decoded"), REQUESTS)
def test_request_wire_format(descriptor: Any, data: bytes, decoded: dict[str, Any]) -> None:
    _check(GetMessageClass(descriptor)(), data, decoded)


@pytest.mark.parametrize(("kind", "data", "decoded"), REPLIES.values(), ids=REPLIES)
def test_response_wire_format(kind: type[Message], data: bytes, decoded: dict[str, Any]) -> None:
    _check(kind(), data, decoded)


@pytest.mark.parametrize("api", APIS)
def test_rpc_signatures(api: str) -> None:
    file, calls = APIS[api]
    (service,) = file.services_by_name.values()
    declared = {call.name: (call.input_type.name, call.output_type.name) for call in service.methods}
    assert declared == {name: case[:2] for name, case in calls.items()}


def test_call_path() -> None:
    assert ateapi_pb2.DESCRIPTOR.services_by_name["Control"].full_name == SERVICE
    assert call_path("CreateActor") == "/ateapi.Control/CreateActor"


UNKNOWN_FIELDS = {
    "field from a fork": (ateapi_pb2.SuspendActorRequest, inner(1, REF) + text(10001, "holder")),
    "old LocalSnapshot fields": (
        ateapi_pb2.LocalSnapshot,
        text(1, "s") + text(2, "node") + number(3, 2),
    ),
    "new LocalSnapshot fields": (ateapi_pb2.LocalSnapshot, text(1, "s") + number(2, 2)),
}


@pytest.mark.parametrize(("kind", "data"), UNKNOWN_FIELDS.values(), ids=UNKNOWN_FIELDS)
def test_preserves_unknown_fields(kind: type[Message], data: bytes) -> None:
    assert kind.FromString(data).SerializeToString() == data
