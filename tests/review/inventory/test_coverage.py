"""Test that a review without a configuration accounts for every changed file, and builds little."""

from __future__ import annotations

from typing import Any

import pytest
import yaml

from kagent_render.sources.builds import programs
from tests.review.inventory.charts import application, chart_files, resource, with_flux
from tests.review.inventory.covered import CLERK, PROMPT, RELEASE_TF, client, edit
from tests.review.inventory.dependencies import RETYPE, data, workload
from tests.review.inventory.repository import AGENTS, Repository, config, flux
from tests.running import run

pytestmark = pytest.mark.oracle

Case = tuple[dict[str, Any], str]
"""Files in which the edit turns `before` into `after`, and what the review must name."""


def application_set(generator: Any, **source: Any) -> dict[str, Any]:
    return resource(
        "argoproj.io/v1alpha1",
        "ApplicationSet",
        "apps",
        "argocd",
        generators=[generator],
        template={"spec": {"source": source}},
    )


SERVICE = resource("v1", "Service", "orders", "shop", selector={"app": "orders"})
SERVER = yaml.safe_dump_all([SERVICE, workload("orders", "before")])
SERVER_CHART = {
    "mcp/Chart.yaml": {"apiVersion": "v2", "name": "mcp", "version": "1.0.0"},
    "mcp/templates/server.yaml": SERVER.replace("before", "{{ .Values.flag }}"),
    "mcp/values.yaml": "flag: before",
}
REMOTE_SERVER = {
    "repoURL": "https://charts.example.com",
    "chart": "mcp",
    "helm": {"valuesObject": {"a": "before"}},
}

UNREVIEWED: dict[str, Case] = {
    "Terraform": ({"a.tf": 'manifest = { apiVersion = "kagent.dev/v1alpha2", tools = ["before"] }'}, "a.tf"),
    "values of Terraform": ({"a.tf": RELEASE_TF, "ai.yaml": "a: before"}, "ai.yaml"),
    "variable of Terraform": (
        {"a.tf": RELEASE_TF, "b.tf": 'variable "release" {\n  default = "before"\n}\n'},
        "b.tf",
    ),
    "Helmfile": (
        {"helmfile.yaml": {"releases": [{"chart": "x/kagent", "values": ["a.yaml"]}]}, "a.yaml": "a: before"},
        "a.yaml",
    ),
    "script": ({"up.sh": "helm upgrade --install kagent oci://x \\\n  --set a=before\n"}, "up.sh"),
    "template": ({"a.yaml.j2": "{% if a %}\n" + CLERK}, "a.yaml.j2"),
    "values beside a chart": (
        {**chart_files("chart"), "chart/prod.yaml": "tools: [before]"},
        "chart/prod.yaml",
    ),
    "values far from a chart": (
        {**chart_files("chart"), "env/prod.yaml": "tools: [before]"},
        "env/prod.yaml",
    ),
    "values without a chart": ({"kagent/values.yaml": "a: before"}, "kagent/values.yaml"),
    "ApplicationSet": (
        {
            **client(),
            "set.yaml": application_set(
                {"git": {"directories": [{"path": "*"}]}},
                path="{{.path.path}}",
                kustomize={"namespace": "before"},
            ),
        },
        "set.yaml",
    ),
    "k3s chart": (
        {
            "a.yaml": resource(
                "helm.cattle.io/v1", "HelmChart", "ai", "ai", chart="oci://x/kagent", version="before"
            )
        },
        "a.yaml",
    ),
    "ResourceSet": (
        {"a.yaml": resource("fluxcd.controlplane.io/v1", "ResourceSet", "a", resourcesTemplate=CLERK)},
        "a.yaml",
    ),
    "another repository": (
        {"a.yaml": application({"path": "helm/kagent", "targetRevision": "before"})},
        "a.yaml",
    ),
    "remote base": (
        {
            **client(),
            "agents/kustomization.yaml": {"resources": ["clerk.yaml", "https://example.com/before"]},
        },
        "agents/kustomization.yaml",
    ),
    "server's Application": (
        {**client(), "a.yaml": application(REMOTE_SERVER, name="a", namespace="shop")},
        "a.yaml",
    ),
    "server's HelmRelease": (
        {**client(), **with_flux("oci://x", "1.0.0", {"a": "before"}, "mcp", targetNamespace="shop")},
        "mcp.yaml",
    ),
}


@pytest.mark.parametrize("case", UNREVIEWED)
def test_unreviewed_change_fails_both_gates(bare: Repository, case: str) -> None:
    files, path = UNREVIEWED[case]
    result = edit(bare, files)
    (file,) = result.json["unreviewed"]
    assert (result.status, result.json["risky"], file["path"]) == (1, True, path)
    assert file["lines"] or path.endswith((".tfvars", "sonnet"))
    assert "No agent changed" not in result.out
    bare.commit()
    bare.write({"web.yaml": workload("web")})
    assert not bare.run("diff").json["differs"]


