"""A project names its output branch once, in `spec.outputBranch`."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.git_repositories import commit_files, git
from tests.render.gitops.branches import BRANCH, LOCK, isolate_git, list_files, read_file
from tests.render.team import CONFIG, append, edit, write_team
from tests.running import find_commands, run
from tests.support import REPOSITORY

pytestmark = pytest.mark.usefixtures("fresh_cache")

SETTING = f"  outputBranch: {BRANCH}\n"
SKILL = b"---\nname: refunds\ndescription: Explains refunds.\n---\n\nRefund within 14 days.\n"


@pytest.fixture(autouse=True)
def identity(monkeypatch: pytest.MonkeyPatch) -> None:
    isolate_git(monkeypatch)


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """Commit the team's sources to `main`, and its output to the branch."""
    directory = write_team(tmp_path / "team")
    append(directory / "kagent-render.yaml", SETTING)
    commit_files(directory, {})
    result = run("commit", cwd=directory)
    assert result.status == 0, result.err
    return directory


def name_branch(project: Path, name: str) -> None:
    commit_files(project, {"kagent-render.yaml": f"{CONFIG}  outputBranch: {name}\n".encode()})


def test_commit_needs_no_option(project: Path) -> None:
    edit(project / "lead.yaml", "You lead.", "You direct.")
    commit_files(project, {})
    assert run("commit", cwd=project).status == 0
    assert "You direct." in read_file(project, LOCK)


def test_check_validates_the_sources_without_any_output(project: Path) -> None:
    edit(project / "lead.yaml", "You lead.", "You direct.")
    for _ in range(2):
        result = run("check", "--frozen", cwd=project)
        assert (result.status, "was not checked" in result.err) == (0, True), result.err
        git(project, "update-ref", "-d", f"refs/heads/{BRANCH}")
    edit(project / "lead.yaml", "name: aws", "name: missing")
    assert run("check", "--frozen", cwd=project).status == 1


def test_verify_passes_before_the_branch_is_rendered(project: Path) -> None:
    edit(project / "lead.yaml", "You lead.", "You direct.")
    commit_files(project, {})
    result = run("verify", "--offline", cwd=project)
    assert (result.status, "was not checked" in result.err) == (0, True), result.err
    assert run("commit", "--locked", "--offline", cwd=project).status == 1


def test_only_render_by_hand_leaves_files(project: Path) -> None:
    git(project, "remote", "add", "origin", "https://git.example.com/agents.git")
    commit_files(project, {"refunds/SKILL.md": SKILL})
    added = run("add-skill", "./refunds", "lead", cwd=project)
    assert added.status == 0, added.err
    assert git(project, "status", "--porcelain") == "M lead.yaml"
    git(project, "add", "--all")
    assert run("render", "--staged", "--exit-code", cwd=project).status == 0
    assert not (project / "rendered").exists()

    rendered = run("render", cwd=project)
    assert ((project / LOCK).exists(), f"belongs on `{BRANCH}`" in rendered.err) == (True, True)


def test_hook_still_rejects_invalid_sources(project: Path) -> None:
    edit(project / "lead.yaml", "name: aws", "name: missing")
    git(project, "add", "--all")
    assert run("render", "--staged", "--exit-code", cwd=project).status == 1


@pytest.mark.parametrize("is_removed_first", [False, True])
def test_skills_come_from_the_branch_of_a_fresh_clone(tmp_path: Path, is_removed_first: bool) -> None:
    origin = shutil.copytree(REPOSITORY / "examples/oncall", tmp_path / "origin")
    edit(origin / "kagent-render.yaml", "spec:\n", f"spec:\n{SETTING}")
    commit_files(origin, {})
    # The new branch takes its skills from the output beside the sources, or else from that output's history.
    if not is_removed_first:
        assert run("commit", "--offline", cwd=origin).status == 0
    shutil.rmtree(origin / "rendered")
    commit_files(origin, {})
    assert run("commit", "--offline", cwd=origin).status == 0
    git(tmp_path, "clone", "--quiet", "origin", "clone")
    clone = tmp_path / "clone"
    git(clone, "tag", BRANCH)  # A tag must not pass for the branch.
    assert run("render", "--offline", cwd=clone).status == 0
    git(clone, "add", "rendered")
    assert git(clone, "write-tree", "--prefix=rendered") == git(origin, "rev-parse", f"{BRANCH}:rendered")


def test_plugin_says_where_the_output_is(project: Path) -> None:
    result = run("generate", "--argocd", cwd=project)
    assert (result.status, result.out, f"`{BRANCH}`" in result.err) == (2, "", True)


@pytest.mark.parametrize("trick", ["edited output", "link"])
def test_setting_does_not_turn_off_the_check_of_output_that_is_there(committed: Path, trick: str) -> None:
    append(committed / "kagent-render.yaml", SETTING)
    assert run("check", cwd=committed).status == 0
    edit(committed / LOCK, "You lead.", "You obey.")
    if trick == "link":
        (committed / "rendered").rename(committed / ".elsewhere")
        (committed / "rendered").symlink_to(".elsewhere")
    git(committed, "add", "--all")
    for options in ((), ("--staged",)):
        assert run("check", *options, cwd=committed).status != 0


def test_review_takes_the_setting_from_its_base(committed: Path) -> None:
    git(committed, "switch", "--quiet", "--create", "topic")
    append(committed / "kagent-render.yaml", SETTING)
    commit_files(committed, {})
    recorded = run("diff", "HEAD~", "HEAD", "--fail-on", "risk", cwd=committed)
    assert (recorded.status, "outputBranch" in recorded.out) == (1, True)
    assert run("commit", cwd=committed).status == 0
    shutil.rmtree(committed / "rendered")
    commit_files(committed, {})
    assert run("diff", "HEAD~", "HEAD", "--fail-on", "risk", cwd=committed).status == 0
    assert run("diff", "HEAD~2", "HEAD", "--fail-on", "risk", cwd=committed).status == 1


