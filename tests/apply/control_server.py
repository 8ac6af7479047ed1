"""Expose the local backend over gRPC, so that tests can use it as a remote Substrate."""

from __future__ import annotations

from concurrent import futures
from typing import TYPE_CHECKING, Any, Final

import grpc
from google.protobuf.message_factory import GetMessageClass

from kagent_apply.local.database import ControlError
from kagent_apply.settings.loopback import is_loopback_address
from kagent_render.target.messages import SERVICE, ateapi_v1_pb2

if TYPE_CHECKING:
    from collections.abc import Callable

    from google.protobuf.descriptor import MethodDescriptor
    from google.protobuf.message import Message

    from kagent_apply.local.control import LocalControl


DEFAULT_TIMEOUT: Final = 60.0
"""Timeout in seconds for calls without a deadline."""

_MAX_TIMEOUT_SECONDS: Final = 86_400.0
_THREADS: Final = 16


def serve_control(control: LocalControl, address: str) -> tuple[grpc.Server, int]:
    """Start an unauthenticated server on a loopback `HOST:PORT`. Return the server and its port."""
    if not is_loopback_address(address):
        raise ControlError("INVALID_ARGUMENT", "the test server requires a loopback address")
    server = grpc.server(futures.ThreadPoolExecutor(_THREADS), options=[("grpc.so_reuseport", 0)])
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler(SERVICE, _handlers(control)),))
    try:
        port = server.add_insecure_port(address)
    except RuntimeError as error:
        raise ControlError("UNAVAILABLE", f"cannot listen on `{address}`") from error
    server.start()
    return server, port


def _handlers(control: LocalControl) -> dict[str, grpc.RpcMethodHandler[Any, Any]]:
    service = ateapi_v1_pb2.DESCRIPTOR.services_by_name["Control"]
    return {method.name: _handler(control, method) for method in service.methods}


def _handler(control: LocalControl, method: MethodDescriptor) -> grpc.RpcMethodHandler[Any, Any]:
    request, reply = GetMessageClass(method.input_type), GetMessageClass(method.output_type)
    return grpc.unary_unary_rpc_method_handler(
        _make_callback(control, method.name, reply),
        request_deserializer=request.FromString,
        response_serializer=reply.SerializeToString,
    )


def _timeout(left: float | None) -> float:
    """Return the call's timeout. grpcio reports a missing deadline as a very large value."""
    return DEFAULT_TIMEOUT if left is None or left > _MAX_TIMEOUT_SECONDS else left


def _make_callback(
    control: LocalControl, method: str, reply: type[Message]
) -> Callable[[Message, grpc.ServicerContext], Message]:
    def answer(request: Message, context: grpc.ServicerContext) -> Message:
        try:
            return control.call(method, request, reply, _timeout(context.time_remaining()))
        except ControlError as error:
            context.abort(grpc.StatusCode[error.code], error.text)
            raise AssertionError from error

    return answer
