"""Compare the messages for the golden repositories that contain errors with snapshots."""

from pathlib import Path

import pytest
from syrupy.assertion import SnapshotAssertion

from tests.golden.rendering import CASES, WITH_ERRORS, render_copy


@pytest.mark.parametrize(("name", "target"), [case for case in CASES if case[0] in WITH_ERRORS[case[1]]])
def test_messages(name: str, target: str, tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    assert render_copy(name, target, tmp_path / name) == snapshot
