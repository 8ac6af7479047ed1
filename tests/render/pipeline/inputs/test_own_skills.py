"""Test skills that are pinned to a commit of the project's own repository, which no server has."""

from __future__ import annotations

from pathlib import Path

import pytest

import kagent_apply
from kagent_render import Project, RenderError
from tests.git_repositories import commit_all, git
from tests.render.team import edit
from tests.running import run

_SKILL = "skills/triage/SKILL.md"


def _previewed_skill(root: Path, **skills: Path) -> str:
    plan = Project.open(root).preview(skills=skills)
    (files,) = plan.skills(plan.locked[0]).values()
    return files.read("SKILL.md").decode()


@pytest.fixture
def project(tmp_path: Path, request: pytest.FixtureRequest) -> Path:
    git(tmp_path, "init", "-q", "-b", "main")
    git(tmp_path, "remote", "add", "origin", "git@git.invalid:agents")
    run("init", "--target", getattr(request, "param", "ateapi/v1"), cwd=tmp_path)
    (tmp_path / _SKILL).parent.mkdir(parents=True)
    (tmp_path / _SKILL).write_text("---\nname: triage\ndescription: Finds faults.\n---\nFirst.\n")
    if hasattr(request, "param"):
        assert "git add skills/triage" in run("add-skill", "skills/triage", cwd=tmp_path).err
    commit_all(tmp_path)
    added = run("add-skill", "skills/triage", cwd=tmp_path)
    if not hasattr(request, "param"):
        pin = "git:\n        url: https://git.invalid/agents\n        commit: main\n      path:"
        edit(tmp_path / "agents/assistant.yaml", "path:", pin)
        added = run("upgrade", "triage", cwd=tmp_path)
    assert added.status == 0, added.err
    commit_all(tmp_path)
    return tmp_path


def test_upgrade_moves_the_pin_only_if_the_skill_changed(project: Path) -> None:
    assert run("upgrade", "triage", cwd=project).status == 0
    assert git(project, "status", "--short") == ""
    edit(project / _SKILL, "First", "Second")
    commit_all(project)
    assert run("upgrade", "triage", cwd=project).status == 0
    assert "+Second." in run("diff", cwd=project).out
    assert run("check", "--offline", "--no-cache", "-o", "json", cwd=project).json["diagnostics"] == []


def test_upgrade_stays_on_the_branch_that_the_pin_names(project: Path) -> None:
    manifest = project / "agents/assistant.yaml"
    edit(manifest, "# main", "# stable")
    edit(project / _SKILL, "First", "Released")
    commit_all(project)
    git(project, "branch", "stable")
    edit(project / _SKILL, "Released", "Draft")
    commit_all(project)
    assert run("upgrade", "triage", cwd=project).status == 0
    assert git(project, "rev-parse", "stable") in manifest.read_text()


def test_edit_is_previewed_and_reported(project: Path) -> None:
    edit(project / _SKILL, "First", "Second")
    assert "Second." in _previewed_skill(project)
    for command in ("check", "diff"):
        done = run(command, "-o", "json", cwd=project)
        assert (done.status, [diagnostic["reason"] for diagnostic in done.json["diagnostics"]]) == (
            0,
            ["SkillPinOutdated"],
        )


def test_replaced_skill_is_not_downloaded(project: Path) -> None:
    git(project, "remote", "remove", "origin")
    edit(project / "agents/assistant.yaml", git(project, "rev-parse", "HEAD~").strip(), "a" * 40)
    assert "First." in _previewed_skill(project, triage=project / "skills/triage")


def _reasons(root: Path, *options: str) -> list[str]:
    found = run("check", "--no-cache", "-o", "json", *options, cwd=root).json["diagnostics"]
    return [diagnostic["reason"] for diagnostic in found if diagnostic["severity"] != "info"]


def _pin_on_a_branch(root: Path, old: str, new: str) -> None:
    git(root, "switch", "-qc", "edit")
    edit(root / _SKILL, old, new)
    assert "SkillPinOutdated" in run("upgrade", "triage", cwd=root).err
    assert _reasons(root) == ["SkillPinOutdated"]
    commit_all(root)
    assert run("upgrade", "triage", cwd=root).status == 0
    commit_all(root)
    assert run("diff", "main", "HEAD", cwd=root).out.count(f"+{new}.") == 1


def _squash(root: Path) -> None:
    git(root, "switch", "-q", "main")
    git(root, "merge", "--squash", "edit")
    commit_all(root)
    git(root, "branch", "-D", "edit")


