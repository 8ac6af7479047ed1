"""Which ActorTemplates nothing needs any more: values in, names out.

What is deleted has to be ours, of an agent that is ours, named by nothing, and that for a while.

Deletes the ActorTemplates that neither the ref nor an instance names, when all of both is known.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, Protocol, TypeVar

from kagent_apply.controller.client import ACTOR_TEMPLATES
from kagent_apply.controller.events import ControllerEvent, EventKind
from kagent_apply.controller.informer import SyncState
from kagent_apply.model.errors import DriverError
from kagent_apply.model.instance import AgentName
from kagent_apply.revisions.status import NotServed
from kagent_apply.store.interface import StoreError
from kagent_render.target.base import base_name

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence

    from kagent_apply.controller.client import KubernetesApi
    from kagent_apply.controller.commit_status import CommitStatus
    from kagent_apply.controller.events import EventHandler
    from kagent_apply.controller.informer import ClusterCache
    from kagent_apply.controller.objects import LiveTemplate
    from kagent_apply.model.instance import PreparedRevision
    from kagent_apply.revisions.status import Revisions
    from kagent_apply.store.interface import Store


_NAME_PREFIX_CHARS: Final = 50
_HASH_CHARS: Final = 12
_HEXADECIMAL: Final = frozenset("0123456789abcdef")

NamesByNamespace = dict[str, frozenset[str]]
"""Names of ActorTemplates by namespace."""


_Key = TypeVar("_Key", bound="Hashable")

_SUBSTRATE_TIMEOUT_SECONDS: Final = 10.0
_CONFLICT: Final = 409
_NOT_FOUND: Final = 404


def merge_names(*sources: Mapping[str, Iterable[str]]) -> NamesByNamespace:
    """What any of several sources names."""
    merged: defaultdict[str, set[str]] = defaultdict(set)
    for source in sources:
        for namespace, names in source.items():
            merged[namespace].update(names)
    return {namespace: frozenset(names) for namespace, names in merged.items()}


def revision_template_names(revisions: Iterable[PreparedRevision]) -> NamesByNamespace:
    """The ActorTemplates of some revisions."""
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
    """The custom resources that the renderer wrote for one of the `agents` and nothing names.

    In a namespace that is `owned`, every agent is ours, also one that was never seen here.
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
    """Of Substrate's own ActorTemplates, which have no labels, those named for one of `agents`."""
    local_agents = [agent for agent in agents if agent.namespace == namespace]
    return [
        name
        for name in names
        if name not in referenced.get(namespace, ())
        and any(_belongs_to(agent, name) for agent in local_agents)
    ]


def _belongs_to(agent: AgentName, name: str) -> bool:
    """Whether a name is one that the boundaries of an agent get (DESIGN 12)."""
    prefix = base_name(agent.agent_template, agent.harness, "")[:_NAME_PREFIX_CHARS].rstrip("-.")
    begins = name.startswith((f"{prefix}-", f"{prefix}-".replace(".", "-")))
    return (
        begins
        and name[-_HASH_CHARS - 1 : -_HASH_CHARS] == "-"
        and _HEXADECIMAL.issuperset(name[-_HASH_CHARS:])
    )


@dataclass(slots=True)
class GracePeriod:
    """Remembers since when each thing has been obsolete without a break; `seconds` have to pass."""

    seconds: float
    _since: dict[Hashable, float] = field(default_factory=dict)

    def expired(self, obsolete: Iterable[_Key], now: float) -> list[_Key]:
        """Those that have been for long enough, longest first; what is not among them begins anew."""
        keys = list(dict.fromkeys(obsolete))
        self._since = {key: self._since.get(key, now) for key in keys}
        due = [key for key in keys if now - self._since[key] >= self.seconds]
        return sorted(due, key=lambda key: self._since[key])

    def restart(self) -> None:
        """Forget all, since for a while nobody could tell."""
        self._since = {}


class _IncompleteViewError(Exception):
    """Not everything is known that may name an ActorTemplate; the text says what is not."""


class SubstrateTemplates(Protocol):
    """Substrate's own ActorTemplates, where they are no custom resources; both raise ComputeError."""

    def templates(self, namespace: str, timeout: float) -> Sequence[str]:
        """The names of all ActorTemplates of an atespace."""
        ...

    def delete_template(self, namespace: str, actor_template: str, timeout: float) -> None:
        """Delete one; gone is fine."""
        ...


@dataclass(frozen=True, slots=True)
class GcOptions:
    """How ActorTemplates are deleted: after `grace` seconds, at most so many in one round.

    In the namespaces that are `owned`, no other repository has agents.
    """

    grace: float = 600.0
    max_deletions: int = 20
    exclusive_namespaces: frozenset[str] = frozenset()


