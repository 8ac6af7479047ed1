"""What `show` says that an agent can do."""

import shutil

import jsonschema
import pytest
from syrupy.assertion import SnapshotAssertion

from tests.review.access.abilities import abilities
from tests.review.access.objects import (
    ADMIN,
    KUBERNETES_IMAGE,
    RBAC,
    SKILL,
    Json,
    agent,
    binding,
    calls,
    grant,
    manifest,
    pin,
    remote,
    rule,
    server,
    show,
    uses,
    workload,
)
from tests.review.inventory.repository import Repository, config
from tests.running import run
from tests.support import REPOSITORY

EVERYTHING = "read-secrets *; change-cluster *; run-code *; send-data"
IN_SHOP = "read-secrets shop; change-cluster shop; run-code shop; send-data"
CREATE_PODS = grant("shop/pods", rule("create", "pods"))
V1 = "api.kagent.dev/v1alpha3"


@pytest.mark.parametrize(
    ("tool", "roles", "expected"),
    [
        ("datetime_get_current_time", [ADMIN], ""),
        ("k8s_get_resources", [ADMIN], "read-secrets *"),
        ("k8s_get_resources", [], ""),
        ("k8s_get_resources", [binding("a", "view")], ""),
        (
            "k8s_get_resources",
            [binding("shop/a", "edit"), binding("bank/a", "admin")],
            "read-secrets bank shop",
        ),
        ("k8s_get_resources", [binding("shop/a", "missing")], "read-secrets shop assumed"),
        ("k8s_get_resources", CREATE_PODS, ""),
        ("k8s_apply_manifest", CREATE_PODS, IN_SHOP),
        (
            "k8s_apply_manifest",
            [*CREATE_PODS, binding("ci", "cluster-admin", "shop/ci")],
            EVERYTHING.replace("change", "change-cluster shop; change"),
        ),
        ("k8s_apply_manifest", grant("shop/a", rule("create", "configmaps")), "change-cluster shop"),
        ("k8s_apply_manifest", grant("a", rule("create bind", "*", RBAC)), EVERYTHING),
        ("k8s_scale k8s_label_resource k8s_delete_resource", [ADMIN], "change-cluster *"),
        ("k8s_execute_command", [binding("shop/a", "edit")], IN_SHOP),
        ("shell", [binding("a", "view"), binding("b", "system:auth-delegator")], "run-code ops; send-data"),
        (
            "shell",
            grant("a", rule("get", "nodes/proxy")),
            EVERYTHING.replace("run-code", "run-code ops; run-code"),
        ),
        (
            "shell",
            grant("a", rule("impersonate", "groups")),
            EVERYTHING.replace("run-code", "run-code ops; run-code"),
        ),
        ("shell", grant("shop/a", rule("impersonate", "groups")), "run-code ops; send-data"),
        ("prometheus_query_tool", [], "send-data"),
        ("cilium_delete_service", grant("a", rule("create", "pods/exec")), "change-cluster *"),
        ("k8s_new_tool", [], "unknown"),
    ],
)
def test_tool_is_limited_by_its_role(repo: Repository, tool: str, roles: list[Json], expected: str) -> None:
    assert abilities(repo, agent(uses(tool)), *server(), *roles) == expected


@pytest.mark.parametrize(
    ("container", "expected"),
    [
        ({"args": ["--read-only"]}, "read-secrets *"),
        ({"args": ["--read-only", "--read-only=false"]}, "read-secrets *; change-cluster *"),
        ({"args": ["--", "--read-only"]}, "read-secrets *; change-cluster *"),
        ({"args": ["--tools", "helm"]}, ""),
        ({"args": ["--tools=k8s", "--tools=helm"]}, "read-secrets *; change-cluster *"),
        ({"args": ["--tools=$(TOOLS)"]}, "read-secrets *; change-cluster *"),
        ({"image": "example.com/other"}, "unknown"),
    ],
)
def test_options_of_the_server(repo: Repository, container: Json, expected: str) -> None:
    assert (
        abilities(repo, agent(uses("k8s_get_resources k8s_scale")), *server(**container), ADMIN) == expected
    )


