"""Decide which abilities follow from the API requests that a tool can make and its account may make.

The escalations are those of https://kubernetes.io/docs/concepts/security/rbac-good-practices/.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cache, lru_cache
from typing import Final, NamedTuple

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.formats.document import Document
from kagent_render.manifests.objects import get_field
from kagent_render.manifests.toolpins import Ability
from kagent_render.review.access.rbac import (
    ANY,
    EVERYTHING,
    Grant,
    Permission,
    Permissions,
    Rbac,
    parse_permissions,
)
from kagent_render.sources.routes import NamespacedName

# The response to an empty patch contains the whole object.
_SECRET_READS: Final = parse_permissions("get,list,watch,patch secrets")
_WRITES: Final = parse_permissions("create,update,patch,delete,deletecollection *.*")
_QUESTIONS: Final = parse_permissions("* *.authentication.k8s.io *.authorization.k8s.io")
_CONNECTIONS: Final = parse_permissions("* pods/exec pods/attach pods/portforward")
_IN_POD: Final = (Ability.READ_SECRETS, Ability.RUN_CODE, Ability.SEND_DATA)
_IN_CONTROL: Final = (*_IN_POD, Ability.CHANGE_CLUSTER)
_TOTAL: Final = (ANY, "kube-system")
"""Where an escalation gives the whole cluster. kube-system has the accounts of Kubernetes' controllers."""
_HERE: Final = "(here)"
"""Stands for any other namespace, so that a role is classified once for all its bindings."""


class _Escalation(NamedTuple):
    text: str
    abilities: tuple[Ability, ...]
    requests: Permissions
    is_cluster_wide: bool = False


_ESCALATIONS: Final = (
    _Escalation(
        "a new or edited Pod",
        _IN_POD,
        parse_permissions(
            "create,update,patch pods pods/ephemeralcontainers replicationcontrollers",
            "create,update,patch jobs.batch cronjobs.batch",
            "create,update,patch deployments.apps daemonsets.apps replicasets.apps statefulsets.apps",
            "create,update,patch rollouts.argoproj.io agents.kagent.dev mcpservers.kagent.dev",
        ),
    ),
    # A WebSocket connection needs only `get`.
    _Escalation("exec in a Pod", _IN_POD, parse_permissions("create,get pods/exec pods/attach")),
    _Escalation(
        "granting itself a role",
        _IN_CONTROL,
        parse_permissions(
            "bind,escalate roles.rbac.authorization.k8s.io clusterroles.rbac.authorization.k8s.io"
        ),
    ),
    _Escalation(
        "acting as another account",
        _IN_CONTROL,
        parse_permissions("create serviceaccounts/token", "impersonate serviceaccounts"),
    ),
    _Escalation(
        "acting as another user",
        _IN_CONTROL,
        parse_permissions("impersonate users groups", "approve signers.certificates.k8s.io"),
        is_cluster_wide=True,
    ),
    _Escalation(
        "the kubelet's API", _IN_CONTROL, parse_permissions("create,get nodes/proxy"), is_cluster_wide=True
    ),
    _Escalation(
        "an admission webhook",
        _IN_CONTROL,
        parse_permissions(
            "create,update,patch mutatingwebhookconfigurations.admissionregistration.k8s.io",
            "create,update,patch validatingwebhookconfigurations.admissionregistration.k8s.io",
        ),
        is_cluster_wide=True,
    ),
)


class Step(NamedTuple):
    """One link in the path to an ability. Finding its line is slow, so that waits until it is displayed."""

    text: str
    document: Document | None = None
    field: FieldPath = ()
    root: str = ""
    """The directory that the document's path is relative to."""

    def __str__(self) -> str:
        return (
            f"{self.text} ({_locate(self.document, self.field, self.root)})" if self.document else self.text
        )


@lru_cache(maxsize=4096)
def _locate(document: Document, field: FieldPath, root: str) -> str:
    position = document.position(field)
    return f"{posixpath.normpath(posixpath.join(root, position.path))}:{position.line}"


class Power(NamedTuple):
    """An ability that a tool gives to whoever can call it.

    Attributes:
        namespace: Where it applies: a namespace, `*` for all, or empty if it is not about the cluster.
        extent: How far it goes there, such as which objects can be deleted. `diff` compares this.
        via: The path from the tool to the ability.
        grant: The RBAC grant that allows it, if it needs one.
        qualifier: Words to add to the ability's description, such as `in a privileged container`.
    """

    ability: Ability
    namespace: str = ""
    extent: Permissions = EVERYTHING
    via: tuple[Step, ...] = ()
    grant: Grant | None = None
    qualifier: str = ""

    @property
    def assumption(self) -> str:
        """Why the ability is assumed. Empty if it follows from the manifests."""
        return self.grant.assumption if self.grant else ""


def named_extent(owner: str, name: str = ANY) -> Permissions:
    """Return the extent of an ability that RBAC does not measure, such as one tool of one server."""
    return frozenset({Permission("use", owner, name)})


@dataclass(frozen=True, slots=True, eq=False)
class Account:
    """A ServiceAccount and what it may do. `place` is the file or build of the workload that uses it."""

    name: NamespacedName
    grants: Sequence[Grant]
    place: str = ""

    def __str__(self) -> str:
        return f"ServiceAccount {'/'.join(self.name)}"


def _intersect(allowed: Permissions, requests: Permissions) -> Permissions:
    common = (permission.intersect(request) for permission in allowed for request in requests)
    return frozenset(filter(None, common))


