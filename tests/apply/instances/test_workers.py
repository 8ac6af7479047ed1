"""Test slow restores and a full worker pool, with the real drivers and a fake Substrate.

Only on `ate.dev/v1alpha1` does an operation start actors. For turns, see tests/apply/server.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import Any
from unittest.mock import patch

import pytest

from kagent_apply.backends.driver import Actor, ActorName, ActorState, Route
from kagent_apply.backends.substrate.backend import open_driver
from kagent_apply.backends.substrate.transport import GrpcTransport
from kagent_apply.conversations.actors import Actors
from kagent_apply.instances.actors import InstanceActors
from kagent_apply.instances.errors import OperationError
from kagent_apply.instances.lease import HeldLease, OperationLimits
from kagent_apply.instances.queue import Purpose
from kagent_apply.instances.service import Operations
from kagent_apply.instances.steps import instance_name
from kagent_apply.instances.workers import ActorGroup, WorkerPool
from kagent_apply.loop import run_on_loop
from kagent_apply.model.errors import ActorGoneError, DriverUnavailableError, PoolFullError, StatusCode
from kagent_apply.model.instance import Instance, Operation, State
from kagent_apply.model.requests import CreateRequest
from tests.apply.backends.substrate.fake_control import FakeControl, Fault
from tests.apply.backends.substrate.fake_v1 import CRASHED, V1Control
from tests.apply.backends.substrate.fake_v1alpha1 import V1Alpha1Control
from tests.apply.backends.substrate.harness import DOCUMENT, TEMPLATE, make_harness, member, revision
from tests.apply.backends.substrate.serving import serve
from tests.apply.cli.real_server import wait_for
from tests.apply.e2e.actors import start_actors
from tests.apply.instances.scenario import AGENT, CREATOR, MemoryRevisions, Scenario
from tests.apply.store.builders import with_state

TIMEOUT = 60


def _target(control: FakeControl) -> str:
    return "ateapi/v1" if isinstance(control, V1Control) else "ate.dev/v1alpha1"


def _scenario(
    control: FakeControl, driver: Any, children: tuple[str, ...] = ("child",), **limits: Any
) -> Scenario:
    """Set up an agent with Dedicated sub-agents, whose ActorTemplate is ready."""
    document = {**DOCUMENT, "metadata": {"atespace": AGENT.namespace, "name": TEMPLATE}}
    members = member(document), *(member(document, path=path) for path in children)
    served = replace(revision(*members, target=_target(control)), agent=AGENT)
    driver.prepare(served, TIMEOUT)
    scenario = Scenario(limits=OperationLimits(**{"concurrent_starts": 1, **limits}))
    scenario.driver, scenario.revisions = driver, MemoryRevisions(served)
    return scenario


@contextmanager
def _over_grpc(control: FakeControl, **limits: Any) -> Iterator[Scenario]:
    with serve(control) as (_, port):
        driver = open_driver(_target(control), GrpcTransport(f"127.0.0.1:{port}"), Route("127.0.0.1:1"))
        with closing(driver):
            yield _scenario(control, driver, **limits)


def _create(operations: Operations, number: int = 0) -> Instance:
    return operations.create(CREATOR, CreateRequest(AGENT, f"request-{number}"), TIMEOUT)


@pytest.mark.parametrize("seconds", [12, 25, 115])
def test_slow_restore_is_not_interrupted(seconds: int) -> None:
    control = V1Alpha1Control()
    control.restore_seconds = seconds
    assert _create(_scenario(control, make_harness(control).driver).process()).status.state is State.READY
    assert control.canceled_restores == 0


def test_timed_out_restore_names_the_flag_and_is_not_repeated() -> None:
    control = V1Alpha1Control()
    control.restore_seconds = 25
    with pytest.raises(OperationError) as caught:
        _create(_scenario(control, make_harness(control).driver, step_timeout=20).process())
    assert caught.value.status is StatusCode.UNAVAILABLE
    assert "--substrate-timeout" in caught.value.hint
    assert control.canceled_restores == 1


@pytest.mark.parametrize("cause", ["takeover", "shutdown", "deletion"])
def test_long_call_renews_its_lease_until_it_is_canceled(cause: str, monkeypatch: pytest.MonkeyPatch) -> None:
    renewing, rpc_timeout = threading.Lock(), HeldLease.rpc_timeout

    def locked_rpc_timeout(lease: HeldLease, requested: float) -> float:
        with renewing:
            return rpc_timeout(lease, requested)

    monkeypatch.setattr(HeldLease, "rpc_timeout", locked_rpc_timeout)
    control = V1Alpha1Control()
    control.restore_seconds = TIMEOUT
    with ThreadPoolExecutor(1) as thread, _over_grpc(control) as scenario:
        operations = scenario.process()
        thread.submit(_create, operations)
        wait_for(lambda: "ResumeActor" in control.calls and control.busy_workers() == 1)
        for _ in range(2):
            with renewing:  # If the clock jumped during a renewal, the lease would be lost.
                scenario.seconds.now += 20
            wait_for(lambda: not scenario.store.list_orphaned(1))
        assert control.canceled_restores == 0

        control.restore_seconds = 0
        if cause == "takeover":
            scenario.store.release(operations.executor.holder)
            assert scenario.process().recover() == 1
            scenario.seconds.now += 20
        elif cause == "shutdown":
            operations.drain(0)
        else:
            operations.executor.request_preemption(scenario.instance())
        wait_for(lambda: control.canceled_restores == 1)


def test_crashes_during_suspend_and_resume_do_not_fail_the_instance() -> None:
    control = V1Control()
    with _over_grpc(control) as scenario:
        operations = scenario.process()
        first, second = (instance_name(_create(operations, number)) for number in range(2))
        operations.suspend(CREATOR, first, TIMEOUT)
        start_actors(control, second.id)
        control.ends.update(ResumeActor=CRASHED, SuspendActor=CRASHED)
        assert operations.resume(CREATOR, first, TIMEOUT).status.state is State.READY
        assert operations.suspend(CREATOR, second, TIMEOUT).status.state is State.SUSPENDED


@pytest.mark.parametrize("end", [State.FAILED, State.SUSPENDED])
def test_instance_that_is_larger_than_its_pool_stops_trying(end: State) -> None:
    control = V1Alpha1Control()
    scenario = _scenario(control, make_harness(control).driver)
    operations = scenario.process()
    start = partial(_create, operations)
    if end is State.SUSPENDED:
        name = instance_name(operations.suspend(CREATOR, instance_name(start()), TIMEOUT))
        start = partial(operations.resume, CREATOR, name, TIMEOUT)
    control.workers = 1
    with pytest.raises(OperationError):
        start()
    assert scenario.instance().status.operation is not None
    scenario.settle()
    assert (scenario.instance().status.state, control.busy_workers()) == (end, 0)


def _collide(control: FakeControl) -> None:
    """Limit the pool to four workers, and make four instances take one each before any takes a second."""
    control.workers = 4
    barrier = threading.Barrier(4, action=control.changed.clear)

    def wait_for_the_others(_reply: object) -> None:
        barrier.wait(TIMEOUT)

    control.changed["ResumeActor"] = wait_for_the_others


@pytest.mark.parametrize("operation", ["create", "resume"])
def test_two_of_four_instances_get_the_four_workers(operation: str) -> None:
    control = V1Alpha1Control()
    with _over_grpc(control) as scenario, ThreadPoolExecutor(4) as threads:
        operations = scenario.process()
        names = [instance_name(_create(operations, number)) for number in range(4) if operation == "resume"]
        for name in names:
            operations.suspend(CREATOR, name, TIMEOUT)

        def start(number: int) -> Instance:
            return (
                operations.resume(CREATOR, names[number], TIMEOUT) if names else _create(operations, number)
            )

        _collide(control)
        results = [threads.submit(start, number) for number in range(4)]
        errors: list[Any] = [result.exception() for result in results if result.exception()]
        assert {error.status for error in errors} == {StatusCode.UNAVAILABLE}
        assert control.busy_workers() == 2 * (4 - len(errors))

        for number in range(4):
            with suppress(OperationError):
                start(number)
        ready = [instance for instance in scenario.store.all() if instance.status.state is State.READY]
        assert len(ready) == 2
        for instance in ready:
            operations.suspend(CREATOR, instance_name(instance), TIMEOUT)
        assert control.busy_workers() == 0

        scenario.settle()  # The other two continue without another request.
        assert [instance.status.state for instance in scenario.store.all()].count(State.READY) == 2
        assert control.busy_workers() == 4


@pytest.mark.parametrize("code", ["UNAVAILABLE", "FAILED_PRECONDITION"])
def test_failed_release_of_a_worker_is_retried(code: str, caplog: pytest.LogCaptureFixture) -> None:
    control = V1Alpha1Control()
    scenario = _scenario(control, make_harness(control).driver, ("first", "second"))
    operations = scenario.process()
    control.workers = 2
    control.fail("SuspendActor", Fault(code), forever=True)
    with pytest.raises(OperationError, match="worker"):
        _create(operations)
    assert "cannot suspend" in caplog.text

    control.fail("SuspendActor", Fault("FAILED_PRECONDITION"))
    for held in (1, 0):
        with pytest.raises(OperationError):
            _create(operations)
        assert control.busy_workers() == held


@pytest.mark.parametrize("state", [ActorState.RESUMING, ActorState.SUSPENDING])
def test_actor_whose_transition_was_interrupted_is_released(state: ActorState) -> None:
    def start(_path: str) -> Actor:
        raise PoolFullError("no free workers", "")

    root = Actor(
        name=ActorName("team", state), uid="1", template_namespace="team", actor_template="t", state=state
    )
    suspended: list[str] = []
    actors = {"child": replace(root, state=ActorState.SUSPENDED), "": root}
    group = ActorGroup(revision(member(DOCUMENT)), actors, start, suspended.append)
    assert group.release() == 1
    assert suspended == [""]


def test_two_of_four_idle_instances_wake_with_their_sub_agents() -> None:
    control = V1Control()
    with _over_grpc(control) as scenario, ThreadPoolExecutor(4) as threads:
        instances, workers = [_create(scenario.process(), number) for number in range(4)], WorkerPool()
        actors = Actors(InstanceActors(scenario.store, lambda _: scenario.driver, timeout=TIMEOUT), workers)

        async def suspend(selected: list[Instance]) -> None:
            for instance in selected:
                await actors.suspend(instance, "")
                await actors.suspend(instance, "child")

        async def call_sub_agent(instance: Instance) -> bool:
            woken = threading.Event()
            ticket = workers.enter(instance, Purpose.NEW_TURN, woken.set)
            for attempt in range(2):
                with suppress(PoolFullError):
                    async with actors.connect(instance, "", ticket), actors.connect(instance, "child", None):
                        return True
                if attempt == 0:
                    assert await asyncio.to_thread(woken.wait, TIMEOUT)
            workers.leave(ticket)
            return False

        run_on_loop(suspend(instances))
        _collide(control)
        results = list(threads.map(lambda instance: run_on_loop(call_sub_agent(instance)), instances))
        assert results.count(True) == 2
        run_on_loop(suspend([instance for instance, woke in zip(instances, results, strict=True) if woke]))
        assert control.busy_workers() == 0
        run_on_loop(actors.close())


def test_actor_is_not_replaced_once_an_operation_has_begun() -> None:
    control = V1Control()
    with _over_grpc(control) as scenario:
        instance, workers = _create(scenario.process()), WorkerPool()
        actors = Actors(InstanceActors(scenario.store, lambda _: scenario.driver, timeout=TIMEOUT), workers)
        before = set(control.actors)

        def begin_operation(*_: object) -> bool:
            assert scenario.store.replace(
                instance, with_state(instance, State.READY, Operation.SUSPEND), None
            )
            return True

        async def connect() -> None:
            async with actors.connect(instance, "", None):
                pass

        # `prepare` runs after the replacement has read the instance, and before it deletes the old actor.
        with (
            patch.object(scenario.driver, "wake", side_effect=ActorGoneError("gone", "retry")),
            patch.object(scenario.driver, "prepare", begin_operation),
            pytest.raises(DriverUnavailableError),
        ):
            run_on_loop(connect())
        run_on_loop(actors.close())
    assert set(control.actors) == before


def test_members_of_a_tree_start_together() -> None:
    control, both_started = V1Alpha1Control(), threading.Barrier(2)
    control.changed["ResumeActor"] = lambda _: both_started.wait(TIMEOUT)
    with _over_grpc(control, concurrent_starts=2) as scenario:
        assert _create(scenario.process()).status.state is State.READY
    assert not both_started.broken


def test_instance_whose_start_was_interrupted_can_be_deleted() -> None:
    control = V1Alpha1Control()
    control.restore_seconds = 25
    scenario = _scenario(control, make_harness(control).driver, (), step_timeout=20)
    operations = scenario.process()
    with pytest.raises(OperationError):
        _create(operations)
    control.restore_seconds = 0
    assert (
        operations.delete(CREATOR, instance_name(scenario.instance()), TIMEOUT).status.state is State.DELETED
    )
    assert control.busy_workers() == 0
