"""Check kagent 0.x objects for errors, and for settings that converting them would lose.

A *loss* is a setting that the conversion drops or a change that widens access. It is reported as a
`MigrationLossy` warning, which the user accepts with `--allow-lossy`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, Final

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.compiler.targets.ateapi_v1 import RESERVED
from kagent_render.manifests.external import is_external
from kagent_render.manifests.objects import get_field, get_list
from kagent_render.manifests.v0 import (
    AGENT_SHAPE,
    DECLARATIVE,
    check_shape,
    deployment_field,
    format_pattern,
)
from kagent_render.migrate.fields import REMOVED_FIELDS

_FIX: Final = "correct the manifest; kagent 0.x cannot run it either"


def blocked(document: Document, field: FieldPath, message: str, hint: str) -> Diagnostic:
    """Create the error for an object that cannot be converted, even with `--allow-lossy`."""
    message = f"cannot migrate {document.ref.kind} `{document.ref.name}`: {message}"
    return document.diagnostic(Reason.MIGRATION_BLOCKED, field, message, hint=hint, sensitive=True)


def lossy(document: Document, field: FieldPath, message: str, hint: str | None = None) -> Diagnostic:
    """Create the warning for a setting that is lost or a change that widens access."""
    return document.diagnostic(Reason.MIGRATION_LOSSY, field, message, hint=hint, severity=Severity.WARNING)


def is_shell_warning(diagnostic: Diagnostic) -> bool:
    """Return whether a diagnostic is the warning about the shell tool that kagent 1.0 gives every Agent."""
    return diagnostic.reason is Reason.MIGRATION_LOSSY and diagnostic.field == format_pattern(DECLARATIVE)


def is_portable_variable(variable: dict[str, Any]) -> bool:
    """Return whether a 1.0 Harness can set one of the environment variables of an Agent's pod."""
    return not variable.get("valueFrom") and variable.get("name") not in RESERVED


def check_dependency(document: Document) -> Iterator[Diagnostic]:
    """Report the fields of a ModelConfig or RemoteMCPServer that kagent 1.0 does not have."""
    return (_dropped(document, field) for field in REMOVED_FIELDS if get_field(document.value, *field))


def check_agent(agent: Document, target: str | None) -> list[Diagnostic]:
    """Report the problems that block an Agent's migration, such as type errors, and any settings it loses."""
    found = list(_check_fields(agent))
    if any(problem.is_error for problem in found):
        return found
    found += [*_check_identity(agent), *_check_type(agent), *_check_tools(agent), *_check_pod(agent)]
    return [*found, *_check_runtime(agent, target)]


def check_child(agent: Document) -> Iterator[Diagnostic]:
    """Report the settings of an Agent that do not apply when another Agent calls it as a sub-agent."""
    for field in (
        (*DECLARATIVE, "memory"),
        (*DECLARATIVE, "context", "compaction"),
        (*DECLARATIVE, "deployment", "env"),
        ("spec", "sandbox", "network", "allowedDomains"),
    ):
        if get_field(agent.value, *field) not in (None, []):
            message = f"`{format_pattern(field)}` does not apply when this Agent runs as a sub-agent"
            yield lossy(agent, field, message, "a sub-agent uses its parent's Harness and EgressPolicies")


def _check_runtime(agent: Document, target: str | None) -> Iterator[Diagnostic]:
    if runtime := get_field(agent.value, *DECLARATIVE, "runtime"):
        yield agent.diagnostic(
            Reason.MIGRATION_LOSSY,
            (*DECLARATIVE, "runtime"),
            f"`runtime: {runtime}` becomes a `kagent` Harness with the default image",
            hint="to use another image, set the Harness's `spec.workload.image` after migrating",
            severity=Severity.INFO,
        )
    if target == "kagent/v1" and get_field(agent.value, "spec", "type") != "BYO":
        message = "widens access: kagent 1.0's own runtime gives every agent shell and file tools"
        hint = (
            "with a shell, an agent can call its MCP servers directly, bypassing tool lists and approvals; "
            "pass `--allow-shell` to accept this, or use the target `ateapi/v1`, which adds no shell"
        )
        yield lossy(agent, DECLARATIVE, message, hint)


def _check_fields(agent: Document) -> Iterator[Diagnostic]:
    for field, expected in check_shape(agent.value.get("spec"), AGENT_SHAPE, ("spec",)):
        message = f"`{format_pattern(field)}` must be {expected}"
        yield blocked(agent, field, message, _FIX) if expected else _dropped(agent, field)


def _check_identity(agent: Document) -> Iterator[Diagnostic]:
    if not agent.ref.name:
        yield blocked(agent, ("metadata",), "`metadata.name` must be a string", _FIX)
    elif not agent.ref.namespace:
        yield blocked(
            agent, ("metadata",), "it has no namespace", "set `spec.namespace` in `kagent-render.yaml`"
        )
    if is_external(agent):
        message = "the converted Agent will not be deployed, because its file is in `.kagent/external/`"
        yield lossy(
            agent, ("kind",), message, "to keep the Agent, move the file to your manifests afterwards"
        )


