"""Lay out agent trees and draw them as SVG.

Each boundary is a box that contains its top agent (`head` in the code) and that agent's Shared sub-agents.
Dedicated sub-agents get their own boxes, below and indented. The lines to those boxes run down the left side,
in one column (a "lane") per parent. Boxes reached from the rightmost lane are placed first, so that lines
never cross.

All lengths are in pixels. Long text is truncated and shown in full in a tooltip.
"""

from __future__ import annotations

import hashlib
import unicodedata
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from html import escape
from typing import Final

from kagent_render.api.hub import Isolation
from kagent_render.diagnostics.text import printable
from kagent_render.diagnostics.wording import plural
from kagent_render.explain.overview import (
    ALL_TOOLS,
    AgentView,
    Dependency,
    Marked,
    Overview,
    PairView,
    PlatformView,
)

MIN_NODE_WIDTH: Final = 170.0
"""Indentation shrinks in deep trees so that nodes stay at least this wide."""

MARGIN: Final = 8.0
PADDING: Final = 9.0
CAPTION_HEIGHT: Final = 16.0
LINE_HEIGHT: Final = 16.0
_NODE_GAP: Final = 8.0
_BOX_GAP: Final = 16.0
_BOX_INDENT: Final = 24.0
_LANE_WIDTH: Final = 9.0
_SHARED_INDENT: Final = 20.0

WIDTH: Final = 368
"""The default picture width, which fits a 400-pixel screen."""

_EM: Final = 0.61
"""The ratio of character width to font size in the widest of the monospaced fonts used."""

_FONT_SIZES: Final = (13.0, 11.0, 11.0)
_LINE_CLASSES: Final = ("name", "sub", "sub")
_BADGE_WIDTH: Final = 20.0


STYLE: Final = """\
.kr-picture{--kr-bg:#f6f8fa;--kr-node:#fff;--kr-line:#57606a;--kr-text:#1f2328;--kr-muted:#57606a;\
--kr-accent:#0550ae;--kr-added:#1a7f37;--kr-removed:#cf222e;--kr-changed:#8a5a00;--kr-reached:#8250df;\
color-scheme:light dark;max-width:100%;height:auto}
@media (prefers-color-scheme:dark){.kr-picture{--kr-bg:#161b22;--kr-node:#0d1117;--kr-line:#8b949e;\
--kr-text:#e6edf3;--kr-muted:#9da7b1;--kr-accent:#79c0ff;--kr-added:#56d364;--kr-removed:#ff7b72;\
--kr-changed:#e3b341;--kr-reached:#d2a8ff}}
.kr-picture text{font-family:ui-monospace,SFMono-Regular,Menlo,Consolas,"DejaVu Sans Mono",monospace;\
font-size:11px;fill:var(--kr-muted)}
.kr-picture .kr-name{font-size:13px;font-weight:600;fill:var(--kr-text)}
.kr-box{fill:var(--kr-bg);stroke:var(--kr-line);stroke-opacity:.55}
.kr-node{fill:var(--kr-node);stroke:var(--kr-line)}
.kr-edge{fill:none;stroke:var(--kr-line);stroke-width:1.5}
.kr-dedicated{stroke:var(--kr-accent);stroke-dasharray:5 3}
.kr-arrow{fill:var(--kr-accent)}
.kr-added>rect{stroke:var(--kr-added);stroke-width:2}.kr-added>.kr-sign{fill:var(--kr-added)}
.kr-removed>rect{stroke:var(--kr-removed);stroke-width:2;stroke-dasharray:3 3}\
.kr-removed>.kr-sign{fill:var(--kr-removed)}.kr-removed>.kr-name{text-decoration:line-through}
.kr-changed>rect{stroke:var(--kr-changed);stroke-width:2}.kr-changed>.kr-sign{fill:var(--kr-changed)}
.kr-reached>rect{stroke:var(--kr-reached);stroke-width:2}.kr-reached>.kr-sign{fill:var(--kr-reached)}
.kr-picture .kr-sign{font-size:14px;font-weight:700}
"""
"""The CSS for light and dark themes. A page needs it only once for all its pictures."""

_HEADING_HEIGHT = 26
_TREE_GAP = 14


class Mark(StrEnum):
    """How an agent is highlighted in a picture. REACHED marks one affected by a change made elsewhere."""

    ADDED = "added"
    REMOVED = "removed"
    CHANGED = "changed"
    REACHED = "reached"


