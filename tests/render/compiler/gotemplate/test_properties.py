"""Property tests for the template engine."""

from __future__ import annotations

from hypothesis import given, settings
from hypothesis import strategies as st

from kagent_render.common.gotemplate import runes, strconv
from kagent_render.common.gotemplate.errors import TemplateLimits
from kagent_render.common.gotemplate.exec import parse_template
from tests.render.compiler.gotemplate.rendering import make_context, render, try_render

SMALL = TemplateLimits(depth=20, steps=5_000, output=20_000)
TOKENS = st.sampled_from(
    [
        "{{",
        "}}",
        "{{- ",
        " -}}",
        ".",
        "$x",
        ":=",
        "|",
        "(",
        ")",
        "range 3",
        "if 1",
        "else",
        "end",
        "print",
        " ",
    ]
)
TEXT = st.text(st.characters(exclude_categories=["Cs"]))


@given(TEXT)
def test_plain_text_is_unchanged(text: str) -> None:
    plain = text.replace("{{", "{")
    assert render(plain) == plain


@settings(max_examples=100)
@given(st.lists(TOKENS | st.text(max_size=3), max_size=20))
def test_any_input_renders_or_fails_with_position(pieces: list[str]) -> None:
    text = "".join(pieces)
    result = try_render(text, limits=SMALL)
    assert result == try_render(text, limits=SMALL)
    if result.stage != "ok":
        assert 1 <= result.line <= text.count("\n") + 1
        assert result.column >= 1
        assert result.message
        assert not result.message.endswith(".")
        assert "\n" not in result.message


@given(TEXT, TEXT, TEXT, st.lists(TEXT))
def test_values_are_not_escaped(name: str, namespace: str, description: str, tools: list[str]) -> None:
    names = "{{.AgentTemplateName}}|{{.AgentTemplateNamespace}}|{{.Description}}|"
    template = parse_template(names + "{{range .ToolNames}}{{.}};{{end}}")
    listed = "".join(f"{tool};" for tool in tools)
    context = make_context(name, namespace, description, tuple(tools))
    assert template.render(context, {}).text == f"{name}|{namespace}|{description}|{listed}"


@given(TEXT)
def test_included_text_is_not_evaluated(text: str) -> None:
    key = "a/b"
    assert parse_template('{{include "a/b"}}').render(make_context("", "", "", ()), {key: text}).text == text


@given(st.binary())
def test_string_quoting_round_trip(text: bytes) -> None:
    assert strconv.unquote(strconv.quote(text).decode()) == text
    quoted = strconv.quote(text, ascii_only=True)
    assert quoted.isascii()
    assert strconv.unquote(quoted.decode()) == text


@given(st.integers(0, 0x10FFFF))
def test_rune_quoting_round_trip(rune: int) -> None:
    expected = rune if runes.is_valid(rune) else runes.REPLACEMENT
    assert strconv.unquote_character(strconv.quote_rune(rune).decode()) == expected


@given(st.binary(), st.integers(0, 20))
def test_truncate_keeps_leading_runes(text: bytes, wanted: int) -> None:
    kept = runes.truncate(text, wanted)
    assert text.startswith(kept)
    assert runes.count(kept) == min(wanted, runes.count(text))


@given(st.binary(max_size=40))
def test_len_and_index_use_bytes(text: bytes) -> None:
    literal = "".join(f"\\x{byte:02x}" for byte in text)
    shown = render(
        f'{{{{$s := "{literal}"}}}}{{{{len $s}}}}{{{{range len $s}}}} {{{{index $s .}}}}{{{{end}}}}'
    )
    assert shown == " ".join(map(str, (len(text), *text)))


@given(st.floats(allow_nan=False, allow_infinity=False))
def test_float_round_trip(value: float) -> None:
    assert float(render(f"{{{{{value!r}}}}}")) == value
    assert float.fromhex(render(f'{{{{printf "%x" {value!r}}}}}')) == value
