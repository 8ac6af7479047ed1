"""Test the calls and writes of each operation when nothing fails."""

from __future__ import annotations

import pytest

from kagent_apply.model.errors import DriverRejectedError, StatusCode
from kagent_apply.model.instance import AgentName, InstanceName, MemberProgress, Operation, State
from kagent_apply.model.requests import CreateRequest
from kagent_apply.operations.errors import OperationError
from kagent_apply.operations.events import OperationEvent, Phase, PhaseResult
from kagent_apply.revisions.status import NotServed
from tests.apply.operations.memory_compute import MemoryCompute
from tests.apply.operations.scene import CREATION, CREATOR, ENDS, TIMEOUT, Scene, revision

CALLS = {
    Operation.CREATE: "prepare; create -2 -1 .; restrict -2 -1 .; resume -2 -1 .",
    Operation.SUSPEND: "actor . -1 -2; suspend . -1 -2",
    Operation.RESUME: "actor . -1 -2; restrict -2 -1 .; resume -2 -1 .",
    Operation.DELETE: "actor . -1 -2; suspend . -1 -2; delete -2 -1 .",
}
"""Expected calls for three members. `.` is the root; the others are actor name suffixes."""

WRITES = {
    Operation.CREATE: "CREATING CREATE planned, CREATING CREATE created, READY running",
    Operation.SUSPEND: "READY SUSPEND running, READY SUSPEND fenced, SUSPENDED suspended",
    Operation.RESUME: "SUSPENDED RESUME suspended, SUSPENDED RESUME suspended, READY running",
    Operation.DELETE: "READY DELETE running, DELETING DELETE fenced, DELETED deleted",
}


def _calls(scene: Scene) -> str:
    groups: list[str] = []
    for call, actor in scene.compute.calls:
        suffix = actor.removeprefix(f"ai-{scene.instance().id}") or "."
        if groups and groups[-1].split()[0] == call:
            groups[-1] += f" {suffix}"
        else:
            groups.append(f"{call} {suffix}" if actor else call)
    return "; ".join(groups)


def _writes(scene: Scene) -> str:
    return ", ".join(
        " ".join(
            [
                written.status.state.name,
                *([written.status.operation.name] if written.status.operation else []),
                *{member.progress for member in written.members},
            ]
        )
        for written in scene.store.written
    )


@pytest.mark.parametrize("operation", Operation)
def test_operation_makes_three_writes_and_ordered_calls(operation: Operation) -> None:
    scene = Scene(members=3)
    scene.until(operation)
    given = scene.ask(scene.process(), operation)
    assert given.status.state is ENDS[operation]
    assert given == scene.instance()
    assert _calls(scene) == CALLS[operation]
    assert _writes(scene) == WRITES[operation]
    scene.is_whole()


def test_deleting_suspended_instance_does_not_resume_it() -> None:
    scene = Scene(members=2)
    scene.until(Operation.RESUME)
    scene.ask(scene.process(), Operation.DELETE)
    assert _calls(scene) == "actor . -1; delete -1 ."


def test_create_starts_issued_and_pins_revision() -> None:
    scene = Scene(members=2)
    given = scene.process().create(CREATOR, CREATION, TIMEOUT)
    assert scene.store.written[0].status.issued
    assert (given.labels, given.revision, given.creator) == (
        {"team": "payments"},
        revision(2).revision,
        CREATOR,
    )
    assert [member.actor for member in given.members] == [f"ai-{given.id}", f"ai-{given.id}-1"]
    assert all(member.uid for member in given.members)


def test_repeated_create_ignores_current_revision() -> None:
    scene = Scene()
    first = scene.process().create(CREATOR, CREATION, TIMEOUT)
    scene.revisions.served = NotServed("nothing serves", "commit something")
    assert scene.process().create(CREATOR, CREATION, TIMEOUT) == first
    scene.process().suspend(CREATOR, scene.named(), TIMEOUT)
    assert scene.process().resume(CREATOR, scene.named(), TIMEOUT).revision == first.revision


def _expect_error(call: object) -> OperationError:
    with pytest.raises(OperationError) as caught:
        call()  # type: ignore[operator]
    return caught.value


def test_create_without_revision_stores_nothing() -> None:
    scene = Scene()
    scene.revisions.served = NotServed("nothing serves", "commit something")
    error = _expect_error(lambda: scene.process().create(CREATOR, CREATION, TIMEOUT))
    assert (error.status, error.message, error.hint) == (
        StatusCode.FAILED_PRECONDITION,
        "nothing serves",
        "commit something",
    )
    assert not scene.store.all()


class _Checking(MemoryCompute):
    def check(self, revision: object) -> None:
        raise DriverRejectedError("the image has no command", "write one")


def test_create_with_unrunnable_revision_stores_nothing() -> None:
    scene = Scene()
    scene.compute = _Checking(scene.store, scene.seconds)
    error = _expect_error(lambda: scene.process().create(CREATOR, CREATION, TIMEOUT))
    assert (error.status, error.message) == (StatusCode.FAILED_PRECONDITION, "the image has no command")
    assert not scene.store.all()


def test_request_id_is_scoped_to_creator_and_bound_to_agent() -> None:
    scene = Scene()
    process = scene.process()
    process.create(CREATOR, CREATION, TIMEOUT)
    process.create("bob", CREATION, TIMEOUT)
    assert len(scene.store.all()) == 2
    other = CreateRequest(AgentName("payments", "claude", "triage"), CREATION.request_id)
    assert _expect_error(lambda: process.create(CREATOR, other, TIMEOUT)).status is StatusCode.ALREADY_EXISTS


@pytest.mark.parametrize("operation", [Operation.SUSPEND, Operation.RESUME, Operation.DELETE])
def test_other_creators_instance_is_not_found(operation: Operation) -> None:
    scene = Scene()
    scene.until(operation)
    before = scene.instance()
    method = getattr(scene.process(), operation.name.lower())
    others = _expect_error(lambda: method("mallory", scene.named(), TIMEOUT))
    unknown = _expect_error(lambda: method(CREATOR, InstanceName("payments", "none"), TIMEOUT))
    assert others.args == unknown.args
    assert others.status is StatusCode.NOT_FOUND
    assert (scene.instance(), scene.compute.calls) == (before, [])


def test_deleted_instance_remains_as_tombstone() -> None:
    scene = Scene()
    scene.until(Operation.DELETE)
    scene.ask(scene.process(), Operation.DELETE)
    assert scene.instance().status.state is State.DELETED
    assert {member.progress for member in scene.instance().members} == {MemberProgress.DELETED}
    assert _expect_error(lambda: scene.ask(scene.process(), Operation.DELETE)).status is StatusCode.NOT_FOUND
    assert (
        _expect_error(lambda: scene.ask(scene.process(), Operation.CREATE)).status
        is StatusCode.FAILED_PRECONDITION
    )


def test_emits_event_per_call_and_per_attempt() -> None:
    scene, events = Scene(), list[OperationEvent]()
    scene.ask(scene.process(on_event=events.append), Operation.CREATE)
    assert [event.phase for event in events] == [
        Phase.PREPARE,
        Phase.CREATE,
        Phase.RESTRICT,
        Phase.RESUME,
        Phase.WHOLE,
    ]
    assert {(event.operation, event.instance, event.outcome) for event in events} == {
        (Operation.CREATE, scene.named(), PhaseResult.DONE)
    }


def test_event_handler_error_is_ignored() -> None:
    scene = Scene()

    def broken(event: OperationEvent) -> None:
        raise KeyError(event)

    assert scene.ask(scene.process(on_event=broken), Operation.CREATE).status.state is State.READY
