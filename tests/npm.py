"""Install npm packages in the user's cache, once per version of their lock file."""

from __future__ import annotations

import fcntl
import hashlib
import os
import shutil
import subprocess
from pathlib import Path

from tests.support import BUILD_ENVIRONMENT, INSTALLED, REPOSITORY, skip_or_fail

_TIMEOUT_MINUTES = 10
_FILES = ("package.json", "package-lock.json")


def npm_install(source: Path, name: str) -> Path:
    """Install the packages locked in `source` and return the directory. `name` is used in errors."""
    lock = (source / "package-lock.json").read_bytes()
    target = INSTALLED / f"kagent-{source.name}-{hashlib.sha256(lock).hexdigest()[:16]}"
    INSTALLED.mkdir(parents=True, exist_ok=True)
    with open(target.with_suffix(".lock"), "w") as lock_file:
        fcntl.flock(lock_file, fcntl.LOCK_EX)
        if not target.exists():
            _install(source, target, name)
    return target


def _install(source: Path, target: Path, name: str) -> None:
    npm = shutil.which("npm")
    if npm is None:
        skip_or_fail(f"no `npm` on PATH to install {name}")
    partial = target.with_suffix(f".{os.getpid()}")
    partial.mkdir()
    for file in _FILES:
        shutil.copy(source / file, partial)
    done = subprocess.run(
        [str(npm), "ci", "--ignore-scripts", "--no-audit", "--no-fund"],
        cwd=partial,
        env=BUILD_ENVIRONMENT,
        capture_output=True,
        text=True,
        timeout=60 * _TIMEOUT_MINUTES,
        check=False,
    )
    if done.returncode:
        shutil.rmtree(partial)
        skip_or_fail(f"npm could not install {name}: {done.stderr[-2000:]}")
    partial.replace(target)


def kubernetes_mcp_server(release: str) -> Path:
    """Return the program kubernetes-mcp-server. `release` is `old`, or `new`, which has more tools."""
    directory = npm_install(REPOSITORY / "tests/oracles/kubernetes-mcp", "kubernetes-mcp-server")
    path = directory / "node_modules" / release / "bin/kubernetes-mcp-server-linux-amd64"
    if not path.exists():
        skip_or_fail("this build of kubernetes-mcp-server needs Linux on x86-64")
    path.chmod(0o755)
    return path
