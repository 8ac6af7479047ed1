"""Find and suspend the actors of instances outside an operation, such as between two turns.

The database records each sandbox of an instance as a member, with the name and UID of its actor in Substrate.
The actor may since have been replaced, or somebody else may have created one with the same name. These
helpers compare the two first, so that we never suspend or delete an actor that is not ours.

Only `can_catch_up` decides whether a new actor can recover a conversation from the store.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import lru_cache, partial
from typing import Final

from kagent_apply.backends.container import read_container
from kagent_apply.backends.driver import (
    ActorDriver,
    ActorName,
    ActorState,
    Match,
    ObservedActor,
    compare_actor,
)
from kagent_apply.common.background import for_each_at_once
from kagent_apply.model.errors import ActorGoneError, DriverError, TemplateNotReadyError
from kagent_apply.model.instance import (
    AgentName,
    Instance,
    InstanceName,
    Member,
    PreparedMember,
    PreparedRevision,
    instance_name,
)
from kagent_apply.store.sql import SqlStore

_READ_SECONDS: Final = 60.0
_CACHED_REVISIONS: Final = 256

FoundActors = dict[str, ObservedActor | DriverError | None]
"""The actor at each sub-agent path. It is None if it is gone, and an error if it could not be read."""


class InstanceActors:
    """Looks up the revisions and actors of instances. Thread-safe, and every method may block.

    Attributes:
        timeout: The seconds allowed for starting or suspending one actor.
        revision: Returns an agent's revision by digest. Raises ActorGoneError if no instance has it.
    """

    def __init__(
        self, store: SqlStore, driver: ActorDriver, *, timeout: float, has_pools: bool = True
    ) -> None:
        """`has_pools` is false if all actors share one limit, whichever WorkerPool they select."""
        self.store, self.driver, self.timeout = store, driver, timeout
        self.revision = lru_cache(_CACHED_REVISIONS)(self._read_revision)
        self._has_pools = has_pools

    def name_pool(self, revision: PreparedRevision) -> str:
        """Return a name that is equal for revisions whose actors use the same workers."""
        if not self._has_pools:
            return ""
        return json.dumps(read_container(revision.members[0].manifest).worker_labels, sort_keys=True)

    def reread(self, instance: Instance) -> Instance:
        """Return the stored version of an instance, which may have got a new actor."""
        return self.store.instance(instance_name(instance)) or instance

    def suspend(self, instance: Instance, path: str) -> None:
        """Suspend the actor at a sub-agent path, if it exists. Raises DriverError."""
        instance = self.reread(instance)
        self.suspend_found(instance, path, find_own_actor(self.driver, instance, instance.member(path)))

    def find_all(self, name: InstanceName, timeout: float) -> FoundActors:
        """Return what `find_own_actor` finds at each sub-agent path of an instance, or how it fails."""
        instance = self.store.instance(name)
        if instance is None:
            return {}

        def find(member: Member) -> ObservedActor | DriverError | None:
            try:
                return find_own_actor(self.driver, instance, member, timeout)
            except DriverError as error:
                return error

        actors = for_each_at_once(find, instance.members)
        return {member.path: actor for member, actor in zip(instance.members, actors, strict=True)}

    def suspend_found(self, instance: Instance, path: str, actor: ObservedActor | None) -> None:
        """Do what `suspend` does, with an instance and its actor that the caller has just read."""
        if actor is not None:
            with self.restoring_templates(instance):
                self.driver.suspend(actor, self.timeout)
        delete_spare(self.driver, instance, instance.member(path), self.timeout)

    def restoring_templates(self, instance: Instance) -> AbstractContextManager[None]:
        """Have an instance's ActorTemplates created again if the block misses one. The caller retries."""
        read_revision = partial(self.revision, instance.agent, instance.revision)
        return restoring_templates(self.driver, read_revision, self.timeout)

    def _read_revision(self, agent: AgentName, digest: str) -> PreparedRevision:
        revision = self.store.revision(agent, digest)
        if revision is None:
            raise ActorGoneError("the instance was deleted", "create a new instance")
        return revision


@contextmanager
def restoring_templates(
    driver: ActorDriver, read_revision: Callable[[], PreparedRevision], timeout: float
) -> Iterator[None]:
    """Create a revision's ActorTemplates again if the block fails for lack of one, for the next attempt."""
    try:
        yield
    except TemplateNotReadyError:
        driver.prepare(read_revision(), timeout)
        raise


def can_catch_up(member: PreparedMember) -> bool:
    """Return whether a new actor can get the member's conversation from the store."""
    return read_container(member.manifest).runs_kagent_runtime


def find_own_actor(
    driver: ActorDriver, instance: Instance, member: Member, timeout: float = _READ_SECONDS
) -> ObservedActor | None:
    """Read a member's actor. Return None if it is gone, or if another one has taken its name."""
    # Substrate 1.0 resumes and suspends by name alone, so only this read guards against a replaced actor.
    actor = driver.actor(ActorName(instance.agent.namespace, member.actor), timeout)
    if actor is None or actor.state is ActorState.DELETING or compare_actor(member, actor) is Match.FOREIGN:
        return None
    return actor


def delete_spare(driver: ActorDriver, instance: Instance, member: Member, timeout: float) -> None:
    """Delete a member's spare actor, if it has one. Raises DriverError.

    `member` must be up to date, because the spare of an earlier record may since have become its actor.
    """
    if member.spare is None:
        return
    actor = driver.actor(ActorName(instance.agent.namespace, member.spare.name), timeout)
    if actor is None or member.spare.uid not in ("", actor.uid):
        return
    driver.delete(actor, timeout)
