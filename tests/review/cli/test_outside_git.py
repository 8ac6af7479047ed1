"""Test what `diff` says in a directory that is not in a Git repository."""

from pathlib import Path

import pytest

from tests.running import run


@pytest.mark.parametrize("arguments", [[], ["--staged"], ["main", "HEAD"]], ids=" ".join)
def test_every_form_says_that_it_needs_a_repository(tmp_path: Path, arguments: list[str]) -> None:
    result = run("diff", *arguments, cwd=tmp_path)

    assert result.status == 2
    assert "run the command in a Git repository" in result.err