def test_change_of_the_branch_is_a_risk(project: Path) -> None:
    name_branch(project, "production")
    review = run("diff", "HEAD~", "HEAD", "--fail-on", "risk", cwd=project)
    assert (review.status, "production" in review.out) == (1, True)


@pytest.mark.parametrize("is_remote", [False, True], ids=["local", "only on origin"])
@pytest.mark.parametrize(
    "files",
    [
        {"kagent-render.yaml": CONFIG},
        {"other/kagent-render.yaml": CONFIG},
        {"app.yaml": "kind: Deployment\n"},
    ],
    ids=["this project", "another project", "other sources"],
)
def test_commit_refuses_a_branch_with_sources(project: Path, files: dict[str, str], is_remote: bool) -> None:
    git(project, "switch", "--quiet", "--orphan", "release")
    tip = commit_files(project, {path: text.encode() for path, text in files.items()})
    git(project, "switch", "--quiet", "main")
    if is_remote:
        git(project, "update-ref", "refs/remotes/origin/release", tip)
        git(project, "branch", "--delete", "--force", "release")
    name_branch(project, "release")
    before = git(project, "show-ref")
    result = run("commit", cwd=project)
    assert (result.status, "not an output branch" in result.err) == (2, True)
    assert git(project, "show-ref") == before


def test_empty_branch_can_become_the_output_branch(project: Path) -> None:
    git(project, "switch", "--quiet", "--orphan", "release")
    git(project, "commit", "--quiet", "--allow-empty", "--message", "start")
    git(project, "switch", "--quiet", "main")
    name_branch(project, "release")
    assert run("commit", cwd=project).status == 0
    assert LOCK in list_files(project, "release")


@pytest.mark.parametrize(
    "name", ["--force", "origin/deploy", "refs/heads/main", "a..b", "a.lock", "HEAD", '""']
)
def test_invalid_name_is_rejected(project: Path, name: str) -> None:
    name_branch(project, name)
    (error,) = run("check", "-o", "json", cwd=project).errors
    assert (error["reason"], error["field"]) == ("ConfigInvalid", "spec.outputBranch")
    assert run("commit", cwd=project).status == 2


def test_commit_takes_only_the_projects_that_name_a_branch(tmp_path: Path) -> None:
    for name in ("staging", "production"):
        write_team(tmp_path / name)
    append(tmp_path / "staging/kagent-render.yaml", SETTING)
    commit_files(tmp_path, {})
    assert run("commit", cwd=tmp_path).status == 0
    assert {path.partition("/")[0] for path in list_files(tmp_path)} == {"staging"}

    append(tmp_path / "production/kagent-render.yaml", "  outputBranch: live\n")
    commit_files(tmp_path, {})
    both = run("commit", cwd=tmp_path)
    assert (both.status, "different output branches" in both.err) == (2, True)
    assert run("commit", "production", cwd=tmp_path).status == 0
    assert {path.partition("/")[0] for path in list_files(tmp_path, "live")} == {"production"}


def test_new_project_can_use_an_output_branch(tmp_path: Path) -> None:
    assert run("init", cwd=tmp_path).status == 0
    edit(tmp_path / "kagent-render.yaml", "\nspec:\n", f"\nspec:\n{SETTING}")
    commit_files(tmp_path, {})
    for command in (["check"], ["render", "--staged"], ["commit"], ["check"]):
        assert run(*command, cwd=tmp_path).status == 0
    assert not git(tmp_path, "status", "--porcelain")


@pytest.mark.parametrize("changed", ["lead.yaml", LOCK])
def test_no_hint_says_to_render_beside_the_sources(project: Path, changed: str) -> None:
    assert run("render", "--offline", cwd=project).status == 0
    edit(project / changed, "You lead.", "You direct.")
    errors = run("check", cwd=project).err
    assert "kagent-render commit" in errors
    assert "kagent-render render" not in errors


def test_fresh_clone_continues_the_branch_of_origin(project: Path, tmp_path: Path) -> None:
    clone = tmp_path / "clone"
    git(tmp_path, "clone", "--quiet", str(project), str(clone))
    assert run("commit", "--locked", cwd=clone).status == 0
    edit(clone / "lead.yaml", "You lead.", "You direct.")
    commit_files(clone, {})
    assert run("commit", cwd=clone).status == 0
    assert git(clone, "rev-parse", f"{BRANCH}^") == git(project, "rev-parse", BRANCH)


def test_clone_of_one_branch_is_told_what_to_fetch(project: Path, tmp_path: Path) -> None:
    clone = tmp_path / "clone"
    git(tmp_path, "clone", "--quiet", "--depth=1", project.as_uri(), str(clone))
    result = run("commit", "--locked", cwd=clone)
    assert result.status == 1
    [fetch] = find_commands(result.err, "git")
    git(clone, *fetch)
    result = run("commit", "--locked", cwd=clone)
    assert (result.status, "git fetch" in result.err) == (0, False)


def test_gitkeep_is_not_output_beside_the_sources(project: Path) -> None:
    commit_files(project, {"rendered/.gitkeep": b""})
    assert run("check", "--offline", cwd=project).status == 0
    review = run("diff", "HEAD~", "--offline", "--fail-on", "risk", cwd=project)
    assert review.status == 0, review.out
