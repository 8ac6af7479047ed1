"""Properties of the gate that hold for every scenario, and for combinations of them."""

from __future__ import annotations

from itertools import permutations, product
from typing import Any

import pytest

from tests.review.locks.projects import SCENARIOS, Objects, Scenario, compare, compile_objects, patch

pytestmark = pytest.mark.slow

RISKY = {name: scenario for name, scenario in SCENARIOS.items() if scenario.fails}
PASSING = {name: scenario for name, scenario in SCENARIOS.items() if not scenario.fails}


def list_ids(base: Objects, head: Objects) -> list[str]:
    return sorted(finding.id for finding in compare(base, head).findings)


def reverse_keys(value: Any) -> Any:
    return {key: reverse_keys(value[key]) for key in reversed(value)} if isinstance(value, dict) else value


@pytest.mark.parametrize("scenario", RISKY.values(), ids=RISKY)
def test_an_unrelated_edit_or_another_layout_changes_no_risk(scenario: Scenario) -> None:
    # Another namespace already has everything that the edit asks for.
    objects = [key for key in scenario.head if key.count("/") == 1 and not key.startswith("ToolPin")]
    elsewhere = {key.replace("/", "/lab/"): scenario.head[key] for key in objects}
    head = scenario.head
    if "ModelConfig/model" in head:
        head = patch(head, {"ModelConfig/model model": "another"})
    review = compare(
        {**scenario.base, **elsewhere}, {**head, **{key: reverse_keys(head[key]) for key in objects}}
    )
    assert sorted(found.id for found in review.findings if "lab/ops" not in found.agents) == list_ids(
        scenario.base, scenario.head
    )


def list_access(objects: Objects) -> set[str]:
    """Read the hosts and Secrets straight from the locks, without the review's parser."""
    access = set()
    for agent in compile_objects(objects).agents:
        for sandbox in agent.lock.spec.get("sandboxes", {}).values():
            for origin, headers in sandbox["reaches"].items():
                access |= {
                    origin,
                    *(f"{origin} {name} {header['secret']}" for name, header in headers.items()),
                }
    return access


@pytest.mark.parametrize("name", PASSING)
def test_a_pass_adds_no_host_or_secret(name: str) -> None:
    expected = {
        "seed: first dedicated sub-agent": {"http://apply.example.com:8085"},
        "seed: higher epoch of a sub-agent that a parent adopts": {"http://apply.example.com:8085"},
        "seed: gained isolation": {"http://kagent-apply.kagent.svc.cluster.local:8085"},
        "v1: narrower host": {"https://packages.example.com:443"},
    }
    assert list_access(PASSING[name].head) - list_access(PASSING[name].base) == expected.get(name, set())


@pytest.mark.parametrize("project", ["default", "v1", "v0"])
def test_no_chain_of_passing_edits_reaches_a_risky_one(project: str) -> None:
    """If the first of two pull requests passes and both together fail, then the second one must fail."""
    scenarios = [found for found in SCENARIOS.values() if found.project == project and not found.given]
    for first in scenarios:
        for both in scenarios:
            if both.fails and not first.fails:
                assert compare(first.head, both.head).is_risky, (first.edit, both.edit)


def test_verdicts_compose_as_harnesses_and_sub_agents_come_and_go() -> None:
    project = patch(
        SCENARIOS["seed: second harness with a secret"].base,
        SCENARIOS["seed: new sub-agent brings a provider"].given or {},
    )
    everywhere = {"include": [{"name": name} for name in ("runtime", "next", "release")]}
    project = patch(
        project,
        {"Harness/next": project["Harness/runtime"], "AgentTemplate/reader systemPrompt": "Polish texts."},
        {f"AgentTemplate/{name} harnesses": everywhere for name in ("reader", "releaser")},
    )
    states = {}
    harness_sets = ["runtime", "next", "release", "runtime next", "runtime release"]
    for harnesses, sub_agents in product(harness_sets, ["", "releaser", "reader", "reader releaser"]):
        tools = [
            {
                "agent": {
                    "name": name,
                    "description": "Helps.",
                    "templateRef": {"name": name},
                    "isolation": "Dedicated",
                }
            }
            for name in sub_agents.split()
        ]
        clerk = {"tools": tools, "harnesses": {"include": [{"name": name} for name in harnesses.split()]}}
        states[harnesses, sub_agents] = patch(project, {"AgentTemplate/clerk": clerk})
    passing = {
        (old, new) for old, new in permutations(states, 2) if not compare(states[old], states[new]).is_risky
    }
    assert (("runtime", ""), ("runtime next", "releaser")) in passing
    for first, second, third in permutations(states, 3):
        assert (first, third) in passing or not {(first, second), (second, third)} <= passing


@pytest.mark.parametrize("project", ["default", "v1"])
def test_another_binding_excuses_no_tool(project: str) -> None:
    scenario = SCENARIOS[f"{project}: removed approval"]
    guarded = {
        "server": {"kind": "RemoteMCPServer", "name": "till"},
        "tools": ["open"],
        "requireApproval": True,
    }
    tools = [{"mcp": guarded}, *scenario.head["AgentTemplate/clerk"]["tools"]]
    head = patch(scenario.head, {"AgentTemplate/clerk tools": tools})
    assert list_ids(scenario.base, head) == list_ids(scenario.base, scenario.head)
