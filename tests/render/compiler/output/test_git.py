"""Tests for how Git merges and checks out the output directory."""

from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING

import pytest
import yaml

from kagent_render.pipeline.output.disk import DiskOutput
from kagent_render.pipeline.output.sync import write_plan
from tests.git_repositories import git
from tests.render.compiler.output.outputs import manifest_paths, plan_of
from tests.running import object_name
from tests.support import find_program

if TYPE_CHECKING:
    from pathlib import Path

    from kagent_render.compiler.output.plan import OutputPlan


ONE = ("a", "py", "one", "v1")


def commit(root: Path, plan: OutputPlan) -> None:
    with DiskOutput(root, "rendered") as output:
        write_plan(plan, output)
    git(root, "add", ".")
    git(root, "commit", "-qm", "render")


@pytest.fixture
def repository(tmp_path: Path) -> Path:
    git(tmp_path, "init", "-q", "-b", "main")
    commit(tmp_path, plan_of(ONE))
    return tmp_path


def kustomize(directory: Path) -> list[str]:
    result = subprocess.run(
        [find_program("kubectl"), "kustomize", str(directory)], capture_output=True, check=False
    )
    assert result.returncode == 0, result.stderr.decode()
    return sorted(item["metadata"]["name"] for item in yaml.safe_load_all(result.stdout) if item)


def test_autocrlf_does_not_change_output(repository: Path, tmp_path: Path) -> None:
    clone = tmp_path / "clone"
    git(
        tmp_path, "-c", "core.autocrlf=true", "clone", "-q", "--config", "core.autocrlf=true", ".", str(clone)
    )
    for path, content in plan_of(ONE).files.items():
        if path.endswith(".yaml"):
            assert (clone / "rendered" / path).read_bytes() == content


@pytest.mark.parametrize(
    ("path", "attributes"),
    [
        ("a/py/one/actortemplates/x.yaml", {"linguist-generated": "set", "eol": "lf"}),
        (
            "a/py/one/revision.lock.yaml",
            {"linguist-generated": "unset", "merge": "unspecified", "eol": "lf"},
        ),
        ("kustomization.yaml", {"merge": "unspecified"}),
        ("a/py/one/kustomization.yaml", {"merge": "unspecified", "eol": "lf"}),
        ("a/kustomization.yaml", {"linguist-generated": "unspecified", "merge": "unspecified", "eol": "lf"}),
    ],
)
def test_git_attributes(repository: Path, path: str, attributes: dict[str, str]) -> None:
    lines = git(repository, "check-attr", *attributes, "--", f"rendered/{path}").splitlines()
    assert [line.rpartition(": ")[2] for line in lines] == list(attributes.values())


@pytest.mark.server
def test_kustomize_builds_exactly_the_planned_manifests(tmp_path: Path) -> None:
    plan = plan_of(ONE, ("a", "py.x", "two", "v1"), ("github-com", "github.com", "org", "v1"))
    with DiskOutput(tmp_path, "rendered") as output:
        write_plan(plan, output)
    names = [object_name(plan.files[path]) for path in manifest_paths(plan)]
    assert kustomize(tmp_path / "rendered") == sorted([*names, "one-py", "org-github.com", "two-py.x"])
