"""Tests for dependency graph queries."""

from __future__ import annotations

import pytest

from kagent_render.graph.impact import DependencyChain, find_impact, mark_affected
from tests.graph.overviews import GIT, TEAM

LEAD, OTHER, KEEPER = "team/runtime/lead", "team/runtime/other", "ops/keeper"


def affected_agents(query: str, path: str = "") -> dict[str, list[str | None]] | None:
    impact = find_impact(TEAM, query, path)
    if impact is None:
        return None
    return {str(owner): [chain.agent for chain in chains] for owner, chains in impact.items()}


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
def test_query_finds_dependents(query: str, expected: dict[str, list[str | None]]) -> None:
    assert affected_agents(query) == expected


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
def test_unknown_query_matches_nothing(query: str) -> None:
    assert affected_agents(query) is None


FILES = [
    ("models.yaml", {LEAD: ["", "helper"]}),
    ("keeper.yaml", {KEEPER: [None]}),
    ("kagent-render.yaml", {LEAD: [None], OTHER: [None], KEEPER: [None]}),
    ("unused.yaml", {}),
]


@pytest.mark.parametrize(("path", "expected"), FILES)
def test_file_query_covers_its_objects(path: str, expected: dict[str, list[str | None]]) -> None:
    assert affected_agents(path, path) == expected


def test_chain_lists_each_object() -> None:
    (chains,) = (find_impact(TEAM, "Secret/aws", "") or {}).values()
    assert chains == [
        DependencyChain(("Secret/aws", "ModelConfig/aws", "AgentTemplate/lead"), ""),
        DependencyChain(("Secret/aws", "ModelConfig/aws", "AgentTemplate/helper"), "helper"),
    ]


def test_affected_agents_are_marked() -> None:
    impact = find_impact(TEAM, "ConfigMap/texts/tone", "")
    assert mark_affected(impact or {}) == {(LEAD, "helper"), (OTHER, "")}
