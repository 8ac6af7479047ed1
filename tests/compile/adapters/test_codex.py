"""Tests for configuration that the Codex adapter rejects or warns about."""

from __future__ import annotations

import pytest

from kagent_render.api.hub import ArtifactSource, OciSource
from kagent_render.diagnostics.model import Severity
from tests.compile.boundaries import agent, skill, template
from tests.compile.codex import OPENAI, codex
from tests.manifests import model, server

LEAD = template("lead")
MCP = "{mcp: {server: {kind: RemoteMCPServer, name: server}, tools: [find]}}"
LEAD_WITH_TOOL = template("lead", f"tools: [{MCP}]")
PARENT = template("lead", f"tools: [{agent('near', of='aide')}]")
REFERENCE = f"r.example/a@sha256:{'a' * 64}"
SKILL = f"skills: [{{name: one, source: {{oci: '{REFERENCE}'}}}}]"


def mcp_server(spec: str = "", name: str = "server") -> str:
    return server(f"{{description: d, url: 'https://h.example.com/mcp'{spec}}}", name)


def openai(spec: str = "", block: str = "") -> str:
    return f"{{model: m{spec}, openAI: {{apiFormat: responses{block}}}}}"


def child(llm: str, spec: str = "", prompt: str = "systemPrompt: Help.") -> str:
    return template("aide", spec, prompt).replace("{name: model}", f"{{name: {llm}}}")


def header(entry: str) -> tuple[str, ...]:
    return LEAD_WITH_TOOL, mcp_server(f", headersFrom: [{entry}]")


