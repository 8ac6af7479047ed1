"""Draw a project's agents and their dependencies as Mermaid and Graphviz diagrams."""

from __future__ import annotations

import re
import shutil
import subprocess
import textwrap
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from kagent_render.common.diagnostics.text import printable
from kagent_render.common.errors import RenderError
from kagent_render.manifests.hub import Isolation
from kagent_render.manifests.source_identity import abbreviate_hashes
from kagent_review.graph.dependencies import Dependency
from kagent_review.graph.overview import Overview

SHAPES: Final = {
    # The fill, Graphviz's shape and Mermaid's brackets.
    "entrance": ("#ffebe9", "box", ">%s]"),
    "agent": ("#ddf4ff", "box", "[%s]"),
    "server": ("#dafbe1", "box3d", "[[%s]]"),
    "account": ("#fbefff", "tab", "(%s)"),
    "role": ("#fff1e5", "note", "(%s)"),
    "secret": ("#fff8c5", "note", "([%s])"),
    "object": ("#f6f8fa", "note", "([%s])"),
}
ACCESS_SHAPES: Final = ("entrance", "server", "account", "role")
LEGEND: Final = "Thick red arrows give an ability without approval."

_RED: Final = "#cf222e"
_LABEL_WIDTH: Final = 40
_GRAPHVIZ_HINT: Final = "install Graphviz from https://graphviz.org/download/, or use `-o mermaid`"
_DOT_HEADER: Final = (
    f'graph [rankdir=LR, nodesep=0.15, fontname="Helvetica", fontsize=11, label="{LEGEND}"]',
    'node [fontname="Helvetica", fontsize=11, style=filled, height=0.35, margin="0.15,0.08"]',
    'edge [color="#8c959f", arrowsize=0.7, tailport=e]',
)
_MERMAID_SPECIAL: Final = re.compile(r"[^\w ./:,@()=?-]")


class Vertex(NamedTuple):
    """A node of a diagram. Its id contains no user text, so it needs no escaping."""

    id: str
    lines: list[str]
    shape: str


@dataclass
class Diagram:
    """A diagram to write as Mermaid or DOT.

    Attributes:
        arrows: Whether each arrow is risky, by the ids of its ends and whether it is dashed.
        marked: The ids of the vertices to highlight.
    """

    vertices: dict[object, Vertex] = field(default_factory=dict)
    arrows: dict[tuple[str, str, bool], bool] = field(default_factory=dict)
    marked: set[str] = field(default_factory=set)

    def add_vertex(self, key: object, shape: str, *texts: str) -> str:
        """Return the id of the vertex for `key`, and add the lines that it lacks."""
        vertex = self.vertices.setdefault(key, Vertex(f"n{len(self.vertices)}", [], shape))
        for text in texts:
            lines = textwrap.wrap(abbreviate_hashes(printable(text)), _LABEL_WIDTH, break_long_words=False)
            vertex.lines.extend([] if set(lines) <= set(vertex.lines) else lines)
        return vertex.id

    def add_arrow(self, source: str, target: str, is_risky: bool, is_dashed: bool = False) -> None:
        """Add an arrow. One that agents share is risky if it is for any of them."""
        key = source, target, is_dashed
        self.arrows[key] = is_risky or self.arrows.get(key, False)

    def add_agent(self, overview: Overview, shapes: Collection[str], marked: Collection[str] = ()) -> None:
        """Add an agent, its members and their dependencies of some `shapes`. Highlight the `marked` paths."""
        scope, ids = overview.scope, dict[str, str]()
        if not overview.members:
            self.add_vertex((scope, overview.ref), "agent", str(overview.ref), scope, overview.problem)
        for member in overview.members:
            own = member.manifests[-1]
            notes = [member.facts.get("status") or ""] if member.path else [scope, overview.problem]
            key = scope, overview.harness.name, own.namespace, own.label
            vertex = ids[member.path] = self.add_vertex(key, "agent", f"{own.namespace}/{own.name}", *notes)
            if member.path in marked:
                self.marked.add(vertex)
            if member.path:
                is_dedicated = member.facts.get("isolation") == Isolation.DEDICATED
                self.add_arrow(ids[member.facts.get("parent", "")], vertex, bool(own.risks), is_dedicated)
            manifests = list(member.manifests)
            if not member.path:
                manifests.append(overview.harness)
            for manifest in manifests:
                self._add_uses(vertex, manifest.children.values(), scope, shapes)
            hosts = overview.runtimes.get(member.path, {}).get("egress", ())
            self._add_uses(
                vertex, [Dependency("Host", host, shape="object") for host in hosts], scope, shapes
            )

    def _add_uses(self, user: str, uses: Iterable[Dependency], scope: str, shapes: Collection[str]) -> None:
        for use in uses:
            vertex = user
            if use.shape in shapes:
                # The tools and skills differ from agent to agent, but the vertex is shared.
                details = use.details if use.shape in ("role", "entrance") else []
                name = f"{use.namespace}/{use.name}" if use.shape == "account" else use.name
                key = use.environment or scope, use.namespace, use.label, frozenset(details)
                vertex = self.add_vertex(key, use.shape, name, use.kind, *details, use.environment)
                ends = (vertex, user) if use.shape == "entrance" else (user, vertex)
                self.add_arrow(*ends, bool(use.risks))
            # A binding leads on to its role. The details of a server's workload would crowd the picture.
            if use.shape in shapes or use.kind.endswith("RoleBinding"):
                self._add_uses(vertex, use.children.values(), scope, shapes)


