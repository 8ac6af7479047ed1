"""The review names the changed files that may concern agents and that no lock covers, and fails nothing."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
import yaml

from kagent_render.review.sides.deployed import DeployedFiles
from kagent_render.sources.files.readers.objects import GitRevision
from kagent_render.sources.files.readers.work_tree import GitWorkTree
from tests.git_repositories import git
from tests.render.repository import AGENTS, OLD_AGENTS, config, patch
from tests.review.outside.support import CONFIG, MANIFESTS, MANIFESTS_BY_TARGET, Json, Project, manifest


def list_uncovered(project: Project, *arguments: str) -> list[str]:
    review = project.run("diff", "--fail-on=risk", *arguments)
    assert review.status == 0, review.out
    return list(review.json["uncovered"])


@pytest.mark.parametrize("target", MANIFESTS_BY_TARGET)
def test_files_that_mention_kagent_or_a_secret_are_listed(tmp_path: Path, target: str) -> None:
    project = Project.declared(tmp_path, target, {"gone.tf": "KAGENT_URL", "same.sh": "kagent"})
    listed = {
        "agents/store.yaml": manifest("ExternalSecret", "sync", spec={"target": {"name": "openai"}}),
        "apps/agent.py": f'MANIFEST = """{AGENTS}"""',
        "apps/kagent/values.yaml": "rbac: true",
        "gone.tf": None,
    }
    project.write(listed | {"README.md": "kagent", "blog.yaml": "slackagent: kagents"})
    project.replace(MANIFESTS, "Help.", "Assist.")
    project.render()
    assert list_uncovered(project) == list(listed)
    git(tmp_path, "add", "--all")
    assert list_uncovered(project, "--staged") == list(listed)
    project.merge({})
    assert list_uncovered(project, "HEAD~", "HEAD") == list(listed)


def test_harness_without_agents_is_covered_by_its_own_lock(tmp_path: Path) -> None:
    project = Project.declared(tmp_path, "ateapi/v1")
    spare = next(found for found in yaml.safe_load_all(AGENTS) if found["kind"] == "Harness")
    spare["metadata"]["name"] = "spare"
    spare["spec"].pop("allowedAgentTemplates", None)
    project.write({"agents/spare.yaml": spare})
    project.render()
    assert "no agent runs on it" in project.run("diff").out
    assert list_uncovered(project) == []


def from_source(kind: str) -> Json:
    return {"name": "X-Key", "valueFrom": {"type": kind, "name": "vault", "key": "key"}}


@pytest.mark.parametrize(
    ("deployment", "headers", "is_secret"),
    [
        ({"imagePullSecrets": [{"name": "vault"}]}, [], True),
        ({"envFrom": [{"secretRef": {"name": "vault"}}]}, [], True),
        ({"volumes": [{"name": "keys", "secret": {"secretName": "vault"}}]}, [], True),
        ({"volumes": [{"name": "keys", "csi": {"nodePublishSecretRef": {"name": "vault"}}}]}, [], True),
        ({}, [from_source("Secret")], True),
        ({}, [from_source("ConfigMap")], False),
        ({"env": [{"name": "LOAD_SECRETS", "value": "vault"}]}, [], False),
    ],
    ids=str,
)
def test_a_name_counts_only_if_its_field_refers_to_a_secret(
    tmp_path: Path, deployment: Json, headers: list[Json], is_secret: bool
) -> None:
    model, agent = yaml.safe_load_all(OLD_AGENTS)
    tool = {"mcpServer": {"kind": "RemoteMCPServer", "name": "stock"}, "headersFrom": headers}
    agent["spec"]["declarative"] |= {"deployment": deployment, "tools": [tool]}
    project = Project.declared(tmp_path, "kagent/v0", {MANIFESTS: yaml.safe_dump_all([model, agent])})
    project.write({"rotate.sh": "rotate vault"})
    assert list_uncovered(project) == (["rotate.sh"] if is_secret else [])


def test_role_is_listed_even_beside_its_locked_server(tmp_path: Path) -> None:
    spec = {"description": "Stock", "url": "http://stock.shop/mcp"}
    server = manifest("RemoteMCPServer", "stock", "kagent.dev/v1alpha2", spec=spec)
    agents = OLD_AGENTS.replace("[]", "[{mcpServer: {kind: RemoteMCPServer, name: stock}}]")
    project = Project.declared(tmp_path, "kagent/v0", {MANIFESTS: agents, "agents/a.yaml": server})
    role = manifest("ClusterRoleBinding", "stock-admin")
    project.write({"agents/a.yaml": yaml.safe_dump_all([server, role]), "role.yaml": role})
    assert list_uncovered(project) == ["agents/a.yaml", "role.yaml"]

    project.merge({})
    project.replace("agents/a.yaml", "Stock", "Goods")
    project.render()
    assert list_uncovered(project) == []


@pytest.mark.oracle
def test_only_what_a_build_locks_is_covered(tmp_path: Path) -> None:
    path, overlay = (
        "agents/kustomization.yaml",
        {"resources": ["clerk.yaml"], "commonLabels": {"a": "kagent"}},
    )
    settings = config(sources=["none"], entrypoints=[{"kustomize": "."}])
    project = Project.create(tmp_path, files={CONFIG: settings, path: overlay})
    project.write({"agents/unlisted.yaml": AGENTS, path: overlay | {"patches": [patch("model", "large")]}})
    project.render()
    assert list_uncovered(project) == ["agents/unlisted.yaml"]
    project.merge({})
    project.write({path: overlay | {"patches": [patch("rules", [], "Role")]}})
    project.render()
    assert list_uncovered(project) == [path]


def test_files_that_git_knows_are_not_read(project: Project, monkeypatch: pytest.MonkeyPatch) -> None:
    project.merge({"edited": "one", "touched": "one"})
    project.write({"edited": "two", "touched": "one"})
    head, read = DeployedFiles(GitWorkTree(project.path)), set()

    def record(path: str) -> bytes:
        read.add(path)
        return head.reader.read(path)

    monkeypatch.setattr(head, "read", record)
    assert head.list_changes(DeployedFiles(GitRevision(project.path, "HEAD", offline=True))) == ["edited"]
    assert read == {"edited", "touched"}


@pytest.mark.oracle
def test_patching_or_unlisting_a_role_is_listed(tmp_path: Path) -> None:
    path, patch_file = "agents/kustomization.yaml", "agents/patch.yaml"
    overlay = {
        "namespace": "kagent",
        "resources": ["clerk.yaml", "role.yaml"],
        "patches": [{"target": {"kind": "Role"}, "path": "patch.yaml"}],
    }
    files = {
        path: overlay,
        "agents/role.yaml": manifest("Role", "a", spec={}),
        patch_file: patch("a", "kagent")["patch"],
    }
    project = Project.create(tmp_path, files=files)
    project.replace(patch_file, "kagent", "all")
    project.replace(path, "- role.yaml\n", "")
    assert list_uncovered(project) == [path, patch_file]


ROLE = manifest("Role", "tools", "rbac.authorization.k8s.io/v1", rules=[{"verbs": ["*"]}])
SHOP_MODEL = manifest("ModelConfig", "model", "api.kagent.dev/v1alpha3", spec={"model": "large"})


@pytest.mark.oracle
def test_patch_is_covered_only_if_it_is_for_a_locked_kind(tmp_path: Path) -> None:
    path = "agents/kustomization.yaml"
    overlay = {"commonLabels": {"a": "kagent"}, "resources": ["clerk.yaml", "role.yaml"]}
    files = {path: overlay, "agents/role.yaml": ROLE | {"rules": []}, "agents/.patch.yaml": ROLE}
    project = Project.create(tmp_path, files=files)
    by_name = patch("model", "large") | {"target": {"name": "model"}}
    cases: list[tuple[Json, bool]] = [
        ({"patches": [{"patch": json.dumps(ROLE)}]}, False),
        ({"Patches": [{"Path": ".patch.yaml"}]}, False),
        ({"patchesStrategicMerge": [".patch.yaml"]}, False),
        ({"patches": [by_name]}, False),
        ({"patches": [{"patch": json.dumps(SHOP_MODEL)}]}, True),
    ]
    for fields, is_covered in cases:
        project.write({path: overlay | fields})
        project.render()
        assert (path not in list_uncovered(project)) == is_covered, fields


def test_passing_verdict_counts_the_files_that_it_did_not_review(project: Project) -> None:
    project.write({"role.yaml": manifest("Role", "kagent")})
    assert project.run("diff").json["verdict"].endswith("unchanged · 1 file not reviewed")
    project.replace(MANIFESTS, "Help.", "Assist.")
    project.render()
    assert project.run("diff").json["verdict"].endswith("changes · 1 file not reviewed")
    project.merge({})
    assert "not reviewed" not in project.run("diff").json["verdict"]
