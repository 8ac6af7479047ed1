"""Admission, history, cancellation, takeover and idle suspension."""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import AsyncIterator
from operator import methodcaller
from typing import Any
from unittest.mock import patch

import grpc
from a2a.types import a2a_pb2, a2a_pb2_grpc
from a2a.types.a2a_pb2 import ListTasksRequest, StreamResponse
from grpc.aio import AioRpcError
from sqlalchemy import select

from kagent_apply.conversations.history import LOST_KEY
from kagent_apply.model.errors import DriverRejectedError, DriverUnavailableError, RefusedError
from kagent_apply.model.instance import Operation, State
from kagent_apply.model.task import Event, NewTask, Status, StoredTask
from kagent_apply.sandboxes.lease import lease_time
from kagent_apply.store.idle import IdleStore
from kagent_apply.store.interface import LeaseRequest, StoreError
from kagent_apply.store.schema import TASK
from kagent_apply.store.tasks import TaskStore
from kagent_runtime.protocol import (
    MAY_RUN_KEY,
    NOTICES_KEY,
    Activity,
    ActorClient,
    event_number,
    replay_events,
    reply_text,
    status_event,
)
from kagent_runtime.server import create_server
from kagent_runtime.tasks import Actor
from tests.apply.conversations.harness import CHILD, Harness, message, outcome, rejection, until, with_harness
from tests.apply.store.builders import delete, insert_ready, with_state


async def numbers(events: AsyncIterator[StreamResponse]) -> list[int]:
    return [event_number(event) async for event in events]


@with_harness
async def test_subscription_starts_with_the_current_task_or_after_a_number(h: Harness) -> None:
    task = await h.begin("wait")
    replay = h.gateway.follow(h.instance, task, after=1)
    for text in "abc":
        await anext(replay)
        h.engine.turns["wait"].write(text)
    await anext(replay)
    live = h.gateway.follow(h.instance, task)
    current = (await anext(live)).task
    assert (outcome(current), reply_text(current)) == ("WORKING", "waitabc")
    h.engine.gate.set()
    assert await numbers(live) == await numbers(replay) == [6]
    assert await numbers(h.gateway.follow(h.instance, task, after=0)) == [1, 2, 3, 4, 5, 6]
    assert await numbers(h.gateway.follow(h.instance, task, after=99)) == []


@with_harness
async def test_concurrent_messages_open_one_task(h: Harness) -> None:
    replicas = [h.gateway, await h.replica()] * 4
    sends = [replica.send(h.instance, message("wait")) for replica in replicas]
    results = await asyncio.gather(*sends, return_exceptions=True)
    assert [result.reason for result in results if isinstance(result, RefusedError)] == [
        "TASK_IN_PROGRESS"
    ] * 7


@with_harness
async def test_repeated_message_returns_the_same_task(h: Harness) -> None:
    sent = message("hello", message_id="one\0")
    tasks = await asyncio.gather(*(h.gateway.send(h.instance, sent) for _ in range(6)))
    (task,) = {task.id for task in tasks}
    assert await h.wait(task) == await h.gateway.send(h.instance, sent)
    assert h.engine.started == ["hello"]
    assert (
        await rejection(h.gateway.send(h.instance, message("other", message_id="one\0"))) == "MESSAGE_ID_USED"
    )