def format_dot(diagram: Diagram) -> str:
    """Format a diagram in Graphviz's DOT language."""
    lines = ["digraph agents {", *_DOT_HEADER]
    for vertex in diagram.vertices.values():
        fill, shape, _ = SHAPES[vertex.shape]
        label = "\\n".join(map(_escape_dot, vertex.lines))
        mark = ", penwidth=3" if vertex.id in diagram.marked else ""
        lines.append(f'{vertex.id} [shape={shape}, fillcolor="{fill}"{mark}, label="{label}"]')
    for (source, target, is_dashed), is_risky in diagram.arrows.items():
        mark = f', color="{_RED}", penwidth=2' if is_risky else ""
        lines.append(f"{source} -> {target} [style={'dashed' if is_dashed else 'solid'}{mark}]")
    return "\n  ".join(lines) + "\n}\n"


def draw_svg(diagram: Diagram) -> str:
    """Lay out a diagram with Graphviz. Raises RenderError if `dot` is missing or fails."""
    program = shutil.which("dot")
    if program is None:
        raise RenderError("`-o svg` needs Graphviz, but `dot` is not on the PATH", _GRAPHVIZ_HINT)
    result = subprocess.run(  # noqa: S603
        [program, "-Tsvg"], input=format_dot(diagram), capture_output=True, encoding="utf-8", check=False
    )
    if result.returncode != 0:
        raise RenderError(f"Graphviz failed: {printable(result.stderr.strip())}", _GRAPHVIZ_HINT)
    return result.stdout


def _escape_dot(text: str) -> str:
    return printable(text).replace("\\", "\\\\").replace('"', '\\"').replace("&", "&amp;")


def format_mermaid(diagram: Diagram) -> str:
    """Format a diagram as a Mermaid flowchart."""
    lines = ["flowchart LR"]
    for vertex in diagram.vertices.values():
        label = '"' + "<br/>".join(map(_escape_mermaid, vertex.lines)) + '"'
        lines.append(f"{vertex.id}{SHAPES[vertex.shape][2] % label}:::{vertex.shape}")
    for index, ((source, target, is_dashed), is_risky) in enumerate(diagram.arrows.items()):
        lines.append(f"{source} {'-.->' if is_dashed else '-->'} {target}")
        if is_risky:
            lines.append(f"linkStyle {index} stroke:{_RED},stroke-width:3px")
    lines += (f"classDef {shape} fill:{fill},color:#1f2328" for shape, (fill, *_) in SHAPES.items())
    lines += (f"style {vertex} stroke-width:4px" for vertex in sorted(diagram.marked))
    return "\n  ".join(lines) + "\n"


def _escape_mermaid(text: str) -> str:
    """Replace characters that Mermaid or HTML treat as markup with numeric entities."""
    # Mermaid treats a backslash followed by `n` as a newline even when escaped, so use a lookalike.
    shown = printable(text).replace("\\", "\N{FULLWIDTH REVERSE SOLIDUS}")
    return _MERMAID_SPECIAL.sub(lambda match: f"#{ord(match[0])};", shown)
