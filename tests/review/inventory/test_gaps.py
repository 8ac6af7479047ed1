"""Test which edits of unreviewed content are risky, which sources are built, and what their diffs show."""

from __future__ import annotations

from typing import Any

import pytest
from kagent_review.inventory import charts
from kagent_review.inventory.blobs import ParsedBlob
from kagent_review.inventory.kinds.base import describes_agents

from kagent_render.manifests.config import OciConfig
from kagent_render.manifests.packages.oci_errors import OciError
from kagent_render.sources.builds import programs
from kagent_render.sources.builds.releases import RemoteChart
from tests.review.inventory.charts import application, resource, with_flux
from tests.review.inventory.covered import CLERK, PROMPT, RELEASE_TF, client, edit
from tests.review.inventory.repository import Repository, flux
from tests.v0_manifests import MODEL, agent, tool

pytestmark = pytest.mark.oracle

OPERATOR = "fluxcd.controlplane.io/v1"
ROLE_TF = """\
resource "aws_iam_role" "a" { subject = "system:serviceaccount:shop:clerk" }
resource "aws_iam_role_policy" "b" {
  role = aws_iam_role.a.name
  policy = "before"
}
"""
RESOURCE_SET = resource(OPERATOR, "ResourceSet", "a", resourcesTemplate=agent(), inputsFrom=[{"name": "a"}])
FIXTURE = {
    "tests/a.yaml": flux("./"),
    "part/kustomization.yaml": {
        "kind": "Component",
        "apiVersion": "kustomize.config.k8s.io/v1alpha1",
        "namePrefix": "a",
    },
}
BROKEN = {"resources": ["a.yaml"], "patches": [{"path": "missing.yaml"}]}


def provider(name: str) -> dict[str, Any]:
    return {
        "a.yaml": RESOURCE_SET,
        "b.yaml": resource(OPERATOR, "ResourceSetInputProvider", name, a="before"),
    }


def secret_value(target: str) -> dict[str, Any]:
    values = [{"kind": "Secret", "name": "a", "targetPath": target}]
    secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: a}\nstringData: {a: 'ENC[before]'}"
    return {**with_flux("oci://x", "1.0.0", {}, "kagent", valuesFrom=values), "secret.yaml": secret}


RISKY: dict[str, dict[str, Any]] = {
    "placeholder in Terraform": {
        "a.tf": RELEASE_TF + 'locals { a = "{{ cookiecutter.a }}" }',
        "prod.tfvars": 'release = "before"',
    },
    "placeholder in values": {"backstage/kagent-values.yaml": "a: before\nb: '${{ values.b }}'"},
    "scaffold": {"a.yaml.j2": CLERK.replace("clerk", "${{ values.name }}")},
    "tfvars": {"a.tf": RELEASE_TF, "env/prod.tfvars": 'release = "before"'},
    "argument of a module": {
        "m/a.tf": RELEASE_TF,
        "a.tf": 'module "a" {\nsource = "./m"\nrelease = "before"\n}',
    },
    "policy of an agent's cloud role": {**client(), "a.tf": ROLE_TF},
    "variable of a script": {"a.sh": 'A=before\nB="$A"\nhelm install kagent x --set a=${B}'},
    "values that a script writes": {
        "a.sh": "cat >v.yaml <<EOF\na: before\nEOF\nhelm install kagent x -f v.yaml"
    },
    "agent in a script": {"a.sh": f"kubectl apply -f - <<EOF\n{CLERK}\nEOF\n"},
    "binding in a script": {
        **client(),
        "a.sh": "kubectl create rolebinding a --role=before --serviceaccount=shop:clerk",
    },
    "copy of staging's values": {"dev/kagent.yaml": "a: after", "prod/kagent.yaml": "a: before"},
    "other release in a Helmfile": {
        "helmfile.yaml": {"releases": [{"chart": "x/kagent"}, {"chart": "x/before"}]}
    },
    "input provider that a selector may match": {
        **provider("b"),
        "a.yaml": resource(
            OPERATOR,
            "ResourceSet",
            "a",
            resourcesTemplate=agent(),
            inputsFrom=[{"selector": {"matchLabels": {"a": "b"}}}],
        ),
    },
    "input provider": provider("a"),
    "remote chart of agents": with_flux("oci://x", "1.0.0", {"toolNames": ["before"]}, "helper"),
    "kagent-enterprise": with_flux("oci://x", "1.0.0", {"a": "before"}, "kagent-enterprise"),
    "setting in a Secret": secret_value("rbac.readOnly"),
    "agent in a broken build": {"a.yaml": CLERK, "kustomization.yaml": BROKEN},
    "tool beside a fixture": {**FIXTURE, "a.yaml": CLERK},
}
HARMLESS: dict[str, dict[str, Any]] = {
    "comment": {"a.tf": '# kagent\nresource "pool" "a" { size = "before" }'},
    "other block": {"a.tf": RELEASE_TF + 'resource "cluster" "kagent" { size = "before" }'},
    "other cloud role": {**client(), "a.tf": ROLE_TF.replace("clerk", "web")},
    "message of a script": {"a.sh": 'echo "run helm install kagent before"'},
    "values that mention kagent": {"metrics/values.yaml": "scrape: [kagent, before]"},
    "other input provider": provider("b"),
    "monitoring agent": with_flux("oci://x", "1.0.0", {"a": "before"}, "log-agent", targetNamespace="logs"),
    "rotated key": secret_value("openAI.apiKey"),
    "prompt beside a fixture": {**FIXTURE, "a.yaml": PROMPT},
}


