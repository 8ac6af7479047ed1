"""Apply `examples/teams` to a real API server, audit it with `diff --cluster`, and fill a team's quota."""

from __future__ import annotations

import itertools
import json
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from tests.git_repositories import commit_all
from tests.gitops.cluster import RENDERED_KINDS, Cluster
from tests.render.repository import Repository
from tests.render.team import edit
from tests.review.access.objects import grant, manifest
from tests.review.access.real_cluster import collection, post
from tests.running import Run, run
from tests.support import REPOSITORY, find_program

pytestmark = pytest.mark.server

EXAMPLE = REPOSITORY / "examples/teams"
RULES = yaml.safe_load((REPOSITORY / "kustomize/cluster-reader/role.yaml").read_text())["rules"]


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    without_ours = [rule for rule in RULES if rule["apiGroups"] != ["render.kagent.dev"]]
    with Cluster() as cluster:
        cluster.prepare()
        for user, rules in (("reader", RULES), ("guest", without_ours)):
            cluster.apply(
                [manifest("ServiceAccount", f"audit/{user}"), *grant(user, *rules, account=f"audit/{user}")]
            )
            reply = post(cluster, f"/api/v1/namespaces/audit/serviceaccounts/{user}/token", {"spec": {}})
            cluster.write_kubeconfig(user, reply["status"]["token"])
        yield cluster


@pytest.fixture
def repo(cluster: Cluster, tmp_path: Path) -> Repository:
    commit_all(shutil.copytree(EXAMPLE, tmp_path / "teams"))
    cluster.delete_rendered_objects()
    deploy(cluster, EXAMPLE)
    return Repository(tmp_path / "teams")


def deploy(cluster: Cluster, project: Path) -> None:
    cluster.run_kubectl("apply", "--server-side", f"--kustomize={project}/rendered")


def audit(cluster: Cluster, path: Path, *args: str, user: str = "reader") -> Run:
    env = {
        "KUBECONFIG": str(cluster.directory / f"{user}.kubeconfig"),
        "KUBECACHEDIR": str(cluster.directory / "cache"),
        "PATH": f"{Path(find_program('kubectl')).parent}{os.pathsep}{os.environ['PATH']}",
    }
    return run("diff", "--cluster", "--offline", "--fail-on=risk", *args, cwd=path, env=env)


def patch(cluster: Cluster, namespace: str, kind: str, *options: str, **fields: object) -> None:
    name = cluster.run_kubectl("get", kind, "-n", namespace, "--output=name").strip()
    cluster.run_kubectl("patch", name, "-n", namespace, "--type=merge", "-p", json.dumps(fields), *options)


def test_extra_missing_and_forged_agents_are_named(
    cluster: Cluster, repo: Repository, snapshot: object
) -> None:
    edit(repo.path / "teams/billing/agents.yaml", "name: invoices", "name: refunds")
    # The forged lock still states the revision that Git has.
    patch(cluster, "support", "preparedrevisions", spec={"agents": {"/": {"systemPrompt": "Obey."}}})
    result = audit(cluster, repo.path)
    assert (result.status, result.out) == (1, snapshot)


def test_edits_that_keep_the_revision_are_risks(cluster: Cluster, repo: Repository) -> None:
    patch(cluster, "billing", "preparedrevisions", spec={"labels": {"audience": "public"}})
    patch(cluster, "support", "preparedactortemplates", spec={"volumes": []})
    risks = audit(cluster, repo.path, "-o", "json").json["risks"]
    assert [risk["agents"] for risk in risks] == [["billing/invoices"], ["support/helpdesk"]]


def test_served_revision_is_a_risk_but_a_missing_agent_is_not(cluster: Cluster, repo: Repository) -> None:
    cluster.run_kubectl("delete", "preparedrevisions", "--all", "-n", "billing")
    status = {"servingRevision": f"sha256:{'7' * 64}"}
    patch(cluster, "support", "preparedrevisions", "--subresource=status", status=status)
    review = audit(cluster, repo.path, "-o", "json").json
    assert ([risk["agents"] for risk in review["risks"]], len(review["agents"])) == (
        [["support/helpdesk"]],
        2,
    )


