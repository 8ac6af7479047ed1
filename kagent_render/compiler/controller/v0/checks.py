"""Find the mistakes in a kagent 0.x agent.

The cluster gets these manifests whatever we report, and an agent with an error has no lock for anyone to
review. So only `check_types` reports errors, for a manifest that we cannot read or that is far too large.
Everything else here is a warning:

- `check_fields` looks for likely typing mistakes, such as `toolName` instead of `toolNames`.
- `check_dependencies` reports what the lock cannot pin, such as an image tag or an object that is not in Git.
- `find_refusals` reports common reasons for which kagent 0.10 refuses an Agent, whose old Pod then keeps
  running. These rules were observed with kagent's CRD and reconciler. They are not all of its rules.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.wording import unknown_field_hint
from kagent_render.common.formats.document import Document
from kagent_render.common.formats.fields import get_field, get_list, walk_fields
from kagent_render.compiler.controller.stand_ins import tolerate_missing
from kagent_render.compiler.controller.v0.model import CallNode, Use
from kagent_render.manifests import v0
from kagent_render.manifests.annotations import check_annotations
from kagent_render.manifests.decoding import check_tool_list
from kagent_render.manifests.envelope import check_outer_fields, check_readable, check_variables
from kagent_render.manifests.external import report_missing
from kagent_render.manifests.headers import check_header
from kagent_render.manifests.hub import ObjectKey, Reference, admits_other_namespaces
from kagent_render.manifests.misplaced import find_homes, format_move_hint
from kagent_render.manifests.prompt_hints import check_prompt, suggest_prompt_field
from kagent_render.manifests.sizes import check_size
from kagent_render.manifests.v0_fields import (
    AGENT_FIELDS,
    SPEC_FIELDS,
    find_unknown_fields,
    find_wrong_types,
    list_known_fields,
)
from kagent_render.manifests.v0_versions import OLD_VERSION
from kagent_render.redaction.credentials import contains_credential

_COMMIT = re.compile(r"[0-9a-f]{40}|[0-9a-f]{64}")


def check_types(agent: Document) -> Iterator[Diagnostic]:
    """Yield errors that prevent reading a kagent 0.x agent, such as a field of the wrong type."""
    if oversized := check_size(agent):
        yield from oversized
        return
    yield from check_readable(agent)
    for field, expected in find_wrong_types(agent.value.get("spec"), AGENT_FIELDS, ("spec",)):
        name = ".".join(step for step in agent.source_field(field) if isinstance(step, str))
        hint = "correct the manifest; the Kubernetes API server would also reject it"
        hint = suggest_prompt_field(agent, field) or hint
        yield agent.diagnostic(
            Reason.INVALID_SPEC, field, f"`{name}` must be {expected}", hint=hint, sensitive=True
        )


def check_fields(agent: Document) -> Iterator[Diagnostic]:
    """Report misindented fields, and warn about empty tool lists and fields that a newer kagent may know."""
    known = SPEC_FIELDS.get((agent.ref.api_version, agent.ref.kind))
    yield from check_outer_fields(agent, known or (), Severity.WARNING)
    yield from _as_warnings(check_annotations(agent))
    yield from check_prompt(agent)
    for field, valid in find_unknown_fields(agent.value.get("spec"), known, ("spec",)):
        key = str(field[-1])
        homes = find_homes(agent.value, field, partial(list_known_fields, known or {}))
        homes = [agent.source_field(home) for home in homes]
        hint = suggest_prompt_field(agent, field) or unknown_field_hint(key, valid)
        yield agent.diagnostic(
            Reason.UNKNOWN_FIELD,
            field,
            f"unknown field `{key}`",
            hint=format_move_hint(homes) if homes else hint,
            severity=Severity.ERROR if homes else Severity.WARNING,
            sensitive=contains_credential(key, get_field(agent.value, *field)),
        )
    for index, _ in enumerate(get_list(agent.value, *v0.DECLARATIVE, "tools")):
        yield from check_tool_list(agent, (*v0.DECLARATIVE, "tools", index, "mcpServer", "toolNames"))


def check_dependencies(agent: Document, uses: Sequence[Use], chart_namespace: str) -> Iterator[Diagnostic]:
    """Warn about unpinned sources, tools that a pinned server lacks, and missing objects and variables."""
    for field in _find_unpinned_sources(agent):
        yield warn(
            agent,
            Reason.SOURCE_NOT_IMMUTABLE,
            field,
            "this image or Git source is not pinned, so its content can change without a review",
            "use an image digest or a full Git commit",
        )
    for use in uses:
        if use.pin:
            field = (*use.field[:-1], "toolNames")
            yield from _as_warnings(
                use.pin.check_names(use.referrer, field, get_list(use.referrer.value, *field))
            )
    for use in uses:
        if not use.definitions and use.kind != "Secret":  # Secrets are never looked up.
            target = ObjectKey.parse(use.kind, use.name, agent.ref.namespace)
            missing = report_missing(Reference(target, use.referrer, use.field))
            yield tolerate_missing(missing, target, chart_namespace)
    yield from _as_warnings(check_variables(agent))
    yield from _as_warnings(_check_headers(agent, uses))


def _check_headers(agent: Document, uses: Sequence[Use]) -> Iterator[Diagnostic]:
    """Report the headers of an agent's tools, models and servers that cannot be sent."""
    stored = {}  # The values that come from ConfigMaps, by the entry of `headersFrom` that reads them.
    owners = [agent]
    for use in uses:
        if use.nearest and use.kind == "ConfigMap":
            stored[use.referrer, use.field[:-2]] = next(iter(use.data(use.nearest).values()), "")
        elif use.nearest and not use.is_agent and use.nearest not in owners:
            owners.append(use.nearest)
    for owner in owners:
        for field, text in walk_fields(owner.value.get("spec"), ("spec",)):
            entry = field[:-1]
            if entry == ("spec", "defaultHeaders"):
                yield from check_header(owner, field, str(field[-1]), text)
            elif entry[-2:-1] == ("headersFrom",) and field[-1] == "name":
                value = get_field(owner.value, *entry, "value") or stored.get((owner, entry), "")
                yield from check_header(owner, entry, text, str(value))


