"""Apply objects to a real API server, and connect kubectl to it."""

import json
import subprocess
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.control_plane import ControlPlane
from tests.review.access.objects import (
    Json,
)

_SETTLE_SECONDS = 120


def collection(value: Json) -> str:
    namespace = value["metadata"].get("namespace")
    prefix = "/api/v1" if value["apiVersion"] == "v1" else f"/apis/{value['apiVersion']}"
    return f"{prefix}{f'/namespaces/{namespace}' if namespace else ''}/{value['kind'].lower()}s"


def post(cluster: ControlPlane, path: str, body: Json) -> Any:
    response = cluster.pool.request("POST", path, body=json.dumps(body))
    assert response.status == 201, response.data
    return response.json()


@contextmanager
def applied(cluster: ControlPlane, objects: list[Json]) -> Iterator[None]:
    try:
        for value in objects:
            post(cluster, collection(value), value)
        yield
    finally:
        for value in reversed(objects):
            cluster.pool.request("DELETE", f"{collection(value)}/{value['metadata']['name']}")


def eventually(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + _SETTLE_SECONDS
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


@contextmanager
def connect(*command: str | Path) -> Iterator[Callable[..., Any]]:
    """Start an MCP server on stdio, and yield a function that sends it a request."""

    def request(method: str, **params: Any) -> Any:
        assert process.stdout
        message = {"jsonrpc": "2.0", "id": uuid.uuid4().hex, "method": method, "params": params}
        print(json.dumps(message), file=process.stdin, flush=True)
        return next(reply for reply in map(json.loads, process.stdout) if reply.get("id") == message["id"])

    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            request(
                "initialize",
                protocolVersion="2025-06-18",
                capabilities={},
                clientInfo={"name": "test", "version": "1"},
            )
            yield request
        finally:
            process.kill()
