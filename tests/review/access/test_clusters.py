"""`--cluster` against kube-apiserver, and dumps. No controller runs, so the test creates their objects."""

import json
import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml
from kagent_review.inventory.cluster import (
    BUILT_IN_RESOURCES,
    CUSTOM_GROUPS,
    RENDERED_GROUP,
    RENDERED_RESOURCES,
)

from tests.cluster.definitions import upstream
from tests.control_plane import ControlPlane
from tests.review.access.objects import (
    KUBERNETES_IMAGE,
    Json,
    agent,
    binding,
    grant,
    manifest,
    model,
    pin,
    remote,
    rule,
    server,
    to_yaml,
    uses,
    workload,
)
from tests.review.access.platform_agents import platform_agent
from tests.review.access.real_cluster import applied, eventually, post
from tests.review.inventory.repository import Repository
from tests.running import Run, run
from tests.support import REPOSITORY, find_program

pytestmark = pytest.mark.server

READER = yaml.safe_load((REPOSITORY / "kustomize/cluster-reader/role.yaml").read_text())
ENVOY = "gateway.envoyproxy.io/v1alpha1"
TARGET = {"targetRefs": [{"kind": "Service", "name": "tools"}]}
KMCP = uses("resources_get")
KMCP["mcpServer"] |= {"kind": "MCPServer", "name": "kube"}
PROMPT = {"type": "ConfigMap", "name": "prompts", "key": "clerk"}
OBJECTS = [
    model(),
    agent(uses("k8s_get_resources k8s_scale"), uses("search", server="wiki")),
    agent(KMCP, name="clerk", systemMessage=None, systemMessageFrom=PROMPT),
    *server(),
    remote("wiki", "https://wiki.example.com/mcp"),
    manifest("ConfigMap", "ops/prompts", data={"clerk": "Count."}),
    manifest(
        "MCPServer",
        "ops/kube",
        "kagent.dev/v1alpha1",
        spec={"transportType": "stdio", "deployment": {"image": KUBERNETES_IMAGE, "cmd": "serve"}},
    ),
    *grant("shop/scale", rule("patch", "deployments/scale", "apps")),
    *grant("bank/read", rule("get", "secrets"), account="ops/kube"),
    manifest("SecurityPolicy", "ops/login", ENVOY, spec={**TARGET, "extAuth": {"path": "/check"}}),
]


@dataclass
class Cluster:
    plane: ControlPlane
    audit_log: Path

    def kubectl(self, *args: str) -> str:
        result = self.plane.kubectl(*args)
        assert result.status == 0, result.err
        return result.out

    def apply(self, objects: list[Json], *flags: str) -> None:
        (path := self.plane.directory / "objects.yaml").write_text(to_yaml(objects))
        self.kubectl("apply", f"--filename={path}", *flags)

    def run(self, cwd: Path, *args: str, user: str = "reader") -> Run:
        path = f"{Path(find_program('kubectl')).parent}{os.pathsep}{os.environ['PATH']}"
        home = self.plane.directory
        env = {
            "KUBECONFIG": str(home / f"{user}.kubeconfig"),
            "KUBECACHEDIR": str(home / "cache"),
            "PATH": path,
        }
        return run(*args, "--cluster", cwd=cwd, env=env)


def open_schema(**properties: Json) -> Json:
    return {"type": "object", "x-kubernetes-preserve-unknown-fields": True, "properties": properties}


def define(kind: str, name: str, **spec: Json) -> Json:
    plural, _, group = name.partition(".")
    schema = {"openAPIV3Schema": open_schema(spec=open_schema(**spec))}
    versions = [{"name": "v1alpha1", "served": True, "storage": True, "schema": schema}]
    fields = {
        "group": group,
        "scope": "Namespaced",
        "names": {"kind": kind, "plural": plural},
        "versions": versions,
    }
    return manifest("CustomResourceDefinition", name, "apiextensions.k8s.io/v1", spec=fields)


