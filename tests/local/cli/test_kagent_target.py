"""Test `run` and `serve` in a project whose agents are deployed by kagent's controller."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from kagent_local.conformance.model import scripted_model
from tests.git_repositories import commit_all, git
from tests.render.compiler.targets.shop import write_shop
from tests.running import run, tree
from tests.v0_manifests import MODEL, SERVER, agent, tool, write

pytestmark = pytest.mark.process

_PROGRAM = (sys.executable, "-m", "kagent_apply.cli.main")


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Commit the agents `clerk` and `other`. kagent-runtime cannot run the model of `other`."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    root = tmp_path / "project"
    root.mkdir()
    write_shop(
        root,
        {
            "runtime": {"workload": None},
            "child": {"modelConfig": {"name": "second"}},
            "second": {"apiKeySecret": None, "apiKeySecretKey": None, "tokenPassthrough": True},
        },
    )
    (root / "other.yaml").write_text(
        (root / "clerk.yaml").read_text().replace("clerk", "other").replace("root", "child")
    )
    git(root, "init", "--quiet")
    assert run("render", cwd=root).status == 0
    commit_all(root, "start")
    return root


@pytest.mark.long
def test_run_answers_if_kagent_runtime_supports_the_agent(project: Path) -> None:
    before = tree(project)
    with scripted_model() as model:
        clerk, other = (
            subprocess.run(
                [*_PROGRAM, "run", agent, "--base-url", model.url, "-m", "Hello"],
                cwd=project,
                capture_output=True,
                text=True,
                timeout=180,
            )
            for agent in ("clerk", "other")
        )
    assert (clerk.returncode, clerk.stdout) == (0, "You said: Hello\n"), clerk.stderr
    assert "CapabilityUnsupported" not in clerk.stderr
    assert other.returncode == 1
    assert "CapabilityUnsupported" in other.stderr
    assert tree(project) == before


def test_serve_explains_why_it_has_no_agents(project: Path) -> None:
    command = ["timeout", "120", *_PROGRAM, "serve", "--echo", "--listen", "127.0.0.1:0"]
    with subprocess.Popen(command, cwd=project, stderr=subprocess.PIPE, text=True) as server:
        assert server.stderr is not None
        explained = any("`kagent/v1`" in line for line in server.stderr)
        server.terminate()
        server.communicate()
    assert explained


def test_run_answers_as_a_kagent_0x_agent(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The chart's model is replaced, and what cannot run here is left out with a warning."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    tools = [tool("kagent-tool-server"), {"agent": {"name": "helper"}}, {"agent": {"name": "eraser"}}]
    helper = agent("helper") + agent(
        "eraser", tools=[tool(toolNames=["read", "erase"], requireApproval=["erase"])]
    )
    root = write(tmp_path / "old", {"a.yaml": agent(modelConfig=None, tools=tools) + helper + MODEL + SERVER})
    assert run("init", cwd=root).status == 0
    with scripted_model() as model:
        command = [*_PROGRAM, "run", "clerk", "--base-url", model.url, "-m", "Hello"]
        clerk = subprocess.run(command, cwd=root, capture_output=True, text=True, timeout=180)
    assert (clerk.returncode, clerk.stdout) == (0, "You said: Hello\n"), clerk.stderr
    assert [
        name for name in ("kagent-tool-server", "helper", "eraser") if f"`{name}`" not in clerk.stderr
    ] == ["helper"]
