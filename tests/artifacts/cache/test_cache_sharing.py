"""Test concurrent use of one cache by several processes and threads."""

from __future__ import annotations

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from kagent_render.api.hub import ArtifactSource, OciSource
from kagent_render.artifacts.cache import DiskCache
from kagent_render.artifacts.package import Package, PackageFile
from tests.support import REPOSITORY

pytestmark = pytest.mark.process

PACKAGES = {
    ArtifactSource(OciSource(f"registry.example.com/a@sha256:{number:064}"), "a"): Package(
        {f"skills/{number}/SKILL.md": PackageFile(bytes([number]) * 50_000)}
    )
    for number in range(6)
}

WRITER = """
import sys
from pathlib import Path
from tests.artifacts.cache.test_cache_sharing import write_and_read
write_and_read(Path(sys.argv[1]))
"""

PRUNER = """
import sys
from pathlib import Path
from kagent_render.artifacts.cache import PRUNE_ALL, PruneCutoff, prune_cache
directory = Path(sys.argv[1])
print("started", flush=True)
while not Path(sys.argv[2]).exists():
    for cutoff in (PRUNE_ALL, PruneCutoff(PRUNE_ALL.unused, 0), PruneCutoff(0, 0)):
        prune_cache(directory, cutoff)
"""


def write_and_read(directory: Path, *, threads: int = 8, rounds: int = 8) -> None:
    """Write and read packages from several threads, asserting that each read is correct or a miss."""
    cache = DiskCache(directory)

    def work(thread: int) -> None:
        order = list(PACKAGES.items())
        for turn in range(rounds):
            source, package = order[(thread + turn) % len(order)]
            assert cache.get(source, {}) in (None, package)
            cache.put(source, {}, package)
            assert cache.get(source, {}) in (None, package)

    with ThreadPoolExecutor(threads) as pool:
        list(pool.map(work, range(threads)))


def start_script(program: str, *arguments: Path) -> subprocess.Popen[bytes]:
    command = [sys.executable, "-c", program, *map(str, arguments)]
    return subprocess.Popen(command, cwd=REPOSITORY, stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def assert_succeeds(process: subprocess.Popen[bytes]) -> None:
    _, stderr = process.communicate()
    assert process.returncode == 0, stderr.decode()


def test_processes_with_many_threads_write_and_read_the_same_sources(tmp_path: Path) -> None:
    for process in [start_script(WRITER, tmp_path / "artifacts") for _ in range(2)]:
        assert_succeeds(process)
    cache = DiskCache(tmp_path / "artifacts")
    assert [cache.get(source, {}) for source in PACKAGES] == list(PACKAGES.values())
    assert len(list((tmp_path / "artifacts").rglob("*"))) == 2 + 2 * len(PACKAGES)


def test_prune_during_reads_and_writes(tmp_path: Path) -> None:
    directory, stop = tmp_path / "artifacts", tmp_path / "stop"
    pruner = start_script(PRUNER, directory, stop)
    assert pruner.stdout is not None
    pruner.stdout.readline()
    writer = start_script(WRITER, directory)
    write_and_read(directory)
    assert_succeeds(writer)
    stop.touch()
    assert_succeeds(pruner)
    write_and_read(directory, threads=1)
    cache = DiskCache(directory)
    assert [cache.get(source, {}) for source in PACKAGES] == list(PACKAGES.values())