ERRORS = {
    "unsupported provider": (
        (LEAD,), "{provider: Anthropic, model: m}",
        "ProviderUnsupported", "AgentTemplate/lead", "spec.modelConfig.name",
    ),
    "chatCompletions API": (
        (LEAD,), "{model: m, openAI: {apiFormat: chatCompletions}}",
        "ProviderUnsupported", "ModelConfig/gpt", "spec.openAI.apiFormat",
    ),
    "apiFormat unset": (
        (LEAD,), "{model: m}", "ProviderUnsupported", "ModelConfig/gpt", "spec.openAI.apiFormat",
    ),
    "query in base URL": (
        (LEAD,), openai(block=", baseUrl: 'https://h.example.com/v1?a=b'"),
        "ProviderUnsupported", "ModelConfig/gpt", "spec.openAI.baseUrl",
    ),
    "invalid organization": (
        (LEAD,), openai(block=', organization: "a\\n"'),
        "ProviderUnsupported", "ModelConfig/gpt", "spec.openAI.organization",
    ),
    "non-GPT Bedrock model": (
        (LEAD,), "{provider: Bedrock, model: anthropic.claude, bedrock: {region: us-east-1}}",
        "ProviderUnsupported", "ModelConfig/gpt", "spec.model",
    ),
    "unsupported Bedrock region": (
        (LEAD,), "{provider: Bedrock, model: openai.gpt-5, bedrock: {region: ca-west-1}}",
        "ProviderUnsupported", "ModelConfig/gpt", "spec.bedrock.region",
    ),
    "zero timeout": (
        (LEAD_WITH_TOOL, mcp_server(", timeout: 0s")), openai(),
        "CapabilityUnsupported", "RemoteMCPServer/server", "spec.timeout",
    ),
    "tiny read timeout": (
        (LEAD_WITH_TOOL, mcp_server(", sseReadTimeout: 1ns")), openai(),
        "CapabilityUnsupported", "RemoteMCPServer/server", "spec.sseReadTimeout",
    ),
    "model header with a control character": (
        (LEAD,), openai(', defaultHeaders: {X-A: "a\\nb"}'),
        "CapabilityUnsupported", "ModelConfig/gpt", "spec.defaultHeaders.X-A",
    ),
    "framing model header": (
        (LEAD,), openai(", defaultHeaders: {Transfer-Encoding: chunked}"),
        "CapabilityUnsupported", "ModelConfig/gpt", "spec.defaultHeaders.Transfer-Encoding",
    ),
    "padded model header": (
        (LEAD,), openai(", defaultHeaders: {X-A: ' a'}"),
        "CapabilityUnsupported", "ModelConfig/gpt", "spec.defaultHeaders.X-A",
    ),
    "duplicate model header": (
        (LEAD,), openai(", defaultHeaders: {X-A: a, x-a: b}"),
        "CapabilityUnsupported", "ModelConfig/gpt", "spec.defaultHeaders.x-a",
    ),
    "reserved model header": (
        (LEAD,), openai(", defaultHeaders: {authorization: Basic}"),
        "CapabilityUnsupported", "ModelConfig/gpt", "spec.defaultHeaders.authorization",
    ),
    "model option": (
        (LEAD,), openai(block=', temperature: "0.5"'),
        "CapabilityUnsupported", "ModelConfig/gpt", "spec.openAI.temperature",
    ),
    "Shared agent at another endpoint": (
        (PARENT, child("other"), model(openai(block=", baseUrl: 'https://h.example.com'"), "other")),
        openai(),
        "ProviderUnsupported", "AgentTemplate/aide", "spec.modelConfig.name",
    ),
    "Shared agent with other headers": (
        (PARENT, child("other"), model(openai(", defaultHeaders: {X-A: a}"), "other")), openai(),
        "ProviderUnsupported", "AgentTemplate/aide", "spec.modelConfig.name",
    ),
    "Shared agent without a key": (
        (PARENT, child("other"), model(openai(), "other")), OPENAI,
        "ProviderUnsupported", "AgentTemplate/aide", "spec.modelConfig.name",
    ),
    "Shared agent without reasoningEffort": (
        (PARENT, child("other"), model(openai(), "other")), openai(block=", reasoningEffort: high"),
        "CapabilityUnsupported", "AgentTemplate/aide", "spec.modelConfig.name",
    ),
    "Shared agent with a blank prompt": (
        (PARENT, child("model", prompt='systemPrompt: " \\n"')), openai(),
        "CapabilityUnsupported", "AgentTemplate/aide", "spec.systemPrompt",
    ),
    "Shared agent with a blank description": (
        (PARENT.replace("description: Helps.", "description: ' '"), child("model")), openai(),
        "InvalidSpec", "AgentTemplate/lead", "spec.tools[0].agent.description",
    ),
    "Shared agent with an extra tool": (
        (PARENT, child("model", f"tools: [{MCP}]"), mcp_server()), openai(),
        "CapabilityUnsupported", "AgentTemplate/aide", "spec.tools[0].mcp",
    ),
    "Shared agent with fewer tools": (
        (template("lead", f"tools: [{MCP}, {agent('near', of='aide')}]"), child("model"), mcp_server()),
        openai(),
        "CapabilityUnsupported", "AgentTemplate/lead", "spec.tools[1].agent",
    ),
    "skill": (
        (template("lead", SKILL),), openai(),
        "CapabilityUnsupported", "AgentTemplate/lead", "spec.skills[0].name",
    ),
    "SSE server": (
        (LEAD_WITH_TOOL, mcp_server(", protocol: SSE")), openai(),
        "CapabilityUnsupported", "AgentTemplate/lead", "spec.tools[0].mcp",
    ),
    "reserved server name": (
        (LEAD_WITH_TOOL.replace("name: server", "name: codex.apps"), mcp_server(name="codex.apps")), openai(),
        "NameInvalid", "AgentTemplate/lead", "spec.tools[0].mcp",
    ),
    "server names collide": (
        (
            template("lead", f"tools: [{MCP.replace('server}', 'a-b}')}, {MCP.replace('server}', 'a.b}')}]"),
            mcp_server(name="a-b"), mcp_server(name="a.b"),
        ), openai(),
        "NameInvalid", "AgentTemplate/lead", "spec.tools[1].mcp",
    ),
    "tool names collide": (
        (LEAD_WITH_TOOL.replace("[find]", "[a_b, a.b]"), mcp_server()), openai(),
        "NameInvalid", "AgentTemplate/lead", "spec.tools[0].mcp.tools[1]",
    ),
    "tool with a long name": (
        (LEAD_WITH_TOOL.replace("[find]", f"[{'t' * 116}]"), mcp_server()), openai(),
        "NameInvalid", "AgentTemplate/lead", "spec.tools[0].mcp.tools[0]",
    ),
    "server with a long name": (
        (LEAD_WITH_TOOL.replace("name: server", f"name: {'s' * 118}"), mcp_server(name="s" * 118)), openai(),
        "NameInvalid", "AgentTemplate/lead", "spec.tools[0].mcp.tools[0]",
    ),
    "invalid header name": (
        header("{name: 'X A', value: v}"), openai(),
        "CapabilityUnsupported", "RemoteMCPServer/server", "spec.headersFrom[0]",
    ),
    "padded header": (
        header("{name: X-A, value: 'v '}"), openai(),
        "CapabilityUnsupported", "RemoteMCPServer/server", "spec.headersFrom[0]",
    ),
    "header with a control character": (
        header('{name: X-A, value: "a\\nb"}'), openai(),
        "CapabilityUnsupported", "RemoteMCPServer/server", "spec.headersFrom[0]",
    ),
    "variable in header": (
        header("{name: X-A, value: '$" + "{KAGENT_NAME}'}"), openai(),
        "CapabilityUnsupported", "RemoteMCPServer/server", "spec.headersFrom[0]",
    ),
    "reserved header from a Secret": (
        header("{name: Accept, valueFrom: {type: Secret, name: s, key: k}}"), openai(),
        "CapabilityUnsupported", "RemoteMCPServer/server", "spec.headersFrom[0]",
    ),
    "duplicate header": (
        header("{name: X-A, value: v}, {name: x-a, value: w}"), openai(),
        "CapabilityUnsupported", "RemoteMCPServer/server", "spec.headersFrom[1]",
    ),
    "TLS verification disabled": (
        (LEAD_WITH_TOOL, mcp_server(", tls: {disableVerify: true}")), openai(),
        "CapabilityUnsupported", "RemoteMCPServer/server", "spec.tls.disableVerify",
    ),
}  # fmt: skip
WARNINGS = {
    "renamed tool": (
        (LEAD_WITH_TOOL.replace("[find]", "[get-it]"), mcp_server()),
        "NameInvalid", "AgentTemplate/lead", "spec.tools[0].mcp.tools[0]",
    ),
    "custom MCPServer path": (
        (
            LEAD_WITH_TOOL.replace("RemoteMCPServer", "MCPServer"),
            "apiVersion: kagent.dev/v1alpha1\nkind: MCPServer\nmetadata: {namespace: team, name: server}\n"
            "spec: {deployment: {image: i}, transportType: http, httpTransport: {path: /tools}}\n",
        ),
        "FieldIgnored", "MCPServer/server", "spec.httpTransport.path",
    ),
    "terminateOnClose disabled": (
        (LEAD_WITH_TOOL, mcp_server(", terminateOnClose: false")),
        "FieldIgnored", "RemoteMCPServer/server", "spec.terminateOnClose",
    ),
}  # fmt: skip


