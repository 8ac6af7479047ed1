"""On kagent's targets, the gate stops an edit of an unlisted build that leads to locked manifests."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml

from tests.render.repository import config, flux
from tests.review.outside.support import CONFIG, Json, Project, manifest

pytestmark = pytest.mark.oracle

OVERLAY = "eu/kustomization.yaml"
CONTENT = {"resources": ["../agents", "../web", "quota.yaml"], "components": ["../part"]}
PATCH = "- {op: add, path: /spec/a, value: 1}"
AGENTS = yaml.safe_dump(flux("./eu"))
WEB = yaml.safe_dump(flux("./web", "web"))
FILES = {
    "agents/kustomization.yaml": {"resources": ["clerk.yaml"]},
    OVERLAY: CONTENT | {"patches": [{"path": "patch.yaml"}]},
    "eu/patch.yaml": PATCH,
    "eu/quota.yaml": manifest("ResourceQuota", "a"),
    "part/kustomization.yaml": {"kind": "Component", "patches": [{"path": "patch.yaml"}]},
    "part/patch.yaml": PATCH,
    "web/kustomization.yaml": {"resources": []},
    "sync/all.yaml": f"{AGENTS}---\n{WEB}",
    "sync/web.yaml": WEB,
    "other/kustomization.yaml": {"resources": ["../sync/web.yaml"], "patches": [{"path": "slow.yaml"}]},
    "other/slow.yaml": flux(name="web") | {"spec": {"interval": "1h"}},
}


@pytest.fixture
def project(tmp_path: Path) -> Project:
    return Project.declared(tmp_path, "kagent/v0", FILES)


def test_its_file_its_patches_and_its_components_are_guarded(project: Project) -> None:
    guarded = [OVERLAY, "eu/patch.yaml", "part/kustomization.yaml", "part/patch.yaml", "sync/all.yaml"]
    free = ["eu/quota.yaml", "web/kustomization.yaml", "sync/web.yaml", "other/slow.yaml"]
    for name in (*guarded, *free):
        project.write({name: (project.path / name).read_text() + "\n# edited\n"})
    assert project.places() == [("source", name) for name in guarded]


@pytest.mark.parametrize(
    ("edit", "expected"),
    [
        ({OVERLAY: None, "eu/patch.yaml": None}, []),
        ({"sync/all.yaml": WEB}, []),
        ({"part/patch.yaml": None}, ["part/patch.yaml"]),
        ({OVERLAY: {"resources": ["https://example.com/agents"]}}, [OVERLAY]),
        ({"eu/.argocd-source-ops_a.yaml": "{}"}, ["eu/.argocd-source-ops_a.yaml"]),
    ],
    ids=["overlay", "one deployer", "only a patch", "its base", "override"],
)
def test_only_the_deletion_of_a_whole_build_passes(project: Project, edit: Json, expected: list[str]) -> None:
    project.write(edit)
    assert project.places() == [("source", name) for name in expected]


def test_build_that_another_project_lists_is_left_to_its_review(project: Project) -> None:
    settings = config(target="kagent/v0", guardedPaths=[], entrypoints=[{"kustomize": "../us"}])
    overlay = {"resources": ["../agents"]}
    project.merge({"second/kagent-render.yaml": settings, "us/kustomization.yaml": overlay})
    project.write({"us/kustomization.yaml": overlay | {"namespace": "us"}})
    assert project.places("--path", "agents") == []


def test_deployer_that_a_listed_parent_does_not_follow_is_guarded(project: Project) -> None:
    entries = [{"flux": "../root.yaml"}]
    settings = config(target="kagent/v0", guardedPaths=[], entrypoints=entries, sources=["!sync/b.yaml"])
    deployers = {"agents/sync/a.yaml": flux("./agents"), "agents/sync/b.yaml": flux("./web", "b")}
    project.write({CONFIG: settings, "root.yaml": flux("./agents/sync", "root"), **deployers})
    project.render()
    project.merge({})
    project.write({"agents/sync/b.yaml": flux("./agents", "b", targetNamespace="other")})
    assert project.places() == [("source", "agents/sync/b.yaml")]
