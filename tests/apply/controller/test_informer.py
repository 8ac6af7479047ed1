"""Informers and change notification, against scripted responses."""

from __future__ import annotations

import dataclasses
import json
import queue
import threading
from collections.abc import Iterator, Mapping
from typing import Any

import pytest

from kagent_apply.controller.client import (
    ACTOR_TEMPLATES,
    HARNESSES,
    WORKER_POOLS,
    ApiResponse,
    KubernetesError,
    WatchStream,
)
from kagent_apply.controller.events import ControllerEvent, EventKind
from kagent_apply.controller.informer import (
    ClusterCache,
    Informer,
    Scope,
    SyncState,
    TemplateNotifier,
    WatchIntervals,
)
from kagent_apply.controller.objects import Readiness
from tests.apply.controller.api_server import eventually
from tests.apply.controller.objects import NAMESPACE, live_template

QUICK = WatchIntervals(watch=60.0, absent=0.01, initial_backoff=0.001, max_backoff=0.01)

SCOPE = Scope(ACTOR_TEMPLATES, NAMESPACE)
PENDING = dataclasses.replace(live_template("root"), readiness=Readiness.PENDING)


class _ScriptedStream:
    """A watch stream that yields the given lines and then stays open until closed."""

    def __init__(self, lines: list[bytes]) -> None:
        self._lines = lines
        self._closed = threading.Event()

    def lines(self) -> Iterator[bytes]:
        yield from self._lines
        self._closed.wait(30.0)

    def close(self) -> None:
        self._closed.set()


class ScriptedApi:
    """Returns the scripted list and watch responses in order, repeating the last one."""

    def __init__(self, lists: list[ApiResponse], watches: list[list[bytes] | ApiResponse]) -> None:
        self._lists = lists
        self._watches = watches
        self.listed: list[Mapping[str, str]] = []
        self.watched: list[Mapping[str, str]] = []

    def request(
        self,
        method: str,
        path: str,
        query: Mapping[str, str],
        body: Mapping[str, Any] | None = None,
        content_type: str = "application/json",
    ) -> ApiResponse:
        self.listed.append({**query, "path": path})
        return self._lists.pop(0) if len(self._lists) > 1 else self._lists[0]

    def stream(self, path: str, query: Mapping[str, str], seconds: float) -> WatchStream | ApiResponse:
        self.watched.append(query)
        response = self._watches.pop(0) if len(self._watches) > 1 else self._watches[0]
        return response if isinstance(response, ApiResponse) else _ScriptedStream(response)

    def close(self) -> None:
        pass


def _pool(name: str, version: str = "5") -> dict[str, Any]:
    identity = {"namespace": "n", "name": name, "uid": f"u-{name}", "resourceVersion": version}
    return {"metadata": {**identity, "labels": {"pool": name}}}


def _list(*items: Any, version: Any = "5", **metadata: Any) -> ApiResponse:
    return ApiResponse(200, {"items": list(items), "metadata": {"resourceVersion": version, **metadata}})


def _line(kind: Any, value: Any) -> bytes:
    return json.dumps({"type": kind, "object": value}).encode()


class RunningInformer:
    """Runs a WorkerPool informer against a scripted client."""

    def __init__(self, api: ScriptedApi) -> None:
        self.api = api
        self.cache = ClusterCache()
        self.events: list[ControllerEvent] = []
        self.informer = Informer(api, Scope(WORKER_POOLS, "n"), self.cache, self.events.append, QUICK)

    def has(self, name: str) -> bool:
        return self.cache.has_worker_pool("n", {"pool": name}) is True

    def __enter__(self) -> RunningInformer:
        self.informer.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.informer.stop()
        assert self.informer.join(5.0)


