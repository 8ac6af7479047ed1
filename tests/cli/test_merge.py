"""Test the merge driver by running real Git merges, rebases and cherry-picks."""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.cli.branches import isolate_git
from tests.cli.platform import DIRECTORY, write_platform
from tests.cli.team import (
    LOCK,
    MEMBER,
    PAIR_DIRECTORY,
    actor_templates,
    edit,
    lock_spec,
    switch_to_ateapi,
    write_team,
)
from tests.running import run
from tests.source.git_repositories import ENVIRONMENT, git
from tests.support import REPOSITORY, find_program

pytestmark = pytest.mark.process

Edit = Callable[[Path], None]


@pytest.fixture(scope="module", autouse=True)
def git_environment(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Isolate Git and put `kagent-render` on PATH for the driver and the hook."""
    directory = tmp_path_factory.mktemp("bin")
    program = directory / "kagent-render"
    program.write_text(f'#!/bin/sh\nPYTHONPATH={REPOSITORY} exec {sys.executable} -m kagent_render "$@"\n')
    program.chmod(0o755)
    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(ENVIRONMENT, "PATH", f"{directory}:{ENVIRONMENT['PATH']}")
        isolate_git(patch)
        patch.setitem(ENVIRONMENT, "GIT_EDITOR", ":")
        yield


def init_repository(directory: Path, *, install_driver: bool) -> Path:
    git(directory, "init", "--quiet", "--initial-branch=main", "--template=", ".")
    _commit_all(directory, "start")
    if install_driver:
        assert run("merge", "--install", cwd=directory).status == 0
    return directory


def _commit_all(directory: Path, message: str, *, rendered: bool = True) -> None:
    if rendered:
        result = run("render", "--offline", cwd=directory)
        assert result.status == 0, result.err
    git(directory, "add", "--all", ".")
    git(directory, "commit", "--quiet", "--message", message)


@pytest.fixture(scope="module")
def base_repository(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return init_repository(write_team(tmp_path_factory.mktemp("merge") / "team"), install_driver=True)


@pytest.fixture
def team(base_repository: Path, tmp_path: Path) -> Path:
    return shutil.copytree(base_repository, tmp_path / "team", symlinks=True)


@pytest.fixture
def no_driver(team: Path) -> Path:
    """Return a repository without the merge driver."""
    git(team, "config", "--remove-section", "merge.kagent-render")
    (team / ".git" / "info" / "attributes").unlink()
    (team / ".git" / "hooks" / "pre-merge-commit").unlink()
    return team


def edit_lead(old: str, new: str) -> Edit:
    return lambda directory: edit(directory / "lead.yaml", old, new)


def add_agent(name: str) -> Edit:
    def write(directory: Path) -> None:
        (directory / f"{name}.yaml").write_text(MEMBER.format(name))

    return write


PROMPT = edit_lead("You lead.", "You lead them.")
DESCRIPTION = edit_lead("description: Leads.", "description: Leads all.")
TOOLS = edit_lead("tools: [find, open]", "tools: [find]")


def fork(directory: Path, ours: Edit, theirs: Edit, *, rendered: bool = True) -> None:
    """Commit one edit to `main` and another to a new branch, `topic`. Leave `main` checked out."""
    git(directory, "checkout", "--quiet", "-b", "topic")
    theirs(directory)
    _commit_all(directory, "theirs", rendered=rendered)
    git(directory, "checkout", "--quiet", "main")
    ours(directory)
    _commit_all(directory, "ours", rendered=rendered)


def try_git(directory: Path, *arguments: str) -> tuple[int, str]:
    result = subprocess.run(
        ["git", *arguments], cwd=directory, env=ENVIRONMENT, capture_output=True, text=True
    )
    return result.returncode, result.stdout + result.stderr


def finish(directory: Path) -> None:
    result = run("merge", "--finish", cwd=directory)
    assert result.status == 0, result.err


def check_errors(directory: Path) -> set[str]:
    return {error["reason"] for error in run("check", "--offline", "-o", "json", cwd=directory).errors}


def is_current(directory: Path) -> bool:
    """Check that everything is committed and that `check` passes."""
    return git(directory, "status", "--porcelain") == "" and not check_errors(directory)


def test_different_pairs_merge_cleanly(team: Path) -> None:
    fork(team, add_agent("alpha"), add_agent("beta"))
    status, output = try_git(team, "merge", "--quiet", "--no-edit", "topic")
    assert status == 0, output
    assert is_current(team)


def test_removed_pair_is_not_restored_by_adjacent_addition(team: Path) -> None:
    add_agent("alpha")(team)
    _commit_all(team, "alpha")
    fork(team, lambda directory: (directory / "alpha.yaml").unlink(), add_agent("beta"))
    status, output = try_git(team, "merge", "--quiet", "--no-edit", "topic")
    assert status == 0, output
    assert is_current(team)


def test_merge_without_driver_only_misorders_kustomization(no_driver: Path) -> None:
    fork(no_driver, add_agent("zeta"), add_agent("omega"))
    status, output = try_git(no_driver, "merge", "--quiet", "--no-edit", "topic")
    assert status == 0, output
    assert check_errors(no_driver) == {"OutputDrift"}
    assert run("render", "--offline", cwd=no_driver).status == 0
    assert git(no_driver, "diff", "--name-only") == "rendered/team/kustomization.yaml"


def test_same_pair_needs_only_git_commit(team: Path) -> None:
    fork(team, DESCRIPTION, PROMPT)
    status, output = try_git(team, "merge", "--no-edit", "topic")
    assert status == 1
    assert "CONFLICT" not in output
    assert "git commit --no-edit" in output
    git(team, "commit", "--quiet", "--no-edit")
    assert is_current(team)
    assert len(git(team, "log", "-1", "--format=%P").split()) == 2
    prompts = [prompt["text"] for prompt in lock_spec(team)["prompts"]]
    assert any("You lead them." in text for text in prompts)


def test_revisions_of_both_sides_are_retained(team: Path) -> None:
    fork(team, TOOLS, PROMPT)
    revisions = [_revision(team, side) for side in ("main", "topic")]
    try_git(team, "merge", "--no-edit", "topic")
    git(team, "commit", "--quiet", "--no-edit")
    spec = lock_spec(team)
    assert [entry["revision"] for entry in spec["retained"]] == revisions
    assert {name for entry in spec["retained"] for name in entry["actorTemplates"]} < actor_templates(team)
    assert is_current(team)


def _revision(directory: Path, side: str) -> str:
    text = git(directory, "show", f"{side}:{LOCK}")
    return text.partition("\n  revision: ")[2].partition("\n")[0]


def test_finish_completes_merge_without_hook(team: Path) -> None:
    """Without the hook, the driver reports a conflict because the new ActorTemplates are missing."""
    (team / ".git" / "hooks" / "pre-merge-commit").unlink()
    fork(team, TOOLS, PROMPT)
    status, output = try_git(team, "merge", "--no-edit", "topic")
    assert status == 1
    assert "kagent-render merge --finish" in output
    assert f"UU {LOCK}" in git(team, "status", "--porcelain").splitlines()
    finish(team)
    git(team, "commit", "--quiet", "--no-edit")
    assert is_current(team)
    assert len(lock_spec(team)["retained"]) == 2


def test_unrelated_conflict_leaves_lock_unmerged(team: Path) -> None:
    """Git skips the hook after a conflict, so the driver must not accept the lock."""

    def with_readme(text: str, change: Edit) -> Edit:
        def write(directory: Path) -> None:
            (directory / "README.md").write_text(text)
            change(directory)

        return write

    fork(team, with_readme("ours", TOOLS), with_readme("theirs", PROMPT))
    status, output = try_git(team, "merge", "--no-edit", "topic")
    assert status == 1
    assert "kagent-render merge --finish" in output
    (team / "README.md").write_text("both")
    git(team, "add", "README.md")
    assert try_git(team, "commit", "--no-edit")[0] != 0
    finish(team)
    git(team, "commit", "--quiet", "--no-edit")
    assert is_current(team)


@pytest.mark.parametrize(
    ("begin", "resume", "rendered"),
    [
        (["rebase", "main", "topic"], ["rebase", "--continue"], True),
        (["cherry-pick", "topic"], ["cherry-pick", "--continue"], True),
        (["pull", "--no-rebase", "--no-edit", ".", "topic"], ["commit", "--no-edit"], True),
        (["pull", "--rebase", ".", "topic"], ["rebase", "--continue"], True),
        (["merge", "--no-commit", "topic"], ["commit", "--no-edit"], True),
        (["merge", "--squash", "topic"], ["commit", "-m", "squashed"], True),
        (
            ["merge", "-s", "resolve", "topic"],
            ["commit", "--no-edit"],
            False,
        ),  # this strategy ignores merge drivers
    ],
)
def test_finish_completes_every_kind_of_merge(
    team: Path, begin: list[str], resume: list[str], rendered: bool
) -> None:
    fork(team, DESCRIPTION, PROMPT)
    _, output = try_git(team, *begin)
    assert ("rendered the lock of team/runtime/lead" in output) is rendered
    assert ("<<<<<<<" not in (team / LOCK).read_text()) is rendered
    finish(team)
    status, output = try_git(team, *resume)
    assert status == 0, output
    assert is_current(team)
    assert "You lead them." in (team / "lead.yaml").read_text()
    assert "Leads all." in (team / "lead.yaml").read_text()


def test_rebase_stops_at_each_conflicting_commit(team: Path) -> None:
    git(team, "checkout", "--quiet", "-b", "topic")
    for old, new in (("You lead.", "You lead 1."), ("You lead 1.", "You lead 2.")):
        edit_lead(old, new)(team)
        _commit_all(team, new)
    git(team, "checkout", "--quiet", "main")
    DESCRIPTION(team)
    _commit_all(team, "ours")
    status, _ = try_git(team, "rebase", "main", "topic")
    for _ in range(2):
        assert status == 1
        finish(team)
        status, _ = try_git(team, "rebase", "--continue")
    assert status == 0
    assert is_current(team)


def test_stash_pop(team: Path) -> None:
    PROMPT(team)
    assert run("render", "--offline", cwd=team).status == 0
    git(team, "add", "--all", ".")
    git(team, "stash")
    DESCRIPTION(team)
    _commit_all(team, "ours")
    status, output = try_git(team, "stash", "pop")
    assert (status, "<<<<<<<" in (team / LOCK).read_text()) == (1, False), output
    finish(team)
    assert check_errors(team) == set()


def test_revert(team: Path) -> None:
    PROMPT(team)
    _commit_all(team, "to be reverted")
    DESCRIPTION(team)
    _commit_all(team, "ours")
    try_git(team, "revert", "--no-edit", "HEAD~1")
    finish(team)
    try_git(team, "revert", "--continue")
    assert is_current(team)


def test_source_conflict_leaves_labelled_markers(team: Path) -> None:
    fork(team, PROMPT, edit_lead("You lead.", "You follow."))
    ours, theirs = (_revision(team, side)[:19] for side in ("main", "topic"))
    status, output = try_git(team, "merge", "--no-edit", "topic")
    assert status == 1
    assert "`lead.yaml` also has conflicts" in output
    text = (team / LOCK).read_text()
    assert f"<<<<<<< ours team/runtime/lead {ours}\n" in text
    assert f">>>>>>> theirs team/runtime/lead {theirs}\n" in text
    git(team, "checkout", "--quiet", "--ours", "lead.yaml")
    assert "LockConflict" in check_errors(team)
    git(team, "add", "lead.yaml")
    finish(team)
    git(team, "commit", "--quiet", "--no-edit")
    assert is_current(team)


def test_finish_fails_while_manifest_has_conflicts(team: Path) -> None:
    fork(team, PROMPT, edit_lead("You lead.", "You follow."))
    try_git(team, "merge", "--no-edit", "topic")
    result = run("merge", "--finish", cwd=team)
    assert (result.status, "YAMLInvalid" in result.err) == (1, True)
    assert f"UU {LOCK}" in git(team, "status", "--porcelain").splitlines()


def test_edited_lock_is_not_merged(team: Path) -> None:
    def tamper(directory: Path) -> None:
        TOOLS(directory)
        assert run("render", "--offline", cwd=directory).status == 0
        edit(directory / LOCK, "    variant: python", "    variant: claude")

    git(team, "checkout", "--quiet", "-b", "topic")
    tamper(team)
    _commit_all(team, "tampered", rendered=False)
    git(team, "checkout", "--quiet", "main")
    PROMPT(team)
    _commit_all(team, "ours")
    status, output = try_git(team, "merge", "--no-edit", "topic")
    assert (status, "invalid lock (theirs)" in output) == (1, True)
    assert "LockConflict" in check_errors(team)


def test_criss_cross_merge(team: Path) -> None:
    fork(team, DESCRIPTION, PROMPT)
    for branch, other in (("main", "topic~0"), ("topic", "main~1")):
        git(team, "checkout", "--quiet", branch)
        try_git(team, "merge", "--no-edit", git(team, "rev-parse", other) if branch == "main" else "first")
        finish(team)
        try_git(team, "commit", "--quiet", "--no-edit")
        if branch == "main":
            git(team, "branch", "first", "main~1")
    assert len(git(team, "merge-base", "--all", "main", "topic").split()) == 2
    TOOLS(team)
    _commit_all(team, "tools")
    git(team, "checkout", "--quiet", "main")
    edit_lead("tier: gold", "tier: silver")(team)
    _commit_all(team, "tier")
    try_git(team, "merge", "--no-edit", "topic")
    finish(team)
    try_git(team, "commit", "--quiet", "--no-edit")
    assert is_current(team)
    assert "tools: [find]" in (team / "lead.yaml").read_text()


def test_bad_octopus_merge_is_detected(team: Path) -> None:
    git(team, "branch", "one")
    fork(team, DESCRIPTION, PROMPT)
    git(team, "checkout", "--quiet", "one")
    TOOLS(team)
    _commit_all(team, "tools")
    git(team, "checkout", "--quiet", "main")
    status, _ = try_git(team, "merge", "--no-edit", "topic", "one")
    assert status != 0 or check_errors(team)


def test_missing_driver_program_leaves_conflict(team: Path) -> None:
    git(team, "config", "merge.kagent-render.driver", "no-such-program %O %A %B %P")
    fork(team, DESCRIPTION, PROMPT)
    status, _ = try_git(team, "merge", "--no-edit", "topic")
    assert status == 1
    assert f"UU {LOCK}" in git(team, "status", "--porcelain").splitlines()


def test_branch_name_cannot_inject_commands(team: Path) -> None:
    name = "$(touch${IFS}pwned);x"
    fork(team, DESCRIPTION, PROMPT)
    git(team, "branch", name, "topic")
    try_git(team, "merge", "--no-edit", name)
    assert list(team.glob("pwned*")) == []
    finish(team)
    git(team, "commit", "--quiet", "--no-edit")
    assert is_current(team)


@pytest.mark.parametrize("named", [True, False])
def test_label_identifies_unreferenced_commit(team: Path, tmp_path: Path, named: bool) -> None:
    fork(team, DESCRIPTION, PROMPT)
    picked = git(team, "rev-parse", "--short", "topic")
    git(team, "branch", "--delete", "--force", "topic")
    files = []
    for name, commit in (("base", "main~1"), ("ours", "main"), ("theirs", picked)):
        files.append(tmp_path / name)
        files[-1].write_text(git(team, "show", f"{commit}:{LOCK}") + "\n")
    labels = ("parent", "HEAD", f"{picked} (theirs)") if named else ("%S", "%X", "%Y")
    result = run("merge", *map(str, files), LOCK, *labels, cwd=team)
    assert result.status == 1
    assert ("rendered the lock" in result.err) is named
    assert ("cannot determine which commits" in result.err) is not named
    assert ("<<<<<<< ours" in files[1].read_text()) is not named


def test_merge_in_linked_working_tree(team: Path, tmp_path: Path) -> None:
    fork(team, DESCRIPTION, PROMPT)
    linked = tmp_path / "linked"
    git(team, "worktree", "add", "--quiet", "-b", "linked", str(linked), "main")
    _, output = try_git(linked, "merge", "--no-edit", "topic")
    assert "git commit --no-edit" in output
    git(linked, "commit", "--quiet", "--no-edit")
    assert is_current(linked)


def test_unmanaged_files_are_not_staged(team: Path) -> None:
    fork(team, DESCRIPTION, PROMPT)
    (team / "rendered" / "notes.txt").write_text("mine")
    try_git(team, "merge", "--no-edit", "topic")
    git(team, "commit", "--quiet", "--no-edit")
    assert git(team, "status", "--porcelain") == "?? rendered/notes.txt"


@pytest.mark.parametrize(
    "begin",
    [["merge", "--no-edit", "topic"], ["rebase", "main", "topic"], ["cherry-pick", "topic"]],
    ids=" ".join,
)
def test_platform_agent_output_is_merged(tmp_path: Path, begin: list[str]) -> None:
    directory = init_repository(write_platform(tmp_path / "platform"), install_driver=True)
    fork(
        directory,
        lambda root: edit(root / "stockout.yaml", "      - stockout\n", "      - stockout\n      - more\n"),
        lambda root: edit(root / "investigator.yaml", "imagePullPolicy: Always", "imagePullPolicy: Never"),
    )
    _, output = try_git(directory, *begin)
    finish(directory)
    for name in ("commit", "rebase", "cherry-pick"):
        try_git(directory, *((name, "--no-edit") if name == "commit" else (name, "--continue")))
    assert "<<<<<<<" not in (directory / DIRECTORY / "revision.lock.yaml").read_text()
    assert is_current(directory), output


def test_image_pins_survive_conflicted_lock(tmp_path: Path) -> None:
    """Conflict markers in a lock must not cause image tags to be resolved again."""
    directory = init_repository(write_platform(tmp_path / "platform"), install_driver=False)
    fork(
        directory,
        lambda root: edit(root / "stockout.yaml", "      - stockout\n", "      - stockout\n      - more\n"),
        lambda root: edit(root / "stockout.yaml", "      google_chat:", "      google_mail:"),
    )
    try_git(directory, "merge", "--no-edit", "topic")
    assert "<<<<<<<" in (directory / DIRECTORY / "revision.lock.yaml").read_text()
    git(directory, "checkout", "--quiet", "--theirs", "stockout.yaml")
    git(directory, "add", "stockout.yaml")
    assert run("render", "--offline", cwd=directory).status == 0


@pytest.fixture(params=[True, False], ids=["with driver", "without driver"])
def config_map_team(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """Create a repository whose pairs are packaged in ConfigMaps."""
    return init_repository(switch_to_ateapi(write_team(tmp_path / "team")), install_driver=request.param)


def kustomize(directory: Path) -> list[Any]:
    command = [find_program("kubectl"), "kustomize", str(directory)]
    output = subprocess.run(command, capture_output=True, check=True).stdout
    return list(yaml.load_all(output, yaml.CSafeLoader))


@pytest.mark.server
@pytest.mark.parametrize(
    "theirs",
    [edit_lead("You lead.", "You lead ${TEAM}."), DESCRIPTION],
    ids=["prompt with variable", "description"],
)
def test_merged_config_map_contains_templates_of_both_sides(config_map_team: Path, theirs: Edit) -> None:
    team = config_map_team
    fork(team, TOOLS, theirs)
    assert try_git(team, "merge", "--no-edit", "topic")[0] == 1
    finish(team)
    git(team, "commit", "--quiet", "--no-edit")
    assert is_current(team)
    (config_map,) = kustomize(team / PAIR_DIRECTORY)
    assert {key.removesuffix(".yaml") for key in config_map["data"]} - {"revision.lock"} == actor_templates(
        team
    )


@pytest.mark.server
def test_config_maps_of_different_pairs_merge_cleanly(config_map_team: Path) -> None:
    team = config_map_team
    fork(team, add_agent("alpha"), add_agent("omega"))
    status, output = try_git(team, "merge", "--quiet", "--no-edit", "topic")
    assert status == 0, output
    assert len(kustomize(team / "rendered")) == len(list(team.rglob("revision.lock.yaml"))) == 5
    assert run("render", "--offline", cwd=team).status == 0
    assert git(team, "diff", "--name-only") in ("", "rendered/team/kustomization.yaml")


def test_hand_edited_config_map_generator_stops_merge(config_map_team: Path) -> None:
    team = config_map_team
    path = team / PAIR_DIRECTORY / "kustomization.yaml"
    fork(team, TOOLS, PROMPT)
    git(team, "checkout", "--quiet", "topic")
    edit(path, "  files:\n", "  literals: [a=b]\n  files:\n")
    _commit_all(team, "edit by hand", rendered=False)
    git(team, "checkout", "--quiet", "main")
    assert try_git(team, "merge", "--no-edit", "topic")[0] == 1
    finish(team)
    git(team, "commit", "--quiet", "--no-edit")
    assert is_current(team)
    assert "literals" not in path.read_text()
