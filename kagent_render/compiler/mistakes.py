"""Report manifests that match their schema, but do not do what their author expects."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.external import is_external
from kagent_render.manifests.hub import AgentBinding, ManifestObject
from kagent_render.manifests.index import ObjectIndex, list_templates
from kagent_render.manifests.objects import DEDICATED_ANNOTATION, list_dedicated

_TEMPLATE_ACTION: Final = re.compile(
    r"\{\{-?\s*(\.(Agent(Template)?Name(space)?|Description|ToolNames)\b|include )"
)
_LOCAL_URL: Final = re.compile(r"https?://localhost(?![\w.-])", re.IGNORECASE)


def find_mistakes(inventory: ObjectIndex, config: RenderConfig, *, is_preview: bool) -> Iterator[Diagnostic]:
    """Report a bad `render.kagent.dev/dedicated` annotation, and likely mistakes in prompts and URLs."""
    for template in list_templates(inventory):
        if template.is_v1:
            names = [tool.name for tool in template.tools if isinstance(tool, AgentBinding)]
            yield from _check_dedicated(template, names, config)
        prompt = template.system_prompt
        if template.prompt_sources is None and isinstance(prompt, str) and _TEMPLATE_ACTION.search(prompt):
            yield template.document.diagnostic(
                Reason.FIELD_IGNORED,
                ("spec", "systemPrompt"),
                "`{{ ... }}` is sent to the model unexpanded, because `promptTemplate` is not set",
                hint="add `promptTemplate: {}` to expand the prompt as a Go template",
                severity=Severity.WARNING,
            )
    yield from _find_unused_templates(inventory)
    for agent in inventory.agents.values():
        if isinstance(agent.template, str):
            yield from _check_dedicated(agent, [], config)
    for server in () if is_preview else inventory.mcp_servers.values():
        if _LOCAL_URL.match(server.url):
            yield server.document.diagnostic(
                Reason.EGRESS_UNSUPPORTED,
                ("spec", "url"),
                "in a cluster, `localhost` points to the agent itself, not to this MCP server",
                hint=f"commit the deployed server's URL; for local runs, override it with"
                f" `kagent-apply run --mcp {server.name}=URL`",
                severity=Severity.WARNING,
            )


def _find_unused_templates(inventory: ObjectIndex) -> Iterator[Diagnostic]:
    if inventory.broken:  # An invalid object may be the one that uses a template.
        return
    used = {
        (agent.namespace, agent.template)
        for agent in inventory.agents.values()
        if isinstance(agent.template, str)
    }
    for parent in list_templates(inventory):
        used.update(
            (parent.namespace, tool.template) for tool in parent.tools if isinstance(tool, AgentBinding)
        )
    for key, template in inventory.templates.items():
        if template.is_v1 and key not in used and not is_external(template.document):
            yield template.document.diagnostic(
                Reason.TEMPLATE_UNUSED,
                ("metadata", "name"),
                f"no Agent uses {template.title}, so it does not run",
                hint="name it in an Agent's `template.ref` or in another template's `subAgent`, or delete it",
                severity=Severity.WARNING,
            )


def _check_dedicated(
    owner: ManifestObject, bindings: list[str], config: RenderConfig
) -> Iterator[Diagnostic]:
    field = ("metadata", "annotations", DEDICATED_ANNOTATION)
    names = list_dedicated(owner.document)
    if names and (config.locks_only or config.replaces_runtimes):
        message = "kagent's controller ignores this annotation, and would run the sub-agents as Shared"
        hint = "remove the annotation, or use the target `ateapi/v1` with `kagent-apply`"
        yield owner.document.diagnostic(Reason.CAPABILITY_UNSUPPORTED, field, message, hint=hint)
    elif unknown := [name for name in names if name not in bindings]:
        message = f"{owner.title} has no `subAgent` named `{unknown[0]}`"
        hint = "put the annotation on the parent, and list its `subAgent` names separated by commas"
        yield owner.document.diagnostic(Reason.INVALID_SPEC, field, message, hint=hint)
