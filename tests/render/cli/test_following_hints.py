"""Follow hints to the letter, and check both the cure and what stays untouched.

The hints that need a registry are followed in `tests/render/artifacts/oci`.
"""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

from tests.git_repositories import commit_all, git
from tests.render.gitops.branches import BRANCH, add_files, commit, commit_ok, isolate_git, list_files
from tests.render.repository import AGENTS, config
from tests.render.team import edit
from tests.running import find_commands, follow_hint, run, tree
from tests.support import find_program

PROJECTS = ("production", "staging area")
SHOP = b"apiVersion: v1\nkind: ConfigMap\nmetadata: {namespace: shop, name: prices}\n"


@pytest.fixture
def top(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a repository with two projects, which have not been rendered."""
    isolate_git(monkeypatch)
    top = tmp_path / "repository"
    for name in PROJECTS:
        (top / name).mkdir(parents=True)
        (top / name / "kagent-render.yaml").write_text(json.dumps(config()))
        (top / name / "agents.yaml").write_text(AGENTS)
    commit_all(top)
    git(top, "branch", "--move", "main")
    return top


def _render(top: Path) -> None:
    assert run("render", "--offline", cwd=top).status == 0
    commit_all(top)


@pytest.mark.parametrize(
    "command", ["render", "check", "render --staged", "check -o json", "check -o github"]
)
def test_removing_every_agent_spares_other_projects(top: Path, command: str) -> None:
    _render(top)
    git(top, "rm", "--quiet", *(f"{name}/agents.yaml" for name in PROJECTS))
    production = tree(top / "production")
    refused = run(*command.split(), "staging area", "--offline", cwd=top)
    commands = find_commands(refused.out + refused.err)
    [arguments] = [arguments for arguments in commands if "--allow-empty" in arguments]
    assert run(*arguments, cwd=top).status == 0
    assert run("check", "staging area", "--offline", cwd=top).status == 0
    assert tree(top / "production") == production


def test_removing_every_agent_from_a_branch_spares_other_projects(top: Path) -> None:
    commit_ok(top)
    before = list_files(top)
    git(top, "rm", "--quiet", *(f"{name}/agents.yaml" for name in PROJECTS))
    commit_all(top)
    assert follow_hint(commit(top, "staging area").err, top).status == 0
    removed = set(before) - set(list_files(top))
    assert {path.partition("/")[0] for path in removed} == {"staging area"}


@pytest.mark.parametrize("output", ["github", "gitlab", "sarif", "markdown"])
def test_command_in_a_ci_report_starts_at_the_top_of_the_repository(top: Path, output: str) -> None:
    edit(top / "production/agents.yaml", "@sha256:", ":")
    report = run("check", str(top / "production"), "--offline", "-o", output, cwd=top.parent).out
    assert "kagent-render upgrade --path production Harness/shop/runtime" in report
    assert str(top) not in report


def test_upgrade_refuses_a_directory_that_does_not_exist(top: Path) -> None:
    result = run("upgrade", "--path", "staging area", "--dry-run", cwd=top / "production")
    assert (result.status, "does not exist" in result.err) == (2, True)


@pytest.mark.parametrize("commits_all", [False, True])
def test_hint_of_the_check_hook_lets_the_commit_through(top: Path, commits_all: bool) -> None:
    _render(top)
    manifest = top / "production/agents.yaml"
    edit(manifest, "gpt-5-mini", "gpt-finished")
    git(top, "add", "--all")
    environment = {}
    if commits_all:  # Git gives the hook a temporary index, and the real one lacks the edit.
        environment["GIT_INDEX_FILE"] = str(shutil.copy(top / ".git/index", top / ".git/next-index-1.lock"))
        git(top, "reset", "--quiet")
    else:
        edit(manifest, "gpt-finished", "gpt-unfinished")
    written = manifest.read_text()
    refused = run("check", "--staged", "--frozen", cwd=top, env=environment)
    follow_hint(refused.err, top)
    git(top, "add", "." if commits_all else "production/rendered")
    assert run("check", "--staged", "--frozen", cwd=top).status == 0
    assert manifest.read_text() == written


@pytest.mark.parametrize("base", ["origin/main", "refs/remotes/origin/main", "refs/tags/v1"])
def test_fetch_gets_the_base_and_not_a_tag_with_its_name(top: Path, base: str) -> None:
    _render(top)
    expected = git(top, "rev-parse", "HEAD")
    git(top, "tag", "v1")
    git(top, "switch", "--quiet", "--create", "topic")
    commit_all(top)
    git(top, "tag", "main")
    git(top.parent, "clone", "--quiet", "--depth=1", "--no-tags", "--branch=topic", top.as_uri(), "ci")
    clone = top.parent / "ci"
    [fetch] = find_commands(run("diff", base, "HEAD", "--offline", cwd=clone).err, "git")
    git(clone, *fetch)
    assert git(clone, "rev-parse", base) == expected
    assert run("diff", base, "HEAD", "--offline", cwd=clone).status == 0


def test_hint_for_a_missing_name_says_how_to_write_a_tag(top: Path) -> None:
    assert "`refs/tags/v1`" in run("diff", "v1", "--offline", cwd=top).err
    assert "refs/tags" not in run("diff", "origin/main", "--offline", cwd=top).err


@pytest.mark.parametrize("path", ["prices.yaml", "apps/prices.json"])
def test_commit_does_not_hide_plain_manifests(top: Path, path: str) -> None:
    commit_ok(top, "staging area")
    tip = add_files(top, {f"production/rendered/{path}": SHOP, "production/rendered/README.md": b""})
    refused = commit(top)
    found = [(error["reason"], error["source"]["path"]) for error in refused.errors]
    assert found == [("OutputDrift", f"production/rendered/{path}")]
    assert git(top, "rev-parse", BRANCH) == tip


def test_commit_may_move_its_own_output_to_the_parent_directory(top: Path) -> None:
    for output in ("out/main", "out"):
        (top / "production/kagent-render.yaml").write_text(json.dumps(config(output=output)))
        commit_all(top)
        commit_ok(top)
    assert not [path for path in list_files(top) if path.startswith("production/out/main/shop/")]


def test_review_does_not_say_to_delete_the_teams_kustomization(top: Path) -> None:
    (top / "production/rendered").mkdir()
    (top / "production/rendered/kustomization.yaml").write_text("resources: [../../shop]\n")
    review = run("diff", "--offline", "--path", "production", "--fail-on", "risk", cwd=top)
    assert (review.status, "`spec.output`" in review.out, "delete" in review.out) == (1, True, False)


def test_object_in_an_ignored_file_is_moved_without_its_secret(top: Path) -> None:
    objects = AGENTS.split("---\n")
    [model] = [text for text in objects if "kind: ModelConfig" in text]
    objects.remove(model)
    (top / ".gitignore").write_text("*.secret.yaml\n")
    (top / "production/agents.yaml").write_text("---\n".join(objects))
    (top / "production/model.secret.yaml").write_text(model)
    [error] = run("render", "production", "--offline", "-o", "json", cwd=top).errors
    assert "model.secret.yaml" in error["hint"]
    assert not find_commands(error["hint"], "git")


@pytest.mark.oracle
def test_file_leaves_git_lfs_without_losing_history_or_edits(top: Path) -> None:
    find_program("git-lfs")
    git(top.parent, "init", "--quiet", "--bare", "origin.git")
    git(top, "remote", "add", "origin", (top.parent / "origin.git").as_uri())
    git(top, "lfs", "install", "--local")
    git(top, "lfs", "track", "*.png")
    (top / "sort").mkdir()
    (top / "sort/SKILL.md").write_text("---\nname: sort\ndescription: Sorts parcels.\n---\nSort them.\n")
    (top / "sort/map.png").write_text("picture")
    head = commit_all(top)
    (top / "staging area/agents.yaml").write_text("unsaved")
    add_skill = ("add-skill", "sort", "--path", "production")
    pull, add = find_commands(run(*add_skill, cwd=top).err.replace("PATH", "sort/map.png"), "git")
    git(top, *pull)
    with (top / ".gitattributes").open("a") as attributes:
        attributes.write("sort/map.png !filter\n")
    git(top, *add)
    assert (git(top, "show", ":sort/map.png"), git(top, "rev-parse", "HEAD")) == ("picture", head)
    assert (top / "staging area/agents.yaml").read_text() == "unsaved"
    added = run(*add_skill, cwd=top)
    assert added.status == 0, added.err
