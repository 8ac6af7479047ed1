from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.apply.e2e.fork_server import ForkServer, run_fork_server


@pytest.fixture(scope="module")
def forker() -> Iterator[ForkServer]:
    with run_fork_server("tests.apply.recovery.program") as server:
        yield server
