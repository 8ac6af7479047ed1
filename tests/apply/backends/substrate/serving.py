"""Serve fake Control services over gRPC."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
from google.protobuf.message import DecodeError

from kagent_apply.backends.channels import PROBE_METHOD, StatusError
from tests.apply.backends.substrate.fake_control import CALLER, HANG, Caller, FakeControl


class Served(grpc.GenericRpcHandler):  # type: ignore[misc] # grpcio has no types
    """A gRPC handler for a fake Control service. Hanging calls block until `release` is set.

    `raw` overrides responses and `packed` compresses them. `peers` records client certificate names.
    """

    def __init__(self, control: FakeControl) -> None:
        self.control = control
        self.raw: dict[str, bytes] = {}
        self.packed = False
        self.peers: list[str] = []
        self.metadata: list[dict[str, str]] = []
        self.hanging = threading.Semaphore(0)
        self.release = threading.Event()

    def service(self, handler_call_details: Any) -> Any:
        path = handler_call_details.method
        if path == PROBE_METHOD:
            return None  # UNIMPLEMENTED
        return grpc.unary_unary_rpc_method_handler(
            lambda request, context: self._answer(path, request, context)
        )

    def _answer(self, path: str, request: bytes, context: Any) -> bytes:
        names = context.auth_context().get("x509_subject_alternative_name", [b""])
        self.peers.append(names[0].decode())
        metadata = dict(context.invocation_metadata())
        self.metadata.append(metadata)
        ended = threading.Event()
        context.add_callback(ended.set)
        CALLER.set(Caller(metadata, lambda seconds: not (seconds and ended.wait(seconds))))
        if self.packed:
            context.set_compression(grpc.Compression.Gzip)
        return self._reply(path, request, context)

    def _reply(self, path: str, request: bytes, context: Any) -> bytes:
        try:
            return self.raw.get(path.rpartition("/")[2], self.control.answer(path, request))
        except DecodeError:
            context.abort(grpc.StatusCode.INTERNAL, "grpc: error unmarshalling request")
        except StatusError as error:
            if error.code != HANG.code:
                context.abort(getattr(grpc.StatusCode, error.code), error.text)
        self.hanging.release()
        self.release.wait(300)
        return self._reply(path, request, context)


@contextlib.contextmanager
def serve(
    control: FakeControl, credentials: Any = None, port: int = 0, host: str = "127.0.0.1"
) -> Iterator[tuple[Served, int]]:
    """Serve on a port, by default a free one on the loopback address."""
    served = Served(control)
    with ThreadPoolExecutor(128) as threads:
        server = grpc.server(threads, handlers=[served])
        place = f"{host}:{port}"
        port = server.add_secure_port(place, credentials) if credentials else server.add_insecure_port(place)
        server.start()
        try:
            yield served, port
        finally:
            served.release.set()
            server.stop(None).wait()
