"""Tests for configuration that the Claude Code adapter rejects."""

from __future__ import annotations

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.diagnostics.model import Severity
from tests.compile.boundaries import agent, template
from tests.compile.claude import ANTHROPIC, claude
from tests.manifests import model, server

SERVER = server("{description: d, url: 'https://h'}")
UNSUPPORTED, INVALID, PROVIDER = "CapabilityUnsupported", "NameInvalid", "ProviderUnsupported"
TEMPLATE, CONFIG, REMOTE = "AgentTemplate/lead", "ModelConfig/claude", "RemoteMCPServer/server"
Summary = tuple[str, str, str]


def compile_errors(*texts: str, llm: str = ANTHROPIC) -> list[Summary]:
    _, diagnostics = claude(*texts, llm=llm)
    assert all(diagnostic.is_error for diagnostic in diagnostics)
    return [
        (diagnostic.reason.value, str(diagnostic.object), diagnostic.field or "")
        for diagnostic in diagnostics
    ]


def mcp(*tools: str, name: str = "server") -> str:
    return f"{{mcp: {{server: {{kind: RemoteMCPServer, name: {name}}}, tools: [{', '.join(tools)}]}}}}"


def lead(*tools: str) -> str:
    return template("lead", f"tools: [{', '.join(tools)}]")


def dedicated(name: str) -> str:
    return agent(name, "Dedicated", of="aide")


NAMES: dict[str, tuple[tuple[str, ...], Summary]] = {
    "reserved server workspace": (
        (lead(mcp("find", name="workspace")), server("{description: d, url: 'https://h'}", "workspace")),
        (INVALID, TEMPLATE, "spec.tools[0].mcp"),
    ),
    "reserved server ide": (
        (lead(mcp("find", name="ide")), server("{description: d, url: 'https://h'}", "ide")),
        (INVALID, TEMPLATE, "spec.tools[0].mcp"),
    ),
    "reserved Dedicated agent name": (
        (lead(dedicated("Claude_Preview")), template("aide")),
        (INVALID, TEMPLATE, "spec.tools[0].agent.name"),
    ),
    "double underscore": (
        (lead(dedicated("a__b")), template("aide")),
        (INVALID, TEMPLATE, "spec.tools[0].agent.name"),
    ),
    "trailing underscore": (
        (lead(dedicated("a_")), template("aide")),
        (INVALID, TEMPLATE, "spec.tools[0].agent.name"),
    ),
    "server and agent collide": (
        (lead(mcp("find"), dedicated("server")), SERVER, template("aide")),
        (INVALID, TEMPLATE, "spec.tools[1].agent"),
    ),
    "dot in tool name": (
        (lead(mcp("find", "a.b")), SERVER),
        (INVALID, TEMPLATE, "spec.tools[0].mcp.tools[1]"),
    ),
    "wildcard tool name": (
        (lead(mcp("'*'")), SERVER),
        (INVALID, TEMPLATE, "spec.tools[0].mcp.tools[0]"),
    ),
    "tool name too long": (
        (lead(mcp("t" * 116)), SERVER),
        (INVALID, TEMPLATE, "spec.tools[0].mcp.tools[0]"),
    ),
}


@pytest.mark.parametrize(("texts", "diagnostic"), NAMES.values(), ids=NAMES)
def test_rejects_invalid_name(texts: tuple[str, ...], diagnostic: Summary) -> None:
    assert compile_errors(*texts) == [diagnostic]


def test_accepts_tool_name_at_length_limit() -> None:
    assert compile_errors(lead(mcp("t" * 115)), SERVER) == []