def _find_unpinned_sources(agent: Document) -> Iterator[FieldPath]:
    for field, _, skill in v0.list_skills(agent):
        # An image is pinned by `@sha256:...`, and a Git source by a full SHA-1 or SHA-256 commit ID.
        is_pinned = "@" in skill if isinstance(skill, str) else _COMMIT.fullmatch(skill.get("ref") or "")
        if not is_pinned:
            yield field
    field = ("spec", "byo", "deployment", "image")
    if (image := get_field(agent.value, *field)) and "@" not in image:
        yield field


def find_refusals(members: Sequence[CallNode]) -> Iterator[Diagnostic]:
    """Warn if kagent would refuse the first of `members`. The others are the agents that it calls."""
    agent, declarative = members[0].document, members[0].get(*v0.DECLARATIVE)
    if agent is None or agent.ref.api_version != OLD_VERSION or not declarative:
        return
    # The CRD describes a default model, but the controller never applies it.
    if not declarative.get("modelConfig"):
        yield warn(
            agent,
            Reason.REFUSED_BY_KAGENT,
            v0.DECLARATIVE,
            "the agent has no `modelConfig`",
            f"set `modelConfig: {v0.DEFAULT_MODEL}`, or name your own",
        )
    if bool(declarative.get("systemMessage")) == bool(declarative.get("systemMessageFrom")):
        yield warn(
            agent,
            Reason.REFUSED_BY_KAGENT,
            v0.DECLARATIVE,
            "the agent needs exactly one prompt",
            "set either `systemMessage` or `systemMessageFrom`",
        )
    for use in members[0].uses:
        if use.referrer is agent:
            yield from _check_reference(agent, use)
    if any(agent in use.definitions for member in members for use in member.uses):
        yield warn(
            agent,
            Reason.REFUSED_BY_KAGENT,
            (*v0.DECLARATIVE, "tools"),
            "the agent calls itself, directly or through others",
            "break the cycle",
        )


def _check_reference(agent: Document, use: Use) -> Iterator[Diagnostic]:
    for name in get_list(use.tool, "mcpServer", "requireApproval"):
        if name not in get_list(use.tool, "mcpServer", "toolNames"):
            yield warn(
                agent,
                Reason.REFUSED_BY_KAGENT,
                (*use.field[:-1], "requireApproval"),
                f"`requireApproval` names `{name}`, which is not in `toolNames`",
                "list the tool in `toolNames` too",
            )
    if use.nearest is None:
        return
    if "systemMessageFrom" in use.field and not use.data(use.nearest):
        yield warn(
            agent,
            Reason.REFUSED_BY_KAGENT,
            use.field,
            f"{use.kind} `{use.name}` lacks the prompt's key",
            "correct `key`, or add it",
        )
    is_in_other_namespace = use.nearest.ref.namespace != agent.ref.namespace
    if use.tool and is_in_other_namespace and not admits_other_namespaces(use.nearest.value.get("spec")):
        yield warn(
            agent,
            Reason.REFUSED_BY_KAGENT,
            use.field,
            f"{use.kind} `{use.name}` does not admit the namespace `{agent.ref.namespace}`",
            "refer to an Agent or RemoteMCPServer whose `allowedNamespaces` admits it",
        )


def warn(agent: Document, reason: Reason, field: FieldPath, message: str, hint: str) -> Diagnostic:
    """Create a warning about one field of an agent."""
    return agent.diagnostic(reason, field, message, hint=hint, severity=Severity.WARNING)


def _as_warnings(problems: Iterable[Diagnostic]) -> list[Diagnostic]:
    return [replace(problem, severity=Severity.WARNING) for problem in problems]
