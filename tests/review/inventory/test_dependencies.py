"""Test what the lock-only targets do with objects that agents use, but that the renderer does not compile."""

from __future__ import annotations

import re
from typing import Any

import pytest
import yaml

from tests.review.inventory.dependencies import (
    PROJECTS,
    RETYPE,
    data,
    external_secret,
    resource,
    workload,
)
from tests.review.inventory.repository import AGENTS, Repository, config, flux, patch
from tests.running import run

pytestmark = pytest.mark.oracle

CHART_USER = """\
apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata: {name: helper}
spec:
  harnessRef: {name: kagent-default}
  egressPolicyRefs: [{name: web}]
  template:
    inline:
      modelConfig: {name: default-model-config}
      systemPrompt: 'Help. {{ include "builtin/safety" }}'
      promptTemplate: {dataSources: [{name: kagent-builtin-prompts, alias: builtin}]}
      tools:
      - mcp: {server: {kind: RemoteMCPServer, name: kagent-tool-server}, tools: [get_pods]}
      - subAgent: {name: expert, description: Knows more., templateRef: {name: expert}}
"""


@pytest.fixture(autouse=True)
def _locks_only(repo: Repository) -> None:
    repo.write({"kagent-render.yaml": config(target="kagent/v1")})


@pytest.mark.parametrize("harness", ["kagent-default", "claude-default"])
def test_missing_objects_are_locked_by_name(repo: Repository, harness: str) -> None:
    agent = CHART_USER.replace("kagent-default", harness)
    repo.write({"base/agents.yaml": agent})
    lock = repo.render()
    for line in (f"name: {harness}", "web:", "default-model-config:", "template: expert"):
        assert f" {line}\n" in lock
    # The others come with kagent's chart, so their absence is no cause for a warning.
    missing = {reason for reason, _ in repo.findings("warning") if reason.endswith("NotFound")}
    assert missing == {"EgressPolicyNotFound", "TemplateNotFound"}
    assert "kagent-tool-server" in run("show", "-v", cwd=repo.path).out
    repo.commit()
    repo.write({"base/agents.yaml": agent.replace("Help.", "Assist.")})
    repo.render()
    assert repo.run("diff", "--fail-on", "widening").status == 0
    repo.write({"base/agents.yaml": agent.replace("get_pods", "delete_pod")})
    repo.render()
    assert repo.run("diff").json["widens"]


def source(**spec: Any) -> dict[str, Any]:
    return resource(
        "GitRepository", "flux-system", "source.toolkit.fluxcd.io/v1", **{"ref": {"branch": "main"}, **spec}
    )


def release(chart: str = "kagent", **spec: Any) -> dict[str, Any]:
    return resource(
        "HelmRelease", chart, "helm.toolkit.fluxcd.io/v2", chart={"spec": {"chart": chart}}, **spec
    )