SERVERS: dict[str, tuple[str, Summary]] = {
    "variable in URL": ("url: 'https://h/${HOME}'", (UNSUPPORTED, REMOTE, "spec.url")),
    "variable in header": (
        "url: 'https://h', headersFrom: [{name: X, value: 'a${HOME:-b}'}]",
        (UNSUPPORTED, REMOTE, "spec.headersFrom[0]"),
    ),
    "multiline header": (
        'url: "https://h", headersFrom: [{name: X, value: "a\\nY: b"}]',
        (UNSUPPORTED, REMOTE, "spec.headersFrom[0]"),
    ),
    "non-ASCII header": (
        "url: 'https://h', headersFrom: [{name: X, value: ü}]",
        (UNSUPPORTED, REMOTE, "spec.headersFrom[0]"),
    ),
    "padded header": (
        "url: 'https://h', headersFrom: [{name: X, value: ' a'}]",
        (UNSUPPORTED, REMOTE, "spec.headersFrom[0]"),
    ),
    "invalid header name": (
        "url: 'https://h', headersFrom: [{name: 'X Y', value: a}]",
        (UNSUPPORTED, REMOTE, "spec.headersFrom[0]"),
    ),
    "duplicate header": (
        "url: 'https://h', headersFrom: [{name: X-A, value: a},"
        " {name: x-a, valueFrom: {type: Secret, name: s, key: k}}]",
        (UNSUPPORTED, REMOTE, "spec.headersFrom[1]"),
    ),
    "reserved header": (
        "url: 'https://h', headersFrom: [{name: Content-Type, valueFrom: {type: Secret, name: s, key: k}}]",
        (UNSUPPORTED, REMOTE, "spec.headersFrom[0]"),
    ),
    "TLS verification disabled": (
        "url: 'https://h', tls: {disableVerify: true}",
        (UNSUPPORTED, REMOTE, "spec.tls.disableVerify"),
    ),
}


@pytest.mark.parametrize(("spec", "diagnostic"), SERVERS.values(), ids=SERVERS)
def test_rejects_unsupported_server_setting(spec: str, diagnostic: Summary) -> None:
    assert compile_errors(lead(mcp("find")), server(f"{{description: d, {spec}}}")) == [diagnostic]


@pytest.mark.parametrize(
    ("spec", "field"),
    [
        ("timeout: 500ms", "spec.timeout"),
        ("sseReadTimeout: 5m", "spec.sseReadTimeout"),
        ("terminateOnClose: false", "spec.terminateOnClose"),
    ],
)
def test_warns_about_ignored_server_setting(spec: str, field: str) -> None:
    _, diagnostics = claude(lead(mcp("find")), server(f"{{description: d, url: 'https://h', {spec}}}"))
    assert [
        (diagnostic.reason.value, diagnostic.field, diagnostic.severity) for diagnostic in diagnostics
    ] == [("FieldIgnored", field, Severity.WARNING)]


BEDROCK = "{provider: Bedrock, model: m, bedrock: {region: eu-central-1}}"
OPENAI = "{model: m, apiKeySecret: llm, apiKeySecretKey: token}"
MODELS: dict[str, tuple[str, Summary]] = {
    "unsupported provider": (OPENAI, (PROVIDER, TEMPLATE, "spec.modelConfig.name")),
    "alias": (ANTHROPIC.replace("model: m", "model: Sonnet"), (PROVIDER, CONFIG, "spec.model")),
    "suffix": (ANTHROPIC.replace("model: m", "model: 'm[1m]'"), (PROVIDER, CONFIG, "spec.model")),
    "suffix in the middle": (
        ANTHROPIC.replace("model: m", "model: 'm[2M]x'"),
        (PROVIDER, CONFIG, "spec.model"),
    ),
    "leading space": (ANTHROPIC.replace("model: m", "model: ' m'"), (PROVIDER, CONFIG, "spec.model")),
    "byte order mark": (
        ANTHROPIC.replace("model: m", 'model: "haiku\\ufeff"'),
        (PROVIDER, CONFIG, "spec.model"),
    ),
    "empty name": (ANTHROPIC.replace("model: m", "model: ''"), (PROVIDER, CONFIG, "spec.model")),
    "no key": (
        "{provider: Anthropic, model: m}",
        ("CredentialUnsupported", CONFIG, "spec.apiKeySecret"),
    ),
    "invalid Bedrock region": (
        "{provider: Bedrock, model: m, bedrock: {region: l}}",
        (PROVIDER, CONFIG, "spec.bedrock.region"),
    ),
    "invalid Vertex location": (
        "{provider: AnthropicVertexAI, model: m, anthropicVertexAI: {projectID: p, location: l}}",
        (PROVIDER, CONFIG, "spec.anthropicVertexAI.location"),
    ),
    "reserved header": (
        ANTHROPIC.replace("}", ", defaultHeaders: {Anthropic-Beta: b}}"),
        (UNSUPPORTED, CONFIG, "spec.defaultHeaders.Anthropic-Beta"),
    ),
    "header overrides API key": (
        ANTHROPIC.replace("}", ", defaultHeaders: {X-Api-Key: b}}"),
        (UNSUPPORTED, CONFIG, "spec.defaultHeaders.X-Api-Key"),
    ),
    "header overrides cloud credential": (
        "{provider: Bedrock, model: m, bedrock: {region: eu-west-1}, defaultHeaders: {Authorization: b}}",
        (UNSUPPORTED, CONFIG, "spec.defaultHeaders.Authorization"),
    ),
    "duplicate header": (
        ANTHROPIC.replace("}", ", defaultHeaders: {X-A: a, x-a: b}}"),
        (UNSUPPORTED, CONFIG, "spec.defaultHeaders.x-a"),
    ),
    "multiline header": (
        ANTHROPIC.replace("}", ', defaultHeaders: {X: "a\\nb"}}'),
        (UNSUPPORTED, CONFIG, "spec.defaultHeaders.X"),
    ),
}


