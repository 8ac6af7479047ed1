"""Test one agent with three MCP servers that others wrote, against providers that enforce their rules."""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kagent_local.conformance.model import Call
from tests.control_plane import ControlPlane
from tests.npm import npm_install
from tests.polling import wait_until
from tests.ports import free_port
from tests.runtime.strict import APIS, Answer, Prompt, open_world
from tests.support import TESTS, long_cases, skip_or_fail
from tests.venvs import venv_install

pytestmark = pytest.mark.server

SOURCE = TESTS / "oracles/mcp-servers"


@contextlib.contextmanager
def listening(name: str, *command: str | Path) -> Iterator[dict[str, Any]]:
    """Run a server on the port `{port}` or `$PORT`, and yield an agent's binding for it."""
    port = free_port()
    arguments, env = (
        [str(argument).format(port=port) for argument in command],
        {**os.environ, "PORT": str(port)},
    )

    def is_listening() -> bool:
        assert process.poll() is None, f"the {name} server exited"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with subprocess.Popen(arguments, env=env, stdin=subprocess.DEVNULL, process_group=0) as process:
        try:
            wait_until(is_listening)
            yield {"name": name, "params": {"url": f"http://127.0.0.1:{port}/mcp"}}
        finally:
            os.killpg(process.pid, signal.SIGKILL)


@pytest.fixture(scope="module")
def servers() -> Iterator[list[dict[str, Any]]]:
    packages = npm_install(SOURCE, "the MCP servers") / "node_modules"
    kubernetes = next(packages.glob("kubernetes-mcp-server-*/bin/*"), None)
    if kubernetes is None:
        skip_or_fail("kubernetes-mcp-server is locked only for Linux on x86-64")
    assert kubernetes
    python = venv_install(SOURCE, "mcp-server-git")
    git = python, "-m", "mcp_proxy", "--port={port}", "--", python, "-m", "mcp_server_git"
    with (
        ControlPlane() as cluster,
        listening("git", *git) as first,
        listening("everything", packages / ".bin/mcp-server-everything", "streamableHttp") as second,
        listening(
            "cluster",
            kubernetes,
            "--port={port}",
            f"--kubeconfig={cluster.kubeconfig}",
        ) as third,
    ):
        yield [first, second, third]


@pytest.mark.parametrize("api", [APIS[0], *long_cases(APIS[1:])])
def test_agent_uses_three_real_servers(servers: list[dict[str, Any]], tmp_path: Path, api: str) -> None:
    subprocess.run(["git", "init", "--quiet", tmp_path / "repo"], check=True)
    (tmp_path / "repo/notes.txt").touch()
    where = {"apiVersion": "v1", "kind": "ConfigMap", "namespace": "default", "name": api}
    resource = f"{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {api}}}, data: {{color: teal}}}}"
    steps = [
        (Call("git_status", {"repo_path": str(tmp_path / "repo")}), "notes.txt"),
        (Call("get-structured-content", {"location": "Chicago"}), "humidity"),
        (Call("get-tiny-image"), "tool result, image/png"),
        (Call("get-sum", {"a": "one"}), "nvalid"),
        # These two results differ only if both calls use the same session.
        (Call("toggle-simulated-logging"), "Started"),
        (Call("toggle-simulated-logging"), "Stopped"),
        (Call("resources_get", where), "not found"),
        (Call("resources_create_or_update", {"resource": resource}), "teal"),
        (Call("resources_get", where), "teal"),
    ]

    def answer(prompt: Prompt) -> Answer:
        if prompt.is_probe:
            return "OK"
        if prompt.text.isdigit() and not prompt.results:
            return steps[int(prompt.text)][0]
        # In Chat Completions, a tool's image follows its result as a message from the user.
        return prompt.texts("result")[-1]

    with open_world() as world, world.run(tmp_path / "data", api, http_tools=servers) as actor:
        world.provider.script = answer
        for number, (_, expected) in enumerate(steps):
            outcome = actor.ask(str(number))
            assert (outcome.failure.reason, outcome.notices) == ("", [])
            assert expected in outcome.text


def test_session_outlives_the_runtime(servers: list[dict[str, Any]], tmp_path: Path) -> None:
    with open_world() as world:
        world.provider.script = lambda prompt: prompt.results or Call("toggle-simulated-logging")
        for expected in "Started", "Stopped", "Started":
            with world.run(tmp_path, http_tools=servers) as actor:
                assert expected in actor.reply()
