"""Test `prune`, and that its result passes `check` before and after it is committed."""

from __future__ import annotations

import itertools
import shutil
from pathlib import Path
from typing import Any

import pytest
from syrupy.assertion import SnapshotAssertion

from tests.cli.platform import AGENT_FILES, DIRECTORY
from tests.cli.team import LOCK, PAIR, PAIR_DIRECTORY, actor_templates, edit, lock_spec
from tests.cli.test_retention import (
    commit,
    current_template,
    kustomized_templates,
    render,
    retained,
    revise,
    set_prompt,
    set_revisions,
    write_in_use,
)
from tests.properties.test_interruption import CrashError, CrashingOutput, assert_locks_consistent
from tests.running import Run, run, tree
from tests.source.git_repositories import git

NAMES = ("rule", "reign", "steer")


@pytest.fixture(scope="module")
def shared_repository(rendered_team: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Commit four revisions of the team, so that three are retained."""
    directory = shutil.copytree(rendered_team, tmp_path_factory.mktemp("grown") / "team")
    git(directory, "init", "--quiet", "--initial-branch=main", ".")
    commit(directory)
    set_revisions(directory, 4)
    for name in NAMES:
        revise(directory, name)
    assert len(retained(directory)) == 3
    return directory


@pytest.fixture
def repository(shared_repository: Path, tmp_path: Path) -> Path:
    """Return a copy of the repository that the test may change."""
    return shutil.copytree(shared_repository, tmp_path / "team")


def retained_names(directory: Path) -> list[str]:
    """Return the names of the retained ActorTemplates, newest first."""
    return [name for names in retained(directory) for name in names]


def prune(directory: Path, *args: str) -> Run:
    return run("prune", *args, cwd=directory)


def prune_json(directory: Path, *args: str) -> list[dict[str, Any]]:
    result = prune(directory, "-o", "json", *args)
    assert result.status == 0, result.out
    entries: list[dict[str, Any]] = result.json["pruned"]
    return entries


def assert_current(directory: Path) -> None:
    """Assert that `check` passes and `render` changes nothing."""
    result = run("check", "-o", "json", cwd=directory)
    assert (result.json["changed"], result.status) == ([], 0), result.out
    before = tree(directory / "rendered")
    render(directory)
    assert tree(directory / "rendered") == before


@pytest.mark.parametrize("keep", [1, 2, 3, 4])
def test_keep_limits_number_of_revisions(repository: Path, keep: int) -> None:
    names = retained_names(repository)
    gone = names[keep - 1 :]
    changed = [
        {
            "namespace": "team",
            "harness": "runtime",
            "template": "lead",
            "gone": False,
            "removed": gone,
            "held": [],
        }
    ]
    assert prune_json(repository, "--keep", str(keep)) == (changed if gone else [])
    assert retained_names(repository) == names[: keep - 1]
    assert actor_templates(repository).isdisjoint(gone)
    assert kustomized_templates(repository) == actor_templates(repository)
    assert_current(repository)
    if gone:
        commit(repository)
        assert_current(repository)
    assert run("check", "--rev", "HEAD", cwd=repository).status == 0


@pytest.mark.parametrize("base", [2, 3])
def test_base_removes_revisions_created_on_branch(repository: Path, base: int) -> None:
    names = retained_names(repository)
    assert "earlier ActorTemplate" in run("diff", f"HEAD~{base}", cwd=repository).out
    prune_json(repository, "--base", f"HEAD~{base}")
    assert retained_names(repository) == names[base - 1 :]
    assert_current(repository)
    commit(repository)
    assert_current(repository)
    assert "earlier ActorTemplate" not in run("diff", f"HEAD~{base + 1}", cwd=repository).out


@pytest.mark.parametrize("base", ["HEAD", "HEAD~1"])
def test_base_with_all_revisions_removes_nothing(repository: Path, base: str) -> None:
    assert prune_json(repository, "--base", base) == []


def test_base_without_pair_removes_all_retained_revisions(repository: Path) -> None:
    shutil.rmtree(repository / "rendered")
    git(repository, "commit", "--quiet", "--all", "--message", "nothing is rendered")
    git(repository, "branch", "empty")
    git(repository, "reset", "--quiet", "--hard", "HEAD~1")
    prune_json(repository, "--base", "empty")
    assert retained_names(repository) == []
    assert_current(repository)


def test_base_does_not_remove_revision_in_use(repository: Path) -> None:
    newest, *others = retained_names(repository)
    write_in_use(repository, newest)
    prune_json(repository, "--base", "HEAD~2")
    assert retained_names(repository) == [newest, *others]
    assert_current(repository)


def test_default_keeps_configured_revisions(repository: Path) -> None:
    before = tree(repository)
    result = prune(repository)
    assert (result.status, result.err) == (0, "✓ nothing to prune\n")
    assert tree(repository) == before


def test_render_does_not_restore_pruned_revisions(repository: Path) -> None:
    names = retained_names(repository)
    prune(repository, "--keep", "2")
    current = current_template(repository)
    set_prompt(repository, "decide")
    render(repository)
    assert retained_names(repository) == [current, names[0]]
    assert_current(repository)
    commit(repository)
    assert_current(repository)
    revise(repository, "end")
    assert len(retained_names(repository)) == 3
    assert names[1] not in actor_templates(repository)


def test_does_not_render_pending_edits(repository: Path) -> None:
    set_prompt(repository, "decide")
    current, spec = current_template(repository), lock_spec(repository)
    prune(repository, "--keep", "2")
    assert current_template(repository) == current
    assert {**lock_spec(repository), "retained": ()} == {**spec, "retained": ()}
    result = run("check", "-o", "json", cwd=repository)
    assert [error["reason"] for error in result.errors] == ["LockStale"]
    assert "retained" not in result.errors[0]["message"]


@pytest.mark.parametrize("keep", [1, 2])
def test_keeps_head_revision_while_successor_is_uncommitted(repository: Path, keep: int) -> None:
    deployed = current_template(repository)
    set_prompt(repository, "decide")
    render(repository)
    prune(repository, "--keep", str(keep))
    assert retained_names(repository) == [deployed]
    assert_current(repository)
    commit(repository)
    assert_current(repository)


def test_keeps_revision_in_use_and_reports_its_in_use_file(repository: Path) -> None:
    names = retained_names(repository)
    write_in_use(repository, names[2])
    [entry] = prune_json(repository, "--keep", "1")
    assert entry["removed"] == names[:2]
    assert entry["held"] == [{"actorTemplate": names[2], "by": [".kagent/in-use/team.yaml"]}]
    assert actor_templates(repository) >= {names[2]}
    assert_current(repository)
    commit(repository)
    write_in_use(repository)
    [entry] = prune_json(repository, "--keep", "1")
    assert entry["removed"] == [names[2]]
    assert_current(repository)


def test_render_restores_pruned_revision_that_becomes_used_before_commit(repository: Path) -> None:
    names = retained_names(repository)
    prune(repository, "--keep", "1")
    write_in_use(repository, names[2])
    assert run("check", cwd=repository).status == 1
    render(repository)
    assert retained_names(repository) == [names[2]]
    assert_current(repository)


def test_applies_reduced_retention_setting(repository: Path) -> None:
    names = retained_names(repository)
    edit(repository / "kagent-render.yaml", "revisions: 4", "revisions: 2")
    [entry] = prune_json(repository)
    assert entry["removed"] == names[1:]
    assert_current(repository)


def test_works_outside_git(team: Path) -> None:
    for name in NAMES:
        set_prompt(team, name)
        render(team)
    names = retained_names(team)
    [entry] = prune_json(team, "--keep", "2")
    assert entry["removed"] == names[1:]
    assert_current(team)


def test_dry_run_reports_without_removing(repository: Path) -> None:
    before = tree(repository)
    for flag in ("--dry-run", "--locked"):
        planned = prune_json(repository, "--keep", "2", flag)
        assert tree(repository) == before
    names = retained_names(repository)
    text = prune(repository, "--keep", "2", "--dry-run").err
    assert text == (
        f"{PAIR}\n├─ would remove  {names[1]}\n└─ would remove  {names[2]}\n✓ would remove 2 ActorTemplates\n"
    )
    assert planned == prune_json(repository, "--keep", "2")


@pytest.mark.parametrize("text", ["", "spec: [\n", "spec: {actorTemplates: 5}\n"])
def test_invalid_in_use_file_prevents_pruning(repository: Path, text: str) -> None:
    write_in_use(repository, text=text)
    before = tree(repository)
    result = prune(repository, "--keep", "1")
    assert result.status == 1
    assert result.err.endswith("✗ nothing was pruned (1 error)\n")
    assert tree(repository) == before


def test_removes_deleted_pair_once_unused(repository: Path) -> None:
    names = retained_names(repository)
    current = current_template(repository)
    write_in_use(repository, current)
    (repository / "lead.yaml").unlink()
    [entry] = prune_json(repository)
    assert entry["gone"]
    assert current not in entry["removed"]
    assert set(names) < set(entry["removed"])
    assert entry["held"] == [{"actorTemplate": current, "by": [".kagent/in-use/team.yaml"]}]
    assert actor_templates(repository) == {current}
    assert not (repository / LOCK).exists()
    assert_current(repository)
    commit(repository)
    write_in_use(repository)
    assert [entry["removed"] for entry in prune_json(repository)] == [[current]]
    assert not (repository / PAIR_DIRECTORY).exists()
    assert_current(repository)


def test_keeps_in_use_manifest_that_lock_does_not_list(repository: Path) -> None:
    current, lead = current_template(repository), (repository / "lead.yaml").read_text()
    write_in_use(repository, current)
    (repository / "lead.yaml").unlink()
    render(repository)
    commit(repository)
    (repository / "lead.yaml").write_text(lead.replace("You ", "You again "))
    render(repository)
    commit(repository)
    [entry] = prune_json(repository)
    assert (entry["removed"], entry["held"][0]["actorTemplate"]) == ([], current)
    assert current in kustomized_templates(repository)
    assert_current(repository)
    write_in_use(repository)
    assert run("check", cwd=repository).status == 1
    assert prune(repository).status == 0
    assert current not in actor_templates(repository)
    assert_current(repository)


def test_invalid_document_prevents_removing_pairs(repository: Path) -> None:
    edit(repository / "lead.yaml", "kind: AgentTemplate", "kind: AgentTemplat")
    result = prune(repository)
    assert result.status == 1
    assert (repository / LOCK).exists()


def test_removes_only_deleted_platform_agent(mixed: Path) -> None:
    assert prune(mixed).err.endswith("✓ nothing to prune\n")
    before = tree(mixed / "rendered")
    for name in AGENT_FILES:
        if name != "lab.yaml":
            (mixed / name).unlink()
    assert prune(mixed).status == 0
    assert not (mixed / DIRECTORY).exists()
    assert tree(mixed / "rendered") == {
        path: content for path, content in before.items() if not path.startswith("ops/")
    }
    assert run("check", "--offline", cwd=mixed).status == 0


@pytest.mark.parametrize(
    "damage",
    [
        lambda text: text.replace("revision: sha256:", "revision: sha256:0", 1),
        lambda text: "<<<<<<< ours\n" + text,
        lambda text: "not a lock\n",
    ],
)
def test_reports_and_skips_pair_with_invalid_lock(repository: Path, damage: Any) -> None:
    path = repository / LOCK
    path.write_text(damage(path.read_text()))
    before = tree(repository)
    result = prune(repository, "--keep", "1", "-o", "json")
    assert result.status == 1
    assert next(error["reason"] for error in result.errors) in ("LockInvalid", "LockConflict")
    assert tree(repository) == before


def test_lock_from_another_branch_drops_no_revisions(repository: Path) -> None:
    names, ours = retained_names(repository), tree(repository / "rendered")
    git(repository, "checkout", "--quiet", "-b", "other", "HEAD~3")
    revise(repository, "differ")
    git(repository, "checkout", "--quiet", "main")
    git(repository, "checkout", "--quiet", "other", "--", "rendered")
    result = prune(repository, "--keep", "1", "-o", "json")
    assert [error["reason"] for error in result.errors] == ["LockStale"]
    render(repository)
    assert retained_names(repository) == names
    assert ours.items() <= tree(repository / "rendered").items()


def test_conflicted_lock_drops_no_revisions(repository: Path) -> None:
    names = retained_names(repository)
    path = repository / LOCK
    text = path.read_text()
    cut = text.index("  retained:\n")
    path.write_text(text[:cut] + "  retained: []\n<<<<<<< ours\n=======\n>>>>>>> theirs\n")
    render(repository)
    assert retained_names(repository) == names


def test_render_restores_deleted_lock_with_its_history(repository: Path) -> None:
    before = tree(repository / "rendered")
    (repository / LOCK).unlink()
    render(repository)
    assert tree(repository / "rendered") == before


def test_skips_pair_with_missing_manifest(repository: Path) -> None:
    lost = repository / PAIR_DIRECTORY / "actortemplates" / f"{retained_names(repository)[0]}.yaml"
    lost.unlink()
    lock = (repository / LOCK).read_bytes()
    result = prune(repository, "--keep", "2", "-o", "json")
    assert [error["reason"] for error in result.errors] == ["OutputDrift"]
    assert (repository / LOCK).read_bytes() == lock


@pytest.mark.parametrize(
    "flags", ["--keep 5", "--keep 0", "--staged", "--rev HEAD", "-f -", "--base nowhere", "--base --all"]
)
def test_rejects_invalid_arguments(repository: Path, flags: str, snapshot: SnapshotAssertion) -> None:
    before = tree(repository)
    result = run("prune", *flags.split(), cwd=repository, stdin=b"")
    assert result.status == 2
    assert [line for line in result.err.splitlines() if line.lower().startswith("error")] == snapshot
    assert tree(repository) == before


def test_recovers_from_crash_at_every_write(repository: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (repository / "critic.yaml").unlink()
    edit(repository / "lead.yaml", "templateRef: {name: critic}", "templateRef: {name: helper}")
    prune(repository, "--keep", "2")
    expected = tree(repository / "rendered")
    changes = 0
    for step in itertools.count():
        git(repository, "checkout", "--quiet", "HEAD", "--", "rendered")
        git(repository, "clean", "--quiet", "-fd", "--", "rendered")
        with monkeypatch.context() as patch:
            CrashingOutput.left = step
            patch.setattr("kagent_render.pipeline.prune.DiskOutput", CrashingOutput)
            try:
                prune(repository, "--keep", "2")
                died = False
            except CrashError:
                died = True
        assert_locks_consistent(repository)
        if not died:
            break
        changes += 1
        prune(repository, "--keep", "2")
        assert tree(repository / "rendered") == expected, step
    assert changes > 5
