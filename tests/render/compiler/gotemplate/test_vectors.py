"""Tests against output recorded from Go 1.27.3."""

from __future__ import annotations

from typing import Any

import pytest

from kagent_render.common.gotemplate.errors import TemplateExecutionError, TemplateSyntaxError
from kagent_render.common.gotemplate.exec import parse_template
from tests.render.compiler.gotemplate.rendering import parse_context, vectors

RENDERED = [vector for vector in vectors() if "want" in vector]
UNPARSED = [vector for vector in vectors() if vector.get("error_stage") == "parse"]
UNRENDERED = [vector for vector in vectors() if vector.get("error_stage") == "execute"]


def name(vector: dict[str, Any]) -> str:
    return str(vector["name"])


def test_every_vector_is_tested() -> None:
    assert len(RENDERED) + len(UNPARSED) + len(UNRENDERED) == len(vectors()) == 101


@pytest.mark.parametrize("vector", RENDERED, ids=name)
def test_output_matches_go(vector: dict[str, Any]) -> None:
    template = parse_template(vector["template"])
    assert template.render(parse_context(vector["context"]), vector["sources"]).text == vector["want"]


@pytest.mark.parametrize("vector", UNPARSED, ids=name)
def test_syntax_errors_match_go(vector: dict[str, Any]) -> None:
    with pytest.raises(TemplateSyntaxError):
        parse_template(vector["template"])


@pytest.mark.parametrize("vector", UNRENDERED, ids=name)
def test_execution_errors_match_go(vector: dict[str, Any]) -> None:
    template = parse_template(vector["template"])
    with pytest.raises(TemplateExecutionError):
        template.render(parse_context(vector["context"]), vector["sources"])
