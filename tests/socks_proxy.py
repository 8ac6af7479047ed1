"""Run microsocks, a real SOCKS5 proxy."""

from __future__ import annotations

import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.polling import wait_until
from tests.ports import free_port
from tests.support import find_program

PASSWORD = "gooseberry"


@dataclass(frozen=True, slots=True)
class SocksProxy:
    """A running proxy that requires a password."""

    port: int
    log: Path

    def url(self, scheme: str) -> str:
        return f"{scheme}://user:{PASSWORD}@127.0.0.1:{self.port}"

    def was_used(self) -> bool:
        """Return whether a client has connected to a server through the proxy."""
        return "connected to" in self.log.read_text()


@contextmanager
def socks_proxy(directory: Path) -> Iterator[SocksProxy]:
    """Run the proxy for the duration of the block, with its log in `directory`."""
    proxy = SocksProxy(free_port(), directory / "microsocks.log")
    command = [find_program("microsocks"), "-i127.0.0.1", f"-p{proxy.port}", "-uuser", f"-P{PASSWORD}"]

    def is_listening() -> bool:
        assert process.poll() is None, proxy.log.read_text()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", proxy.port)) == 0

    with proxy.log.open("wb") as log, subprocess.Popen(command, stderr=log) as process:
        try:
            wait_until(is_listening)
            yield proxy
        finally:
            process.kill()
