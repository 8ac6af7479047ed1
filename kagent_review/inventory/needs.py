"""Work out what the known agents depend on, and which of their references lead nowhere yet.

`search.py` calls `find_needs` in each round, and `reasons.py` uses the result to decide what to build next.
For example, if an agent calls `http://tools.shop:8080` and no known workload answers there, the name `tools`
becomes a need. A chart or kustomization that may create a Service of that name is then built.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from kagent_render.common.formats.document import Document
from kagent_render.common.values import index_by
from kagent_render.manifests.objects import get_field, get_list, is_primary, walk_strings
from kagent_render.manifests.paths import MANIFEST_SUFFIXES
from kagent_review.inventory.blobs import split_words, walk_texts
from kagent_review.inventory.links.graph import ObjectGraph
from kagent_review.inventory.links.references import (
    ANY,
    RBAC_GROUP,
    Reference,
    is_agent,
    list_references,
    list_subjects,
)
from kagent_review.inventory.links.routes import NamespacedName, may_be_same

DEFAULT_NAMESPACE: Final = "kagent"
ROLE_KINDS: Final = frozenset(("RoleBinding", "ClusterRoleBinding", "ClusterRole", "Role"))
COMMON_NAMES: Final = frozenset(("", ANY, "default", "view", "edit", "admin", "cluster-admin"))
"""Names that are built in or are everyday words. Finding one in a file does not link the file to an agent."""
BUILT_IN_LABELS: Final = frozenset(f"{RBAC_GROUP}/aggregate-to-{role}" for role in ("view", "edit", "admin"))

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
        names: The names of the Services, Secrets and ConfigMaps that are still missing, each split into
            words. A build may assemble such a name from parts, as kustomize's `namePrefix` does.
        targets: The names of the Services, accounts, routes and roles that they use. An object that points
            at one of these, such as an Ingress or a RoleBinding, can change an agent's access.
        aliases: The hosts and Pod labels at which the route to an MCP server leaves the known objects.
        accounts: The ServiceAccounts that they use, as `(namespace, name)`. An unknown namespace is empty.
        footholds: The namespaces in which they may be able to run a Pod, and so use any ServiceAccount.
            An empty string stands for any namespace.
        namespaces: The namespaces of the objects in `reached`, and `footholds`.
        roles: The names of the roles of all those accounts.
        role_labels: The keys of the labels that aggregate a ClusterRole into one of those roles.
        references: Every reference that was followed, and those that sources look up in order to be built.
        consulted: Further objects that the risk rules read, such as MCP servers that no agent uses.
        releases: The labels of the Helm releases that may provide a missing Service.
    """

    reached: set[Document] = field(default_factory=set)
    names: list[set[str]] = field(default_factory=list)
    targets: set[str] = field(default_factory=set)
    aliases: set[str] = field(default_factory=set)
    accounts: set[NamespacedName] = field(default_factory=set)
    footholds: set[str] = field(default_factory=set)
    namespaces: set[str] = field(default_factory=set)
    roles: set[str] = field(default_factory=set)
    role_labels: set[str] = field(default_factory=set)
    references: set[Reference] = field(default_factory=set)
    consulted: set[Document] = field(default_factory=set)
    releases: set[str] = field(default_factory=set)


def find_needs(graph: ObjectGraph, start: Sequence[Document], is_built: Callable[[Document], bool]) -> Needs:
    """Follow the references of some objects, and return all that they depend on.

    Args:
        graph: The objects that are known so far.
        start: The agents, the objects of kagent's installation, and the settings of their deployers.
        is_built: Returns whether an object is the result of a build, and so has its final namespace.
    """
    reached = set(graph.follow(start))
    # An Ingress to kagent's UI or to a tool server matters even if we have not found that Service.
    for service in (*graph.list_chart_services(), *graph.dead_ends):
        reached.update(graph.list_in_front(*service))
    # kagent creates a Service with each agent's name. If Git defines that Service, it may lead to other Pods,
    # and the rule `exposure` then reads their policies.
    for agent in filter(is_agent, start):
        namespace, name = agent.ref.namespace or "", agent.ref.name or ""
        if graph.select(namespace, "Service", name):
            for hop in graph.trace(f"{name}.{namespace}.svc", namespace).objects:
                reached.update([hop, *graph.list_policies(hop, namespace)])
    needs = Needs(reached, _list_missing_names(graph), _list_targets(graph, reached))
    needs.aliases.update(_list_aliases(graph, reached))
    needs.references.update(graph.list_followed())
    needs.accounts = {
        (used.namespace or "", used.name) for used in needs.references if used.kind == "ServiceAccount"
    }
    _follow_roles(graph, needs, is_built)
    needs.namespaces = {document.ref.namespace or DEFAULT_NAMESPACE for document in reached} | needs.footholds
    if start:
        needs.consulted.update(graph.list_consulted(reached))
        # kagent runs a server even if no agent uses it.
        servers = [*graph.find("MCPServer", None, ANY), *graph.find("RemoteMCPServer", None, ANY)]
        unused = [server for server in servers if server not in reached and is_primary(server)]
        if unused:
            # A graph remembers the Services that it could not resolve, and we then search for their charts.
            # An unused server does not justify that, so we follow it in a separate graph.
            needs.consulted.update(ObjectGraph(graph.objects).follow(unused))
    return needs


