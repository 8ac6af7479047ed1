"""Deletion preconditions, against a real API server."""

from __future__ import annotations

from typing import Any, cast

import pytest

from kagent_apply.controller.client import ACTOR_TEMPLATES
from kagent_apply.controller.commit_status import CommitStatus
from kagent_apply.controller.events import ControllerEvent, EventKind
from kagent_apply.controller.gc import GarbageCollector, GcOptions
from kagent_apply.controller.informer import ClusterCache, Scope, ScopeState, SyncState
from kagent_apply.controller.objects import parse_resource
from kagent_apply.store.sql import SqlStore
from tests.apply.controller.api_server import RestartableApiServer
from tests.apply.controller.fakes import MemoryRevisions, MemoryStore
from tests.apply.controller.objects import variant

pytestmark = [pytest.mark.server, pytest.mark.oracle]


class Scenario:
    """A collector with no grace period and one cached, obsolete ActorTemplate."""

    def __init__(self, server: RestartableApiServer, namespace: str) -> None:
        self.server = server
        self.value = variant(namespace, "1")
        cached = parse_resource(ACTOR_TEMPLATES, server.post("actortemplates", self.value))
        assert cached is not None
        cache, scope = ClusterCache(), Scope(ACTOR_TEMPLATES, namespace)
        cache.replace(scope, [cached])
        cache.set_state(scope, ScopeState(SyncState.WATCHED, "v1alpha1"))
        self.store = MemoryStore()
        self.events: list[ControllerEvent] = []
        self.collector = GarbageCollector(
            server.api,
            cache,
            MemoryRevisions(),
            cast("SqlStore", self.store),
            self.events.append,
            GcOptions(0.0, exclusive_namespaces=frozenset({namespace})),
        )

    def round(self) -> list[EventKind]:
        self.collector.collect(CommitStatus("c" * 40), 0.0, lambda: True)
        return [event.kind for event in self.events]

    @property
    def exists(self) -> bool:
        return self.server.exists("actortemplates", self.value)


@pytest.fixture
def scenario(server: RestartableApiServer, namespace: str) -> Scenario:
    return Scenario(server, namespace)


def test_deletes_unchanged_object(scenario: Scenario) -> None:
    assert scenario.round() == [EventKind.TEMPLATE_DELETED]
    assert not scenario.exists


def test_keeps_recreated_object(scenario: Scenario) -> None:
    scenario.server.delete("actortemplates", scenario.value)
    scenario.server.post("actortemplates", scenario.value)
    assert scenario.round() == [EventKind.TEMPLATE_KEPT]
    assert scenario.exists


def test_keeps_modified_object(scenario: Scenario) -> None:
    scenario.server.apply_status("actortemplates", scenario.value, {"phase": "Ready"}, "substrate")
    assert scenario.round() == [EventKind.TEMPLATE_KEPT]
    assert scenario.exists


def test_ignores_already_deleted_object(scenario: Scenario) -> None:
    scenario.server.delete("actortemplates", scenario.value)
    assert scenario.round() == []


def test_keeps_template_of_concurrently_created_instance(scenario: Scenario) -> None:
    metadata: dict[str, Any] = scenario.value["metadata"]
    scenario.store.needed_later = {metadata["namespace"]: [metadata["name"]]}
    assert scenario.round() == [EventKind.TEMPLATE_KEPT]
    assert scenario.exists
