"""Test which ActorTemplates of earlier revisions `render` retains."""

from __future__ import annotations

import re
import shutil
from pathlib import Path

import pytest

from kagent_render.formats.yaml_reader import read_yaml
from tests.cli.team import LOCK, PAIR_DIRECTORY, actor_templates, edit, lock_spec
from tests.running import run, tree
from tests.source.git_repositories import git


def set_prompt(directory: Path, text: str) -> None:
    """Change the lead's prompt, which gives it a new ActorTemplate."""
    path = directory / "lead.yaml"
    path.write_text(re.sub(r"    You .*\n", f"    You {text}.\n", path.read_text(), count=1))


def render(directory: Path) -> None:
    result = run("render", cwd=directory)
    assert result.status == 0, result.err


def commit(directory: Path) -> None:
    git(directory, "add", "--all", "--force", ".")
    git(directory, "commit", "--quiet", "--message", "change")


def revise(directory: Path, text: str) -> str:
    """Render and commit a new revision. Return the name of its top-level ActorTemplate."""
    set_prompt(directory, text)
    render(directory)
    commit(directory)
    return current_template(directory)


def current_template(directory: Path) -> str:
    """Return the name of the current top-level ActorTemplate."""
    return str(lock_spec(directory)["boundaries"][0]["actorTemplate"])


def retained(directory: Path) -> list[list[str]]:
    """Return the retained ActorTemplate names of each revision, newest first."""
    return [entry["actorTemplates"] for entry in lock_spec(directory)["retained"]]


def kustomized_templates(directory: Path) -> set[str]:
    """Return the ActorTemplates in the pair's kustomization."""
    value = read_yaml((directory / PAIR_DIRECTORY / "kustomization.yaml").read_bytes())[0].value
    return {Path(path).stem for path in value["resources"]}


def set_revisions(directory: Path, count: int) -> None:
    edit(directory / "kagent-render.yaml", "revisions: 3", f"revisions: {count}")
    render(directory)
    commit(directory)


@pytest.mark.parametrize("count", [1, 2, 3, 4])
def test_revision_limit_includes_current_revision(committed: Path, count: int) -> None:
    if count != 3:
        set_revisions(committed, count)
    names = [current_template(committed), *(revise(committed, text) for text in ("rule", "reign", "steer"))]
    earlier = list(reversed(names[:-1]))[: count - 1]
    assert retained(committed) == [[name] for name in earlier]
    assert set(earlier) | {names[-1]} <= actor_templates(committed)
    assert len(actor_templates(committed)) == count + 1  # plus the Dedicated agent, which never changes
    assert kustomized_templates(committed) == actor_templates(committed)
    assert run("check", cwd=committed).status == 0


def test_retained_manifests_are_unchanged(committed: Path) -> None:
    before = tree(committed / PAIR_DIRECTORY / "actortemplates")
    revise(committed, "rule")
    after = tree(committed / PAIR_DIRECTORY / "actortemplates")
    assert before.items() <= after.items()


def test_uncommitted_revisions_are_not_retained(committed: Path) -> None:
    first = current_template(committed)
    for text in ("rule", "reign", "steer"):
        set_prompt(committed, text)
        render(committed)
    assert retained(committed) == [[first]]
    assert len(actor_templates(committed)) == 3
    commit(committed)
    assert run("check", cwd=committed).status == 0


def test_undoing_uncommitted_edit_restores_history(committed: Path) -> None:
    for text in ("rule", "reign"):
        revise(committed, text)
    before = tree(committed / "rendered")
    for text in ("steer", "reign"):
        set_prompt(committed, text)
        render(committed)
    assert tree(committed / "rendered") == before
    assert run("check", cwd=committed).status == 0


@pytest.mark.parametrize("staged", [False, True])
def test_renaming_output_directory_keeps_history(committed: Path, staged: bool) -> None:
    names = [current_template(committed), revise(committed, "rule"), revise(committed, "reign")]
    edit(committed / "kagent-render.yaml", "spec:\n", "spec:\n  output: manifests\n")
    git(committed, "mv", "rendered", "manifests")
    git(committed, "add", ".")
    before = tree(committed / "manifests")
    assert run("render", *(["--staged"] if staged else []), cwd=committed).status == 0
    assert tree(committed / "manifests") == before
    set_prompt(committed, "steer")
    render(committed)
    left = actor_templates(committed, PAIR_DIRECTORY.replace("rendered", "manifests"))
    assert {*names[1:]} < left
    assert names[0] not in left
    commit(committed)
    assert run("check", cwd=committed).status == 0


