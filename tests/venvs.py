"""Install Python packages in a separate virtual environment, once per version of their lock file."""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.support import BUILD_ENVIRONMENT, INSTALLED, find_program, skip_or_fail


def venv_install(source: Path, name: str) -> Path:
    """Install the `requirements.lock` in `source` and return the interpreter. `name` is used in errors."""
    lock = source / "requirements.lock"
    # An environment links to its interpreter, which may belong to another checkout that was since deleted.
    digest = hashlib.sha256(lock.read_bytes() + os.fsencode(sys.executable)).hexdigest()[:16]
    target = INSTALLED / f"kagent-{source.name}-{digest}"
    if not target.exists():
        _install(lock, target, name)
    return target / "bin" / "python"


def _install(lock: Path, target: Path, name: str) -> None:
    """Build the environment and rename it into place, tolerating a concurrent install."""
    partial = target.with_name(f"{target.name}.{os.getpid()}")
    try:
        _uv(name, "venv", "--relocatable", "--python", sys.executable, str(partial))
        interpreter = str(partial / "bin" / "python")
        _uv(name, "pip", "install", "--python", interpreter, "--require-hashes", "--no-deps", "-r", str(lock))
        partial.rename(target)
    except OSError:
        if not target.exists():
            raise
    finally:
        shutil.rmtree(partial, ignore_errors=True)


def _uv(name: str, *arguments: str) -> None:
    command = [find_program("uv"), "--quiet", *arguments]
    done = subprocess.run(command, env=BUILD_ENVIRONMENT, capture_output=True, text=True)
    if done.returncode:
        skip_or_fail(f"{name} could not be installed: {done.stderr[-2000:]}")
