"""`diff` works in any clone that Git can diff, and takes Git's names for commits."""

from pathlib import Path

import pytest

from tests.git_repositories import git
from tests.render.repository import Repository, config
from tests.render.v0_objects import agent, model, to_yaml, uses
from tests.running import run


@pytest.fixture
def origin(tmp_path: Path) -> Repository:
    """Return a repository whose last commit gives an agent a tool."""
    repository = Repository(tmp_path / "origin")
    repository.write({"models/chat.yaml": to_yaml([model()]), "agents/medic.yaml": to_yaml([agent()])})
    repository.write({"kagent-render.yaml": config(target="kagent/v0")})
    git(repository.path, "init", "--quiet", "--initial-branch=main")
    git(repository.path, "config", "uploadpack.allowFilter", "true")
    repository.commit()
    repository.write({"agents/medic.yaml": to_yaml([agent(uses("erase"))])})
    repository.commit()
    return repository


def clone(origin: Repository, *options: str) -> Path:
    git(origin.path.parent, "clone", "--quiet", *options, origin.path.as_uri(), "clone")
    return origin.path.parent / "clone"


def name_changed(path: Path, *arguments: str) -> list[str]:
    result = run("diff", *arguments, "-o", "json", cwd=path)
    assert (result.status, result.json["uncovered"]) == (0, [])
    return [edit["object"] for edit in result.json["edits"]]


@pytest.mark.parametrize("omitted", ["blob:none", "tree:0"])
def test_partial_clone_downloads_unless_offline(origin: Repository, omitted: str) -> None:
    path = clone(origin, f"--filter={omitted}")
    packs = sorted(path.glob(".git/objects/pack/*"))
    result = run("diff", "--offline", "HEAD^", cwd=path)
    assert (result.status, "without `--offline`" in result.err) == (2, True)
    assert sorted(path.glob(".git/objects/pack/*")) == packs
    assert name_changed(path, "HEAD^") == name_changed(path, "--offline", "HEAD^") != []


@pytest.mark.parametrize("index", ["--no-sparse-index", "--sparse-index"])
def test_sparse_checkout_has_the_rest_in_its_index(origin: Repository, index: str) -> None:
    path = clone(origin, "--filter=blob:none", "--sparse")
    git(path, "sparse-checkout", "set", index, "models")
    assert name_changed(path) == name_changed(path, "--staged") == []
    Repository(path).write({"models/chat.yaml": to_yaml([model(model="large")])})
    assert name_changed(path) == ["ModelConfig ops/chat"]


def test_split_index(origin: Repository) -> None:
    git(origin.path, "update-index", "--split-index")
    origin.write({"models/chat.yaml": to_yaml([model(model="large")])})
    git(origin.path, "add", "--all")
    assert name_changed(origin.path, "--staged") == ["ModelConfig ops/chat"]


@pytest.mark.parametrize("revisions", ["@{u}^", "@{u}~..@{push}", "HEAD^!", "main^-", "HEAD^ :/change"])
def test_revision(origin: Repository, revisions: str) -> None:
    assert "Agent ops/medic" in name_changed(clone(origin), *revisions.split())


def test_repository_of_another_user_gets_gits_remedy(origin: Repository) -> None:
    result = run("diff", cwd=origin.path, env={"GIT_TEST_ASSUME_DIFFERENT_OWNER": "1", "HOME": "/"})
    assert (result.status, f"--add safe.directory {origin.path}" in result.err) == (2, True)
