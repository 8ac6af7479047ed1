"""Test that a whole reply counts as whole, and a cut or blocked one does not, in any order of chunks.

Each behavior names its source. A name with `#` is an issue or a pull request on GitHub. We have read these
reports, but have not met the servers. Claude Code and Codex are the real programs.
"""

from __future__ import annotations

import json
import re
import threading
from collections.abc import AsyncIterator, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from claude_agent_sdk import ClaudeSDKClient, UserMessage

from kagent_local.conformance.model import Call, Raw
from kagent_runtime.providers.errors.reasons import OUTPUT_LIMIT, REFUSED, UNAVAILABLE
from tests.runtime.replies import answering, chunks
from tests.runtime.strict import CLIS, ON_CLIS, Answer, Ends, World, encode_answer, open_world
from tests.servers import Request, serving

WHOLE = [
    "eos",  # Together AI: openai/openai-dotnet#267
    "eos_token",  # Hugging Face's TGI: huggingface/text-generation-inference#2344
    "end",  # earendil-works/pi#2107
    # github.com/BerriAI/litellm, litellm/litellm_core_utils/core_helpers.py, which names these providers
    "STOP",  # Gemini
    "COMPLETE",  # Cohere
    "end_turn",  # Anthropic
]
NOT_WHOLE = {
    # The same file of LiteLLM
    "MAX_TOKENS": OUTPUT_LIMIT,  # Gemini
    "model_context_window_exceeded": OUTPUT_LIMIT,  # Anthropic
    "SAFETY": REFUSED,  # Gemini
    "sensitive": REFUSED,  # Zhipu
    "guardrail_intervened": REFUSED,  # Bedrock
    "network_error": UNAVAILABLE,  # Zhipu
}
CLI_PARAMETERS = [pytest.param(engine, marks=pytest.mark.process) for engine in CLIS]
WORK: list[str | Call] = ["Refund 12", Call("read", {"task": "refund"})]


@pytest.fixture
def world() -> Iterator[World]:
    with open_world() as opened:
        yield opened


def ending_with(api: str, items: list[str | Call], *words: str) -> Raw:
    """Return a response that has each of `words` as a finish reason, in an event of its own."""
    api = CLIS.get(api, api)
    response = encode_answer(api, items)
    events = str(response.body).strip().split("\n\n")
    last = max(
        index for index, event in enumerate(events) if re.search('eason": "|response.completed', event)
    )
    endings = []
    for word in words:
        if api == "responses" and word != "completed":
            details = f'"status": "incomplete", "incomplete_details": {{"reason": "{word}"}}'
            event = events[last].replace("response.completed", "response.incomplete")
            endings.append(event.replace('"status": "completed"', details))
        else:
            endings.append(re.sub(r'(eason": ")\w+', rf"\g<1>{word}", events[last]))
    events[last : last + 1] = endings
    return replace(response, body="".join(f"{event}\n\n" for event in events))


def always(answer: Answer) -> Any:
    return lambda _: answer


@pytest.mark.parametrize("api", ["chat", "anthropic", CLI_PARAMETERS[0]])
def test_other_word_for_a_normal_end_completes_the_task(world: World, tmp_path: Path, api: str) -> None:
    words = WHOLE[:1] if api in CLIS else WHOLE
    with world.run(tmp_path, api) as actor:
        for word in words:
            world.provider.script = answering(ending_with(api, WORK, word), ending_with(api, ["Done."], word))
            assert actor.reply() == "Refund 12\n\nDone."
    assert world.server.tasks == ["refund"] * len(words)


@pytest.mark.parametrize("api", ["chat", "anthropic", "responses", *ON_CLIS])
def test_other_word_for_a_cut_or_a_block_runs_no_call(world: World, tmp_path: Path, api: str) -> None:
    with world.run(tmp_path, api) as actor:
        for word, reason in NOT_WHOLE.items():
            world.provider.script = always(ending_with(api, WORK, word))
            outcome = actor.ask()
            assert (outcome.text, outcome.failure.reason) == ("Refund 12", reason), word
    assert "network_error" in outcome.failure.message, "an unknown reason is quoted"
    assert not world.server.calls


@pytest.mark.parametrize(("word", "reason"), [("eos", ""), *NOT_WHOLE.items()])
def test_words_mean_the_same_without_streaming(world: World, tmp_path: Path, word: str, reason: str) -> None:
    choice = {"index": 0, "message": {"role": "assistant", "content": "Six."}, "finish_reason": word}
    body = {"id": "1", "object": "chat.completion", "created": 1, "model": "m", "choices": [choice]}
    world.provider.script = always(Raw(200, json.dumps(body)))
    with world.run(tmp_path, stream=False) as actor:
        assert actor.ask().failure.reason == reason


@pytest.mark.parametrize(
    ("api", "stop", "length", "block"),
    [
        ("chat", "stop", "length", "content_filter"),
        ("anthropic", "end_turn", "max_tokens", "refusal"),
        ("gemini", "STOP", "MAX_TOKENS", "SAFETY"),
        ("responses", "completed", "max_output_tokens", "content_filter"),
        pytest.param("claude", "end_turn", "max_tokens", "refusal", marks=pytest.mark.process),
        pytest.param(
            "codex",
            "completed",
            "max_output_tokens",
            "content_filter",
            marks=[pytest.mark.process, pytest.mark.long],
        ),
    ],
)
def test_cut_and_block_win_in_either_order(
    world: World, tmp_path: Path, api: str, stop: str, length: str, block: str
) -> None:
    """The orders are our own variations of the behavior of Azure's filter, which the next test describes."""
    orders = {(length, stop): OUTPUT_LIMIT, (stop, block): REFUSED}
    if api not in CLIS:
        orders |= {(stop, length): OUTPUT_LIMIT, (block, stop): REFUSED, (block, length): REFUSED}
    with world.run(tmp_path, api) as actor:
        for words, reason in orders.items():
            world.provider.script = always(ending_with(api, WORK, *words))
            assert actor.ask().failure.reason == reason, words
    assert not world.server.calls


