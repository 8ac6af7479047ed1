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


def server_pod(**spec: Any) -> Json:
    return {"apps/server.yaml": manifest("Pod", "kagent-apply", spec=spec)}


def config_map(name: str, **data: str) -> Json:
    return {"settings.yaml": manifest("ConfigMap", name, data=data)}


def policy(group: str) -> Json:
    spec = {"rules": [{"groups": [group]}]}
    return {"apiVersion": "apply.kagent.dev/v1alpha1", "kind": "AccessPolicy", "spec": spec}


def generated(name: str) -> Json:
    generator = {"name": name, "files": ["config=options.txt"]}
    return listed(OTHER_URL, configMapGenerator=[generator]) | {"apps/options.txt": "main"}


LIST = {"list": {"elements": [{"directory": OUTPUT, "other": "blog"}]}}
PREFIX = {"kustomize": {"namePrefix": "test"}}
OVERRIDE = {"deploy/.argocd-source-new.yaml": PREFIX}
READS_OPTIONS = served(envFrom=[{"configMapRef": {"name": "options"}}])
MOUNTS_OPTIONS = server_pod(volumes=[{"configMap": {"name": "options"}}])
READS_ONE_OPTION = served(env=[{"valueFrom": {"configMapKeyRef": {"name": "options", "key": "a"}}}])
CHART = {"chart/Chart.yaml": {"name": "apps"}} | argo(file="chart/templates/argo.yaml")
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
    "plugin": (argo(".", plugin=PLUGIN), argo(".", plugin=PLUGIN, repoURL=OTHER_URL), OTHER_URL),
    "Flux's default path": ({}, {"sync.yaml": flux() | {"spec": {}}}, "is added"),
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
    "renamed override": (
        overlay() | OVERRIDE,
        dict.fromkeys(OVERRIDE) | {"deploy/.argocd-source-agents.yaml": PREFIX},
        "+  namePrefix",
    ),
    "name that selects an override": (overlay() | OVERRIDE, argo("deploy", "new"), "name: new"),
    "app of apps": (
        argo() | argo("apps", "root", "root.yaml"),
        argo("apps", "root", "root.yaml", targetRevision="test"),
        "test",
    ),
    "chart of apps": (CHART, argo("chart", "root", "root.yaml"), "`root` is added"),
    "namespace in an overlay": (argo() | listed("argo.yaml"), listed("argo.yaml", namespace="test"), "test"),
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
    "file of a merge patch": (
        argo() | FILE_PATCH | {"apps/patch.yaml": manifest("Application", "any")},
        {"apps/patch.yaml": manifest("Application", "any", spec={"project": "test"})},
        "project: test",
    ),
    "server's name": (served(), with_metadata(served(), name="new"), "name: new"),
    "option that resembles an image": (
        served(args=["--database=kagent-apply-db:5432"]),
        served(args=["--database=kagent-apply-db:6432"]),
        "6432",
    ),
    "sidecar's version": (
        server_pod(containers=[{"image": "proxy:1"}]),
        server_pod(containers=[{"image": "proxy:2"}]),
        "proxy:2",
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
    "mounted ConfigMap": (MOUNTS_OPTIONS, config_map("options", a="test"), "test"),
    "key of a ConfigMap": (READS_ONE_OPTION, config_map("options", a="test"), "test"),
    "server's generator": (READS_OPTIONS | generated("options"), {"apps/options.txt": "test"}, "+test"),
    "generator of a remote server": (generated("kagent-apply"), {"apps/options.txt": "test"}, "+test"),
    "deployer of a remote server": (generated("kagent-apply") | synced("apps"), synced("other"), "other"),
    "policy": ({"policy.yaml": policy("sre")}, {"policy.yaml": policy("everyone")}, "everyone"),
    "policy in a ConfigMap": (
        {},
        config_map("any", owner="sre", rules=yaml.safe_dump(policy("everyone"))),
        "everyone",
    ),
}
"""The files of the base, those that the change writes, and a text that the finding must show."""