@with_harness
async def test_invalid_requests_are_rejected(h: Harness) -> None:
    done = await h.ask("hello")
    for sent, reason in [
        (message(" "), "INVALID_REQUEST"),
        (message("a", message_id=""), "INVALID_REQUEST"),
        (message("a", role=a2a_pb2.ROLE_AGENT), "INVALID_REQUEST"),
        (message("a", context_id="other"), "INVALID_REQUEST"),
        (message("", parts=[a2a_pb2.Part(raw=b"\0")]), "UNSUPPORTED_CONTENT"),
        (message("a", task_id="\0"), "TASK_NOT_FOUND"),
        (message("a", task_id=done.id), "TASK_FINISHED"),
    ]:
        assert await rejection(h.gateway.send(h.instance, sent)) == reason
    for request in ListTasksRequest(page_size=101), ListTasksRequest(page_token="\0"):
        assert await rejection(h.gateway.history.list_tasks(h.instance, request)) == "INVALID_REQUEST"
    assert await rejection(h.gateway.cancel(h.instance, done.id)) == "TASK_FINISHED"
    assert await rejection(h.gateway.history.get(insert_ready(h.store), done.id)) == "TASK_NOT_FOUND"


@with_harness
async def test_list_pages_and_filters_only_the_roots_tasks(h: Harness) -> None:
    first, second = await h.ask("a"), await h.ask("b")
    third = await h.begin("wait")
    child = await h.begin("private", path=CHILD, parent=third)

    async def listed(**fields: Any) -> tuple[list[str], int, str]:
        page = await h.gateway.history.list_tasks(h.instance, ListTasksRequest(**fields))
        return [task.id for task in page.tasks], page.total_size, page.next_page_token

    ids, total, token = await listed(page_size=2)
    assert (ids, total) == ([third, second.id], 3)
    assert await listed(page_token=token) == ([first.id], 3, "")
    assert await listed(status=a2a_pb2.TASK_STATE_WORKING) == ([third], 1, "")
    assert await listed(status_timestamp_after=second.status.timestamp) == ([third, second.id], 2, "")
    assert await listed(context_id="other") == ([], 0, "")
    assert await rejection(h.gateway.history.get(h.instance, child)) == "TASK_NOT_FOUND"


@with_harness
async def test_cancel_on_another_replica_reaches_the_child(h: Harness) -> None:
    root = await h.begin("wait")
    other = await h.replica()
    child = await other.send(h.instance, message("wait child"), path=CHILD, parent=root)
    await until(lambda: "wait child" in h.engine.started)
    assert outcome(await other.cancel(h.instance, root)) == "CANCELED"
    assert outcome(await h.wait(child.id, CHILD)) == "CANCELED"
    assert h.engine.canceled == ["wait", "wait child"]
    assert (
        await rejection(other.send(h.instance, message("late"), path=CHILD, parent=root)) == "TASK_FINISHED"
    )


@with_harness
async def test_call_to_a_busy_child_waits_for_the_earlier_calls_deadline(h: Harness) -> None:
    root = await h.begin("wait")
    slow = await h.gateway.send(h.instance, message("wait child"), path=CHILD, parent=root, timeout=0.2)
    queued = await h.begin("next", path=CHILD, parent=root)
    assert outcome(await h.gateway.history.get(h.instance, slow.id, path=CHILD)) == "FAILED DEADLINE_EXCEEDED"
    assert reply_text(await h.wait(queued, CHILD)) == "next"


@with_harness
async def test_cancel_ends_the_task_of_an_unresponsive_actor(h: Harness) -> None:
    await h.restart(stop_timeout=0.1)
    task = await h.begin("wait")
    with patch.object(Actor, "cancel", lambda *_: h.engine.gate.wait()):
        assert outcome(await h.gateway.cancel(h.instance, task)) == "CANCELED STOP_UNCONFIRMED"
    assert reply_text(await h.ask("next")) == "next"


@with_harness
async def test_claimed_operation_fences_and_drains_all_members(h: Harness) -> None:
    root = await h.begin("wait")
    await h.begin("wait child", path=CHILD, parent=root)
    claimed = h.store.replace(h.instance, with_state(h.instance, State.READY, Operation.SUSPEND), None)
    assert claimed
    await until(lambda: h.tasks.drain(h.instance.id))
    assert sorted(h.engine.canceled) == ["wait", "wait child"]
    assert await rejection(h.ask("late")) == "WRONG_STATE"
    assert outcome(await h.wait(root)) == "CANCELED INSTANCE_STOPPING"
    stored = h.tasks.find(h.instance.id, "", root)
    assert stored
    delete(h.store, claimed)
    assert h.tasks.events(stored.key) == []
    assert await rejection(h.ask("late")) == "INSTANCE_NOT_FOUND"


