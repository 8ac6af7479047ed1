"""Whatever syncs or serves a project's output is a source of its agents."""

import shutil
from pathlib import Path
from typing import Any

import pytest

from tests.git_repositories import commit_all, git
from tests.review.access.objects import Json, manifest, model, workload
from tests.review.access.scenarios import FLUX_SOURCE, env, files, project, sandbox
from tests.review.inventory.repository import Repository, flux
from tests.running import run
from tests.support import REPOSITORY

pytestmark = pytest.mark.oracle

URL, OTHER_URL = "https://git.example.com/agents.git", "https://git.example.net/other.git"
OVERLAY = "deploy/kustomization.yaml"


def argo(path: str = "rendered", name: str = "agents", file: str = "argo", **source: Any) -> Json:
    spec = {"source": {"repoURL": URL, "path": path, **source}, "destination": {"namespace": file}}
    return files(**{file: manifest("Application", f"argocd/{name}", "argoproj.io/v1alpha1", spec=spec)})


def argo_set(branch: str = "main", path: str = "rendered/*") -> Json:
    spec = {
        "generators": [{"git": {"repoURL": URL, "revision": "main", "directories": [{"path": path}]}}],
        "template": {"spec": {"source": {"repoURL": URL, "targetRevision": branch, "path": "{{path}}"}}},
    }
    return files(argo=manifest("ApplicationSet", "argocd/agents", "argoproj.io/v1alpha1", spec=spec))


def generated_branch(branch: str) -> Json:
    spec = {
        "generators": [{"clusters": {"values": {"branch": branch}}}],
        "template": {
            "spec": {"source": {"repoURL": URL, "targetRevision": "{{values.branch}}", "path": "rendered"}}
        },
    }
    return files(argo=manifest("ApplicationSet", "argocd/agents", "argoproj.io/v1alpha1", spec=spec))


def synced(url: str = URL, path: str = "./rendered/ops", **ref: str) -> Json:
    source = manifest("GitRepository", "flux-system/agents", FLUX_SOURCE, spec={"url": url, "ref": ref})
    return files(source=source, sync=flux(path, sourceRef={"kind": "GitRepository", "name": "agents"}))


def overlay(*resources: str) -> Json:
    return argo("deploy") | {OVERLAY: {"resources": list(resources)}}


def served(*args: str, command: str = "serve", **variables: str) -> Json:
    container: Json = {
        "image": "example.com/kagent-apply:1",
        "args": [command, *args],
        "env": env(**variables),
    }
    return files(apply=workload("kagent/kagent-apply", **container))


def argo_with(name: str = "agents", **fields: Any) -> Json:
    spec = {"source": {"repoURL": URL, "path": "rendered"}, **fields}
    return files(argo=manifest("Application", f"argocd/{name}", "argoproj.io/v1alpha1", spec=spec))


def hydrated(branch: str) -> Json:
    hydrator = {"drySource": {"repoURL": URL, "path": "rendered"}, "syncSource": {"targetBranch": branch}}
    return argo_with(source=None, sourceHydrator=hydrator)


def flux_with(**fields: Any) -> Json:
    return files(sync=flux("./rendered", **fields))


PRUNING = {"automated": {"prune": True}}
PLUGIN = {"name": "kagent-render"}
FAILS = {
    "hydrated branch": (hydrated("live"), hydrated("scratch"), "live → scratch"),
    "second deployer": (argo(), {"new.yaml": argo(name="new", plugin={"name": "sed"})["argo.yaml"]}, "sed"),
    "boolean": (flux_with(), flux_with(suspend=True), "suspend: true"),
    "harmless name in an unknown field": (argo_with(), argo_with(future={"timeout": 1}), "timeout: 1"),
    "empty mapping": (argo(), argo(plugin={}), "plugin"),
    "cluster": (argo_with(), argo_with(destination={"name": "prod"}), "prod"),
    "no pruning": (flux_with(prune=True), flux_with(prune=False), "true → false"),
    "renamed and manual": (argo_with(syncPolicy=PRUNING), argo_with("new"), "Application argocd/"),
    "branch": (argo(), argo(targetRevision="test"), "+ source.targetRevision: test"),
    "repository": (argo(), argo(repoURL=OTHER_URL), OTHER_URL),
    "path": (argo(), argo("other"), "rendered → other"),
    "path and name": (argo(), argo("other", "new", targetRevision="test"), "source.path: other"),
    "path and file": (argo(), {"argo.yaml": None} | argo("other", file="new"), "rendered → other"),
    "branch of another cluster": (
        argo() | argo(name="dev", file="dev", targetRevision="dev"),
        argo(targetRevision="dev"),
        "targetRevision: dev",
    ),
    "removal": (argo(), {"argo.yaml": None}, "- Application argocd/agents"),
    "rename beside a namesake": (argo() | argo(file="spare"), argo("other", "new"), "source.path: other"),
    "decoy": (argo(), argo("other") | argo(file="decoy"), "rendered → other"),
    "component": (argo(), argo(kustomize={"components": [OTHER_URL]}), OTHER_URL),
    "tag": (synced(branch="main"), synced(tag="main"), "ref.tag: main"),
    "plugin": (argo(".", plugin=PLUGIN), argo(".", plugin=PLUGIN, repoURL=OTHER_URL), OTHER_URL),
    "branch of a set": (argo_set(), argo_set("test"), "main → test"),
    "branch from a generator": (generated_branch("main"), generated_branch("test"), "test"),
    "path of a set": (argo_set(), argo_set(path="other/*"), "other/*"),
    "Flux's repository": (synced(), synced(OTHER_URL), OTHER_URL),
    "Flux's path": (synced(), synced(path="./other"), "./other"),
    "branch of an overlay": (overlay("../rendered"), argo("deploy", targetRevision="test"), "Revision: test"),
    "remote base": (overlay("../rendered"), overlay("../rendered", OTHER_URL), OTHER_URL),
    "replaced base": (overlay("../rendered"), overlay(OTHER_URL), OTHER_URL),
    "app of apps": (
        argo(file="apps__agents") | argo("apps", "root"),
        argo("apps", "root", targetRevision="test"),
        "Revision: test",
    ),
    "served repository": (served(KAGENT_APPLY_REPO=URL), served(KAGENT_APPLY_REPO=OTHER_URL), OTHER_URL),
    "served ref": (served(), served("--ref", "test"), "--ref, test"),
    "removed ref": (served("--ref=stable"), served(), "--ref=stable"),
    "ref from a variable": (served("--ref=$(A)", A="main"), served("--ref=$(A)", A="test"), "main → test"),
}
PASSES = {
    "timing": (flux_with(interval="5m"), flux_with(interval="1m", timeout="1m", prune=True)),
    "automation": (argo_with(), argo_with(syncPolicy=PRUNING, destination={"name": "in-cluster"})),
    "rename": (argo(), argo(name="new")),
    "spelling": (argo(), argo("./rendered/", targetRevision="HEAD", repoURL=URL.removesuffix(".git"))),
    "other software": (
        argo() | argo("blog", "blog", "blog"),
        argo("news", "blog", "blog", repoURL=OTHER_URL),
    ),
    "server's limit": (served(), served("--rate-limit=5")),
    "client": (served(command="list"), served("--ref=a", command="list")),
}


