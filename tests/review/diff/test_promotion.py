"""Test `diff --projects`."""

import shutil
from pathlib import Path
from typing import Any

import jsonschema
import pytest
from syrupy.assertion import SnapshotAssertion

from tests.git_repositories import git
from tests.review.access.objects import binding, manifest, workload
from tests.review.diff.fleet import Fleet, agent
from tests.review.inventory.repository import EXAMPLE, config
from tests.running import Run, run
from tests.support import find_program

pytestmark = pytest.mark.oracle


def compare(fleet: Fleet) -> Run:
    fleet.render_all()
    return fleet.run("diff", "--projects", "staging", "prod", "--exit-code")


def list_fields(result: Run, key: str) -> set[str]:
    return {"/".join(change["field"]) for entry in result.json[key] for change in entry["changes"]}


def test_example_differs_only_in_its_model(tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    find_program("kustomize")
    example = Fleet(shutil.copytree(EXAMPLE, tmp_path / "example"))
    git(example.path, "init", "--quiet")
    command = ("diff", "--projects", "staging", "production")
    result = example.run(*command)
    jsonschema.validate(result.json, run("schema", "diff", cwd=tmp_path).json)
    assert (result.status, list_fields(result, "agents"), list_fields(result, "placement")) == (
        0,
        {"spec/model"},
        {"namespace"},
    )
    assert example.print(*command).out + example.print(*command, "-o", "markdown").out == snapshot


def test_placement_is_listed_and_passes(fleet: Fleet) -> None:
    edits = [
        ("Harness/runtime", "/spec/substrate/snapshotPolicy/location", "s3://prod/shop"),
        ("Harness/runtime", "/spec/substrate/workerPoolRef/name", "large"),
        ("ModelConfig/model", "/spec/apiKeySecret", "prod-key"),
        ("ModelConfig/model", "/spec/openAI", {"baseUrl": "https://proxy.example.com/v1"}),
        ("RemoteMCPServer/orders", "/spec/url", "https://prod.example.com/mcp"),
        ("RemoteMCPServer/orders", "/spec/headersFrom/0/valueFrom/name", "prod-login"),
    ]
    for edit in edits:
        fleet.patch("prod", *edit)
    fleet.replace("spec:\n", "spec:\n  substrate: {resources: {memory: 4Gi}}\n", "prod/kagent-render.yaml")
    result = compare(fleet)
    assert (result.status, result.json["agents"], result.json["unchanged"]) == (0, [], 5)
    assert len(list_fields(result, "placement")) == len(edits) + 2  # The namespace and the resources.
    listing = fleet.print("diff", "--projects", "staging", "prod").out
    assert "~ removes substrate.resources.memory 4Gi" in listing


def test_projects_can_be_named_from_inside_one(fleet: Fleet) -> None:
    assert Fleet(fleet.path / "staging").print("diff", "--projects", "staging", "prod").status == 0


def test_projects_with_an_output_branch_are_compared_by_their_sources(fleet: Fleet) -> None:
    git(fleet.path, "rm", "-r", "--quiet", "*/rendered/*")
    command = ("diff", "--projects", "staging", "prod", "--exit-code")
    missing = fleet.print(*command)
    assert (missing.status, "spec.outputBranch" in missing.err) == (2, True)
    for name in ("staging", "prod"):
        fleet.replace("spec:\n", f"spec:\n  outputBranch: {name}\n", f"{name}/kagent-render.yaml")
    assert fleet.print(*command).status == 0
    fleet.patch("staging", "ModelConfig/model", "/spec/model", "large")
    assert list_fields(fleet.run(*command), "agents") == {"spec/model"}


@pytest.mark.parametrize(
    ("target", "field", "value"),
    [
        ("ConfigMap/prompts", "/data/shared", "Be brief."),
        ("Harness/runtime", "/spec/env/0/value", "debug"),
        ("Harness/runtime", "/spec/workload/image", f"registry.example.com/runtime@sha256:{'2' * 64}"),
        ("Harness/runtime", "/metadata/annotations", {"namespace": "other"}),
        ("ModelConfig/model", "/spec/openAI", {"baseUrl": "https://proxy.example.com", "maxTokens": 5}),
        ("RemoteMCPServer/orders", "/spec/url", "https://orders.example.com/mcp?read_only=true"),
        ("Agent/billing", "/spec/template/inline/tools/0/mcp/requireApproval", False),
        ("Agent/billing", "/spec/template/inline/tools", []),
    ],
)
def test_anything_else_is_behaviour(fleet: Fleet, target: str, field: str, value: object) -> None:
    fleet.patch("prod", target, field, value)
    result = compare(fleet)
    assert (result.status, list_fields(result, "placement")) == (1, {"namespace"})
    assert fleet.run("diff", "--projects", "prod", "staging", "--exit-code").status == 1


def test_queries_that_are_hidden_alike_are_behaviour(fleet: Fleet) -> None:
    for name, features in (("staging", "docs"), ("prod", "database,functions")):
        url = f"https://{name}.example.com/mcp?features={features}"
        fleet.patch(name, "RemoteMCPServer/orders", "/spec/url", url)
    result = compare(fleet)
    assert (result.status, list_fields(result, "agents")) == (1, {"spec/url"})


@pytest.mark.parametrize("prefix", ["mcp", "tools/" * 30 + "mcp"], ids=["short", "long"])
def test_path_of_a_url_is_listed_as_placement(fleet: Fleet, prefix: str) -> None:
    for name, path in (("staging", "readonly"), ("prod", "everything")):
        fleet.patch(
            name, "RemoteMCPServer/orders", "/spec/url", f"https://{name}.example.com/{prefix}/{path}"
        )
    assert compare(fleet).status == 0
    for form in ("text", "markdown"):
        listing = "".join(fleet.print("diff", "--projects", "staging", "prod", "-o", form).out.split())
        assert ("/readonly" in listing, "/everything" in listing) == (True, True)


def test_prompt_counts_as_each_agent_gets_it(fleet: Fleet) -> None:
    fleet.patch("prod", "ConfigMap/prompts", "/data/unused", "For another agent.")
    assert compare(fleet).status == 0
    fleet.add(
        "base",
        agent(
            "extra",
            systemPromptFrom=None,
            systemPrompt="In {{ .AgentTemplateNamespace }}.",
            promptTemplate={},
        ),
    )
    assert list_fields(compare(fleet), "agents") == {"prompt"}


def test_common_label_is_one_difference(fleet: Fleet) -> None:
    fleet.replace("patches:", "labels: [{pairs: {tier: gold}}]", "prod/kustomization.yaml")
    assert compare(fleet).status == 1
    assert fleet.print("diff", "--projects", "staging", "prod").out.count("gold") == 1


def test_role_of_a_server_is_behaviour(fleet: Fleet) -> None:
    role = binding("ops/tools", "view", "default/tools")
    fleet.add("base", manifest("ServiceAccount", "tools"), *workload("tools"), role)
    for name in ("staging", "prod"):
        fleet.patch(name, "RemoteMCPServer/orders", "/spec/url", f"https://tools.shop-{name}.svc/mcp")
    assert compare(fleet).json["agents"] == []
    fleet.patch("prod", "RoleBinding/tools", "/roleRef/name", "edit")
    (entry,) = compare(fleet).json["agents"]
    assert {change["topic"] for change in entry["changes"]} == {"permission"}


def test_agents_on_one_side_are_listed(fleet: Fleet) -> None:
    fleet.add("staging", agent("newer"))
    fleet.add("prod", agent("older"))
    result = compare(fleet)
    assert result.status == 1
    assert {entry["name"]: entry["change"] for entry in result.json["agents"]} == {
        "newer": "added",
        "older": "removed",
    }


def test_name_that_is_not_unique_is_not_paired(fleet: Fleet) -> None:
    fleet.write(
        {
            f"teams/{name}/kustomization.yaml": {"namespace": name, "resources": ["../../base"]}
            for name in "ab"
        }
    )
    fleet.write({"prod/kustomization.yaml": {"resources": ["../teams/a", "../teams/b"]}})
    assert [entry["change"] for entry in compare(fleet).json["agents"]] == ["added"] * 5 + ["removed"] * 10


@pytest.mark.parametrize(
    ("old", "new", "reason"), [("small", "large", "LockStale"), ("workload", "worklod", "UnknownField")]
)
def test_stale_or_invalid_project_is_an_error(fleet: Fleet, old: str, new: str, reason: str) -> None:
    fleet.replace(old, new)
    result = fleet.print("diff", "--projects", "staging", "prod")
    assert (result.status, result.out, reason in result.err) == (2, "", True)


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [
        ("staging base", "`base` is not a project"),
        ("staging prod/rendered", "is not a project"),
        ("staging absent", "is not a project"),
        ("staging live", "`eu/live` or `us/live`"),
        ("staging ./staging/", "the same project"),
        ("staging prod HEAD", "with revisions"),
        ("staging prod --cluster", "with `--cluster`"),
        ("staging prod --staged", "with `--staged`"),
        ("staging prod --fail-on risk", "with `--fail-on`"),
    ],
)
def test_bad_arguments(fleet: Fleet, arguments: str, problem: str) -> None:
    fleet.write({f"{region}/live/kagent-render.yaml": config() for region in ("eu", "us")})
    result = fleet.print("diff", "--projects", *arguments.split())
    assert (result.status, result.out) == (2, "")
    assert problem in result.err


