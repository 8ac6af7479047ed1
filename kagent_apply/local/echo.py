"""Serve all actors with the built-in echo agent, without starting processes."""

from __future__ import annotations

import os
import tempfile
import threading
from collections.abc import Callable, Iterable
from concurrent import futures
from pathlib import Path
from typing import Any, Final

import grpc
from a2a.types import a2a_pb2_grpc

from kagent_apply.local.control import LocalControl
from kagent_apply.local.database import ControlError
from kagent_apply.local.lifecycle import RunSpec
from kagent_apply.runtime.echo import EchoAgent, EchoService, TaskStore
from kagent_render.target.messages.ateapi_pb2 import ActorTemplate

_MAX_SOCKET_DIRECTORY_BYTES: Final = 90
"""Leaves room for the file name within the Unix socket path limit on Linux and macOS."""

_THREADS: Final = 8
_CARD_VARIABLE: Final = "KAGENT_AGENT_CARD_JSON"


class EchoRunner:
    """A `Runner` that serves every actor from one shared listener."""

    is_instant = True

    def __init__(self, listener: EchoListener) -> None:
        self._listener = listener

    def missing_commands(self, images: Iterable[str]) -> tuple[str, ...]:  # noqa: ARG002
        """Return no images, because the echo agent can replace any image."""
        return ()

    def rejection_reason(self, template: ActorTemplate) -> str:  # noqa: ARG002
        """Accept every template."""
        return ""

    def run(self, spec: RunSpec, deadline: float) -> str:  # noqa: ARG002
        """Succeed immediately, because there is no process to start."""
        return ""

    def stop(self, uid: str, deadline: float) -> None:
        """Do nothing, because there is no process to stop."""

    def is_running(self, uid: str) -> bool:  # noqa: ARG002
        """Return True, because echo actors cannot exit."""
        return True

    def forget(self, uid: str) -> None:
        """Do nothing, because this runner keeps no per-actor state."""

    def target(self, uid: str) -> str:  # noqa: ARG002
        """Return the address of the shared listener."""
        return self._listener.target()

    def watch(self, ended: Callable[[RunSpec, str], None]) -> None:
        """Ignore the callback, because echo actors cannot crash."""

    def close(self) -> None:
        """Stop the listener."""
        self._listener.close()


class EchoListener:
    """An A2A server on a private Unix socket that routes calls to actors by `:authority`.

    The socket is in the backend's directory, or in a temporary directory if that path is too long.
    """

    def __init__(self, control: LocalControl) -> None:
        self._control = control
        self._guard = threading.Lock()
        self._server: grpc.Server | None = None
        self._socket = Path()
        self._temporary: tempfile.TemporaryDirectory[str] | None = None

    def target(self) -> str:
        """Return the gRPC target, starting the server on first use."""
        with self._guard:
            if self._server is None:
                self._socket = self._socket_directory() / "a2a.sock"
                self._server = self._start_server(f"unix:{self._socket}")
            return f"unix:{self._socket}"

    def close(self) -> None:
        """Stop the server and remove its socket."""
        with self._guard:
            if self._server is not None:
                self._server.stop(None).wait()
                self._socket.unlink(missing_ok=True)
            if self._temporary is not None:
                self._temporary.cleanup()
            self._server = self._temporary = None

    def _socket_directory(self) -> Path:
        directory = self._control.directories.root.parent.absolute()
        if len(os.fsencode(directory)) <= _MAX_SOCKET_DIRECTORY_BYTES:
            return directory
        self._temporary = tempfile.TemporaryDirectory(prefix="kagent-echo-")
        return Path(self._temporary.name)

    def _start_server(self, target: str) -> grpc.Server:
        server = grpc.server(futures.ThreadPoolExecutor(_THREADS))
        a2a_pb2_grpc.add_A2AServiceServicer_to_server(  # type: ignore[no-untyped-call]
            EchoService(self._agent), _GenericHandlersOnly(server)
        )
        server.add_insecure_port(target)
        server.start()
        return server

    def _agent(self, context: grpc.ServicerContext) -> EchoAgent:
        try:
            actor, template = self._control.get_running_actor(_read_authority(context))
        except ControlError as error:
            context.abort(grpc.StatusCode[error.code], error.text)
            raise AssertionError from error
        data = self._control.directories.data(actor.metadata.uid)
        cards = [entry.value for entry in template.containers[0].env if entry.name == _CARD_VARIABLE]
        return EchoAgent(TaskStore(Path(data) / "tasks"), cards[0] if cards else "{}")


class _GenericHandlersOnly:
    """Forces generic handlers, because grpcio does not expose the authority for registered methods."""

    def __init__(self, server: grpc.Server) -> None:
        self.add_generic_rpc_handlers = server.add_generic_rpc_handlers

    def add_registered_method_handlers(self, service: str, handlers: object) -> None:
        """Skip the registration."""


def _read_authority(context: Any) -> str:
    """Return the call's `:authority`, for which grpcio has no public API."""
    host: bytes = context._rpc_event.call_details.host
    return host.decode(errors="replace")
