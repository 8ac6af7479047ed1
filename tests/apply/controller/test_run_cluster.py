"""The whole controller, with a Git repository, a real API server and up to two replicas."""

from __future__ import annotations

import contextlib
import copy
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, ClassVar, cast

import pytest
import yaml

from kagent_apply.controller.client import ApiResponse, KubernetesClient, WatchStream, connect
from kagent_apply.controller.commit_check import CommitCheck
from kagent_apply.controller.events import ControllerEvent, EventKind
from kagent_apply.controller.gc import GcOptions
from kagent_apply.controller.informer import ClusterCache
from kagent_apply.controller.leader import LeaseConfig, LeaseElector
from kagent_apply.controller.run import Controller, ControllerOptions
from kagent_apply.model.instance import AgentName
from kagent_apply.store.sql import SqlStore
from tests.apply.controller.api_server import RestartableApiServer, eventually
from tests.apply.controller.fakes import MemoryRevisions, MemoryStore, make_revision
from tests.apply.controller.objects import COORDINATOR, NAMESPACE, actor_template, variant
from tests.apply.controller.test_commit_check import commit
from tests.apply.controller.test_informer_cluster import FAST
from tests.cli.shop import IMAGE, Shop
from tests.cluster.definitions import shipped_crd, shipped_crds, upstream
from tests.running import copy_example
from tests.support import REPOSITORY

pytestmark = [pytest.mark.server, pytest.mark.oracle]

AGENT = AgentName(NAMESPACE, "python-runtime", "incident-coordinator")
_PLURALS = {"Agent": "agents", "Harness": "harnesses", "AgentTemplate": "agenttemplates"}
_WORKER_POOL_CRD: dict[str, Any] = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "workerpools.ate.dev"},
    "spec": {
        "group": "ate.dev",
        "names": {
            "kind": "WorkerPool",
            "listKind": "WorkerPoolList",
            "plural": "workerpools",
            "singular": "workerpool",
        },
        "scope": "Namespaced",
        "versions": [
            {
                "name": "v1alpha1",
                "served": True,
                "storage": True,
                "schema": {
                    "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
                },
            }
        ],
    },
}


def _agent_crd() -> dict[str, Any]:
    """Build a CRD that accepts any Agent spec and has the status fields of kagent 1.0."""
    definition = shipped_crd("Harness")
    version = definition["spec"]["versions"][0]
    fields = version["schema"]["openAPIV3Schema"]["properties"]
    fields["spec"] = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    del fields["status"]["properties"]["capabilities"]
    for name in ("desiredRevision", "latestSuccessfulRevision", "workloadImage"):
        fields["status"]["properties"][name] = {"type": "string"}
    names = {"kind": "Agent", "plural": "agents"}
    definition["spec"].update(group="api.kagent.dev", names=names, versions=[version])
    return {**definition, "metadata": {"name": "agents.api.kagent.dev"}}


@pytest.fixture(scope="module")
def cluster() -> Iterator[RestartableApiServer]:
    """Start an API server with the v1alpha2 CRDs that the example uses."""
    with RestartableApiServer() as running:
        for definition in shipped_crds("v1alpha2"):
            running.define(definition)
        running.define(upstream("ate.dev_actortemplates"))
        running.define(_WORKER_POOL_CRD)
        running.define(_agent_crd())
        yield running


@pytest.fixture
def incident(tmp_path: Path) -> Path:
    directory = copy_example(tmp_path / "incident")
    commit(directory)
    return directory


def _manifests(directory: Path) -> list[dict[str, Any]]:
    documents = [
        value
        for path in sorted((directory / "agents").glob("*.yaml"))
        for value in yaml.safe_load_all(path.read_text())
    ]
    return [value for value in documents if value["kind"] in _PLURALS]


