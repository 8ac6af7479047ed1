"""Rendering never replaces a kustomization or a `.gitattributes` that the team wrote."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from tests.fleets import write_fleet_team
from tests.git_repositories import commit_all
from tests.render.repository import Repository
from tests.running import run, tree

THEIRS = "resources:\n- shop.yaml\n"
HEAD = "apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\n"


@pytest.fixture
def repo(tmp_path: Path) -> Repository:
    write_fleet_team(tmp_path, "shop", ["clerk"])
    return Repository(tmp_path)


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("kustomization.yaml", THEIRS),
        ("kustomization.yaml", f"{HEAD}resources: []\nconfigMapGenerator: [{{name: shop}}]\n"),
        pytest.param("kustomization.yaml", "# A long license.\n" * 200 + THEIRS, id="long comment"),
        ("kustomization.yml", THEIRS),
        ("shop/kustomization.yaml", THEIRS),
        (".gitattributes", "*.yaml filter=git-crypt diff=git-crypt\n"),
        (".gitattributes", "secret.yaml filter=git-crypt\n"),
    ],
)
def test_teams_file_stops_the_write(repo: Repository, path: str, text: str) -> None:
    repo.write({f"rendered/{path}": text})
    commit_all(repo.path)
    for command in (["render"], ["render", "--keep-going"], ["render", "--staged"], ["check"]):
        result = repo.run(*command)
        (error,) = (error for error in result.errors if error["reason"] == "OutputDrift")
        assert (result.status, f"`rendered/{path}`" in error["message"]) == (1, True)
        assert "spec.output" in error["hint"]
    assert tree(repo.path / "rendered") == {path: text.encode()}


def test_other_namespaces_locks_do_not_make_a_kustomization_ours(repo: Repository) -> None:
    repo.render()
    repo.write({"rendered/yard/kustomization.yaml": THEIRS})
    write_fleet_team(repo.path, "yard", ["welder"])
    before = tree(repo.path / "rendered")
    assert repo.findings("error") == [("OutputDrift", "rendered/yard/kustomization.yaml")]
    assert tree(repo.path / "rendered") == before


@pytest.mark.parametrize(
    "text",
    [
        "",
        "# Soon.\n",
        f"{HEAD}resources: []\n",
        f"---\n{HEAD}namespace: shop\nresources:\n",
        '{"resources": []}',
    ],
)
def test_placeholder_is_replaced(repo: Repository, text: str) -> None:
    repo.write({"rendered/kustomization.yaml": text})
    repo.render("--strict")
    assert "- shop" in (repo.path / "rendered/kustomization.yaml").read_text()


@pytest.mark.parametrize(
    "damage",
    [
        pytest.param(lambda text: text.partition(b"\n")[2], id="no header"),
        pytest.param(lambda text: text.replace(b"\n", b"\r\n"), id="CRLF"),
        pytest.param(lambda text: b"<<<<<<< HEAD\n" + text, id="conflict"),
    ],
)
def test_our_damaged_files_are_repaired(repo: Repository, damage: Callable[[bytes], bytes]) -> None:
    repo.render()
    output = repo.path / "rendered"
    before = tree(output)
    for file in (output / ".gitattributes", *output.rglob("kustomization.yaml")):
        file.write_bytes(damage(file.read_bytes()))
    repo.render()
    assert tree(output) == before


@pytest.mark.parametrize("rule", ["", "rendered/"], ids=["tracked", "ignored"])
def test_init_keeps_its_example_out_of_the_teams_directory(tmp_path: Path, rule: str) -> None:
    theirs = {"rendered/kustomization.yaml": "resources: []\n", "rendered/notes.md": "Ours.\n"}
    Repository(tmp_path).write({**theirs, ".gitignore": rule})
    commit_all(tmp_path)
    assert "`rendered-agents`" in run("init", cwd=tmp_path).err
    assert run("render", "--strict", cwd=tmp_path).status == 0
    assert len(tree(tmp_path / "rendered")) == len(theirs)


def test_init_uses_a_directory_that_has_only_a_placeholder(tmp_path: Path) -> None:
    Repository(tmp_path).write({"rendered/kustomization.yaml": f"{HEAD}resources: []\n"})
    assert "rendered-agents" not in run("init", cwd=tmp_path).err
    assert run("render", "--strict", cwd=tmp_path).status == 0
    assert "- agent-team" in (tmp_path / "rendered/kustomization.yaml").read_text()