def generate(kind: str, name: str, **container: object) -> list[Json]:
    """Return what kagent's controller creates for an Agent, or kmcp's for an MCPServer."""
    objects = [
        manifest("ServiceAccount", f"ops/{name}"),
        manifest("Secret" if kind == "Agent" else "ConfigMap", f"ops/{name}"),
    ]
    objects += workload(f"ops/{name}", name, **container)
    for value in objects:
        value["metadata"]["ownerReferences"] = [
            {"apiVersion": "kagent.dev/v1alpha1", "kind": kind, "name": name, "uid": "1"}
        ]
    return objects


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    definitions = [upstream(f"kagent.dev_{name}") for name in ("agents", "modelconfigs", "remotemcpservers")]
    for spec in (definition["spec"] for definition in definitions):  # As kagent 0.10 serves them.
        spec["versions"] = [
            found | {"storage": True} for found in spec["versions"] if found["name"] == "v1alpha2"
        ]
    login = open_schema(failOpen={"type": "boolean", "default": False})
    definitions.append(define("SecurityPolicy", "securitypolicies.gateway.envoyproxy.io", extAuth=login))
    definitions.append(define("MCPServer", "mcpservers.kagent.dev"))
    definitions.append(define("PlatformAgent", "platformagents.kubeagents.x-k8s.io"))
    audit = tmp_path_factory.mktemp("audit")
    rules = [{"level": "Metadata", "users": ["system:serviceaccount:audit:reader"]}]
    (audit / "policy").write_text(json.dumps(manifest("Policy", "a", "audit.k8s.io/v1", rules=rules)))
    with ControlPlane(f"--audit-policy-file={audit}/policy", f"--audit-log-path={audit}/log") as plane:
        cluster = Cluster(plane, audit / "log")
        cluster.apply(definitions, "--server-side")
        for version, kind in ((ENVOY, b"SecurityPolicy"), ("kagent.dev/v1alpha1", b"MCPServer")):
            eventually(lambda: kind in plane.pool.request("GET", f"/openapi/v3/apis/{version}").data)  # noqa: B023
        cluster.kubectl("wait", "--for=condition=Established", "crd", "--all", "--timeout=120s")
        without_rbac = [entry for entry in READER["rules"] if "roles" not in entry["resources"]]
        cluster.apply(
            [
                READER,
                binding("reader", "kagent-render-reader", "audit/reader"),
                *grant("guest", *without_rbac, account="audit/guest"),
                *(manifest("ServiceAccount", f"audit/{user}") for user in ("reader", "guest")),
                *OBJECTS,
                *generate("Agent", "medic", image="ghcr.io/kagent-dev/kagent/app:0.10.0"),
                *generate("MCPServer", "kube", image=KUBERNETES_IMAGE, command=["/adapterbin/agentgateway"]),
                manifest("Endpoints", "ops/tools", subsets=[{"addresses": [{"ip": "10.0.0.7"}]}]),
                binding("dangling", "deleted-role"),
            ]
        )
        for user in ("reader", "guest"):
            reply = post(plane, f"/api/v1/namespaces/audit/serviceaccounts/{user}/token", {"spec": {}})
            plane.write_kubeconfig(user, reply["status"]["token"])
        yield cluster


def summarize(result: Run) -> set[str]:
    assert result.errors == []
    lines = set()
    for found in result.json["agents"]:
        lines |= {
            " ".join([found["name"], can["ability"], *can["namespaces"], can["basis"]])
            for can in found["abilities"]
        }
    return lines


def test_role_lists_what_we_read() -> None:
    listed = {group: entry["resources"] for entry in READER["rules"][:-1] for group in entry["apiGroups"]}
    assert listed.pop(RENDERED_GROUP) == RENDERED_RESOURCES
    assert listed == BUILT_IN_RESOURCES | {group: ["*"] for group in CUSTOM_GROUPS}


