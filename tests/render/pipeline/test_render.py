"""Test the `render` command."""

from __future__ import annotations

import errno
import os
from pathlib import Path

import pytest
import yaml
from syrupy.assertion import SnapshotAssertion

from tests.fleets import write_fleet_team
from tests.git_repositories import git
from tests.render.team import (
    INPUTS,
    LOCK,
    PAIR_DIRECTORY,
    actor_templates,
    add_warning,
    append,
    edit,
    lock_spec,
    write_team,
)
from tests.running import run, tree

CRITIC = "rendered/team/runtime/critic"


def test_second_render_changes_nothing(tmp_path: Path) -> None:
    directory = write_team(tmp_path / "team")
    first = run("render", "-o", "json", cwd=directory)
    assert first.status == 0
    written = {path for path in tree(directory) if path.startswith("rendered/")}
    assert set(first.json["changed"]) == written
    before = tree(directory)
    second = run("render", "-o", "json", cwd=directory)
    assert second.status == 0
    assert second.json["changed"] == []
    assert tree(directory) == before


def test_exit_code_flag_signals_changes(tmp_path: Path) -> None:
    directory = write_team(tmp_path / "team")
    assert run("render", "--exit-code", cwd=directory).status == 1
    assert run("render", "--exit-code", cwd=directory).status == 0


def test_edit_rewrites_only_affected_pair(team: Path) -> None:
    before = tree(team)
    edit(team / "lead.yaml", "You lead.", "You decide.")
    changed = run("render", "-o", "json", cwd=team).json["changed"]
    assert changed
    assert all(path.startswith(f"{PAIR_DIRECTORY}/") for path in changed)
    after = tree(team)
    assert {path for path in {*before, *after} if before.get(path) != after.get(path)} == {
        *changed,
        "lead.yaml",
    }


def test_uid_and_generation_do_not_affect_the_lock(team: Path) -> None:
    before = lock_spec(team)
    for name in ("harness.yaml", "lead.yaml"):
        manifests = list(yaml.safe_load_all((team / name).read_text()))
        for manifest in manifests:
            manifest["metadata"].update(uid="recreated", generation=7)
        (team / name).write_text(yaml.safe_dump_all(manifests))
    assert run("render", cwd=team).status == 0
    assert lock_spec(team) == before


@pytest.mark.parametrize(
    "command", ["render -n billing", "show -n billing", "render --locked", "check --locked"]
)
def test_no_option_overrides_the_settings_or_imitates_check(team: Path, command: str) -> None:
    assert run(*command.split(), cwd=team).status == 2


def break_lead(directory: Path) -> None:
    """Edit every template and make `lead` invalid."""
    for name in ("lead", "critic", "helper"):
        edit(directory / f"{name}.yaml", "You ", "You really ")
    edit(directory / "lead.yaml", "name: search}", "name: serch}")


def test_one_failed_pair_prevents_all_writes(team: Path) -> None:
    break_lead(team)
    before = tree(team)
    result = run("render", cwd=team)
    assert result.status == 1
    assert tree(team) == before
    assert "✗ nothing was written (1 error" in result.err


def test_keep_going_writes_only_valid_pairs(team: Path) -> None:
    break_lead(team)
    before = tree(team)
    result = run("render", "--keep-going", "-o", "json", cwd=team)
    assert result.status == 1
    after = tree(team)
    changed = {path for path in {*before, *after} if before.get(path) != after.get(path)}
    assert changed == set(result.json["changed"])
    assert {path.split("/")[3] for path in changed} == {"critic", "helper"}
    assert "runtime/lead" in after["rendered/team/kustomization.yaml"].decode()


def test_keep_going_omits_failed_new_pair_from_kustomization(tmp_path: Path) -> None:
    directory = write_team(tmp_path / "team")
    break_lead(directory)
    assert run("render", "--keep-going", cwd=directory).status == 1
    assert not (directory / PAIR_DIRECTORY).exists()
    assert "lead" not in (directory / "rendered/team/kustomization.yaml").read_text()
    assert (directory / CRITIC / "revision.lock.yaml").exists()


def test_failed_pair_without_lock_keeps_other_files(team: Path) -> None:
    break_lead(team)
    (team / LOCK).unlink()
    before = tree(team)
    assert "OutputDrift" not in {error["reason"] for error in run("check", "-o", "json", cwd=team).errors}
    assert run("render", "--keep-going", cwd=team).status == 1
    assert {path for path in before if path.startswith(PAIR_DIRECTORY)} <= set(tree(team))
    assert "runtime/lead" in (team / "rendered/team/kustomization.yaml").read_text()


