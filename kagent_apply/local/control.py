"""The newest generation's Control service in this process: what clients call, and what it runs."""

from __future__ import annotations

import contextlib
import os
import threading
import time
from typing import TYPE_CHECKING, Any, Final, TypeVar

from kagent_apply.local.commands import list_images
from kagent_apply.local.database import ControlError, Key, ResourceDatabase
from kagent_apply.local.directories import ActorDirectories, lock_directory
from kagent_apply.local.lifecycle import ActorLifecycle, ActorLocks, Endpoint
from kagent_apply.local.resources import Actors, ActorTemplates, Atespaces, EgressPolicies
from kagent_render.target.messages import ateapi_pb2

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping
    from pathlib import Path

    from google.protobuf.message import Message

    from kagent_apply.local.lifecycle import Runner, RunSpec


_AUTHORITY_SUFFIX: Final = "actors.resources.substrate.ate.dev"
_PAGE_SIZE: Final = 500
_MAX_TIMEOUT_SECONDS: Final = 86_400.0
"""Seconds that a call may wait, whatever it says: there are clocks that do not go further."""

Reply = TypeVar("Reply", bound="Message")


class LocalControl:
    """One folder's atespaces, templates, actors and policies; all may be called from several threads.

    Opening it carries on what a killed process left, and waits until the actors of that are gone.
    """

    def __init__(
        self, directory: Path, runner_for: Callable[[LocalControl, int], Runner], lock_timeout: float = 10.0
    ) -> None:
        """Open a folder, or begin it; raises ControlError where it cannot be, or another process uses it."""
        self._closing = threading.Lock()
        self._lock = _create_and_lock(directory, lock_timeout)
        try:
            self._database = ResourceDatabase(directory / "control.sqlite")
            self.directories = ActorDirectories(directory / "actors")
            self.directories.prepare()
            self._runner = runner_for(self, self._lock)
        except BaseException:
            os.close(self._lock)
            raise
        self._lifecycle = ActorLifecycle(self._database, self._runner, self.directories, ActorLocks())
        self._handlers = self._build_handlers()
        self._runner.watch(self._on_crash)
        try:
            self._recover()
        except BaseException:
            self.close()
            raise

    def call(self, method: str, request: Message, reply_type: type[Reply], timeout: float) -> Reply:
        """Call a method by its name, `GetActor`, and wait `timeout` seconds at most; raises ControlError."""
        handler = self._handlers.get(method)
        if handler is None:
            raise ControlError("UNIMPLEMENTED", f"the embedded Control does not serve `{method}`")
        try:
            reply = handler(request, time.monotonic() + min(timeout, _MAX_TIMEOUT_SECONDS))
        except OSError as error:
            raise ControlError("UNAVAILABLE", "the embedded Control cannot use its folder") from error
        if not isinstance(reply, reply_type):
            raise ControlError("INTERNAL", f"`{method}` replies with another message")
        return reply

    def missing_commands(self, manifest: Mapping[str, Any]) -> tuple[str, ...]:
        """The images of an ActorTemplate's manifest, of either target, that nothing here can run."""
        return self._runner.missing_commands(list_images(manifest))

    def endpoint(self, atespace: str, name: str, timeout: float) -> Endpoint:
        """Where a RUNNING actor is reached, once it does run; raises ControlError."""
        try:
            actor = self._lifecycle.ensure_running(Key("actor", atespace, name), time.monotonic() + timeout)
        except OSError as error:
            raise ControlError("UNAVAILABLE", "the embedded Control cannot use its folder") from error
        return Endpoint(self._runner.target(actor.metadata.uid), authority(atespace, name))

    def get_running_actor(self, host: str) -> tuple[ateapi_pb2.Actor, ateapi_pb2.ActorTemplate]:
        """The RUNNING actor that an `:authority` names, with its template; raises ControlError."""
        ref = parse_authority(host)
        actor = self.call("GetActor", ateapi_pb2.GetActorRequest(actor=ref), ateapi_pb2.Actor, 0)
        if actor.status.state != ateapi_pb2.ACTOR_STATE_RUNNING:
            raise ControlError("UNAVAILABLE", f"actor `{ref.name}` does not run")
        request = ateapi_pb2.GetActorTemplateRequest(actor_template=actor.actor_template)
        return actor, self.call("GetActorTemplate", request, ateapi_pb2.ActorTemplate, 0)

    def close(self) -> None:
        """End every process and let go of the folder; what ran runs again when it is next used."""
        self._runner.close()
        self._database.close()
        with self._closing:
            if self._lock >= 0:
                os.close(self._lock)
                self._lock = -1

    def _build_handlers(self) -> Mapping[str, Callable[[Any, float], Message]]:
        atespaces, templates = Atespaces(self._database), ActorTemplates(self._database)
        actors, policies, lifecycle = Actors(self._database), EgressPolicies(self._database), self._lifecycle
        immediate: Mapping[str, Callable[[Any], Message]] = {
            "CreateAtespace": atespaces.create,
            "GetAtespace": atespaces.get,
            "ListAtespaces": atespaces.list,
            "DeleteAtespace": atespaces.delete,
            "CreateActorTemplate": templates.create,
            "GetActorTemplate": templates.get,
            "ListActorTemplates": templates.list,
            "DeleteActorTemplate": templates.delete,
            "CreateActor": actors.create,
            "GetActor": actors.get,
            "ListActors": actors.list,
            "CreateActorEgressPolicy": policies.create,
            "GetActorEgressPolicy": policies.get,
            "UpdateActorEgressPolicy": policies.update,
            "DeleteActorEgressPolicy": policies.delete,
        }
        return {
            **{method: _without_deadline(handler) for method, handler in immediate.items()},
            "ResumeActor": lifecycle.resume,
            "SuspendActor": lifecycle.suspend,
            "PauseActor": lifecycle.pause,
            "DeleteActor": lifecycle.delete,
        }

    def _recover(self) -> None:
        known = set()
        for actor in self._actors():
            known.add(actor.metadata.uid)
            with contextlib.suppress(OSError):  # of one actor's folder, which the next call on it meets again
                self._lifecycle.recover(actor)
        self.directories.sweep(known.__contains__)

    def _actors(self) -> Iterator[ateapi_pb2.Actor]:
        request = ateapi_pb2.ListActorsRequest(page_size=_PAGE_SIZE)
        while True:
            page = self.call("ListActors", request, ateapi_pb2.ListActorsResponse, 0)
            yield from page.actors
            if not page.next_page_token:
                return
            request.page_token = page.next_page_token

    def _on_crash(self, order: RunSpec, message: str) -> None:
        self._lifecycle.record_crash(Key("actor", order.atespace, order.name), order.uid, message)


def _create_and_lock(directory: Path, lock_timeout: float) -> int:
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        directory.chmod(0o700)
        return lock_directory(directory, lock_timeout)
    except OSError as error:
        raise ControlError("UNAVAILABLE", "the folder of the embedded Control cannot be used") from error


def authority(atespace: str, name: str) -> str:
    """What a request to an actor is addressed to (facts 8.3)."""
    return f"{name}.{atespace}.{_AUTHORITY_SUFFIX}"


def parse_authority(host: str) -> ateapi_pb2.ObjectRef:
    """The actor that an `:authority` names, with or without a port; empty where it names none."""
    name, _, rest = host.partition(":")[0].removesuffix(f".{_AUTHORITY_SUFFIX}").partition(".")
    return ateapi_pb2.ObjectRef(atespace=rest, name=name)


def _without_deadline(handler: Callable[[Any], Message]) -> Callable[[Any, float], Message]:
    return lambda request, _deadline: handler(request)