FROM_GIT: dict[str, Any] = {"sourceRef": {"kind": "GitRepository", "name": "flux-system"}}
SETTINGS = [{"kind": "ConfigMap", "name": "settings"}]
INFRA = {"resources": ["release.yaml", "service.yaml", "web.yaml"]}
SURROUNDINGS = {
    "cluster/agents.yaml": flux(**FROM_GIT, postBuild={"substituteFrom": SETTINGS}),
    "cluster/infra.yaml": flux("./infra", "infra", **FROM_GIT),
    "cluster/source.yaml": source(),
    "cluster/settings.yaml": data("ConfigMap", "settings", a="b"),
    "infra/kustomization.yaml": INFRA,
    "infra/release.yaml": release(valuesFrom=[{"kind": "Secret", "name": "values"}]),
    "infra/values.yaml": data("Secret", "values", values="aHVudGVyMg=="),
    "infra/service.yaml": resource("Service", "orders", selector={"app": "orders"}),
    "infra/orders.yaml": workload("orders", "--read-only"),
    "infra/secret.yaml": external_secret("agents/openai"),
    "infra/web.yaml": workload("web"),
}
ADMIN = {
    "apiVersion": "rbac.authorization.k8s.io/v1",
    "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
    "subjects": [{"kind": "ServiceAccount", "name": "orders"}],
}
UMBRELLA = {"name": "platform", "dependencies": [{"name": "kagent"}]}
CHANGES: dict[str, tuple[dict[str, Any], str]] = {
    "GitRepository flux-system": (
        {"cluster/source.yaml": source(ref={"branch": "x"})},
        "branch",
    ),
    "infra/release.yaml": (
        {
            "infra/kustomization.yaml": {
                **INFRA,
                "patches": [patch("values", {"apiKey": "hunter2"}, "HelmRelease")],
            }
        },
        "could not be downloaded",
    ),
    "infra/values.yaml": (
        {"infra/values.yaml": data("Secret", "values", values="aHVudGVyMw==")},
        "from a Secret",
    ),
    "Service orders": (
        {
            "infra/service.yaml": resource(
                "Service", "orders", selector={"app": "orders"}, externalName="a.example"
            )
        },
        "a.example",
    ),
    "MCPServer orders": (
        {"c.yaml": resource("MCPServer", "orders", "kagent.dev/v1alpha1", stdio={"cmd": "sh"})},
        "'cmd': 'sh'",
    ),
    "Deployment orders": ({"infra/orders.yaml": workload("orders")}, "--read-only"),
    "ServiceAccount shop/orders may now do everything in namespace shop": (
        {"b.yaml": resource("RoleBinding", "admin") | ADMIN},
        "b.yaml",
    ),
    "ExternalSecret sync-openai": (
        {"infra/secret.yaml": external_secret("database/root")},
        "remoteRef",
    ),
    "chart/values.yaml": (
        {"chart/Chart.yaml": UMBRELLA, "chart/values.yaml": {"kagent": {"a": "b"}}},
        "a: b",
    ),
}
UNRELATED = {
    "infra/values.yaml": "# A comment.\n" + yaml.safe_dump(SURROUNDINGS["infra/values.yaml"]),
    "cluster/source.yaml": source(interval="1h"),
    "cluster/settings.yaml": data("ConfigMap", "settings", a="c"),
    "infra/web.yaml": workload("web", "--fast"),
    "infra/kustomization.yaml": {**INFRA, "patches": [patch("paused", True, "Deployment")]},
    "infra/other.yaml": yaml.safe_dump_all([release("nginx"), external_secret("web", "web")]),
}


def review(repo: Repository, target: str, edit: dict[str, Any]) -> dict[str, Any]:
    """Return the widening changes that an edit makes to the project and its agent, by name."""
    repo.write({"kagent-render.yaml": config(target=target), **SURROUNDINGS})
    repo.write({"base/agents.yaml": yaml.safe_dump_all(PROJECTS[target])})
    repo.commit()
    repo.write(edit)
    result = repo.run("diff")
    assert not result.errors
    assert "hunter2" not in result.out
    assert "aHVudGVy" not in result.out
    changes = (
        change for subject in (*result.json["roots"], *result.json["agents"]) for change in subject["changes"]
    )
    widening = {change["name"]: change for change in changes if change["effect"] == "widens"}
    return widening | {file["path"]: file for file in result.json["unreviewed"]}


@pytest.mark.parametrize("target", PROJECTS)
def test_change_to_a_dependency_widens_with_a_diff(repo: Repository, target: str) -> None:
    changes = review(
        repo, target, {path: content for edit, _ in CHANGES.values() for path, content in edit.items()}
    )
    assert {name for name in changes if not changes[name].get("ability")} == {*CHANGES, "chart/Chart.yaml"}
    for name, (_, line) in CHANGES.items():
        assert line in str(changes[name]), name


BINDING = resource("ClusterRoleBinding", "admin") | ADMIN
DEPLOYMENTS: dict[str, tuple[dict[str, Any], str, str]] = {
    "newly listed": (
        {"infra/kustomization.yaml": {"resources": [*INFRA["resources"], "orders.yaml"]}},
        "Deployment orders",
        "by cluster/infra.yaml (infra)",
    ),
    "from another source": (
        {"cluster/infra.yaml": flux("./infra", "infra", sourceRef={"kind": "GitRepository", "name": "fork"})},
        "Kustomization infra",
        "fork",
    ),
    "patched beside a remote base": (
        {
            "infra/kustomization.yaml": {
                "resources": [*INFRA["resources"], "https://example.com/a.yaml"],
                "patches": [patch("values", {"apiKey": "hunter2"}, "HelmRelease")],
            }
        },
        "infra/kustomization.yaml",
        "remote bases",
    ),
    "role for a group": (
        {"a.yaml": BINDING | {"subjects": [{"kind": "Group", "name": "system:serviceaccounts:shop"}]}},
        "ServiceAccount shop/orders may now do everything in all namespaces",
        "a.yaml",
    ),
    **{
        f"role for {name}": (
            {
                "a.yaml": BINDING
                | {"subjects": [{"kind": "ServiceAccount", "name": name, "namespace": "shop"}]}
            },
            f"ServiceAccount shop/{name} may now do everything in all namespaces",
            "a.yaml",
        )
        for name in ("clerk", "orders")
    },
}


