"""The entry point for lifecycle requests: start an operation unless it is running, and await its result."""

from __future__ import annotations

import copy
import secrets
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import copy_context
from dataclasses import dataclass, replace
from datetime import datetime
from threading import Event
from typing import Final

from kagent_apply.model.errors import DriverError
from kagent_apply.model.instance import (
    Instance,
    InstanceName,
    LifecycleStatus,
    Operation,
    PreparedRevision,
    Reservation,
    plan_members,
)
from kagent_apply.model.lifecycle import (
    INITIAL_STATUS,
    AlreadyDone,
    ChangeOperation,
    Claimed,
    Joined,
    Outcome,
    Rejected,
    begin,
    begin_creation,
    finish,
    is_in_progress,
)
from kagent_apply.model.requests import CreateRequest
from kagent_apply.operations.errors import (
    OperationError,
    abandoned_error,
    deadline_exceeded_error,
    from_driver_error,
    from_failure,
    from_not_served,
    from_rejection,
    from_store_error,
    server_stopping_error,
)
from kagent_apply.operations.events import OnEvent, ignore_event
from kagent_apply.operations.executor import (
    BackgroundLoops,
    OperationExecutor,
    RetrySchedule,
    Run,
    RunRegistry,
    Submit,
)
from kagent_apply.operations.lease import Clock, OperationLimits, system_clock
from kagent_apply.operations.steps import DrainTasks, DriverLookup, instance_name
from kagent_apply.revisions.status import NotServed, Revisions
from kagent_apply.store.interface import LeaseRequest, Store, StoreError
from kagent_apply.substrate.driver import RevisionCheck
from kagent_render.net import Backoff, Deadline

_ReserveError = OperationError | DriverError

_MIN_POLL_SECONDS: Final = 0.02
_MAX_POLL_SECONDS: Final = 1.0
"""Maximum interval for polling an operation that another replica is executing."""

_UUID_VERSION: Final = 0x7 << 76
_UUID_VARIANT: Final = 0b10 << 62
_UUID_RANDOM_MASK: Final = (1 << 76) - 1 - (0b11 << 62)
"""The random bits of a version 7 UUID (RFC 9562, section 5.7)."""


