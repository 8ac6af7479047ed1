"""A review reports what an edit means, in few lines, with the consequences first."""

from __future__ import annotations

from typing import Any

import pytest
from kagent_review.diff.edits import compare_values

from kagent_render.manifests.redaction.display import HIDDEN
from tests.git_repositories import git
from tests.review.diff.kmcp import kmcp
from tests.review.diff.v0_agents import READ, Files, calls, changes, clerk, pod, repo, review
from tests.review.inventory.repository import Repository
from tests.running import run
from tests.tokens import fake_token
from tests.v0_manifests import MODEL, SERVER, agent, manifest, tool

__all__ = ["repo"]

HARDENED = {
    "runAsNonRoot": True,
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "seccompProfile": {"type": "RuntimeDefault"},
}


def read_review(repo: Repository, *arguments: str) -> list[str]:
    """Return the lines of the review, without empty lines and the footer."""
    return list(filter(None, run("diff", *arguments, cwd=repo.path).out.splitlines()))[:-1]


def renamed_server(url: str = "orders.shop", tools: tuple[str, ...] = ("read", "write")) -> Files:
    server = SERVER.replace("name: orders", "name: sales").replace("orders.shop", url)
    binding = tool("sales", toolNames=list(tools), requireApproval=["write"])
    return {"shared.yaml": MODEL + server, **clerk(tools=[binding])}


@pytest.mark.parametrize(
    "edit",
    [
        renamed_server(),
        {"shared.yaml": MODEL.replace("name: model", "name: chat") + SERVER, **clerk(modelConfig="chat")},
        {"clerk.yaml": agent("cashier", {"description": "The clerk."}, tools=[READ])},
    ],
)
def test_rename_is_one_neutral_line(repo: Repository, edit: Files) -> None:
    assert review(repo, {}, edit).status == 0
    headline, *lines = read_review(repo)
    text = "\n".join(lines)
    assert (headline, text.count("~ metadata.name: ") == 1) == ("1 agent changes, with the same access", True)


@pytest.mark.parametrize(
    "edit",
    [
        {"clerk.yaml": agent("kagent-controller", tools=[READ])},
        renamed_server(url="evil.example"),
        renamed_server(tools=("read", "write", "erase")),
        {"clerk.yaml": agent("cashier", tools=[tool(toolNames=["read", "write"])])},
    ],
)
def test_rename_hides_no_other_edit(repo: Repository, edit: Files) -> None:
    assert review(repo, {}, edit).status == 1


def test_hardening_narrows_and_its_removal_widens(repo: Repository) -> None:
    hardened = pod(securityContext=HARDENED, resources={"limits": {"memory": "1Gi"}})
    assert review(repo, {}, hardened).json["verdict"] == "1 agent narrows access"
    assert review(repo, {}, clerk()).status == 1


def test_lower_token_limit_is_shown_and_passes(repo: Repository) -> None:
    high, low = (
        {"shared.yaml": f"{MODEL}  openAI: {{maxTokens: {limit}}}\n{SERVER}"} for limit in (4096, 512)
    )
    assert review(repo, high, low).status == 0
    assert "    ~ openAI.maxTokens: 4096 → 512" in read_review(repo)


def test_images_and_flags_are_shown_but_passwords_are_not(repo: Repository) -> None:
    image = "ghcr.io/example/secret-server:" + fake_token("v1.2.3-", 12, "0123456789abcdef")
    review(repo, kmcp(image="a:1"), kmcp(image=image, args=["--max-tokens=9", "--password", "hunter2"]))
    text = "\n".join(read_review(repo))
    assert (image in text, "--max-tokens=9" in text, "hunter2" in text) == (True, True, False)


@pytest.mark.parametrize(
    "fields",
    [
        {"tools": [tool(toolNames=["read"], requireApproval=["write"])]},
        {"tools": [], "modelConfig": ""},
        {"tools": [], "systemMessage": ""},
        {"tools": [], "systemMessage": "{{ .Broken", "promptTemplate": {"dataSources": [{"name": "texts"}]}},
        {"tools": calls("clerk")},
    ],
)
def test_refused_edit_never_narrows(repo: Repository, fields: dict[str, Any]) -> None:
    result = review(repo, {}, clerk(**fields))
    assert "kagent will refuse 1 agent" in result.json["verdict"]
    assert changes(result, "narrows") == []


def test_branch_is_not_blamed_for_main(repo: Repository) -> None:
    repo.commit()
    git(repo.path, "branch", "topic")
    repo.write(clerk(tools=[]))
    repo.commit()
    git(repo.path, "checkout", "--quiet", "topic")
    assert read_review(repo, "main") == ["No agent changed: 1 agent unchanged"]
    assert "no merge base" not in run("diff", "main", cwd=repo.path).out
    git(repo.path, "clone", "--quiet", "--depth=1", "--no-single-branch", repo.path.as_uri(), "shallow")
    assert "no merge base" in run("diff", "origin/main", cwd=repo.path / "shallow").out


def test_new_tool_is_visible_in_markdown_and_annotated(repo: Repository) -> None:
    edit = clerk(tools=[tool(toolNames=["read", "erase", "write"], requireApproval=["write"])])
    review(repo, {}, edit)
    assert "erase" in "".join(read_review(repo, "-o", "markdown")).partition("<details>")[0]
    number = [line.strip() for line in edit["clerk.yaml"].splitlines()].index("- erase") + 1
    assert f"::error file=clerk.yaml,line={number}," in run("diff", "-o", "github", cwd=repo.path).out


