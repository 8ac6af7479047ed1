"""Test skills that `render` pins by their content. The project is in `team/`, and the skill is outside it."""

from __future__ import annotations

import io
import os
import shutil
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from kagent_apply.revisions.reader import CommitReader
from kagent_apply.revisions.repository import LocalRepository
from kagent_apply.revisions.verified import VerifiedRevision
from kagent_render import Project
from kagent_render.packages.locations import format_skill_entry, suggest_skill_path
from kagent_render.packages.package import survey_paths
from kagent_render.upgrade.add_skill import choose_template
from tests.git_repositories import ENVIRONMENT, git
from tests.render.pipeline.in_tree_skills import SKILL, create_project
from tests.render.shop import Shop
from tests.render.team import edit
from tests.running import run
from tests.support import REPOSITORY, find_program


@pytest.fixture
def root(tmp_path: Path) -> Path:
    create_project(tmp_path)
    _render_and_commit(tmp_path)
    return tmp_path


def _render_and_commit(root: Path) -> None:
    assert _errors(root, "render", "--offline") == []
    git(root, "add", "-A")
    git(root, "commit", "-qm", "Change")


def _errors(root: Path, *arguments: str) -> list[str]:
    return [error["reason"] for error in run(*arguments, "-o", "json", cwd=root).errors]


def _served(root: Path, branch: str) -> VerifiedRevision:
    repository = LocalRepository(root, branch)
    (found,) = CommitReader(repository).read(repository.tip(), None).pairs.values()
    assert found.candidate, found.problem
    return found.candidate


def _last_word(verified: VerifiedRevision) -> str:
    (archive,) = verified.revision.skills.values()
    return zipfile.ZipFile(io.BytesIO(archive)).read("SKILL.md").decode().split()[-1]


def test_edit_is_stale_until_rendered_and_is_reviewed_once(root: Path) -> None:
    edit(root / SKILL, "First", "Second")
    assert _errors(root, "check", "--frozen") == ["LockStale"]
    assert "`skills/triage` were edited" in run("check", cwd=root).err
    git(root, "commit", "-qam", "Edit without rendering")
    assert run("diff", "HEAD~", "HEAD", cwd=root / "team").out.count("+Second.") == 1
    _render_and_commit(root)
    for gate, status in (("--fail-on=risk", 0), ("--exit-code", 1)):
        done = run("diff", "HEAD~2", "HEAD", "--offline", gate, cwd=root)
        assert (done.status, done.out.count("+Second.")) == (status, 1)
    edit(root / SKILL, "Second", "Second\U000e0041")
    assert run("diff", "--fail-on", "risk", cwd=root).status == 1


def test_nothing_is_downloaded(root: Path) -> None:
    (root / "skills/triage/.env").write_text("private")
    for command in (["verify"], ["check", "--frozen"]):
        assert _errors(root, *command) == []
    assert git(root, "status", "--short") == "?? skills/triage/.env"


def test_copy_without_git_renders_the_same(root: Path) -> None:
    shutil.rmtree(root / ".git")
    done = run("generate", "--argocd", cwd=root / "team", env={"ARGOCD_APP_SOURCE_PATH": "team"})
    assert (done.status, _errors(root, "check", "--frozen")) == (0, []), done.err


def test_lock_does_not_stand_in_for_deleted_files(root: Path) -> None:
    (root / SKILL).unlink()
    assert _errors(root, "check", "--frozen") == ["ArtifactNotFound"]


def test_skill_cannot_contain_its_own_lock(root: Path) -> None:
    git(root, "mv", SKILL, "team")
    edit(root / "team/agents/assistant.yaml", "skills/triage", "team")
    assert _errors(root, "render") == ["ArtifactNotFound"]


@pytest.mark.parametrize("path", ["../triage", ".git/triage", "ignored", "link/triage", "absent", "''"])
def test_unusable_path_is_an_error_at_its_line(root: Path, path: str) -> None:
    for copy in (".git/triage", "ignored"):
        shutil.copytree(root / "skills/triage", root / copy)
    (root / ".gitignore").write_text("ignored")
    (root / "link").symlink_to(root / ".git")
    edit(root / "team/agents/assistant.yaml", "skills/triage", path)
    (error,) = run("render", "-o", "json", cwd=root).errors
    assert error["field"] == "spec.skills[0].source.path"
    assert git(root, "status", "--short", "team/rendered") == ""


@pytest.mark.parametrize(
    ("skills", "written", "expected"),
    [
        pytest.param(
            ["team/skills/flood", "a/flood"], "skills/flood", "team/skills/flood", id="from-project"
        ),
        pytest.param(["skills/flood", "skills/fire"], "skills/flod", "skills/flood", id="by-name"),
        pytest.param(["skills/fire", "skills/hail"], "fire", "skills/fire", id="by-directory"),
        pytest.param(["skills/fire", "other/hail"], "skills", "skills/fire", id="only-one-below"),
        pytest.param(["skills/fire"], "absent", "skills/fire", id="only-one"),
        pytest.param(["skills/fire", "skills/hail"], "absent", "DIR", id="several"),
    ],
)
def test_hint_names_the_only_skill_that_fits(
    tmp_path: Path, skills: list[str], written: str, expected: str
) -> None:
    git(tmp_path, "init", "-q")
    (tmp_path / "team").mkdir()
    for directory in skills:
        (tmp_path / directory).mkdir(parents=True)
        (tmp_path / directory / "SKILL.md").write_text("---\ndescription: Claims.\n---\nAsk.\n")
    shop = Shop(tmp_path / "team")
    shop.inline["skills"] = [{"name": "flood", "source": {"path": written}}]
    (error,) = shop.run("render", "--offline", "-o", "json").errors
    assert error["hint"].endswith(f" to `{expected}`")
    assert ("`NAME`" in error["hint"]) == (expected == "DIR")


