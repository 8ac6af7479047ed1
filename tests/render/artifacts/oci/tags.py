"""Script the answers of a registry about a tag."""

from __future__ import annotations

from typing import Any

from tests.render.artifacts.oci.documents import (
    Json,
    Library,
)
from tests.servers import Answer, Request


def tagged(library: Library, **tags: Json) -> Answer:
    """Return a registry handler that also serves the given tags."""

    def answer(request: Request) -> None:
        name = request.path.rpartition("/")[2]
        if name in tags:
            request.path = request.path.replace(name, tags[name]["digest"])
        library.answer(request)

    return answer


def replying(status: int, body: bytes = b"secret-of-the-server", **headers: Any) -> Answer:
    return lambda request: request.reply(body, status, **headers)
