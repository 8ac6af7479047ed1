"""Test that only a turn takes a worker."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import grpc
import pytest
from a2a.types import a2a_pb2, a2a_pb2_grpc

from kagent_apply import Client
from kagent_apply.api.v1alpha1.agent_instances_pb2 import AGENT_INSTANCE_ACTIVITY_PAUSED
from kagent_runtime.protocol import NOTICES_KEY, reply_text
from tests.apply.backends.substrate.fake_control import Fault
from tests.apply.backends.substrate.fake_v1 import CRASHED, RUNNING
from tests.apply.conversations.harness import message
from tests.apply.e2e import client as plain
from tests.apply.e2e.conftest import token, tokens_file
from tests.apply.revisions.harness import HARNESS, NAMESPACE
from tests.apply.server.pool import Pool, send
from tests.polling import wait_until
from tests.postgresql import PostgreSQL

pytestmark = pytest.mark.process


@pytest.mark.server
@pytest.mark.parametrize("replicas", [pytest.param(1, marks=pytest.mark.long), 2])
def test_sixty_callers_create_and_send_without_a_retry(
    pool: Pool, postgresql_server: PostgreSQL, replicas: int
) -> None:
    settings = {
        "store": postgresql_server.fresh_database(),
        "tokens": tokens_file(pool.directory / "tokens", 60),
    }
    addresses = [pool.replica(**settings).server.address for _ in range(replicas)]
    together = threading.Barrier(60)
    pool.control.restore_seconds = 0.1

    def converse(number: int) -> str:
        address = addresses[number % replicas]
        with (
            closing(plain.Client(address, token(number))) as client,
            grpc.insecure_channel(address) as channel,
        ):
            together.wait()
            created = client.call(
                "CreateAgentInstance",
                namespace=NAMESPACE,
                harness=HARNESS,
                agent_template="assistant",
                request_id="first",
            )
            tenant = f"{NAMESPACE}/{plain.instance_of(created).id}"
            request = a2a_pb2.SendMessageRequest(tenant=tenant, message=message("hello"))
            stub = a2a_pb2_grpc.A2AServiceStub(channel)  # type: ignore[no-untyped-call]
            return reply_text(
                stub.SendMessage(request, metadata=[("authorization", f"Bearer {token(number)}")]).task
            )

    with ThreadPoolExecutor(60) as threads:
        assert list(threads.map(converse, range(60))) == ["Turn 1: hello."] * 60


def _copy(client: Client, instance: str) -> str:
    """Fork an instance, and delete it and the checkpoint."""
    checkpoint = client.create_checkpoint(NAMESPACE, instance).id
    fork = client.fork(NAMESPACE, checkpoint).id
    client.delete(NAMESPACE, instance)
    client.delete_checkpoint(NAMESPACE, checkpoint)
    return fork


def test_instance_that_never_ran_needs_no_worker(pool: Pool) -> None:
    pool.control.workers = 0
    with Client(pool.replica(poll=1).server.address) as client:
        instance = client.start("assistant").instance_id
        client.suspend(NAMESPACE, instance)
        client.resume(NAMESPACE, instance)
        pool.deploy_new_revision(client)
        update = client.update(NAMESPACE, instance)
        assert update.revision != update.previous_revision
        client.create_checkpoint(NAMESPACE, instance)
        (listed,) = client.list_instances(with_activity=True).agent_instances
        assert listed.activity == AGENT_INSTANCE_ACTIVITY_PAUSED
        fork = _copy(client, _copy(client, instance))
        assert "ResumeActor" not in pool.control.calls
        pool.control.workers = 1
        task = client.send(NAMESPACE, fork, "hello")
        assert (reply_text(task), NOTICES_KEY in task.metadata) == ("Turn 1: hello.", False)


def test_fork_that_never_ran_passes_its_snapshot_on(pool: Pool) -> None:
    caller = pool.replica()
    with Client(caller.server.address) as client:
        first = client.create_checkpoint(NAMESPACE, send(caller, "one")).id
        pool.control.workers = 0
        unused = _copy(client, client.fork(NAMESPACE, first).id)
        last = client.create_checkpoint(NAMESPACE, unused).id
        client.delete(NAMESPACE, unused)
        client.delete_checkpoint(NAMESPACE, first)

        fork, pool.control.workers = client.fork(NAMESPACE, last).id, 1
        task = client.send(NAMESPACE, fork, "two")
        assert (reply_text(task), NOTICES_KEY in task.metadata) == ("Turn 2: two.", False)
        client.delete(NAMESPACE, fork)
        client.delete_checkpoint(NAMESPACE, last)
        wait_until(lambda: not pool.control.tags)


def test_updated_instance_is_checkpointed_on_a_full_pool(pool: Pool) -> None:
    caller = pool.replica(poll=1)
    with Client(caller.server.address) as client:
        instance = send(caller, "one")
        pool.deploy_new_revision(client)
        client.update(NAMESPACE, instance)
        pool.control.workers = 0
        fork, pool.control.workers = _copy(client, instance), 1
        assert reply_text(client.send(NAMESPACE, fork, "two")) == "Turn 2: two."


def test_first_message_survives_one_slow_start(pool: Pool) -> None:
    pool.control.ends["ResumeActor"] = CRASHED  # Substrate's result if the wakeup probe times out.
    pool.control.changed["ResumeActor"] = lambda _: pool.control.ends.update(ResumeActor=RUNNING)
    send(pool.replica(), "hello")


def test_added_workers_are_taken_together(pool: Pool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kagent_apply.sandboxes.queue.SLOW_START_SECONDS", 3600)
    pool.control.workers, caller = 0, pool.replica(metrics_listen=pool.metrics)
    for _ in range(7):
        send(caller, "hold", state="WORKING")
    wait_until(lambda: pool.scrape("waiting_turns"), lambda seen: seen == 7)
    # The first start finds out that the pool has grown. The others get past this only if they overlap.
    others = threading.Barrier(6)
    pool.control.changed["ResumeActor"] = lambda _: pool.control.busy_workers() > 1 and others.wait(60)
    pool.control.workers = 100
    wait_until(lambda: len(pool.assistant.held), lambda seen: seen == 7)
    assert not others.broken
    pool.assistant.release.set()


def test_refusal_names_no_other_tenant(pool: Pool) -> None:
    full = Fault("RESOURCE_EXHAUSTED", "no worker has room for the actor: all are used by payroll")
    pool.control.fail("ResumeActor", full, forever=True)
    with Client(pool.replica(queue_timeout=1).server.address) as client:
        error = str(client.send(NAMESPACE, client.start("assistant").instance_id, "hello").status)
    assert [text in error for text in ("no worker has room", "payroll", "ai-")] == [True, False, False]
