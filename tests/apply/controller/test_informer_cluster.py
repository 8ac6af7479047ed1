"""Informers, against a real API server that restarts, drops connections and changes its CRDs."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import pytest

from kagent_apply.controller.client import (
    ACTOR_TEMPLATES,
    AGENT_TEMPLATES,
    HARNESSES,
    WORKER_POOLS,
    ApiResponse,
    KubernetesClient,
    KubernetesError,
    WatchStream,
    connect,
)
from kagent_apply.controller.events import ControllerEvent, EventKind
from kagent_apply.controller.informer import ClusterCache, Informer, Scope, SyncState, WatchIntervals
from kagent_apply.controller.objects import Readiness
from tests.apply.controller.api_server import RestartableApiServer, eventually
from tests.apply.controller.objects import COORDINATOR, actor_template, coordinator_lock
from tests.cluster.definitions import upstream

pytestmark = [pytest.mark.server, pytest.mark.oracle]

FAST = WatchIntervals(watch=60.0, absent=0.1, initial_backoff=0.02, max_backoff=0.1)


class Gate:
    """Wraps a client to count list requests and to block watches on demand."""

    def __init__(self, api: KubernetesClient) -> None:
        self._api = api
        self.closed = False
        self.lists = 0
        self.resource_versions: list[str] = []
        self._streams: list[WatchStream] = []

    def request(
        self,
        method: str,
        path: str,
        query: Mapping[str, str],
        body: Mapping[str, Any] | None = None,
        content_type: str = "application/json",
    ) -> ApiResponse:
        self.lists += 1
        return self._api.request(method, path, query, body, content_type)

    def stream(self, path: str, query: Mapping[str, str], seconds: float) -> WatchStream | ApiResponse:
        if self.closed:
            raise KubernetesError("the gate is closed")
        self.resource_versions.append(query["resourceVersion"])
        stream = self._api.stream(path, query, seconds)
        if not isinstance(stream, ApiResponse):
            self._streams.append(stream)
        return stream

    def close(self) -> None:
        self._api.close()

    def cut(self) -> None:
        """Close open watches and reject new ones."""
        self.closed = True
        for stream in self._streams:
            stream.close()


Watch = Callable[..., tuple[ClusterCache, list[ControllerEvent], Gate]]


@pytest.fixture
def watch(server: RestartableApiServer) -> Iterator[Watch]:
    """Yield a function that starts an informer, and check at teardown that each one stops promptly."""
    started: list[Informer] = []

    def begin(
        resource: Any = ACTOR_TEMPLATES, namespace: str = "", running: RestartableApiServer = server
    ) -> tuple[ClusterCache, list[ControllerEvent], Gate]:
        cache, events, gate = ClusterCache(), list[ControllerEvent](), Gate(connect(running.kubeconfig))
        informer = Informer(gate, Scope(resource, namespace), cache, events.append, FAST)
        started.append(informer)
        informer.start()
        return cache, events, gate

    yield begin
    for informer in started:
        informer.stop()
    assert all(informer.join(5.0) for informer in started)


def test_tracks_existing_updated_and_deleted_objects(
    server: RestartableApiServer, watch: Watch, namespace: str
) -> None:
    value = actor_template(namespace)
    server.post("actortemplates", value)
    cache, _, _ = watch(namespace=namespace)
    eventually(lambda: cache.actor_template(namespace, COORDINATOR) is not None)
    before = cache.actor_template(namespace, COORDINATOR)
    assert before is not None
    assert before.readiness is Readiness.PENDING
    server.apply_status("actortemplates", value, {"phase": "Ready"}, "substrate")
    eventually(lambda: cache.actor_templates()[0].readiness is Readiness.READY)
    after = cache.actor_templates()[0]
    assert (after.identity.uid, after.identity.generation) == (before.identity.uid, 1)
    server.delete("actortemplates", value)
    eventually(lambda: not cache.actor_templates())


def test_live_spec_digest_matches_lock(server: RestartableApiServer, watch: Watch, namespace: str) -> None:
    server.post("actortemplates", actor_template(namespace))
    cache, _, _ = watch(namespace=namespace)
    eventually(lambda: bool(cache.actor_templates()))
    root = coordinator_lock()["spec"]["boundaries"][0]
    assert root["actorTemplate"] == COORDINATOR
    assert cache.actor_templates()[0].spec_digest == root["specDigest"]


def test_ignores_other_namespaces(server: RestartableApiServer, watch: Watch, namespace: str) -> None:
    server.post("actortemplates", actor_template(f"{namespace}-other"))
    server.post("actortemplates", actor_template(namespace))
    cache, _, _ = watch(namespace=namespace)
    eventually(lambda: bool(cache.actor_templates()))
    assert [item.identity.namespace for item in cache.actor_templates()] == [namespace]


def test_empty_namespace_watches_all_namespaces(
    server: RestartableApiServer, watch: Watch, namespace: str
) -> None:
    for name in (namespace, f"{namespace}-other"):
        server.post("actortemplates", actor_template(name))
    cache, _, _ = watch()
    for name in (namespace, f"{namespace}-other"):
        eventually(lambda name=name: cache.actor_template(name, COORDINATOR) is not None)  # type: ignore[misc]


def test_paginates_list(
    server: RestartableApiServer, watch: Watch, namespace: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kagent_apply.controller.informer._PAGE_SIZE", 3)
    names = []
    for number in range(8):
        value = actor_template(namespace)
        value["metadata"]["name"] = f"template-{number}"
        names.append(server.post("actortemplates", value)["metadata"]["name"])
    cache, _, gate = watch(namespace=namespace)
    eventually(lambda: cache.is_complete(ACTOR_TEMPLATES))
    assert sorted(item.identity.name for item in cache.actor_templates()) == names
    assert gate.lists == 3


def test_reports_missing_crd_and_syncs_once_installed(watch: Watch) -> None:
    with RestartableApiServer() as bare:
        cache, events, _ = watch(HARNESSES, "", bare)
        eventually(lambda: cache.state(HARNESSES, "n").sync is SyncState.ABSENT)
        assert [item.kind for item in events] == [EventKind.ABSENT]
        assert "harnesses.kagent.dev" in events[0].message
        bare.define(upstream("kagent.dev_harnesses"))
        eventually(lambda: cache.is_complete(HARNESSES))
        assert cache.state(HARNESSES, "n").version == "v1alpha3"


def test_worker_pool_is_unknown_without_crd(watch: Watch) -> None:
    cache, _, _ = watch(WORKER_POOLS)
    eventually(lambda: cache.state(WORKER_POOLS, "n").sync is SyncState.ABSENT)
    assert cache.has_worker_pool("n", {"pool": "a"}) is None


def test_resumes_interrupted_watch_without_relisting(
    server: RestartableApiServer, watch: Watch, namespace: str
) -> None:
    cache, events, gate = watch(namespace=namespace)
    eventually(lambda: cache.is_complete(ACTOR_TEMPLATES))
    gate.cut()
    eventually(lambda: cache.state(ACTOR_TEMPLATES, namespace).sync is SyncState.STALE)
    assert not cache.is_complete(ACTOR_TEMPLATES)
    server.post("actortemplates", actor_template(namespace))
    gate.closed = False
    eventually(lambda: cache.actor_template(namespace, COORDINATOR) is not None)
    assert gate.lists == 1
    kinds = [kind for kind, _ in itertools.groupby(item.kind for item in events)]
    assert kinds == [EventKind.SYNCED, EventKind.WATCH_FAILED, EventKind.SYNCED]


def test_keeps_cache_during_outage_and_relists_afterwards(watch: Watch) -> None:
    with RestartableApiServer() as running:
        running.define(upstream("ate.dev_actortemplates"))
        first, second = actor_template("a"), actor_template("b")
        running.post("actortemplates", first)
        cache, _, gate = watch(ACTOR_TEMPLATES, "", running)
        eventually(lambda: cache.is_complete(ACTOR_TEMPLATES))
        running.kill()
        eventually(lambda: cache.state(ACTOR_TEMPLATES, "a").sync is SyncState.STALE)
        assert cache.actor_template("a", COORDINATOR) is not None
        gate.closed = True
        running.start()
        # After the second restart the old resource version has expired, so the watch gets 410 Gone.
        running.delete("actortemplates", first)
        running.post("actortemplates", second)
        running.kill()
        running.start()
        listed = gate.lists
        gate.closed = False
        eventually(lambda: cache.actor_template("b", COORDINATOR) is not None)
        assert cache.actor_template("a", COORDINATOR) is None
        assert gate.lists > listed
        eventually(lambda: cache.is_complete(ACTOR_TEMPLATES))


def test_deleted_crd_empties_cache(watch: Watch) -> None:
    with RestartableApiServer() as running:
        running.define(upstream("kagent.dev_agenttemplates"))
        value = {
            "apiVersion": "kagent.dev/v1alpha3",
            "kind": "AgentTemplate",
            "metadata": {"namespace": "a", "name": "b"},
            "spec": {"modelConfig": {"name": "m"}},
        }
        running.post("agenttemplates", value)
        cache, _, _ = watch(AGENT_TEMPLATES, "", running)
        eventually(lambda: cache.agent_template("a", "b") is not None)
        path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/agenttemplates.kagent.dev"
        running.api.request("DELETE", path, {})
        eventually(lambda: cache.agent_template("a", "b") is None)
        eventually(lambda: cache.state(AGENT_TEMPLATES, "a").sync is SyncState.ABSENT)


def test_bookmarks_advance_idle_watch(server: RestartableApiServer, watch: Watch, namespace: str) -> None:
    server.post("actortemplates", actor_template(namespace))  # An empty server sends no bookmarks.
    short = WatchIntervals(watch=3.0, absent=0.1, initial_backoff=0.02, max_backoff=0.1)
    cache, gate = ClusterCache(), Gate(connect(server.kubeconfig))
    informer = Informer(gate, Scope(ACTOR_TEMPLATES, namespace), cache, lambda _: None, short)
    informer.start()
    eventually(lambda: cache.is_complete(ACTOR_TEMPLATES))
    server.post("actortemplates", actor_template(f"{namespace}-other"))
    eventually(lambda: len(set(gate.resource_versions)) > 1)
    informer.stop()
    assert informer.join(5.0)
    assert gate.lists == 1
