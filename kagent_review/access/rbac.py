"""Evaluate Kubernetes RBAC offline, to learn what a ServiceAccount may do.

A review has no cluster in which to run `kubectl auth can-i`. `Rbac` answers the same question from the roles
and bindings in Git, and from a copy of the built-in roles such as `edit`. It expands each rule of a role into
single `Permission`s, such as "delete pods", so that roles can be compared however their rules are grouped.

Where Git does not have the answer, we assume the most access. A role that is missing may allow everything,
and a namespace such as `${TEAM}` may be any.

The rules follow https://kubernetes.io/docs/reference/access-authn-authz/rbac/, and a property test compares
the answers with those of kube-apiserver.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping
from dataclasses import replace
from functools import cache
from importlib import resources
from itertools import product
from typing import Final, NamedTuple, TypeVar

from kagent_render.common.formats.document import Document
from kagent_render.common.formats.yaml_reader import read_yaml
from kagent_render.manifests.objects import get_field, get_list
from kagent_review.inventory.links.references import ANY, list_subjects
from kagent_review.inventory.links.routes import NamespacedName, matches_selector
from kagent_review.inventory.needs import ROLE_KINDS

_T = TypeVar("_T")

URL_GROUP: Final = "(URL)"
"""Stands for the API group in a permission for one of `nonResourceURLs`."""

_MAX_PERMISSIONS_PER_RULE: Final = 100_000

_OPERATOR_ROLES: Final = {
    "minimal": (
        "get,list,watch nodes namespaces pods pods/log services endpoints events configmaps serviceaccounts",
        "get,list,watch persistentvolumes persistentvolumeclaims resourcequotas limitranges",
        "get,list,watch deployments.apps statefulsets.apps daemonsets.apps replicasets.apps",
        "get,list,watch jobs.batch cronjobs.batch horizontalpodautoscalers.autoscaling",
        "get,list,watch networkpolicies.networking.k8s.io ingresses.networking.k8s.io",
        "get,list,watch poddisruptionbudgets.policy customresourcedefinitions.apiextensions.k8s.io",
        "get,list nodes.metrics.k8s.io pods.metrics.k8s.io",
    ),
    "local": ("get,list,watch platformagents.kubeagents.x-k8s.io platformagents.kubeagents.x-k8s.io/status",),
    "leader": ("get,list,watch,create,update,patch,delete leases.coordination.k8s.io", "get,patch pods"),
}
"""What `reconcileRBAC` in gke-labs/kube-agents@f4e8b934 grants a PlatformAgent. `minimal` is cluster-wide."""


class Permission(NamedTuple):
    """One verb on one resource. The first three fields may be `*`, and an empty `name` means any object."""

    verb: str
    group: str
    resource: str
    name: str = ""

    def is_within(self, permissions: Container[tuple[str, ...]]) -> bool:
        """Return whether one of `permissions` allows all that this one does."""
        groups = (URL_GROUP,) if self.group == URL_GROUP else (self.group, ANY)
        broader = product((self.verb, ANY), groups, _list_patterns(self.resource), (self.name, ""))
        return any(candidate in permissions for candidate in broader)

    def intersect(self, other: Permission) -> Permission | None:
        """Return the requests for API objects that both allow, or None. `other` must not have a `name`."""
        common = []
        for mine, theirs in (
            (self.verb, other.verb),
            (self.group, other.group),
            (self.resource, other.resource),
        ):
            if theirs in _list_patterns(mine):
                common.append(mine)
            elif mine in _list_patterns(theirs):
                common.append(theirs)
            else:
                return None
        return None if self.group == URL_GROUP else Permission._make((*common, self.name))

    @property
    def target(self) -> str:
        """The objects in kubectl's notation, such as `deployments.apps/scale web`."""
        resource, slash, subresource = self.resource.partition("/")
        group = "" if self.group in ("", URL_GROUP) else f".{self.group}"
        return f"{resource}{group}{slash}{subresource} {self.name}".strip()