def test_moving_root_keeps_history(rendered_team: Path, tmp_path: Path) -> None:
    directory = shutil.copytree(rendered_team, tmp_path / "a" / "team")
    shutil.copytree(rendered_team, tmp_path / "b" / "other")
    git(tmp_path, "init", "--quiet", "--initial-branch=main", ".")
    commit(tmp_path)
    for text in ("rule", "reign"):
        revise(directory, text)
    before = tree(directory / "rendered")
    assert run("check", cwd=tmp_path).status == 0  # fills the cache before the move
    git(tmp_path, "mv", "a", "c")
    git(tmp_path, "mv", "b", "d")
    moved = tmp_path / "c" / "team"
    render(moved)
    assert tree(moved / "rendered") == before
    assert run("check", cwd=tmp_path).status == 0
    commit(tmp_path)
    assert run("check", cwd=tmp_path).status == 0


def test_uses_existing_output_as_history_outside_git(team: Path) -> None:
    names = [current_template(team)]
    for text in ("rule", "reign", "steer"):
        set_prompt(team, text)
        render(team)
        names.append(current_template(team))
    assert retained(team) == [[names[2]], [names[1]]]
    assert run("check", cwd=team).status == 0


def test_committing_does_not_change_output(committed: Path) -> None:
    set_prompt(committed, "rule")
    render(committed)
    before = tree(committed / "rendered")
    commit(committed)
    render(committed)
    assert tree(committed / "rendered") == before
    assert run("check", "--rev", "HEAD", cwd=committed).status == 0


def test_restored_revision_is_not_also_retained(committed: Path) -> None:
    first = current_template(committed)
    second = revise(committed, "rule")
    set_prompt(committed, "lead")
    render(committed)
    assert current_template(committed) == first
    assert retained(committed) == [[second]]
    assert actor_templates(committed) >= {first, second}
    commit(committed)
    assert run("check", cwd=committed).status == 0


def test_reverted_commit_passes_check(committed: Path) -> None:
    before = tree(committed / "rendered")
    revise(committed, "rule")
    git(committed, "revert", "--no-edit", "HEAD")
    assert tree(committed / "rendered") == before
    result = run("check", "-o", "json", cwd=committed)
    assert result.status == 0, result.errors


def test_label_edit_retains_nothing(committed: Path) -> None:
    edit(committed / "lead.yaml", "tier: gold", "tier: lead")
    render(committed)
    assert retained(committed) == []


def write_in_use(directory: Path, *names: str, text: str | None = None) -> None:
    path = directory / ".kagent/in-use/team.yaml"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(
        "apiVersion: render.kagent.dev/v1alpha1\nkind: InUse\nmetadata: {namespace: team, name: team}\n"
        + (text if text is not None else f"spec:\n  actorTemplates: [{', '.join(names)}]\n")
    )


def test_in_use_revision_is_kept_beyond_limit(committed: Path) -> None:
    set_revisions(committed, 1)
    first = current_template(committed)
    write_in_use(committed, first)
    assert run("check", cwd=committed).status == 0
    for text in ("rule", "reign"):
        revise(committed, text)
    assert retained(committed) == [[first]]
    assert kustomized_templates(committed) == actor_templates(committed) >= {first}
    assert run("check", "--rev", "HEAD", cwd=committed).status == 0


def test_revision_is_dropped_once_unused(committed: Path) -> None:
    set_revisions(committed, 1)
    first = current_template(committed)
    write_in_use(committed, first)
    revise(committed, "rule")
    write_in_use(committed)
    result = run("check", "-o", "json", cwd=committed)
    assert [error["reason"] for error in result.errors] == ["LockStale"]
    assert "retained revisions" in result.errors[0]["message"]
    render(committed)
    assert first not in actor_templates(committed)


def test_unknown_in_use_name_is_ignored(committed: Path) -> None:
    write_in_use(committed, "someone-else-000000000000")
    assert run("check", cwd=committed).status == 0


