"""Checks that adapters share: HTTP headers, MCP server names and ignored fields."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator

from kagent_render.api.hub import (
    PROVIDER_BLOCKS,
    ManifestObject,
    McpProtocol,
    McpServer,
    ModelConfig,
    SecretKeyRef,
)
from kagent_render.compile.adapters.base import all_tools, server_name
from kagent_render.compile.bundle import AgentConfiguration, DedicatedTool, McpTool
from kagent_render.compile.providers import Provider
from kagent_render.diagnostics.model import Diagnostic, FieldPath, Severity
from kagent_render.diagnostics.reasons import Reason

_HEADER_NAME = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
_CONTROL_CHARACTER = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")

_SERVED_PATH = "/mcp"

_SERVER_NAME = re.compile("[A-Za-z0-9_-]+")


def is_header_name(text: str) -> bool:
    """Return whether `text` is a valid header name (RFC 9110 §5.6.2)."""
    return _HEADER_NAME.fullmatch(text) is not None


def header_problem(name: str, value: str | None, reserved: Collection[str]) -> str | None:
    """Explain why the runtime's HTTP client would drop or change a configured header, or return None.

    `value` is None if it comes from a Secret. `reserved` lists, in lowercase, the headers that the client
    sets itself and that a manifest therefore cannot set.
    """
    if not is_header_name(name):
        return "the name is invalid (RFC 9110 §5.1)"
    if name.lower() in reserved:
        return "the client sets this header"
    if value is not None and _CONTROL_CHARACTER.search(value):
        return "the value contains a control character (RFC 9110 §5.5)"
    if value is not None and value != value.strip(" \t"):
        return "the value has leading or trailing whitespace (RFC 9110 §5.5)"
    return None


def check_ignored_model_fields(provider: Provider, configured: Collection[str]) -> Iterator[Diagnostic]:
    """Warn about ModelConfig fields that the python runtime does not receive.

    `configured` lists the provider fields that the adapter writes to the configuration.
    """
    model, name = provider.model, PROVIDER_BLOCKS[provider.model.provider]
    used = {*configured, *_fields_passed_in_env(provider, name)}
    for field, value in provider.block.items():
        if field not in used and not _is_unset(value):
            yield _ignored_field_warning(
                model, ("spec", name, field), f"ignores `{field}` for provider `{model.provider}`"
            )
        elif _is_zero(value):
            yield _ignored_zero_warning(model, ("spec", name, field))
    yield from check_ignored_key(provider)


def check_ignored_zeros(provider: Provider, runtime: str = "python") -> Iterator[Diagnostic]:
    """Warn about ModelConfig options that are set to 0, because the runtime treats them as unset."""
    model, name = provider.model, PROVIDER_BLOCKS[provider.model.provider]
    for field, value in provider.block.items():
        if _is_zero(value):
            yield _ignored_zero_warning(model, ("spec", name, field), runtime)


def _fields_passed_in_env(provider: Provider, block: str) -> Iterator[str]:
    if provider.endpoint_key is not None:
        yield "endpointFrom"
    for variable in provider.env:
        if variable.origin is not None and variable.origin.field[:2] == ("spec", block):
            yield str(variable.origin.field[2])


def check_ignored_key(provider: Provider, runtime: str = "python") -> Iterator[Diagnostic]:
    """Warn if a ModelConfig sets `apiKeySecret` or `apiKeySecretKey` but its provider ignores the field."""
    model = provider.model
    used = [variable.value for variable in provider.env if isinstance(variable.value, SecretKeyRef)]
    given = {"apiKeySecret": [key.name for key in used], "apiKeySecretKey": [key.key for key in used]}
    for field, values in given.items():
        if model.spec.get(field) and model.spec[field] not in values:
            behavior = f"ignores `{field}` for provider `{model.provider}`"
            yield _ignored_field_warning(model, ("spec", field), behavior, runtime=runtime)


def check_ignored_server_fields(server: McpServer) -> Iterator[Diagnostic]:
    """Warn about MCP server fields that the python runtime does not receive."""
    if server.protocol is McpProtocol.SSE and server.spec.get("terminateOnClose") is False:
        yield _ignored_field_warning(
            server, ("spec", "terminateOnClose"), "ignores `terminateOnClose` for protocol `SSE`"
        )
    yield from check_ignored_path(server)
    last = {header.name: index for index, header in enumerate(server.headers)}
    for index, header in enumerate(server.headers):
        if index != last[header.name]:
            yield _ignored_field_warning(
                server, ("spec", "headersFrom", index), f"uses only the last `{header.name}` header"
            )


def check_ignored_path(server: McpServer, runtime: str = "python") -> Iterator[Diagnostic]:
    """Warn about a custom MCPServer path, because kagent always uses `/mcp`."""
    transport = server.spec.get("httpTransport")
    path = transport.get("path") if isinstance(transport, dict) else None
    if path not in (None, "", _SERVED_PATH):
        behavior = f"ignores `path` and calls every MCPServer at `{_SERVED_PATH}`"
        alternative = "or use a RemoteMCPServer with the full URL"
        yield _ignored_field_warning(
            server, ("spec", "httpTransport", "path"), behavior, alternative, runtime
        )


def _is_unset(value: object) -> bool:
    return value is None or value is False or value in ("", {}, [])


def _is_zero(value: object) -> bool:
    return isinstance(value, int) and not isinstance(value, bool) and value == 0


def _ignored_zero_warning(model: ModelConfig, field: FieldPath, runtime: str = "python") -> Diagnostic:
    return _ignored_field_warning(
        model, field, f"treats `{field[-1]}: 0` as unset", "or set another value", runtime
    )


def _ignored_field_warning(
    source: ManifestObject, field: FieldPath, behavior: str, alternative: str = "", runtime: str = "python"
) -> Diagnostic:
    return source.document.diagnostic(
        Reason.FIELD_IGNORED,
        field,
        f"the `{runtime}` runtime {behavior}",
        hint=f"remove the field {alternative}".rstrip(),
        severity=Severity.WARNING,
    )


def check_server_names(
    agent: AgentConfiguration, normalize: Callable[[str], str] = str
) -> Iterator[Diagnostic]:
    """Report MCP server names that are invalid or collide in Claude Code or Codex.

    `normalize` converts a name to the form that the model sees.
    """
    known: dict[str, tuple[str, str]] = {}
    for tool in all_tools(agent):
        name, identity = server_name(tool), _server_identity(tool)
        other = known.setdefault(normalize(name).lower(), identity)
        document, field = tool.provenance.document, tool.provenance.field
        if not _SERVER_NAME.fullmatch(name):
            message = (
                f"the name of {_describe_server(identity)} is not a valid MCP server name in this runtime"
            )
            hint = "use ASCII letters, digits, `_`, `-` and `.` in the name"
            yield document.diagnostic(Reason.NAME_INVALID, field, message, hint=hint)
        elif other != identity:
            yield document.diagnostic(
                Reason.NAME_INVALID,
                field,
                f"{_describe_server(identity)} and {_describe_server(other)} both map to the MCP server name"
                f" `{normalize(name)}`",
                hint="rename one of them",
            )


def _server_identity(tool: McpTool | DedicatedTool) -> tuple[str, str]:
    if isinstance(tool, DedicatedTool):
        return "Dedicated agent", tool.path
    ref = tool.server.server.ref
    return ref.kind, ref.name or ""


def _describe_server(identity: tuple[str, str]) -> str:
    kind, name = identity
    return f"{kind} `{name}`"