@with_harness
async def test_takeover_continues_the_task_with_a_new_token(h: Harness) -> None:
    task = await h.begin("wait")
    turn = h.engine.turns["wait"]
    old, stream = turn.token, h.gateway.follow(h.instance, task, after=0)
    await anext(stream)
    await h.restart()
    assert await rejection(numbers(stream)) == "SERVER_STOPPING"
    await until(lambda: turn.token != old)
    new = turn.token
    member = await h.gateway.resolve_token(new)
    assert member
    assert (member.instance.id, member.path, member.task_id) == (h.instance.id, "", task)
    assert await h.gateway.resolve_token(old) is None
    h.engine.gate.set()
    assert outcome(await h.wait(task)) == "COMPLETED"
    assert await h.gateway.resolve_token(new) is None
    assert h.engine.started == ["wait"]


@with_harness
async def test_takeover_sends_a_message_that_was_not_dispatched(h: Harness) -> None:
    h.substrate_ready.clear()
    task = await h.gateway.send(h.instance, message("hello"))
    await h.restart()
    h.substrate_ready.set()
    assert reply_text(await h.wait(task.id)) == "hello"


@with_harness
async def test_renewal_in_progress_does_not_take_back_released_leases(h: Harness) -> None:
    acquire, phases = TaskStore.acquire, []

    def slow(*arguments: Any) -> object:
        phases.append("started")
        time.sleep(0.2)
        keys = acquire(*arguments)
        phases.append("ended")
        return keys

    await h.begin("wait")
    with patch.object(TaskStore, "acquire", slow):
        await until(lambda: phases)
        await h.gateway.close()
        await until(lambda: phases[-1] == "ended")
    await until(lambda: h.tasks.acquire(LeaseRequest("new", 600)))


@with_harness
async def test_leases_are_renewed_while_requests_occupy_every_thread(h: Harness) -> None:
    task = await h.begin("wait")
    await h.gateway.close()
    await until(lambda: h.tasks.acquire(LeaseRequest("old", 600)))
    h.gateway = await h.replica()
    stream = h.gateway.follow(h.instance, task, after=0)
    await anext(stream)

    burst_ended = threading.Event()
    h.stack.callback(burst_ended.set)
    for _ in range(100):
        asyncio.get_running_loop().run_in_executor(None, burst_ended.wait)
    # Taking over a task that a client follows needs one of those threads. Renewals must not wait for it.
    h.tasks.release("old")
    with patch.object(TaskStore, "acquire", autospec=True, side_effect=TaskStore.acquire) as acquire:
        await until(lambda: acquire.call_count >= 10)

    burst_ended.set()
    h.engine.gate.set()
    assert await numbers(stream)
    assert outcome(await h.wait(task)) == "COMPLETED"


@with_harness
async def test_leases_are_released_while_requests_occupy_every_thread(h: Harness) -> None:
    await h.begin("wait")
    burst_ended = threading.Event()
    h.stack.callback(burst_ended.set)
    for _ in range(100):
        asyncio.get_running_loop().run_in_executor(None, burst_ended.wait)
    with patch("kagent_apply.conversations.scheduler._RELEASE_SECONDS", 30):
        await h.gateway.close()
    assert h.tasks.acquire(LeaseRequest("new", 600))


