"""Connect to an instance's actors, resuming them and uploading their skills if needed."""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import AsyncIterator, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, replace
from functools import lru_cache, partial
from typing import Final, TypeVar
from weakref import WeakValueDictionary

import grpc

from kagent_apply.backends.channels import FileStamp, open_async_channel, tls_stamp
from kagent_apply.backends.container import read_container
from kagent_apply.backends.driver import (
    Actor,
    ActorDriver,
    ActorName,
    ActorState,
    ActorWaker,
    DriverLookup,
    Route,
)
from kagent_apply.background import FailureLog
from kagent_apply.instances.lease import system_clock
from kagent_apply.instances.workers import start_together
from kagent_apply.model.errors import (
    ActorGoneError,
    DriverError,
    DriverRejectedError,
    DriverUnavailableError,
    PoolFullError,
    StartFailedError,
)
from kagent_apply.model.instance import (
    AgentName,
    Instance,
    InstanceName,
    PreparedMember,
    PreparedRevision,
    admits_messages,
)
from kagent_apply.store.sql import SqlStore
from kagent_runtime.protocol import ACTOR_HEADER, ActorClient

T = TypeVar("T")

_LOGGER: Final = logging.getLogger(__name__)

_DELETE_FAILURES: Final = FailureLog("cannot delete an Actor that is no longer used")

_THREADS: Final = 32
_READ_SECONDS: Final = 60.0
_CACHED_REVISIONS: Final = 256
_RECREATE_HINT: Final = "create a new instance"

_ChannelKey = tuple[Route, FileStamp | None]


@dataclass(frozen=True, slots=True)
class ActorConnection:
    """A client for a running actor.

    `reverted` is true if the actor crashed and was restored from a snapshot. It has then forgotten the
    conversation turns that came after the snapshot.
    """

    client: ActorClient
    reverted: bool = False


