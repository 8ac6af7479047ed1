"""An in-process implementation of Substrate 1.0's Control service."""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final, TypeVar

from google.protobuf.message import Message

from kagent_apply.local.commands import list_images
from kagent_apply.local.database import ControlError, Key, ResourceDatabase
from kagent_apply.local.directories import ActorDirectories, lock_directory
from kagent_apply.local.lifecycle import ActorLifecycle, ActorLocks, Runner, RunSpec
from kagent_apply.local.resources import Actors, ActorTemplates, Atespaces, EgressPolicies
from kagent_apply.local.tags import Tags
from kagent_apply.substrate.driver import Route
from kagent_render.target.messages import ateapi_v1_pb2

_PAGE_SIZE: Final = 500
_MAX_TIMEOUT_SECONDS: Final = 86_400.0
"""Upper limit for call timeouts, because very large values overflow some platforms' timers."""

Reply = TypeVar("Reply", bound="Message")


class LocalControl:
    """Handles Substrate's Control RPCs in this process, with its state in a directory. Thread-safe.

    On startup, it waits for the actor processes of the previous server to exit. It then completes any
    suspend or delete that the previous server left unfinished.
    """

    def __init__(
        self, directory: Path, runner_for: Callable[[LocalControl, int], Runner], lock_timeout: float = 10.0
    ) -> None:
        """Open or create `directory`. Raise ControlError if it is locked or inaccessible."""
        self.variables: dict[str, Mapping[str, str | None]] = {}
        """Environment overrides by actor UID. They include secrets, so they are kept only in memory."""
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
        """Call a method such as `GetActor` with a timeout in seconds. Raise ControlError on failure."""
        handler = self._handlers.get(method)
        if handler is None:
            raise ControlError("UNIMPLEMENTED", f"the local backend does not implement `{method}`")
        try:
            reply = handler(request, time.monotonic() + min(timeout, _MAX_TIMEOUT_SECONDS))
        except OSError as error:
            raise ControlError("UNAVAILABLE", "cannot access the local backend's directory") from error
        if not isinstance(reply, reply_type):
            raise ControlError("INTERNAL", f"unexpected response type for `{method}`")
        return reply

    def missing_commands(self, manifest: Mapping[str, Any]) -> tuple[str, ...]:
        """Return the images in an ActorTemplate manifest that have no local command configured."""
        return self._runner.missing_commands(list_images(manifest))

    def endpoint(self, atespace: str, name: str, timeout: float) -> Route:
        """Return the endpoint of a RUNNING actor, restarting its process if needed."""
        try:
            actor = self._lifecycle.ensure_running(Key("actor", atespace, name), time.monotonic() + timeout)
        except OSError as error:
            raise ControlError("UNAVAILABLE", "cannot access the local backend's directory") from error
        return Route(self._runner.target(actor.metadata.uid))

    def get_running_actor(
        self, atespace: str, name: str
    ) -> tuple[ateapi_v1_pb2.Actor, ateapi_v1_pb2.ActorTemplate]:
        """Return an actor and its template. Raise ControlError unless it is RUNNING."""
        ref = ateapi_v1_pb2.ObjectRef(atespace=atespace, name=name)
        actor = self.call("GetActor", ateapi_v1_pb2.GetActorRequest(actor=ref), ateapi_v1_pb2.Actor, 0)
        if actor.status.state != ateapi_v1_pb2.ACTOR_STATE_RUNNING:
            raise ControlError("UNAVAILABLE", f"actor `{ref.name}` is not running")
        request = ateapi_v1_pb2.GetActorTemplateRequest(actor_template=actor.actor_template)
        return actor, self.call("GetActorTemplate", request, ateapi_v1_pb2.ActorTemplate, 0)

    def close(self) -> None:
        """Stop all processes and unlock the directory. RUNNING actors restart on their next use."""
        self._runner.close()
        self._database.close()
        with self._closing:
            if self._lock >= 0:
                os.close(self._lock)
                self._lock = -1

    def _build_handlers(self) -> Mapping[str, Callable[[Any, float], Message]]:
        atespaces, templates = Atespaces(self._database), ActorTemplates(self._database)
        lifecycle = self._lifecycle
        tags = Tags(self._database, self.directories, lifecycle.locks)
        actors, policies = Actors(self._database, tags.seed), EgressPolicies(self._database)
        immediate: Mapping[str, Callable[[Any], Message]] = {
            "CreateAtespace": atespaces.create,
            "GetAtespace": atespaces.get,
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
            "GetTag": tags.get,
            "ListTags": tags.list,
            "DeleteTag": tags.delete,
        }
        return {
            **{method: _without_deadline(handler) for method, handler in immediate.items()},
            "ResumeActor": lifecycle.resume,
            "SuspendActor": lifecycle.suspend,
            "RevertActor": lifecycle.revert,
            "DeleteActor": lifecycle.delete,
            "CreateTag": tags.create,
        }

    def _recover(self) -> None:
        known = {tag.metadata.uid for tag in self._list_all(ateapi_v1_pb2.ListTagsRequest(), "tags")}
        for actor in self._list_all(ateapi_v1_pb2.ListActorsRequest(), "actors"):
            known.add(actor.metadata.uid)
            with contextlib.suppress(OSError):  # The next call on this actor reports the error.
                self._lifecycle.recover(actor)
        self.directories.sweep(known.__contains__)

    def _list_all(self, request: Any, field: str) -> Iterator[Any]:
        """Yield the items in the response field `field` from every page of a List request."""
        request.options.page_size = _PAGE_SIZE
        while True:
            page: Any = self._handlers[request.DESCRIPTOR.name.removesuffix("Request")](request, 0)
            yield from getattr(page, field)
            if not page.next_page_token:
                return
            request.options.page_token = page.next_page_token

    def _on_crash(self, order: RunSpec, message: str) -> None:
        self._lifecycle.record_crash(Key("actor", order.atespace, order.name), order.uid, message)


def _create_and_lock(directory: Path, lock_timeout: float) -> int:
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        directory.chmod(0o700)
        return lock_directory(directory, lock_timeout)
    except OSError as error:
        raise ControlError("UNAVAILABLE", "cannot access the local backend's directory") from error


def _without_deadline(handler: Callable[[Any], Message]) -> Callable[[Any, float], Message]:
    return lambda request, _deadline: handler(request)
