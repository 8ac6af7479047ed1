"""Run the actors of a fake Substrate 1.0 on kagent-runtime, in this process."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import grpc

from kagent_apply.loop import run_on_loop
from kagent_runtime.process import load_engine
from kagent_runtime.protocol import ACTOR_HEADER
from kagent_runtime.server import create_server, read_header
from kagent_runtime.tasks import Actor
from tests.apply.backends.substrate.fake_v1 import RUNNING, V1Control


@contextmanager
def serve_router(control: V1Control, directory: Path, engine: str | None = None) -> Iterator[str]:
    """Yield the value for `--substrate-router`.

    As on Substrate, an actor keeps only its data directory when it is suspended, and starts with the
    environment of the template that it has then.
    """
    started: dict[tuple[str, int], Actor] = {}

    async def resolve(context: grpc.aio.ServicerContext) -> Actor:
        atespace, _, name = read_header(context, ACTOR_HEADER).partition("/")
        actor = control.actors[atespace, name]
        assert actor.status.state == RUNNING
        if (key := (name, len(actor.status.snapshots))) not in started:
            (container,) = control.templates[atespace, actor.actor_template.name].containers
            variables = {variable.name: variable.value for variable in container.env}
            started[key] = Actor(load_engine(engine, variables), directory / name)
        return started[key]

    async def start() -> tuple[grpc.aio.Server, int]:
        server = create_server(resolve)
        port = server.add_insecure_port("127.0.0.1:0")
        await server.start()
        return server, port

    server, port = run_on_loop(start())
    try:
        yield f"127.0.0.1:{port}"
    finally:
        run_on_loop(server.stop(None))
