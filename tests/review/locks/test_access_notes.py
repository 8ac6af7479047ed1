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


def test_verdict_says_in_words_that_a_new_agent_has_no_secret() -> None:
    ollama = {"provider": "Ollama", "ollama": {"host": "http://ollama.ai:11434"}}
    keyless = {"ModelConfig/model": {**ollama, "apiKeySecret": None, "apiKeySecretKey": None}}
    twin = {"Agent/twin": load_project("default")["Agent/clerk"]}
    assert "uses no Secret" in format_verdict(review_edit({**keyless, **clerk()}, twin))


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


def list_to_upgrade(review: Review) -> list[list[str]]:
    command = "kagent agent session upgrade ID"
    return [block.agents for block in review.blocks if command in " ".join(block.effects)]


def allow(origin: str, header: str = "") -> Objects:
    destination: dict[str, Any] = {"origin": origin}
    if header:
        destination["authentication"] = {"header": header, "secretKeyRef": {"name": "extra", "key": "token"}}
    return {"EgressPolicy/net destinations": [{"origin": "https://packages.example.com"}, destination]}


NO_EXTRA_HOST = {"EgressPolicy/net destinations": [{"origin": "https://packages.example.com"}]}
LOSSES_ON_KAGENT: dict[str, tuple[Objects, Objects, bool]] = {
    **{name: LOSSES[name] for name in ("tool", "tool of a sub-agent", "secret", "prompt", "gain")},
    "server": ({}, clerk(), True),
    "higher epoch": ({}, {**clerk(), "Agent/clerk metadata annotations": EPOCH}, True),
    "copy of a model": ({"ModelConfig/model external": True}, {"ModelConfig/model": None}, False),
    "policy": ({}, {"Agent/clerk egressPolicyRefs": None}, False),
    "secret of a policy": (allow("https://extra.example.com", "X-Key"), NO_EXTRA_HOST, False),
    "secret of a policy for a server's host": (
        allow("https://till.example.com", "X-Key"),
        NO_EXTRA_HOST,
        False,
    ),
    "secret of a server whose host a policy names": (
        allow("https://till.example.com", "X-Key"),
        {"RemoteMCPServer/till headersFrom": None},
        True,
    ),
}


@pytest.mark.parametrize("name", LOSSES_ON_KAGENT)
def test_review_names_kagents_command_instead_of_the_epoch(name: str) -> None:
    given, edit, is_kept = LOSSES_ON_KAGENT[name]
    review = review_edit(given, edit, "v1")
    assert list_to_upgrade(review) == ([["shop/clerk"]] if is_kept else [])
    assert list_warned(review) == []


def test_second_harness_takes_nothing_from_open_conversations() -> None:
    both = [{"name": "runtime"}, {"name": "second"}]
    second = {
        "Harness/second": load_project("seed")["Harness/runtime"],
        "AgentTemplate/clerk harnesses include": both,
        "AgentTemplate/reader harnesses include": both,
    }
    review = review_edit(TRACES, second, "seed")
    assert review.blocks
    assert list_warned(review) == []


def test_kagent_0x_keeps_no_earlier_revisions() -> None:
    review = review_edit({}, {"Agent/clerk declarative tools": None}, "v0")
    assert list_to_upgrade(review) == list_warned(review) == []


def test_verdict_names_a_pinned_tool_that_is_gained_with_all_tools() -> None:
    given = {**PINS, **clerk(bind("list", requireApproval=True))}
    review = review_edit(given, clerk(bind(requireApproval=True)))
    assert "new access with approval: `refund` ·" in format_verdict(review)


def test_tool_that_no_binding_selects_is_no_new_access() -> None:
    review = review_edit({**PINS, **clerk(bind("list"))}, clerk(bind("list", requireApproval=True)))
    assert "no new access found" in format_verdict(review)
