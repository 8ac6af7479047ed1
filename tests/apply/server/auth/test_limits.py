"""Test the rate and concurrency limits."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kagent_apply.server.auth.limits import LimitExceededError, RequestLimiter
from tests.apply.server.auth.helpers import FakeClock


def _request(limits: RequestLimiter, caller: str = "a") -> float:
    """Make a request, and return 0 or the suggested delay."""
    try:
        with limits.admit(caller):
            return 0
    except LimitExceededError as error:
        return error.retry_after


@given(st.lists(st.tuples(st.floats(0, 5), st.sampled_from("ab")), max_size=60), st.floats(0.01, 0.5))
def test_rate_and_burst_are_never_exceeded(steps: list[tuple[float, str]], per_second: float) -> None:
    limits, accepted = RequestLimiter(per_second, None, clock := FakeClock()), []
    for pause, caller in steps:
        clock.now += pause
        if not _request(limits, caller) and caller == "a":
            accepted.append(clock.now)
    for first, start in enumerate(accepted):
        for count, end in enumerate(accepted[first:], 1):
            assert count <= max(1, per_second * 10) + per_second * (end - start) + 1e-5


@pytest.mark.parametrize(("per_second", "burst"), [(0.01, 1), (0.3, 3), (7, 70)])
def test_request_succeeds_after_suggested_delay(per_second: float, burst: int) -> None:
    limits = RequestLimiter(per_second, None, clock := FakeClock())
    assert not any(_request(limits) for _ in range(burst))
    wait = _request(limits)
    assert wait == pytest.approx(1 / per_second)
    assert not _request(limits, "b")
    clock.now += wait
    assert not _request(limits)


def test_slot_is_held_until_the_request_ends_and_rejection_uses_no_token() -> None:
    limits = RequestLimiter(0.2, 1, FakeClock())
    with pytest.raises(ZeroDivisionError), limits.admit("a"):  # noqa: PT012
        assert (_request(limits), _request(limits, "b")) == (1, 0)
        raise ZeroDivisionError
    assert (_request(limits), _request(limits)) == (0, 5)


def test_rate_holds_across_threads() -> None:
    limits = RequestLimiter(5, None, FakeClock())
    with ThreadPoolExecutor(16) as pool:
        assert list(pool.map(_request, [limits] * 400)).count(0) == 50
