"""Review the move of a sub-agent into its parent's sandbox."""

import pytest
import yaml

from tests.git_repositories import commit_all
from tests.review.access.objects import V0, Json, manifest, model, remote
from tests.review.access.scenarios import annotate, controller, files, harness_secret
from tests.review.inventory.repository import Repository, config
from tests.running import run
from tests.sample_manifests import IMAGE
from tests.support import REPOSITORY

V1 = "api.kagent.dev/v1alpha3"


def write_tree(version: str, *, is_dedicated: bool) -> Json:
    payments = remote("payments", "https://payments.example/mcp", version)
    login = {"type": "Secret", "name": "payments-admin", "key": "token"}
    payments["spec"]["headersFrom"] = [{"name": "Authorization", "valueFrom": login}]
    substrate = {"workerPoolRef": {"name": "pool"}, "snapshotPolicy": {"location": "s3://snapshots/ops"}}
    harness: Json = {"workload": {"image": IMAGE}, "substrate": substrate}
    template: Json = {"modelConfig": {"name": "chat"}, "systemPrompt": "Help."}
    child: Json = {"name": "reader", "description": "Reads mail.", "templateRef": {"name": "reader"}}
    tools = {"mcp": {"server": {"kind": "RemoteMCPServer", "name": "payments"}, "tools": ["refund"]}}
    if version == V1:
        harness["kagent"] = {}
        inline = template | {"tools": [tools, {"subAgent": child}]}
        clerk = manifest(
            "Agent", "ops/clerk", V1, spec={"harnessRef": {"name": "runtime"}, "template": {"inline": inline}}
        )
        if is_dedicated:
            clerk = annotate(clerk, {"render.kagent.dev/dedicated": "reader"})
    else:
        harness |= {"python": {}, "allowedAgentTemplates": {"selector": {}}}
        template["harnesses"] = {"include": [{"name": "runtime"}]}
        if is_dedicated:
            child["isolation"] = "Dedicated"
        clerk = manifest(
            "AgentTemplate", "ops/clerk", V0, spec=template | {"tools": [tools, {"agent": child}]}
        )
    reader = manifest("AgentTemplate", "ops/reader", version, spec=template)
    shared = [
        manifest("Harness", "ops/runtime", version, spec=harness),
        model(openAI={"apiFormat": "responses"}) | {"apiVersion": version},
    ]
    return files(all=[*shared, payments, reader, clerk]) | {"kagent-render.yaml": config()}


@pytest.mark.parametrize("version", [V0, V1])
def test_each_shared_secret_and_host_has_a_line(repo: Repository, version: str) -> None:
    for is_dedicated in (True, False):
        commit_all(repo.path)
        repo.write(write_tree(version, is_dedicated=is_dedicated))
        repo.render()
    result = run("diff", "--offline", "--fail-on", "risk", cwd=repo.path)
    headline, block, *_ = result.out.split("\n\n")
    assert (result.status, headline.startswith("Access widens")) == (0, True)
    assert "now shares Secret payments-admin/token with its parent\n" in block
    assert "now shares host payments.example" in block
    assert "openai" not in block


@pytest.mark.parametrize("version", [V0, V1])
@pytest.mark.parametrize(("to_dedicated", "rules"), [(False, ["egress"]), (True, [])])
def test_sharing_a_sandbox_with_a_shell_is_a_risk(
    repo: Repository, version: str, to_dedicated: bool, rules: list[str]
) -> None:
    # A runtime for Codex that is not ours has a shell.
    catalog = REPOSITORY / "kagent_render/compiler/capabilities/catalog"
    record = yaml.safe_load((catalog / "kagent-runtime-codex.yaml").read_text())
    record["metadata"]["name"] = record["spec"]["runtime"]["name"] = "other"
    digest = IMAGE.partition("@")[2]
    record["spec"] |= {"images": [digest], "transcript": digest}
    del record["spec"]["default"]
    for is_dedicated in (not to_dedicated, to_dedicated):
        commit_all(repo.path)
        text = write_tree(version, is_dedicated=is_dedicated)["all.yaml"]
        text = text.replace("python: {}", "codex: {}").replace("kagent: {}", "codex: {}")
        repo.write(
            {
                "all.yaml": text,
                "record.yaml": record,
                "kagent-render.yaml": config(capabilities=["record.yaml"]),
            }
        )
        repo.render()
    assert [finding["rule"] for finding in repo.run("diff").json["risks"]] == rules


@pytest.mark.parametrize(
    ("variable", "destination", "recipient"),
    [
        ("OPENAI_API_KEY", {}, "api.openai.com"),
        ("TOKEN", {"url": "https://a.example.com"}, "a.example.com"),
        ("TOKEN", {}, "a Harness in ops"),
    ],
)
def test_gateway_keeps_a_secret_with_a_destination_out_of_the_sandbox(
    repo: Repository, variable: str, destination: Json, recipient: str
) -> None:
    objects = harness_secret(variable, **destination)
    del objects["kagent-render.yaml"]  # A project would reject the Secret that has no destination.
    commit_all(repo.path)
    repo.write(objects)
    messages = "; ".join(risk["message"] for risk in repo.run("diff").json["risks"])
    assert [part for part in messages.split("; ") if "ops/platform" in part] == [
        f"Secret ops/platform (key key) goes to {recipient}"
    ]


def test_gateway_does_not_cover_a_key_that_a_sandbox_template_reads(repo: Repository) -> None:
    tree = write_tree(V1, is_dedicated=False)
    text = tree["all.yaml"].replace("https://payments.example", "http://kagent-controller.kagent:8083")
    bench = manifest("SandboxTemplate", "ops/bench", V1, spec={"workload": {"image": IMAGE}})
    repo.write(tree | {"all.yaml": text.replace("refund", "start_sandbox_process")})
    repo.write(controller() | files(bench=bench))
    repo.render()
    repo.commit()
    key = {"secretKeyRef": {"name": "platform", "key": "key"}}
    bench["spec"]["env"] = [{"name": "OPENAI_API_KEY", "valueFrom": key}]
    repo.write(files(bench=bench))
    (risk,) = (risk for risk in repo.run("diff").json["risks"] if risk["rule"] == "credential")
    assert "ops/clerk" in risk["agents"]
