"""Work out the system prompt of a kagent 0.x agent, so that its lock shows what the model will read.

The prompt is written in the Agent or comes from a ConfigMap. It can be a Go template that includes more text:

    systemMessage: You are {{ .AgentName }}. {{ include "builtin/safety" }}
    promptTemplate:
      dataSources:
      - {kind: ConfigMap, name: kagent-builtin-prompts, alias: builtin}

If a source is not in the repository, or is a Secret, we cannot know its text. The prompt then has a
description in its place, such as `(ConfigMap kagent-builtin-prompts, key safety)`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace

from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.formats.fields import get_field, get_list
from kagent_render.common.gotemplate.errors import TemplateError, TemplateSyntaxError
from kagent_render.compiler.controller.v0.checks import warn
from kagent_render.compiler.controller.v0.model import Use
from kagent_render.manifests import v0
from kagent_render.manifests.prompt_hints import check_prompt_key
from kagent_render.manifests.supporting import report_binary_key


def compose_prompt(agent: Document, uses: list[Use], diagnostics: list[Diagnostic]) -> tuple[str, list[Use]]:
    """Return an agent's system prompt, and `uses` with each data source narrowed to the included keys.

    If the template is invalid, add a warning to `diagnostics`, and return the prompt as it is written.
    """
    text = _read_raw_prompt(agent, uses)
    data_sources = [use for use in uses if "dataSources" in use.field]
    if not data_sources:  # kagent expands the template only if it has data sources.
        return text, uses
    from kagent_render.common.gotemplate.exec import TemplateContext, parse_template  # slow to import

    aliases = {
        use.field: get_field(agent.value, *use.field[:-1], "alias") or use.name for use in data_sources
    }
    sources: dict[str, str] = {}
    for use in data_sources:
        sources |= _read_data_source(use, aliases[use.field], text)
    tools = get_list(agent.value, *v0.DECLARATIVE, "tools")
    context: TemplateContext = {
        "AgentName": agent.ref.name or "",
        "AgentNamespace": agent.ref.namespace or "",
        "Description": get_field(agent.value, "spec", "description") or "",
        "ToolNames": tuple(name for tool in tools for name in get_list(tool, "mcpServer", "toolNames")),
        "SkillNames": tuple(name for _, name, _ in v0.list_skills(agent)),
    }
    try:
        result = parse_template(text).render(context, sources)
    except TemplateError as error:
        is_syntax = isinstance(error, TemplateSyntaxError)
        reason = Reason.PROMPT_TEMPLATE_INVALID if is_syntax else Reason.PROMPT_RENDER_FAILED
        message = f"line {error.line} of the prompt template: {error.message}"
        hint = "correct the template; until then, kagent rejects the agent and the lock has the raw template"
        diagnostics.append(warn(agent, reason, (*v0.DECLARATIVE, "systemMessage"), message, hint))
        return text, uses
    included = [include.rpartition("/") for include in result.included]
    keys = {
        field: tuple(key for name, _, key in included if name == alias) for field, alias in aliases.items()
    }
    return result.text, [replace(use, keys=keys.get(use.field, use.keys)) for use in uses]


def check_prompt_sources(uses: list[Use]) -> Iterator[Diagnostic]:
    """Check the keys of ConfigMaps that a prompt reads. `uses` are those that `compose_prompt` returns."""
    for use in uses:
        if use.nearest and ("systemMessageFrom" in use.field or "dataSources" in use.field):
            for key in use.data(use.nearest):
                yield from check_prompt_key(use.nearest, key)
            yield from _check_binary_keys(use)


def _check_binary_keys(use: Use) -> Iterator[Diagnostic]:
    """Report the keys that a prompt reads, and that any definition of its ConfigMap has as binary data."""
    binary: set[str] = set()
    for config_map in use.definitions:
        binary.update(as_mapping(config_map.value.get("binaryData")))
    # The keys are unknown if the template is invalid, which has its own diagnostic.
    for key in sorted(binary.intersection(use.keys or ())):
        yield report_binary_key(use.referrer, use.field, use.name, key)


def _read_raw_prompt(agent: Document, uses: list[Use]) -> str:
    """Return the prompt before its template is expanded."""
    # If the field is also misplaced directly under `spec`, the one in `declarative` counts.
    for use in sorted(uses, key=lambda use: len(use.field), reverse=True):
        if "systemMessageFrom" in use.field:
            data = use.data(use.nearest) if use.nearest else {}
            return str(next(iter(data.values()), f"({use.label}, key {', '.join(use.keys or ())})"))
    return get_field(agent.value, *v0.DECLARATIVE, "systemMessage") or ""


def _read_data_source(use: Use, alias: str, prompt: str) -> dict[str, str]:
    """Return the texts that a prompt can include from one data source, by `alias/key`."""
    if use.nearest:
        return {f"{alias}/{key}": str(value) for key, value in use.data(use.nearest).items()}
    # We do not know which keys exist, so we take those that the prompt names, as in `"builtin/safety"`.
    keys = re.findall(rf'["`]{re.escape(alias)}/([^"`]*)', prompt)
    return {f"{alias}/{key}": f"({use.label}, key {key})" for key in keys}