class GarbageCollector:
    """Goes over the live ActorTemplates, and remembers which agents were ours since it began."""

    def __init__(
        self,
        api: KubernetesApi,
        view: ClusterCache,
        revisions: Revisions,
        store: Store,
        on_event: EventHandler,
        options: GcOptions,
        templates: SubstrateTemplates | None = None,
    ) -> None:
        self._api = api
        self._view = view
        self._revisions = revisions
        self._store = store
        self._tell = on_event
        self._deletion = options
        self._templates = templates
        self._objects = GracePeriod(options.grace)
        self._names = GracePeriod(options.grace)
        self._agents: set[AgentName] = set()
        self._held = ""

    def collect(self, committed: CommitStatus, now: float, may_write: Callable[[], bool]) -> None:
        """Delete what has been obsolete for long enough; raises ApiError, and deletes no more."""
        try:
            referenced = self._referenced_names(committed)
            deleted = self._collect_from_cluster(referenced, now, may_write)
            self._collect_from_substrate(referenced, now, self._deletion.max_deletions - deleted, may_write)
            self._held = ""
        except _IncompleteViewError as error:
            self.pause(str(error))
        except StoreError as error:
            self.pause(f"the store cannot say what instances need: {error}")
        except DriverError as error:
            self.pause(error.message)

    def pause(self, reason: str) -> None:
        """Delete nothing, because something is not known; every grace begins anew."""
        self._objects.restart()
        self._names.restart()
        if reason != self._held:
            self._held = reason
            self._tell(ControllerEvent(EventKind.DELETION_HELD, f"nothing is deleted: {reason}"))

    def _referenced_names(self, committed: CommitStatus) -> NamesByNamespace:
        """All that the ref, its revisions and instances name."""
        if problem := committed.problem or self._revisions.problem():
            raise _IncompleteViewError(problem)
        serving: list[PreparedRevision] = []
        for pair in self._revisions.pairs():
            self._agents.add(pair.agent)
            revision = self._revisions.serving(pair.agent)
            if isinstance(revision, NotServed):
                if pair.serving:
                    name = f"{pair.agent.namespace}/{pair.agent.agent_template}"
                    raise _IncompleteViewError(f"what `{name}` serves is changing")
                continue
            serving.append(revision)
        self._agents |= committed.rendered_agents | {pair.agent for pair in committed.pairs}
        return merge_names(
            committed.actor_templates, revision_template_names(serving), self._store.actor_templates()
        )

    def _collect_from_cluster(
        self, referenced: NamesByNamespace, now: float, may_write: Callable[[], bool]
    ) -> int:
        states = [found for scope, found in self._view.states().items() if scope.resource == ACTOR_TEMPLATES]
        if all(found.sync is SyncState.ABSENT for found in states):
            return 0
        if not self._view.is_complete(ACTOR_TEMPLATES):
            raise _IncompleteViewError("not every ActorTemplate of the cluster is known")
        live = self._view.actor_templates()
        found = find_obsolete_objects(live, referenced, self._agents, self._deletion.exclusive_namespaces)
        by_uid = {template.identity.uid: template for template in found}
        due = self._objects.expired(by_uid, now)[: self._deletion.max_deletions]
        return sum(self._delete_from_cluster(by_uid[uid]) for uid in due if may_write())

    def _delete_from_cluster(self, template: LiveTemplate) -> bool:
        """Delete one as it was seen: another of its name, or a later state of it, stays."""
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
            self._emit(EventKind.TEMPLATE_DELETED, identity.namespace, identity.name, "nothing names it")
        elif response.status == _CONFLICT:
            self._emit(EventKind.TEMPLATE_KEPT, identity.namespace, identity.name, "it changed meanwhile")
        elif response.status != _NOT_FOUND:
            message = f"the API server answered a deletion with status {response.status}"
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
        for namespace, name in self._names.expired(obsolete, now)[:limit]:
            if may_write():
                self._delete_from_substrate(namespace, name)

    def _delete_from_substrate(self, namespace: str, name: str) -> None:
        assert self._templates is not None
        if not self._is_needed(namespace, name):
            self._templates.delete_template(namespace, name, _SUBSTRATE_TIMEOUT_SECONDS)
            self._emit(EventKind.TEMPLATE_DELETED, namespace, name, "nothing names it")

    def _is_needed(self, namespace: str, name: str) -> bool:
        """Whether an instance needs it, which is asked last: one may have come since the round began."""
        needed = name in self._store.actor_templates().get(namespace, ())
        if needed:
            self._emit(EventKind.TEMPLATE_KEPT, namespace, name, "an instance needs it")
        return needed

    def _emit(self, kind: EventKind, namespace: str, name: str, message: str) -> None:
        self._tell(ControllerEvent(kind, message, str(ACTOR_TEMPLATES), namespace, name))
