"""Draw a project's agents and their dependencies as Mermaid and Graphviz diagrams."""

from __future__ import annotations

import re
import shutil
import subprocess
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Final

from kagent_render.common.diagnostics.text import printable
from kagent_render.common.errors import RenderError
from kagent_render.graph.overview import Dependency, Overview, PairView, PlatformView
from kagent_render.manifests.hub import Isolation
from kagent_render.manifests.source_identity import abbreviate_hashes

USES: Final = "uses"
_GRAPHVIZ_HINT: Final = "install Graphviz from https://graphviz.org/download/, or use `-o mermaid`"

_KINDS: Final = {"RemoteMCPServer": "server", "MCPServer": "server", "Secret": "secret", "Host": "host"}
"""The kinds of dependency that are drawn in their own style. All others are drawn as `object`."""

_FILLS: Final = {
    "agent": "#ddf4ff",
    "plugin": "#ddf4ff",
    "server": "#dafbe1",
    "secret": "#fff8c5",
    "host": "#fbefff",
    "object": "#f6f8fa",
}
_DOT_SHAPES: Final = {"agent": "box", "plugin": "component", "server": "box3d", "host": "ellipse"}
_DOT_ARROWS: Final = {
    Isolation.SHARED: "dir=none",
    Isolation.DEDICATED: 'style=dashed, label="Dedicated"',
    USES: 'color="#57606a"',
}
_DOT_HEADER: Final = (
    "rankdir=LR",
    'graph [fontname="monospace", fontsize=11, style=rounded, labeljust=l]',
    'node [fontname="monospace", fontsize=11, style=filled]',
    'edge [fontname="monospace", fontsize=9]',
)

_MERMAID_SHAPES: Final = {"agent": ('["', '"]'), "plugin": ('[["', '"]]'), "server": ('{{"', '"}}')}

_MERMAID_ARROWS: Final = {Isolation.SHARED: "---", Isolation.DEDICATED: "-. Dedicated .->", USES: "-->"}
_MERMAID_SPECIAL: Final = re.compile(r"[^\w ./:,@()=?-]")
_MERMAID_STYLES: Final = (
    *(f"classDef {kind} fill:{fill},color:#1f2328" for kind, fill in _FILLS.items()),
    "classDef marked stroke:#b35900,stroke-width:3px",
)


@dataclass(frozen=True, slots=True)
class Box:
    """A labelled group of vertices. `parent` is the id of the enclosing box."""

    id: str
    label: str
    parent: str | None = None


@dataclass(frozen=True, slots=True)
class Vertex:
    """A diagram node for an agent, a plugin or a dependency. `kind` selects its color in `_FILLS`.

    `box` is the id of the box in which the node is drawn.
    """

    id: str
    lines: tuple[str, ...]
    kind: str
    box: str | None = None
    marked: bool = False


@dataclass(frozen=True, slots=True)
class Arrow:
    """A diagram edge. `kind` distinguishes a Shared or Dedicated sub-agent from a dependency (`uses`)."""

    source: str
    target: str
    kind: str


@dataclass
class Diagram:
    """A diagram to write as Mermaid or DOT. Its ids contain no user text, so they need no escaping."""

    boxes: list[Box] = field(default_factory=list)
    vertices: list[Vertex] = field(default_factory=list)
    arrows: list[Arrow] = field(default_factory=list)


def build_diagram(overviews: Iterable[Overview], *, brief: bool = False) -> Diagram:
    """Build a diagram of all agents and PlatformAgents. If `brief` is true, omit their dependencies."""
    diagram = Diagram()
    for overview in overviews:
        builder = _DiagramBuilder(diagram, overview, brief=brief)
        for pair in overview.pairs:
            builder.add_pair(pair)
        for agent in overview.platform_agents:
            builder.add_platform(agent)
    # A ModelConfig's own edges were added once per agent that uses it, so remove the duplicates.
    diagram.arrows = list(dict.fromkeys(diagram.arrows))
    return diagram


