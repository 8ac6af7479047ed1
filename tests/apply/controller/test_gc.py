"""Test garbage collection against a real API server."""

from __future__ import annotations

import copy
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import pytest

from kagent_apply.controller.events import EventKind
from kagent_apply.controller.gc import find_owner
from kagent_apply.server.settings import SettingsError, load_settings
from kagent_apply.store.interface import StoreError
from tests.apply.cli.real_server import wait_for
from tests.apply.controller.cluster import Cluster, Object, Replica, objects, template_names
from tests.apply.revisions.harness import NAMESPACE, agent, edition
from tests.running import JUNE_EXAMPLE
from tests.support import REPOSITORY


def deploy(cluster: Cluster, number: int, *, ready: bool = True) -> set[str]:
    """Apply an edition of the reviewer for `ate.dev/v1alpha1`, and return the names of its templates."""
    template, lock = objects(edition(number, JUNE_EXAMPLE), "reviewer")
    cluster.apply([template, lock])
    if ready:
        cluster.set_status(template, {"phase": "Ready"})
    return template_names([template])


JuneReplica = partial(Replica, target="ate.dev/v1alpha1")


def may_delete(cluster: Cluster) -> bool:
    account = "--as=system:serviceaccount:kagent:kagent-apply"
    return cluster.server.kubectl("auth", "can-i", "delete", "actortemplates.ate.dev", account).status == 0


@pytest.fixture
def right_to_delete(cluster: Cluster) -> Iterator[None]:
    access = f"--filename={REPOSITORY}/kustomize/apply/v1alpha1/access.yaml"
    assert cluster.server.kubectl("apply", access).status == 0
    wait_for(lambda: may_delete(cluster))
    yield
    assert cluster.server.kubectl("delete", access).status == 0
    wait_for(lambda: not may_delete(cluster))


@pytest.mark.server
@pytest.mark.usefixtures("right_to_delete")
def test_keeps_templates_that_a_revision_an_instance_or_a_replica_needs(
    cluster: Cluster, tmp_path: Path
) -> None:
    first = deploy(cluster, 1)
    second = deploy(cluster, 2, ready=False)
    replica = JuneReplica(cluster, tmp_path).run()  # Another replica may still serve the first revision.
    assert cluster.actor_templates() == first | second

    deploy(cluster, 2)
    replica.in_use = lambda: {NAMESPACE: first}
    replica.run()
    assert cluster.actor_templates() == first | second

    answers = iter([{}, {NAMESPACE: first}])  # An instance is created during the pass.
    replica.in_use = lambda: next(answers)
    replica.run()
    assert (cluster.actor_templates(), replica.events[-1].kind) == (first | second, EventKind.TEMPLATE_KEPT)

    replica.in_use = dict
    replica.run()
    assert cluster.actor_templates() == second

    cluster.delete(objects(edition(2, JUNE_EXAMPLE), "reviewer")[1:])
    JuneReplica(cluster, tmp_path / "unaware").run()
    assert cluster.actor_templates() == second
    replica.run()
    assert cluster.actor_templates() == set()


@pytest.mark.server
@pytest.mark.usefixtures("right_to_delete")
def test_unknown_agents_are_collected_only_in_exclusive_namespaces(cluster: Cluster, tmp_path: Path) -> None:
    cluster.apply(objects(edition(1, JUNE_EXAMPLE), "reviewer")[:1])
    JuneReplica(cluster, tmp_path, exclusive_namespaces=(NAMESPACE,), cluster_writes="status").run()
    assert cluster.actor_templates()
    JuneReplica(cluster, tmp_path, exclusive_namespaces=(NAMESPACE,)).run()
    assert not cluster.actor_templates()


@pytest.mark.server
@pytest.mark.usefixtures("right_to_delete")
def test_template_that_changes_during_the_pass_is_kept(cluster: Cluster, tmp_path: Path) -> None:
    both = deploy(cluster, 1) | deploy(cluster, 2)
    replica = JuneReplica(cluster, tmp_path)
    replica.controller.index.refresh()
    cluster.set_status(objects(edition(1, JUNE_EXAMPLE), "reviewer")[0], {"phase": "Failed"})
    replica.controller.reconcile()
    assert (cluster.actor_templates(), replica.events[-1].kind) == (both, EventKind.TEMPLATE_KEPT)