class Operations:
    """Creates, suspends, resumes and deletes instances. Thread-safe.

    Each request waits up to `timeout` seconds and raises OperationError on failure. After a timeout, the
    operation continues in the background. Once `start` has been called, an operation that is interrupted
    after it may have changed Substrate is retried automatically.
    """

    def __init__(
        self,
        store: Store,
        revisions: Revisions,
        drivers: DriverLookup,
        *,
        limits: OperationLimits | None = None,
        on_event: OnEvent = ignore_event,
        drain_tasks: DrainTasks = lambda _instance: True,
        clock: Clock | None = None,
        submit: Submit | None = None,
    ) -> None:
        limits = limits or OperationLimits()
        clock = clock or system_clock()
        self._revisions = revisions
        self._pool = ThreadPoolExecutor(limits.workers, "operation")
        self._executor = OperationExecutor(
            store=store,
            drivers=drivers,
            holder=secrets.token_hex(16),
            limits=limits,
            clock=clock,
            runs=RunRegistry(limits.max_operations),
            retries=RetrySchedule(clock, limits.max_backoff),
            submit=submit or self._submit,
            on_event=on_event,
            drain_tasks=drain_tasks,
        )
        self._loops = BackgroundLoops(self._executor)

    def create(self, creator: str, request: CreateRequest, timeout: float) -> Instance:
        """Create an instance and wait until it is READY. Idempotent for the same `request_id`.

        Most requests are new, so this tries the insert first and looks for an existing instance only if that
        fails.
        """
        waiter = _start_waiter(self._executor.clock, timeout)
        with _convert_errors():
            while True:
                run, error = self._reserve(creator, request)
                if run is not None:
                    result = self._await_claim(run.name, run, waiter)
                else:
                    result = self._join_existing(creator, request, waiter, error)
                if result is not None:
                    return result

    def suspend(self, creator: str, name: InstanceName, timeout: float) -> Instance:
        """Suspend a READY instance and wait until it is SUSPENDED."""
        return self._change(Operation.SUSPEND, creator, name, timeout)

    def resume(self, creator: str, name: InstanceName, timeout: float) -> Instance:
        """Resume a SUSPENDED instance and wait until it is READY."""
        return self._change(Operation.RESUME, creator, name, timeout)

    def delete(self, creator: str, name: InstanceName, timeout: float) -> Instance:
        """Delete an instance and its actors, and return the instance's record in the state DELETED."""
        return self._change(Operation.DELETE, creator, name, timeout)

    def start(self) -> None:
        """Start the threads that renew leases and resume operations that no replica is executing."""
        self._loops.start()

    def recover(self) -> int:
        """Scan once for unfinished operations that have no valid lease, and return how many were resumed."""
        return self._loops.recover()

    @property
    def draining(self) -> bool:
        """Whether new operations are rejected because the server is shutting down."""
        return self._executor.runs.draining

    def drain(self, timeout: float) -> bool:
        """Reject new operations and wait up to `timeout` seconds for running ones to stop.

        Returns True if all of them stopped and their leases were released. Otherwise the leases are left to
        expire.
        """
        idle = self._loops.drain(timeout)
        self._pool.shutdown(wait=False)
        return idle

    def _submit(self, work: Callable[[], None]) -> object:
        """Run `work` in the pool with the caller's trace context."""
        return self._pool.submit(copy_context().run, work)

    def _change(
        self, operation: ChangeOperation, creator: str, name: InstanceName, timeout: float
    ) -> Instance:
        waiter = _start_waiter(self._executor.clock, timeout)
        with _convert_errors():
            while True:
                instance = self._executor.store.instance(name)
                if instance is not None and instance.creator != creator:
                    instance = None
                outcome = self._decide(operation, instance)
                if instance is None or not isinstance(outcome, Claimed):
                    result = self._resolve_without_claim(instance, outcome, waiter)
                else:
                    result = self._claim(instance, outcome.status, waiter)
                if result is not None:
                    return result

    def _decide(self, operation: ChangeOperation, instance: Instance | None) -> Outcome:
        if instance is None:
            return begin(operation, None)
        deletes = operation is Operation.DELETE is not instance.status.operation
        return begin(
            operation, instance.status, stalled=deletes and self._executor.request_preemption(instance)
        )

    def _resolve_without_claim(
        self, instance: Instance | None, outcome: Outcome, waiter: _Waiter
    ) -> Instance | None:
        if isinstance(outcome, Rejected):
            raise from_rejection(outcome)
        if instance is not None and isinstance(outcome, Joined):
            return _await_operation(self._executor, instance, outcome.status, waiter)
        return instance if isinstance(outcome, AlreadyDone) else None

    def _claim(self, instance: Instance, status: LifecycleStatus, waiter: _Waiter) -> Instance | None:
        now = self._executor.clock.utc_not_before(instance.updated_at)
        after = replace(instance, status=status, updated_at=now)
        run = self._executor.claim(
            instance_name(instance),
            lambda lease_request: self._executor.store.replace(instance, after, lease_request),
        )
        return self._await_claim(instance_name(instance), run, waiter)

    def _reserve(self, creator: str, request: CreateRequest) -> tuple[Run | None, _ReserveError | None]:
        """Store a new instance and start creating its actors in the background.

        Return `(operation, None)` on success, `(None, error)` on failure, and `(None, None)` if the
        `request_id` is already used.
        """
        try:
            revision = self._serving_revision(request)
            planned = self._new_instance(creator, request, revision)

            def put(lease_request: LeaseRequest) -> Instance | None:
                return planned if self._executor.store.reserve(planned, revision, lease_request) else None

            return self._executor.claim(instance_name(planned), put, revision), None
        except (OperationError, DriverError) as error:
            return None, error

    def _join_existing(
        self, creator: str, request: CreateRequest, waiter: _Waiter, error: _ReserveError | None
    ) -> Instance | None:
        """Wait for and return the instance that an earlier request with the same `request_id` created.

        If there is no such instance, raise `error`, the reason that this request could not store a new one.
        If `error` is None too, return None so that the caller tries again.
        """
        waiter.check()
        instance = self._executor.store.find_by_request(creator, request.agent.namespace, request.request_id)
        if instance is None:
            if error is not None:
                raise error
            return None
        reserved = Reservation(instance.agent, instance.status)
        return self._resolve_without_claim(
            instance, begin_creation(request.agent, reserved, prepared=False), waiter
        )

    def _await_claim(self, name: InstanceName, run: Run | None, waiter: _Waiter) -> Instance | None:
        """Wait for the operation that this request tried to start, and return the updated instance.

        Return None if a concurrent request got in first. The caller must then try again.
        """
        if run is not None and run.lease is not None:
            return _await_operation(self._executor, run.lease.instance, run.lease.claimed, waiter, run)
        waiter.check()
        other = self._executor.runs.find(name)
        if other is not None:
            waiter.wait(other.done if other.claim_resolved.is_set() else other.claim_resolved, 0.05)
        return None

    def _serving_revision(self, request: CreateRequest) -> PreparedRevision:
        """Return the revision for a new instance. Raise if there is none or the backend cannot run it."""
        revision = self._revisions.serving(request.agent)
        if isinstance(revision, NotServed):
            raise from_not_served(revision)
        driver = self._executor.drivers(revision.target)
        if isinstance(driver, RevisionCheck):
            driver.check(revision)
        return revision

    def _new_instance(self, creator: str, request: CreateRequest, revision: PreparedRevision) -> Instance:
        """Build the record to store for a new instance.

        The create operation is marked from the start as having possibly changed Substrate (`issued`). After
        a transient error, it is therefore retried instead of canceled.
        """
        now = self._executor.clock.utc()
        instance_id = new_instance_id(now)
        return Instance(
            id=instance_id,
            agent=request.agent,
            creator=creator,
            request_id=request.request_id,
            revision=revision.revision,
            labels=revision.labels,
            status=replace(INITIAL_STATUS, issued=True),
            members=plan_members(instance_id, revision),
            created_at=now,
            updated_at=now,
        )


