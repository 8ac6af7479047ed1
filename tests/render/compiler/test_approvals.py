"""Test which tools the lock and the review say that an agent can call, and which of them need approval."""

from __future__ import annotations

from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any

import pytest

from kagent_render.compiler.model.bundle import McpTool
from kagent_render.compiler.resolve.approvals import APPROVAL_AMBIGUOUS as AMBIGUOUS
from kagent_render.compiler.resolve.approvals import APPROVAL_NOT_REQUIRED as FREE
from kagent_render.compiler.resolve.approvals import APPROVAL_REQUIRED as REQUIRED
from kagent_render.compiler.resolve.approvals import tool_approvals
from kagent_render.manifests.hub import Variant

ALL = None


def build_bundle(variant: Variant, *, is_ours: bool, by_controller: bool) -> Any:
    harness = SimpleNamespace(variant=variant)
    return SimpleNamespace(harness=harness, on_kagent_runtime=is_ours, run_by_controller=by_controller)


OURS = build_bundle(Variant.CLAUDE, is_ours=True, by_controller=False)
KAGENT = build_bundle(Variant.KAGENT, is_ours=False, by_controller=True)
KAGENTS_CLAUDE = build_bundle(Variant.CLAUDE, is_ours=False, by_controller=True)


def bind(
    *tools: str,
    approval: bool = False,
    pinned: Sequence[str] = (),
    kind: str = "RemoteMCPServer",
    name: str = "k8s",
) -> McpTool:
    pin = SimpleNamespace(tools=dict.fromkeys(pinned, "definition")) if pinned else None
    server: Any = SimpleNamespace(server=SimpleNamespace(ref=SimpleNamespace(kind=kind), name=name), pin=pin)
    return McpTool(server, tools, server, approval)


def list_approvals(bundle: Any, *bindings: McpTool) -> dict[Any, str]:
    sub_agent = object()
    agent: Any = SimpleNamespace(tools=[sub_agent, *bindings])
    return tool_approvals(agent, bundle)


PINNED = ("get", "delete")
CASES: dict[str, tuple[Any, list[McpTool], dict[str | None, str]]] = {
    "listed tools": (OURS, [bind("get", "list")], {"get": FREE, "list": FREE}),
    "separate bindings": (
        OURS,
        [bind("get"), bind("delete", approval=True)],
        {"get": FREE, "delete": REQUIRED},
    ),
    "the stricter binding is last": (OURS, [bind("get"), bind("get", approval=True)], {"get": REQUIRED}),
    "the stricter binding is first": (OURS, [bind("get", approval=True), bind("get")], {"get": REQUIRED}),
    "all tools need approval": (OURS, [bind(approval=True), bind("get")], {ALL: REQUIRED, "get": REQUIRED}),
    "one of all tools does": (OURS, [bind(), bind("delete", approval=True)], {ALL: FREE, "delete": REQUIRED}),
    "kagent does not say which binding wins": (
        KAGENT,
        [bind(), bind("delete", approval=True)],
        {ALL: FREE, "delete": AMBIGUOUS},
    ),
    "bindings that agree on kagent": (
        KAGENT,
        [bind("delete", approval=True), bind("delete", approval=True)],
        {"delete": REQUIRED},
    ),
    "kagent's Claude ignores the list": (KAGENTS_CLAUDE, [bind("get")], {ALL: FREE}),
    "a pin replaces all tools": (OURS, [bind(pinned=PINNED, approval=True)], dict.fromkeys(PINNED, REQUIRED)),
    "a pinned tool keeps its own approval": (
        OURS,
        [bind(pinned=PINNED), bind("delete", pinned=["delete"], approval=True)],
        {"get": FREE, "delete": REQUIRED},
    ),
    "kagent does not enforce a pin": (KAGENT, [bind(pinned=["get"])], {ALL: FREE, "get": FREE}),
}


@pytest.mark.parametrize(("bundle", "bindings", "expected"), CASES.values(), ids=CASES)
def test_bindings_of_one_server(
    bundle: Any, bindings: list[McpTool], expected: dict[str | None, str]
) -> None:
    assert list_approvals(bundle, *bindings) == {
        ("RemoteMCPServer k8s", tool): approval for tool, approval in expected.items()
    }


def test_approval_and_pin_do_not_reach_another_server() -> None:
    guarded = bind(approval=True, pinned=["get"])
    assert list_approvals(OURS, guarded, bind(kind="MCPServer"), bind("get", name="other")) == {
        ("RemoteMCPServer k8s", "get"): REQUIRED,
        ("MCPServer k8s", ALL): FREE,
        ("RemoteMCPServer other", "get"): FREE,
    }
