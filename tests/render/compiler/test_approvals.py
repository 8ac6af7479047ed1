"""Test which tools a lock says that an agent can call, and which of them need approval."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from kagent_render.manifests.toolpins import PinnedTool, ToolPin
from tests.render.shop import Shop

OURS, KAGENT = "ateapi/v1", "kagent/v1"
FREE, REQUIRED, INHERITED = "allowed", "needs approval", "needs approval (inherited)"


def bind(*tools: str, approval: bool = False, server: str = "orders") -> dict[str, Any]:
    return {"mcp": {"server": {"name": server}, "tools": list(tools) or None, "requireApproval": approval}}


CASES = {
    "separate bindings": (OURS, [bind("get"), bind("delete", approval=True)], [FREE, REQUIRED]),
    "the stricter binding is last": (OURS, [bind("get"), bind("get", approval=True)], [INHERITED, REQUIRED]),
    "the stricter binding is first": (OURS, [bind("get", approval=True), bind("get")], [REQUIRED, INHERITED]),
    "all tools need approval": (OURS, [bind(approval=True), bind("get")], [REQUIRED, INHERITED]),
    "one of all tools does": (OURS, [bind(), bind("delete", approval=True)], [FREE, REQUIRED]),
    "all tools are bound twice": (OURS, [bind(), bind(approval=True)], [INHERITED, REQUIRED]),
    "another server": (OURS, [bind(approval=True), bind("get", server="other")], [REQUIRED, FREE]),
    "kagent may skip an approval": (
        KAGENT,
        [bind(), bind("delete", approval=True)],
        [FREE, "allowed (approval overridden)"],
    ),
    "kagent may prefer a list": (
        KAGENT,
        [bind(approval=True), bind("get")],
        [REQUIRED, "allowed (overrides approval)"],
    ),
    "bindings that agree on kagent": (
        KAGENT,
        [bind(approval=True), bind("get", approval=True)],
        [REQUIRED, REQUIRED],
    ),
}


@pytest.mark.parametrize(("target", "bindings", "expected"), CASES.values(), ids=CASES)
def test_bindings_of_a_pinned_server(
    tmp_path: Path, target: str, bindings: list[Any], expected: list[str]
) -> None:
    shop = Shop(tmp_path)
    shop.config["target"], shop.inline["tools"] = target, bindings
    shop.add("RemoteMCPServer", "other", **shop.server)
    pin = ToolPin(
        "shop", "orders", {name: PinnedTool({"name": name, "inputSchema": {}}) for name in ("get", "delete")}
    )
    (tmp_path / pin.path).parent.mkdir(parents=True)
    (tmp_path / pin.path).write_text(pin.to_yaml())
    assert [state for lines in shop.lock()["agents"]["/"]["tools"] for state in lines.values()] == expected
