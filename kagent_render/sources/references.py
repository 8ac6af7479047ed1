"""Follow references between Kubernetes objects of any kind, without knowing their schemas.

A string is a reference if its field's name, or a `kind` beside it, says so. An object without a namespace
matches every namespace. False matches are possible, but they only make a review stricter.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from functools import cache, cached_property
from typing import Any, Final, NamedTuple
from weakref import WeakKeyDictionary

from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.manifests.objects import (
    get_field,
    get_list,
    is_foreign_agent,
    is_input,
    is_primary,
    walk_fields,
)
from kagent_render.manifests.v0 import DEFAULT_MODEL, OLD_GROUP
from kagent_render.sources.routes import NamespacedName, Route, Routes, may_be_same, pod_template

ANY: Final = "*"
"""As the kind or name of a reference, matches every object."""

RBAC_GROUP: Final = "rbac.authorization.k8s.io"

_KIND_BY_FIELD: Final = {
    "secretstore": "SecretStore",
    "secret(?!key$)|credential": "Secret",
    "configmap|from$|datasources": "ConfigMap",
    "serviceaccount": "ServiceAccount",
    "claimname": "PersistentVolumeClaim",
    "modelconfig": "ModelConfig",
    "harnessref": "Harness",
    "egresspolic": "EgressPolicy",
    "^template(ref)?$": "AgentTemplate",
    "^agentref$": "PlatformAgent",
    "^agent$": "Agent",
    "^mcpserver$": "MCPServer",
    "^server$": "RemoteMCPServer",
    "^toolserver$": "ToolServer",
    "^memory$": "Memory",
    "refs?$": ANY,
}
"""Maps a pattern for a field's lower-case name to the kind that the field refers to. The first match wins."""

_ROUTING_FIELDS: Final = frozenset(("parentRefs", "backendRefs", "targetRefs", "targetRef"))
"""`Routes` follows these, and only for the requests that an agent can send."""
_POD_FIELDS: Final = frozenset(("deployment", "env", "envFrom", "volumes"))
_PROMPT_FIELDS: Final = frozenset(("systemMessageFrom", "systemPromptFrom", "dataSources"))
_SERVER_KINDS: Final = ("RemoteMCPServer", "MCPServer", "ToolServer")
_SECRET_PRODUCER: Final = re.compile("Secret(?!Store)|^Certificate$|^OnePasswordItem$")
_SERVICE_URL: Final = re.compile(r"(?:\w+://)?([\w-]+)(?:\.([\w-]+)(?:\.svc[\w.-]*)?)?(?::\d+)?(?:[/?]|$)")
_AGENT_KINDS: Final = (
    ("api.kagent.dev", "Agent"),
    (OLD_GROUP, "AgentTemplate"),
    ("kubeagents.x-k8s.io", "PlatformAgent"),
)
_ATTACHED_KINDS: Final = {"AgentTemplate": "Harness", "PlatformAgent": "AgentPlugin"}
"""These agents do not name the objects that attach to them, so all in their namespace count."""


class Reference(NamedTuple):
    """A possible reference to an object.

    Attributes:
        is_compiled: Whether the compiler resolves the reference, unlike one in a Pod's settings.
        is_prompt: Whether the object only supplies text for a prompt.
    """

    kind: str
    namespace: str | None
    name: str
    is_compiled: bool = False
    is_prompt: bool = False


def is_agent(document: Document) -> bool:
    """Return whether an object defines an agent of any version, as opposed to a part of one."""
    kind = document.ref.group, document.ref.kind
    return kind in _AGENT_KINDS or is_foreign_agent(*kind)


def is_installation(document: Document) -> bool:
    """Return whether an object can affect every agent, although none refers to it."""
    ref = document.ref
    # A ModelProviderConfig generates ModelConfigs. A kind that a later kagent adds could do anything.
    if ref.group in (OLD_GROUP, "api.kagent.dev"):
        return not is_input(document)
    # The controller's settings choose the agents' image, account and built-in tools, and who may call them.
    if ref.kind not in ("Deployment", "StatefulSet", "ConfigMap", "Service"):
        return False
    is_from_chart = get_field(document.value, "metadata", "labels", "app.kubernetes.io/name") == "kagent"
    pattern = r".*-(controller|server)" if is_from_chart else r"(.*-)?kagent-(controller|server|config)"
    return bool(re.fullmatch(pattern, ref.name or ""))


_references: Final[WeakKeyDictionary[Document, list[Reference]]] = WeakKeyDictionary()


