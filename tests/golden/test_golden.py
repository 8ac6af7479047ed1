"""Compare the output of whole repositories with snapshots. `make golden` updates them."""

from __future__ import annotations

from pathlib import Path

import pytest
from syrupy.assertion import SnapshotAssertion

from tests.golden.rendering import (
    NAMES,
    render_copy,
)
from tests.running import tree


@pytest.mark.parametrize("name", NAMES)
def test_rendered_files(name: str, tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    render_copy(name, tmp_path / name)
    files = tree(tmp_path / name / "rendered")
    assert "\n".join(f"=== {path}\n{data.decode()}" for path, data in files.items()) == snapshot