@with_harness
async def test_task_is_loaded_after_the_last_events_of_its_stopped_runner(h: Harness) -> None:
    task = await h.begin("wait")
    scheduler = h.gateway._scheduler
    ((key, runner),) = scheduler._runners.items()
    append, is_writing, may_commit = TaskStore.append, threading.Event(), threading.Event()
    h.stack.callback(may_commit.set)

    def slow_append(*arguments: Any) -> set[int]:
        is_writing.set()
        may_commit.wait()
        return append(*arguments)

    with patch.object(TaskStore, "append", slow_append):
        h.engine.turns["wait"].write(" for it")
        await until(is_writing.is_set)
        # A late renewal stops the runner, and finds that this replica still holds the task.
        runner.running.cancel()
        await until(lambda: key not in scheduler._runners)
        scheduler._unstarted[key] = lease_time()
        await until(lambda: not scheduler._unstarted)
        await asyncio.sleep(0.3)
        assert key not in scheduler._runners, "a new runner would store the same events again"
        may_commit.set()

    h.engine.gate.set()
    finished = await h.wait(task)
    assert (outcome(finished), reply_text(finished)) == ("COMPLETED", "wait for it")


@with_harness
async def test_closing_replica_releases_a_task_that_it_has_not_started_yet(h: Harness) -> None:
    await h.begin("wait")
    await h.gateway.close()
    loading = threading.Event()
    with patch("kagent_apply.conversations.scheduler.Scheduler._load", lambda *_: loading.set()):
        replica = await h.replica()
        await until(loading.is_set)
        await replica.close()
    assert h.tasks.acquire(LeaseRequest("new", 600))


@with_harness
async def test_replica_cannot_write_after_losing_its_lease(h: Harness) -> None:
    await h.gateway.close()
    expired, status = LeaseRequest("old", -1), Status(0, 0)
    task = h.tasks.admit(NewTask("id", h.instance.id, "", "m", b"", b"first", status), expired)
    assert isinstance(task, StoredTask)
    assert h.tasks.acquire(LeaseRequest("new", 600)) == [task.key]
    assert h.tasks.acquire(LeaseRequest("old", 600)) == []
    assert not h.tasks.dispatch(task.key, expired, b"token")
    assert not h.tasks.append("old", [Event(task.key, 2, b"")], {})
    assert not h.tasks.finish("old", Event(task.key, 2, b""), status, b"")
    assert h.tasks.events(task.key) == [b"first"]


@with_harness
async def test_failed_and_unconfirmed_commits_lose_nothing(h: Harness) -> None:
    append, commits = TaskStore.append, [False, True]

    def unreliable(*arguments: Any) -> set[int]:
        if commits.pop(0):
            append(*arguments)
        raise StoreError("connection lost")

    # A task whose commit failed continues when its lease is renewed, so renew at every check.
    with patch.object(TaskStore, "append", unreliable), patch("kagent_apply.store.tasks._RENEW_FRACTION", 1):
        task = await h.gateway.send(h.instance, message("hello"))
        stream = h.gateway.follow(h.instance, task.id, after=1)
        assert event_number(await anext(stream)) == 2
        assert not commits, "the event was sent before it was committed"
        assert await numbers(stream) == [3]
    assert reply_text(await h.wait(task.id)) == "hello"


@with_harness
async def test_runtime_that_cannot_catch_up_has_its_lost_turns_reported(h: Harness) -> None:
    with patch("kagent_runtime.protocol.HISTORY_SERVICE", "unknown.Service"):
        await h.listen(create_server(h.resolve))
    await h.ask("kept")
    snapshot = h.snapshot()
    await h.ask("lost")
    task = await h.begin("wait")
    h.actors[""], h.reverted = snapshot, True
    await h.restart()
    assert outcome(await h.wait(task)) == "FAILED TASK_LOST"
    assert NOTICES_KEY in (await h.ask("next")).metadata
    page = await h.gateway.history.list_tasks(h.instance, ListTasksRequest())
    assert [task.history[0].parts[0].text for task in page.tasks if LOST_KEY in task.metadata] == [
        "wait",
        "lost",
    ]
    assert h.engine.started == ["kept", "lost", "wait", "next"]


