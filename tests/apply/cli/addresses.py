"""Choose an address for a server."""

from __future__ import annotations

from tests.ports import free_port


def free_address() -> str:
    return f"127.0.0.1:{free_port()}"
