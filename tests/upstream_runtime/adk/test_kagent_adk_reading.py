"""Tests that record which AgentConfig values kagent-adk 0.10.4 ignores."""

from __future__ import annotations

import json
from collections import defaultdict
from typing import Any

import pytest

from kagent_render.manifests.hub import ArtifactSource, S3Source
from kagent_render.manifests.providers import PROVIDERS
from tests.cached import cache_package
from tests.render.compiler.boundaries import skill
from tests.upstream_runtime.adk.environment import run_script
from tests.upstream_runtime.environments import actor_environments
from tests.upstream_runtime.python_manifests import agent, manifest, mcp, render, template

pytestmark = pytest.mark.server

_KEY = "apiKeySecret: llm, apiKeySecretKey: token"
_COMMON = "defaultHeaders: {X-A: a}, tls: {disableVerify: true}"
_SAMPLING = "temperature: '0.5', topP: '0.5'"
_SERVER = (
    "{{description: d, url: 'https://h', protocol: {}, timeout: 7s, sseReadTimeout: 9s,"
    " headersFrom: [{{name: X-A, value: a}}], tls: {{disableVerify: true}}}}"
)
_SOURCE = S3Source("content", "one.zip", "1", "https://s3.example.com", "eu-1")

MODELS = {
    "OpenAI": f"{_KEY}, openAI: {{baseUrl: 'https://h/v1', organization: o, {_SAMPLING}, maxTokens: 3,"
    " seed: 7, frequencyPenalty: '0.5', presencePenalty: '0.5', 'n': 2, timeout: 9, reasoningEffort: low,"
    " apiFormat: responses}",
    "Anthropic": f"{_KEY}, anthropic: {{baseUrl: 'https://h', maxTokens: 3, {_SAMPLING}, topK: 5}}",
    "AzureOpenAI": f"{_KEY}, azureOpenAI: {{azureEndpoint: 'https://h', apiVersion: v, azureDeployment: d,"
    f" {_SAMPLING}, maxTokens: 3}}",
    "Ollama": "ollama: {host: 'http://h', options: {num_ctx: '5'}}",
    "Gemini": f"{_KEY}, gemini: {{maxOutputTokens: 9}}",
    "GeminiVertexAI": "geminiVertexAI: {projectID: p, location: l, maxOutputTokens: 9}",
    "AnthropicVertexAI": "anthropicVertexAI: {projectID: p, location: l}",
    "Bedrock": "apiKeySecret: aws, bedrock: {region: eu-west-1, additionalModelRequestFields: {a: 1},"
    " cacheTTL: 1h,"
    " promptCaching: true, guardrail: {identifier: g, version: v}, readTimeout: 3, connectTimeout: 3}",
    "SAPAICore": "sapAICore: {baseUrl: 'https://h', resourceGroup: g, authUrl: 'https://a'}",
    "Foundry": f"{_KEY}, foundry: {{endpoint: 'https://h', deployment: d, apiVersion: v}}",
}
"""Every provider setting that the python adapter writes."""

_TLS = {"model.tls_insecure_skip_verify", "model.tls_ca_cert_path", "model.tls_disable_system_cas"}
UNREAD: dict[str, set[str]] = {
    "Anthropic": {"model.max_tokens", "model.temperature", "model.top_p", "model.top_k"},
    "AzureOpenAI": {
        "model.max_tokens",
        "model.temperature",
        "model.top_p",
        "model.endpoint",
        "model.deployment",
        "model.api_version",  # read from the environment
    },
    "Bedrock": {"model.guardrail.identifier", "model.guardrail.version", "model.guardrail.trace"},
}
"""Fields that kagent-adk does not parse, in addition to `name`."""

UNUSED: dict[str, set[str]] = {
    "GeminiVertexAI": {"model.headers.X-A", *_TLS},
    "AnthropicVertexAI": {"model.headers.X-A", *_TLS},
    "Bedrock": {"model.region"},  # read from AWS_REGION
    "SAPAICore": {"model.headers.X-A"},
}
"""Fields that kagent-adk parses but does not pass to the model."""


@pytest.fixture(scope="module")
def analysis(tmp_path_factory: pytest.TempPathFactory) -> dict[str, dict[str, Any]]:
    root = tmp_path_factory.mktemp("root")
    cache_package(ArtifactSource(_SOURCE), skill("one"))
    source = "bucket: {s3: {bucket: content, key: one.zip, versionId: '1', region: eu-1, endpoint: '%s'}}"
    models = {name: f"{{provider: {name}, model: m, {_COMMON}, {spec}}}" for name, spec in MODELS.items()}
    models["Passing"] = "{model: m, apiKeyPassthrough: true}"
    lead = template(
        "lead",
        mcp("http", "a"),
        mcp("sse", "b"),
        agent("child", "passing"),
        agent("far", "passing", "Dedicated"),
        model="passing",
        skills=f"{{name: one, source: {{{source % _SOURCE.endpoint}}}}}",
    )
    render(
        root,
        *(manifest("ModelConfig", name.lower(), spec) for name, spec in models.items()),
        *(template(name.lower(), model=name.lower()) for name in models),
        manifest("RemoteMCPServer", "http", _SERVER.format("STREAMABLE_HTTP")),
        manifest("RemoteMCPServer", "sse", _SERVER.format("SSE")),
        lead,
        allow_everything=True,
    )
    actors = actor_environments(root, defaultdict(str))
    names = [*models, "lead"]
    envs = [actors[f"{name.lower()}-runtime"] for name in names]
    payload = [
        {"config": json.loads(env["KAGENT_CONFIG_JSON"]), "card": json.loads(env["KAGENT_AGENT_CARD_JSON"])}
        for env in envs
    ]
    answers = run_script("reading.py", payload, tmp_path_factory.mktemp("home"))
    return dict(zip(names, answers, strict=True))


def test_covers_every_provider() -> None:
    assert set(MODELS) == set(PROVIDERS) - {"Mistral"}  # added in kagent 1.0


@pytest.mark.parametrize("provider", [name for name in MODELS if name != "Foundry"])
def test_uses_provider_settings_except_known_gaps(analysis: dict[str, dict[str, Any]], provider: str) -> None:
    found = analysis[provider]
    assert not found["refused"]
    assert set(found["unread"]) == {"name", *UNREAD.get(provider, ())}
    assert set(found["unused"]) == UNUSED.get(provider, set())


def test_supports_api_key_passthrough(analysis: dict[str, dict[str, Any]]) -> None:
    assert (analysis["Passing"]["unread"], analysis["Passing"]["unused"]) == (["name"], [])


def test_rejects_foundry(analysis: dict[str, dict[str, Any]]) -> None:
    assert "Input tag 'foundry' found using 'type' does not match" in analysis["Foundry"]["refused"]


def test_reads_servers_but_not_sub_agents_or_skills(
    analysis: dict[str, dict[str, Any]],
) -> None:
    found = analysis["lead"]
    roots = {path.split(".")[0] for path in found["unread"]}
    assert roots == {"name", "sub_agents", "agent_plugins"}
    assert {"sub_agents.0.instruction", "sub_agents.0.model.model"} <= set(found["unread"])
    assert {"agent_plugins.skills.0.name", "agent_plugins.skills.0.sha256"} <= set(found["unread"])
    assert {path.split(".", 2)[2] for path in found["unused"]} <= {
        # These have no effect when `disableVerify` is set.
        "params.tls_ca_cert_path",
        "params.tls_disable_system_cas",
    }


def test_agent_card_lacks_url_for_a2a_0_3(analysis: dict[str, dict[str, Any]]) -> None:
    assert analysis["lead"]["card"] == ["url"]