def test_configuration_file_of_a_kmcp_server(repo: Repository) -> None:
    deployment = {
        "cmd": "npx",
        "args": ["-y", "kubernetes-mcp-server@latest", "--config", "/etc/mcp/config.toml"],
        "volumes": [{"name": "config", "configMap": {"name": "mcp"}}],
        "volumeMounts": [{"name": "config", "mountPath": "/etc/mcp"}],
    }
    kmcp = manifest("MCPServer", "ops/tools", "kagent.dev/v1alpha1", spec={"deployment": deployment})
    objects = [agent(uses("resources_list pods_delete")), remote(), kmcp, ADMIN]
    assert abilities(repo, *objects) == "read-secrets *; change-cluster *"
    assert (
        abilities(repo, *objects, manifest("ConfigMap", "ops/mcp", data={"config.toml": "read_only = true"}))
        == ""
    )


READER = agent(uses("k8s_get_resources"))
TOKEN = [{"name": "Authorization", "valueFrom": {"type": "Secret", "name": "login", "key": "token"}}]


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([agent(uses("k8s_get_resources", server="kagent-tool-server"))], "read-secrets * assumed"),
        ([READER, remote(url="http://kagent-tools.kagent:8084/mcp")], "read-secrets * assumed"),
        ([READER, remote(), *workload()], "read-secrets * assumed"),
        ([READER, *server(env=[{"name": "TOKEN_PASSTHROUGH", "value": "true"}])], "read-secrets * assumed"),
        (
            [agent(uses("resources_get", headersFrom=TOKEN)), *server(image=KUBERNETES_IMAGE)],
            "read-secrets * assumed",
        ),
        ([READER], "unknown"),
        ([READER, remote()], "unknown"),
        ([agent(calls("missing"))], "unknown delegated"),
        ([agent(calls("other")), agent(calls("medic"), name="other")], "unknown delegated"),
        ([agent(uses("k8s_scale"), systemMessage=[]), *server(), ADMIN], "change-cluster *"),
        ([agent({"type": "Builtin", "builtin": {"names": ["fetch"]}})], "unknown"),
        (
            [agent(spec={"type": "BYO", "declarative": None, "byo": {"deployment": {"image": "a/b"}}})],
            "unknown",
        ),
    ],
)
def test_missing_evidence_never_means_cannot(repo: Repository, objects: list[Json], expected: str) -> None:
    assert abilities(repo, *objects) == expected


def test_approvals_and_shared_sub_agent(repo: Repository) -> None:
    team = [
        agent(uses("k8s_scale", "k8s_scale"), calls("left"), calls("reader")),
        agent(calls("reader"), name="left"),
        agent(uses("k8s_get_resources"), name="reader"),
    ]
    assert abilities(repo, *team, *server(), ADMIN) == "read-secrets * delegated; change-cluster * approval"


def test_sub_agent_outside_the_project(repo: Repository) -> None:
    repo.write(
        {"team/kagent-render.yaml": config(target="kagent/v0"), "team/agent.yaml": agent(calls("other"))}
    )
    (entry,) = show(repo, agent(uses("k8s_scale"), name="other"), *server(), ADMIN)["medic"]["abilities"]
    assert entry["ability"] == "change-cluster"
    assert "k8s_scale of cluster (all.yaml:" in entry["via"][0]


def test_gateway_prefixes_tool_names(repo: Repository) -> None:
    targets = [{"name": name, "static": {"host": f"{name}.ops.svc"}} for name in ("tools", "wiki")]
    rules = [{"backendRefs": [{"kind": "AgentgatewayBackend", "name": "all"}]}]
    objects = [
        remote(url="https://mcp.corp.example"),
        manifest("HTTPRoute", "ops/mcp", spec={"hostnames": ["mcp.corp.example"], "rules": rules}),
        manifest("AgentgatewayBackend", "ops/all", spec={"mcp": {"targets": targets}}),
        *workload(),
        ADMIN,
    ]
    assert abilities(repo, agent(uses("tools_k8s_scale")), *objects) == "change-cluster *"
    assert "unknown" in abilities(repo, agent(uses("wiki_k8s_get_events")), *objects)
    assert show(repo, agent(uses("wiki_edit")), *objects)["medic"]["deadEnds"] == ["ops/wiki"]


