"""Run one turn of Claude Code with an isolated home directory and environment."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.runtimes.claude.installation import claude_program

_JSON = "stream-json"
_STREAM = ("--print", "--input-format", _JSON, "--output-format", _JSON, "--verbose")
_SOURCES = ("--setting-sources", "user")
_POLICY = ("--managed-settings", json.dumps({"blockedMarketplaces": [{"source": "skills-dir"}]}))


@dataclass(frozen=True)
class Turn:
    """The exit code, JSON events and stderr of one turn."""

    status: int
    events: list[dict[str, Any]]
    err: str

    @property
    def init(self) -> dict[str, Any]:
        return next(event for event in self.events if event.get("subtype") == "init")

    @property
    def text(self) -> str:
        return str(next(event["result"] for event in self.events if event["type"] == "result"))

    @property
    def errors(self) -> list[str]:
        """All errors and warnings, except for the warning about an unrecognized model."""
        stderr = [line for line in self.err.splitlines() if "unrecognized_model" not in line]
        servers = self.init["mcp_servers"] if self.events else []
        unconnected = [f"{server}" for server in servers if server["status"] != "connected"]
        failed = [str(event) for event in self.events if event.get("is_error")]
        return [*filter(None, stderr), *unconnected, *failed]


def run_claude(
    config: Path,
    prompt: str,
    env: Mapping[str, str],
    seconds: float,
    tool_flags: tuple[str, ...] | None = None,
) -> Turn:
    """Run one turn with the files in `config`. `tool_flags` replaces `--tools Agent,Skill`."""
    directories = {name: config.parent / name for name in ("workspace", "user")}
    for directory in directories.values():
        directory.mkdir(exist_ok=True)
    home_env = {"HOME": str(directories["user"]), "CLAUDE_CONFIG_DIR": str(config)}
    files = ("--agents", str(config / "agents.json"), "--mcp-config", str(config / "mcp.json"))
    tools = ("--tools", "Agent,Skill") if tool_flags is None else tool_flags
    text = f" {prompt}" if prompt.startswith("/") else prompt  # escape slash commands
    message = {"type": "user", "message": {"role": "user", "content": text}}
    done = subprocess.run(
        [str(claude_program()), *_STREAM, *_SOURCES, *files, "--strict-mcp-config", *_POLICY, *tools],
        input=json.dumps(message),
        cwd=directories["workspace"],
        env={"PATH": "/usr/bin:/bin", **env, **home_env},
        capture_output=True,
        text=True,
        timeout=seconds,
        check=False,
    )
    events = [json.loads(line) for line in done.stdout.splitlines()]
    return Turn(done.returncode, events, done.stderr)
