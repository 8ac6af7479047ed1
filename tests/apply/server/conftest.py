"""A server over fake dependencies, shared by the tests of a module."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.apply.server.fakes import Fakes
from tests.apply.server.serving import Client, serving


@pytest.fixture(scope="module")
def shared() -> Iterator[tuple[Fakes, Client]]:
    fakes = Fakes()
    with serving(fakes) as (_, client):
        yield fakes, client


@pytest.fixture
def fakes(shared: tuple[Fakes, Client]) -> Fakes:
    """Reset and return the server's fakes."""
    shared[0].reset()
    return shared[0]


@pytest.fixture
def client(shared: tuple[Fakes, Client]) -> Client:
    return shared[1]
