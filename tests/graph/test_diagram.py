"""Tests for diagram structure, and for escaping in Mermaid output."""

from __future__ import annotations

import re

import pytest

from kagent_render.graph.diagram import build_diagram, format_mermaid
from tests.graph.overviews import HOSTILE, TEAM, hostile


def test_shared_object_has_one_vertex() -> None:
    diagram = build_diagram([TEAM])
    labels = [vertex.lines for vertex in diagram.vertices if vertex.box is None]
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


@pytest.mark.parametrize("text", HOSTILE, ids=ascii)
def test_mermaid_labels_are_escaped(text: str) -> None:
    for line in format_mermaid(build_diagram([hostile(text)])).splitlines():
        for label in re.findall(r'"([^"]*)"', line):
            assert re.fullmatch(r"(?:[\w ./:,@()=?-]|#\d+;|<br/>)*", label), label
        assert line.count('"') in (0, 2), line
