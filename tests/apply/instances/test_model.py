"""Check operations against a model under random requests, faults and kills."""

from __future__ import annotations

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from kagent_apply.model.errors import RefusedError, StatusCode
from kagent_apply.model.instance import FailureReason, Operation, State
from tests.apply.instances.memory_driver import Fault
from tests.apply.instances.scenario import ACTORS, ENDS, Kill, Killed, Scenario, arm, disarm
from tests.support import repeats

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
CALL_FAULTS = st.sampled_from([Fault.REQUEST_LOST, Fault.RESPONSE_LOST, Fault.SLOW, Fault.REFUSED])
OPERATIONS = st.sampled_from([*[Operation.SUSPEND, Operation.RESUME] * 3, Operation.CREATE, Operation.DELETE])
STEPS = st.integers(0, 18)


class OperationsMachine(RuleBasedStateMachine):
    """One two-member instance, two replicas and an unreliable Substrate."""

    @initialize()
    def begin(self) -> None:
        self.scenario = Scenario(2)
        self.processes = [self.scenario.process(), self.scenario.process()]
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

    @rule(operation=OPERATIONS, process=st.integers(0, 1), index=st.integers(0, 7), fault=CALL_FAULTS)
    def request_with_fault(self, operation: Operation, process: int, index: int, fault: Fault) -> None:
        if not self._can_request(operation):
            return
        self.scenario.driver.faults = {len(self.scenario.driver.calls) + index: fault}
        error = self._try_request(operation, process)
        assert error is None or error.status in EXPECTED_CODES
        self.scenario.driver.faults.clear()

    @rule(operation=OPERATIONS, at=STEPS, process=st.integers(0, 1))
    def request_and_kill(self, operation: Operation, at: int, process: int) -> None:
        if not self._can_request(operation):
            return
        arm(self.scenario, Kill(at))
        try:
            self._try_request(operation, process)
        except Killed:
            self.processes[process] = self.scenario.process()
        finally:
            disarm(self.scenario)

    @rule(process=st.integers(0, 1), seconds=st.integers(0, 100))
    def recover(self, process: int, seconds: int) -> None:
        self.scenario.seconds.now += seconds
        self.processes[process].recover()

    @rule(fault=st.sampled_from([Fault.GONE, Fault.CRASHED]), index=st.integers(0, 1))
    def harm(self, fault: Fault, index: int) -> None:
        names = sorted(self.scenario.driver.actors, key=lambda name: name.name)
        if index < len(names):
            self.scenario.driver.damage_actor(names[index], fault)
            self.harmed = True

    @invariant()
    def actors_match_stored_state(self) -> None:
        state, in_progress = self._status()
        if in_progress is None and state in ACTORS and (not self.harmed or state is State.DELETED):
            assert set(self.scenario.states()) == {self.scenario.expected_state(state)}

    @invariant()
    def no_actor_is_made_twice(self) -> None:
        assert self.harmed or set(self.scenario.driver.created.values()) <= {1}

    def teardown(self) -> None:
        if self.scenario.store.all():
            self.scenario.settle()
            assert self._status()[1] is None
            self.actors_match_stored_state()

    def _can_request(self, operation: Operation) -> bool:
        return operation is Operation.CREATE or bool(self.scenario.store.all())

    def _status(self) -> tuple[State | None, Operation | None]:
        if not self.scenario.store.all():
            return None, None
        status = self.scenario.instance().status
        return status.state, status.operation

    def _try_request(self, operation: Operation, process: int) -> RefusedError | None:
        try:
            result = self.scenario.request(self.processes[process], operation)
        except RefusedError as error:
            return error
        assert result.status.state is ENDS[operation]
        assert result == self.scenario.instance()
        return None


TestOperations = OperationsMachine.TestCase
TestOperations.settings = settings(max_examples=repeats(20, long=60), stateful_step_count=20, deadline=None)
