"""What is known of a cluster: the objects that were seen last, and how fresh that is.

Keeps one resource of a ClusterView as the cluster has it: lists it once, then watches what changes.

Tells at once when an ActorTemplate of the cluster changed in what a revision waits for.
"""

from __future__ import annotations

import json
import threading
import time
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import TYPE_CHECKING, Any, Final, TypeVar

from kagent_apply.controller.backoff import Backoff
from kagent_apply.controller.client import (
    ACTOR_TEMPLATES,
    AGENT_TEMPLATES,
    HARNESSES,
    WORKER_POOLS,
    ApiResponse,
    KubernetesError,
)
from kagent_apply.controller.events import ControllerEvent, EventKind
from kagent_apply.controller.objects import LiveObject, LivePool, LiveTemplate, parse_resource

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping

    from kagent_apply.controller.client import ApiResource, KubernetesApi, WatchStream
    from kagent_apply.controller.events import EventHandler
    from kagent_apply.controller.objects import LiveResource


ALL_NAMESPACES: str = ""
"""Stands for all namespaces."""


_Live = TypeVar("_Live", bound="LiveResource")

_PAGE_SIZE: Final = 200
_MAX_OBJECTS: Final = 200_000
"""Objects of one scope; beyond, what is seen would not fit, and nobody could say that it is all."""

_MIN_WATCH_SECONDS: Final = 1.0
"""Seconds of a watch that ended too soon to begin the next at once."""

_GONE: Final = 410
_NOT_FOUND: Final = 404

_POLL_SECONDS: Final = 10.0


class SyncState(StrEnum):
    """What is known of one resource in one namespace."""

    PENDING = "pending"
    """It was not listed yet."""
    WATCHED = "watched"
    """All objects are known, and changes are told as they come."""
    STALE = "stale"
    """All objects were known; the API server does not answer now, or not as it should."""
    ABSENT = "absent"
    """The cluster has no such resource, so there is no such object."""


@dataclass(frozen=True, slots=True)
class Scope:
    """One resource in one namespace, or in all of them where that is empty."""

    resource: ApiResource
    namespace: str


@dataclass(frozen=True, slots=True)
class ScopeState:
    """How a scope is, since which problem, and in which version its objects are served."""

    sync: SyncState
    version: str = ""
    problem: str = ""


@dataclass(frozen=True, slots=True)
class LivePin:
    """Which live object stands for a committed one: its UID, and the generation that has the same spec."""

    uid: str
    generation: int


