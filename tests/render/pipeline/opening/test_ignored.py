"""The renderer reads and writes only what a commit would hold, and says so if it cannot ask Git."""

from __future__ import annotations

import re
import shutil
from pathlib import Path

import pytest

from tests.fleets import write_fleet_team
from tests.git_repositories import commit_all, git
from tests.render.repository import Repository, flux
from tests.running import run, tree
from tests.support import REPOSITORY


@pytest.fixture(params=["", "agents"], ids=["top", "subdirectory"])
def repo(tmp_path: Path, request: pytest.FixtureRequest) -> Repository:
    repo = Repository(tmp_path / request.param)
    write_fleet_team(repo.path, "shop", ["clerk"])
    repo.render()
    commit_all(tmp_path)
    return repo


def test_ignored_inputs_are_skipped_unless_they_are_tracked(repo: Repository) -> None:
    text = (repo.path / "shop/agents.yaml").read_text()
    repo.write(dict.fromkeys(["dist/all.yaml", "new/mine.local.yaml", ".kagent/external/a.yaml"], text))
    repo.write({".gitignore": "dist/\n*.local.yaml\n.kagent/\nworktrees\nshop/\nlink\n"})
    (repo.path / "link").symlink_to("..")
    write_fleet_team(repo.path / "worktrees/other", "yard", ["welder"])
    result = repo.run("render", "--strict")
    assert (result.errors, result.json["changed"]) == ([], [])

    # By itself, the ignored project works like one outside Git.
    assert "welder" in Repository(repo.path / "worktrees/other").render()


@pytest.mark.parametrize("flags", [(), ("--staged",)])
def test_reference_to_an_ignored_manifest_names_it(repo: Repository, flags: tuple[str, ...]) -> None:
    harness, model, agent = (repo.path / "shop/agents.yaml").read_text().split("---\n")
    repo.write(
        {".gitignore": "*secret*", "secret-model.yaml": model, "shop/agents.yaml": f"{harness}---\n{agent}"}
    )
    git(repo.path, "add", "--all")
    (error,) = repo.run("render", *flags).errors
    assert (error["reason"], "`secret-model.yaml`" in error["hint"]) == ("ModelConfigNotFound", True)


def test_kustomization_cannot_list_an_ignored_file(repo: Repository, tmp_path: Path) -> None:
    harness, model, agent = (repo.path / "shop/agents.yaml").read_text().split("---\n")
    repo.write(
        {".gitignore": "mine.yaml", "shop/mine.yaml": agent, "shop/agents.yaml": f"{harness}---\n{model}"}
    )
    repo.write({"shop/kustomization.yaml": "resources: [agents.yaml, mine.yaml]"})
    assert "`shop/mine.yaml` is not in Git" in repo.run("render").errors[0]["message"]

    # If Git cannot say which files are private, that does not make all of them public.
    (tmp_path / ".git/index").write_text("damaged")
    result = run("check", cwd=repo.path)
    assert result.status != 0
    assert "`git ls-files` failed" in result.err


def test_ignored_tool_pins_are_reported(repo: Repository) -> None:
    repo.write({".gitignore": "tools/", ".kagent/tools/shop/orders.yaml": ""})
    assert repo.findings("warning") == [("SourceSkipped", ".kagent/tools/shop/orders.yaml")]


@pytest.mark.parametrize("rule", ["logs/", "*.lock.yaml", "rendered/"])
def test_ignored_output_is_an_error_until_the_hint_is_followed(repo: Repository, rule: str) -> None:
    write_fleet_team(repo.path, "shop", ["clerk", "logs"])
    repo.write({".gitignore": f"# Local files\n{rule}\n"})
    git(repo.path, "add", "--all")
    before = tree(repo.path / "rendered")
    for command in (["check"], ["render"], ["render", "--staged"]):
        error = repo.run(*command).errors[0]
        assert error["reason"] == "OutputDrift"
        assert f"`{rule}`" in error["message"]
        assert "line 2" in error["message"]
    assert tree(repo.path / "rendered") == before
    *lines, _ = error["hint"].split("`")[1::2]
    repo.write({".gitignore": "\n".join([rule, *lines])})
    repo.render()


