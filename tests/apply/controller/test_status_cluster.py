"""Writing status with server-side apply, against a real API server."""

from __future__ import annotations

import copy
import dataclasses
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

import pytest

from kagent_apply.controller.client import AGENT_TEMPLATES, HARNESSES
from kagent_apply.controller.commit_status import (
    CommitStatus,
    CommittedHarness,
    CommittedPair,
    StatusCondition,
)
from kagent_apply.controller.events import ControllerEvent, EventKind
from kagent_apply.controller.informer import ClusterCache, Informer, Scope
from kagent_apply.controller.objects import parse_resource
from kagent_apply.controller.status import StatusWriter
from kagent_apply.model.instance import AgentName
from kagent_apply.revisions.status import PairStatus
from tests.apply.controller.api_server import RestartableApiServer, eventually
from tests.apply.controller.test_informer_cluster import FAST

pytestmark = [pytest.mark.server, pytest.mark.oracle]

REVISION = "sha256:" + "1" * 64
TIMES = [f"2026-01-0{day}T00:00:00Z" for day in range(1, 10)]
CAPABILITIES = {
    "version": "2",
    "maxNativeAgentDepth": 1,
    "inputModalities": ["text"],
    **dict.fromkeys(
        ("approvals", "checkpoint", "dedicatedAgentTools", "inputRequired", "interruption"), False
    ),
    **dict.fromkeys(("mcpInjection", "nativeAgentTools", "resume", "streaming"), True),
}


def _object(kind: str, namespace: str, name: str, spec: dict[str, Any]) -> dict[str, Any]:
    metadata = {"namespace": namespace, "name": name}
    return {"apiVersion": "kagent.dev/v1alpha3", "kind": kind, "metadata": metadata, "spec": spec}


@dataclass
class Scenario:
    """A live, committed Harness and AgentTemplate, with their informers and a status writer."""

    server: RestartableApiServer
    namespace: str
    cache: ClusterCache = field(default_factory=ClusterCache)
    events: list[ControllerEvent] = field(default_factory=list)
    informers: list[Informer] = field(default_factory=list)
    conditions: tuple[StatusCondition, ...] = (
        StatusCondition("Accepted", "True", "Accepted"),
        StatusCondition("Prepared", "True", "Prepared"),
    )
    harnesses: tuple[str, ...] = ("runtime",)
    uncommitted: tuple[str, ...] = ()
    problem: str = ""
    day: int = 0

    def __post_init__(self) -> None:
        image = "registry.example.com/agent@sha256:" + "0" * 64
        substrate = {"workerPoolRef": {"name": "pool"}, "snapshotPolicy": {"location": "s3://a/b"}}
        spec = {"kagent": {}, "workload": {"image": image}, "substrate": substrate}
        self.harness = _object("Harness", self.namespace, "runtime", spec)
        self.template = _object("AgentTemplate", self.namespace, "lead", {"modelConfig": {"name": "m"}})
        self.server.post("harnesses", self.harness)
        self.server.post("agenttemplates", self.template)
        for resource in (HARNESSES, AGENT_TEMPLATES):
            scope = Scope(resource, self.namespace)
            self.informers.append(Informer(self.server.api, scope, self.cache, lambda _: None, FAST))
            self.informers[-1].start()
        eventually(lambda: all(map(self.cache.is_complete, (HARNESSES, AGENT_TEMPLATES))))
        self.digests = {
            (kind, self.namespace, name): live.spec_digest
            for kind, name, live in (
                ("Harness", "runtime", self.cache.harness(self.namespace, "runtime")),
                ("AgentTemplate", "lead", self.cache.agent_template(self.namespace, "lead")),
            )
            if live is not None
        }
        self.writer = StatusWriter(self.server.api, self.cache, self.events.append)

    def publish(self, *, may_write: bool = True) -> None:
        """Wait for the cache to catch up, write the status, and advance the clock by one day."""
        for plural, value, lookup in (
            ("harnesses", self.harness, self.cache.harness),
            ("agenttemplates", self.template, self.cache.agent_template),
        ):
            version = self.server.get(plural, value)["metadata"]["resourceVersion"]
            name = value["metadata"]["name"]
            eventually(
                lambda lookup=lookup, name=name, version=version: (  # type: ignore[misc]
                    (live := lookup(self.namespace, name)) is not None
                    and live.identity.resource_version == version
                )
            )
        self.writer.publish(self._committed(), self._statuses(), TIMES[self.day], lambda: may_write)
        self.day += 1

    def status(self, plural: str) -> dict[str, Any]:
        value = self.harness if plural == "harnesses" else self.template
        return dict(self.server.get(plural, value).get("status", {}))

    def version(self) -> list[str]:
        """Return the resource versions of both objects."""
        objects = (("harnesses", self.harness), ("agenttemplates", self.template))
        return [self.server.get(*each)["metadata"]["resourceVersion"] for each in objects]

    def kinds(self) -> list[EventKind]:
        return [item.kind for item in self.events]

    def _agents(self) -> list[AgentName]:
        return [AgentName(self.namespace, harness, "lead") for harness in self.harnesses]

    def _committed(self) -> CommitStatus:
        return CommitStatus(
            "c" * 40,
            tuple(CommittedPair(agent, REVISION, self.conditions) for agent in self._agents()),
            (CommittedHarness(self.namespace, "runtime", CAPABILITIES, self.namespace, {"pool": "a"}),),
            {key: digest for key, digest in self.digests.items() if key[0] not in self.uncommitted},
            problem=self.problem,
        )

    def _statuses(self) -> dict[AgentName, PairStatus]:
        return {agent: PairStatus(agent, REVISION, REVISION, "c" * 40) for agent in self._agents()}


