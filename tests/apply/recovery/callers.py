"""Callers that use plain gRPC, retry with the same IDs, and record what they saw."""

from __future__ import annotations

import itertools
import math
import random
import threading
import time
from dataclasses import dataclass, field
from typing import Any

import grpc
from a2a.types.a2a_pb2 import Task

from kagent_runtime import protocol
from tests.apply.conversations.harness import message, outcome
from tests.apply.recovery.installation import Installation, Replica
from tests.apply.revisions.harness import HARNESS, NAMESPACE
from tests.polling import wait_until

PATIENCE_SECONDS = 240
"""How long a caller retries, and a test waits. Recovery takes far less, unless the machine is overloaded."""

_RETRIED_CODES = {"UNAVAILABLE", "DEADLINE_EXCEEDED", "ABORTED", "CANCELLED"}


@dataclass
class Call:
    """A call with its retries. Times are monotonic, and `errors` has the status of each failed attempt."""

    method: str
    started: float
    ended: float = math.inf
    errors: list[str] = field(default_factory=list)


@dataclass
class Turn:
    """A message, and its task as the caller last saw it. `earlier` has the turns before it in its branch."""

    kind: str
    name: str
    earlier: list[Turn]
    task: Task = field(default_factory=Task)
    answer: str = ""
    ended: float = math.inf

    def observe(self, task: Task) -> str:
        """Record a state of the task, and return its outcome."""
        self.task = task
        if task.status.state in protocol.TERMINAL_STATES:
            self.ended = min(self.ended, time.monotonic())
        return outcome(task)


@dataclass
class Conversation:
    id: str
    has_sub_agent: bool
    turns: list[Turn] = field(default_factory=list)


class History:
    """Makes calls for any number of threads, and keeps what the checker needs.

    A method with the parameter `via` calls only that replica. Otherwise each attempt goes to the Service.
    """

    def __init__(self, installation: Installation) -> None:
        self.installation = installation
        self.calls: list[Call] = []
        self.turns: list[Turn] = []
        self.conversations: dict[str, Conversation] = {}
        self.violations: list[str] = []
        self._numbers = itertools.count()

    def call(self, method: str, via: Replica | None = None, **fields: Any) -> Any:
        """Call until there is a reply, or raise the error that a retry would not change."""
        call = Call(method, time.monotonic())
        self.calls.append(call)
        try:
            while True:
                try:
                    return (via or self.installation.pick_replica()).call(method, **fields)
                except grpc.RpcError as error:
                    if call.errors and "requires state" in error.details():
                        return None  # An earlier attempt has suspended or resumed the instance.
                    is_patient = time.monotonic() < call.started + PATIENCE_SECONDS
                    if error.code().name not in _RETRIED_CODES or not is_patient:
                        raise
                    call.errors.append(error.code().name)
                time.sleep(0.5)
        finally:
            call.ended = time.monotonic()

    def create(self, via: Replica | None = None, *, has_sub_agent: bool = False) -> Conversation:
        template = "incident-coordinator" if has_sub_agent else "incident-researcher"
        instance = self._create("CreateAgentInstance", via, harness=HARNESS, agent_template=template)
        return self.conversations.setdefault(instance, Conversation(instance, has_sub_agent))

    def fork(self, original: Conversation, via: Replica | None = None) -> Conversation:
        checkpoint = self._create("CreateCheckpoint", via, agent_instance_id=original.id)
        instance = self._create("ForkAgentInstance", via, checkpoint_id=checkpoint)
        self._delete("DeleteCheckpoint", checkpoint_id=checkpoint)
        fork = Conversation(instance, original.has_sub_agent, original.turns.copy())
        return self.conversations.setdefault(instance, fork)

    def delete(self, conversation: Conversation) -> None:
        del self.conversations[conversation.id]
        self._delete("DeleteAgentInstance", agent_instance_id=conversation.id)

    def suspend_and_resume(self, conversation: Conversation, via: Replica | None = None) -> None:
        for method in "SuspendAgentInstance", "ResumeAgentInstance":
            self.call(method, via, agent_instance_id=conversation.id)

    def begin(
        self, conversation: Conversation, kind: str, seconds: float, via: Replica | None = None
    ) -> Turn:
        """Send a message without waiting for its task. See `engine.py` for the kinds."""
        turn = Turn(kind, f"turn-{next(self._numbers)}", conversation.turns.copy())
        turn.observe(self._send(conversation.id, f"{kind} {turn.name} {seconds}", turn.name, via))
        conversation.turns.append(turn)
        self.turns.append(turn)
        return turn

    def answer(self, turn: Turn, answer: str, via: Replica | None = None) -> None:
        turn.answer = answer
        turn.observe(self._send(turn.task.context_id, answer, f"{turn.name}-answer", via, turn.task.id))

    def wait(self, turn: Turn, via: Replica | None = None) -> str:
        """Wait until a task ends or asks for approval, and return its outcome."""
        wait_until(
            lambda: turn.observe(self.call("GetTask", via, **_name_task(turn))),
            lambda seen: seen != "WORKING",
            interval=0.3,
        )
        return outcome(turn.task)

    def stream(self, conversation: Conversation, kind: str, seconds: float) -> Turn:
        """Send a message and read its events, which must be numbered without gaps."""
        turn = Turn(kind, f"turn-{next(self._numbers)}", conversation.turns.copy())
        sent = message(f"{kind} {turn.name} {seconds}", message_id=turn.name)
        events = self.call("SendStreamingMessage", tenant=f"{NAMESPACE}/{conversation.id}", message=sent)
        turn.observe(protocol.replay_events(events))
        numbers = sorted(set(map(protocol.event_number, events)))
        if numbers != list(range(1, len(numbers) + 1)):
            self.violations.append(f"{turn.name} has the events {numbers}")
        conversation.turns.append(turn)
        self.turns.append(turn)
        return turn

    def cancel(self, turn: Turn, via: Replica | None = None) -> None:
        try:
            turn.observe(self.call("CancelTask", via, **_name_task(turn)))
        except grpc.RpcError as error:
            if "already finished" not in error.details():
                raise

    def _send(
        self, instance: str, text: str, message_id: str, via: Replica | None, task_id: str = ""
    ) -> Task:
        sent, options = message(text, message_id=message_id, task_id=task_id), {"return_immediately": True}
        tenant = f"{NAMESPACE}/{instance}"
        task: Task = self.call("SendMessage", via, tenant=tenant, message=sent, configuration=options).task
        return task

    def _create(self, method: str, via: Replica | None, **fields: Any) -> str:
        """Make a request twice, which must create one object, and return its ID."""
        request_id = f"request-{next(self._numbers)}"
        replies = [self.call(method, via, request_id=request_id, **fields) for _ in range(2)]
        ids: set[str] = {reply.ListFields()[0][1].id for reply in replies}
        if len(ids) > 1:
            self.violations.append(f"{method} is not idempotent")
        return ids.pop()

    def _delete(self, method: str, **fields: Any) -> None:
        try:
            self.call(method, **fields)
        except grpc.RpcError as error:
            if error.code().name != "NOT_FOUND":  # An earlier attempt may have succeeded.
                raise


