"""Build the JSON output of `kagent-render graph`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kagent_render.explain.impact import Impact
    from kagent_render.explain.overview import Dependency, Overview, PairView, PlatformView


def overview_document(overviews: Sequence[Overview]) -> dict[str, Any]:
    """Serialize all pairs and PlatformAgents with their dependencies."""
    return {
        "pairs": [_pair_json(pair) for overview in overviews for pair in overview.pairs],
        "platformAgents": [_platform_json(view) for overview in overviews for view in overview.agents],
    }


def impact_document(impacts: Sequence[Impact]) -> dict[str, Any]:
    """Serialize the queried objects, their dependents, and the chains that connect them."""
    return {
        "of": [origin for impact in impacts for origin in impact.origins],
        "reaches": [
            {
                "name": dependent.subject,
                "kind": "PlatformAgent" if dependent.subject.count("/") == 1 else "Pair",
                "ways": [{"through": list(chain.steps), "agent": chain.agent} for chain in dependent.chains],
            }
            for impact in impacts
            for dependent in impact.dependents
        ],
    }


def _pair_json(view: PairView) -> dict[str, Any]:
    return {
        "namespace": view.pair.namespace,
        "harness": {
            "name": view.harness.name,
            "variant": view.harness.variant or None,
            "source": view.harness.source,
            "uses": _dependencies_json(view.harness.uses),
        },
        "template": view.pair.template,
        "problem": view.problem or None,
        "agents": [
            {
                "path": agent.path,
                "name": agent.name,
                "template": agent.template,
                "isolation": agent.isolation.value,
                "parent": agent.parent,
                "runtime": agent.boundary,
                "source": agent.source,
                "uses": _dependencies_json(agent.uses),
            }
            for agent in view.agents
        ],
        "runtimes": [
            {
                "path": runtime.path,
                "actorTemplate": runtime.actor_template or None,
                "egress": list(runtime.egress),
                "bindings": list(runtime.bindings),
            }
            for runtime in view.runtimes
        ],
    }


def _platform_json(view: PlatformView) -> dict[str, Any]:
    return {
        "namespace": view.agent.namespace,
        "name": view.agent.name,
        "problem": view.problem or None,
        "source": view.source,
        "plugins": [
            {
                "name": plugin.name,
                "profile": plugin.profile,
                "status": plugin.status or None,
                "ready": plugin.ready,
                "rendered": plugin.rendered,
                "source": plugin.source,
                "uses": _dependencies_json(plugin.uses),
            }
            for plugin in view.plugins
        ],
    }


def _dependencies_json(uses: Sequence[Dependency]) -> list[dict[str, Any]]:
    return [
        {
            "kind": use.kind,
            "name": use.name,
            "keys": list(use.keys) if use.keys is not None else None,
            "details": list(use.details),
            "through": use.through or None,
            "source": use.path,
        }
        for use in uses
    ]
