"""Inject delays, errors and lost responses into Substrate calls."""

from __future__ import annotations

import random
import threading
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING, Any

from kagent_apply.local.database import ControlError

if TYPE_CHECKING:
    from kagent_apply.local.control import LocalControl


class Fault(StrEnum):
    """A way in which a call can go wrong."""

    SLOW = "slow"
    ERROR = "error"
    """The call fails without taking effect."""
    LOST = "lost"
    """The call takes effect but returns an error."""
    SILENT = "silent"
    """The call takes effect but times out."""


Plan = Callable[[str, int], Fault | None]
"""Chooses a fault from the method name and the number of earlier calls to it."""

_SERVER_TIMEOUT_SECONDS = 0.6
"""Like Substrate, the server has its own limit for calls whose client would wait for minutes."""

_TRY_AGAIN: tuple[Any, ...] = (
    "UNAVAILABLE",
    "INTERNAL",
    "ABORTED",
    "UNKNOWN",
    "RESOURCE_EXHAUSTED",
    "DEADLINE_EXCEEDED",
)


@dataclass
class FaultyControl:
    """Wraps the local backend and injects faults according to `plan`."""

    control: LocalControl
    plan: Plan = lambda _method, _count: None
    injected: Counter[tuple[str, Fault]] = field(default_factory=Counter)
    _counts: Counter[str] = field(default_factory=Counter)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def begin(self, plan: Plan) -> None:
        """Switch to a new plan and reset the call counts."""
        with self._lock:
            self.plan, self._counts = plan, Counter()

    def call(self, method: str, request: Any, reply_type: Any, timeout: float) -> Any:
        """Forward a call, applying the planned fault."""
        fault = self._fault(method)
        if fault is Fault.ERROR:
            raise self._error(method)
        if fault is Fault.SLOW:
            time.sleep(min(0.2, timeout / 2))
        try:
            reply = self.control.call(method, request, reply_type, timeout)
        finally:
            if fault is Fault.SILENT:
                time.sleep(min(timeout, _SERVER_TIMEOUT_SECONDS))
        if fault is Fault.SILENT:
            raise ControlError("DEADLINE_EXCEEDED", "injected fault")
        if fault is Fault.LOST:
            raise self._error(method)
        return reply

    def _fault(self, method: str) -> Fault | None:
        with self._lock:
            fault = self.plan(method, self._counts[method])
            self._counts[method] += 1
            if fault is not None:
                self.injected[method, fault] += 1
            return fault

    def _error(self, method: str) -> ControlError:
        return ControlError(_TRY_AGAIN[self._counts[method] % len(_TRY_AGAIN)], "injected fault")


def once(method: str, fault: Fault) -> Plan:
    """Inject a fault into the first call of a method."""
    return lambda called, count: fault if (called, count) == (method, 0) else None


def storm(seed: int, share: float) -> Plan:
    """Inject random faults into a fraction of all calls. The plan is not thread-safe."""
    rng = random.Random(seed)
    faults = list(Fault)

    def plan(_method: str, _count: int) -> Fault | None:
        return rng.choice(faults) if rng.random() < share else None

    return plan
