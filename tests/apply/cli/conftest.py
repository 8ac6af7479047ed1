"""A server over fake dependencies, shared by the command tests of a module."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.apply.server.parts import World
from tests.apply.server.serving import serving


@pytest.fixture(scope="module")
def shared() -> Iterator[tuple[World, str]]:
    world = World()
    with serving(world) as (server, _):
        yield world, f"127.0.0.1:{server.port}"


@pytest.fixture
def world(shared: tuple[World, str], monkeypatch: pytest.MonkeyPatch) -> World:
    """Point commands at the shared server, and return its reset fakes."""
    monkeypatch.setenv("KAGENT_APPLY_SERVER", shared[1])
    shared[0].reset()
    return shared[0]