def list_risks(repo: Repository, base: Json, edit: Json) -> list[tuple[str, list[str]]]:
    repo.write(project() | files(model=model()))
    repo.render()
    repo.write(base)
    repo.commit()
    repo.write(edit)
    return [(risk["rule"], risk["agents"]) for risk in repo.run("diff").json["risks"]]


@pytest.mark.parametrize("name", FAILS)
def test_another_source_fails_and_its_edit_is_shown(repo: Repository, name: str) -> None:
    base, edit, line = FAILS[name]
    assert ("source", ["ops/medic"]) in list_risks(repo, base, edit)
    assert line in run("diff", "--offline", cwd=repo.path).out


@pytest.mark.parametrize("name", PASSES)
def test_the_same_source_passes(repo: Repository, name: str) -> None:
    assert list_risks(repo, *PASSES[name]) == []


def test_deployer_of_the_server_counts_without_any_agent(repo: Repository) -> None:
    repo.write({"server/apply.yaml": served()["apply.yaml"], "sync.yaml": flux("./server")})
    repo.commit()
    repo.write({"sync.yaml": flux("./server", serviceAccountName="admin")})
    assert [risk["rule"] for risk in repo.run("diff").json["risks"]] == ["source"]


def test_server_counts_without_any_agent(repo: Repository) -> None:
    repo.write(served())
    repo.commit()
    repo.write(served("--repo", OTHER_URL))
    assert [risk["rule"] for risk in repo.run("diff").json["risks"]] == ["source"]


@pytest.mark.parametrize(
    ("file", "old", "new", "rules"),
    [
        ("argocd/agents.yaml", "targetRevision: main", "targetRevision: test", {"source"}),
        ("argocd/platform.yaml", "targetRevision: main", "targetRevision: test", {"source"}),
        ("platform/settings.yaml", "issuer.example.com", "issuer.example.net", {"source"}),
        ("platform/settings.yaml", "registry.example.com", "other.example", {"source"}),
        ("platform/policy.yaml", "[sre]", "[everyone]", {"unreviewed"}),
        ("platform/policy.yaml", "# ", "#  ", set()),
    ],
)
def test_cluster_example(tmp_path: Path, file: str, old: str, new: str, rules: set[str]) -> None:
    copy = shutil.copytree(REPOSITORY / "examples/cluster", tmp_path / "cluster")
    git(copy, "init")
    commit_all(copy, "start")
    (copy / file).write_text((copy / file).read_text().replace(old, new))
    assert {risk["rule"] for risk in Repository(copy).run("diff").json["risks"]} == rules


def test_policy_counts_although_the_servers_base_is_remote(repo: Repository) -> None:
    generator = {"name": "kagent-apply", "behavior": "merge", "files": ["policy.yaml"]}
    policy = (REPOSITORY / "examples/cluster/platform/policy.yaml").read_text()
    base = {
        OVERLAY: {"resources": [OTHER_URL], "configMapGenerator": [generator]},
        "deploy/policy.yaml": policy,
    }
    edit = {"deploy/policy.yaml": policy.replace("[sre]", "[everyone]")}
    assert ("unreviewed", ["ops/medic"]) in list_risks(repo, base, edit)


def test_another_namespace_does_not_excuse_a_new_path(repo: Repository) -> None:
    team = {f"shop/{path}": text for path, text in (sandbox() | files(model=model())).items()}
    repo.write({path: text.replace("ops", "shop").replace("medic", "clerk") for path, text in team.items()})
    assert list_risks(repo, argo("rendered/ops"), argo("other")) == [("source", ["ops/medic"])]
