"""An edit of what deploys the output, the locked objects or kagent-apply fails the rule `source`."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.git_repositories import commit_all
from tests.render.repository import config, flux, patch
from tests.review.outside.support import (
    MANIFESTS,
    OTHER_URL,
    OUTPUT,
    URL,
    Json,
    Project,
    application,
    manifest,
)
from tests.support import REPOSITORY

OVERLAY = "deploy/kustomization.yaml"
PRUNING = {"syncPolicy": {"automated": {"prune": True, "selfHeal": True}}}
PLUGIN = {"name": "kagent-render"}
IMAGE = "example.com/kagent-apply"


def argo(path: str = OUTPUT, name: str = "agents", file: str = "apps/argo.yaml", **fields: Any) -> Json:
    return {file: application(path, name, **fields)}


def automated(**switches: bool) -> Json:
    return argo(spec={"syncPolicy": {"automated": switches}})


def with_metadata(files: Json, **metadata: Any) -> Json:
    return {path: value | {"metadata": value["metadata"] | metadata} for path, value in files.items()}


def argo_set(generator: Json, path: str = "{{path}}", **fields: Any) -> Json:
    spec = {"generators": [generator], "template": {"spec": application(path, **fields)["spec"]}}
    return {"apps/argo.yaml": manifest("ApplicationSet", "agents", "argoproj.io/v1alpha1", spec=spec)}


def directories(pattern: str = f"{OUTPUT}/*") -> Json:
    return {"git": {"directories": [{"path": pattern}]}}


def hydrated(branch: str) -> Json:
    hydrator = {"drySource": {"path": OUTPUT}, "syncSource": {"targetBranch": branch}}
    return argo(spec={"source": None, "sourceHydrator": hydrator})


def source(name: str = "ours", **spec: Any) -> Json:
    return {f"{name}.yaml": manifest("GitRepository", name, "source.toolkit.fluxcd.io/v1", spec=spec)}


def synced(path: str = f"./{OUTPUT}/shop", **spec: Any) -> Json:
    return {"sync.yaml": flux(path, sourceRef={"kind": "GitRepository", "name": "ours"}, **spec)}


def released(chart: str = "./agents") -> Json:
    spec = {"chart": {"spec": {"chart": chart, "sourceRef": {"kind": "GitRepository", "name": "ours"}}}}
    return {"release.yaml": manifest("HelmRelease", "agents", "helm.toolkit.fluxcd.io/v2", spec=spec)}


def overlay(*resources: str) -> Json:
    return argo("deploy") | {OVERLAY: {"resources": [f"../{OUTPUT}", *resources]}}


def listed(*resources: str, **fields: Any) -> Json:
    return {"apps/kustomization.yaml": {"resources": list(resources), **fields}}


def served(kind: str = "Deployment", replicas: int = 1, **container: Any) -> Json:
    pod = {"containers": [{"image": f"{IMAGE}:1", **container}]}
    spec = {"replicas": replicas, "template": {"spec": pod}}
    return {"apps/server.yaml": manifest(kind, "server", "apps/v1", spec=spec)}


def config_map(name: str, **data: str) -> Json:
    return {"settings.yaml": manifest("ConfigMap", name, data=data)}


def policy(group: str) -> Json:
    spec = {"rules": [{"groups": [group]}]}
    return {"apiVersion": "apply.kagent.dev/v1alpha1", "kind": "AccessPolicy", "spec": spec}


def generated(name: str) -> Json:
    generator = {"name": name, "files": ["config=options.txt"]}
    return listed(OTHER_URL, configMapGenerator=[generator]) | {"apps/options.txt": "main"}


LIST = {"list": {"elements": [{"directory": OUTPUT, "other": "blog"}]}}
OVERRIDE = {"deploy/.argocd-source-new.yaml": {"kustomize": {"namePrefix": "test"}}}
READS_OPTIONS = served(envFrom=[{"configMapRef": {"name": "options"}}])
FILE_PATCH = listed("argo.yaml", patches=[{"target": {"kind": "Application"}, "path": "patch.yaml"}])

FAILS: dict[str, tuple[Json, Json, str]] = {
    "branch": (argo(), argo(targetRevision="test"), "+    targetRevision: test"),
    "path": (argo(), argo("other"), f"-    path: {OUTPUT}"),
    "path and name": (argo(), argo("other", "new"), "is removed"),
    "second deployer": (argo(), argo(name="new", file="new.yaml"), "`new` is added"),
    "decoy": (argo(), argo("other") | argo(file="decoy.yaml"), "path: other"),
    "second copy in a file": (
        argo(),
        {"apps/argo.yaml": yaml.safe_dump_all([application(), application("other")])},
        "other",
    ),
    "hydrated branch": (hydrated("live"), hydrated("scratch"), "scratch"),
    "harmless name in an unknown field": (argo(), argo(spec={"future": {"timeout": 1}}), "timeout: 1"),
    "empty mapping": (argo(), argo(plugin={}), "plugin"),
    "sync option": (argo(), argo(spec={"syncPolicy": {"syncOptions": ["Prune=false"]}}), "Prune=false"),
    "namespace": (argo(), with_metadata(argo(), namespace="other"), "namespace: other"),
    "annotation": (
        argo(),
        with_metadata(argo(), annotations={"argocd.argoproj.io/skip-reconcile": "true"}),
        "skip-reconcile",
    ),
    "label": (synced(), with_metadata(synced(), labels={"sharding.fluxcd.io/key": "none"}), "none"),
    "suspended": (synced(), synced(suspend=True), "suspend: true"),
    "no pruning": (synced(prune=True), synced(prune=False), "-prune: true"),
    "disabled": (automated(), automated(enabled=False), "-syncPolicy.automated: true"),
    "no healing": (argo(spec=PRUNING), automated(prune=True), "-syncPolicy.automated.selfHeal"),
    "renamed and manual": (argo(spec=PRUNING), argo(name="new"), "is removed"),
    "manual set": (argo_set(directories(), spec=PRUNING), argo_set(directories()), "automated.prune"),
    "plugin": (argo("agents", plugin=PLUGIN), argo("agents", plugin=PLUGIN, repoURL=OTHER_URL), OTHER_URL),
    "recursion": (argo("."), argo(".", directory={"recurse": True}), "recurse"),
    "pattern": (argo_set(directories("*/rendered")), argo_set(directories("other/*")), "other/*"),
    "parameter": (
        argo_set(LIST, "{{.directory}}"),
        argo_set(LIST, "{{.directory}}", targetRevision="test"),
        "test",
    ),
    "variable": (synced("./${TEAM}/rendered"), synced("./other"), "./other"),
    "Flux's source": (synced("") | source(url=URL), source(url=OTHER_URL), OTHER_URL),
    "release's source": (released() | source(url=URL), source(url=OTHER_URL), OTHER_URL),
    "branch of an overlay": (overlay(), argo("deploy", targetRevision="test"), "test"),
    "remote base": (overlay(), overlay(OTHER_URL), OTHER_URL),
    "replaced base": (overlay(), {OVERLAY: {"resources": ["../other"]}}, OUTPUT),
    "override": (overlay(), OVERRIDE, "namePrefix"),
    "name that selects an override": (overlay() | OVERRIDE, argo("deploy", "new"), "name: new"),
    "app of apps": (
        argo() | argo("apps", "root", "root.yaml"),
        argo("apps", "root", "root.yaml", targetRevision="test"),
        "test",
    ),
    "unlisted deployer": (argo() | listed("argo.yaml"), listed(), "argo.yaml"),
    "patched deployer": (
        argo() | listed("argo.yaml"),
        listed("argo.yaml", patches=[patch("project", "test", "Application")]),
        "test",
    ),
    "file of a patch": (
        argo() | FILE_PATCH | {"apps/patch.yaml": "[]"},
        {"apps/patch.yaml": patch("project", "test")["patch"]},
        "test",
    ),
    "server's option": (served(), served(args=["--ref=test"]), "--ref=test"),
    "server's registry": (served(), served(image="example.net/kagent-apply:1"), "example.net"),
    "server's registry in an overlay": (
        served() | listed("server.yaml"),
        listed("server.yaml", images=[{"name": IMAGE, "newName": "other"}]),
        "other",
    ),
    "server's deployer": (served() | synced("apps"), synced("apps", serviceAccountName="admin"), "admin"),
    "server's variables": ({}, config_map("any", KAGENT_APPLY_REF="test"), "test"),
    "server's ConfigMap": (
        READS_OPTIONS | config_map("options", a="main"),
        config_map("options", a="test"),
        "test",
    ),
    "server's generator": (READS_OPTIONS | generated("options"), {"apps/options.txt": "test"}, "+test"),
    "generator of a remote server": (generated("kagent-apply"), {"apps/options.txt": "test"}, "+test"),
    "deployer of a remote server": (generated("kagent-apply") | synced("apps"), synced("other"), "other"),
    "policy": ({"policy.yaml": policy("sre")}, {"policy.yaml": policy("everyone")}, "everyone"),
    "policy in a ConfigMap": ({}, config_map("any", rules=yaml.safe_dump(policy("everyone"))), "everyone"),
}
"""The files of the base, those that the change writes, and a text that the finding must show."""

PASSES: dict[str, tuple[Json, Json]] = {
    "timing": (synced(interval="5m") | source(), synced(timeout="1m", prune=True) | source(interval="1m")),
    "automation": (argo_set(directories()), argo_set(directories(), spec=PRUNING)),
    "another name and file": (argo(), {"apps/argo.yaml": None} | argo(name="new", file="new.yaml")),
    "owner's annotation": (argo(), with_metadata(argo(), annotations={"example.com/owner": "platform"})),
    "other software": (
        argo() | listed("argo.yaml"),
        argo("blog", "blog", "apps/blog.yaml") | listed("argo.yaml", "blog.yaml", OTHER_URL),
    ),
    "other source": (synced() | source(), source("blog")),
    "other parameter": ({}, argo_set(LIST, "{{other}}")),
    "top of another repository": ({"README.md": ""}, argo(".", repoURL=OTHER_URL)),
    "path in values": ({}, argo("blog", helm={"valuesObject": {"path": OUTPUT}})),
    "manifests of a rendered project": ({}, argo("deploy") | {OVERLAY: {"resources": [f"../{MANIFESTS}"]}}),
    "server's version and size": (served(), served(image=f"{IMAGE}:2", replicas=3, resources={"limits": {}})),
    "server's version in an overlay": (
        served() | listed("server.yaml", images=[{"name": IMAGE, "newName": "ours", "newTag": "1"}]),
        listed(
            "server.yaml",
            images=[{"name": IMAGE, "newName": "ours", "digest": "2"}, {"name": IMAGE, "newTag": "3"}],
            replicas=[{"name": "server", "count": 2}],
        ),
    ),
    "server's Secret": ({}, listed(secretGenerator=[{"name": "kagent-apply", "literals": ["a=b"]}])),
    "job": ({}, served("Job", args=["list"])),
    "client": ({}, served(image="bot", args=["http://kagent-apply"])),
    "dashboard": (READS_OPTIONS, config_map("dashboard", title="kagent-apply")),
}


@pytest.mark.parametrize("name", FAILS)
def test_edit_fails_and_is_shown(project: Project, name: str) -> None:
    base, edit, text = FAILS[name]
    project.merge(base)
    project.write(edit)
    risks = project.risks()
    assert {risk["rule"] for risk in risks} == {"source"}
    assert text in str([(risk["message"], risk["patches"]) for risk in risks])


@pytest.mark.parametrize("name", PASSES)
def test_edit_passes(project: Project, name: str) -> None:
    base, edit = PASSES[name]
    project.merge(base)
    project.write(edit)
    assert project.risks() == []


def test_approval_is_for_one_value_and_credentials_are_hidden(project: Project) -> None:
    project.merge(argo())
    url = "https://bot:correct-horse@git.example.com/agents.git"
    project.write(argo(repoURL=url))
    (risk,) = project.risks()
    assert (risk["file"], risk["line"], "correct-horse" in str(risk)) == ("apps/argo.yaml", 2, False)
    project.write(argo(repoURL=url, spec={"revisionHistoryLimit": 3}))
    assert project.ids() == {risk["id"]}
    project.write(argo(repoURL=url.replace("horse", "zebra")))
    assert project.ids() - {risk["id"]}


def test_deployer_is_followed_through_a_link(project: Project) -> None:
    (project.path / "live").symlink_to(OUTPUT)
    (project.path / "loop").symlink_to("loop/deeper")
    project.merge(argo("live") | synced("loop"))
    project.write(argo("live", targetRevision="test"))
    assert project.places() == [("source", "apps/argo.yaml")]


def test_deployer_of_an_output_branch_counts(project: Project) -> None:
    shutil.rmtree(project.path / OUTPUT)
    project.merge(
        argo(targetRevision="deploy") | {"agents/kagent-render.yaml": config(outputBranch="deploy")}
    )
    project.write(argo(targetRevision="test"))
    assert project.places() == [("source", "apps/argo.yaml")]


@pytest.mark.parametrize("target", ["kagent/v0", "kagent/v1"])
def test_only_the_deployer_of_locked_manifests_counts(tmp_path: Path, target: str) -> None:
    project = Project.create(tmp_path, target, {"agents/blog/theme.yaml": manifest("ConfigMap", "theme")})
    project.write({OVERLAY: {"resources": [f"../{MANIFESTS}"]}})
    project.write(argo("deploy") | argo("agents/blog", "blog", "blog.yaml"))
    assert project.places() == [("source", "apps/argo.yaml")]


@pytest.mark.oracle
@pytest.mark.parametrize(
    ("file", "old", "new", "fails"),
    [
        ("argocd/agents.yaml", "targetRevision: main", "targetRevision: test", True),
        ("argocd/platform.yaml", "targetRevision: main", "targetRevision: test", True),
        ("platform/settings.yaml", "issuer.example.com", "issuer.example.net", True),
        ("platform/settings.yaml", "v0.1.0", "v0.2.0", False),
        ("platform/policy.yaml", "[sre]", "[everyone]", True),
        ("platform/policy.yaml", "# ", "#  ", False),
    ],
)
def test_cluster_example(tmp_path: Path, file: str, old: str, new: str, fails: bool) -> None:
    project = Project(shutil.copytree(REPOSITORY / "examples/cluster", tmp_path / "cluster"))
    commit_all(project.path)
    project.replace(file, old, new)
    assert project.places() == [("source", file)] * fails


def test_deployer_cannot_be_archived_or_replaced_by_a_namesake(project: Project) -> None:
    project.merge({"root.yaml": application("deploy", "root"), "deploy/a.yaml": application()})
    project.write({"deploy/a.yaml": None, "deploy/moved.yaml": application()})
    assert project.places() == []
    project.write({"deploy/b.yaml": application("elsewhere", targetRevision="other")})
    assert project.places() == [("source", "deploy/b.yaml")]
    project.write({"deploy/b.yaml": None, "deploy/moved.yaml": None, "archive/a.yaml": application()})
    assert ("source", "deploy/a.yaml") in project.places()