class ClusterCache:
    """Live objects by resource, namespace and name; asked from any thread, and filled by the watchers."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._version = 0
        self._states: dict[Scope, ScopeState] = {}
        self._objects: dict[Scope, dict[tuple[str, str], LiveResource]] = {}

    def actor_template(self, namespace: str, name: str) -> LiveTemplate | None:
        """An ActorTemplate as it was seen last; None where there is none, or nothing is known."""
        return self._find(ACTOR_TEMPLATES, namespace, name, LiveTemplate)

    def actor_templates(self) -> list[LiveTemplate]:
        """Every ActorTemplate that is known."""
        return self._all(ACTOR_TEMPLATES, LiveTemplate)

    def harness(self, namespace: str, name: str) -> LiveObject | None:
        """A Harness as it was seen last."""
        return self._find(HARNESSES, namespace, name, LiveObject)

    def agent_template(self, namespace: str, name: str) -> LiveObject | None:
        """An AgentTemplate as it was seen last."""
        return self._find(AGENT_TEMPLATES, namespace, name, LiveObject)

    def objects(self, resource: ApiResource) -> list[LiveObject]:
        """Every Harness, or every AgentTemplate."""
        return self._all(resource, LiveObject)

    def harness_pin(self, namespace: str, name: str, spec_digest: str) -> LivePin | None:
        """The live Harness whose spec is the one that a lock pinned."""
        return _match_pin(self.harness(namespace, name), spec_digest)

    def agent_template_pin(self, namespace: str, name: str, spec_digest: str) -> LivePin | None:
        """The live AgentTemplate whose spec is the one that a lock pinned."""
        return _match_pin(self.agent_template(namespace, name), spec_digest)

    def has_worker_pool(self, namespace: str, name: str) -> bool | None:
        """Whether a WorkerPool has a name, or is selected by it (facts 10.4); None where nobody knows."""
        pools = self._all(WORKER_POOLS, LivePool)
        if any(pool.selected_by == name for pool in pools):
            return True
        if any((pool.identity.namespace, pool.identity.name) == (namespace, name) for pool in pools):
            return True
        listed = {SyncState.WATCHED, SyncState.STALE}
        return False if self.state(WORKER_POOLS, namespace).sync in listed else None

    def state(self, resource: ApiResource, namespace: str) -> ScopeState:
        """What is known of a resource in a namespace."""
        with self._changed:
            for scope in (Scope(resource, ALL_NAMESPACES), Scope(resource, namespace)):
                if scope in self._states:
                    return self._states[scope]
        return ScopeState(SyncState.PENDING)

    def states(self) -> dict[Scope, ScopeState]:
        """What is known of every scope that is watched."""
        with self._changed:
            return dict(self._states)

    def is_complete(self, resource: ApiResource) -> bool:
        """Whether every scope of a resource is watched just now, and there is one."""
        states = [state.sync for scope, state in self.states().items() if scope.resource == resource]
        return bool(states) and all(sync is SyncState.WATCHED for sync in states)

    def wait(self, seen: int, timeout: float) -> int:
        """Wait until anything differs from what was `seen`, `timeout` seconds at most; what is seen then."""
        with self._changed:
            self._changed.wait_for(lambda: self._version != seen, timeout)
            return self._version

    def wake(self) -> None:
        """Have everybody who waits look again."""
        with self._changed:
            self._bump()

    def set_state(self, scope: Scope, state: ScopeState) -> None:
        """Say how a scope is; one whose resource is absent has no objects."""
        with self._changed:
            if state.sync is SyncState.ABSENT:
                self._objects.pop(scope, None)
            if self._states.get(scope) != state:
                self._states[scope] = state
                self._bump()

    def replace(self, scope: Scope, objects: Iterable[LiveResource]) -> None:
        """All objects of a scope, as they were listed."""
        by_name = {(live.identity.namespace, live.identity.name): live for live in objects}
        with self._changed:
            if self._objects.get(scope) != by_name:
                self._objects[scope] = by_name
                self._bump()

    def put(self, scope: Scope, live: LiveResource) -> None:
        """An object as it is now, unless a newer state of it is known."""
        key = live.identity.namespace, live.identity.name
        with self._changed:
            cached = self._objects.setdefault(scope, {}).get(key)
            if cached is None or not _is_newer(cached, live):
                self._objects[scope][key] = live
                self._bump()

    def remove(self, scope: Scope, live: LiveResource) -> None:
        """An object that is gone, unless another has its name by now."""
        key = live.identity.namespace, live.identity.name
        with self._changed:
            cached = self._objects.get(scope, {}).get(key)
            if cached is not None and cached.identity.uid == live.identity.uid:
                del self._objects[scope][key]
                self._bump()

    def mark_stale(self, scope: Scope, problem: str) -> None:
        """Say that a scope cannot be watched for now; what was listed once is kept."""
        state = self.state(scope.resource, scope.namespace)
        listed = state.sync in {SyncState.WATCHED, SyncState.STALE}
        self.set_state(
            scope, replace(state, sync=SyncState.STALE if listed else SyncState.PENDING, problem=problem)
        )

    def _bump(self) -> None:
        self._version += 1
        self._changed.notify_all()

    def _find(self, resource: ApiResource, namespace: str, name: str, kind: type[_Live]) -> _Live | None:
        with self._changed:
            for scope in (Scope(resource, ALL_NAMESPACES), Scope(resource, namespace)):
                live = self._objects.get(scope, {}).get((namespace, name))
                if isinstance(live, kind):
                    return live
        return None

    def _all(self, resource: ApiResource, kind: type[_Live]) -> list[_Live]:
        with self._changed:
            scopes = [objects for scope, objects in self._objects.items() if scope.resource == resource]
            return [live for objects in scopes for live in objects.values() if isinstance(live, kind)]


def _match_pin(live: LiveObject | None, spec_digest: str) -> LivePin | None:
    if live is None or not spec_digest or live.spec_digest != spec_digest:
        return None
    return LivePin(live.identity.uid, live.identity.generation)


def _is_newer(cached: LiveResource, live: LiveResource) -> bool:
    """Whether what is known of an object came later; without numbers, what comes last is the latest."""
    versions: list[Any] = [item.identity.resource_version for item in (cached, live)]
    if cached.identity.uid != live.identity.uid or not all(text.isdecimal() for text in versions):
        return False
    return int(versions[0]) > int(versions[1])


class _ExpiredError(Exception):
    """The server does not know any more what came after a version: everything has to be listed again."""


class _AbsentError(Exception):
    """The cluster does not serve the resource in any version that is known here."""


@dataclass(frozen=True, slots=True)
class WatchIntervals:
    """How long, in seconds: a watch, waits after failures, and the longest one for an absent resource."""

    watch: float = 120.0
    absent: float = 60.0
    initial_backoff: float = 0.5
    max_backoff: float = 30.0


@dataclass(slots=True)
class _Position:
    """Where the watch goes on: the version that the resource is served in, and the last change seen."""

    version: str = ""
    resource_version: str = ""


class Informer:
    """Watches one scope in a thread of its own, from `start` to `stop`."""

    def __init__(
        self,
        api: KubernetesApi,
        scope: Scope,
        view: ClusterCache,
        on_event: EventHandler,
        intervals: WatchIntervals,
    ) -> None:
        self._api = api
        self._scope = scope
        self._view = view
        self._tell = on_event
        self._rhythm = intervals
        self._stopping = threading.Event()
        self._lock = threading.Lock()
        self._stream: WatchStream | None = None
        self._position = _Position()
        self._backoff = Backoff(intervals.initial_backoff, intervals.max_backoff)
        self._absence = Backoff(intervals.initial_backoff, intervals.absent)
        self._thread = threading.Thread(target=self._run, name=f"watch {scope.resource}", daemon=True)

    def start(self) -> None:
        """Begin to watch."""
        self._thread.start()

    def stop(self) -> None:
        """Ask the thread to end, and wake it where it waits for the server."""
        self._stopping.set()
        with self._lock:
            stream = self._stream
        if stream is not None:
            stream.close()

    def join(self, timeout: float | None = None) -> bool:
        """Wait for the thread; whether it ended."""
        self._thread.join(timeout)
        return not self._thread.is_alive()

    def _run(self) -> None:
        while not self._stopping.is_set():
            self._stopping.wait(self._list_and_watch())

    def _list_and_watch(self) -> float:
        """List or watch until something ends it; how many seconds to wait then."""
        try:
            if not self._position.resource_version:
                self._list()
            started = time.monotonic()
            self._watch()
            return self._backoff.next() if time.monotonic() - started < _MIN_WATCH_SECONDS else 0.0
        except _AbsentError:
            self._position = _Position()
            return self._handle_absent()
        except _ExpiredError:
            self._position = _Position()
            return self._backoff.next()
        except KubernetesError as error:
            return self._handle_failure(str(error))

    def _handle_failure(self, problem: str) -> float:
        if self._stopping.is_set():
            return 0.0
        before = self._view.state(self._scope.resource, self._scope.namespace)
        self._view.mark_stale(self._scope, problem)
        if before.problem != problem:
            self._emit(EventKind.WATCH_FAILED, problem)
        return self._backoff.next()

    def _handle_absent(self) -> float:
        if self._view.state(self._scope.resource, self._scope.namespace).sync is not SyncState.ABSENT:
            self._emit(EventKind.ABSENT, f"the cluster does not serve `{self._scope.resource}`")
        self._view.set_state(self._scope, ScopeState(SyncState.ABSENT))
        return self._absence.next()  # a server that starts has no definitions at first

    def _list(self) -> None:
        for version in self._scope.resource.versions:
            listed = self._list_version(version)
            if listed is not None:
                objects, resource_version = listed
                self._absence.reset()
                self._view.replace(self._scope, objects)
                self._position = _Position(version, resource_version)
                return
        raise _AbsentError

    def _list_version(self, version: str) -> tuple[list[LiveResource], str] | None:
        """Every object in one version, and as of when; None where it is not served."""
        objects: list[LiveResource] = []
        token = ""
        while True:
            response = self._get_page(version, token)
            if response.status == _NOT_FOUND:
                return None
            _raise_for_status(response)
            objects += self._read_items(response.value)
            metadata = _mapping(response.value.get("metadata"))
            token = str(metadata.get("continue") or "")
            if not token:
                return objects, str(metadata.get("resourceVersion") or "0")
            if len(objects) > _MAX_OBJECTS:
                raise KubernetesError(f"there are more than {_MAX_OBJECTS} objects")

    def _get_page(self, version: str, token: str) -> ApiResponse:
        query = {"limit": str(_PAGE_SIZE), **({"continue": token} if token else {})}
        path = self._scope.resource.collection_path(version, self._scope.namespace)
        if self._stopping.is_set():
            raise KubernetesError("the service ends")
        return self._api.request("GET", path, query)

    def _read_items(self, value: Mapping[str, Any]) -> Iterator[LiveResource]:
        """The objects of a page; a list leaves out of its items what it says itself."""
        items = value.get("items")
        kind = {"apiVersion": value.get("apiVersion"), "kind": self._scope.resource.kind}
        for item in items if isinstance(items, list) else ():
            live = parse_resource(self._scope.resource, {**kind, **item}) if isinstance(item, dict) else None
            if live is not None:
                yield live

    def _watch(self) -> None:
        position = self._position
        query = {
            "watch": "true",
            "allowWatchBookmarks": "true",
            "resourceVersion": position.resource_version,
            "timeoutSeconds": str(max(1, round(self._rhythm.watch))),
        }
        path = self._scope.resource.collection_path(position.version, self._scope.namespace)
        stream = self._api.stream(path, query, self._rhythm.watch + 15.0)
        if isinstance(stream, ApiResponse):
            self._handle_rejected_watch(stream)
            return
        with self._lock:
            self._stream = stream
        try:
            if not self._stopping.is_set():
                self._mark_synced()
                for line in stream.lines():
                    self._apply_event(line)
        finally:
            stream.close()
            with self._lock:
                self._stream = None

    def _handle_rejected_watch(self, response: ApiResponse) -> None:
        if response.status == _NOT_FOUND:  # the definition is gone since the list
            raise _ExpiredError
        _raise_for_status(response)
        raise KubernetesError(f"the API server answered a watch with status {response.status}")

    def _mark_synced(self) -> None:
        before = self._view.state(self._scope.resource, self._scope.namespace)
        self._view.set_state(self._scope, ScopeState(SyncState.WATCHED, self._position.version))
        if before.sync is not SyncState.WATCHED:
            self._emit(EventKind.SYNCED, f"`{self._scope.resource}` is watched as `{self._position.version}`")

    def _apply_event(self, line: bytes) -> None:
        """One change; a line that says nothing known changes nothing."""
        change = _decode_event(line)
        kind, value = change.get("type"), _mapping(change.get("object"))
        if kind == "ERROR":
            _raise_for_status(ApiResponse(_error_code(value), value))
            raise KubernetesError("the watch ended with an error")
        live = None if kind == "BOOKMARK" else parse_resource(self._scope.resource, value)
        if live is not None and kind in ("ADDED", "MODIFIED"):
            self._view.put(self._scope, live)
        elif live is not None and kind == "DELETED":
            self._view.remove(self._scope, live)
        version = _mapping(value.get("metadata")).get("resourceVersion")
        if isinstance(version, str) and version:
            self._position.resource_version = version
        self._backoff.reset()

    def _emit(self, kind: EventKind, message: str) -> None:
        self._tell(
            ControllerEvent(kind, message, str(self._scope.resource), self._scope.namespace or ALL_NAMESPACES)
        )


def _raise_for_status(response: ApiResponse) -> None:
    """Raise what a refusal means; its text is not told, since it may quote what was stored."""
    if not response.failed:
        return
    if response.status == _GONE:
        raise _ExpiredError
    raise KubernetesError(f"the API server answered with status {response.status}")


def _decode_event(line: bytes) -> Mapping[str, Any]:
    try:
        value = json.loads(line)
    except (ValueError, RecursionError):
        raise KubernetesError("a change is not JSON") from None
    return _mapping(value)


def _error_code(value: Mapping[str, Any]) -> int:
    code = value.get("code")
    return code if isinstance(code, int) and code >= 300 else 500


def _mapping(value: object) -> Mapping[str, Any]:
    return value if isinstance(value, dict) else {}


class TemplateNotifier:
    """Calls `changed` from `start` to `close`, at most once in `pause` seconds, in a thread of its own."""

    def __init__(self, view: ClusterCache, on_change: Callable[[], None], pause: float = 0.5) -> None:
        self._view = view
        self._changed = on_change
        self._pause = pause
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="templates", daemon=True)

    def start(self) -> None:
        """Begin to tell."""
        self._thread.start()

    def close(self, seconds: float) -> bool:
        """Tell no more; whether the thread ended in time."""
        self._stopping.set()
        self._view.wake()
        self._thread.join(seconds)
        return not self._thread.is_alive()

    def _run(self) -> None:
        seen, previous = -1, frozenset[object]()
        while not self._stopping.is_set():
            seen = self._view.wait(seen, _POLL_SECONDS)
            current = _template_states(self._view)
            if current != previous and not self._stopping.is_set():
                previous = current
                self._changed()
            self._stopping.wait(self._pause)


def _template_states(view: ClusterCache) -> frozenset[object]:
    """What of every ActorTemplate decides whether a revision serves; a resource version alone does not."""
    return frozenset(
        (template.identity.uid, template.identity.deleting, template.spec_digest, template.readiness)
        for template in view.actor_templates()
    )
