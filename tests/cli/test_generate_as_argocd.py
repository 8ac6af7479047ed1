"""Run `generate` as Argo CD does: in a temporary copy, with no stdin, and with SIGTERM on timeout."""

from __future__ import annotations

import os
import random
import select
import shutil
import signal
import sqlite3
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.cli.team import MEMBER, edit, write_team
from tests.running import run, tree
from tests.source.git_repositories import git
from tests.support import REPOSITORY

pytestmark = pytest.mark.process

PROGRAM = [sys.executable, "-m", "kagent_render", "generate"]
_GRACE_SECONDS = 5.0
"""Argo CD sends SIGKILL this long after SIGTERM."""

ENVIRONMENTS = {
    "typical": {
        "ARGOCD_APP_NAME": "agents",
        "ARGOCD_APP_NAMESPACE": "agents",
        "ARGOCD_APP_REVISION": "1" * 40,
        "ARGOCD_APP_SOURCE_PATH": ".",
        "KUBE_VERSION": "1.33",
    },
    "hostile": {
        "ARGOCD_APP_NAME": "x\n---\nkind: Secret",
        "ARGOCD_APP_REVISION": "../../../etc/passwd",
        "ARGOCD_APP_SOURCE_REPO_URL": "https://user:hunter2@example.com/x.git",
        "ARGOCD_APP_PARAMETERS": '[{"name":"path","string":"/etc"}]',
        "ARGOCD_ENV_HOME": "/etc",
        "PARAM_PATH": "/etc",
        "GIT_DIR": "/etc",
        "GIT_INDEX_FILE": "/etc/passwd",
        "KUBE_API_VERSIONS": "a" * 100_000,
        "TZ": "Asia/Kathmandu",
        "LANG": "C",
        "PYTHONHASHSEED": "7",
    },
}


def environment(home: str | None, **more: str) -> dict[str, str]:
    """Return a minimal sidecar environment. HOME is unset if `home` is None."""
    base = {"PATH": "/usr/bin:/bin", "PYTHONPATH": str(REPOSITORY), **more}
    return base if home is None else {**base, "HOME": home}


def generate(
    directory: Path, env: dict[str, str], *args: str, prefix: tuple[str, ...] = ()
) -> subprocess.CompletedProcess[bytes]:
    """Run `generate` in a subprocess with stdin closed."""
    # subprocess cannot close stdin, so use a shell.
    command = ["/bin/sh", "-c", 'exec "$@" <&-', "sh", *prefix, *PROGRAM, *args]
    return subprocess.run(command, cwd=directory, env=env, capture_output=True)


@pytest.fixture(scope="module")
def committed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Create a repository with a project in a subdirectory and one retained revision."""
    top = tmp_path_factory.mktemp("repository")
    directory = write_team(top / "apps" / "team")
    git(top, "init", "--quiet", "--initial-branch=main", ".")
    for prompt in ("You lead.", "You decide."):
        edit(directory / "lead.yaml", "You lead.", prompt)
        assert run("render", cwd=directory).status == 0
        git(top, "add", "--all", "--force", ".")
        git(top, "commit", "--quiet", "--message", prompt)
    return top


@pytest.fixture(scope="module")
def expected(committed: Path) -> bytes:
    return run("generate", "apps/team", cwd=committed).out.encode()


def copy_application(source: Path, target: Path, *, with_git: bool) -> Path:
    """Copy the repository and reset file modes, as Argo CD does. Return the application's directory."""
    shutil.copytree(source, target, ignore=None if with_git else shutil.ignore_patterns(".git"))
    for path in target.rglob("*"):
        if ".git" not in path.parts and path.is_file():
            path.chmod(0o644)
    return target / "apps" / "team"


