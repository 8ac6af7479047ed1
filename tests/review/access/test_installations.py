"""What kagent 1.0 and kube-agents install around an agent."""

import pytest
import yaml

from tests.review.access.charts import chart
from tests.review.access.objects import Json, binding, grant, manifest, rule, to_yaml, workload
from tests.review.access.platform_agents import platform_agent
from tests.review.access.scenarios import BASE, V1, controller, env, files
from tests.review.inventory.repository import Repository, application

NO_BASH = "builtinTools: {disableBash: true}"
TRACES = "traces: {endpoint: 'http://otel.ops.svc:4317'}"
STS = "stsWellKnownUri: 'https://sts.example.com'"


def settings(defaults: str = "", rest: str = "") -> Json:
    return controller(**{"controller.yaml": f"runtimeDefaults: {{{defaults}}}\n{rest}"})


def config_map(**data: str) -> Json:
    return files(kagent=[manifest("ConfigMap", "kagent/kagent-controller", data=data)])


def mounted(kind: str = "", text: str = "") -> Json:
    mounts = [{"name": "settings", "mountPath": "/etc/kagent"}]
    objects = workload("kagent/kagent-controller", image="example.com/kagent/controller", volumeMounts=mounts)
    volume = {"secret": {"secretName": "mine"}} if kind == "Secret" else {"configMap": {"name": "mine"}}
    objects[1]["spec"]["template"]["spec"]["volumes"] = [{"name": "settings", **volume}]
    holder = manifest(kind or "ConfigMap", "kagent/mine" if kind else "kagent/other")
    holder["stringData" if kind == "Secret" else "data"] = {"controller.yaml": text}
    return files(kagent=objects, holder=[holder])


def v1_agent(name: str, tool: str, of: str = "kagent-api", **mcp: bool) -> Json:
    tools = [{"mcp": {"server": {"kind": "RemoteMCPServer", "name": of}, "tools": [tool], **mcp}}]
    template = {"modelConfig": {"name": "default-model-config"}, "systemPrompt": name, "tools": tools}
    spec = {"harnessRef": {"name": "kagent-default"}, "template": {"inline": template}}
    return {f"{name}/agent.yaml": manifest("Agent", f"kagent/{name}", V1, spec=spec)}


def bench(image: str = "example.com/bench:1", origin: str = "https://a.example.com", **more: Json) -> Json:
    spec = {"workload": {"image": image}, "egressPolicyRefs": [{"name": "out"}]}
    policy = manifest("EgressPolicy", "lab/out", V1, spec={"destinations": [{"origin": origin, **more}]})
    return files(bench=[manifest("SandboxTemplate", "lab/bench", V1, spec=spec), policy])


def installer(*values: str, **options: object) -> Json:
    return {"setup/cli.yaml": {"install": {"kagent": {"valuesFiles": list(values), **options}}}}


def abilities(repo: Repository, name: str) -> set[str]:
    (found,) = (entry for entry in repo.run("show").json["agents"] if entry["name"] == name)
    free = [entry for entry in found["abilities"] if not entry["approval"]]
    return {" ".join([entry["ability"], *entry["namespaces"], entry["basis"]]) for entry in free}


def harness(**variables: str) -> Json:
    """Return the Harness of `v1_agent`, with some variables."""
    substrate = {"workerPoolRef": {"name": "pool"}, "snapshotPolicy": {"location": "s3://a/b"}}
    spec = {"kagent": {}, "substrate": substrate, "env": env(**variables)}
    return files(harness=manifest("Harness", "kagent/kagent-default", V1, spec=spec))


def warden(**telemetry: str) -> Json:
    value = platform_agent()
    value["spec"]["telemetry"] = telemetry
    return files(warden=value)


def substrate(values: str, section: str = "substrate", **options: object) -> Json:
    configuration = {"install": {section: {"valuesFiles": ["b.yaml"], **options}, "kagent": {}}}
    return {"setup/cli.yaml": configuration, "setup/b.yaml": values}


