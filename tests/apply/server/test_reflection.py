"""Test server reflection with clients that have no generated code."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import grpc
import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass
from grpc_reflection.v1alpha import reflection_pb2
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase

from kagent_apply.server.dispatch import ServerLimits
from tests.apply.server.fakes import Fakes, instance, uuid
from tests.apply.server.serving import Client, serving

SERVICES = [
    "grpc.health.v1.Health",
    "grpc.reflection.v1alpha.ServerReflection",
    "kagent.api.v1alpha1.AgentInstanceService",
    "kagent.api.v1alpha1.CheckpointService",
    "kagent.gitops.v1alpha1.ApprovalService",
    "kagent.gitops.v1alpha1.RevisionService",
    "lf.a2a.v1.A2AService",
]


def test_client_can_discover_and_call_method(fakes: Fakes, client: Client) -> None:
    fakes.store.rows = {uuid(1): instance()}
    found = ProtoReflectionDescriptorDatabase(client.channel)
    assert sorted(found.get_services()) == SERVICES
    pool = DescriptorPool(found)
    service = pool.FindServiceByName("kagent.api.v1alpha1.AgentInstanceService")
    method = service.FindMethodByName("GetAgentInstance")
    request_type: Any = GetMessageClass(method.input_type)
    request = request_type(namespace="payments", agent_instance_id=uuid(1))
    call = client.channel.unary_unary(f"/{service.full_name}/{method.name}")
    reply: Any = GetMessageClass(method.output_type).FromString(call(request.SerializeToString(), timeout=60))
    assert reply.agent_instance.agent_template.name == "triage"


def reflect(client: Client, *requests: Any) -> Iterator[Any]:
    """Send requests to the reflection service."""
    stream = client.channel.stream_stream(
        "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
        request_serializer=reflection_pb2.ServerReflectionRequest.SerializeToString,
        response_deserializer=reflection_pb2.ServerReflectionResponse.FromString,
    )
    replies: Iterator[Any] = stream(iter(requests), timeout=60)
    return replies


@pytest.mark.parametrize("service", SERVICES)
def test_describes_every_listed_service(client: Client, service: str) -> None:
    request = reflection_pb2.ServerReflectionRequest
    listed, described = reflect(client, request(list_services=""), request(file_containing_symbol=service))
    assert [found.name for found in listed.list_services_response.service] == SERVICES
    files = [
        FileDescriptorProto.FromString(data)
        for data in described.file_descriptor_response.file_descriptor_proto
    ]
    pool = DescriptorPool()
    for file in reversed(_in_order(files)):
        pool.Add(file)
    assert pool.FindServiceByName(service).methods


def _in_order(files: list[FileDescriptorProto]) -> list[FileDescriptorProto]:
    """Sort files so that each comes before its dependencies."""
    by_name = {file.name: file for file in files}
    ordered: dict[str, FileDescriptorProto] = {}

    def visit(file: FileDescriptorProto) -> None:
        for name in file.dependency:
            visit(by_name[name])
        ordered.setdefault(file.name, file)

    for file in files:
        visit(file)
    return list(reversed(ordered.values()))


def test_unknown_symbol_is_not_found(client: Client) -> None:
    request = reflection_pb2.ServerReflectionRequest
    requests = [request(file_containing_symbol="a.B"), request(file_by_filename="x"), request()]
    codes = [reply.error_response.error_code for reply in reflect(client, *requests)]
    assert codes == [5, 5, 3]


def test_idle_reflection_streams_do_not_block_rpcs() -> None:
    with serving(Fakes(), ServerLimits()) as (server, client):
        silent = [grpc.insecure_channel(f"127.0.0.1:{server.port}") for _ in range(2)]
        streams = [
            channel.stream_stream("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo")(
                _never(), timeout=60
            )
            for channel in silent
            for _ in range(12)
        ]
        assert client.call("ListAgentInstances", namespace="payments").code == "OK"
        assert client.channel.unary_unary("/grpc.health.v1.Health/Check")(b"", timeout=60) == b"\x08\x01"
        for stream in streams:
            stream.cancel()
        for channel in silent:
            channel.close()


def _never() -> Iterator[bytes]:
    import threading

    threading.Event().wait(5)
    yield from ()
