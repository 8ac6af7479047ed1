"""Test each provider's real client against a local TLS server that imitates its API."""

from __future__ import annotations

import json
import ssl
import threading
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
import trustme
from google.oauth2.credentials import Credentials

from kagent_local.conformance.model import Raw, Reply, ScriptedModel
from kagent_render.compiler.capabilities.loader import load_catalog
from kagent_render.manifests.providers import PROVIDERS
from tests.runtime.actors import running
from tests.runtime.environments import UNKNOWN as KEY
from tests.runtime.environments import actor_environments
from tests.runtime.loopback import tunnel_proxy
from tests.runtime.python_manifests import agent, manifest, render, template
from tests.runtime.strict import encode_answer


def sse(*events: dict[str, Any]) -> Raw:
    lines = (
        (f"event: {event['type']}\n" if "type" in event else "") + f"data: {json.dumps(event)}\n\n"
        for event in events
    )
    return Raw(200, "".join(lines), "text/event-stream")


_USAGE = {"input_tokens": 1, "output_tokens": 1}
_RESPONSE = {"id": "r", "model": "m", "created_at": 1, "output": []}
RESPONSES = sse(
    {"type": "response.created", "response": _RESPONSE},
    {"type": "response.output_text.delta", "item_id": "i", "content_index": 0, "delta": "Hi"},
    {"type": "response.completed", "response": {**_RESPONSE, "status": "completed"}},
)
ANTHROPIC = sse(
    {"type": "message_start", "message": {"id": "m", "model": "m", "content": [], "usage": _USAGE}},
    {"type": "content_block_start", "index": 0, "content_block": {"type": "text", "text": "Hi"}},
    {"type": "content_block_stop", "index": 0},
    {"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": _USAGE},
    {"type": "message_stop"},
)
GEMINI = sse(
    {"candidates": [{"content": {"role": "model", "parts": [{"text": "Hi"}]}, "finishReason": "STOP"}]}
)
BEDROCK = encode_answer("bedrock", "Hi")


@dataclass
class Case:
    """A provider block, and the URL prefix and JSON fragments that the request must have."""

    provider: str
    model: str
    block: dict[str, Any]
    url: str
    sent: dict[str, Any]
    reply: Reply = "Hi"
    key_header: str | None = "authorization"