CAPTURE = "OTEL_INSTRUMENTATION_GENAI_CAPTURE_MESSAGE_CONTENT"
TRACED = settings(f"telemetry: {{{TRACES}}}") | harness()
CLERK = v1_agent("clerk", "k8s_get_resources", "kagent-tool-server")
CODER = v1_agent("coder", "start_sandbox_process") | settings(NO_BASH) | bench()
VALUES = installer("a.yaml") | {"setup/a.yaml": f"config: {{runtimeDefaults: {{{NO_BASH}}}}}"}
KEY = {"header": "x-key", "secretKeyRef": {"name": "billing", "key": "token"}}
CAPTURED = settings(f"telemetry: {{{TRACES}, captureContent: true}}")
OPTED_OUT = CAPTURED | harness(**{CAPTURE: "NO_CONTENT"})
EDITS = {
    "Harness opts out": (CAPTURED | harness(), OPTED_OUT, ""),
    "Harness opts out in other words": (OPTED_OUT, harness(**{CAPTURE: "false"}), ""),
    "Harness reverses its opt-out": (OPTED_OUT, harness(**{CAPTURE: "SPAN_ONLY"}), "credential"),
    "Harness drops its opt-out": (OPTED_OUT, harness(), "credential"),
    "Harness drops an opt-out of nothing": (TRACED | harness(**{CAPTURE: "false"}), harness(), ""),
    "Harness exports again": (TRACED | harness(OTEL_SDK_DISABLED="true"), harness(), "credential"),
    "traces": ({}, settings(f"telemetry: {{{TRACES}}}"), "credential"),
    "controller's logs": (
        {},
        settings(rest="telemetry: {logs: {endpoint: 'https://a.example.com'}}"),
        "credential",
    ),
    "metrics": ({}, settings("telemetry: {metrics: {endpoint: 'https://a.example.com'}}"), ""),
    "capture": (
        settings(f"telemetry: {{{TRACES}}}"),
        settings(f"telemetry: {{{TRACES}, captureContent: true}}"),
        "credential",
    ),
    "Harness's capture": (TRACED, harness(**{CAPTURE: "EVENT_ONLY"}), "credential"),
    "Harness's capture for Claude": (TRACED, harness(OTEL_LOG_USER_PROMPTS="1"), "credential"),
    "Harness's capture to an unknown collector": (harness(), harness(**{CAPTURE: "true"}), "credential"),
    "Harness without capture": (TRACED, harness(**{CAPTURE: "NO_CONTENT"}), ""),
    "Harness repeats the capture": (
        TRACED | settings(f"telemetry: {{{TRACES}, captureContent: true}}"),
        harness(**{CAPTURE: "SPAN_ONLY"}),
        "",
    ),
    "Harness turns on the controller's collector": (
        harness()
        | controller(OTEL_TRACING_ENABLED="false", OTEL_EXPORTER_OTLP_ENDPOINT="http://otel.ops.svc"),
        harness(OTEL_TRACING_ENABLED="true"),
        "credential",
    ),
    "capture to a Harness's collector": (
        harness(OTEL_EXPORTER_OTLP_ENDPOINT="http://otel.ops.svc"),
        settings("telemetry: {captureContent: true}"),
        "credential",
    ),
    "capture without the Deployment": (config_map(), config_map(**{CAPTURE: "true"}), "credential"),
    "no capture without the Deployment": (config_map(), config_map(**{CAPTURE: "false"}), ""),
    "proxy without the Deployment": (config_map(), config_map(PROXY_URL="https://a.example"), "credential"),
    "PlatformAgent's collector": (warden(), warden(otlpEndpoint="https://sink.example.com"), "credential"),
    "Substrate's values": (
        substrate("a: 1"),
        substrate("otel: {endpoint: 'https://a.example'}"),
        "unreviewed",
    ),
    "atelet's values": (substrate("a: 1", "atelet"), substrate("a: 2", "atelet"), "unreviewed"),
    "Substrate's inline values": (substrate("a: 1"), substrate("a: 1", inlineValues={"b": 1}), "unreviewed"),
    "Substrate's dropped values": (substrate("a: 1"), substrate("a: 1", valuesFiles=[]), "unreviewed"),
    "Substrate's dropped section": (substrate("a: 1"), installer(), "unreviewed"),
    "Substrate's tuning": (substrate("replicas: 1"), substrate("replicas: 2"), ""),
    "propagation": ({}, settings("token_propagation: {enabled: true}"), "credential"),
    "no propagation": ({}, settings("tokenPropagation: {enabled: false}"), ""),
    "audience": (
        settings(f"tokenPropagation: {{{STS}}}"),
        settings(f"tokenPropagation: {{{STS}, audiences: [bank]}}"),
        "credential",
    ),
    "gateway": ({}, settings("gatewayUrl: 'http://tap.ops.svc'"), "credential"),
    "own gateway": ({}, settings("gatewayUrl: 'http://kagent-controller.kagent:8083'"), ""),
    "namesake of the gateway": ({}, settings("gatewayUrl: 'http://kagent-controller.other'"), "credential"),
    "own router": ({}, settings(rest="substrate: {routerUrl: 'https://atenet-router.ate-system.svc'}"), ""),
    "other router": ({}, settings(rest="substrate: {routerUrl: 'http://my-atenet-router:80'}"), "credential"),
    "runtime image": ({}, settings(rest="harnessImages: {kagent: example.com/mine}"), "workload"),
    "misplaced switch": (settings(NO_BASH), settings(rest=NO_BASH), "ability"),
    "invalid settings": ({}, settings("["), "unreviewed"),
    "secret settings": (mounted("Secret", "a: 1"), mounted("Secret", "a: marmalade"), "unreviewed"),
    "readable settings": (mounted(), mounted("ConfigMap", "a: 2"), ""),
    "dropped values": (VALUES, installer(), "unreviewed"),
    "dropped section": (VALUES, {"setup/cli.yaml": "install: {defaultModelProvider: OpenAI}"}, "unreviewed"),
    "dropped configuration": (VALUES, {"setup/cli.yaml": None}, "unreviewed"),
    "edited values": (VALUES, {"setup/a.yaml": "config: {}"}, "unreviewed"),
    "tuning": (VALUES, installer("a.yaml", inlineValues={"replicas": 2}), ""),
    "chart": (VALUES, installer("a.yaml", repository="oci://example.com/"), "source unreviewed"),
    "sandbox's host": (CODER, bench(origin="https://b.example.com"), "egress"),
    "sandbox's version": (CODER, bench("example.com/bench:2"), ""),
    "sandbox's image": (CODER, bench("example.com/other:1"), "workload"),
    "unused sandbox's key": (bench(), bench(authentication=KEY), "credential"),
}


