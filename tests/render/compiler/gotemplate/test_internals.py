"""Unit tests for the template engine's internal components."""

from __future__ import annotations

import pytest

from kagent_render.common.gotemplate import parse
from kagent_render.common.gotemplate.errors import Budget, EvaluationError, TemplateLimits
from kagent_render.common.gotemplate.exec import parse_template
from kagent_render.common.gotemplate.lex import TokenKind, TokenStream, tokenize
from kagent_render.common.gotemplate.parse import Step, run_steps
from kagent_render.common.gotemplate.values import Byte, Scope, Strings, Struct, is_true, type_name
from tests.render.compiler.gotemplate.rendering import CONTEXT, SOURCES


def depth(levels: int) -> Step[int]:
    inner: int = 0
    if levels:
        inner = yield depth(levels - 1)
    return inner + 1


def test_steps_exceed_python_recursion_limit() -> None:
    assert run_steps(depth(50_000), RuntimeError) == 50_001


def test_steps_have_depth_limit() -> None:
    with pytest.raises(EvaluationError, match="deep"):
        run_steps(depth(parse.MAX_STACK_DEPTH), lambda: EvaluationError("too deep"))


def test_scope_shadowing_and_release() -> None:
    scope: Scope[int] = Scope(0)
    mark = scope.mark()
    scope.declare("$x", 1)
    scope.declare("$x", 2)
    found = scope.find("$x")
    assert found is not None
    assert found.value == 2
    assert [cell.value for cell in scope.last(2)] == [1, 2]
    scope.release(mark)
    assert scope.find("$x") is None
    assert scope.find("$") is not None
    assert scope.last(0) == []


def test_budget_limits() -> None:
    budget = Budget(TemplateLimits(steps=10, output=5))
    budget.spend(10)
    budget.check_size(5)
    with pytest.raises(EvaluationError, match="10 steps"):
        budget.spend_bytes(8)
    with pytest.raises(EvaluationError, match="5 bytes"):
        budget.check_size(6)


def test_token_offsets() -> None:
    assert [(token.kind, token.text, token.offset) for token in tokenize("é {{- $x :=(.A|b) -}} c")] == [
        (TokenKind.TEXT, "é", 0),
        (TokenKind.OPEN, "{{", 2),
        (TokenKind.VARIABLE, "$x", 6),
        (TokenKind.SPACE, " ", 8),
        (TokenKind.DECLARE, ":=", 9),
        (TokenKind.LEFT_PAREN, "(", 11),
        (TokenKind.FIELD, ".A", 12),
        (TokenKind.PIPE, "|", 14),
        (TokenKind.IDENTIFIER, "b", 15),
        (TokenKind.RIGHT_PAREN, ")", 16),
        (TokenKind.CLOSE, "}}", 17),
        (TokenKind.TEXT, "c", 22),
        (TokenKind.END_OF_TEXT, "", 23),
    ]


def test_stream_push_back_and_end() -> None:
    stream = TokenStream("{{ a")
    opening, space, word = stream.next(), stream.next(), stream.peek()
    stream.push_back(space, opening)
    assert [stream.next(), stream.next_word()] == [opening, word]
    ended = TokenStream("")
    assert [ended.next().kind for _ in range(3)] == [TokenKind.END_OF_TEXT] * 3


@pytest.mark.parametrize(
    ("value", "truth"),
    [
        (None, False),
        (False, False),
        (0, False),
        (0.0, False),
        (0j, False),
        (b"", False),
        (Byte(0), False),
        (Strings.of(()), False),
        (True, True),
        (-1, True),
        (0.5, True),
        (1j, True),
        (b"\0", True),
        (Byte(1), True),
        (Strings.of((b"",)), True),
        (Struct({}), True),
    ],
    ids=str,
)
def test_truthiness(value: None, truth: bool) -> None:
    assert is_true(value) is truth


def test_struct_type_name_is_unsupported() -> None:
    assert type_name(Byte(1)) == b"uint8"
    with pytest.raises(EvaluationError, match="not supported"):
        type_name(Struct({}))


def test_records_only_included_keys() -> None:
    template = parse_template('{{$x := include "q/b"}}{{if false}}{{include "p/a"}}{{end}}{{include "q/b"}}')
    rendering = template.render(CONTEXT, SOURCES)
    assert (rendering.text, rendering.included) == ("é", ("q/b",))


def test_template_is_reusable() -> None:
    template = parse_template("{{$n := 0}}{{range .ToolNames}}{{$n = len .}}{{end}}{{$n}}")
    assert [template.render(CONTEXT, SOURCES).text for _ in range(2)] == ["5", "5"]
