"""Inject errors and lost responses into Substrate calls."""

from __future__ import annotations

import random
import threading
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from enum import StrEnum

from kagent_apply.backends.channels import StatusError
from tests.apply.backends.substrate.fake_v1 import V1Control


class Fault(StrEnum):
    """A way in which a call can go wrong."""

    ERROR = "error"
    """The call fails without taking effect."""
    LOST = "lost"
    """The call takes effect but returns an error."""
    SILENT = "silent"
    """The call takes effect but times out."""


Plan = Callable[[str, int], Fault | None]
"""Chooses a fault from the method name and the number of earlier calls to it."""


_TRY_AGAIN = (
    "UNAVAILABLE",
    "INTERNAL",
    "ABORTED",
    "UNKNOWN",
    "RESOURCE_EXHAUSTED",
    "DEADLINE_EXCEEDED",
)


class FaultyControl(V1Control):
    """A fake Substrate that injects faults according to a plan."""

    def __init__(self) -> None:
        super().__init__()
        self.injected = Counter[tuple[str, Fault]]()
        self._planning = threading.Lock()
        self.begin(lambda _method, _count: None)

    def begin(self, plan: Plan) -> None:
        """Switch to a new plan and reset the call counts."""
        with self._planning:
            self._plan, self._counts = plan, Counter[str]()

    def answer(self, path: str, request: bytes) -> bytes:
        """Handle a call, applying the planned fault."""
        method = path.rpartition("/")[2]
        with self._planning:
            fault = self._plan(method, self._counts[method])
            self._counts[method] += 1
            code = _TRY_AGAIN[self._counts[method] % len(_TRY_AGAIN)]
            if fault is not None:
                self.injected[method, fault] += 1
        if fault is None:
            return super().answer(path, request)
        if fault is not Fault.ERROR:
            with suppress(StatusError):
                super().answer(path, request)
        raise StatusError("DEADLINE_EXCEEDED" if fault is Fault.SILENT else code, "injected fault")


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
