"""What a passing review says about tools that need approval, and about access that conversations keep."""

from __future__ import annotations

from typing import Any

import pytest

from kagent_render.review.model import Review
from kagent_render.review.report.verdict import format_verdict
from tests.review.locks.projects import Objects, compare, load_project, patch

TILL = {"kind": "RemoteMCPServer", "name": "till"}
PAYER = {"subAgent": {"name": "payer", "description": "Pays.", "templateRef": {"name": "payer"}}}
PINS = {"ToolPin/till": {name: {"inputSchema": {"type": "object"}} for name in ("list", "refund")}}
EPOCH = {"render.kagent.dev/epoch": "1"}


def bind(*tools: str, **options: Any) -> Objects:
    return {"mcp": {"server": TILL, **({"tools": list(tools)} if tools else {}), **options}}


def clerk(*bindings: Objects) -> Objects:
    return {"AgentTemplate/clerk tools": list(bindings)}


def review_edit(given: Objects, edit: Objects, project: str = "default") -> Review:
    base = load_project(project, given)
    return compare(base, patch(base, edit))


@pytest.mark.parametrize(
    ("tools", "named"),
    [
        (["delete_customer"], "`delete_customer`"),
        (["a", "b", "c", "d"], "`a`, `b` and 2 more"),
        ([], "all tools of a server"),
        (["<b>删除</b>"], "tools with unusual names"),
    ],
)
def test_verdict_names_the_tools_that_are_gained_with_approval(tools: list[str], named: str) -> None:
    review = review_edit(clerk(bind("list")), clerk(bind("list"), bind(*tools, requireApproval=True)))
    assert not review.is_risky
    assert format_verdict(review) == f"To read: 1 edit · new access with approval: {named} · 1 agent changes"


def test_verdict_names_the_new_tool_of_a_sub_agent() -> None:
    edit = {"AgentTemplate/payer tools": [bind("refund"), bind("void", requireApproval=True)]}
    assert "with approval: `void`" in format_verdict(review_edit(clerk(PAYER), edit))


def test_new_approval_is_no_new_access() -> None:
    review = review_edit(clerk(bind("list")), clerk(bind("list", requireApproval=True)))
    assert "no new access found" in format_verdict(review)


ASK = clerk(bind("list", requireApproval=True))
TRACES = {"Harness/runtime env": [{"name": "OTEL_EXPORTER_OTLP_ENDPOINT", "value": "https://t.example.net"}]}
LOSSES: dict[str, tuple[Objects, Objects, bool]] = {
    "freedom from approval": (clerk(bind("list")), ASK, True),
    "tool": (clerk(bind("list", "refund")), clerk(bind("list")), True),
    "tool with approval": ({}, clerk(bind("list")), True),
    "tool of a sub-agent": (clerk(PAYER), {"AgentTemplate/payer tools": [bind("list")]}, True),
    "sub-agent": (clerk(bind("list"), PAYER), clerk(bind("list")), True),
    "host": (TRACES, {"Harness/runtime env": None}, True),
    "secret": ({}, {"ModelConfig/model apiKeySecret": "other"}, True),
    "code": (
        {"Harness/runtime workload command": ["/agent"]},
        {"Harness/runtime workload command": None},
        True,
    ),
    "prompt": ({}, {"AgentTemplate/clerk systemPrompt": "Be brief."}, False),
    "gain": (ASK, clerk(bind("list")), False),
    "higher epoch": ({}, {**ASK, "Agent/clerk metadata annotations": EPOCH}, False),
    "higher epoch of the Harness": ({}, {**ASK, "Harness/runtime metadata annotations": EPOCH}, False),
}


def list_warned(review: Review) -> list[list[str]]:
    return [block.agents for block in review.blocks if "render.kagent.dev/epoch" in " ".join(block.effects)]


@pytest.mark.parametrize("name", LOSSES)
def test_review_says_that_conversations_keep_what_an_agent_loses(name: str) -> None:
    given, edit, is_kept = LOSSES[name]
    assert list_warned(review_edit(given, edit)) == ([["shop/clerk"]] if is_kept else [])


def test_all_agents_that_lose_access_share_one_block() -> None:
    twin = {"Agent/twin": load_project("default")["Agent/clerk"]}
    assert list_warned(review_edit(twin, ASK)) == [["shop/clerk", "shop/twin"]]


def test_epoch_is_not_proposed_for_kagents_controller() -> None:
    assert list_warned(review_edit({}, ASK, "v1")) == []


def test_verdict_names_a_pinned_tool_that_is_gained_with_all_tools() -> None:
    given = {**PINS, **clerk(bind("list", requireApproval=True))}
    review = review_edit(given, clerk(bind(requireApproval=True)))
    assert "new access with approval: `refund` ·" in format_verdict(review)


def test_tool_that_no_binding_selects_is_no_new_access() -> None:
    review = review_edit({**PINS, **clerk(bind("list"))}, clerk(bind("list", requireApproval=True)))
    assert "no new access found" in format_verdict(review)
