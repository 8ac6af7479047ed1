"""Provide each test with a fresh local backend."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from kagent_apply.local.driver import open_echo
from tests.apply.local.calls import Client


@pytest.fixture
def echo(tmp_path: Path) -> Iterator[Client]:
    control = open_echo(tmp_path / "control")
    yield Client(control)
    control.close()
