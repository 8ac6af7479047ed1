"""Check the state machine against a model, with workers interleaved in arbitrary order."""

from __future__ import annotations

from dataclasses import dataclass

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from kagent_apply.model.errors import RefusedError
from kagent_apply.model.instance import (
    FailureReason,
    InstanceFailure,
    LifecycleStatus,
    Operation,
    OperationId,
    State,
    admits_messages,
    identify_operation,
)
from kagent_apply.model.lifecycle import (
    END_STATES,
    INITIAL_STATUS,
    ChangeOperation,
    Claimed,
    Joined,
    abandon,
    begin,
    fail,
    finish,
    issue,
    repeat_creation,
)

OPERATIONS = st.sampled_from([*[Operation.SUSPEND, Operation.RESUME] * 3, Operation.CREATE, Operation.DELETE])
"""Weighted against DELETE, which ends the scenario."""
END_MODEL_STATES = {
    Operation.CREATE: "ready",
    Operation.SUSPEND: "suspended",
    Operation.RESUME: "ready",
    Operation.DELETE: "gone",
}


@dataclass
class ModelOperation:
    """An operation in the model.

    `before` is the previous state. `touched` means that this operation, or one it preempted, was issued.
    `marked` means that this operation itself was issued.
    """

    operation: Operation
    before: str
    touched: bool = False
    marked: bool = False


class LifecycleMachine(RuleBasedStateMachine):
    """A model that tracks the open operation by identity instead of by number."""

    def __init__(self) -> None:
        super().__init__()
        self.stored: LifecycleStatus | None = None
        self.workers: list[tuple[OperationId, ModelOperation, bool]] = []
        self.model_state = "none"
        self.open: ModelOperation | None = None

    @initialize()
    def create(self) -> None:
        if self.stored is None:
            self._take(Operation.CREATE, Claimed(INITIAL_STATUS))
            return
        outcome = repeat_creation(self.stored, same_agent=True)
        assert not isinstance(outcome, Claimed), "a second instance"
        self._take(Operation.CREATE, outcome)

    @rule(operation=OPERATIONS)
    def request(self, operation: Operation) -> None:
        if operation is Operation.CREATE:
            self.create()
        else:
            self.change(operation)

    @rule()
    def preempt_with_delete(self) -> None:
        """Preempt the open operation. Its worker may return later and must not end the deletion."""
        self.change(Operation.DELETE, stalled=True)

    def change(self, operation: ChangeOperation, *, stalled: bool = False) -> None:
        outcome = begin(operation, self.stored, stalled=stalled)
        assert isinstance(outcome, Claimed | Joined | RefusedError)
        if self.open is not None:
            preempts = stalled and self.open.operation is not operation
            assert isinstance(outcome, Joined) == (self.open.operation is operation)
            assert isinstance(outcome, Claimed) == preempts, "two operations at once"
        else:
            usual = (self.model_state, operation) in {
                ("ready", Operation.SUSPEND),
                ("suspended", Operation.RESUME),
            }
            deletes = operation is Operation.DELETE and self.model_state in {"ready", "suspended", "failed"}
            assert isinstance(outcome, Claimed) == (usual or deletes)
        self._take(operation, outcome)

    @rule(operation=OPERATIONS)
    def do(self, operation: Operation) -> None:
        """Run an operation to completion, leaving its worker free to finish it again later."""
        known = len(self.workers)
        self.request(operation)
        if len(self.workers) > known:
            self._finish(*self.workers[-1][:2])

    def _take(self, operation: Operation, outcome: object) -> None:
        if isinstance(outcome, Claimed):
            self.stored = outcome.status
            self.open = ModelOperation(
                operation, self.model_state, touched=bool(self.open and self.open.touched)
            )
        if isinstance(outcome, Claimed | Joined):
            assert self.open is not None
            self.workers.append((identify_operation(outcome.status), self.open, isinstance(outcome, Claimed)))

    def _worker(self, data: st.DataObject) -> tuple[LifecycleStatus, OperationId, ModelOperation, bool]:
        assert self.stored is not None
        return self.stored, *data.draw(st.just(self.workers[-1]) | st.sampled_from(self.workers))

    @precondition(lambda self: self.workers)
    @rule(data=st.data())
    def try_issue(self, data: st.DataObject) -> None:
        current_status, operation_id, work, _ = self._worker(data)
        stored = issue(current_status, operation_id)
        assert isinstance(stored, LifecycleStatus) == (work is self.open)
        if isinstance(stored, LifecycleStatus):
            self.stored, work.touched, work.marked = stored, True, True

    @precondition(lambda self: self.workers)
    @rule(data=st.data())
    def try_abandon(self, data: st.DataObject) -> None:
        current_status, operation_id, work, is_owner = self._worker(data)
        if not is_owner:
            return
        self.stored = abandon(current_status, operation_id)
        if work is self.open and not work.touched and work.before != "none":
            self.open = None
        else:
            assert self.stored == current_status

    @precondition(lambda self: self.workers)
    @rule(data=st.data())
    def end(self, data: st.DataObject) -> None:
        _, operation_id, work, _ = self._worker(data)
        self._finish(operation_id, work)

    def _finish(self, operation_id: OperationId, work: ModelOperation) -> None:
        current_status = self.stored
        assert current_status is not None
        stored = finish(current_status, operation_id)
        if work is self.open:
            assert isinstance(stored, LifecycleStatus)
            self.stored, self.open, self.model_state = stored, None, END_MODEL_STATES[work.operation]
        else:
            assert isinstance(stored, RefusedError) or stored is current_status, (
                "a stale worker ended another operation"
            )

    @precondition(lambda self: self.workers)
    @rule(data=st.data())
    def try_fail(self, data: st.DataObject) -> None:
        current_status, operation_id, work, _ = self._worker(data)
        if work.operation is not Operation.CREATE:
            return
        reason = data.draw(st.sampled_from(sorted(FailureReason)))
        stored = fail(current_status, operation_id, InstanceFailure(FailureReason(reason), "as it is"))
        assert isinstance(stored, LifecycleStatus) == (work is self.open)
        if isinstance(stored, LifecycleStatus):
            self.stored, self.open, self.model_state = stored, None, "failed"

    @invariant()
    def stale_workers_have_no_effect(self) -> None:
        for operation_id, work, _ in self.workers:
            current_status = self.stored
            assert current_status is not None
            abandoned, finished = abandon(current_status, operation_id), finish(current_status, operation_id)
            if work is not self.open:
                assert abandoned is current_status
                assert isinstance(issue(current_status, operation_id), RefusedError)
                assert (
                    finished is current_status
                    if current_status.state is END_STATES[work.operation]
                    else isinstance(finished, RefusedError)
                )
            elif work.touched or work.before == "none":
                assert abandoned == current_status

    @invariant()
    def status_matches_model(self) -> None:
        if self.stored is None:
            assert self.model_state == "none"
            return
        assert self.stored.operation is (self.open and self.open.operation)
        assert self.stored.state is self._state()
        assert self.stored.issued == bool(self.open and self.open.touched)
        assert admits_messages(self.stored) == (self.model_state == "ready" and self.open is None)
        assert (self.stored.failure is not None) == (self.stored.state is State.FAILED)

    def _state(self) -> State:
        if self.open and self.open.operation is Operation.DELETE and self.open.marked:
            return State.DELETING
        words = {"none": State.CREATING, "gone": State.DELETED}
        return words.get(self.model_state) or State[self.model_state.upper()]


TestLifecycle = LifecycleMachine.TestCase
TestLifecycle.settings = settings(max_examples=100, stateful_step_count=25, deadline=None)
