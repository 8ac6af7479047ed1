"""Test that creating and deleting instances leaks no memory, descriptors or files."""

from __future__ import annotations

from pathlib import Path

import pytest

from bench.instance_service import run_server
from bench.lifecycles import resource_usage, run_lifecycles

pytestmark = pytest.mark.process

CLIENTS = 8
WARMUP = 1000
MEASURED = 1500
LEAK = 4096
"""The memory growth per instance, in bytes, that counts as a leak."""


def test_no_leaks_after_many_lifecycles(tmp_path: Path) -> None:
    with run_server(tmp_path) as server:
        run_lifecycles(server.address, WARMUP, CLIENTS)
        before = resource_usage(server)
        run_lifecycles(server.address, MEASURED, CLIENTS)
        after = resource_usage(server)
    assert after.memory - before.memory < MEASURED * LEAK, (before, after)
    assert after.handles - before.handles < MEASURED / 50, (before, after)
    assert after.files - before.files < MEASURED / 50, (before, after)
