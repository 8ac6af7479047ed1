"""Operations on instances as callers ask for them: begun or joined, then waited for.

Waiting for what becomes of an operation, in this process or in another.

Ids of new instances.
"""

from __future__ import annotations

import copy
import secrets
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import copy_context
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

from kagent_apply.model.errors import DriverError
from kagent_apply.model.instance import Instance, LifecycleStatus, Operation, Reservation, plan_members
from kagent_apply.model.lifecycle import (
    INITIAL_STATUS,
    AlreadyDone,
    Claimed,
    Joined,
    Rejected,
    begin,
    begin_creation,
    finish,
    is_in_progress,
)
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
from kagent_apply.operations.events import ignore_event
from kagent_apply.operations.executor import BackgroundLoops, OperationExecutor, RetrySchedule, RunRegistry
from kagent_apply.operations.lease import Clock, OperationLimits, system_clock
from kagent_apply.operations.steps import instance_name
from kagent_apply.revisions.status import NotServed
from kagent_apply.store.interface import StoreError
from kagent_apply.substrate.driver import RevisionCheck

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from datetime import datetime
    from threading import Event

    from kagent_apply.model.instance import InstanceName, PreparedRevision
    from kagent_apply.model.lifecycle import ChangeOperation, Outcome
    from kagent_apply.model.requests import CreateRequest
    from kagent_apply.operations.events import OnEvent
    from kagent_apply.operations.executor import Run, Submit
    from kagent_apply.operations.steps import DriverLookup
    from kagent_apply.revisions.status import Revisions
    from kagent_apply.store.interface import LeaseRequest, Store


_ReserveError = OperationError | DriverError

_MIN_POLL_SECONDS: Final = 0.02
_MAX_POLL_SECONDS: Final = 1.0
"""Seconds between two readings of what another process does."""

_UUID_VERSION: Final = 0x7 << 76
_UUID_VARIANT: Final = 0b10 << 62
_UUID_RANDOM_MASK: Final = (1 << 76) - 1 - (0b11 << 62)
"""The bits of a UUID that version 7 leaves to chance (RFC 9562, section 5.7), but for the version itself."""


class Operations:
    """Creates, suspends, resumes and deletes instances; every method may be called from several threads.

    Every operation raises OperationError. One that is under way when the caller's time is over goes on, and
    so does one that had trouble after it was issued, once `start` was called.
    """

    def __init__(
        self,
        store: Store,
        revisions: Revisions,
        drivers: DriverLookup,
        *,
        limits: OperationLimits | None = None,
        on_event: OnEvent = ignore_event,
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
        )
        self._loops = BackgroundLoops(self._executor)

    def create(self, creator: str, request: CreateRequest, timeout: float) -> Instance:
        """The READY instance of a `request_id`, created unless it was before.

        Most were not, so that none is looked for: to reserve one tells whether it is there.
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
        """A READY instance, SUSPENDED."""
        return self._change(Operation.SUSPEND, creator, name, timeout)

    def resume(self, creator: str, name: InstanceName, timeout: float) -> Instance:
        """A SUSPENDED instance, READY."""
        return self._change(Operation.RESUME, creator, name, timeout)

    def delete(self, creator: str, name: InstanceName, timeout: float) -> Instance:
        """An instance, DELETED."""
        return self._change(Operation.DELETE, creator, name, timeout)

    def start(self) -> None:
        """Renew leases, and take up what nobody carries on, from now on and until `drain`."""
        self._loops.start()

    def recover(self) -> int:
        """Take up operations that nobody carries on and that are due; how many. StoreError as the store's."""
        return self._loops.recover()

    @property
    def draining(self) -> bool:
        """Whether nothing more is begun."""
        return self._executor.runs.draining

    def drain(self, timeout: float) -> bool:
        """Begin nothing more, and let what is under way end or come to rest within `timeout` seconds.

        Leases are released where all did, so that others go on at once; where False, they lapse.
        """
        idle = self._loops.drain(timeout)
        self._pool.shutdown(wait=False)
        return idle

    def _submit(self, work: Callable[[], None]) -> object:
        """Work belongs to the trace of the call that began it."""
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
        """What is given where nothing has to be claimed."""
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
        """A creation that is begun; else why none is, or neither where the `request_id` was used before."""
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
        """What became of the creation of a `request_id`; raises `refusal` where there was none."""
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
        """What becomes of a claim; None where it was not to be had, and everything has to be read again."""
        if run is not None and run.lease is not None:
            return _await_operation(self._executor, run.lease.instance, run.lease.claimed, waiter, run)
        waiter.check()
        other = self._executor.runs.find(name)
        if other is not None:
            waiter.wait(other.done if other.claim_resolved.is_set() else other.claim_resolved, 0.05)
        return None

    def _serving_revision(self, request: CreateRequest) -> PreparedRevision:
        """The revision that serves; refused before anything is stored where it never will run."""
        revision = self._revisions.serving(request.agent)
        if isinstance(revision, NotServed):
            raise from_not_served(revision)
        driver = self._executor.drivers(revision.target)
        if isinstance(driver, RevisionCheck):
            driver.check(revision)
        return revision

    def _new_instance(self, creator: str, request: CreateRequest, revision: PreparedRevision) -> Instance:
        """Reserved and issued in one: a creation is never given up."""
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
    """Trouble of the store's and of Substrate's, as callers are told of it."""
    try:
        yield
    except StoreError as error:
        raise from_store_error(error) from error
    except DriverError as error:
        raise from_driver_error(error) from error