@pytest.mark.parametrize("case", [*RISKY, *HARMLESS])
def test_only_related_edits_are_risky(bare: Repository, case: str) -> None:
    assert edit(bare, {**RISKY, **HARMLESS}[case]).json["risky"] == (case in RISKY)


@pytest.mark.parametrize(
    ("base", "head", "is_risky"),
    [
        (
            {"a.tf": 'resource "helm_release" "a" {\nchart = "kagent"\nname = "a"\n}'},
            {"a.tf": None, "b.tf": 'resource "helm_release" "a" {\n  name="a" // AI\n\n  chart="kagent"\n}'},
            False,
        ),
        (
            {"a.sh": "helm install kagent x -f a.yaml", "a.yaml": "a: 1\nb: 2"},
            {"a.sh": "helm install kagent x \\\n -f b/c.yaml", "a.yaml": None, "b/c.yaml": "{b: 2, a: 1}"},
            False,
        ),
        (
            {"a.yaml": application({"repoURL": "x.io/helm", "chart": "kagent"})},
            {"a.yaml": application({"repoURL": "x.io", "chart": "helm/kagent"})},
            False,
        ),
        (
            {"a.yaml": CLERK, "kustomization.yaml": {"resources": ["a.yaml"]}},
            {"kustomization.yaml": BROKEN},
            True,
        ),
    ],
    ids=["reformatted", "moved values", "address of a chart", "broken build"],
)
def test_rewrite_is_judged_by_its_meaning(
    bare: Repository, base: dict[str, Any], head: dict[str, Any], is_risky: bool
) -> None:
    bare.write(base)
    bare.commit()
    bare.write(head)
    assert [finding["rule"] for finding in bare.run("diff").json["risks"]] == (
        ["unreviewed"] if is_risky else []
    )


BINDING = """\
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: debug}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: "NAME", namespace: shop}]
"""
CHART = {"c/Chart.yaml": {"apiVersion": "v2", "name": "c", "version": "1.0.0"}}


@pytest.mark.parametrize(
    "files",
    [
        {
            **CHART,
            "c/templates/a.yaml": BINDING.replace("NAME", "{{ print `or` `ders` }}"),
            "a.yaml": application({"path": "c"}, name="a", namespace="b"),
        },
        {
            "a.yaml": flux("./b", "a"),
            "b/b.yaml": flux("./c", "b"),
            "c/c.yaml": flux("./d", "c", postBuild={"substitute": {"A": "ders"}}),
            "d/d.yaml": BINDING.replace("NAME", "or${A}"),
        },
    ],
    ids=["chart", "nested Kustomization"],
)
def test_binding_that_only_a_build_reveals_is_shown(bare: Repository, files: dict[str, Any]) -> None:
    server = resource(
        "kagent.dev/v1alpha1",
        "MCPServer",
        "orders",
        "shop",
        deployment={"image": "ghcr.io/kagent-dev/kagent/tools:0.2.1"},
    )
    clerk = agent(tools=[tool(kind="MCPServer", toolNames=["k8s_get_resources"])]) + MODEL
    bare.write({"clerk.yaml": clerk, "server.yaml": server, **files})
    assert "cluster-admin" in bare.run("show").out


