"""Find the pairs and PlatformAgents that a change to an object would affect.

Edges point from a dependency to its user. Each ConfigMap or Secret key has its own vertex, so a query for one
key returns only the users of that key. A "subject" is a pair or a PlatformAgent.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

import networkx as nx

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator

    from kagent_render.explain.overview import Dependency, Overview, PairView, PlatformView

    Vertex = tuple[str, ...]
    Graph = nx.DiGraph[Vertex]

_OBJECT: Final = "object"
_KEY: Final = "key"
_ANY_KEY: Final = "any key"
_FILE: Final = "file"
_ALIAS: Final = "spelling"
_AGENT: Final = "agent"
_SUBJECT: Final = "subject"
_NO_NAMESPACE: Final = ""

_MAX_CHAINS: Final = 64


@dataclass(frozen=True, slots=True)
class DependencyChain:
    """A chain of references from the queried object to a pair or PlatformAgent.

    `agent` names the affected sub-agent (by binding path) or plugin. It is None if the whole pair or
    PlatformAgent is affected.
    """

    steps: tuple[str, ...]
    agent: str | None = None


@dataclass(frozen=True, slots=True)
class Dependent:
    """An affected pair or PlatformAgent, named by `subject`."""

    subject: str
    chains: tuple[DependencyChain, ...]


@dataclass(frozen=True, slots=True)
class Impact:
    """The objects that the user asked about, as `NAMESPACE/KIND/NAME`, and the agents that use them."""

    origins: tuple[str, ...]
    dependents: tuple[Dependent, ...]

    @property
    def marked(self) -> frozenset[tuple[str, str]]:
        """The affected nodes to highlight, as (pair, binding path) or (PlatformAgent, plugin name) tuples."""
        return frozenset(
            (dependent.subject, chain.agent or "")
            for dependent in self.dependents
            for chain in dependent.chains
        )


class DependencyGraph:
    """The dependency graph of one project."""

    def __init__(self, overview: Overview) -> None:
        self._graph: Graph = nx.DiGraph()
        self._subjects: list[str] = []
        self._config = (_OBJECT, _NO_NAMESPACE, "RenderConfig", "kagent-render")
        self._add_object(self._config, overview.config)
        for declared in overview.objects:
            self._add_object((_OBJECT, declared.namespace, declared.kind, declared.name), declared.path)
        for use in overview.settings:
            self._add_dependency(use, self._config, _NO_NAMESPACE)
        for pair in overview.pairs:
            self._add_pair(pair)
        for view in overview.agents:
            self._add_platform(view)

    def find(self, query: str) -> list[Vertex]:
        """Find the vertices that match `[NAMESPACE/]KIND/NAME[/KEY]`, an artifact, an image or a digest."""
        matches = self._find_objects(query)
        alias = (_ALIAS, query)
        return matches or [vertex for vertex in (alias,) if vertex in self._graph]

    def find_file(self, path: str) -> list[Vertex]:
        """Find the vertex for a source file, given its path relative to the project."""
        return [vertex for vertex in ((_FILE, path),) if vertex in self._graph]

    def object_labels(self) -> list[str]:
        """Return every object's `KIND/NAME`, sorted."""
        return sorted({"/".join(vertex[2:]) for vertex in self._graph if vertex[0] == _OBJECT})

    def impact(self, origins: Collection[Vertex]) -> Impact:
        """Return everything that depends on any of the given vertices."""
        chains: dict[str, list[DependencyChain]] = {}
        for origin in origins:
            for subject, chain in self._find_chains(origin):
                recorded = chains.setdefault(subject, [])
                if chain not in recorded and len(recorded) < _MAX_CHAINS:
                    recorded.append(chain)
        dependents = (Dependent(name, tuple(chains[name])) for name in self._subjects if name in chains)
        return Impact(tuple(dict.fromkeys(map(_qualified_name, origins))), tuple(dependents))

    def _find_chains(self, origin: Vertex) -> Iterator[tuple[str, DependencyChain]]:
        """Yield each chain of references from `origin`, with the pair or PlatformAgent that it reaches."""
        descendants = nx.descendants(self._graph, origin)
        targets = {vertex for vertex in descendants if vertex[0] in (_AGENT, _SUBJECT)}
        subgraph = self._graph.subgraph({origin, *descendants})
        matches: dict[Vertex, list[DependencyChain]] = {}
        for path in nx.all_simple_paths(subgraph, origin, targets) if targets else ():
            steps = tuple(dict.fromkeys(filter(None, map(_label, path[:-1]))))
            agent = path[-1][2] if path[-1][0] == _AGENT else None
            matches.setdefault(path[-1], []).append(DependencyChain(steps, agent))
        for target in self._graph:
            yield from ((target[1], chain) for chain in matches.get(target, ()))

    def _find_objects(self, query: str) -> list[Vertex]:
        parts = query.split("/")
        for start, namespace in ((0, None), (1, parts[0])):
            kind, rest = "".join(parts[start : start + 1]), parts[start + 1 :]
            if len(rest) >= 1 and (matches := self._find_by_kind(kind, rest, namespace)):
                return matches
        return []

    def _find_by_kind(self, kind: str, rest: list[str], namespace: str | None) -> list[Vertex]:
        candidates = [
            vertex
            for vertex in self._graph
            if vertex[0] == _OBJECT
            and vertex[2].casefold() == kind.casefold()
            and namespace in (None, vertex[1])
        ]
        exact = [vertex for vertex in candidates if vertex[3] == "/".join(rest)]
        if exact or len(rest) != 2:
            return exact
        keyed = [(_KEY, *vertex[1:], rest[1]) for vertex in candidates if vertex[3] == rest[0]]
        unknown = [(_ANY_KEY, *vertex[1:]) for vertex in candidates if vertex[3] == rest[0]]
        return [vertex for vertex in (*keyed, *unknown) if vertex in self._graph]

    def _add_pair(self, pair: PairView) -> None:
        namespace, name = pair.pair.namespace, str(pair.pair)
        subject = (_SUBJECT, name)
        self._subjects.append(name)
        self._graph.add_edge(self._config, subject)
        harness = (_OBJECT, namespace, "Harness", pair.harness.name)
        self._graph.add_edge(harness, subject)
        self._add_object(harness, pair.harness.source)
        self._add_dependencies(pair.harness.uses, harness, namespace)
        agent_object = (_OBJECT, namespace, "Agent", pair.pair.template)
        if pair.has_agent_object:
            self._graph.add_edge(agent_object, (_AGENT, name, "") if pair.agents else subject)
        for agent in pair.agents:
            template = (_OBJECT, namespace, agent.template_kind, agent.template)
            vertex = (_AGENT, name, agent.path)
            self._add_object(template, agent.source)
            self._graph.add_edge(template, vertex)
            for use in agent.uses:  # Agents that share a template do not share their EgressPolicies
                self._add_dependency(use, agent_object if use.kind == "EgressPolicy" else template, namespace)

    def _add_platform(self, view: PlatformView) -> None:
        namespace, name = view.agent.namespace, str(view.agent)
        subject = (_SUBJECT, name)
        self._subjects.append(name)
        self._graph.add_edge(self._config, subject)
        agent = (_OBJECT, namespace, "PlatformAgent", view.agent.name)
        self._graph.add_edge(agent, subject)
        self._add_object(agent, view.source)
        for plugin in view.plugins:
            vertex = (_OBJECT, namespace, "AgentPlugin", plugin.name)
            self._add_object(vertex, plugin.source)
            self._graph.add_edge(vertex, (_AGENT, name, plugin.name))
            self._add_dependencies(plugin.uses, vertex, namespace)

    def _add_dependencies(self, uses: Iterable[Dependency], user: Vertex, namespace: str) -> None:
        for use in uses:
            self._add_dependency(use, user, namespace)

    def _add_dependency(self, use: Dependency, user: Vertex, namespace: str) -> None:
        used = (_OBJECT, use.resolve_namespace(namespace), use.kind, use.name)
        if use.through:
            kind, _, name = use.through.partition("/")
            user = (_OBJECT, namespace, kind, name)
        self._add_object(used, use.path)
        for alias in (*use.aliases, *((use.name,) if use.aliases else ())):
            self._graph.add_edge((_ALIAS, alias), used)
        for key in use.keys or ():
            self._graph.add_edge(used, (_KEY, *used[1:], key))
            self._graph.add_edge((_KEY, *used[1:], key), user)
        if use.keys is None:
            self._graph.add_edge(used, (_ANY_KEY, *used[1:]))
            self._graph.add_edge((_ANY_KEY, *used[1:]), user)
        elif not use.keys:
            self._graph.add_edge(used, user)

    def _add_object(self, defined: Vertex, path: str | None) -> None:
        self._graph.add_node(defined)
        if path:
            self._graph.add_edge((_FILE, path), defined)


def _label(vertex: Vertex) -> str:
    """Return the display name of a vertex for an object or a ConfigMap or Secret key, or else ""."""
    if vertex[0] in (_OBJECT, _KEY):
        return "/".join(vertex[2:])
    return ""


def _qualified_name(vertex: Vertex) -> str:
    if vertex[0] in (_FILE, _ALIAS):
        return vertex[1]
    return "/".join(filter(None, vertex[1:]))