_GPT, _CLAUDE = "gpt-6.1-terra", "claude-sonnet-5-5"
_SAMPLING = {"temperature": "0", "topP": "0.25"}
_SAMPLED = {"temperature": 0.0, "top_p": 0.25}
_VERTEX = {"projectID": "p", "location": "global"}
_VERTEX_PATH = "projects/p/locations/global/publishers"
CASES = {
    "chat": Case(
        "OpenAI",
        _GPT,
        _SAMPLING
        | {
            "baseUrl": "https://llm.test/v1",
            "maxTokens": 99,
            "seed": 7,
            "n": 1,
            "frequencyPenalty": "0.5",
            "presencePenalty": "1",
            "reasoningEffort": "low",
            "timeout": 77,
        },
        "llm.test/v1/chat/completions",
        _SAMPLED
        | {
            "max_tokens": 99,
            "seed": 7,
            "frequency_penalty": 0.5,
            "presence_penalty": 1.0,
            "reasoning_effort": "low",
            "x-stainless-read-timeout": "77.0",
        },
    ),
    "responses": Case(
        "OpenAI",
        _GPT,
        _SAMPLING | {"maxCompletionTokens": 99, "reasoningEffort": "low", "organization": "acme"},
        "api.openai.com/v1/responses",
        _SAMPLED | {"max_output_tokens": 99, "effort": "low", "store": False, "openai-organization": "acme"},
        RESPONSES,
    ),
    "anthropic": Case(
        "Anthropic",
        _CLAUDE,
        _SAMPLING | {"maxTokens": 99, "topK": 5, "promptCaching": True, "cacheTTL": "1h"},
        "api.anthropic.com/v1/messages",
        _SAMPLED | {"max_tokens": 99, "top_k": 5, "ttl": "1h", "anthropic-version": "2023-06-01"},
        ANTHROPIC,
    ),
    "mistral": Case(
        "Mistral",
        "mistral-large-latest",
        _SAMPLING | {"maxTokens": 99, "timeout": 77},
        "api.mistral.ai/v1/chat/completions",
        _SAMPLED | {"max_tokens": 99, "x-stainless-read-timeout": "77.0"},
    ),
    "azure": Case(
        "AzureOpenAI",
        _GPT,
        _SAMPLING | {"azureEndpoint": "https://azure.test", "apiVersion": "2024-10-21", "maxTokens": 99},
        f"azure.test/openai/deployments/{_GPT}/chat/completions?api-version=2024-10-21",
        _SAMPLED | {"max_completion_tokens": 99},
        key_header="api-key",
    ),
    "azure-responses": Case(
        "AzureOpenAI",
        _GPT,
        {"azureEndpoint": "https://azure.test", "azureDeployment": "prod", "apiFormat": "responses"},
        "azure.test/openai/v1/responses",
        {"model": "prod", "include": ["reasoning.encrypted_content"]},
        RESPONSES,
        "api-key",
    ),
    "foundry": Case(
        "Foundry",
        _GPT,
        {"endpoint": "https://foundry.test", "deployment": "d"},
        "foundry.test/openai/deployments/d/chat/completions?api-version=2",
        {},
        key_header="api-key",
    ),
    "ollama": Case(
        "Ollama",
        "qwen3",
        {"host": "https://ollama.test", "options": {"temperature": "0", "top_p": "0.25", "num_predict": "9"}},
        "ollama.test/v1/chat/completions",
        _SAMPLED | {"max_tokens": 9},
        key_header=None,
    ),
    "gemini": Case(
        "Gemini",
        "gemini-flash-latest",
        {"maxOutputTokens": 99},
        "generativelanguage.googleapis.com/v1beta/models/gemini-flash-latest:",
        {"maxOutputTokens": 99},
        GEMINI,
        "x-goog-api-key",
    ),
    "gemini-vertex": Case(
        "GeminiVertexAI",
        "gemini-flash-latest",
        _VERTEX,
        f"aiplatform.googleapis.com/v1beta1/{_VERTEX_PATH}/google/",
        {},
        GEMINI,
        None,
    ),
    "anthropic-vertex": Case(
        "AnthropicVertexAI",
        _CLAUDE,
        _VERTEX,
        f"aiplatform.googleapis.com/v1/{_VERTEX_PATH}/anthropic/",
        {},
        ANTHROPIC,
        None,
    ),
    "bedrock": Case(
        "Bedrock",
        f"eu.anthropic.{_CLAUDE}",
        {
            "region": "eu-west-1",
            "promptCaching": True,
            "cacheTTL": "1h",
            "guardrail": {"identifier": "g", "version": "1"},
            "additionalModelRequestFields": {"a": 1},
        },
        "bedrock-runtime.eu-west-1.amazonaws.com/model/eu.anthropic",
        {"ttl": "1h", "guardrailIdentifier": "g", "additionalModelRequestFields": {"a": 1}},
        BEDROCK,
    ),
}


@pytest.fixture(scope="module")
def network(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[ScriptedModel, dict[str, str]]]:
    """Yield a server and the variables that route all HTTPS to it. Only Bedrock trusts its certificate."""
    authority, context = trustme.CA(), ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    authority.issue_cert("bedrock-runtime.eu-west-1.amazonaws.com").configure_cert(context)
    bundle = tmp_path_factory.mktemp("tls") / "ca.pem"
    authority.cert_pem.write_to_path(bundle)
    with ScriptedModel(lambda _: "") as model, tunnel_proxy(model.server_port) as proxy:
        model.socket = context.wrap_socket(model.socket, server_side=True)
        threading.Thread(target=model.serve_forever, args=(0.02,), daemon=True).start()
        yield model, {"HTTPS_PROXY": proxy.url, "AWS_CA_BUNDLE": str(bundle)}
        model.shutdown()