@pytest.mark.parametrize(
    ("texts", "llm", "reason", "source_object", "field"), ERRORS.values(), ids=ERRORS.keys()
)
def test_rejects_unsupported_configuration(
    texts: tuple[str, ...], llm: str, reason: str, source_object: str, field: str
) -> None:
    packages = {ArtifactSource(OciSource(REFERENCE)): skill("one")}
    _, diagnostics = codex(*texts, llm=llm, packages=packages, proven=False)
    errors = [diagnostic for diagnostic in diagnostics if diagnostic.is_error]
    assert [(diagnostic.reason.value, str(diagnostic.object), diagnostic.field) for diagnostic in errors] == [
        (reason, source_object, field)
    ]


@pytest.mark.parametrize(
    ("texts", "reason", "source_object", "field"), WARNINGS.values(), ids=WARNINGS.keys()
)
def test_warns_about_harmless_differences(
    texts: tuple[str, ...], reason: str, source_object: str, field: str
) -> None:
    _, diagnostics = codex(*texts, proven=False)
    assert [
        (diagnostic.severity, diagnostic.reason.value, str(diagnostic.object), diagnostic.field)
        for diagnostic in diagnostics
    ] == [(Severity.WARNING, reason, source_object, field)]


@pytest.mark.parametrize(
    ("llm", "field"),
    [
        pytest.param(openai(block=", seed: 0"), "spec.openAI.seed", id="zero option"),
        pytest.param(
            "{provider: Bedrock, model: openai.gpt-5, bedrock: {region: us-east-1}, apiKeySecret: aws,"
            " apiKeySecretKey: k}",
            "spec.apiKeySecretKey",
            id="apiKeySecretKey on Bedrock",
        ),
    ],
)
def test_warns_about_ignored_model_field(llm: str, field: str) -> None:
    _, diagnostics = codex(LEAD, llm=llm, proven=False)
    assert ("FieldIgnored", field) in [
        (diagnostic.reason.value, diagnostic.field) for diagnostic in diagnostics
    ]
    assert not [diagnostic for diagnostic in diagnostics if diagnostic.is_error]


def test_accepts_tool_name_at_length_limit() -> None:
    assert codex(LEAD_WITH_TOOL.replace("[find]", f"[{'t' * 115}]"), mcp_server(), proven=False)[1] == []


def test_does_not_warn_about_crd_defaults() -> None:
    spec = ", timeout: 30s, terminateOnClose: true, headersFrom: [{name: X-A, value: v}]"
    assert codex(LEAD_WITH_TOOL, mcp_server(spec), proven=False)[1] == []