class Actors:
    """Connects to actors and suspends them. Must be used from a single event loop.

    Methods select an actor by `instance` and `path`, such as `reviewer/critic`, or "" for the top agent. They
    raise StoreError if the database fails, and DriverError if the actor cannot be used. Of the DriverErrors,
    only DriverUnavailableError is worth retrying.

    `timeout` is the number of seconds allowed for starting or suspending one actor. If `whole_instances` is
    true, waking the top agent also wakes its Dedicated sub-agents. This prevents a deadlock in which top
    agents occupy all of Substrate's workers while their sub-agents wait for a free one.
    """

    def __init__(
        self, store: SqlStore, drivers: DriverLookup, *, timeout: float, whole_instances: bool
    ) -> None:
        self._timeout = timeout
        self._whole_instances = whole_instances
        self._store = store
        self._drivers = drivers
        self._executor = ThreadPoolExecutor(_THREADS, thread_name_prefix="actors")
        self._revision = lru_cache(_CACHED_REVISIONS)(self._read_revision)
        self._locks: WeakValueDictionary[tuple[str, str], asyncio.Lock] = WeakValueDictionary()
        self._channels: dict[_ChannelKey, grpc.aio.Channel] = {}
        self._users: Counter[_ChannelKey] = Counter()
        # A revert must still be reported if the connection attempt that caused it fails.
        self._reverted: set[ActorName] = set()

    @asynccontextmanager
    async def connect(self, instance: Instance, path: str) -> AsyncIterator[ActorConnection]:
        """Yield a connection to an actor that is ready for a task, resuming or restarting it if needed.

        Raises AioRpcError if the actor does not answer.
        """
        async with self._lock(instance, path):
            name, member, route = await self._run(partial(self._wake_or_replace, instance, path))
        async with self._channel(route) as channel:
            client = ActorClient(channel, [(ACTOR_HEADER, f"{name.atespace}/{name.name}")])
            if member.skills:
                await self._deliver_skills(client, instance, member)
            reverted = name in self._reverted
            self._reverted.discard(name)
            yield ActorConnection(client, reverted)

    async def suspend(self, instance: Instance, path: str) -> None:
        """Suspend an idle actor. The next `connect` resumes it."""
        async with self._lock(instance, path):
            await self._run(partial(self._suspend, instance, path))

    async def close(self) -> None:
        """Shut down the threads that resume and suspend actors. The actors themselves keep running."""
        self._executor.shutdown(wait=False, cancel_futures=True)

    def _lock(self, instance: Instance, path: str) -> asyncio.Lock:
        return self._locks.setdefault((instance.id, path), asyncio.Lock())

    async def _run(self, call: Callable[[], T]) -> T:
        return await asyncio.get_running_loop().run_in_executor(self._executor, call)

    def _read_revision(self, agent: AgentName, digest: str) -> PreparedRevision:
        revision = self._store.revision(agent, digest)
        if revision is None:
            raise ActorGoneError("the instance was deleted", _RECREATE_HINT)
        return revision

    def _wake_or_replace(self, instance: Instance, path: str) -> tuple[ActorName, PreparedMember, Route]:
        # One failure may be just a slow start, or mean that `instance` was read before a replacement.
        with suppress(StartFailedError, ActorGoneError):
            return self._wake(instance, path)
        instance = self._store.instance(InstanceName(instance.agent.namespace, instance.id)) or instance
        try:
            return self._wake(instance, path)
        except StartFailedError:
            members = self._revision(instance.agent, instance.revision).members
            prepared = next(member for member in members if member.path == path)
            if not (
                read_container(prepared.manifest).runs_kagent_runtime and admits_messages(instance.status)
            ):
                raise
        return self._wake(self._replace_actor(instance, prepared), path)

    def _replace_actor(self, instance: Instance, prepared: PreparedMember) -> Instance:
        """Give a member whose snapshot does not start a new actor, which then catches up from the store.

        For example, a memory snapshot that was taken after the runtime had exited can never be restored.
        """
        driver = self._drivers(self._revision(instance.agent, instance.revision).target)
        old = _find_actor(driver, instance, prepared.path)
        # The stored actor must exist at every moment, so its replacement takes the other of two names.
        name = old.name.name.removesuffix("-r") if old.name.name.endswith("-r") else f"{old.name.name}-r"
        new_name = ActorName(old.name.atespace, name)
        if leftover := driver.actor(new_name, _READ_SECONDS):
            driver.delete(leftover, self._timeout)
        new = driver.create(new_name, prepared, self._timeout)
        members = tuple(
            replace(member, actor=name, uid=new.uid) if member.path == prepared.path else member
            for member in instance.members
        )
        stored = self._store.replace(instance, replace(instance, members=members), None)
        with _DELETE_FAILURES:
            driver.delete(old if stored else new, self._timeout)
        if stored is None:
            raise DriverUnavailableError("the instance changed while its agent was restarting", "retry")
        _LOGGER.warning("replaced an Actor whose snapshot does not start", extra={"instance": instance.id})
        self._reverted.add(new_name)
        return stored

    def _wake(self, instance: Instance, path: str) -> tuple[ActorName, PreparedMember, Route]:
        revision = self._revision(instance.agent, instance.revision)
        driver = self._drivers(revision.target)
        actor = _find_actor(driver, instance, path)
        if not isinstance(driver, ActorWaker):
            raise DriverRejectedError(
                f"the target `{revision.target}` has no conversations: its Substrate cannot route gRPC",
                "use a newer Substrate and render target, or the local backend",
            )
        members = {member.path: member for member in revision.members}
        actors: dict[str, Actor] = {}
        if self._whole_instances and not path and actor.state is not ActorState.RUNNING:
            actors = _find_sub_agents(driver, instance)
        actors[path] = actor
        routes: dict[str, Route] = {}

        def start(binding: str) -> Actor:
            current = actors[binding]
            try:
                routes[binding], reverted = driver.wake(current, members[binding], self._timeout)
            except DriverError as error:
                if binding == path or isinstance(error, PoolFullError):
                    raise
                return current  # The root agent gets this error if it calls the sub-agent.
            if reverted:
                self._reverted.add(current.name)
            return replace(current, state=ActorState.RUNNING)

        start_together(actors, start, partial(self._suspend, instance), system_clock())
        return actor.name, members[path], routes[path]

    def _suspend(self, instance: Instance, path: str) -> None:
        driver = self._drivers(self._revision(instance.agent, instance.revision).target)
        driver.suspend(_find_actor(driver, instance, path), self._timeout)

    @asynccontextmanager
    async def _channel(self, route: Route) -> AsyncIterator[grpc.aio.Channel]:
        """Yield a gRPC channel to the address in `route`.

        Concurrent callers share one channel, unless the TLS files have changed since it was opened.
        """
        key = route, tls_stamp(route.tls)
        if key not in self._channels:
            self._channels[key] = open_async_channel(route.target, route.tls)
        self._users[key] += 1
        try:
            yield self._channels[key]
        finally:
            self._users[key] -= 1
            if not self._users[key]:
                del self._users[key]
                await self._channels.pop(key).close()

    async def _deliver_skills(self, client: ActorClient, instance: Instance, member: PreparedMember) -> None:
        name = ""
        try:
            # An actor gets only its own skills, even if it asks for those of another member.
            for digest in sorted(member.skills.keys() & await client.missing_skills()):
                name = member.skills[digest]
                archive = await self._run(
                    partial(self._store.skill, instance.agent, instance.revision, digest)
                )
                if archive is None:
                    raise DriverRejectedError(
                        f"the skill `{name}` is missing from the server's database", _RECREATE_HINT
                    )
                await client.upload_skill(digest, archive)
        except grpc.aio.AioRpcError as error:
            if error.code() is grpc.StatusCode.INVALID_ARGUMENT:
                raise DriverRejectedError(
                    f"the stored copy of the skill `{name}` does not match its pinned digest",
                    "check the database for tampering, then delete and recreate this revision's instances",
                ) from None
            raise


def _find_sub_agents(driver: ActorDriver, instance: Instance) -> dict[str, Actor]:
    """Return the actors of an instance's Dedicated sub-agents, keyed by path, with children before parents.

    Missing actors are left out. The next call to such a sub-agent fails.
    """
    actors = {}
    for member in reversed(instance.members[1:]):
        with suppress(ActorGoneError):
            actors[member.path] = _find_actor(driver, instance, member.path)
    return actors


def _find_actor(driver: ActorDriver, instance: Instance, path: str) -> Actor:
    member = next(member for member in instance.members if member.path == path)
    actor = driver.actor(ActorName(instance.agent.namespace, member.actor), _READ_SECONDS)
    if actor is None or actor.uid != member.uid or actor.state is ActorState.DELETING:
        raise ActorGoneError("the agent's sandbox was deleted or replaced", _RECREATE_HINT)
    return actor
