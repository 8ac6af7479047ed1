"""Resume, suspend and delete local actors.

A state such as SUSPENDING is stored before a process is started or stopped, so that an interrupted call can
be completed later.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Final, Protocol

from kagent_apply.local import resources
from kagent_apply.local.database import Change, ControlError, Key, ResourceDatabase, View
from kagent_apply.local.directories import ActorDirectories
from kagent_apply.local.resources import (
    actor_key,
    parse_actor_ref,
    policy_key,
    put_actor,
    read_actor,
    template_key,
)
from kagent_render.target.messages import ateapi_v1_pb2
from kagent_render.target.messages.ateapi_v1_pb2 import (
    ACTOR_STATE_CRASHED,
    ACTOR_STATE_DELETING,
    ACTOR_STATE_RESUMING,
    ACTOR_STATE_RUNNING,
    ACTOR_STATE_SUSPENDED,
    ACTOR_STATE_SUSPENDING,
    SNAPSHOT_FIDELITY_MEMORY,
    Actor,
    ActorState,
    ActorTemplate,
)

_RESUMABLE: Final = (ACTOR_STATE_SUSPENDED, ACTOR_STATE_RESUMING, ACTOR_STATE_RUNNING)
_SUSPENDABLE: Final = (*_RESUMABLE, ACTOR_STATE_SUSPENDING)


@dataclass(frozen=True, slots=True)
class RunSpec:
    """The identity and template of an actor to start."""

    uid: str
    atespace: str
    name: str
    template: ActorTemplate


class Runner(Protocol):
    """Starts and stops the local backend's actors. Calls for different actors may be concurrent.

    Deadlines are `time.monotonic()` values. `is_instant` is true if starting and stopping take no time. The
    backend then skips intermediate actor states such as RESUMING.
    """

    is_instant: bool

    def missing_commands(self, images: Iterable[str]) -> tuple[str, ...]:
        """Return the container images that lack a configured command to run in their place."""
        ...

    def rejection_reason(self, template: ActorTemplate) -> str:
        """Return why a template cannot run, or an empty string if it can."""
        ...

    def run(self, spec: RunSpec, deadline: float) -> str:
        """Start an actor if needed and wait until it is ready.

        Returns a crash message, or an empty string on success.

        Raises:
            TimeoutError: The deadline passed. Call again to keep waiting.
        """
        ...

    def stop(self, uid: str, deadline: float) -> None:
        """Stop an actor and wait for it to exit. Raise TimeoutError at the deadline."""
        ...

    def is_running(self, uid: str) -> bool:
        """Return whether the actor is ready and has not exited."""
        ...

    def forget(self, uid: str) -> None:
        """Discard any state held for a deleted actor."""
        ...

    def target(self, uid: str) -> str:
        """Return the gRPC address of a running actor."""
        ...

    def watch(self, ended: Callable[[RunSpec, str], None]) -> None:
        """Register a callback that receives the spec and crash message when an actor crashes."""
        ...

    def close(self) -> None:
        """Stop all actors."""
        ...


@dataclass(frozen=True, slots=True)
class ActorLifecycle:
    """Handlers for the RPCs that change an actor's state. Deadlines are in monotonic seconds."""

    database: ResourceDatabase
    runner: Runner
    directories: ActorDirectories
    locks: ActorLocks

    def resume(
        self, request: ateapi_v1_pb2.ResumeActorRequest, deadline: float
    ) -> ateapi_v1_pb2.ResumeActorResponse:
        """Start an actor. The returned actor is CRASHED if it did not become ready."""
        with self._lock_actor(request.actor, deadline) as key:
            actor = self._require_state(key, _RESUMABLE, "resumed")
            if actor.status.state == ACTOR_STATE_RUNNING and self.runner.is_running(actor.metadata.uid):
                return ateapi_v1_pb2.ResumeActorResponse(actor=actor)
            return ateapi_v1_pb2.ResumeActorResponse(actor=self._start(actor, deadline), resumed=True)

    def suspend(
        self, request: ateapi_v1_pb2.SuspendActorRequest, deadline: float
    ) -> ateapi_v1_pb2.SuspendActorResponse:
        """Stop an actor and save its directory as a snapshot, unless it is already suspended."""
        with self._lock_actor(request.actor, deadline) as key:
            actor = self._require_state(key, _SUSPENDABLE, "suspended")
            if actor.status.state != ACTOR_STATE_SUSPENDED:
                actor = self._suspend(self._stop(actor, ACTOR_STATE_SUSPENDING, deadline))
            return ateapi_v1_pb2.SuspendActorResponse(actor=actor)

    def revert(
        self, request: ateapi_v1_pb2.RevertActorRequest, deadline: float
    ) -> ateapi_v1_pb2.RevertActorResponse:
        """Reset a crashed actor to SUSPENDED, keeping its data directory as the crash left it.

        Real Substrate would roll the actor back to its last snapshot instead.
        """
        with self._lock_actor(request.actor, deadline) as key:
            actor = self._require_state(key, (ACTOR_STATE_CRASHED,), "reverted")
            self.runner.forget(actor.metadata.uid)
            actor.status.state = ACTOR_STATE_SUSPENDING
            self.database.change(lambda change: put_actor(change, actor))
            return ateapi_v1_pb2.RevertActorResponse(actor=self._suspend(actor))

    def delete(self, request: ateapi_v1_pb2.DeleteActorRequest, deadline: float) -> Actor:
        """Stop an actor if it is running, and delete it with its egress policy and its files."""
        with self._lock_actor(request.actor, deadline) as key:
            actor = self._read(key)
            resources.check_delete_options(actor.metadata, request.options)
            if actor.status.state not in (ACTOR_STATE_SUSPENDED, ACTOR_STATE_CRASHED):
                actor = self._stop(actor, ACTOR_STATE_DELETING, deadline)
            return self._remove(actor)

    def ensure_running(self, key: Key, deadline: float) -> Actor:
        """Return a RUNNING actor, restarting its process if the server was restarted."""
        actor = self._require_state(key, (ACTOR_STATE_RUNNING,), "used")
        if self.runner.is_running(actor.metadata.uid):
            return actor
        with self.locks.hold(key, deadline):
            actor = self._require_state(key, (ACTOR_STATE_RUNNING,), "used")
            if not self.runner.is_running(actor.metadata.uid):
                actor = self._start(actor, deadline)
        return self._require_state(key, (ACTOR_STATE_RUNNING,), "used") if _has_crashed(actor) else actor

    def record_crash(self, key: Key, uid: str, message: str) -> None:
        """Mark an actor CRASHED if it is still RUNNING and has the given UID."""

        def write(change: Change) -> None:
            actor = resources.find_resource(change, key, Actor)
            if actor and actor.metadata.uid == uid and actor.status.state == ACTOR_STATE_RUNNING:
                _set_crashed(actor, message)
                resources.bump_version(actor.metadata)
                put_actor(change, actor)

        self.database.change(write)

    def recover(self, actor: Actor) -> None:
        """Complete a suspend or delete that was interrupted by a server crash."""
        if actor.status.state == ACTOR_STATE_SUSPENDING:
            self._suspend(actor)
        elif actor.status.state == ACTOR_STATE_DELETING:
            self._remove(actor)

    @contextlib.contextmanager
    def _lock_actor(self, ref: ateapi_v1_pb2.ObjectRef, deadline: float) -> Iterator[Key]:
        key = parse_actor_ref(ref)
        with self.locks.hold(key, deadline):
            yield key

    def _read(self, key: Key) -> Actor:
        return self.database.read(lambda view: read_actor(view, key))

    def _require_state(self, key: Key, states: tuple[ActorState, ...], verb: str) -> Actor:
        actor = self._read(key)
        if actor.status.state not in states:
            state = ActorState.Name(actor.status.state).removeprefix("ACTOR_STATE_")
            raise ControlError("FAILED_PRECONDITION", f"actor `{key.name}` is {state} and cannot be {verb}")
        return actor

    def _start(self, actor: Actor, deadline: float) -> Actor:
        spec = self.database.read(lambda view: _run_spec(view, actor))
        if reason := self.runner.rejection_reason(spec.template):
            raise ControlError("FAILED_PRECONDITION", reason)
        is_started = actor.status.state in (ACTOR_STATE_RESUMING, ACTOR_STATE_RUNNING)
        if not is_started and not self.runner.is_instant:
            actor = self._update(actor, _state_setter(ACTOR_STATE_RESUMING))
        self.directories.restore(spec.uid)
        try:
            message = self.runner.run(spec, deadline)
        except TimeoutError as error:
            raise _timeout_error(actor) from error
        if message:
            return self._update(actor, lambda stored: _set_crashed(stored, message))
        return self._record_running(actor)

    def _record_running(self, actor: Actor) -> Actor:
        if actor.status.state != ACTOR_STATE_RUNNING:
            actor = self._update(actor, _set_running)
        if self.runner.is_running(actor.metadata.uid):
            return actor
        self.record_crash(
            actor_key(actor.metadata), actor.metadata.uid, "the process exited right after becoming ready"
        )
        return self._read(actor_key(actor.metadata))

    def _stop(self, actor: Actor, transitional_state: ActorState, deadline: float) -> Actor:
        if actor.status.state != transitional_state and not self.runner.is_instant:
            actor = self._update(actor, _state_setter(transitional_state))
        try:
            self.runner.stop(actor.metadata.uid, deadline)
        except TimeoutError as error:
            raise _timeout_error(actor) from error
        return actor

    def _suspend(self, actor: Actor) -> Actor:
        template = self.database.read(lambda view: _run_spec(view, actor)).template
        fidelity = template.snapshot_config.preferred_fidelity or SNAPSHOT_FIDELITY_MEMORY
        self.directories.save_snapshot(
            actor.metadata.uid, include_scratch=fidelity != ateapi_v1_pb2.SNAPSHOT_FIDELITY_VOLUMES
        )

        def suspended(stored: Actor) -> None:
            stored.status.Clear()
            stored.status.state = ACTOR_STATE_SUSPENDED
            stored.status.snapshots.add(
                generation=stored.metadata.version,  # Any number that increases will do.
                owner=ateapi_v1_pb2.SNAPSHOT_OWNER_ACTOR,
                fidelity=fidelity,
                actor_template_uid=template.metadata.uid,
                durable_snapshot={"state": ateapi_v1_pb2.SNAPSHOT_STORAGE_STATE_COMPLETED},
            )

        return self._update(actor, suspended)

    def _update(self, actor: Actor, move: Callable[[Actor], None]) -> Actor:
        """Modify the stored actor by calling `move` on it. A crashed actor is returned unchanged.

        Raise ControlError with status ABORTED if the stored UID or state no longer matches `actor`.
        """

        def write(change: Change) -> Actor:
            current = read_actor(change, actor_key(actor.metadata))
            if current.metadata.uid == actor.metadata.uid and _has_crashed(current):
                return current
            if current.metadata.uid != actor.metadata.uid or current.status.state != actor.status.state:
                raise ControlError("ABORTED", f"actor `{actor.metadata.name}` was modified concurrently")
            move(current)
            resources.bump_version(current.metadata)
            put_actor(change, current)
            return current

        return self.database.change(write)

    def _remove(self, actor: Actor) -> Actor:
        key = actor_key(actor.metadata)

        def drop(change: Change) -> Actor:
            current = read_actor(change, key)
            change.drop(key)
            change.drop(policy_key(key.atespace, key.name))
            current.status.state = ACTOR_STATE_DELETING
            return current

        gone = self.database.change(drop)
        self.runner.forget(gone.metadata.uid)
        self.directories.remove(gone.metadata.uid)
        self.directories.log_link(key.name).unlink(missing_ok=True)
        return gone


