"""The standard gRPC health and reflection services."""

from __future__ import annotations

import threading
from collections.abc import Callable, Sequence
from typing import Any, Final

import grpc
from google.protobuf import descriptor_pool
from google.protobuf.descriptor import FileDescriptor
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from grpc_health.v1 import health_pb2
from grpc_health.v1.health import HealthServicer
from grpc_reflection.v1alpha import reflection_pb2
from grpc_reflection.v1alpha.reflection import ReflectionServicer

HEALTH_SERVICE = "grpc.health.v1.Health"

_REFLECTION: Final = "ServerReflection"
_V1ALPHA: Final = "grpc.reflection.v1alpha"
_V1: Final = "grpc.reflection.v1"


class HealthService:
    """Reports SERVING while `probe` succeeds. The probe runs every `interval` seconds."""

    def __init__(self, services: Sequence[str], probe: Callable[[], bool], interval: float) -> None:
        self._servicer = HealthServicer()
        self._services = ("", HEALTH_SERVICE, *services)
        self._probe = probe
        self._interval = interval
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._watch, name="health", daemon=True)

    def start(self) -> None:
        """Set the initial status and start polling in the background."""
        self._update()
        self._thread.start()

    def drain(self) -> None:
        """Report NOT_SERVING permanently."""
        self._stopped.set()
        self._servicer.enter_graceful_shutdown()

    def handler(self) -> Any:
        """Return the gRPC handler. Health checks do not queue behind other RPCs."""
        check = grpc.unary_unary_rpc_method_handler(
            self._servicer.Check,
            request_deserializer=health_pb2.HealthCheckRequest.FromString,
            response_serializer=health_pb2.HealthCheckResponse.SerializeToString,
        )
        watch = grpc.unary_stream_rpc_method_handler(
            self._servicer.Watch,  # Non-blocking, so watchers do not occupy threads.
            request_deserializer=health_pb2.HealthCheckRequest.FromString,
            response_serializer=health_pb2.HealthCheckResponse.SerializeToString,
        )
        return grpc.method_handlers_generic_handler(HEALTH_SERVICE, {"Check": check, "Watch": watch})

    def _watch(self) -> None:
        while not self._stopped.wait(self._interval):
            self._update()

    def _update(self) -> None:
        serving = self._probe()
        statuses = health_pb2.HealthCheckResponse
        status = statuses.SERVING if serving else statuses.NOT_SERVING
        for service in self._services:
            self._servicer.set(service, status)


REFLECTION_SERVICES: Final = (f"{_V1}.{_REFLECTION}", f"{_V1ALPHA}.{_REFLECTION}")
"""The two versions of the reflection service, which differ only in their package name."""


class _Descriptors:
    """The default descriptor pool plus reflection v1, which grpcio-reflection does not ship."""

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


def reflection_handlers(services: Sequence[str]) -> list[Any]:
    """Return handlers for reflection v1 and v1alpha."""
    servicer = ReflectionServicer((*services, *REFLECTION_SERVICES), pool=_Descriptors())
    method = grpc.stream_stream_rpc_method_handler(
        servicer.ServerReflectionInfo,
        request_deserializer=reflection_pb2.ServerReflectionRequest.FromString,
        response_serializer=reflection_pb2.ServerReflectionResponse.SerializeToString,
    )
    return [
        grpc.method_handlers_generic_handler(name, {"ServerReflectionInfo": method})
        for name in REFLECTION_SERVICES
    ]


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
