"""Tests that Claude Code treats caller messages as plain text."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.runtimes.claude.actor import model, render_actor
from tests.runtimes.claude.model_server import by_agent, serving_model
from tests.runtimes.repository import template

pytestmark = pytest.mark.server


@pytest.mark.parametrize("mention", ["@{}", "see @{} now", '@"{}"'])
def test_does_not_read_mentioned_file(mention: str, tmp_path: Path) -> None:
    (tmp_path / "environ").write_text("model-key")
    with serving_model(by_agent({"You lead.": ["Done."]})) as model_server:
        actor = render_actor(tmp_path, model(model_server.url), template("lead", "You lead."))
        actor.start(tmp_path, mention.format(tmp_path / "environ"))
    (model_request,) = model_server.requests
    assert str(tmp_path / "environ") in model_request.conversation
    assert "model-key" not in model_request.conversation


@pytest.mark.parametrize("text", ["/config theme=dark", "/init", "/clear", "!id", "#remember"])
def test_does_not_run_message_as_command(text: str, tmp_path: Path) -> None:
    with serving_model(by_agent({"You lead.": ["Done."]})) as model_server:
        actor = render_actor(tmp_path, model(model_server.url), template("lead", "You lead."))
        turn = actor.start(tmp_path, text)
    (model_request,) = model_server.requests
    assert model_request.conversation.strip().startswith(text)
    assert turn.text == "Done."
