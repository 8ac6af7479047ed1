"""Tests for warnings about fields that the python runtime ignores."""

from __future__ import annotations

import pytest

from tests.render.compiler.boundaries import compile_lead, template
from tests.sample_manifests import model, reasons_and_fields, server

_VERTEX = "projectID: p, location: l"
_KEY = "apiKeySecret: s, apiKeySecretKey: k"


@pytest.mark.parametrize(
    ("spec", "fields"),
    [
        pytest.param(
            f"{{provider: GeminiVertexAI, model: m, geminiVertexAI: {{{_VERTEX}, temperature: '1', topP: '1',"
            " topK: '1', stopSequences: [a], maxOutputTokens: 9, candidateCount: 0, responseMimeType: a/b}}",
            [
                "spec.geminiVertexAI.temperature",
                "spec.geminiVertexAI.topP",
                "spec.geminiVertexAI.topK",
                "spec.geminiVertexAI.stopSequences",
                "spec.geminiVertexAI.candidateCount",
                "spec.geminiVertexAI.responseMimeType",
            ],
            id="Gemini Vertex options",
        ),
        pytest.param(
            f"{{provider: AnthropicVertexAI, model: m, anthropicVertexAI: {{{_VERTEX}, topK: '9'}}}}",
            ["spec.anthropicVertexAI.topK"],
            id="Anthropic Vertex options",
        ),
        pytest.param(
            f"{{model: m, {_KEY}, openAI: {{'n': 0, seed: 0, timeout: 1, temperature: '0'}}}}",
            ["spec.openAI.n", "spec.openAI.seed"],
            id="zero values",
        ),
        pytest.param(
            f"{{provider: Ollama, model: m, {_KEY}, ollama: {{host: 'http://o.example.com'}}}}",
            ["spec.apiKeySecret", "spec.apiKeySecretKey"],
            id="Ollama API key",
        ),
        pytest.param(
            f"{{provider: SAPAICore, model: m, {_KEY}, sapAICore: {{baseUrl: 'https://h.example'}}}}",
            ["spec.apiKeySecretKey"],
            id="SAP apiKeySecretKey",
        ),
        pytest.param(
            f"{{provider: Foundry, model: m, {_KEY}, defaultHeaders: {{}}, tls: {{disableVerify: false}},"
            " apiKeyPassthrough: false, foundry: {endpoint: 'https://h.example', deployment: d}}",
            [],
            id="empty and false values",
        ),
        pytest.param(
            f"{{provider: Anthropic, model: m, {_KEY}, anthropic: {{temperature: '', topP: ''}}}}",
            [],
            id="empty numbers",
        ),
    ],
)
def test_warns_about_ignored_model_field(spec: str, fields: list[str]) -> None:
    _, diagnostics = compile_lead(
        template("lead").replace("{name: model}", "{name: own}"), model(spec, "own")
    )
    # Substrate cannot deliver the credentials of some of these providers.
    diagnostics = [found for found in diagnostics if found.reason != "CredentialUnsupported"]
    assert reasons_and_fields(diagnostics) == [("FieldIgnored", field) for field in fields]
    assert not any(diagnostic.is_error for diagnostic in diagnostics)


_SERVED = """\
apiVersion: kagent.dev/v1alpha1
kind: MCPServer
metadata: {{namespace: team, name: server}}
spec: {{deployment: {{port: 80}}, transportType: http, httpTransport: {{targetPort: 80, path: {path}}}}}
"""


@pytest.mark.parametrize(
    ("manifest", "fields"),
    [
        pytest.param(
            server("{description: d, url: 'https://h.example', protocol: SSE, terminateOnClose: false}"),
            ["spec.terminateOnClose"],
            id="SSE terminateOnClose",
        ),
        pytest.param(
            server(
                "{description: d, url: 'https://h.example', protocol: SSE, sseReadTimeout: 1s, timeout: 1s}"
            ),
            [],
            id="SSE timeouts",
        ),
        pytest.param(
            server("{description: d, url: 'https://h.example', sseReadTimeout: 1s, terminateOnClose: false}"),
            [],
            id="HTTP settings",
        ),
        pytest.param(
            server(
                "{description: d, url: 'https://h.example',"
                " headersFrom: [{name: A, value: x}, {name: B, value: x}, {name: A, value: z}]}"
            ),
            ["spec.headersFrom[0]"],
            id="duplicate header",
        ),
        pytest.param(_SERVED.format(path="/tools"), ["spec.httpTransport.path"], id="custom path"),
        pytest.param(_SERVED.format(path="/mcp"), [], id="default path"),
    ],
)
def test_warns_about_ignored_server_field(manifest: str, fields: list[str]) -> None:
    kind = "MCPServer" if "kind: MCPServer" in manifest else "RemoteMCPServer"
    binding = f"{{mcp: {{server: {{kind: {kind}, name: server}}, tools: [a]}}}}"
    _, diagnostics = compile_lead(template("lead", f"tools: [{binding}]"), manifest)
    # Substrate cannot deliver the credentials of some of these providers.
    diagnostics = [found for found in diagnostics if found.reason != "CredentialUnsupported"]
    assert reasons_and_fields(diagnostics) == [("FieldIgnored", field) for field in fields]
    assert not any(diagnostic.is_error for diagnostic in diagnostics)
