"""Escaping and size limits of Markdown reports."""

from __future__ import annotations

import re
import subprocess

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st
from markdown_it import MarkdownIt

from kagent_render.common.diagnostics.ci import LocatedDiagnostic
from kagent_render.common.diagnostics.markdown import (
    MAX_COMMENT_BYTES,
    code_span,
    escape_prose,
    format_markdown_report,
)
from kagent_render.common.diagnostics.model import Severity
from tests.render.common.diagnostics.hostile import HOSTILE, finding, hostile, many
from tests.support import go_program

_ALLOWED_HTML = {"<br>"}
_BLOCKS = {"heading", "paragraph", "bullet_list", "list_item", "table", "thead", "tbody", "tr", "th", "td"}


def parse_table(text: str) -> list[list[str]]:
    """Parse the table rows of a report, and assert that it has no unexpected markup."""
    rows: list[list[str]] = []
    for token in MarkdownIt("commonmark").enable("table").parse(text):
        if token.type == "tr_open":
            rows.append([])
        if token.type == "inline":
            for child in token.children or ():
                assert child.type in ("text", "code_inline", "html_inline"), (child.type, token.content)
                assert child.type != "html_inline" or child.content in _ALLOWED_HTML
            if rows:
                rows[-1].append(token.content)
        else:
            assert token.type.removesuffix("_open").removesuffix("_close") in _BLOCKS, token.type
    return rows


def test_formats_summary_and_table() -> None:
    text = format_markdown_report([finding(hint="write `y`")], ["✗ 1 of 2 agents not current (1 error)"])
    assert text == (
        "### kagent-render\n\n"
        "- ✗ 1 of 2 agents not current (1 error)\n\n"
        "| file | reason | message |\n|---|---|---|\n"
        "| `team/lead.yaml:7` | error `UnknownField` | the field `x` is unknown<br>hint: write `y` |\n"
    )


def test_rows_are_sorted_by_position() -> None:
    found = [finding(path="b", line=2), finding(path="b", line=1), finding(path="a", severity=Severity.INFO)]
    assert [row[0] for row in parse_table(format_markdown_report(found, []))[1:]] == [
        "`a:7`",
        "`b:1`",
        "`b:2`",
    ]


def test_without_findings_there_is_no_table() -> None:
    assert format_markdown_report([], ["✓ 3 agents current"]) == "### kagent-render\n\n- ✓ 3 agents current\n"


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("the lock of `a/b/c` is stale", "the lock of `a/b/c` is stale"),
        ("a word, (another one); and a third: done.", "a word, (another one); and a third: done."),
        ("pin v1alpha2", "pin `v1alpha2`"),
        ("`a``b`", "`a` `b`"),
        ("`a|b`", "`a│b`"),
        ("no `closing", "no closing"),
        ("in lead.yaml", "in `lead.yaml`"),
        ("32 of 64", "32 of 64"),
        ("", ""),
        ("``", ""),
    ],
)
def test_formats_literals_and_unsafe_words_as_code(text: str, shown: str) -> None:
    assert escape_prose(text) == shown


@pytest.mark.parametrize("text", HOSTILE)
def test_prevents_mentions_and_links(text: str) -> None:
    outside = re.sub(r"(`+) ?.*?[^`] ?\1(?!`)", "", escape_prose(text))
    assert not re.search(r"[@#!<>\[\]&|*_~\\$%`]|://|www\.|\w\d|\d\w*[a-z]", outside), outside


def test_malicious_text_cannot_break_the_table() -> None:
    rows = parse_table(format_markdown_report(hostile(), list(HOSTILE)))
    assert len(rows) == 1 + len(HOSTILE)
    assert {len(row) for row in rows} == {3}


@settings(max_examples=40)
@given(st.text(st.characters(codec="utf-8"), max_size=60))
@example("0.")
@example(" 12) a")
@example("- -")
def test_random_text_cannot_break_the_table(text: str) -> None:
    rows = parse_table(format_markdown_report([finding(text, path=text or "a", hint=text)], [text or "a"]))
    assert [len(row) for row in rows] == [3, 3]


@given(st.text(st.sampled_from("`a |\\"), max_size=20))
def test_any_text_becomes_a_single_code_span(text: str) -> None:
    span = code_span(text)
    [token] = MarkdownIt("commonmark").parseInline(f"x {span} y")
    assert token.children is not None
    kinds = [child.type for child in token.children]
    assert kinds == (["text", "code_inline", "text"] if span else ["text"])


@pytest.mark.parametrize("size", [2_048, 10_000, MAX_COMMENT_BYTES])
def test_respects_size_limit_and_counts_omitted_findings(size: int) -> None:
    found = [*many(300, Severity.WARNING), *many(700), finding("ü" * 9_000, path="é" * 9_000)]
    text = format_markdown_report(found, ["ü" * 5_000] * 300, size)
    assert len(text.encode()) <= size
    assert len(text.encode()) > size - 3_000
    shown = len(parse_table(text)) - 1
    footer = re.search(r"^(?:(\d+) errors, )?300 warnings omitted", text, re.MULTILINE)
    assert footer
    assert shown + int(footer[1] or 0) == 701
    assert "project summaries omitted" in text


def test_omits_least_severe_findings_first() -> None:
    text = format_markdown_report([*many(500, Severity.WARNING), *many(20)], [], 10_000)
    assert text.count("| error ") == 20
    assert "| warning " in text


@pytest.mark.oracle
def test_github_flavored_markdown_produces_only_expected_tags() -> None:
    """Unlike the CommonMark parser, this renderer supports autolinks and strikethrough."""
    found: list[LocatedDiagnostic] = hostile()
    result = subprocess.run(
        [go_program("reports")],
        input=format_markdown_report(found, list(HOSTILE)),
        capture_output=True,
        text=True,
        check=True,
    )
    tags = set(re.findall(r"<(\w+)", result.stdout))
    assert tags == {"h3", "ul", "li", "table", "thead", "tbody", "tr", "th", "td", "code", "br"}
    assert result.stdout.count("<td>") == 3 * len(HOSTILE)
