"""The suite starts a runtime about fifty times in these tests, and each start imports for seconds."""

from __future__ import annotations

import multiprocessing
from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.apply.conformance.forked_runtime import run_python

_CONTEXT = multiprocessing.get_context("forkserver")
_PRELOADED = [
    "pytest",  # multiprocessing imports the main program in each child
    "kagent_runtime.agent",
    "kagent_runtime.mcp",
    "kagent_runtime.process",
    "kagent_runtime.python.chat_completions",
    "kagent_runtime.python.requests",
    "kagent_runtime.sdk.claude",
    "kagent_runtime.sdk.codex",
    "openai.resources.chat.chat",
]


class ForkedPython:
    """A process with the methods of `Popen` that the suite uses."""

    def __init__(self, command: Sequence[str], environment: dict[str, str], log: Path) -> None:
        self._process = _CONTEXT.Process(target=run_python, args=(command, environment, log), daemon=True)
        self._process.start()
        self.pid = self._process.pid

    def poll(self) -> int | None:
        self.returncode = self._process.exitcode
        return self.returncode

    def wait(self, timeout: float) -> None:
        self._process.join(timeout)


@pytest.fixture
def forked_runtimes(monkeypatch: pytest.MonkeyPatch) -> None:
    """Fork each runtime from a process that has only imported its modules, as the local backend does."""
    _CONTEXT.set_forkserver_preload(_PRELOADED)
    monkeypatch.setattr("kagent_apply.conformance.process._spawn", ForkedPython)
