"""MERGED."""

from __future__ import annotations

import pytest

from tests.compile.boundaries import agent, compiled, template
from tests.manifests import server, told

SERVERS = [server("{description: d, url: 'https://h'}", name) for name in ("one", "two")]


def select_tools(name: str, *tools: str) -> str:
    return f"{{mcp: {{server: {{kind: RemoteMCPServer, name: {name}}}, tools: [{', '.join(tools)}]}}}}"


@pytest.mark.parametrize(
    ("tools", "fields"),
    [
        pytest.param(
            [select_tools("one", "a", "b"), select_tools("two", "c", "b")],
            ["spec.tools[1].mcp.tools[1]"],
            id="two servers",
        ),
        pytest.param(
            [select_tools("one", "a"), select_tools("one", "b", "a")],
            ["spec.tools[1].mcp.tools[1]"],
            id="one server",
        ),
        pytest.param(
            [agent("aide_x", of="aide"), select_tools("one", "aide_x")],
            ["spec.tools[0].agent.name"],
            id="Shared agent",
        ),
        pytest.param(
            [agent("aide-x", of="aide"), select_tools("one", "aide_x")],
            ["spec.tools[0].agent.name"],
            id="normalized Shared agent name",
        ),
        pytest.param(
            [select_tools("one", "a"), select_tools("one", "b"), select_tools("two", "A")],
            [],
            id="distinct names",
        ),
        pytest.param(
            [
                agent("x", "Dedicated", of="aide"),
                agent("z", "Dedicated", of="aide"),
                select_tools("one", "x", "invoke"),
            ],
            [],
            id="Dedicated agents",
        ),
    ],
)
def test_rejects_duplicate_tool_name(tools: list[str], fields: list[str]) -> None:
    _, diagnostics = compiled(template("lead", f"tools: [{', '.join(tools)}]"), template("aide"), *SERVERS)
    assert told(diagnostics) == [("NameInvalid", field) for field in fields]


def test_allows_same_tool_name_in_different_agents() -> None:
    lead = template("lead", f"tools: [{select_tools('one', 'a')}, {agent('near', of='aide')}]")
    assert compiled(lead, template("aide", f"tools: [{select_tools('two', 'a')}]"), *SERVERS)[1] == []