@with_harness
async def test_failures_end_only_the_current_task(h: Harness) -> None:
    await h.restart(reconnect_timeout=0.1, max_output_bytes=2000)
    for h.error in DriverRejectedError("rejected", "fix"), DriverUnavailableError("down", "retry"):
        assert outcome(await h.ask("hello")) == "FAILED SANDBOX_UNAVAILABLE"
    h.error = None
    assert outcome(await h.ask("wait" * 600)) == "FAILED OUTPUT_TOO_LARGE"
    assert len(h.engine.canceled) == 1
    assert outcome(await h.ask("hello")) == "COMPLETED"


@with_harness
async def test_plain_a2a_agent_can_reply_with_a_message(h: Harness) -> None:
    class Agent(a2a_pb2_grpc.A2AServiceServicer):
        async def SendStreamingMessage(self, *_: object) -> AsyncIterator[StreamResponse]:  # noqa: N802
            yield StreamResponse(message=message("hi", task_id="forged", context_id="forged"))

    server = grpc.aio.server()
    a2a_pb2_grpc.add_A2AServiceServicer_to_server(Agent(), server)  # type: ignore[no-untyped-call]
    await h.listen(server)
    task = await h.ask("hello")
    assert (outcome(task), reply_text(task), task.context_id) == ("COMPLETED", "hi", h.instance.id)
    assert task.history[0].parts[0].text == "hello"


@with_harness
async def test_task_does_not_return_to_submitted(h: Harness) -> None:
    class Agent(a2a_pb2_grpc.A2AServiceServicer):
        async def SendStreamingMessage(self, *_: object) -> AsyncIterator[StreamResponse]:  # noqa: N802
            yield StreamResponse(task={"status": {"state": a2a_pb2.TASK_STATE_SUBMITTED}})
            yield status_event("", "", a2a_pb2.TASK_STATE_COMPLETED)

    server = grpc.aio.server()
    a2a_pb2_grpc.add_A2AServiceServicer_to_server(Agent(), server)  # type: ignore[no-untyped-call]
    await h.listen(server)
    events = h.gateway.follow(h.instance, (await h.ask("hello")).id, after=0)
    assert [outcome(event.task) async for event in events if event.HasField("task")] == ["WORKING"] * 2


@with_harness
async def test_turn_that_a_restored_database_lacks_is_reported_once(h: Harness) -> None:
    for restored in ("before the first turn", "later"):
        missing = await h.ask(restored)
        h.store.database.write(methodcaller("execute", TASK.delete().where(TASK.c.id == missing.id)))
        assert [NOTICES_KEY in (await h.ask(text)).metadata for text in "ab"] == [True, False]


@with_harness
async def test_message_that_never_arrived_is_not_mistaken_for_a_restore(h: Harness) -> None:
    await h.ask("first")
    h.error = DriverRejectedError("rejected", "fix")
    await h.ask("never arrived")
    h.error = None
    assert NOTICES_KEY not in (await h.ask("next")).metadata


@with_harness
async def test_turns_lost_without_a_reported_crash_are_restored_once(h: Harness) -> None:
    await h.ask("kept")
    snapshot = h.snapshot()
    await h.ask("first")
    h.error = DriverRejectedError("rejected", "fix")
    await h.ask("never arrived")
    h.error = None
    await h.ask("second")
    h.actors[""] = snapshot
    assert [NOTICES_KEY in (await h.ask(text)).metadata for text in "ab"] == [True, False]
    assert h.engine.restored == ["first", "second"]
    assert h.engine.started == ["kept", "first", "second", "a", "b"]


@with_harness
async def test_canceled_approval_is_not_mistaken_for_a_loss(h: Harness) -> None:
    await h.gateway.cancel(h.instance, (await h.ask("ask delete")).id)
    assert NOTICES_KEY not in (await h.ask("next")).metadata


