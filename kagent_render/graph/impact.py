"""Find the agents and PlatformAgents that a change to an object, file, artifact or image would affect.

A route is a chain of references that ends at an agent, such as Secret -> ModelConfig -> AgentTemplate. An
agent is affected if one of its routes contains the queried object.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from kagent_render.compiler.output.layout import Owner
from kagent_render.graph.overview import Dependency, Marked, Overview, PairView, PlatformView

_Route = tuple[str | None, tuple[Dependency, ...]]
"""A sub-agent path or plugin name (None for the whole agent), and the chain of objects that leads to it."""


@dataclass(frozen=True, slots=True)
class DependencyChain:
    """A chain of references, each as `KIND/NAME`, from the queried object to an agent or PlatformAgent.

    `agent` names the affected sub-agent (by path, such as `reviewer/critic`) or plugin. It is None if the
    whole agent or PlatformAgent is affected.
    """

    steps: tuple[str, ...]
    agent: str | None = None


Impact = dict[Owner, list[DependencyChain]]


def find_impact(overview: Overview, query: str, path: str) -> Impact | None:
    """Return the agents that depend on the object `query`, or on the project-relative file `path`.

    `query` is `[NAMESPACE/]KIND/NAME[/KEY]`, an artifact, an image or a digest. The result is None if
    nothing of that name is defined or used.
    """
    impact: Impact = {}
    for owner, (agent, steps) in _list_routes(overview):
        for index, step in enumerate(steps):
            if label := _match(step, owner.namespace, query, path):
                chain = DependencyChain((label, *(later.label for later in steps[index + 1 :])), agent)
                if chain not in impact.setdefault(owner, []):
                    impact[owner].append(chain)
    declared = (
        _match(Dependency(declared.kind, declared.name, path=declared.path), declared.namespace, query, path)
        for declared in overview.objects
    )
    return impact if impact or any(declared) else None


def list_objects(overview: Overview) -> set[str]:
    """Return the `KIND/NAME` of every object that is defined or used."""
    used = {step.label for _, (_, steps) in _list_routes(overview) for step in steps}
    return used | {f"{declared.kind}/{declared.name}" for declared in overview.objects}


def mark_affected(impact: Impact) -> Marked:
    """Return the nodes to highlight in a diagram."""
    return frozenset((str(owner), chain.agent or "") for owner, chains in impact.items() for chain in chains)


def _match(step: Dependency, namespace: str, query: str, path: str) -> str | None:
    """Return `KIND/NAME[/KEY]` if the dependency `step` matches the query, or else None."""
    if path == step.path or (step.aliases and query in (step.name, *step.aliases)):
        return step.label
    for text in (query, query.removeprefix(f"{namespace}/")):
        kind, _, rest = text.partition("/")
        if kind.casefold() == step.kind.casefold():
            name, _, key = rest.rpartition("/")
            if rest == step.name:
                return step.label
            if name == step.name and (step.keys is None or key in step.keys):
                return f"{step.label}/{key}"
    return None


def _list_routes(overview: Overview) -> Iterator[tuple[Owner, _Route]]:
    config = Dependency("RenderConfig", "kagent-render", path=overview.config)
    shared = list(_routes_through(config, overview.settings, None))
    for pair in overview.pairs:
        yield from ((pair.pair, route) for route in (*shared, *_pair_routes(pair)))
    for view in overview.platform_agents:
        yield from ((view.agent, route) for route in (*shared, *_platform_routes(view)))


def _pair_routes(pair: PairView) -> Iterator[_Route]:
    harness = Dependency("Harness", pair.harness.name, path=pair.harness.source)
    yield from _routes_through(harness, pair.harness.uses, None)
    owner = Dependency("Agent", pair.pair.template, path=pair.agent_source)
    if pair.agent_source is not None:
        yield "" if pair.agents else None, (owner,)
    for agent in pair.agents:
        template = Dependency(agent.template_kind, agent.template, path=agent.source)
        for path, steps in _routes_through(template, agent.uses, agent.path):
            # An EgressPolicy belongs to the Agent, not to a template that other Agents may share.
            yield path, (*steps[:-1], owner) if any(step.kind == "EgressPolicy" for step in steps) else steps


def _platform_routes(view: PlatformView) -> Iterator[_Route]:
    yield None, (Dependency("PlatformAgent", view.agent.name, path=view.source),)
    for plugin in view.plugins:
        user = Dependency("AgentPlugin", plugin.name, path=plugin.source)
        yield from _routes_through(user, plugin.uses, plugin.name)


def _routes_through(user: Dependency, uses: Sequence[Dependency], agent: str | None) -> Iterator[_Route]:
    """Yield each chain of references that ends at `user`: one per dependency in `uses`, and `user` alone."""
    yield agent, (user,)
    direct = {use.label: use for use in uses if not use.through}
    for use in uses:
        yield agent, (use, direct[use.through], user) if use.through else (use, user)
