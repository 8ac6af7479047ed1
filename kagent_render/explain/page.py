"""Show agents and their dependencies as an HTML page with no scripts or external resources."""

from __future__ import annotations

import base64
import hashlib
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from importlib.resources import files

from jinja2 import Environment, PackageLoader, StrictUndefined

from kagent_render.api.source_identity import abbreviate_hashes
from kagent_render.diagnostics.text import printable
from kagent_render.diagnostics.wording import plural
from kagent_render.explain.overview import Dependency, Overview
from kagent_render.explain.svg import STYLE, draw_tree, pair_picture, platform_picture


@dataclass(frozen=True, slots=True)
class _Card:
    """The data for one pair's or PlatformAgent's section of the page. `svg` is safe to insert as HTML."""

    name: str
    problem: str
    subtitle: str
    svg: str
    dependencies: Sequence[tuple[str, str]]
    egress: Sequence[tuple[str, str]] = ()


def render_page(overviews: Sequence[Overview], title: str) -> str:
    """Render a page with one card per pair or PlatformAgent, and a table of shared dependencies."""
    environment = Environment(
        loader=PackageLoader("kagent_render.explain"),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        keep_trailing_newline=True,
        finalize=_escape_control_characters,
    )
    style = STYLE + files("kagent_render.explain").joinpath("templates/graph.css").read_text(encoding="utf-8")
    return environment.get_template("graph.html.j2").render(
        title=title,
        summary=_summarize(overviews),
        style=style,
        style_hash=base64.b64encode(hashlib.sha256(style.encode()).digest()).decode(),
        sections=[(item.root, _build_cards(item), _find_shared(item)) for item in overviews],
    )


def _escape_control_characters(value: object) -> object:
    # The exact type check skips Markup, a str subclass that holds trusted HTML.
    return printable(value) if type(value) is str else value


def _summarize(overviews: Sequence[Overview]) -> str:
    pairs = [pair for overview in overviews for pair in overview.pairs]
    agents = [view for overview in overviews for view in overview.agents]
    parts = []
    if pairs or not agents:
        nodes = plural(sum(len(pair.agents) for pair in pairs), "agent")
        runtimes = plural(sum(len(pair.runtimes) for pair in pairs), "runtime")
        parts.append(f"{plural(len(pairs), 'pair')} with {nodes} in {runtimes}")
    if agents:
        parts.append(plural(len(agents), "platform agent"))
    if failed := sum(bool(pair.problem) for pair in pairs) + sum(bool(view.problem) for view in agents):
        parts.append(f"{failed} not prepared")
    return ", ".join(parts)


def _build_cards(overview: Overview) -> Iterator[_Card]:
    for pair in overview.pairs:
        tree = pair_picture(pair, overview.marked)
        svg = draw_tree(tree, f"Agents of {overview.display_name(pair)}") if tree is not None else ""
        rows = [(agent.path or agent.name, _describe(use)) for agent in pair.agents for use in agent.uses]
        rows += [(pair.harness.name, _describe(use)) for use in pair.harness.uses]
        egress = [(runtime.path or "root", origin) for runtime in pair.runtimes for origin in runtime.egress]
        yield _Card(str(pair.pair), pair.problem, f"on {pair.harness.label}", svg, rows, egress)
    for view in overview.agents:
        svg = draw_tree(platform_picture(view, overview.marked), f"Plugins of {overview.display_name(view)}")
        rows = [(plugin.name, _describe(use)) for plugin in view.plugins for use in plugin.uses]
        yield _Card(str(view.agent), view.problem, "PlatformAgent", svg, rows)


def _describe(use: Dependency) -> str:
    keys = f" [{', '.join(use.keys)}]" if use.keys else ""
    details = f" ({', '.join(use.details)})" if use.details else ""
    through = f" through {use.through}" if use.through else ""
    return f"{use.kind} {abbreviate_hashes(use.name)}{keys}{abbreviate_hashes(details)}{through}"


def _find_shared(overview: Overview) -> list[tuple[tuple[str, str], list[str]]]:
    """Return each dependency of several pairs or PlatformAgents, most used first.

    Each item is `((namespace, "KIND/NAME"), users)`, where `users` are those pairs and PlatformAgents.
    """
    users: defaultdict[tuple[str, str], list[str]] = defaultdict(list)

    def record(user: str, namespace: str, uses: Sequence[Dependency]) -> None:
        for key in {(use.resolve_namespace(namespace), abbreviate_hashes(use.label)) for use in uses}:
            users[key].append(user)

    for pair in overview.pairs:
        uses = [*pair.harness.uses, *(use for agent in pair.agents for use in agent.uses)]
        record(str(pair.pair), pair.pair.namespace, uses)
    for view in overview.agents:
        record(str(view.agent), view.agent.namespace, [use for plugin in view.plugins for use in plugin.uses])
    shared = [(key, names) for key, names in users.items() if len(names) > 1]
    return sorted(shared, key=lambda row: (-len(row[1]), row[0]))
