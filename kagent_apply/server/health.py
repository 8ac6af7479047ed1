"""The standard gRPC health and reflection services."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Final

from google.protobuf import descriptor_pool
from google.protobuf.descriptor import FileDescriptor
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from grpc_health.v1.health_pb2 import HealthCheckResponse
from grpc_reflection.v1alpha import reflection_pb2
from grpc_reflection.v1alpha.reflection import ReflectionServicer

from kagent_apply.model.errors import Reason
from kagent_apply.server.errors import RpcError, RpcFailure

HEALTH_SERVICE = "grpc.health.v1.Health"

_REFLECTION: Final = "ServerReflection"
_V1ALPHA: Final = "grpc.reflection.v1alpha"
_V1: Final = "grpc.reflection.v1"


class HealthService:
    """The gRPC health service. It calls `probe` every `interval` seconds, and reports NOT_SERVING on error.

    grpcio's own implementation is not used, because it holds a lock while it sends updates. A client that
    stopped reading its Watch stream would block the server's shutdown.
    """

    def __init__(self, probe: Callable[[], None], interval: float) -> None:
        self._probe = probe
        self._interval = interval
        self._services: Sequence[str] = ()
        self._status = "NOT_SERVING"
        self._changed = asyncio.Event()
        self._polling: asyncio.Task[None] | None = None

    async def start(self, services: Sequence[str]) -> None:
        """Check health now and then periodically. `services` are the names that clients may ask about."""
        self._services = ("", *services)
        await self._update()
        self._polling = asyncio.create_task(self._poll())

    def drain(self) -> None:
        """Stop the health checks and report NOT_SERVING from now on, because the server is shutting down."""
        if self._polling:
            self._polling.cancel()
        self._set("NOT_SERVING")

    def check(self, service: str) -> Any:
        """Return a service's status, or raise `RpcError` if the service is unknown."""
        if service not in self._services:
            hint = "leave `service` empty to check the health of the whole server"
            raise RpcError(RpcFailure("NOT_FOUND", Reason.CALL_NOT_SERVED, "unknown service", hint))
        return HealthCheckResponse(status=self._status)

    async def watch(self, service: str, write: Callable[[Any], Awaitable[None]]) -> None:
        """Send a service's health status to the client through `write`, now and whenever it changes."""
        while True:
            changed = self._changed
            await write(
                HealthCheckResponse(status=self._status if service in self._services else "SERVICE_UNKNOWN")
            )
            await changed.wait()

    async def _poll(self) -> None:
        while True:
            await asyncio.sleep(self._interval)
            await self._update()

    async def _update(self) -> None:
        try:
            await asyncio.to_thread(self._probe)
        except Exception:
            self._set("NOT_SERVING")
        else:
            self._set("SERVING")

    def _set(self, status: str) -> None:
        if status != self._status:
            self._changed.set()
            self._status, self._changed = status, asyncio.Event()


REFLECTION_SERVICES: Final = (f"{_V1}.{_REFLECTION}", f"{_V1ALPHA}.{_REFLECTION}")
"""The two versions of the reflection service, which differ only in their package name."""


class _Descriptors:
    """Looks up protobuf definitions for gRPC reflection.

    It also provides the definition of the reflection v1 service, which grpcio-reflection does not ship.
    """

    def __init__(self) -> None:
        self._default = descriptor_pool.Default()
        self._v1 = descriptor_pool.DescriptorPool()
        self._v1.AddSerializedFile(_convert_to_v1(reflection_pb2.DESCRIPTOR))

    def FindFileByName(self, name: str) -> FileDescriptor:  # noqa: N802
        try:
            return self._v1.FindFileByName(name)
        except KeyError:
            return self._default.FindFileByName(name)

    def FindFileContainingSymbol(self, symbol: str) -> FileDescriptor:  # noqa: N802
        try:
            return self._v1.FindFileContainingSymbol(symbol)
        except KeyError:
            return self._default.FindFileContainingSymbol(symbol)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._default, name)


def reflection_service(services: Sequence[str]) -> Callable[[Any], Any]:
    """Return a function that answers one request of reflection v1 or v1alpha."""
    servicer = ReflectionServicer((*services, *REFLECTION_SERVICES), pool=_Descriptors())
    return lambda request: next(servicer.ServerReflectionInfo([request], None))


def _convert_to_v1(descriptor: FileDescriptor) -> bytes:
    file = FileDescriptorProto.FromString(descriptor.serialized_pb)
    file.name, file.package = file.name.replace("v1alpha", "v1"), _V1
    for message in file.message_type:
        for field in message.field:
            if field.HasField("type_name"):
                field.type_name = field.type_name.replace(_V1ALPHA, _V1)
    for method in file.service[0].method:
        method.input_type = method.input_type.replace(_V1ALPHA, _V1)
        method.output_type = method.output_type.replace(_V1ALPHA, _V1)
    return file.SerializeToString()
