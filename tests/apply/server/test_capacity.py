"""Test more conversations than workers, on a fake Substrate and on the local backend."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import grpc
import pytest
from grpc_health.v1.health_pb2 import HealthCheckResponse

from kagent_apply import Client, Settings, serve
from kagent_apply.backends.channels import PROBE_METHOD
from kagent_apply.conversations.limits import TaskLimits
from kagent_apply.errors import RequestError
from kagent_apply.model.errors import DriverUnavailableError
from kagent_apply.sandboxes.idle import IdleSuspender
from kagent_apply.sandboxes.lookup import InstanceActors
from kagent_apply.sandboxes.waking import ActorWaker
from kagent_apply.server import components
from kagent_runtime.protocol import NOTICES_KEY
from tests.apply.agents.harness import binding, commit_agents, template
from tests.apply.backends.substrate.fake_control import Fault
from tests.apply.revisions.harness import HARNESS, NAMESPACE
from tests.apply.server.a2a_calls import Caller, message
from tests.apply.server.pool import Pool, send
from tests.polling import wait_until
from tests.postgresql import PostgreSQL

pytestmark = [pytest.mark.process, pytest.mark.usefixtures("forked_supervisors")]


@pytest.fixture
def impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    """Refuse a message at once if no worker is free."""
    monkeypatch.setattr(components, "TaskLimits", lambda **_: TaskLimits(queue_timeout=0))


def test_sixty_questions_share_four_workers(pool: Pool) -> None:
    replica = pool.replica()
    send(replica, "hello")  # The fake router loads the engine on the server's event loop, which blocks it.
    with ThreadPoolExecutor(6) as threads:
        assert len(set(threads.map(partial(send, replica), ["hello"] * 60))) == 60


@pytest.mark.server
def test_longest_idle_is_paused_first_by_any_replica(pool: Pool, postgresql_server: PostgreSQL) -> None:
    store = postgresql_server.fresh_database()
    one, other = (pool.replica(store=store, idle_timeout=0) for _ in range(2))
    running = send(one, "hold", state="WORKING")
    wait_until(lambda: bool(pool.assistant.held))
    waiting, reused, oldest = send(one, "delete", state="INPUT_REQUIRED"), send(one, "a"), send(one, "b")
    send(one, "c", reused)

    new = send(other, "d")
    assert pool.awake() == {running, waiting, reused, new}
    send(other, "e", oldest)
    assert pool.awake() == {running, waiting, new, oldest}
    with Client(other.server.address) as client:
        created = client.create(NAMESPACE, harness=HARNESS, template="assistant").id
    assert pool.awake() == {running, waiting, new, oldest}
    send(other, "f", created)
    assert pool.awake() == {running, waiting, oldest, created}
    pool.assistant.release.set()


def test_freed_worker_goes_to_the_message_that_waits(pool: Pool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kagent_apply.sandboxes.queue.RETRY_SECONDS", 3600)
    pool.control.workers, caller = 1, pool.replica(idle_timeout=0, metrics_listen=pool.metrics)
    send(caller, "hold", state="WORKING")
    wait_until(lambda: bool(pool.assistant.held))
    queued = send(caller, "hello", state="WORKING")
    wait_until(lambda: pool.scrape("waiting_turns"), lambda seen: seen == 1)
    pool.assistant.release.set()
    wait_until(lambda: pool.awake(), lambda seen: seen == {queued})


def test_unanswered_approvals_lock_nobody_out(pool: Pool) -> None:
    caller = pool.replica()
    waiting = [send(caller, "delete", state="INPUT_REQUIRED") for _ in range(4)]
    for _ in range(2):
        send(caller, "hello")
    assert pool.awake() >= set(waiting[1:])
    assert not pool.assistant.calls
    for context_id in waiting:
        send(caller, "approve", context_id)
    assert len(pool.assistant.calls) == 4


@pytest.mark.usefixtures("impatient")
def test_answer_waits_for_a_worker_until_it_is_canceled(pool: Pool) -> None:
    pool.control.workers, caller = 1, pool.replica(idle_timeout=0)
    kept, canceled = (caller.call("SendMessage", message=message("delete"))["task"] for _ in range(2))
    send(caller, "hold", state="WORKING")
    wait_until(lambda: bool(pool.assistant.held))
    for task in kept, canceled:
        send(caller, "approve", task["contextId"], state="WORKING")
    assert caller.reason("SendMessage", message=message("hello")) == "NOT_DELIVERED"
    assert caller.call("CancelTask", id=canceled["id"])["status"]["state"] == "TASK_STATE_CANCELED"

    pool.assistant.release.set()
    wait_until(lambda: not caller.call("ListTasks", status="TASK_STATE_WORKING")["tasks"])
    assert caller.call("GetTask", id=kept["id"])["status"]["state"] == "TASK_STATE_COMPLETED"
    assert len(pool.assistant.calls) == 1


@pytest.mark.usefixtures("impatient")
def test_message_waits_for_a_pause_that_has_begun(pool: Pool, monkeypatch: pytest.MonkeyPatch) -> None:
    begun, needed, suspend = threading.Event(), threading.Event(), InstanceActors.suspend_found

    def suspend_slowly(*arguments: Any) -> None:
        begun.set()
        needed.wait(60)
        suspend(*arguments)

    def is_in_pool(*_: object) -> bool:
        needed.set()
        return True

    monkeypatch.setattr(InstanceActors, "suspend_found", suspend_slowly)
    monkeypatch.setattr(IdleSuspender, "_is_in", is_in_pool)
    pool.control.workers, caller = 1, pool.replica(idle_timeout=0.1)
    pool.stack.callback(needed.set)
    send(caller, "first")
    wait_until(begun.is_set)
    send(caller, "second")


def test_instance_that_cannot_be_paused_is_passed_over(pool: Pool) -> None:
    pool.control.workers, caller = 2, pool.replica(idle_timeout=0)
    stuck, _ = send(caller, "a"), send(caller, "b")
    pool.control.fail("SuspendActor", Fault("PERMISSION_DENIED"))
    assert {send(caller, "c"), stuck} == pool.awake()


@pytest.mark.usefixtures("impatient")
def test_full_pool_pauses_nothing_in_another(pool: Pool) -> None:
    pool.control.workers, caller = 1, pool.replica(idle_timeout=0)
    idle = send(caller, "hello")
    elsewhere = Caller(caller.server, "JSONRPC", f"{NAMESPACE}/elsewhere")
    assert elsewhere.reason("SendMessage", message=message("hello")) == "NOT_DELIVERED"
    assert pool.awake() == {idle}


@pytest.mark.usefixtures("impatient")
@pytest.mark.parametrize("backend", ["substrate", "local"])
def test_refused_first_message_takes_no_worker_and_can_be_retried(pool: Pool, backend: str) -> None:
    pool.control.workers = 1
    if backend == "local":
        pool.settings = {name: pool.settings[name] for name in ("repo", "listen")}
        pool.settings |= {"max_actors": 1, "secrets": pool.directory / "secrets.yaml"}
    caller, first = pool.replica(), message("hello")
    send(caller, "hold", state="WORKING")
    wait_until(lambda: bool(pool.assistant.held))
    assert caller.reason("SendMessage", message=first) == "NOT_DELIVERED"
    assert "NOT_DELIVERED" in str(list(caller.stream("SendStreamingMessage", message=first))[-1])

    pool.assistant.release.set()
    wait_until(lambda: not caller.call("ListTasks", status="TASK_STATE_WORKING")["tasks"])
    with Client(caller.server.address) as client:  # No operation is left that could start an actor.
        assert [each.operation for each in client.list_instances(NAMESPACE).agent_instances] == [0, 0]
    task = caller.call("SendMessage", message=first)["task"]
    assert task["artifacts"][0]["parts"] == [{"text": "Turn 1: hello."}]
    assert NOTICES_KEY not in task["metadata"]
    assert caller.call("SendMessage", message=first)["task"] == task


def test_local_limit_counts_dedicated_agents(tmp_path: Path) -> None:
    helpers = [binding(name, "helper") for name in ("a", "b", "c")]
    agents = template("helper"), template("small", helpers[0]), template("large", *helpers)
    commit_agents(tmp_path, "http://localhost:1/v1", *agents)
    settings = Settings(
        repo=str(tmp_path / "repo"), state=tmp_path / "state", listen="127.0.0.1:0", echo=True, max_actors=3
    )
    with serve(settings) as server, Client(server.address) as client, ThreadPoolExecutor(3) as threads:
        list(threads.map(partial(send, Caller(server, "JSONRPC", f"{NAMESPACE}/small")), "abcdef"))
        with pytest.raises(RequestError, match="need 4 processes"):
            client.create(NAMESPACE, harness=HARNESS, template="large")


def test_actor_that_cannot_be_read_gives_up_its_place_in_the_queue(
    pool: Pool, monkeypatch: pytest.MonkeyPatch
) -> None:
    def wake_unless_broken(waker: ActorWaker, instance: Any, path: str, ticket: Any) -> Any:
        if instance.id == broken:
            has_failed.set()
            raise DriverUnavailableError("cannot decode the actor's record", "retry")
        return wake(waker, instance, path, ticket)

    monkeypatch.setattr("kagent_apply.sandboxes.queue.SLOW_START_SECONDS", 1e6)
    replica, wake, has_failed = pool.replica(metrics_listen=pool.metrics), ActorWaker.wake, threading.Event()
    pool.control.workers = 0
    broken = send(replica, "hello", state="WORKING")
    wait_until(lambda: pool.scrape("waiting_turns"), lambda seen: seen == 1)
    monkeypatch.setattr(ActorWaker, "wake", wake_unless_broken)
    wait_until(has_failed.is_set)
    pool.control.workers = 1
    send(replica, "hello")
    assert [task["status"]["state"] for task in replica.call("ListTasks", contextId=broken)["tasks"]] == [
        "TASK_STATE_WORKING"
    ]


def test_replica_that_never_read_its_source_is_not_serving(pool: Pool) -> None:
    settings = Settings(state=pool.directory / "state", ref="missing", **pool.settings)
    with serve(settings) as server, grpc.insecure_channel(server.address) as channel:
        reply = HealthCheckResponse.FromString(channel.unary_unary(PROBE_METHOD)(b"", 60))
    assert reply.status == HealthCheckResponse.NOT_SERVING
