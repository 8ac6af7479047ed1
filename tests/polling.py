"""Wait for the result of work that a test does not control, such as a server's background loop."""

from __future__ import annotations

import time
from collections.abc import Callable
from pprint import pformat
from typing import TypeVar

_Value = TypeVar("_Value")

DEADLINE_SECONDS = 300
"""Only a failing test waits this long, so it can be generous enough for the busiest machine."""


def wait_until(
    read: Callable[[], _Value],
    is_done: Callable[[_Value], object] = bool,
    *,
    seconds: float = DEADLINE_SECONDS,
    interval: float = 0.02,
) -> _Value:
    """Call `read` every `interval` seconds until `is_done` accepts its result, and return that result.

    Let `read` return what you would want to see if the test fails, and leave the comparison to `is_done`.
    Pass `seconds` only if that limit is itself a promise that the test checks.

    Raises:
        TimeoutError: No result was accepted in time. The message shows the last one.
    """
    deadline = time.monotonic() + seconds
    while not is_done(value := read()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"gave up after {seconds:g} s; the last value was {pformat(value)}")
        time.sleep(interval)
    return value
