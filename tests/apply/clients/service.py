"""A real server with a scripted engine, behind nginx with the example's configuration."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from unittest.mock import Mock, patch

from kagent_apply import Client, RunningServer, Settings, serve
from kagent_runtime.engine import ApprovalRequiredError, EchoEngine, Turn
from kagent_runtime.protocol.approvals import ToolCall
from tests.apply.agents.harness import agent, commit_agents
from tests.apply.server.a2a_agent import NAMESPACE, RULES, TOKENS, write_access_file
from tests.apply.server.a2a_calls import Caller
from tests.nginx import running_nginx
from tests.ports import free_port
from tests.support import REPOSITORY

EXAMPLE = REPOSITORY / "examples/client"
NGINX_EXAMPLE = (REPOSITORY / "examples/proxy/nginx.conf").read_text()
NEEDS_APPROVAL = "Delete web-1."


@dataclass
class Script:
    """Echoes a message. The message `hold`, and an approved tool call, last until `release` is set."""

    release: threading.Event = field(default_factory=threading.Event)
    tool_calls: int = 0

    async def run(self, turn: Turn) -> None:
        if turn.decisions and turn.decisions[0].approved:
            self.tool_calls += 1
            turn.write("Deleting web-1. ")
            await self._hold(turn)
        elif turn.decisions:
            turn.notify("nothing was deleted")
            turn.write("Denied.")
        elif turn.text == NEEDS_APPROVAL:
            raise ApprovalRequiredError([ToolCall("1", "delete_pod", {"name": "web-1"})])
        elif turn.text == "hold":
            await self._hold(turn)
        else:
            turn.write(turn.text)

    async def _hold(self, turn: Turn) -> None:
        while not self.release.is_set():
            await asyncio.sleep(0.05)
        turn.write("Done.")


@dataclass(frozen=True)
class Service:
    server: RunningServer
    client: Client
    script: Script

    def create(self, binding: str = "GRPC") -> Caller:
        """Create an instance that Ann owns, and return a caller that addresses it."""
        instance = self.client.create(NAMESPACE, harness="python-runtime", template="assistant")
        return Caller(self.server, binding, f"{NAMESPACE}/{instance.id}", bearer("ann"))


def bearer(user: str) -> dict[str, str]:
    return {"authorization": f"Bearer {TOKENS.get(user, user)}"}


def port_of(address: str) -> int:
    return int(address.rpartition(":")[2])


@contextmanager
def open_service(directory: Path, max_rpcs_per_caller: int | None = None) -> Iterator[Service]:
    commit_agents(directory, "https://model.example.com/v1", agent("assistant"))
    tokens = [{"subject": name, "token": token} for name, token in TOKENS.items()]
    settings = Settings(
        repo=str(directory / "repo"),
        state=directory / "state",
        listen="127.0.0.1:0",
        echo=True,
        drain=0,
        max_rpcs_per_caller=max_rpcs_per_caller,
        tokens=write_access_file(directory / "tokens.yaml", kind="TokenList", spec={"tokens": tokens}),
        policy=write_access_file(directory / "policy.yaml", kind="AccessPolicy", spec={"rules": RULES}),
    )
    (directory / "token").write_text(TOKENS["ann"])
    script = Script()
    with (
        patch.object(EchoEngine, "run", script.run),
        serve(settings) as server,
        Client(server.address, token_file=directory / "token") as client,
    ):
        yield Service(server, client, script)


@contextmanager
def behind_nginx(
    directory: Path, address: str, http_url: str, tls: Path | None = None, config: str = NGINX_EXAMPLE
) -> Iterator[RunningServer]:
    """Run nginx in front of a server, and yield a stand-in for the server that has nginx's addresses.

    `tls` is the directory of nginx's certificate. Without it, nginx serves plain text.
    """
    grpc_port, http_port = free_port(), free_port()
    ports = {8084: grpc_port, 8083: http_port, 9084: port_of(address), 9083: port_of(http_url)}
    for shipped, port in ports.items():
        config = config.replace(f":{shipped}", f":{port}")
    config = config.replace("0.0.0.0", "127.0.0.1").replace("/tmp/nginx-", f"{directory}/nginx-")
    config = config.replace("/etc/kagent-apply/tls", str(tls)) if tls else config.replace(" ssl ", " ")
    scheme = "https" if tls else "http"
    with running_nginx(directory, config, http_port):
        yield Mock(address=f"127.0.0.1:{grpc_port}", http_url=f"{scheme}://127.0.0.1:{http_port}")