@contextmanager
def _convert_errors() -> Iterator[None]:
    """Convert store and driver exceptions to OperationError."""
    try:
        yield
    except StoreError as error:
        raise from_store_error(error) from error
    except DriverError as error:
        raise from_driver_error(error) from error


@dataclass(frozen=True, slots=True)
class _Waiter:
    """Waits on behalf of a request and raises DEADLINE_EXCEEDED when its deadline passes."""

    clock: Clock
    deadline: Deadline

    def wait(self, event: Event, max_seconds: float | None = None) -> None:
        """Wait for `event`, returning early after `max_seconds` if that is given."""
        remaining = self.deadline.remaining()
        if remaining <= 0 and not event.is_set():
            raise deadline_exceeded_error()
        if (
            not self.clock.wait(event, remaining if max_seconds is None else min(remaining, max_seconds))
            and max_seconds is None
        ):
            raise deadline_exceeded_error()

    def check(self) -> None:
        """Raise if the request's deadline has passed."""
        if self.deadline.is_expired():
            raise deadline_exceeded_error()

    def sleep(self, seconds: float) -> None:
        """Sleep for `seconds`, but not past the deadline."""
        self.check()
        self.clock.sleep(min(seconds, self.deadline.remaining()))


def _start_waiter(clock: Clock, timeout: float) -> _Waiter:
    return _Waiter(clock, Deadline.after(timeout, clock.monotonic))


def _await_operation(
    executor: OperationExecutor,
    instance: Instance,
    claimed: LifecycleStatus,
    waiter: _Waiter,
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
    """Return the instance if the operation recorded in `claimed` succeeded, or raise OperationError."""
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


def new_instance_id(now: datetime) -> str:
    """Generate an instance ID: a version 7 UUID, which starts with the creation time.

    Sorting by ID therefore lists instances oldest first, and inserts into database indexes stay cheap.
    """
    milliseconds = int(now.timestamp() * 1000)
    return str(
        uuid.UUID(
            int=milliseconds << 80 | _UUID_VERSION | _UUID_VARIANT | secrets.randbits(76) & _UUID_RANDOM_MASK
        )
    )