def test_hint_about_ignored_output_exposes_nothing_else(repo: Repository, tmp_path: Path) -> None:
    git(repo.path, "rm", "-r", "--quiet", "rendered")
    (tmp_path / ".gitignore").write_text("**/rendered/\n")
    repo.write({"chart/rendered/secret.yaml": "", "rendered/.env": ""})
    # No rule for the whole output directory could leave this file ignored.
    (error,) = repo.run("render").errors
    assert ("`rendered/.env`" in error["hint"], "`!" in error["hint"]) == (True, False)

    repo.write({"rendered/.env": None})
    (error,) = repo.run("render").errors
    *lines, file = error["hint"].split("`")[1::2]
    with (tmp_path / file).open("a") as rules:
        rules.write("\n".join(lines))
    repo.render()
    git(tmp_path, "add", ".")
    assert git(repo.path, "ls-files", "chart") == ""


@pytest.mark.parametrize(
    ("env", "cause"),
    [({"PATH": ""}, "not installed"), ({"GIT_TEST_ASSUME_DIFFERENT_OWNER": "1"}, "safe.directory")],
)
def test_failure_of_git_is_no_answer(tmp_path: Path, env: dict[str, str], cause: str) -> None:
    for example in ("incident", "oncall"):
        commit_all(shutil.copytree(REPOSITORY / "examples" / example, tmp_path / example))
    passed = run("check", "--frozen", "--strict", cwd=tmp_path / "incident", env=env)
    assert (passed.status, "warning" in passed.err) == (0, False)
    # If the check fails, an ignored file may be the cause, so the note becomes a warning.
    (tmp_path / "incident/rendered/extra.yaml").touch()
    failed = run("check", "--frozen", "-o", "json", cwd=tmp_path / "incident", env=env).json["diagnostics"]
    assert [found["severity"] for found in failed if found["reason"] == "SourceUnreadable"] == ["warning"]
    results = [
        run(command, "--offline", cwd=tmp_path / "incident", env=env) for command in ("render", "diff")
    ]
    # Only Git knows which files of a skill in the repository would be committed.
    for file in (tmp_path / "oncall").glob("agents/*.yaml"):
        file.write_text(re.sub(r" *git:\n.*url:.*\n.*commit:.*\n", "", file.read_text()))
    results.append(run("check", "--frozen", cwd=tmp_path / "oncall", env=env))
    for result in results:
        assert (result.status in (1, 2), cause in result.err) == (True, True), result.err


def test_error_about_a_discovered_deployer_names_its_exclusion(tmp_path: Path) -> None:
    write_fleet_team(tmp_path, "shop", ["clerk"])
    repo, settings = Repository(tmp_path), (tmp_path / "kagent-render.yaml").read_text()
    repo.write({"tests/flux.yaml": flux("./", components=["missing"])})
    commit_all(tmp_path)
    assert '"!tests/flux.yaml"' in repo.run("render").errors[0]["hint"]
    repo.write({"kagent-render.yaml": None})
    assert '"!tests/flux.yaml"' in run("init", cwd=tmp_path).err
    repo.write({"kagent-render.yaml": settings + '  sources: ["!tests/flux.yaml"]\n'})
    assert "clerk" in repo.render("--strict")


def test_submodule_has_its_own_rules(repo: Repository, tmp_path: Path) -> None:
    repo.write(
        {"vendor/.gitignore": "dist/", "vendor/dist/a.yaml": (repo.path / "shop/agents.yaml").read_text()}
    )
    git(repo.path / "vendor", "init", "--quiet", f"--separate-git-dir={tmp_path}/.git/vendor")
    repo.render("--strict")


def test_broken_repository_is_not_taken_for_an_empty_one(repo: Repository, tmp_path: Path) -> None:
    (tmp_path / ".git/config").write_text("[[")
    for command in ("diff", "render"):
        result = run(command, "--offline", cwd=repo.path)
        assert (result.status in (1, 2), "bad config" in result.err) == (True, True), result.err


def test_output_that_is_ignored_before_its_first_render_is_an_error(tmp_path: Path) -> None:
    repo = Repository(tmp_path)
    write_fleet_team(tmp_path, "shop", ["clerk"])
    repo.write({".gitignore": "rendered/"})
    commit_all(tmp_path)
    assert [error["reason"] for error in repo.run("render").errors] == ["OutputDrift"]
