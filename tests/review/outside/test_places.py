"""A review points at the file and the project that a change edits."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.git_repositories import git
from tests.render.repository import AGENTS, PROMPTS, config, patch
from tests.review.outside.support import CONFIG, MANIFESTS, Json, Project
from tests.running import run

OVERLAY, BASE = "agents/kustomization.yaml", "base/kustomization.yaml"


def generate(**fields: object) -> Json:
    return {"configMapGenerator": [{"name": "prompts", "options": {"disableNameSuffixHash": True}, **fields}]}


def create(path: Path, overlay: Json) -> Project:
    files = {
        MANIFESTS: "",
        "base/clerk.yaml": AGENTS.removesuffix(f"---\n{PROMPTS}").replace(
            "  model: ", "  defaultHeaders: {X-Team: a}\n  model: "
        ),
        "base/prompt.md": "Help in ${REGION}.\nBe brief.\n",
        "agents/own.md": "Help in ${REGION}.\nBe brief.\n",
        "agents/own.env": "other=1\nprompt.md=Be brief.\n",
        BASE: {"resources": ["clerk.yaml"], **generate(files=["prompt.md"])},
        OVERLAY: {"resources": ["../base"], **overlay},
    }
    return Project.create(path, files=files)


@pytest.mark.oracle
@pytest.mark.parametrize(
    ("file", "overlay"),
    [
        ("base/prompt.md", {}),
        ("agents/own.md", generate(behavior="merge", files=["prompt.md=own.md"])),
        ("agents/own.env", generate(behavior="replace", envs=["own.env"])),
    ],
)
def test_generated_key_is_located_in_its_file(tmp_path: Path, file: str, overlay: Json) -> None:
    project = create(tmp_path, overlay)
    project.replace(file, "brief", "kind")
    error = run("check", "--offline", cwd=tmp_path).err
    assert file in error
    assert " | " not in error  # Such a file may hold a password, so it is not quoted.
    assert f"({file}:2)" in run("diff", "--offline", cwd=tmp_path).out


@pytest.mark.oracle
@pytest.mark.parametrize(
    "edit",
    [
        patch("apiKeySecret", "admin"),
        {"target": {"kind": "ModelConfig"}, "patch": "- {op: remove, path: /spec/defaultHeaders}"},
    ],
)
def test_patch_is_blamed_and_not_the_base(tmp_path: Path, edit: Json) -> None:
    project = create(tmp_path, {})
    project.write(
        {OVERLAY: {"resources": ["../base"], "patches": [edit]}, "base/prompt.md": "Use the model."}
    )
    project.render()
    assert {file for _, file in project.places()} == {OVERLAY}
    assert f"ModelConfig shop/model ({OVERLAY}:" in run("diff", "--offline", cwd=tmp_path).out


@pytest.mark.parametrize("moved", [["agents", "production"], ["production"]])
def test_moved_project_cannot_take_anothers_access(project: Project, moved: list[str]) -> None:
    shutil.copytree(project.path / "agents", project.path / "production")
    project.replace("production/clerk.yaml", "Secret: openai", "Secret: limited")
    project.render()
    project.merge({"envs/README.md": ""})
    git(project.path, "mv", *moved, "envs")
    shutil.rmtree(project.path / "agents", ignore_errors=True)
    project.replace("envs/production/clerk.yaml", "limited", "openai")
    project.render()
    assert [file for rule, file in project.places() if rule == "credential"] == ["envs/production/clerk.yaml"]


def test_checked_out_submodule_is_no_change(project: Project, rendered_project: Path) -> None:
    git(
        project.path,
        "-c",
        "protocol.file.allow=always",
        "submodule",
        "add",
        str(rendered_project),
        "clusters/shared",
    )
    project.merge({CONFIG: config(guardedPaths=["clusters"])})
    assert project.risks("--path=agents") == []
