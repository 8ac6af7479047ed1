"""Install ADK in a separate virtual environment and run scripts in it."""

from __future__ import annotations

import functools
import hashlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from tests.support import find_program, skip_or_fail

HERE = Path(__file__).parent
LOCK = HERE / "requirements.lock"


@functools.cache
def adk_python() -> Path:
    """Return the environment's interpreter, installing it once per version of the lock file."""
    version = f"{sys.version_info.major}.{sys.version_info.minor}"
    digest = hashlib.sha256(LOCK.read_bytes()).hexdigest()[:16]
    target = Path(tempfile.gettempdir()) / f"kagent-adk-{version}-{digest}"
    if not target.exists():
        _install(target)
    return target / "bin" / "python"


def _install(target: Path) -> None:
    """Build the environment and rename it into place, tolerating a concurrent install."""
    partial = target.with_name(f"{target.name}.{os.getpid()}")
    try:
        _uv("venv", "--relocatable", "--python", sys.executable, str(partial))
        interpreter = str(partial / "bin" / "python")
        _uv("pip", "install", "--python", interpreter, "--require-hashes", "--no-deps", "-r", str(LOCK))
        partial.rename(target)
    except OSError:
        if not target.exists():
            raise
    finally:
        shutil.rmtree(partial, ignore_errors=True)


def _uv(*arguments: str) -> None:
    done = subprocess.run([find_program("uv"), "--quiet", *arguments], capture_output=True, text=True)
    if done.returncode:
        skip_or_fail(f"google-adk and kagent-adk could not be installed: {done.stderr[-2000:]}")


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