def list_references(document: Document) -> list[Reference]:
    """Return the references in an object, including those that a controller adds."""
    if document not in _references:
        found = list(_list_implied(document))
        for key in ("spec", "roleRef"):
            _collect(document, document.value.get(key), (key,), found)
        _references[document] = list(dict.fromkeys(found))
    return _references[document]


def _collect(
    document: Document, value: Any, keys: tuple[str, ...], found: list[Reference], parent: Any = None
) -> None:
    """Add the references in `value` to `found`. `keys` is its path without list indexes."""
    if isinstance(value, dict):
        for key, child in value.items():
            if key not in _ROUTING_FIELDS:
                _collect(document, child, (*keys, key), found, value)
    elif isinstance(value, list):
        for child in value:
            _collect(document, child, keys, found)
    elif isinstance(value, str) and value and (kind := _guess_kind(keys)):
        siblings = as_mapping(parent) if keys[-1] == "name" else {}
        kind = str(siblings.get("kind") or ("Secret" if siblings.get("type") == "Secret" else kind))
        prefix, _, name = value.rpartition("/")  # kagent 0.x accepts `NAMESPACE/NAME`.
        namespace = prefix or str(siblings.get("namespace") or "") or document.ref.namespace
        is_compiled = kind not in ("Secret", ANY) and _POD_FIELDS.isdisjoint(keys) and is_primary(document)
        found.append(Reference(kind, namespace, name, is_compiled, not _PROMPT_FIELDS.isdisjoint(keys)))


@cache
def _guess_kind(keys: tuple[str, ...]) -> str | None:
    # In `secretRef.name`, it is the enclosing field that says what is named.
    field = next(key for key in reversed(keys) if key not in ("name", "ref")).lower()
    return next((kind for pattern, kind in _KIND_BY_FIELD.items() if re.search(pattern, field)), None)


def _list_implied(document: Document) -> Iterator[Reference]:
    ref, spec = document.ref, document.value.get("spec")
    if is_foreign_agent(ref.group, ref.kind):
        # kagent 0.x creates an account with the agent's name, so roles bound to that name apply to the agent.
        yield Reference("ServiceAccount", ref.namespace, ref.name or "")
        if not get_field(get_field(spec, "declarative") or spec, "modelConfig") and not get_field(
            spec, "byo"
        ):
            yield Reference("ModelConfig", ref.namespace, DEFAULT_MODEL, is_compiled=True)
    elif ref.kind in _ATTACHED_KINDS and is_agent(document):
        yield Reference(_ATTACHED_KINDS[ref.kind], ref.namespace, ANY, is_compiled=True)
    elif pod := pod_template(document):
        yield Reference(
            "ServiceAccount", ref.namespace, str(get_field(pod, "spec", "serviceAccountName") or "default")
        )
    # Labelling a Namespace can admit its agents to a shared model, server or agent.
    yield from _selector_references("Namespace", get_field(spec, "allowedNamespaces", "selector"))
    # A ClusterRole gains the rules of the roles that it aggregates. The built-in roles are not in Git.
    for selector in get_list(document.value, "aggregationRule", "clusterRoleSelectors"):
        yield from _selector_references("ClusterRole", selector)
    if get_field(document.value, "roleRef", "name") in ("view", "edit", "admin"):
        for role in ("view", "edit", "admin"):
            yield Reference("ClusterRole label", None, f"{RBAC_GROUP}/aggregate-to-{role}")
    # Repointing a model's Service sends the key and every conversation elsewhere.
    for field, text in walk_fields(spec, ("spec",)) if ref.kind == "ModelConfig" else ():
        if str(field[-1]).lower().endswith(("url", "host", "endpoint")) and (
            host := _SERVICE_URL.match(text)
        ):
            yield Reference("Service", host[2] or ref.namespace, host[1])


def _selector_references(kind: str, selector: object) -> Iterator[Reference]:
    keys = [get_field(expression, "key") for expression in get_list(selector, "matchExpressions")]
    for key in (*as_mapping(get_field(selector, "matchLabels")), *keys):
        yield Reference(f"{kind} label", None, str(key))


