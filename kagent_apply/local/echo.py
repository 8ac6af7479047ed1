"""Serve all actors with the built-in echo agent, without starting processes."""

from __future__ import annotations

import asyncio
import os
import tempfile
import threading
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final
from weakref import WeakValueDictionary

import grpc

from kagent_apply.local.control import LocalControl
from kagent_apply.local.database import ControlError
from kagent_apply.local.lifecycle import RunSpec
from kagent_apply.loop import run_on_loop
from kagent_apply.runtime.engine import EchoEngine
from kagent_apply.runtime.protocol import ACTOR_HEADER
from kagent_apply.runtime.server import CARD_VARIABLE, abort, create_server, read_header
from kagent_apply.runtime.tasks import Actor
from kagent_render.target.messages.ateapi_v1_pb2 import ActorTemplate

_MAX_SOCKET_DIRECTORY_BYTES: Final = 90
"""Leaves room for the file name within the Unix socket path limit on Linux and macOS."""


class EchoRunner:
    """A `Runner` that starts no processes. One in-process server echoes the messages of all actors."""

    is_instant = True

    def __init__(self, listener: EchoListener) -> None:
        self._listener = listener

    def missing_commands(self, images: Iterable[str]) -> tuple[str, ...]:  # noqa: ARG002
        """Report that no image lacks a local command, because the built-in echo agent needs none."""
        return ()

    def rejection_reason(self, template: ActorTemplate) -> str:  # noqa: ARG002
        """Return an empty string, meaning no objection: the echo agent works with any ActorTemplate."""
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
        """Return the gRPC address of the echo server, which is the same for all actors."""
        return self._listener.target()

    def watch(self, ended: Callable[[RunSpec, str], None]) -> None:
        """Ignore the callback, because echo actors cannot crash."""

    def close(self) -> None:
        """Stop the echo server that all actors share."""
        self._listener.close()


class EchoListener:
    """An A2A server on a private Unix socket that runs the echo agent for every actor.

    A request header selects the actor. The socket is in the local backend's directory, or in a temporary
    directory if the path would exceed the length limit for Unix sockets.
    """

    def __init__(self, control: LocalControl) -> None:
        self._control = control
        self._guard = threading.Lock()
        self._server: grpc.aio.Server | None = None
        # An actor stays in memory only while a call or a running task refers to it.
        self._actors: WeakValueDictionary[str, Actor] = WeakValueDictionary()
        self._socket = Path()
        self._temporary: tempfile.TemporaryDirectory[str] | None = None

    def target(self) -> str:
        """Return the echo server's gRPC address, starting the server on first use."""
        with self._guard:
            if self._server is None:
                self._socket = self._socket_directory() / "a2a.sock"
                self._server = run_on_loop(self._start_server(f"unix:{self._socket}"))
            return f"unix:{self._socket}"

    def close(self) -> None:
        """Stop the server and remove its socket."""
        with self._guard:
            if self._server is not None:
                run_on_loop(self._server.stop(None))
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

    async def _start_server(self, target: str) -> grpc.aio.Server:
        server = create_server(self._resolve)
        server.add_insecure_port(target)
        await server.start()
        return server

    async def _resolve(self, context: grpc.aio.ServicerContext) -> Actor:
        atespace, _, name = read_header(context, ACTOR_HEADER).partition("/")
        try:
            actor, template = await asyncio.to_thread(self._control.get_running_actor, atespace, name)
        except ControlError as error:
            await abort(context, error.code, error.text)
        uid = actor.metadata.uid
        card = next(
            (entry.value for entry in template.containers[0].env if entry.name == CARD_VARIABLE), "{}"
        )
        return self._actors.setdefault(
            uid, Actor(EchoEngine(), Path(self._control.directories.data(uid)), card)
        )
