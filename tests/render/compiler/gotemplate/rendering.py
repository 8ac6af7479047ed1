"""Helpers that render templates with a fixed context and data sources."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any

from kagent_render.common.gotemplate.errors import (
    DEFAULT_LIMITS,
    TemplateExecutionError,
    TemplateLimits,
    TemplateSyntaxError,
)
from kagent_render.common.gotemplate.exec import TemplateContext, parse_template
from tests.support import TESTS


def make_context(name: str, namespace: str, description: str, tools: tuple[str, ...]) -> TemplateContext:
    names = {"AgentTemplateName": name, "AgentTemplateNamespace": namespace}
    return {**names, "Description": description, "ToolNames": tools}


CONTEXT = make_context("incident", "team", 'Coordinates <b> & "x" — naïve', ("k8s_get", "prom", "slack"))
EMPTY = make_context("a", "b", "", ())
SOURCES = {"p/a": "text {{.X}}\n", "q/b": "é"}


@dataclass(frozen=True)
class RenderResult:
    """The output of a render, or the stage and position at which it failed."""

    stage: str
    output: str = ""
    message: str = ""
    line: int = 0
    column: int = 0


def try_render(
    text: str, context: TemplateContext = CONTEXT, limits: TemplateLimits = DEFAULT_LIMITS
) -> RenderResult:
    try:
        return RenderResult("ok", parse_template(text).render(context, SOURCES, limits).text)
    except TemplateSyntaxError as error:
        return RenderResult("parse", "", error.message, error.line, error.column)
    except TemplateExecutionError as error:
        return RenderResult("execute", "", error.message, error.line, error.column)


def render(text: str, context: TemplateContext = CONTEXT, limits: TemplateLimits = DEFAULT_LIMITS) -> str:
    result = try_render(text, context, limits)
    assert result.stage == "ok", result
    return result.output


def vectors() -> list[dict[str, Any]]:
    """Load the test cases recorded from Go 1.27.3."""
    found: list[dict[str, Any]] = json.loads((TESTS / "vectors" / "gotemplate.json").read_text("utf-8"))
    return found


def parse_context(case: dict[str, Any]) -> TemplateContext:
    return make_context(
        case["AgentTemplateName"],
        case["AgentTemplateNamespace"],
        case["Description"],
        tuple(case["ToolNames"]),
    )


def dump_context(context: TemplateContext) -> dict[str, Any]:
    return {**context, "ToolNames": list(context["ToolNames"])}
