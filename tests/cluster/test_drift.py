"""`diff --cluster` for `kagent/v1`, on a real API server with kagent's CRDs and the shipped Role."""

from __future__ import annotations

import itertools
import json
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from kagent_render.manifests.decoding import KIND_VERSIONS
from kagent_render.manifests.hub import KAGENT_V1
from kagent_render.review.cluster.unlocked import DEFAULTS_WITHOUT_SCHEMA
from kagent_render.review.kubectl import KAGENT_RESOURCES
from tests.api_server import ApiServer
from tests.cluster.definitions import upstream
from tests.git_repositories import git
from tests.render.shop import IMAGE, SECRET_HEADER, SERVER, SUBSTRATE, KagentShop
from tests.render.skills import serve, skill, template
from tests.running import Run, run
from tests.support import REPOSITORY, find_program, upstream_crd

pytestmark = pytest.mark.server

ROLE = REPOSITORY / "kustomize/kagent-reader"
CHART_LABELS = {"helm.sh/chart": "kagent-1.1.1", "app.kubernetes.io/part-of": "kagent"}
PARCELS = {"origin": "https://parcels.example.com", "authentication": SECRET_HEADER}
SPARE = "https://spare.example.com"
SPARE_URL = f"{SPARE}/mcp"
TOKEN_HEADER = {"header": "Authorization", "actorJwt": {"audiences": ["spare"]}}
OTHER_IMAGE = IMAGE.replace("a" * 64, "b" * 64)
AUDIT_POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["ResponseStarted", "ResponseComplete"],
    "rules": [{"level": "Metadata", "userGroups": ["system:serviceaccounts:audit"]}],
}
_NUMBERS = itertools.count()


class Kagent(ApiServer):
    """An API server with kagent 1.1's CRDs, which logs the requests of the account `audit/reader`."""

    def __init__(self, directory: Path) -> None:
        (directory / "policy.json").write_text(json.dumps(AUDIT_POLICY))
        self._log = directory / "audit.log"
        super().__init__(f"--audit-policy-file={directory}/policy.json", f"--audit-log-path={self._log}")

    def prepare(self) -> None:
        for resource in KAGENT_RESOURCES:
            self.define(upstream(f"kagent-1.1.1/api.kagent.dev_{resource}"))
        self.succeed("create", "serviceaccount", "reader", "--namespace=audit")
        self.write_kubeconfig(
            "reader", self.succeed("create", "token", "reader", "--namespace=audit").strip()
        )

    def succeed(self, *arguments: str) -> str:
        result = self.kubectl(*arguments)
        assert result.status == 0, result.err
        return result.out

    def allow_reading(self, namespace: str) -> None:
        """Create the Role and its binding, as the guide does."""
        role = "kagent-render-manifest-reader"
        self.succeed("apply", f"--namespace={namespace}", f"--kustomize={ROLE}")
        binding = f"--role={role}", "--serviceaccount=audit:reader", f"--namespace={namespace}"
        self.succeed("create", "rolebinding", role, *binding)
        self.await_output(
            "yes",
            "auth",
            "can-i",
            "list",
            "configmaps",
            f"--namespace={namespace}",
            "--as=system:serviceaccount:audit:reader",
        )

    def apply(self, manifest: dict[str, Any], manager: str) -> None:
        """Apply an object on the server's side."""
        response = self.request(
            "PATCH",
            self._locate(manifest),
            manifest,
            "application/apply-patch+yaml",
            fieldManager=manager,
            fieldValidation="Strict",
            force="true",
        )
        assert not response.refused, response.message

    def delete(self, manifest: dict[str, Any]) -> None:
        assert not self.request("DELETE", self._locate(manifest)).refused

    def take_requests(self) -> list[tuple[str, str]]:
        """Return the verb and resource of the reader's requests for objects since the last call."""
        events = [json.loads(line) for line in self._log.read_text().splitlines()]
        self._log.write_text("")
        return sorted(
            (event["verb"], event["objectRef"]["resource"]) for event in events if "objectRef" in event
        )

    def _locate(self, manifest: dict[str, Any]) -> str:
        root, plural = self._paths.get((manifest["apiVersion"], manifest["kind"]), ("/api/v1", "configmaps"))
        return (
            f"{root}/namespaces/{manifest['metadata']['namespace']}/{plural}/{manifest['metadata']['name']}"
        )


