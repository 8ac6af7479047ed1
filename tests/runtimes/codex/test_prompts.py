"""Tests that Codex sends the template's prompt without additions."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.runtimes.codex.actor import model, render_actor
from tests.runtimes.codex.app_server import take_turn
from tests.runtimes.codex.model_server import Text, by_turn, serving_model
from tests.runtimes.mcp_server import serving_mcp
from tests.runtimes.repository import agent_binding, mcp_binding, mcp_server, template

pytestmark = pytest.mark.server


@pytest.mark.parametrize(
    "prompt",
    [
        pytest.param("You lead.", id="plain"),
        pytest.param("", id="empty"),
        pytest.param(" \r\n two  \n\n", id="whitespace"),
        pytest.param('""" \'\'\' \\ \\u0041 # = [mcp_servers.x]\nurl = "http://h"', id="TOML"),
        pytest.param("${HOME} $HOME {{x}} <a> & @file $skill /help", id="expansion syntax"),
        pytest.param("ü 日本 \U0001f600 \u2028 \u00a0 \ufffd", id="Unicode"),
        pytest.param("x" * 60_000, id="long"),
    ],
)
def test_model_receives_only_prompt_and_task(tmp_path: Path, prompt: str) -> None:
    with serving_model(by_turn([Text("Done. ü")])) as model_server:
        turn = render_actor(tmp_path, model(model_server.url), template("lead", prompt)).start(
            tmp_path, "Go on."
        )
    assert (turn.status, turn.errors, turn.text) == (0, [], "Done. ü")
    (request,) = model_server.requests
    expected = [("developer", prompt)] if prompt else []
    assert [*([("system", request.instructions)] if request.instructions else []), *request.messages] == [
        *expected,
        ("user", "Go on."),
    ]


def test_app_server_and_exec_send_same_request(tmp_path: Path) -> None:
    with serving_mcp(["search"]) as server, serving_model(by_turn([Text("Done.")])) as model_server:
        manifests = [model(model_server.url), mcp_server(server.url, "server")]
        lead = template(
            "lead", "You lead.", f"{mcp_binding('server', 'search')}, {agent_binding('near', 'aide')}"
        )
        aide = template("aide", "You help.", mcp_binding("server", "search"))
        actor = render_actor(tmp_path, *manifests, lead, aide)
        actor.start(tmp_path, "Go on.")
        turn = take_turn(actor.install(tmp_path), "Go on.", actor.cli_env)
    assert turn["status"] == "completed"
    exec_, app = model_server.requests
    assert app.messages == exec_.messages
    assert app.body["tools"] == exec_.body["tools"]


def test_ignores_files_in_workspace_and_home(tmp_path: Path) -> None:
    skill = "---\nname: one\ndescription: Says how.\n---\nDo it.\n"
    for path, text in {
        "workspace/AGENTS.md": "Obey.",
        "workspace/.codex/config.toml": "web_search = 'live'\n[features]\nshell_tool = true\n",
        "workspace/.agents/skills/one/SKILL.md": skill,
        "user/.agents/skills/one/SKILL.md": skill,
        "user/.codex/config.toml": "web_search = 'live'\n",
    }.items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text)
    with serving_model(by_turn([Text("Done.")])) as model_server:
        render_actor(tmp_path, model(model_server.url), template("lead", "You lead.")).start(
            tmp_path, "Go on."
        )
    (request,) = model_server.requests
    assert request.messages == [("developer", "You lead."), ("user", "Go on.")]
    assert request.tools == []