class _DiagramBuilder:
    """Adds one project to a diagram. An object that several agents use is drawn only once."""

    def __init__(self, diagram: Diagram, overview: Overview, *, brief: bool) -> None:
        self.diagram = diagram
        self._objects: dict[tuple[str, str], str] = {}
        self._overview = overview
        self._brief = brief

    def add_pair(self, pair: PairView) -> None:
        """Add a box for the agent, a nested box per sandbox, and a node for it and each sub-agent."""
        outer = self._add_box(
            self._overview.display_name(pair) + (f" ({pair.problem})" if pair.problem else "")
        )
        inner = {runtime.path: self._add_box("sandbox", outer) for runtime in pair.runtimes}
        ids: dict[str, str] = {}
        for agent in pair.agents:
            lines = (agent.name,) if agent.name == agent.template else (agent.name, agent.template)
            marked = (str(pair.pair), agent.path) in self._overview.marked
            ids[agent.path] = self._add_vertex(
                lines, "agent", inner.get(agent.boundary, outer), marked=marked
            )
            if agent.parent is not None:
                self.diagram.arrows.append(Arrow(ids[agent.parent], ids[agent.path], agent.isolation))
            self._add_uses(ids[agent.path], pair.pair.namespace, agent.uses)
            hosts = (Dependency("Host", origin) for origin in pair.runtime(agent.path).egress)
            self._add_uses(ids[agent.path], "", hosts)
        if "" in ids:
            self._add_uses(ids[""], pair.pair.namespace, pair.harness.uses)

    def add_platform(self, agent: PlatformView) -> None:
        """Add a box that contains the PlatformAgent and its plugins."""
        box = self._add_box(
            self._overview.display_name(agent) + (f" ({agent.problem})" if agent.problem else "")
        )
        marked = (str(agent.agent), "") in self._overview.marked
        head = self._add_vertex((agent.agent.name, "PlatformAgent"), "agent", box, marked=marked)
        for plugin in agent.plugins:
            lines = tuple(filter(None, (plugin.name, f"AgentPlugin, {plugin.profile}", plugin.status)))
            marked = (str(agent.agent), plugin.name) in self._overview.marked
            vertex = self._add_vertex(lines, "plugin", box, marked=marked)
            self.diagram.arrows.append(Arrow(head, vertex, Isolation.SHARED))
            self._add_uses(vertex, agent.agent.namespace, plugin.uses)

    def _add_uses(self, user: str, namespace: str, uses: Iterable[Dependency]) -> None:
        for use in () if self._brief else uses:
            target = self._object_vertex(use.resolve_namespace(namespace), use.label, use)
            source = self._object_vertex(namespace, use.through) if use.through else user
            self.diagram.arrows.append(Arrow(source, target, USES))

    def _object_vertex(self, namespace: str, label: str, use: Dependency | None = None) -> str:
        vertex = self._objects.get((namespace, label))
        if vertex is None:
            kind, _, name = label.partition("/")
            details = use.details if use is not None and kind == "ModelConfig" else ()
            vertex = self._add_vertex(
                (abbreviate_hashes(name), kind, *details[:1]), _KINDS.get(kind, "object"), None
            )
            self._objects[namespace, label] = vertex
        return vertex

    def _add_box(self, label: str, parent: str | None = None) -> str:
        box = Box(f"b{len(self.diagram.boxes)}", label, parent)
        self.diagram.boxes.append(box)
        return box.id

    def _add_vertex(self, lines: tuple[str, ...], kind: str, box: str | None, *, marked: bool = False) -> str:
        vertex = Vertex(f"n{len(self.diagram.vertices)}", lines, kind, box, marked)
        self.diagram.vertices.append(vertex)
        return vertex.id


def format_dot(diagram: Diagram) -> str:
    """Format a diagram in Graphviz's DOT language."""
    lines = ["digraph agents {", *(f"  {line}" for line in _DOT_HEADER), *_dot_subgraphs(diagram, None, "  ")]
    lines += [f"  {_dot_vertex(vertex)}" for vertex in diagram.vertices if vertex.box is None]
    lines += [f"  {arrow.source} -> {arrow.target} [{_DOT_ARROWS[arrow.kind]}]" for arrow in diagram.arrows]
    return "\n".join((*lines, "}")) + "\n"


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


def _dot_subgraphs(diagram: Diagram, parent: str | None, indent: str) -> Iterator[str]:
    for box in diagram.boxes:
        if box.parent == parent:
            yield f"{indent}subgraph cluster_{box.id} {{"
            yield f"{indent}  label={_dot_label(box.label)}"
            yield from _dot_subgraphs(diagram, box.id, f"{indent}  ")
            yield from (
                f"{indent}  {_dot_vertex(vertex)}" for vertex in diagram.vertices if vertex.box == box.id
            )
            yield f"{indent}}}"


def _dot_vertex(vertex: Vertex) -> str:
    marked = ', color="#b35900", penwidth=3' if vertex.marked else ""
    look = f'shape={_DOT_SHAPES.get(vertex.kind, "note")}, fillcolor="{_FILLS[vertex.kind]}"{marked}'
    return f"{vertex.id} [{look}, label={_dot_label(*vertex.lines)}]"


def _dot_label(*lines: str) -> str:
    """Quote a label, escaping the backslashes, quotes and HTML entities that Graphviz interprets."""
    return '"' + "\\n".join(map(_escape_dot, lines)) + '"'


def _escape_dot(text: str) -> str:
    return printable(text).replace("\\", "\\\\").replace('"', '\\"').replace("&", "&amp;")


def format_mermaid(diagram: Diagram) -> str:
    """Format a diagram as a Mermaid flowchart."""
    lines = ["flowchart LR", *_mermaid_subgraphs(diagram, None, "  ")]
    lines += [f"  {_mermaid_vertex(vertex)}" for vertex in diagram.vertices if vertex.box is None]
    lines += [f"  {arrow.source} {_MERMAID_ARROWS[arrow.kind]} {arrow.target}" for arrow in diagram.arrows]
    return "\n".join((*lines, *(f"  {style}" for style in _MERMAID_STYLES))) + "\n"


def _mermaid_subgraphs(diagram: Diagram, parent: str | None, indent: str) -> Iterator[str]:
    for box in diagram.boxes:
        if box.parent == parent:
            yield f'{indent}subgraph {box.id}["{_escape_mermaid(box.label)}"]'
            yield from _mermaid_subgraphs(diagram, box.id, f"{indent}  ")
            yield from (
                f"{indent}  {_mermaid_vertex(vertex)}" for vertex in diagram.vertices if vertex.box == box.id
            )
            yield f"{indent}end"


def _mermaid_vertex(vertex: Vertex) -> str:
    start, end = _MERMAID_SHAPES.get(vertex.kind, ('(["', '"])'))
    kind = "marked" if vertex.marked else vertex.kind
    return f"{vertex.id}{start}{'<br/>'.join(map(_escape_mermaid, vertex.lines))}{end}:::{kind}"


def _escape_mermaid(text: str) -> str:
    """Replace characters that Mermaid or HTML treat as markup with numeric entities."""
    # Mermaid treats a backslash followed by `n` as a newline even when escaped, so use a lookalike.
    shown = printable(text).replace("\\", "\N{FULLWIDTH REVERSE SOLIDUS}")
    return _MERMAID_SPECIAL.sub(lambda match: f"#{ord(match[0])};", shown)