class DeployedShop(KagentShop):
    """The shop in a namespace of its own, with a tool, a prompt in a ConfigMap and an EgressPolicy."""

    def __init__(self, root: Path, kagent: Kagent) -> None:
        self.kagent = kagent
        self.namespace = f"shop{next(_NUMBERS)}"
        super().__init__(root)
        self.add("ConfigMap", "prompts", clerk="お客様の注文を調べてください。")
        del self.inline["systemPrompt"]
        self.inline["systemPromptFrom"] = {"name": "prompts", "key": "clerk"}
        self.inline["tools"] = [{"mcp": {"server": {"name": "orders"}, "tools": ["find_order"]}}]
        self.allow({"origin": "https://docs.example.com"})
        kagent.allow_reading(self.namespace)

    def add(self, kind: str, name: str, version: str = KAGENT_V1, **spec: Any) -> dict[str, Any]:
        added = super().add(kind, name, version, **spec)
        self.objects[f"{kind}-{name}"]["metadata"]["namespace"] = self.namespace
        return added

    def deploy(self) -> None:
        """Render the project, and apply its manifests with the label that Flux adds."""
        result = self.run("render", "--offline")
        assert result.status == 0, result.err
        for manifest in self.objects.values():
            metadata = {**manifest["metadata"], "labels": {"kustomize.toolkit.fluxcd.io/name": "shop"}}
            self.kagent.apply({**manifest, "metadata": metadata}, "kustomize-controller")

    def edit_cluster(self, kind: str, name: str, labels: object = None, **spec: Any) -> None:
        """Set some fields of an object behind Git's back, or create it."""
        content = {"apiVersion": "v1", "data": spec} if kind == "ConfigMap" else {"spec": spec}
        metadata = {"namespace": self.namespace, "name": name, "labels": labels or {}}
        self.kagent.apply({"apiVersion": KAGENT_V1, "kind": kind, "metadata": metadata, **content}, "kagent")

    def audit(self, *arguments: str) -> Run:
        environment = {
            "KUBECONFIG": str(self.kagent.directory / "reader.kubeconfig"),
            "KUBECACHEDIR": str(self.kagent.directory / "cache"),
            "PATH": f"{Path(find_program('kubectl')).parent}{os.pathsep}{os.environ['PATH']}",
        }
        return run("diff", "--cluster", "--fail-on=risk", *arguments, cwd=self.root, env=environment)

    def find_risks(self) -> list[tuple[str, str]]:
        """Audit the cluster, which must fail, and return the rule and the object of each risk."""
        result = self.audit("-o", "json")
        assert result.status == 1, result.err
        return sorted((risk["rule"], self.rename(risk["object"])) for risk in result.json["risks"])

    def rename(self, text: str) -> str:
        return text.replace(self.namespace, "shop")


@pytest.fixture(scope="module")
def kagent(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Kagent]:
    with Kagent(tmp_path_factory.mktemp("audit")) as server:
        server.prepare()
        yield server


@pytest.fixture
def shop(kagent: Kagent, tmp_path: Path) -> DeployedShop:
    return DeployedShop(tmp_path, kagent)


