"""Decide what to do when a task cannot reach its actor. This module does no I/O.

The task first just reconnects, with growing delays. If the outage goes on, there are three further remedies,
each with its own limit in `TaskLimits`:

- If this replica cannot reach Substrate at all, it hands the task over to another replica.
- If calls to the actor keep failing, the actor's process may have exited. It is restarted, once per outage.
- If nothing helps, the task fails.

The restart is needed because Substrate does not notice that a runtime has exited.
"""

from __future__ import annotations

from kagent_apply.common.background import Stopwatch
from kagent_apply.conversations.limits import TaskLimits
from kagent_apply.model.errors import SubstrateUnreachableError
from kagent_apply.sandboxes.channels import ConnectionLostError
from kagent_render.common.net.retries import Backoff


class Reconnection:
    """The timers of one outage. Every `now` is a monotonic time in seconds.

    Each question is asked after a failed attempt, and the first time that it is asked starts its timer.
    """

    def __init__(self, limits: TaskLimits) -> None:
        self.backoff = Backoff(0.05, 2.0)
        self._limits = limits
        self._cut_off, self._silent, self._failing = Stopwatch(), Stopwatch(), Stopwatch()
        self._has_restarted = False

    def note_queued(self) -> None:
        """Record that the task waits for a worker or a boot, which says nothing against its actor."""
        self._silent.reset()
        self._failing.reset()
        self._has_restarted = False

    def should_hand_over(self, error: Exception, attempted_at: float, now: float) -> bool:
        """Return whether this replica has been cut off from Substrate's API or router for too long."""
        has_no_router = isinstance(error, ConnectionLostError) and not error.can_reconnect
        if not (has_no_router or isinstance(error, SubstrateUnreachableError)):
            self._cut_off.reset()
            return False
        self._cut_off.measure(attempted_at)  # The time that the first attempt took to fail counts too.
        return self._cut_off.measure(now) >= self._limits.hand_over_after

    def should_restart(self, now: float, *, is_busy: bool) -> bool:
        """Return whether to restart the actor. One that `is_busy` with the message gets more time."""
        max_silence = self._limits.restart_busy_after if is_busy else self._limits.restart_after
        return not self._has_restarted and self._silent.measure(now) >= max_silence

    def note_restart(self) -> None:
        """Record that the actor was restarted, which gives it the full time to answer again."""
        self._has_restarted = True
        self._failing.reset()

    def should_give_up(self, now: float) -> bool:
        """Return whether the task must fail."""
        return self._failing.measure(now) >= self._limits.reconnect_timeout
