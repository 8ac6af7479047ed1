"""Run `generate` as Argo CD does: in a temporary copy, and with no stdin."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.git_repositories import git
from tests.render.team import edit, write_team
from tests.running import run, tree
from tests.support import REPOSITORY

pytestmark = pytest.mark.process

PROGRAM = [sys.executable, "-m", "kagent_render", "generate"]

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


@pytest.fixture
def public_directory() -> Iterator[Path]:
    """Return a directory whose parents any user can enter, unlike those of `tmp_path`."""
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:
        yield Path(directory)


@pytest.mark.server
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can become another user")
def test_unprivileged_user_can_use_read_only_files(
    committed: Path, expected: bytes, public_directory: Path
) -> None:
    directory = copy_application(committed, public_directory / "copy", with_git=True)
    for path in (*public_directory.rglob("*"), public_directory):
        path.chmod(0o555 if path.is_dir() else 0o444)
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
    assert b"changed: systemPrompt" in result.stderr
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
    assert process.wait(timeout=120) == 141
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