_SIGNS: Final = {
    Mark.ADDED: "+",
    Mark.REMOVED: "\N{MINUS SIGN}",
    Mark.CHANGED: "~",
    Mark.REACHED: "\N{BLACK CIRCLE}",
}


@dataclass(frozen=True, slots=True)
class PictureNode:
    """An agent to draw, with its sub-agents.

    If `dedicated` is true, the agent runs in a separate sandbox and is drawn in a new box. `caption` labels
    that box and `boundary_mark` highlights it.
    """

    name: str
    template: str = ""
    details: tuple[str, ...] = ()
    dedicated: bool = False
    mark: Mark | None = None
    caption: str = ""
    boundary_mark: Mark | None = None
    children: tuple[PictureNode, ...] = ()

    @property
    def lines(self) -> tuple[str, ...]:
        """The lines of text shown in the node."""
        return (self.name, *filter(None, (self.template, " · ".join(self.details))))


@dataclass(frozen=True, slots=True)
class Rectangle:
    """An area measured from the top left corner of the picture."""

    x: float
    y: float
    width: float
    height: float


@dataclass(frozen=True, slots=True)
class Edge:
    """A polyline from an agent to its sub-agent `node`."""

    dedicated: bool
    node: PictureNode
    points: tuple[tuple[float, float], ...]


@dataclass(frozen=True, slots=True)
class TreeLayout:
    """The positioned boxes, nodes and edges of a tree, in reading order."""

    height: float
    boxes: tuple[tuple[PictureNode, Rectangle], ...]
    nodes: tuple[tuple[PictureNode, Rectangle], ...]
    edges: tuple[Edge, ...]


def lay_out_tree(root: PictureNode, width: float) -> TreeLayout:
    """Position a tree within `width`, reducing the indentation if the tree is deep."""
    needed = _max_indent(root)
    available = width - 2 * (MARGIN + PADDING) - MIN_NODE_WIDTH
    builder = _LayoutBuilder(width, min(1.0, max(available, 0.0) / needed) if needed else 1.0)
    bottom = builder.place_box(root, MARGIN, MARGIN)
    return TreeLayout(bottom + MARGIN, tuple(builder.boxes), tuple(builder.nodes), tuple(builder.edges))


def box_members(head: PictureNode) -> Iterator[tuple[PictureNode, int]]:
    """Yield (node, depth) for an agent and the Shared sub-agents that are drawn in the same box."""
    stack = [(head, 0)]
    while stack:
        node, depth = stack.pop()
        yield node, depth
        stack += [(child, depth + 1) for child in reversed(node.children) if not child.dedicated]


def _max_indent(head: PictureNode) -> float:
    """Return the largest indentation in the tree, in pixels, before it is reduced to fit the picture."""
    deepest, stack = 0.0, [(head, 0.0)]
    while stack:
        node, start = stack.pop()
        inside = list(box_members(node))
        lanes = sum(_has_dedicated_child(member) for member, _ in inside)
        deepest = max(
            deepest, start + lanes * _LANE_WIDTH + max(depth for _, depth in inside) * _SHARED_INDENT
        )
        below = start + _box_indent(lanes)
        stack += [(child, below) for member, _ in inside for child in _dedicated_children(member)]
    return deepest


def _box_indent(lanes: int) -> float:
    return max(_BOX_INDENT, (lanes + 1) * _LANE_WIDTH)


def _dedicated_children(node: PictureNode) -> list[PictureNode]:
    return [child for child in node.children if child.dedicated]


def _has_dedicated_child(node: PictureNode) -> bool:
    return any(child.dedicated for child in node.children)