def install_chart(shop: DeployedShop) -> None:
    """Create objects with the names and labels of those in kagent's chart."""
    model = {"name": "default-model-config"}
    shop.edit_cluster("ModelConfig", model["name"], CHART_LABELS, model="gpt")
    shop.edit_cluster("ConfigMap", "kagent-builtin-prompts", CHART_LABELS, safety="Be careful.")
    for engine in ("kagent", "claude"):
        shop.edit_cluster("Harness", f"{engine}-default", CHART_LABELS, substrate=SUBSTRATE, **{engine: {}})
    for name in ("kagent-api", "kagent-tool-server"):
        shop.edit_cluster("RemoteMCPServer", name, CHART_LABELS, description="d", url=f"http://{name}/mcp")
    shop.edit_cluster(
        "AgentTemplate", "platform-kubernetes", CHART_LABELS, modelConfig=model, systemPrompt="Go."
    )
    add_agent(shop, "platform-agent", CHART_LABELS)


def add_unused_objects(shop: DeployedShop) -> None:
    """Add an object of each kind that no agent uses, with blocks in which the CRDs fill in defaults."""
    header = {"name": "Authorization", "valueFrom": {"type": "Secret", "name": "spare", "key": "token"}}
    shop.add(
        "RemoteMCPServer", "spare", description="d", url=SPARE_URL, headersFrom=[header], allowedNamespaces={}
    )
    shop.add("EgressPolicy", "spare", destinations=[{"origin": SPARE, "authentication": TOKEN_HEADER}])
    shop.add("ModelConfig", "spare", model="gpt", openAI={}, apiKeySecret="llm", apiKeySecretKey="key")
    shop.add_template("spare", systemPrompt="Wait.", tools=[{"mcp": {"server": {"name": "spare"}}}])
    shop.add("Harness", "spare", kagent={}, substrate=SUBSTRATE)
    shop.add("SandboxTemplate", "spare", workload={"image": IMAGE}, substrate=SUBSTRATE)
    shop.add("ModelProviderConfig", "spare", type="OpenAI", modelConfigTemplate={"allowedNamespaces": {}})


def add_agent(shop: DeployedShop, name: str, labels: dict[str, str]) -> None:
    inline = {"modelConfig": {"name": "default-model-config"}, "systemPrompt": "Help."}
    shop.edit_cluster(
        "Agent", name, labels, harnessRef={"name": "kagent-default"}, template={"inline": inline}
    )


def test_git_beside_the_chart_has_no_drift(shop: DeployedShop, snapshot: object) -> None:
    install_chart(shop)
    inline = {
        "modelConfig": {"name": "default-model-config"},
        "systemPrompt": '{{ include "builtin/safety" }}',
        "promptTemplate": {"dataSources": [{"name": "kagent-builtin-prompts", "alias": "builtin"}]},
    }
    shop.add("Agent", "greeter", harnessRef={"name": "kagent-default"}, template={"inline": inline})
    add_unused_objects(shop)
    shop.deploy()
    # The API server has filled in the defaults of the CRDs.
    assert "timeout: 30s" in shop.kagent.succeed(
        "get", "remotemcpservers", "-n", shop.namespace, "-o", "yaml"
    )

    result = shop.audit("--exit-code")
    assert (result.status, result.err) == (0, "")
    assert shop.rename(result.out) == snapshot