def _name_task(turn: Turn) -> dict[str, str]:
    return {"tenant": f"{NAMESPACE}/{turn.task.context_id}", "id": turn.task.id}


class RandomCaller:
    """A thread that uses up to three conversations. The seed fixes its choices, but not their timing.

    Attributes:
        step_started: The monotonic time at which it began what it is doing now.
    """

    def __init__(self, history: History, seed: str) -> None:
        self._history, self._random = history, random.Random(seed)
        self._conversations: list[Conversation] = []
        self._stopping = threading.Event()
        self.step_started = time.monotonic()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def stop(self) -> None:
        self._stopping.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._stopping.wait(self._random.uniform(0, 2)):
            self.step_started = time.monotonic()
            try:
                self._step()
            except (grpc.RpcError, AssertionError) as error:
                self._history.violations.append(f"a caller failed: {error!r}")
                self._conversations.clear()

    def _step(self) -> None:
        history, own, choose = self._history, self._conversations, self._random
        (action,) = choose.choices(["turn", "create", "suspend", "fork", "delete"], [12, 2, 1, 1, 1])
        if action == "create" or not own:
            own.append(history.create(has_sub_agent=choose.random() < 0.5))
        elif action == "turn":
            self._take_turn(choose.choice(own))
        elif action == "suspend":
            history.suspend_and_resume(choose.choice(own))
        elif action == "fork":
            own.append(history.fork(choose.choice(own)))
        if action == "delete" or len(own) > 3:
            history.delete(own.pop(0))

    def _take_turn(self, conversation: Conversation) -> None:
        history, choose = self._history, self._random
        kinds = ["say", "write", "pay", *["delegate"] * (3 * conversation.has_sub_agent)]
        kind, seconds = choose.choice(kinds), choose.choice([0, 0, 1, 3])
        (style,) = choose.choices(["poll", "stream", "cancel", "suspend"], [4, 4, 2, 1])
        turn = (history.stream if style == "stream" else history.begin)(conversation, kind, seconds)
        if style == "cancel":
            time.sleep(choose.random())
            history.cancel(turn)
        elif style == "suspend":
            time.sleep(choose.random())
            history.suspend_and_resume(conversation)
        if history.wait(turn) == "INPUT_REQUIRED":
            history.answer(turn, choose.choice(["approve", "approve", "deny"]))
            history.wait(turn)
