"""Test the default state directory and store URL."""

from __future__ import annotations

from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from kagent_apply.cli.options import Duration
from kagent_apply.settings.model import Settings, state_directory, store_url


def find_state(cwd: str = "/src/team", env: dict[str, str] | None = None, **settings: Any) -> Path:
    with patch.dict("os.environ", {"HOME": "/home/ann", **(env or {})}, clear=True):
        return state_directory(Settings(**settings), Path(cwd))


@pytest.mark.parametrize(
    ("env", "base"),
    [
        ({}, "/home/ann/.local/state"),
        ({"XDG_STATE_HOME": "/state"}, "/state"),
        ({"XDG_STATE_HOME": "relative"}, "/home/ann/.local/state"),  # XDG requires an absolute path.
    ],
)
def test_state_is_under_xdg_state_home(env: dict[str, str], base: str) -> None:
    found = find_state(env=env)
    assert found.parent == Path(base) / "kagent-apply"
    assert found.name.startswith("team-")


def test_state_does_not_depend_on_working_directory() -> None:
    assert find_state("/src/team") == find_state("/src", repo="team") == find_state("/", repo="/src/team")


def test_subdirectories_share_state(tmp_path: Path) -> None:
    (tmp_path / "team" / "agents").mkdir(parents=True)
    apart = find_state(str(tmp_path / "team" / "agents"))
    (tmp_path / "team" / ".git").write_text("gitdir: elsewhere\n")  # A linked worktree.
    assert find_state(str(tmp_path / "team" / "agents")) == find_state(str(tmp_path), repo="team") != apart


def test_bare_repositories_have_separate_state(tmp_path: Path) -> None:
    (tmp_path / ".git").mkdir()
    for name in ("a", "b"):
        (tmp_path / name / "objects").mkdir(parents=True)
        (tmp_path / name / "HEAD").touch()
    assert len({find_state(str(tmp_path)), *(find_state(str(tmp_path), repo=name) for name in "ab")}) == 3


def test_state_differs_by_repository_and_ref() -> None:
    found = [
        find_state(),
        find_state("/other/team"),
        find_state(ref="main"),
        find_state(repo="https://example.com/team"),
    ]
    assert len(set(found)) == len(found)


@pytest.mark.parametrize("repo", ["https://u:p@example.com/../..", "/", "..", "https://x/a b\n"])
def test_directory_name_is_sanitized(repo: str) -> None:
    found = find_state(repo=repo)
    assert found.parent == Path("/home/ann/.local/state/kagent-apply")
    assert set(found.name) <= set("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-")


def test_explicit_state_directory() -> None:
    assert find_state(state="x") == Path("/src/team/x")


@pytest.mark.parametrize(
    ("store", "expected"), [("", "sqlite:////s/store.sqlite"), ("postgresql://h/d", "postgresql://h/d")]
)
def test_store_defaults_to_sqlite_in_state_directory(store: str, expected: str) -> None:
    assert store_url(Settings(store=store), Path("/s")) == expected


@pytest.mark.parametrize(
    ("text", "seconds"), [("90", 90), ("1.5", 1.5), ("1500ms", 1.5), ("1m30s", 90), ("0.1h", 360)]
)
def test_every_duration_accepts_units(text: str, seconds: float) -> None:
    names = {name for name, field in Settings.model_fields.items() if "float" in str(field.annotation)}
    for name in names - {"rate_limit"}:
        assert getattr(Settings.model_validate({name: text}), name) == seconds
    assert Duration(1, 600).convert(text, None, None) == seconds
