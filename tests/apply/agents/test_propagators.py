"""OTEL_PROPAGATORS often names formats for other programs. OpenTelemetry refuses those that it lacks."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from kagent_local.conformance.mcp_server import serving_mcp
from kagent_local.conformance.model import Call, ModelRequest, Reply, scripted_model
from tests.apply.agents.harness import binding, commit_agents, template
from tests.render.tool_pins import create_project

pytestmark = pytest.mark.process

_EMBEDDED = """
from kagent_apply import Client, Settings, serve
from tests.apply.agents.harness import open_chat

settings = Settings(repo=PLACE + "/repo", secrets=PLACE + "/secrets.yaml", state=PLACE, listen="127.0.0.1:0")
with serve(settings) as server, open_chat(server.address, "lead") as chat:
    print(chat.ask("Go."))
"""


def run_python(*arguments: str) -> subprocess.CompletedProcess[str]:
    shell = os.environ | {"OTEL_PROPAGATORS": "tracecontext,baggage,b3"}
    return subprocess.run([sys.executable, *arguments], env=shell, capture_output=True, text=True)


def delegate(request: ModelRequest) -> Reply:
    if "helper" not in request.tools:
        return "Helped."
    return request.results or Call("helper", {"task": "Help."})


def test_program_that_embeds_the_server_can_call_a_dedicated_agent(tmp_path: Path) -> None:
    with scripted_model(delegate) as model:
        commit_agents(tmp_path, model.url, template("lead", binding("helper", "helper")), template("helper"))
        done = run_python("-c", _EMBEDDED.replace("PLACE", repr(str(tmp_path))))
    assert "Helped." in done.stdout, done.stderr


def test_command_can_call_an_mcp_server(tmp_path: Path) -> None:
    with serving_mcp(["get"]) as server:
        options = ["--path", str(create_project(tmp_path)), "--no-defaults", f"--mcp=cluster={server.url}"]
        done = run_python("-m", "kagent_apply.cli.main", "tools", "pin", *options)
    assert done.returncode == 0, done.stderr


def test_runtime_gets_as_far_as_reading_its_configuration() -> None:
    done = run_python("-m", "kagent_runtime")
    assert (done.returncode, "KAGENT_CONFIG_JSON" in done.stderr) == (2, True), done.stderr