def _list_missing_names(graph: ObjectGraph) -> list[set[str]]:
    """Return the words of each missing object's name, such as `{"prod", "tools"}` for `prod-tools`."""
    names = {name for _, name in graph.dead_ends}
    for reference in graph.missing:
        # A generator or a name prefix may produce these under a name that no manifest has.
        # `Source.settings` names the files of variables, which are not objects.
        if reference.kind in ("Secret", "ConfigMap") and not reference.name.endswith(MANIFEST_SUFFIXES):
            names.add(reference.name)
    return [words for words in map(split_words, names) if words]


def _list_targets(graph: ObjectGraph, reached: set[Document]) -> set[str]:
    """Return the names of the Services, accounts, routes and roles that agents refer to."""
    names = {name for _, name in graph.dead_ends}
    names.update(reference.name for reference in graph.missing if reference.kind in _TARGET_KINDS)
    names.update(found.ref.name or "" for found in reached if found.ref.kind in _TARGET_KINDS)
    return names - COMMON_NAMES


def _list_aliases(graph: ObjectGraph, reached: set[Document]) -> Iterator[str]:
    """Yield the outside hosts of MCP servers, and the labels that a Service without Pods selects."""
    for document in reached:
        ref = document.ref
        if ref.kind in ("RemoteMCPServer", "ToolServer"):
            yield from graph.trace_server(document).external_hosts
        elif ref.kind == "Service" and any(name == ref.name for _, name in graph.dead_ends):
            yield from walk_strings(get_field(document.value, "spec", "selector"))


def _follow_roles(graph: ObjectGraph, needs: Needs, is_built: Callable[[Document], bool]) -> None:
    """Add to `needs` the roles of the accounts that agents use or can take over.

    Whoever can run a Pod in a namespace can use every ServiceAccount there. So a role in a namespace may
    lead to that namespace's accounts, to their roles, and from there to further namespaces.

    This must find at least the namespaces that `Accounts.list_powers` in access/powers.py does, or their
    bindings would never be built. We therefore assume that any role allows it, unless the role only reads.
    """
    bindings = [*graph.select("", "RoleBinding"), *graph.select("", "ClusterRoleBinding")]
    by_subject_namespace = index_by(bindings, lambda binding: {home for home, _ in list_subjects(binding)})
    pending = [found for found in needs.reached if found.ref.kind in (*ROLE_KINDS, "PlatformAgent")]
    seen = set(pending)
    for document in pending:  # The list grows as we find more roles and bindings.
        roles = _find_roles(graph, needs, document) if document.ref.kind in ROLE_KINDS else []
        # We can tell that a role only reads if we have its final rules. A built-in role is not in Git, and a
        # patch may still change a role that has not been built.
        is_known = roles and get_field(document.value, "roleRef", "name") not in COMMON_NAMES
        is_harmless = is_known and all(is_built(role) and _only_reads(role) for role in roles)
        linked = list(roles)
        if is_built(document) and not is_harmless:
            for namespace in _list_footholds(document) - needs.footholds:
                needs.footholds.add(namespace)
                # Take the bindings out of the index, so that we follow each namespace only once.
                matching = [home for home in by_subject_namespace if may_be_same(home, namespace)]
                for home in matching:
                    linked += by_subject_namespace.pop(home)
        new = set(linked) - seen
        seen |= new
        pending += new
    needs.consulted |= seen


def _only_reads(role: Document) -> bool:
    """Return whether a role certainly allows nothing but reading objects."""
    for rule in get_list(role.value, "rules"):
        # For a subresource such as `pods/exec`, the verb `get` is enough to run a command. A wildcard or a
        # variable could stand for such a subresource.
        if any(re.search(r"[*/$]", resource) for resource in walk_texts(get_field(rule, "resources"))):
            return False
        if any(verb not in ("get", "list", "watch") for verb in get_list(rule, "verbs")):
            return False
    return not role.value.get("aggregationRule")


def _list_footholds(document: Document) -> set[str]:
    """Return the namespaces in which an object grants a role. An empty string stands for any namespace.

    A PlatformAgent counts as a binding, because its operator, kube-agents, creates one for it.
    """
    if document.ref.kind not in ("RoleBinding", "PlatformAgent"):
        return set()
    if document.ref.namespace:
        namespaces = {document.ref.namespace}
    elif document.ref.kind == "RoleBinding":
        # We assume that a binding without a namespace is deployed beside its accounts.
        namespaces = {home for home, _ in list_subjects(document)}
    else:
        namespaces = {""}
    # A namespace with an unresolved variable could be any namespace.
    return {"" if "${" in namespace else namespace for namespace in namespaces}


def _find_roles(graph: ObjectGraph, needs: Needs, document: Document) -> list[Document]:
    """Return the role of a binding, or the roles that a ClusterRole aggregates, and note their names."""
    references = list(list_references(document))
    # It may aggregate a built-in role, which is not in Git and aggregates others in turn.
    if document.value.get("aggregationRule"):
        references += (Reference("ClusterRole label", None, key) for key in BUILT_IN_LABELS)
    roles = []
    for kind, namespace, name, *_ in references:
        if kind == "ClusterRole label":
            needs.role_labels.add(name)
        elif name not in COMMON_NAMES:
            needs.roles.add(name)
        roles += graph.find(kind, namespace, name)
    return roles
