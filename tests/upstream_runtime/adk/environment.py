"""Install ADK in a separate virtual environment and run scripts in it."""

from __future__ import annotations

import functools
import json
import os
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from tests.venvs import venv_install

HERE = Path(__file__).parent


@functools.cache
def adk_python() -> Path:
    """Return the environment's interpreter, installing it once per version of the lock file."""
    return venv_install(HERE, "google-adk and kagent-adk")


def bare_environment(home: Path, env: Mapping[str, str]) -> dict[str, str]:
    """Return `env` plus the minimum variables that a process needs."""
    return {"PATH": os.defpath, "HOME": str(home), "PYTHONWARNINGS": "ignore", **env}


def run_script(script: str, payload: object, home: Path) -> Any:
    """Run a script from this directory with JSON on stdin, and parse its JSON output."""
    done = subprocess.run(
        [adk_python(), HERE / script],
        input=json.dumps(payload),
        env=bare_environment(home, {}),
        cwd=home,
        capture_output=True,
        text=True,
        timeout=300,
    )
    if done.returncode:
        pytest.fail(f"{script}: {done.stderr[-4000:]}")
    return json.loads(done.stdout)
