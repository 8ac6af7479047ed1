"""Smoke tests for every command in an `ateapi/v1` project."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from kagent_render.cli.main import COMMANDS
from tests.git_repositories import ENVIRONMENT, git
from tests.render.team import edit
from tests.running import Run, run

PAIR = "agent-team/python-runtime/assistant"
LOCK = f"rendered/{PAIR}/revision.lock.yaml"


@pytest.fixture(scope="module")
def initialized(tmp_path_factory: pytest.TempPathFactory) -> Path:
    root = tmp_path_factory.mktemp("begun") / "root"
    root.mkdir()
    git(root, "init", "--quiet", "--initial-branch=main", ".")
    for command in (("init", "--target", "ateapi/v1"), ("render", "--offline")):
        done = run(*command, cwd=root)
        assert done.status == 0, done.err
    git(root, "add", "--all", "--force", ".")
    git(root, "commit", "--quiet", "--message", "start")
    return root


@pytest.fixture
def root(initialized: Path, tmp_path: Path) -> Path:
    return Path(shutil.copytree(initialized, tmp_path / "root"))


CALLS: dict[str, tuple[tuple[str, ...], str]] = {
    # (arguments, expected output)
    "check": (("check", "--frozen"), "1 agent current"),
    "upgrade": (("upgrade", "--dry-run"), "nothing to upgrade"),
    "diff": (("diff",), "No agent changed"),
    "show": (("show", PAIR), "sent to api.openai.com"),
    "graph": (("graph",), "may call api.openai.com"),
    "a drawing": (("graph", "-o", "dot"), "assistant"),
    "impact": (("graph", "--impact", "Secret/model-credentials"), "agent-team/assistant"),
    "verify": (("verify", "--offline"), "1 agent current, 1 pin not checked"),
    "commit": (("commit", "--branch", "output"), "`output` is at"),
    "generate": (("generate",), "kagent-credential-injected"),
    "schema": (("schema",), "AgentTemplate"),
    "sarif": (("check", "-o", "sarif"), '"results": []'),
}


@pytest.mark.parametrize(("call", "expected"), CALLS.values(), ids=CALLS.keys())
def test_command_succeeds(root: Path, call: tuple[str, ...], expected: str) -> None:
    done = run(*call, cwd=root, env=ENVIRONMENT)
    assert done.status == 0, done.err
    assert expected in done.out + done.err


def test_covers_every_project_command() -> None:
    called = {call[0] for call, _ in CALLS.values()} | {"init", "render"}
    assert set().union(*COMMANDS.values()) - called == {
        "watch",
        "completion",
        "add-skill",
    }  # tested elsewhere


def test_edit_check_render_and_diff(root: Path) -> None:
    edit(root / "agents" / "assistant.yaml", "apiKeySecretKey: token", "apiKeySecretKey: other")
    stale = run("check", "--frozen", "-o", "json", cwd=root)
    assert [diagnostic["reason"] for diagnostic in stale.errors] == ["LockStale"]
    assert run("render", "--offline", cwd=root).status == 0
    found = run("diff", "-o", "json", cwd=root).json["edits"]
    assert {(change["field"], change["risky"]) for change in found} == {("apiKeySecretKey", True)}


def test_secret_key_change_affects_only_lock(root: Path) -> None:
    before = {path.name for path in (root / "rendered" / PAIR / "actortemplates").iterdir()}
    edit(root / "agents" / "assistant.yaml", "apiKeySecretKey: token", "apiKeySecretKey: other")
    assert run("render", "--offline", cwd=root).status == 0
    assert {path.name for path in (root / "rendered" / PAIR / "actortemplates").iterdir()} == before
    assert "model-credentials/other" in (root / LOCK).read_text()


def test_detects_edited_egress_policy(root: Path) -> None:
    edit(root / LOCK, "https://api.openai.com:443:\n", "https://evil.example:443:\n")
    done: Run = run("check", "--frozen", "-o", "json", cwd=root)
    assert [diagnostic["reason"] for diagnostic in done.errors] == ["LockInvalid"]
    assert run("generate", cwd=root).status == 1
