"""The `git` processes behind the readers of a clone."""

import subprocess
from pathlib import Path

import pytest

from kagent_render.sources.git.command import GitRunner
from kagent_render.sources.git.plumbing import MAX_IDLE_PROCESSES, ObjectReader
from tests.git_repositories import commit_files, git


def test_many_readers_keep_few_processes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    commit_files(tmp_path, {"a.yaml": b"text"})
    blob = git(tmp_path, "rev-parse", "HEAD:a.yaml")
    started: list[subprocess.Popen[bytes]] = []
    start = GitRunner.start

    def record(runner: GitRunner, *arguments: str) -> subprocess.Popen[bytes]:
        started.append(start(runner, *arguments))
        return started[-1]

    monkeypatch.setattr(GitRunner, "start", record)
    readers = [ObjectReader(tmp_path, offline=True) for _ in range(MAX_IDLE_PROCESSES + 3)]

    # The second round uses the readers that have lost their process.
    for reader in readers + readers:
        assert reader.read("a.yaml", blob, 100, "HEAD") == b"text"

    assert sum(process.poll() is None for process in started) == MAX_IDLE_PROCESSES