def pin(*tools: str) -> object:
    definitions = [
        {"name": name, "description": "A tool.", "inputSchema": {"type": "object"}} for name in tools
    ]
    return {"apiVersion": "render.kagent.dev/v1alpha1", "kind": "ToolPin", "spec": {"tools": definitions}}


def compare_both_ways(fleet: Fleet) -> tuple[str, str]:
    """Check that the projects differ whichever comes first. Return both reports."""
    fleet.render_all()
    forward, backward = (
        fleet.print("diff", "--projects", *names, "--exit-code")
        for names in (("staging", "prod"), ("prod", "staging"))
    )
    assert (forward.status, backward.status) == (1, 1)
    return " ".join(forward.out.split()), " ".join(backward.out.split())


@pytest.mark.parametrize("in_staging", [["search"], None], ids=["smaller pin", "no pin"])
def test_tool_that_only_production_has_is_behaviour(fleet: Fleet, in_staging: list[str] | None) -> None:
    for name in ("staging", "prod"):
        fleet.patch(name, "Agent/billing", "/spec/template/inline/tools/0/mcp/tools", [])
    fleet.write({"prod/.kagent/tools/shop-prod/orders.yaml": pin("search", "delete_all")})
    if in_staging:
        fleet.write({"staging/.kagent/tools/shop-staging/orders.yaml": pin(*in_staging)})
    # Another difference must not hide it.
    fleet.patch("prod", "ModelConfig/model", "/spec/model", "large")
    for report in compare_both_ways(fleet):
        assert "delete_all" in report


@pytest.mark.parametrize(
    ("in_production", "expected"),
    [
        (binding("ops/admin", "cluster-admin", "shop-prod/tools"), "do everything"),
        (binding("ops/custom", "defined-elsewhere", "shop-prod/tools"), "defined-elsewhere"),
        (manifest("ServiceAccount", "tools"), "not in Git"),
    ],
    ids=["known role", "unknown role", "known account"],
)
def test_unknown_account_hides_no_difference(fleet: Fleet, in_production: Any, expected: str) -> None:
    fleet.add("base", *workload("tools"))
    for name in ("staging", "prod"):
        fleet.patch(name, "RemoteMCPServer/orders", "/spec/url", f"https://tools.shop-{name}.svc/mcp")
    assert compare(fleet).status == 0
    fleet.add("prod", in_production)
    assert all(expected in report for report in compare_both_ways(fleet))
