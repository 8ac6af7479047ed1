"""Test what the runtime makes of a gateway's content types and totals, and what it tells OpenRouter."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from kagent_local.conformance.model import Raw
from kagent_runtime.providers.errors.reasons import UNAVAILABLE
from kagent_runtime.providers.openrouter import forbid_dropping
from tests.runtime.replies import counted
from tests.runtime.strict import CLIS, ON_CLIS, Answer, Ends, World, encode_answer, open_world

NO_COMPRESSION = [{"id": "context-compression", "enabled": False}]


@pytest.fixture
def world() -> Iterator[World]:
    with open_world() as opened:
        yield opened


@pytest.mark.parametrize("api", ["chat", "responses", "anthropic", "gemini", *ON_CLIS])
@pytest.mark.parametrize("content_type", ["text/plain", "application/json"])
def test_stream_is_judged_whatever_its_content_type(
    world: World, tmp_path: Path, api: str, content_type: str
) -> None:
    answers: dict[str, Answer] = {"whole": "Refund 125", "cut": Ends("disconnect", ["Refund 12"])}
    world.provider.script = lambda prompt: replace(
        encode_answer(CLIS.get(api, api), answers[prompt.text]), content_type=content_type
    )
    with world.run(tmp_path, api) as actor:
        assert actor.reply("whole") == "Refund 125"
        assert actor.ask("cut").failure.reason == UNAVAILABLE


@pytest.mark.parametrize("api", ["chat", "responses", "anthropic", "gemini", *ON_CLIS])
def test_usage_is_never_less_than_the_providers_total(world: World, tmp_path: Path, api: str) -> None:
    response = counted(api, 100)
    body = re.sub(r'"total_tokens": \d+', '"total_tokens": 450', str(response.body))
    body = body.replace('"promptTokenCount"', '"totalTokenCount": 450, "promptTokenCount"')
    world.provider.script = lambda _: replace(response, body=body)
    with world.run(tmp_path, api) as actor:
        usage = actor.ask().usage
    assert (usage["inputTokens"], usage["outputTokens"], usage["totalTokens"]) == (100, 350, 450)


@pytest.mark.parametrize(("reasoning", "total"), [(300, 450), (20, 170), (300, 150)])
def test_reasoning_beside_the_completion_is_counted_without_a_stream(
    world: World, tmp_path: Path, reasoning: int, total: int
) -> None:
    details = {"reasoning_tokens": reasoning}
    counts = {"prompt_tokens": 100, "completion_tokens": 50, "completion_tokens_details": details}
    choice = {"index": 0, "message": {"role": "assistant", "content": "Hi"}, "finish_reason": "stop"}
    header = {"id": "1", "object": "chat.completion", "created": 1, "model": "test"}
    body = {**header, "choices": [choice], "usage": {**counts, "total_tokens": total}}
    world.provider.script = lambda _: Raw(200, json.dumps(body, indent=2))
    with world.run(tmp_path, stream=False) as actor:
        usage = actor.ask().usage
    assert (usage["outputTokens"], usage["reasoningTokens"]) == (50, reasoning)
    assert usage["totalTokens"] == 150 + reasoning


@pytest.mark.parametrize("api", ["chat", "responses", "anthropic", *ON_CLIS])
def test_openrouter_is_forbidden_to_drop_messages(
    world: World, tmp_path: Path, api: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kagent_runtime.providers.openrouter.is_openrouter", lambda _: True)
    with world.run(tmp_path, api) as actor:
        actor.reply()
    assert (world.last.body["plugins"], world.last.body["transforms"]) == (NO_COMPRESSION, [])


@pytest.mark.parametrize(
    ("url", "is_openrouter"),
    [
        ("https://openrouter.ai/api/v1", True),
        ("https://eu.openrouter.ai/api", True),
        ("https://notopenrouter.ai/v1", False),
        ("https://gateway.example/openrouter.ai", False),
        ("", False),
    ],
)
def test_no_other_server_gets_the_switch(url: str, is_openrouter: bool) -> None:
    assert bool(forbid_dropping(url)) == is_openrouter