@pytest.mark.parametrize("earlier", [None, "tool_calls"])
def test_late_verdict_without_a_delta_blocks_the_response(
    world: World, tmp_path: Path, earlier: str | None
) -> None:
    """Azure's asynchronous filter sends its verdict last: see "Content streaming" in its docs."""
    call = {"index": 0, "id": "1", "function": {"name": "read", "arguments": "{}"}}
    stream = chunks({"content": "Verse of a song"}, {"tool_calls": [call]}, finish=earlier, done=False)
    verdict = json.dumps(
        {"id": "", "model": "", "choices": [{"index": 0, "finish_reason": "content_filter"}]}
    )
    world.provider.script = answering(
        replace(stream, body=f"{stream.body!s}data: {verdict}\n\ndata: [DONE]\n\n")
    )
    with world.run(tmp_path) as actor:
        assert actor.ask("Sing").failure.reason == REFUSED
        actor.reply()
    assert (world.last.texts("user", "assistant"), world.server.calls) == (["Hello"], [])


@pytest.mark.parametrize("api", CLI_PARAMETERS)
@pytest.mark.parametrize("how", ["error", "disconnect"])
@pytest.mark.parametrize(
    "items", [WORK[:1], pytest.param(WORK, marks=pytest.mark.long)], ids=["text", "call"]
)
def test_reply_never_has_two_attempts(
    world: World, tmp_path: Path, api: str, how: str, items: list[str | Call]
) -> None:
    """Both CLIs repeat a request whose stream breaks. Only its order tells the repetition from the first."""
    world.provider.script = answering(Ends(how, items), "125 euros are due.")
    with world.run(tmp_path, api) as actor:
        outcome = actor.ask()
    assert (outcome.text, outcome.failure.reason, world.server.calls) == ("Refund 12", UNAVAILABLE, [])
    assert how != "error" or "verloaded" in outcome.failure.message


@pytest.mark.process
def test_unseen_reply_is_not_replaced_by_its_continuation(world: World, tmp_path: Path) -> None:
    """If a stream breaks after a block of text, Claude Code asks the model for only the rest."""
    world.provider.script = answering(Ends("disconnect", ["12"]), "5")
    with world.run(tmp_path, "claude", output={"json_schema": {"type": "number"}}) as actor:
        assert actor.ask().failure.reason == UNAVAILABLE


@pytest.mark.parametrize("api", CLI_PARAMETERS)
def test_stream_that_breaks_before_any_text_is_retried(world: World, tmp_path: Path, api: str) -> None:
    world.provider.script = answering(Ends("error"), "125 euros are due.")
    with world.run(tmp_path, api) as actor:
        assert actor.reply() == "125 euros are due."


@pytest.mark.process
@pytest.mark.parametrize("is_whole", [True, False])
def test_unknown_call_that_is_answered_during_the_stream_is_no_break(
    world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_whole: bool
) -> None:
    """The server holds back the end of its response until Claude Code has answered the call by itself."""
    was_answered = threading.Event()
    receive = ClaudeSDKClient.receive_response

    async def watch(client: ClaudeSDKClient) -> AsyncIterator[object]:
        async for message in receive(client):
            if isinstance(message, UserMessage):
                was_answered.set()
            yield message

    def answer(request: Request) -> None:
        if request.command == "GET":  # The runtime asks whether this server is Ollama.
            request.reply(status=404)
            return
        items = ["Done."] if b"nosuch" in request.body else [*WORK[:1], Call("nosuch", {}), *WORK[1:]]
        events = str(encode_answer("anthropic", items).body).encode()
        end = events.index(b"event: message_delta")
        request.reply(events[:end], length=len(events), Content_Type="text/event-stream")
        if was_answered.wait(120) and is_whole:
            request.wfile.write(events[end:])

    monkeypatch.setattr(ClaudeSDKClient, "receive_response", watch)
    with serving(answer) as server:
        model = world.model("claude") | {"base_url": server.url}
        with world.run(tmp_path, "claude", model=model) as actor:
            outcome = actor.ask()
    expected = ("Refund 12\n\nDone.", "", ["refund"]) if is_whole else ("Refund 12", UNAVAILABLE, [])
    assert (outcome.text, outcome.failure.reason, world.server.tasks) == expected


def without_stop_reason(items: list[str | Call], omitted_event: str = "") -> Raw:
    response = ending_with("claude", items, "none")
    events = str(response.body).replace('"none"', "null").split("\n\n")
    kept = [event for event in events if not event.startswith(f"event: {omitted_event}\n")]
    return replace(response, body="\n\n".join(kept))


@pytest.mark.process
def test_closed_stream_needs_no_stop_reason(world: World, tmp_path: Path) -> None:
    world.provider.script = lambda prompt: without_stop_reason(["Done."] if prompt.results else WORK)
    with world.run(tmp_path, "claude") as actor:
        assert actor.reply() == "Refund 12\n\nDone."
    assert world.server.tasks == ["refund"]


@pytest.mark.process
@pytest.mark.parametrize("omitted", ["message_stop", pytest.param("message_delta", marks=pytest.mark.long)])
def test_stream_without_a_stop_reason_needs_both_closing_events(
    world: World, tmp_path: Path, omitted: str
) -> None:
    world.provider.script = always(without_stop_reason(WORK, omitted))
    with world.run(tmp_path, "claude") as actor:
        assert actor.ask().failure.reason == UNAVAILABLE
    assert not world.server.calls
