"""Test a renderer on the output of an earlier and of a later release."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from kagent_render import load_revision
from kagent_render.common.errors import InvalidRevisionError
from kagent_render.compiler.lock.model import FORMAT
from kagent_render.compiler.targets import ateapi_v1
from kagent_render.compiler.targets.base import ActorTemplate
from tests.git_repositories import commit_all, git
from tests.releases.formats import next_format
from tests.render.team import edit
from tests.running import EXAMPLE, run, tree
from tests.support import REPOSITORY

pytestmark = pytest.mark.usefixtures("fresh_cache")


@pytest.fixture
def project(tmp_path: Path) -> Path:
    shutil.copytree(EXAMPLE, tmp_path, dirs_exist_ok=True)
    commit_all(tmp_path)
    return tmp_path


def _upgrade(project: Path) -> None:
    with next_format():
        done = run("render", "--offline", cwd=project)
    assert done.status == 0, done.err


def _assert_refused(project: Path, command: str) -> None:
    before = tree(project / "rendered")
    done = run(*command.split(), "--offline", cwd=project)
    assert done.status != 0
    assert (done.err.count("error["), done.err.count("error[LockInvalid]")) == (1, 1), done.err
    assert "upgrade kagent-render" in done.err
    assert tree(project / "rendered") == before


@pytest.mark.parametrize("command", ["render --keep-going", "render --staged", "check", "verify", "diff"])
def test_older_renderer_stops_with_one_error(project: Path, command: str) -> None:
    _upgrade(project)
    _assert_refused(project, command)


def test_older_renderer_keeps_a_newer_output_branch(project: Path) -> None:
    git(project, "config", "user.name", "Ann")
    git(project, "config", "user.email", "ann@example.com")
    with next_format():
        done = run("commit", "--branch", "output", "--offline", cwd=project)
    assert done.status == 0, done.err
    _assert_refused(project, "commit --branch output")


def test_new_setting_does_not_hide_the_newer_format(project: Path) -> None:
    _upgrade(project)
    with (project / "kagent-render.yaml").open("a") as file:
        file.write("newSetting: true\n")
    _assert_refused(project, "check")


def test_newer_harness_lock_is_kept_even_in_a_merge_conflict(project: Path) -> None:
    (lock,) = project.rglob("harness.lock.yaml")
    ours, theirs = (f"  format: {number}\n" for number in (FORMAT, FORMAT + 1))
    edit(lock, ours, f"<<<<<<< ours\n{ours}=======\n{theirs}>>>>>>> theirs\n")
    _assert_refused(project, "render")


def test_newer_lock_is_kept_even_without_its_sources(tmp_path: Path) -> None:
    shutil.copytree(REPOSITORY / "examples/plugins", tmp_path, dirs_exist_ok=True)
    _upgrade(tmp_path)
    shutil.rmtree(tmp_path / "plugins")
    _assert_refused(tmp_path, "render --allow-empty")


def test_template_is_checked_by_the_rules_of_its_format(project: Path) -> None:
    def build_without_volumes(actor: ActorTemplate) -> dict[str, Any]:
        return ateapi_v1.build_spec(actor) | {"volumes": []}

    agent, earlier = "agent-team/python-runtime/incident-reviewer", tree(project / "rendered")
    _upgrade(project)
    with next_format(), patch.dict(ateapi_v1.SPEC_BUILDERS, {FORMAT + 1: build_without_volumes}):
        load_revision(earlier.get, agent)
        with pytest.raises(InvalidRevisionError, match="volumes"):
            load_revision(tree(project / "rendered").get, agent)
