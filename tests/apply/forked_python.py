"""Run `python -m MODULE` in a fork of a process that has only imported kagent-runtime."""

from __future__ import annotations

import gc
import multiprocessing
import os
import runpy
import socket
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

_CONTEXT = multiprocessing.get_context("forkserver")
_PRELOADED = [
    "pytest",  # multiprocessing imports the main program in each child
    "kagent_runtime.agent.loop",
    "kagent_runtime.tools.mcp",
    "kagent_runtime.process",
    "kagent_runtime.models.python.chat_completions",
    "kagent_runtime.models.python.requests",
    "kagent_runtime.models.sdk.claude",
    "kagent_runtime.models.sdk.codex",
    "openai.resources.chat.chat",
]

Command = Sequence[str | socket.socket]
"""A command line. The child inherits a socket, and gets its descriptor as the argument."""


class ForkedPython:
    """A process in a new session, with the methods of `Popen` that kagent-apply uses."""

    def __init__(self, command: Command, environment: Mapping[str, str], log: Path | None = None) -> None:
        _CONTEXT.set_forkserver_preload(_PRELOADED)
        self._process = _CONTEXT.Process(target=_run_module, args=(command, environment, log), daemon=True)
        self._process.start()
        self.pid = self._process.pid

    def poll(self) -> int | None:
        self.returncode = self._process.exitcode
        return self.returncode

    def wait(self, timeout: float | None = None) -> None:
        self._process.join(timeout)


def _run_module(command: Command, environment: Mapping[str, str], log: Path | None) -> None:
    gc.freeze()  # A collection would visit, and so copy, all inherited objects.
    os.setsid()
    if log:
        with log.open("wb") as file:
            os.dup2(file.fileno(), 1)
            os.dup2(file.fileno(), 2)
    os.environ.clear()
    os.environ.update(environment)
    words = [word if isinstance(word, str) else str(word.detach()) for word in command]
    sys.argv = words[words.index("-m") + 1 :]
    runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