def _run_spec(view: View, actor: Actor) -> RunSpec:
    ref = actor.actor_template
    template = resources.require_resource(
        view, template_key(ref.atespace, ref.name), ateapi_v1_pb2.ActorTemplate
    )
    return RunSpec(actor.metadata.uid, actor.metadata.atespace, actor.metadata.name, template)


def _state_setter(state: ActorState) -> Callable[[Actor], None]:
    def move(actor: Actor) -> None:
        actor.status.state = state

    return move


def _set_running(actor: Actor) -> None:
    actor.status.Clear()
    actor.status.state = ACTOR_STATE_RUNNING


def _set_crashed(actor: Actor, message: str) -> None:
    actor.status.Clear()
    actor.status.state = ACTOR_STATE_CRASHED
    actor.status.crash.message = message
    actor.status.crash.crash_time.FromDatetime(resources.utc_now())


def _has_crashed(actor: Actor) -> bool:
    return actor.status.state == ACTOR_STATE_CRASHED


def _timeout_error(actor: Actor) -> ControlError:
    return ControlError("DEADLINE_EXCEEDED", f"timed out waiting for actor `{actor.metadata.name}`")


class ActorLocks:
    """Per-actor locks that are discarded when no thread uses them."""

    def __init__(self) -> None:
        self._guard = threading.Lock()
        self._locks: dict[Key, tuple[threading.Lock, int]] = {}

    @contextlib.contextmanager
    def hold(self, actor: Key, deadline: float) -> Iterator[None]:
        """Lock an actor. Raise DEADLINE_EXCEEDED if the lock is not free by the monotonic `deadline`."""
        lock = self._add_user(actor)
        try:
            if not lock.acquire(timeout=max(0.0, deadline - time.monotonic())):
                raise ControlError(
                    "DEADLINE_EXCEEDED", f"timed out waiting for another call on actor `{actor.name}`"
                )
            try:
                yield
            finally:
                lock.release()
        finally:
            self._remove_user(actor)

    def _add_user(self, actor: Key) -> threading.Lock:
        with self._guard:
            lock, users = self._locks.get(actor, (threading.Lock(), 0))
            self._locks[actor] = lock, users + 1
            return lock

    def _remove_user(self, actor: Key) -> None:
        with self._guard:
            lock, users = self._locks[actor]
            if users == 1:
                del self._locks[actor]
            else:
                self._locks[actor] = lock, users - 1