@pytest.mark.parametrize(
    "text",
    [
        "",
        "spec:\n",
        "spec: 5\n",
        "spec:\n  actorTemplates: 5\n",
        "spec:\n  actorTemplates: name\n",
        "spec:\n  actorTemplates: [{a: b}, 7]\n",
    ],
)
def test_invalid_in_use_file_prevents_writing(committed: Path, text: str) -> None:
    set_revisions(committed, 1)
    first = current_template(committed)
    write_in_use(committed, first)
    revise(committed, "rule")
    write_in_use(committed, text=text)
    before = tree(committed)
    result = run("render", "-o", "json", cwd=committed)
    assert result.status == 1
    assert [(error["reason"], error["source"]["path"]) for error in result.errors] == [
        ("InvalidSpec", ".kagent/in-use/team.yaml")
    ]
    assert tree(committed) == before


def test_in_use_manifest_outlives_deleted_pair(committed: Path) -> None:
    name = current_template(committed)
    write_in_use(committed, name)
    (committed / "lead.yaml").unlink()
    render(committed)
    assert not (committed / LOCK).exists()
    assert actor_templates(committed) == {name}
    assert kustomized_templates(committed) == {name}
    assert "runtime/lead" in (committed / "rendered/team/kustomization.yaml").read_text()
    commit(committed)
    assert run("check", "-o", "json", cwd=committed).json["changed"] == []
    write_in_use(committed)
    render(committed)
    assert not (committed / PAIR_DIRECTORY).exists()


def test_keep_going_does_not_override_invalid_in_use_file(committed: Path) -> None:
    write_in_use(committed, text="spec: [\n")
    set_prompt(committed, "rule")
    before = tree(committed)
    result = run("render", "--keep-going", "-o", "json", cwd=committed)
    assert [error["reason"] for error in result.errors] == ["YAMLInvalid"]
    assert tree(committed) == before


def test_edited_manifest_of_deleted_pair_is_drift(committed: Path) -> None:
    name = current_template(committed)
    write_in_use(committed, name)
    (committed / "lead.yaml").unlink()
    render(committed)
    commit(committed)
    path = f"{PAIR_DIRECTORY}/actortemplates/{name}.yaml"
    edit(committed / path, "sandboxClass: gvisor", "sandboxClass: other")
    result = run("check", "-o", "json", cwd=committed)
    assert [(error["reason"], error["source"]["path"]) for error in result.errors] == [("OutputDrift", path)]


def test_render_restores_edited_retained_manifest(committed: Path) -> None:
    first = current_template(committed)
    revise(committed, "rule")
    path = f"{PAIR_DIRECTORY}/actortemplates/{first}.yaml"
    edit(committed / path, "sandboxClass: gvisor", "sandboxClass: other")
    result = run("check", "-o", "json", cwd=committed)
    assert [(error["reason"], error["source"]["path"]) for error in result.errors] == [("OutputDrift", path)]
    render(committed)
    assert "sandboxClass: gvisor" in (committed / path).read_text()


def test_missing_retained_manifest_has_restore_hint(committed: Path) -> None:
    first = current_template(committed)
    revise(committed, "rule")
    path = f"{PAIR_DIRECTORY}/actortemplates/{first}.yaml"
    (committed / path).unlink()
    commit(committed)
    for command in ("check", "render"):
        result = run(command, "-o", "json", cwd=committed)
        assert result.status == 1
        assert "is missing" in result.errors[0]["message"]
        assert path in result.errors[0]["hint"]


def annotations_of(directory: Path, name: str) -> dict[str, str]:
    text = (directory / PAIR_DIRECTORY / "actortemplates" / f"{name}.yaml").read_bytes()
    item: dict[str, str] = read_yaml(text)[0].value["metadata"].get("annotations", {})
    return item


PROTECTION = {
    "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
    "argocd.argoproj.io/sync-options": "Prune=false",
    "kustomize.toolkit.fluxcd.io/prune": "disabled",
}
NO_SUBSTITUTION = {"kustomize.toolkit.fluxcd.io/substitute": "disabled"}


def test_protect_adds_argocd_and_flux_annotations(team: Path) -> None:
    assert annotations_of(team, current_template(team)) == PROTECTION
    edit(team / "kagent-render.yaml", "protect: true", "protect: false")
    name = current_template(team)
    render(team)
    assert current_template(team) == name
    assert annotations_of(team, name) == {}


@pytest.mark.parametrize("protect", [True, False])
def test_disables_flux_substitution_if_text_contains_variables(team: Path, protect: bool) -> None:
    edit(team / "kagent-render.yaml", "protect: true", f"protect: {str(protect).lower()}")
    edit(team / "harness.yaml", "value: info", "value: ${LEVEL}")
    render(team)
    assert annotations_of(team, current_template(team)) == {
        **(PROTECTION if protect else {}),
        **NO_SUBSTITUTION,
    }
