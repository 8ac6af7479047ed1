"""Informers that list and watch cluster resources, and the cache that they fill."""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any, Final, TypeVar

from kagent_apply.controller.client import (
    ACTOR_TEMPLATES,
    AGENT_TEMPLATES,
    HARNESSES,
    WORKER_POOLS,
    ApiResource,
    ApiResponse,
    KubernetesApi,
    KubernetesError,
    WatchStream,
)
from kagent_apply.controller.events import ControllerEvent, EventHandler, EventKind
from kagent_apply.controller.objects import (
    LiveObject,
    LivePool,
    LiveResource,
    LiveTemplate,
    as_mapping,
    parse_resource,
)
from kagent_render.common.net import Backoff

ALL_NAMESPACES: str = ""


_Live = TypeVar("_Live", bound="LiveResource")

_PAGE_SIZE: Final = 200
_MAX_OBJECTS: Final = 200_000
"""Limits memory use. Listing more objects than this fails instead of returning a partial result."""

_MIN_WATCH_SECONDS: Final = 1.0
"""If a watch ends sooner than this, the informer backs off before reconnecting."""

_GONE: Final = 410
_NOT_FOUND: Final = 404

_POLL_SECONDS: Final = 10.0


class SyncState(StrEnum):
    """Whether the cached objects of one watched resource type and namespace are up to date."""

    PENDING = "pending"
    """The first list has not completed."""
    WATCHED = "watched"
    """The list is complete and the watch is running."""
    STALE = "stale"
    """The watch failed, so the cached objects may be out of date."""
    ABSENT = "absent"
    """The resource's CRD is not installed."""


@dataclass(frozen=True, slots=True)
class Scope:
    """What one informer watches: a resource type in one namespace, or in `ALL_NAMESPACES`."""

    resource: ApiResource
    namespace: str


@dataclass(frozen=True, slots=True)
class ScopeState:
    """The state of one watch: whether its cache is up to date, its API version and any current error."""

    sync: SyncState
    version: str = ""
    problem: str = ""