def test_shallow_clone_of_a_squash_merge_needs_no_server(
    project: Path, tmp_path_factory: pytest.TempPathFactory
) -> None:
    (project / "skills/triage/.gitignore").write_text("*.pyc")
    (project / "skills/triage/link").symlink_to(".gitignore")
    with pytest.raises(RenderError):  # The link's target is private until Git tracks it.
        _previewed_skill(project)
    git(project, "add", "-A")
    _pin_on_a_branch(project, "First", "Second")
    _squash(project)
    clone = tmp_path_factory.mktemp("clone")
    git(clone, "clone", "-q", "--depth=1", project.as_uri(), ".")
    (clone / "skills/triage/cache.pyc").touch()
    assert (_reasons(clone), "Second." in _previewed_skill(clone)) == ([], True)
    settings = kagent_apply.Settings(
        repo=str(clone), listen="127.0.0.1:0", state=project / "state", base_url="http://localhost:9"
    )
    with kagent_apply.serve(settings) as server, kagent_apply.Client(server.address) as client:
        client.create("agent-team", harness="python-runtime", template="assistant")
    git(clone, "remote", "set-url", "origin", "https://git.invalid/agents")
    assert "nothing to upgrade" in run("upgrade", "triage", cwd=clone).err
    _pin_on_a_branch(clone, "Second", "Third")
    assert _reasons(clone) == []


@pytest.mark.parametrize("project", ["kagent/v1"], indirect=True)
def test_commit_that_the_cluster_clones_must_be_on_the_branch(project: Path) -> None:
    (project / ".git/shallow").write_text(git(project, "rev-parse", "HEAD").strip() + "\n")
    _pin_on_a_branch(project, "First", "Second")
    _squash(project)
    assert _reasons(project) == ["SkillCommitNotMerged"]
    assert run("upgrade", "triage", cwd=project).status == 0
    assert _reasons(project) == []


def test_harmless_files_do_not_hide_a_pinned_commit(project: Path) -> None:
    _pin_on_a_branch(project, "First", "Evil")
    edit(project / _SKILL, "Evil", "First")
    done = run("diff", "main", "--exit-code", cwd=project)
    assert (done.status, "+Evil." in done.out) == (1, True)


def test_private_files_are_not_part_of_a_skill(project: Path) -> None:
    (project / ".gitignore").write_text("key.pem")
    for name in (".env", "key.pem", "new.md"):
        (project / "skills/triage" / name).touch()
    plan = Project.open(project).preview()
    (files,) = plan.skills(plan.locked[0]).values()
    assert sorted(files.contents) == ["SKILL.md", "new.md"]


def test_failed_addition_changes_nothing(project: Path) -> None:
    (project / "skills/other").mkdir()
    (project / "skills/other/SKILL.md").write_text("---\nname: other\ndescription: More.\n---\nText.\n")
    edit(project / "agents/assistant.yaml", "provider: OpenAI", "provider: Nobody")
    commit_all(project)
    for arguments in (["skills/other"], ["skills/triage"], ["skills"], ["skills/other", "nobody"]):
        assert run("add-skill", *arguments, cwd=project).status in (1, 2)
        assert git(project, "status", "--short") == ""


@pytest.mark.parametrize(
    ("field", "hint"),
    [
        ("skills: [{name: a, path: skills/a}]", "source: {path: DIR}"),
        ("skills: [{name: a, source: {git: {url: ., commit: main}}}]", "source: {path: DIR}"),
        ("tools: [{mcp: {server: {kind: RemoteMCPServer, name: a}, requireApproval: [b]}}]", "twice"),
    ],
)
def test_hint_names_the_working_form(tmp_path: Path, field: str, hint: str) -> None:
    run("init", cwd=tmp_path)
    edit(tmp_path / "agents/assistant.yaml", "  systemPrompt:", f"  {field}\n  systemPrompt:")
    assert hint in run("check", cwd=tmp_path).err


def test_skill_at_the_top_has_only_tracked_files(project: Path) -> None:
    git(project, "mv", _SKILL, ".")
    edit(project / "agents/assistant.yaml", "      path: skills/triage\n", "")
    (project / "my-keys.txt").touch()
    plan = Project.open(project).preview()
    (files,) = plan.skills(plan.locked[0]).values()
    assert (files.exists("SKILL.md"), files.exists("my-keys.txt")) == (True, False)