def test_git_and_cluster_agree(cluster: Cluster, repo: Repository) -> None:
    repo.write({"all.yaml": to_yaml(OBJECTS)})
    live = cluster.run(Path("/"), "show", "--context=test", "-o", "json")
    expected = {"medic change-cluster shop direct", "medic unknown direct", "clerk read-secrets bank direct"}
    assert summarize(live) == summarize(repo.run("show")) == expected
    assert (live.json["unreviewed"], "Count." in live.out) == ([], True)

    (pinned,) = pin(search={"readOnly": True}).values()
    unlisted = manifest("AuthPolicy", "ops/more", "example.com/v1", spec={**TARGET, "users": ["a"]})
    repo.write({".kagent/tools/ops/wiki.yaml": pinned, "policy.yaml": unlisted})
    result = cluster.run(repo.path, "diff", "--exit-code")
    assert result.status == 0, result.out


def test_drift(cluster: Cluster, repo: Repository) -> None:
    repo.write({"all.yaml": to_yaml(OBJECTS).replace("/check", "/strict")})
    repo.commit()
    with applied(cluster.plane, [binding("by-hand", "cluster-admin"), agent(name="stray")]):
        result = cluster.run(repo.path, "diff", "main", "--fail-on=risk", "-o", "json")
        for output in ("markdown", "html", "github"):
            assert "can read Secrets" in cluster.run(repo.path, "diff", "-o", output).out
    ability, exposure = result.json["risks"]
    assert (result.status, ability["agents"], ability["file"]) == (
        1,
        ["ops/medic"],
        "ClusterRoleBinding/by-hand",
    )
    assert exposure["rule"] == "exposure"
    assert "ops/stray" in json.dumps(result.json["agents"])


@pytest.mark.long
def test_what_kube_agents_creates_is_no_drift(cluster: Cluster, repo: Repository) -> None:
    identity = {"iam.gke.io/gcp-service-account": "warden@example.com"}
    warden = platform_agent(serviceAccountName="guard", serviceAccountAnnotations=identity)
    warden["metadata"]["namespace"] = "fleet"
    warden["spec"]["integration"] = {"slack": {"enabled": False, "homeChannel": "", "allowedUsers": []}}
    repo.write({"all.yaml": to_yaml([*OBJECTS, warden])})
    warden["spec"]["integration"] = {"slack": {"enabled": False}}
    account = manifest("ServiceAccount", "fleet/guard")
    account["metadata"]["annotations"] = identity
    for verbs, status in (("get patch", 0), ("get patch delete", 1)):
        roles = grant("fleet/kubeagents:leader:fleet:warden", rule(verbs, "pods"), account="fleet/guard")
        with applied(cluster.plane, [warden, account, *roles]):
            result = cluster.run(repo.path, "diff", "--exit-code")
        assert result.status == status, result.out


@pytest.mark.long
def test_graph_reaches_the_same_roles(cluster: Cluster, repo: Repository) -> None:
    repo.write({"all.yaml": to_yaml(OBJECTS)})
    role = next(entry["roleRef"] for entry in OBJECTS if "roleRef" in entry)
    arguments = ("graph", "--impact", f"{role['kind']}/{role['name']}")
    live = cluster.run(Path("/"), *arguments, "-o", "json").json["reaches"]
    assert live == repo.run(*arguments).json["reaches"] != []


def test_no_write_and_no_secret(cluster: Cluster, repo: Repository) -> None:
    repo.write({"all.yaml": to_yaml(OBJECTS)})
    names = ("--raw=secrets", "../secrets/medic", "secrets/medic")
    hostile = agent(
        name="hostile", deployment={"volumes": [{"name": "a", "configMap": {"name": name}} for name in names]}
    )
    with applied(cluster.plane, [hostile]):
        for command in ("graph", "diff"):
            assert "ops/hostile" in cluster.run(repo.path, command).out
    events = [json.loads(line) for line in cluster.audit_log.read_text().splitlines()]
    assert {event["verb"] for event in events} == {"get", "list"}
    resources = {event.get("objectRef", {}).get("resource") for event in events}
    assert {"agents", "configmaps", "secrets"} & resources == {"agents", "configmaps"}


