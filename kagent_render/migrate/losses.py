"""Check what a kagent 0.x object would lose in the conversion, and whether it can be converted at all.

kagent 0.x gives each agent a Deployment, while 1.0 runs it in a sandbox, so some settings have nowhere to go.
For example, `deployment.replicas` is dropped, and an agent that was called in its own pod now shares the
credentials of its caller. We call both a *loss*, and report it in a warning that the user has to accept. If
there is no valid 1.0 object to write, as for a prompt in a Secret, we report an error.

Each check here looks at a single object. `references.py` checks the objects that an Agent refers to.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, Final

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.compiler.targets.ateapi_v1 import RESERVED
from kagent_render.manifests.config import V1_TARGET
from kagent_render.manifests.external import is_external
from kagent_render.manifests.objects import get_field, get_list
from kagent_render.manifests.v0 import AGENT_SHAPE, DECLARATIVE, check_shape, deployment_field, format_pattern
from kagent_render.migrate.fields import ALLOWED_DOMAINS, REMOVED_FIELDS
from kagent_render.migrate.problems import report_blocked, report_loss

_INVALID_HINT: Final = "correct the manifest; kagent 0.x cannot run it either"


def is_shell_warning(diagnostic: Diagnostic) -> bool:
    """Return whether a diagnostic is the warning about the shell tool that kagent 1.0 gives every Agent."""
    # No other loss is reported at `spec.declarative` itself.
    return diagnostic.reason is Reason.MIGRATION_LOSSY and diagnostic.field == format_pattern(DECLARATIVE)


def is_portable_variable(variable: dict[str, Any]) -> bool:
    """Return whether a 1.0 Harness can set one of the environment variables of an Agent's pod."""
    return not variable.get("valueFrom") and variable.get("name") not in RESERVED


def check_dependency(document: Document) -> Iterator[Diagnostic]:
    """Report the fields of a ModelConfig or RemoteMCPServer that kagent 1.0 does not have."""
    return (_report_dropped(document, field) for field in REMOVED_FIELDS if get_field(document.value, *field))


def check_agent(agent: Document, target: str | None) -> list[Diagnostic]:
    """Report the problems that block an Agent's migration, such as type errors, and any settings it loses."""
    problems = list(_check_fields(agent))
    # The other checks rely on the type of each field.
    if any(problem.is_error for problem in problems):
        return problems
    return [
        *problems,
        *_check_identity(agent),
        *_check_type(agent),
        *_check_tools(agent),
        *_check_environment(agent),
        *_check_runtime(agent, target),
    ]


def check_sub_agent(agent: Document) -> Iterator[Diagnostic]:
    """Report the settings of an Agent that do not apply when another Agent calls it as a sub-agent."""
    for field in (
        (*DECLARATIVE, "memory"),
        (*DECLARATIVE, "context", "compaction"),
        (*DECLARATIVE, "deployment", "env"),
        ALLOWED_DOMAINS,
    ):
        if get_field(agent.value, *field) not in (None, []):
            message = f"`{format_pattern(field)}` does not apply when this Agent runs as a sub-agent"
            yield report_loss(
                agent, field, message, "a sub-agent uses its parent's Harness and EgressPolicies"
            )


def _check_fields(agent: Document) -> Iterator[Diagnostic]:
    """Report each field of the wrong type as an error, and each field that we do not convert as a loss."""
    for field, expected in check_shape(agent.value.get("spec"), AGENT_SHAPE, ("spec",)):
        message = f"`{format_pattern(field)}` must be {expected}"
        if expected:
            yield report_blocked(agent, field, message, _INVALID_HINT)
        else:
            yield _report_dropped(agent, field)


def _check_identity(agent: Document) -> Iterator[Diagnostic]:
    """Report an Agent that has no name or namespace, or that is only a saved copy of a cluster's object."""
    if not agent.ref.name:
        yield report_blocked(agent, ("metadata",), "`metadata.name` must be a string", _INVALID_HINT)
    elif not agent.ref.namespace:
        yield report_blocked(
            agent, ("metadata",), "it has no namespace", "set `spec.namespace` in `kagent-render.yaml`"
        )
    if is_external(agent):
        message = "the converted Agent will not be deployed, because its file is in `.kagent/external/`"
        yield report_loss(
            agent, ("kind",), message, "to keep the Agent, move the file to your manifests afterwards"
        )


