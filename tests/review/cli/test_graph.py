"""Tests for the `graph` command."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.cli.graph import FORMATS
from tests.git_repositories import git
from tests.render.agentplugin.platform import AGENT_FILES
from tests.render.team import edit
from tests.running import Run, run
from tests.support import find_program

PAIR = "team/lead"


@pytest.fixture(scope="module")
def project(rendered_team: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A project with both pairs and PlatformAgents. Tests must not modify it."""
    directory = shutil.copytree(rendered_team, tmp_path_factory.mktemp("graph") / "both")
    for name, text in AGENT_FILES.items():
        (directory / name).write_text(text)
    edit(directory / "kagent-render.yaml", "spec:\n", 'spec:\n  kubeVersion: "1.35"\n')
    return directory


def graph(directory: Path, *args: str) -> Run:
    return run("graph", "--offline", *args, cwd=directory)


def headings(result: Run) -> list[str]:
    return [line.split()[0] for line in result.out.splitlines() if line.count("/") and line[0].isalpha()]


@pytest.mark.parametrize("flags", [[], ["--all"], ["--brief"]], ids=["sandboxes", "full", "brief"])
def test_text_output(project: Path, flags: list[str], snapshot: SnapshotAssertion) -> None:
    result = graph(project, PAIR, *flags)
    assert result.status == 0
    assert result.out == snapshot


ALL = ["team/critic", "team/helper", PAIR, "lab/keeper", "ops/platform-agent"]
SUBJECTS = [
    (("--all",), ALL),
    ((PAIR,), [PAIR]),
    (("ops/platform-agent", PAIR), [PAIR, "ops/platform-agent"]),
    ((".",), ALL[2:]),
    ((PAIR, "."), [PAIR]),
    ((".", PAIR, "rendered"), [PAIR]),
]


@pytest.mark.parametrize(("args", "expected"), SUBJECTS)
def test_arguments_select_subjects(project: Path, args: tuple[str, ...], expected: list[str]) -> None:
    assert headings(graph(project, "--brief", *args)) == expected


UNKNOWN = {
    "misspelled pair": ("team/runtime/laed",),
    "unknown name": ("none",),
    "escape in name": ("\x1b[31m",),
    "misspelled object": ("--impact", "ModelConfig/asw"),
    "escape in object": ("--impact", "\x1b]0;x"),
    "outside path": ("--impact", "../../etc/passwd"),
}


@pytest.mark.parametrize("args", UNKNOWN.values(), ids=UNKNOWN)
def test_unknown_name(project: Path, args: tuple[str, ...], snapshot: SnapshotAssertion) -> None:
    result = graph(project, *args)
    assert (result.status, result.out) == (2, "")
    assert result.err == snapshot
    assert "\x1b" not in result.err


QUERIES = [
    ("ModelConfig/aws", ["team/critic", "team/helper", PAIR]),
    ("RemoteMCPServer/search", [PAIR]),
    ("team/remotemcpserver/search", [PAIR]),
    ("Harness/runtime", ALL[:3]),
    ("registry.example.com/runtime", ALL[:3]),
    ("AgentPlugin/probe", ["lab/keeper"]),
    ("PlatformAgent/keeper", ["lab/keeper"]),
    ("ConfigMap/texts/rules", [PAIR]),
    ("inputs.yaml", ["team/critic", "team/helper", PAIR]),
    ("./helper.yaml", ["team/helper", PAIR]),
    ("Secret/slack", ["ops/platform-agent"]),
    ("registry.example.com/plugins/stockout", ["ops/platform-agent"]),
    ("kagent-render.yaml", ALL),
]


@pytest.mark.parametrize(("query", "expected"), QUERIES, ids=[query for query, _ in QUERIES])
def test_impact_lists_dependents(project: Path, query: str, expected: list[str]) -> None:
    result = graph(project, "--impact", query)
    assert result.status == 0
    assert headings(result) == expected


@pytest.mark.parametrize("query", ["ops/ModelConfig/aws", "aws", "", "/", "ConfigMap/texts/none/more"])
def test_impact_of_nothing(project: Path, query: str) -> None:
    assert graph(project, "--impact", query).status == 2


def test_impact_without_dependents(project: Path) -> None:
    result = graph(project, "--impact", "Secret/aws/AWS_SESSION_TOKEN")
    assert result.status == 2
    result = graph(project, "--impact", "AgentTemplate/critic", "ops/platform-agent")
    assert (result.status, result.out, result.err) == (0, "", "AgentTemplate/critic affects nothing\n")


def test_impact_shows_chain_and_binding(project: Path) -> None:
    out = graph(project, "--impact", "Secret/aws/AWS_BEARER_TOKEN_BEDROCK", PAIR).out
    chain = "Secret/aws/AWS_BEARER_TOKEN_BEDROCK → ModelConfig/aws → AgentTemplate"
    assert f"├─ {chain}/lead\n" in out
    assert f"├─ {chain}/helper, bound as helper\n" in out