@pytest.mark.parametrize("output", ["text", "markdown", "html"])
def test_every_format_names_what_was_not_read(bare: Repository, output: str) -> None:
    remedy = edit(bare, UNREVIEWED["Terraform"][0]).json["unreviewed"][0]["remedy"]
    for command in ("show", "diff"):
        shown = run(command, "-o", output, cwd=bare.path).out
        assert ("a.tf" in shown, "Terraform is not read" in shown) == (True, True)
    assert remedy[:12] in shown


def test_only_the_base_can_exclude_a_file(bare: Repository) -> None:
    edit(bare, UNREVIEWED["Terraform"][0])
    bare.write({"kagent-render.yaml": config(target="kagent/v0", sources=["!*.tf"])})
    assert bare.run("diff").json["unreviewed"]
    assert edit(bare, UNREVIEWED["Terraform"][0]).status == 0


@pytest.mark.parametrize(
    "files",
    [
        {"kagent.tfvars": 'openai_key = "hunter2-before"'},
        {"kagent.tf": 'set {\n  name = "openAI.apiKey"\n  value = "hunter2-before"\n}'},
        {"kagent.tf": 'resource "kubernetes_secret" "a" { data = { a = "hunter2-before" } }'},
        {"kagent/values.yaml": "password: |\n  hunter2\nopenAI: {apiKey: hunter2}\na: before"},
        {"up.sh": "helm install kagent x --set openAI.apiKey=hunter2-before"},
        {"kagent.yaml.j2": data("Secret", "a", a="hunter2-before")},
    ],
)
def test_diff_of_an_unreviewed_file_shows_no_secret(bare: Repository, files: dict[str, Any]) -> None:
    result = edit(bare, files)
    assert (result.status, "hunter2" in result.out) == (1, False)


GATEWAY = [
    resource("gateway.networking.k8s.io/v1", "Gateway", "hub", "tools"),
    resource(
        "gateway.networking.k8s.io/v1",
        "HTTPRoute",
        "mcp",
        "tools",
        parentRefs=[{"name": "hub"}],
        rules=[{"backendRefs": [{"kind": "AgentgatewayBackend", "name": "all"}]}],
    ),
    resource(
        "agentgateway.dev/v1alpha1",
        "AgentgatewayBackend",
        "all",
        "tools",
        mcp={"targets": [{"name": "a", "static": {"host": "orders.shop"}}]},
    ),
]
BEHIND_GATEWAY = {
    **client("hub.tools"),
    "gateway/all.yaml": yaml.safe_dump_all(GATEWAY),
    "gateway.yaml": flux("./gateway", targetNamespace="tools"),
}
POLICY = resource(
    "agentgateway.dev/v1alpha1",
    "AgentgatewayPolicy",
    "allow",
    "tools",
    targetRefs=[{"kind": "Gateway", "name": "hub"}],
    backend={"tool": "before"},
)
INVALID = AGENTS.replace("provider: OpenAI", "provider: Tomorrow")
WIDENING: dict[str, Case] = {
    "values of a local release": (
        {
            **chart_files("chart"),
            "a.yaml": application({"path": "chart", "helm": {"valueFiles": ["../shop.yaml"]}}),
            "shop.yaml": "tools: [before]",
        },
        "janitor",
    ),
    "parameter of a local release": (
        {
            **chart_files("chart"),
            "a.yaml": application(
                {"path": "chart", "helm": {"parameters": [{"name": "tools", "value": "{a,before}"}]}}
            ),
        },
        "janitor",
    ),
    "local chart of a server": (
        {**client(), **SERVER_CHART, "a.yaml": application({"path": "mcp"}, name="a", namespace="shop")},
        "Deployment orders",
    ),
    "workload behind a gateway": ({**BEHIND_GATEWAY, "server.yaml": SERVER}, "Deployment orders"),
    "backend of a gateway": (
        {**BEHIND_GATEWAY, "gateway/all.yaml": yaml.safe_dump_all(GATEWAY).replace("orders", "before")},
        "AgentgatewayBackend all",
    ),
    "policy of a gateway": ({**BEHIND_GATEWAY, "policy.yaml": POLICY}, "AgentgatewayPolicy allow"),
    "ToolHive": (
        {
            **client("mcp-a-proxy.shop"),
            "a.yaml": resource("toolhive.stacklok.dev/v1beta1", "MCPServer", "a", "shop", image="before"),
        },
        "MCPServer a",
    ),
    "variable of a server": (
        {
            **client(),
            "mcp/a.yaml": SERVER.replace("before", "${flag}"),
            "a.yaml": flux("./mcp", postBuild={"substituteFrom": [{"kind": "ConfigMap", "name": "a"}]}),
            "b.yaml": data("ConfigMap", "a", flag="before"),
        },
        "Deployment orders",
    ),
    "agent outside the project": ({"team/kagent-render.yaml": config(), "a.yaml": CLERK}, "clerk"),
    "agent beside a plugin": (
        {
            "a.yaml": CLERK,
            "b.yaml": {"kind": "ksops"},
            "kustomization.yaml": {"resources": ["a.yaml"], "generators": ["b.yaml"]},
        },
        "clerk",
    ),
    "agent with an old error": ({"a.yaml": INVALID.replace("openai", "before")}, "ModelConfig model"),
    "placeholder name": ({"a.yaml": CLERK.replace("clerk", "${NAME}")}, "${NAME}"),
    "ModelProviderConfig": (
        {"a.yaml": resource("api.kagent.dev/v1alpha3", "ModelProviderConfig", "a", endpoint="before")},
        "ModelProviderConfig a",
    ),
}


