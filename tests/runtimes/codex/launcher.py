"""Run Codex with an isolated home directory and environment."""

from __future__ import annotations

import contextlib
import json
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.runtimes.codex.installation import codex_program

_TIMEOUT_SECONDS = 60


@dataclass(frozen=True)
class Turn:
    """The exit code, JSON events and stderr of one turn."""

    status: int
    events: list[dict[str, Any]]
    err: str

    @property
    def text(self) -> str:
        messages = [item["text"] for item in self.items("agent_message")]
        return str(messages[-1]) if messages else ""

    @property
    def errors(self) -> list[str]:
        errors = [str(item["message"]) for item in self.items("error")]
        failed = [json.dumps(event) for event in self.events if event["type"] in ("error", "turn.failed")]
        stderr = [line for line in self.err.splitlines() if line.strip() and "from stdin" not in line]
        return [*errors, *failed, *stderr]

    def items(self, kind: str) -> list[dict[str, Any]]:
        items = [event["item"] for event in self.events if event["type"] == "item.completed"]
        return [item for item in items if item["type"] == kind]


def run_codex(home: Path, prompt: str, env: Mapping[str, str]) -> Turn:
    arguments = ("exec", "--json", "--strict-config", "--skip-git-repo-check", "--", prompt)
    with start_codex(home, arguments, env) as process:
        out, err = process.communicate(timeout=_TIMEOUT_SECONDS)
    return Turn(process.returncode, [json.loads(line) for line in out.splitlines()], err)


@contextlib.contextmanager
def start_codex(
    home: Path, arguments: Sequence[str], env: Mapping[str, str], stdin: int = subprocess.DEVNULL
) -> Iterator[subprocess.Popen[str]]:
    """Start the CLI with `home` as CODEX_HOME, and kill it on exit."""
    directories = {name: home.parent / name for name in ("workspace", "user", "temporary")}
    for directory in directories.values():
        directory.mkdir(exist_ok=True)
    # Override TMPDIR, because Codex warns if its home is inside the temporary directory.
    home_env = {
        "HOME": str(directories["user"]),
        "TMPDIR": str(directories["temporary"]),
        "CODEX_HOME": str(home),
    }
    process = subprocess.Popen(
        [codex_program(), *arguments],
        cwd=directories["workspace"],
        env={"PATH": "/usr/bin:/bin", **env, **home_env},
        stdin=stdin,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )
    with process:
        try:
            yield process
        finally:
            process.kill()
