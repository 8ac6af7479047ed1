"""Checking the served commit, in a local or remote repository."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from kagent_apply.controller.commit_check import CommitCheck
from kagent_apply.controller.commit_status import CommitStatus, CommitUnreadableError
from kagent_apply.model.instance import AgentName
from kagent_render.pipeline.summary import STATUS_CAPABILITIES
from tests.apply.controller.objects import COORDINATOR, NAMESPACE
from tests.running import copy_example, run
from tests.source.git_repositories import git

COORDINATOR_AGENT = AgentName(NAMESPACE, "python-runtime", "incident-coordinator")


def commit(directory: Path) -> str:
    """Commit all files and return the commit ID."""
    if not (directory / ".git").exists():
        git(directory, "init", "--quiet", "--initial-branch=main", ".")
    git(directory, "add", "--all", "--force", ".")
    git(directory, "commit", "--quiet", "--allow-empty", "--message", "change")
    return git(directory, "rev-parse", "HEAD")


@pytest.fixture(scope="module")
def committed_example(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Commit the incident example once, for tests to copy."""
    directory = copy_example(tmp_path_factory.mktemp("committed_example") / "incident")
    commit(directory)
    return directory


@pytest.fixture
def incident(committed_example: Path, tmp_path: Path) -> Path:
    return shutil.copytree(committed_example, tmp_path / "incident")


def _read(directory: Path) -> CommitStatus:
    return CommitCheck(directory, "main")()


def test_status_matches_check_command(incident: Path) -> None:
    expected = run("check", "--frozen", "--rev", "main", "-o", "json", cwd=incident).json["pairs"]
    result = _read(incident)
    assert result.commit == git(incident, "rev-parse", "HEAD")
    assert [
        (
            pair.agent.harness,
            pair.agent.agent_template,
            pair.revision,
            *map(_condition_tuple, pair.conditions),
        )
        for pair in result.pairs
    ] == [
        (
            pair["harness"],
            pair["template"],
            pair["revision"],
            *(tuple(condition.values()) for condition in pair["conditions"]),
        )
        for pair in expected
    ]


def _condition_tuple(condition: object) -> tuple[str, ...]:
    return tuple(str(getattr(condition, name)) for name in ("type", "status", "reason", "message"))


def test_lists_templates_agents_and_spec_digests(incident: Path) -> None:
    result = _read(incident)
    assert result.problem == ""
    assert COORDINATOR in result.actor_templates[NAMESPACE]
    assert len(result.actor_templates[NAMESPACE]) == 4
    assert COORDINATOR_AGENT in result.rendered_agents
    assert len(result.spec_digests) == 4
    assert all(digest.startswith("sha256:") for digest in result.spec_digests.values())


def test_harness_reports_only_proven_capabilities(incident: Path) -> None:
    (harness,) = _read(incident).harnesses
    assert harness.worker_pool == "shared-pool"
    assert harness.error is None
    assert set(harness.capabilities) == {"version", *STATUS_CAPABILITIES}
    record = run(
        "explain",
        f"{NAMESPACE}/python-runtime/incident-coordinator",
        "capabilities",
        "-o",
        "json",
        cwd=incident,
    )
    assert '"unproven"' in record.out
    assert harness.capabilities["streaming"] is False


def test_ignores_working_tree(incident: Path) -> None:
    before = _read(incident)
    shutil.rmtree(incident / "agents")
    assert CommitCheck(incident, "main")() == before


def test_reads_bare_repository(incident: Path, tmp_path: Path) -> None:
    git(incident, "clone", "--quiet", "--bare", ".", str(tmp_path / "mirror.git"))
    assert _read(tmp_path / "mirror.git") == _read(incident)


def test_caches_result_until_ref_moves(incident: Path) -> None:
    check = CommitCheck(incident, "main")
    first = check()
    assert check() is first
    later = commit(incident)
    assert check().commit == later


def test_unrendered_edit_makes_pair_stale(incident: Path) -> None:
    path = incident / "agents" / "incident-coordinator.yaml"
    path.write_text(path.read_text().replace("Coordinate the", "Lead the"))
    commit(incident)
    result = {pair.agent.agent_template: pair.conditions[-1] for pair in _read(incident).pairs}
    assert (result["incident-coordinator"].status, result["incident-coordinator"].reason) == (
        "False",
        "LockStale",
    )
    assert result["incident-reviewer"].status == "True"