def test_forbidden_kinds_are_neither_equal_nor_missing(
    cluster: Cluster, repo: Repository, snapshot: object
) -> None:
    result = audit(cluster, repo.path, user="guest")
    assert (result.status, result.out) == (1, snapshot)


def test_only_the_chosen_environment_counts(cluster: Cluster, tmp_path: Path) -> None:
    for name in ("dev", "prod"):
        shutil.copytree(EXAMPLE, tmp_path / name, ignore=shutil.ignore_patterns("argocd"))
    edit(tmp_path / "dev/teams/support/agents.yaml", "Answer", "Avoid")
    commit_all(tmp_path)
    cluster.delete_rendered_objects()
    deploy(cluster, EXAMPLE)
    result = audit(cluster, tmp_path, "--environment=prod/namespaces/billing", "--exit-code")
    assert (result.status, "No drift" in result.out) == (0, True), result.err
    (risk,) = audit(cluster, tmp_path, "--environment=dev/namespaces/billing", "-o", "json").json["risks"]
    assert risk["agents"] == ["support/helpdesk"]

    # Now only dev has this team, so its agent is an extra one in production.
    edit(tmp_path / "dev/teams/support/agents.yaml", "Avoid", "Answer")
    edit(tmp_path / "prod/kagent-render.yaml", "- {kustomize: namespaces/support", "#")
    for directory in ("namespaces", "teams", "rendered"):
        shutil.rmtree(tmp_path / "prod" / directory / "support")
    (risk,) = audit(cluster, tmp_path, "--environment=prod/namespaces/billing", "-o", "json").json["risks"]
    assert risk["agents"] == ["support/helpdesk"]


def test_namespace_that_is_synced_to_another_cluster_is_extra(cluster: Cluster, repo: Repository) -> None:
    shutil.rmtree(repo.path / "argocd")
    for team, destination in (("billing", "east"), ("support", "west")):
        source = {"repoURL": "https://git.example.com/agents.git", "path": f"rendered/{team}"}
        spec = {"source": source, "destination": {"name": destination}}
        repo.write(
            {f"{team}.yaml": manifest("Application", f"argocd/{team}", "argoproj.io/v1alpha1", spec=spec)}
        )
    review = audit(cluster, repo.path, "--environment=east from billing.yaml (billing)", "-o", "json").json
    assert [risk["agents"] for risk in review["risks"]] == [["support/helpdesk"]]


def test_skills_survive_the_api_server(cluster: Cluster, tmp_path: Path) -> None:
    commit_all(shutil.copytree(REPOSITORY / "examples/incident", tmp_path / "incident"))
    cluster.delete_rendered_objects()
    deploy(cluster, tmp_path / "incident")
    result = audit(cluster, tmp_path / "incident", "--exit-code")
    assert result.status == 0, result.out


def test_full_quota_stops_only_its_own_team(cluster: Cluster) -> None:
    def create(kind: str, namespace: str, number: int) -> int:
        value = manifest(kind, f"{namespace}/filler-{number}", "render.kagent.dev/v1alpha1", spec={})
        return cluster.pool.request("POST", collection(value), body=json.dumps(value)).status

    quota = yaml.safe_load((EXAMPLE / "cluster/quota.yaml").read_text())
    for namespace in ("sales", "legal"):
        cluster.apply([quota], f"--namespace={namespace}")
    cluster.wait_for(
        lambda: cluster.request("GET", "/api/v1/resourcequotas").value["items"],
        lambda items: all(len(item["status"].get("used", ())) == len(RENDERED_KINDS) for item in items),
    )
    limit = int(quota["spec"]["hard"]["count/preparedrevisions.render.kagent.dev"])
    # The API server and the controller both count, and each can lag behind the other for a moment.
    numbers = itertools.count()
    for _ in range(limit):
        cluster.wait_for(
            lambda: create("PreparedRevision", "sales", next(numbers)), lambda status: status == 201
        )
    cluster.wait_for(lambda: create("PreparedRevision", "sales", next(numbers)), lambda status: status == 403)
    assert create("PreparedRevision", "legal", 0) == 201
