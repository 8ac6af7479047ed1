from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.apply.controller.api_server import RestartableApiServer
from tests.cluster.definitions import upstream


@pytest.fixture(scope="package")
def server() -> Iterator[RestartableApiServer]:
    """Start an API server with the upstream CRDs."""
    with RestartableApiServer() as running:
        for name in ("ate.dev_actortemplates", "kagent.dev_harnesses", "kagent.dev_agenttemplates"):
            running.define(upstream(name))
        yield running


@pytest.fixture
def namespace(request: pytest.FixtureRequest) -> str:
    """Return a namespace that is unique to the test."""
    return f"n-{abs(hash(request.node.nodeid)) % 10**12}"
