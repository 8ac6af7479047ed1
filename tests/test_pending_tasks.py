"""Test the plugin that fails a test which leaves an asyncio task pending."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support import REPOSITORY

_TESTS = """\
import asyncio

from kagent_apply.common.loop import run_on_loop
from tests import pending_tasks

pending_tasks._GRACE_SECONDS = 0.1
left = []

async def start():
    left.append(asyncio.create_task(asyncio.sleep(3600)))

def test_careless():
    run_on_loop(start())

def test_innocent():
    assert left[0].cancelling()
"""


@pytest.mark.process
def test_only_the_test_that_leaves_a_task_fails(tmp_path: Path) -> None:
    (tmp_path / "test_sample.py").write_text(_TESTS)
    command = [sys.executable, "-m", "pytest", "-p", "tests.pending_tasks", "-rE", str(tmp_path)]
    done = subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True)
    assert "test_sample.py::test_careless" in done.stdout
    assert "2 passed, 1 error" in done.stdout
