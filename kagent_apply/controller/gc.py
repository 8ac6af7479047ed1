"""Garbage collection of unused ActorTemplates.

An ActorTemplate that kagent-render generated is deleted once it has been unused for a grace period. It is in
use if a PreparedRevision in the cluster names it, an instance or checkpoint needs it, or a replica may create
instances from it. If usage is unknown, for example because the database is down, nothing is deleted.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from typing import Final

from kagent_apply.backends.driver import TemplateStore
from kagent_apply.controller.applied import AppliedState
from kagent_apply.controller.client import ACTOR_TEMPLATES, Kubernetes, KubernetesError, Object, object_key
from kagent_apply.controller.events import ControllerEvent, EventHandler, EventKind
from kagent_apply.model.errors import DriverError
from kagent_apply.model.instance import AgentName
from kagent_apply.revisions.status import PairStatus
from kagent_apply.store.interface import StoreError
from kagent_render.common.diagnostics.model import PairRef
from kagent_render.common.formats.json import CanonicalFormError, canonical_json
from kagent_render.compiler.output.layout import is_named_for
from kagent_render.compiler.targets.base import BINDING_PATH, identity_hash

MAX_DELETIONS: Final = 20
"""The maximum number of deletions per pass."""

_SUBSTRATE_TIMEOUT_SECONDS: Final = 10.0
_GENERATED_NAME: Final = re.compile(".+-[0-9a-f]{12}")


@dataclass(frozen=True, slots=True)
class _Template:
    """An ActorTemplate that this service may delete. `uid` is empty if it is not a Kubernetes object."""

    namespace: str
    name: str
    uid: str = ""


class GarbageCollector:
    """Deletes unused ActorTemplates from Kubernetes and Substrate.

    The collector remembers every agent seen since startup, so it also deletes removed agents' ActorTemplates.

    Args:
        api: The cluster, if the server uses `ate.dev/v1alpha1`, whose ActorTemplates are Kubernetes objects.
        substrate: The ActorTemplates of Substrate 1.0, if the server uses that version.
        in_use: Returns the names of the ActorTemplates that instances and checkpoints need, by namespace.
        on_event: Called when an ActorTemplate is deleted or garbage collection pauses.
        grace: Seconds for which an ActorTemplate must be unused before it is deleted.
        exclusive_namespaces: Namespaces in which the ActorTemplates of unknown agents are deleted too.
    """

    def __init__(
        self,
        api: Kubernetes | None,
        substrate: TemplateStore | None,
        in_use: Callable[[], Mapping[str, Collection[str]]],
        on_event: EventHandler,
        grace: float,
        exclusive_namespaces: Collection[str] = (),
    ) -> None:
        self._api = api
        self._substrate = substrate
        self._in_use = in_use
        self._on_event = on_event
        self._grace = grace
        self._exclusive_namespaces = exclusive_namespaces
        self._agents: set[AgentName] = set()
        self._unused_since: dict[_Template, float] = {}
        self._pause_reason = ""

    def collect(self, state: AppliedState, pairs: Sequence[PairStatus], now: float) -> None:
        """Delete the ActorTemplates that have been unused for the grace period. Raises KubernetesError.

        `state` must come from a poll that has just succeeded. `now` is a monotonic time in seconds.
        """
        self._agents.update(pair.agent for pair in pairs)
        try:
            unused = dict(self._find_unused(state, pairs))
            self._unused_since = {template: self._unused_since.get(template, now) for template in unused}
            due = [template for template, since in self._unused_since.items() if now - since >= self._grace]
            for template in due[:MAX_DELETIONS]:
                self._delete(template, unused[template])
            self._pause_reason = ""
        except StoreError as error:
            self.pause(f"cannot read the ActorTemplates in use from the store: {error}")
        except DriverError as error:
            self.pause(error.message)

    def pause(self, reason: str) -> None:
        """Restart the grace period of every unused ActorTemplate. Emit an event if `reason` has changed."""
        self._unused_since = {}
        if reason != self._pause_reason:
            self._pause_reason = reason
            self._on_event(ControllerEvent(EventKind.DELETION_HELD, reason))

    def _find_unused(
        self, state: AppliedState, pairs: Sequence[PairStatus]
    ) -> Iterator[tuple[_Template, Callable[[], None]]]:
        """Yield each of our ActorTemplates that no lock, instance or replica can still need."""
        # It is unknown which templates an invalid lock names, so its whole namespace is left alone.
        held = {object_key(revision.value)[0] for revision in state.revisions if revision.lock is None}
        # While an agent's applied revision is not ready, this or another replica serves an earlier one.
        behind = [pair.agent for pair in pairs if not pair.serving or pair.serving != pair.committed]
        locks = [revision.lock for revision in state.revisions if revision.lock is not None]
        named = {(lock.pair.namespace, name) for lock in locks for name in lock.actor_templates}
        in_use = self._in_use()
        for template, delete in self._find_owned(state):
            namespace, name = template.namespace, template.name
            if namespace in held or (namespace, name) in named or name in in_use.get(namespace, ()):
                continue
            if not any(_belongs_to(agent, namespace, name) for agent in behind):
                yield template, delete

    def _find_owned(self, state: AppliedState) -> Iterator[tuple[_Template, Callable[[], None]]]:
        """Yield each ActorTemplate that this server may delete, with a function that deletes it."""
        if self._api is not None:
            yield from self._find_in_kubernetes(self._api, state)
        if self._substrate is not None:
            yield from self._find_in_substrate(self._substrate)

    def _find_in_kubernetes(
        self, api: Kubernetes, state: AppliedState
    ) -> Iterator[tuple[_Template, Callable[[], None]]]:
        for (namespace, name), value in state.templates.get(ACTOR_TEMPLATES, {}).items():
            agent = find_owner(value)
            if agent is not None and (agent in self._agents or namespace in self._exclusive_namespaces):
                delete = partial(api.delete, ACTOR_TEMPLATES, value)
                yield _Template(namespace, name, value["metadata"]["uid"]), delete

    def _find_in_substrate(self, substrate: TemplateStore) -> Iterator[tuple[_Template, Callable[[], None]]]:
        namespaces = {agent.namespace for agent in self._agents}.union(self._exclusive_namespaces)
        for namespace in sorted(namespaces):
            for name in substrate.templates(namespace, _SUBSTRATE_TIMEOUT_SECONDS):
                # These have no labels, so only the name says for which agent one was generated.
                if namespace in self._exclusive_namespaces:
                    is_ours = _GENERATED_NAME.fullmatch(name) is not None
                else:
                    is_ours = any(_belongs_to(agent, namespace, name) for agent in self._agents)
                if is_ours:
                    delete = partial(substrate.delete_template, namespace, name, _SUBSTRATE_TIMEOUT_SECONDS)
                    yield _Template(namespace, name), delete

    def _delete(self, template: _Template, delete: Callable[[], None]) -> None:
        kind, message = EventKind.TEMPLATE_DELETED, ""
        try:
            # Ask the store again, because an instance may have been created since the pass began.
            if template.name in self._in_use().get(template.namespace, ()):
                kind, message = EventKind.TEMPLATE_KEPT, "an instance still uses the ActorTemplate"
            else:
                delete()
        except KubernetesError as error:
            if error.status not in (HTTPStatus.CONFLICT, HTTPStatus.NOT_FOUND):
                raise
            kind, message = EventKind.TEMPLATE_KEPT, "the ActorTemplate changed just before its deletion"
        self._on_event(
            ControllerEvent(kind, message, str(ACTOR_TEMPLATES), template.namespace, template.name)
        )


def find_owner(value: Object) -> AgentName | None:
    """Return the agent that an ActorTemplate belongs to, or None if this server must not delete the object.

    The object must come from kagent-render, with GitOps pruning disabled. See docs/design/decisions.md.
    """
    namespace, name = object_key(value)
    labels, annotations = (value["metadata"].get(block, {}) for block in ("labels", "annotations"))
    agent = AgentName(
        namespace, labels.get("kagent.dev/harness", ""), labels.get("kagent.dev/agent-template", "")
    )
    identity = namespace, agent.harness, agent.agent_template, annotations.get(BINDING_PATH, "")
    try:
        suffix = identity_hash(*identity, canonical_json(value.get("spec")))
    except CanonicalFormError:
        return None
    is_ours = (
        name.endswith(f"-{suffix}")
        and labels.get("app.kubernetes.io/managed-by") == "kagent"
        and labels.get("kagent.dev/revision") == suffix
        and "Prune=false" in annotations.get("argocd.argoproj.io/sync-options", "").split(",")
        and annotations.get("kustomize.toolkit.fluxcd.io/prune") == "disabled"
    )
    return agent if is_ours else None


def _belongs_to(agent: AgentName, namespace: str, name: str) -> bool:
    return agent.namespace == namespace and is_named_for(
        PairRef(namespace, agent.harness, agent.agent_template), name
    )
