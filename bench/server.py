"""Start the servers that the benchmarks call."""

from __future__ import annotations

import re
import subprocess
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench.installation import CURRENT, Installation
from bench.measure import user_environment
from bench.repository import Repository, commit_agents
from kagent_apply.settings.model import flag_name
from tests.apply.shipped import ShippedSettings

_READY = re.compile(rb"ready on (127\.0\.0\.1:\d+)")


@dataclass(frozen=True, slots=True)
class Server:
    """A running gRPC server."""

    address: str
    pid: int


@contextmanager
def run_server(
    directory: Path,
    shipped: ShippedSettings,
    store: str,
    *flags: str,
    installation: Installation = CURRENT,
    backend: Sequence[str] = ("--echo",),
) -> Iterator[Server]:
    """Serve `FIRST_AGENT`, by default with local echo actors. The state is kept in `directory/state`."""
    repository = Repository(directory, installation)
    if not repository.root.exists():
        commit_agents(repository, 1)
    known = [
        f"{flag_name(name)}={value}" for name, value in installation.select_known(shipped.values).items()
    ]
    command = [str(installation.kagent_apply), "serve", *known, f"--store={store}", *backend]
    command += [f"--repo={repository.root}", f"--state={directory / 'state'}", *flags]
    environment = user_environment()
    with subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, env=environment
    ) as server:
        try:
            yield Server(_read_address(server), server.pid)
        finally:
            server.terminate()
            server.wait()


def _read_address(server: subprocess.Popen[bytes]) -> str:
    """Read the address from the server's log, and discard the rest of the log."""
    assert server.stderr is not None
    seen = b""
    for line in server.stderr:
        seen += line
        if found := _READY.search(line):
            threading.Thread(target=server.stderr.read, daemon=True).start()
            return found[1].decode()
    raise RuntimeError(f"the server did not start: {seen.decode()}")


@contextmanager
def run_module(module: str, *arguments: str, installation: Installation = CURRENT) -> Iterator[Server]:
    """Run a module of `bench` that prints its address and serves until its stdin is closed."""
    with subprocess.Popen(
        [installation.python, "-m", module, *arguments],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        cwd=installation.source,
        env=user_environment(),
    ) as process:
        assert process.stdout is not None
        yield Server(process.stdout.readline().strip(), process.pid)
