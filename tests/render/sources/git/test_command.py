"""Test running `git` and sanitizing its error output."""

from __future__ import annotations

from pathlib import Path

import pytest

from kagent_render.sources.git.command import GitCommandError, GitRunner, sanitize_stderr
from tests.git_repositories import git

_REPLACED = "\N{REPLACEMENT CHARACTER}"


@pytest.mark.parametrize(
    ("stderr", "expected"),
    [
        (b"fatal: no\n", ["fatal: no"]),
        (b"remote: a\rremote: b\r\n\n", ["remote: a", "remote: b"]),
        (b"remote: \x1b[31mred\x07", [f"remote: {_REPLACED}[31mred{_REPLACED}"]),
        (b"unable to access 'https://u:p@example.com/r.git/'", ["unable to access 'https://example.com/r.git/'"]),
        (b"https://u:p@ss@example.com/", ["https://example.com/"]),
        (b"ssh://git@example.com/r", ["ssh://example.com/r"]),
        (b"a\tb", ["a       b"]),
        (b"\xff\xfe", [_REPLACED * 2]),
    ],
)  # fmt: skip
def test_sanitizes_stderr(stderr: bytes, expected: list[str]) -> None:
    assert list(sanitize_stderr(stderr)) == expected


def test_truncates_stderr() -> None:
    lines = sanitize_stderr(b"".join(b"%d %s\n" % (number, b"x" * 5000) for number in range(1000)))
    assert len(lines) == 12
    assert max(map(len, lines)) == 500
    assert lines[-1].startswith("999 ")


def test_ignores_repository_variables_from_hook(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    git(tmp_path, "init", "--quiet", "here")
    git(tmp_path, "init", "--quiet", "there")
    monkeypatch.setenv("GIT_DIR", str(tmp_path / "there" / ".git"))
    monkeypatch.setenv("GIT_WORK_TREE", str(tmp_path / "there"))
    found = GitRunner(tmp_path / "here").run("rev-parse", "--show-toplevel")
    assert found.text == str(tmp_path / "here")


def test_reports_missing_git(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(GitCommandError, match="not installed"):
        GitRunner(tmp_path).run("status")