def test_includes_templates_from_in_use_documents(incident: Path) -> None:
    directory = incident / ".kagent" / "in-use"
    directory.mkdir(parents=True)
    (directory / "team.yaml").write_text(
        "apiVersion: render.kagent.dev/v1alpha1\nkind: InUse\n"
        "metadata: {name: team, namespace: elsewhere}\nspec: {actorTemplates: [a, b]}\n"
    )
    commit(incident)
    assert _read(incident).actor_templates["elsewhere"] == {"a", "b"}


def test_includes_templates_of_retained_revisions(incident: Path) -> None:
    config = incident / "kagent-render.yaml"
    config.write_text(config.read_text().replace("revisions: 1", "revisions: 2"))
    path = incident / "agents" / "incident-coordinator.yaml"
    path.write_text(path.read_text().replace("Coordinate the", "Lead the"))
    assert run("render", "--offline", cwd=incident).status == 0
    commit(incident)
    names = _read(incident).actor_templates[NAMESPACE]
    assert COORDINATOR in names
    assert len(names) > 4


def _break_lock(incident: Path) -> None:
    path = incident / "rendered/agent-team/python-runtime/incident-reviewer/revision.lock.yaml"
    path.write_text("<<<<<<< ours\n" + path.read_text())


def _break_config(incident: Path) -> None:
    (incident / "kagent-render.yaml").write_text("kind: Other\n")


def _add_invalid_in_use(incident: Path) -> None:
    (incident / ".kagent" / "in-use").mkdir(parents=True)
    (incident / ".kagent" / "in-use" / "a.yaml").write_text(
        "apiVersion: render.kagent.dev/v1alpha1\nkind: InUse\nmetadata: {name: a, namespace: b}\nspec: {}\n"
    )


def _add_invalid_yaml(incident: Path) -> None:
    (incident / "agents" / "broken.yaml").write_text("apiVersion: kagent.dev/v1alpha2\nkind: [\n")


def _add_invalid_nested_config(incident: Path) -> None:
    (incident / "nested").mkdir()
    (incident / "nested" / "kagent-render.yaml").write_text("kind: Other\n")


@pytest.mark.parametrize(
    "damage", [_break_lock, _break_config, _add_invalid_in_use, _add_invalid_yaml, _add_invalid_nested_config]
)
def test_reports_unreadable_input_as_problem(incident: Path, damage: Callable[[Path], None]) -> None:
    damage(incident)
    commit(incident)
    assert _read(incident).problem


def test_invalid_object_has_empty_digest(incident: Path) -> None:
    path = incident / "agents" / "incident-coordinator.yaml"
    path.write_text(path.read_text().replace("systemPrompt:", "systemPrompts:"))
    commit(incident)
    assert _read(incident).spec_digests["AgentTemplate", NAMESPACE, "incident-coordinator"] == ""


def test_harness_without_image_has_error(incident: Path) -> None:
    path = incident / "agents" / "python-runtime.yaml"
    lines = [
        line for line in path.read_text().splitlines() if "workload:" not in line and "image:" not in line
    ]
    path.write_text("\n".join(lines))
    commit(incident)
    (harness,) = _read(incident).harnesses
    assert harness.error is not None
    assert "image" in harness.error[1]


@pytest.mark.parametrize("ref", ["absent", "main~1000", "", "--help"])
def test_rejects_missing_ref(incident: Path, ref: str) -> None:
    with pytest.raises(CommitUnreadableError):
        CommitCheck(incident, ref)()


def test_rejects_directory_without_repository(tmp_path: Path) -> None:
    with pytest.raises(CommitUnreadableError):
        CommitCheck(tmp_path, "main")()


def test_prefers_branch_to_tag_of_same_name(incident: Path) -> None:
    older = git(incident, "rev-parse", "main")
    git(incident, "tag", "main", older)
    newer = commit(incident)
    assert older != newer
    assert _read(incident).commit == newer