@with_harness
async def test_waiting_approval_keeps_its_actor_awake(h: Harness) -> None:
    task = await h.ask("ask delete")
    h.pause_idle(idle_timeout=0.05, approval_seconds=600)
    with patch.object(IdleStore, "list_idle", side_effect=h.pauses.list_idle) as checks:
        await until(lambda: checks.call_count > 3)
    assert not h.suspended
    await h.gateway.cancel(h.instance, task.id)
    await until(lambda: "" in h.suspended)


@with_harness
async def test_slow_suspension_delays_no_other_instance(h: Harness) -> None:
    insert_ready(h.store)
    released, suspend = threading.Event(), h.pause_idle(idle_timeout=0.05)
    h.stack.callback(released.set)
    suspend.side_effect = lambda *_: released.wait()
    await until(lambda: len({call.args[0].id for call in suspend.call_args_list}) == 2)


@with_harness
async def test_stalled_subscriber_delays_nobody_and_catches_up(h: Harness) -> None:
    task = await h.begin("wait")
    stalled = h.gateway.follow(h.instance, task, after=0)
    await anext(stalled)
    others = asyncio.gather(
        *[numbers(gateway.follow(h.instance, task, after=1)) for gateway in (h.gateway, await h.replica())]
    )
    for number in range(300):
        h.engine.turns["wait"].report(Activity(str(number), "tool", "search", "started"))
    h.engine.gate.set()
    assert await others == [list(range(2, 304))] * 2
    assert outcome(await h.ask("next")) == "COMPLETED"
    assert await numbers(stalled) == list(range(2, 304))


@with_harness
async def test_delivered_events_leave_memory_and_can_still_be_replayed(h: Harness) -> None:
    task = await h.begin("wait")
    first = h.gateway.follow(h.instance, task, after=0)
    assert [event_number(await anext(first)) for _ in range(2)] == [1, 2]
    h.engine.turns["wait"].write("more")
    assert event_number(await anext(first)) == 3
    assert [len(feed.recent) for feed in h.gateway._log.feeds._feeds.values()] == [0]
    late = h.gateway.follow(h.instance, task, after=0)
    assert [event_number(await anext(late)) for _ in range(3)] == [1, 2, 3]
    h.engine.gate.set()
    assert await numbers(first) == await numbers(late) == [4]


@with_harness
async def test_sub_agents_are_suspended_only_with_their_root(h: Harness) -> None:
    await h.begin("wait")
    h.pause_idle(idle_timeout=0.1)
    assert not h.pauses.list_idle()
    h.engine.gate.set()
    await until(lambda: h.suspended == ["", CHILD] and not h.tasks.is_suspending(h.instance.id))
    assert not h.pauses.list_idle()
    await h.ask("again")
    await until(lambda: h.suspended.count("") == 2)


@with_harness
async def test_instance_that_was_used_after_it_was_listed_is_not_suspended(h: Harness) -> None:
    (idle,) = h.pauses.list_idle()
    task = await h.begin("wait")
    assert not h.pauses.claim_idle(idle, LeaseRequest("other", 60))
    h.engine.gate.set()
    await h.wait(task)
    assert not h.pauses.claim_idle(idle, LeaseRequest("other", 60))


@with_harness
async def test_replica_whose_idle_lease_expired_cannot_touch_the_next_one(h: Harness) -> None:
    await h.ask("hello")
    (idle,) = h.pauses.list_idle()
    assert h.pauses.claim_idle(idle, LeaseRequest("old", -1))
    assert not h.pauses.renew_idle(idle.id, LeaseRequest("old", 60))
    assert h.pauses.claim_idle(idle, LeaseRequest("new", 60))
    assert not h.pauses.renew_idle(idle.id, LeaseRequest("old", 60))
    h.pauses.release_idle(idle, "old", suspended=True)
    assert h.tasks.is_suspending(idle.id)


