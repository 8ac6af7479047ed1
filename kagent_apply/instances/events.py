"""Events that operations emit for logs, metrics and traces.

An operation, such as creating an instance, reports each call to Substrate and then the attempt as a whole. It
passes these events to a callback, so it does not depend on the telemetry code, which handles them in
`server/telemetry/events.py`. The enums' values appear as labels of metrics.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum

from kagent_apply.model.errors import (
    ActorGoneError,
    DriverDeniedError,
    DriverError,
    DriverRejectedError,
    SnapshotUnusableError,
)
from kagent_apply.model.instance import Instance, InstanceName, Operation


class Phase(StrEnum):
    """The kind of step that an `OperationEvent` reports.

    Most values stand for one Substrate call. `WHOLE` stands for an entire attempt at an operation.
    """

    PREPARE = "prepare"
    READ = "read"
    CREATE = "create"
    RESTRICT = "restrict"
    SUSPEND = "suspend"
    SNAPSHOT = "snapshot"
    UPDATE = "update"
    DELETE = "delete"
    WHOLE = "whole"
    TAKE_OVER = "take-over"
    """This replica took over the operation from another one."""


class PhaseResult(StrEnum):
    """The outcome of a Substrate call, an attempt at an operation, or a lease takeover."""

    DONE = "done"
    UNAVAILABLE = "unavailable"
    REFUSED = "refused"
    DENIED = "denied"
    """Substrate denied this service access. An operator must fix the configuration."""
    GONE = "gone"
    FAILED = "failed"
    """The instance became FAILED."""
    LOST = "lost"
    """Another replica took over the lease or finished the operation."""
    STOPPED = "stopped"
    """Shutdown interrupted the operation, which will be resumed later."""
    INTERNAL = "internal"


def classify_failure(error: DriverError) -> PhaseResult:
    """Return the outcome to report in logs and metrics for a failed Substrate call."""
    match error:
        case DriverDeniedError():
            return PhaseResult.DENIED
        case DriverRejectedError() | SnapshotUnusableError():
            return PhaseResult.REFUSED
        case ActorGoneError():
            return PhaseResult.GONE
        case _:
            return PhaseResult.UNAVAILABLE


@dataclass(frozen=True, slots=True)
class OperationEvent:
    """A report of a finished Substrate call, attempt at an operation, or lease takeover.

    `error` is the class name of an unexpected exception. `problem` is the message returned to the client for
    a failed attempt. Both are empty otherwise.
    """

    operation: Operation
    instance: InstanceName
    phase: Phase
    seconds: float
    outcome: PhaseResult
    error: str = ""
    problem: str = ""


@dataclass(frozen=True, slots=True)
class RevisionBinding:
    """An instance that the store has just given a revision. A new one has no `previous_revision`."""

    instance: Instance
    previous_revision: str | None


OnBinding = Callable[[RevisionBinding], object]
"""Records a binding for the audit log. It must not raise."""

OnEvent = Callable[[OperationEvent], None]
"""An event handler. It runs on the worker thread and must not block."""


def emit_event(on_event: OnEvent, event: OperationEvent) -> None:
    """Call an event handler, ignoring its exceptions so that they cannot interrupt the operation."""
    with contextlib.suppress(Exception):
        on_event(event)