@pytest.mark.server
def test_server_for_substrate_1_deletes_nothing_in_kubernetes(cluster: Cluster, tmp_path: Path) -> None:
    assert not may_delete(cluster)
    both = deploy(cluster, 1) | deploy(cluster, 2)
    Replica(cluster, tmp_path, exclusive_namespaces=(NAMESPACE,)).run()
    assert cluster.actor_templates() == both


@pytest.mark.server
def test_substrate_1_loses_unknown_templates_only_in_exclusive_namespaces(
    cluster: Cluster, tmp_path: Path
) -> None:
    applied = objects(edition(1), "reviewer")
    cluster.apply(applied)
    unknown, in_use = "removed-agent-0123456789ab", "removed-agent-ba9876543210"
    kept = {*template_names(applied), in_use, "made-by-hand"}
    replica = Replica(cluster, tmp_path, exclusive_namespaces=(NAMESPACE, "without-agents"))
    replica.in_use = lambda: {NAMESPACE: [in_use]}
    names = replica.templates.names
    names |= {NAMESPACE: [*kept, unknown], "without-agents": [unknown], "shared": [unknown]}
    replica.run()
    assert (set(names[NAMESPACE]), names["without-agents"], names["shared"]) == (kept, [], [unknown])


def test_exclusive_namespace_must_be_served() -> None:
    flags = {"cluster": True, "echo": True, "namespaces": "red", "exclusive_namespaces": "red,blue"}
    with pytest.raises(SettingsError, match="--exclusive-namespaces"):
        load_settings(flags, {}, None)


@pytest.mark.server
@pytest.mark.parametrize("outage", ["store", "substrate", "API server", "invalid lock"])
def test_outage_restarts_the_grace_period(
    cluster: Cluster, tmp_path: Path, outage: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail() -> None:
        raise StoreError("the database is unavailable")

    def run_at(seconds: float) -> set[str]:
        with monkeypatch.context() as patch:
            patch.setattr(
                "kagent_apply.controller.run.time", type("Clock", (), {"monotonic": lambda: seconds})
            )
            replica.run()
        return set(replica.templates.names[NAMESPACE])

    old, applied = template_names(objects(edition(1), "reviewer")), objects(edition(2), "reviewer")
    kept = template_names(applied) | {"someone-elses-0123456789ab"}
    cluster.apply(applied)
    replica = Replica(cluster, tmp_path, cluster_grace=600)
    replica.templates.names[NAMESPACE] = sorted(old | kept)
    assert run_at(0) == old | kept

    with monkeypatch.context() as patch:
        if outage == "store":
            patch.setattr(replica, "in_use", fail)
        elif outage == "substrate":
            patch.setattr(replica.templates, "down", True)
        elif outage == "API server":
            patch.setattr("kubernetes.client.CustomObjectsApi.list_cluster_custom_object", time.sleep)
        else:
            cluster.apply([{**applied[1], "spec": {"revision": "broken"}}])
        assert run_at(600) == old | kept
    cluster.apply(applied)

    assert run_at(601) == run_at(1200) == old | kept
    assert run_at(1201) == kept


@pytest.mark.parametrize(
    "change",
    [
        lambda template: template["metadata"]["labels"].pop("app.kubernetes.io/managed-by"),
        lambda template: template["metadata"]["labels"].update({"kagent.dev/revision": "0" * 12}),
        lambda template: template["metadata"]["labels"].update({"kagent.dev/harness": "other"}),
        lambda template: template["metadata"]["annotations"].pop("kustomize.toolkit.fluxcd.io/prune"),
        lambda template: template["metadata"]["annotations"].pop("argocd.argoproj.io/sync-options"),
        lambda template: template["metadata"].update(namespace="other"),
        lambda template: template["metadata"].update(name="incident-reviewer-python-runtime-0123456789ab"),
        lambda template: template["spec"].update(sandboxClass="microvm"),
        lambda template: template["spec"].update(size=float("inf")),
    ],
)
def test_only_protected_output_of_the_renderer_has_an_owner(change: Callable[[Object], object]) -> None:
    template = objects(edition(1, JUNE_EXAMPLE), "reviewer")[0]
    assert find_owner(template) == agent("reviewer")
    changed = copy.deepcopy(template)
    change(changed)
    assert find_owner(changed) is None
