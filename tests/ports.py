"""Choose ports for test servers that must restart on the same address."""

from __future__ import annotations

import random
import socket

_PORTS = range(20_000, 32_000)
"""Below Linux's ephemeral range, so an outgoing connection cannot take the port during a restart."""


def free_port() -> int:
    """Return a free loopback port outside the ephemeral range."""
    while True:
        port = random.choice(_PORTS)
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
            return port
