"""Tests for the messages and positions of template errors."""

from __future__ import annotations

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.common.gotemplate.errors import (
    TemplateExecutionError,
    TemplateSyntaxError,
    line_and_column,
    quote_snippet,
)
from kagent_render.common.gotemplate.exec import parse_template
from tests.render.compiler.gotemplate.rendering import CONTEXT, SOURCES, make_context, try_render

SYNTAX = (
    ("a\nb{{if 1}}", 2, 4),
    ("\n\n{{upper .Description}}", 3, 3),
    ("{{.Description | default `x`}}", 1, 18),
    ("{{$x}}", 1, 3),
    ("é{{end}}", 1, 4),
    ("{{if 1}}a{{else}}b{{else}}c{{end}}", 1, 21),
    ("{{if}}x{{end}}", 1, 5),
    ("{{with 1}}{{else if 2}}{{end}}", 1, 18),
    ("a{{/* b", 1, 4),
    ("a{{\n1", 2, 2),
    ("{{(1}}", 1, 5),
    ("{{1)}}", 1, 5),
    ('{{"a\n"}}', 1, 4),
    ("{{`a", 1, 4),
    ("{{1a}}", 1, 4),
    ("{{18446744073709551616}}", 1, 3),
    (r'{{"\q"}}', 1, 3),
    (r'{{"\u12"}}', 1, 3),
    ("{{''}}", 1, 3),
    ("{{break}}", 1, 3),
    ("{{1 | 2}}", 1, 8),
    ("{{$a, $b := 1}}", 1, 5),
    ('{{define "a"}}1{{end}}{{define "a"}}2{{end}}', 1, 25),
    ("{{template .}}", 1, 12),
    ("{{\x01}}", 1, 4),
    ("a{{$x=1}}", 1, 6),
)
EXECUTION = (
    ("a\n{{.Name}}", 2, 3),
    ("{{.Description.Length}}", 1, 3),
    ("{{.Description 1}}", 1, 3),
    ('\n {{include "p/b"}}', 2, 4),
    ('{{include "zzz"}}', 1, 3),
    ("{{include 1}}", 1, 3),
    ("{{len 1 2}}", 1, 3),
    ("{{eq}}", 1, 3),
    ("{{and}}", 1, 3),
    ("{{len 3}}", 1, 3),
    ("{{len nil}}", 1, 3),
    ("{{len .}}", 1, 3),
    ("{{index .ToolNames 7}}", 1, 3),
    ('{{slice "abc" 2 1}}', 1, 3),
    ("{{slice 1}}", 1, 3),
    ("{{index 1 1}}", 1, 3),
    ('{{eq 1 "a"}}', 1, 3),
    ("{{lt true false}}", 1, 3),
    ("{{call .Description}}", 1, 3),
    ('{{range "a"}}{{end}}', 1, 9),
    ('{{template "x"}}', 1, 3),
    ("{{nil}}", 1, 3),
    ("{{1 2}}", 1, 3),
    ("{{$x = 1}}", 1, 8),
    ("{{9223372036854775808}}", 1, 3),
    ('ok{{printf "%T" .}}', 1, 5),
    ('ok{{slice "é" 1}}', 1, 5),
)


@pytest.mark.parametrize(("text", "line", "column"), SYNTAX)
def test_syntax_error(text: str, line: int, column: int, snapshot: SnapshotAssertion) -> None:
    with pytest.raises(TemplateSyntaxError) as caught:
        parse_template(text)
    assert (caught.value.line, caught.value.column) == (line, column)
    assert caught.value.message == str(caught.value) == snapshot


@pytest.mark.parametrize(("text", "line", "column"), EXECUTION)
def test_execution_error(text: str, line: int, column: int, snapshot: SnapshotAssertion) -> None:
    with pytest.raises(TemplateExecutionError) as caught:
        parse_template(text).render(CONTEXT, SOURCES)
    assert (caught.value.line, caught.value.column) == (line, column)
    assert caught.value.message == snapshot


def test_include_without_sources() -> None:
    with pytest.raises(TemplateExecutionError, match="there are no data sources"):
        parse_template('{{include "a/b"}}').render(CONTEXT, {})


def test_rejects_truncated_utf8_output() -> None:
    assert try_render('{{slice "é" 0 1}}').message == "the output is not valid UTF-8"


def test_joins_utf8_bytes_across_actions() -> None:
    assert try_render('{{slice "é" 0 1}}{{slice "é" 1}}').output == "é"


@pytest.mark.parametrize("text", ["a\n\ud800", "{{`\udcff`}}"])
def test_rejects_surrogate_in_template(text: str) -> None:
    with pytest.raises(TemplateSyntaxError, match="surrogate") as caught:
        parse_template(text)
    assert caught.value.line == text.count("\n") + 1


def test_rejects_surrogate_in_value() -> None:
    with pytest.raises(TemplateExecutionError, match="surrogate"):
        parse_template("x").render(make_context("a", "b", "\ud800", ()), {})
    with pytest.raises(TemplateExecutionError, match="surrogate"):
        parse_template('{{include "a/b"}}').render(CONTEXT, {"a/b": "\ud800"})


def test_quote_snippet() -> None:
    assert quote_snippet("a\nb`c\x1b[0m") == "`a\ufffdb\ufffdc\ufffd[0m`"
    assert quote_snippet(b"\xffa") == "`\ufffda`"
    assert quote_snippet("x" * 200) == "`" + "x" * 77 + "...`"


@pytest.mark.parametrize(
    ("offset", "expected"), [(0, (1, 1)), (1, (1, 2)), (2, (2, 1)), (3, (3, 1)), (4, (3, 2))]
)
def test_line_and_column(offset: int, expected: tuple[int, int]) -> None:
    assert line_and_column("a\n\nb", offset) == expected
