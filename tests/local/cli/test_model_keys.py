"""On a laptop, a model's server receives exactly the credential that the lock gives it."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from tests.model_trees import SECRETS, generate_tree

pytestmark = pytest.mark.process


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.long) for seed in (1, 2, 3))])
@pytest.mark.parametrize("engine", ["python", "claude", "codex"])
def test_each_server_receives_only_its_own_key(tmp_path: Path, engine: str, seed: int) -> None:
    secrets = tmp_path / "keys.yaml"
    secrets.write_text(
        yaml.safe_dump({"kind": "Secret", "metadata": {"name": "keys"}, "stringData": SECRETS})
    )
    shell = os.environ | dict.fromkeys(["OPENAI_API_KEY", "ANTHROPIC_API_KEY"], "value-of-shell")
    command = [
        sys.executable,
        "-m",
        "kagent_apply.cli.main",
        "run",
        "lead",
        "--secrets",
        str(secrets),
        "-m",
        "Go.",
    ]
    with generate_tree(tmp_path, engine, seed, "http://localhost:{}".format) as tree:
        done = subprocess.run(command, cwd=tree.root, env=shell, input="", capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    tree.check_credentials()
