from __future__ import annotations

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.diagnostics.ci import (
    MAX_GITHUB_ANNOTATIONS,
    Finding,
    escape_workflow_commands,
    format_github,
)
from kagent_render.diagnostics.model import Severity
from tests.diagnostics.hostile import HOSTILE, finding, hostile, many


def test_github_formats_finding_as_workflow_command() -> None:
    assert format_github([finding(hint="write `y`")]) == (
        "::error file=team/lead.yaml,line=7,col=3,title=UnknownField in AgentTemplate/lead"
        "::the field `x` is unknown%0Ahint: write `y`\n"
    )


@pytest.mark.parametrize(
    ("severity", "command"),
    [(Severity.ERROR, "error"), (Severity.WARNING, "warning"), (Severity.INFO, "notice")],
)
def test_github_maps_severity(severity: Severity, command: str) -> None:
    assert format_github([finding(severity=severity)]).startswith(f"::{command} ")


def test_github_escapes_special_characters() -> None:
    text = format_github([finding("100% `a:b,c`", path="a,b:c%/d.yaml", object=None)])
    assert text == "::error file=a%2Cb%3Ac%25/d.yaml,line=7,col=3,title=UnknownField::100%25 `a:b,c`\n"


@pytest.mark.parametrize("item", hostile(), ids=range(len(HOSTILE)))
def test_github_prevents_command_injection(item: Finding) -> None:
    """Parse the output as a runner does: from the start of a line to the next `::`."""
    text = format_github([item])
    assert text.count("\n") == 1
    assert "\r" not in text
    head, _, _ = text.removeprefix("::").partition("::")
    command, _, properties = head.partition(" ")
    assert command == "error"
    assert [pair.partition("=")[0] for pair in properties.split(",")] == ["file", "line", "col", "title"]


def test_github_limits_annotations_per_level(snapshot: SnapshotAssertion) -> None:
    found = [*many(13, Severity.INFO), *many(12, Severity.WARNING), *many(MAX_GITHUB_ANNOTATIONS), *many(1)]
    lines = format_github(found).splitlines()
    assert [line.partition(" ")[0] for line in lines[:-1]] == (
        ["::error"] * MAX_GITHUB_ANNOTATIONS
        + ["::warning"] * MAX_GITHUB_ANNOTATIONS
        + ["::notice"] * MAX_GITHUB_ANNOTATIONS
    )
    assert lines[-1] == snapshot


def test_github_has_no_footer_if_nothing_is_omitted() -> None:
    assert format_github([]) == ""
    assert len(format_github(many(MAX_GITHUB_ANNOTATIONS)).splitlines()) == MAX_GITHUB_ANNOTATIONS


@pytest.mark.parametrize("text", HOSTILE)
def test_github_summary_cannot_contain_commands(text: str) -> None:
    escaped = escape_workflow_commands(f"✗ {text}: nothing was written")
    assert "##[" not in escaped
    assert "::" not in escaped
    assert escaped.isprintable() or "\u200b" in escaped