def test_json_output(project: Path) -> None:
    document = graph(project, "-o", "json").json
    assert list(document) == ["agents", "platformAgents", "unreviewed", "diagnostics", "changed"]
    lead = next(pair for pair in document["agents"] if pair["template"] == "lead")
    assert [(agent["path"], agent["isolation"], agent["runtime"]) for agent in lead["agents"]] == [
        ("", "Dedicated", ""),
        ("helper", "Shared", ""),
        ("critic", "Dedicated", "critic"),
    ]
    assert next(use for use in lead["agents"][0]["uses"] if use["kind"] == "ConfigMap") == {
        "namespace": "team",
        "environment": "",
        "risks": [],
        "kind": "ConfigMap",
        "name": "texts",
        "keys": ["rules"],
        "details": [],
        "through": None,
        "source": "inputs.yaml",
    }
    assert [runtime["path"] for runtime in lead["runtimes"]] == ["", "critic"]
    plugins = {plugin["name"]: plugin for agent in document["platformAgents"] for plugin in agent["plugins"]}
    assert {use["kind"] for use in plugins["stockout"]["uses"]} == {"Image", "Secret"}


def test_impact_json_output(project: Path) -> None:
    document = graph(project, "-o", "json", "--impact", "RemoteMCPServer/search").json
    ways = [{"through": ["RemoteMCPServer/search", "AgentTemplate/lead"], "agent": ""}]
    assert document["reaches"] == [{"name": "team/runtime/lead", "kind": "Agent", "ways": ways}]


CYCLE = "  tools:\n  - subAgent: {name: back, description: d, templateRef: {name: lead}}\n"
BROKEN: list[tuple[str, str, str, str, list[str]]] = [
    ("a missing model", "lead.yaml", "name: aws", "name: none", ["lead", "helper", "critic"]),
    ("a missing template", "lead.yaml", "Ref: {name: helper}", "Ref: {name: x}", ["lead", "critic"]),
    ("a cycle", "helper.yaml", "  modelConfig:", f"{CYCLE}  modelConfig:", ["lead", "helper", "critic"]),
    ("an invalid root", "lead.yaml", "description: Leads.", "descripton: x", []),
    ("a missing Harness", "lead.yaml", "name: runtime", "name: other", ["lead", "helper", "critic"]),
]  # fmt: skip


@pytest.mark.parametrize(("_", "file", "old", "new", "agents"), BROKEN, ids=[case[0] for case in BROKEN])
def test_failed_pair_is_shown_partially(
    team: Path, _: str, file: str, old: str, new: str, agents: list[str]
) -> None:
    edit(team / file, old, new)
    result = graph(team, "-o", "json", PAIR)
    assert result.status == 1
    assert result.errors
    [pair] = result.json["agents"]
    assert pair["problem"]
    assert [agent["name"] for agent in pair["agents"]] == agents
    text = graph(team, PAIR)
    assert text.status == 1
    assert f"✗ {pair['problem']}" in text.out.splitlines()[0]


def test_impact_includes_dangling_references(team: Path) -> None:
    edit(team / "lead.yaml", "name: aws", "name: none")
    result = graph(team, "--impact", "ModelConfig/none")
    assert headings(result) == [PAIR]


def test_failed_agent_still_shows_plugins(platform: Path) -> None:
    edit(platform / "lab.yaml", "location: europe-west1, ", "")
    document = graph(platform, "-o", "json", "lab/keeper").json
    assert [plugin["name"] for plugin in document["platformAgents"][0]["plugins"]] == ["probe"]
    assert document["platformAgents"][0]["problem"]


@pytest.mark.parametrize("form", FORMATS)
def test_every_format_has_servers_secrets_and_hosts(team: Path, form: str) -> None:
    if form == "svg":
        find_program("dot")
    result = run("graph", "-o", form, PAIR, cwd=team)
    assert result.status == 0
    for text in ("MCP", "Secret", "search.example.com"):
        assert text in result.out


def test_svg_without_graphviz(project: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "")
    result = graph(project, "-o", "svg")
    assert (result.status, result.out) == (2, "")
    assert "Graphviz" in result.err


def test_multiple_projects_are_labelled(project: Path, tmp_path: Path) -> None:
    for name in ("one", "two"):
        shutil.copytree(project, tmp_path / name)
    result = run("graph", "--offline", "--brief", "one", "two", "one", cwd=tmp_path)
    assert [line for line in result.out.splitlines() if line.startswith("#")] == ["# one", "# two"]


def test_rev_and_staged(committed: Path) -> None:
    (committed / "lead.yaml").unlink()
    assert headings(run("graph", "--brief", "--rev", "HEAD", cwd=committed)) == [PAIR]
    assert headings(run("graph", "--brief", cwd=committed)) == ALL[:2]
    git(committed, "add", "--all")
    assert headings(run("graph", "--brief", "--staged", cwd=committed)) == ALL[:2]


def test_missing_config(tmp_path: Path) -> None:
    result = run("graph", cwd=tmp_path)
    assert result.status == 2
    assert "ConfigInvalid" in result.err
    assert "no kagent agents" in result.err


def test_shared_sub_agent_is_in_its_parents_frame(project: Path) -> None:
    source = graph(project, PAIR, "-o", "dot").out
    drawn = subprocess.run([find_program("dot"), "-Tdot_json"], input=source, capture_output=True, text=True)
    objects = json.loads(drawn.stdout)["objects"]
    titles = [re.findall("<b>(.*?)</b>", found["label"])[0] for found in objects]
    frames = [found["nodes"] for found, title in zip(objects, titles, strict=True) if title == "sandbox"]
    assert [[titles[node] for node in nodes] for nodes in frames if nodes] == [["lead", "helper"], ["critic"]]