@dataclass
class _LayoutBuilder:
    """Positions the agents, boundary boxes and edges. A `scale` below 1 indents children less."""

    width: float
    scale: float
    boxes: list[tuple[PictureNode, Rectangle]] = field(default_factory=list)
    nodes: list[tuple[PictureNode, Rectangle]] = field(default_factory=list)
    edges: list[Edge] = field(default_factory=list)

    def place_box(self, head: PictureNode, x: float, y: float) -> float:
        """Place a box and its Dedicated descendants, and return the bottom y coordinate."""
        inside = list(box_members(head))
        lanes = sum(_has_dedicated_child(node) for node, _ in inside)
        left = x + PADDING + lanes * _LANE_WIDTH * self.scale
        placed, bottom = self._place_members(
            inside, left, y + (CAPTION_HEIGHT if head.caption else 0.0) + PADDING
        )
        bottom += PADDING
        self.boxes.append((head, Rectangle(x, y, self.width - MARGIN - x, bottom - y)))
        parents = [(node, area) for node, area in placed if _has_dedicated_child(node)]
        for lane, (parent, area) in reversed(list(enumerate(parents, 1))):
            lane_x = x + lane * _LANE_WIDTH * self.scale
            for child in _dedicated_children(parent):
                bottom = self._place_dedicated(
                    area, child, lane_x, x + _box_indent(lanes) * self.scale, bottom + _BOX_GAP
                )
        return bottom

    def _place_members(
        self, inside: Sequence[tuple[PictureNode, int]], left: float, y: float
    ) -> tuple[list[tuple[PictureNode, Rectangle]], float]:
        """Stack the nodes of one box. Return their areas and the bottom y coordinate."""
        placed: list[tuple[PictureNode, Rectangle]] = []
        ancestors: list[Rectangle] = []
        for node, depth in inside:
            x = left + depth * _SHARED_INDENT * self.scale
            area = Rectangle(x, y, self.width - MARGIN - PADDING - x, LINE_HEIGHT * len(node.lines) + 12.0)
            del ancestors[depth:]
            if ancestors:
                self._add_shared_edge(ancestors[-1], node, area)
            ancestors.append(area)
            placed.append((node, area))
            y += area.height + _NODE_GAP
        self.nodes += placed
        return placed, y - _NODE_GAP

    def _add_shared_edge(self, parent: Rectangle, node: PictureNode, area: Rectangle) -> None:
        lane_x, middle = parent.x + _SHARED_INDENT * self.scale / 2, area.y + area.height / 2
        points = ((lane_x, parent.y + parent.height), (lane_x, middle), (area.x, middle))
        self.edges.append(Edge(False, node, points))

    def _place_dedicated(
        self, parent: Rectangle, child: PictureNode, lane_x: float, x: float, y: float
    ) -> float:
        """Place a Dedicated sub-agent's box and the edge that leads to it."""
        first = len(self.nodes)
        bottom = self.place_box(child, x, y)
        area, start = self.nodes[first][1], parent.y + parent.height / 2
        end = area.y + area.height / 2
        self.edges.append(Edge(True, child, ((parent.x, start), (lane_x, start), (lane_x, end), (x, end))))
        return bottom


def draw_tree(root: PictureNode, title: str, *, width: int = WIDTH, embed_style: bool = False) -> str:
    """Draw a tree as an `<svg>` element.

    `title` must be unique within a page, because element ids are derived from it. Set `embed_style` if the
    page does not include STYLE.
    """
    drawing = lay_out_tree(root, width)
    identity = hashlib.sha256(title.encode(errors="replace")).hexdigest()[:12]
    head = (
        f'<svg xmlns="http://www.w3.org/2000/svg" class="kr-picture" role="img" width="{width}" '
        f'height="{_format_number(drawing.height)}" viewBox="0 0 {width} {_format_number(drawing.height)}" '
        f'aria-labelledby="kr-t-{identity} kr-d-{identity}">'
    )
    parts = [head, f'<title id="kr-t-{identity}">{_escape_text(title)}</title>']
    parts.append(f'<desc id="kr-d-{identity}">{_escape_text(describe_tree(root))}</desc>')
    parts += [f"<style>{STYLE}</style>"] if embed_style else []
    parts += (part for node, area in drawing.boxes for part in _draw_box(node, area))
    parts += (part for edge in drawing.edges for part in _draw_edge(edge))
    parts += (part for node, area in drawing.nodes for part in _draw_node(node, area))
    return "\n".join((*parts, "</svg>\n"))


def describe_tree(root: PictureNode) -> str:
    """Describe a tree in words for screen readers."""
    sentences, heads = [], [root]
    while heads:
        head = heads.pop(0)
        inside = [node for node, _ in box_members(head)]
        shared = f" with {', '.join(map(_describe_node, inside[1:]))}" if inside[1:] else ""
        changed = f", which is {head.boundary_mark}" if head.boundary_mark else ""
        sentences.append(f"One runtime{changed} runs {_describe_node(head)}{shared}.")
        for parent in inside:
            below = [child for child in parent.children if child.dedicated]
            if below:
                verb = f"{parent.name} calls {', '.join(child.name for child in below)}"
                sentences.append(
                    f"{verb} in {'a separate runtime' if len(below) == 1 else 'separate runtimes'}."
                )
            heads += below
    return " ".join(sentences)


