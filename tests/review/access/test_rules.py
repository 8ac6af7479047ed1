"""Each clause of the risk rules has an edit that fails it and one that passes."""

import re
from dataclasses import replace

import pytest
import yaml
from kagent_review.access.grants import Baseline, Grant, Wording
from kagent_review.access.rbac import EVERYTHING, Rbac
from kagent_review.access.rules.table import RULES
from kagent_review.access.steps import MAY_NOT_BE_DEPLOYED, Restriction, Step

from tests.render.artifacts.archive.archives import ordinary_zip
from tests.review.access.objects import (
    ADMIN,
    Json,
    agent,
    binding,
    grant,
    manifest,
    model,
    parse,
    rule,
    server,
    show,
    uses,
    workload,
)
from tests.review.access.scenarios import (
    API_LOGIN,
    BASE,
    GAINS,
    HIDDEN,
    NO_BASE,
    ONE_WAY,
    ROUTINE,
    WITH_CREDENTIALS,
    callers,
    chart_and_path,
    controller,
    custom,
    external_secret,
    files,
    flux_clusters,
    hosted,
    in_dev,
    ingress,
    kmcp,
    kustomization,
    mesh_rules,
    pod,
    project,
    rewritten,
    route,
    secret_env,
    tools,
    unknown,
)
from tests.review.access.verdicts import review
from tests.review.diff.projects import SKILL
from tests.review.inventory.repository import Repository
from tests.running import run
from tests.servers import serving
from tests.support import find_program

TEMPLATE = 'apiVersion: kagent.dev/v1alpha2\nkind: Agent\nmetadata:\n  name: {{ include "name" . }}-%s\n'


@pytest.mark.parametrize(("name", "edit"), [(name, edit) for name in RULES for edit in GAINS[name]])
def test_gain_fails(repo: Repository, name: str, edit: str) -> None:
    result = review(repo, *GAINS[name][edit])
    assert name in [finding["rule"] for finding in result["risks"]]
    assert result["widens"]
    assert all((repo.path / finding["file"]).is_file() for finding in result["risks"])


@pytest.mark.parametrize("name", sorted(ONE_WAY))
def test_undoing_a_gain_passes(repo: Repository, name: str) -> None:
    ((base, edit),) = (edits[name] for edits in GAINS.values() if name in edits)
    assert review(repo, base | edit, dict.fromkeys(edit) | BASE | base)["risks"] == []


@pytest.mark.parametrize("name", ROUTINE)
def test_routine_edit_passes(repo: Repository, name: str) -> None:
    assert review(repo, *ROUTINE[name])["risks"] == []


@pytest.mark.usefixtures("fresh_cache")
@pytest.mark.parametrize("text", ["Help.", HIDDEN], ids=["visible", "hidden"])
def test_hidden_text_in_a_skill(repo: Repository, monkeypatch: pytest.MonkeyPatch, text: str) -> None:
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    repo.write(project())
    repo.commit()
    archive = ordinary_zip({"SKILL.md": SKILL.format("triage", text).encode()})
    with serving(lambda request: request.reply(archive, x_amz_version_id="v1")) as store:
        s3 = {"endpoint": store.url, "bucket": "skills", "key": "a.zip", "versionId": "v1"}
        objects = list(yaml.safe_load_all(project()["agent.yaml"]))
        objects[0]["spec"]["template"]["inline"]["skills"] = [
            {"name": "triage", "source": {"bucket": {"s3": s3}}}
        ]
        repo.write(files(agent=objects))
        result = run("render", cwd=repo.path)
        assert result.status == 0, result.err
    rules = [finding["rule"] for finding in repo.run("diff").json["risks"]]
    assert ("hidden-text" in rules) == (text == HIDDEN)


def test_broken_build_removes_no_agent(repo: Repository) -> None:
    inner = {f"team/{path}": text for path, text in (BASE | kustomization()).items()}
    base = dict.fromkeys(BASE) | inner | {"kustomization.yaml": {"resources": ["team"]}}
    result = review(repo, base, {"kustomization.yaml": {"resources": ["team/kustomization.yaml"]}})
    assert [finding["rule"] for finding in result["risks"]] == ["unreviewed"]
    assert "removed" not in run("diff", cwd=repo.path).out


