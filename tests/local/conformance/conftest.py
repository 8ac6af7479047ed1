"""The suite starts a runtime about fifty times in these tests, and each start imports for seconds."""

from __future__ import annotations

import pytest

from tests.apply.forked_python import ForkedPython


@pytest.fixture
def forked_runtimes(monkeypatch: pytest.MonkeyPatch) -> None:
    """Fork each runtime from a process that has only imported its modules, as the local backend does."""
    monkeypatch.setattr("kagent_local.conformance.process._spawn", ForkedPython)
