"""Checking the served commit, in a local or remote repository."""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from kagent_apply.backends.local.directories import lock_directory
from kagent_apply.controller.commit_check import CommitCheck, RemoteCommitCheck
from kagent_apply.controller.commit_status import CommitStatus, CommitUnreadableError
from kagent_apply.model.instance import AgentName
from kagent_render.common.net import FetchContext, SizeLimits, Timeouts
from kagent_render.pipeline.summary import STATUS_CAPABILITIES
from tests.apply.controller.api_server import eventually
from tests.apply.controller.objects import COORDINATOR, NAMESPACE
from tests.artifacts.git.backend import git_backend
from tests.artifacts.git.conftest import no_settings
from tests.running import copy_example, run
from tests.servers import ScriptedServer, serving
from tests.sources.git_repositories import git

COORDINATOR_AGENT = AgentName(NAMESPACE, "python-runtime", "incident-coordinator")

__all__ = ["no_settings"]

CONTEXT = FetchContext(timeouts=Timeouts(retry_window=0.05, retry_delay=0.02))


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
    assert harness.pool_labels == {"kagent.dev/worker-pool": "shared-pool"}
    assert harness.error is None
    assert set(harness.capabilities) == {"version", *STATUS_CAPABILITIES}
    assert (harness.capabilities["streaming"], harness.capabilities["checkpoint"]) == (True, True)

    (incident / ".kagent/record.yaml").write_text(
        "apiVersion: render.kagent.dev/v1alpha1\nkind: CapabilityRecord\nmetadata: {name: adk}\n"
        f"spec: {{sameAs: kagent-adk-0.10.4, images: ['sha256:{'0123456789abcdef' * 4}']}}\n"
    )
    with (incident / "kagent-render.yaml").open("a") as config:
        config.write("  capabilities: [.kagent/record.yaml]\n")
    commit(incident)
    (harness,) = _read(incident).harnesses
    assert harness.capabilities["checkpoint"] is False  # unproven for that runtime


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


def _break_lock(incident: Path) -> None:
    path = incident / "rendered/agent-team/python-runtime/incident-reviewer/revision.lock.yaml"
    path.write_text("<<<<<<< ours\n" + path.read_text())


def _break_config(incident: Path) -> None:
    (incident / "kagent-render.yaml").write_text("kind: Other\n")


def _add_invalid_yaml(incident: Path) -> None:
    (incident / "agents" / "broken.yaml").write_text("apiVersion: kagent.dev/v1alpha2\nkind: [\n")


def _add_invalid_nested_config(incident: Path) -> None:
    (incident / "nested").mkdir()
    (incident / "nested" / "kagent-render.yaml").write_text("kind: Other\n")


@pytest.mark.parametrize(
    "damage", [_break_lock, _break_config, _add_invalid_yaml, _add_invalid_nested_config]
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


@pytest.fixture(params=[True, False], ids=["version 2", "version 0"])
def served(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[tuple[ScriptedServer, Path]]:
    """Serve the example over HTTP and yield the server and the repository path."""
    directory = copy_example(tmp_path / "served" / "r")
    commit(directory)
    with serving(git_backend(tmp_path / "served", version_2=request.param)) as server:
        yield server, directory


def _remote_check(
    server: ScriptedServer, newest: SimpleNamespace, state_directory: Path
) -> RemoteCommitCheck:
    return RemoteCommitCheck(
        f"{server.url}/r/.git", lambda: newest.id, state_directory, CONTEXT, first_wait=0.001
    )


def test_remote_status_matches_local_status_for_each_commit(
    served: tuple[ScriptedServer, Path], tmp_path: Path
) -> None:
    server, directory = served
    newest = SimpleNamespace(id="")
    check = _remote_check(server, newest, tmp_path / "state")
    with pytest.raises(CommitUnreadableError, match="has not been read"):
        check()
    for number in range(2):
        (directory / "README").write_text(f"{number}")
        newest.id = commit(directory)
        assert check() == CommitCheck(directory, "main")()
        request_count = len(server.requests)
        assert check().commit == newest.id
        assert len(server.requests) == request_count
    assert [path.name for path in (tmp_path / "state").iterdir()] == ["lock"]


def test_missing_remote_commit_does_not_delay_next_commit(
    served: tuple[ScriptedServer, Path], tmp_path: Path
) -> None:
    newest = SimpleNamespace(id="1" * 40)
    check = _remote_check(served[0], newest, tmp_path / "state")
    with pytest.raises(CommitUnreadableError, match="cannot be read"):
        check()
    newest.id = git(served[1], "rev-parse", "HEAD")
    assert check().commit == newest.id  # The backoff applies per commit.


def test_oversized_remote_commit_is_discarded(served: tuple[ScriptedServer, Path], tmp_path: Path) -> None:
    server, directory = served
    commit_id = git(directory, "rev-parse", "HEAD")
    small = FetchContext(SizeLimits(archive=2_000), CONTEXT.timeouts)
    check = RemoteCommitCheck(f"{server.url}/r/.git", lambda: commit_id, tmp_path / "state", small)
    with pytest.raises(CommitUnreadableError, match="MiB"):
        check()
    request_count = len(server.requests)
    with pytest.raises(CommitUnreadableError, match="MiB"):
        check()
    assert len(server.requests) == request_count  # No retry until the backoff ends.
    assert [path.name for path in (tmp_path / "state").iterdir()] == ["lock"]


def test_leftover_download_is_removed_unless_locked(
    served: tuple[ScriptedServer, Path], tmp_path: Path
) -> None:
    server, directory = served
    newest = SimpleNamespace(id=git(directory, "rev-parse", "HEAD"))
    leftover = tmp_path / "state" / "commit" / "objects"
    leftover.mkdir(parents=True)
    lock = lock_directory(tmp_path / "state", 0)
    check = _remote_check(server, newest, tmp_path / "state")
    with pytest.raises(CommitUnreadableError, match="another server"):
        check()
    assert leftover.exists()
    os.close(lock)
    eventually(lambda: _succeeds(check))
    assert not leftover.exists()


def _succeeds(check: RemoteCommitCheck) -> bool:
    try:
        return bool(check().commit)
    except CommitUnreadableError:  # Raised until the backoff ends.
        return False


def test_other_roots_only_protect_their_templates(incident: Path) -> None:
    expected = _read(incident)
    copy_example(incident / "staging")
    commit(incident)
    assert CommitCheck(incident, "main", "staging")().pairs == expected.pairs
    without_sources = CommitCheck(incident, "main", "missing")()
    assert without_sources.problem
    assert without_sources.actor_templates == expected.actor_templates
