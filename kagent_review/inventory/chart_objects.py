"""Find the objects that a project's agents use, and that only a Helm release supplies.

An agent often refers to `default-model-config`, which no manifest defines because kagent's chart creates it.
`kagent-apply run` and `tools` need such objects, and add them to the project.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kagent_render.common.formats.document import Document
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.sources.builds.built import with_default_namespace
from kagent_review.inventory.inferred import list_used
from kagent_review.inventory.kinds.helm import HelmSource
from kagent_review.inventory.links.graph import ObjectGraph
from kagent_review.inventory.links.references import Reference, is_agent, list_references
from kagent_review.inventory.view import open_view

_CHART_KINDS: Final = ("ModelConfig", "RemoteMCPServer", "ConfigMap")
"""The kinds that an agent may take from a chart, such as the ModelConfig `default-model-config`."""


def find_chart_objects(
    documents: Sequence[Document], options: RunOptions, progress: Progress
) -> list[Document]:
    """Return the models, MCP servers and prompts that a project lacks and that a Helm release supplies.

    If a chart cannot be built, its objects stay missing.
    """
    missing = list(_list_unresolved(documents))
    if not missing:
        return []
    inventory = open_view(options, progress).inventory
    found = {}
    for reference in missing:
        for document in inventory.graph.find(reference.kind, reference.namespace, reference.name):
            if any(isinstance(source, HelmSource) for source in inventory.owners[document]):
                placed = with_default_namespace(document, reference.namespace)
                found[placed.ref] = placed
    return list(found.values())


def _list_unresolved(documents: Sequence[Document]) -> Iterator[Reference]:
    """Yield the agents' references that lead to none of `documents`, and that a chart may satisfy."""
    graph = ObjectGraph(documents)
    for agent in filter(is_agent, documents):
        for document in list_used(graph, agent):
            for reference in list_references(document):
                if (
                    reference.is_compiled
                    and reference.kind in _CHART_KINDS
                    and not graph.find(reference.kind, reference.namespace, reference.name)
                ):
                    yield reference