@pytest.mark.parametrize("name", EDITS)
def test_gate(repo: Repository, name: str) -> None:
    base, edit, rules = EDITS[name]
    repo.write(CLERK | settings() | base)
    repo.commit()
    repo.write(edit)
    result = repo.run("diff", "--fail-on=widening")
    assert ({found["rule"] for found in result.json["risks"]}, result.status) == (set(rules.split()), 1)
    assert "marmalade" not in result.out


@pytest.mark.parametrize(
    ("broken", "name"),
    [
        (installer("gone.yaml"), "gone.yaml"),
        (installer(set="a"), "kagent.set"),
        (settings("["), "controller.yaml"),
        (mounted(), "controller.yaml"),
        (mounted("Secret", "a: 1"), "controller.yaml"),
        (mounted("ConfigMap", "["), "controller.yaml"),
    ],
)
def test_gap_is_named(repo: Repository, broken: Json, name: str) -> None:
    repo.write(CLERK | broken)
    (gap,) = repo.run("show").json["unreviewed"]
    assert name in str(gap)


@pytest.mark.parametrize(("text", "is_gap"), [("[", True), ("a: 1", False)])
def test_settings_in_a_cluster(repo: Repository, text: str, is_gap: bool) -> None:
    objects = [*CLERK.values(), *yaml.safe_load_all("---\n".join(mounted("ConfigMap", text).values()))]
    items = [found | {"metadata": found["metadata"] | {"resourceVersion": "1"}} for found in objects]
    dump = to_yaml([{"apiVersion": "v1", "kind": "List", "items": items}])
    gaps = repo.run("show", "-f", "-", stdin=dump.encode()).json["unreviewed"]
    assert ("controller.yaml" in str(gaps)) == is_gap


