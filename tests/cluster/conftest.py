from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.api_server import ApiServer
from tests.cluster.definitions import shipped_crds


@pytest.fixture(scope="package")
def servers() -> Iterator[dict[str, ApiServer]]:
    """Start one API server per served version, with the shipped CRDs installed."""
    with ApiServer() as older, ApiServer() as newer:
        for served, running in (("v1alpha2", older), ("v1alpha3", newer)):
            for definition in shipped_crds(served):
                running.define(definition)
        yield {"v1alpha1": newer, "v1alpha2": older, "v1alpha3": newer}


@pytest.fixture(scope="package")
def shared_server() -> Iterator[ApiServer]:
    with ApiServer() as running:
        yield running


@pytest.fixture
def server(shared_server: ApiServer) -> ApiServer:
    """Return an API server without any CRDs."""
    shared_server.delete_definitions()
    return shared_server
