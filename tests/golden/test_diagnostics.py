"""Compare the messages for the golden repositories that contain errors with snapshots."""

from pathlib import Path

import pytest
from syrupy.assertion import SnapshotAssertion

from tests.golden.rendering import WITH_ERRORS, render_copy


@pytest.mark.parametrize("name", sorted(WITH_ERRORS))
def test_messages(name: str, tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    assert render_copy(name, tmp_path / name) == snapshot