def _list_provided(document: Document) -> Iterator[tuple[str, object, object]]:
    """Yield the kind, namespace and name of each reference that should find an object."""
    ref, value = document.ref, document.value
    namespace = None if ref.kind.startswith("Cluster") else ref.namespace
    yield from ((ref.kind, namespace, ref.name), (ANY, namespace, ref.name), (ref.kind, namespace, ANY))
    if ref.kind in ("Namespace", "ClusterRole"):
        for key in as_mapping(get_field(value, "metadata", "labels")):
            yield f"{ref.kind} label", None, key
    elif ref.kind == "MCPServer" and ref.group == OLD_GROUP:  # kmcp creates a Service with the server's name.
        yield "Service", namespace, ref.name
    elif ref.kind.endswith("RoleBinding"):
        for subject in get_list(value, "subjects"):
            yield _identify_subject(subject)
    elif _SECRET_PRODUCER.search(ref.kind):
        # Operators name the Secret after their own object, or in a field such as `target.name`.
        yield "Secret", namespace, ref.name
        for field, text in walk_fields(value.get("spec"), ("spec",)):
            if str(field[-1]).lower().endswith("name") and "secretStoreRef" not in field:
                yield "Secret", namespace, text


def _identify_subject(subject: object) -> tuple[str, object, object]:
    """Return the kind, namespace and name of a binding's subject. A User or Group can stand for accounts."""
    name = str(get_field(subject, "name"))
    match name.split(":"):
        case ["system", "serviceaccount", namespace, account]:
            return "ServiceAccount", namespace, account
        case ["system", "serviceaccounts" | "authenticated", *namespaces]:
            return "all accounts", next(iter(namespaces), None), ANY
    return str(get_field(subject, "kind")), get_field(subject, "namespace"), name


class ObjectGraph:
    """The references among some objects.

    Attributes:
        missing: Collects the references that `follow` met and that match no object.
        dead_ends: Collects the Services at which the route to an MCP server ended without a workload.
    """

    def __init__(self, objects: Iterable[Document]) -> None:
        self.objects = list(objects)
        self.missing: set[Reference] = set()
        self.dead_ends: set[NamespacedName] = set()
        self._index: defaultdict[tuple[str, str], list[tuple[object, Document]]] = defaultdict(list)
        self._resolved: dict[Reference, list[Document]] = {}
        for document in self.objects:
            for kind, namespace, name in _list_provided(document):
                self._index[kind, str(name)].append((namespace, document))

    def find(self, kind: str, namespace: str | None, name: str) -> list[Document]:
        """Return every copy of an object, and the objects that create it or grant roles to it."""
        return [
            document for scope, document in self._index.get((kind, name), ()) if may_be_same(scope, namespace)
        ]

    def list_names(self, kind: str) -> list[str]:
        """Return the names under which `find` has objects of a kind, in any namespace."""
        return [name for indexed_kind, name in self._index if indexed_kind == kind and name != ANY]

    def resolve(self, reference: Reference) -> list[Document]:
        """Return the objects that a reference may point to. Callers must not modify the result."""
        if reference not in self._resolved:
            found = self.find(reference.kind, reference.namespace, reference.name)
            if not found:
                self.missing.add(reference)
            if reference.kind == "ServiceAccount":
                found += self.find("all accounts", reference.namespace, ANY)
            elif reference.kind == "Service" and reference.is_compiled:
                # kagent 0.x takes it as an MCP server.
                found += self._visit(self._routes.trace(reference.name, reference.namespace or ""))
            elif reference.name == "kagent-tool-server" and not found:
                # kagent's chart was not built, but Git may still grant roles to its tool server.
                found = self.resolve(Reference("ServiceAccount", reference.namespace, "kagent-tools"))
            self._resolved[reference] = found
        return self._resolved[reference]

    def route(self, document: Document) -> list[Document]:
        """Return the objects between an MCP server's manifest and its workloads. Other objects have none."""
        if document.ref.kind not in _SERVER_KINDS or not is_primary(document):
            return []
        return self._visit(self._routes.trace_server(document))[1:]

    def follow(self, start: Iterable[Document]) -> list[Document]:
        """Return `start` and every object that it depends on, directly or indirectly."""
        found = dict.fromkeys(start)
        pending, seen = list(found), set[Reference]()
        while pending:
            document = pending.pop()
            targets = self.route(document)
            for reference in list_references(document):
                if reference not in seen:
                    seen.add(reference)
                    targets += self.resolve(reference)
            for target in targets:
                if target not in found:
                    found[target] = None
                    pending.append(target)
        return list(found)

    def _visit(self, route: Route) -> list[Document]:
        self.dead_ends.update(route.dead_ends)
        objects = list(route.objects)
        # Charts usually give a Service and its Pods' account the same name.
        for namespace, name in route.dead_ends:
            objects += self.resolve(Reference("ServiceAccount", namespace, name))
        return objects

    @cached_property
    def _routes(self) -> Routes:
        return Routes(self.objects)
