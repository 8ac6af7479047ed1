"""`show` reassures only with evidence, and says what to do when it has none."""

import textwrap

import pytest

from tests.access.objects import ADMIN, Json, agent, manifest, uses, workload
from tests.access.scenarios import (
    BASE,
    GATEWAY,
    argo_application,
    custom,
    files,
    in_dev,
    ingress,
    pod,
    route,
    tools,
)
from tests.access.test_views import ingress as named_ingress
from tests.access.test_views import output
from tests.harden.charts import chart, flux
from tests.inputs.repository import Repository
from tests.running import run
from tests.support import find_program

LOGIN: Json = {"basicAuth": {"users": {"name": "staff"}}}
OFFICE = {"from": [{"source": {"ipBlocks": ["192.0.2.0/24"]}}]}
DEPLOYED = in_dev(BASE | files(roles=ADMIN)) | files(team=argo_application("team", "envs/dev"))
FIXTURE = files(tests__dummy=agent(uses("k8s_get_resources k8s_scale"), name="dummy"))
INSTALL = (
    "helm install kagent oci://ghcr.io/kagent-dev/kagent/helm/kagent --version 0.10.1 -n ai -f prod.yaml\n"
)


def routed(*gateways: str, other_rule: Json | None = None, **rule: object) -> Json:
    parents = [{"name": name, "sectionName": "https"} for name in gateways]
    rules = [
        {"backendRefs": [{"name": "tools"}], **rule},
        {"backendRefs": [{"name": "blog"}], **(other_rule or {})},
    ]
    result = custom("HTTPRoute", "ops/web", GATEWAY, parentRefs=parents, hostnames=["a.example"], rules=rules)
    for name in gateways:
        result |= custom("Gateway", f"ops/{name}", GATEWAY, gatewayClassName="internal")
    return result


def attached(kind: str, spec: Json, target: Json | None = None, version: str = "example.com/v1") -> Json:
    target = {"kind": "Gateway", "name": "a"} | (target or {})
    return routed("a") | custom(kind, f"ops/for-{target['name']}", version, targetRefs=[target], **spec)


def istio(*rules: Json, action: str = "ALLOW") -> Json:
    return attached("AuthorizationPolicy", {"action": action, "rules": rules}, version="security.istio.io/v1")


def for_host(host: str) -> Json:
    return {"to": [{"operation": {"hosts": [host]}}]}


FILTER: Json = {"filters": [{"extensionRef": {"kind": "Middleware", "name": "auth"}}]}
MIDDLEWARE = custom(
    "Middleware", "ops/auth", "traefik.io/v1alpha1", forwardAuth={"address": "https://sso.example"}
)
CHECKS = {
    "listener and class": (routed("a"), ""),
    "login on the Gateway": (attached("SecurityPolicy", LOGIN), "a login"),
    "login on another listener": (attached("SecurityPolicy", LOGIN, {"sectionName": "admin"}), ""),
    "login on one of two Gateways": (attached("SecurityPolicy", LOGIN) | routed("a", "b"), ""),
    "login replaced by the route's policy": (
        attached("SecurityPolicy", LOGIN)
        | attached("SecurityPolicy", {"cors": {}}, {"kind": "HTTPRoute", "name": "web"}),
        "",
    ),
    "policy of another product": (
        attached("SecurityPolicy", LOGIN, version="gateway.envoyproxy.io/v1alpha1")
        | custom("Gateway", "ops/a", GATEWAY, gatewayClassName="istio"),
        "",
    ),
    "login or any address": (
        ingress(auth_url="https://sso.example", satisfy="any", whitelist_source_range="0.0.0.0/0"),
        "",
    ),
    "optional token": (attached("SecurityPolicy", {"jwt": {"optional": True}}), ""),
    "credential for the backend": (attached("AgentgatewayPolicy", {"backend": {"auth": {"key": "a"}}}), ""),
    "client certificates": (
        attached("ClientTrafficPolicy", {"tls": {"clientValidation": {"a": 1}}}),
        "mutual TLS",
    ),
    "filter": (routed("a", **FILTER) | MIDDLEWARE, "a login"),
    "filter that is only named auth": (routed("a", **FILTER), ""),
    "filter of another rule": (routed("a", other_rule=FILTER) | MIDDLEWARE, ""),
    "addresses beside an open host": (
        istio(OFFICE | for_host("a.example"), for_host("b.example")),
        "an address list",
    ),
    "addresses for another host": (istio(OFFICE | for_host("b.example"), for_host("a.example")), ""),
    "one blocked network": (istio(OFFICE, action="DENY"), ""),
    "external authorizer": (istio(for_host("a.example"), action="CUSTOM"), "a login"),
    "annotation": (ingress(auth_url="https://sso.example"), "a login"),
    "sign-in page alone": (ingress(auth_signin="https://sso.example"), ""),
    "addresses": (ingress(whitelist_source_range="10.0.0.0/8"), "an address list"),
    "all addresses": (ingress(whitelist_source_range="0.0.0.0/0"), ""),
}


