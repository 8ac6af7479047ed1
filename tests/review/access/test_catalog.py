"""The catalog, and the annotation and pins that classify other tools."""

import re
import subprocess
import textwrap
from pathlib import Path

import pytest
import yaml
from kagent_review.access.catalog import Entry, ToolEffect, configure, load_catalog
from pydantic import ValidationError

from kagent_render.manifests.annotations import ABILITIES_ANNOTATION
from tests.review.access.abilities import abilities
from tests.review.access.objects import (
    ADMIN,
    Json,
    agent,
    binding,
    manifest,
    pin,
    remote,
    server,
    to_yaml,
    uses,
    workload,
)
from tests.review.access.real_cluster import connect
from tests.review.inventory.repository import Repository
from tests.running import run
from tests.support import TESTS
from tests.venvs import venv_install

GRAFANA = "mcp/grafana:latest"
GITHUB = "ghcr.io/github/github-mcp-server:v1.5.0"
FLUX = "ghcr.io/controlplaneio-fluxcd/flux-operator-mcp:v0.58.0"
TOOLS = "ghcr.io/kagent-dev/kagent/tools:0.3.2"
OTHER = "example.com/shop"


def program(image: str, options: str = "") -> list[Json]:
    variables = [{"name": name, "value": value} for name, value in re.findall(r"([A-Z_]+)=(\S+)", options)]
    return server(image=image, env=variables, args=[word for word in options.split() if word[0] == "-"])


def claimed(text: object, kind: str = "RemoteMCPServer", image: str = OTHER) -> list[Json]:
    objects = server(image=image)
    next(found for found in objects if found["kind"] == kind)["metadata"]["annotations"] = {
        ABILITIES_ANNOTATION: text
    }
    return objects


def risks(repo: Repository, base: list[Json], head: list[Json]) -> set[str]:
    repo.write({"all.yaml": to_yaml(base)})
    repo.commit()
    repo.write({"all.yaml": to_yaml(head)})
    result = repo.run("diff")
    assert result.status == 0
    return {finding["rule"] for finding in result.json["risks"]}


@pytest.mark.parametrize(
    ("image", "options", "tools", "expected"),
    [
        (GRAFANA, "", "search_dashboards", ""),
        (GRAFANA, "", "update_dashboard", "write"),
        (GRAFANA, "-disable-write", "update_dashboard grafana_api_request", ""),
        (GRAFANA, "--read-only", "update_dashboard", "write"),
        (GRAFANA, "--disable-write --enable-write-tools=update_dashboard", "update_dashboard", "write"),
        (GITHUB, "", "", "write"),
        (GITHUB, "GITHUB_READ_ONLY=1", "", ""),
        (GITHUB, "GITHUB_READ_ONLY=1 --read-only=false", "", "write"),
        (FLUX, "--read-only", "", ""),
        (FLUX, "--read-only --mask-secrets=false", "", "read-secrets *"),
        (FLUX, "", "suspend_flux_reconciliation", "change-cluster *"),
        ("mcp/fetch", "", "", "send-data"),
        ("mcp/aws-documentation", "", "read_documentation", ""),
        ("ghcr.io/kagent-dev/doc2vec/mcp:1.1.14", "", "", ""),
        (TOOLS, "--read-only --tools=k8s", "", "read-secrets *"),
    ],
)
def test_options(repo: Repository, image: str, options: str, tools: str, expected: str) -> None:
    assert abilities(repo, agent(uses(tools)), *program(image, options), ADMIN) == expected


@pytest.mark.parametrize(
    ("tool", "expected"),
    [
        ("k8s_check_service_connectivity", "send-data"),
        ("cilium_fqdn_cache", "write"),
        ("k8s_describe_resource", "read-secrets *"),
    ],
)
def test_tool_that_needs_a_role(repo: Repository, tool: str, expected: str) -> None:
    assert abilities(repo, agent(uses(tool)), *server(), ADMIN) == expected
    assert abilities(repo, agent(uses(tool)), *server(), binding("a", "view")) == ""


