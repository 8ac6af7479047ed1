"""Request headers that can be sent at all, and those that a client sets itself.

Fields that a manifest sets and a runtime is not told: each is said, none is lost in silence.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import TYPE_CHECKING

from kagent_render.api.hub import PROVIDER_BLOCKS, McpProtocol, SecretKeyRef
from kagent_render.compile.adapters.base import all_tools, server_name
from kagent_render.compile.bundle import DedicatedTool, McpTool
from kagent_render.diagnostics.model import Severity
from kagent_render.diagnostics.reasons import Reason

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kagent_render.api.hub import ManifestObject, McpServer, ModelConfig
    from kagent_render.compile.bundle import AgentConfiguration
    from kagent_render.compile.providers import Provider
    from kagent_render.diagnostics.model import Diagnostic, FieldPath


_HEADER_NAME = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
_CONTROL_CHARACTER = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")

_SERVED_PATH = "/mcp"

_SERVER_NAME = re.compile("[A-Za-z0-9_-]+")


def is_header_name(text: str) -> bool:
    """Whether `text` can name a header (a token of RFC 9110 §5.6.2)."""
    return _HEADER_NAME.fullmatch(text) is not None


def header_problem(name: str, value: str | None, reserved: Collection[str]) -> str | None:
    """Why a client does not send a header as it is written; `own` are the lower-case names that it sets.

    `value` is None where it is not known here.
    """
    if not is_header_name(name):
        return "its name is no header name (RFC 9110 §5.1)"
    if name.lower() in reserved:
        return "the client sets it itself"
    if value is not None and _CONTROL_CHARACTER.search(value):
        return "its value holds a control character (RFC 9110 §5.5)"
    if value is not None and value != value.strip(" \t"):
        return "white space at the ends of its value does not arrive (RFC 9110 §5.5)"
    return None


def check_ignored_model_fields(provider: Provider, configured: Collection[str]) -> Iterator[Diagnostic]:
    """Fields of a ModelConfig that are set, told by no variable and, in its block, not `configured`."""
    model, name = provider.model, PROVIDER_BLOCKS[provider.model.provider]
    used = {*configured, *_fields_passed_in_env(provider, name)}
    for field, value in provider.block.items():
        if field not in used and not _is_unset(value):
            yield _ignored_field_warning(
                model, ("spec", name, field), f"reads no `{field}` of provider `{model.provider}`"
            )
        elif _is_zero(value):
            yield _ignored_zero_warning(model, ("spec", name, field))
    yield from check_ignored_key(provider)


def check_ignored_zeros(provider: Provider, runtime: str = "python") -> Iterator[Diagnostic]:
    """Options of a model that are 0, which reads as if they were not set."""
    model, name = provider.model, PROVIDER_BLOCKS[provider.model.provider]
    for field, value in provider.block.items():
        if _is_zero(value):
            yield _ignored_zero_warning(model, ("spec", name, field), runtime)


def _fields_passed_in_env(provider: Provider, block: str) -> Iterator[str]:
    """The block's fields that a variable comes from."""
    if provider.endpoint_key is not None:
        yield "endpointFrom"
    for variable in provider.env:
        if variable.origin is not None and variable.origin.field[:2] == ("spec", block):
            yield str(variable.origin.field[2])


def check_ignored_key(provider: Provider, runtime: str = "python") -> Iterator[Diagnostic]:
    """A Secret that the provider has no use for, or the key of one whose keys have names of their own."""
    model = provider.model
    used = [variable.value for variable in provider.env if isinstance(variable.value, SecretKeyRef)]
    given = {"apiKeySecret": [key.name for key in used], "apiKeySecretKey": [key.key for key in used]}
    for field, values in given.items():
        if model.spec.get(field) and model.spec[field] not in values:
            behavior = f"reads no `{field}` of provider `{model.provider}`"
            yield _ignored_field_warning(model, ("spec", field), behavior, runtime=runtime)


