"""Differential tests against Go's text/template."""

from __future__ import annotations

import base64
import json
import random
import subprocess
from typing import TYPE_CHECKING, Any

import pytest

from kagent_render.common.gotemplate import runes
from tests.render.compiler.gotemplate import expressions
from tests.render.compiler.gotemplate.grammar import Grammar
from tests.render.compiler.gotemplate.rendering import (
    CONTEXT,
    EMPTY,
    SOURCES,
    RenderResult,
    dump_context,
    try_render,
    vectors,
)
from tests.support import go_program

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator


pytestmark = pytest.mark.oracle

BATCH = 2_000
INVALID_UTF8 = RenderResult("execute", message="the output is not valid UTF-8")


def render_with_go(cases: list[dict[str, Any]]) -> Iterator[RenderResult]:
    """Render each case with Go, treating invalid UTF-8 output as an execution error."""
    lines = "".join(json.dumps(case) + "\n" for case in cases)
    done = subprocess.run([go_program("gotemplate")], input=lines, capture_output=True, text=True, check=True)
    for line in done.stdout.splitlines():
        answer = json.loads(line)
        if "stage" in answer:
            yield RenderResult(answer["stage"], message=answer["error"])
            continue
        try:
            yield RenderResult("ok", base64.b64decode(answer["output"] or "").decode())
        except UnicodeDecodeError:
            yield INVALID_UTF8


def disagreements(templates: list[str]) -> list[tuple[str, RenderResult, RenderResult]]:
    """Return the templates whose result differs from Go's, except for explicitly unsupported features."""
    contexts = [CONTEXT if index % 2 else EMPTY for index in range(len(templates))]
    cases = [
        {"template": text, "context": dump_context(context), "sources": SOURCES}
        for text, context in zip(templates, contexts, strict=True)
    ]
    found = []
    for text, context, expected in zip(templates, contexts, render_with_go(cases), strict=True):
        actual = try_render(text, context)
        unsupported = actual.stage == "execute" and actual.message.endswith("not supported")
        if not unsupported and (actual.stage, actual.output) != (expected.stage, expected.output):
            found.append((text, actual, expected))
    return found


@pytest.mark.parametrize("seed", range(2))
def test_random_templates_match_go(seed: int) -> None:
    grammar = Grammar(random.Random(seed))
    assert disagreements([grammar.template() for _ in range(BATCH)]) == []


@pytest.mark.parametrize("make", expressions.GENERATORS, ids=lambda make: make.__name__)
def test_random_expressions_match_go(make: Callable[[random.Random], str]) -> None:
    source = random.Random(make.__name__)
    assert disagreements([make(source) for _ in range(BATCH)]) == []


def test_mutated_vectors_match_go() -> None:
    source = random.Random(7)
    grammar = Grammar(source)
    # Skip infinite recursion, which uses too much memory in Go.
    texts = [vector["template"] for vector in vectors() if vector["name"] != "recursion"]
    assert disagreements([grammar.mutate(source.choice(texts)) for _ in range(BATCH)]) == []


def test_recorded_vectors_match_go() -> None:
    cases = [{key: case[key] for key in ("template", "context", "sources")} for case in vectors()]
    for case, expected in zip(vectors(), render_with_go(cases), strict=True):
        assert expected.stage == case.get("error_stage", "ok"), case["name"]
        assert expected.output == case.get("want", ""), case["name"]


@pytest.mark.parametrize("name", ["letters", "digits", "printable"])
def test_unicode_tables_match_go(name: str) -> None:
    done = subprocess.run([go_program("gotemplate"), "runes"], capture_output=True, text=True, check=True)
    answer = json.loads(done.stdout)
    expected = {rune for first, last in answer[name] for rune in range(first, last + 1) if rune >= 0x80}
    actual = set(code_point_set(getattr(runes, name.upper())))
    # The tables are for Unicode 17. An older Go knows only a subset.
    assert expected <= actual
    if answer["unicode"] == "17.0.0":
        assert expected == actual


def code_point_set(text: str) -> Iterator[int]:
    for word in text.split():
        first, _, last = word.partition("-")
        yield from range(int(first, 16), int(last or first, 16) + 1)
