"""Tests that Claude Code agents have only their selected tools."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.runtimes.claude.actor import model, render_actor
from tests.runtimes.claude.dialogues import call, delegate
from tests.runtimes.claude.model_server import Replies, ToolUse, by_agent, is_tool_error, serving_model
from tests.runtimes.loopback import lock_port
from tests.runtimes.mcp_server import serving_mcp
from tests.runtimes.repository import agent_binding, mcp_binding, mcp_server, template

pytestmark = pytest.mark.server

BUILT_IN = ["Bash", "Read", "Write", "Edit", "WebFetch", "WebSearch", "Skill", "TaskStop", "CronCreate"]
TOOL_FLAGS = [("--tools", "Agent,Skill"), ()]
"""The configuration files must restrict tools even without the `--tools` flag."""


@pytest.mark.parametrize("tool_flags", TOOL_FLAGS, ids=["with --tools", "without --tools"])
def test_each_agent_has_only_selected_tools(tool_flags: tuple[str, ...], tmp_path: Path) -> None:
    unselected = [call("tickets", "close"), call("search", "find"), *map(ToolUse, BUILT_IN)]
    script: Replies = {
        "You lead.": [call("search", "find"), delegate("near"), *unselected[:1], *unselected[2:], "Done."],
        "You help.": [call("tickets", "open"), *unselected, "Found it."],
    }
    with (
        serving_mcp(["find", "crawl"]) as search,
        serving_mcp(["open", "close"]) as tickets,
        serving_model(by_agent(script)) as model_server,
    ):
        manifests = [
            model(model_server.url),
            mcp_server(search.url, "search"),
            mcp_server(tickets.url, "tickets"),
            template(
                "lead", "You lead.", f"{mcp_binding('search', 'find')}, {agent_binding('near', 'aide')}"
            ),
            template("aide", "You help.", mcp_binding("tickets", "open")),
        ]
        turn = render_actor(tmp_path, *manifests).start(tmp_path, tool_flags=tool_flags)
    assert (turn.errors, turn.text) == ([], "Done.")
    root, child = model_server.of("You lead."), model_server.of("You help.")
    assert all(sorted(model_request.tools) == ["Agent", "mcp__search__find"] for model_request in root)
    assert all(model_request.tools == ["mcp__tickets__open"] for model_request in child)
    assert [is_tool_error(root[-1], index) for index in range(len(root[-1].results))] == [
        False,
        False,
        *([True] * (len(unselected) - 1)),
    ]
    assert [is_tool_error(child[-1], index) for index in range(len(child[-1].results))] == [
        False,
        *([True] * len(unselected)),
    ]
    assert (search.called, tickets.called) == (["find"], ["open"])


def test_no_tools_by_default(tmp_path: Path) -> None:
    with serving_model(by_agent({"You lead.": ["Done."]})) as model_server:
        manifests = [model(model_server.url), template("lead", "You lead.")]
        turn = render_actor(tmp_path, *manifests).start(tmp_path, tool_flags=())
    assert model_server.requests[0].tools == []
    assert turn.init["tools"] == []


def test_calls_dedicated_agent_on_loopback(tmp_path: Path) -> None:
    script: Replies = {"You lead.": [call("expert", "invoke"), "Done."]}
    with (
        lock_port(8082) as port,
        serving_mcp(["invoke"], path="/mcp/expert", port=port) as endpoint,
        serving_model(by_agent(script)) as model_server,
    ):
        manifests = [
            model(model_server.url),
            template("lead", "You lead.", agent_binding("expert", "aide", isolation="Dedicated")),
            template("aide", "You help."),
        ]
        render_actor(tmp_path, *manifests).start(tmp_path)
    assert endpoint.called == ["invoke"]
    assert not is_tool_error(model_server.requests[-1], 0)


def test_shared_agent_cannot_call_dedicated_agent_of_parent(tmp_path: Path) -> None:
    script: Replies = {
        "You lead.": [delegate("near"), "Done."],
        "You help.": [call("expert", "invoke"), "No."],
    }
    with (
        lock_port(8082) as port,
        serving_mcp(["invoke"], path="/mcp/expert", port=port) as endpoint,
        serving_model(by_agent(script)) as model_server,
    ):
        bound = f"{agent_binding('expert', 'aide', isolation='Dedicated')}, {agent_binding('near', 'aide')}"
        manifests = [
            model(model_server.url),
            template("lead", "You lead.", bound),
            template("aide", "You help."),
        ]
        render_actor(tmp_path, *manifests).start(tmp_path)
    assert sorted(model_server.of("You lead.")[0].tools) == ["Agent", "mcp__expert__invoke"]
    assert model_server.of("You help.")[0].tools == []
    assert is_tool_error(model_server.of("You help.")[-1], 0)
    assert endpoint.called == []
