"""Test that a program which a hostile server keeps busy cannot keep us waiting, or fill our memory."""

from __future__ import annotations

import os

import pytest

from kagent_render.common.process import run_unattended

pytestmark = pytest.mark.process


@pytest.mark.parametrize(
    ("script", "timeout", "idle_timeout"),
    [
        pytest.param("sleep 20", 0.1, 60, id="too slow"),
        pytest.param("sleep 20", 60, 0.1, id="silent"),
        pytest.param("head -c 20000000 /dev/zero", 60, 60, id="too much output"),
        pytest.param("head -c 20000000 /dev/zero >&2", 60, 60, id="too many errors"),
    ],
)
def test_program_is_stopped(script: str, timeout: float, idle_timeout: float) -> None:
    with pytest.raises(TimeoutError):
        run_unattended(["sh", "-c", script], os.environ, timeout=timeout, idle_timeout=idle_timeout)
