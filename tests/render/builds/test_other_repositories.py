"""Test an Application for another repository, whose `path` exists in this one too."""

from __future__ import annotations

import pytest

from tests.git_repositories import git
from tests.render.repository import AGENTS, Repository, application, config
from tests.running import run

pytestmark = pytest.mark.oracle

OURS, THEIRS = "https://git.example.com/acme/agents", "https://git.example.com/other/app"
FLUX_SYSTEM = """\
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: flux-system, namespace: flux-system}
spec: {path: ./, sourceRef: {kind: GitRepository, name: flux-system}}
---
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata: {name: flux-system, namespace: flux-system}
spec: {url: "%s"}
"""


@pytest.mark.parametrize("url", [OURS, THEIRS])
def test_unlisted_application_can_be_excluded(repo: Repository, url: str) -> None:
    git(repo.path, "remote", "add", "origin", "git@git.example.com:acme/agents.git")
    repo.write({"kustomization.yaml": {"resources": ["base"]}})
    repo.render()
    repo.write({"app.yaml": application(".", repoURL=url)})
    (error,) = repo.run("check").errors
    assert (error["reason"], error["source"]["path"]) == ("EntryPointMissing", "app.yaml")
    assert '`"!app.yaml"`' in error["hint"]
    repo.write({"kagent-render.yaml": config(entrypoints=[{"kustomize": "."}], sources=["!app.yaml"])})
    assert repo.run("check").status == 0


@pytest.mark.parametrize("url", [OURS, THEIRS])
def test_proposal_comes_with_a_warning_about_another_repository(repo: Repository, url: str) -> None:
    git(repo.path, "remote", "add", "origin", "git@git.example.com:acme/agents.git")
    repo.write({"app.yaml": application("base", repoURL=url)})
    result = run("render", "--offline", cwd=repo.path)
    assert (result.status, "was taken for this repository" in result.err) == (1, url == THEIRS)


def test_child_of_a_listed_application_can_be_excluded(repo: Repository) -> None:
    git(repo.path, "remote", "add", "origin", OURS)
    repo.write({"root.yaml": application("apps", repoURL=OURS), "apps/a.yaml": application(repoURL=OURS)})
    repo.render()
    repo.write({"apps/b.yaml": application(repoURL=THEIRS, kustomize={"namespace": "billing"})})
    hints = [found["hint"] for found in repo.run("check").json["diagnostics"]]
    assert any('add `"!apps/b.yaml"` to `spec.sources`' in hint for hint in hints)
    repo.configure(sources=["!apps/b.yaml"])
    assert repo.run("check", "--strict").status == 0
    # A wider pattern only limits the search, so the listed Application still leads to both.
    repo.configure(sources=["!apps"])
    assert "billing" in repo.render()


def test_warning_does_not_hide_the_suspected_application(repo: Repository) -> None:
    git(repo.path, "remote", "add", "origin", OURS)
    repo.write({"app.yaml": application("base", repoURL=THEIRS)})
    unencrypted = "provider: OpenAI\n  openAI: {baseUrl: 'http://models.example.com'}"
    repo.write({"base/agents.yaml": AGENTS.replace("provider: OpenAI", unencrypted)})
    diagnostics = run("check", "--offline", "-o", "json", cwd=repo.path).json["diagnostics"]
    found = [(item["severity"], item["source"]["path"]) for item in diagnostics]
    assert ("warning", "base/agents.yaml") in found
    assert ("warning", "app.yaml") in found


@pytest.mark.parametrize(("url", "status"), [(OURS, 2), (THEIRS, 0)])
def test_init_refuses_only_what_is_known_to_break(bare: Repository, url: str, status: int) -> None:
    git(bare.path, "remote", "add", "origin", OURS)
    bare.write({"app.yaml": application(".", repoURL=url, directory={"recurse": True})})
    result = run("init", cwd=bare.path)
    assert (result.status, "`app.yaml`" in result.err) == (status, True)


@pytest.mark.parametrize(("url", "status"), [(OURS, 2), (THEIRS, 0)])
def test_init_only_warns_about_another_repositorys_flux(bare: Repository, url: str, status: int) -> None:
    git(bare.path, "remote", "add", "origin", OURS)
    bare.write({"fixtures/sync.yaml": FLUX_SYSTEM % url})
    result = run("init", cwd=bare.path)
    assert (result.status, "`fixtures/sync.yaml`" in result.err) == (status, True)