@pytest.mark.long
def test_forbidden_list(cluster: Cluster, repo: Repository) -> None:
    repo.write({"all.yaml": to_yaml(OBJECTS)})
    result = cluster.run(repo.path, "show", "-o", "json", user="guest")
    assert "medic read-secrets * assumed" in summarize(result)
    assert "clusterrolebindings" in result.json["unreviewed"][0]["reason"]
    review = cluster.run(repo.path, "diff", "-o", "json", user="guest")
    assert "unreviewed" in {finding["rule"] for finding in review.json["risks"]}


@pytest.mark.parametrize(
    ("more", "flags", "missing"),
    [
        (",clusterrolebindings", "-A -ojson", ""),
        ("", "-A -oyaml", "clusterrolebindings"),
        (",clusterrolebindings", "-nops -ojson", "rolebindings"),
    ],
)
def test_dump(cluster: Cluster, repo: Repository, more: str, flags: str, missing: str) -> None:
    kinds = (
        "agents,modelconfigs,remotemcpservers,mcpservers,all,cm,endpoints,sa,roles,clusterroles,rolebindings"
    )
    dump = cluster.kubectl("get", kinds + more, "--field-selector=metadata.name!=dangling", *flags.split())
    result = repo.run("show", "-f", "-", stdin=dump.encode())
    assert ("medic read-secrets * assumed" in summarize(result)) == bool(missing)
    assert "".join(gap["reason"].split()[-1] for gap in result.json["unreviewed"]) == missing


@pytest.mark.long
def test_environment_must_be_named(cluster: Cluster, repo: Repository) -> None:
    repo.write(
        {"prod.yaml": to_yaml(OBJECTS), "dev.yaml": to_yaml(OBJECTS).replace("- k8s_scale", "- k8s_wait")}
    )
    result = cluster.run(repo.path, "diff")
    assert (result.status, "`prod.yaml`" in result.err) == (2, True)
    for name, status in (("prod.yaml", 0), ("dev.yaml", 1), ("test", 2)):
        assert cluster.run(repo.path, "diff", "--fail-on=risk", f"--environment={name}").status == status


def test_cluster_cannot_be_read(cluster: Cluster, tmp_path: Path) -> None:
    cluster.plane.write_kubeconfig("expired", "hunter2")
    closed = cluster.plane.write_kubeconfig("closed", "hunter2")
    closed.write_text(closed.read_text().replace(f":{cluster.plane.pool.port}", ":1"))
    for result, reason in (
        (run("show", "--cluster", cwd=tmp_path, env={"PATH": str(tmp_path)}), "BuildToolMissing"),
        (cluster.run(tmp_path, "show", "--context=other"), "SourceUnreadable"),
        (cluster.run(tmp_path, "show", user="expired"), "SourceUnreadable"),
        (cluster.run(tmp_path, "show", user="closed"), "SourceUnreadable"),
    ):
        error, _hint = result.err.splitlines()
        assert (result.status, result.out, reason in error, "hunter2" in error) == (2, "", True, False)


@pytest.mark.long
def test_variable_matches_the_value_in_the_cluster(cluster: Cluster, repo: Repository) -> None:
    repo.write(
        {
            "all.yaml": to_yaml(OBJECTS)
            .replace("wiki.example.com", "wiki.${DOMAIN}")
            .replace("tools.ops", "${TOOLS}")
        }
    )
    assert cluster.run(repo.path, "diff").out.startswith("No drift")
    with applied(cluster.plane, [binding("by-hand", "cluster-admin")]):
        assert cluster.run(repo.path, "diff", "--fail-on=risk").status == 1


def test_login_plugin_can_prompt(cluster: Cluster, tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    path = cluster.plane.write_kubeconfig("plugin", "unused")
    config = yaml.safe_load(path.read_text())
    plugin = {"command": "sh", "args": ["-c", "echo Enter WXYZ >&2; exit 1"]}
    config["users"][0]["user"] = {"exec": {"apiVersion": "client.authentication.k8s.io/v1beta1", **plugin}}
    path.write_text(json.dumps(config))
    assert cluster.run(tmp_path, "show", user="plugin").status == 2
    assert "Enter WXYZ" in capfd.readouterr().err