def _check_type(agent: Document) -> Iterator[Diagnostic]:
    """Check that an Agent has what its type needs: a prompt, or an image and a command if it is BYO."""
    spec = agent.value["spec"]
    if spec.get("type") == "BYO":
        message = "in kagent 1.0, this image must serve A2A over gRPC on port 80 and `/readyz` on port 8081"
        yield report_loss(agent, ("spec", "byo"), message)
        if spec.get("declarative"):
            message = (
                "migrating would give this BYO Agent the model and tools in `declarative`, which 0.x ignores"
            )
            yield report_blocked(agent, DECLARATIVE, message, "remove `spec.declarative`")
        field = deployment_field(agent)
        if not get_field(agent.value, *field, "image"):
            yield report_blocked(agent, field, "`spec.byo.deployment.image` is missing", _INVALID_HINT)
        elif not get_field(agent.value, *field, "cmd"):
            message = "kagent 1.0 requires a command for a BYO agent, even if its image has an entrypoint"
            hint = (
                "in `spec.byo.deployment`, set `cmd` to the program and `args` to its arguments; "
                "`docker inspect IMAGE` shows them as `Entrypoint` and `Cmd`"
            )
            yield report_blocked(agent, field, message, hint)
    elif spec.get("type") not in (None, "Declarative") or spec.get("byo"):
        yield report_blocked(
            agent, ("spec", "type"), "`type` must be `Declarative`, or `BYO` if `byo` is set", _INVALID_HINT
        )
    elif get_field(spec, "declarative", "systemMessageFrom", "type") == "Secret":
        message = "kagent 1.0 cannot read a prompt from a Secret"
        yield report_blocked(
            agent, (*DECLARATIVE, "systemMessageFrom"), message, "move the prompt to a ConfigMap"
        )
    elif not any(get_field(spec, "declarative", key) for key in ("systemMessage", "systemMessageFrom")):
        hint = "set that field, or remove this manifest if it only patches an Agent from a Helm chart"
        yield report_blocked(agent, DECLARATIVE, "`spec.declarative.systemMessage` is missing", hint)


def _check_tools(agent: Document) -> Iterator[Diagnostic]:
    """Report the entries of `tools` that are invalid, or that will behave differently in 1.0."""
    for index, tool in enumerate(get_list(agent.value, *DECLARATIVE, "tools")):
        field = (*DECLARATIVE, "tools", index)
        child, server = get_field(tool, "agent", "name"), tool.get("mcpServer") or {}
        if bool(child) == bool(server.get("name")):
            yield report_blocked(
                agent, field, "a tool must name either an `agent` or an `mcpServer`", _INVALID_HINT
            )
        elif not child:
            # 1.0 requires approval for a whole entry, and we can split an entry only if it lists its tools.
            if server.get("requireApproval") and not server.get("toolNames"):
                message = "`toolNames` is empty, so `requireApproval` will cover all of this server's tools"
                yield report_loss(agent, field, message, "list the tools in `toolNames` before you migrate")
        elif (kind := tool["agent"].get("kind")) not in (None, "", "Agent"):
            message = f"this tool calls {kind} `{child}`, but only an Agent can become a sub-agent"
            hint = f"make `{child}` an Agent and set `kind: Agent` here, or remove the tool"
            yield report_blocked(agent, (*field, "agent", "kind"), message, hint)
        elif tool["agent"].get("namespace") not in (None, "", agent.ref.namespace):
            yield report_loss(
                agent,
                field,
                f"the tool `{child}` is dropped, because a sub-agent cannot be in another namespace",
            )
        else:
            message = (
                f"widens access: `{child}` ran in its own pod, and as a sub-agent shares the runtime, "
                f"credentials and egress of `{agent.ref.name}`"
            )
            yield report_loss(agent, field, message)
            if tool.get("headersFrom"):
                yield _report_dropped(agent, (*field, "headersFrom"))


def _check_environment(agent: Document) -> Iterator[Diagnostic]:
    """Report the environment variables and network rules that do not carry over unchanged."""
    field = (*deployment_field(agent), "env")
    for index, variable in enumerate(get_list(agent.value, *field)):
        if not is_portable_variable(variable):
            why = (
                "a Harness has no `valueFrom`"
                if variable.get("valueFrom")
                else "kagent 1.0 reserves its name"
            )
            yield report_loss(
                agent, (*field, index), f"the variable `{variable.get('name')}` is dropped, because {why}"
            )
        elif re.search(r"\$\(\w+\)", variable.get("value") or ""):
            # In a pod, Kubernetes fills in a value such as `http://$(HOST)/api` from other variables.
            message = f"kagent 1.0 will not expand `$(...)` in the variable `{variable.get('name')}`"
            yield report_loss(agent, (*field, index), message, "replace `$(...)` with its value")
    if get_list(agent.value, *ALLOWED_DOMAINS):
        message = (
            "widens access: `allowedDomains` applied only to sandboxed commands, but the EgressPolicy "
            "that replaces it applies to the whole runtime"
        )
        yield report_loss(
            agent, ALLOWED_DOMAINS, message, "the policy allows only HTTPS, and its `*` matches one DNS label"
        )


def _check_runtime(agent: Document, target: str | None) -> Iterator[Diagnostic]:
    """Report how the program that runs the Agent changes."""
    if runtime := get_field(agent.value, *DECLARATIVE, "runtime"):
        yield agent.diagnostic(
            Reason.MIGRATION_LOSSY,
            (*DECLARATIVE, "runtime"),
            f"`runtime: {runtime}` becomes a `kagent` Harness with the default image",
            hint="to use another image, set the Harness's `spec.workload.image` after migrating",
            severity=Severity.INFO,
        )
    if target == V1_TARGET and get_field(agent.value, "spec", "type") != "BYO":
        message = "widens access: kagent 1.0's own runtime gives every agent shell and file tools"
        hint = (
            "with a shell, an agent can call its MCP servers directly, bypassing tool lists and approvals; "
            "pass `--allow-shell` to accept this, or use the target `ateapi/v1`, which adds no shell"
        )
        yield report_loss(agent, DECLARATIVE, message, hint)


def _report_dropped(document: Document, field: FieldPath) -> Diagnostic:
    return report_loss(
        document, field, f"`{format_pattern(field)}` has no equivalent in kagent 1.0 and is dropped"
    )