@pytest.mark.parametrize("name", CHECKS)
def test_entrance_names_its_check(repo: Repository, name: str) -> None:
    contents, check = CHECKS[name]
    repo.write(BASE | contents)
    weakest = repo.run("show").json["installations"][0]["entrances"][0]
    assert "".join(weakest["guards"]).partition(" (")[0] == check
    assert (check or "no check found") in repo.run("graph").out


def test_entrances_that_are_cut_off_are_counted(repo: Repository) -> None:
    repo.write(
        BASE
        | FIXTURE
        | CHECKS["annotation"][0]
        | files(open=[named_ingress(f"z{n}.example") for n in range(6)])
    )
    assert "3 more with -v, 2 with no check found" in output(repo, "show")


@pytest.mark.parametrize(
    "url", ["kagent-controller.kagent:8083/api/a2a/ops/medic/", "medic.ops:8080", "kagent-controller.kagent"]
)
def test_bot_is_an_entrance(repo: Repository, url: str) -> None:
    repo.write(
        BASE
        | files(bot=workload("chat/relay", image="example.com/relay", args=[f"http://{url}"]))
        | route("chat/relay")
    )
    ways = [entrance["way"] for entrance in repo.run("show").json["installations"][0]["entrances"]]
    assert [way.endswith("Deployment relay") for way in ways] == [True, True]


def test_agent_without_a_deployer_is_apart(repo: Repository) -> None:
    repo.write(DEPLOYED | FIXTURE | {"examples/copy.yaml": BASE["agent.yaml"]})
    table, _, rest = output(repo, "show").partition("No deployer found")
    assert (table.count("ops/medic"), "dummy" in table, "dummy" in rest, "medic" in rest) == (
        1,
        False,
        True,
        False,
    )
    assert repo.run("harden", "approvals", "--dry-run").json["patch"] == ""
    assert "tests/dummy.yaml" in repo.run("harden", "approvals", "--dry-run", "--agent=dummy").json["patch"]
    repo.commit()
    repo.write(files(more=argo_application("more", "tests")))
    assert repo.run("diff").json["findings"][0]["agents"] == ["ops/dummy"]


@pytest.mark.parametrize(
    "contents",
    [
        BASE | files(web=argo_application("web", "web"), web__notes=manifest("ConfigMap", "web/notes")),
        DEPLOYED
        | custom(
            "ApplicationSet",
            "argocd/a",
            "argoproj.io/v1alpha1",
            generators=[{"git": {"directories": [{"path": "te*"}]}}],
        ),
    ],
    ids=["no deployer of agents", "ApplicationSet"],
)
def test_agent_counts_as_deployed(repo: Repository, contents: Json) -> None:
    repo.write(contents | FIXTURE)
    assert [found["deployed"] for found in repo.run("show").json["agents"]] == [True, True]


def test_install_script_gets_the_lines_that_list_its_chart(repo: Repository) -> None:
    repo.write({"install.sh": INSTALL, "prod.yaml": "replicas: 2\n"})
    result = run("show", "--offline", cwd=repo.path)
    assert (result.status, repo.run("harden", "read-only").status, repo.run("graph").status) == (1, 1, 1)
    assert run("init", cwd=repo.path).status == 0
    config = (repo.path / "kagent-render.yaml").read_text()
    assert textwrap.indent(config, "  ") in result.out
    assert all(text in config for text in ('"0.10.1"', '"ai"', '["prod.yaml"]'))
    assert "ArtifactFetchFailed" in [gap["code"] for gap in repo.run("show").json["unreviewed"]]


def test_any_gap_fails_when_strict(repo: Repository) -> None:
    repo.write(BASE | {"install.sh": INSTALL})
    assert (repo.run("show").status, repo.run("show", "--strict").status) == (0, 1)


def test_mention_is_no_gap(repo: Repository) -> None:
    versions = {"charts": [{"chart": "kagent", "version": "0.9.1"}]}
    repo.write(BASE | {"help.sh": f"cat <<EOF\nRun: {INSTALL}EOF\n", "kagent/mkdocs.yml": "site_name: a\n"})
    repo.write(
        {"versions.yaml": versions, "list.yaml": manifest("Versions", "all", "a.example/v1") | versions}
    )
    assert repo.run("show").json["unreviewed"] == []


def test_tool_that_its_server_turns_off(repo: Repository) -> None:
    repo.write(BASE | pod(args=["--read-only"]) | tools("k8s_get_resources k8s_scale"))
    assert repo.run("show").json["agents"][0]["disabledTools"] == ["k8s_scale"]


@pytest.mark.oracle
def test_ignored_switches(repo: Repository) -> None:
    find_program("helm")
    off = {"enabled": False}
    values = {
        "k8s-agent": off,
        "agents": {"k8s-agent": off},
        "k8s-agent.enabled": False,
        "k8sAgent": off,
        "ui": off,
    }
    repo.write(chart() | flux(values=values) | {"kagent/values.yaml": {"k8s-agent": {"enabled": True}}})
    ignored = repo.run("show").json["installations"][0]["ignoredValues"]
    assert {entry["value"] for entry in ignored} == {
        "agents.k8s-agent.enabled",
        '"k8s-agent.enabled"',
        "k8sAgent.enabled",
    }