class ClusterCache:
    """A thread-safe cache of cluster objects, filled by informers."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._version = 0
        self._states: dict[Scope, ScopeState] = {}
        self._objects: dict[Scope, dict[tuple[str, str], LiveResource]] = {}

    def actor_template(self, namespace: str, name: str) -> LiveTemplate | None:
        """Return a cached ActorTemplate, or None."""
        return self._find(ACTOR_TEMPLATES, namespace, name, LiveTemplate)

    def actor_templates(self) -> list[LiveTemplate]:
        """Return all cached ActorTemplates."""
        return self._all(ACTOR_TEMPLATES, LiveTemplate)

    def harness(self, namespace: str, name: str) -> LiveObject | None:
        """Return a cached Harness, or None."""
        return self._find(HARNESSES, namespace, name, LiveObject)

    def agent_template(self, namespace: str, name: str) -> LiveObject | None:
        """Return a cached AgentTemplate, or None."""
        return self._find(AGENT_TEMPLATES, namespace, name, LiveObject)

    def objects(self, resource: ApiResource) -> list[LiveObject]:
        """Return all cached objects of a type, which must be Agent, Harness or AgentTemplate."""
        return self._all(resource, LiveObject)

    def has_worker_pool(self, namespace: str, labels: Mapping[str, str]) -> bool | None:
        """Return whether a WorkerPool in any watched namespace has all of these labels.

        Return None if there is no match and the WorkerPools of `namespace` have not been loaded.
        """
        if any(labels.items() <= pool.labels.items() for pool in self._all(WORKER_POOLS, LivePool)):
            return True
        listed = {SyncState.WATCHED, SyncState.STALE}
        return False if self.state(WORKER_POOLS, namespace).sync in listed else None

    def state(self, resource: ApiResource, namespace: str) -> ScopeState:
        """Return the state of the watch that caches a resource type in a namespace."""
        with self._changed:
            for scope in (Scope(resource, ALL_NAMESPACES), Scope(resource, namespace)):
                if scope in self._states:
                    return self._states[scope]
        return ScopeState(SyncState.PENDING)

    def states(self) -> dict[Scope, ScopeState]:
        """Return the state of each watch, keyed by resource type and namespace."""
        with self._changed:
            return dict(self._states)

    def is_complete(self, resource: ApiResource) -> bool:
        """Return whether a resource type is watched and its cache is current in all watched namespaces."""
        states = [state.sync for scope, state in self.states().items() if scope.resource == resource]
        return bool(states) and all(sync is SyncState.WATCHED for sync in states)

    def wait(self, seen: int, timeout: float) -> int:
        """Wait up to `timeout` seconds for the cache to change, and return its change counter.

        `seen` is the counter that the previous call returned.
        """
        with self._changed:
            self._changed.wait_for(lambda: self._version != seen, timeout)
            return self._version

    def wake(self) -> None:
        """Wake all threads that are blocked in `wait`."""
        with self._changed:
            self._notify()

    def set_state(self, scope: Scope, state: ScopeState) -> None:
        """Record the sync state of a watch. If the cluster lacks the resource type, clear its cache."""
        with self._changed:
            if state.sync is SyncState.ABSENT:
                self._objects.pop(scope, None)
            if self._states.get(scope) != state:
                self._states[scope] = state
                self._notify()

    def replace(self, scope: Scope, objects: Iterable[LiveResource]) -> None:
        """Replace the cached objects of one resource type and namespace with a freshly listed set."""
        by_name = {(live.identity.namespace, live.identity.name): live for live in objects}
        with self._changed:
            if self._objects.get(scope) != by_name:
                self._objects[scope] = by_name
                self._notify()

    def put(self, scope: Scope, live: LiveResource) -> None:
        """Store an object unless a newer version is cached."""
        key = live.identity.namespace, live.identity.name
        with self._changed:
            cached = self._objects.setdefault(scope, {}).get(key)
            if cached is None or not _is_newer(cached, live):
                self._objects[scope][key] = live
                self._notify()

    def remove(self, scope: Scope, live: LiveResource) -> None:
        """Remove an object unless it was replaced by one with a different UID."""
        key = live.identity.namespace, live.identity.name
        with self._changed:
            cached = self._objects.get(scope, {}).get(key)
            if cached is not None and cached.identity.uid == live.identity.uid:
                del self._objects[scope][key]
                self._notify()

    def mark_stale(self, scope: Scope, problem: str) -> None:
        """Record a watch failure and keep the cached objects."""
        state = self.state(scope.resource, scope.namespace)
        listed = state.sync in {SyncState.WATCHED, SyncState.STALE}
        self.set_state(
            scope, replace(state, sync=SyncState.STALE if listed else SyncState.PENDING, problem=problem)
        )

    def _notify(self) -> None:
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


def _is_newer(cached: LiveResource, live: LiveResource) -> bool:
    """Check whether `cached` is newer than `live`. Only numeric resource versions can be compared."""
    versions: list[Any] = [item.identity.resource_version for item in (cached, live)]
    if cached.identity.uid != live.identity.uid or not all(text.isdecimal() for text in versions):
        return False
    return int(versions[0]) > int(versions[1])


class _ExpiredError(Exception):
    """The resource version has expired, so the informer must list again."""


class _AbsentError(Exception):
    """The cluster does not serve any supported version of the resource."""


@dataclass(frozen=True, slots=True)
class WatchIntervals:
    """Informer timing, in seconds.

    Attributes:
        watch: Duration of one watch request.
        absent: Maximum delay between checks for a missing CRD.
        initial_backoff: Delay after the first failure.
        max_backoff: Maximum delay after repeated failures.
    """

    watch: float = 120.0
    absent: float = 60.0
    initial_backoff: float = 0.5
    max_backoff: float = 30.0


@dataclass(slots=True)
class _Position:
    """The API version and resource version from which a watch resumes."""

    version: str = ""
    resource_version: str = ""


class Informer:
    """Lists and watches one resource type in a background thread, to keep the cache up to date."""

    def __init__(
        self,
        api: KubernetesApi,
        scope: Scope,
        cache: ClusterCache,
        on_event: EventHandler,
        intervals: WatchIntervals,
    ) -> None:
        self._api = api
        self._scope = scope
        self._cache = cache
        self._on_event = on_event
        self._intervals = intervals
        self._stopping = threading.Event()
        self._lock = threading.Lock()
        self._stream: WatchStream | None = None
        self._position = _Position()
        self._backoff = Backoff(intervals.initial_backoff, intervals.max_backoff)
        self._absent_backoff = Backoff(intervals.initial_backoff, intervals.absent)
        self._thread = threading.Thread(target=self._run, name=f"watch {scope.resource}", daemon=True)

    def start(self) -> None:
        """Start the background thread."""
        self._thread.start()

    def stop(self) -> None:
        """Signal the thread to stop, and close its watch connection."""
        self._stopping.set()
        with self._lock:
            stream = self._stream
        if stream is not None:
            stream.close()

    def join(self, timeout: float | None = None) -> bool:
        """Wait for the thread and return whether it has stopped."""
        self._thread.join(timeout)
        return not self._thread.is_alive()

    def _run(self) -> None:
        while not self._stopping.is_set():
            self._stopping.wait(self._list_and_watch())

    def _list_and_watch(self) -> float:
        """Watch the resource type until the connection ends, listing its objects first if needed.

        Return the number of seconds to wait before reconnecting.
        """
        try:
            if not self._position.resource_version:
                self._list()
            started = time.monotonic()
            self._watch()
            return self._backoff.next_delay() if time.monotonic() - started < _MIN_WATCH_SECONDS else 0.0
        except _AbsentError:
            self._position = _Position()
            return self._handle_absent()
        except _ExpiredError:
            self._position = _Position()
            return self._backoff.next_delay()
        except KubernetesError as error:
            return self._handle_failure(str(error))

    def _handle_failure(self, problem: str) -> float:
        if self._stopping.is_set():
            return 0.0
        before = self._cache.state(self._scope.resource, self._scope.namespace)
        self._cache.mark_stale(self._scope, problem)
        if before.problem != problem:
            self._emit(EventKind.WATCH_FAILED, problem)
        return self._backoff.next_delay()

    def _handle_absent(self) -> float:
        if self._cache.state(self._scope.resource, self._scope.namespace).sync is not SyncState.ABSENT:
            self._emit(EventKind.ABSENT, f"the cluster does not serve `{self._scope.resource}`")
        self._cache.set_state(self._scope, ScopeState(SyncState.ABSENT))
        return self._absent_backoff.next_delay()  # a starting API server has no CRDs yet

    def _list(self) -> None:
        for version in self._scope.resource.versions:
            listed = self._list_version(version)
            if listed is not None:
                objects, resource_version = listed
                self._absent_backoff.reset()
                self._cache.replace(self._scope, objects)
                self._position = _Position(version, resource_version)
                return
        raise _AbsentError

    def _list_version(self, version: str) -> tuple[list[LiveResource], str] | None:
        """Return all objects and the list's resource version, or None if `version` is not served."""
        objects: list[LiveResource] = []
        token = ""
        while True:
            response = self._get_page(version, token)
            if response.status == _NOT_FOUND:
                return None
            _raise_for_status(response)
            objects += self._read_items(response.value)
            metadata = as_mapping(response.value.get("metadata"))
            token = str(metadata.get("continue") or "")
            if not token:
                return objects, str(metadata.get("resourceVersion") or "0")
            if len(objects) > _MAX_OBJECTS:
                raise KubernetesError(f"the list has more than {_MAX_OBJECTS} objects")

    def _get_page(self, version: str, token: str) -> ApiResponse:
        query = {"limit": str(_PAGE_SIZE), **({"continue": token} if token else {})}
        path = self._scope.resource.collection_path(version, self._scope.namespace)
        if self._stopping.is_set():
            raise KubernetesError("the server is shutting down")
        return self._api.request("GET", path, query)

    def _read_items(self, value: Mapping[str, Any]) -> Iterator[LiveResource]:
        """Parse the objects in one page of a Kubernetes list response, skipping malformed ones."""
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
            "timeoutSeconds": str(max(1, round(self._intervals.watch))),
        }
        path = self._scope.resource.collection_path(position.version, self._scope.namespace)
        stream = self._api.stream(path, query, self._intervals.watch + 15.0)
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
        if response.status == _NOT_FOUND:  # the CRD was deleted after the list
            raise _ExpiredError
        _raise_for_status(response)
        raise KubernetesError(f"watch request returned HTTP {response.status}")

    def _mark_synced(self) -> None:
        before = self._cache.state(self._scope.resource, self._scope.namespace)
        self._cache.set_state(self._scope, ScopeState(SyncState.WATCHED, self._position.version))
        if before.sync is not SyncState.WATCHED:
            self._emit(
                EventKind.SYNCED, f"watching `{self._scope.resource}` at version `{self._position.version}`"
            )

    def _apply_event(self, line: bytes) -> None:
        """Apply a watch event to the cache. Unknown event types are ignored."""
        event = _decode_event(line)
        kind, value = event.get("type"), as_mapping(event.get("object"))
        if kind == "ERROR":
            _raise_for_status(ApiResponse(_error_code(value), value))
            raise KubernetesError("the watch ended with an error")
        live = None if kind == "BOOKMARK" else parse_resource(self._scope.resource, value)
        if live is not None and kind in ("ADDED", "MODIFIED"):
            self._cache.put(self._scope, live)
        elif live is not None and kind == "DELETED":
            self._cache.remove(self._scope, live)
        version = as_mapping(value.get("metadata")).get("resourceVersion")
        if isinstance(version, str) and version:
            self._position.resource_version = version
        self._backoff.reset()

    def _emit(self, kind: EventKind, message: str) -> None:
        self._on_event(
            ControllerEvent(kind, message, str(self._scope.resource), self._scope.namespace or ALL_NAMESPACES)
        )


