"""Give a member of an instance a new actor, which then catches up from the store.

A member is one of an instance's sandboxes as the database records it, and its actor is that sandbox in
Substrate. An actor can be lost, or have a snapshot that no longer starts. Since the database has the
conversation, a fresh actor can take its place. While two actors exist, the unused one is recorded as the
member's spare.

The store names every actor of ours at every step, so a server that dies leaves none behind.

An actor that crashes twice while it wakes may have a damaged snapshot, or the cluster may be failing. These
steps find out which is the case:

1. Store the name of a new actor, and then create, start and suspend that actor. If this fails, the cluster is
   at fault. The turn fails with Substrate's cause, and the old snapshot is kept for the next message.
2. Try the old actor once more, because the outage may have just ended. If the old actor starts, the new one
   is deleted.
3. Start the new actor again, and only then delete the old one.

If the server dies between these steps, the next message, pause or deletion removes the unused actor.
"""

from __future__ import annotations

import logging
import secrets
from contextlib import suppress
from dataclasses import replace
from typing import Final

from kagent_apply.backends.driver import ActorName, ActorRoute, ActorState, ObservedActor
from kagent_apply.model.errors import (
    DriverError,
    DriverUnavailableError,
    StartFailedError,
    TemplateNotReadyError,
)
from kagent_apply.model.instance import Instance, Member, SpareActor, admits_messages
from kagent_apply.sandboxes.lookup import InstanceActors, delete_spare, find_own_actor

_LOGGER: Final = logging.getLogger(__name__)


class ActorReplacement:
    """Replaces the actor at one sub-agent path. The caller must hold the lease of that agent's task.

    Methods block, and raise DriverError or StoreError.
    """

    def __init__(self, actors: InstanceActors, instance: Instance, path: str) -> None:
        self._actors, self._driver, self._timeout = actors, actors.driver, actors.timeout
        self._instance = actors.reread(instance)
        self._member = self._instance.member(path)
        self._revision = actors.revision(instance.agent, instance.revision)
        self._prepared = self._revision.member(path)

    def replace_lost(self) -> ObservedActor:
        """Replace an actor that is gone or has another revision. Return the new one, which is suspended."""
        self._prepare()
        if old := find_own_actor(self._driver, self._instance, self._member):
            self._record(self._member)  # Stop here if an operation has begun.
            self._driver.delete(old, self._timeout)
        name = self._choose_name()
        self._record(replace(self._member, actor=name.name, uid=""))
        new = self._driver.create(name, self._prepared, self._timeout)
        self._record(replace(self._member, uid=new.uid))
        return new

    def replace_if_damaged(self, old: ObservedActor) -> tuple[ObservedActor, ActorRoute]:
        """Replace an actor that crashes when it starts, if its own snapshot turns out to be the cause.

        Substrate also crashes a healthy actor if the registry, the bucket or the node is at fault. A snapshot
        therefore counts as damaged only if it fails between two successful starts of a new actor.

        Returns:
            The actor that is now running, which may be the old one, and its address.

        Raises:
            StartFailedError: The new actor does not start either. The old one is kept.
        """
        self._prepare()
        name = self._choose_name()
        self._record(replace(self._member, spare=SpareActor(name.name)))
        # If this call fails, it may still take effect later, so the name stays in the store.
        new = self._driver.create(name, self._prepared, self._timeout)
        try:
            running = self._start_either(replace(old, state=ActorState.CRASHED), new)
        except DriverError:
            self.clean_up()
            raise
        self.clean_up()
        return running

    def clean_up(self) -> None:
        """Delete the spare actor. A failure is only logged, because the next message or pause tries again."""
        try:
            self._delete_spare()
        except DriverError as error:
            fields = {"instance": self._instance.id, "error": error.message}
            _LOGGER.warning("cannot delete an unused Actor; will retry", extra=fields)

    def _start_either(self, old: ObservedActor, new: ObservedActor) -> tuple[ObservedActor, ActorRoute]:
        """Try the new actor and then the old one. Switch to the new one only if the old one still fails."""
        self._start(new)
        # The old actor may need this worker. The second start will also show that the bucket can be read.
        new = self._driver.suspend(new, self._timeout)
        if new.state is ActorState.CRASHED:
            message = "the agent crashed while starting, and Substrate cannot store snapshots"
            raise StartFailedError(message, "check Substrate's snapshot storage", new.crash)
        with suppress(StartFailedError):  # An outage may have ended just before the new actor started.
            return old, self._start(old)
        route = self._start(new)
        _LOGGER.warning("replacing an Actor whose snapshot is damaged", extra={"instance": self._instance.id})
        retired = SpareActor(old.name.name, old.uid)
        self._record(replace(self._member, actor=new.name.name, uid=new.uid, spare=retired))
        return new, route

    def _start(self, actor: ObservedActor) -> ActorRoute:
        route, _ = self._driver.wake(actor, self._prepared, self._timeout)
        return route

    def _prepare(self) -> None:
        self._delete_spare()
        # A reinstalled Substrate has no templates either.
        if not self._driver.prepare(self._revision, self._timeout):
            raise TemplateNotReadyError("the agent's ActorTemplate is not ready")

    def _delete_spare(self) -> None:
        if self._member.spare:
            delete_spare(self._driver, self._instance, self._member, self._timeout)
            self._record(replace(self._member, spare=None))

    def _choose_name(self) -> ActorName:
        # Someone else's actor may have the old name. After a restore, any predictable name may be taken too.
        stem = self._member.actor.partition("-r")[0]
        return ActorName(self._instance.agent.namespace, f"{stem}-r{secrets.token_hex(4)}")

    def _record(self, new: Member) -> None:
        # Another member of the instance may have got a new actor in the meantime.
        instance = self._actors.reread(self._instance)
        members = tuple(new if member.path == new.path else member for member in instance.members)
        # During an operation, this write would release the operation's lease.
        may_write = admits_messages(instance.status) and self._member in instance.members
        if not (may_write and self._actors.store.replace(instance, replace(instance, members=members), None)):
            raise DriverUnavailableError("the instance changed while its agent was restarting", "retry")
        self._member = new