@pytest.mark.parametrize(
    "text",
    [
        pytest.param("apiVersion: kagent.dev/v1alpha2\nkind: [AgentTemplate\n", id="not YAML"),
        pytest.param("apiVersion: kagent.dev/v1alpha2\nkind: AgentTemplate\nspec: {}\n", id="without a name"),
    ],
)
def test_keep_going_deletes_no_pair_if_document_is_invalid(team: Path, text: str) -> None:
    """The invalid document may be the one that defines the pair."""
    (team / "lead.yaml").write_text(text)
    edit(team / "critic.yaml", "You ", "You really ")
    before = tree(team)
    result = run("render", "--keep-going", "-o", "json", cwd=team)
    assert result.status == 1
    assert {path.split("/")[3] for path in result.json["changed"]} == {"critic"}
    assert all(data == before[path] for path, data in tree(team).items() if path.startswith(PAIR_DIRECTORY))


def test_removes_directory_of_deleted_pair(team: Path) -> None:
    (team / "lead.yaml").unlink()
    result = run("render", "-o", "json", cwd=team)
    assert result.status == 0
    assert LOCK in result.json["changed"]
    assert not (team / PAIR_DIRECTORY).exists()
    assert "lead" not in (team / "rendered/team/kustomization.yaml").read_text()
    assert run("check", cwd=team).status == 0


def test_warns_about_unmanaged_file_and_keeps_it(team: Path) -> None:
    (team / "rendered/team/notes.txt").write_text("mine")
    edit(team / "lead.yaml", "You lead.", "You decide.")
    result = run("render", "-o", "json", cwd=team)
    assert result.status == 0
    [warning] = (item for item in result.json["diagnostics"] if item["reason"] == "OutputDrift")
    assert (warning["severity"], warning["source"]["path"]) == ("warning", "rendered/team/notes.txt")
    assert (team / "rendered/team/notes.txt").read_text() == "mine"


def test_unmanaged_file_survives_deletion_of_pair(team: Path) -> None:
    (team / PAIR_DIRECTORY / "notes.txt").write_text("mine")
    (team / "lead.yaml").unlink()
    assert run("render", cwd=team).status == 0
    assert [path for path in tree(team) if path.startswith(PAIR_DIRECTORY)] == [f"{PAIR_DIRECTORY}/notes.txt"]


def test_hand_edits_are_replaced(team: Path) -> None:
    before = tree(team)
    for path in before:
        if path.startswith("rendered/"):
            (team / path).write_bytes(before[path].replace(b"\n", b"\r\n"))
    (team / f"{PAIR_DIRECTORY}/actortemplates/gone.yaml").write_text(
        f"metadata:\n  name: lead-runtime-{'0' * 12}\n"
    )
    assert run("render", cwd=team).status == 0
    assert tree(team) == before


def test_strict_turns_warnings_into_errors(team: Path) -> None:
    add_warning(team)
    before = tree(team)
    for command in ("render", "check"):
        result = run(command, "--strict", "-o", "json", cwd=team)
        assert result.status == 1
        assert {error["reason"] for error in result.errors} == {"CapabilityUnproven"}
    assert tree(team) == before


NEWER = ("  format: 2\n", "  format: 4\n")


def test_does_not_overwrite_lock_from_newer_release(team: Path) -> None:
    text = (team / LOCK).read_text()
    (team / LOCK).write_text(text.replace(*NEWER, 1))
    edit(team / "critic.yaml", "You ", "You really ")
    before = tree(team)
    result = run("render", "-o", "json", cwd=team)
    assert result.status == 1
    assert [error["reason"] for error in result.errors] == ["LockInvalid"]
    assert tree(team) == before


@pytest.mark.parametrize(
    ("old", "new"),
    [
        pytest.param("  target:", "<<<<<<< ours\n  target:", id="conflict markers"),
        pytest.param("name: runtime", "name:  runtime", id="not canonical"),
        pytest.param("You lead.", "You follow.", id="edited"),
    ],
)
def test_rewrites_damaged_lock(team: Path, old: str, new: str) -> None:
    text = (team / LOCK).read_text()
    (team / LOCK).write_text(text.replace(old, new, 1))
    assert run("render", cwd=team).status == 0
    assert (team / LOCK).read_text() == text


