"""A server over fake dependencies, shared by the command tests of a module."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.apply.server.fakes import Fakes
from tests.apply.server.serving import serving


@pytest.fixture(scope="module")
def shared() -> Iterator[tuple[Fakes, str]]:
    fakes = Fakes()
    with serving(fakes) as (server, _):
        yield fakes, f"127.0.0.1:{server.port}"


@pytest.fixture
def fakes(shared: tuple[Fakes, str], monkeypatch: pytest.MonkeyPatch) -> Fakes:
    """Point commands at the shared server, and return its reset fakes."""
    monkeypatch.setenv("KAGENT_APPLY_SERVER", shared[1])
    shared[0].reset()
    return shared[0]
