"""MERGED."""

from __future__ import annotations

import pytest

from kagent_render.api.hub import ArtifactSource, OciSource
from kagent_render.compile.capabilities.loader import load_catalog
from kagent_render.target.boundary import compile_boundary
from tests.compile.boundaries import POLICY, agent, bundle, skill, template
from tests.manifests import ZEROS, model, server, told

(KAGENT_ADK,) = (record for record in load_catalog() if record.runtime_name == "kagent-adk")
MCP = "{mcp: {server: {kind: RemoteMCPServer, name: server}, tools: [t]}}"
IMAGE = f"r.example/skills@sha256:{ZEROS}"
SKILL = f"{{name: one, source: {{oci: '{IMAGE}'}}}}"
PACKAGES = {ArtifactSource(OciSource(IMAGE)): skill("one")}
SECRET = "headersFrom: [{name: Authorization, valueFrom: {type: Secret, name: s, key: k}}]"
SERVER = server(f"{{description: d, url: 'https://mcp.example.com', {SECRET}}}")
KEY = "apiKeySecret: llm, apiKeySecretKey: token"
GUARDRAIL = "guardrail: {identifier: g, version: '1'}"

KAGENT_ADK_GAPS = {
    "sub_agents": (f"tools: [{agent('one')}]", "", {("CapabilityUnsupported", "spec.tools[0].agent")}),
    "agent_plugins": (f"skills: [{SKILL}]", "", {("CapabilityUnsupported", "spec.skills[0].name")}),
    "Dedicated agent": (
        f"tools: [{agent('one', 'Dedicated')}]",
        "",
        {("CapabilityUnsupported", "spec.tools[0].agent")},
    ),
    "Secret header": (f"tools: [{MCP}]", "", {("CapabilityUnsupported", "spec.tools[0].mcp")}),
    "Anthropic options": (
        "",
        f"{{provider: Anthropic, model: m, {KEY}, anthropic: {{maxTokens: 9, temperature: '0.5'}}}}",
        {
            ("CapabilityUnsupported", "spec.anthropic.maxTokens"),
            ("CapabilityUnsupported", "spec.anthropic.temperature"),
        },
    ),
    "Bedrock guardrail": (
        "",
        f"{{provider: Bedrock, model: m, bedrock: {{region: eu-central-1, {GUARDRAIL}}}}}",
        {("CapabilityUnsupported", "spec.bedrock.guardrail")},
    ),
    "Vertex headers": (
        "",
        "{provider: GeminiVertexAI, model: m, defaultHeaders: {A: b},"
        " geminiVertexAI: {projectID: p, location: l}}",
        {("CapabilityUnsupported", "spec.defaultHeaders")},
    ),
    "Foundry": (
        "",
        f"{{provider: Foundry, model: m, {KEY}, foundry: {{endpoint: 'https://f.example', deployment: d}}}}",
        {("CapabilityUnsupported", "spec.modelConfig.name")},
    ),
}


@pytest.mark.parametrize(("spec", "llm", "expected"), KAGENT_ADK_GAPS.values(), ids=KAGENT_ADK_GAPS)
def test_kagent_adk_record_rejects_ignored_features(
    spec: str, llm: str, expected: set[tuple[str, str | None]]
) -> None:
    lead = template("lead", spec)
    if llm:
        lead = lead.replace("{name: model}", "{name: other}")
    found = bundle(lead, template("one"), SERVER, *([model(llm, "other")] if llm else []), packages=PACKAGES)
    _, diagnostics = compile_boundary(found, KAGENT_ADK, POLICY)
    assert {
        summary
        for summary, diagnostic in zip(told(diagnostics), diagnostics, strict=True)
        if diagnostic.is_error
    } == expected
    assert all(KAGENT_ADK.name in diagnostic.message for diagnostic in diagnostics if diagnostic.is_error)
