"""MERGED."""

from __future__ import annotations

import pytest

from kagent_render.api.decoding import decode_documents
from kagent_render.compile.mcp import resolve_server
from kagent_render.diagnostics.model import Severity
from tests.manifests import documents, inventory, model, server, told

KEY = "sk-" + "Qw3rTy9x" * 4


@pytest.mark.parametrize(
    ("manifest", "field"),
    [
        (server(f"{{description: d, url: 'https://mcp.example.com/mcp?api_key={KEY}'}}"), "spec.url"),
        (
            server("{description: d, url: 'https://mcp.example.com/?access_token=h3Kd92LmQx71Zp0a'}"),
            "spec.url",
        ),
        (
            model(f"{{model: m, openAI: {{baseUrl: 'https://llm.example.com/v1?key={KEY}'}}}}"),
            "spec.openAI.baseUrl",
        ),
    ],
)
def test_warns_about_credential_in_url_query(manifest: str, field: str) -> None:
    _, diagnostics = decode_documents(documents(manifest))
    assert told(diagnostics) == [("CredentialLiteral", field)]
    assert diagnostics[0].severity is Severity.WARNING
    assert diagnostics[0].sensitive


@pytest.mark.parametrize("query", ["", "?", "?page=2", "?key=short", "?token=${TOKEN}"])
def test_accepts_ordinary_query(query: str) -> None:
    _, diagnostics = decode_documents(
        documents(server(f"{{description: d, url: 'https://mcp.example.com/mcp{query}'}}"))
    )
    assert not diagnostics


def test_warns_about_credential_in_config_map_header() -> None:
    headers = "headersFrom: [{name: Authorization, valueFrom: {type: ConfigMap, name: c, key: k}}]"
    found = inventory(server(f"{{description: d, url: 'https://mcp.example.com', {headers}}}"))
    subject = found.mcp_servers["RemoteMCPServer", "team", "server"]
    resolved, diagnostics = resolve_server(subject, lambda *_: f"Bearer {KEY}")
    assert resolved is not None
    assert told(diagnostics) == [("CredentialLiteral", "spec.headersFrom[0].valueFrom")]
    assert KEY not in diagnostics[0].message
    assert resolve_server(subject, lambda *_: "Bearer of news")[1] == []