@pytest.mark.parametrize(
    ("rest", "header", "expected"),
    [
        ("/mcp/", "false", "write"),
        ("/mcp/", "true", ""),
        ("/mcp/x/repos/readonly", "", ""),
        (".example.com/readonly", "", "unknown"),
    ],
)
def test_hosted_github(repo: Repository, rest: str, header: str, expected: str) -> None:
    hosted = remote(url=f"https://api.githubcopilot.com{rest}")
    hosted["spec"]["headersFrom"] = [{"name": "X-MCP-Readonly", "value": header}] if header else []
    assert abilities(repo, agent(uses("push_files")), hosted) == expected


def test_servers_of_an_unreviewed_chart(repo: Repository) -> None:
    tools = uses("update_dashboard", server="kagent-grafana-mcp"), uses("", server="kagent-querydoc")
    assert abilities(repo, agent(*tools)) == "write"


@pytest.mark.parametrize(
    ("image", "before", "after"),
    [(GITHUB, "add_issue_comment", "push_files"), (TOOLS, "k8s_describe_resource", "k8s_get_resources")],
)
def test_one_tool_does_not_excuse_another(repo: Repository, image: str, before: str, after: str) -> None:
    rest = [*program(image), ADMIN]
    assert risks(repo, [agent(uses(before)), *rest], [agent(uses(after)), *rest]) == {"ability"}


@pytest.mark.parametrize(
    ("image", "before", "after", "expected"),
    [
        (GRAFANA, "", "--disable-write", set()),
        (GRAFANA, "--disable-write", "", {"ability"}),
        (GITHUB, "GITHUB_TOOLSETS=issues", "GITHUB_TOOLSETS=all", {"ability"}),
    ],
)
def test_changed_options(repo: Repository, image: str, before: str, after: str, expected: set[str]) -> None:
    medic = agent(uses(""))
    assert risks(repo, [medic, *program(image, before)], [medic, *program(image, after)]) == expected


@pytest.mark.parametrize(
    "mistake", [{"abilites": []}, {"abilities": ["wirte"]}, {"requests": ["gte secrets"]}]
)
def test_schema(mistake: Json) -> None:
    with pytest.raises(ValidationError, match="1 validation error"):
        Entry.model_validate(
            {"image": "a", "versions": ["1"], "toolsets": {"all": [{"tools": ["a"], **mistake}]}}
        )


def test_no_tool_is_listed_twice() -> None:
    for entry in load_catalog().values():
        tools = [tool for groups in entry.toolsets.values() for group in groups for tool in group.tools]
        assert len(tools) == len(set(tools))


def install(name: str) -> Path:
    return venv_install(TESTS / "oracles/catalog", name).with_name(name)


@pytest.mark.server
@pytest.mark.parametrize("read_only", ["true", "false"])
def test_real_grafana(read_only: str) -> None:
    command = install("mcp-grafana"), "--usage-stats=disabled", f"--disable-write={read_only}"
    usage = subprocess.run([*command, "--help"], capture_output=True, text=True).stderr
    categories = ",".join(re.findall(r"-disable-(\w+)", usage))
    with connect(*command, f"--enabled-tools={categories}") as request:
        real = request("tools/list")["result"]["tools"]
    ours = configure("grafana", {"disable-write": read_only}).tools
    assert len(real) > 80
    for tool in real:
        assert ours[tool["name"]] is not None
        assert (ours[tool["name"]] == ToolEffect()) == tool["annotations"].get("readOnlyHint", False), tool


@pytest.mark.server
def test_real_fetch(repo: Repository) -> None:
    with connect(install("mcp-server-fetch")) as request:
        (real,) = request("tools/list")["result"]["tools"]
    assert list(configure("fetch", {}).tools) == [real["name"]]
    repo.write(pin(download={key: real[key] for key in ("annotations", "inputSchema")}))
    assert abilities(repo, agent(uses("download")), *program(OTHER)) == "send-data"


