"""Choose ports for test servers that cannot listen on port 0, or must restart on the same address."""

from __future__ import annotations

import itertools
import os
import random
import socket

_WORKER = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
_WORKERS = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
# `make test-integration` runs two halves at once, whose workers have the same numbers.
_HALF = int(os.environ.get("KAGENT_TEST_HALF", "0"))
_PORTS = range(30_000 + _HALF * _WORKERS + _WORKER, 32_768, 2 * _WORKERS)
"""This pytest worker's share of the ports between those of local actors and Linux's ephemeral range."""
_CANDIDATES = itertools.cycle(random.sample(_PORTS, len(_PORTS)))


def free_port() -> int:
    """Return a free loopback port that no other test will take before the caller listens on it."""
    while True:
        port = next(_CANDIDATES)
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
            return port
