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
from tests.v0_manifests import CONFIG, MODEL, agent, write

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


@pytest.mark.parametrize(
    ("target", "names"), [("kagent/v0", []), ("kagent/v1", ["shop/clerk"]), ("ateapi/v1", ["clerk"])]
)
def test_run_refuses_a_kagent_0x_agent(tmp_path: Path, target: str, names: list[str]) -> None:
    write(tmp_path, {"kagent-render.yaml": CONFIG.replace("kagent/v1", target), "a.yaml": agent() + MODEL})
    command = [*_PROGRAM, "run", *names, "-m", "Hello"]
    refused = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=180)
    assert (refused.returncode, refused.stdout) == (1, ""), refused.stderr
    for expected in ("UnsupportedVersion", "a.yaml:2", "only its locks and its review"):
        assert expected in " ".join(refused.stderr.split())