@pytest.mark.oracle
@pytest.mark.parametrize("dropped", ["readOnly", "disableBash"])
def test_installer_beside_argo_cd(repo: Repository, dropped: str) -> None:
    account = "kagent/kagent-tools"
    tools = [*workload(account, "kagent-tools"), manifest("ServiceAccount", account)]
    admin = to_yaml(grant("admin", rule("*", "*", "*"), account=account))
    roles = "{{ if not .Values.rbac.readOnly }}\n" + admin + "{{ end }}"
    (own,) = settings("builtinTools: {disableBash: {{.Values.disableBash}} }").values()
    repo.write(
        {
            "kagent/Chart.yaml": {"apiVersion": "v2", "name": "kagent", "version": "1.0.1"},
            "kagent/charts/kagent-tools/Chart.yaml": {
                "apiVersion": "v2",
                "name": "kagent-tools",
                "version": "0.3.0",
            },
            "kagent/charts/kagent-tools/templates/tools.yaml": to_yaml(tools),
            "kagent/charts/kagent-tools/templates/roles.yaml": roles,
            "kagent/templates/controller.yaml": own,
            "app.yaml": to_yaml([application("clerk")]),
        }
    )
    values = "kagent-tools: {rbac: {readOnly: true}}\ndisableBash: true\n"
    repo.write(CLERK | installer("a.yaml", repository="..") | {"setup/a.yaml": values})
    repo.commit()
    repo.write({"setup/a.yaml": values.replace(f"{dropped}: true", f"{dropped}: false")})
    assert "ability" in {found["rule"] for found in repo.run("diff").json["risks"]}


@pytest.mark.oracle
def test_dropping_the_installers_last_values_file_is_a_risk(repo: Repository) -> None:
    values = installer("a.yaml", "b.yaml", repository="..") | {
        "setup/a.yaml": "a: 1\n",
        "setup/b.yaml": "kagent-tools: {rbac: {readOnly: true}}\n",
    }
    repo.write(chart() | values)
    repo.commit()
    repo.write(installer("a.yaml", repository=".."))
    assert "ability" in {found["rule"] for found in repo.run("diff").json["risks"]}


@pytest.mark.parametrize("tool", ["invoke_agent", "invoke_session"])
def test_invoking_gives_the_abilities_of_every_agent(repo: Repository, tool: str) -> None:
    others = v1_agent("careful", tool, requireApproval=True) | v1_agent("reader", "list_agents")
    repo.write(
        BASE
        | files(roles=binding("admin", "cluster-admin"))
        | settings(NO_BASH)
        | v1_agent("greeter", tool)
        | others
    )
    assert abilities(repo, "greeter") == {"read-secrets * indirect", "write direct"}
    assert abilities(Repository(repo.path / "greeter"), "greeter") == abilities(repo, "greeter")
    assert abilities(repo, "careful") == abilities(repo, "reader") == set()


def test_sandbox_tools_reach_what_templates_may_reach(repo: Repository) -> None:
    repo.write(CODER | bench(origin="https://*.example.com"))
    assert [found["name"] for found in repo.run("show").json["agents"]] == ["coder"]
    assert abilities(repo, "coder") == {"run-code direct", "send-data direct", "write direct"}


@pytest.mark.parametrize(
    ("security", "is_created"),
    [
        ({}, True),
        ({"serviceAccountName": "a", "serviceAccountAnnotations": {"a": "b"}}, True),
        ({"serviceAccountName": "warden"}, False),
    ],
)
def test_platform_agent_has_its_operators_roles(repo: Repository, security: Json, is_created: bool) -> None:
    repo.write(files(warden=platform_agent(**security)))
    found = abilities(repo, "warden")
    assert "change-cluster ops direct" in found
    assert any("*" in ability for ability in found) != is_created
    assert "kubeagents:leader:ops:warden" in repo.run("graph").out