@with_harness
async def test_actor_accepts_one_message_with_its_latest_permit(h: Harness) -> None:
    async def send(client: ActorClient, text: str) -> str:
        try:
            return outcome(replay_events([event async for event in client.send(message(text))]))
        except AioRpcError as error:
            return str(error.code().name)

    old, new = ActorClient(h.channel), ActorClient(h.channel)
    await old.count_events("")
    await new.count_events("")
    assert [await send(old, "late"), await send(new, "first"), await send(new, "second")] == [
        "ABORTED",
        "COMPLETED",
        "ABORTED",
    ]
    await new.count_events("")
    h.actors[""] = h.snapshot()
    assert await send(new, "after a restart") == "ABORTED"
    assert h.engine.started == ["first"]


@with_harness
async def test_parent_warns_of_a_sub_agent_that_did_not_stop(h: Harness) -> None:
    await h.restart(stop_timeout=0.1)
    parent = await h.begin("wait")
    await h.begin("wait longer", path=CHILD, parent=parent)
    with patch.object(h.actors[CHILD], "cancel", lambda *_: h.engine.gate.wait()):
        assert MAY_RUN_KEY in (await h.gateway.cancel(h.instance, parent)).metadata


@with_harness
async def test_task_is_handed_over_only_once(h: Harness) -> None:
    await h.gateway.close()
    first, second = LeaseRequest("first", 600), LeaseRequest("second", 600)
    task = h.tasks.admit(NewTask("id", h.instance.id, "", "m", b"", b"first", Status(0, 0)), first)
    assert isinstance(task, StoredTask)
    assert h.tasks.hand_over(task.key, first.holder)
    assert (h.tasks.acquire(first), h.tasks.acquire(second)) == ([], [task.key])
    assert not h.tasks.hand_over(task.key, second.holder)


@with_harness
async def test_message_waits_for_an_idle_suspension(h: Harness) -> None:
    (idle,) = h.pauses.list_idle()
    assert h.pauses.claim_idle(idle, LeaseRequest("other", 60))
    assert not h.pauses.claim_idle(idle, LeaseRequest("other", 60))
    with patch.object(TaskStore, "is_suspending", side_effect=h.tasks.is_suspending) as checks:
        task = await h.gateway.send(h.instance, message("hello"))
        await until(lambda: checks.call_count > 3)
    assert h.engine.started == []
    h.pauses.release_idle(idle, "other", suspended=True)
    assert outcome(await h.wait(task.id)) == "COMPLETED"
    assert h.pauses.list_idle(), "the woken actors would never be suspended"


@with_harness
async def test_turn_that_runs_too_long_is_stopped_and_the_conversation_continues(h: Harness) -> None:
    await h.restart(turn_timeout=0.1)
    assert outcome(await h.ask("wait")) == "FAILED DEADLINE_EXCEEDED"
    assert h.engine.canceled == ["wait"]
    await h.restart()
    assert reply_text(await h.ask("next")) == "next"


@with_harness
async def test_time_limit_of_a_turn_excludes_waiting_for_a_worker_or_an_answer(h: Harness) -> None:
    def read_deadlines() -> list[float | None]:
        return list(
            h.store.database.read(lambda connection: connection.scalars(select(TASK.c.deadline)).all())
        )

    await h.restart(turn_timeout=3600)
    h.substrate_ready.clear()
    task = await h.gateway.send(h.instance, message("ask delete"))
    assert read_deadlines() == [None]
    h.substrate_ready.set()
    assert outcome(await h.wait(task.id)) == "INPUT_REQUIRED"
    assert read_deadlines() != [None]
    h.store.database.write(methodcaller("execute", TASK.update().values(deadline=0)))  # The user took hours.
    await h.gateway.send(h.instance, message("approve", task_id=task.id))
    assert outcome(await h.wait(task.id)) == "COMPLETED"
    assert read_deadlines() != [0]
