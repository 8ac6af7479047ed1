"""A revision serves only when all its ActorTemplates are in the cluster, unmodified and ready."""

from __future__ import annotations

import dataclasses
from typing import Any, cast

import pytest

from kagent_apply.backends.substrate.driver import ActorDriver, ActorName
from kagent_apply.controller.client import ACTOR_TEMPLATES
from kagent_apply.controller.informer import ClusterCache, Scope, ScopeState, SyncState
from kagent_apply.controller.objects import Readiness
from kagent_apply.controller.run import ClusterAwareDriver
from kagent_apply.model.errors import DriverRejectedError
from kagent_apply.model.instance import AgentName
from tests.apply.controller.fakes import make_revision
from tests.apply.controller.objects import NAMESPACE, live_template

REVISION = make_revision(AgentName(NAMESPACE, "runtime", "agent"), "root", "reviewer")
SCOPE = Scope(ACTOR_TEMPLATES, NAMESPACE)


class FakeDriver:
    """A driver that records method names and returns `ready` from every call."""

    def __init__(self, *, ready: bool = True) -> None:
        self.ready = ready
        self.calls: list[str] = []

    def __getattr__(self, name: str) -> Any:
        def call(*_: object, **__: object) -> Any:
            self.calls.append(name)
            return self.ready

        return call


def _prepare(*live: Any, ready: bool = True, target: str = REVISION.target) -> bool:
    cache = ClusterCache()
    cache.replace(SCOPE, live)
    driver = ClusterAwareDriver(cast("ActorDriver", FakeDriver(ready=ready)), cache)
    return driver.prepare(dataclasses.replace(REVISION, target=target), 1.0)


def _live(name: str, readiness: Readiness = Readiness.READY, digest: str = "sha256:0", **fields: Any) -> Any:
    template = live_template(name, **fields)
    return dataclasses.replace(template, readiness=readiness, spec_digest=digest)


@pytest.mark.parametrize(
    ("live", "is_ready"),
    [
        ((), False),
        ((_live("root"),), False),
        ((_live("root"), _live("reviewer")), True),
        ((_live("root"), _live("reviewer", Readiness.PENDING)), False),
        ((_live("root"), _live("reviewer", deleting=True)), False),
        ((_live("root"), _live("reviewer", is_managed=False)), True),
        ((_live("root"), _live("reviewer", namespace="other")), False),
    ],
)
def test_requires_all_templates_to_be_ready(live: tuple[Any, ...], is_ready: bool) -> None:
    assert _prepare(*live) is is_ready


@pytest.mark.parametrize(
    ("live", "message"),
    [
        ((_live("root", digest="sha256:1"), _live("reviewer")), "root` in the cluster differs"),
        ((_live("reviewer", digest=""),), "reviewer` in the cluster differs"),
        ((_live("root"), _live("reviewer", Readiness.FAILED)), "reviewer` in the cluster has failed"),
        # A mismatch takes precedence over a failure.
        ((_live("root", Readiness.FAILED, "sha256:1"),), "root` in the cluster differs"),
    ],
)
def test_rejects_modified_or_failed_template(live: tuple[Any, ...], message: str) -> None:
    with pytest.raises(DriverRejectedError) as caught:
        _prepare(*live)
    assert message in caught.value.message
    assert caught.value.hint


def test_requires_wrapped_driver_to_be_ready() -> None:
    assert not _prepare(_live("root"), _live("reviewer"), ready=False)


def test_ignores_cluster_for_other_targets() -> None:
    assert _prepare(target="ateapi/v1")


def test_uses_stale_cache_while_api_server_is_down() -> None:
    cache = ClusterCache()
    cache.replace(SCOPE, [_live("root"), _live("reviewer")])
    cache.set_state(SCOPE, ScopeState(SyncState.WATCHED, "v1alpha1"))
    cache.mark_stale(SCOPE, "the API server is unavailable")
    assert ClusterAwareDriver(cast("ActorDriver", FakeDriver()), cache).prepare(REVISION, 1.0)


def test_delegates_check_if_supported() -> None:
    class RejectingDriver(FakeDriver):
        def check(self, revision: object) -> None:
            raise DriverRejectedError("it has no command", "render it again")

    with pytest.raises(DriverRejectedError):
        ClusterAwareDriver(cast("ActorDriver", RejectingDriver()), ClusterCache()).check(REVISION)
    ClusterAwareDriver(cast("ActorDriver", object()), ClusterCache()).check(
        REVISION
    )  # The wrapped driver has no `check` method.


def test_delegates_other_methods() -> None:
    inner: Any = FakeDriver()
    driver: ActorDriver = ClusterAwareDriver(inner, ClusterCache())
    actor: Any = None
    name, member = ActorName("a", "b"), REVISION.members[0]
    driver.actor(name, 1.0)
    driver.create(name, member, 1.0)
    driver.restrict(actor, member, 1.0)
    driver.resume(actor, 1.0)
    driver.suspend(actor, 1.0)
    driver.delete(actor, 1.0)
    driver.delete_template("a", "b", 1.0)
    driver.ping(1.0)
    driver.close()
    methods = [
        "actor",
        "create",
        "restrict",
        "resume",
        "suspend",
        "delete",
        "delete_template",
        "ping",
        "close",
    ]
    assert inner.calls == methods
