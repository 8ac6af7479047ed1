"""Tests that hostile templates cannot reach Python objects or exhaust resources."""

from __future__ import annotations

import dataclasses
import tracemalloc

import pytest

from kagent_render.common.gotemplate.errors import DEFAULT_LIMITS, TemplateLimits
from tests.render.compiler.gotemplate.rendering import render, try_render

SMALL = TemplateLimits(depth=50, steps=20_000, output=10_000)

ATTRIBUTES = (
    "{{.__class__}}",
    "{{.AgentTemplateName.upper}}",
    "{{.AgentTemplateName.__class__.__mro__}}",
    "{{.ToolNames.append}}",
    "{{.ToolNames.items}}",
    "{{(index .ToolNames 0).decode}}",
    "{{(len .ToolNames).real}}",
    '{{(index "a" 0).value}}',
    "{{(1.5).hex}}",
    "{{(1i).imag}}",
    "{{$.fields}}",
    "{{.fields}}",
    "{{.agent_template_name}}",
    "{{.keys}}",
    "{{(include `p/a`).join}}",
)
PYTHON_FORMATS = (
    (
        '{{printf "{0.__class__}" .Description}}',
        '{0.__class__}%!(EXTRA string=Coordinates <b> & "x" — naïve)',
    ),
    ('{{printf "%(name)s" 1}}', "%!((int=1)name)s"),
    ('{{print "{}" "$x" "${x}"}}', "{}$x${x}"),
)
OUTPUT = "the template produces more than 10000 bytes"
STEPS = "the template takes more than 20000 steps to render"
DEPTH = "template calls are nested more than 50 deep"
BOMBS = (
    ("{{range 1000000000000}}{{end}}", STEPS),
    ("{{range 1000000000000}}{{``}}{{end}}", STEPS),
    ("{{range 9223372036854775807}}x{{end}}", STEPS),
    ("{{range 1000000000000}}{{$.Description}}{{end}}", OUTPUT),
    ('{{define "x"}}{{template "x"}}{{end}}{{template "x"}}', DEPTH),
    ('{{define "x"}}{{template "y"}}{{end}}{{define "y"}}{{template "x"}}{{end}}{{template "x"}}', DEPTH),
    ('{{template "systemPrompt" .}}', DEPTH),
    ('{{block "x" .}}{{template "x" .}}{{template "x" .}}{{end}}', DEPTH),
    ('{{$s := "aaaaaaaa"}}{{range 100}}{{$s = print $s $s}}{{end}}', OUTPUT),
    ('{{$s := "aaaaaaaa"}}{{range 100}}{{$s = printf "%s%[1]s" $s}}{{end}}', OUTPUT),
    ('{{$s := "<<<<<<<<"}}{{range 100}}{{$s = html $s}}{{$s = js $s}}{{$s = urlquery $s}}{{end}}', STEPS),
    ('{{$x := printf "%9999999d" 1}}', STEPS),
    ('{{$x := printf "%.9999999f" 1.5}}', STEPS),
    ('{{$x := printf "%20000d" 1}}', OUTPUT),
    ('{{range 10000}}{{$x := printf "%5000d" 1}}{{end}}', STEPS),
    ('{{range 10000}}{{$x := printf "%.5000g" 1.5}}{{end}}', STEPS),
    ('{{$s := printf "%9000d" 1}}{{range 1000}}{{$x := eq $s $s}}{{end}}', STEPS),
    ('{{$s := printf "%9000d" 1}}{{range 1000}}{{$x := printf "%.1s" $s}}{{end}}', STEPS),
    ('{{range 10000}}{{$x := printf "%.0s%.0s" $.ToolNames $.ToolNames}}{{end}}', STEPS),
)


def doubled(levels: int, leaf: str) -> str:
    """Build a chain of templates in which each calls the next one twice."""
    pairs = (
        f'{{{{define "x{n}"}}}}{{{{template "x{n - 1}"}}}}{{{{template "x{n - 1}"}}}}{{{{end}}}}'
        for n in range(1, levels)
    )
    return f'{{{{define "x0"}}}}{leaf}{{{{end}}}}{"".join(pairs)}{{{{template "x{levels - 1}"}}}}'


@pytest.mark.parametrize("text", ATTRIBUTES)
def test_cannot_access_python_attributes(text: str) -> None:
    result = try_render(text)
    assert result.stage == "execute"
    assert "no field" in result.message


@pytest.mark.parametrize(("text", "output"), PYTHON_FORMATS, ids=[text for text, _ in PYTHON_FORMATS])
def test_ignores_python_format_syntax(text: str, output: str) -> None:
    assert render(text) == output