@pytest.mark.parametrize(
    "line",
    [
        b"not JSON",
        b"\xff\xfe",
        b"[" * 100_000,
        _line("ERROR", {"code": 500}),
        _line("ERROR", {"code": 410}),
        _line("ERROR", "nonsense"),
        _line("ERROR", {"code": "410"}),
    ],
)
def test_restarts_watch_after_invalid_or_error_event(line: bytes) -> None:
    api = ScriptedApi([_list(_pool("a"))], [[line], [_line("ADDED", _pool("b", "6"))]])
    with RunningInformer(api) as watched:
        eventually(lambda: watched.has("b"))
        assert watched.has("a")


@pytest.mark.parametrize(
    "line",
    [
        b"5",
        b"null",
        b"[]",
        b"{}",
        _line("SURPRISE", _pool("x", "6")),
        _line(5, _pool("x", "6")),
        _line("ADDED", None),
        _line("ADDED", {"metadata": {"name": "x"}}),
        _line("BOOKMARK", _pool("x", "6")),
        _line("DELETED", _pool("x", "6")),
    ],
)
def test_ignores_irrelevant_event(line: bytes) -> None:
    api = ScriptedApi([_list(_pool("a"))], [[line, _line("ADDED", _pool("b", "7"))]])
    with RunningInformer(api) as watched:
        eventually(lambda: watched.has("b"))
        assert watched.has("a")
        assert not watched.has("x")
        assert len(api.watched) == 1


def test_ignores_deletion_with_other_uid() -> None:
    earlier = {"metadata": {**_pool("a")["metadata"], "uid": "before"}}
    api = ScriptedApi([_list(_pool("a"))], [[_line("DELETED", earlier), _line("ADDED", _pool("b", "7"))]])
    with RunningInformer(api) as watched:
        eventually(lambda: watched.has("b"))
        assert watched.has("a")


def test_ignores_older_resource_version() -> None:
    def labelled(version: str, name: str) -> dict[str, Any]:
        value = _pool("a", version)
        value["metadata"]["labels"] = {"pool": name}
        return value

    lines = [_line("MODIFIED", labelled("9", "new")), _line("MODIFIED", labelled("8", "old"))]
    api = ScriptedApi([_list()], [[*lines, _line("ADDED", _pool("b", "10"))]])
    with RunningInformer(api) as watched:
        eventually(lambda: watched.has("b"))
        assert watched.has("new")
        assert not watched.has("old")


@pytest.mark.parametrize("status", [401, 403, 429, 500, 503])
def test_retries_rejected_list_and_reports_once(status: int) -> None:
    rejected = ApiResponse(status, {"message": "secret text of the server"})
    api = ScriptedApi([rejected, rejected, rejected, _list(_pool("a"))], [[]])
    with RunningInformer(api) as watched:
        eventually(lambda: watched.has("a"))
        eventually(lambda: watched.cache.is_complete(WORKER_POOLS))
    assert [event.kind for event in watched.events] == [EventKind.WATCH_FAILED, EventKind.SYNCED]
    assert watched.events[0].message == f"the API server returned HTTP {status}"


def test_relists_after_watch_expires() -> None:
    api = ScriptedApi([_list(_pool("a")), _list(_pool("b"), version="9")], [ApiResponse(410), []])
    with RunningInformer(api) as watched:
        eventually(lambda: watched.has("b"))
        assert not watched.has("a")
    assert api.watched[-1]["resourceVersion"] == "9"


def test_restarts_list_if_continue_token_expires() -> None:
    first = _list(_pool("a"), **{"continue": "token"})
    api = ScriptedApi([first, ApiResponse(410), first, _list(_pool("b"))], [[]])
    with RunningInformer(api) as watched:
        eventually(lambda: watched.has("a") and watched.has("b"))
    assert [query.get("continue", "") for query in api.listed] == ["", "token", "", "token"]


def test_cache_is_pending_until_last_page() -> None:
    endless = ScriptedApi([_list(_pool("a"), **{"continue": "more"})], [[]])
    with RunningInformer(endless) as watched:
        eventually(lambda: len(endless.listed) > 20)
        assert watched.cache.state(WORKER_POOLS, "n").sync is SyncState.PENDING
        assert not watched.has("a")


