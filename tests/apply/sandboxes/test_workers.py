"""Test slow calls and a full worker pool, with the real driver and a fake Substrate."""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import replace
from typing import Any
from unittest.mock import patch

import pytest

from kagent_apply.backends.driver import ActorName, ActorRoute, ActorState, ObservedActor
from kagent_apply.backends.substrate.transport import GrpcTransport
from kagent_apply.backends.substrate.v1 import V1Driver
from kagent_apply.common.loop import run_on_loop
from kagent_apply.instances.lease import OperationLease, OperationLimits
from kagent_apply.instances.service import Operations
from kagent_apply.model.errors import DriverUnavailableError, PoolFullError, RefusedError, StatusCode
from kagent_apply.model.instance import Instance, InstanceName, Operation, State, instance_name
from kagent_apply.model.requests import CreateRequest
from kagent_apply.sandboxes.connector import ActorConnector
from kagent_apply.sandboxes.lease import HeldLease, LeaseLostError
from kagent_apply.sandboxes.lookup import InstanceActors
from kagent_apply.sandboxes.queue import Purpose
from kagent_apply.sandboxes.workers import ActorGroup, WorkerAllocator
from tests.apply.backends.substrate.fake_control import FakeControl
from tests.apply.backends.substrate.fake_v1 import CRASHED, SUSPENDING, V1Control
from tests.apply.backends.substrate.harness import DOCUMENT, TEMPLATE, make_harness, member, revision
from tests.apply.backends.substrate.serving import serve
from tests.apply.e2e.actors import start_actors
from tests.apply.instances.scenario import AGENT, CREATOR, MemoryRevisions, Scenario
from tests.apply.store.builders import with_state
from tests.polling import wait_until

TIMEOUT = 60
_LEASE = HeldLease(60, 0, now=lambda: 0)


def _scenario(driver: Any, children: tuple[str, ...] = ("child",), **limits: Any) -> Scenario:
    """Set up an agent with Dedicated sub-agents, whose ActorTemplate is ready."""
    document = {**DOCUMENT, "metadata": {"atespace": AGENT.namespace, "name": TEMPLATE}}
    members = member(document), *(member(document, path=path) for path in children)
    served = replace(revision(*members), agent=AGENT)
    driver.create_templates(served, TIMEOUT)
    scenario = Scenario(limits=OperationLimits(**limits))
    scenario.driver, scenario.revisions = driver, MemoryRevisions(served)
    return scenario


@contextmanager
def _over_grpc(control: FakeControl, **limits: Any) -> Iterator[Scenario]:
    with serve(control) as (_, port):
        driver = V1Driver(
            GrpcTransport(f"127.0.0.1:{port}"), router=ActorRoute("127.0.0.1:1"), shared_pools=["team/a"]
        )
        with closing(driver):
            yield _scenario(driver, **limits)


def _create(operations: Operations, number: int = 0) -> Instance:
    return operations.create(CREATOR, CreateRequest(AGENT, f"request-{number}"), TIMEOUT)


def _start_instance(control: V1Control, scenario: Scenario) -> InstanceName:
    name = instance_name(_create(scenario.process()))
    start_actors(control, name.id)
    return name


@pytest.mark.parametrize("seconds", [12, 25, 115])
def test_slow_suspend_is_not_interrupted(seconds: int) -> None:
    control = V1Control()
    scenario = _scenario(make_harness(control).driver)
    name = _start_instance(control, scenario)
    control.suspend_seconds = seconds
    assert scenario.process().suspend(CREATOR, name, TIMEOUT).status.state is State.SUSPENDED
    assert control.canceled_transfers == 0


def test_timed_out_suspend_names_the_flag_and_is_not_repeated() -> None:
    control = V1Control()
    scenario = _scenario(make_harness(control).driver, step_timeout=20)
    name = _start_instance(control, scenario)
    control.suspend_seconds = 25
    with pytest.raises(RefusedError) as caught:
        scenario.process().suspend(CREATOR, name, TIMEOUT)
    assert caught.value.status is StatusCode.UNAVAILABLE
    assert "--substrate-timeout" in caught.value.hint
    assert control.canceled_transfers == 1


@pytest.mark.parametrize("cause", ["takeover", "shutdown", "deletion"])
def test_long_call_renews_its_lease_until_it_is_canceled(cause: str, monkeypatch: pytest.MonkeyPatch) -> None:
    renewing, renew_for = threading.Lock(), OperationLease.renew_for

    def locked_renew_for(lease: OperationLease, requested: float) -> float:
        with renewing:
            return renew_for(lease, requested)

    monkeypatch.setattr(OperationLease, "renew_for", locked_renew_for)
    control = V1Control()
    with ThreadPoolExecutor(1) as thread, _over_grpc(control) as scenario:
        operations = scenario.process()
        name = _start_instance(control, scenario)
        control.suspend_seconds = TIMEOUT
        thread.submit(operations.suspend, CREATOR, name, TIMEOUT)
        wait_until(
            lambda: [actor.status.state for actor in control.actors.values()], lambda seen: SUSPENDING in seen
        )
        for _ in range(2):
            with renewing:  # If the clock jumped during a renewal, the lease would be lost.
                scenario.seconds.now += 20
            wait_until(lambda: not scenario.store.list_orphaned(1))
        assert control.canceled_transfers == 0

        control.suspend_seconds = 0
        if cause == "takeover":
            scenario.store.release(operations.executor.holder)
            assert scenario.process().recover() == 1
            scenario.seconds.now += 20
        elif cause == "shutdown":
            operations.drain(0)
        else:
            operations.executor.request_preemption(scenario.instance())
        wait_until(lambda: control.canceled_transfers, lambda seen: seen == 1)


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


