"""On a laptop, a model's server receives exactly the credential that the lock gives it."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from kagent_local.conformance.model import scripted_model
from tests.acceptance.project import HARNESS, KAGENT_API, Project
from tests.apply.agents.harness import agent, commit_agents
from tests.model_trees import SECRETS, generate_tree

pytestmark = pytest.mark.process


def chat(root: Path, *messages: str) -> None:
    """Send messages to the agent `lead`, with every Secret in a file and other keys in the shell."""
    secrets = root.parent / "keys.yaml"
    secrets.write_text(
        yaml.safe_dump({"kind": "Secret", "metadata": {"name": "keys"}, "stringData": SECRETS})
    )
    shell = os.environ | dict.fromkeys(["OPENAI_API_KEY", "ANTHROPIC_API_KEY"], "value-of-shell")
    command = [sys.executable, "-m", "kagent_apply.cli.main", "run", "lead", "--secrets", str(secrets)]
    lines = "".join(f"{message}\n" for message in messages)
    done = subprocess.run(command, cwd=root, env=shell, input=lines, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.long) for seed in (1, 2, 3))])
@pytest.mark.parametrize("engine", ["python", "claude", "codex"])
def test_each_server_receives_only_its_own_key(tmp_path: Path, engine: str, seed: int) -> None:
    with generate_tree(tmp_path, engine, seed, "http://localhost:{}".format) as tree:
        chat(tree.root, "Go.")
    tree.check_credentials()


@pytest.mark.parametrize("key", ["one", None])
def test_summarizer_receives_only_its_own_key(tmp_path: Path, key: str | None) -> None:
    with scripted_model(lambda _: "Done.") as main, scripted_model(lambda _: "A summary.") as summarizer:
        commit_agents(tmp_path, f"{main.origin}/v1", agent("lead"), env=[])
        project = Project(tmp_path / "source")
        project.edit("model", "spec.apiKeySecret", "keys")
        project.edit("model", "spec.apiKeySecretKey", "lead")
        spec = {"model": "m", "openAI": {"baseUrl": f"http://localhost:{summarizer.server_port}/v1"}}
        secret = {"apiKeySecret": "keys", "apiKeySecretKey": key} if key else {}
        project.add(KAGENT_API, "ModelConfig", "small", spec=spec | secret)
        compaction = {"compactionInterval": 1, "summarizer": {"modelConfigRef": {"name": "small"}}}
        project.edit(HARNESS, "spec.kagent.compaction", compaction)
        chat(project.root, "First.", "Second.", "Third.")
    assert set(re.findall(r"value-of-(\w+)", str(main.requests))) == {"lead"}
    assert summarizer.requests
    assert set(re.findall(r"value-of-(\w+)", str(summarizer.requests))) == ({key} if key else set())
