from __future__ import annotations

from pathlib import Path

import pytest

from kagent_render.git.command import GitRunner
from kagent_render.gitops.merge import FileVersions, format_conflict


@pytest.mark.parametrize(
    ("base", "ours", "theirs"),
    [
        (b"a\nb\nc\n", b"a\nx\nc\n", b"a\ny\nc\n"),
        (
            b"a\nb\nc\nd\ne\nf\ng\n",
            b"x\nb\nc\nd\ne\nf\ng\n",
            b"a\nb\nc\nd\ne\nf\ny\n",
        ),  # would merge cleanly as text
        (b"", b"x\n", b"y\n"),
        (b"", b"", b"y"),
        (b"a", b"x", b"y"),
        (b"a\0", b"x\0", b"y\0"),  # Git treats these as binary
    ],
)
def test_conflict_markers_label_both_sides(tmp_path: Path, base: bytes, ours: bytes, theirs: bytes) -> None:
    sides = FileVersions(base, ours, theirs)
    text = format_conflict(GitRunner(tmp_path), sides, "ours t/r/lead", "theirs t/r/lead")
    lines = text.splitlines()
    for marker in (b"<<<<<<< ours t/r/lead", b"=======", b">>>>>>> theirs t/r/lead"):
        assert lines.count(marker) >= 1
    assert lines.index(b"<<<<<<< ours t/r/lead") < lines.index(b"=======")


def test_conflict_labels_are_escaped_and_truncated(tmp_path: Path) -> None:
    text = format_conflict(
        GitRunner(tmp_path), FileVersions(b"a\n", b"x\n", b"y\n"), "o\n=======\n\x1b", "t" * 500
    )
    assert text.splitlines().count(b"=======") == 1
    assert b"\x1b" not in text
    assert max(map(len, text.splitlines())) < 200
