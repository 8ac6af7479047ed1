"""Test that `--offline` uses no network."""

from __future__ import annotations

import os
import socket
import subprocess
from pathlib import Path

import pytest

from kagent_render.artifacts.s3 import S3Fetcher
from tests.offline import NetworkForbiddenError
from tests.running import copy_example, run
from tests.support import find_program


@pytest.mark.usefixtures("fresh_cache")
@pytest.mark.parametrize("flag", ["--offline", "--frozen"])
def test_suite_detects_fetcher_that_ignores_offline(
    flag: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Simulate a bug that downloads artifacts despite the flag."""
    from kagent_render.artifacts import fetch

    root = copy_example(tmp_path / "incident", rendered=False)
    monkeypatch.setattr(fetch, "offline_error", _fetch_anyway)
    with pytest.raises(NetworkForbiddenError):
        run("check", flag, cwd=root)


def _fetch_anyway(missing: object) -> dict[object, object]:
    assert missing
    S3Fetcher()
    socket.create_connection(("127.0.0.1", 9))
    return {}


@pytest.mark.server
@pytest.mark.parametrize("command", [["check", "--offline"], ["check", "--frozen"], ["render", "--offline"]])
def test_offline_makes_no_network_system_calls(command: list[str], tmp_path: Path) -> None:
    root = copy_example(tmp_path / "incident")
    log = tmp_path / "calls"
    traced = [find_program("strace"), "-f", "-e", "trace=network", "-o", str(log)]
    result = subprocess.run(
        [*traced, find_program("kagent-render"), *command, str(root)],
        capture_output=True,
        text=True,
        check=False,
        env={**os.environ, "XDG_CACHE_HOME": str(tmp_path / "cache")},
    )
    assert result.returncode == 0, result.stderr
    calls = [line for line in log.read_text().splitlines() if "+++ exited" not in line]
    assert calls == []


@pytest.mark.server
def test_offline_works_in_empty_network_namespace(tmp_path: Path) -> None:
    root = copy_example(tmp_path / "incident")
    if os.geteuid() != 0:
        pytest.skip("making a network namespace needs root")
    result = subprocess.run(
        [find_program("unshare"), "--net", find_program("kagent-render"), "check", "--frozen", str(root)],
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stderr
