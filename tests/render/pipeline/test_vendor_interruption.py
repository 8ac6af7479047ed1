"""Test that crashes and concurrent runs never leave an index entry without its content."""

from __future__ import annotations

import itertools
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from kagent_render.artifacts.store import is_intact, open_store
from kagent_render.pipeline import disk
from kagent_render.pipeline import vendor as vendor_write
from kagent_render.sources.files.readers import WorkTree
from tests.properties.crashes import CrashError, CrashingOutput
from tests.render.skills import STORE, serve, skill, write_root
from tests.running import run, tree
from tests.support import REPOSITORY

pytestmark = pytest.mark.process

SERVED = {name: skill(name) for name in ("triage", "review", "report")}


@pytest.fixture(autouse=True)
def empty_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    serve(monkeypatch, SERVED)


def create_outdated_store(directory: Path) -> Path:
    """Vendor a root, then add one skill and remove another."""
    write_root(directory, helper=["triage"], critic=["review"])
    assert run("vendor", cwd=directory).status == 0
    return write_root(directory, helper=["triage", "report"], critic=[])


def assert_every_entry_has_its_content(root: Path) -> None:
    reader = WorkTree(root)
    digests = set(open_store(reader).digests.values())
    assert digests
    assert all(is_intact(reader, digest) for digest in digests)


@pytest.fixture(scope="module")
def expected(tmp_path_factory: pytest.TempPathFactory) -> dict[str, bytes]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_CACHE_HOME", str(tmp_path_factory.mktemp("cache")))
        serve(patch, SERVED)
        root = create_outdated_store(tmp_path_factory.mktemp("whole"))
        assert run("vendor", cwd=root).status == 0
    return tree(root / STORE)


def test_recovers_from_crash_at_every_write(
    tmp_path: Path, expected: dict[str, bytes], monkeypatch: pytest.MonkeyPatch
) -> None:
    for step in itertools.count():
        root = create_outdated_store(tmp_path / str(step))
        with monkeypatch.context() as patch:
            patch.setattr(vendor_write, "DiskOutput", CrashingOutput)
            CrashingOutput.left = step
            try:
                run("vendor", cwd=root)
            except CrashError:
                pass
            else:
                break
        assert_every_entry_has_its_content(root)
        assert run("vendor", "--check", cwd=root).status == 1
        assert run("vendor", cwd=root).status == 0
        assert tree(root / STORE) == expected
    assert step >= 7


SERVE_SKILLS = """
import pytest
from tests.render.skills import serve, skill
serve(pytest.MonkeyPatch(), {name: skill(name) for name in ("triage", "review", "report")})
"""
KILL_AT_STEP = """
import os, signal, sys
from kagent_render.pipeline import disk
from tests.properties.crashes import CrashingOutput
CrashingOutput.left = int(sys.argv.pop(1))
CrashingOutput.die = lambda self: os.kill(os.getpid(), signal.SIGKILL)
disk.DiskOutput = CrashingOutput
"""
RUN_MAIN = "from kagent_render.cli.main import main; main()"


def start_vendor(root: Path, program: str, *args: str) -> subprocess.Popen[Any]:
    environment = {**os.environ, "PYTHONPATH": str(REPOSITORY)}
    command = [sys.executable, "-c", program, *args, "vendor"]
    return subprocess.Popen(command, cwd=root, env=environment, stderr=subprocess.PIPE)


def test_recovers_from_sigkill(tmp_path: Path, expected: dict[str, bytes]) -> None:
    root = create_outdated_store(tmp_path / "root")
    process = start_vendor(root, SERVE_SKILLS + KILL_AT_STEP + RUN_MAIN, "3")
    _, stderr = process.communicate()
    assert process.returncode == -signal.SIGKILL, stderr
    assert_every_entry_has_its_content(root)
    assert run("vendor", cwd=root).status == 0
    assert tree(root / STORE) == expected


def test_plans_again_if_another_run_wrote_first(
    tmp_path: Path, expected: dict[str, bytes], monkeypatch: pytest.MonkeyPatch
) -> None:
    root = create_outdated_store(tmp_path / "root")
    real = disk.DiskOutput.open_descriptor

    def overtaken(self: disk.DiskOutput) -> int:
        monkeypatch.setattr(disk.DiskOutput, "open_descriptor", real)
        write_root(root, helper=["report"])
        assert run("vendor", cwd=root).status == 0
        return real(self)

    monkeypatch.setattr(disk.DiskOutput, "open_descriptor", overtaken)
    assert run("vendor", cwd=root).status == 0
    assert tree(root / STORE) == expected
