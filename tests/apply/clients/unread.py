"""Make A2A requests, and read no more of their replies than the first bytes."""

from __future__ import annotations

import json
import socket
import ssl
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any

from google.protobuf.json_format import ParseDict
from google.protobuf.message_factory import GetMessageClass

from kagent_apply.server.a2a import A2A
from tests.apply.server.a2a_calls import Caller


def leave_unread(stack: ExitStack, caller: Caller, method: str, **params: Any) -> Callable[[], object]:
    """Send a request over gRPC or JSON-RPC, and return a function that waits for its reply to begin."""
    if caller.binding == "GRPC":
        request_type = GetMessageClass(A2A.methods_by_name[method].input_type)
        request = ParseDict({"tenant": caller.tenant, **params}, request_type())
        # Without probes, the client's flow control window stays small.
        channel = stack.enter_context(caller.open_channel(("grpc.http2.bdp_probe", 0)))
        start = channel.unary_stream(f"/{A2A.full_name}/{method}")
        call = start(request.SerializeToString(), 600, tuple(caller.headers.items()))
        stack.callback(call.cancel)
        return lambda: call.initial_metadata()

    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
    headers = {
        "host": "localhost",
        "content-type": "application/json",
        "content-length": len(body),
        **caller.headers,
    }
    head = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    port = int(caller.server.http_url.rpartition(":")[2])
    connection = stack.enter_context(socket.create_connection(("127.0.0.1", port), 600))
    if caller.ca_file:
        context = ssl.create_default_context(cafile=caller.ca_file)
        connection = stack.enter_context(context.wrap_socket(connection, server_hostname="127.0.0.1"))
    connection.sendall(f"POST /agents/{caller.tenant} HTTP/1.1\r\n{head}\r\n{body}".encode())
    return lambda: connection.recv(1)
