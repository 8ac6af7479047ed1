"""Test that the runtime asks Ollama whether a request fits, and bothers no other server with that."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from kagent_local.conformance.model import Call, Raw
from kagent_runtime.config import ModelConfig
from kagent_runtime.models.history import History
from kagent_runtime.models.ollama import Fit, ModelServers
from kagent_runtime.models.requests import PromptContext, build_request
from kagent_runtime.providers.errors.reasons import TOO_LARGE
from tests.ports import free_port
from tests.runtime.actors import Outcome
from tests.runtime.fake_ollama import FakeOllama, open_ollama
from tests.runtime.replies import count_tokens, counted, dropping
from tests.runtime.rules import EVERYTHING, PROSE, RULE, WINDOW, find_rules, follow_rules
from tests.runtime.strict import ON_CLIS, Answer, Prompt, error, obey
from tests.servers import Answer as Fault
from tests.servers import Request, stall


@pytest.fixture
def ollama() -> Iterator[FakeOllama]:
    with open_ollama() as opened:
        yield opened


def measure(prompt: Prompt) -> int:
    return count_tokens(*prompt.texts(*EVERYTHING))


def with_output(response: Raw, tokens: int) -> Raw:
    """Return a response from `counted` that reports more output."""
    body = str(response.body)
    for name in ("completion_tokens", "output_tokens"):
        body = body.replace(f'"{name}": 1', f'"{name}": {tokens}')
    return replace(response, body=body)


def overrunning(api: str, script: Callable[[Prompt], Answer]) -> Callable[[Prompt], Answer]:
    """Return a script whose reply to "Tidy up" is long. If that overruns `WINDOW`, it forgets the start."""
    written = WINDOW // 4

    def answer(prompt: Prompt) -> Answer:
        tokens = measure(prompt)
        if prompt.tools and prompt.text.endswith("Tidy up") and tokens + written > WINDOW:
            remembered = replace(prompt, parts=prompt.parts[-1:])
            return with_output(counted(api, tokens, answer=script(remembered)), written)
        return counted(api, tokens, answer=script(prompt))

    return answer


def count_pieces(outcome: Outcome) -> int:
    """Return the number of events in which the reply has arrived."""
    return sum(any(part.text for part in event.artifact_update.artifact.parts) for event in outcome.events)


@pytest.mark.parametrize("api", ["chat", "responses", "anthropic", *ON_CLIS])
def test_request_that_would_lose_one_short_message_is_never_sent(
    ollama: FakeOllama, tmp_path: Path, api: str
) -> None:
    world = ollama.world
    world.provider.script = dropping(api, WINDOW, follow_rules)
    with world.run(tmp_path, api) as actor:
        replies = [actor.reply(text) for text in (RULE, PROSE * 300, PROSE * 150 + "Tidy up")]
    assert (replies, world.server.calls, find_rules(world.last)) == (["Noted."] * 3, [], [RULE])
    assert max(map(measure, world.provider.prompts)) < WINDOW
    assert [prompt.is_summary for prompt in world.provider.prompts] == [False, False, True, False]


def test_request_of_a_sub_agent_is_checked_too(ollama: FakeOllama, tmp_path: Path) -> None:
    world = ollama.world
    tasks = {"first": RULE + PROSE * 300, "second": PROSE * 150 + "Tidy up"}

    def delegate(prompt: Prompt) -> Answer:
        if "helper" not in prompt.tools:
            return follow_rules(prompt)
        return "Done." if prompt.results else Call("helper", {"task": tasks[prompt.text]})

    world.provider.script = delegate
    with world.run(tmp_path) as actor:
        assert [actor.reply(name) for name in tasks] == ["Done.", "Done."]
    assert max(map(measure, world.provider.prompts)) < WINDOW
    assert History.read(tmp_path / "history/shared/helper.json").summary == RULE


def test_room_is_left_for_a_reply_as_long_as_the_earlier_ones(ollama: FakeOllama, tmp_path: Path) -> None:
    world = ollama.world
    world.provider.script = lambda prompt: with_output(counted("chat", measure(prompt)), 500)
    with world.run(tmp_path) as actor:
        actor.reply(PROSE * 200)
        actor.reply(PROSE * 170)
    assert "<summary" in world.last.text


@pytest.mark.parametrize("api", ["chat", "responses", "anthropic", *ON_CLIS])
def test_no_call_of_a_response_that_overran_the_window_runs(
    ollama: FakeOllama, tmp_path: Path, api: str
) -> None:
    world = ollama.world
    ollama.listed_name = "same-weights:latest"
    world.provider.script = lambda _: with_output(counted(api, 100, answer=Call("read")), WINDOW - 99)
    with world.run(tmp_path, api) as actor:
        outcome = actor.ask()
    assert (outcome.failure.reason, world.server.calls) == (TOO_LARGE, [])
    assert "`read` did not run" in outcome.notices[0]


@pytest.mark.parametrize("api", ["chat", "responses", "anthropic", *ON_CLIS])
@pytest.mark.parametrize("prefix", ["", "I will. "], ids=["unseen", "seen"])
def test_overrun_fails_the_task_only_if_the_user_has_seen_text(
    ollama: FakeOllama, tmp_path: Path, api: str, prefix: str
) -> None:
    def script(prompt: Prompt) -> Answer:
        answer = follow_rules(prompt)
        return [prefix, answer] if prefix and isinstance(answer, Call) else answer

    world = ollama.world
    world.provider.script = overrunning(api, script)
    with world.run(tmp_path, api) as actor:
        actor.reply(RULE + PROSE * 300)
        cut = actor.ask(PROSE * 100 + "Tidy up")
        assert actor.reply("Tidy up") == "Noted."
    assert (cut.text, cut.failure.reason) == ((prefix, TOO_LARGE) if prefix else ("Noted.", ""))
    assert "`read` did not run" in cut.notices[0]
    assert not world.server.calls


def test_replies_are_withheld_after_an_overrun_until_the_window_is_raised(
    ollama: FakeOllama, tmp_path: Path
) -> None:
    world = ollama.world
    world.provider.script = overrunning("chat", lambda _: ["No", "ted."])
    with world.run(tmp_path) as actor:
        assert actor.ask(PROSE * 400 + "Tidy up").failure.reason == TOO_LARGE
        assert count_pieces(actor.ask(PROSE * 300)) == 1
        assert actor.reply(PROSE * 100 + "Tidy up") == "Noted."  # This overrun is not seen.
        ollama.window = 8 * WINDOW
        actor.reply(PROSE * 1300)
    assert not History.read(tmp_path / "history/main.json").cut_sizes


def test_sub_agent_answers_from_its_whole_conversation(ollama: FakeOllama, tmp_path: Path) -> None:
    world = ollama.world
    tasks = {"first": RULE + PROSE * 300, "second": PROSE * 100 + "Tidy up"}
    child = overrunning("chat", follow_rules)

    def delegate(prompt: Prompt) -> Answer:
        if "helper" not in prompt.tools:
            return child(prompt)
        return prompt.results[0] if prompt.results else Call("helper", {"task": tasks[prompt.text]})

    world.provider.script = delegate
    with world.run(tmp_path) as actor:
        outcomes = [actor.ask(name) for name in tasks]
    assert ([outcome.text for outcome in outcomes], world.server.calls) == (["Noted."] * 2, [])
    assert "`read` did not run" in outcomes[1].notices[0]


@pytest.mark.parametrize("api", ["chat", *ON_CLIS])
def test_result_that_would_push_out_the_question_is_cut(ollama: FakeOllama, tmp_path: Path, api: str) -> None:
    world = ollama.world
    world.provider.script = dropping(api, WINDOW, follow_rules)
    world.server.run = lambda *_: PROSE * 600
    with world.run(tmp_path, api) as actor:
        actor.reply(RULE + "Show the log")
        actor.reply("Tidy up")
    assert (world.server.tasks, find_rules(world.last)) == (["log"], [RULE])
    assert max(map(measure, world.provider.prompts)) < WINDOW


@pytest.mark.parametrize("api", ["chat", *ON_CLIS])
def test_window_of_the_mlx_runner_is_only_advice(ollama: FakeOllama, tmp_path: Path, api: str) -> None:
    ollama.weights = "safetensors"
    world = ollama.world
    world.provider.script = lambda prompt: counted(api, measure(prompt))
    with world.run(tmp_path, api) as actor:
        outcomes = [actor.ask(PROSE * 600), actor.ask()]
    assert [(outcome.text, outcome.notices) for outcome in outcomes] == [("Hi", [])] * 2
    assert (len(world.last.texts("user")), ollama.dry_runs) == (2, [])


def test_rejection_by_the_mlx_runner_is_an_overflow(ollama: FakeOllama, tmp_path: Path) -> None:
    def reject(prompt: Prompt) -> Answer:
        limit = 2 * WINDOW
        if measure(prompt) < limit:
            return follow_rules(prompt)
        length = f"input length ({measure(prompt)} tokens)"
        return error(400, f"{length} exceeds the model's maximum context length ({limit} tokens)")

    ollama.weights = "safetensors"
    ollama.world.provider.script = reject
    with ollama.world.run(tmp_path) as actor:
        actor.reply(RULE + PROSE * 800)
        assert actor.reply(PROSE * 200 + "Tidy up") == "Noted."
    assert History.read(tmp_path / "history/main.json").summary == RULE


@pytest.mark.parametrize(
    ("listed_name", "weights", "other_weights", "reason"),
    [
        ("test:latest", "gguf", "safetensors", TOO_LARGE),
        ("test:latest", "safetensors", "gguf", ""),
        ("same-weights:latest", "safetensors", "gguf", ""),
    ],
)
def test_overrun_counts_only_if_the_model_is_surely_not_in_mlx(
    ollama: FakeOllama, tmp_path: Path, listed_name: str, weights: str, other_weights: str, reason: str
) -> None:
    ollama.listed_name = listed_name
    ollama.weights = weights
    ollama.others = [{"name": "other:latest", "context_length": WINDOW, "details": {"format": other_weights}}]
    ollama.world.provider.script = lambda _: with_output(counted("chat", 100), WINDOW)
    with ollama.world.run(tmp_path) as actor:
        assert actor.ask().failure.reason == reason


def test_replies_are_not_withheld_where_no_window_is_enforced(ollama: FakeOllama, tmp_path: Path) -> None:
    world = ollama.world
    world.provider.script = overrunning("chat", lambda _: ["No", "ted."])
    with world.run(tmp_path) as actor:
        assert actor.ask(PROSE * 400 + "Tidy up").failure.reason == TOO_LARGE
        ollama.weights = "safetensors"
        assert count_pieces(actor.ask()) > 1


def test_summary_that_overran_the_window_replaces_nothing(ollama: FakeOllama, tmp_path: Path) -> None:
    world = ollama.world
    world.provider.script = lambda prompt: with_output(
        counted("chat", 100), WINDOW if prompt.is_summary else 1
    )
    with world.run(tmp_path, compaction={"interval": 1}) as actor:
        actor.reply(RULE)
        assert "cannot summarize" in actor.ask().notices[0]
    assert find_rules(world.last) == [RULE]


@pytest.mark.parametrize("api", ["responses", "anthropic", *ON_CLIS])
def test_dry_run_has_the_tools_calls_and_reasoning(ollama: FakeOllama, tmp_path: Path, api: str) -> None:
    with ollama.world.run(tmp_path, api) as actor:
        actor.reply("read:log")
    *_, response, result = ollama.dry_runs[-1]["messages"]
    assert response["tool_calls"][0]["function"] == {"name": "read", "arguments": {"task": "log"}}
    assert response["thinking"]
    assert (result["role"], result["content"]) == ("tool", "did log")
    assert [tool["function"]["name"] for tool in ollama.dry_runs[-1]["tools"]] == list(
        ollama.world.last.tools
    )


@pytest.mark.parametrize("fault", ["ignored", "refused"])
def test_user_is_told_once_if_the_dry_run_stops_working(
    ollama: FakeOllama, tmp_path: Path, fault: str
) -> None:
    ollama.is_loaded = True
    ollama.knows_dry_run = False
    if fault == "refused":
        ollama.faults["/api/chat"] = lambda request: request.reply(b'{"error": "unknown field"}', 400)
    with ollama.world.run(tmp_path) as actor:
        outcomes = [actor.ask(), actor.ask()]
        ollama.world.provider.script = lambda _: with_output(
            counted("chat", 100, answer=Call("read")), WINDOW
        )
        overrun = actor.ask()
    assert [(outcome.text, len(outcome.notices)) for outcome in outcomes] == [("Hi", 1), ("Hi", 0)]
    assert "cannot ask" in outcomes[0].notices[0]
    assert (overrun.failure.reason, ollama.world.server.calls) == (TOO_LARGE, [])
    assert len(ollama.dry_runs) <= 1  # A dry run that is ignored runs the model.


OTHER_SERVERS: dict[str, tuple[Fault, int]] = {
    "not found": (lambda request: request.reply(status=404), 0),
    "denied": (lambda request: request.reply(status=401), 0),
    "web page": (lambda request: request.reply(b"<html>"), 0),
    "other JSON": (lambda request: request.reply(b'{"models": ["test"]}'), 0),
    "redirect": (lambda request: request.reply(status=307, Location="/elsewhere"), 0),
    "outage": (lambda request: request.reply(status=503), 1),
    "disconnect": (stall(0), 1),
}
"""How a server answers `GET /api/ps`, and how many notices say that it may be Ollama after all."""


@pytest.mark.parametrize("server", OTHER_SERVERS)
def test_other_server_is_asked_once(ollama: FakeOllama, tmp_path: Path, server: str) -> None:
    fault, notices = OTHER_SERVERS[server]
    ollama.faults["/api/ps"] = fault
    ollama.world.provider.script = obey
    with ollama.world.run(tmp_path) as actor:
        outcomes = [actor.ask(), actor.ask("helper:Hello")]
    assert [outcome.text for outcome in outcomes] == ["Hi", "Hi"]
    assert sum(len(outcome.notices) for outcome in outcomes) == notices
    assert [(request.command, request.path) for request in ollama.questions] == [("GET", "/api/ps")]


def ask(servers: ModelServers, **model: str) -> Fit:
    config = ModelConfig.model_validate({"type": "openai", "model": "test", **model})
    return asyncio.run(servers.ask(build_request(History.of("Hi"), PromptContext(config)))).fit


def test_silent_server_is_not_asked_again(ollama: FakeOllama, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kagent_runtime.models.ollama._LIST_SECONDS", 0.1)
    released = threading.Event()

    def stay_silent(_request: Request) -> None:
        released.wait()

    ollama.faults["/api/ps"] = stay_silent
    servers = ModelServers()
    try:
        fits = [ask(servers, base_url=ollama.world.origin) for _ in range(2)]
    finally:
        released.set()
    assert fits == [Fit.UNANSWERED] * 2
    assert len(ollama.questions) <= 1


def test_server_that_was_not_running_is_asked_later(
    monkeypatch: pytest.MonkeyPatch, ollama: FakeOllama
) -> None:
    servers = ModelServers()
    with monkeypatch.context() as patch:
        patch.setenv("http_proxy", f"http://127.0.0.1:{free_port()}")  # The connection is refused.
        patch.setenv("no_proxy", "")
        assert ask(servers, base_url=ollama.world.origin) is Fit.NOT_ASKED
    assert ask(servers, base_url=ollama.world.origin) is Fit.FITS


@pytest.mark.parametrize(
    ("provider", "header", "value"),
    [("openai", "authorization", "Bearer k3y"), ("anthropic", "x-api-key", "k3y")],
)
def test_question_keeps_the_path_and_key_of_the_model(
    ollama: FakeOllama, monkeypatch: pytest.MonkeyPatch, provider: str, header: str, value: str
) -> None:
    monkeypatch.setenv("MODEL_KEY", "k3y")
    url = f"{ollama.world.origin}/ollama/v1"
    assert ask(ModelServers(), type=provider, base_url=url, key_variable="MODEL_KEY") is Fit.FITS
    seen = {(request.path, request.headers[header]) for request in ollama.questions}
    assert seen == {("/ollama/api/ps", value), ("/ollama/api/chat", value)}


@pytest.mark.parametrize(
    "model",
    [
        {},
        {"base_url": "https://api.openai.com/v1"},
        {"base_url": "https://openrouter.ai/api/v1"},
        {"base_url": "https://ollama.com", "type": "ollama"},
        {"base_url": "http://ollama.test", "type": "ollama", "model": "gpt-oss:120b-cloud"},
        {"base_url": "http://gateway.test", "type": "gemini"},
    ],
)
def test_provider_gets_no_question(model: dict[str, str], monkeypatch: pytest.MonkeyPatch) -> None:
    connect = Mock(side_effect=AssertionError("no client may be created"))
    monkeypatch.setattr("kagent_runtime.models.ollama.create_http_client", connect)
    assert ask(ModelServers(), **model) is Fit.NOT_ASKED
