"""Test how settings select the controller's credentials, Lease and write mode."""

from __future__ import annotations

import re
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

import pytest

from kagent_apply.controller.client import ACTOR_TEMPLATES
from kagent_apply.controller.gc import GcOptions
from kagent_apply.controller.informer import ClusterCache, Scope, ScopeState, SyncState
from kagent_apply.controller.run import (
    Cluster,
    ClusterAccess,
    controller_options,
    resolve_access,
    resolve_lease,
)
from kagent_apply.model.instance import AgentName
from kagent_apply.revisions.status import CommitRead, RefProblem, RevisionEvent, RevisionPromoted
from kagent_apply.settings.model import Settings

if TYPE_CHECKING:
    from kagent_apply.controller.client import KubernetesApi


AGENT = AgentName("team", "python", "triage")

HOME = Path("/home/ann")
USUAL = HOME / ".kube" / "config"
IN_POD = {"KUBERNETES_SERVICE_HOST": "10.0.0.1"}


def settings(**given: Any) -> Settings:
    return Settings(cluster=True, **given)


@pytest.fixture
def account(tmp_path: Path) -> Path:
    """Create the files that Kubernetes mounts for a service account."""
    (tmp_path / "token").write_text("secret")
    (tmp_path / "namespace").write_text("kagent\n")
    return tmp_path


@pytest.mark.parametrize(
    ("given", "environment", "expected"),
    [
        ({}, {}, ClusterAccess(USUAL)),
        ({}, {"KUBECONFIG": "/k"}, ClusterAccess(Path("/k"))),
        ({}, IN_POD, ClusterAccess(None, "kagent")),
        ({}, {**IN_POD, "KUBECONFIG": "/k"}, ClusterAccess(None, "kagent")),
        ({"kubeconfig": "/mine"}, {**IN_POD, "KUBECONFIG": "/k"}, ClusterAccess(Path("/mine"))),
        ({"kube_context": "other"}, IN_POD, ClusterAccess(USUAL)),
    ],
)
def test_credential_precedence(
    given: dict[str, Any], environment: dict[str, str], expected: ClusterAccess, account: Path
) -> None:
    assert resolve_access(settings(**given), environment, account, HOME) == expected


def test_pod_without_token_uses_kubeconfig(tmp_path: Path) -> None:
    assert resolve_access(settings(), IN_POD, tmp_path, HOME) == ClusterAccess(USUAL)


@pytest.mark.parametrize(
    ("given", "own_namespace", "expected"),
    [
        ({}, "", None),
        ({}, "kagent", ("kagent", "kagent-apply-leader")),
        ({"cluster_lease": "ops/one"}, "", ("ops", "one")),
        ({"cluster_lease": "ops/one"}, "kagent", ("ops", "one")),
        ({"cluster_lease": "ops/one", "cluster_writes": "nothing"}, "kagent", None),
    ],
)
def test_lease_name(given: dict[str, Any], own_namespace: str, expected: tuple[str, str] | None) -> None:
    found = resolve_lease(settings(**given), own_namespace)
    assert (found and (found.namespace, found.name)) == expected


def test_lease_holders_are_unique() -> None:
    one, other = (resolve_lease(settings(), "kagent") for _ in range(2))
    assert one is not None
    assert other is not None
    assert one.holder != other.holder
    assert re.fullmatch(r".+-[0-9a-f]{8}", one.holder)


@pytest.mark.parametrize(
    ("writes", "publishes", "deletes"),
    [("all", True, True), ("status", True, False), ("nothing", False, False)],
)
def test_write_modes(writes: str, publishes: bool, deletes: bool) -> None:
    found = controller_options(settings(cluster_writes=writes))
    assert (found.write_status, found.gc is not None) == (publishes, deletes)
    assert found.writes is publishes


def test_garbage_collection_options() -> None:
    found = controller_options(settings(cluster_grace=2, exclusive_namespaces="a, b", all_namespaces=True))
    assert found.gc is not None
    assert found.gc == GcOptions(2.0, exclusive_namespaces=frozenset({"a", "b"}))
    assert found.all_namespaces
    assert found.interval <= 2


def _cluster(view: ClusterCache) -> Cluster:
    return Cluster(cast("KubernetesApi", None), view, lambda _: None, None)


@pytest.mark.parametrize(
    ("states", "expected"),
    [
        ([], ""),
        ([ScopeState(SyncState.WATCHED, "v1alpha1")], ""),
        ([ScopeState(SyncState.ABSENT)], ""),
        ([ScopeState(SyncState.PENDING)], ""),
        ([ScopeState(SyncState.STALE, "v1alpha1", "no answer")], "`actortemplates.ate.dev`: no answer"),
        ([ScopeState(SyncState.STALE, problem="no answer")] * 3, "`actortemplates.ate.dev`: no answer"),
    ],
)
def test_watch_problems_are_deduplicated(states: list[ScopeState], expected: str) -> None:
    view = ClusterCache()
    for index, state in enumerate(states):
        view.set_state(Scope(ACTOR_TEMPLATES, f"team-{index}"), state)
    assert _cluster(view).problem() == expected


@pytest.mark.parametrize(
    ("event", "wakes"),
    [
        (CommitRead("c", 1), True),
        (RevisionPromoted(AGENT, "r", "c"), True),
        (RefProblem("gone"), False),
    ],
)
def test_new_commit_or_revision_wakes_controller(event: RevisionEvent, wakes: bool) -> None:
    view, events = ClusterCache(), list[RevisionEvent]()
    seen = view.wait(-1, 0)
    _cluster(view).wrap_revision_handler(events.append)(event)
    assert events == [event]
    assert (view.wait(seen, 0) != seen) is wakes