@pytest.mark.parametrize(
    ("name", "schema", "expected"),
    [
        ("baseURL", {}, "send-data"),
        ("pages", {"items": {"format": "uri"}}, "send-data"),
        ("security", {}, ""),
    ],
)
def test_pinned_tool_with_a_url(repo: Repository, name: str, schema: Json, expected: str) -> None:
    repo.write(pin(read={"readOnly": True, "inputSchema": {"properties": {name: {"title": "A", **schema}}}}))
    assert abilities(repo, agent(uses("read")), *program(OTHER)) == expected


@pytest.mark.parametrize("kind", ["RemoteMCPServer", "Service"])
@pytest.mark.parametrize(
    ("tools", "expected"),
    [
        ("find_order", ""),
        ("find_and_fix", "write"),
        ("find_web", "send-data"),
        ("refund", "unknown"),
        ("", "send-data; write; unknown"),
    ],
)
def test_annotation(repo: Repository, kind: str, tools: str, expected: str) -> None:
    objects = claimed("find_*: []\nfind_and_fix: [write]\n'*_web': [send-data]", kind)
    assert abilities(repo, agent(uses(tools)), *objects) == expected


def test_claimed_shell_has_the_roles_of_its_server(repo: Repository) -> None:
    assert "read-secrets *" in abilities(repo, agent(uses("run")), *claimed("run: [run-code]"), ADMIN)


def test_annotation_does_not_override_the_catalog(repo: Repository) -> None:
    assert abilities(repo, agent(uses("fetch")), *claimed("fetch: []", image="mcp/fetch")) == "send-data"


def test_annotation_does_not_cover_another_backend(repo: Repository) -> None:
    spec = {
        "hostnames": ["mcp.example.com"],
        "rules": [{"backendRefs": [{"name": "tools"}, {"name": "wiki"}]}],
    }
    route = manifest("HTTPRoute", "ops/all", "gateway.networking.k8s.io/v1", spec=spec)
    objects = [
        agent(uses("edit")),
        remote(url="https://mcp.example.com"),
        route,
        *claimed("'*': []", "Service")[1:],
    ]
    assert abilities(repo, *objects, *workload("ops/wiki", image=OTHER)) == "unknown"


@pytest.mark.parametrize(
    "before", [None, "'*': [write]", "'*': []\nrefund: [write]", "'*': []\nre*: [write]"]
)
def test_new_claim_is_a_risk(repo: Repository, before: str | None) -> None:
    medic = agent(uses("refund"))
    assert risks(repo, [medic, *claimed(before)], [medic, *claimed("'*': []")]) == {"claim"}


@pytest.mark.parametrize(
    "text", ["*: []", "refund: write", "refund: [wirte]", "a?: []", "[]", "1: [{}]", {"refund": []}]
)
def test_malformed_annotation(repo: Repository, text: object) -> None:
    agents = [agent(uses("refund")), agent(uses("refund"), name="clerk")]
    assert abilities(repo, *agents, *claimed(text, "Service")) == "unknown"
    for command in ("show", "diff"):
        result = repo.run(command)
        (error,) = result.json["diagnostics"]
        assert (error["reason"], ABILITIES_ANNOTATION in error["field"], result.status) == (
            "InvalidSpec",
            True,
            1,
        )
    assert risks(repo, [*agents, *claimed(text, "Service")], [*agents, *claimed("refund: [write]")]) == {
        "claim"
    }


def test_show_prints_an_annotation_that_works(repo: Repository) -> None:
    repo.write({"all.yaml": to_yaml([agent(uses("")), *program(OTHER)])})
    printed = re.search(rf" *{ABILITIES_ANNOTATION}: .*(\n .*)+", run("show", "medic", cwd=repo.path).out)
    assert printed
    text = yaml.safe_load(textwrap.dedent(printed[0]))[ABILITIES_ANNOTATION].replace("[unknown]", "[write]")
    assert abilities(repo, agent(uses("")), *claimed(text)) == "write"