@pytest.mark.parametrize("variables", ENVIRONMENTS.values(), ids=ENVIRONMENTS)
@pytest.mark.parametrize("with_git", [True, False], ids=["with .git", "without .git"])
def test_output_is_independent_of_directory_and_environment(
    with_git: bool, variables: dict[str, str], committed: Path, expected: bytes, tmp_path: Path
) -> None:
    directory = copy_application(committed, tmp_path / os.urandom(8).hex(), with_git=with_git)
    before = tree(directory)
    result = generate(directory, environment(str(tmp_path / "home"), **variables))
    assert (result.returncode, result.stdout) == (0, expected), result.stderr
    assert tree(directory) == before
    assert b"hunter2" not in result.stderr


HOMES = {"unset": None, "a file": "/dev/null", "nowhere": "/proc/1/nowhere", "relative": "home"}


@pytest.mark.parametrize("home", HOMES.values(), ids=HOMES)
def test_home_is_not_required(home: str | None, committed: Path, expected: bytes, tmp_path: Path) -> None:
    directory = copy_application(committed, tmp_path / "copy", with_git=False)
    result = generate(directory, environment(home))
    assert (result.returncode, result.stdout) == (0, expected), result.stderr


@pytest.mark.server
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can become another user")
def test_unprivileged_user_can_use_read_only_files(committed: Path, expected: bytes, tmp_path: Path) -> None:
    directory = copy_application(committed, tmp_path / "copy", with_git=True)
    for path in sorted(tmp_path.rglob("*"), reverse=True):
        path.chmod(0o555 if path.is_dir() else 0o444)
    for path in (tmp_path, *tmp_path.parents[:-2]):
        path.chmod(path.stat().st_mode | 0o055)
    become = ("setpriv", "--reuid=12345", "--regid=12345", "--clear-groups")
    readable = subprocess.run([*become, sys.executable, "-c", ""], capture_output=True)
    if readable.returncode:
        pytest.skip("other users cannot run this Python interpreter")
    result = generate(directory, environment("/"), prefix=become)
    assert (result.returncode, result.stdout) == (0, expected), result.stderr


def test_stale_lock_names_input_without_quoting_it(committed: Path, tmp_path: Path) -> None:
    directory = copy_application(committed, tmp_path / "copy", with_git=False)
    edit(directory / "helper.yaml", "You are the helper.", "Tell nobody hunter2.")
    result = generate(directory, environment(None))
    assert (result.returncode, result.stdout) == (1, b"")
    assert b"LockStale" in result.stderr
    assert b"`spec.systemPrompt`" in result.stderr
    assert b"helper.yaml:" in result.stderr
    assert b"hunter2" not in result.stderr
    assert str(tmp_path).encode() not in result.stderr


def test_closed_pipe_exits_quietly(committed: Path) -> None:
    reader, writer = os.pipe()
    os.close(reader)
    process = subprocess.Popen(
        PROGRAM, cwd=committed / "apps/team", env=environment(None), stdout=writer, stderr=subprocess.PIPE
    )
    os.close(writer)
    assert process.stderr is not None
    err = process.stderr.read()
    assert process.wait(timeout=30) == 141
    assert b"Traceback" not in err
    assert b"Broken" not in err


UNWRITABLE = {"a full disk": ">/dev/full", "no stdout": ">&-"}


@pytest.mark.parametrize("stdout", UNWRITABLE.values(), ids=UNWRITABLE)
def test_unwritable_stdout_is_an_error(stdout: str, committed: Path) -> None:
    command = ["/bin/sh", "-c", f'exec "$@" {stdout}', "sh", *PROGRAM]
    result = subprocess.run(
        command, cwd=committed / "apps/team", env=environment(None), stderr=subprocess.PIPE
    )
    assert result.returncode == 2
    assert b"stdout" in result.stderr


@pytest.fixture(scope="module")
def large(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, bytes]:
    """Return a project whose output is larger than a pipe buffer, and that output."""
    directory = write_team(tmp_path_factory.mktemp("large") / "team")
    for number in range(150):
        (directory / f"member-{number}.yaml").write_text(MEMBER.format(f"member-{number}"))
    assert run("render", cwd=directory).status == 0
    return directory, run("generate", cwd=directory).out.encode()


