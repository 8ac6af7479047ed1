"""Servers on a fake Substrate with four workers, whose agent has a scripted model."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest

from kagent_apply import Client, Settings, serve
from tests.apply.agents.assistant import Assistant, commit_assistant
from tests.apply.agents.harness import agent, manifest
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.workers import serve_router
from tests.apply.cli.real_server import get_probe
from tests.apply.e2e.actors import in_substrate, substrate
from tests.apply.e2e.conftest import token
from tests.apply.revisions.harness import NAMESPACE, Upstream
from tests.apply.server.a2a_calls import Caller, message
from tests.polling import wait_until
from tests.ports import free_port
from tests.running import run, tree
from tests.runtime.actors import NO_CA_BUNDLE


@dataclass
class Pool:
    directory: Path
    stack: ExitStack
    assistant: Assistant
    control: V1Control
    settings: dict[str, Any]
    servers: ExitStack
    replicas: list[Caller] = field(default_factory=list)
    metrics: str = field(default_factory=lambda: f"127.0.0.1:{free_port()}")

    def scrape(self, name: str) -> float:
        (value,) = re.findall(
            rf"^kagent_apply_{name} (.+)", get_probe(self.metrics, "/metrics")[1], re.MULTILINE
        )
        return float(value)

    def replica(self, **changes: Any) -> Caller:
        state = self.directory / f"state{len(self.replicas)}"
        server = self.servers.enter_context(serve(Settings(state=state, **self.settings | changes)))
        (self.directory / "token").write_text(token(0))
        with Client(
            server.address, token_file=self.directory / "token" if "tokens" in changes else None
        ) as client:
            wait_until(
                lambda: sum(bool(pair.serving) for pair in client.list_revisions().pairs),
                lambda seen: seen == 2,
            )
        self.replicas.append(Caller(server, "JSONRPC", f"{NAMESPACE}/assistant"))
        return self.replicas[-1]

    def deploy_new_revision(self, client: Client) -> None:
        """Change the agents' image, and wait until the server, which must poll often, serves the change."""
        source, old = self.directory / "source", {pair.serving for pair in client.list_revisions().pairs}
        for path in source.glob("agents/*.yaml"):
            path.write_text(re.sub("@sha256:[0-9a-f]{64}", "@sha256:" + "2" * 64, path.read_text()))
        assert run("render", "--offline", ".", cwd=source).status == 0
        Upstream(self.directory / "repo").commit(tree(source))
        wait_until(lambda: old.isdisjoint(pair.serving for pair in client.list_revisions().pairs))

    def stop_replicas(self) -> None:
        self.servers.close()

    def awake(self) -> set[str]:
        """Return the IDs of the conversations that have a worker."""
        actors = in_substrate(self.control)
        return {name.removeprefix("ai-") for name in actors if actors[name].state != "SUSPENDED"}


@contextmanager
def open_pool(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Pool]:
    """Four workers. The agent `elsewhere` selects another WorkerPool."""
    monkeypatch.delenv("SSL_CERT_FILE", raising=False)
    monkeypatch.setenv("SSL_CERT_DIR", NO_CA_BUNDLE["SSL_CERT_DIR"])
    elsewhere = agent("elsewhere")
    elsewhere["spec"]["harnessRef"]["name"] = "other"
    harness = manifest(
        "Harness",
        "other",
        kagent={},
        workload={"image": "example.com/kagent-runtime@sha256:" + "0" * 64},
        substrate={"workerPoolRef": {"name": "other"}, "snapshotPolicy": {"location": "s3://a/team"}},
    ) | {"apiVersion": elsewhere["apiVersion"]}
    with ExitStack() as stack:
        assistant, control = stack.enter_context(commit_assistant(tmp_path, harness, elsewhere)), V1Control()
        control.workers = 4
        settings = {
            "repo": str(tmp_path / "repo"),
            "listen": "127.0.0.1:0",
            "substrate": stack.enter_context(substrate(control)),
            "substrate_router": stack.enter_context(serve_router(control, tmp_path / "workers")),
            "substrate_plaintext": True,
        }
        yield Pool(tmp_path, stack, assistant, control, settings, stack.enter_context(ExitStack()))


def send(caller: Caller, text: str, context_id: str = "", state: str = "COMPLETED") -> str:
    """Send a message, and return its conversation's ID."""
    sent, configuration = message(text) | {"contextId": context_id}, {"returnImmediately": state == "WORKING"}
    task = caller.call("SendMessage", message=sent, configuration=configuration)["task"]
    assert task["status"]["state"] == f"TASK_STATE_{state}", task
    return str(task["contextId"])


def as_caller(caller: Caller, number: int) -> Caller:
    """Return a client of the same server with a token from `tokens_file`."""
    return replace(caller, headers={"authorization": f"Bearer {token(number)}"})
