"""An instrumented gRPC server whose handlers are supplied by the test."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import Any

import grpc
from opentelemetry.trace import Tracer

from kagent_apply.server.telemetry.instrumentation import measure_rpc
from kagent_apply.server.telemetry.metrics import Metrics

SERVICE = "test.Echo"


@contextmanager
def serving(
    methods: Mapping[str, Callable[[Any, Any], bytes]], metrics: Metrics, tracer: Tracer
) -> Iterator[Any]:
    """Serve unary handlers by path, and yield a channel."""

    def handle(path: str, request: bytes, context: Any) -> bytes:
        with measure_rpc(metrics, tracer, path, "grpc", context.invocation_metadata()) as outcome:
            reply = methods[path](request, context)
            outcome.code = (context.code() or grpc.StatusCode.OK).name
            return reply

    server = grpc.server(ThreadPoolExecutor(4))
    for path in methods:
        _, service, name = path.split("/")
        handler = grpc.unary_unary_rpc_method_handler(partial(handle, path))
        server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(service, {name: handler})])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        with grpc.insecure_channel(f"127.0.0.1:{port}") as channel:
            yield channel
    finally:
        server.stop(0).wait()
