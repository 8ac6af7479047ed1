"""Tests for dependency graph queries."""

from __future__ import annotations

import pytest

from kagent_render.explain.impact import DependencyChain, DependencyGraph, Impact
from tests.explain.overviews import GIT, TEAM

LEAD, OTHER, KEEPER = "team/runtime/lead", "team/runtime/other", "ops/keeper"


@pytest.fixture(scope="module")
def dependencies() -> DependencyGraph:
    return DependencyGraph(TEAM)


def affected_agents(impact: Impact) -> dict[str, list[str | None]]:
    return {dependent.subject: [chain.agent for chain in dependent.chains] for dependent in impact.dependents}


QUERIES = [
    ("ModelConfig/aws", {LEAD: ["", "helper"]}),
    ("modelconfig/aws", {LEAD: ["", "helper"]}),
    ("team/ModelConfig/aws", {LEAD: ["", "helper"]}),
    ("Secret/aws", {LEAD: ["", "helper"]}),
    ("Secret/aws/token", {LEAD: ["", "helper"]}),
    ("ConfigMap/texts", {LEAD: ["", "helper"], OTHER: [""]}),
    ("ConfigMap/texts/rules", {LEAD: [""], OTHER: [""]}),
    ("ConfigMap/texts/tone", {LEAD: ["helper"], OTHER: [""]}),
    ("AgentTemplate/helper", {LEAD: ["helper"]}),
    ("Harness/runtime", {LEAD: [None], OTHER: [None]}),
    ("RenderConfig/kagent-render", {LEAD: [None], OTHER: [None], KEEPER: [None]}),
    ("registry.example.com/pause", {LEAD: [None], OTHER: [None], KEEPER: [None]}),
    ("registry.example.com/runtime", {LEAD: [None], OTHER: [None], KEEPER: ["probe"]}),
    ("AgentPlugin/probe", {KEEPER: ["probe"]}),
    ("PlatformAgent/keeper", {KEEPER: [None]}),
    (GIT, {LEAD: ["helper"]}),
    (f"{GIT}@abc", {LEAD: ["helper"]}),
    (f"{GIT}@abc//triage", {LEAD: ["helper"]}),
    ("abc", {LEAD: ["helper"]}),
    ("ModelConfig/unused", {}),
]


@pytest.mark.parametrize(("query", "expected"), QUERIES, ids=[query for query, _ in QUERIES])
def test_query_finds_dependents(
    dependencies: DependencyGraph, query: str, expected: dict[str, list[str | None]]
) -> None:
    origins = dependencies.find(query)
    assert origins
    assert affected_agents(dependencies.impact(origins)) == expected


UNKNOWN = [
    "ModelConfig/none",
    "ops/ModelConfig/aws",
    "aws",
    "",
    "/",
    "ConfigMap/texts/none/more",
    "Secret/aws/x",
]


@pytest.mark.parametrize("query", UNKNOWN, ids=repr)
def test_unknown_query_matches_nothing(dependencies: DependencyGraph, query: str) -> None:
    assert dependencies.find(query) == []


FILES = [
    ("models.yaml", {LEAD: ["", "helper"]}),
    ("keeper.yaml", {KEEPER: [None]}),
    ("kagent-render.yaml", {LEAD: [None], OTHER: [None], KEEPER: [None]}),
    ("unused.yaml", {}),
]


@pytest.mark.parametrize(("path", "expected"), FILES)
def test_file_query_covers_its_objects(
    dependencies: DependencyGraph, path: str, expected: dict[str, list[str | None]]
) -> None:
    assert affected_agents(dependencies.impact(dependencies.find_file(path))) == expected


def test_chain_lists_each_object(dependencies: DependencyGraph) -> None:
    impact = dependencies.impact(dependencies.find("Secret/aws"))
    assert impact.origins == ("team/Secret/aws",)
    assert impact.dependents[0].chains == (
        DependencyChain(("Secret/aws", "Secret/aws/token", "ModelConfig/aws", "AgentTemplate/lead"), ""),
        DependencyChain(
            ("Secret/aws", "Secret/aws/token", "ModelConfig/aws", "AgentTemplate/helper"), "helper"
        ),
    )


def test_affected_agents_are_marked(dependencies: DependencyGraph) -> None:
    impact = dependencies.impact(dependencies.find("ConfigMap/texts/tone"))
    assert impact.marked == {(LEAD, "helper"), (OTHER, "")}
