"""A history file that cannot be read is never taken for an empty conversation."""

from __future__ import annotations

from pathlib import Path

import pytest

from kagent_runtime.engine import TurnError
from kagent_runtime.models.history import History


@pytest.fixture
def saved(tmp_path: Path) -> Path:
    History.of("Never delete the database.").write(tmp_path / "main.json")
    return tmp_path / "main.json"


@pytest.mark.parametrize("word", ["messages", "summary", "paused", "parts", "content", "user-prompt"])
def test_renamed_key_or_kind_is_an_error(saved: Path, word: str) -> None:
    saved.write_text(saved.read_text().replace(f'"{word}"', '"other"'))
    with pytest.raises(TurnError) as raised:
        History.read(saved)
    assert raised.value.failure.reason == "STORAGE_FAILED"


@pytest.mark.parametrize("text", ["", "{}", "[]", "null", '{"messages": ['])
def test_damaged_file_is_an_error(saved: Path, text: str) -> None:
    saved.write_text(text)
    with pytest.raises(TurnError):
        History.read(saved)


def test_later_release_may_add_a_key(saved: Path) -> None:
    saved.write_text(saved.read_text().replace("{", '{"title": "Databases",', 1))
    assert len(History.read(saved).messages) == 1