def test_rejects_symlinked_output_directory(team: Path, tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    (team / "rendered").rename(tmp_path / "elsewhere")
    (team / "rendered").symlink_to(tmp_path / "elsewhere")
    before = tree(tmp_path / "elsewhere")
    for command in ("render", "check"):
        result = run(command, cwd=team)
        assert result.status == 2
        assert result.err == snapshot
    assert tree(tmp_path / "elsewhere") == before


@pytest.mark.parametrize("location", [PAIR_DIRECTORY, f"{PAIR_DIRECTORY}/actortemplates", LOCK])
def test_does_not_follow_symlinks_in_output(team: Path, tmp_path: Path, location: str) -> None:
    (team / location).rename(tmp_path / "elsewhere")
    (team / location).symlink_to(tmp_path / "elsewhere")
    edit(team / "lead.yaml", "You lead.", "You decide.")
    before = {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}
    result = run("render", cwd=team)
    assert result.status in (1, 2)
    assert location in result.err
    assert {path: path.read_bytes() for path in before} == before


@pytest.mark.parametrize(
    "code", [errno.ENOSPC, errno.EACCES, errno.EROFS, errno.EIO], ids=errno.errorcode.get
)
def test_write_error_exits_2_with_short_message(
    team: Path, monkeypatch: pytest.MonkeyPatch, code: int, snapshot: SnapshotAssertion
) -> None:
    def fail(*_: object) -> int:
        raise OSError(code, os.strerror(code))

    edit(team / "lead.yaml", "You lead.", "You decide.")
    before = tree(team)
    with monkeypatch.context() as patched:
        patched.setattr("kagent_render.pipeline.output.disk.os.fchmod", fail)
        result = run("render", cwd=team)
    assert result.status == 2
    first, hint = result.err.splitlines()
    assert first.startswith(f"error: `{PAIR_DIRECTORY}/actortemplates/")
    assert first.rpartition("` ")[2] == snapshot
    assert hint.startswith("  hint: ")
    assert tree(team) == before


def test_prints_agent_trees_and_summary(tmp_path: Path) -> None:
    directory = write_team(tmp_path / "team")
    result = run("render", cwd=directory)
    assert result.out == ""
    drawing = result.err.splitlines()[-6:]
    revision = lock_spec(directory)["revision"][:19]
    assert drawing[-4:] == [
        f"team/lead    {revision}  new",
        "├─ helper    Shared     helper, same sandbox",
        "└─ critic    Dedicated  critic, own sandbox",
        "✓ 3 agents prepared, wrote 14 files",
    ]
    assert run("render", cwd=directory).err.splitlines()[-1] == ("✓ 3 agents prepared, nothing to write")


def test_indents_nested_sub_agents(tmp_path: Path) -> None:
    directory = write_team(tmp_path / "team")
    append(
        directory / "critic.yaml",
        "  tools:\n  - subAgent: {name: aide, description: Aids., templateRef: {name: helper}}\n",
    )
    lines = run("render", cwd=directory).err.splitlines()
    assert lines[-3].startswith("└─ critic ")
    assert lines[-2].startswith("   └─ aide ")


def test_many_pairs_are_listed_only_with_verbose(tmp_path: Path) -> None:
    directory = write_team(tmp_path / "team")
    member = (directory / "helper.yaml").read_text()
    for number in range(12):
        (directory / f"m{number}.yaml").write_text(member.replace("helper", f"m{number}"))
    run("render", cwd=directory)
    text = run("render", cwd=directory).err
    assert "team/m1 " not in text
    assert "15 agents prepared" in text
    assert "team/m1 " in run("render", "-v", cwd=directory).err


def test_root_without_pairs_succeeds(tmp_path: Path) -> None:
    directory = write_team(tmp_path / "team")
    for name in ("lead", "helper", "critic"):
        (directory / f"{name}.yaml").unlink()
    result = run("render", cwd=directory)
    assert result.status == 0
    assert result.err == "✓ no agents prepared, wrote 4 files\n"
    assert run("check", cwd=directory).err == "✓ no agents\n"


def test_color_always_forces_color(team: Path) -> None:
    assert "\033[" not in run("render", cwd=team).err
    assert "\033[" in run("render", "--color", "always", cwd=team).err
    assert "\033[" in run("render", "--color", "always", cwd=team, env={"NO_COLOR": "1"}).err


def test_control_characters_are_not_printed(team: Path) -> None:
    edit(team / "lead.yaml", "name: search}", 'name: "se\\e[2Jrch"}')
    for command in ("render", "check"):
        assert "\033" not in run(command, cwd=team).err


def test_secret_values_appear_in_no_output(tmp_path: Path) -> None:
    directory = write_team(tmp_path / "team")
    (directory / "inputs.yaml").write_text(INPUTS.replace("not-kept", "s3cr3t-v4lue"))
    texts = [
        run(*args, cwd=directory)
        for args in (["render"], ["check", "-o", "json"], ["show", "team/runtime/lead"])
    ]
    assert all("s3cr3t" not in text.out + text.err for text in texts)
    assert not any(
        b"s3cr3t" in data for path, data in tree(directory).items() if path.startswith("rendered/")
    )
    assert actor_templates(directory)


@pytest.mark.parametrize("stdin", [b"", b"junk", b"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: c}\n"])
def test_empty_stdin_requires_allow_empty(team: Path, stdin: bytes) -> None:
    before = tree(team)
    result = run("render", "-f", "-", cwd=team, stdin=stdin)
    assert result.status == 2
    assert "--allow-empty" in result.err
    assert tree(team) == before
    assert run("render", "-f", "-", "--allow-empty", cwd=team, stdin=stdin).status == 0
    assert list(tree(team / "rendered")) == ["kustomization.yaml", "team/kustomization.yaml"]


def test_renders_revision_or_index_into_working_tree(team: Path) -> None:
    git(team, "init", "-q", "-b", "main")
    git(team, "add", ".")
    git(team, "commit", "-qm", "rendered")
    committed = tree(team / "rendered")
    edit(team / "lead.yaml", "You lead.", "You decide.")
    assert run("render", cwd=team).status == 0
    assert tree(team / "rendered") != committed
    for source in (("--rev", "HEAD"), ("--staged",)):
        assert run("render", *source, cwd=team).status == 0
        assert tree(team / "rendered") == committed


def test_rejects_bare_repository(team: Path, tmp_path: Path) -> None:
    git(team, "init", "-q", "-b", "main")
    git(team, "add", ".")
    git(team, "commit", "-qm", "rendered")
    git(tmp_path, "clone", "-q", "--bare", str(team), "bare.git")
    result = run("render", "--rev", "HEAD", cwd=tmp_path / "bare.git")
    assert result.status == 2
    assert "bare Git repository" in result.err
    assert not (tmp_path / "bare.git/rendered").exists()


def test_reports_revision_of_valid_pair_when_another_fails(team: Path) -> None:
    before = run("check", "-o", "json", cwd=team).json["agents"]
    edit(team / "critic.yaml", "modelConfig:", "modelConfg:")
    after = {
        pair["template"]: pair["revision"] for pair in run("render", "-o", "json", cwd=team).json["agents"]
    }
    assert after["helper"] == {pair["template"]: pair["revision"] for pair in before}["helper"]


def test_unprintable_character_in_a_variable_is_rejected(tmp_path: Path) -> None:
    assert run("init", cwd=tmp_path).status == 0
    edit(
        tmp_path / "agents/python-runtime.yaml",
        "  python: {}\n",
        '  python: {}\n  env: [{name: A, value: "\\x80"}]\n',
    )
    [error] = run("check", "-o", "json", cwd=tmp_path).errors
    assert (error["reason"], error["object"]["kind"]) == ("InvalidSpec", "Harness")


def test_harness_is_named_only_if_a_template_has_several(incident: Path) -> None:
    harness = (incident / "agents/python-runtime.yaml").read_text()
    (incident / "agents/second.yaml").write_text(harness.replace("python-runtime", "second"))
    append(incident / "agents/specialists.yaml", "    - name: second\n")
    stale = run("check", cwd=incident).err
    assert "`agent-team/second/incident-reviewer` has no lock" in stale
    assert "while preparing agent-team/second/incident-reviewer" in stale
    listed = {line.split()[0] for line in run("render", cwd=incident).err.splitlines() if "sha256:" in line}
    assert listed == {
        "agent-team/incident-coordinator",
        "agent-team/incident-researcher",
        "agent-team/python-runtime/incident-reviewer",
        "agent-team/second/incident-reviewer",
    }


def test_large_project_lists_the_agents_that_changed(tmp_path: Path) -> None:
    write_fleet_team(tmp_path, "port", [f"tug-{number}" for number in range(13)])
    write_fleet_team(tmp_path, "yard", ["welder"])
    run("render", "--offline", cwd=tmp_path)
    write_fleet_team(tmp_path, "yard", ["painter", "welder"], version=2)
    *lines, _summary = run("render", "--offline", cwd=tmp_path).err.splitlines()
    assert [line.split()[::2] for line in lines] == [["yard/painter", "new"], ["yard/welder", "changed"]]
