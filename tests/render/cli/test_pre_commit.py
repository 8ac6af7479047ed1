"""Test the hooks with the real pre-commit, which installs this checkout with pip as it would for a user."""

from __future__ import annotations

import os
import shlex
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.git_repositories import ENVIRONMENT, commit_all, git
from tests.render.pipeline.in_tree_skills import SKILL, create_project
from tests.render.team import LOCK, MEMBER, PAIR_DIRECTORY, edit
from tests.review.cli.gated import add_tool, commit_project
from tests.running import tree
from tests.support import PROXY_SETTINGS, REPOSITORY, find_program, require_checkout, skip_or_fail

pytestmark = pytest.mark.server

CONFIG = """\
default_install_hook_types: [pre-commit, pre-merge-commit]
repos:
- repo: {repository}
  rev: {revision}
  hooks:
  - id: {hook}
"""
NEW_LOCK = "rendered/team/runtime/scribe/revision.lock.yaml"


@dataclass(frozen=True)
class Hooks:
    """A copy of this checkout that serves as a hook repository, and the environment to use it in."""

    repository: Path
    revision: str
    environment: Mapping[str, str]

    def install(self, directory: Path, hook: str) -> None:
        """Commit a pre-commit configuration with one hook, and install the hook."""
        config = CONFIG.format(repository=self.repository, revision=self.revision, hook=hook)
        (directory / ".pre-commit-config.yaml").write_text(config)
        git(directory, "add", ".pre-commit-config.yaml")
        git(directory, "commit", "--quiet", "--message", "hooks")
        self.call(directory, find_program("pre-commit"), "install")

    def call(self, directory: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Run a command, merging stderr into stdout."""
        return subprocess.run(
            arguments,
            cwd=directory,
            env=self.environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def render(self, directory: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Run `render` with the executable that pre-commit installed."""
        return self.call(directory, self.program, "render", *arguments)

    @property
    def program(self) -> str:
        """The program that pre-commit installed."""
        (path,) = Path(self.environment["PRE_COMMIT_HOME"]).glob("repo*/py_env*/bin/kagent-render")
        return str(path)

    def commit(self, directory: Path, *arguments: str) -> tuple[bool, str]:
        """Run `git commit` and return whether it succeeded, with its output."""
        result = self.call(directory, "git", "commit", "--message", "change", *arguments)
        return result.returncode == 0, result.stdout


@pytest.fixture(scope="module")
def hooks(tmp_path_factory: pytest.TempPathFactory) -> Hooks:
    require_checkout()
    repository = tmp_path_factory.mktemp("hooks") / "kagent-gitops"
    repository.mkdir()
    listed = git(REPOSITORY, "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")
    for name in filter(None, listed):
        if (REPOSITORY / name).is_file() and not name.startswith("tests/"):
            (repository / name).parent.mkdir(parents=True, exist_ok=True)
            (repository / name).write_bytes((REPOSITORY / name).read_bytes())
    git(repository, "init", "--quiet", "--initial-branch=main", ".")
    git(repository, "add", "--all", ".")
    git(repository, "commit", "--quiet", "--message", "as it is")
    environment = {
        **{name: value for name, value in os.environ.items() if name != "PYTHONPATH"},
        **ENVIRONMENT,
        **PROXY_SETTINGS,
        "PIP_COMPILE": "0",  # the hooks import only a small part of what they install
        "PRE_COMMIT_HOME": str(tmp_path_factory.mktemp("pre-commit")),
        "XDG_CACHE_HOME": str(tmp_path_factory.mktemp("cache")),
    }
    installed = Hooks(repository, git(repository, "rev-parse", "HEAD"), environment)
    trial = tmp_path_factory.mktemp("trial")
    git(trial, "init", "--quiet", ".")
    text = CONFIG.format(repository=repository, revision=installed.revision, hook="kagent-render-check")
    (trial / ".pre-commit-config.yaml").write_text(text)
    git(trial, "add", ".")
    result = installed.call(trial, find_program("pre-commit"), "install-hooks")
    if result.returncode:
        skip_or_fail(f"pre-commit could not build the environment of the hooks: {result.stdout[-1000:]}")
    return installed


@pytest.fixture
def render_repo(hooks: Hooks, committed: Path) -> Path:
    hooks.install(committed, "kagent-render")
    return committed


@pytest.fixture
def check_repo(hooks: Hooks, committed: Path) -> Path:
    hooks.install(committed, "kagent-render-check")
    return committed


def stage_edit(directory: Path) -> None:
    edit(directory / "lead.yaml", "You lead.", "You decide.")
    git(directory, "add", "lead.yaml")


def files_at_head(directory: Path) -> set[str]:
    return set(git(directory, "ls-tree", "-r", "--name-only", "HEAD").split())


def is_current(hooks: Hooks, directory: Path) -> bool:
    """Return True if HEAD passes `check --frozen`."""
    return hooks.call(directory, hooks.program, "check", "--rev", "HEAD", "--frozen").returncode == 0


def test_commit_fails_until_output_is_staged(hooks: Hooks, render_repo: Path) -> None:
    stage_edit(render_repo)
    passed, output = hooks.commit(render_repo)
    assert not passed
    assert "2 files changed: git add them" in output
    assert f"modified    {LOCK}" in output
    git(render_repo, "add", "rendered")
    assert hooks.commit(render_repo)[0]
    assert is_current(hooks, render_repo)


def test_partially_staged_edit_commits_only_staged_part(hooks: Hooks, render_repo: Path) -> None:
    stage_edit(render_repo)
    edit(render_repo / "lead.yaml", "Leads.", "Not staged.")
    assert not hooks.commit(render_repo)[0]
    git(render_repo, "add", "rendered")
    assert hooks.commit(render_repo)[0]
    assert "Not staged." in (render_repo / "lead.yaml").read_text()
    assert "Not staged." not in git(render_repo, "show", f"HEAD:{LOCK}")
    assert is_current(hooks, render_repo)


def test_output_of_unstaged_edit_blocks_commit_until_index_is_rendered(
    hooks: Hooks, render_repo: Path
) -> None:
    """pre-commit stashes unstaged output and restores it over the files that the hook wrote."""
    stage_edit(render_repo)
    edit(render_repo / "lead.yaml", "Leads.", "Not staged.")
    assert hooks.render(render_repo).returncode == 0
    passed, output = hooks.commit(render_repo)
    assert not passed
    assert "Rolling back fixes" in output
    *_, hint = hooks.render(render_repo, "--staged").stdout.splitlines()
    git(render_repo, *shlex.split(hint.partition("`git ")[2].removesuffix("`")))
    assert hooks.commit(render_repo)[0]
    assert is_current(hooks, render_repo)


def test_untracked_new_lock_blocks_commit(hooks: Hooks, render_repo: Path) -> None:
    (render_repo / "scribe.yaml").write_text(MEMBER.format("scribe"))
    git(render_repo, "add", "scribe.yaml")
    assert not hooks.commit(render_repo)[0]
    git(render_repo, "add", "--update")
    passed, output = hooks.commit(render_repo)
    assert not passed
    assert f"not staged  {NEW_LOCK}" in output
    git(render_repo, "add", "rendered")
    assert hooks.commit(render_repo)[0]
    assert NEW_LOCK in files_at_head(render_repo)
    assert is_current(hooks, render_repo)


def test_untracked_manifest_is_ignored(hooks: Hooks, render_repo: Path) -> None:
    (render_repo / "scribe.yaml").write_text(MEMBER.format("scribe"))
    (render_repo / "broken.yaml").write_text("apiVersion: kagent.dev/v1alpha2\nkind: [\n")
    (render_repo / "notes.txt").write_text("unrelated\n")
    git(render_repo, "add", "notes.txt")
    passed, output = hooks.commit(render_repo)
    assert passed, output
    assert not (render_repo / NEW_LOCK).exists()


def test_deleting_manifest_removes_its_output(hooks: Hooks, render_repo: Path) -> None:
    git(render_repo, "rm", "--quiet", "lead.yaml")
    passed, output = hooks.commit(render_repo)
    assert not passed
    assert "git add rendered" in output
    git(render_repo, "add", "rendered")
    assert hooks.commit(render_repo)[0]
    assert not any(path.startswith(PAIR_DIRECTORY) for path in files_at_head(render_repo))


def test_invalid_manifest_reports_one_error(hooks: Hooks, render_repo: Path) -> None:
    edit(render_repo / "lead.yaml", "modelConfig: {name: aws}", "modelConfg: {name: aws}")
    git(render_repo, "add", ".")
    before = tree(render_repo / "rendered")
    passed, output = hooks.commit(render_repo)
    assert not passed
    assert output.count("error[UnknownField]") == 1
    assert "--> lead.yaml:19:3 " in output
    assert "Traceback" not in output
    assert tree(render_repo / "rendered") == before


def test_commit_all_includes_the_rendered_files(hooks: Hooks, render_repo: Path) -> None:
    edit(render_repo / "lead.yaml", "You lead.", "You decide.")
    passed, output = hooks.commit(render_repo, "--all")
    assert not passed
    assert "repeat the same `git commit` command" in output
    assert hooks.commit(render_repo, "--all")[0]
    assert is_current(hooks, render_repo)


def test_partial_commit_must_include_output(hooks: Hooks, render_repo: Path) -> None:
    edit(render_repo / "lead.yaml", "You lead.", "You decide.")
    assert not hooks.commit(render_repo, "lead.yaml")[0]
    git(render_repo, "add", "rendered")
    passed, output = hooks.commit(render_repo, "lead.yaml")
    assert not passed
    assert "with `rendered` added to its paths" in output
    assert hooks.commit(render_repo, "lead.yaml", "rendered")[0]
    assert is_current(hooks, render_repo)


def test_hook_runs_on_merge(hooks: Hooks, render_repo: Path) -> None:
    for name in ("scribe", "agent"):  # Neighbors in the generated list would conflict.
        git(render_repo, "checkout", "--quiet", "-b", name, "main")
        (render_repo / f"{name}.yaml").write_text(MEMBER.format(name))
        git(render_repo, "add", ".")
        assert not hooks.commit(render_repo)[0]
        git(render_repo, "add", "rendered")
        assert hooks.commit(render_repo)[0]
    merged = hooks.call(render_repo, "git", "merge", "--no-edit", "scribe")
    assert merged.returncode == 0, merged.stdout
    assert "kagent-render" in merged.stdout
    assert is_current(hooks, render_repo)


def test_linked_worktree_is_rendered_separately(hooks: Hooks, render_repo: Path, tmp_path: Path) -> None:
    linked = tmp_path / "linked"
    git(render_repo, "worktree", "add", "--quiet", "-b", "other", str(linked))
    stage_edit(linked)
    before = tree(render_repo / "rendered")
    assert not hooks.commit(linked)[0]
    git(linked, "add", "rendered")
    assert hooks.commit(linked)[0]
    assert tree(render_repo / "rendered") == before
    assert is_current(hooks, linked)


def test_check_hook_never_writes(hooks: Hooks, check_repo: Path) -> None:
    stage_edit(check_repo)
    before = tree(check_repo / "rendered")
    passed, output = hooks.commit(check_repo)
    assert not passed
    assert "error[LockStale]" in output
    assert tree(check_repo / "rendered") == before
    git(check_repo, "reset", "--quiet", "--hard")
    (check_repo / "notes.txt").write_text("unrelated\n")
    git(check_repo, "add", "notes.txt")
    assert hooks.commit(check_repo)[0]


def test_both_hooks_work_before_first_commit(hooks: Hooks, team: Path) -> None:
    config = CONFIG.format(repository=hooks.repository, revision=hooks.revision, hook="kagent-render")
    (team / ".pre-commit-config.yaml").write_text(config + "  - id: kagent-render-check\n")
    git(team, "init", "--quiet", "--initial-branch=main", ".")
    git(team, "add", ".")
    result = hooks.call(team, find_program("pre-commit"), "run", "--all-files")
    assert result.returncode == 0, result.stdout
    assert result.stdout.count("Passed") == 2


def test_skill_edit_in_a_shallow_clone_takes_one_commit(hooks: Hooks, tmp_path: Path) -> None:
    (origin := tmp_path / "origin").mkdir()
    create_project(origin)
    git(origin, "add", "-A")
    git(origin, "commit", "-qm", "Add an agent")
    git(origin, "commit", "-qm", "Later", "--allow-empty")
    git(tmp_path, "clone", "-q", "--depth=1", origin.as_uri(), "clone")
    clone = tmp_path / "clone"
    hooks.install(clone, "kagent-render\n  - id: kagent-render-check\n  - id: kagent-render-risk")
    edit(clone / SKILL, "First", "Second")
    passed, output = hooks.commit(clone, "--all")  # The hook renders, and asks to stage the output.
    assert not passed
    assert "hook id: kagent-render-risk" not in output
    git(clone, "add", "-A")
    passed, output = hooks.commit(clone)
    assert (passed, output.count("Passed"), is_current(hooks, clone)) == (True, 3, True), output


@pytest.fixture
def risk_repo(hooks: Hooks, tmp_path: Path) -> Path:
    """Create a repository whose branch `risky` adds a tool, and whose `main` has moved on."""
    directory = commit_project(tmp_path / "agents")
    git(directory, "switch", "--quiet", "--create", "risky")
    add_tool(directory)
    commit_all(directory)
    git(directory, "switch", "--quiet", "main")
    hooks.install(directory, "kagent-render-risk")
    return directory


@pytest.mark.parametrize(("base", "head", "status"), [("main", "risky", 1), ("risky", "main", 0)])
def test_risk_hook_reviews_a_range(hooks: Hooks, risk_repo: Path, base: str, head: str, status: int) -> None:
    result = hooks.call(risk_repo, find_program("pre-commit"), "run", "--from-ref", base, "--to-ref", head)
    assert (result.returncode, "shop/medic" in result.stdout) == (status, bool(status))


@pytest.mark.long
def test_risk_hook_blames_a_merge_only_for_its_own_gain(hooks: Hooks, risk_repo: Path) -> None:
    git(risk_repo, "merge", "--quiet", "--no-commit", "risky")
    add_tool(risk_repo, "k8s_apply_manifest")
    passed, output = hooks.commit(risk_repo, "--all")
    assert not passed
    assert "k8s_apply_manifest" in output
    git(risk_repo, "checkout", ".")
    assert hooks.commit(risk_repo)[0]


def test_branch_without_a_project_is_pushed_only_if_the_risk_hook_is_skipped(
    hooks: Hooks, risk_repo: Path, tmp_path: Path
) -> None:
    git(tmp_path, "init", "--quiet", "--bare", "origin")
    git(risk_repo, "remote", "add", "origin", str(tmp_path / "origin"))
    git(risk_repo, "push", "--quiet", "--no-verify", "origin", "main")
    hooks.call(risk_repo, find_program("pre-commit"), "install", "--hook-type=pre-push")
    # pre-commit reviews only the first branch, so passing this one would let any other follow it.
    publish = (find_program("kagent-render"), "commit", "--branch", "deploy", "--push")
    assert "pre-push hook" in hooks.call(risk_repo, *publish).stdout
    assert hooks.call(risk_repo, "env", "SKIP=kagent-render-risk", *publish).returncode == 0


@pytest.mark.long
def test_risk_hook_reviews_pushes(hooks: Hooks, risk_repo: Path, tmp_path: Path) -> None:
    git(tmp_path, "init", "--quiet", "--bare", "origin")
    git(risk_repo, "remote", "add", "origin", str(tmp_path / "origin"))
    hooks.call(risk_repo, find_program("pre-commit"), "install", "--hook-type=pre-push")
    push = ("git", "push", "origin", "main")
    assert "+ Agent shop/medic" in hooks.call(risk_repo, *push).stdout  # A first push is reviewed whole.
    hooks.call(risk_repo, *push, "--no-verify")
    assert "Passed" in hooks.call(risk_repo, "git", "merge", "--no-edit", "risky").stdout
    assert "shop/medic" in hooks.call(risk_repo, *push).stdout
    git(risk_repo, "push", "--quiet", "--no-verify", "origin", "risky")
    assert "Passed" in hooks.call(risk_repo, *push).stdout

    git(risk_repo, "reset", "--quiet", "--hard", "HEAD^")
    git(risk_repo, "push", "--quiet", "--no-verify", "--force", "origin", "main")
    git(risk_repo, "rebase", "--quiet", "risky")
    assert "Passed" in hooks.call(risk_repo, *push, "--force", "--dry-run").stdout
    add_tool(risk_repo, "k8s_apply_manifest")
    git(risk_repo, "commit", "--quiet", "--all", "--no-verify", "--message", "gain")
    assert "k8s_apply_manifest" in hooks.call(risk_repo, *push, "--force").stdout
