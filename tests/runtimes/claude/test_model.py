"""Tests for the model endpoint, credentials and options in Claude Code."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.compile.boundaries import template as compile_template
from tests.compile.claude import claude
from tests.runtimes.claude.actor import Actor, model, render_actor
from tests.runtimes.claude.dialogues import delegate
from tests.runtimes.claude.model_server import Replies, by_agent, serving_model
from tests.runtimes.repository import agent_binding, template
from tests.servers import serving

pytestmark = pytest.mark.server

BEDROCK = "provider: Bedrock, apiKeySecret: llm, bedrock: {region: eu-central-1}"
VERTEX = (
    "provider: AnthropicVertexAI, anthropicVertexAI: {projectID: acme, location: europe-west1, maxTokens: 77}"
)
SCRIPT: Replies = {"You lead.": [delegate("near"), "Done."], "You help.": ["Found it."]}


def test_every_request_includes_model_options(tmp_path: Path) -> None:
    headers = "defaultHeaders: {X-Team: 'platform, \"eu\"', X-Cost: '7'}"
    with serving_model(by_agent(SCRIPT)) as model_server:
        manifests = [
            model(f"{model_server.url}/anthropic", spec=headers, block="maxTokens: 1234"),
            template("lead", "You lead.", agent_binding("near", "aide")),
            template("aide", "You help."),
        ]
        turn = render_actor(tmp_path, *manifests).start(tmp_path)
    assert turn.errors == []
    assert len(model_server.requests) == 3
    for model_request in model_server.requests:
        assert model_request.path.startswith("/anthropic/v1/messages")
        assert model_request.headers["x-api-key"] == "model-key"
        assert model_request.body["max_tokens"] == 1234
        assert (model_request.headers["x-team"], model_request.headers["x-cost"]) == ('platform, "eu"', "7")


@pytest.mark.parametrize("name", ["claude-opus-4-1", "claude-sonnet-4-20250514", "default", "vendor/x@1:2"])
def test_sends_model_name_unchanged(name: str, tmp_path: Path) -> None:
    with serving_model(by_agent({"You lead.": ["Done."]})) as model_server:
        manifests = [model(model_server.url, llm=f"'{name}'"), template("lead", "You lead.")]
        render_actor(tmp_path, *manifests).start(tmp_path)
    assert [model_request.body["model"] for model_request in model_server.requests] == [name]


@pytest.mark.parametrize(
    ("spec", "overrides", "path", "authorization"),
    [
        pytest.param(
            BEDROCK,
            {"ANTHROPIC_BEDROCK_BASE_URL": "{}"},
            "/model/m-1/invoke-with-response-stream",
            "Bearer some-secret",
            id="Bedrock",
        ),
        pytest.param(
            VERTEX,
            {"ANTHROPIC_VERTEX_BASE_URL": "{}", "CLAUDE_CODE_SKIP_VERTEX_AUTH": "1"},
            "/projects/acme/locations/europe-west1/publishers/anthropic/models/m-1:streamRawPredict",
            None,
            id="Vertex",
        ),
    ],
)
def test_cloud_provider_receives_its_settings(
    spec: str, overrides: dict[str, str], path: str, authorization: str | None, tmp_path: Path
) -> None:
    config = (
        model("http://unused").partition("spec:")[0]
        + f"spec: {{model: m-1, defaultHeaders: {{X-Team: eu}}, {spec}}}\n"
    )
    actor = render_actor(tmp_path, config, template("lead", "You lead."))
    with serving(lambda request: request.reply(b'{"message": "no"}', 400)) as cloud:
        actor.start(tmp_path, env={name: value.format(cloud.url) for name, value in overrides.items()})
    last = cloud.requests[-1]
    assert (last.path, last.headers["Authorization"]) == (path, authorization)
    assert last.headers["X-Team"] == "eu"
    body = json.loads(last.body)
    assert body["system"][-1]["text"] == "You lead."
    assert body["max_tokens"] == (77 if authorization is None else 32000)


@pytest.mark.parametrize(
    ("location", "host"),
    [
        ("l", "us-east5-aiplatform.googleapis.com:443"),
        ("eu", "aiplatform.eu.rep.googleapis.com:443"),
        ("europe-west1", "europe-west1-aiplatform.googleapis.com:443"),
    ],
)
def test_vertex_location_determines_host(location: str, host: str, tmp_path: Path) -> None:
    block = f"anthropicVertexAI: {{projectID: acme, location: {location}}}"
    boundary, diagnostics = claude(
        compile_template("lead"), llm=f"{{provider: AnthropicVertexAI, model: m, {block}}}", proven=False
    )
    actor = Actor({variable.name: str(variable.value) for variable in boundary.env})
    with serving(lambda request: request.reply(b"{}", 400)) as proxy:
        actor.start(
            tmp_path,
            env={
                "HTTPS_PROXY": proxy.url,
                "CLAUDE_CODE_SKIP_VERTEX_AUTH": "1",
                "CLAUDE_CODE_MAX_RETRIES": "0",
            },
        )
    assert {request.path for request in proxy.requests} == {host}
    listed = [origin for origin in boundary.bundle.egress if origin == f"https://{host}"]
    assert (listed, bool(diagnostics)) == (([], True) if location == "l" else ([f"https://{host}"], False))


def test_requires_api_key(tmp_path: Path) -> None:
    with serving_model(by_agent(SCRIPT)) as model_server:
        llm = f"{{provider: Anthropic, model: m, anthropic: {{baseUrl: '{model_server.url}'}}}}"
        boundary, diagnostics = claude(compile_template("lead"), llm=llm, proven=False)
        actor = Actor({variable.name: str(variable.value) for variable in boundary.env})
        turn = actor.start(tmp_path)
    assert (turn.status, model_server.requests) == (1, [])
    assert [diagnostic.field for diagnostic in diagnostics] == ["spec.apiKeySecret"]