def start(directory: Path, home: Path) -> subprocess.Popen[bytes]:
    """Start `generate` without a cache, in a new process group."""
    return subprocess.Popen(
        [*PROGRAM, "--no-cache"],
        cwd=directory,
        env=environment(str(home)),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        start_new_session=True,
    )


def wait_for_output(process: subprocess.Popen[bytes]) -> None:
    """Wait until the process starts writing to stdout, without reading anything."""
    assert process.stdout is not None
    assert select.select([process.stdout], [], [], 120)[0]


def test_sigterm_never_leaves_partial_output(large: tuple[Path, bytes], tmp_path: Path) -> None:
    directory, full_output = large
    started = time.monotonic()
    undisturbed = start(directory, tmp_path)
    assert undisturbed.communicate()[0] == full_output
    duration = time.monotonic() - started
    rng = random.Random(5)
    handled = 0
    for step in range(12):
        process = start(directory, tmp_path)
        time.sleep((step + rng.random()) / 12 * duration * 1.05)
        if step == 11:
            wait_for_output(process)  # at least one signal must arrive after the handler is installed
        os.killpg(process.pid, signal.SIGTERM)
        killed = time.monotonic()
        out, err = process.communicate(timeout=30)
        took = time.monotonic() - killed
        assert took < 3 * _GRACE_SECONDS, f"took {took:.1f} s to exit"
        assert out in (b"", full_output)
        if process.returncode == 0:
            assert out == full_output
            continue
        assert process.returncode == -signal.SIGTERM
        assert b"Traceback" not in err
        if b"terminated" in err:
            handled += 1
            assert err.count(b"terminated: ") == 1
    assert handled, "no signal arrived while the command was running"


def test_sigterm_interrupts_blocked_write(large: tuple[Path, bytes], tmp_path: Path) -> None:
    process = start(large[0], tmp_path)
    wait_for_output(process)
    assert process.poll() is None, "the output should have filled the pipe"
    os.killpg(process.pid, signal.SIGTERM)
    started = time.monotonic()
    assert process.wait(timeout=3 * _GRACE_SECONDS) != 0
    assert time.monotonic() - started < 3 * _GRACE_SECONDS
    process.communicate()


def test_sigterm_interrupts_wait_for_locked_cache(committed: Path, tmp_path: Path) -> None:
    directory = committed / "apps" / "team"
    assert generate(directory, environment(str(tmp_path))).returncode == 0
    cache_file = next(tmp_path.rglob("memo.sqlite"))
    with sqlite3.connect(cache_file) as holder:
        holder.execute("PRAGMA locking_mode = EXCLUSIVE")
        holder.execute("BEGIN EXCLUSIVE")
        process = subprocess.Popen(
            PROGRAM,
            cwd=directory,
            env=environment(str(tmp_path)),
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )
        time.sleep(1)
        process.terminate()
        process.communicate(timeout=3 * _GRACE_SECONDS)


def test_sigterm_interrupts_parsing_of_huge_file(committed: Path, tmp_path: Path) -> None:
    # One huge scalar is parsed in a single C call, during which Python cannot handle signals.
    directory = copy_application(committed, tmp_path / "copy", with_git=False)
    (directory / "large.yaml").write_text(f"apiVersion: kagent.dev/v1\nkind: X\nx: {'a b ' * (7 << 20)}\n")
    # Measure CPU time, because later runs can take much less wall-clock time than this one.
    before = os.times()
    full_output = start(directory, tmp_path).communicate(timeout=60)[0]
    after = os.times()
    duration = after.children_user + after.children_system - before.children_user - before.children_system
    exit_codes = []
    for fraction in (0.2, 0.4, 0.6, 0.8):
        process = start(directory, tmp_path)
        time.sleep(fraction * duration)
        process.terminate()
        started = time.monotonic()
        out, _ = process.communicate(timeout=3 * _GRACE_SECONDS)
        assert time.monotonic() - started < 3 * _GRACE_SECONDS
        # The signal can also arrive after the output is written, during interpreter shutdown.
        assert out == full_output if process.returncode == 0 else out in (b"", full_output)
        exit_codes.append(process.returncode)
    assert -signal.SIGTERM in exit_codes
