"""Events that the controller emits for logs and metrics."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum


class EventKind(StrEnum):
    """The type of an event. The values are used as metric labels."""

    SYNCED = "synced"
    """An informer listed a resource and started watching it."""
    ABSENT = "absent"
    """The resource's CRD is not installed."""
    WATCH_FAILED = "watch-failed"
    """A watch failed. The cache keeps its last known objects."""
    STATUS_WRITTEN = "status-written"
    STATUS_LEFT = "status-left"
    """A status field was skipped because another field manager owns it."""
    STATUS_REFUSED = "status-refused"
    """The API server rejected a status update."""
    TEMPLATE_DELETED = "template-deleted"
    TEMPLATE_KEPT = "template-kept"
    """A deletion was cancelled because the ActorTemplate changed or came into use."""
    DELETION_HELD = "deletion-held"
    """Garbage collection paused because it cannot tell which ActorTemplates are still in use."""
    LEADING = "leading"
    FOLLOWING = "following"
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
