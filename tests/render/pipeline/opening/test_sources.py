"""Test how roots are found, and reading them from the working tree, the index, a revision or stdin."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest

from tests.git_repositories import commit_all, git
from tests.render.team import FILES, LEAD, LOCK, PAIR_DIRECTORY, edit, write_team
from tests.running import Run, run, tree


def check(directory: Path, *args: str, stdin: bytes | None = None) -> Run:
    return run("check", "-o", "json", *args, cwd=directory, stdin=stdin)


def reasons(result: Run) -> list[str]:
    return [error["reason"] for error in result.errors]


@pytest.fixture
def stale_head(committed: Path) -> Path:
    """Create a repository whose first commit is up to date and whose second is stale."""
    git(committed, "tag", "good")
    git(committed, "tag", "--annotate", "--message", "all is well", "good-annotated")
    git(committed, "branch", "older")
    edit(committed / "lead.yaml", "You lead.", "You decide.")
    commit_all(committed)
    return committed


@pytest.mark.parametrize("revision", ["good", "good-annotated", "older", "HEAD~1", "HEAD^", "main~"])
def test_rev_reads_manifests_and_output_from_commit(stale_head: Path, revision: str) -> None:
    assert check(stale_head, "--rev", revision).status == 0


@pytest.mark.parametrize("revision", ["HEAD", "@", "main"])
def test_rev_shows_source_lines_from_commit(stale_head: Path, revision: str) -> None:
    (stale_head / "lead.yaml").write_text("# not committed\n" * 40)
    result = check(stale_head, "--rev", revision)
    assert reasons(result) == ["LockStale"]
    assert result.errors[0]["source"] == {"path": "lead.yaml", "line": 20, "column": 3}
    text = run("check", "--rev", revision, cwd=stale_head).err
    assert "systemPrompt: |" in text


def test_a_revision_may_be_abbreviated(stale_head: Path) -> None:
    full = git(stale_head, "rev-parse", "good")
    assert check(stale_head, "--rev", full).status == 0
    assert check(stale_head, "--rev", full[:10]).status == 0


def test_works_with_detached_head(stale_head: Path) -> None:
    git(stale_head, "checkout", "--quiet", "--detach", "good")
    assert check(stale_head, "--rev", "HEAD").status == 0
    assert check(stale_head).status == 0


@pytest.mark.parametrize("revision", ["nowhere", "HEAD~9", "", "-x", "HEAD:lead.yaml", "f" * 40])
def test_unknown_revision_exits_2(stale_head: Path, revision: str) -> None:
    result = run("check", f"--rev={revision}", cwd=stale_head)
    assert result.status == 2
    [error] = [line for line in result.err.splitlines() if not line.startswith("  hint: ")]
    assert error.startswith("error: ")


def test_staged_ignores_unstaged_changes(committed: Path) -> None:
    edit(committed / "lead.yaml", "You lead.", "You decide.")
    (committed / "untracked.yaml").write_text(LEAD.replace("name: lead", "name: another"))
    assert check(committed).status == 1
    assert check(committed, "--staged").status == 0


def test_staged_reads_staged_changes(committed: Path) -> None:
    edit(committed / "lead.yaml", "You lead.", "You decide.")
    git(committed, "add", "lead.yaml")
    edit(committed / "lead.yaml", "You decide.", "You lead.")
    assert check(committed).status == 0
    assert reasons(check(committed, "--staged")) == ["LockStale"]


def test_staged_edit_requires_staged_output(committed: Path) -> None:
    edit(committed / "lead.yaml", "You lead.", "You decide.")
    run("render", cwd=committed)
    git(committed, "add", "lead.yaml")
    assert reasons(check(committed, "--staged")) == ["LockStale"]
    git(committed, "add", "--all", ".")
    assert check(committed, "--staged").status == 0


def test_staged_sees_staged_deletion(committed: Path) -> None:
    git(committed, "rm", "--quiet", "--cached", LOCK)
    assert check(committed).status == 0
    assert reasons(check(committed, "--staged")) == ["LockMissing"]


def test_root_in_subdirectory_works_with_every_source(tmp_path: Path, rendered_team: Path) -> None:
    root = shutil.copytree(rendered_team, tmp_path / "deploy/agents")
    git(tmp_path, "init", "--quiet", "--initial-branch=main", ".")
    commit_all(tmp_path)
    for source in ([], ["--staged"], ["--rev", "HEAD"]):
        for directory in (tmp_path, tmp_path / "deploy", root):
            assert check(directory, *source).status == 0, (source, directory)


def test_reads_manifests_from_stdin(team: Path) -> None:
    manifests = "---\n".join(text for name, text in FILES.items() if name != "kagent-render.yaml").encode()
    assert check(team, "-f", "-", stdin=manifests).status == 0
    result = check(team, "-f", "-", stdin=manifests.replace(b"You lead.", b"You decide."))
    assert reasons(result) == ["LockStale"]
    assert result.errors[0]["source"]["path"] == "<stdin>"


def test_stdin_is_named_in_diagnostics(team: Path) -> None:
    result = run("check", "-f", "-", cwd=team, stdin=LEAD.replace("search}", "serch}").encode())
    assert "<stdin>:" in result.err


@pytest.mark.parametrize("path", [".", "rendered/team", ".."])
def test_the_root_is_found_at_above_and_below_path(team: Path, path: str) -> None:
    assert check(team, path).status == 0
    assert check(team / "rendered", f"../{path}").status == 0


def test_json_paths_are_relative_to_root_or_to_path_above_it(team: Path) -> None:
    edit(team / "lead.yaml", "You lead.", "You decide.")
    inside = check(team / "rendered/team")
    assert inside.errors[0]["source"]["path"] == "lead.yaml"
    assert LOCK in inside.json["changed"]
    above = check(team.parent)
    assert above.errors[0]["source"]["path"] == "team/lead.yaml"
    assert f"team/{LOCK}" in above.json["changed"]


def test_text_paths_are_relative_to_current_directory(team: Path) -> None:
    edit(team / "lead.yaml", "You lead.", "You decide.")
    assert "--> ../lead.yaml:20:3 " in run("check", "..", cwd=team / "rendered").err
    assert "--> team/lead.yaml:20:3 " in run("check", "team", cwd=team.parent).err


@pytest.fixture
def roots(tmp_path: Path, rendered_team: Path) -> Path:
    """Create the roots `a`, `a/inner` and `b`."""
    for location in ("a", "b", "a/inner"):
        shutil.copytree(rendered_team, tmp_path / location)
    return tmp_path


def test_checks_all_roots(roots: Path) -> None:
    edit(roots / "b/lead.yaml", "You lead.", "You decide.")
    edit(roots / "a/inner/lead.yaml", "You lead.", "You rule.")
    result = check(roots)
    assert len(result.json["agents"]) == 9
    assert [error["source"]["path"] for error in result.errors] == ["a/inner/lead.yaml", "b/lead.yaml"]
    assert {path.rpartition("/rendered/")[0] for path in result.json["changed"]} == {"a/inner", "b"}


def test_render_writes_every_root(roots: Path) -> None:
    for location in ("a", "b"):
        shutil.rmtree(roots / location / "rendered")
    result = run("render", "-o", "json", cwd=roots)
    assert result.status == 0
    assert {path.partition("/rendered/")[0] for path in result.json["changed"]} == {"a", "b"}
    assert check(roots).status == 0


def test_failed_root_prevents_writing_others(roots: Path) -> None:
    edit(roots / "a/lead.yaml", "You lead.", "You decide.")
    edit(roots / "b/lead.yaml", "name: search}", "name: serch}")
    before = tree(roots)
    result = run("render", cwd=roots)
    assert result.status == 1
    assert tree(roots) == before
    assert "✗ a: nothing was written, because another project failed" in result.err
    assert "✗ b: nothing was written (1 error" in result.err
    partial = run("render", "--keep-going", "-o", "json", cwd=roots)
    assert partial.status == 1
    assert {path.partition("/")[0] for path in partial.json["changed"]} == {"a"}


def test_invalid_config_prevents_writing_other_roots(roots: Path) -> None:
    edit(roots / "a/lead.yaml", "You lead.", "You decide.")
    (roots / "b/kagent-render.yaml").write_text("spec: [\n")
    before = tree(roots)
    assert run("render", cwd=roots).status == 2
    assert tree(roots) == before


def test_prints_one_summary_per_root(roots: Path) -> None:
    edit(roots / "b/lead.yaml", "You lead.", "You decide.")
    lines = run("check", cwd=roots).err.splitlines()
    summaries = [line for line in lines if line.startswith(("✓", "✗"))]
    assert [line.partition(" (")[0] for line in summaries] == [
        "✓ a: 3 agents current",
        "✓ a/inner: 3 agents current",
        "✗ b: 1 of 3 agents not current",
    ]


def test_nested_root_is_checked_separately(roots: Path) -> None:
    assert len(check(roots / "a").json["agents"]) == 6
    assert check(roots / "a").status == 0
    assert check(roots / "a/inner").status == 0


@pytest.mark.parametrize("command", ["check", "render"])
def test_missing_config_exits_2(tmp_path: Path, command: str) -> None:
    result = run(command, "-o", "json", cwd=tmp_path)
    assert result.status == 2
    assert reasons(result) == ["ConfigInvalid"]
    assert result.json["agents"] == result.json["changed"] == []
    text = run(command, cwd=tmp_path)
    assert text.status == 2
    assert "kagent-render init" in text.err


BROKEN_CONFIG: dict[str, tuple[Any, int | None]] = {
    "not YAML": (lambda text: text.replace("spec:", "spec: {"), None),
    "an unknown field": (lambda text: text + "  retain: {}\n", 7),
    "a wrong type": (lambda text: text + "  substrate:\n    probeTimeoutSeconds: many\n", 8),
    "an unknown target": (lambda text: text.replace("ateapi/v1", "ateapi/v9"), 4),
    "another kind": (lambda text: text.replace("kind: RenderConfig", "kind: Config"), 2),
    "empty": (lambda text: "", 1),
    "no target": (lambda text: text.replace("  target: ateapi/v1\n", ""), 3),
}


@pytest.mark.parametrize(("damage", "line"), BROKEN_CONFIG.values(), ids=BROKEN_CONFIG.keys())
@pytest.mark.parametrize("command", ["check", "render", "show team/runtime/lead"])
def test_invalid_config_exits_2_and_reports_line(
    team: Path, command: str, damage: Any, line: int | None
) -> None:
    path = team / "kagent-render.yaml"
    path.write_text(damage(path.read_text()))
    before = tree(team)
    result = run(*command.split(), "-o", "json", cwd=team)
    assert result.status == 2
    assert tree(team) == before
    error = next(error for error in result.errors if error["reason"] == "ConfigInvalid")
    assert error["source"]["path"] == "kagent-render.yaml"
    assert line in (None, error["source"]["line"])
    text = run(*command.split(), cwd=team)
    assert text.status == 2
    assert f"--> kagent-render.yaml:{error['source']['line']}:" in text.err


@pytest.mark.parametrize("flag", [["--staged"], ["--rev", "HEAD"]], ids=" ".join)
def test_staged_and_rev_require_git(team: Path, flag: list[str]) -> None:
    result = run("check", *flag, cwd=team)
    assert result.status == 2
    assert "Git repository" in result.err


def test_a_bare_repository_can_be_checked_at_a_revision(committed: Path, tmp_path: Path) -> None:
    git(tmp_path, "clone", "--quiet", "--bare", str(committed), "bare.git")
    bare = tmp_path / "bare.git"
    assert check(bare, "--rev", "HEAD").status == 0
    assert check(bare, "--rev", "main").status == 0
    assert check(bare).status == 2


def test_a_repository_without_commits_can_be_rendered_and_checked(tmp_path: Path) -> None:
    directory = write_team(tmp_path / "team")
    git(directory, "init", "--quiet", "--initial-branch=main", ".")
    assert run("render", cwd=directory).status == 0
    assert check(directory).status == 0
    git(directory, "add", "--all", ".")
    assert check(directory, "--staged").status == 0
    result = run("check", "--rev", "HEAD", cwd=directory)
    assert result.status == 2
    assert "`HEAD`" in result.err


def test_a_linked_work_tree_has_its_own_head(committed: Path, tmp_path: Path) -> None:
    linked = tmp_path / "linked"
    git(committed, "worktree", "add", "--quiet", "-b", "other", str(linked))
    edit(linked / "lead.yaml", "You lead.", "You decide.")
    run("render", cwd=linked)
    commit_all(linked)
    assert check(linked).status == 0
    assert check(linked, "--rev", "HEAD").status == 0
    assert check(linked, "--staged").status == 0
    assert check(committed).status == 0


def test_uses_innermost_repository(committed: Path, tmp_path: Path) -> None:
    git(tmp_path, "init", "--quiet", ".")
    edit(committed / "lead.yaml", "You lead.", "You decide.")
    assert check(committed).status == 1
    assert check(committed, "--rev", "HEAD").status == 0


def test_reads_gitignored_output(committed: Path) -> None:
    (committed / ".gitignore").write_text("rendered/\n")
    assert check(committed).status == 0
    shutil.rmtree(committed / PAIR_DIRECTORY)
    assert reasons(check(committed)) == ["LockMissing"]
