from collections.abc import Mapping
from typing import Annotated, Any, Literal

from pydantic import Field

from kagent_render.api import hub
from kagent_render.api.base import (
    CrossFieldRule,
    NoUserinfo,
    Reference,
    Sensitive,
    StrictModel,
    StringCheck,
    TlsConfig,
    convert_tls,
    exactly_one,
)
from kagent_render.api.harness import LabelSelector
from kagent_render.api.syntax import is_duration, parse_duration
from kagent_render.formats.document import Document

# The upstream CRD accepts any string, but the controller parses it as a Go duration.
Duration = Annotated[
    str,
    StringCheck(
        "the value must be a non-negative duration",
        is_duration,
        hint="use a number and a unit, such as `30s` or `1m30s`",
        cel="duration(self) >= duration('0s')",
    ),
]


class HeaderValueSource(Reference):
    """A key of a ConfigMap or Secret in the same namespace."""

    type: Literal["ConfigMap", "Secret"]
    """The kind of the object."""
    name: Annotated[str, Field(max_length=253)]
    """The object's name."""
    key: Annotated[str, Field(max_length=253)]
    """Key to select."""


class HeaderSource(StrictModel):
    """One request header: a literal or a reference."""

    name: str
    """The header's name."""
    value: str | None = None
    """Literal value. Cannot be combined with `valueFrom`."""
    value_from: HeaderValueSource | None = None
    """Source of the value. Cannot be combined with `value`."""

    rules = (exactly_one("value", "valueFrom"),)


class AllowedNamespaces(StrictModel):
    """Namespaces that may use the server. The renderer supports only same-namespace references."""

    allowed_from: Annotated[Literal["All", "Same", "Selector"], Field(alias="from")] = "Same"
    """Whether to allow all namespaces, the same namespace, or those matching `selector`."""
    selector: LabelSelector | None = None
    """Namespace selector. Required if `from` is `Selector`."""

    rules = (
        CrossFieldRule(
            "`from: Selector` requires `selector`",
            is_valid=lambda block: block["from"] != "Selector" or "selector" in block,
            reads=("from",),
            field=("selector",),
            hint="set `selector`",
            cel="!(self.from == 'Selector' && !has(self.selector))",
            schema={
                "if": {"required": ["from"], "properties": {"from": {"const": "Selector"}}},
                "then": {"required": ["selector"]},
            },
        ),
    )


def _pins_ca(block: Mapping[str, Any]) -> bool:
    tls = block.get("tls")
    return isinstance(tls, dict) and bool(tls.get("caCertSecretRef"))


def _crosses_namespaces(block: Mapping[str, Any]) -> bool:
    allowed = block.get("allowedNamespaces")
    return isinstance(allowed, dict) and allowed.get("from") in ("All", "Selector")


class RemoteMCPServerSpec(StrictModel):
    """An MCP server that is reachable at a URL."""

    description: str
    """Description of the server."""
    url: Annotated[str, Field(min_length=1), NoUserinfo]
    """URL of the MCP endpoint."""
    protocol: Literal["SSE", "STREAMABLE_HTTP"] = "STREAMABLE_HTTP"
    """MCP transport to use."""
    headers_from: Annotated[list[HeaderSource], Sensitive()] | None = None
    """HTTP headers to send with every request."""
    timeout: Duration = "30s"
    """Request timeout, such as `30s`."""
    sse_read_timeout: Duration | None = None
    """Maximum time to wait for the next server-sent event."""
    terminate_on_close: bool = True
    """Whether to terminate the session on the server when the client closes."""
    allowed_namespaces: AllowedNamespaces | None = None
    """Namespaces that may use the server."""
    tls: TlsConfig | None = None
    """Settings for verifying the server certificate."""

    rules = (
        CrossFieldRule(
            "`tls` cannot be used with an `http://` URL",
            is_valid=lambda block: "tls" not in block or not block["url"].startswith("http://"),
            reads=("url",),
            field=("tls",),
            hint="remove `tls` or use `https://`",
            cel="!self.url.startsWith('http://') || !has(self.tls)",
            schema={"not": {"required": ["tls"], "properties": {"url": {"pattern": "^http://"}}}},
        ),
        CrossFieldRule(
            "a server with a custom CA cannot be shared with other namespaces",
            is_valid=lambda block: not (_pins_ca(block) and _crosses_namespaces(block)),
            reads=("allowedNamespaces", "tls"),
            field=("allowedNamespaces", "from"),
            hint="set `from: Same` or remove `tls.caCertSecretRef`",
            cel="!(has(self.allowedNamespaces) && has(self.allowedNamespaces.from)"
            " && self.allowedNamespaces.from in ['All', 'Selector'] && has(self.tls)"
            " && has(self.tls.caCertSecretRef) && size(self.tls.caCertSecretRef) > 0)",
        ),
    )


def convert_remote_server(
    document: Document, spec: Mapping[str, Any], model: RemoteMCPServerSpec
) -> hub.McpServer:
    """Convert a validated RemoteMCPServer to its hub type."""
    protocol = hub.McpProtocol(model.protocol)
    return hub.McpServer(
        ref=document.ref,
        spec=spec,
        document=document,
        url=model.url,
        protocol=protocol,
        headers=tuple(_convert_header(header) for header in model.headers_from or ()),
        timeout=parse_duration(model.timeout),
        sse_read_timeout=None if model.sse_read_timeout is None else parse_duration(model.sse_read_timeout),
        terminate_on_close=None if protocol is hub.McpProtocol.SSE else model.terminate_on_close,
        tls=convert_tls(model.tls),
    )


def _convert_header(header: HeaderSource) -> hub.Header:
    source = header.value_from
    if source is None:
        return hub.Header(header.name, header.value or "")
    if source.type == "Secret":
        return hub.Header(header.name, hub.SecretKeyRef(source.name, source.key))
    return hub.Header(header.name, hub.ConfigMapKeyRef(source.name, source.key))
