"""Run `kagent-apply serve` as a subprocess and inspect its log."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.apply.cli.calling import call
from tests.git_repositories import commit_all
from tests.polling import wait_until
from tests.running import Run
from tests.support import REPOSITORY

DEFAULT_FLAGS = ("--listen", "127.0.0.1:0", "--log-format", "json")
AGENT = ("-n", "agent-team", "agent-team/python-runtime/incident-coordinator")
TIMEOUT = 90.0
"""A timeout in seconds that is generous enough for a busy machine."""


@dataclass(frozen=True)
class ServerProcess:
    """A server process that logs to a file."""

    process: subprocess.Popen[bytes]
    log: Path
    client_flags: tuple[str, ...] = ()
    """The credentials that a client command needs."""

    @property
    def log_text(self) -> str:
        return self.log.read_text()

    def until(self, pattern: str, times: int = 1) -> str:
        """Wait until the log matches `pattern` the given number of times, and return that match."""

        def find_matches(log: str) -> list[str]:
            return [match.group() for match in re.finditer(pattern, log)]

        wait_until(
            lambda: self.log_text,
            lambda log: len(find_matches(log)) >= times or self.process.poll() is not None,
        )
        found = find_matches(self.log_text)
        assert len(found) >= times, self.log_text
        return found[times - 1]

    @property
    def address(self) -> str:
        """The server's address. Blocks until the server is ready."""
        return self.until(r"ready on [0-9.]+:[0-9]+").split()[-1]

    def call(self, *args: str) -> Run:
        """Run a client command against this server."""
        return call(*args, "--server", self.address, *self.client_flags)

    def reply(self, *args: str) -> Any:
        """Run a command that must succeed, and return its JSON output."""
        done = self.call(*args, "-o", "json")
        assert done.status == 0, done.err
        return json.loads(done.out)

    def pairs(self) -> dict[str, dict[str, Any]]:
        """Return the output of `revisions`, keyed by AgentTemplate name."""
        return {pair["agentTemplate"]: pair for pair in self.reply("revisions").get("agents", [])}

    def end(self, number: int) -> int:
        """Send a signal and return the exit code."""
        self.process.send_signal(number)
        return self.process.wait(TIMEOUT)


@contextmanager
def running(
    directory: Path,
    *args: str,
    env: Mapping[str, str] | None = None,
    wrapper: tuple[str, ...] = (),
) -> Iterator[ServerProcess]:
    """Run a server. Its state defaults to `directory/state`."""
    directory.mkdir(parents=True, exist_ok=True)
    log = directory / "stderr.log"
    state = () if "--state" in args else ("--state", str(directory / "state"))
    command = [
        *wrapper,
        sys.executable,
        "-m",
        "kagent_apply.cli.main",
        "serve",
        *DEFAULT_FLAGS,
        *state,
        *args,
    ]
    home = {"HOME": str(directory), "GIT_CONFIG_GLOBAL": str(directory / ".gitconfig")}
    given = {**os.environ, "PYTHONPATH": str(REPOSITORY), **home, **(env or {})}
    with (
        log.open("wb") as stderr,
        subprocess.Popen(command, stderr=stderr, cwd=directory, env=given) as process,
    ):
        try:
            yield ServerProcess(process, log)
        finally:
            process.kill()


def startup_error(*args: str) -> str:
    """Run `serve` with unusable settings and return the error output."""
    done = call("serve", *DEFAULT_FLAGS, *args)
    assert done.status == 2, done.err
    assert '"serving"' not in done.err, "a server that cannot start must not log that it is serving"
    return done.err[done.err.index("error: ") :]


def commit(directory: Path, example: Path | None = None) -> Path:
    """Commit a directory to `main`, after copying `example` into it if one is given."""
    if example is not None:
        shutil.copytree(example, directory, dirs_exist_ok=True)
    commit_all(directory)
    return directory


def get_probe(address: str, path: str) -> tuple[int, str]:
    """Return the status and body of an HTTP probe."""
    try:
        with urllib.request.urlopen(f"http://{address}{path}", timeout=TIMEOUT) as reply:
            return reply.status, reply.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
