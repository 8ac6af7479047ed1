"""A manually advanced clock."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from threading import Event

from kagent_apply.operations.lease import Clock

_BEGINNING = datetime(2026, 1, 1, tzinfo=UTC)


@dataclass
class ManualClock:
    now: float = 0.0

    def wait(self, event: Event, seconds: float) -> bool:
        """Advance the clock by the full timeout unless the event is already set."""
        if not event.is_set():
            self.now += seconds
        return event.is_set()

    def clock(self) -> Clock:
        return Clock(
            utc=lambda: _BEGINNING + timedelta(seconds=self.now),
            monotonic=lambda: self.now,
            wait=self.wait,
            jitter=lambda: 0.5,
        )
