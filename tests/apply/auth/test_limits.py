"""Test the rate and concurrency limiters."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kagent_apply.auth.limits import (
    ConcurrencyLimiter,
    LimitExceededError,
    LimitScope,
    LimitSettings,
    Rate,
    RateLimiter,
    RequestLimiter,
)
from tests.apply.auth.helpers import FakeClock

STEPS = st.lists(st.tuples(st.floats(-1, 5), st.sampled_from("abcd")), max_size=60)


@given(steps=STEPS, per_second=st.floats(0.1, 10), burst=st.integers(1, 5), maximum=st.integers(1, 4))
def test_rate_and_burst_are_never_exceeded(
    steps: list[tuple[float, str]], per_second: float, burst: int, maximum: int
) -> None:
    """The limit holds over every interval, even if callers overflow into the shared bucket."""
    clock = FakeClock()
    limit = RateLimiter(Rate(per_second, burst), clock, max_callers=maximum)
    accepted: dict[str, list[float]] = {}
    latest = clock.now
    for pause, caller in steps:
        clock.now += pause
        latest = max(latest, clock.now)
        if not limit.take(caller):
            accepted.setdefault(caller, []).append(latest)
        assert limit.callers <= maximum
    for times in accepted.values():
        for first, start in enumerate(times):
            for last, end in enumerate(times[first:], first):
                assert last - first + 1 <= burst + per_second * (end - start) + 1e-6


@given(per_second=st.floats(0.1, 10), burst=st.integers(1, 5))
def test_request_succeeds_after_suggested_delay(per_second: float, burst: int) -> None:
    clock = FakeClock()
    limit = RateLimiter(Rate(per_second, burst), clock)
    assert [limit.take("a") for _ in range(burst)] == [0.0] * burst
    wait = limit.take("a")
    assert 0 < wait <= 1 / per_second + 1e-9
    clock.now += wait + 1e-6
    assert limit.take("a") == 0.0


def test_callers_have_separate_buckets() -> None:
    limit = RateLimiter(Rate(1, 1), FakeClock())
    assert limit.take("a") == 0.0
    assert limit.take("a") == 1.0
    assert limit.take("b") == 0.0


def test_idle_buckets_are_evicted() -> None:
    clock = FakeClock()
    limit = RateLimiter(Rate(1, 2), clock, max_callers=100)
    for number in range(1000):
        limit.take(str(number))
    assert limit.callers == 100
    clock.now += 2
    limit.take("new")
    assert limit.callers == 1


def test_overflow_callers_share_one_bucket() -> None:
    limit = RateLimiter(Rate(1, 2), FakeClock(), max_callers=2)
    limit.take("a")
    limit.take("b")
    assert [limit.take(f"new {number}") > 0 for number in range(4)] == [False, False, True, True]
    assert limit.take("a") == 0.0
    assert limit.take("a") > 0


@pytest.mark.parametrize(("per_second", "burst"), [(0, 1), (-1, 1), (1, 0), (float("nan"), 1)])
def test_rejects_invalid_rate(per_second: float, burst: int) -> None:
    with pytest.raises(ValueError, match="at least 1"):
        Rate(per_second, burst)


@pytest.mark.parametrize(("per_caller", "overall"), [(0, 1), (1, 0), (-1, None)])
def test_rejects_invalid_concurrency_limit(per_caller: int, overall: int | None) -> None:
    with pytest.raises(ValueError, match="at least 1"):
        ConcurrencyLimiter(per_caller, overall)


def test_concurrency_is_limited_per_caller_and_overall() -> None:
    limit = ConcurrencyLimiter(2, 3)
    assert [limit.enter(caller) for caller in "aaabbc"] == [
        None,
        None,
        LimitScope.CALLER,
        None,
        LimitScope.SERVER,
        LimitScope.SERVER,
    ]
    limit.leave("a")
    assert [limit.enter(caller) for caller in "ca"] == [None, LimitScope.SERVER]
    for caller in "abc":
        limit.leave(caller)
    assert limit.callers == 0


@given(st.lists(st.sampled_from(["+a", "+b", "-a", "-b"])))
def test_concurrency_limiter_matches_model(steps: list[str]) -> None:
    limit, in_flight = ConcurrencyLimiter(2, 3), {"a": 0, "b": 0}
    for step in steps:
        sign, caller = step[0], step[1]
        if sign == "-" and in_flight[caller]:
            limit.leave(caller)
            in_flight[caller] -= 1
        elif sign == "+":
            free = in_flight[caller] < 2 and sum(in_flight.values()) < 3
            assert (limit.enter(caller) is None) == free
            in_flight[caller] += free
    assert limit.callers == sum(map(bool, in_flight.values()))


def test_rate_error_has_retry_delay() -> None:
    clock = FakeClock()
    limits = RequestLimiter(LimitSettings(Rate(0.5, 1)), clock)
    with limits.admit("a"):
        pass
    clock.now += 0.5
    with pytest.raises(LimitExceededError) as caught, limits.admit("a"):
        pass
    assert caught.value.retry_after == 1.5


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        (LimitSettings(per_caller=1), "you have too many"),
        (LimitSettings(overall=1), "the server has too many"),
    ],
)
def test_slot_is_held_during_request(settings: LimitSettings, message: str) -> None:
    limits = RequestLimiter(settings, FakeClock())
    with ExitStack() as stack:
        stack.enter_context(limits.admit("a"))
        with pytest.raises(LimitExceededError, match=message) as caught, limits.admit("a"):
            pass
        assert caught.value.retry_after == 1.0
    with limits.admit("a"):
        pass


def test_failed_request_releases_slot() -> None:
    limits = RequestLimiter(LimitSettings(Rate(1, 1), per_caller=1), clock := FakeClock())
    with pytest.raises(ZeroDivisionError), limits.admit("a"):
        raise ZeroDivisionError
    with pytest.raises(LimitExceededError, match="rate limit"), limits.admit("a"):
        pass
    clock.now += 1
    with limits.admit("a"):
        pass


def test_concurrency_rejection_does_not_use_token() -> None:
    limits = RequestLimiter(LimitSettings(Rate(1, 2), per_caller=1), FakeClock())
    with limits.admit("a"), pytest.raises(LimitExceededError, match="in progress"), limits.admit("a"):
        pass
    with limits.admit("a"):
        pass


def test_limits_hold_across_threads() -> None:
    limits = RequestLimiter(LimitSettings(Rate(0.001, 50), overall=4), FakeClock())
    lock, admitted, maximum = threading.Lock(), [0, 0], [0]

    def call(number: int) -> None:
        try:
            with limits.admit("a"):
                with lock:
                    admitted[0] += 1
                    admitted[1] += 1
                    maximum[0] = max(maximum[0], admitted[1])
                with lock:
                    admitted[1] -= 1
        except LimitExceededError:
            pass

    with ThreadPoolExecutor(16) as pool:
        list(pool.map(call, range(400)))
    assert admitted[0] <= 50
    assert maximum[0] <= 4