@pytest.mark.parametrize(("text", "message"), BOMBS, ids=[text for text, _ in BOMBS])
def test_expensive_template_hits_limit(text: str, message: str) -> None:
    result = try_render(text, limits=SMALL)
    assert (result.stage, result.message) == ("execute", message)


@pytest.mark.parametrize(("leaf", "message"), [("laughing", OUTPUT), ("", STEPS)])
def test_exponential_calls_hit_limit(leaf: str, message: str) -> None:
    assert try_render(doubled(40, leaf), limits=SMALL).message == message


def test_default_limits() -> None:
    assert dataclasses.asdict(DEFAULT_LIMITS) == {"depth": 1_000, "steps": 10_000_000, "output": 1 << 20}


def test_limits_are_inclusive() -> None:
    assert len(render("{{range 10}}" + "x" * 1000 + "{{end}}", limits=SMALL)) == SMALL.output
    counting = '{{define "x"}}{{if lt (len .) 49}}{{template "x" (print . "a")}}{{else}}{{.}}{{end}}{{end}}'
    assert render(counting + '{{template "x" ""}}', limits=SMALL) == "a" * 49
    assert try_render(counting.replace("49", "50") + '{{template "x" ""}}', limits=SMALL).message == DEPTH


def test_intermediate_values_use_bounded_memory() -> None:
    tracemalloc.start()
    try_render(
        '{{range 100000}}{{$x := printf "%1000000d" 1}}{{end}}', limits=TemplateLimits(steps=1_000_000)
    )
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert peak < 20 << 20


@pytest.mark.parametrize(
    ("text", "stage", "message"),
    [
        ("{{" + "(" * 10_000 + "1" + ")" * 10_000 + "}}", "ok", ""),
        ("{{" + "(" * 10_001 + "1" + ")" * 10_001 + "}}", "parse", "parentheses nest more than 10000 deep"),
        ("{{" + "(print " * 9_999 + "1" + ")" * 9_999 + "}}", "ok", ""),
        ("{{" + "(" * 100_000, "parse", "parentheses nest more than 10000 deep"),
        ("{{if 1}}" * 10_000 + "1" + "{{end}}" * 10_000, "ok", ""),
        ("{{if 1}}" * 10_001, "parse", "actions nested more than 10000 deep are not supported"),
        ("{{range 1}}" * 10_001, "parse", "actions nested more than 10000 deep are not supported"),
        ('{{block "x" 1}}' * 10_001, "parse", "actions nested more than 10000 deep are not supported"),
        ("{{if 0}}" + "{{else if 0}}" * 9_990 + "{{else}}1{{end}}", "ok", ""),
        (
            "{{if 0}}" + "{{else if 0}}" * 10_001,
            "parse",
            "actions nested more than 10000 deep are not supported",
        ),
        (
            '{{define "x"}}'
            + "{{if 1}}" * 9_000
            + '{{template "x"}}'
            + "{{end}}" * 9_001
            + '{{template "x"}}',
            "execute",
            "the template is nested too deeply",
        ),
    ],
    ids=lambda value: value if len(value) < 60 else value[:24],
)
def test_deep_nesting_does_not_overflow_stack(text: str, stage: str, message: str) -> None:
    result = try_render(text)
    assert (result.stage, result.output, result.message) == (stage, "1" if stage == "ok" else "", message)


@pytest.mark.parametrize(
    "text",
    [
        "{{" * 100_000,
        "{{/*" * 100_000,
        '{{"' * 100_000,
        "{{`" * 100_001,
        "{{'" * 100_000,
        "{{" + "1" * 100_000 + "e1}}",
        "{{" + "1_" * 100_000 + "}}",
        "{{0x" + "f" * 100_000 + "}}",
        "{{" + "a" * 100_000 + "}}",
        "{{$" + "é" * 100_000 + "}}",
        '{{"' + r"\x" * 100_000 + '"}}',
        "{{" + "-" * 100_000 + "}}",
        "{{" + "." * 100_000 + "}}",
        "{{- " + " " * 100_000 + "-",
        " " * 100_000 + "{{- " * 1_000,
    ],
    ids=lambda text: text[:5],
)
def test_long_malformed_template_is_syntax_error(text: str) -> None:
    assert try_render(text).stage == "parse"


@pytest.mark.parametrize(
    ("text", "output"),
    [("%[" * 50_000, "%[" * 25_000), ("%[" * 50_000 + "]", "%!(NOVERB)")],
    ids=["never closed", "closed at the end"],
)
def test_long_malformed_format(text: str, output: str) -> None:
    assert render(f'{{{{printf "{text}"}}}}') == output


def test_many_variables() -> None:
    declared = "".join(f"{{{{$v{n} := {n}}}}}" for n in range(10_000))
    assert render(declared + "{{$v0}}{{$v9999}}") == "09999"