def _collide(control: V1Control) -> None:
    """Limit the pool to four workers, and make four instances take one each before any takes a second."""
    control.workers = 4
    barrier = threading.Barrier(4, action=control.changed.clear)

    def wait_for_the_others(_reply: object) -> None:
        barrier.wait(TIMEOUT)

    control.changed["ResumeActor"] = wait_for_the_others


@pytest.mark.parametrize("state", [ActorState.RESUMING, ActorState.SUSPENDING])
def test_actor_whose_transition_was_interrupted_is_released(state: ActorState) -> None:
    def start(_path: str, _actor: ObservedActor) -> ObservedActor:
        raise PoolFullError("no worker has room", "")

    root = ObservedActor(
        name=ActorName("team", state), uid="1", template_namespace="team", actor_template="t", state=state
    )
    suspended: list[str] = []
    actors = {"child": replace(root, state=ActorState.SUSPENDED), "": root}
    group = ActorGroup(revision(member(DOCUMENT)), actors, start, suspended.append)
    assert group.release() == 1
    assert suspended == [""]


def test_members_of_a_tree_start_together() -> None:
    both_started = threading.Barrier(2)
    actor = ObservedActor(ActorName("team", "a"), "1", "team", "t", ActorState.SUSPENDED)

    def start(_path: str, _actor: ObservedActor) -> ObservedActor:
        both_started.wait(TIMEOUT)
        return actor

    ActorGroup(revision(member(DOCUMENT)), {"child": actor, "": actor}, start, print).start_remaining()
    assert not both_started.broken


def test_turn_that_waits_for_a_pool_without_workers_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    control = V1Control()
    control.workers = 0
    with _over_grpc(control) as scenario:
        instance, workers = _create(scenario.process()), WorkerAllocator()
        actors = ActorConnector(InstanceActors(scenario.store, scenario.driver, timeout=TIMEOUT), workers)
        with (
            workers.ticket(instance, Purpose.NEW_TURN, lambda: None, since=time.time() - 10) as ticket,
            pytest.raises(PoolFullError),
        ):
            run_on_loop(actors.connect(instance, "", _LEASE, ticket).__aenter__())
    assert "a task is waiting for a worker" in caplog.messages


def test_turn_without_its_lease_calls_nothing() -> None:
    control = V1Control()
    with _over_grpc(control) as scenario:
        instance, expired = _create(scenario.process()), HeldLease(15, 0, now=lambda: 14.5)
        expired.extend(14.5)  # Another replica may have acted since.
        actors = ActorConnector(
            InstanceActors(scenario.store, scenario.driver, timeout=TIMEOUT), WorkerAllocator()
        )
        control.take_calls()
        with pytest.raises(LeaseLostError):
            run_on_loop(actors.connect(instance, "", expired, None).__aenter__())
        with pytest.raises(LeaseLostError):
            run_on_loop(actors.suspend(instance, "", expired))
    assert not control.calls


def test_two_of_four_idle_instances_wake_with_their_sub_agents() -> None:
    control = V1Control()
    with _over_grpc(control) as scenario, ThreadPoolExecutor(4) as threads, ExitStack() as turns:
        instances, workers = [_create(scenario.process(), number) for number in range(4)], WorkerAllocator()
        actors = ActorConnector(InstanceActors(scenario.store, scenario.driver, timeout=TIMEOUT), workers)

        async def suspend(selected: list[Instance]) -> None:
            for instance in selected:
                await actors.suspend(instance, "", _LEASE)
                await actors.suspend(instance, "child", _LEASE)

        async def call_sub_agent(instance: Instance) -> None:
            woken = threading.Event()
            turn = turns.enter_context(ExitStack())
            ticket = turn.enter_context(workers.ticket(instance, Purpose.NEW_TURN, woken.set, time.time()))
            # A turn can be woken while another is still giving its workers back. It then waits again.
            for _ in range(10):
                woken.clear()
                with suppress(PoolFullError):
                    async with (
                        actors.connect(instance, "", _LEASE, ticket),
                        actors.connect(instance, "child", _LEASE, None),
                    ):
                        started.append(instance)
                        return
                await asyncio.to_thread(wait_until, lambda: woken.is_set() or len(started) == 2)
                if len(started) == 2:
                    break
            turn.close()

        started: list[Instance] = []
        run_on_loop(suspend(instances))
        _collide(control)
        list(threads.map(lambda instance: run_on_loop(call_sub_agent(instance)), instances))
        assert len(started) == 2
        run_on_loop(suspend(started))
        assert control.busy_workers() == 0
        run_on_loop(actors.close())


def test_actor_is_not_replaced_once_an_operation_has_begun() -> None:
    control = V1Control()
    with _over_grpc(control) as scenario:
        instance, workers = _create(scenario.process()), WorkerAllocator()
        actors = ActorConnector(InstanceActors(scenario.store, scenario.driver, timeout=TIMEOUT), workers)
        before = set(control.actors)
        # An actor with another template is deleted and replaced at its next message.
        for actor in control.actors.values():
            actor.actor_template.name = "another"

        def begin_operation(*_: object) -> bool:
            assert scenario.store.replace(
                instance, with_state(instance, State.READY, Operation.SUSPEND), None
            )
            return True

        async def connect() -> None:
            async with actors.connect(instance, "", _LEASE, None):
                pass

        # `prepare` runs after the replacement has read the instance, and before it deletes the old actor.
        with (
            patch.object(scenario.driver, "prepare", begin_operation),
            pytest.raises(DriverUnavailableError, match="instance changed"),
        ):
            run_on_loop(connect())
        run_on_loop(actors.close())
    assert set(control.actors) == before