def _describe_node(node: PictureNode) -> str:
    return f"{node.name} ({node.mark})" if node.mark else node.name


def _draw_box(head: PictureNode, area: Rectangle) -> Iterator[str]:
    yield _open_group("kr-boundary", head.boundary_mark, head.caption)
    yield _draw_rectangle(area, 12, "kr-box")
    max_width = area.width - 2 * PADDING - (_BADGE_WIDTH if head.boundary_mark else 0.0)
    if head.caption:
        yield _draw_text(
            head.caption, area.x + PADDING + 2, area.y + CAPTION_HEIGHT, max_width, 11.0, "caption"
        )
    yield from _draw_sign(head.boundary_mark, area, area.y + CAPTION_HEIGHT)
    yield "</g>"


def _draw_node(node: PictureNode, area: Rectangle) -> Iterator[str]:
    yield _open_group("kr-agent", node.mark, "\n".join(node.lines))
    yield _draw_rectangle(area, 7, "kr-node")
    max_width = area.width - 20 - (_BADGE_WIDTH if node.mark else 0.0)
    for index, line in enumerate(node.lines):
        yield _draw_text(
            line,
            area.x + 10,
            area.y + 18 + index * LINE_HEIGHT,
            max_width,
            _FONT_SIZES[index],
            _LINE_CLASSES[index],
        )
    yield from _draw_sign(node.mark, area, area.y + 19)
    yield "</g>"


def _draw_edge(edge: Edge) -> Iterator[str]:
    path = "".join(
        f"{'L' if index else 'M'}{_format_number(x)} {_format_number(y)}"
        for index, (x, y) in enumerate(edge.points)
    )
    kind = " kr-dedicated" if edge.dedicated else ""
    yield f'<path class="kr-edge{kind}" d="{path}"/>'
    if edge.dedicated:
        x, y = edge.points[-1]
        back = f"L{_format_number(x - 6)} "
        point = f"M{_format_number(x)} {_format_number(y)}"
        tip = f"{point}{back}{_format_number(y - 4)}{back}{_format_number(y + 4)}Z"
        yield f'<path class="kr-arrow" d="{tip}"/>'


def _open_group(kind: str, mark: Mark | None, title: str) -> str:
    marked = f" kr-{mark}" if mark else ""
    tooltip = f"<title>{_escape_text(f'{mark}: {title}' if mark else title)}</title>" if title else ""
    return f'<g class="{kind}{marked}">{tooltip}'


def _draw_rectangle(area: Rectangle, radius: int, kind: str) -> str:
    position = f'x="{_format_number(area.x)}" y="{_format_number(area.y)}"'
    size = f'width="{_format_number(area.width)}" height="{_format_number(area.height)}"'
    return f'<rect class="{kind}" {position} {size} rx="{radius}"/>'


def _draw_text(text: str, x: float, y: float, max_width: float, size: float, kind: str) -> str:
    shown = truncate_text(text, int(max_width / (size * _EM)))
    position = f'x="{_format_number(x)}" y="{_format_number(y)}"'
    return f'<text class="kr-{kind}" {position}>{_escape_text(shown)}</text>'


def _draw_sign(mark: Mark | None, area: Rectangle, y: float) -> Iterator[str]:
    if mark:
        x = _format_number(area.x + area.width - 20)
        yield f'<text class="kr-sign" x="{x}" y="{_format_number(y)}">{_SIGNS[mark]}</text>'


def truncate_text(text: str, cells: int) -> str:
    """Truncate text to a number of monospaced columns, ending with an ellipsis if it was cut."""
    clean = printable(text)
    if sum(map(_character_width, clean)) <= cells:
        return clean
    kept, used = [], 1
    for character in clean:
        used += _character_width(character)
        if used > cells:
            break
        kept.append(character)
    return "".join(kept).rstrip() + "…"


def _character_width(character: str) -> int:
    return 2 if unicodedata.east_asian_width(character) in "WF" else 1