@pytest.mark.parametrize("case", WIDENING)
def test_gain_is_named(bare: Repository, case: str) -> None:
    files, name = WIDENING[case]
    result = edit(bare, files)
    assert (result.status, result.json["unreviewed"]) == (1, [])
    assert (
        name in result.out,
        "after"
        in str(
            [
                change.values()
                for subject in (*result.json["roots"], *result.json["agents"])
                for change in subject["changes"]
            ]
        ),
    ) == (True, True)


PASSING: dict[str, dict[str, Any]] = {
    "prompt in values": {
        **chart_files("chart"),
        "a.yaml": application({"path": "chart", "helm": {"values": "prompt: before"}}),
    },
    "prompt of a placeholder": {"a.yaml": PROMPT.replace("clerk", "${NAME}")},
    "other Terraform": {"a.tf": RELEASE_TF, "dns.tf": 'name = "before"'},
    "rest of a script": {"up.sh": "echo before\nhelm install kagent x\n"},
    "comment in values": {"kagent/values.yaml": "a: b # before"},
    "other ApplicationSet": {
        **client(),
        "set.yaml": application_set(
            {"git": {"directories": [{"path": "web/*"}]}}, path="{{path}}", targetRevision="before"
        ),
    },
    "other release": {
        **client(),
        **with_flux("oci://x", "1.0.0", {"a": "before"}, "web", targetNamespace="web"),
    },
    "documentation and CI": {
        "README.md": CLERK,
        ".github/workflows/a.yaml": "run: kagent-render diff before",
        "mkdocs.yml": "site_name: kagent before",
    },
    "ignored file": {".gitignore": ".terraform\n", ".terraform/kagent.tf": "before"},
}


@pytest.mark.parametrize("case", PASSING)
def test_change_without_a_gain_passes(bare: Repository, case: str) -> None:
    assert edit(bare, PASSING[case]).status == 0


@pytest.mark.parametrize("text", [CLERK, AGENTS.replace("openai", "before")], ids=["0.x", "1.0"])
def test_each_copy_is_compared_with_itself(bare: Repository, text: str) -> None:
    bare.write({"prod/a.yaml": text, "staging/a.yaml": text})
    wider = text.replace("before", "after")
    for path, content, status in (
        ("staging", text.replace("Help", "Assist").replace("Look up", "Find"), 0),
        ("staging", wider, 1),
        ("prod", wider, 1),
    ):
        bare.commit()
        bare.write({f"{path}/a.yaml": content})
        result = bare.run("diff", "--fail-on", "widening")
        assert (result.status, [subject["change"] for subject in result.json["agents"]]) == (
            status,
            ["changed"],
        )


def test_moving_a_directory_passes_but_wrapping_it_does_not(bare: Repository) -> None:
    bare.write(
        {
            **client(),
            "agents/server.yaml": SERVER,
            "agents/kustomization.yaml": {"resources": ["clerk.yaml", "server.yaml"]},
        }
    )
    bare.commit()
    (bare.path / "agents").rename(bare.path / "shop")
    assert not bare.run("diff").json["widens"]
    bare.commit()
    bare.write({"decoy/kustomization.yaml": {"resources": ["../shop"]}})
    assert bare.run("diff").json["widens"]


def test_resource_with_a_numeric_name_is_built(bare: Repository) -> None:
    bare.write({"README.md": ""})
    bare.commit()
    bare.write(
        {
            "a.yaml": {**SERVICE, "metadata": {"name": 1}},
            "kustomization.yaml": {"resources": ["a.yaml"], "patches": [RETYPE]},
        }
    )
    assert [subject["name"] for subject in bare.run("diff").json["agents"]] == ["clerk"]


def test_only_what_can_matter_is_built_and_only_once(
    bare: Repository, monkeypatch: pytest.MonkeyPatch
) -> None:
    built = []
    start = programs._run

    def record(command: Any, *rest: Any) -> Any:
        built.append(command[2])
        return start(command, *rest)

    monkeypatch.setattr(programs, "_run", record)
    files = {
        **client(),
        "mcp/a.yaml": SERVER.replace("before", "a"),
        "web/a.yaml": workload("web", "before"),
        "db/a.yaml": workload("db"),
    }
    for name in ("agents", "mcp", "web", "db"):
        files[f"cluster/{name}.yaml"] = flux(
            f"./{name}", name, targetNamespace="shop", postBuild={"substitute": {"a": "b"}}
        )
    assert edit(bare, files).status == 0
    assert sorted(built) == [f"repository/{name}" for name in ("agents", "mcp", "web", "web")]
