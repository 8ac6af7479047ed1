"""Work out how a kagent 0.x agent connects to an MCP server, so that `kagent-apply tools` can pin its tools.

Such an agent can name a RemoteMCPServer, an MCPServer or a plain Service, and can add headers of its own.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.formats.fields import get_field, get_list
from kagent_render.compiler.controller.v0.agents import decode_as
from kagent_render.compiler.controller.v0.model import Use
from kagent_render.compiler.model.origins import SERVICE_SUFFIX
from kagent_render.manifests.hub import McpServer


def read_server(use: Use) -> McpServer | None:
    """Return the connection settings for a `tools` entry, or None if its server is missing or invalid."""
    document = use.nearest
    if document is None or not (spec := _read_server_spec(document)):
        return None
    spec = {**spec, "headersFrom": _merge_headers(spec, use.tool)}
    server = decode_as(document, "RemoteMCPServer", document.ref.namespace, document.ref.name, spec)
    return server if isinstance(server, McpServer) else None


def _merge_headers(server_spec: Any, tool: Any) -> list[Any]:
    """Merge an MCP server's `headersFrom` with that of an agent's `tools` entry, which takes precedence."""
    headers = (*get_list(server_spec, "headersFrom"), *get_list(tool, "headersFrom"))
    return list({str(get_field(header, "name")): header for header in headers}.values())


def _read_server_spec(server: Document) -> Mapping[str, Any] | None:
    """Return a RemoteMCPServer's spec, or one with the address that kagent uses for an MCPServer or Service.

    Return None if it is unclear which port of a Service serves MCP.
    """
    ref, spec = server.ref, server.value.get("spec")
    if ref.kind not in ("MCPServer", "Service"):
        return as_mapping(spec)

    def annotation(name: str) -> Any:
        key = f"kagent.dev/mcp-service-{name}"
        return get_field(server.value, "metadata", "annotations", key) if ref.kind == "Service" else None

    if ref.kind == "MCPServer":
        port = get_field(spec, "deployment", "port") or 3000
    else:
        # Without an annotation, use the Service's only port, or else the first with `appProtocol: mcp`.
        ports = get_list(spec, "ports")
        ports = [
            port for port in ports if len(ports) == 1 or str(get_field(port, "appProtocol")).lower() == "mcp"
        ]
        port = annotation("port") or get_field(ports, 0, "port")
    result = {
        "description": f"The {ref.kind} {ref.name}.",
        "url": f"http://{ref.name}.{ref.namespace}{SERVICE_SUFFIX}:{port}{annotation('path') or '/mcp'}",
        "protocol": "SSE" if annotation("protocol") == "SSE" else None,
        "timeout": get_field(spec, "timeout"),
    }
    return {key: value for key, value in result.items() if value} if port else None