def _raise_for_status(response: ApiResponse) -> None:
    """Raise if the request failed. The error omits the body, which may quote stored objects."""
    if not response.failed:
        return
    if response.status == _GONE:
        raise _ExpiredError
    raise KubernetesError(f"the API server returned HTTP {response.status}")


def _decode_event(line: bytes) -> Mapping[str, Any]:
    try:
        value = json.loads(line)
    except (ValueError, RecursionError):
        raise KubernetesError("watch event is not valid JSON") from None
    return as_mapping(value)


def _error_code(value: Mapping[str, Any]) -> int:
    code = value.get("code")
    return code if isinstance(code, int) and code >= 300 else 500


class TemplateNotifier:
    """Calls `on_change` when an ActorTemplate's readiness or spec changes, at most every `pause` seconds."""

    def __init__(self, cache: ClusterCache, on_change: Callable[[], None], pause: float = 0.5) -> None:
        self._cache = cache
        self._on_change = on_change
        self._pause = pause
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="templates", daemon=True)

    def start(self) -> None:
        """Start the background thread."""
        self._thread.start()

    def close(self, seconds: float) -> bool:
        """Stop the thread and return whether it exited within `seconds`."""
        self._stopping.set()
        self._cache.wake()
        self._thread.join(seconds)
        return not self._thread.is_alive()

    def _run(self) -> None:
        seen, previous = -1, frozenset[object]()
        while not self._stopping.is_set():
            seen = self._cache.wait(seen, _POLL_SECONDS)
            current = _template_states(self._cache)
            if current != previous and not self._stopping.is_set():
                previous = current
                self._on_change()
            self._stopping.wait(self._pause)


def _template_states(cache: ClusterCache) -> frozenset[object]:
    """Return the ActorTemplate fields that determine whether a revision is ready."""
    return frozenset(
        (template.identity.uid, template.identity.deleting, template.spec_digest, template.readiness)
        for template in cache.actor_templates()
    )
