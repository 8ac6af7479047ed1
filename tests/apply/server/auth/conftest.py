"""Fixtures for the tests of access control."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.apply.server.auth.company import Company, open_company


@pytest.fixture(scope="module")
def company(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Company]:
    """One server for a module. Each test sets the policy that it needs."""
    with open_company(tmp_path_factory.mktemp("company")) as running:
        yield running