def _check_type(agent: Document) -> Iterator[Diagnostic]:
    spec = agent.value["spec"]
    if spec.get("type") == "BYO":
        message = "in kagent 1.0, this image must serve A2A over gRPC on port 80 and `/readyz` on port 8081"
        yield lossy(agent, ("spec", "byo"), message)
        if spec.get("declarative"):
            message = (
                "migrating would give this BYO Agent the model and tools in `declarative`, which 0.x ignores"
            )
            yield blocked(agent, DECLARATIVE, message, "remove `spec.declarative`")
        field = deployment_field(agent)
        if not get_field(agent.value, *field, "image"):
            yield blocked(agent, field, "`spec.byo.deployment.image` is missing", _FIX)
        elif not get_field(agent.value, *field, "cmd"):
            message = "kagent 1.0 requires a command for a BYO agent, even if its image has an entrypoint"
            hint = (
                "in `spec.byo.deployment`, set `cmd` to the program and `args` to its arguments; "
                "`docker inspect IMAGE` shows them as `Entrypoint` and `Cmd`"
            )
            yield blocked(agent, field, message, hint)
    elif spec.get("type") not in (None, "Declarative") or spec.get("byo"):
        yield blocked(agent, ("spec", "type"), "`type` must be `Declarative`, or `BYO` if `byo` is set", _FIX)
    elif get_field(spec, "declarative", "systemMessageFrom", "type") == "Secret":
        message = "kagent 1.0 cannot read a prompt from a Secret"
        yield blocked(agent, (*DECLARATIVE, "systemMessageFrom"), message, "move the prompt to a ConfigMap")
    elif not any(get_field(spec, "declarative", key) for key in ("systemMessage", "systemMessageFrom")):
        hint = "set that field, or remove this manifest if it only patches an Agent from a Helm chart"
        yield blocked(agent, DECLARATIVE, "`spec.declarative.systemMessage` is missing", hint)


def _check_tools(agent: Document) -> Iterator[Diagnostic]:
    for index, tool in enumerate(get_list(agent.value, *DECLARATIVE, "tools")):
        field = (*DECLARATIVE, "tools", index)
        child, server = get_field(tool, "agent", "name"), tool.get("mcpServer") or {}
        if bool(child) == bool(server.get("name")):
            yield blocked(agent, field, "a tool must name either an `agent` or an `mcpServer`", _FIX)
        elif not child:
            if server.get("requireApproval") and not server.get("toolNames"):
                message = "`toolNames` is empty, so `requireApproval` will cover all of this server's tools"
                yield lossy(agent, field, message, "list the tools in `toolNames` before you migrate")
        elif (kind := tool["agent"].get("kind")) not in (None, "", "Agent"):
            message = f"this tool calls {kind} `{child}`, but only an Agent can become a sub-agent"
            hint = f"make `{child}` an Agent and set `kind: Agent` here, or remove the tool"
            yield blocked(agent, (*field, "agent", "kind"), message, hint)
        elif tool["agent"].get("namespace") not in (None, "", agent.ref.namespace):
            yield lossy(
                agent,
                field,
                f"the tool `{child}` is dropped, because a sub-agent cannot be in another namespace",
            )
        else:
            message = (
                f"widens access: `{child}` ran in its own pod, and as a sub-agent shares the runtime, "
                f"credentials and egress of `{agent.ref.name}`"
            )
            yield lossy(agent, field, message)
            if tool.get("headersFrom"):
                yield _dropped(agent, (*field, "headersFrom"))


def _check_pod(agent: Document) -> Iterator[Diagnostic]:
    field = (*deployment_field(agent), "env")
    for index, variable in enumerate(get_list(agent.value, *field)):
        if not is_portable_variable(variable):
            why = (
                "a Harness has no `valueFrom`"
                if variable.get("valueFrom")
                else "kagent 1.0 reserves its name"
            )
            yield lossy(
                agent, (*field, index), f"the variable `{variable.get('name')}` is dropped, because {why}"
            )
        elif re.search(r"\$\(\w+\)", variable.get("value") or ""):
            message = f"kagent 1.0 will not expand `$(...)` in the variable `{variable.get('name')}`"
            yield lossy(agent, (*field, index), message, "replace `$(...)` with its value")
    field = ("spec", "sandbox", "network", "allowedDomains")
    if get_list(agent.value, *field):
        message = (
            "widens access: `allowedDomains` applied only to sandboxed commands, but the EgressPolicy "
            "that replaces it applies to the whole runtime"
        )
        yield lossy(agent, field, message, "the policy allows only HTTPS, and its `*` matches one DNS label")


def _dropped(document: Document, field: FieldPath) -> Diagnostic:
    return lossy(document, field, f"`{format_pattern(field)}` has no equivalent in kagent 1.0 and is dropped")