def _escape_text(text: str) -> str:
    return escape("\n".join(map(printable, text.split("\n"))))


def _format_number(value: float) -> str:
    """Format a length with at most one decimal place."""
    return f"{value:.1f}".removesuffix(".0")


def pair_picture(pair: PairView, marked: Marked = frozenset()) -> PictureNode | None:
    """Convert a pair to a drawable tree, or return None if its root agent is unknown."""
    root = next((agent for agent in pair.agents if agent.parent is None), None)
    return _agent_picture(root, pair, marked) if root is not None else None


def _agent_picture(agent: AgentView, pair: PairView, marked: Marked) -> PictureNode:
    dedicated = agent.isolation is Isolation.DEDICATED
    return PictureNode(
        agent.name,
        agent.template if agent.template != agent.name else "",
        _summarize_dependencies(agent.uses),
        dedicated,
        Mark.REACHED if (str(pair.pair), agent.path) in marked else None,
        pair.runtime(agent.path).actor_template if dedicated else "",
        children=tuple(_agent_picture(child, pair, marked) for child in pair.children_of(agent.path)),
    )


def _summarize_dependencies(uses: Iterable[Dependency]) -> tuple[str, ...]:
    """Return the model name and the numbers of tools, skills and MCP servers that are bound in full."""
    dependencies = list(uses)
    models = [
        use.details[0] if use.details else use.name for use in dependencies if use.kind == "ModelConfig"
    ]
    servers = [use for use in dependencies if use.kind in ("RemoteMCPServer", "MCPServer")]
    counts = {
        "tool": sum(len(use.details) for use in servers if ALL_TOOLS not in use.details),
        "MCP server": sum(ALL_TOOLS in use.details for use in servers),
        "skill": sum(len(use.details) for use in dependencies if use.kind == "Artifact"),
    }
    return (*models, *(plural(count, noun) for noun, count in counts.items() if count))


def platform_picture(agent: PlatformView, marked: Marked = frozenset()) -> PictureNode:
    """Convert a PlatformAgent and its plugins to a drawable tree."""
    name = str(agent.agent)
    plugins = (
        PictureNode(
            plugin.name,
            f"AgentPlugin, profile {plugin.profile}",
            tuple(filter(None, (plugin.status, *map(_short_image_name, plugin.uses)))),
            mark=Mark.REACHED if (name, plugin.name) in marked else None,
        )
        for plugin in agent.plugins
    )
    mark = Mark.REACHED if (name, "") in marked else None
    return PictureNode(agent.agent.name, "PlatformAgent", (), True, mark, children=tuple(plugins))


def _short_image_name(use: Dependency) -> str:
    """Return a dependency's image name and tag without the registry, or "" if it is not an image."""
    return use.name.partition("@")[0].rpartition("/")[2] if use.kind == "Image" else ""


def draw_sheet(overviews: Iterable[Overview], width: int = WIDTH) -> str:
    """Draw all pairs and PlatformAgents in one standalone SVG, stacked vertically."""
    parts, y = [], 0.0
    for name, problem, tree in _list_trees(overviews):
        heading = printable(f"{name} ({problem})" if problem else name)
        parts.append(
            f'<text class="kr-name" x="8" y="{y + 18:g}">{escape(truncate_text(heading, width // 8))}</text>'
        )
        y += _HEADING_HEIGHT
        if tree is not None:
            svg = draw_tree(tree, f"Agents of {name}", width=width)
            parts.append(f'<g transform="translate(0 {y:g})">\n{svg}</g>')
            y += float(svg.partition(' height="')[2].partition('"')[0]) + _TREE_GAP
    head = (
        f'<svg xmlns="http://www.w3.org/2000/svg" class="kr-picture" width="{width}" height="{y:g}" '
        f'viewBox="0 0 {width} {y:g}">\n<style>{STYLE}</style>'
    )
    return "\n".join((head, *parts, "</svg>")) + "\n"


def _list_trees(overviews: Iterable[Overview]) -> Iterator[tuple[str, str, PictureNode | None]]:
    for overview in overviews:
        for pair in overview.pairs:
            yield overview.display_name(pair), pair.problem, pair_picture(pair, overview.marked)
        for view in overview.agents:
            yield overview.display_name(view), view.problem, platform_picture(view, overview.marked)