def check_ignored_server_fields(server: McpServer) -> Iterator[Diagnostic]:
    """Set fields of an MCP server that do not reach its connection."""
    if server.protocol is McpProtocol.SSE and server.spec.get("terminateOnClose") is False:
        yield _ignored_field_warning(
            server, ("spec", "terminateOnClose"), "reads no `terminateOnClose` of protocol `SSE`"
        )
    yield from check_ignored_path(server)
    last = {header.name: index for index, header in enumerate(server.headers)}
    for index, header in enumerate(server.headers):
        if index != last[header.name]:
            yield _ignored_field_warning(
                server, ("spec", "headersFrom", index), f"is told the last header `{header.name}` only"
            )


def check_ignored_path(server: McpServer, runtime: str = "python") -> Iterator[Diagnostic]:
    """The path of an MCPServer, which no conversion to a URL uses (facts 2.2)."""
    transport = server.spec.get("httpTransport")
    path = transport.get("path") if isinstance(transport, dict) else None
    if path not in (None, "", _SERVED_PATH):
        behavior = f"calls every MCPServer at `{_SERVED_PATH}`, whatever its `path`"
        alternative = "or write a RemoteMCPServer with the whole URL"
        yield _ignored_field_warning(
            server, ("spec", "httpTransport", "path"), behavior, alternative, runtime
        )


def _is_unset(value: object) -> bool:
    """Whether a field says nothing: empty and false are how its absence is written, too."""
    return value is None or value is False or value in ("", {}, [])


def _is_zero(value: object) -> bool:
    return isinstance(value, int) and not isinstance(value, bool) and value == 0


def _ignored_zero_warning(model: ModelConfig, field: FieldPath, runtime: str = "python") -> Diagnostic:
    return _ignored_field_warning(
        model, field, f"is not told a `{field[-1]}` of 0", "or set another value", runtime
    )


def _ignored_field_warning(
    source: ManifestObject, field: FieldPath, behavior: str, alternative: str = "", runtime: str = "python"
) -> Diagnostic:
    return source.document.diagnostic(
        Reason.FIELD_IGNORED,
        field,
        f"the `{runtime}` runtime {behavior}",
        hint=f"remove the field, {alternative or 'since nothing comes of it'}",
        severity=Severity.WARNING,
    )


def check_server_names(
    agent: AgentConfiguration, normalize: Callable[[str], str] = str
) -> Iterator[Diagnostic]:
    """Names that a CLI does not take, and servers that would take one name, at the binding.

    `shown_as` gives a name as the model sees it.
    """
    known: dict[str, tuple[str, str]] = {}
    for tool in all_tools(agent):
        name, identity = server_name(tool), _server_identity(tool)
        other = known.setdefault(normalize(name).lower(), identity)
        document, field = tool.provenance.document, tool.provenance.field
        if not _SERVER_NAME.fullmatch(name):
            message = f"{_describe_server(identity)} has a name that no MCP server of this runtime can have"
            hint = "use ASCII letters, digits, `_`, `-` and `.` in the name"
            yield document.diagnostic(Reason.NAME_INVALID, field, message, hint=hint)
        elif other != identity:
            yield document.diagnostic(
                Reason.NAME_INVALID,
                field,
                f"{_describe_server(identity)} and {_describe_server(other)} would be one MCP server `{normalize(name)}` in this"
                " runtime",
                hint="rename one of them",
            )


def _server_identity(tool: McpTool | DedicatedTool) -> tuple[str, str]:
    """What a server is: its kind and name, or the path of a Dedicated agent."""
    if isinstance(tool, DedicatedTool):
        return "Dedicated agent", tool.path
    ref = tool.server.server.ref
    return ref.kind, ref.name or ""


def _describe_server(identity: tuple[str, str]) -> str:
    kind, name = identity
    return f"{kind} `{name}`"
