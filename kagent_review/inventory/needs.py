"""Work out what the agents that are known so far reach, and which names lead nowhere yet."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from kagent_render.common.formats.document import Document
from kagent_render.manifests.objects import is_primary
from kagent_render.manifests.paths import MANIFEST_SUFFIXES
from kagent_review.inventory.blobs import split_words
from kagent_review.inventory.links.graph import ObjectGraph
from kagent_review.inventory.links.references import ANY

DEFAULT_NAMESPACE: Final = "kagent"
ROLE_KINDS: Final = frozenset(("RoleBinding", "ClusterRoleBinding", "ClusterRole", "Role"))

_TARGET_KINDS: Final = (
    "Service",
    "ServiceAccount",
    "MCPServer",
    "Gateway",
    "HTTPRoute",
    "Role",
    "ClusterRole",
)


@dataclass
class Needs:
    """What the agents that have been found so far refer to.

    Attributes:
        reached: The objects that they depend on, whether built or only written.
        names: The words of each name that nothing is known to provide.
        targets: The names of the Services, accounts and roles in `reached`. Any object may point at these.
        namespaces: The namespaces whose accounts an agent uses, or may be able to take over.
        consulted: The further objects that the risk rules read.
        releases: The labels of the releases that may provide a missing Service.
    """

    reached: set[Document] = field(default_factory=set)
    names: list[set[str]] = field(default_factory=list)
    targets: set[str] = field(default_factory=set)
    namespaces: set[str] = field(default_factory=set)
    consulted: set[Document] = field(default_factory=set)
    releases: set[str] = field(default_factory=set)


def find_needs(graph: ObjectGraph, start: Sequence[Document]) -> Needs:
    """Follow the references of some objects: agents, kagent's parts, and their deployers' settings."""
    reached = set(graph.follow(start))
    for service in (*graph.list_chart_services(), *graph.dead_ends):
        reached.update(graph.list_in_front(*service))
    needs = Needs(reached, _list_missing_names(graph), _list_targets(graph, reached))
    needs.namespaces = _find_namespaces(graph, reached)
    if start:
        needs.consulted.update(graph.list_consulted(reached))
        # kagent runs a server even if no agent uses it.
        servers = [*graph.find("MCPServer", None, ANY), *graph.find("RemoteMCPServer", None, ANY)]
        if unused := [server for server in servers if server not in reached and is_primary(server)]:
            # Their dead ends must not start a search for charts, so they get their own graph.
            needs.consulted.update(ObjectGraph(graph.objects).follow(unused))
    return needs


def _list_missing_names(graph: ObjectGraph) -> list[set[str]]:
    names = {name for _, name in graph.dead_ends}
    for reference in graph.missing:
        # A generator or a name prefix may produce these under a name that no manifest has.
        # `Source.settings` names the files of variables, which are not objects.
        if reference.kind in ("Secret", "ConfigMap") and not reference.name.endswith(MANIFEST_SUFFIXES):
            names.add(reference.name)
    return [words for words in map(split_words, names) if words]


def _list_targets(graph: ObjectGraph, reached: set[Document]) -> set[str]:
    names = {name for _, name in graph.dead_ends}
    names.update(reference.name for reference in graph.missing if reference.kind in _TARGET_KINDS)
    names.update(found.ref.name or "" for found in reached if found.ref.kind in _TARGET_KINDS)
    # Kubernetes defines these, and they are common words.
    return names - {"", "default", "view", "edit", "admin", "cluster-admin"}


def _find_namespaces(graph: ObjectGraph, reached: set[Document]) -> set[str]:
    """Return `Needs.namespaces`. Any role in a namespace may allow taking over the accounts there."""
    found = list({document.ref.namespace or DEFAULT_NAMESPACE for document in reached})
    by_subjects: dict[str, set[str]] = {}
    for binding in graph.objects:
        if binding.ref.kind == "RoleBinding" and binding.ref.namespace:
            by_subjects.setdefault(repr(binding.value.get("subjects")), set()).add(binding.ref.namespace)
    for namespace in found:
        for subjects in [text for text in by_subjects if namespace in text]:
            found += by_subjects.pop(subjects)
    return set(found)