@pytest.mark.parametrize(("llm", "diagnostic"), MODELS.values(), ids=MODELS)
def test_rejects_unsupported_model(llm: str, diagnostic: Summary) -> None:
    assert compile_errors(lead(), llm=llm) == [diagnostic]


@pytest.mark.parametrize(
    "llm",
    [
        pytest.param(
            "{provider: Anthropic, model: m, defaultHeaders: {Authorization: Bearer t}}",
            id="authorization header",
        ),
        pytest.param(BEDROCK, id="cloud identity"),
    ],
)
def test_accepts_credential_without_api_key(llm: str) -> None:
    assert compile_errors(lead(), llm=llm) == []


def test_unsupported_provider_lists_alternatives(snapshot: SnapshotAssertion) -> None:
    _, (diagnostic,) = claude(lead(), llm=OPENAI)
    assert (diagnostic.message, diagnostic.hint) == snapshot


CHILD_MODELS: dict[str, tuple[str, str]] = {
    "different endpoint": (
        ANTHROPIC.replace("}", ", anthropic: {baseUrl: 'https://h'}}"),
        "CredentialUnsupported",
    ),
    "different key": (ANTHROPIC.replace("llm", "other"), "CredentialUnsupported"),
    "no key": ("{provider: Anthropic, model: m}", PROVIDER),
    "different provider": (BEDROCK, PROVIDER),
    "different maxTokens": (
        ANTHROPIC.replace("}", ", anthropic: {maxTokens: 9}}"),
        "CredentialUnsupported",
    ),
}


@pytest.mark.parametrize(("llm", "reason"), CHILD_MODELS.values(), ids=CHILD_MODELS)
def test_rejects_child_with_different_connection(llm: str, reason: str) -> None:
    aide = template("aide").replace("{name: model}", "{name: other}")
    assert compile_errors(lead(agent("near", of="aide")), aide, model(llm, "other")) == [
        (reason, "AgentTemplate/aide", "spec.modelConfig.name")
    ]


@pytest.mark.parametrize("prompt", ["systemPrompt: ''", "systemPrompt: ' '"])
def test_rejects_blank_root_prompt(prompt: str) -> None:
    assert compile_errors(template("lead", prompt=prompt)) == [(UNSUPPORTED, TEMPLATE, "spec.systemPrompt")]


@pytest.mark.parametrize("option", ["temperature: '0.5'", "topP: '0.5'", "topK: 3"])
def test_rejects_unsupported_model_option(option: str) -> None:
    llm = ANTHROPIC.replace("}", f", anthropic: {{{option}}}}}")
    _, diagnostics = claude(lead(), llm=llm, proven=False)
    assert [(diagnostic.reason.value, str(diagnostic.object)) for diagnostic in diagnostics] == [
        (UNSUPPORTED, CONFIG)
    ]


def test_record_cannot_enable_inexpressible_option(snapshot: SnapshotAssertion) -> None:
    llm = ANTHROPIC.replace("model: m,", "model: m, anthropic: {temperature: '0.5'},")
    _, diagnostics = claude(template("lead"), llm=llm, proven=True)
    (diagnostic,) = (diagnostic for diagnostic in diagnostics if diagnostic.is_error)
    assert (diagnostic.reason.value, diagnostic.field) == (
        "CapabilityUnsupported",
        "spec.anthropic.temperature",
    )
    assert diagnostic.message == snapshot
