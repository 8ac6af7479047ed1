"""Tests for diagram structure, and for escaping in Mermaid and HTML output."""

from __future__ import annotations

import re

import pytest

from kagent_render.explain.diagram import build_diagram, format_dot, format_mermaid
from kagent_render.explain.page import render_page
from kagent_render.explain.svg import draw_sheet
from tests.explain.overviews import HOSTILE, TEAM, hostile

WRITERS = {
    "mermaid": lambda overview: format_mermaid(build_diagram([overview])),
    "dot": lambda overview: format_dot(build_diagram([overview])),
    "svg": lambda overview: draw_sheet([overview]),
    "html": lambda overview: render_page([overview], "title"),
}


def test_shared_object_has_one_vertex() -> None:
    diagram = build_diagram([TEAM])
    labels = [vertex.lines for vertex in diagram.vertices if vertex.kind == "object"]
    assert len(labels) == len(set(labels)) == 5
    assert len(diagram.arrows) == len(set(diagram.arrows))


def test_brief_diagram_omits_dependencies() -> None:
    diagram = build_diagram([TEAM], brief=True)
    assert {vertex.kind for vertex in diagram.vertices} == {"agent", "plugin"}
    assert {arrow.kind for arrow in diagram.arrows} == {"Shared", "Dedicated"}


def test_agent_is_nested_in_runtime_and_pair_boxes() -> None:
    diagram = build_diagram([TEAM])
    boxes = {box.id: box for box in diagram.boxes}
    for vertex in diagram.vertices:
        if vertex.kind == "agent" and vertex.lines[0] != "keeper":
            assert vertex.box is not None
            assert boxes[vertex.box].parent is not None


@pytest.mark.parametrize("form", WRITERS)
def test_output_is_deterministic(form: str) -> None:
    assert WRITERS[form](TEAM) == WRITERS[form](TEAM)


@pytest.mark.parametrize("text", HOSTILE, ids=ascii)
def test_mermaid_labels_are_escaped(text: str) -> None:
    for line in WRITERS["mermaid"](hostile(text)).splitlines():
        for label in re.findall(r'"([^"]*)"', line):
            assert re.fullmatch(r"(?:[\w ./:,@()=?-]|#\d+;|<br/>)*", label), label
        assert line.count('"') in (0, 2), line


@pytest.mark.parametrize("text", HOSTILE, ids=ascii)
def test_page_has_no_scripts_or_external_resources(text: str) -> None:
    page = WRITERS["html"](hostile(text))
    assert "<script" not in page
    assert "default-src 'none'" in page
    assert not re.search(r"(?:src|href)=", page)
    assert "\x1b" not in page
