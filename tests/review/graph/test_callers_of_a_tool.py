"""Test `graph --impact Tool/NAME`."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from syrupy.assertion import SnapshotAssertion

from tests import v0_manifests as v0
from tests.git_repositories import git
from tests.render.agentplugin.platform import AGENT_FILES
from tests.render.repository import Repository, config
from tests.render.shop import SERVER, Shop, sub_agent
from tests.render.tool_pins import create_project, tool, write_pin
from tests.review.diff.v0_agents import READ, calls
from tests.running import run


def bind(*tools: str, approval: bool = False) -> dict[str, Any]:
    listed = {"tools": list(tools)} if tools else {}
    return {"mcp": {"server": SERVER, "requireApproval": approval, **listed}}


def ask(shop: Shop, query: str = "Tool/erase", *options: str) -> list[str]:
    """Return what the command says about each way to call the tool."""
    result = shop.run("graph", "--offline", "--impact", query, *options)
    assert result.status == 0, result.err
    return [line.partition(": ")[2].partition(" (")[0] for line in result.out.splitlines()[1:]]


@pytest.mark.parametrize(
    ("bindings", "expected"),
    [
        ([bind("erase")], ["without approval"]),
        ([bind("read"), bind("erase", approval=True)], ["with approval"]),
        ([bind("read", "Erase", "erase_all")], []),
        ([bind()], ["without approval, if the server has it"]),
        ([bind(approval=True)], ["with approval, if the server has it"]),
        ([bind(), bind("erase", approval=True)], ["with approval"]),
    ],
)
def test_bindings_decide(tmp_path: Path, bindings: list[Any], expected: list[str]) -> None:
    shop = Shop(tmp_path)
    shop.inline["tools"] = bindings
    assert ask(shop) == ask(shop, "shop/Tool/erase") == expected
    assert ask(shop, "depot/Tool/erase") == []


def test_pin_limits_all_tools(tmp_path: Path) -> None:
    create_project(tmp_path)
    write_pin(tmp_path, tool("read"))
    for name, is_listed in ("read", True), ("erase", False):
        result = run("graph", "--offline", "--impact", f"Tool/{name}", cwd=tmp_path)
        assert (result.status, result.out.endswith(": without approval\n")) == (0, is_listed)


def test_sub_agent_at_an_earlier_commit(tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    shop = Shop(tmp_path)
    helper = shop.add_template("archivist", systemPrompt="Archive.", tools=[bind("erase")])
    shop.inline["tools"] = [bind("erase", approval=True), sub_agent("archivist")]
    shop.lock()
    git(tmp_path, "init", "--quiet")
    Repository(tmp_path).commit()
    helper["tools"] = []
    assert ask(shop) == ["with approval"]
    result = shop.run("graph", "--offline", "--impact", "Tool/erase", "--rev", "HEAD")
    assert result.out + result.err == snapshot


def test_agents_whose_locks_cannot_tell_are_unknown(tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    clerk = v0.agent(tools=[READ, *calls("elsewhere", namespace="other")])
    custom = (
        "--- {apiVersion: kagent.dev/v1alpha2, kind: Agent, metadata: {namespace: shop, name: custom},"
        f" spec: {{type: BYO, byo: {{deployment: {{image: 'example.com/own@sha256:{'a' * 64}'}}}}}}}}\n"
    )
    files = {"agents.yaml": v0.MODEL + v0.SERVER + clerk + custom, **AGENT_FILES}
    Repository(tmp_path).write(
        {"kagent-render.yaml": config(target="kagent/v0", kubeVersion="1.35"), **files}
    )
    result = run("graph", "--offline", "--impact", "Tool/write", cwd=tmp_path)
    assert result.out + result.err == snapshot


def test_json_lists_the_callers_and_says_that_older_conversations_are_missing(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    shop.inline["tools"] = [bind("erase", approval=True)]
    result = shop.run("graph", "--offline", "--impact", "Tool/erase", "--output", "json")
    through = ["Tool/erase", "RemoteMCPServer/orders", "Agent/clerk"]
    use = {"path": "", "through": through, "note": "with approval"}
    assert result.json["agents"] == [{"id": "shop/runtime/clerk", "uses": [use], "project": "."}]
    (note,) = result.json["notes"]
    assert note in shop.run("graph", "--offline", "--impact", "Tool/erase").err
    assert shop.run("graph", "--offline", "--output", "json").status == 2
