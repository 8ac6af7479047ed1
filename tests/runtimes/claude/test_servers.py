"""Tests for MCP transports and headers in Claude Code."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.runtimes.claude.actor import model, render_actor
from tests.runtimes.claude.dialogues import call
from tests.runtimes.claude.model_server import Replies, by_agent, is_tool_error, serving_model
from tests.runtimes.mcp_server import serving_mcp
from tests.runtimes.repository import mcp_binding, mcp_server, template

pytestmark = pytest.mark.server

HEADERS = """\
headersFrom:
- {name: X-Literal, value: 'a $HOME {b} "c" \\d'}
- {name: Authorization, valueFrom: {type: Secret, name: tools, key: token}}
"""


@pytest.mark.parametrize(("transport", "protocol"), [("streamable-http", "STREAMABLE_HTTP"), ("sse", "SSE")])
def test_calls_tool_over_each_transport(transport: str, protocol: str, tmp_path: Path) -> None:
    script: Replies = {"You lead.": [call("search_v2", "find"), "Done."]}
    with (
        serving_mcp(["find"], transport=transport) as search,
        serving_model(by_agent(script)) as model_server,
    ):
        manifests = [
            model(model_server.url),
            mcp_server(search.url, "search.v2", f"protocol: {protocol}\n{HEADERS}"),
            template("lead", "You lead.", mcp_binding("search.v2", "find")),
        ]
        actor = render_actor(tmp_path, *manifests)
        turn = actor.start(tmp_path)
    assert (turn.errors, search.called) == ([], ["find"])
    assert not is_tool_error(model_server.requests[-1], 0)
    for sent in search.headers:
        assert sent["authorization"] == "Bearer tools-key"
        assert sent["x-literal"] == 'a $HOME {b} "c" \\d'
    assert "tools-key" not in json.dumps([actor.config, actor.files])


def test_server_bound_twice_is_configured_once(tmp_path: Path) -> None:
    script: Replies = {"You lead.": [call("search", "find"), call("search", "crawl"), "Done."]}
    with serving_mcp(["find", "crawl"]) as search, serving_model(by_agent(script)) as model_server:
        manifests = [
            model(model_server.url),
            mcp_server(search.url, "search"),
            template(
                "lead", "You lead.", f"{mcp_binding('search', 'find')}, {mcp_binding('search', 'crawl')}"
            ),
        ]
        turn = render_actor(tmp_path, *manifests).start(tmp_path)
    assert [server["name"] for server in turn.init["mcp_servers"]] == ["search"]
    assert search.called == ["find", "crawl"]
