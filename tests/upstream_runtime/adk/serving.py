"""Run the kagent-adk server and send it A2A 0.3 messages."""

from __future__ import annotations

import contextlib
import json
import subprocess
import time
import urllib.request
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest

from tests.ports import free_port
from tests.servers import Request, serving
from tests.upstream_runtime.adk.environment import adk_python, bare_environment

_START = "from kagent.adk.cli import run_cli; run_cli()"
_TIMEOUT_SECONDS = 600
CARD = {
    "name": "lead",
    "description": "",
    "url": "http://127.0.0.1",
    "version": "1",
    "capabilities": {"streaming": True},
    "defaultInputModes": ["text"],
    "defaultOutputModes": ["text"],
    "skills": [],
}
"""An A2A 0.3 agent card, because kagent-adk rejects the rendered one."""


@contextlib.contextmanager
def serving_kagent_adk(directory: Path, actor: Mapping[str, str]) -> Iterator[str]:
    """Start a server with the environment `actor` and yield its URL when it is ready."""
    (directory / "agent-card.json").write_text(json.dumps(CARD))
    config = json.loads(actor["KAGENT_CONFIG_JSON"])
    config["session_db_url"] = f"sqlite+aiosqlite:///{directory}/sessions.db"
    with serving(_fake_controller) as controller:
        port = str(free_port())
        env = {**actor, "KAGENT_CONFIG_JSON": json.dumps(config), "KAGENT_URL": controller.url}
        del env["KAGENT_AGENT_CARD_JSON"]
        with _run_server(directory, port, env) as process:
            url = f"http://127.0.0.1:{port}"
            _wait(process, url, directory)
            yield url


def _fake_controller(request: Request) -> None:
    """Act as a kagent controller that has no tasks and accepts every write."""
    status = 404 if request.command == "GET" else 200
    request.reply(b'{"error": false}', status, Content_Type="application/json")


@contextlib.contextmanager
def _run_server(directory: Path, port: str, env: Mapping[str, str]) -> Iterator[subprocess.Popen[bytes]]:
    arguments = ["static", "--host", "127.0.0.1", "--port", port, "--filepath", str(directory)]
    with (directory / "log").open("wb") as log:
        process = subprocess.Popen(
            [adk_python(), "-c", _START, *arguments],
            env=bare_environment(directory, env),
            cwd=directory,
            stdout=log,
            stderr=log,
        )
        try:
            yield process
        finally:
            process.terminate()
            process.wait(30)


def _wait(process: subprocess.Popen[bytes], url: str, directory: Path) -> None:
    end = time.monotonic() + _TIMEOUT_SECONDS
    while process.poll() is None and time.monotonic() < end:
        with contextlib.suppress(OSError), urllib.request.urlopen(f"{url}/health", timeout=5):
            return
        time.sleep(0.2)
    pytest.fail(f"kagent-adk did not start: {(directory / 'log').read_text()[-4000:]}")


def send_message(url: str, text: str) -> dict[str, Any]:
    with _post(url, text, "message/send") as reply:
        answer: dict[str, Any] = json.load(reply)
    return dict(answer["result"])


def stream_message(url: str, text: str) -> list[dict[str, Any]]:
    with _post(url, text, "message/stream") as reply:
        lines = [line.removeprefix(b"data: ") for line in reply if line.startswith(b"data: ")]
    return [dict(json.loads(line)["result"]) for line in lines]


def _post(url: str, text: str, method: str) -> Any:
    parts = [{"kind": "text", "text": text}]
    message = {"kind": "message", "role": "user", "messageId": text, "parts": parts}
    call = {"jsonrpc": "2.0", "id": "1", "method": method, "params": {"message": message}}
    request = urllib.request.Request(
        f"{url}/", json.dumps(call).encode(), {"Content-Type": "application/json"}
    )
    return urllib.request.urlopen(request, timeout=_TIMEOUT_SECONDS)
