"""Models for RemoteMCPServer and for kmcp's MCPServer.

Most MCPServer deployment settings do not affect agents, so they are accepted without validation.
"""

from collections.abc import Mapping
from typing import Annotated, Any, Literal

from pydantic import Field

from kagent_render.api import hub
from kagent_render.api.base import CustomMessage, Sensitive, StrictModel
from kagent_render.api.remotemcpserver import Duration
from kagent_render.api.syntax import parse_duration
from kagent_render.formats.document import Document

Port = Annotated[
    int,
    Field(ge=1, le=65535),
    CustomMessage(
        "the port must be between 1 and 65535", hint="set `port` to the port that the server listens on"
    ),
]


class McpServerDeployment(StrictModel):
    """Settings of the Deployment that runs the server."""

    image: str | None = None
    """The server's image."""
    image_pull_policy: Any = None
    port: Port = 3000
    """Port that the server listens on."""
    cmd: str | None = None
    """Command that starts the server."""
    args: list[str] | None = None
    """The command's arguments."""
    env: Annotated[dict[str, str], Sensitive()] | None = None
    """Environment variables of the server's container."""
    secret_refs: Any = None
    config_map_refs: Any = None
    volume_mounts: Any = None
    volumes: Any = None
    init_container: Any = None
    service_account: Any = None
    service_account_name: Any = None
    sidecars: Annotated[Any, Sensitive()] = None
    labels: Any = None
    annotations: Any = None
    resources: Any = None
    security_context: Any = None
    pod_security_context: Any = None
    tolerations: Any = None
    affinity: Any = None
    node_selector: Any = None
    replicas: Any = None
    image_pull_secrets: Any = None


class McpServerSpec(StrictModel):
    """An MCP server that runs in the cluster."""

    deployment: McpServerDeployment
    """Settings of the Deployment that runs the server."""
    transport_type: Literal["stdio", "http"] | None = None
    """MCP transport that the server implements."""
    stdio_transport: Any = None
    http_transport: Any = None
    authn: Any = None
    authz: Any = None
    route_filter: Any = None
    timeout: Duration = "30s"
    """Request timeout, such as `30s`."""


def convert_server(document: Document, spec: Mapping[str, Any], model: McpServerSpec) -> hub.McpServer:
    """Convert an MCPServer to its hub type. kmcp serves streamable HTTP at `/mcp` on a Service."""
    ref = document.ref
    return hub.McpServer(
        ref=ref,
        spec=spec,
        document=document,
        url=f"http://{ref.name}.{ref.namespace}:{model.deployment.port}/mcp",
        protocol=hub.McpProtocol.STREAMABLE_HTTP,
        headers=(),
        timeout=parse_duration(model.timeout),
        sse_read_timeout=None,
        terminate_on_close=True,
        tls=None,
    )
