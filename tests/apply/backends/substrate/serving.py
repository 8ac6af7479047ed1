"""Serve fake Control services over gRPC, and interrupt their connections."""

from __future__ import annotations

import contextlib
import socket
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
from google.protobuf.message import DecodeError

from kagent_apply.backends.channels import StatusError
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
    with ThreadPoolExecutor(8) as threads:
        server = grpc.server(threads, handlers=[served])
        place = f"{host}:{port}"
        port = server.add_secure_port(place, credentials) if credentials else server.add_insecure_port(place)
        server.start()
        try:
            yield served, port
        finally:
            served.release.set()
            server.stop(None).wait()


class Wire:
    """A TCP proxy whose connections can be cut."""

    def __init__(self, target: int) -> None:
        self._target = target
        self._ends: list[socket.socket] = []
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]
        self.opened = 0
        self._open = 0
        self._changed = threading.Condition()
        threading.Thread(target=self._accept, daemon=True).start()

    def cut(self) -> None:
        """Close all current connections while still accepting new ones."""
        ends, self._ends = self._ends, []
        for end in ends:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
            end.close()

    def wait_for_open(self, connections: int, seconds: float) -> bool:
        """Wait until exactly this many connections are open."""
        with self._changed:
            return self._changed.wait_for(lambda: self._open == connections, seconds)

    def close(self) -> None:
        self._listener.close()
        self.cut()

    def _accept(self) -> None:
        while True:
            try:
                near, _ = self._listener.accept()
                far = socket.create_connection(("127.0.0.1", self._target))
            except OSError:
                return
            self.opened += 1
            self._count(1)
            self._ends += [near, far]
            threading.Thread(target=self._from_client, args=(near, far), daemon=True).start()
            threading.Thread(target=_forward, args=(far, near), daemon=True).start()

    def _from_client(self, near: socket.socket, far: socket.socket) -> None:
        _forward(near, far)
        self._count(-1)

    def _count(self, more: int) -> None:
        with self._changed:
            self._open += more
            self._changed.notify_all()


def _forward(one: socket.socket, other: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while content := one.recv(65536):
            other.sendall(content)
        other.shutdown(socket.SHUT_WR)


@contextlib.contextmanager
def wire(target: int) -> Iterator[Wire]:
    created = Wire(target)
    try:
        yield created
    finally:
        created.close()
