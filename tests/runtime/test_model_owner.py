"""Test that only a model which asks learns the conversation's owner, and what follows a spent budget."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import httpx2
import pytest

from kagent_local.conformance.model import ModelRequest, Raw, scripted_model
from kagent_runtime.config import ModelConfig
from kagent_runtime.models.requests import OWNER_HEADER, PromptContext
from kagent_runtime.models.sdk.relay import Relay
from kagent_runtime.protocol import USER_HEADER
from kagent_runtime.providers.errors.hints import Endpoint
from kagent_runtime.providers.errors.reasons import RATE_LIMITED, REJECTED
from kagent_runtime.providers.model_errors import model_error
from kagent_runtime.providers.rate_limits import QuotaWait
from tests.runtime.actors import Caller
from tests.runtime.strict import APIS, CLIS, Provider, World, error, session_server
from tests.servers import Request, serving

ON_CLIS = [pytest.param(engine, marks=pytest.mark.process) for engine in CLIS]
ENGINES = ["chat", *ON_CLIS]


def refuse_budget(status: int, owner: str, path: str) -> Raw:
    """Return the answer of LiteLLM 1.117.1 to an end user whose budget is spent."""
    message = f"ExceededBudget: End User={owner} over budget. Spend=1.5, Budget=1.0"
    body: dict[str, Any]
    if "/messages" in path:
        cause = {"type": "invalid_request_error", "message": message, "litellm_error_type": "budget_exceeded"}
        body = {"type": "error", "error": cause}
    else:
        body = {"error": {"message": message, "type": "budget_exceeded", "param": None, "code": str(status)}}
    return Raw(status, json.dumps(body))


@dataclass
class Gateway:
    """Stands before a strict provider, and refuses the owners in `spent` with the status given there."""

    world: World
    spent: dict[str, int] = field(default_factory=dict)
    requests: list[ModelRequest] = field(default_factory=list)

    def __call__(self, request: ModelRequest) -> Raw:
        self.requests.append(request)
        owner = request.headers.get(OWNER_HEADER, "")
        if owner in self.spent:
            return refuse_budget(self.spent[owner], owner, request.path)
        return self.world.provider(request)

    def named_model(self, api: str, name: str = "named") -> dict[str, Any]:
        return {**self.world.model(api, name), "send_user": True}

    def take_owners(self) -> list[str | None]:
        owners = [request.headers.get(OWNER_HEADER) for request in self.requests]
        self.requests.clear()
        return owners


@pytest.fixture
def gateway() -> Iterator[Gateway]:
    with scripted_model() as model, session_server() as server:
        gateway = Gateway(World(Provider(), server, model.origin))
        model.script = gateway
        yield gateway
    assert not gateway.world.provider.violations


def act_for(actor: Caller, subject: str = "portal", end_user: str | None = "ann") -> Caller:
    user = {"subject": subject}
    if end_user is not None:
        user["endUser"] = end_user
    return Caller(actor._channel, [(USER_HEADER, json.dumps(user))])


@pytest.mark.parametrize("api", [*APIS, *ON_CLIS])
def test_every_request_names_the_owner_of_its_message(gateway: Gateway, api: str, tmp_path: Path) -> None:
    tool_headers = []

    def read(_task: str, request: Request) -> str:
        tool_headers.append(f"{request.headers} {request.body!r}")
        return "done"

    gateway.world.server.run = read
    model = {**gateway.named_model(api), "headers": {OWNER_HEADER.title(): "forged"}}
    with gateway.world.run(tmp_path, api, model=model) as actor:
        act_for(actor, "portal", "zoe/1%@example.com").reply("read:1")
        assert set(gateway.take_owners()) == {"portal/zoe%2F1%25@example.com"}
        act_for(actor, "Jürgen M/zoe", None).reply()
        assert set(gateway.take_owners()) == {"J%C3%BCrgen%20M%2Fzoe"}
        # An older kagent-apply sends no header.
        assert actor.ask().failure.reason == "USER_UNKNOWN"
        assert gateway.take_owners() == []
    [sent_to_tool] = tool_headers
    assert "zoe" not in sent_to_tool
    assert not any(b"zoe" in path.read_bytes() for path in tmp_path.rglob("*") if path.is_file())


@pytest.mark.parametrize("api", ENGINES)
@pytest.mark.parametrize("asking", ["main", "helper", "summarizer"])
def test_other_models_of_the_sandbox_learn_nothing(
    gateway: Gateway, api: str, asking: str, tmp_path: Path
) -> None:
    models: dict[str, Any] = {
        name: gateway.world.model(api, name) for name in ("main", "helper", "summarizer")
    }
    models[asking]["send_user"] = True
    with gateway.world.run(
        tmp_path,
        api,
        model=models["main"],
        sub_agents=[{"name": "helper", "model": models["helper"], "instruction": "Help."}],
        compaction={"interval": 1, "model": models["summarizer"]},
    ) as actor:
        act_for(actor).reply("helper:look")
        act_for(actor).reply()
    seen = {(request.body["model"], request.headers.get(OWNER_HEADER)) for request in gateway.requests}
    assert seen == {(name, "portal/ann" if name == asking else None) for name in models}
    assert not any("portal/ann" in json.dumps(request.body) for request in gateway.requests)


@pytest.mark.parametrize("api", [*APIS, *ON_CLIS])
def test_redirect_takes_the_name_nowhere(gateway: Gateway, api: str, tmp_path: Path) -> None:
    owners = []

    def redirect(request: Request) -> None:
        owners.append(request.headers[OWNER_HEADER])
        request.reply(status=307, Location=gateway.world.origin + request.path)

    with serving(redirect) as first_host:
        world = World(gateway.world.provider, gateway.world.server, first_host.url)
        with world.run(tmp_path, api, model={**world.model(api), "send_user": True}) as actor:
            assert act_for(actor).ask().failure.reason
    # That includes the request that asks whether the server is Ollama.
    assert set(owners) == {"portal/ann"}
    assert gateway.requests == []


@pytest.mark.parametrize("api", ENGINES)
@pytest.mark.parametrize("status", [400, 422, 429])
def test_spent_budget_fails_after_one_request_and_keeps_the_history(
    gateway: Gateway, api: str, status: int, tmp_path: Path
) -> None:
    # The gateway's message repeats this name, which has the words for an overflow and for a filter.
    name = "context_length_exceeded.moderation"
    with gateway.world.run(tmp_path, api, model=gateway.named_model(api)) as actor:
        user = act_for(actor, end_user=name)
        user.reply("read:1")
        earlier = gateway.world.last.parts
        gateway.take_owners()

        gateway.spent[f"portal/{name}"] = status
        refused = user.ask()
        assert refused.failure.reason == RATE_LIMITED
        assert f"(HTTP {status}): ExceededBudget" in refused.failure.message
        assert "budget" in refused.failure.hint
        assert len(gateway.take_owners()) == 1
        assert not any("waiting" in notice for notice in refused.notices)

        gateway.spent.clear()
        user.reply()
    assert gateway.world.last.parts[: len(earlier)] == earlier


def test_relay_does_not_forward_a_retry_after_a_spent_budget(gateway: Gateway) -> None:
    gateway.spent["portal/ann"] = 429

    async def send_twice() -> list[int]:
        relay = Relay(gateway.world.origin, "/responses")
        async with relay.listen() as url, httpx2.AsyncClient(trust_env=False) as cli:
            post = partial(cli.post, f"{url}/responses", json={}, headers={OWNER_HEADER: "portal/ann"})
            return [(await post()).status_code, (await post()).status_code]

    assert asyncio.run(send_twice()) == [402, 402]
    assert gateway.take_owners() == ["portal/ann"]


@pytest.mark.parametrize("api", ENGINES)
def test_spent_budget_of_a_sub_agent_fails_its_call(gateway: Gateway, api: str, tmp_path: Path) -> None:
    gateway.spent["portal/ann"] = 429
    helper = {"name": "helper", "model": gateway.named_model(api), "instruction": "Help."}
    with gateway.world.run(tmp_path, api, sub_agents=[helper]) as actor:
        assert "ExceededBudget" in act_for(actor).reply("helper:look")
    assert gateway.take_owners() == [None, "portal/ann", None]


@pytest.mark.parametrize("api", ENGINES)
@pytest.mark.parametrize("is_needed", [False, True], ids=["due", "needed"])
def test_spent_budget_of_the_summarizer_removes_no_message(
    gateway: Gateway, api: str, is_needed: bool, tmp_path: Path
) -> None:
    gateway.spent["portal/ann"] = 400
    provider = gateway.world.provider
    compaction = {"interval": None if is_needed else 1, "model": gateway.named_model(api)}
    long_text = "Remember this. " * 400
    with gateway.world.run(tmp_path, api, compaction=compaction) as actor:
        user = act_for(actor)
        user.reply(long_text)
        if is_needed:
            provider.window = 1
        outcome = user.ask()
        assert outcome.failure.reason == (RATE_LIMITED if is_needed else "")
        assert gateway.take_owners().count("portal/ann") == 1
        provider.window = 1 << 30
        user.reply()
    assert gateway.world.last.texts("user")[0].strip() == long_text.strip()


@pytest.mark.parametrize("api", ["responses", "anthropic", *ON_CLIS])
def test_signed_reasoning_survives_turning_it_on(gateway: Gateway, api: str, tmp_path: Path) -> None:
    for model in gateway.world.model(api, "named"), gateway.named_model(api), gateway.named_model(api):
        with gateway.world.run(tmp_path, api, model=model) as actor:
            act_for(actor).reply()
    assert [prompt.thoughts for prompt in gateway.world.provider.prompts] == [0, 1, 2]


@pytest.mark.parametrize("send_user", [False, True])
def test_model_keeps_the_origin_that_earlier_releases_saved(send_user: bool) -> None:
    model = ModelConfig(type="anthropic", model="claude", send_user=send_user)
    assert PromptContext(model).origin == "7d36cecfedf1d0b3"


@pytest.mark.parametrize("status", [0, 400, 401, 403, 422, 429, 500])
@pytest.mark.parametrize(
    "cause",
    [
        # From the source of LiteLLM 1.117.1. A gateway in front of it may pass on only the message.
        {"type": "budget_exceeded", "message": "Budget exceeded for model=m"},
        {"message": "ExceededBudget: End User=ann over budget. Spend=1.5, Budget=1.0"},
        {"message": "Budget has been exceeded! Current cost: 1.5, Max budget: 1.0"},
        {"message": "LiteLLM End User: ann, exceeded budget for model=m"},
        {"message": "Session budget exceeded for session 1. "},
        {"message": "No deployments available - crossed budget"},
    ],
)
def test_spent_budget_is_neither_retried_nor_blamed_on_the_request(status: int, cause: object) -> None:
    refusal = model_error(REJECTED, Endpoint("m"), status, {"error": cause})
    assert (refusal.reason, refusal.blames_request, refusal.is_outage) == (RATE_LIMITED, False, False)
    assert QuotaWait().next_delay(refusal) is None


def test_filter_that_quotes_a_message_about_budgets_is_no_spent_budget() -> None:
    sent = "Budget has been exceeded by the team of Mara Example again"
    blocked = error(400, f"Blocked by the content filter: {sent}")
    refusal = model_error(REJECTED, Endpoint("m"), blocked.status, blocked.body, sent)
    assert (refusal.reason, refusal.is_over_budget) == (REJECTED, False)
