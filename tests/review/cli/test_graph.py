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
from tests import v0_manifests as v0
from tests.git_repositories import git
from tests.render.agentplugin.platform import AGENT_FILES
from tests.render.repository import Repository, config
from tests.render.team import edit
from tests.review.diff.v0_agents import READ, calls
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


@pytest.mark.parametrize("flags", [[], ["--brief"]], ids=["sandboxes", "brief"])
def test_text_output(project: Path, flags: list[str], snapshot: SnapshotAssertion) -> None:
    result = graph(project, PAIR, *flags)
    assert result.status == 0
    assert result.out == snapshot


ALL = ["team/critic", "team/helper", PAIR, "lab/keeper", "ops/platform-agent"]
SUBJECTS = [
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
    ("AgentPlugin/probe", ["lab/keeper"]),
    ("PlatformAgent/keeper", ["lab/keeper"]),
    ("ConfigMap/texts", [PAIR]),
    ("Secret/slack", ["ops/platform-agent"]),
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
    result = graph(project, "--impact", "AgentTemplate/critic", "ops/platform-agent")
    assert (result.status, result.out, result.err) == (
        0,
        "",
        "AgentTemplate/critic is in no selected agent's lock\n",
    )


def test_impact_shows_chain_and_binding(project: Path) -> None:
    out = graph(project, "--impact", "Secret/aws", PAIR).out
    chain = "Secret/aws → ModelConfig/aws → AgentTemplate"
    assert f"├─ {chain}/lead\n" in out
    assert f"└─ {chain}/helper, bound as helper\n" in out


CYCLE = "  tools:\n  - subAgent: {name: back, description: d, templateRef: {name: lead}}\n"
BROKEN = {
    "a missing model": ("lead.yaml", "name: aws", "name: none"),
    "a cycle": ("helper.yaml", "  modelConfig:", f"{CYCLE}  modelConfig:"),
    "an invalid root": ("lead.yaml", "description: Leads.", "descripton: x"),
}


@pytest.mark.parametrize(("file", "old", "new"), BROKEN.values(), ids=BROKEN)
@pytest.mark.parametrize("form", ["text", "mermaid"])
def test_agent_that_does_not_compile(team: Path, form: str, file: str, old: str, new: str) -> None:
    edit(team / file, old, new)
    result = graph(team, "-o", form, PAIR)
    assert (result.status, "does not compile" in result.out) == (1, True)


def test_impact_admits_that_it_skipped_an_agent(team: Path) -> None:
    edit(team / "lead.yaml", "name: aws", "name: none")
    result = graph(team, "--impact", "ModelConfig/none")
    assert (result.status, "were not searched" in result.err) == (1, True)


def test_kagent_v0(tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    clerk = v0.agent(tools=[READ, *calls("helper", namespace="other")])
    other = (v0.MODEL + v0.agent("helper")).replace("namespace: shop", "namespace: other")
    manifests = v0.MODEL + v0.SERVER + clerk + other
    Repository(tmp_path).write({"kagent-render.yaml": config(target="kagent/v0"), "agents.yaml": manifests})
    assert graph(tmp_path, "clerk").out + graph(tmp_path, "--impact", "other/Secret/llm").out == snapshot


@pytest.mark.parametrize(
    "form",
    [
        pytest.param(form, marks=pytest.mark.oracle) if form == "svg" else form
        for form in FORMATS
        if form != "json"
    ],
)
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
    assert "kagent-render init" in result.err


@pytest.mark.oracle
def test_shared_sub_agent_is_in_its_parents_frame(project: Path) -> None:
    source = graph(project, PAIR, "-o", "dot").out
    drawn = subprocess.run([find_program("dot"), "-Tdot_json"], input=source, capture_output=True, text=True)
    objects = json.loads(drawn.stdout)["objects"]
    titles = [re.findall("<b>(.*?)</b>", found["label"])[0] for found in objects]
    frames = [found["nodes"] for found, title in zip(objects, titles, strict=True) if title == "sandbox"]
    assert [[titles[node] for node in nodes] for nodes in frames if nodes] == [["lead", "helper"], ["critic"]]