Permissions = frozenset[Permission]
EVERYTHING: Final = frozenset({Permission(ANY, ANY, ANY), Permission(ANY, URL_GROUP, ANY)})


@cache
def _list_patterns(value: str) -> tuple[str, ...]:
    """Return the entries of a rule that would match a verb, a group or a resource."""
    # Kubernetes accepts `*/scale` for a subresource, but not `pods/*`.
    return value, ANY, f"*/{value.partition('/')[2]}"


def parse_permissions(*rules: str) -> Permissions:
    """Parse rules such as `get,list secrets deployments.apps/scale *.*`."""
    permissions = set()
    for rule in rules:
        verbs, *targets = rule.split()
        for verb, target in product(verbs.split(","), targets):
            qualified, slash, subresource = target.partition("/")
            resource, _, group = qualified.partition(".")
            permissions.add(Permission(verb, group, resource + slash + subresource))
    return frozenset(permissions)


class BoundRole(NamedTuple):
    """The permissions that one binding gives through one role.

    Attributes:
        namespace: Where they apply. `*` is the whole cluster.
        role: The role that has the rules. It may be aggregated into the one that `binding` names.
        assumption: Why the permissions are assumed. Empty if they were read from the role.
    """

    namespace: str
    permissions: Permissions
    binding: Document | None = None
    role: Document | None = None
    assumption: str = ""

    @property
    def assumptions(self) -> frozenset[str]:
        """`assumption` as a set, which is empty if nothing is assumed."""
        return frozenset(filter(None, [self.assumption]))


class Rbac:
    """The roles and bindings among the deployed `objects`, plus Kubernetes' built-in roles."""

    def __init__(self, objects: Iterable[Document]) -> None:
        # The copies of each role and binding, by kind and name, and then by namespace.
        self._objects: defaultdict[tuple[str, str], dict[str, list[Document]]] = defaultdict(dict)
        self._cluster_roles: list[Document] = []
        # The bindings for each namespace and name of an account. A group has the name `*`.
        self._bindings: defaultdict[str, dict[str, list[Document]]] = defaultdict(dict)
        self._read_rules = cache(_read_rules)
        self._aggregate = cache(self._list_aggregated)
        pending = [*objects, *_load_built_in_roles()]
        for document in pending:
            ref = document.ref
            # The operator creates roles for each PlatformAgent, which are therefore not in Git.
            if (ref.group, ref.kind) == ("kubeagents.x-k8s.io", "PlatformAgent"):
                pending += _generate_operator_roles(document)
            if ref.kind not in ROLE_KINDS or ref.group not in ("", "rbac.authorization.k8s.io"):
                continue
            by_namespace = self._objects[ref.kind, ref.name or ""]
            by_namespace.setdefault(_namespace_key(ref.namespace), []).append(document)
            if ref.kind == "ClusterRole":
                self._cluster_roles.append(document)
            for namespace, name in list_subjects(document):
                self._bindings[_namespace_key(namespace)].setdefault(name, []).append(document)

    def list_roles(self, account: NamespacedName) -> list[BoundRole]:
        """Return what a ServiceAccount may do. The name `*` stands for all accounts of the namespace."""
        namespace, name = account
        roles: list[BoundRole] = []
        for by_name in _select(self._bindings, namespace):
            subjects = list(by_name) if name == ANY else [name, ANY]
            for subject in subjects:
                for binding in by_name.get(subject, ()):
                    roles += self.resolve(binding, namespace)
        return roles

    def _find(self, kind: str, name: str, namespace: str | None) -> list[Document]:
        groups = _select(self._objects[kind, name], None if kind.startswith("Cluster") else namespace)
        return [document for group in groups for document in group]

    def resolve(self, binding: Document, default_namespace: str) -> Iterator[BoundRole]:
        """Yield what a binding grants. A RoleBinding without a namespace gets `default_namespace`."""
        ref = binding.ref
        namespace = ANY if ref.kind == "ClusterRoleBinding" else ref.namespace or default_namespace or ANY
        kind, name = (str(get_field(binding.value, "roleRef", key)) for key in ("kind", "name"))
        copies = self._find(kind, name, ref.namespace)
        roles = [role for copy in copies for role in self._aggregate(copy)]
        if not roles:
            assumption = f"the rules of {kind} {name} were not found"
            yield BoundRole(namespace, EVERYTHING, binding, assumption=assumption)
        for role in dict.fromkeys(roles):
            yield BoundRole(namespace, self._read_rules(role), binding, role)

    def _list_aggregated(self, top: Document) -> list[Document]:
        """Return the roles that supply a role's rules: itself, or those that it aggregates at any depth."""
        roles = [top]
        for role in roles:
            for selector in get_list(role.value, "aggregationRule", "clusterRoleSelectors"):
                for candidate in self._cluster_roles:
                    if candidate not in roles and matches_selector(selector, candidate.value):
                        roles.append(candidate)
        return [role for role in roles if role.value.get("rules") or not role.value.get("aggregationRule")]