def test_hint_names_the_only_skill_of_a_download() -> None:
    hint = suggest_skill_path(survey_paths(["README.md", "skills/flood/SKILL.md"]), "claims")
    assert hint == format_skill_entry("flood", "skills/flood")


def test_runtime_that_clones_needs_a_real_commit(root: Path) -> None:
    edit(root / "team/kagent-render.yaml", "ateapi/v1", "kagent/v1")
    edit(root / "team/agents/python-runtime.yaml", "location: default", "location: s3://snapshots/team")
    assert _errors(root, "render") == ["SourceNotImmutable"]
    # kagent's CRD also rejects a template that no Agent uses.
    edit(
        root / "team/agents/assistant.yaml",
        "ref:\n      name: assistant",
        "inline: {modelConfig: {name: default-model}}",
    )
    assert _errors(root, "render") == ["SourceNotImmutable"]


@pytest.mark.server
def test_skill_is_added_to_the_base_that_overlays_share(root: Path) -> None:
    find_program("kustomize")
    shop = shutil.copytree(REPOSITORY / "examples/environments", root / "shop")
    edit(
        shop / "base/agents.yaml",
        "AgentTemplate\nmetadata:",
        "AgentTemplate\nmetadata:\n  namespace: replaced",
    )
    assert run("add-skill", "../skills/triage", cwd=shop).status == 0
    assert len(list(shop.glob("*/rendered/**/skills/triage.yaml"))) == 2


@pytest.mark.parametrize("branch", ["main", "output"])
def test_server_gets_the_version_of_each_commit(root: Path, branch: str) -> None:
    assert run("commit", "--branch", "output", cwd=root, env=ENVIRONMENT).status == 0
    applied = _served(root, branch)
    edit(root / SKILL, "First", "Second")
    _render_and_commit(root)
    assert run("commit", "--branch", "output", cwd=root, env=ENVIRONMENT).status == 0
    assert _last_word(_served(root, branch)) == "Second."
    assert _last_word(applied) == "First."


@pytest.mark.parametrize("attributes", ["", "*.ps1 text eol=crlf"])
def test_one_lock_fits_all_line_endings(root: Path, attributes: str) -> None:
    (root / ".gitattributes").write_text(attributes)
    (root / "skills/triage/run.ps1").write_bytes(b"Get-Date\r\n")
    _render_and_commit(root)
    assert _errors(root, "check", "--staged") == []
    git(root, "clone", "-q", "-c", "core.autocrlf=true", ".", "clone")
    assert b"\r\n" in (root / "clone" / SKILL).read_bytes()
    assert _errors(root / "clone", "check", "--frozen") == []


def test_hint_does_not_repeat_a_correct_source(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    shop.inline["skills"] = [{"name": "triage", "source": {"path": path}} for path in ("one", "two")]
    assert "give each entry a unique `name`" in shop.run("render").err


def test_null_character_in_a_path(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    shop.inline["skills"] = [{"name": "triage", "source": {"path": "skills\0"}}]
    assert shop.errors() == [("InvalidSpec", "spec.template.inline.skills[0].source.path")]


def test_inline_template_does_not_hide_its_namesake(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    shop.add_template("clerk")
    shop.lock()
    report = Project.open(tmp_path).check()
    assert not choose_template(report, "shop/clerk").is_inline
    assert choose_template(report, "shop/Agent/clerk").is_inline


@pytest.mark.parametrize(
    ("in_git", "on_disk"),
    [("notes.md", "Notes.md"), ("\u00dcbergabe.md", "U\u0308bergabe.md"), ("docs", "Docs"), ("link", "Link")],
    ids=["case", "Unicode form", "directory", "link"],
)
def test_file_keeps_the_name_that_git_has(
    root: Path, monkeypatch: pytest.MonkeyPatch, in_git: str, on_disk: str
) -> None:
    skill = (root / SKILL).parent
    (skill / "docs").mkdir()
    for name in ("notes.md", "\u00dcbergabe.md", "docs/more.md"):
        (skill / name).write_text("List what is broken.\n")
    (skill / "link").symlink_to("notes.md")
    _render_and_commit(root)

    # As on macOS, the directory lists another spelling than Git has, and Git's spelling still opens the file.
    scan = os.scandir

    @contextmanager
    def scan_with_other_spelling(path: str) -> Iterator[list[Any]]:
        with scan(path) as entries:
            found: list[Any] = list(entries)
        for index, entry in enumerate(found):
            if entry.path == str(skill / in_git):
                found[index] = _RespelledEntry(entry, on_disk)
        yield found

    with monkeypatch.context() as patch:
        patch.setattr(os, "scandir", scan_with_other_spelling)
        assert _errors(root, "check", "--frozen") == []


@dataclass
class _RespelledEntry:
    entry: os.DirEntry[str]
    name: str

    def __getattr__(self, attribute: str) -> Any:
        return getattr(self.entry, attribute)

    def __fspath__(self) -> str:
        return self.entry.path


def test_deleted_file_and_nested_repository_are_not_in_the_skill(root: Path) -> None:
    skill = (root / SKILL).parent
    (skill / "notes.md").write_text("Old.\n")
    git(root, "add", "-A")
    (skill / "notes.md").unlink()
    git(skill, "init", "-q", "clone")
    (skill / "clone/private.md").write_text("Private.\n")
    assert _errors(root, "check", "--frozen") == []
