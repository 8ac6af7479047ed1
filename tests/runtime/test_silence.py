"""Test that a request which failed only after minutes of silence is not sent again.

The server moves the runtime's clock forward, so no test waits.
"""

from __future__ import annotations

import json
import time
from dataclasses import dataclass
from pathlib import Path

import pytest

from kagent_runtime.providers.errors.reasons import UNAVAILABLE
from tests.runtime.strict import CLIS, Answer, Ends, Prompt, encode_answer, error, obey, open_world
from tests.servers import Request, serving

ON_CLIS = [pytest.param(engine, marks=pytest.mark.process) for engine in CLIS]
LONG_ON_CLIS = [pytest.param(engine, marks=[pytest.mark.process, pytest.mark.long]) for engine in CLIS]


@dataclass
class Clock:
    skipped: float = 0.0

    def __call__(self) -> float:
        return time.monotonic() + self.skipped


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    monkeypatch.setattr("kagent_runtime.providers.silence.monotonic", clock)
    return clock


@pytest.mark.parametrize("api", ["chat", *ON_CLIS])
def test_closed_connection_is_not_retried_and_the_next_message_works(
    clock: Clock, tmp_path: Path, api: str
) -> None:
    def close_if_slow(request: Request) -> None:
        if request.command != "POST":
            request.reply(status=404)
        elif "Think hard" in json.dumps(json.loads(request.body)):
            clock.skipped += 300
            request.close_connection = True
        else:
            reply = encode_answer(CLIS.get(api, api), "Hi")
            request.reply(str(reply.body).encode(), Content_Type=reply.content_type)

    with open_world() as world, serving(close_if_slow) as gateway:
        world.origin = gateway.url
        with world.run(tmp_path, api) as actor:
            failure = actor.ask("Think hard").failure
            assert actor.reply() == "Hi"
    assert failure.reason == UNAVAILABLE
    assert "not sent again" in failure.message
    assert "egress gateway closes a connection after 300 seconds" in failure.hint
    assert sum(b"Think hard" in request.body for request in gateway.requests) == 1


@pytest.mark.parametrize("api", ["chat", "anthropic", *LONG_ON_CLIS])
@pytest.mark.parametrize(
    "answer", [error(504), Ends("disconnect"), Ends("error")], ids=["504", "cut", "error"]
)
def test_no_other_failure_after_silence_is_retried_for_a_sub_agent(
    clock: Clock, tmp_path: Path, api: str, answer: Answer
) -> None:
    def fail_if_slow(prompt: Prompt) -> Answer:
        if prompt.text != "Think":
            return obey(prompt)
        clock.skipped += 300
        return answer

    with open_world() as world, world.run(tmp_path, api) as actor:
        world.provider.script = fail_if_slow
        assert "not sent again" in actor.reply("helper:Think")
    assert sum(prompt.text == "Think" for prompt in world.provider.prompts) == 1


@pytest.mark.parametrize("api", ["chat", *LONG_ON_CLIS])
def test_quick_failure_after_a_slow_response_and_a_slow_tool_is_retried(
    clock: Clock, tmp_path: Path, api: str
) -> None:
    failures = [error(503)]

    def answer(prompt: Prompt) -> Answer:
        if prompt.results and failures:
            return failures.pop()
        clock.skipped += 200
        return obey(prompt)

    def run_slowly(task: str, _request: Request) -> str:
        clock.skipped += 300
        return f"did {task}"

    with open_world() as world, world.run(tmp_path, api) as actor:
        world.provider.script = answer
        world.server.run = run_slowly
        assert actor.reply("read:log") == "did log"
    assert not failures