def _generate_operator_roles(agent: Document) -> Iterator[Document]:
    """Yield the roles and bindings that kube-agents creates. The bindings have the agent's position."""
    namespace = agent.ref.namespace
    account = get_field(agent.value, "spec", "security", "serviceAccountName") or agent.ref.name
    subjects = [{"kind": "ServiceAccount", "name": account, "namespace": namespace}]
    for purpose, requests in _OPERATOR_ROLES.items():
        kind, home = ("ClusterRole", None) if purpose == "minimal" else ("Role", namespace)
        metadata = {"name": f"kubeagents:{purpose}:{namespace or ''}:{agent.ref.name}", "namespace": home}
        rules = [
            {"verbs": [verb], "apiGroups": [group], "resources": [resource]}
            for verb, group, resource, _ in parse_permissions(*requests)
        ]
        yield Document("", {"kind": kind, "metadata": metadata, "rules": rules}, agent.locator)
        binding = {"roleRef": {"kind": kind, "name": metadata["name"]}, "subjects": subjects}
        yield replace(agent, value={"kind": f"{kind}Binding", "metadata": metadata, **binding})


def _namespace_key(namespace: str | None) -> str:
    """Return "" for a namespace that could be any, because it is missing or is a Flux variable."""
    return "" if namespace is None or "${" in namespace else namespace


def _select(by_namespace: Mapping[str, _T], namespace: str | None) -> list[_T]:
    """Return the entries that may be in a namespace, including those whose own namespace is unknown."""
    key = _namespace_key(namespace)
    if not key:
        return list(by_namespace.values())
    return [by_namespace[found] for found in (key, "") if found in by_namespace]


@cache
def _load_built_in_roles() -> list[Document]:
    """Return the built-in roles. Their `path` is empty."""
    data = resources.files(__package__).joinpath("roles.yaml").read_bytes()
    return [Document("", role.value, role.locator) for role in read_yaml(data)]


def _read_rules(role: Document) -> Permissions:
    """Expand a role's rules into every combination of their verbs, groups, resources and names."""
    permissions: set[Permission] = set()
    for rule in get_list(role.value, "rules"):
        verbs, names = _read_list(rule, "verbs"), _read_list(rule, "resourceNames") or [""]
        for factors in (
            (verbs, _read_list(rule, "apiGroups"), _read_list(rule, "resources"), names),
            (verbs, [URL_GROUP], _read_list(rule, "nonResourceURLs"), [""]),
        ):
            # A small manifest could otherwise exhaust the reviewer's memory.
            if math.prod(map(len, factors)) > _MAX_PERMISSIONS_PER_RULE:
                return EVERYTHING
            permissions.update(map(Permission._make, product(*factors)))
    return frozenset(permissions)


def _read_list(rule: object, key: str) -> list[str]:
    # The API server reads null as "", which is the core group. A Flux variable could have any value.
    return [ANY if "${" in str(entry) else str(entry or "") for entry in get_list(rule, key)]
