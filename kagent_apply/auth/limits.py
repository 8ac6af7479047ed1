"""Rate and concurrency limits for authenticated callers."""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from enum import Enum
from typing import Final

from kagent_apply.auth.model import Clock
from kagent_apply.errors import ApplyError

_RETRY_AFTER_SECONDS: Final = 1.0
"""The suggested retry delay when a concurrency limit is reached."""

MAX_TRACKED_CALLERS: Final = 10_000
"""The maximum number of callers that are rate limited separately. Further callers share one limit."""


class LimitExceededError(ApplyError):
    """A request exceeded a rate or concurrency limit. The client may retry after `retry_after` seconds."""

    def __init__(self, message: str, hint: str, retry_after: float) -> None:
        super().__init__(message, hint)
        self.retry_after = retry_after


@dataclass(frozen=True, slots=True)
class LimitSettings:
    """The request rate per caller and the concurrency limits. None means unlimited."""

    rate: Rate | None = None
    per_caller: int | None = None
    overall: int | None = None


class RequestLimiter:
    """Applies the rate and concurrency limits. It is thread-safe, and rejects instead of queueing."""

    def __init__(self, settings: LimitSettings, clock: Clock) -> None:
        self._rate = RateLimiter(settings.rate, clock) if settings.rate else None
        self._concurrency = ConcurrencyLimiter(settings.per_caller, settings.overall)

    @contextmanager
    def admit(self, subject: str) -> Iterator[None]:
        """Count a request from the user `subject` against the limits while the `with` block runs.

        Raises `LimitExceededError` if the request would exceed the rate limit or a concurrency limit.
        """
        if (scope := self._concurrency.enter(subject)) is not None:
            raise _concurrency_error(scope)
        try:
            # Check the rate second, so that a request rejected for concurrency does not use a token.
            self._take_token(subject)
            yield
        finally:
            self._concurrency.leave(subject)

    def _take_token(self, subject: str) -> None:
        wait = self._rate.take(subject) if self._rate else 0.0
        if wait:
            raise LimitExceededError("rate limit exceeded", "retry later", wait)


def _concurrency_error(scope: LimitScope) -> LimitExceededError:
    if scope is LimitScope.SERVER:
        message, hint = "the server has too many requests in progress", "retry later"
    else:
        message, hint = "you have too many requests in progress", "retry when one has finished"
    return LimitExceededError(message, hint, _RETRY_AFTER_SECONDS)


@dataclass(frozen=True, slots=True)
class Rate:
    """A rate limit of `per_second` requests on average, with bursts of up to `burst` requests."""

    per_second: float
    burst: int

    def __post_init__(self) -> None:
        if not self.per_second > 0 or self.burst < 1:
            raise ValueError("the rate must be positive and the burst at least 1")


@dataclass(frozen=True, slots=True)
class TokenBucket:
    """A caller's rate limit state: `tokens` requests were available at the monotonic time `updated_at`."""

    tokens: float
    updated_at: float


def refill_bucket(bucket: TokenBucket, rate: Rate, now: float) -> TokenBucket:
    """Return a rate limit bucket with the tokens earned since its last update, up to `rate.burst`."""
    gained = (now - bucket.updated_at) * rate.per_second
    return TokenBucket(min(float(rate.burst), bucket.tokens + gained), now)


def seconds_until_token(bucket: TokenBucket, rate: Rate) -> float:
    """Return the seconds until the rate limit allows another request, or 0 if it allows one now."""
    return max(0.0, (1 - bucket.tokens) / rate.per_second)


class RateLimiter:
    """A token bucket rate limiter with one bucket per recent caller."""

    def __init__(self, rate: Rate, clock: Clock, max_callers: int = MAX_TRACKED_CALLERS) -> None:
        self._rate = rate
        self._clock = clock
        self._max_callers = max_callers
        self._lock = threading.Lock()
        self._now = clock()
        self._buckets: dict[str, TokenBucket] = {}
        self._shared = TokenBucket(float(rate.burst), self._now)
        self._next_sweep = self._now

    @property
    def callers(self) -> int:
        """The number of callers that currently have their own token bucket."""
        return len(self._buckets)

    def take(self, caller: str) -> float:
        """Count a request and return 0, or return the seconds to wait if the caller is over its rate."""
        with self._lock:
            now = self._now = max(self._now, self._clock())  # Ignore a clock that moves backwards.
            # New callers start from the shared bucket, which is full unless the table recently overflowed.
            bucket = refill_bucket(self._buckets.get(caller, self._shared), self._rate, now)
            wait = seconds_until_token(bucket, self._rate)
            if not wait:
                self._put(caller, TokenBucket(bucket.tokens - 1, bucket.updated_at), now)
            return wait

    def _put(self, caller: str, bucket: TokenBucket, now: float) -> None:
        if caller in self._buckets or self._has_capacity(now):
            self._buckets[caller] = bucket
        else:
            # Do not evict a bucket: its caller would get a fresh burst.
            self._shared = bucket

    def _has_capacity(self, now: float) -> bool:
        if len(self._buckets) >= self._max_callers and now >= self._next_sweep:
            self._next_sweep = now + 1
            self._buckets = {
                caller: bucket for caller, bucket in self._buckets.items() if not self._is_full(bucket, now)
            }
        return len(self._buckets) < self._max_callers

    def _is_full(self, bucket: TokenBucket, now: float) -> bool:
        return refill_bucket(bucket, self._rate, now).tokens >= self._rate.burst


class LimitScope(Enum):
    """Identifies which concurrency limit was reached."""

    CALLER = "caller"
    SERVER = "server"


class ConcurrencyLimiter:
    """Limits the number of requests in progress, per caller and overall. A limit of None is not enforced."""

    def __init__(self, per_caller: int | None, overall: int | None) -> None:
        if any(limit is not None and limit < 1 for limit in (per_caller, overall)):
            raise ValueError("a concurrency limit must be at least 1")
        self._per_caller = per_caller
        self._overall = overall
        self._lock = threading.Lock()
        self._in_flight: Counter[str] = Counter()
        self._total = 0

    @property
    def callers(self) -> int:
        """The number of callers with a request in progress."""
        return len(self._in_flight)

    def enter(self, caller: str) -> LimitScope | None:
        """Count a new request from `caller` as in progress, and return None.

        If the per-caller or server-wide limit is already reached, count nothing and return which limit it is.
        """
        with self._lock:
            if self._overall is not None and self._total >= self._overall:
                return LimitScope.SERVER
            if self._per_caller is not None and self._in_flight[caller] >= self._per_caller:
                return LimitScope.CALLER
            self._in_flight[caller] += 1
            self._total += 1
            return None

    def leave(self, caller: str) -> None:
        """Stop counting a request from `caller` as in progress. Call it after each successful `enter()`."""
        with self._lock:
            self._total -= 1
            self._in_flight[caller] -= 1
            if not self._in_flight[caller]:
                del self._in_flight[caller]