@pytest.fixture
def scenario(server: RestartableApiServer, namespace: str) -> Iterator[Scenario]:
    instance = Scenario(server, namespace)
    yield instance
    for informer in instance.informers:
        informer.stop()
    assert all(informer.join(5.0) for informer in instance.informers)


def test_writes_status_accepted_by_crds(scenario: Scenario) -> None:
    scenario.publish()
    assert scenario.status("harnesses") == {
        "observedGeneration": 1,
        "capabilities": CAPABILITIES,
        "conditions": [
            {
                "type": "Ready",
                "status": "Unknown",
                "reason": "WorkerPoolUnknown",
                "message": "cannot determine whether a WorkerPool labeled `pool=a` exists",
                "observedGeneration": 1,
                "lastTransitionTime": TIMES[0],
            }
        ],
    }
    (entry,) = scenario.status("agenttemplates")["harnesses"]
    assert (entry["harness"], entry["desiredRevision"], entry["latestSuccessfulRevision"]) == (
        "runtime",
        REVISION,
        REVISION,
    )
    conditions = [(item["type"], item["status"], item["reason"]) for item in entry["conditions"]]
    assert conditions == [("Accepted", "True", "Accepted"), ("Ready", "True", "Ready")]
    assert scenario.kinds() == [EventKind.STATUS_WRITTEN] * 2


def test_uses_own_field_manager(scenario: Scenario) -> None:
    scenario.publish()
    managed = scenario.server.get("harnesses", scenario.harness)["metadata"]["managedFields"]
    (own,) = [item for item in managed if item.get("subresource") == "status"]
    assert (own["manager"], own["operation"]) == ("kagent-apply", "Apply")


def test_does_not_rewrite_unchanged_status(scenario: Scenario) -> None:
    scenario.publish()
    before = scenario.version()
    scenario.publish()
    scenario.publish()
    assert scenario.version() == before
    # A restarted writer does not patch either.
    scenario.writer = StatusWriter(scenario.server.api, scenario.cache, scenario.events.append)
    scenario.publish()
    assert scenario.version() == before


def test_updates_transition_time_of_changed_condition_only(scenario: Scenario) -> None:
    scenario.publish()
    scenario.conditions = (
        scenario.conditions[0],
        StatusCondition("Prepared", "False", "LockStale", "the lock is stale"),
    )
    scenario.publish()
    (entry,) = scenario.status("agenttemplates")["harnesses"]
    times = {item["type"]: item["lastTransitionTime"] for item in entry["conditions"]}
    assert times == {"Accepted": TIMES[0], "Ready": TIMES[1]}


def test_removes_entry_of_deleted_pair(scenario: Scenario) -> None:
    scenario.harnesses = ("runtime", "other")
    scenario.publish()
    assert len(scenario.status("agenttemplates")["harnesses"]) == 2
    scenario.harnesses = ("other",)
    scenario.publish()
    assert [item["harness"] for item in scenario.status("agenttemplates")["harnesses"]] == ["other"]


def test_clears_status_of_object_removed_from_git(scenario: Scenario) -> None:
    scenario.publish()
    scenario.uncommitted = ("AgentTemplate",)
    scenario.publish()
    assert scenario.status("agenttemplates") == {}
    assert scenario.status("harnesses") != {}


def test_partly_unreadable_commit_clears_nothing(scenario: Scenario) -> None:
    scenario.publish()
    scenario.uncommitted, scenario.problem = ("AgentTemplate",), "a file cannot be read"
    scenario.publish()
    assert scenario.status("agenttemplates") != {}


def test_drifted_object_keeps_previous_status(scenario: Scenario) -> None:
    scenario.publish()
    edited = copy.deepcopy(dict(scenario.server.get("agenttemplates", scenario.template)))
    edited["spec"]["description"] = "edited by hand"
    path = f"/apis/kagent.dev/v1alpha3/namespaces/{scenario.namespace}/agenttemplates/lead"
    assert scenario.server.api.request("PUT", path, {}, edited).status == 200
    scenario.conditions = ()
    scenario.publish()
    after = scenario.server.get("agenttemplates", scenario.template)
    assert (after["metadata"]["generation"], after["status"]["observedGeneration"]) == (2, 1)
    assert after["status"]["harnesses"][0]["conditions"] != []