def test_limits_number_of_objects(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kagent_apply.controller.informer._MAX_OBJECTS", 10)
    page = _list(*(_pool(f"p{number}") for number in range(6)), **{"continue": "more"})
    with RunningInformer(ScriptedApi([page], [[]])) as watched:
        eventually(lambda: bool(watched.events))
        assert watched.events[0].message == "the list has more than 10 objects"
        assert not watched.cache.is_complete(WORKER_POOLS)


@pytest.mark.parametrize("items", [None, {}, "x", [None, 5, "x", []], [{"metadata": 5}]])
def test_malformed_list_is_empty(items: Any) -> None:
    reply = ApiResponse(200, {"items": items, "metadata": {"resourceVersion": "5"}})
    with RunningInformer(ScriptedApi([reply], [[]])) as watched:
        eventually(lambda: watched.cache.is_complete(WORKER_POOLS))
        assert watched.cache.has_worker_pool("n", {"pool": "a"}) is False


def test_watches_first_served_version() -> None:
    api = ScriptedApi([ApiResponse(404), _list()], [[]])
    cache = ClusterCache()
    informer = Informer(api, Scope(HARNESSES, "n"), cache, lambda _: None, QUICK)
    informer.start()
    eventually(lambda: cache.is_complete(HARNESSES))
    informer.stop()
    assert informer.join(5.0)
    assert cache.state(HARNESSES, "n").version == "v1alpha2"
    assert [query["path"] for query in api.listed] == [
        "/apis/kagent.dev/v1alpha3/namespaces/n/harnesses",
        "/apis/kagent.dev/v1alpha2/namespaces/n/harnesses",
    ]


def test_backs_off_if_watch_ends_immediately(monkeypatch: pytest.MonkeyPatch) -> None:
    waits: list[float] = []
    informer = Informer(
        ScriptedApi([_list()], [ApiResponse(200)]),
        Scope(WORKER_POOLS, "n"),
        ClusterCache(),
        lambda _: None,
        QUICK,
    )
    monkeypatch.setattr(_ScriptedStream, "lines", lambda _: iter(()))
    monkeypatch.setattr(ScriptedApi, "stream", lambda *_: _ScriptedStream([]))
    waits += [informer._list_and_watch() for _ in range(5)]
    assert all(wait > 0 for wait in waits)


def test_reports_connection_error_once() -> None:
    class Broken(ScriptedApi):
        def request(self, *_: object, **__: object) -> ApiResponse:
            self.listed.append({})
            raise KubernetesError("cannot reach the API server: `MaxRetryError`")

    api = Broken([], [])
    with RunningInformer(api) as watched:
        eventually(lambda: len(api.listed) > 3)
    assert [event.kind for event in watched.events] == [EventKind.WATCH_FAILED]


@pytest.mark.parametrize(
    ("later", "matters"),
    [
        ([live_template("root")], True),
        ([], True),
        ([PENDING, live_template("reviewer")], True),
        ([dataclasses.replace(PENDING, spec_digest="sha256:1")], True),
        ([dataclasses.replace(PENDING, identity=live_template("root", deleting=True).identity)], True),
        (
            [dataclasses.replace(PENDING, identity=live_template("root", resource_version="2").identity)],
            False,
        ),
    ],
)
def test_notifier_reports_only_relevant_changes(later: list[object], matters: bool) -> None:
    cache, notifications = ClusterCache(), queue.SimpleQueue[str]()
    notifier = TemplateNotifier(cache, lambda: notifications.put("changed"), pause=0.0)
    notifier.start()
    try:
        cache.replace(SCOPE, [PENDING])
        assert notifications.get(timeout=60)
        cache.replace(SCOPE, later)  # type: ignore[arg-type]
        if not matters:
            cache.replace(SCOPE, [live_template("other")])  # Only this change is reported.
        assert notifications.get(timeout=60)
    finally:
        assert notifier.close(60)
    assert notifications.empty()