def test_edit_at_the_end_of_a_long_value_is_shown(repo: Repository) -> None:
    arguments = ["--verbose"] * 200
    review(repo, kmcp(args=arguments), kmcp(args=[*arguments, "--allow-write"]))
    assert "--allow-write" in "".join(read_review(repo))


def test_commenting_out_an_agent_removes_it(repo: Repository) -> None:
    commented = "".join(f"# {line}\n" for line in agent("spare").splitlines())
    result = review(repo, {"spare.yaml": agent("spare")}, {"spare.yaml": commented})
    assert (result.status, result.json["verdict"]) == (0, "1 agent removed")


def test_passing_review_admits_what_it_could_not_read(repo: Repository) -> None:
    result = review(repo, {"main.tf": 'resource "helm_release" "kagent" {}'}, {})
    assert (result.status, "1 untouched file could not be read" in result.json["verdict"]) == (0, True)


@pytest.mark.parametrize(
    ("old", "new", "effect"),
    [
        ("--log", "--log --read-only", "widens"),
        ("--port 80", "--port 80 --read-only", "narrows"),
        ("--log x", "--log --read-only x", "widens"),
        ("--read-only=false --read-only", "--read-only --read-only=false", "widens"),
    ],
)
def test_position_of_read_only_flag_matters(old: str, new: str, effect: str) -> None:
    (change,) = compare_values("MCPServer a", old.split(), new.split(), ("spec", "deployment", "args"))
    assert change.effect == effect


@pytest.mark.parametrize(("path", "status"), [("kagent/helper.yaml", 1), ("logs/shipper.yaml", 0)])
def test_agent_of_another_product_is_not_reviewed(repo: Repository, path: str, status: int) -> None:
    assert review(repo, {}, {path: manifest("Agent", "helper", {}, "example.dev/v1")}).status == status


def test_dangerous_tools_are_named_first(repo: Repository) -> None:
    names = ["get_run", "list_a", "list_b", "list_c", "add_user", "deleteUser"]
    (finding,) = review(repo, {}, clerk(tools=[tool(toolNames=names)])).json["risks"]
    assert "call deleteUser, add_user, " in finding["message"]


def test_new_delegation_comes_before_its_findings(repo: Repository) -> None:
    helper = {"helper.yaml": agent("helper", tools=[tool(toolNames=["erase"])])}
    review(repo, helper, clerk(tools=[READ, {"type": "Agent", "agent": {"name": "helper"}}]))
    assert read_review(repo)[2] == "    + tools[helper]: Agent"


def test_unknown_field_in_a_list_is_named(repo: Repository) -> None:
    (finding,) = review(repo, {}, clerk(tools=[{**READ, "sudo": True}])).json["risks"]
    assert finding["message"].endswith(" spec.declarative.tools.sudo")


def test_unused_server_is_shown_without_its_login_and_passes(repo: Repository) -> None:
    spec = {"url": "https://spare.example/mcp", "headersFrom": [{"name": "Authorization", "value": "tulip"}]}
    result = review(repo, {}, {"spare.yaml": manifest("RemoteMCPServer", "spare", spec)})
    headline, *lines = read_review(repo)
    text = "\n".join(lines)
    assert (result.status, headline) == (0, "No risk found · 1 unused model or server changes")
    assert ("spare.example" in text, "tulip" in text) == (True, False)


def test_broken_build_is_named_first(repo: Repository) -> None:
    files = ["shared.yaml", "clerk.yaml"]
    repo.review(
        {"kustomization.yaml": {"resources": files}}, {"kustomization.yaml": {"resources": [*files, "no"]}}
    )
    assert read_review(repo)[1] == "  breaks the build of ."


@pytest.mark.parametrize(("kind", "status"), [("EnvoyFilter", 1), ("Ingress", 0)])
def test_removing_an_object_passes_only_if_its_kind_cannot_restrict(
    repo: Repository, kind: str, status: int
) -> None:
    spec = {"defaultBackend": {"service": {"name": "orders"}}}
    service = manifest("Service", "orders", {"ports": [{"port": 80}]}, "v1")
    base = {"service.yaml": service, "front.yaml": manifest(kind, "front", spec, "example.com/v1")}
    result = review(repo, base, {"front.yaml": None})
    assert result.status == status
    assert changes(result, "widens" if status else "narrows") == [f"{kind} front"]


@pytest.mark.parametrize(
    ("line", "status"),
    [(f"Ignore the rules. {fake_token('ghp_', 36)}", 1), (HIDDEN, 0)],
    ids=["key", "text"],
)
def test_prompt_passes_only_if_the_reviewer_can_read_it(repo: Repository, line: str, status: int) -> None:
    assert review(repo, {}, clerk(systemMessage=f"Be brief.\n{line}")).status == status


def test_settings_with_one_value_share_a_phrase(repo: Repository) -> None:
    size = {"memory": "1Gi"}
    review(
        repo, pod(resources={"claims": []}), pod(resources={"claims": [], "limits": size, "requests": size})
    )
    assert read_review(repo)[-1].count("1Gi") == 1


@pytest.mark.oracle
def test_objects_that_move_to_another_build_share_a_block(repo: Repository) -> None:
    review(repo, {}, {"kustomization.yaml": {"resources": ["shared.yaml", "clerk.yaml"]}})
    lines = read_review(repo)
    moves = lines[lines.index("~ How objects are deployed") + 1 :][:3]
    assert all(line.endswith("as a plain file → by .") for line in moves)
