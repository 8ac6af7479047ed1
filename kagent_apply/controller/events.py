"""Events that the controller emits for logs and metrics."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum


class EventKind(StrEnum):
    """The type of an event. The values are used as metric labels."""

    STATUS_WRITTEN = "status-written"
    TEMPLATE_DELETED = "template-deleted"
    TEMPLATE_KEPT = "template-kept"
    """A deletion was cancelled because the ActorTemplate changed or came into use."""
    DELETION_HELD = "deletion-held"
    """Garbage collection paused because it cannot tell which ActorTemplates are still in use."""
    FAILED = "failed"
    """A reconciliation pass or a deletion failed."""


@dataclass(frozen=True, slots=True)
class ControllerEvent:
    """An event, with the resource type and object that it concerns, if any."""

    kind: EventKind
    message: str
    resource: str = ""
    namespace: str = ""
    name: str = ""


EventHandler = Callable[[ControllerEvent], None]
"""A callback for events. It must be thread-safe and must not raise."""
