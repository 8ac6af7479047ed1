"""Real Argo CD takes the example Applications from a commit to a conversation."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.git_repositories import commit_files
from tests.gitops.argocd import ArgoCD
from tests.gitops.cluster import read_example
from tests.gitops.story import Story, create_repository, render_and_commit, serve
from tests.render.team import edit

pytestmark = pytest.mark.server


def deploy(argocd: ArgoCD, repository: Path, file: str, path: str | None = None) -> None:
    application = read_example(f"argocd/{file}")
    if path is not None:
        application["spec"]["source"]["path"] = path
    argocd.deploy(repository, read_example("argocd/project.yaml"), application)


@pytest.mark.parametrize(
    ("file", "path"),
    [
        pytest.param("agents.yaml", None, id="directory"),
        pytest.param("agents-with-plugin.yaml", None, id="plugin"),
        pytest.param("agents-with-plugin.yaml", "agents/rendered/agent-team", id="team"),
    ],
)
def test_every_commit_reaches_new_instances(
    argocd: ArgoCD, tmp_path: Path, file: str, path: str | None
) -> None:
    repository = create_repository(tmp_path / "repository")
    deploy(argocd, repository, file, path)
    with serve(argocd.cluster, tmp_path / "server") as server:
        Story(argocd.cluster, repository, server, argocd.sync).tell()


def test_plugin_refuses_a_stale_lock_until_it_is_rendered(argocd: ArgoCD, tmp_path: Path) -> None:
    def list_applied() -> str:
        columns = "--output=custom-columns=:metadata.name,:spec.revision"
        return argocd.cluster.run_kubectl("get", "preparedrevisions", "--all-namespaces", columns)

    repository = create_repository(tmp_path)
    deploy(argocd, repository, "agents-with-plugin.yaml")
    argocd.sync("Progressing")  # No server reports the agents as ready.
    applied = list_applied()

    edit(repository / "agents/assistant.yaml", "You answer", "You secretly answer")
    commit_files(repository, {})
    refusal = argocd.await_refusal()
    assert "LockStale" in refusal
    assert "secretly" not in refusal
    assert list_applied() == applied

    render_and_commit(repository)
    argocd.sync("Progressing")
    assert list_applied() != applied


def test_nothing_is_reachable_from_another_machine(argocd: ArgoCD, tmp_path: Path) -> None:
    deploy(argocd, create_repository(tmp_path), "agents.yaml")
    argocd.sync("Progressing")  # Every program has started.
    assert argocd.cluster.list_listening_hosts() == {"0100007F"}  # 127.0.0.1
