"""Garbage collection of unused ActorTemplates.

An ActorTemplate rendered for this repository is deleted once it has been unused for a grace period. It is
in use if the latest commit names it, an instance runs it, or new instances would start from it. If any of
that cannot be determined, for example because the store is down, nothing is deleted.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, Protocol, TypeVar

from kagent_apply.controller.client import ACTOR_TEMPLATES, KubernetesApi
from kagent_apply.controller.commit_status import CommitStatus
from kagent_apply.controller.events import ControllerEvent, EventHandler, EventKind
from kagent_apply.controller.informer import ClusterCache, SyncState
from kagent_apply.controller.objects import LiveTemplate
from kagent_apply.model.errors import DriverError
from kagent_apply.model.instance import AgentName, PreparedRevision
from kagent_apply.revisions.status import NotServed, Revisions
from kagent_apply.store.interface import StoreError
from kagent_apply.store.sql import SqlStore
from kagent_render.compiler.targets.base import base_name

_NAME_PREFIX_CHARS: Final = 50
_HASH_CHARS: Final = 12
_HEXADECIMAL: Final = frozenset("0123456789abcdef")

NamesByNamespace = dict[str, frozenset[str]]
"""ActorTemplate names, keyed by namespace."""


_Key = TypeVar("_Key", bound="Hashable")

_SUBSTRATE_TIMEOUT_SECONDS: Final = 10.0
_CONFLICT: Final = 409
_NOT_FOUND: Final = 404


def merge_names(*sources: Mapping[str, Iterable[str]]) -> NamesByNamespace:
    """Return the union of the names in `sources`, per namespace."""
    merged: defaultdict[str, set[str]] = defaultdict(set)
    for source in sources:
        for namespace, names in source.items():
            merged[namespace].update(names)
    return {namespace: frozenset(names) for namespace, names in merged.items()}


def revision_template_names(revisions: Iterable[PreparedRevision]) -> NamesByNamespace:
    """Return the names of the ActorTemplates that `revisions` use."""
    return merge_names(
        *(
            {revision.agent.namespace: [member.actor_template for member in revision.members]}
            for revision in revisions
        )
    )


def find_obsolete_objects(
    live: Iterable[LiveTemplate],
    referenced: NamesByNamespace,
    agents: Collection[AgentName],
    exclusive_namespaces: Collection[str],
) -> list[LiveTemplate]:
    """Return the unreferenced ActorTemplate objects that were rendered for one of `agents`.

    In `exclusive_namespaces`, unreferenced ActorTemplates rendered for other agents are returned too,
    because no other repository deploys to those namespaces.
    """
    return [
        template
        for template in live
        if template.is_managed
        and not template.identity.deleting
        and template.identity.name not in referenced.get(template.identity.namespace, ())
        and (
            template.identity.namespace in exclusive_namespaces
            or AgentName(template.identity.namespace, template.harness, template.agent_template) in agents
        )
    ]


def find_obsolete_names(
    namespace: str, names: Iterable[str], referenced: NamesByNamespace, agents: Iterable[AgentName]
) -> list[str]:
    """Return the ActorTemplate names that belong to one of `agents` and are not in `referenced`.

    ActorTemplates stored in Substrate have no labels, so only the name identifies the agent.
    """
    local_agents = [agent for agent in agents if agent.namespace == namespace]
    return [
        name
        for name in names
        if name not in referenced.get(namespace, ())
        and any(_belongs_to(agent, name) for agent in local_agents)
    ]


def _belongs_to(agent: AgentName, name: str) -> bool:
    """Return whether `name` looks like the name of an ActorTemplate rendered for the pair `agent`."""
    prefix = base_name(agent.agent_template, agent.harness, "")[:_NAME_PREFIX_CHARS].rstrip("-.")
    has_prefix = name.startswith((f"{prefix}-", f"{prefix}-".replace(".", "-")))
    return (
        has_prefix
        and name[-_HASH_CHARS - 1 : -_HASH_CHARS] == "-"
        and _HEXADECIMAL.issuperset(name[-_HASH_CHARS:])
    )


@dataclass(slots=True)
class GracePeriod:
    """Tracks how long each ActorTemplate has been unused, so that its deletion can be delayed."""

    seconds: float
    _since: dict[Hashable, float] = field(default_factory=dict)

    def expired(self, obsolete: Iterable[_Key], now: float) -> list[_Key]:
        """Return the ActorTemplates that have been unused for the whole grace period, oldest first.

        `obsolete` identifies all that are unused now. If one comes back into use, its grace period starts
        over the next time it is unused.
        """
        keys = list(dict.fromkeys(obsolete))
        self._since = {key: self._since.get(key, now) for key in keys}
        due = [key for key in keys if now - self._since[key] >= self.seconds]
        return sorted(due, key=lambda key: self._since[key])

    def restart(self) -> None:
        """Restart the grace period of every unused ActorTemplate, which postpones its deletion."""
        self._since = {}


class _IncompleteViewError(Exception):
    """Garbage collection must pause, because it cannot tell which ActorTemplates exist or are in use."""


class SubstrateTemplates(Protocol):
    """Access to ActorTemplates that are stored in Substrate. Both methods raise DriverError."""

    def templates(self, namespace: str, timeout: float) -> Sequence[str]:
        """List the names of the ActorTemplates in an atespace."""
        ...

    def delete_template(self, namespace: str, actor_template: str, timeout: float) -> None:
        """Delete an ActorTemplate if it exists."""
        ...


@dataclass(frozen=True, slots=True)
class GcOptions:
    """Garbage collection settings.

    Attributes:
        grace: Seconds for which an ActorTemplate must be unreferenced before it is deleted.
        max_deletions: Maximum number of deletions per pass.
        exclusive_namespaces: Namespaces to which no other repository deploys agents.
    """

    grace: float = 600.0
    max_deletions: int = 20
    exclusive_namespaces: frozenset[str] = frozenset()


class GarbageCollector:
    """Deletes this repository's unused ActorTemplates from Kubernetes and Substrate.

    It remembers every pair that it has seen since startup, so it also cleans up after pairs that are
    removed from Git.
    """

    def __init__(
        self,
        api: KubernetesApi,
        cache: ClusterCache,
        revisions: Revisions,
        store: SqlStore,
        on_event: EventHandler,
        options: GcOptions,
        templates: SubstrateTemplates | None = None,
    ) -> None:
        self._api = api
        self._cache = cache
        self._revisions = revisions
        self._store = store
        self._on_event = on_event
        self._options = options
        self._templates = templates
        self._cluster_grace = GracePeriod(options.grace)
        self._substrate_grace = GracePeriod(options.grace)
        self._agents: set[AgentName] = set()
        self._pause_reason = ""

    def collect(self, committed: CommitStatus, now: float, may_write: Callable[[], bool]) -> None:
        """Delete ActorTemplates that have been unused for the whole grace period.

        Raise KubernetesError if the API server is unreachable.
        """
        try:
            referenced = self._referenced_names(committed)
            deleted = self._collect_from_cluster(referenced, now, may_write)
            self._collect_from_substrate(referenced, now, self._options.max_deletions - deleted, may_write)
            self._pause_reason = ""
        except _IncompleteViewError as error:
            self.pause(str(error))
        except StoreError as error:
            self.pause(f"cannot read the ActorTemplates in use from the store: {error}")
        except DriverError as error:
            self.pause(error.message)

    def pause(self, reason: str) -> None:
        """Postpone all deletions by restarting the grace period of every unused ActorTemplate.

        `reason` is reported as an event, unless collection is already paused for the same reason.
        """
        self._cluster_grace.restart()
        self._substrate_grace.restart()
        if reason != self._pause_reason:
            self._pause_reason = reason
            self._on_event(ControllerEvent(EventKind.DELETION_HELD, f"garbage collection paused: {reason}"))

    def _referenced_names(self, committed: CommitStatus) -> NamesByNamespace:
        """Return the ActorTemplates to keep: those the commit names or existing or new instances need."""
        if problem := committed.problem or self._revisions.problem():
            raise _IncompleteViewError(problem)
        serving: list[PreparedRevision] = []
        for pair in self._revisions.pairs():
            self._agents.add(pair.agent)
            revision = self._revisions.serving(pair.agent)
            if isinstance(revision, NotServed):
                if pair.serving:
                    name = f"{pair.agent.namespace}/{pair.agent.agent_template}"
                    raise _IncompleteViewError(f"the serving revision of `{name}` is changing")
                continue
            serving.append(revision)
        self._agents |= committed.rendered_agents | {pair.agent for pair in committed.pairs}
        return merge_names(
            committed.actor_templates, revision_template_names(serving), self._store.actor_templates()
        )

    def _collect_from_cluster(
        self, referenced: NamesByNamespace, now: float, may_write: Callable[[], bool]
    ) -> int:
        states = [state for scope, state in self._cache.states().items() if scope.resource == ACTOR_TEMPLATES]
        if all(state.sync is SyncState.ABSENT for state in states):
            return 0
        if not self._cache.is_complete(ACTOR_TEMPLATES):
            raise _IncompleteViewError("the ActorTemplate cache is not in sync with the cluster")
        live = self._cache.actor_templates()
        obsolete = find_obsolete_objects(live, referenced, self._agents, self._options.exclusive_namespaces)
        by_uid = {template.identity.uid: template for template in obsolete}
        due = self._cluster_grace.expired(by_uid, now)[: self._options.max_deletions]
        return sum(self._delete_from_cluster(by_uid[uid]) for uid in due if may_write())

    def _delete_from_cluster(self, template: LiveTemplate) -> bool:
        """Delete an ActorTemplate from Kubernetes, and return whether it was deleted.

        It is kept if an instance now uses it, or if it has changed since the controller cached it.
        """
        identity = template.identity
        if self._is_needed(identity.namespace, identity.name):
            return False
        version = identity.api_version.rpartition("/")[2]
        precondition = {"uid": identity.uid, "resourceVersion": identity.resource_version}
        response = self._api.request(
            "DELETE",
            ACTOR_TEMPLATES.object_path(version, identity.namespace, identity.name),
            {},
            {"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": precondition},
        )
        if not response.failed:
            self._emit(
                EventKind.TEMPLATE_DELETED, identity.namespace, identity.name, "deleted unused ActorTemplate"
            )
        elif response.status == _CONFLICT:
            self._emit(
                EventKind.TEMPLATE_KEPT,
                identity.namespace,
                identity.name,
                "not deleted: the ActorTemplate changed after it was found to be unused",
            )
        elif response.status != _NOT_FOUND:
            message = f"deletion failed with HTTP {response.status}"
            self._emit(EventKind.FAILED, identity.namespace, identity.name, message)
        return not response.failed

    def _collect_from_substrate(
        self, referenced: NamesByNamespace, now: float, limit: int, may_write: Callable[[], bool]
    ) -> None:
        if self._templates is None:
            return
        obsolete = [
            (namespace, name)
            for namespace in sorted({agent.namespace for agent in self._agents})
            for name in find_obsolete_names(
                namespace,
                self._templates.templates(namespace, _SUBSTRATE_TIMEOUT_SECONDS),
                referenced,
                self._agents,
            )
        ]
        for namespace, name in self._substrate_grace.expired(obsolete, now)[:limit]:
            if may_write():
                self._delete_from_substrate(namespace, name)

    def _delete_from_substrate(self, namespace: str, name: str) -> None:
        assert self._templates is not None
        if not self._is_needed(namespace, name):
            self._templates.delete_template(namespace, name, _SUBSTRATE_TIMEOUT_SECONDS)
            self._emit(EventKind.TEMPLATE_DELETED, namespace, name, "deleted unused ActorTemplate")

    def _is_needed(self, namespace: str, name: str) -> bool:
        """Return whether an instance or checkpoint uses the ActorTemplate.

        This queries the store again, because an instance may have been created since collection began.
        """
        needed = name in self._store.actor_templates().get(namespace, ())
        if needed:
            self._emit(EventKind.TEMPLATE_KEPT, namespace, name, "not deleted: an instance uses it")
        return needed

    def _emit(self, kind: EventKind, namespace: str, name: str, message: str) -> None:
        self._on_event(ControllerEvent(kind, message, str(ACTOR_TEMPLATES), namespace, name))