class RecordingClient:
    """Wraps a client and records each request as an RBAC (group, resource, verb) tuple."""

    _VERBS: ClassVar = {"POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}

    def __init__(self, api: KubernetesClient) -> None:
        self._api = api
        self.permissions: set[tuple[str, str, str]] = set()

    def request(
        self,
        method: str,
        path: str,
        query: Mapping[str, str],
        body: Mapping[str, Any] | None = None,
        content_type: str = "application/json",
    ) -> ApiResponse:
        _, _, group, _, _, _, resource, *name = path.split("/")
        verb = self._VERBS.get(method, "get" if name else "list")
        self.permissions.add((group, "/".join([resource, *name[1:]]), verb))
        return self._api.request(method, path, query, body, content_type)

    def stream(self, path: str, query: Mapping[str, str], seconds: float) -> WatchStream | ApiResponse:
        self.permissions.add((path.split("/")[2], path.rpartition("/")[2], "watch"))
        return self._api.stream(path, query, seconds)

    def close(self) -> None:
        self._api.close()


class Replica:
    """A controller, its dependencies and the events that it emitted."""

    def __init__(
        self, server: RestartableApiServer, directory: Path, name: str, also_watch: Iterable[str] = ()
    ) -> None:
        self.cache = ClusterCache()
        self.events: list[ControllerEvent] = []
        self.store = MemoryStore()
        self.revisions = MemoryRevisions({AGENT: make_revision(AGENT, COORDINATOR)})
        self.api = RecordingClient(connect(server.kubeconfig))
        lease = LeaseConfig(NAMESPACE, "kagent-apply", name)
        self.controller = Controller(
            self.api,
            self.cache,
            self.revisions,
            cast("SqlStore", self.store),
            CommitCheck(directory, "main"),
            self.events.append,
            ControllerOptions(
                gc=GcOptions(grace=0.3, exclusive_namespaces=frozenset(also_watch)),
                interval=0.1,
                pause=0.02,
                watch_intervals=FAST,
            ),
            elector=LeaseElector(self.api, lease, self.events.append),
        )

    def event_names(self, kind: EventKind) -> list[str]:
        """Return the object names of all events of this kind."""
        return [event.name for event in self.events if event.kind is kind]


@contextlib.contextmanager
def _running(*replicas: Replica) -> Iterator[None]:
    for replica in replicas:
        replica.controller.start()
    try:
        yield
    finally:
        stopped = [replica.controller.close(60) for replica in replicas]
        for replica in replicas:
            replica.api.close()
    assert all(stopped)


def _conditions(server: RestartableApiServer, value: dict[str, Any]) -> dict[str, tuple[str, str]]:
    """Return the conditions of a Harness, or of the only pair of an AgentTemplate."""
    status = server.get(_PLURALS[value["kind"]], value).get("status", {})
    if value["kind"] == "AgentTemplate":
        status = (status.get("harnesses") or [{}])[0]
    return {
        condition["type"]: (condition["status"], condition["reason"])
        for condition in status.get("conditions", ())
    }


def _documented_permissions() -> set[tuple[str, str, str]]:
    """Return the documented RBAC rules, except those for status conflicts and for writing to Agents."""
    page = (REPOSITORY / "docs/design/controller.md").read_text()
    role = yaml.safe_load(page.partition("```yaml\n")[2].partition("```")[0])
    return {
        (group, resource, verb)
        for rule in role["rules"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
        if (verb != "get" or resource == "leases") and resource != "agents/status"
    }


def test_docs_list_every_event_kind() -> None:
    page = (REPOSITORY / "docs/design/controller.md").read_text()
    listed = " ".join(page.split()).partition("The kinds are")[2].partition(".")[0]
    assert set(re.findall(r"`([^`]+)`", listed)) == set(EventKind)


GOOD = {
    "Accepted": ("True", "Accepted"),
    "ResolvedRefs": ("True", "Resolved"),
    "Compatible": ("True", "Compatible"),
    "Prepared": ("True", "Prepared"),
}


def test_leader_writes_status_and_collects_garbage(cluster: RestartableApiServer, incident: Path) -> None:
    manifests = _manifests(incident)
    for value in manifests:
        cluster.post(_PLURALS[value["kind"]], value)
    harness, coordinator, *_ = sorted(manifests, key=lambda value: value["kind"] == "AgentTemplate")
    assert (harness["kind"], coordinator["metadata"]["name"]) == ("Harness", "incident-coordinator")
    committed, old, needed, foreign = (
        actor_template(),
        variant(digit="1"),
        variant(digit="2"),
        variant(digit="3"),
    )
    del foreign["metadata"]["labels"]
    for value in (committed, old, needed, foreign):
        cluster.post("actortemplates", value)

    replica, other = Replica(cluster, incident, "a"), Replica(cluster, incident, "b")
    for each in (replica, other):
        each.store.needed = {NAMESPACE: [needed["metadata"]["name"]]}
    with _running(replica, other):
        for value in manifests:
            if value["kind"] == "AgentTemplate":
                eventually(lambda value=value: _conditions(cluster, value) == GOOD)  # type: ignore[misc]
        eventually(lambda: _conditions(cluster, harness) == {"Ready": ("False", "WorkerPoolNotFound")})
        pool = {
            "namespace": NAMESPACE,
            "name": "workers",
            "labels": {"kagent.dev/worker-pool": "shared-pool"},
        }
        cluster.post(
            "workerpools", {"apiVersion": "ate.dev/v1alpha1", "kind": "WorkerPool", "metadata": pool}
        )
        eventually(lambda: _conditions(cluster, harness) == {"Ready": ("True", "Ready")})

        eventually(lambda: not cluster.exists("actortemplates", old))
        assert all(cluster.exists("actortemplates", value) for value in (committed, needed, foreign))

        edited = incident / "agents" / "incident-coordinator.yaml"
        edited.write_text(edited.read_text().replace("Coordinate the", "Lead the"))
        commit(incident)
        path = f"/apis/kagent.dev/v1alpha2/namespaces/{NAMESPACE}/agenttemplates/incident-coordinator"
        live = dict(cluster.get("agenttemplates", coordinator))
        live["spec"] = yaml.safe_load(edited.read_text())["spec"]
        assert cluster.api.request("PUT", path, {}, live).status == 200
        stale = {**GOOD, "Prepared": ("False", "LockStale")}
        eventually(lambda: _conditions(cluster, coordinator) == stale)
        assert cluster.get("agenttemplates", coordinator)["status"]["observedGeneration"] == 2

    assert replica.api.permissions | other.api.permissions == _documented_permissions()

    leaders = [each for each in (replica, other) if each.event_names(EventKind.STATUS_WRITTEN)]
    assert len(leaders) == 1  # The follower wrote nothing.
    assert leaders[0].event_names(EventKind.TEMPLATE_DELETED) == [old["metadata"]["name"]]
    assert not leaders[0].event_names(EventKind.FAILED)


def test_finds_a_substrate_1_0_worker_pool_by_both_labels(tmp_path: Path) -> None:
    """Substrate 1.0 serves WorkerPools as `ate.dev/v1` and has no ActorTemplate CRD."""
    incident = copy_example(tmp_path / "incident")
    config = yaml.safe_load((incident / "kagent-render.yaml").read_text())
    config["spec"]["target"] = "ateapi/v1"
    config["spec"].setdefault("substrate", {})["workerPoolNamespace"] = "pools"
    (incident / "kagent-render.yaml").write_text(yaml.safe_dump(config))
    commit(incident)
    pools = copy.deepcopy(_WORKER_POOL_CRD)
    pools["spec"]["versions"][0]["name"] = "v1"
    labels = {"kagent.dev/worker-pool-name": "shared-pool", "kagent.dev/worker-pool-namespace": "pools"}
    metadata = {"namespace": NAMESPACE, "name": "workers", "labels": labels}
    pool = {"apiVersion": "ate.dev/v1", "kind": "WorkerPool", "metadata": metadata}
    (harness,) = (value for value in _manifests(incident) if value["kind"] == "Harness")
    with RestartableApiServer() as server:
        for definition in (*shipped_crds("v1alpha2"), pools):
            server.define(definition)
        server.post("harnesses", harness)
        server.post("workerpools", pool)
        other = {"name": "shared-pool", "labels": {**labels, "kagent.dev/worker-pool-namespace": NAMESPACE}}
        server.post("workerpools", {**pool, "metadata": {**metadata, **other}})
        with _running(Replica(server, incident, "pools", also_watch=["pools"])):
            eventually(lambda: _conditions(server, harness) == {"Ready": ("True", "Ready")})
            server.delete("workerpools", pool)
            eventually(lambda: _conditions(server, harness) == {"Ready": ("False", "WorkerPoolNotFound")})


def test_each_agent_gets_its_own_status(cluster: RestartableApiServer, tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    shop.add_template("shared")
    shop.agent["template"] = {"ref": {"name": "shared"}}
    revision = shop.lock()["revision"]
    shop.add("Agent", "other", **shop.agent, egressPolicyRefs=[{"name": "missing"}])
    shop.run("check")
    commit(tmp_path)
    clerk, other = shop.objects["Agent-clerk"], shop.objects["Agent-other"]
    for value in (clerk, other):
        cluster.post("agents", value)
    name = AgentName("shop", "runtime", "clerk")
    replica = Replica(cluster, tmp_path, "agents")
    replica.revisions.by_agent[name] = replace(make_revision(name, COORDINATOR), revision=revision)
    with _running(replica):
        eventually(lambda: _conditions(cluster, clerk).get("Ready") == ("True", "Ready"))
        eventually(
            lambda: _conditions(cluster, other).get("ResolvedRefs") == ("False", "EgressPolicyNotFound")
        )
        status = cluster.get("agents", clerk)["status"]
        assert status["desiredRevision"] == status["latestSuccessfulRevision"] == revision
        assert status["workloadImage"] == IMAGE

        shop.config["target"] = "kagent/v1"  # kagent's controller takes over, so our status must go
        shop.run("check")
        commit(tmp_path)
        eventually(lambda: not _conditions(cluster, clerk))


def test_unreadable_ref_pauses_garbage_collection(cluster: RestartableApiServer, incident: Path) -> None:
    old = variant(digit="4")
    replica = Replica(cluster, incident, "c")
    (incident / ".git").rename(incident / "gone")
    with _running(replica):
        eventually(lambda: EventKind.DELETION_HELD in {event.kind for event in replica.events})
        cluster.post("actortemplates", old)
        eventually(lambda: replica.cache.actor_template(NAMESPACE, old["metadata"]["name"]) is not None)
        assert cluster.exists("actortemplates", old)
        (incident / "gone").rename(incident / ".git")
        eventually(lambda: not cluster.exists("actortemplates", old))
    kinds = [event.kind for event in replica.events]
    assert kinds.index(EventKind.DELETION_HELD) < kinds.index(EventKind.TEMPLATE_DELETED)
    assert kinds.count(EventKind.DELETION_HELD) == 1


def test_shuts_down_while_api_server_is_down(incident: Path) -> None:
    with RestartableApiServer() as running:
        replica = Replica(running, incident, "d")
        with _running(replica):
            eventually(lambda: bool(replica.events))
            running.kill()
            eventually(lambda: EventKind.FAILED in {event.kind for event in replica.events})


def test_recovers_if_api_server_starts_late(incident: Path) -> None:
    with RestartableApiServer() as running:
        running.kill()
        replica = Replica(running, incident, "e")
        with _running(replica):
            eventually(lambda: EventKind.FAILED in {event.kind for event in replica.events})
            running.start()
            eventually(lambda: EventKind.ABSENT in {event.kind for event in replica.events})