def test_skips_condition_of_other_manager_and_reports_once(scenario: Scenario) -> None:
    theirs = {
        "type": "Ready",
        "status": "False",
        "reason": "Theirs",
        "message": "",
        "lastTransitionTime": TIMES[0],
    }
    scenario.server.apply_status("harnesses", scenario.harness, {"conditions": [theirs]}, "controller")
    scenario.publish()
    status = scenario.status("harnesses")
    assert status["conditions"] == [theirs]
    assert (status["observedGeneration"], status["capabilities"]) == (1, CAPABILITIES)
    scenario.publish()
    skipped = [item for item in scenario.events if item.kind is EventKind.STATUS_LEFT]
    assert len(skipped) == 1
    assert "`conditions/Ready`" in skipped[0].message
    assert "`controller`" in skipped[0].message


def test_does_not_overwrite_concurrently_claimed_field(scenario: Scenario) -> None:
    for informer in scenario.informers:
        informer.stop()
        assert informer.join(5.0)
    after = scenario.server.apply_status(
        "harnesses", scenario.harness, {"observedGeneration": 7}, "controller"
    )
    scenario.writer.publish(scenario._committed(), scenario._statuses(), TIMES[0], lambda: True)
    assert scenario.status("harnesses") == {"observedGeneration": 7}
    live = parse_resource(HARNESSES, after)
    assert live is not None
    scenario.cache.put(Scope(HARNESSES, scenario.namespace), live)
    scenario.writer.publish(scenario._committed(), scenario._statuses(), TIMES[1], lambda: True)
    assert scenario.status("harnesses")["observedGeneration"] == 7
    assert scenario.status("harnesses")["capabilities"] == CAPABILITIES
    skipped = [item for item in scenario.events if item.kind is EventKind.STATUS_LEFT]
    assert [item.name for item in skipped] == ["runtime"]


def test_reports_unexpected_conflict_once(scenario: Scenario) -> None:
    cached = scenario.cache.harness(scenario.namespace, "runtime")
    assert cached is not None
    for informer in scenario.informers:
        informer.stop()
        assert informer.join(5.0)
    after = scenario.server.apply_status(
        "harnesses", scenario.harness, {"observedGeneration": 7}, "controller"
    )
    version = after["metadata"]["resourceVersion"]
    outdated = dataclasses.replace(
        cached, identity=dataclasses.replace(cached.identity, resource_version=version)
    )
    scenario.cache.put(Scope(HARNESSES, scenario.namespace), outdated)
    for time in TIMES[:3]:
        scenario.writer.publish(scenario._committed(), scenario._statuses(), time, lambda: True)
    assert scenario.status("harnesses")["observedGeneration"] == 7
    assert scenario.status("harnesses")["capabilities"] == CAPABILITIES
    skipped = [item for item in scenario.events if item.kind is EventKind.STATUS_LEFT]
    assert [item.name for item in skipped] == ["runtime"]


def test_does_not_write_to_recreated_object(scenario: Scenario) -> None:
    for informer in scenario.informers:
        informer.stop()
        assert informer.join(5.0)
    scenario.server.delete("harnesses", scenario.harness)
    scenario.server.post("harnesses", scenario.harness)
    scenario.writer.publish(scenario._committed(), scenario._statuses(), TIMES[0], lambda: True)
    assert scenario.status("harnesses") == {}
    assert scenario.status("agenttemplates") != {}


def test_does_not_recreate_deleted_object(scenario: Scenario) -> None:
    for informer in scenario.informers:
        informer.stop()
        assert informer.join(5.0)
    scenario.server.delete("harnesses", scenario.harness)
    scenario.writer.publish(scenario._committed(), scenario._statuses(), TIMES[0], lambda: True)
    assert not scenario.server.exists("harnesses", scenario.harness)
    assert EventKind.STATUS_REFUSED not in scenario.kinds()


def test_reports_rejected_status_once_and_retries_after_change(
    scenario: Scenario,
) -> None:
    scenario.conditions = (StatusCondition("Accepted", "Perhaps", "Accepted"),)
    scenario.publish()
    scenario.publish()
    rejected = [item for item in scenario.events if item.kind is EventKind.STATUS_REFUSED]
    assert [item.name for item in rejected] == ["lead"]
    assert scenario.status("agenttemplates") == {}
    scenario.conditions = (StatusCondition("Accepted", "True", "Accepted"),)
    scenario.publish()
    assert scenario.status("agenttemplates") != {}


def test_follower_writes_nothing(scenario: Scenario) -> None:
    scenario.publish(may_write=False)
    assert (scenario.status("harnesses"), scenario.status("agenttemplates")) == ({}, {})
