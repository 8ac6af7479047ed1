from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.api_server import ApiServer
from tests.cluster.definitions import shipped_crds


@pytest.fixture(scope="package")
def server_with_crds() -> Iterator[ApiServer]:
    """Start an API server that has the shipped CRDs installed."""
    with ApiServer() as running:
        for definition in shipped_crds():
            running.define(definition)
        yield running


@pytest.fixture(scope="package")
def shared_server() -> Iterator[ApiServer]:
    with ApiServer() as running:
        yield running


@pytest.fixture
def server(shared_server: ApiServer) -> ApiServer:
    """Return an API server without any CRDs."""
    shared_server.delete_definitions()
    return shared_server
