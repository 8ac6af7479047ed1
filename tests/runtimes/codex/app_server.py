"""A minimal JSON-RPC client for `codex app-server`."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

from tests.runtimes.codex.launcher import start_codex


@dataclass(frozen=True)
class _Client:
    requests: IO[str]
    responses: IO[str]

    def call(self, number: int, method: str, **params: Any) -> Any:
        """Send a request and return its result, skipping notifications."""
        self.requests.write(json.dumps({"id": number, "method": method, "params": params}) + "\n")
        self.requests.flush()
        return self.wait_for(lambda message: message.get("id") == number)["result"]

    def wait_for(self, wanted: Callable[[Any], bool]) -> Any:
        return next(message for message in map(json.loads, self.responses) if wanted(message))


def take_turn(home: Path, prompt: str, env: Mapping[str, str]) -> Any:
    """Run one turn in a new thread and return the completed turn."""
    with start_codex(home, ("app-server", "--strict-config"), env, subprocess.PIPE) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        client = _Client(process.stdin, process.stdout)
        client.call(1, "initialize", clientInfo={"name": "runtime", "version": "1"})
        thread = client.call(2, "thread/start")["thread"]["id"]
        client.call(3, "turn/start", threadId=thread, input=[{"type": "text", "text": prompt}])
        return client.wait_for(lambda message: message.get("method") == "turn/completed")["params"]["turn"]
