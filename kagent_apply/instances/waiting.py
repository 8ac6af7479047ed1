"""Make a request wait until an operation ends, even if another replica is executing the operation.

An operation, such as suspending an instance, runs independently of the request that asked for it. If it runs
on this replica, the request waits for an event. Otherwise it polls the database, and takes the operation over
if its lease expires. A request that times out only stops waiting, and the operation continues.
"""

from __future__ import annotations

import copy
from dataclasses import dataclass
from threading import Event
from typing import Final

from kagent_apply.instances.errors import (
    abandoned_error,
    deadline_exceeded_error,
    from_failure,
    from_rejection,
    server_stopping_error,
)
from kagent_apply.instances.executor import (
    OperationExecutor,
    Run,
)
from kagent_apply.instances.lease import Clock
from kagent_apply.instances.steps import instance_name
from kagent_apply.model.instance import (
    Instance,
    InstanceName,
    LifecycleStatus,
)
from kagent_apply.model.lifecycle import (
    finish,
    is_in_progress,
)
from kagent_render.common.net import Backoff, Deadline

_MIN_POLL_SECONDS: Final = 0.02
_MAX_POLL_SECONDS: Final = 1.0
"""Maximum interval for polling an operation that another replica is executing."""


@dataclass(frozen=True, slots=True)
class Waiter:
    """Lets an API request wait or sleep, and raises DEADLINE_EXCEEDED when the request's deadline passes."""

    clock: Clock
    deadline: Deadline

    def wait(self, event: Event, max_seconds: float | None = None) -> None:
        """Wait for `event`, returning early after `max_seconds` if that is given."""
        remaining = self.deadline.remaining()
        if remaining <= 0 and not event.is_set():
            raise deadline_exceeded_error()
        if max_seconds is not None:
            self.clock.wait(event, min(remaining, max_seconds))
        elif not self.clock.wait(event, remaining):
            raise deadline_exceeded_error()

    def check(self) -> None:
        """Raise if the request's deadline has passed."""
        if self.deadline.is_expired():
            raise deadline_exceeded_error()

    def sleep(self, seconds: float) -> None:
        """Sleep for `seconds`, but not past the deadline."""
        self.check()
        self.clock.sleep(min(seconds, self.deadline.remaining()))


def start_waiter(clock: Clock, timeout: float) -> Waiter:
    """Return a waiter for a request that times out in `timeout` seconds."""
    return Waiter(clock, Deadline.after(timeout, clock.monotonic))


def await_claim(
    executor: OperationExecutor, name: InstanceName, run: Run | None, waiter: Waiter
) -> Instance | None:
    """Wait for the operation that this request tried to start, and return the updated instance.

    Return None if a concurrent request changed the instance first. The caller must then try again.
    """
    if run is not None and run.lease is not None:
        return await_operation(executor, run.lease.instance, run.lease.claimed, waiter, run)
    waiter.check()
    # If the winner is on this replica, wait briefly for it, so that the retries do not spin.
    other = executor.runs.find(name)
    if other is not None:
        waiter.wait(other.done if other.claim_resolved.is_set() else other.claim_resolved, 0.05)
    return None


def await_operation(
    executor: OperationExecutor,
    instance: Instance,
    claimed: LifecycleStatus,
    waiter: Waiter,
    run: Run | None = None,
) -> Instance:
    """Wait for an operation to finish, whichever replica executes it, and return the instance.

    If that replica's lease expires, this replica takes over the operation.
    """
    current = instance
    backoff = Backoff(_MIN_POLL_SECONDS, _MAX_POLL_SECONDS, (0.5, 1.0), executor.clock.jitter)
    while run is not None or is_in_progress(current.status, claimed):
        run = run or executor.runs.find(instance_name(current)) or executor.take_over(current)
        if run is not None:
            waiter.wait(run.done)
            ended = _run_result(run, claimed)
            if ended is not None:
                return _result_or_raise(ended, claimed)
            run = None
        elif executor.stop.is_set():
            raise server_stopping_error()
        else:
            waiter.sleep(backoff.next_delay())
        current = executor.store.instance(instance_name(current)) or current
    return _result_or_raise(current, claimed)


def _result_or_raise(current: Instance, claimed: LifecycleStatus) -> Instance:
    """Return the instance if the awaited operation (`claimed`) succeeded. Otherwise raise OperationError."""
    ended = finish(current.status, claimed)
    if isinstance(ended, LifecycleStatus):
        return current
    if current.status.claim != claimed.claim:
        raise from_rejection(ended)
    raise from_failure(current.status.failure, current.id) if current.status.failure else abandoned_error()


def _run_result(run: Run, claimed: LifecycleStatus) -> Instance | None:
    """Return the instance that the finished attempt `run` produced, or raise the attempt's error.

    `claimed` identifies the operation that the caller is waiting for. Return None if the attempt executed a
    different operation or did not keep the lease. The caller must then read the instance from the store.
    """
    if run.lease is None or run.lease.claimed.claim != claimed.claim:
        return None
    if run.error is not None:
        raise copy.copy(run.error)  # Waiting threads must not share one traceback.
    return run.result