@pytest.mark.parametrize(
    ("tool", "entry", "expected", "access"),
    [
        ("tidy", {}, "write", "destructive"),
        ("tidy", {"annotations": {"readOnlyHint": True}}, "", "read-only"),
        ("resources_get", {"annotations": {"readOnlyHint": True}}, "unknown", "read-only"),
    ],
)
def test_pins(repo: Repository, tool: str, entry: Json, expected: str, access: str) -> None:
    repo.write(pin(**{tool: entry}))
    objects = [agent(uses(tool)), *server(image="example.com/other"), ADMIN]
    assert abilities(repo, *objects) == expected
    assert show(repo, *objects)["medic"]["agents"][0]["servers"][0]["tools"][0]["access"] == access


@pytest.mark.parametrize("context", [{}, {"allowPrivilegeEscalation": False}])
def test_skill_gives_a_shell_with_the_agents_account(repo: Repository, context: Json) -> None:
    objects = [agent(spec=SKILL, deployment={"securityContext": context})]
    objects += grant("shop/a", rule("list", "secrets"), account="ops/medic")
    assert abilities(repo, *objects) == "read-secrets shop; run-code"
    assert ("privileged" in show(repo, *objects)["medic"]["abilities"][1]["summary"]) == (not context)


@pytest.mark.parametrize("is_bound", [True, False])
def test_stock_shell_bypasses_lists_and_approvals(repo: Repository, is_bound: bool) -> None:
    tool = {
        "server": {"kind": "RemoteMCPServer", "name": "cluster"},
        "tools": ["k8s_scale"],
        "requireApproval": True,
    }
    template = {"modelConfig": {"name": "chat"}, "systemPrompt": "Help.", "tools": [{"mcp": tool}] * is_bound}
    policies = [] if is_bound else [{"name": "tools"}]
    destinations = [{"origin": "http://tools.ops.svc.cluster.local:8084"}]
    objects = [
        manifest(
            "Agent",
            "ops/medic",
            V1,
            spec={
                "harnessRef": {"name": "kagent-default"},
                "template": {"inline": template},
                "egressPolicyRefs": policies,
            },
        ),
        manifest("EgressPolicy", "ops/tools", V1, spec={"destinations": destinations}),
        remote(url="http://tools.ops.svc.cluster.local:8084/mcp", version=V1),
        *workload(),
        ADMIN,
    ]
    assert abilities(repo, *objects).startswith("read-secrets *; change-cluster *;")


def test_markdown(repo: Repository, snapshot: SnapshotAssertion) -> None:
    shutil.copytree(REPOSITORY / "examples/abilities", repo.path, dirs_exist_ok=True)
    assert run("show", "--offline", "-o", "markdown", cwd=repo.path).out == snapshot


@pytest.mark.parametrize("output", ["text", "html"])
def test_names_cannot_inject_markup(repo: Repository, output: str) -> None:
    name = "`|\x1b[31m<img>\n[a](b)"
    show(repo, agent(uses(f"shell {name}")), *server(), binding(f"{name}/a", name))
    shown = run("show", "--offline", "-o", output, cwd=repo.path).out
    assert "img" in shown
    assert "\x1b" not in shown
    assert output == "text" or not ("<img" in shown or "<a " in shown)


@pytest.mark.parametrize("example", ["abilities", "oncall", "plugins"])
@pytest.mark.parametrize("command", ["show", "diff"])
def test_json_matches_its_schema(repo: Repository, example: str, command: str) -> None:
    repo.write({"README.md": "Agents\n"})
    repo.commit()
    shutil.copytree(REPOSITORY / "examples" / example, repo.path, dirs_exist_ok=True)
    output = repo.run(command).json
    assert output["agents"]
    jsonschema.validate(output, run("schema", command, cwd=repo.path).json)
