"""Measure the local backend's memory after many conversations of one message."""

from __future__ import annotations

import re
import uuid
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import httpx

from bench.growth.results import Result, Size
from tests.apply.agents.assistant import commit_assistant
from tests.apply.cli.real_server import running

LIMIT = 1.2


def questions(directory: Path, _: Size) -> Iterator[Result]:
    """Compare a server and its agents after 100 conversations and after 10. Needs Linux."""
    memory = {}
    with (
        commit_assistant(directory),
        running(directory, "--repo=repo", "--secrets=secrets.yaml") as server,
        httpx.Client(trust_env=False, timeout=120) as http,
    ):
        url = server.until(r"http://\S+/agents/") + "agent-team/assistant/message:send"
        for count in range(1, 101):
            message = {"messageId": str(uuid.uuid4()), "role": "ROLE_USER", "parts": [{"text": "Hello"}]}
            task = http.post(url, json={"message": message}).raise_for_status().json()["task"]
            if task["status"]["state"] != "TASK_STATE_COMPLETED":
                raise RuntimeError(f"the task did not complete: {task}")
            if count in (10, 100):
                memory[count] = _tree_kib(server.process.pid)
    label = "local memory, 100 one-message conversations"
    yield Result(label, memory[100] / memory[10], LIMIT, f"after 10, {memory[10] >> 10} MiB")


def _tree_kib(pid: int) -> int:
    """Return the memory of a process and its descendants, counting the pages that they share once."""
    total = int(re.findall(r"^Pss: +(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text(), re.MULTILINE)[0])
    for path in Path(f"/proc/{pid}/task").glob("*/children"):
        with suppress(FileNotFoundError):  # The thread has exited.
            total += sum(map(_tree_kib, map(int, path.read_text().split())))
    return total