PASSES: dict[str, tuple[Json, Json]] = {
    "timing": (synced(interval="5m") | source(), synced(timeout="1m", prune=True) | source(interval="1m")),
    "automation": (argo_set(directories()), argo_set(directories(), spec=PRUNING)),
    "another name and file": (argo(), {"apps/argo.yaml": None} | argo(name="new", file="new.yaml")),
    "emptied file": (argo(), {"apps/argo.yaml": "# Moved."} | argo(file="new.yaml")),
    "API version": (
        {"sync.yaml": flux(OUTPUT) | {"apiVersion": "kustomize.toolkit.fluxcd.io/v1beta2"}},
        {"sync.yaml": flux(OUTPUT)},
    ),
    "override that Flux ignores": (synced("deploy") | {OVERLAY: {"resources": [f"../{OUTPUT}"]}}, OVERRIDE),
    "owner's annotation": (argo(), with_metadata(argo(), annotations={"example.com/owner": "platform"})),
    "other software": (
        argo() | listed("argo.yaml"),
        argo("blog", "blog", "apps/blog.yaml") | listed("argo.yaml", "blog.yaml", OTHER_URL),
    ),
    "other source": (synced() | source(), source("blog")),
    "other parameter": ({}, argo_set(LIST, "{{other}}")),
    "other directories": ({}, argo_set(directories("blog/*")) | synced("blog")),
    "malformed generators": ({}, argo("{{path}}", spec={"generators": "git"})),
    "base outside the repository": (
        argo() | synced("apps") | listed("argo.yaml"),
        listed("argo.yaml", "../.."),
    ),
    "directory with an unlisted deployer": (argo() | listed(), argo("apps", "root", "root.yaml")),
    "empty kustomization": ({OVERLAY: ""}, synced("deploy")),
    "other file without a name": (argo() | listed("argo.yaml"), {"values.yaml": {"group": "argoproj.io"}}),
    "other generator": (READS_OPTIONS, generated("blog")),
    "namesakes of the server's ConfigMap": (
        READS_OPTIONS,
        {"service.yaml": manifest("Service", "options")} | listed(helmCharts=[{"name": "options"}]),
    ),
    "top of another repository": ({"README.md": ""}, argo(".", repoURL=OTHER_URL)),
    "path in values": ({}, argo("blog", helm={"valuesObject": {"path": OUTPUT}})),
    "manifests of a rendered project": ({}, argo("deploy") | {OVERLAY: {"resources": [f"../{MANIFESTS}"]}}),
    "server's version and size": (served(), served(image=f"{IMAGE}:2", replicas=3, resources={"limits": {}})),
    "server's version in an init container": (
        server_pod(initContainers=[{"image": f"{IMAGE}:1"}]),
        server_pod(initContainers=[{"image": f"{IMAGE}:2"}]),
    ),
    "server's version in an overlay": (
        served() | listed("server.yaml", images=[{"name": IMAGE, "newName": "ours", "newTag": "1"}]),
        listed(
            "server.yaml",
            images=[{"name": IMAGE, "newName": "ours", "digest": "2"}, {"name": IMAGE, "newTag": "3"}],
            replicas=[{"name": "kagent-apply", "count": 2}],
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
    reordered = yaml.safe_dump(application(repoURL=url, spec={"revisionHistoryLimit": 3}), sort_keys=False)
    project.write({"apps/argo.yaml": reordered})
    assert project.ids() == {risk["id"]}
    project.write(argo(repoURL=url.replace("horse", "zebra")))
    assert project.ids() - {risk["id"]}


def test_deployer_is_followed_through_a_link(project: Project) -> None:
    (project.path / "live").symlink_to(OUTPUT)
    (project.path / "loop").symlink_to("loop/deeper")
    project.merge(argo("live") | synced("loop"))
    project.write(argo("live", targetRevision="test"))
    assert project.places() == [("source", "apps/argo.yaml")]


def test_link_to_a_deployer_is_followed(project: Project) -> None:
    project.merge(argo() | {"live/README.md": ""})
    (project.path / "live/argo.yaml").symlink_to("../apps/argo.yaml")
    project.write(synced("live"))
    assert project.places() == [("source", "sync.yaml")]


def test_linked_override_fails_if_the_link_or_its_target_changes(project: Project) -> None:
    link = project.path / "deploy/.argocd-source.yaml"
    project.write(overlay() | {"prod.yaml": "{}", "test.yaml": PREFIX})
    link.symlink_to("../current.yaml")
    (project.path / "current.yaml").symlink_to("prod.yaml")
    project.merge({})
    project.write({"prod.yaml": PREFIX})
    assert project.places() == [("source", "prod.yaml")]
    project.write({"prod.yaml": "{}"})
    for target in ("../test.yaml", link.name, f"{link.name}/deeper"):
        link.unlink()
        link.symlink_to(target)
        assert project.places() == [("source", "deploy/.argocd-source.yaml")]


def test_patch_of_a_deployer_is_watched_through_a_linked_directory(project: Project) -> None:
    patches = [{"path": "current/patch.yaml", "target": {"kind": "Application"}}]
    operation = "- {op: replace, path: /spec/source/targetRevision, value: %s}\n"
    project.write(argo() | {"apps/kustomization.yaml": {"resources": ["argo.yaml"], "patches": patches}})
    project.write({"apps/v1/patch.yaml": operation % "main"})
    (project.path / "apps/current").symlink_to("v1")
    project.merge({})
    project.write({"apps/v1/patch.yaml": operation % "unreviewed"})
    assert project.places() == [("source", "apps/v1/patch.yaml")]

    project.merge({"apps/v2/patch.yaml": operation % "other"})
    (project.path / "apps/current").unlink()
    (project.path / "apps/current").symlink_to("v2")
    assert project.places() == [("source", "apps/current")]


def test_patch_is_watched_through_as_many_links_as_kustomize_follows(project: Project) -> None:
    patches = [{"path": "patch-255", "target": {"kind": "Application"}}]
    project.write(argo() | {"apps/kustomization.yaml": {"resources": ["argo.yaml"], "patches": patches}})
    for number in range(255):
        (project.path / f"apps/patch-{number + 1}").symlink_to(f"patch-{number}")
    project.merge({"apps/patch-0": "[]"})
    project.write({"apps/patch-0": "- {op: replace, path: /spec/source/targetRevision, value: test}"})
    assert project.places() == [("source", "apps/patch-0")]


def test_deployer_is_followed_through_two_linked_directories(project: Project) -> None:
    (project.path / "live").symlink_to("current")
    (project.path / "current").symlink_to("agents")
    project.merge(argo("live/rendered"))
    project.write(argo("live/rendered", targetRevision="test"))
    assert project.places() == [("source", "apps/argo.yaml")]


def test_every_source_of_an_application_is_followed(project: Project) -> None:
    shutil.copytree(project.path / "agents", project.path / "staging")
    project.merge({})
    sources = [{"path": path, "plugin": PLUGIN} for path in ("agents", "staging")]
    project.write(argo(spec={"source": None, "sources": sources}))
    (risk,) = project.risks()
    assert OUTPUT in str(risk["patches"])
    assert "staging/rendered" in str(risk["patches"])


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