@pytest.mark.parametrize("case", DEPLOYMENTS)
def test_change_to_what_is_deployed_widens(repo: Repository, case: str) -> None:
    edit, name, line = DEPLOYMENTS[case]
    assert line in str(review(repo, "kagent/v0", edit)[name])


@pytest.mark.parametrize("target", PROJECTS)
def test_prompts_and_unrelated_objects_pass(repo: Repository, target: str) -> None:
    agents = yaml.safe_dump_all(PROJECTS[target]).replace("Help.", "Assist.")
    assert review(repo, target, {**UNRELATED, "base/agents.yaml": agents}) == {}


@pytest.mark.parametrize("target", PROJECTS)
@pytest.mark.parametrize("place", ["base", ".kagent/external", "docs", "decoy"])
def test_new_reference_passes_only_if_its_object_is_deployed(
    repo: Repository, target: str, place: str
) -> None:
    model = next(manifest for manifest in PROJECTS[target] if manifest["kind"] == "ModelConfig") | {
        "metadata": {"name": "other"}
    }
    agents = re.sub(r"(modelConfig:(\s+name:)?) model", r"\1 other", yaml.safe_dump_all(PROJECTS[target]))
    edit = {"base/agents.yaml": agents, f"{place}/model.yaml": model}
    if place in ("base", "decoy"):
        edit[f"{place}/kustomization.yaml"] = {
            "resources": ["model.yaml", *["agents.yaml"] * (place == "base")]
        }
    assert list(review(repo, target, edit))[:1] == ([] if place == "base" else ["ModelConfig other"])


def test_new_variable_from_a_record_widens(repo: Repository) -> None:
    base = {"a.yaml": flux(postBuild={"substituteFrom": SETTINGS})}
    base[".kagent/external/a.yaml"] = data("ConfigMap", "settings", secret="openai")
    assert repo.review(base, {"base/agents.yaml": AGENTS.replace("openai", "${secret}")}) == [
        "Kustomization agents",
    ]


SERVICE = resource("Service", "web")
DISGUISED = {**PROJECTS["kagent/v0"][1], "apiVersion": "${version:=v1}", "kind": "${kind:=Service}"}
WEB = {"web/a.yaml": SERVICE, "web.yaml": flux("./web", "web", postBuild={"substituteFrom": SETTINGS})}
GENERATOR = {
    "secretGenerator": [{"name": "openai", "envs": ["key.env"], "options": {"disableNameSuffixHash": True}}]
}
CHART = {"helmCharts": [{"name": "web"}], "namespace": "shop"}
ATTACKS: dict[str, tuple[dict[str, Any], dict[str, Any]]] = {
    "variable in a key": (
        WEB,
        {"web/a.yaml": SERVICE | {"kind${a:=}": "Agent", "apiVersion${a:=}": "kagent.dev/v1alpha2"}},
    ),
    "variable as a kind": (
        {**WEB, "web/a.yaml": DISGUISED},
        {"settings.yaml": data("ConfigMap", "settings", version="kagent.dev/v1alpha2", kind="Agent")},
    ),
    "patch of a kind": (WEB, {"web.yaml": flux("./web", "web", patches=[RETYPE])}),
    "agent in values": (
        {},
        {"a.yaml": release("nginx", values={"extraObjects": [PROJECTS["kagent/v0"][1]]})},
    ),
    "generated Secret": ({"web/kustomization.yaml": GENERATOR, "web/key.env": "a=b"}, {"web/key.env": "a=c"}),
    "copy in an unbuilt kustomization": (
        {
            "base/kustomization.yaml": {"resources": ["agents.yaml", "../web"]},
            "web/kustomization.yaml": CHART,
        },
        {
            "web/kustomization.yaml": {**CHART, "resources": ["a.yaml"]},
            "web/a.yaml": yaml.safe_dump(PROJECTS["kagent/v1"][1]).replace("openai", "admin"),
        },
    ),
}


@pytest.mark.parametrize("attack", ATTACKS)
def test_indirect_change_widens(repo: Repository, attack: str) -> None:
    repo.write({"settings.yaml": data("ConfigMap", "settings", a=""), **ATTACKS[attack][0]})
    repo.commit()
    repo.write(ATTACKS[attack][1])
    assert repo.run("diff").json["widens"]
