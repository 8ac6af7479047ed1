"""A server over fake dependencies, shared by the tests of a module."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.apply.server.parts import World
from tests.apply.server.serving import Client, serving


@pytest.fixture(scope="module")
def shared() -> Iterator[tuple[World, Client]]:
    world = World()
    with serving(world) as (_, client):
        yield world, client


@pytest.fixture
def world(shared: tuple[World, Client]) -> World:
    """Reset and return the server's fakes."""
    shared[0].reset()
    return shared[0]


@pytest.fixture
def client(shared: tuple[World, Client]) -> Client:
    return shared[1]
