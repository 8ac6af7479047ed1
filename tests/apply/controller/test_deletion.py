"""Deleting on a real API server: only what was seen, as it was seen."""

from __future__ import annotations

from typing import Any, cast

import pytest

from kagent_apply.controller.client import ACTOR_TEMPLATES
from kagent_apply.controller.commit_status import CommitStatus
from kagent_apply.controller.events import ControllerEvent, EventKind
from kagent_apply.controller.gc import GarbageCollector, GcOptions
from kagent_apply.controller.informer import ClusterCache, Scope, ScopeState, SyncState
from kagent_apply.controller.objects import parse_resource
from kagent_apply.store.interface import Store
from tests.apply.controller.lasting_server import LastingServer
from tests.apply.controller.neighbours import MemoryRevisions, MemoryStore
from tests.apply.controller.variants import variant

pytestmark = pytest.mark.server


class Scene:
    """One obsolete ActorTemplate in an owned namespace, as a view saw it, without a grace."""

    def __init__(self, server: LastingServer, namespace: str) -> None:
        self.server = server
        self.value = variant(namespace, "1")
        seen = parse_resource(ACTOR_TEMPLATES, server.post("actortemplates", self.value))
        assert seen is not None
        view, scope = ClusterCache(), Scope(ACTOR_TEMPLATES, namespace)
        view.replace(scope, [seen])
        view.set_state(scope, ScopeState(SyncState.WATCHED, "v1alpha1"))
        self.store = MemoryStore()
        self.events: list[ControllerEvent] = []
        self.collector = GarbageCollector(
            server.api,
            view,
            MemoryRevisions(),
            cast("Store", self.store),
            self.events.append,
            GcOptions(0.0, exclusive_namespaces=frozenset({namespace})),
        )

    def round(self) -> list[EventKind]:
        self.collector.collect(CommitStatus("c" * 40), 0.0, lambda: True)
        return [found.kind for found in self.events]

    @property
    def is_there(self) -> bool:
        return self.server.exists("actortemplates", self.value)


@pytest.fixture
def scene(server: LastingServer, namespace: str) -> Scene:
    return Scene(server, namespace)


def test_what_is_as_it_was_seen_goes(scene: Scene) -> None:
    assert scene.round() == [EventKind.TEMPLATE_DELETED]
    assert not scene.is_there


def test_another_object_of_the_name_stays(scene: Scene) -> None:
    scene.server.delete("actortemplates", scene.value)
    scene.server.post("actortemplates", scene.value)
    assert scene.round() == [EventKind.TEMPLATE_KEPT]
    assert scene.is_there


def test_a_later_state_of_it_stays(scene: Scene) -> None:
    scene.server.apply_status("actortemplates", scene.value, {"phase": "Ready"}, "substrate")
    assert scene.round() == [EventKind.TEMPLATE_KEPT]
    assert scene.is_there


def test_what_is_gone_is_fine(scene: Scene) -> None:
    scene.server.delete("actortemplates", scene.value)
    assert scene.round() == []


def test_an_instance_that_came_meanwhile_keeps_it(scene: Scene) -> None:
    metadata: dict[str, Any] = scene.value["metadata"]
    scene.store.then = {metadata["namespace"]: [metadata["name"]]}
    assert scene.round() == [EventKind.TEMPLATE_KEPT]
    assert scene.is_there
