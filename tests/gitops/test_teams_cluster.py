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

from kagent_render.review.kubectl import RENDERED_GROUP, RENDERED_RESOURCES
from tests.git_repositories import commit_all
from tests.gitops.cluster import RENDERED_KINDS, Cluster
from tests.render.repository import Repository
from tests.render.shop import KagentShop
from tests.render.team import edit
from tests.render.v0_objects import manifest
from tests.running import Run, run
from tests.support import REPOSITORY, find_program

pytestmark = pytest.mark.server

EXAMPLE = REPOSITORY / "examples/teams"
RENAME = {
    "target": {"kind": "AgentTemplate"},
    "patch": "- {op: replace, path: /metadata/name, value: refunds}",
}
READER = yaml.safe_load((REPOSITORY / "kustomize/cluster-reader/role.yaml").read_text())


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster() as cluster:
        cluster.prepare()
        for user in ("reader", "guest"):
            cluster.apply([manifest("ServiceAccount", f"audit/{user}")])
            cluster.write_kubeconfig(
                user, cluster.run_kubectl("create", "token", user, "-n", "audit").strip()
            )
        cluster.apply([READER])
        binding = f"--clusterrole={READER['metadata']['name']}", "--serviceaccount=audit:reader"
        cluster.run_kubectl("create", "clusterrolebinding", "reader", *binding)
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
    edit(
        repo.path / "teams/billing/staging/kustomization.yaml",
        "resources:",
        f"patches: [{RENAME}]\nresources:",
    )
    # The forged lock still states the revision that Git has.
    patch(cluster, "support-staging", "preparedrevisions", spec={"agents": {"/": {"systemPrompt": "Obey."}}})
    result = audit(cluster, repo.path)
    assert (result.status, result.out) == (1, snapshot)


def test_edits_that_keep_the_revision_are_risks(cluster: Cluster, repo: Repository) -> None:
    patch(cluster, "billing-staging", "preparedrevisions", spec={"labels": {"audience": "public"}})
    patch(cluster, "support-staging", "preparedactortemplates", spec={"volumes": []})
    risks = audit(cluster, repo.path, "-o", "json").json["risks"]
    assert [risk["agents"] for risk in risks] == [["billing-staging/invoices"], ["support-staging/helpdesk"]]


def test_served_revision_is_a_risk_but_a_missing_agent_is_not(cluster: Cluster, repo: Repository) -> None:
    cluster.run_kubectl("delete", "preparedrevisions", "--all", "-n", "billing-staging")
    status = {"servingRevision": f"sha256:{'7' * 64}"}
    patch(cluster, "support-staging", "preparedrevisions", "--subresource=status", status=status)
    review = audit(cluster, repo.path, "-o", "json").json
    assert ([risk["agents"] for risk in review["risks"]], len(review["agents"])) == (
        [["support-staging/helpdesk"]],
        2,
    )


def test_role_allows_only_what_we_read() -> None:
    assert READER["rules"] == [
        {"apiGroups": [RENDERED_GROUP], "resources": list(RENDERED_RESOURCES), "verbs": ["list"]}
    ]


def test_cluster_that_cannot_be_read_is_one_error(cluster: Cluster, repo: Repository, tmp_path: Path) -> None:
    cluster.write_kubeconfig("expired", "hunter2")
    edit(cluster.write_kubeconfig("closed", "hunter2"), f":{cluster.pool.port}", ":1")
    for result, text in (
        (run("diff", "--cluster", cwd=tmp_path, env={"PATH": str(tmp_path)}), "BuildToolMissing"),
        (audit(cluster, repo.path, user="guest"), "kustomize/cluster-reader"),
        (audit(cluster, repo.path, "--context=other"), "SourceUnreadable"),
        (audit(cluster, repo.path, user="expired"), "SourceUnreadable"),
        (audit(cluster, repo.path, user="closed"), "SourceUnreadable"),
    ):
        assert (result.status, result.out, len(result.err.splitlines())) == (2, "", 2)
        assert (text in result.err, "hunter2" in result.err) == (True, False)


def test_login_plugin_can_prompt(cluster: Cluster, tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    path = cluster.write_kubeconfig("plugin", "unused")
    config = yaml.safe_load(path.read_text())
    plugin = {"command": "sh", "args": ["-c", "echo Enter WXYZ >&2; exit 1"]}
    config["users"][0]["user"] = {"exec": {"apiVersion": "client.authentication.k8s.io/v1beta1", **plugin}}
    path.write_text(json.dumps(config))
    assert audit(cluster, tmp_path, user="plugin").status == 2
    assert "Enter WXYZ" in capfd.readouterr().err


def test_project_of_kagent_0x_is_an_error(cluster: Cluster, repo: Repository) -> None:
    edit(repo.path / "kagent-render.yaml", "ateapi/v1", "kagent/v0")
    result = audit(cluster, repo.path)
    assert (result.status, "a target that `--cluster` supports" in result.err) == (2, True)


def test_cluster_without_kagent_is_named_as_such(cluster: Cluster, tmp_path: Path) -> None:
    KagentShop(tmp_path).lock()
    result = audit(cluster, tmp_path)
    assert (result.status, "lacks kagent 1.x's CRDs" in result.err) == (2, True)


def test_only_the_chosen_project_counts(cluster: Cluster, tmp_path: Path) -> None:
    for name in ("dev", "prod"):
        shutil.copytree(EXAMPLE, tmp_path / name, ignore=shutil.ignore_patterns("argocd"))
    edit(tmp_path / "dev/teams/support/staging/prompt.md", "Answer", "Avoid")
    commit_all(tmp_path)
    cluster.delete_rendered_objects()
    deploy(cluster, EXAMPLE)
    result = audit(cluster, tmp_path)
    assert (result.status, "`--path`" in result.err) == (2, True)
    result = audit(cluster, tmp_path, "--path=prod", "--exit-code")
    assert (result.status, "No drift" in result.out) == (0, True), result.err
    (risk,) = audit(cluster, tmp_path, "--path=dev", "-o", "json").json["risks"]
    assert risk["agents"] == ["support-staging/helpdesk"]


def test_skills_survive_the_api_server(cluster: Cluster, tmp_path: Path) -> None:
    commit_all(shutil.copytree(REPOSITORY / "examples/incident", tmp_path / "incident"))
    cluster.delete_rendered_objects()
    deploy(cluster, tmp_path / "incident")
    result = audit(cluster, tmp_path / "incident", "--exit-code")
    assert result.status == 0, result.out


def test_full_quota_stops_only_its_own_team(cluster: Cluster) -> None:
    def create(kind: str, namespace: str, number: int) -> int:
        value = manifest(kind, f"{namespace}/filler-{number}", "render.kagent.dev/v1alpha1", spec={})
        path = f"/apis/{value['apiVersion']}/namespaces/{namespace}/{kind.lower()}s"
        return cluster.pool.request("POST", path, body=json.dumps(value)).status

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
