"""Find or build the external programs and files that tests need."""

from __future__ import annotations

import functools
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from pathlib import Path

import pytest

from scripts import upstream_crds

TESTS = Path(__file__).parent
REPOSITORY = TESTS.parent
INSTALLED = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "kagent-gitops-tests"
"""Where programs are kept between runs, as in `oracles/build.sh`. Read before the tests move the cache.

In the shared temporary directory, another user could leave a program for the tests to run.
"""

BUILD_ENVIRONMENT = dict(os.environ)
"""The environment before the tests change it, so that installers use the user's proxy and caches."""

PROXY_SETTINGS = {name: value for name, value in os.environ.items() if name.lower().endswith("_proxy")}
"""The user's proxy, for a program under test that installs packages itself."""

LINUX_ONLY = pytest.mark.skipif(
    sys.platform != "linux", reason="needs /dev/full or file names that are not UTF-8"
)


def repeats(short: int, *, long: int) -> int:
    """Return how many kills, faults or generated examples to try. `make test-long` tries more."""
    return long if os.environ.get("KAGENT_TEST_LONG") else short


def long_cases(values: Iterable[object]) -> list[object]:
    """Return parameters for a test that only `make test-long` tries."""
    return [pytest.param(value, marks=pytest.mark.long) for value in values]


def skip_or_fail(reason: str) -> None:
    """Skip the test because a dependency is missing. In CI, fail instead."""
    if os.environ.get("CI"):
        pytest.fail(f"needed in CI: {reason}")
    pytest.skip(reason)


def find_program(name: str) -> str:
    """Find a program in the virtual environment or on PATH."""
    local = Path(sys.executable).parent / name
    found = str(local) if local.exists() else shutil.which(name)
    if found is None:
        skip_or_fail(f"`{name}` is not installed")
    return str(found)


def require_checkout() -> None:
    """Skip the test if the project was unpacked from a source archive."""
    if not (REPOSITORY / ".git").exists():
        pytest.skip("needs a Git checkout of this project, and not a source archive")


def upstream_crd(name: str) -> Path:
    """Return the path of a CRD that `make upstream-crds` downloads."""
    path = upstream_crds.DIRECTORY / name
    if not path.exists():
        skip_or_fail(f"{path} is missing; run `make upstream-crds`")
    return path


def find_go() -> str:
    """Return the path of the `go` command."""
    found = shutil.which("go")
    if found is None:
        skip_or_fail("no Go toolchain on PATH")
    return str(found)


@functools.cache
def go_module(module: str, version: str) -> Path:
    """Download a Go module and return its directory."""
    with tempfile.TemporaryDirectory() as directory:
        result = subprocess.run(
            [find_go(), "mod", "download", "-json", f"{module}@{version}"],
            cwd=directory,
            env=BUILD_ENVIRONMENT,
            capture_output=True,
            text=True,
        )
    if result.returncode:
        skip_or_fail(f"cannot download {module} {version}: {result.stdout[-2000:]}")
    return Path(json.loads(result.stdout)["Dir"])


@functools.cache
def go_oracle_module(oracle: str, module: str) -> Path:
    """Return the directory of a Go dependency of `tests/oracles/<oracle>`."""
    source = TESTS / "oracles" / oracle
    for arguments in (("mod", "download", module), ("list", "-m", "-f", "{{.Dir}}", module)):
        result = subprocess.run(
            [find_go(), *arguments], cwd=source, env=BUILD_ENVIRONMENT, capture_output=True, text=True
        )
        if result.returncode:
            skip_or_fail(f"the Go toolchain could not get {module}: {result.stderr[-2000:]}")
    return Path(result.stdout.strip())


@functools.cache
def go_program(name: str) -> Path:
    """Build `tests/oracles/<name>` and cache the binary by the digest of its sources."""
    find_go()
    command = [TESTS / "oracles/build.sh", TESTS / "oracles" / name]
    result = subprocess.run(command, capture_output=True, text=True, env=BUILD_ENVIRONMENT)
    if result.returncode:
        skip_or_fail(f"the Go toolchain could not build {name}: {result.stderr[-2000:]}")
    return Path(result.stdout.strip())


def memory_directory() -> str | None:
    """Return a directory in memory that has 8 GiB free and allows programs to run, or None."""
    try:
        stats = os.statvfs("/dev/shm")
    except OSError:
        return None
    usable = stats.f_bavail * stats.f_frsize >= 8 << 30 and not stats.f_flag & getattr(os, "ST_NOEXEC", 0)
    return "/dev/shm" if usable else None