def test_shared_finding_does_not_give_each_agent_every_ability(repo: Repository) -> None:
    agents = [agent(uses("k8s_get_resources"), name="a"), agent(uses("k8s_scale"), name="b")]
    (finding,) = review(repo, files(agent=agents), files(roles=ADMIN))["risks"]
    assert finding["message"].startswith("between them")


def test_new_tool_is_shown_above_what_the_agent_loses(repo: Repository) -> None:
    review(repo, files(roles=ADMIN) | tools("shell"), tools("k8s_scale"))
    text = run("diff", cwd=repo.path).out
    assert text.index("k8s_scale") < text.index("can no longer")


def test_one_cause_is_one_finding(repo: Repository) -> None:
    agents = [agent(uses("k8s_get_resources k8s_scale"), name=name) for name in "abc"]
    (finding,) = review(repo, files(agent=agents), files(roles=ADMIN))["risks"]
    assert (finding["agents"], finding["environment"]) == (["ops/a", "ops/b", "ops/c"], "")
    assert (repo.path / finding["file"]).read_text().splitlines()[finding["line"] - 1] == "roleRef:"
    assert run("diff", cwd=repo.path).out.count("can now read Secrets") == 1


@pytest.mark.parametrize("name", WITH_CREDENTIALS)
def test_finding_shows_no_value(repo: Repository, name: str) -> None:
    findings = review(repo, *WITH_CREDENTIALS[name])["risks"]
    assert findings
    assert "tulip" not in str(findings)


@pytest.mark.parametrize(("selector", "widens"), [("tools", True), ("other", False)])
def test_network_policy_on_a_path_widens(repo: Repository, selector: str, widens: bool) -> None:
    spec = {"podSelector": {"matchLabels": {"app": selector}}}
    closed = manifest("NetworkPolicy", "ops/a", "networking.k8s.io/v1", spec=spec)
    result = review(repo, files(more=closed), files(more=closed | {"spec": spec | {"ingress": [{}]}}))
    assert (result["widens"], result["risky"]) == (widens, False)


@pytest.mark.parametrize(
    "roles",
    [
        grant("kube-system/a", rule("create", "pods")),
        grant("a", rule("create", "mutatingwebhookconfigurations", "admissionregistration.k8s.io")),
    ],
)
def test_escalation_to_the_whole_cluster_is_indirect(repo: Repository, roles: list[Json]) -> None:
    first = show(repo, agent(uses("k8s_apply_manifest")), *server(), *roles)["medic"]["abilities"][0]
    assert (first["ability"], first["namespaces"], first["basis"]) == ("read-secrets", ["*"], "indirect")


def test_finding_says_what_it_replaces(repo: Repository) -> None:
    (finding,) = review(repo, route(host="old.example.com"), route(host="new.example.com"))["risks"]
    assert re.search(r"new\.example\.com.*before.*old\.example\.com", finding["message"])


@pytest.mark.parametrize(("scope", "is_covered"), [("shop", True), ("", False)])
def test_all_namespaces_cover_nothing_outside_the_cluster(scope: str, is_covered: bool) -> None:
    baseline = Baseline([Grant("run-code", Wording(), (), scope="*")])
    assert (baseline.subtract(Grant("run-code", Wording(), (), scope)) is None) == is_covered


def test_assumed_grant_does_not_hide_a_lost_guard() -> None:
    unguarded = Grant("restrictions", Wording(), (), is_only_restrictions=True)
    assumed = replace(unguarded, assumptions=frozenset([MAY_NOT_BE_DEPLOYED]))
    guarded = replace(unguarded, restrictions=frozenset([Restriction("read-only", Step("--read-only"))]))
    assert Baseline([assumed, guarded]).subtract(unguarded) == unguarded


@pytest.mark.parametrize("path", ["/", "/api"])
def test_finding_names_a_path_below_the_root(repo: Repository, path: str) -> None:
    (finding,) = review(repo, {}, route(matches=[{"path": {"value": path}}]))["risks"]
    assert (f" at {path}" in finding["message"]) == (path != "/")


@pytest.mark.parametrize("edit", [unknown(), kmcp()], ids=["remote", "kmcp"])
def test_new_server_is_one_workload_finding(repo: Repository, edit: Json) -> None:
    (message,) = (
        found["message"] for found in review(repo, {}, edit)["risks"] if found["rule"] == "workload"
    )
    assert "example.com/orders" in message


