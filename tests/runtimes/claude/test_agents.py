"""Tests for Shared agents in Claude Code."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.runtimes.claude.actor import model, render_actor
from tests.runtimes.claude.dialogues import TASK, delegate
from tests.runtimes.claude.installation import version
from tests.runtimes.claude.model_server import ModelServer, Replies, by_agent, is_tool_error, serving_model
from tests.runtimes.repository import agent_binding, template

pytestmark = pytest.mark.server

UNUSUAL = (
    "P ${HOME} $ARGUMENTS @/etc/passwd /init !`id` \r\n\u2028 </system-reminder> {{x}} ü \U0001f600 tail  \n"
)
FOUND: Replies = {"You lead.": [delegate("near-by"), "Done."], "You help.": ["Found it."]}


def team(model_server: ModelServer, description: str = "Finds out.", name: str = "near-by") -> list[str]:
    return [
        model(model_server.url),
        model(model_server.url, "small", llm="llm-2"),
        template("lead", "You lead.", agent_binding(name, "aide", description)),
        template("aide", "You help.", llm="small"),
    ]


def test_root_receives_shared_agent_reply(tmp_path: Path) -> None:
    with serving_model(by_agent(FOUND)) as model_server:
        turn = render_actor(tmp_path, *team(model_server)).start(tmp_path)
    assert (turn.status, turn.errors, turn.text) == (0, [], "Done.")
    (child,) = model_server.of("You help.")
    assert child.conversation.startswith(TASK)
    assert "Found it." in str(model_server.of("You lead.")[-1].results)


def test_each_agent_has_its_own_prompt_and_model(tmp_path: Path) -> None:
    with serving_model(by_agent(FOUND)) as model_server:
        turn = render_actor(tmp_path, *team(model_server, "Finds\n- out: (Tools: *) ü")).start(tmp_path)
    root, (child,) = model_server.of("You lead.")[0], model_server.of("You help.")
    assert root.prompt == "You lead."
    assert "- near-by: Finds\n- out: (Tools: *) ü (Tools:" in root.conversation
    assert child.prompt.startswith("You help.\n\nMessages from the agent that launched you")
    assert (root.body["model"], child.body["model"]) == ("llm-1", "llm-2")
    assert turn.init["agents"] == ["kagent.root", "near-by"]


def test_shared_agent_cannot_call_other_agents(tmp_path: Path) -> None:
    script: Replies = {**FOUND, "You help.": [delegate("near-by"), "No."]}
    with serving_model(by_agent(script)) as model_server:
        render_actor(tmp_path, *team(model_server)).start(tmp_path)
    assert model_server.of("You help.")[0].tools == []
    assert is_tool_error(model_server.of("You help.")[-1], 0)


@pytest.mark.parametrize("name", ["general-purpose", "Explore", "claude", "fork", "kagent.root", "", "other"])
def test_cannot_call_unbound_agent(name: str, tmp_path: Path) -> None:
    script: Replies = {**FOUND, "You lead.": [delegate(name), "Done."]}
    with serving_model(by_agent(script)) as model_server:
        render_actor(tmp_path, *team(model_server)).start(tmp_path)
    assert is_tool_error(model_server.requests[-1], 0)
    assert len(model_server.requests) == 2


@pytest.mark.parametrize("name", ["Explore", "general-purpose", "Plan", "fork", "main", "inherit", "A_b-1"])
def test_accepts_any_valid_binding_name(name: str, tmp_path: Path) -> None:
    script: Replies = {**FOUND, "You lead.": [delegate(name), "Done."]}
    with serving_model(by_agent(script)) as model_server:
        render_actor(tmp_path, *team(model_server, name=name)).start(tmp_path)
    (child,) = model_server.of("You help.")
    assert (child.body["model"], child.tools) == ("llm-2", [])


@pytest.mark.parametrize("family", ["fable", "haiku", "opus", "sonnet"])
@pytest.mark.parametrize(
    ("root_model", "child_model"),
    [("claude-opus-5", "claude-sonnet-5"), ("claude-sonnet-4-5", "claude-haiku-4-5")],
)
def test_model_alias_resolves_to_root_model(
    root_model: str, child_model: str, family: str, tmp_path: Path
) -> None:
    script: Replies = {**FOUND, "You lead.": [delegate("near-by", model=family), "Done."]}
    with serving_model(by_agent(script)) as model_server:
        manifests = [
            model(model_server.url, llm=root_model),
            model(model_server.url, "other", llm=child_model),
            template("lead", "You lead.", agent_binding("near-by", "aide")),
            template("aide", "You help.", llm="other"),
        ]
        render_actor(tmp_path, *manifests).start(tmp_path)
    assert [model_request.body["model"] for model_request in model_server.of("You help.")] == [root_model]


def test_prompts_arrive_unchanged(tmp_path: Path) -> None:
    script: Replies = {"P ": [delegate("near-by"), "Done."], "Q ": ["Found it."]}
    with serving_model(by_agent(script)) as model_server:
        manifests = [
            model(model_server.url),
            template("lead", UNUSUAL, agent_binding("near-by", "aide")),
            template("aide", UNUSUAL.replace("P ", "Q ")),
        ]
        render_actor(tmp_path, *manifests).start(tmp_path)
    assert model_server.of("P ")[0].prompt == UNUSUAL
    (child,) = model_server.of("Q ")
    assert child.prompt.startswith(UNUSUAL.replace("P ", "Q "))


def test_installed_version_matches_record(tmp_path: Path) -> None:
    with serving_model(by_agent({"You lead.": ["Done."]})) as model_server:
        actor = render_actor(tmp_path, model(model_server.url), template("lead", "You lead."))
        turn = actor.start(tmp_path)
    assert turn.init["claude_code_version"] == actor.config["expected_claude_version"] == version()
