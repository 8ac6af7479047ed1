"""The demo takes the proposal's example from manifests to a conversation, and cleans up unless it fails."""

from __future__ import annotations

import math
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support import REPOSITORY, find_program

pytestmark = pytest.mark.process

TIMEOUT_SECONDS = 300
PROGRAM = f'#!/bin/sh\nexec "{sys.executable}" -m kagent_apply.cli.main "$@"\n'


@contextmanager
def demo(directory: Path, script: str, renderer: Path) -> Iterator[subprocess.Popen[str]]:
    """Start the demo in a new process group, with `script` in place of kagent-apply."""
    programs, left = directory / "programs", directory / "left"
    programs.mkdir()
    left.mkdir()
    (programs / "kagent-apply").write_text(script)
    (programs / "kagent-apply").chmod(0o755)
    (programs / "kagent-render").symlink_to(renderer)
    (programs / "python").write_text(f'#!/bin/sh\nexec "{sys.executable}" "$@"\n')
    (programs / "python").chmod(0o755)
    command = [str(REPOSITORY / "examples/demo.sh"), str(programs)]
    env = {"PATH": os.environ["PATH"], "PYTHONPATH": str(REPOSITORY), "TMPDIR": str(left)}
    env |= {"http_proxy": "http://127.0.0.1:9", "no_proxy": "intranet.example"}
    env |= {"GIT_CONFIG_PARAMETERS": "'commit.gpgsign=true'"}
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=env, start_new_session=True
    ) as process:
        try:
            yield process
        finally:
            process.kill()


def cleaned_up(running: subprocess.Popen[str], directory: Path) -> bool:
    """Return whether the demo left no files or processes behind."""
    return list((directory / "left").iterdir()) == [] and not is_alive(running.pid)


def is_alive(group: int) -> bool:
    """Return whether the process group still has members."""
    try:
        os.killpg(group, 0)
    except ProcessLookupError:
        return False
    return True


def test_demo_does_the_main_job(tmp_path: Path) -> None:
    with demo(tmp_path, PROGRAM, Path(find_program("kagent-render"))) as running:
        output, _ = running.communicate(timeout=TIMEOUT_SECONDS)
    assert running.returncode == 0, output
    _, render, review, plugin, talk, pinned = re.split(r"\n# \d+\. ", output)
    assert "7 files changed" in review.partition("$ kagent-render")[0]  # The hook has rendered them.
    assert "goes to proxy.example.net" in " ".join(review.partition("1 risk")[2].split())
    assert re.search(r"error\[LockStale\].*✗ no objects.*✓ \d+ objects from 3 agents", plugin, re.DOTALL)
    ((instance, revision),) = re.findall(r"^(\w+)  READY  (\S+)$", talk, re.MULTILINE)
    assert revision == re.findall(r"incident-coordinator +(sha256:\w+)", render)[0]
    assert "← researcher: The 14:02 deploy" in talk
    assert "← reviewer: Plausible" in talk
    assert revision not in pinned
    assert f'{instance} "What is your job?"\nCoordinate the incident investigation.\n' in pinned
    assert '"What is your job?"\nFind the cause. Blame nobody.\n' in pinned
    assert not re.search("error|No such file", output.replace(plugin, ""))
    assert sum(max(1, math.ceil(len(line) / 80)) for line in output.splitlines()) <= 90  # rows of a terminal
    assert cleaned_up(running, tmp_path)


def test_ctrl_c_ends_the_demo_and_its_server(tmp_path: Path, forked_render: Path) -> None:
    with demo(tmp_path, PROGRAM, forked_render) as running:
        assert running.stdout is not None
        for line in running.stdout:
            if line.startswith("ready on "):
                break
        os.killpg(running.pid, signal.SIGINT)
        running.communicate(timeout=TIMEOUT_SECONDS)
    assert running.returncode == 130
    assert cleaned_up(running, tmp_path)


def test_server_startup_error_is_shown_and_its_log_is_kept(tmp_path: Path, forked_render: Path) -> None:
    with demo(tmp_path, "#!/bin/sh\necho out of order >&2\nexit 2\n", forked_render) as running:
        output, _ = running.communicate(timeout=TIMEOUT_SECONDS)
    assert running.returncode == 2
    (kept,) = (tmp_path / "left").iterdir()
    assert "out of order\n" in output
    assert output.endswith(f"{kept}\n")
    assert (kept / "serve.log").read_text() == "out of order\n"
    assert not is_alive(running.pid)
