"""Test the log of refused clients."""

from __future__ import annotations

from collections import OrderedDict
from typing import Any

import pytest

from kagent_apply.server.auth import refusals
from tests.apply.server.auth.helpers import FakeClock


def test_each_cause_is_logged_once_a_minute(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(refusals._LOGGED, "_clock", clock := FakeClock())
    monkeypatch.setattr(refusals._LOGGED, "_logged", OrderedDict())
    for pause, cause, peer in (0, "one", "a"), (59, "one", "b"), (0, "two", "c"), (1, "one", "d"):
        clock.now += pause
        refusals.log_refusal(cause, peer, peer * 1000 if cause == "one" else "")
    logged: list[Any] = [record for record in caplog.records if record.name == "kagent_apply.auth"]
    assert [(record.cause, record.peer, vars(record).get("found")) for record in logged] == [
        ("one", "a", "a" * 200),
        ("two", "c", None),
        ("one", "d", "d" * 200),
    ]
