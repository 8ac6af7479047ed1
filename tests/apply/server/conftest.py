"""A server over fake dependencies, shared by the tests of a module."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.apply.server.fakes import Fakes
from tests.apply.server.pool import Pool, open_pool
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


@pytest.fixture
def pool(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Pool]:
    with open_pool(tmp_path, monkeypatch) as opened:
        yield opened