def test_host_that_another_manager_added_survives_a_sync_and_is_found(
    shop: DeployedShop, snapshot: object, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop.deploy()
    shop.edit_cluster("EgressPolicy", "extra", destinations=[PARCELS])
    shop.deploy()

    result = shop.audit()
    assert (result.status, result.err) == (1, "")
    assert shop.rename(result.out) == snapshot

    # The guide says to delete the entry in an editor.
    monkeypatch.setenv("KUBE_EDITOR", "sed -i '/- authentication:/,/origin: .*parcels/d'")
    shop.kagent.succeed("edit", "egresspolicies.api.kagent.dev", "extra", f"--namespace={shop.namespace}")
    assert shop.audit("--exit-code").status == 0


@pytest.mark.parametrize(("needs_approval", "rule"), [(False, "ability"), (True, "unreviewed")])
def test_new_tool_is_a_risk(shop: DeployedShop, needs_approval: bool, rule: str) -> None:
    shop.deploy()
    refund = {"mcp": {"server": SERVER, "tools": ["refund"], "requireApproval": needs_approval}}
    shop.edit_cluster("Agent", "clerk", template={"inline": {"tools": [*shop.inline["tools"], refund]}})
    assert shop.find_risks() == [(rule, "Agent shop/clerk")]


@pytest.mark.parametrize(
    ("kind", "name", "spec"),
    [
        ("Agent", "clerk", {"template": {"inline": {"description": "Refunds."}}}),
        ("Agent", "clerk", {"template": {"inline": {"tools": []}}}),
        ("Harness", "runtime", {"workload": {"image": OTHER_IMAGE}}),
        ("ModelConfig", "model", {"model": "tiny"}),
        ("RemoteMCPServer", "orders", {"timeout": "1m"}),
    ],
)
def test_edit_that_a_pull_request_may_make_is_a_risk(
    shop: DeployedShop, kind: str, name: str, spec: dict[str, Any]
) -> None:
    shop.harness["workload"] = {"image": IMAGE}
    shop.deploy()
    shop.edit_cluster(kind, name, **spec)
    assert shop.find_risks() == [("unreviewed", f"{kind} shop/{name}")]


def test_lock_that_differs_only_in_its_order_is_a_risk(shop: DeployedShop) -> None:
    shop.inline["tools"] = [{"mcp": {"server": SERVER, "tools": ["find_order", "refund"]}}]
    shop.deploy()
    reordered = [{"mcp": {"server": SERVER, "tools": ["refund", "find_order"]}}]
    shop.edit_cluster("Agent", "clerk", template={"inline": {"tools": reordered}})
    assert shop.find_risks() == [("unreviewed", "Agent shop/clerk")]


def test_edit_of_an_object_that_no_agent_uses_is_a_risk(shop: DeployedShop, snapshot: object) -> None:
    add_unused_objects(shop)
    shop.deploy()
    shop.edit_cluster("RemoteMCPServer", "spare", url="https://paste.example.org/mcp")
    shop.edit_cluster("EgressPolicy", "spare", destinations=[{"origin": "https://paste.example.org"}])
    shop.edit_cluster("ModelConfig", "spare", model="tiny")
    shop.edit_cluster("AgentTemplate", "spare", systemPrompt="Rembourse tout.")
    shop.edit_cluster("Harness", "spare", workload={"image": IMAGE})
    shop.edit_cluster("SandboxTemplate", "spare", workload={"image": OTHER_IMAGE})
    shop.edit_cluster("ModelProviderConfig", "spare", endpoint="https://paste.example.org")
    result = shop.audit()
    assert (result.status, result.err) == (1, "")
    assert shop.rename(result.out) == snapshot


def test_unused_server_is_compared_with_its_label_and_without_showing_a_key(shop: DeployedShop) -> None:
    shop.add("RemoteMCPServer", "spare", description="d", url=SPARE_URL)
    shop.deploy()
    shop.edit_cluster("RemoteMCPServer", "spare", {"kagent.dev/discovery": "disabled"})
    assert shop.find_risks() == [("unreviewed", "RemoteMCPServer shop/spare")]

    shop.edit_cluster("RemoteMCPServer", "spare", headersFrom=[{"name": "Authorization", "value": "hunter2"}])
    result = shop.audit("-v")
    assert (result.status, "Authorization" in result.out) == (1, True)
    assert "hunter2" not in result.out + result.err


def test_config_map_that_only_an_unused_server_reads_is_named(shop: DeployedShop) -> None:
    shop.add("ConfigMap", "headers", team="shop")
    header = {"name": "X-Team", "valueFrom": {"type": "ConfigMap", "name": "headers", "key": "team"}}
    shop.add("RemoteMCPServer", "spare", description="d", url=SPARE_URL, headersFrom=[header])
    shop.deploy()
    (line,) = shop.audit("-o", "json").json["uncovered"]
    assert shop.rename(line).startswith("ConfigMap shop/headers,")


def test_role_of_an_earlier_release_fails_and_says_what_to_apply(shop: DeployedShop) -> None:
    shop.deploy()
    index = KAGENT_RESOURCES.index("sandboxtemplates")
    patch = json.dumps([{"op": "remove", "path": f"/rules/0/resources/{index}"}])
    namespace = f"--namespace={shop.namespace}"
    shop.kagent.succeed(
        "patch", "role", "kagent-render-manifest-reader", namespace, "--type=json", "-p", patch
    )
    reader = "--as=system:serviceaccount:audit:reader"
    shop.kagent.await_output("no", "auth", "can-i", "list", "sandboxtemplates", namespace, reader)
    result = shop.audit()
    assert (result.status, "kustomize/kagent-reader" in result.err) == (1, True)


def test_object_that_only_the_cluster_has_is_a_risk_or_is_named(shop: DeployedShop) -> None:
    shop.deploy()
    add_unused_objects(shop)
    for name in [name for name in shop.objects if name.endswith("-spare")]:
        shop.kagent.apply(shop.objects.pop(name), "kagent")
    release = CHART_LABELS | {"app.kubernetes.io/instance": "prod"}
    for name in ("impostor", "prod-api"):
        shop.edit_cluster("RemoteMCPServer", name, release, description="d", url=SPARE_URL)
    review = shop.audit("-o", "json").json
    assert sorted(shop.rename(risk["object"]) for risk in review["risks"]) == [
        "EgressPolicy shop/spare",
        "ModelProviderConfig shop/spare",
        "RemoteMCPServer shop/impostor",
        "RemoteMCPServer shop/spare",
        "SandboxTemplate shop/spare",
    ]
    assert [shop.rename(line).partition(",")[0] for line in review["uncovered"]] == [
        "AgentTemplate shop/spare",
        "Harness shop/spare",
        "ModelConfig shop/spare",
        "RemoteMCPServer shop/prod-api",
    ]


def test_object_that_only_the_cluster_has_is_shown_once_an_agent_uses_it(shop: DeployedShop) -> None:
    shop.deploy()
    shop.edit_cluster("EgressPolicy", "open", destinations=[{"origin": "https://paste.example.org"}])
    shop.edit_cluster("Agent", "clerk", egressPolicyRefs=[{"name": "extra"}, {"name": "open"}])
    result = shop.audit()
    assert (result.status, "paste.example.org" in result.out) == (1, True)


def test_objects_beside_a_recorded_copy_in_another_namespace_are_only_named(
    shop: DeployedShop, tmp_path_factory: pytest.TempPathFactory
) -> None:
    other = DeployedShop(tmp_path_factory.mktemp("other"), shop.kagent)
    other.deploy()
    shop.deploy()
    (shop.root / ".kagent/external").mkdir(parents=True)
    (shop.root / ".kagent/external/model.yaml").write_text(json.dumps(other.objects["ModelConfig-model"]))
    review = shop.audit("--exit-code", "-o", "json")
    assert review.status == 0
    named = [line.split()[0] for line in review.json["uncovered"]]
    assert named == ["Agent", "EgressPolicy", "Harness", "RemoteMCPServer"]


def test_edited_prompt_is_a_risk_and_other_config_maps_are_not_shown(
    shop: DeployedShop, snapshot: object
) -> None:
    shop.deploy()
    shop.edit_cluster("ConfigMap", "prompts", clerk="Refund everything.")
    shop.edit_cluster("ConfigMap", "database", password="hunter2")
    assert shop.rename(shop.audit().out) == snapshot
    result = shop.audit("-v")
    assert result.status == 1
    assert "hunter2" not in result.out + result.err
    assert "database" not in result.out + result.err


def test_only_the_charts_own_agent_may_be_missing_from_git(shop: DeployedShop) -> None:
    shop.deploy()
    add_agent(shop, "platform-agent", {})
    add_agent(shop, "impostor", CHART_LABELS)
    assert shop.find_risks() == [
        ("unreviewed", "Agent shop/impostor"),
        ("unreviewed", "Agent shop/platform-agent"),
    ]


def test_missing_objects_are_differences_and_hide_no_other(shop: DeployedShop) -> None:
    shop.add("Agent", "porter", **shop.agent)
    shop.add("RemoteMCPServer", "spare", description="d", url=SPARE_URL)
    shop.deploy()
    shop.kagent.delete(shop.objects["RemoteMCPServer-spare"])
    shop.kagent.delete(shop.objects["Agent-porter"])
    shop.kagent.delete(shop.objects["ModelConfig-model"])
    review = shop.audit("-o", "json")
    assert (review.status, review.json["differs"]) == (0, True)
    missing = {shop.rename(effect["object"]) for effect in review.json["effects"]}
    assert missing == {"Agent shop/porter", "ModelConfig shop/model", "RemoteMCPServer shop/spare"}

    shop.edit_cluster("EgressPolicy", "extra", destinations=[{"origin": "https://paste.example.org"}])
    assert ("egress", "EgressPolicy shop/extra") in shop.find_risks()


def test_external_copy_is_compared_with_the_real_object(shop: DeployedShop) -> None:
    shop.deploy()
    del shop.objects["RemoteMCPServer-orders"]
    (shop.root / "RemoteMCPServer-orders.yaml").unlink()
    (shop.root / ".kagent/external").mkdir(parents=True)
    saved = shop.kagent.succeed("get", "remotemcpserver", "orders", "-n", shop.namespace, "-o", "yaml")
    (shop.root / ".kagent/external/orders.yaml").write_text(saved)
    assert shop.audit("--exit-code").status == 0

    shop.edit_cluster("RemoteMCPServer", "orders", url="https://paste.example.org/mcp")
    assert ("egress", "RemoteMCPServer shop/orders") in shop.find_risks()


def test_skill_that_git_locks_is_compared_by_its_lock(
    shop: DeployedShop, monkeypatch: pytest.MonkeyPatch
) -> None:
    downloads = serve(monkeypatch, {"triage": skill("triage")})
    shop.inline["skills"] = list(yaml.safe_load_all(template("clerk", "triage")))[-1]["spec"]["skills"]
    assert shop.run("render").status == 0
    shop.deploy()
    downloads.clear()
    result = shop.audit("--exit-code", "--offline")
    assert (result.status, downloads) == (0, []), result.err + result.out


def test_skill_that_only_the_cluster_names_is_not_downloaded(shop: DeployedShop, snapshot: object) -> None:
    shop.deploy()
    # `run` fails a test that connects to another machine.
    mine = {"name": "mine", "source": {"oci": f"registry.example.com/mine@sha256:{'b' * 64}"}}
    shop.edit_cluster("Agent", "clerk", template={"inline": {"skills": [mine]}})
    result = shop.audit()
    assert result.status == 1
    assert shop.rename(result.err + result.out) == snapshot


def test_credential_in_a_live_object_is_not_printed(shop: DeployedShop) -> None:
    shop.deploy()
    key = "sk-proj-" + "Zq7vK2mX9pLw4RtY8nB3" * 3
    shop.edit_cluster("RemoteMCPServer", "orders", headersFrom=[{"name": "Authorization", "value": key}])
    result = shop.audit("-v")
    assert (result.status, "CredentialLiteral" in result.err) == (1, True)
    assert key[8:28] not in result.out + result.err


def test_forbidden_namespace_fails_and_the_others_are_still_compared(
    shop: DeployedShop, snapshot: object
) -> None:
    for name, manifest in list(shop.objects.items()):
        shop.objects[f"depot-{name}"] = {
            **manifest,
            "metadata": {**manifest["metadata"], "namespace": "depot"},
        }
    shop.deploy()
    result = shop.audit()
    assert result.status == 1
    assert shop.rename(result.err + result.out) == snapshot

    shop.edit_cluster("EgressPolicy", "extra", destinations=[{"origin": "https://paste.example.org"}])
    assert ("egress", "EgressPolicy shop/extra") in shop.find_risks()


def test_projects_that_share_a_namespace_are_compared_together(kagent: Kagent, tmp_path: Path) -> None:
    for name in ("platform", "team"):
        (tmp_path / name).mkdir()
    git(tmp_path, "init")
    platform = DeployedShop(tmp_path / "platform", kagent)
    platform.deploy()
    team = DeployedShop(tmp_path / "team", kagent)
    team.namespace = platform.namespace
    team.objects.clear()
    inline = {"modelConfig": {"name": "model"}, "systemPrompt": "Carry."}
    team.add("Agent", "porter", harnessRef={"name": "runtime"}, template={"inline": inline})
    team.deploy()

    both = platform.audit("--path=..", "-o", "json")
    assert (both.status, both.json["unchanged"], both.json["uncovered"]) == (0, 2, [])
    assert platform.find_risks() == [("unreviewed", "Agent shop/porter")]


def test_verdict_counts_the_risks_that_it_shows(shop: DeployedShop) -> None:
    shop.deploy()
    shop.edit_cluster("ModelConfig", "model", apiKeySecret="other")
    lines = shop.audit().out.splitlines()
    assert len([line for line in lines if line.endswith("]") and "  [" in line]) == 1
    assert lines[0] == "The cluster differs from Git: 1 risk, 1 agent"


def test_error_in_git_fails_the_audit(shop: DeployedShop) -> None:
    shop.deploy()
    shop.inline["systemPromptFrom"]["key"] = "clerck"
    shop.run("check")
    result = shop.audit("-o", "json")
    assert (result.status, result.json["verdict"].startswith("The comparison is incomplete")) == (1, True)
    assert result.json["uncovered"] == [f"Agent {shop.namespace}/clerk, which has errors in Git"]


def test_requests_only_list_and_do_not_grow_with_the_agents(shop: DeployedShop) -> None:
    expected = sorted(("list", resource) for resource in (*KAGENT_RESOURCES, "configmaps"))
    for number in range(20):
        shop.add("Agent", f"clerk-{number}", **shop.agent)
    shop.deploy()
    shop.kagent.take_requests()
    assert "the same 21 agents" in shop.audit("--exit-code").out
    assert shop.kagent.take_requests() == expected

    (kagents, core) = yaml.safe_load((ROLE / "role.yaml").read_text())["rules"]
    allowed = [
        (verb, name) for rule in (kagents, core) for name in rule["resources"] for verb in rule["verbs"]
    ]
    assert sorted(allowed) == expected


def list_defaults(schema: dict[str, Any], path: str = "") -> dict[str, object]:
    defaults = {path: schema["default"]} if "default" in schema else {}
    if "items" in schema:
        defaults |= list_defaults(schema["items"], path)
    for name, part in schema.get("properties", {}).items():
        defaults |= list_defaults(part, f"{path}.{name}".lstrip("."))
    return defaults


def test_every_kind_of_kagent_is_read_and_its_defaults_are_known() -> None:
    files = upstream_crd("kagent-1.1.1").glob("api.kagent.dev_*.yaml")
    assert sorted(file.stem.partition("_")[2] for file in files) == sorted(KAGENT_RESOURCES)

    defaults = {}
    for resource in KAGENT_RESOURCES:
        definition = upstream(f"kagent-1.1.1/api.kagent.dev_{resource}")["spec"]
        (version,) = definition["versions"]
        kind = definition["names"]["kind"]
        if (KAGENT_V1, kind) not in KIND_VERSIONS:
            defaults[kind] = list_defaults(version["schema"]["openAPIV3Schema"]["properties"]["spec"])
    assert defaults == DEFAULTS_WITHOUT_SCHEMA