def test_unrelated_releases_and_nested_builds_are_not_built(
    bare: Repository, monkeypatch: pytest.MonkeyPatch
) -> None:
    built, start = [], programs._run

    def record(command: Any, *rest: Any) -> Any:
        built.append(command[2])
        return start(command, *rest)

    monkeypatch.setattr(programs, "_run", record)
    chart = {"spec": {"chart": "./c", "sourceRef": {"kind": "GitRepository", "name": "flux-system"}}}
    files = {
        **CHART,
        "a.yaml": flux("./agents", namePrefix="a"),
        "agents/web.yaml": resource("helm.toolkit.fluxcd.io/v2", "HelmRelease", "web", "web", chart=chart),
        "agents/site.yaml": flux("./site", "site", targetNamespace="site"),
        "site/db.yaml": flux("./db", "db"),
        "db/a.yaml": resource("example.com/v1", "Database", "a", "db"),
    }
    edit(bare, {**client(), **files, "notes.txt": "before"})
    assert built == ["repository/agents"]


def test_deeply_nested_chart_index_is_one_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(charts, "_get", lambda _: b"entries: " + b"[" * 100 + b"]" * 100)
    with pytest.raises(OciError, match="too large"):
        charts.download_chart(RemoteChart("https://example.com", "a"), OciConfig(), anonymous=True)


@pytest.mark.parametrize(
    "files",
    [
        {
            "a.sh": "TOKEN=hunter2\nkubectl create secret generic a \\\n --from-literal=a=$TOKEN\n"
            "helm install kagent before"
        },
        {
            "a.tf": 'locals { token = "hunter2" }\nresource "kubernetes_secret" "a" { a = local.token }\n'
            'resource "helm_release" "kagent" { version = "before" }'
        },
        {"a.yaml.j2": f"kind: Secret\ndata: {{a: hunter2-before}}\n---\n{CLERK}"},
        {
            "a.yaml": resource(
                "kubeagents.x-k8s.io/v1alpha1",
                "AgentPlugin",
                "a",
                "a",
                agentRef="a",
                image="before",
                config="token: hunter2-before",
                env=[{"name": "A_KEY", "value": "hunter2"}],
            ),
            "b.yaml": resource("kubeagents.x-k8s.io/v1alpha1", "PlatformAgent", "a", "a"),
        },
    ],
)
def test_edit_beside_a_secret_is_shown(bare: Repository, files: dict[str, Any]) -> None:
    shown = edit(bare, files).out.replace('"after":', "")
    assert ("hunter2" in shown, "after" in shown) == (False, True)


def test_label_that_makes_a_selector_match_a_provider_is_risky(bare: Repository) -> None:
    selector = {"selector": {"matchLabels": {"stage": "after"}}}
    inputs = resource(OPERATOR, "ResourceSetInputProvider", "b", defaultValues={"role": "admin"})
    inputs["metadata"]["labels"] = {"stage": "before"}
    resource_set = resource(OPERATOR, "ResourceSet", "a", resourcesTemplate=agent(), inputsFrom=[selector])

    assert edit(bare, {"a.yaml": resource_set, "b.yaml": inputs}).json["risky"]


def test_backslash_at_the_end_of_a_value_does_not_hide_the_next_one() -> None:
    blob = ParsedBlob(["a\\", "kagent", "b\\", "tools"])

    assert blob.mentions_kagent
    assert "tools" in blob.names


@pytest.mark.parametrize("values", [b"a: 1\n---\n'toolNames': [a]", {"helper": "{'toolNames': ['a']}"}])
def test_quoted_key_in_unparsed_values_describes_an_agent(values: object) -> None:
    assert describes_agents(values)


def test_agent_is_found_in_values_with_several_documents() -> None:
    assert describes_agents(b"replicas: 1\n---\nhelper: {toolNames: [get]}\n")
    assert not describes_agents(b"replicas: 1\n---\nhelper: {color: red}\n")


def test_edit_is_listed_even_if_another_file_already_has_that_content(bare: Repository) -> None:
    files = {"dev/values.yaml": "scrape: [kagent, after]", "prod/values.yaml": "scrape: [kagent, before]"}
    assert [entry["path"] for entry in edit(bare, files).json["unreviewed"]] == ["prod/values.yaml"]
