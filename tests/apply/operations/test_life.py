"""Check operations against a model under random requests, faults and kills."""

from __future__ import annotations

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from kagent_apply.model.errors import StatusCode
from kagent_apply.model.instance import FailureReason, Operation, State
from kagent_apply.operations.errors import OperationError
from tests.apply.operations.killing import Kill, Killed, arm, bury
from tests.apply.operations.memory_compute import Trouble
from tests.apply.operations.scene import ACTORS, ENDS, Scene

BEGINS = {
    (None, Operation.CREATE),
    (State.READY, Operation.SUSPEND),
    (State.SUSPENDED, Operation.RESUME),
    (State.READY, Operation.DELETE),
    (State.SUSPENDED, Operation.DELETE),
    (State.FAILED, Operation.DELETE),
}
EXPECTED_CODES = {
    StatusCode.UNAVAILABLE,
    StatusCode.FAILED_PRECONDITION,
    StatusCode.ABORTED,
    StatusCode.NOT_FOUND,
}
CALL_FAULTS = st.sampled_from([Trouble.NO_ANSWER, Trouble.LOST_ANSWER, Trouble.SLOW, Trouble.REFUSED])
OPERATIONS = st.sampled_from([*[Operation.SUSPEND, Operation.RESUME] * 3, Operation.CREATE, Operation.DELETE])
STEPS = st.integers(0, 18)


class OperationsMachine(RuleBasedStateMachine):
    """One two-member instance, two replicas and an unreliable Substrate."""

    @initialize()
    def begin(self) -> None:
        self.scene = Scene(2)
        self.processes = [self.scene.process(), self.scene.process()]
        self.harmed = False

    @rule(operation=OPERATIONS, process=st.integers(0, 1))
    def request(self, operation: Operation, process: int) -> None:
        """Without faults, the result must follow the lifecycle table."""
        if not self._can_request(operation):
            return
        state, in_progress = self._status()
        possible = in_progress is operation or (in_progress is None and (state, operation) in BEGINS)
        possible |= state is State.READY and operation is Operation.CREATE
        may_take_over = operation is Operation.DELETE is not in_progress is not None
        error = self._try_request(operation, process)
        if may_take_over and error is None:
            return  # The deletion preempted a stalled operation.
        if possible:
            assert error is None or (self.harmed and isinstance(error.reason, FailureReason))
        else:
            assert error is not None
            assert error.status in EXPECTED_CODES - {StatusCode.UNAVAILABLE}
            assert self._status() == (state, in_progress), "a refusal changed something"

    @rule(operation=OPERATIONS, process=st.integers(0, 1), place=st.integers(0, 7), trouble=CALL_FAULTS)
    def request_with_fault(self, operation: Operation, process: int, place: int, trouble: Trouble) -> None:
        if not self._can_request(operation):
            return
        self.scene.compute.trouble = {len(self.scene.compute.calls) + place: trouble}
        error = self._try_request(operation, process)
        assert error is None or error.status in EXPECTED_CODES
        self.scene.compute.trouble.clear()

    @rule(operation=OPERATIONS, at=STEPS, process=st.integers(0, 1))
    def request_and_kill(self, operation: Operation, at: int, process: int) -> None:
        if not self._can_request(operation):
            return
        arm(self.scene, Kill(at))
        try:
            self._try_request(operation, process)
        except Killed:
            self.processes[process] = self.scene.process()
        finally:
            bury(self.scene)

    @rule(process=st.integers(0, 1), seconds=st.integers(0, 100))
    def recover(self, process: int, seconds: int) -> None:
        self.scene.seconds.now += seconds
        self.processes[process].recover()

    @rule(trouble=st.sampled_from([Trouble.GONE, Trouble.CRASHED]), place=st.integers(0, 1))
    def harm(self, trouble: Trouble, place: int) -> None:
        names = sorted(self.scene.compute.actors, key=lambda name: name.name)
        if place < len(names):
            self.scene.compute._harm(names[place], trouble)
            self.harmed = True

    @invariant()
    def actors_match_stored_state(self) -> None:
        state, in_progress = self._status()
        if in_progress is None and state in ACTORS and (not self.harmed or state is State.DELETED):
            assert set(self.scene.states()) == {ACTORS[state]}

    @invariant()
    def no_actor_is_made_twice(self) -> None:
        assert self.harmed or set(self.scene.compute.made.values()) <= {1}

    def teardown(self) -> None:
        if self.scene.store.all():
            self.scene.settle()
            assert self._status()[1] is None
            self.actors_match_stored_state()

    def _can_request(self, operation: Operation) -> bool:
        return operation is Operation.CREATE or bool(self.scene.store.all())

    def _status(self) -> tuple[State | None, Operation | None]:
        if not self.scene.store.all():
            return None, None
        standing = self.scene.instance().status
        return standing.state, standing.operation

    def _try_request(self, operation: Operation, process: int) -> OperationError | None:
        try:
            given = self.scene.ask(self.processes[process], operation)
        except OperationError as error:
            return error
        assert given.status.state is ENDS[operation]
        assert given == self.scene.instance()
        return None


TestOperations = OperationsMachine.TestCase
TestOperations.settings = settings(max_examples=60, stateful_step_count=20, deadline=None)