@dataclass(frozen=True, slots=True)
class _Waiter:
    """Until when a caller waits, by the steady clock."""

    clock: Clock
    until: float

    def wait(self, event: Event, max_seconds: float | None = None) -> None:
        """Wait for an event, `most` seconds or as long as the caller does: then DEADLINE_EXCEEDED."""
        remaining = self.until - self.clock.monotonic()
        if remaining <= 0 and not event.is_set():
            raise deadline_exceeded_error()
        if (
            not self.clock.wait(event, remaining if max_seconds is None else min(remaining, max_seconds))
            and max_seconds is None
        ):
            raise deadline_exceeded_error()

    def check(self) -> None:
        """DEADLINE_EXCEEDED where the caller waits no longer."""
        if self.clock.monotonic() >= self.until:
            raise deadline_exceeded_error()

    def sleep(self, seconds: float) -> None:
        """Let time pass, as long as the caller waits at all."""
        self.check()
        self.clock.sleep(min(seconds, self.until - self.clock.monotonic()))


def _start_waiter(clock: Clock, timeout: float) -> _Waiter:
    """Of who waits for so many seconds from now."""
    return _Waiter(clock, clock.monotonic() + timeout)


def _await_operation(
    executor: OperationExecutor,
    instance: Instance,
    claimed: LifecycleStatus,
    waiter: _Waiter,
    run: Run | None = None,
) -> Instance:
    """What becomes of an operation, which may be in `run`; OperationError where it is not what was asked for.

    Whoever carries it is waited for, and one that nobody holds any more is carried on here.
    """
    current, pause = instance, _MIN_POLL_SECONDS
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
            waiter.sleep(pause * (1 + executor.clock.jitter()) / 2)
            pause = min(pause * 2, _MAX_POLL_SECONDS)
        current = executor.store.instance(instance_name(current)) or current
    return _result_or_raise(current, claimed)


def _result_or_raise(current: Instance, claimed: LifecycleStatus) -> Instance:
    """The instance where it became what was asked for, else an OperationError that says why not."""
    ended = finish(current.status, claimed)
    if isinstance(ended, LifecycleStatus):
        return current
    if current.status.claim != claimed.claim:
        raise from_rejection(ended)
    raise from_failure(current.status.failure, current.id) if current.status.failure else abandoned_error()


def _run_result(run: Run, claimed: LifecycleStatus) -> Instance | None:
    """What a run that is done says of an operation; None where that has to be read."""
    if run.lease is None or run.lease.claimed.claim != claimed.claim:
        return None
    if run.error is not None:
        raise copy.copy(run.error)  # each who waits raises its own
    return run.result


def new_instance_id(now: datetime) -> str:
    """A UUID of version 7: ids that grow with time are neighbours in every index and every list."""
    milliseconds = int(now.timestamp() * 1000)
    return str(
        uuid.UUID(
            int=milliseconds << 80 | _UUID_VERSION | _UUID_VARIANT | secrets.randbits(76) & _UUID_RANDOM_MASK
        )
    )
