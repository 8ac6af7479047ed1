"""An in-process server, and a raw client that can send invalid requests."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any

import grpc
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass
from google.rpc import error_details_pb2, status_pb2

from kagent_apply.server.dispatch import ServerLimits
from kagent_apply.server.listener import INSTANCES, REVISIONS, ApiServer, build_server
from kagent_apply.settings.model import Settings
from tests.apply.server.fakes import Fakes

CALLS = {call.name: call for service in (INSTANCES, REVISIONS) for call in service.methods}


@dataclass(frozen=True)
class Reply:
    """The result of an RPC: its status, error text, error details by type, and response message."""

    code: str
    text: str
    details: dict[str, Any]
    message: Any = None


class Client:
    """Calls RPCs by method name."""

    def __init__(self, channel: grpc.Channel) -> None:
        self.channel = channel

    def call(
        self, name: str, *, token: str | None = None, timeout: float | None = 60, **fields: Any
    ) -> Reply:
        """Call a method with the given request fields."""
        method = CALLS[name]
        request = GetMessageClass(method.input_type)(**fields)
        return self.send(name, request.SerializeToString(), token=token, timeout=timeout)

    def send(
        self,
        name: str,
        data: bytes,
        *,
        token: str | None = None,
        timeout: float | None = 60,
        metadata: tuple[tuple[str, str], ...] = (),
    ) -> Reply:
        """Call a method with raw request bytes."""
        method = CALLS[name]
        path = f"/{method.containing_service.full_name}/{name}"
        headers = (*metadata, ("authorization", f"Bearer {token}")) if token else metadata
        try:
            reply = self.channel.unary_unary(path)(data, timeout=timeout, metadata=headers)
        except grpc.RpcError as error:
            return decode_error(error)
        return Reply("OK", "", {}, GetMessageClass(method.output_type).FromString(reply))


def decode_error(error: Any) -> Reply:
    """Decode a gRPC error and its details."""
    details = {}
    for key, value in error.trailing_metadata() or ():
        if key == "grpc-status-details-bin":
            rich = status_pb2.Status.FromString(value)
            assert rich.code == error.code().value[0]
            assert rich.message == error.details()
            for found in rich.details:
                kind = found.TypeName().rpartition(".")[2]
                message: Message = getattr(error_details_pb2, kind)()
                found.Unpack(message)
                details[kind] = message
    return Reply(error.code().name, error.details(), details)


@contextmanager
def serving(
    fakes: Fakes, limits: ServerLimits | None = None, **replaced: Any
) -> Iterator[tuple[ApiServer, Client]]:
    """Serve the fakes, and yield the server and a client. `replaced` overrides dependencies."""
    server = build_server(
        replace(fakes.dependencies(), **replaced),
        Settings(listen="127.0.0.1:0"),
        limits or ServerLimits(health_interval=0.05),
    )
    server.start()
    with grpc.insecure_channel(f"127.0.0.1:{server.port}") as channel:
        try:
            yield server, Client(channel)
        finally:
            server.drain(0)
