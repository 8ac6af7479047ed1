"""The timeouts and size limits of tasks. `serve` has options for the first two, and the rest are fixed."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class TaskLimits:
    """Timeouts, in seconds, and size limits for conversations.

    Attributes:
        queue_timeout: How long a new task may wait for a worker.
        turn_timeout: How long a task may run until it ends or asks for input. None means no limit.
        lease_seconds: How long a replica may be unresponsive before another one takes over its tasks.
        poll_interval: How often to check the store for changes made by other replicas.
        reconnect_timeout: How long an actor may be unreachable before its task fails.
        hand_over_after: How long this replica may be cut off from Substrate before another gets the task.
        restart_after: How long an actor may be unreachable before it is restarted to receive a message.
        restart_busy_after: The same, during a turn. It is longer, because a restart can end a healthy turn.
        stop_timeout: How long to wait for an actor to confirm a cancellation.
        max_output_bytes: Maximum total size of a task's events.
    """

    queue_timeout: float = 900.0
    turn_timeout: float | None = None
    lease_seconds: float = 15.0
    poll_interval: float = 0.1
    reconnect_timeout: float = 60.0
    hand_over_after: float = 3.0
    restart_after: float = 3.0
    restart_busy_after: float = 30.0
    stop_timeout: float = 10.0
    max_output_bytes: int = 32 << 20