@lru_cache(maxsize=4096)
def describe_grant(grant: Grant) -> tuple[Step, ...]:
    """Return the steps from an account to its rules. The first points at the line that binds the role."""
    if grant.binding is None:
        return ()
    kind, name = (get_field(grant.binding.value, "roleRef", key) for key in ("kind", "name"))
    bound = Step(f"{kind} {name}", grant.binding, ("roleRef",))
    if grant.role is None or not grant.role.path:
        return (bound,)
    text = "its rules" if grant.role.ref.name == name else f"aggregated ClusterRole {grant.role.ref.name}"
    return bound, Step(text, grant.role, ("rules",))


def list_direct_powers(grant: Grant, requests: Permissions, *, escalates: bool = True) -> Iterator[Power]:
    """Yield the abilities that those `requests` give that one grant allows.

    Set `escalates` if the model chooses the content of the requests, such as the manifest of a Pod.
    """
    via = describe_grant(grant)
    for power in _classify(
        grant.permissions, requests, escalates, grant.namespace if grant.namespace in _TOTAL else _HERE
    ):
        namespace = grant.namespace if power.namespace == _HERE else power.namespace
        yield Power(power.ability, namespace, power.extent, via + power.via, grant, power.qualifier)


@lru_cache(maxsize=4096)
def _classify(permissions: Permissions, requests: Permissions, escalates: bool, scope: str) -> list[Power]:
    """Return the abilities in `scope` that come from the `requests` that `permissions` allow."""
    allowed, powers = _intersect(permissions, requests), []
    writes = _intersect(allowed, _WRITES)
    # These store nothing. But a fixed command in a Pod, as in Cilium's tools, is run to make a change.
    ignored = _QUESTIONS | _CONNECTIONS if escalates else _QUESTIONS
    if writes := frozenset(write for write in writes if not write.is_within(ignored)):
        powers.append(Power(Ability.CHANGE_CLUSTER, scope, writes))

    # A patch counts as a read only if the model chooses the request. An empty name means every Secret.
    names = {read.name for read in _intersect(allowed, _SECRET_READS) if escalates or read.verb != "patch"}
    if "" in names:
        powers.append(Power(Ability.READ_SECRETS, scope))
    elif names:
        extent = frozenset(Permission("get", "", "secrets", name) for name in names)
        powers.append(
            Power(Ability.READ_SECRETS, scope, extent, qualifier=f"named {', '.join(sorted(names))}")
        )

    for escalation in _ESCALATIONS if escalates else ():
        if (scope == ANY or not escalation.is_cluster_wide) and _intersect(allowed, escalation.requests):
            abilities, reach = (_IN_CONTROL, ANY) if scope in _TOTAL else (escalation.abilities, scope)
            for ability in abilities:
                powers.append(
                    Power(
                        ability, "" if ability is Ability.SEND_DATA else reach, via=(Step(escalation.text),)
                    )
                )
    return _drop_repeated(powers)


def _drop_repeated(powers: Iterable[Power]) -> list[Power]:
    """Keep only the first, and so the most direct, way in which a grant gives an ability."""
    distinct: dict[object, Power] = {}
    for power in powers:
        distinct.setdefault((power.ability, power.namespace, power.extent, power.grant), power)
    return list(distinct.values())


class Cluster:
    """Finds accounts and their abilities.

    `other` is the RBAC of the version that this one is compared with. An account that either version mentions
    is managed in Git, so its first binding is a gain and removing its last binding is a loss.
    """

    def __init__(self, rbac: Rbac, other: Rbac) -> None:
        self._rbac = rbac
        self._other = other
        self._take_over = cache(self._list_powers_of_namespace)

    def find_account(
        self, name: NamespacedName, *, is_generated: bool = False, assumption: str = ""
    ) -> Account:
        """Return an account. With an `assumption`, or if it is defined outside Git, it may do anything.

        Set `is_generated` if a controller creates the account, without any roles.
        """
        grants = self._rbac.list_grants(name)
        # Kubernetes creates `default` in every namespace, without roles.
        if not (
            is_generated or name[1] == "default" or self._rbac.mentions(name) or self._other.mentions(name)
        ):
            assumption = assumption or f"ServiceAccount {'/'.join(name)} is not in the repository"
        if assumption:
            grants.append(Grant(ANY, EVERYTHING, assumption=assumption))
        return Account(name, grants)

    def list_powers(self, account: Account, requests: Permissions, *, escalates: bool = True) -> list[Power]:
        """Return the abilities of a tool that makes `requests` as `account`. See `list_direct_powers`."""
        powers: list[Power] = []
        for grant in account.grants:
            powers += list_direct_powers(grant, requests, escalates=escalates)
        # Running code counts as being able to make any request as the account.
        if _list_footholds(powers):
            for grant in account.grants:
                powers += list_direct_powers(grant, EVERYTHING)
        # A Pod can use any account of its namespace, which may in turn run Pods elsewhere.
        footholds, visited = _list_footholds(powers), {ANY}
        for foothold in footholds:
            # An assumed account may already do everything, so taking over others adds nothing.
            if foothold.namespace in visited or foothold.assumption:
                continue
            visited.add(foothold.namespace)
            via = (*foothold.via, Step(f"an account in {foothold.namespace}"))
            gained = [power._replace(via=via + power.via) for power in self._take_over(foothold.namespace)]
            footholds += _list_footholds(gained)
            powers += gained
        first = Step(str(account))
        return [power._replace(via=(first, *power.via)) for power in _drop_repeated(powers)]

    def _list_powers_of_namespace(self, namespace: str) -> list[Power]:
        distinct: dict[object, Power] = {}
        for grant in self._rbac.list_grants((namespace, ANY)):
            for power in list_direct_powers(grant, EVERYTHING):
                distinct.setdefault((power.ability, power.namespace, power.extent, power.assumption), power)
        return list(distinct.values())


def _list_footholds(powers: Iterable[Power]) -> list[Power]:
    return [power for power in powers if power.ability is Ability.RUN_CODE]