def environment(case: Case, root: Path, *, verify: bool, stream: bool = True) -> dict[str, str]:
    spec: dict[str, Any] = {
        "provider": case.provider,
        "model": case.model,
        PROVIDERS[case.provider].block: case.block,
        "defaultHeaders": {"X-Team": "sre"},
        "tls": {"disableVerify": not verify},
    }
    if case.key_header:
        spec |= {"apiKeySecret": "llm", "apiKeySecretKey": "token"}
    if not stream:
        spec["stream"] = False
    model = manifest("ModelConfig", "gpt-lead", json.dumps(spec))
    # These cases use fields of kagent 1.0.
    if case.provider in ("Anthropic", "Mistral") or "apiFormat" in case.block or not stream:
        model = model.replace("kagent.dev/v1alpha2", "api.kagent.dev/v1alpha3")
    render(root, model, template("lead", agent("aide", "helper")), template("helper"))
    return actor_environments(root, {})["lead-runtime"]


@pytest.mark.parametrize("case", CASES.values(), ids=list(CASES))
def test_provider_receives_key_and_options(
    case: Case, network: tuple[ScriptedModel, dict[str, str]], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    model, routing = network
    identity: Any = Credentials
    monkeypatch.setattr(identity, "refresh", lambda *_: None)
    monkeypatch.setattr("google.auth.default", lambda **_: (identity("identity"), "p"))
    env = environment(case, tmp_path, verify=case.provider == "Bedrock")
    with running(env | routing, tmp_path / "data") as actor:
        model.script = lambda _: Raw(401)
        assert actor.ask().failure.reason == "MODEL_AUTHENTICATION_FAILED"
        model.script = lambda _: case.reply
        assert actor.reply() == "Hi"
    request = model.requests[-1]
    assert (request.headers["host"] + request.path).startswith(case.url)
    if case.key_header:
        assert request.headers[case.key_header].removeprefix("Bearer ") == KEY
    sent = json.dumps([request.headers, request.body])
    assert "I am lead" in sent
    for name, value in (case.sent | {"x-team": "sre", "name": "aide"}).items():
        assert json.dumps({name: value})[1:-1] in sent


_MESSAGE = {"id": "m", "type": "message", "role": "assistant", "model": "m"}
WHOLE_REPLIES = {
    "responses": {
        **_RESPONSE,
        "status": "completed",
        "object": "response",
        "output": [{**_MESSAGE, "content": [{"type": "output_text", "text": "Hi", "annotations": []}]}],
    },
    "anthropic": {**_MESSAGE, "content": [{"type": "text", "text": "Hi"}], "usage": _USAGE},
    "gemini": {"candidates": [{"content": {"parts": [{"text": "Hi"}]}, "finishReason": "STOP"}]},
    "bedrock": {
        "output": {"message": {"role": "assistant", "content": [{"text": "Hi"}]}},
        "stopReason": "end_turn",
        "usage": {"inputTokens": 1, "outputTokens": 1, "totalTokens": 2},
    },
}


@pytest.mark.parametrize("name", WHOLE_REPLIES)
def test_streaming_can_be_disabled(
    name: str, network: tuple[ScriptedModel, dict[str, str]], tmp_path: Path
) -> None:
    model, routing = network
    model.script = lambda _: Raw(200, json.dumps(WHOLE_REPLIES[name]))
    # Without `maxTokens`, Anthropic's client expects a long reply and prefers to stream it.
    case = replace(CASES[name], block={}) if name == "anthropic" else CASES[name]
    env = environment(case, tmp_path, verify=name == "bedrock", stream=False)
    with running(env | routing, tmp_path / "data") as actor:
        assert actor.reply() == "Hi"
    request = model.requests[-1]
    assert not request.body.get("stream")
    assert "stream" not in request.path


def test_certificates_are_verified_by_default(
    network: tuple[ScriptedModel, dict[str, str]], tmp_path: Path
) -> None:
    with running(
        environment(CASES["gemini"], tmp_path, verify=True) | network[1], tmp_path / "data"
    ) as actor:
        failure = actor.ask().failure
    assert failure.reason == "MODEL_UNAVAILABLE"
    assert "CERTIFICATE_VERIFY_FAILED" in failure.message


def test_record_lists_only_tested_options() -> None:
    [record] = [record for record in load_catalog() if record.name == "kagent-runtime"]
    tested = {
        f"{case.provider}.{option}"
        for case in CASES.values()
        for option in (*case.block, "defaultHeaders", "tls.disableVerify")
    }
    listed = record.capability("modelOptions").value
    assert isinstance(listed, tuple)
    assert set(listed) <= tested - {"Bedrock.tls.disableVerify"}