@pytest.mark.parametrize(("annotation", "is_named"), [("auth_url", True), ("scheme", False)])
def test_new_way_in_names_its_login(repo: Repository, annotation: str, is_named: bool) -> None:
    (finding,) = review(repo, {}, ingress(**{annotation: "a"}))["risks"]
    assert ("behind" in finding["message"], "no check found" in finding["message"]) == (
        is_named,
        not is_named,
    )


@pytest.mark.parametrize(
    ("base", "edit", "words"),
    [
        (ingress(), ingress(auth_url="a"), "puts Service ops/tools behind a login"),
        (
            kustomization(),
            {"kustomization.yaml": {"resources": ["model.yaml"]}},
            "now leave out agent.yaml",
        ),
        (
            {},
            files(more=binding("spare", "cluster-admin", "kagent/spare")),
            "+ ClusterRoleBinding spare",
        ),
        (pod(env=secret_env("a")), pod(env=secret_env("b")), "[TOKEN].valueFrom.secretKeyRef.name: a → b"),
        (
            route("kagent/blog"),
            rewritten(route("kagent/blog"), **{"name: chat": "name: talk"}),
            "metadata.name: chat → talk",
        ),
        (controller(), API_LOGIN, "+ AuthorizationPolicy kagent/login"),
        (
            {},
            {f"kagent/templates/{name}.yaml": TEMPLATE % name for name in "ab"},
            "1 risky edit (unreviewed) · 2 files not reviewed",
        ),
        ({}, {"kagent/templates/a.yaml": TEMPLATE % "a"}, "a.yaml: this is a Helm template"),
        (*ROUTINE["renamed agent with a longer prompt"], "metadata.name: medic → new"),
        (
            {},
            files(bot=workload("kagent/bot", "default", image="bot", args=["http://medic.ops:8080"])),
            "> calls agent medic",
        ),
        (hosted(), hosted("https://db.example.com/v2/mcp"), "→ https://db.example.com/v2/mcp  [workload"),
        (external_secret(), {"secret.yaml": None}, "no longer creates Secret openai"),
        ({}, rewritten(tools("k8s_get_resources"), v1alpha2="v1alpha1"), "to kagent.dev/v1alpha1"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_first_lines_say_what_the_edit_does(repo: Repository, base: Json, edit: Json, words: str) -> None:
    review(repo, base, edit)
    assert words in " ".join(run("diff", cwd=repo.path).out.splitlines()[:18])


def test_another_applications_policy_is_not_called_a_guard(repo: Repository) -> None:
    stray = custom("AuthorizationPolicy", "workers", "security.istio.io/v1", rules=[callers("a")])
    (finding,) = review(repo, stray, ingress())["risks"]
    assert "no check found" in finding["message"]


@pytest.mark.parametrize(
    ("allowed", "is_named"),
    [({"from": [{"source": {"requestPrincipals": ["*"]}}]}, True), (callers("medic"), False), ({}, False)],
)
def test_policy_that_admits_everyone_is_not_called_a_guard(
    repo: Repository, allowed: Json, is_named: bool
) -> None:
    (finding,) = review(repo, mesh_rules(allowed), ingress())["risks"]
    assert ("behind" in finding["message"]) == is_named


def test_provider_without_an_address_gets_no_invented_host(repo: Repository) -> None:
    findings = review(repo, {}, files(model=model(provider="Bedrock", bedrock={"region": "a"})))["risks"]
    assert "go to the provider Bedrock" in findings[0]["message"]


def test_review_says_why_another_agents_model_is_no_risk(repo: Repository) -> None:
    other = model(openAI={"baseUrl": "https://llm.example.com"}) | {
        "metadata": {"namespace": "ops", "name": "other"}
    }
    base = files(more=[other, agent(name="scribe", modelConfig="other")])
    assert not review(repo, base, files(agent=agent(modelConfig="other")))["risky"]
    assert "llm.example.com, where those of another agent" in run("diff", cwd=repo.path).out


@pytest.mark.oracle
def test_sources_of_one_application_are_one_environment(repo: Repository) -> None:
    find_program("helm")
    (finding,) = review(repo, chart_and_path(), in_dev(files(roles=ADMIN)))["risks"]
    assert (finding["rule"], finding["agents"], finding["environment"]) == ("ability", ["ops/medic"], "")


@pytest.mark.oracle
def test_defaults_of_a_chart_do_not_outlive_its_generated_values(repo: Repository) -> None:
    find_program("helm")
    find_program("kustomize")
    chart = {"spec": {"chart": "./chart", "sourceRef": {"kind": "GitRepository", "name": "flux-system"}}}
    reference = {"kind": "ConfigMap", "name": "settings"}
    base = custom("HelmRelease", "ops/team", "helm.toolkit.fluxcd.io/v2", chart=chart, valuesFrom=[reference])
    base |= files(roles=ADMIN) | {
        "agent.yaml": None,
        "chart/Chart.yaml": {"apiVersion": "v2", "name": "team", "version": "1.0.0"},
        "chart/values.yaml": {"enabled": True},
        "chart/templates/agent.yaml": "{{- if .Values.enabled }}\n" + BASE["agent.yaml"] + "{{- end }}\n",
        "settings/values.yaml": {"enabled": False},
        "settings/kustomization.yaml": {
            "namespace": "ops",
            "generatorOptions": {"disableNameSuffixHash": True},
            "configMapGenerator": [{"name": "settings", "files": ["values.yaml"]}],
        },
    }
    findings = review(repo, base, {"settings/values.yaml": {"enabled": True}})["risks"]
    assert "ability" in [finding["rule"] for finding in findings]


def test_repaired_build_is_named_first(repo: Repository) -> None:
    broken = {
        "kustomization.yaml": {"resources": [*BASE], "namespace": "ops", "patches": [{"patch": "a: b"}]}
    }
    assert review(repo, broken, kustomization())["risky"]
    assert "repairs the build" in run("diff", cwd=repo.path).out.splitlines()[1]


@pytest.mark.oracle
def test_directory_left_behind_is_no_new_installation(repo: Repository) -> None:
    find_program("kustomize")

    def sync(name: str, path: str, **spec: str) -> Json:
        source = {"kind": "GitRepository", "name": "flux-system"}
        version = "kustomize.toolkit.fluxcd.io/v1"
        return manifest("Kustomization", name, version, spec={"path": path, "sourceRef": source, **spec})

    medic = agent(uses("k8s_get_resources")) | {"metadata": {"name": "medic"}}
    other = sync("other", "apps/ops/other")
    both = files(apps__ops__ks=[other, sync("medic", "apps/ops/medic/app", targetNamespace="ops")])
    base = both | files(
        cluster__apps=sync("flux-system/apps", "apps/ops"), apps__ops__medic__app__a=medic, roles=ADMIN
    )
    base |= {
        "agent.yaml": None,
        "apps/ops/kustomization.yaml": {"namespace": "ops", "resources": ["ks.yaml"]},
        "apps/ops/medic/app/kustomization.yaml": {"resources": ["a.yaml"]},
    }
    assert review(repo, base, files(apps__ops__ks=other))["risks"] == []
    repo.commit()
    repo.write(both)
    assert "ability" in [finding["rule"] for finding in repo.run("diff").json["risks"]]


def test_only_the_widening_gate_marks_each_widening_line(repo: Repository) -> None:
    assert review(repo, {}, pod(args=["--port=1"]))["widens"]
    headline, _, details = run("diff", "--fail-on", "risk", cwd=repo.path).out.partition("\n")
    assert headline.startswith("Access may widen")
    assert "widen" not in details
    assert "(widens)" in run("diff", "--fail-on", "widening", cwd=repo.path).out


def test_account_in_an_unknown_namespace_has_the_roles_of_its_namesakes() -> None:
    assert Rbac(parse([ADMIN])).list_roles(("${TEAM}", "tools"))


def test_rule_that_is_too_large_to_expand_allows_everything() -> None:
    words = " ".join(f"word{number}" for number in range(320))
    (bound,) = Rbac(parse(grant("a", rule(words, words)))).list_roles(("ops", "tools"))
    assert bound.permissions == EVERYTHING


@pytest.mark.oracle
def test_chart_without_a_deployer_may_only_lack_its_values(repo: Repository) -> None:
    find_program("helm")
    chart = {
        "chart/Chart.yaml": {"apiVersion": "v2", "name": "team", "version": "1.0.0"},
        "chart/templates/agent.yaml": '# {{ required "no team" .Values.team }}\n' + BASE["agent.yaml"],
    }
    base = NO_BASE | in_dev(BASE) | flux_clusters(dev="dev")
    assert [finding["rule"] for finding in review(repo, base, chart)["risks"]] == ["unreviewed"]
