"""The demo shows a review and a conversation, and always cleans up."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.docs.markdown import code_blocks, read_page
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


def test_demo_shows_a_review_and_the_conversation_in_the_readme(tmp_path: Path) -> None:
    with demo(tmp_path, PROGRAM, Path(find_program("kagent-render"))) as running:
        output, _ = running.communicate(timeout=TIMEOUT_SECONDS)
    assert running.returncode == 0, output
    assert "can now read Secrets in all namespaces, without approval" in output.partition("# Compile")[0]
    assert "can no longer read Secrets" in output.partition("$ kagent-render harden read-only")[2]
    [block] = [
        block for block in code_blocks(read_page("README.md"), "console") if block.path == "conversation"
    ]
    expected = block.text[block.text.index("→") :].replace(" • ", "- ")
    assert " ".join(expected.split()) in " ".join(output.replace("**", "").split())
    before, after = output.split("Forked checkpoint")
    assert "so far: roll back, then page the on-call engineer." in before
    assert "so far: raise the pool size. Evidence: The 14:02 deploy" in after
    assert re.search(
        r"NotCalled: `pods_delete`(?s:.*)fails \(passed before\)(?s:.*)\+.*call: .?pods_delete", output
    )
    assert not re.search("error|warning|No such file", output)
    assert cleaned_up(running, tmp_path)


def test_ctrl_c_ends_the_demo_and_its_server(tmp_path: Path, forked_render: Path) -> None:
    with demo(tmp_path, PROGRAM, forked_render) as running:
        assert running.stdout is not None
        for line in running.stdout:
            if line.startswith("Starting "):
                break
        os.killpg(running.pid, signal.SIGINT)
        running.communicate(timeout=TIMEOUT_SECONDS)
    assert running.returncode == 130
    assert cleaned_up(running, tmp_path)


def test_server_startup_error_is_shown(tmp_path: Path, forked_render: Path) -> None:
    with demo(tmp_path, "#!/bin/sh\necho out of order >&2\nexit 2\n", forked_render) as running:
        output, _ = running.communicate(timeout=TIMEOUT_SECONDS)
    assert running.returncode == 2
    assert output.endswith("out of order\n")
    assert cleaned_up(running, tmp_path)
