"""Test more conversations than workers, on a fake Substrate and on the local backend."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from kagent_apply import Client, Settings, serve
from kagent_apply.conversations.actors import Actors
from kagent_apply.conversations.reader import TaskLimits
from kagent_apply.errors import RequestError
from kagent_apply.server import components
from kagent_runtime.protocol import NOTICES_KEY
from tests.apply.agents.assistant import Assistant, commit_assistant
from tests.apply.agents.harness import agent, binding, commit_agents, manifest, template
from tests.apply.backends.substrate.fake_control import Fault
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.workers import serve_router
from tests.apply.cli.real_server import wait_for
from tests.apply.e2e.actors import in_substrate, substrate
from tests.apply.revisions.harness import HARNESS, NAMESPACE
from tests.apply.runtime.actors import NO_CA_BUNDLE
from tests.apply.server.a2a_calls import Caller, message
from tests.postgresql import PostgreSQL

pytestmark = [pytest.mark.process, pytest.mark.usefixtures("forked_supervisors")]


@dataclass
class Pool:
    directory: Path
    stack: ExitStack
    assistant: Assistant
    control: V1Control
    settings: dict[str, Any]
    replicas: list[Caller] = field(default_factory=list)

    def replica(self, **changes: Any) -> Caller:
        state = self.directory / f"state{len(self.replicas)}"
        server = self.stack.enter_context(serve(Settings(state=state, **self.settings | changes)))
        with Client(server.address) as client:
            wait_for(lambda: sum(bool(pair.serving) for pair in client.list_revisions().pairs) == 2)
        self.replicas.append(Caller(server, "JSONRPC", f"{NAMESPACE}/assistant"))
        return self.replicas[-1]

    def awake(self) -> set[str]:
        """Return the IDs of the conversations that have a worker."""
        actors = in_substrate(self.control)
        return {name.removeprefix("ai-") for name in actors if actors[name].state != "SUSPENDED"}


@pytest.fixture
def pool(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Pool]:
    """Four workers. The agent `elsewhere` selects another WorkerPool."""
    monkeypatch.delenv("SSL_CERT_FILE", raising=False)
    monkeypatch.setenv("SSL_CERT_DIR", NO_CA_BUNDLE["SSL_CERT_DIR"])
    elsewhere = agent("elsewhere")
    elsewhere["spec"]["harnessRef"]["name"] = "other"
    harness = manifest(
        "Harness",
        "other",
        kagent={},
        workload={"image": "example.com/kagent-runtime@sha256:" + "0" * 64},
        substrate={"workerPoolRef": {"name": "other"}, "snapshotPolicy": {"location": "s3://a/team"}},
    ) | {"apiVersion": elsewhere["apiVersion"]}
    with ExitStack() as stack:
        assistant, control = stack.enter_context(commit_assistant(tmp_path, harness, elsewhere)), V1Control()
        control.workers = 4
        settings = {
            "repo": str(tmp_path / "repo"),
            "listen": "127.0.0.1:0",
            "substrate": stack.enter_context(substrate(control)),
            "substrate_router": stack.enter_context(serve_router(control, tmp_path / "workers")),
            "substrate_plaintext": True,
        }
        yield Pool(tmp_path, stack, assistant, control, settings)


@pytest.fixture
def impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    """Refuse a message at once if no worker is free."""
    monkeypatch.setattr(components, "TaskLimits", partial(TaskLimits, reconnect_timeout=0))


def send(caller: Caller, text: str, context_id: str = "", state: str = "COMPLETED") -> str:
    """Send a message, and return its conversation's ID."""
    sent, configuration = message(text) | {"contextId": context_id}, {"returnImmediately": state == "WORKING"}
    task = caller.call("SendMessage", message=sent, configuration=configuration)["task"]
    assert task["status"]["state"] == f"TASK_STATE_{state}", task
    return str(task["contextId"])


def test_sixty_questions_share_four_workers(pool: Pool) -> None:
    with ThreadPoolExecutor(6) as threads:
        assert len(set(threads.map(partial(send, pool.replica()), ["hello"] * 60))) == 60


@pytest.mark.server
def test_longest_idle_is_paused_first_by_any_replica(pool: Pool, postgresql_server: PostgreSQL) -> None:
    store = postgresql_server.fresh_database()
    one, other = (pool.replica(store=store, idle_timeout=0) for _ in range(2))
    running = send(one, "hold", state="WORKING")
    wait_for(lambda: bool(pool.assistant.held))
    waiting, reused, oldest = send(one, "delete", state="INPUT_REQUIRED"), send(one, "a"), send(one, "b")
    send(one, "c", reused)

    new = send(other, "d")
    assert pool.awake() == {running, waiting, reused, new}
    send(other, "e", oldest)
    assert pool.awake() == {running, waiting, new, oldest}
    with Client(other.server.address) as client:
        created = client.create(NAMESPACE, harness=HARNESS, template="assistant").id
    assert pool.awake() == {running, waiting, oldest, created}
    pool.assistant.release.set()


def test_freed_worker_goes_to_the_message_that_waits(pool: Pool, monkeypatch: pytest.MonkeyPatch) -> None:
    backoff = Mock(next_delay=Mock(return_value=3600))
    monkeypatch.setattr("kagent_apply.conversations.reader.Backoff", lambda *_: backoff)
    pool.control.workers, caller = 1, pool.replica(idle_timeout=0)
    send(caller, "hold", state="WORKING")
    wait_for(lambda: bool(pool.assistant.held))
    queued = send(caller, "hello", state="WORKING")
    wait_for(lambda: backoff.next_delay.called)
    pool.assistant.release.set()
    wait_for(lambda: pool.awake() == {queued})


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
    wait_for(lambda: bool(pool.assistant.held))
    for task in kept, canceled:
        send(caller, "approve", task["contextId"], state="WORKING")
    assert caller.reason("SendMessage", message=message("hello")) == "NOT_DELIVERED"
    assert caller.call("CancelTask", id=canceled["id"])["status"]["state"] == "TASK_STATE_CANCELED"

    pool.assistant.release.set()
    wait_for(lambda: not caller.call("ListTasks", status="TASK_STATE_WORKING")["tasks"])
    assert caller.call("GetTask", id=kept["id"])["status"]["state"] == "TASK_STATE_COMPLETED"
    assert len(pool.assistant.calls) == 1


@pytest.mark.usefixtures("impatient")
def test_message_waits_for_a_pause_that_has_begun(pool: Pool, monkeypatch: pytest.MonkeyPatch) -> None:
    begun, needed, suspend = threading.Event(), threading.Event(), Actors.suspend

    async def suspend_slowly(*arguments: Any) -> None:
        begun.set()
        await asyncio.to_thread(needed.wait, 60)
        await suspend(*arguments)

    def shares_pool(*_: object) -> bool:
        needed.set()
        return True

    monkeypatch.setattr(Actors, "suspend", suspend_slowly)
    monkeypatch.setattr(Actors, "shares_pool", shares_pool)
    pool.control.workers, caller = 1, pool.replica(idle_timeout=0.1)
    pool.stack.callback(needed.set)
    send(caller, "first")
    wait_for(begun.is_set)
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
    wait_for(lambda: bool(pool.assistant.held))
    assert caller.reason("SendMessage", message=first) == "NOT_DELIVERED"
    assert "NOT_DELIVERED" in str(list(caller.stream("SendStreamingMessage", message=first))[-1])

    pool.assistant.release.set()
    wait_for(lambda: not caller.call("ListTasks", status="TASK_STATE_WORKING")["tasks"])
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
